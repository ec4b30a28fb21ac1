//! Sends the requests of `object_store` with ureq, the HTTP client of the whole node.

use std::sync::{Arc, Once};
use std::time::Duration;

use async_trait::async_trait;
use connect::Progress;
use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use ureq::http::request::Parts;
use ureq::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

use super::listing::without_unusable_keys;
use super::{GET_BYTES_MAX, request_timeout};

/// An HTTP client whose futures block. Each runs alone on its thread's runtime.
#[derive(Clone, Debug)]
pub(super) struct BlockingClient(ureq::Agent);

impl BlockingClient {
    /// A client that trusts these CAs, in PEM form.
    pub fn new(authorities: &[u8], progress: Progress) -> BlockingClient {
        let mut roots = Vec::new();
        for item in parse_pem(authorities) {
            if let Ok(PemItem::Certificate(certificate)) = item {
                roots.push(certificate);
            }
        }
        let config = ureq::Agent::config_builder()
            .tls_config(
                TlsConfig::builder()
                    .root_certs(RootCerts::Specific(Arc::new(roots)))
                    .build(),
            )
            .timeout_resolve(Some(CONNECT_TIMEOUT))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .http_status_as_error(false)
            .max_redirects(0)
            .max_idle_connections(IDLE_CONNECTIONS_MAX)
            .max_idle_connections_per_host(IDLE_CONNECTIONS_MAX)
            .user_agent("banyan")
            .build();
        BlockingClient(connect::agent_with_progress(config, progress))
    }

    /// A bucket policy can forbid overwriting by demanding `If-None-Match` in every write. `object_store` can't add that to
    /// a multipart upload, and the field needs no signature.
    fn exchange(&self, mut head: Parts, body: &[u8]) -> Result<HttpResponse, ureq::Error> {
        if !is_unconditional_write(&head) {
            return self.exchange_once(head, body);
        }
        let response = self.exchange_once(head.clone(), body)?;
        if response.status() != StatusCode::FORBIDDEN {
            return Ok(response);
        }
        head.headers
            .insert(header::IF_NONE_MATCH, HeaderValue::from_static("*"));
        match self.exchange_once(head, body) {
            Ok(second) if second.status().is_success() => Ok(second),
            _ => Ok(response),
        }
    }

    fn exchange_once(&self, head: Parts, body: &[u8]) -> Result<HttpResponse, ureq::Error> {
        let is_listing = head
            .uri
            .query()
            .is_some_and(|query| query.contains("list-type=2"));
        let is_deletion = head.method == Method::DELETE || head.uri.query() == Some("delete");
        let timeout = timeout_of(&head, body.len() as u64);
        let response = if matches!(head.method, Method::PUT | Method::POST) {
            self.send(Request::from_parts(head, body), timeout)?
        } else {
            self.send(Request::from_parts(head, ()), timeout)?
        };
        let (head, mut body) = response.into_parts();
        let mut bytes = body.with_config().limit(GET_BYTES_MAX).read_to_vec()?;
        if !head.status.is_success() {
            bytes = error_code(&bytes).into_bytes();
        } else if is_listing {
            bytes = without_unusable_keys(&String::from_utf8_lossy(&bytes)).into_bytes();
        } else if is_deletion {
            let marker = head.headers.get("x-amz-delete-marker");
            if marker.is_some_and(|value| value == "true")
                || String::from_utf8_lossy(&bytes).contains("<DeleteMarker>true")
            {
                warn_of_versions();
            }
        }
        Ok(Response::from_parts(head, bytes.into()))
    }

    fn send(
        &self,
        request: Request<impl ureq::AsSendBody>,
        timeout: Duration,
    ) -> Result<Response<ureq::Body>, ureq::Error> {
        self.0.run(
            self.0
                .configure_request(request)
                .timeout_per_read(Some(timeout))
                .timeout_per_write(Some(timeout))
                .build(),
        )
    }
}

impl HttpConnector for BlockingClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for BlockingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        self.exchange(head, &body).map_err(|error| {
            let kind = match error {
                ureq::Error::Timeout(_) => HttpErrorKind::Timeout,
                ureq::Error::HostNotFound | ureq::Error::ConnectionFailed => HttpErrorKind::Connect,
                ureq::Error::Io(_) => HttpErrorKind::Interrupted,
                _ => HttpErrorKind::Unknown,
            };
            HttpError::new(kind, error)
        })
    }
}

/// Whether a request to S3 makes an object appear, whether or not there is one.
fn is_unconditional_write(head: &Parts) -> bool {
    let is_write = match head.uri.query() {
        None => head.method == Method::PUT,
        Some(query) => head.method == Method::POST && query.starts_with("uploadId="),
    };
    is_write
        && head.headers.contains_key(header::AUTHORIZATION)
        && !head.headers.contains_key(header::IF_NONE_MATCH)
}

fn warn_of_versions() {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        tracing::warn!("the bucket keeps deleted recordings as old versions; to erase them, give it a lifecycle rule that expires noncurrent versions");
    });
}

/// How long a request may make no progress.
fn timeout_of(head: &Parts, length: u64) -> Duration {
    let is_download = head.method == Method::GET && head.uri.query().is_none();
    // A POST completes a multipart upload, or deletes up to 1,000 objects.
    if is_download || head.method == Method::POST {
        LONG_TIMEOUT
    } else {
        // A proxy may acknowledge a whole body at once, and pass it on slowly.
        let forwarding = request_timeout(0) + Duration::from_secs(length / 10_000);
        forwarding.min(LONG_TIMEOUT).max(request_timeout(length))
    }
}

/// The `Code` of an S3 error. The rest must not reach the log, since it can repeat the request's session token.
fn error_code(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let code = text.split_once("<Code>").map_or("", |(_, rest)| rest);
    code.chars()
        .take_while(|letter| letter.is_ascii_alphanumeric() || *letter == '.')
        .take(64)
        .collect()
}

/// A full link can drop several SYNs in a row.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
const LONG_TIMEOUT: Duration = Duration::from_secs(30);
/// More than there are threads that send.
const IDLE_CONNECTIONS_MAX: usize = 64;
