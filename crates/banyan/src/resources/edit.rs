//! `edit`: one resource, in the user's own editor.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use api::response::TomlText;
use config::{Notation, Passwords, Source};
use serde_json::json;

use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::resources::kinds::kind_of;

/// `banyan edit`. Never overwrites a concurrent change.
pub fn edit(client: &Client, kind: &str, name: &str, report: Report) -> Result {
    let kind = kind_of(kind)?;
    if !kind.is_resource {
        return Err(Failure::Usage(format!("{} can't be edited", kind.name)));
    }
    let path = format!("/v1/{}/{}", kind.name, escape(name));
    let (stored, tag) = client.get_with_etag(&format!("{path}?format=toml"))?;
    let stored = &typed::<TomlText>(&stored)?.toml.unwrap_or_default();
    let refused = |error: std::io::Error| {
        Failure::General(format!(
            "cannot create a temporary file for the editor: {error}"
        ))
    };
    // Readable by the owner only: passwords may be typed into it.
    let mut file = tempfile::Builder::new()
        .prefix("banyan-")
        .suffix(".toml")
        .tempfile()
        .map_err(refused)?;
    file.write_all(stored.as_bytes()).map_err(refused)?;
    open(file.path())?;
    // Some editors put another file in its place.
    let text = fs::read(file.path()).map_err(refused)?;
    let print = |change: &str| {
        let kind = kind.singular;
        report.print(
            &format!("{kind} {name} {change}"),
            &json!({"kind": kind, "name": name, "change": change}),
        );
    };
    if text == stored.as_bytes() {
        print("unchanged");
        return Ok(());
    }
    let sent = send(client, &path, file.path(), stored, &text, tag.as_deref());
    if sent.is_err()
        && let Ok((_, kept)) = file.keep()
    {
        eprintln!("your text is kept in {}", kept.display());
    }
    sent?;
    print("changed");
    Ok(())
}

fn send(
    client: &Client,
    path: &str,
    file: &Path,
    original: &str,
    text: &[u8],
    tag: Option<&str>,
) -> Result {
    let name = file.display().to_string();
    let text = config::text(text).map_err(|error| Failure::Usage(format!("{name}:{error}")))?;
    let env = |name: &str| std::env::var(name).ok();
    let read = |path: &str| {
        let bytes = fs::read(path).map_err(|error| error.to_string())?;
        config::text(&bytes).map_err(|error| error.to_string())
    };
    let source = [Source { path: name, text }];
    let set = config::read_resources(
        &source,
        Notation::Toml,
        &Passwords::Read {
            env: &env,
            file: &read,
        },
    );
    let mut set = set.map_err(|problems| {
        for problem in &problems {
            eprintln!("{problem}");
        }
        Failure::Reported(2)
    })?;
    for warning in &set.warnings {
        eprintln!("{warning}");
    }
    let original = [Source {
        path: path.to_owned(),
        text: original.to_owned(),
    }];
    if let Ok(original) = config::read_resources(&original, Notation::Toml, &Passwords::Ignore) {
        set.mark_as_edit_of(&original);
    }
    client
        .put(path, set.to_wire_json().as_bytes(), tag)
        .map_err(|failure| crate::resources::apply::locate(&set, failure))
}

/// Waits until the user has closed the editor.
fn open(path: &Path) -> Result {
    let editor = ["VISUAL", "EDITOR"]
        .iter()
        .find_map(|name| std::env::var(name).ok());
    let editor = editor
        .filter(|parts| !parts.trim().is_empty())
        .unwrap_or_else(|| "vi".to_owned());
    let mut parts = editor.split_whitespace();
    let program = parts.next().unwrap_or_default();
    let ended = Command::new(program)
        .args(parts)
        .arg(path)
        .status()
        .map_err(|error| {
            Failure::Usage(format!(
                "the editor `{editor}` can't be started: {error}; set VISUAL or EDITOR"
            ))
        })?;
    if ended.success() {
        Ok(())
    } else {
        Err(Failure::General(format!(
            "`{editor}` failed, and nothing was changed"
        )))
    }
}
