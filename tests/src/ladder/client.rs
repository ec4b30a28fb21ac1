//! A client of the HTTP API in a ladder.

use std::task::{Context, Poll, Waker};
use std::time::Duration;

use env::BoxFuture;
use serde_json::{Value, json};
use simulation::world::api::{Api, Request, Response};

use super::Ladder;

/// Sends requests through a node's router. Virtual time passes until the response.
#[derive(Clone)]
pub struct Client<'a> {
    ladder: &'a Ladder,
    node: Option<u64>,
    token: Option<String>,
    key: Option<String>,
}

type PendingResponse = BoxFuture<'static, Option<Response>>;

impl<'a> Client<'a> {
    pub(super) const fn new(ladder: &'a Ladder) -> Client<'a> {
        Client {
            ladder,
            node: None,
            token: None,
            key: None,
        }
    }

    /// The same client at this node.
    pub fn at(&self, node: u64) -> Client<'a> {
        Client {
            node: Some(node),
            ..self.clone()
        }
    }

    /// The same client with this Idempotency-Key.
    pub fn with_key(&self, key: &str) -> Client<'a> {
        Client {
            key: Some(key.to_owned()),
            ..self.clone()
        }
    }

    /// Creates an admin token with the name of a tenant, and returns a client that uses it.
    pub fn for_tenant(&self, tenant: &str) -> Client<'a> {
        let created = self.request(
            "POST",
            "/v1/tokens",
            &json!({ "name": tenant, "role": "admin", "tenant": tenant }).to_string(),
        );
        let created: Value = serde_json::from_str(&created.body).expect("JSON");
        Client {
            token: Some(created["secret"].as_str().expect("a secret").to_owned()),
            ..self.clone()
        }
    }

    /// Sends a request with a body of JSON or TOML.
    pub fn request(&self, method: &'static str, path: &str, body: &str) -> Response {
        self.exchange(|api| api.send(self.build(method, path, body)))
    }

    /// Sends a request, and returns a function that waits for its response.
    pub fn begin(
        &self,
        method: &'static str,
        path: &str,
        body: &[u8],
    ) -> impl FnOnce() -> Response + use<'a> {
        let kind = if body.starts_with(b"{") {
            "application/json"
        } else {
            "application/toml"
        };
        let response =
            self.start(|api| api.send_bytes(&self.build(method, path, ""), kind, body.to_vec()));
        let client = self.clone();
        move || client.finish(response)
    }

    /// The body of a GET, which must get 200.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        accepted(path, &self.request("GET", path, ""))
    }

    /// The response to a POST, which must get 200.
    #[track_caller]
    pub fn post(&self, path: &str, body: &Value) -> Value {
        accepted(path, &self.request("POST", path, &body.to_string()))
    }

    /// Gives an order, such as `recording`, to a call.
    #[track_caller]
    pub fn order(&self, call: &str, route: &str, body: &Value) {
        self.post(&format!("/v1/calls/{call}/{route}"), body);
    }

    /// A text field of all live calls that have it, by the calls' ids.
    pub fn of_calls(&self, field: &str) -> Vec<String> {
        let mut calls = self.get("/v1/calls")["items"]
            .as_array()
            .expect("a list")
            .clone();
        calls.sort_by_key(|call| call["id"].to_string());
        calls
            .iter()
            .filter_map(|call| Some(call[field].as_str()?.to_owned()))
            .collect()
    }

    /// The id of the only live call.
    #[track_caller]
    pub fn only_call(&self) -> String {
        let [id] = self.of_calls("id").try_into().expect("one live call");
        id
    }

    /// Uploads a prompt as a WAV file.
    #[track_caller]
    pub fn upload_prompt(&self, name: &str, samples: &[i16]) {
        let request = self.build("POST", &format!("/v1/prompts/{name}"), "");
        accepted(
            name,
            &self.exchange(|api| {
                api.send_bytes(&request, "audio/wav", crate::tone::wave_file(samples))
            }),
        );
    }

    fn build(&self, method: &'static str, path: &str, body: &str) -> Request {
        Request {
            method,
            path: path.to_owned(),
            token: self.token.clone(),
            idempotency_key: self.key.clone(),
            body: body.to_owned(),
        }
    }

    fn exchange(&self, send: impl FnOnce(Api) -> PendingResponse) -> Response {
        self.finish(self.start(send))
    }

    fn start(&self, send: impl FnOnce(Api) -> PendingResponse) -> PendingResponse {
        let node = self.node.unwrap_or_else(|| self.ladder.holder());
        self.ladder
            .with(|stage| send(stage.members.api(node).expect("the node is up")))
    }

    fn finish(&self, mut pending: PendingResponse) -> Response {
        let response = self.ladder.until(RESPONSE_MAX, |_| {
            match pending
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
            {
                Poll::Ready(response) => Some(response),
                Poll::Pending => None,
            }
        });
        response.flatten().expect("the node responds")
    }
}

#[track_caller]
fn accepted(path: &str, response: &Response) -> Value {
    assert_eq!(response.status, 200, "{path}: {}", response.body);
    serde_json::from_str(&response.body).expect("JSON")
}

const RESPONSE_MAX: Duration = Duration::from_secs(30);
