//! The settings of each kind of resource, for clients that build forms.

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use node::NodeHandle;
use serde::Serialize;
use serde_json::Value;
use trunk::Managed;
use utoipa::ToSchema;

use crate::access::{Client, tenant_editable_keys};
use crate::problem::Problem;

/// A setting, or a table of settings.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FormField {
    key: &'static str,
    /// text, integer, boolean, texts, integers, map, lists (a map of lists), secret, json, table, or tables for a list of tables
    input: &'static str,
    /// What it takes, in words
    takes: String,
    /// Its meaning, in Markdown
    help: String,
    /// The words that it takes, if it takes no others
    choices: Vec<String>,
    /// Its value if it is left out and no profile sets it
    default: Value,
    required: bool,
    /// The settings of a table
    #[schema(no_recursion)]
    fields: Vec<FormField>,
}

/// GET /v1/forms/{kind}. A tenant gets only the settings that it may change.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(kind): Path<String>,
) -> Result<Json<FormField>, Problem> {
    let kind = crate::resources::parse_kind(&kind)?;
    let mut form = config::form(kind);
    if let Some(tenant) = &client.tenant {
        let is_allowed = match Managed::of(kind) {
            Some(managed @ (Managed::Members | Managed::Groups)) => node
                .cluster()
                .read(|state| managed.limit(state.resources(), tenant).is_ok()),
            _ => true,
        };
        let editable = if is_allowed {
            tenant_editable_keys(kind)
        } else {
            &[]
        };
        retain_tenant_editable(&mut form.fields, editable, "");
    }
    Ok(Json(form.into()))
}

fn retain_tenant_editable(fields: &mut Vec<config::FormField>, editable: &[&str], prefix: &str) {
    fields.retain_mut(|field| {
        let path = format!("{prefix}{}", field.key);
        if field.input != "table" {
            return editable.contains(&path.as_str());
        }
        retain_tenant_editable(&mut field.fields, editable, &format!("{path}."));
        !field.fields.is_empty()
    });
}

impl From<config::FormField> for FormField {
    fn from(field: config::FormField) -> FormField {
        let config::FormField {
            key,
            input,
            takes,
            help,
            choices,
            default,
            is_required,
            fields,
        } = field;
        let fields = fields.into_iter().map(FormField::from).collect();
        FormField {
            key,
            input,
            takes,
            help,
            choices,
            default,
            required: is_required,
            fields,
        }
    }
}
