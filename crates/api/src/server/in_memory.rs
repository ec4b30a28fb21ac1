//! The API without a socket or a thread, for the simulation.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::ConnectInfo;
use axum::http::{Request, Response};
use env::{BoxFuture, Clock};
use node::NodeHandle;
use tower::ServiceExt as _;

use crate::access::auth::Authenticator;
use crate::http::blocking;
use crate::server;
use crate::uploads::Budget;

/// The router of a node. It has no rate limit, and does not depend on the machine's free memory.
#[derive(Clone)]
pub struct InMemory(Router);

impl InMemory {
    /// The API of a node whose `http.token_file` has this token.
    pub fn new(node: NodeHandle, token: String, clock: Arc<dyn Clock>) -> InMemory {
        let authenticator = Arc::new(Authenticator::new(Some(token), u32::MAX, clock));
        InMemory(server::app(node, authenticator, Budget::new(|| None)))
    }

    /// Handles a request in the task that awaits it. The body is read to its end, so this is not for the event stream.
    /// `None` if the body breaks off.
    pub fn handle(
        &self,
        mut request: Request<Vec<u8>>,
    ) -> BoxFuture<'static, Option<Response<Vec<u8>>>> {
        request
            .extensions_mut()
            .insert(ConnectInfo(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))));
        let router = self.0.clone();
        Box::pin(blocking::in_place(async move {
            let Ok(response) = router.oneshot(request.map(Body::from)).await;
            let (head, body) = response.into_parts();
            let body = to_bytes(body, usize::MAX).await.ok()?;
            Some(Response::from_parts(head, body.into()))
        }))
    }
}
