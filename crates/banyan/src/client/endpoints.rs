//! The nodes that `--endpoint` names, and which of them gets a request.

use std::io::ErrorKind;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use api::HandshakeFailure;
use ureq::http::Response;
use ureq::{Agent, Body, Error, Timeout};

/// The HTTP addresses of one cluster's nodes.
pub struct Endpoints {
    urls: Vec<String>,
    /// The one that answered last. It gets the next request, so that a command reads what it has written.
    current: Mutex<Option<String>>,
}

/// Whether a request may be sent twice.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing, or nothing more if it is repeated.
    Idempotent,
    /// It goes to another node only if no connection was made.
    NonIdempotent,
}

/// A node that gave no answer.
pub struct FailedAttempt {
    /// Its address.
    pub url: String,
    /// The cause.
    pub error: Error,
    /// Whether it may have carried out a write.
    pub may_have_written: bool,
}

impl Endpoints {
    /// In the order of preference.
    pub fn new(urls: &[String]) -> Endpoints {
        let urls = urls
            .iter()
            .map(|url| url.trim().trim_end_matches('/').to_owned())
            .collect();
        Endpoints {
            urls,
            current: Mutex::default(),
        }
    }

    /// Whether any of them needs TLS.
    pub fn has_https(&self) -> bool {
        self.urls.iter().any(|url| url.starts_with("https://"))
    }

    /// Calls `request` with the address of a node, and with that of another while that is safe and it gets no answer.
    ///
    /// # Errors
    /// The nodes that were tried.
    pub fn send(
        &self,
        agent: &Agent,
        effect: Effect,
        request: impl Fn(&str) -> Result<Response<Body>, Error>,
    ) -> Result<Response<Body>, Vec<FailedAttempt>> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let mut left = self.urls.clone();
        let mut failures: Vec<FailedAttempt> = Vec::new();
        let mut unavailable = None;
        while let Some(url) = current
            .take()
            .or_else(|| choose(agent, &mut left, &mut failures))
        {
            left.retain(|other| *other != url);
            match request(&url) {
                // The node is starting, or has no majority.
                Ok(response) if response.status() == 503 && effect == Effect::Idempotent => {
                    unavailable = Some(response)
                }
                Ok(response) => {
                    for attempt in &failures {
                        eprintln!(
                            "banyan: cannot reach {}: {}; using {url}",
                            attempt.url, attempt.error
                        );
                    }
                    *current = Some(url);
                    return Ok(response);
                }
                Err(error) => {
                    let may_have_written = effect == Effect::NonIdempotent && !is_unsent(&error);
                    failures.push(FailedAttempt {
                        url,
                        error,
                        may_have_written,
                    });
                    if may_have_written {
                        break;
                    }
                }
            }
        }
        unavailable.ok_or(failures)
    }
}

/// The first node that is ready, else the first that answers. Removes the others that don't from `left`. A process that hangs
/// still accepts connections, so without this probe a write would be lost in it.
fn choose(
    agent: &Agent,
    left: &mut Vec<String>,
    failures: &mut Vec<FailedAttempt>,
) -> Option<String> {
    for url in left.clone() {
        if left.len() == 1 {
            break;
        }
        match agent
            .get(format!("{url}/readyz"))
            .config()
            .timeout_global(Some(PROBE))
            .build()
            .call()
        {
            Ok(response) if response.status().is_success() => return Some(url),
            Ok(_) => {}
            Err(error) => {
                left.retain(|other| *other != url);
                failures.push(FailedAttempt {
                    url,
                    error,
                    may_have_written: false,
                });
            }
        }
    }
    left.first().cloned()
}

/// Whether an error proves that no byte of the request was sent.
fn is_unsent(error: &Error) -> bool {
    match error {
        Error::Io(error) => {
            // ureq passes on the errors of the resolver and of the handshake as I/O errors.
            error.kind() == ErrorKind::ConnectionRefused
                || error.to_string().contains("failed to lookup address")
                || HandshakeFailure::of(error) == Some(HandshakeFailure::Certificate)
        }
        Error::Timeout(Timeout::Resolve | Timeout::Connect) => true,
        Error::HostNotFound | Error::ConnectionFailed | Error::BadUri(_) | Error::Http(_) => true,
        _ => false,
    }
}

/// The time for a node to say whether it is ready.
const PROBE: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::mpsc::{Receiver, channel};
    use std::thread;

    use super::*;

    /// A node that answers `/readyz` with one status and other requests with another; 0 closes the connection. The receiver
    /// gets the methods of those others.
    fn node(ready: u16, status: u16) -> (String, Receiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let (seen, receiver) = channel();
        thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                let status = if head.contains("/readyz") {
                    ready
                } else {
                    let _ = seen.send(head.split(' ').next().unwrap_or_default().to_owned());
                    status
                };
                if status > 0 {
                    let _ = write!(
                        stream,
                        "HTTP/1.1 {status} X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
                    );
                }
            }
        });
        (url, receiver)
    }

    /// The status, or for each node that was tried whether it may have written.
    fn send(endpoints: &Endpoints, effect: Effect) -> Result<u16, Vec<bool>> {
        let agent: Agent = Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            .build()
            .into();
        let response = endpoints.send(&agent, effect, |url| match effect {
            Effect::Idempotent => agent.get(url).call(),
            Effect::NonIdempotent => agent.delete(url).call(),
        });
        response
            .map(|response| response.status().as_u16())
            .map_err(|all| all.iter().map(|attempt| attempt.may_have_written).collect())
    }

    fn closed_port() -> String {
        format!(
            "http://{}",
            TcpListener::bind("127.0.0.1:0")
                .and_then(|listener| listener.local_addr())
                .expect("a free port")
        )
    }

    #[test]
    fn a_write_goes_to_the_first_node_that_is_ready_else_to_one_that_answers() {
        let starting = node(503, 201);
        let ready = node(200, 202);
        let later = node(200, 203);
        let all = [closed_port(), node(0, 0).0, starting.0, ready.0, later.0];
        assert_eq!(send(&Endpoints::new(&all), Effect::NonIdempotent), Ok(202));
        assert_eq!(
            send(&Endpoints::new(&all[..3]), Effect::NonIdempotent),
            Ok(201)
        );
        assert_eq!(
            send(
                &Endpoints::new(&[closed_port(), closed_port()]),
                Effect::NonIdempotent
            ),
            Err(vec![false, false])
        );
    }

    #[test]
    fn a_read_is_repeated_on_the_next_node_which_then_gets_the_following_requests() {
        for status in [0, 503] {
            let first = node(200, status);
            let second = node(200, 200);
            let endpoints = Endpoints::new(&[first.0, second.0]);
            assert_eq!(
                [Effect::Idempotent, Effect::NonIdempotent].map(|effect| send(&endpoints, effect)),
                [Ok(200), Ok(200)]
            );
            assert_eq!(first.1.try_iter().collect::<Vec<_>>(), ["GET"]);
            assert_eq!(second.1.try_iter().collect::<Vec<_>>(), ["GET", "DELETE"]);
        }
    }

    #[test]
    fn a_write_that_a_node_has_received_is_not_repeated() {
        for (status, expected) in [(0, Err(vec![true])), (503, Ok(503))] {
            let first = node(200, status);
            let second = node(200, 200);
            assert_eq!(
                send(&Endpoints::new(&[first.0, second.0]), Effect::NonIdempotent),
                expected
            );
            assert_eq!(
                (first.1.try_iter().count(), second.1.try_iter().count()),
                (1, 0)
            );
        }
    }

    #[test]
    fn a_write_goes_on_when_the_node_in_use_refuses_the_connection() {
        let urls = [closed_port(), node(200, 200).0];
        let endpoints = Endpoints {
            current: Mutex::new(Some(urls[0].clone())),
            ..Endpoints::new(&urls)
        };
        assert_eq!(send(&endpoints, Effect::NonIdempotent), Ok(200));
    }
}
