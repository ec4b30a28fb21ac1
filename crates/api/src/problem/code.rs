//! The stable codes of errors. A released code keeps its word, its status and its meaning.

use axum::http::StatusCode;
use serde_json::{Value, json};

macro_rules! codes {
    ($($(#[doc = $meaning:literal])+ $name:ident $word:literal $status:ident,)+) => {
        /// The kind of an error, for programs.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Code {
            $($(#[doc = $meaning])+ $name,)+
        }

        impl Code {
            pub(super) fn word(self) -> &'static str {
                match self {
                    $(Code::$name => $word,)+
                }
            }

            pub(super) fn status(self) -> StatusCode {
                match self {
                    $(Code::$name => StatusCode::$status,)+
                }
            }

            /// All codes with their statuses and meanings, for OpenAPI and the manual.
            pub(crate) fn described() -> Value {
                let all = [$((Code::$name, concat!($($meaning),+)),)+];
                let describe = |(code, meaning): (Code, &str)| {
                    json!({"value": code.word(), "status": code.status().as_u16(), "description": meaning.trim()})
                };
                all.into_iter().map(describe).collect()
            }
        }
    };
}

codes! {
    /// The request is wrong in a way that has no code of its own.
    BadRequest "bad_request" BAD_REQUEST,
    /// The body is not a JSON object.
    MalformedBody "malformed_body" BAD_REQUEST,
    /// A field of the body is missing or unknown, or has a wrong value.
    InvalidField "invalid_field" BAD_REQUEST,
    /// A query parameter has a wrong value, or is given twice.
    InvalidParameter "invalid_parameter" BAD_REQUEST,
    /// The route has no query parameter of this name.
    UnknownParameter "unknown_parameter" BAD_REQUEST,
    /// The route needs an `Idempotency-Key`.
    IdempotencyKeyMissing "idempotency_key_missing" BAD_REQUEST,
    /// The credentials are missing, wrong or expired.
    Unauthorized "unauthorized" UNAUTHORIZED,
    /// The password is right, and the user has a second factor: send `code` too.
    FactorRequired "code_required" UNAUTHORIZED,
    /// The password is right, and the user must set up a second factor: send `enrolment` too.
    EnrolmentRequired "enrolment_required" UNAUTHORIZED,
    /// The code of a second factor is wrong, or has been used.
    FactorRefused "code_refused" FORBIDDEN,
    /// The client's role, tenant or rights do not allow this.
    Forbidden "forbidden" FORBIDDEN,
    /// There is no such thing, or the client may not see it.
    NotFound "not_found" NOT_FOUND,
    /// No route has this path.
    UnknownRoute "unknown_route" NOT_FOUND,
    /// The path does not serve this method.
    MethodNotAllowed "method_not_allowed" METHOD_NOT_ALLOWED,
    /// The body came too slowly.
    TooSlow "too_slow" REQUEST_TIMEOUT,
    /// The state of the cluster or of the call forbids it, in a way that has no code of its own.
    Conflict "conflict" CONFLICT,
    /// All nodes must be upgraded first.
    UpgradeNeeded "upgrade_needed" CONFLICT,
    /// The call is not answered yet.
    CallNotAnswered "call_not_answered" CONFLICT,
    /// The call has ended before it carried the order out.
    CallEnded "call_ended" CONFLICT,
    /// The call has refused the order.
    OrderRefused "order_refused" CONFLICT,
    /// A call to place was refused before any target was called. `call_id` and `sip_status` are those of its record.
    CallRefused "call_refused" CONFLICT,
    /// The `Idempotency-Key` was used with another body.
    IdempotencyKeyReused "idempotency_key_reused" CONFLICT,
    /// `If-Match` or `If-None-Match` does not hold.
    PreconditionFailed "precondition_failed" PRECONDITION_FAILED,
    /// The body is too large for this route, or for the node's memory.
    TooLarge "too_large" PAYLOAD_TOO_LARGE,
    /// The `Range` begins after the end of the file.
    RangeNotSatisfiable "range_not_satisfiable" RANGE_NOT_SATISFIABLE,
    /// A resource, a file of resources or a block list has mistakes. `problems` lists them.
    InvalidFile "invalid_file" UNPROCESSABLE_ENTITY,
    /// A rate deck or a list of numbers can't be imported. `file` says how it was read.
    InvalidImport "invalid_import" UNPROCESSABLE_ENTITY,
    /// The client has made too many requests. `Retry-After` says how long to wait.
    RateLimited "rate_limited" TOO_MANY_REQUESTS,
    /// Too many sign-ins have failed.
    SignInThrottled "sign_in_throttled" TOO_MANY_REQUESTS,
    /// The node has failed. Its log says why.
    Internal "internal" INTERNAL_SERVER_ERROR,
    /// The node can't do it now. Try again, or ask another node.
    Unavailable "unavailable" SERVICE_UNAVAILABLE,
    /// No decision came in time. The order may still take effect.
    Undecided "undecided" SERVICE_UNAVAILABLE,
}
