//! The Idempotency-Key of an order (draft-ietf-httpapi-idempotency-key-header). A key belongs to one body. The fingerprint of
//! that body is part of the order's id or of the placed call's INVITE, so it is committed with the decision.

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use call::{Fingerprint, Secret};
use cluster::LiveCall;
use node::NodeHandle;
use serde_json::{Map, Value};

use crate::access::Client;
use crate::problem::{Code, Problem};

/// Identifies a request and its retries.
#[derive(Clone, Debug)]
pub(crate) struct Idempotency {
    pub(crate) key: Option<Vec<u8>>,
    body: Fingerprint,
}

/// Gives a request its [`Idempotency`].
pub(crate) async fn read(request: Request, next: Next) -> Result<Response, Problem> {
    let (mut head, body) = request.into_parts();
    // It has been received within the route's limit.
    let body: Bytes = axum::body::to_bytes(body, usize::MAX)
        .await
        .map_err(|error| Problem::internal(error.to_string()))?;
    let key = head
        .headers
        .get("idempotency-key")
        .filter(|key| !key.is_empty())
        .map(|key| key.as_bytes().to_vec());
    head.extensions.insert(Idempotency {
        key,
        body: fingerprint(&body),
    });
    Ok(next.run(Request::from_parts(head, Body::from(body))).await)
}

impl Idempotency {
    /// The fingerprint of the body, once every node understands one.
    pub(crate) fn fingerprint(&self, node: &NodeHandle) -> Option<Fingerprint> {
        node.cluster()
            .read(|state| state.version().has_fingerprints())
            .then_some(self.body)
    }

    /// The id of an order to a call. The same client, key, action and body give the same id. Each action has its own keys, since
    /// release 0.4 lets a pause and its resume share one.
    pub(crate) fn order_id(
        &self,
        node: &NodeHandle,
        client: &Client,
        call: LiveCall<'_>,
        action: &str,
    ) -> u64 {
        let Some(key) = &self.key else {
            return u64::from_le_bytes(node.draw());
        };
        // The id of release 0.4. The call may have decided the order before the upgrade.
        let plain = digest(&[key, client.who.as_bytes(), action.as_bytes()]);
        let is_decided = match call {
            LiveCall::Full(record) => record
                .services
                .iter()
                .flat_map(|services| &services.orders)
                .any(|done| done.id == plain),
            LiveCall::Summary(_) => false,
        };
        match self.fingerprint(node) {
            Some(body) if !is_decided => body.within(digest(&[
                key,
                client.who.as_bytes(),
                action.as_bytes(),
                b"body",
            ])),
            _ => plain,
        }
    }
}

/// 409: the key belongs to another body.
pub(crate) fn reused() -> Problem {
    let detail = "this Idempotency-Key was used with another body, and nothing was done: send a new key for each order";
    Problem::new(Code::IdempotencyKeyReused, detail)
}

/// White space, the order of the fields and fields that are null make no difference. The body of an order has no nested objects.
fn fingerprint(body: &[u8]) -> Fingerprint {
    let mut fields: Map<String, Value> = serde_json::from_slice(body).unwrap_or_default();
    fields.retain(|_, value| !value.is_null());
    fields.sort_keys();
    Fingerprint::of(digest(&[Value::Object(fields).to_string().as_bytes()]))
}

fn digest(parts: &[&[u8]]) -> u64 {
    Secret::new([0; 16]).digest(parts) as u64
}
