//! The progress of an import, as lines of JSON before its result.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde_json::json;
use tokio::sync::watch;

/// What an import is doing. Its clones share one value.
#[derive(Clone)]
pub(super) struct Progress(Arc<watch::Sender<Step>>);

#[derive(Clone, Copy, Serialize)]
pub(super) struct Step {
    step: &'static str,
    done: usize,
    /// Zero if the step has no measure.
    total: usize,
}

impl Progress {
    pub(super) fn new() -> Progress {
        Progress(Arc::new(watch::Sender::new(Step {
            step: "waiting",
            done: 0,
            total: 0,
        })))
    }

    pub(super) fn begin(&self, step: &'static str) {
        self.0.send_replace(Step {
            step,
            done: 0,
            total: 0,
        });
    }

    pub(super) fn rows(&self, done: usize, total: usize) {
        self.0.send_replace(Step {
            step: "reading",
            done,
            total,
        });
    }

    /// The response of `work`. A client that accepts `application/x-ndjson` gets 200 at once, lines of progress, and that
    /// response's body as the last line. If the client leaves, the work is dropped.
    pub(super) async fn respond(
        self,
        headers: &HeaderMap,
        work: impl Future<Output = Response> + Send + 'static,
    ) -> Response {
        let accepted = headers
            .get(header::ACCEPT)
            .and_then(|value| value.to_str().ok());
        if !accepted.is_some_and(|kinds| kinds.contains(LINES)) {
            return work.await;
        }
        let lines = futures::stream::unfold(Some((Box::pin(work), self)), |state| async move {
            let (mut work, progress) = state?;
            let (mut line, next) = match tokio::time::timeout(PERIOD, &mut work).await {
                Ok(response) => (
                    to_bytes(response.into_body(), usize::MAX)
                        .await
                        .unwrap_or_default()
                        .to_vec(),
                    None,
                ),
                Err(_) => {
                    let step = *progress.0.borrow();
                    (
                        json!({"progress": step}).to_string().into_bytes(),
                        Some((work, progress)),
                    )
                }
            };
            line.push(b'\n');
            Some((Ok::<_, Infallible>(line), next))
        });
        ([(header::CONTENT_TYPE, LINES)], Body::from_stream(lines)).into_response()
    }
}

const LINES: &str = "application/x-ndjson";
const PERIOD: Duration = Duration::from_millis(200);
