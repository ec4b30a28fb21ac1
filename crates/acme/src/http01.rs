//! Serves the CA's requests for `http://NAME/.well-known/acme-challenge/TOKEN` (RFC 8555 §8.3). The response is the
//! token and the account's thumbprint. The thumbprint is the same for every token, so any node can respond.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

/// The account's thumbprint; empty while there is no account.
pub(crate) type Thumbprint = Arc<Mutex<String>>;

/// Serves challenges forever. The port is public, so connections are limited in time.
pub(crate) async fn serve(listener: TcpListener, thumbprint: Thumbprint) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            // Too many files are open, for instance.
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let thumbprint = thumbprint.clone();
        tokio::spawn(async move {
            let service = service_fn(|request: Request<Incoming>| {
                let known = thumbprint
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .clone();
                let response = respond(request.method(), request.uri().path(), &known);
                async move { Ok::<_, Infallible>(response) }
            });
            let connection = http1::Builder::new()
                .keep_alive(false)
                .serve_connection(TokioIo::new(stream), service);
            // A client that is slow or does not use HTTP is not the CA.
            let _ = tokio::time::timeout(CONNECTION_TIMEOUT, connection).await;
            drop(permit);
        });
    }
}

fn respond(method: &Method, path: &str, thumbprint: &str) -> Response<Full<Bytes>> {
    let token = path
        .strip_prefix("/.well-known/acme-challenge/")
        .filter(|token| {
            // Accept only base64url (RFC 8555 §8.3), so that no other text can be echoed.
            (1..=TOKEN_MAX).contains(&token.len())
                && token
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        });
    match token {
        Some(token) if method == Method::GET && !thumbprint.is_empty() => {
            Response::new(Full::from(format!("{token}.{thumbprint}")))
        }
        _ => {
            let mut not_found = Response::new(Full::default());
            *not_found.status_mut() = StatusCode::NOT_FOUND;
            not_found
        }
    }
}

const CONNECTIONS_MAX: usize = 64;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_BACKOFF: Duration = Duration::from_secs(1);
const TOKEN_MAX: usize = 200;

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    async fn response_to(method: Method, path: &str, thumbprint: &str) -> (u16, Bytes) {
        let response = respond(&method, path, thumbprint);
        (
            response.status().as_u16(),
            response.into_body().collect().await.unwrap().to_bytes(),
        )
    }

    /// The token and the thumbprint are those of RFC 8555 §8.1 and §8.3.
    #[tokio::test]
    async fn only_a_valid_token_gets_the_key_authorization() {
        let token = "LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0";
        let thumbprint = "9jg46WB3rR_AHD-EBXdN7cBkH1WOu0tA3M9fm21mqTI";
        let path = format!("/.well-known/acme-challenge/{token}");
        let expected = format!("{token}.{thumbprint}");
        assert_eq!(
            response_to(Method::GET, &path, thumbprint).await,
            (200, Bytes::from(expected))
        );
        let not_found = (404, Bytes::new());
        assert_eq!(response_to(Method::GET, &path, "").await, not_found);
        assert_eq!(
            response_to(Method::POST, &path, thumbprint).await,
            not_found
        );
        for other in ["", "a/b", "a.b", "%3Cscript%3E", &"a".repeat(201)] {
            let path = format!("/.well-known/acme-challenge/{other}");
            assert_eq!(
                response_to(Method::GET, &path, thumbprint).await,
                not_found,
                "{other}"
            );
        }
        assert_eq!(response_to(Method::GET, "/", thumbprint).await, not_found);
    }
}
