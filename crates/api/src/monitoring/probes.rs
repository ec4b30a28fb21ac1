//! Routes for monitoring systems and load balancers: liveness, readiness and metrics.

use axum::extract::State;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use node::NodeHandle;

pub(super) async fn alive(State(node): State<NodeHandle>) -> Response {
    match node.is_lost() {
        None => (StatusCode::OK, "ok\n").into_response(),
        Some(why) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not alive: {why}\n"),
        )
            .into_response(),
    }
}

/// Anybody may ask, so the response has no names of homes and no output of hooks.
pub(super) async fn ready(State(node): State<NodeHandle>) -> Response {
    let why = match crate::nodes::hooks::Hooks::of(&node).count_pending_and_failed(node.config().id)
    {
        _ if !node.is_ready() => node.why_not_ready().to_owned(),
        (0, 0) => return "ready\n".into_response(),
        (running, 0) => {
            return format!("ready; {running} address(es) still move here\n").into_response();
        }
        (_, failed) => {
            format!("the hook of {failed} address(es) has failed: see `banyan get homes`")
        }
    };
    (
        StatusCode::SERVICE_UNAVAILABLE,
        format!("not ready: {why}\n"),
    )
        .into_response()
}

pub(super) async fn metrics(State(node): State<NodeHandle>) -> Response {
    let kind = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    ([(header::CONTENT_TYPE, kind)], node.metrics()).into_response()
}
