//! Reads queries and JSON bodies. An error names the parameter or field.

use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::request::Parts;
use serde::de::DeserializeOwned;

use crate::problem::{Code, Problem};

/// The query parameters of a request.
pub(crate) struct Query<T>(pub(crate) T);

/// A small JSON body, whatever its Content-Type says.
pub(crate) struct JsonBody<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Query<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Query<T>, Problem> {
        read_query(parts.uri.query().unwrap_or_default()).map(Query)
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<JsonBody<T>, Problem> {
        let body = Bytes::from_request(request, state)
            .await
            .map_err(|error| Problem::bad_request(error.body_text()))?;
        read_json(&body).map(JsonBody)
    }
}

fn read_query<T: DeserializeOwned>(query: &str) -> Result<T, Problem> {
    let reader = serde_urlencoded::Deserializer::new(form_urlencoded::parse(query.as_bytes()));
    serde_path_to_error::deserialize(reader).map_err(|error| {
        let message = error.inner().to_string();
        at_field(Code::InvalidParameter, error.path(), &message)
    })
}

/// Reads a JSON body. An error has no text or number of the body, which may be a password.
pub(crate) fn read_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    let malformed = |error: &serde_json::Error| {
        Problem::new(
            Code::MalformedBody,
            format!("the body is not JSON: {error}"),
        )
    };
    let mut reader = serde_json::Deserializer::from_slice(body);
    let value = serde_path_to_error::deserialize(&mut reader).map_err(|error| {
        let cause = error.inner();
        if !cause.is_data() {
            return malformed(cause);
        }
        let message = cause.to_string();
        let position = format!(" at line {} column {}", cause.line(), cause.column());
        at_field(
            Code::InvalidField,
            error.path(),
            message.trim_end_matches(&position),
        )
    })?;
    reader.end().map_err(|error| malformed(&error))?;
    Ok(value)
}

/// The problem for one of serde's messages.
fn at_field(code: Code, path: &serde_path_to_error::Path, message: &str) -> Problem {
    let mut segments = Vec::new();
    if path.iter().next().is_some() {
        segments.push(path.to_string());
    }
    // serde reports these at the object that has the field.
    let named = message
        .strip_prefix("missing field `")
        .or_else(|| message.strip_prefix("duplicate field `"));
    segments.extend(named.map(|name| name.trim_end_matches('`').to_owned()));
    if segments.is_empty() && code == Code::InvalidField {
        return Problem::new(
            Code::MalformedBody,
            format!("the body must be a JSON object{ADVICE}"),
        );
    }
    let field = trunk::clipped(&segments.join("."));
    let why = match message.rsplit_once(", expected ") {
        Some((found, expected)) if found.starts_with("invalid ") => format!("expected {expected}"),
        _ => message.chars().take(MESSAGE_CHARS_MAX).collect(),
    };
    Problem::new(code, format!("`{field}`: {why}{ADVICE}")).with_field(field, why)
}

const ADVICE: &str = "; /openapi.json describes this route's input";
/// A message may quote an unknown name of any length.
const MESSAGE_CHARS_MAX: usize = 400;
