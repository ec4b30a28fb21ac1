//! Parses a request's body as a file of resources, in TOML or JSON.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::http::{HeaderMap, header};
use config::{Notation, Passwords, Source};
use serde::de::IgnoredAny;
use trunk::Kind;

use crate::problem::{Code, Problem};
use crate::uploads::FilePermit;

/// Reads a file; with `bare`, it may be one resource of that kind in JSON.
pub(crate) async fn read(
    permit: &Arc<FilePermit>,
    notation: Notation,
    bare: Option<Kind>,
    body: String,
) -> Result<config::ResourceSet, Problem> {
    let read = move |permit: &FilePermit| {
        let (path, text) = match (notation, bare) {
            (Notation::Json, Some(kind)) => ("body.json", wrap_in_file(permit, kind, body)?),
            (Notation::Json, None) => ("body.json", body),
            (Notation::Toml, _) => ("body.toml", body),
        };
        let sources = [Source {
            path: path.to_owned(),
            text,
        }];
        config::read_resources_within(&sources, notation, &Passwords::Refuse, &|bytes| {
            permit.reserve(bytes)
        })
        .map_err(|problems| Problem::resources(&problems))
    };
    permit.run(read).await?
}

pub(super) fn notation(headers: &HeaderMap) -> Notation {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    if kind.contains("json") {
        Notation::Json
    } else {
        Notation::Toml
    }
}

/// A bare resource in JSON becomes a file with one resource in it.
fn wrap_in_file(permit: &FilePermit, kind: Kind, body: String) -> Result<String, Problem> {
    permit
        .reserve(KEYS_MEMORY_PER_BYTE * body.len())
        .map_err(Problem::too_large)?;
    let is_file = match serde_json::from_str::<BTreeMap<String, IgnoredAny>>(&body) {
        Ok(keys) => keys.contains_key(&kind.to_string()),
        Err(error) if error.is_data() => false,
        Err(error) => {
            return Err(Problem::new(
                Code::MalformedBody,
                format!("the body is not JSON: {error}"),
            ));
        }
    };
    Ok(match (is_file, kind.is_single()) {
        (true, _) => body,
        (false, true) => format!("{{\"{kind}\":{body}}}"),
        (false, false) => format!("{{\"{kind}\":[{body}]}}"),
    })
}

/// The memory that a byte of a resource file takes at worst, as in a list of trunks that have only names.
pub(crate) const MEMORY_PER_BYTE_MAX: usize = 2 << 10;
/// The same for only the keys of a JSON object.
pub(crate) const KEYS_MEMORY_PER_BYTE: usize = 8;
