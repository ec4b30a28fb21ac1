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
pub(crate) struct RetryAfter(Arc<Mutex<Option<Duration>>>);

impl RetryAfter {
    pub(crate) fn take(&self) -> Option<Duration> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Records the Retry-After of a 429 or 503 response (RFC 8555 §6.6).
    fn record<T>(&self, response: &Response<T>) {
        let is_refusal = [429, 503].contains(&response.status().as_u16());
        let seconds = response
            .headers()
            .get("retry-after")
            .and_then(|value| value.to_str().ok()?.trim().parse().ok());
        if is_refusal && let Some(seconds) = seconds {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(Duration::from_secs(seconds));
        }
    }
}

/// Sends the requests of `instant_acme` with ureq, on blocking threads.
pub(crate) struct UreqClient {
    pub(crate) agent: ureq::Agent,
    pub(crate) retry_after: RetryAfter,
}

impl HttpClient for UreqClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let agent = self.agent.clone();
        let retry_after = self.retry_after.clone();
        Box::pin(async move {
            let (parts, body) = request.into_parts();
            let body = body.collect().await.map_err(other)?.to_bytes();
            let request = Request::from_parts(parts, body);
            let response = tokio::task::spawn_blocking(move || send(&agent, request))
                .await
                .map_err(other)??;
            retry_after.record(&response);
            Ok(BytesResponse::from(response))
        })
    }
}

fn send(agent: &ureq::Agent, request: Request<Bytes>) -> Result<Response<Full<Bytes>>, Error> {
    let response = if request.method() == Method::POST {
        agent.run(request.map(|body| body.to_vec()))
    } else {
        agent.run(request.map(|_| ()))
    };
    let (parts, mut body) = response.map_err(other)?.into_parts();
    let body = body
        .with_config()
        .limit(BODY_BYTES_MAX)
        .read_to_vec()
        .map_err(other)?;
    Ok(Response::from_parts(parts, Full::from(body)))
}

fn other(error: impl StdError + Send + Sync + 'static) -> Error {
    Error::Other(Box::new(error))
}

/// A certificate chain has a few kilobytes.
const BODY_BYTES_MAX: u64 = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_of_a_refusal_is_recorded() {
        let retry_after = RetryAfter::default();
        let response = |status: u16, after: &str| {
            Response::builder()
                .status(status)
                .header("Retry-After", after)
                .body(())
                .unwrap()
        };
        retry_after.record(&response(200, "5"));
        assert_eq!(
            retry_after.take(),
            None,
            "an order under way is asked again after that"
        );
        retry_after.record(&response(429, "3600"));
        assert_eq!(
            (retry_after.take(), retry_after.take()),
            (Some(Duration::from_secs(3_600)), None)
        );
        retry_after.record(&response(503, "soon"));
        assert_eq!(retry_after.take(), None);
    }
}
