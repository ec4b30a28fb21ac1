//! `delete`: removes one resource, registration or recording.

use api::response::Application;
use serde_json::json;

use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::resources::kinds::{Kind, kind_of};
use crate::resources::numbers;

/// `banyan delete --dry-run` of one resource.
pub fn preview(client: &Client, kind: &Kind, name: &str, report: Report) -> Result {
    if !kind.is_resource {
        return Err(Failure::Usage(format!(
            "--dry-run is not for {}",
            kind.name
        )));
    }
    let response = client.get(&format!("/v1/deletions/{}/{}", kind.name, escape(name)))?;
    numbers::warn(typed::<Application>(&response)?.warnings);
    report.print(
        &format!("{} {name} would be deleted", kind.singular),
        &response,
    );
    Ok(())
}

/// `banyan delete`.
pub fn delete(
    client: &Client,
    kind: &str,
    name: &str,
    binding: Option<&str>,
    report: Report,
) -> Result {
    let kind = kind_of(kind)?;
    if !kind.can_be_deleted() {
        return Err(Failure::Usage(match kind.removing_command() {
            Some(command) => format!("use `banyan {command}`"),
            None => format!("{} can't be deleted", kind.name),
        }));
    }
    if binding.is_some() && kind.name != "registrations" {
        return Err(Failure::Usage(
            "--binding is only for registrations".to_owned(),
        ));
    }
    let query = binding
        .map(|id| format!("?binding={}", escape(id)))
        .unwrap_or_default();
    let response = client.delete(&format!("/v1/{}/{}{query}", kind.name, escape(name)))?;
    if kind.is_resource {
        numbers::warn(typed::<Application>(&response)?.warnings);
    }
    let part = binding
        .map(|id| format!("binding {id} of "))
        .unwrap_or_default();
    let result =
        json!({"kind": kind.singular, "name": name, "binding": binding, "change": "deleted"});
    report.print(&format!("{part}{} {name} deleted", kind.singular), &result);
    Ok(())
}
