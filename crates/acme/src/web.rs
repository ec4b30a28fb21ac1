//! HTTP transport to the CA, using the same client as all other outbound HTTP.

use std::error::Error as StdError;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use ureq::http::{Method, Request, Response};

/// The delay that the CA has requested, if any.
#[derive(Clone, Default)]
pub(crate) struct Pause(Arc<Mutex<Option<Duration>>>);

impl Pause {
    pub(crate) fn take(&self) -> Option<Duration> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Records the Retry-After of a 429 or 503 response (RFC 8555 §6.6).
    fn record<T>(&self, answer: &Response<T>) {
        let refuses = [429, 503].contains(&answer.status().as_u16());
        let seconds = answer
            .headers()
            .get("retry-after")
            .and_then(|value| value.to_str().ok()?.trim().parse().ok());
        if refuses && let Some(seconds) = seconds {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(Duration::from_secs(seconds));
        }
    }
}

/// The client.
pub(crate) struct Web {
    pub(crate) agent: ureq::Agent,
    pub(crate) pause: Pause,
}

impl HttpClient for Web {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let agent = self.agent.clone();
        let pause = self.pause.clone();
        Box::pin(async move {
            let (parts, body) = request.into_parts();
            let body = body.collect().await.map_err(other)?.to_bytes();
            let request = Request::from_parts(parts, body);
            let answer = tokio::task::spawn_blocking(move || ask(&agent, request))
                .await
                .map_err(other)??;
            pause.record(&answer);
            Ok(BytesResponse::from(answer))
        })
    }
}

fn ask(agent: &ureq::Agent, request: Request<Bytes>) -> Result<Response<Full<Bytes>>, Error> {
    let answer = if request.method() == Method::POST {
        agent.run(request.map(|body| body.to_vec()))
    } else {
        agent.run(request.map(|_| ()))
    };
    let (parts, mut body) = answer.map_err(other)?.into_parts();
    let body = body
        .with_config()
        .limit(ANSWER_MAX)
        .read_to_vec()
        .map_err(other)?;
    Ok(Response::from_parts(parts, Full::from(body)))
}

fn other(error: impl StdError + Send + Sync + 'static) -> Error {
    Error::Other(Box::new(error))
}

/// A chain of certificates has some kilobytes.
const ANSWER_MAX: u64 = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_of_a_refusal_is_recorded() {
        let pause = Pause::default();
        let answer = |status: u16, after: &str| {
            Response::builder()
                .status(status)
                .header("Retry-After", after)
                .body(())
                .unwrap()
        };
        pause.record(&answer(200, "5"));
        assert_eq!(
            pause.take(),
            None,
            "an order under way is asked again after that"
        );
        pause.record(&answer(429, "3600"));
        assert_eq!(
            (pause.take(), pause.take()),
            (Some(Duration::from_secs(3_600)), None)
        );
        pause.record(&answer(503, "soon"));
        assert_eq!(pause.take(), None);
    }
}
