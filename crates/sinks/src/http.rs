//! A webhook: records are sent as the signed body of a POST, and count as delivered after a 2xx.

use std::io::{self, Read};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use machine::WallTime;
use thiserror::Error;
use trunk::BodyFormat;
use ureq::http::StatusCode;

use crate::batch::Batch;
use crate::delivery::Limit;
use crate::retry_after::retry_after;
use crate::tls::{TlsError, Trust};
use crate::{BATCH_TIMEOUT, BlockingSink, SinkError};

/// A webhook.
pub(crate) struct Webhook {
    trust: Trust,
    /// The client with its open connection. After an error a new one reads the TLS files again.
    agent: Option<ureq::Agent>,
    limit: Option<Limit>,
    url: String,
    format: BodyFormat,
    /// The value of Authorization, if the address names a user.
    authorization: Option<String>,
    key: Option<String>,
}

impl Webhook {
    /// Does not connect yet.
    pub(crate) fn new(
        url: &str,
        format: BodyFormat,
        password: Option<String>,
        secret: Option<String>,
        trust: Trust,
    ) -> Webhook {
        let (url, user) = split_user(url);
        let authorization = user.map(|user| {
            format!(
                "Basic {}",
                BASE64.encode(format!("{user}:{}", password.unwrap_or_default()))
            )
        });
        Webhook {
            trust,
            agent: None,
            limit: None,
            url,
            format,
            authorization,
            key: secret,
        }
    }

    fn take_agent(&mut self) -> Result<ureq::Agent, TlsError> {
        if let Some(agent) = self.agent.take() {
            return Ok(agent);
        }
        let config = ureq::Agent::config_builder()
            .tls_config(self.trust.ureq()?)
            .timeout_global(Some(BATCH_TIMEOUT))
            .http_status_as_error(false)
            // A POST that is sent elsewhere may become a GET on the way (RFC 9110 §15.4.2).
            .max_redirects(0)
            .user_agent("banyan");
        Ok(connect::agent(config.build()))
    }

    /// The part of the URL that may be shown; the rest may contain a secret.
    fn host(&self) -> &str {
        self.url.split('/').nth(2).unwrap_or_default()
    }

    fn request_failed(&self, error: ureq::Error) -> WebhookError {
        let host = self.host().to_owned();
        WebhookError::Request { host, error }
    }

    fn post(
        &self,
        agent: &ureq::Agent,
        batch: &Batch,
        now: WallTime,
    ) -> Result<ureq::http::Response<ureq::Body>, ureq::Error> {
        let array;
        let (kind, body) = match self.format {
            BodyFormat::Lines => ("application/x-ndjson", batch.as_lines()),
            BodyFormat::Array => {
                array = batch.to_array();
                ("application/json", array.as_slice())
            }
        };
        let mut request = agent
            .post(&self.url)
            .content_type(kind)
            .header("Banyan-Records", format!("{}-{}", batch.first, batch.last));
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", authorization);
        }
        if let Some(key) = &self.key {
            request = request.header(
                "Banyan-Signature",
                auth::webhook_signature(key.as_bytes(), now.0.div_euclid(1_000), body),
            );
        }
        request.send(body)
    }
}

impl BlockingSink for Webhook {
    fn deliver(&mut self, batch: &Batch, now: WallTime) -> Result<(), SinkError> {
        let agent = self.take_agent()?;
        let mut response = self
            .post(&agent, batch, now)
            .map_err(|error| self.request_failed(error))?;
        let status = response.status();
        if status.is_success() {
            // The connection is used again only if its body was read to the end.
            let _ = io::copy(
                &mut response.body_mut().as_reader().take(BODY_MAX),
                &mut io::sink(),
            );
            self.agent = Some(agent);
            return Ok(());
        }
        let host = self.host().to_owned();
        self.limit = match retry_after(response.headers(), now) {
            Some(pause) => Some(Limit::Pause(pause)),
            None => (status == 413 && batch.len() > 1).then(|| Limit::Size(batch.as_lines().len())),
        };
        let location = response
            .headers()
            .get("location")
            .and_then(|value| value.to_str().ok());
        if status.is_redirection()
            && let Some(location) = location
        {
            let location = location.to_owned();
            return Err(WebhookError::Redirected {
                host,
                status,
                location,
            }
            .into());
        }
        let mut excerpt = Vec::new();
        // The body is only diagnostic; if it can't be read, the status is enough.
        let _ = response
            .body_mut()
            .as_reader()
            .take(EXCERPT_MAX)
            .read_to_end(&mut excerpt);
        let excerpt = String::from_utf8_lossy(&excerpt).into_owned();
        Err(WebhookError::Rejected {
            host,
            status,
            excerpt,
        }
        .into())
    }

    fn take_limit(&mut self) -> Option<Limit> {
        self.limit.take()
    }

    fn probe(&mut self) -> Result<(), SinkError> {
        let agent = self.take_agent()?;
        let mut request = agent.options(&self.url);
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", authorization);
        }
        let response = request
            .config()
            .timeout_global(Some(PROBE_TIMEOUT))
            .build()
            .call();
        let status = response
            .map_err(|error| self.request_failed(error))?
            .status();
        // Rejecting OPTIONS still proves reachability. These statuses come from a proxy whose backend is down.
        if [502, 503, 504].contains(&status.as_u16()) {
            let host = self.host().to_owned();
            return Err(WebhookError::Unavailable { host, status }.into());
        }
        Ok(())
    }
}

/// Why a webhook has not accepted a request.
#[derive(Debug, Error)]
enum WebhookError {
    #[error("{host}: {error}")]
    Request { host: String, error: ureq::Error },
    #[error("{host} answered {status}: write {location} into `http`")]
    Redirected {
        host: String,
        status: StatusCode,
        location: String,
    },
    #[error("{host} answered {status} {excerpt}")]
    Rejected {
        host: String,
        status: StatusCode,
        excerpt: String,
    },
    #[error("{host} answered {status}")]
    Unavailable { host: String, status: StatusCode },
}

/// Splits a URL into the same without its user, and that user.
fn split_user(url: &str) -> (String, Option<String>) {
    let Some((scheme, rest)) = url.split_once("://") else {
        return (url.to_owned(), None);
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    match authority.rsplit_once('@') {
        Some((user, host)) => (
            format!("{scheme}://{host}{path}"),
            Some(String::from_utf8_lossy(&sip::decode(user.as_bytes())).into_owned()),
        ),
        None => (url.to_owned(), None),
    }
}

/// The timeout of a reachability probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of bytes of a response body to show.
const EXCERPT_MAX: u64 = 200;
/// The longest body of a 2xx that is read; a longer one ends the connection.
const BODY_MAX: u64 = 64 << 10;

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::thread;

    use super::*;
    use crate::batch::tests::batch;

    /// `printf '1700000000.{}' | openssl dgst -sha256 -hmac key`
    #[test]
    fn a_signature_matches_openssl() {
        let expected =
            "t=1700000000,v1=9d713ed406bb7076d4123f0dc2c39d2df5c654ed4b0cd56b52c8b4c940bd63ae";
        assert_eq!(
            auth::webhook_signature(b"key", 1_700_000_000, b"{}"),
            expected
        );
    }

    /// Probes a server that gives this response to OPTIONS.
    fn probe(response: &str) -> Result<(), String> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let at = listener.local_addr().expect("it is bound");
        let head = format!("HTTP/1.1 {response}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        let server = thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a client");
            let mut line = String::new();
            BufReader::new(&stream)
                .read_line(&mut line)
                .expect("a request");
            stream.write_all(head.as_bytes()).expect("the client waits");
            line
        });
        let mut hook = Webhook::new(
            &format!("http://{at}/calls"),
            BodyFormat::Lines,
            None,
            None,
            Trust::default(),
        );
        let reached = hook
            .probe()
            .map_err(|why| why.to_string().replace(&at.to_string(), "HOST"));
        assert_eq!(
            server.join().expect("it has answered"),
            "OPTIONS /calls HTTP/1.1\r\n"
        );
        assert!(
            hook.probe()
                .is_err_and(|why| why.to_string().contains("refused")),
            "it is gone"
        );
        reached
    }

    #[test]
    fn any_response_but_502_503_and_504_passes_the_probe() {
        for response in [
            "204 No Content",
            "405 Method Not Allowed",
            "401 Unauthorized",
            "500 Oops",
            "301 Moved",
        ] {
            assert_eq!(probe(response), Ok(()), "{response}");
        }
        assert_eq!(
            probe("502 Bad Gateway"),
            Err("HOST answered 502 Bad Gateway".to_owned())
        );
        assert!(probe("503 Service Unavailable").is_err());
    }

    #[test]
    fn a_user_is_no_part_of_the_host() {
        let check = |url: &str, expected: &str, user: Option<&str>| {
            assert_eq!(
                split_user(url),
                (expected.to_owned(), user.map(str::to_owned))
            );
        };
        check("https://u@h:1/a@b", "https://h:1/a@b", Some("u"));
        check("http://h/a@b", "http://h/a@b", None);
        check(
            "https://u%40example.net@h/",
            "https://h/",
            Some("u@example.net"),
        );
    }

    /// A server that takes one connection, and answers its requests with these statuses and fields, each with a body.
    fn webhook(responses: &'static [&'static str]) -> Webhook {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}/", listener.local_addr().expect("it is bound"));
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a client");
            drop(listener);
            let mut request = BufReader::new(stream.try_clone().expect("a socket"));
            for response in responses {
                request.skip_until(b']').expect("the array of records");
                stream
                    .write_all(
                        format!("HTTP/1.1 {response}\r\nContent-Length: 2\r\n\r\n{{}}").as_bytes(),
                    )
                    .expect("it reads");
            }
        });
        Webhook::new(&url, BodyFormat::Array, None, None, Trust::default())
    }

    #[test]
    fn a_connection_is_used_again_after_a_2xx_with_a_body() {
        let mut hook = webhook(&["200 OK", "201 Created", "200 OK"]);
        for number in 1..=3 {
            hook.deliver(&batch(&[(number, "02:00:00")]), WallTime(0))
                .expect("it is delivered");
        }
    }

    #[test]
    fn a_refusal_may_name_a_pause_or_a_size() {
        let limit = |responses, count: usize| {
            let mut hook = webhook(responses);
            hook.deliver(&batch(&vec![(1, "02:00:00"); count]), WallTime(0))
                .expect_err("it is refused");
            hook.take_limit()
        };
        assert_eq!(
            limit(&["429 Slow\r\nRetry-After: 120"], 1),
            Some(Limit::Pause(Duration::from_secs(120)))
        );
        // A record has 61 bytes and its line end.
        assert_eq!(limit(&["413 Too Large"], 2), Some(Limit::Size(124)));
        assert_eq!(
            limit(&["413 Too Large"], 1),
            None,
            "one record can't be split"
        );
        assert_eq!(limit(&["503 Down"], 2), None);
    }
}
