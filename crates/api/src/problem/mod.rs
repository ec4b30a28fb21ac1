//! Errors as problem documents (RFC 9457).

mod code;

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Json, Response};
use call::CallId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub(crate) use code::Code;

/// Why a request was refused, and what to do (RFC 9457).
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ProblemDocument {
    pub r#type: String,
    pub title: String,
    pub status: u16,
    pub detail: String,
    /// The kind of error, for programs. `x-extensible-enum` lists the codes; a later release may add some
    // A node of release 0.4 in the same cluster sends none.
    #[schema(required = false)]
    pub error_code: String,
    /// The fields of the body, or the query parameters, that are wrong
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<Vec<FieldError>>,
    /// Mistakes of a file, each with its place
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problems: Option<Vec<String>>,
    /// On Twilio's route: Twilio's number for the error
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u32>,
    /// Of a refused call: the id of its record
    #[serde(skip_serializing_if = "Option::is_none")]
    pub call_id: Option<String>,
    /// Of a refused call: the status that a SIP caller would have got
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sip_status: Option<u64>,
    /// Of an import: how the file was read
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub file: Option<import::Reading>,
}

/// What is wrong with one field or parameter.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct FieldError {
    /// From the top of the body, such as `delivery.targets[0]`; or the name of a query parameter
    pub path: String,
    pub detail: String,
}

/// An error response.
#[derive(Debug)]
pub(crate) struct Problem {
    code: Code,
    detail: String,
    fields: Vec<FieldError>,
    problems: Vec<String>,
    retry_after_s: Option<u32>,
    twilio_code: Option<u32>,
    file: Option<Box<import::Reading>>,
    call: Option<Box<RefusedCall>>,
}

#[derive(Debug)]
struct RefusedCall {
    id: CallId,
    sip_status: Option<u64>,
}

impl Problem {
    pub(crate) fn new(code: Code, detail: impl Into<String>) -> Problem {
        Problem {
            code,
            detail: detail.into(),
            fields: Vec::new(),
            problems: Vec::new(),
            retry_after_s: None,
            twilio_code: None,
            file: None,
            call: None,
        }
    }

    /// Names the field or parameter that the whole problem is about.
    pub(crate) fn at(self, path: impl Into<String>) -> Problem {
        let detail = self.detail.clone();
        self.with_field(path, detail)
    }

    /// Adds what is wrong with a field.
    pub(crate) fn with_field(
        mut self,
        path: impl Into<String>,
        detail: impl Into<String>,
    ) -> Problem {
        self.fields.push(FieldError {
            path: path.into(),
            detail: detail.into(),
        });
        self
    }

    /// Adds a Retry-After field.
    pub(crate) fn retry_after(self, seconds: u32) -> Problem {
        Problem {
            retry_after_s: Some(seconds),
            ..self
        }
    }

    /// Adds Twilio's number for the error.
    pub(crate) fn with_twilio_code(self, code: u32) -> Problem {
        Problem {
            twilio_code: Some(code),
            ..self
        }
    }

    /// 408.
    pub(crate) fn too_slow(detail: impl Into<String>) -> Problem {
        Problem::new(Code::TooSlow, detail)
    }

    /// 413.
    pub(crate) fn too_large(detail: impl Into<String>) -> Problem {
        Problem::new(Code::TooLarge, detail)
    }

    /// 404.
    pub(crate) fn not_found(detail: impl Into<String>) -> Problem {
        Problem::new(Code::NotFound, detail)
    }

    /// Whether it is a 404.
    pub(crate) fn is_not_found(&self) -> bool {
        self.code.status() == StatusCode::NOT_FOUND
    }

    /// 416.
    pub(crate) fn unsatisfiable(detail: impl Into<String>) -> Problem {
        Problem::new(Code::RangeNotSatisfiable, detail)
    }

    /// 409: the state of the cluster forbids it.
    pub(crate) fn conflict(detail: impl Into<String>) -> Problem {
        Problem::new(Code::Conflict, detail)
    }

    /// 409: a node runs an older program.
    pub(crate) fn upgrade_needed(detail: impl Into<String>) -> Problem {
        Problem::new(Code::UpgradeNeeded, detail)
    }

    /// 409: a call to place was refused.
    pub(crate) fn refused_call(detail: String, id: CallId, sip_status: Option<u64>) -> Problem {
        Problem {
            call: Some(Box::new(RefusedCall { id, sip_status })),
            ..Problem::new(Code::CallRefused, detail)
        }
    }

    /// 412: a precondition failed.
    pub(crate) fn precondition_failed(detail: impl Into<String>) -> Problem {
        Problem::new(Code::PreconditionFailed, detail)
    }

    /// 400: the request itself is wrong.
    pub(crate) fn bad_request(detail: impl Into<String>) -> Problem {
        Problem::new(Code::BadRequest, detail)
    }

    /// 400: a field of the body is wrong.
    pub(crate) fn field(path: &str, detail: impl Into<String>) -> Problem {
        Problem::new(Code::InvalidField, detail).at(path)
    }

    /// 400: a query parameter is wrong.
    pub(crate) fn parameter(name: &str, detail: impl Into<String>) -> Problem {
        Problem::new(Code::InvalidParameter, detail).at(name)
    }

    /// Whether it is a 400 without a code of its own.
    pub(crate) fn is_bad_request(&self) -> bool {
        self.code == Code::BadRequest
    }

    /// The same problem, for a value that stands in the body and not in the query.
    pub(crate) fn in_body(self) -> Problem {
        if self.code == Code::InvalidParameter {
            Problem {
                code: Code::InvalidField,
                ..self
            }
        } else {
            self
        }
    }

    /// 422: the file is wrong, at these places.
    pub(crate) fn invalid_file(problems: Vec<String>) -> Problem {
        let detail = summary(
            problems
                .first()
                .map_or("the file can't be read", String::as_str),
            problems.len(),
        );
        Problem {
            problems,
            ..Problem::new(Code::InvalidFile, detail)
        }
    }

    /// 422: resources have these mistakes. Those of a JSON body name their fields.
    pub(crate) fn resources(mistakes: &[config::Problem]) -> Problem {
        let mut problem = Problem::invalid_file(mistakes.iter().map(ToString::to_string).collect());
        for mistake in mistakes
            .iter()
            .filter(|mistake| mistake.severity == config::Severity::Error)
        {
            let Some(mut path) = mistake.field.clone().filter(|path| !path.is_empty()) else {
                continue;
            };
            // A missing key is reported at the table that lacks it.
            if let Some((table, key)) = mistake
                .message
                .strip_suffix('`')
                .and_then(|text| text.split_once(" needs `"))
                && !table.starts_with('`')
                && !key.contains('`')
            {
                path = format!("{path}.{key}");
            }
            let hint = mistake
                .hint
                .as_ref()
                .map(|hint| format!(" ({hint})"))
                .unwrap_or_default();
            problem = problem.with_field(path, format!("{}{hint}", mistake.message));
        }
        problem.with_first_field_as_detail()
    }

    /// For a body that is one resource: its paths begin at that resource, not at the file that it was put into.
    pub(crate) fn of_one_resource(mut self) -> Problem {
        if self.code != Code::InvalidFile {
            return self;
        }
        self.fields.retain_mut(|field| {
            let Some((_, below)) = field.path.split_once('.') else {
                return false;
            };
            field.path = below.to_owned();
            true
        });
        self.with_first_field_as_detail()
    }

    fn with_first_field_as_detail(self) -> Problem {
        let Some(FieldError { path, detail }) = self.fields.first() else {
            return self;
        };
        Problem {
            detail: summary(&format!("`{path}`: {detail}"), self.problems.len()),
            ..self
        }
    }

    /// 422: a table can't be imported. A client can show the columns of `reading`.
    pub(crate) fn import(detail: String, reading: &import::Reading) -> Problem {
        let file = Some(Box::new(reading.clone()));
        Problem {
            problems: reading.problems.clone(),
            file,
            ..Problem::new(Code::InvalidImport, detail)
        }
    }

    /// 401.
    pub(crate) fn unauthorized(detail: impl Into<String>) -> Problem {
        Problem::new(Code::Unauthorized, detail)
    }

    /// 403.
    pub(crate) fn forbidden(detail: impl Into<String>) -> Problem {
        Problem::new(Code::Forbidden, detail)
    }

    /// 429.
    pub(crate) fn rate_limited(limit: u32, wait_s: u64) -> Problem {
        let detail = format!(
            "a token may make {limit} requests a minute (http.rate_per_minute): try again in {wait_s} s"
        );
        Problem::new(Code::RateLimited, detail)
    }

    /// 429, at a sign-in.
    pub(crate) fn too_many_failures(wait_s: u64) -> Problem {
        let detail = format!(
            "too many sign-ins have failed: try again in {} min",
            wait_s.div_ceil(60)
        );
        Problem::new(Code::SignInThrottled, detail)
    }

    /// 500.
    pub(crate) fn internal(detail: impl Into<String>) -> Problem {
        Problem::new(Code::Internal, detail)
    }

    /// 503.
    pub(crate) fn unavailable(detail: impl Into<String>) -> Problem {
        Problem::new(Code::Unavailable, detail)
    }

    fn title(&self) -> &'static str {
        match self.code.status() {
            StatusCode::BAD_REQUEST => "bad request",
            StatusCode::UNAUTHORIZED => "unauthorized",
            StatusCode::FORBIDDEN => "forbidden",
            StatusCode::NOT_FOUND => "not found",
            StatusCode::METHOD_NOT_ALLOWED => "method not allowed",
            StatusCode::REQUEST_TIMEOUT => "request timeout",
            StatusCode::CONFLICT => "conflict",
            StatusCode::PRECONDITION_FAILED => "changed meanwhile",
            StatusCode::PAYLOAD_TOO_LARGE => "Payload Too Large",
            StatusCode::RANGE_NOT_SATISFIABLE => "range not satisfiable",
            StatusCode::UNPROCESSABLE_ENTITY => "the file has mistakes",
            StatusCode::TOO_MANY_REQUESTS => "too many requests",
            StatusCode::SERVICE_UNAVAILABLE => "unavailable",
            _ => "internal error",
        }
    }
}

/// The first of some mistakes.
fn summary(first: &str, count: usize) -> String {
    if count > 1 {
        format!("{first}; and {} more", count - 1)
    } else {
        first.to_owned()
    }
}

/// Converts the plain-text errors of axum's extractors, such as that of a path that is not UTF-8, into problem documents.
pub(crate) async fn explain(request: Request, next: Next) -> Response {
    let response = next.run(request).await;
    let status = response.status();
    let kind = response
        .headers()
        .get(header::CONTENT_TYPE)
        .map(HeaderValue::as_bytes)
        .unwrap_or_default();
    let is_plain = kind.is_empty() || kind.starts_with(b"text/plain");
    if !is_plain || !(status.is_client_error() || status.is_server_error()) {
        return response;
    }
    let text = to_bytes(response.into_body(), TEXT_MAX)
        .await
        .unwrap_or_default();
    let text = String::from_utf8_lossy(text.trim_ascii());
    if status.is_server_error() {
        return Problem::internal(text).into_response();
    }
    Problem::bad_request(format!(
        "{text}; /openapi.json describes this route's input"
    ))
    .into_response()
}

const TEXT_MAX: usize = 4 << 10;

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = self.code.status();
        let has_problems = !self.problems.is_empty() || self.file.is_some();
        let body = ProblemDocument {
            r#type: "about:blank".to_owned(),
            title: self.title().to_owned(),
            status: status.as_u16(),
            detail: self.detail,
            error_code: self.code.word().to_owned(),
            fields: Some(self.fields).filter(|fields| !fields.is_empty()),
            problems: has_problems.then_some(self.problems),
            code: self.twilio_code,
            call_id: self.call.as_ref().map(|call| call.id.to_string()),
            sip_status: self.call.and_then(|call| call.sip_status),
            file: self.file.map(|file| *file),
        };
        let mut response = (status, Json(body)).into_response();
        let kind = HeaderValue::from_static("application/problem+json");
        response.headers_mut().insert(header::CONTENT_TYPE, kind);
        if let Some(seconds) = self.retry_after_s {
            response
                .headers_mut()
                .insert(header::RETRY_AFTER, seconds.into());
        }
        if status == StatusCode::UNAUTHORIZED {
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}
