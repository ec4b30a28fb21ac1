//! A client of the HTTP API.

use std::time::Duration;

use cluster::Presence;
use env::BoxFuture;
use futures::FutureExt as _;
use machine::Instant;

use crate::world::api::{Request, Response};
use crate::world::members::Members;

/// A request that is repeated, at one node after another, until it has a definite response.
pub(crate) struct ApiCall {
    request: Request,
    attempt: Option<BoxFuture<'static, Option<Response>>>,
    node_index: usize,
    next: Instant,
}

impl ApiCall {
    /// `node_index` selects the first node.
    pub const fn new(request: Request, node_index: usize) -> ApiCall {
        ApiCall {
            request,
            attempt: None,
            node_index,
            next: Instant::ZERO,
        }
    }

    pub fn poll(&mut self, now: Instant, members: &Members) -> Option<Response> {
        if self.attempt.is_none() && now >= self.next {
            // A load balancer would ask /readyz, and not list a witness.
            let mut nodes = members.up();
            nodes.retain(|node| {
                members
                    .handle(*node)
                    .is_some_and(|node| node.is_ready() && !node.config().is_witness)
            });
            let api = members.api(nodes[self.node_index.checked_rem(nodes.len())?])?;
            self.attempt = Some(api.send(self.request.clone()));
        }
        let response = self.attempt.as_mut()?.now_or_never()?;
        self.attempt = None;
        self.node_index += 1;
        self.next = now + RETRY;
        response.filter(|response| response.status != 503)
    }
}

/// A request with the operator's token.
pub(crate) fn request(
    method: &'static str,
    path: impl Into<String>,
    body: impl ToString,
) -> Request {
    Request {
        method,
        path: path.into(),
        token: None,
        idempotency_key: None,
        body: body.to_string(),
    }
}

/// The request that logs a group's member in, pauses it or logs it out.
pub(crate) fn presence_request(member: &str, presence: Presence) -> Request {
    let body = serde_json::json!({ "presence": presence.word() });
    request("POST", format!("/v1/presence/{member}"), body)
}

const RETRY: Duration = Duration::from_millis(300);
