//! Exports each call that has ended on this node as a trace to an OpenTelemetry collector, by OTLP over HTTP with JSON
//! (OTLP specification 1.x, "OTLP/HTTP"). It runs on its own thread. If the collector is slow or down, traces are dropped,
//! and calls are not affected.

mod spans;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, TryRecvError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use env::Clock;
use machine::Instant;
use node::world::agent;
use node::{EndedCall, NodeHandle, Subscription};

use crate::Options;
use crate::retry_after::retry_after;
use crate::task::one_line;

/// A collector, as the node file names it.
#[derive(Clone, Debug)]
pub struct Collector {
    /// Its address, with or without `/v1/traces`.
    pub endpoint: String,
    /// Header fields that it wants, such as a key: `name=value`, with commas between them and values escaped as in a URL
    /// (OpenTelemetry's `OTEL_EXPORTER_OTLP_HEADERS`).
    pub headers: String,
}

/// A node's trace exporter. Dropping it stops the export, which takes at most `STOP_TIMEOUT`.
pub struct Traces {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Traces {
    /// Starts exporting to a collector.
    ///
    /// # Errors
    /// The thread can't be spawned.
    pub fn start(node: &NodeHandle, collector: &Collector, options: Options) -> io::Result<Traces> {
        let stop: Arc<AtomicBool> = Arc::default();
        let exporter = Exporter {
            node: node.config().name.clone(),
            agent: agent(&options.authorities, REQUEST_TIMEOUT),
            url: traces_url(&collector.endpoint),
            headers: headers(&collector.headers),
            clock: options.clock,
            subscription: node.ended_calls(WAITING_MAX),
            stop: stop.clone(),
            last_warning: None,
        };
        let thread = thread::Builder::new()
            .name("banyan-otlp".to_owned())
            .spawn(move || exporter.run())?;
        Ok(Traces {
            stop,
            thread: Some(thread),
        })
    }
}

impl Drop for Traces {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let Some(thread) = self.thread.take() else {
            return;
        };
        for _ in 0..STOP_TIMEOUT.as_millis() / POLL_INTERVAL.as_millis() {
            if thread.is_finished() {
                return;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

struct Exporter {
    node: String,
    agent: ureq::Agent,
    url: String,
    headers: Vec<(String, String)>,
    clock: Arc<dyn Clock>,
    subscription: Subscription,
    stop: Arc<AtomicBool>,
    /// The time of the last logged collector failure, and the number of calls lost by then.
    last_warning: Option<(Instant, u64)>,
}

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    /// Accepted, except for this many rejected spans.
    Accepted(u64, String),
    /// A retryable failure.
    Retryable(String),
    /// A permanent failure.
    Permanent(String),
}

impl Exporter {
    fn run(mut self) {
        while let Some(calls) = self.next_batch() {
            self.deliver(&calls);
        }
    }

    /// The next calls: those of a second, or as many as fit into a request. `None` once the exporter has stopped.
    fn next_batch(&self) -> Option<Vec<EndedCall>> {
        let mut calls = Vec::new();
        let mut deadline = None;
        while calls.len() < BATCH_MAX && deadline.is_none_or(|deadline| self.clock.now() < deadline)
        {
            if self.stop.load(Ordering::Relaxed) {
                match self.subscription.calls.try_recv() {
                    Ok(call) => calls.push(call),
                    Err(TryRecvError::Empty | TryRecvError::Disconnected) => break,
                }
                continue;
            }
            match self.subscription.calls.recv_timeout(POLL_INTERVAL) {
                Ok(call) => {
                    calls.push(call);
                    deadline.get_or_insert_with(|| self.clock.now() + BATCH_DELAY);
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        (!calls.is_empty()).then_some(calls)
    }

    /// Retries until the collector accepts or rejects them. Calls that end meanwhile wait in a bounded queue.
    fn deliver(&mut self, calls: &[EndedCall]) {
        let body = spans::request(&self.node, calls);
        let count = calls.len() as u64;
        let mut backoff = BACKOFF_MIN;
        loop {
            let (outcome, retry_delay) = self.post(&body);
            match outcome {
                Outcome::Accepted(rejected, why) => {
                    add(&self.subscription.counts.delivered, count);
                    match rejected {
                        0 => self.log_recovery(),
                        _ => self.warn_of_failure(&format!("it rejected {rejected} spans: {why}")),
                    }
                    return;
                }
                Outcome::Retryable(why) if !self.stop.load(Ordering::Relaxed) => {
                    self.warn_of_failure(&why)
                }
                Outcome::Permanent(why) | Outcome::Retryable(why) => {
                    add(&self.subscription.counts.lost, count);
                    self.warn_of_failure(&why);
                    return;
                }
            }
            let deadline = self.clock.now() + backoff.max(retry_delay.unwrap_or_default());
            while self.clock.now() < deadline && !self.stop.load(Ordering::Relaxed) {
                thread::sleep(POLL_INTERVAL);
            }
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// The outcome, and the pause that the collector asks for ("OTLP/HTTP Throttling").
    fn post(&self, body: &[u8]) -> (Outcome, Option<Duration>) {
        let mut request = self.agent.post(&self.url).content_type("application/json");
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        match request.send(body) {
            Err(error) => (Outcome::Retryable(error.to_string()), None),
            Ok(mut response) => {
                let status = response.status().as_u16();
                // The body is only diagnostic.
                let response_body = response
                    .body_mut()
                    .with_config()
                    .limit(RESPONSE_MAX)
                    .read_to_string();
                (
                    outcome(status, &response_body.unwrap_or_default()),
                    retry_after(response.headers(), self.clock.wall()),
                )
            }
        }
    }

    fn warn_of_failure(&mut self, why: &str) {
        let now = self.clock.now();
        if self
            .last_warning
            .is_some_and(|(at, _)| now.since(at) < WARNING_INTERVAL)
        {
            return;
        }
        let lost = self.subscription.counts.lost.load(Ordering::Relaxed);
        let hint = if self.url.contains(":4317/") {
            "; 4317 is its port for gRPC, and 4318 that for HTTP"
        } else {
            ""
        };
        tracing::warn!(
            "trace.otlp {}: {}{hint}. Calls are not affected; the traces of up to {WAITING_MAX} are queued, further ones are dropped",
            host(&self.url),
            one_line(why)
        );
        self.last_warning = Some((now, self.last_warning.map_or(lost, |(_, lost)| lost)));
    }

    fn log_recovery(&mut self) {
        let Some((_, before)) = self.last_warning.take() else {
            return;
        };
        let lost = self.subscription.counts.lost.load(Ordering::Relaxed) - before;
        tracing::info!(
            lost,
            "trace.otlp {}: it takes traces again",
            host(&self.url)
        );
    }
}

fn add(counter: &AtomicU64, count: u64) {
    counter.fetch_add(count, Ordering::Relaxed);
}

/// "Failures" of the specification: which statuses mean that the same may be sent again; "Partial Success".
fn outcome(status: u16, response_body: &str) -> Outcome {
    let why = || format!("it answered {status} {response_body}");
    match status {
        200..300 => {
            let response: serde_json::Value =
                serde_json::from_str(response_body).unwrap_or_default();
            let partial = &response["partialSuccess"];
            // A 64-bit number in JSON is a text; some write it as a number.
            let rejected = &partial["rejectedSpans"];
            let count = rejected
                .as_str()
                .and_then(|text| text.parse().ok())
                .or(rejected.as_u64());
            Outcome::Accepted(
                count.unwrap_or(0),
                partial["errorMessage"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned(),
            )
        }
        429 | 502 | 503 | 504 => Outcome::Retryable(why()),
        _ => Outcome::Permanent(why()),
    }
}

/// The URL for traces at an endpoint.
fn traces_url(endpoint: &str) -> String {
    let base = endpoint.trim_end_matches('/');
    if base.ends_with(TRACES_PATH) {
        base.to_owned()
    } else {
        format!("{base}{TRACES_PATH}")
    }
}

/// The host and port of an address: the rest may contain a secret.
fn host(url: &str) -> &str {
    url.split('/')
        .nth(2)
        .unwrap_or_default()
        .rsplit('@')
        .next()
        .unwrap_or_default()
}

/// Reads `name=value,name=value`. Invalid header fields are skipped.
fn headers(text: &str) -> Vec<(String, String)> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(name, value)| {
            let value = sip::decode(value.trim().as_bytes());
            (
                name.trim().to_owned(),
                String::from_utf8_lossy(&value).into_owned(),
            )
        })
        .filter(|(name, value)| {
            ureq::http::HeaderName::from_bytes(name.as_bytes()).is_ok()
                && ureq::http::HeaderValue::from_str(value).is_ok()
        })
        .collect()
}

const TRACES_PATH: &str = "/v1/traces";
/// The maximum number of queued calls: about 8 MB.
const WAITING_MAX: usize = 4_096;
/// The maximum number of calls in a request.
const BATCH_MAX: usize = 256;
/// The time for which calls are batched.
const BATCH_DELAY: Duration = Duration::from_secs(1);
/// The timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The minimum interval between log messages about a failing collector.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time allowed for the final export at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of bytes read from a response body.
const RESPONSE_MAX: u64 = 2_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_traces_path_is_appended_unless_present() {
        for endpoint in [
            "http://h:4318",
            "http://h:4318/",
            "http://h:4318/v1/traces",
            "http://h:4318/v1/traces/",
        ] {
            assert_eq!(
                traces_url(endpoint),
                "http://h:4318/v1/traces",
                "{endpoint}"
            );
        }
        assert_eq!(traces_url("https://h/otlp"), "https://h/otlp/v1/traces");
        assert_eq!(host("https://user:canary@h:1/canary"), "h:1");
    }

    /// OTLP specification, "Failures" and "Partial Success".
    #[test]
    fn only_retryable_statuses_are_retried() {
        let none = String::new;
        for (status, response_body, expected) in [
            (200, "{}", Outcome::Accepted(0, none())),
            (200, "", Outcome::Accepted(0, none())),
            (
                200,
                r#"{"partialSuccess":{"rejectedSpans":"3","errorMessage":"too old"}}"#,
                Outcome::Accepted(3, "too old".to_owned()),
            ),
            (
                503,
                "busy",
                Outcome::Retryable("it answered 503 busy".to_owned()),
            ),
            (429, "", Outcome::Retryable("it answered 429 ".to_owned())),
            (
                400,
                "no",
                Outcome::Permanent("it answered 400 no".to_owned()),
            ),
            (301, "", Outcome::Permanent("it answered 301 ".to_owned())),
        ] {
            assert_eq!(outcome(status, response_body), expected);
        }
    }

    #[test]
    fn header_fields_are_read_as_opentelemetry_writes_them() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(
            headers("x-key=a%20b, authorization=Basic%20YTpi"),
            [pair("x-key", "a b"), pair("authorization", "Basic YTpi")]
        );
        assert_eq!(headers(""), []);
        assert_eq!(headers("no name=x,y,z=%0A,=v"), []);
    }
}
