//! The progress of an import, as lines of JSON before its result.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;

/// What an import is doing. Its clones share one value.
#[derive(Clone)]
pub(super) struct Progress(Arc<watch::Sender<Step>>);

/// A line of an import's response. The last has its result instead.
#[derive(Serialize, Deserialize)]
pub struct ProgressLine {
    pub progress: Option<Step>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Step {
    pub step: String,
    pub done: usize,
    /// Zero if the step has no measure.
    pub total: usize,
}

impl Progress {
    pub(super) fn new() -> Progress {
        Progress(Arc::new(watch::Sender::new(Step {
            step: "waiting".to_owned(),
            done: 0,
            total: 0,
        })))
    }

    pub(super) fn begin(&self, step: &'static str) {
        self.0.send_replace(Step {
            step: step.to_owned(),
            done: 0,
            total: 0,
        });
    }

    pub(super) fn rows(&self, done: usize, total: usize) {
        self.0.send_replace(Step {
            step: "reading".to_owned(),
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
                    let step = Some(progress.0.borrow().clone());
                    let line = json!(ProgressLine { progress: step });
                    (line.to_string().into_bytes(), Some((work, progress)))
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
