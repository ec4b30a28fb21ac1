//! Requests to a node's HTTP API, through its own router and in virtual time.

use std::sync::Arc;

use axum::http;
use env::{BoxFuture, Spawn as _};
use node::NodeHandle;
use tokio::sync::oneshot;

use crate::world::time::VirtualSpawn;

/// The API of one process of a node. It serves all but the endless `/v1/events`.
#[derive(Clone)]
pub struct Api {
    router: ::api::InMemory,
    spawn: VirtualSpawn,
}

/// An HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Its method.
    pub method: &'static str,
    /// Its path and query.
    pub path: String,
    /// The bearer token; `None` for the operator's.
    pub token: Option<String>,
    /// The value of Idempotency-Key.
    pub idempotency_key: Option<String>,
    /// JSON if it begins with `{`, and otherwise TOML.
    pub body: String,
}

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// Its status code.
    pub status: u16,
    /// Its body. Bytes that are not UTF-8 are replaced.
    pub body: String,
    /// Its body as it was sent.
    pub bytes: Vec<u8>,
}

impl Api {
    pub(crate) fn new(node: NodeHandle, spawn: VirtualSpawn) -> Api {
        let clock = Arc::clone(&spawn.clock);
        Api {
            router: ::api::InMemory::new(node, OPERATOR_TOKEN.to_owned(), clock),
            spawn,
        }
    }

    /// Starts a request at once, as a task of the node. The result is `None` if the node dies before it has responded.
    pub fn send(&self, request: Request) -> BoxFuture<'static, Option<Response>> {
        let kind = if request.body.starts_with('{') {
            "application/json"
        } else {
            "application/toml"
        };
        self.send_bytes(&request, kind, request.body.clone().into_bytes())
    }

    /// The same with another body, such as the file of a prompt.
    pub fn send_bytes(
        &self,
        request: &Request,
        content_type: &str,
        body: Vec<u8>,
    ) -> BoxFuture<'static, Option<Response>> {
        let token = request.token.as_deref().unwrap_or(OPERATOR_TOKEN);
        let mut head = http::Request::builder()
            .method(request.method)
            .uri(&request.path)
            .header("authorization", format!("Bearer {token}"))
            .header("content-type", content_type)
            .header("content-length", body.len());
        if let Some(key) = &request.idempotency_key {
            head = head.header("idempotency-key", key);
        }
        let handler = self
            .router
            .handle(head.body(body).expect("a valid method, path and token"));
        let (sender, response) = oneshot::channel();
        let task = async move {
            // The client may have stopped waiting.
            let _ = sender.send(handler.await);
        };
        self.spawn.spawn("api", Box::pin(task));
        Box::pin(async move {
            let response = response.await.ok()??;
            Some(Response {
                status: response.status().as_u16(),
                body: String::from_utf8_lossy(response.body()).into_owned(),
                bytes: response.into_body(),
            })
        })
    }
}

const OPERATOR_TOKEN: &str = "the-operator-of-a-simulated-cluster";
