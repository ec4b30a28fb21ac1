//! POST /v1/import/numbers. Each row becomes a resource in JSON, and passes the checks of `apply`.

use std::sync::Arc;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Json, Response};
use config::{Notation, Passwords, ResourceSet, Source};
use import::{NumberOptions, NumberRow, Reading};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use thiserror::Error;
use trunk::{Change, Kind, Name, Number, Resource, Resources};
use utoipa::ToSchema;

use super::progress::Progress;
use super::{ANY_SIZE, Refusal};
use crate::access::Client;
use crate::http::Query;
use crate::http::etag::Condition;
use crate::resources::apply::put_all;
use crate::uploads::{FilePermit, Upload};

/// The result of importing a list of numbers.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct NumberImport {
    /// Whether nothing was stored
    pub dry_run: bool,
    pub file: Reading,
    pub summary: NumberChanges,
}

/// What an import does to the numbers.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct NumberChanges {
    pub new: usize,
    pub changed: usize,
    pub unchanged: usize,
    /// The first 20 new and the first 20 changed numbers
    pub examples: Vec<NumberChange>,
    /// Likely surprises, such as a number that moves to another tenant
    pub warnings: Vec<String>,
}

/// The change of one number.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct NumberChange {
    /// new or changed
    pub change: String,
    pub e164: String,
    pub trunk: Option<String>,
    /// Of a changed number, the settings that change
    pub keys: Vec<String>,
}

pub(crate) async fn post(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(options): Query<NumberOptions>,
    Extension(upload): Extension<Upload>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let progress = Progress::new();
    let work = run(node, client, options, upload, body, progress.clone());
    progress
        .respond(&headers, async { work.await.map(Json).into_response() })
        .await
}

async fn run(
    node: NodeHandle,
    client: Client,
    options: NumberOptions,
    upload: Upload,
    body: Bytes,
    progress: Progress,
) -> Result<NumberImport, Refusal> {
    let permit = upload.permit_up_to(ANY_SIZE).await;
    progress.begin("unpacking");
    let resources = node.cluster().read(|state| state.resources().clone());
    let reporter = progress.clone();
    let (mut report, numbers) = permit
        .run(move |permit| read(permit, &body, &options, &resources, &reporter))
        .await??;
    if !numbers.is_empty() {
        progress.begin("storing");
        let applied = put_all(
            &node,
            &client,
            ResourceSet::of(numbers),
            report.dry_run,
            &Condition::default(),
        )
        .await?;
        report.summary.warnings = applied.0.warnings;
    }
    Ok(report)
}

/// The report, and the numbers that are new or changed.
fn read(
    permit: &FilePermit,
    body: &[u8],
    options: &NumberOptions,
    resources: &Arc<Resources>,
    progress: &Progress,
) -> Result<(NumberImport, Vec<Resource>), Refusal> {
    let schema = config::resource_schema(Kind::Number);
    let types = schema["properties"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    let keys: Vec<&str> = types.keys().map(String::as_str).collect();
    let mut file = Reading::default();
    let report = |done, total| progress.rows(done, total);
    let reserve = |bytes| permit.reserve(bytes);
    let rows = import::read_numbers(
        body,
        options,
        (&keys, resources),
        &mut file,
        &report,
        &reserve,
    );
    let rows = rows.map_err(|error| Refusal::Content(error.to_string(), Box::new(file.clone())))?;
    progress.begin("comparing");
    let mut summary = NumberChanges::default();
    let mut changed = Vec::new();
    for row in &rows {
        match numbers_of(row, &types, resources) {
            Ok(numbers) => {
                for number in numbers {
                    if summary.count(&number, resources) {
                        changed.push(number);
                    }
                }
            }
            Err(error) => file.refuse(row.line, &error.to_string()),
        }
    }
    Refusal::of_bad_rows(&file, options.skip_bad_rows)?;
    Ok((
        NumberImport {
            dry_run: options.dry_run,
            file,
            summary,
        },
        changed,
    ))
}

/// The numbers of a row. One that exists keeps the settings that the file has no column for.
fn numbers_of(
    row: &NumberRow,
    types: &Map<String, Value>,
    resources: &Resources,
) -> Result<Vec<Resource>, RowError> {
    let mut first_new: Option<Number> = None;
    let mut number = |e164: &String| {
        let old = resources.get(Kind::Number, e164);
        if let (None, Some(first), Ok(e164)) = (&old, &first_new, Name::new(e164)) {
            return Ok(Resource::Number(Number {
                e164,
                ..first.clone()
            }));
        }
        let mut value = old
            .as_ref()
            .map_or_else(|| json!({"e164": e164}), config::resource_to_json);
        for (key, text) in &row.settings {
            value[key] = cell_value(text, types.get(key));
        }
        let source = Source {
            path: String::new(),
            text: json!({"number": [value]}).to_string(),
        };
        let number = match config::read_resources(&[source], Notation::Json, &Passwords::Refuse) {
            Ok(mut set) => set
                .resources
                .pop()
                .ok_or_else(|| RowError::NotANumber(e164.to_owned()))?,
            Err(problems) => return Err(RowError::Invalid(problems)),
        };
        if let (None, Resource::Number(new)) = (old, &number) {
            first_new = Some(new.clone());
        }
        Ok(number)
    };
    row.numbers.iter().map(&mut number).collect()
}

/// The value of a cell, by the JSON Schema of its setting.
fn cell_value(text: &str, schema: Option<&Value>) -> Value {
    let kind = schema.and_then(|schema| {
        schema["type"]
            .as_str()
            .or_else(|| schema["type"][0].as_str())
    });
    match (kind, serde_json::from_str::<Value>(text)) {
        _ if text.is_empty() => Value::Null,
        (Some("string"), _) => text.into(),
        (Some("boolean"), _) => import::parse_bool(text).map_or_else(|_| text.into(), Value::from),
        (Some("array"), Ok(list @ Value::Array(_))) => list,
        (Some("array"), _) => text.split(',').map(str::trim).collect(),
        (_, Ok(value)) => value,
        (_, Err(_)) => text.into(),
    }
}

/// Why a row can't be imported.
#[derive(Debug, Error)]
enum RowError {
    #[error("{0} is not a number")]
    NotANumber(String),
    #[error("{}", join_messages(.0))]
    Invalid(Vec<config::Problem>),
}

pub(super) fn join_messages(problems: &[config::Problem]) -> String {
    let message = |problem: &config::Problem| match &problem.hint {
        Some(hint) => format!("{} ({hint})", problem.message),
        None => problem.message.clone(),
    };
    problems.iter().map(message).collect::<Vec<_>>().join("; ")
}

impl NumberChanges {
    /// Counts a number, and returns whether it has to be stored.
    fn count(&mut self, number: &Resource, resources: &Resources) -> bool {
        let (change, count) = match resources.change_by(number) {
            Change::Created => ("new", &mut self.new),
            Change::Changed => ("changed", &mut self.changed),
            _ => ("unchanged", &mut self.unchanged),
        };
        *count += 1;
        if *count <= EXAMPLES_MAX && change != "unchanged" {
            let old = resources.get(Kind::Number, number.name());
            let differences = old.iter().flat_map(|old| config::diff(Some(old), number));
            self.examples.push(NumberChange {
                change: change.to_owned(),
                e164: number.name().to_owned(),
                trunk: match number {
                    Resource::Number(number) => number.trunk.as_ref().map(Name::to_string),
                    _ => None,
                },
                keys: differences.map(|difference| difference.key).collect(),
            });
        }
        change != "unchanged"
    }
}

const EXAMPLES_MAX: usize = 20;
