//! Live events as server-sent events (WHATWG HTML, §9.2). Recent events are kept, so that a client can resume after a
//! reconnect. A slow client never blocks the feed: it misses events and receives a `reset`.

mod call_ended;
mod detector;
mod displaced;
mod feed;
mod queues;

use std::sync::mpsc::{Receiver, TryRecvError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use node::{CallChange, NodeHandle};
use serde::Deserialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use trunk::TenantId;
use utoipa::ToSchema;

use self::detector::Detector;
use self::feed::{Feed, Next, event_id};
use crate::access::Client;
use crate::http::Query;
use crate::problem::Problem;
use crate::view;

pub(crate) use call_ended::CallEnded;
pub(crate) use detector::{AlertChange, HealthChange, PresenceEvent};
pub(crate) use queues::QueueEvent;

/// Which events are wanted.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventQuery {
    /// call, registration, health, alert, control, queue, presence: some of them, with commas; left out: all but presence
    kinds: Option<String>,
    /// The id of the last event that was read, as the header Last-Event-ID has it
    after: Option<String>,
}

const KINDS: [&str; 7] = [
    "call",
    "registration",
    "health",
    "alert",
    "control",
    "queue",
    "presence",
];

/// The feed and its readers.
#[derive(Clone)]
pub(crate) struct Events {
    /// `None` while there has been no reader for a while.
    feed: Arc<Mutex<Option<Feed>>>,
    permits: Arc<Semaphore>,
}

impl Default for Events {
    fn default() -> Events {
        Events {
            feed: Arc::default(),
            permits: Arc::new(Semaphore::new(STREAMS_MAX)),
        }
    }
}

impl Events {
    fn lock(&self) -> MutexGuard<'_, Option<Feed>> {
        self.feed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the feed, unless it is running.
    fn start_feed(&self, node: &NodeHandle) {
        // The lock is held throughout, so that two first readers start one collector.
        let mut current = self.lock();
        if current.is_some() {
            return;
        }
        let mut feed = Feed::new(u64::from_le_bytes(node.draw()));
        feed.reset();
        let changes = node.watch_calls(WAITING_MAX);
        let mut detector = Detector::default();
        detector.restart(node);
        *current = Some(feed);
        tokio::spawn(self.clone().collect(node.clone(), detector, changes));
    }

    /// Moves new events to the feed. Once it runs, readers wait only for this, not for the detector.
    fn publish(&self, detector: &mut Detector) {
        let events = detector.take_events();
        if let Some(feed) = &mut *self.lock() {
            for event in events {
                feed.push(event);
            }
        }
    }

    /// Collects events while there are readers, and a while longer in case they reconnect.
    async fn collect(
        self,
        node: NodeHandle,
        mut detector: Detector,
        mut changes: Receiver<CallChange>,
    ) {
        let mut idle = Duration::ZERO;
        for tick in 0u32.. {
            tokio::time::sleep(POLL_INTERVAL).await;
            loop {
                match changes.try_recv() {
                    Ok(change) => {
                        detector.on_call_change(&node, change);
                        self.publish(&mut detector);
                    }
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => {
                        // The queue overflowed. Missed events are not recovered.
                        changes = node.watch_calls(WAITING_MAX);
                        detector.restart(&node);
                        if let Some(feed) = &mut *self.lock() {
                            feed.reset();
                        }
                    }
                }
            }
            if tick % TICKS_PER_POLL == 0 {
                detector.poll(&node);
                self.publish(&mut detector);
            }
            let has_readers = self.permits.available_permits() < STREAMS_MAX;
            idle = if has_readers {
                Duration::ZERO
            } else {
                idle + POLL_INTERVAL
            };
            if idle > IDLE_MAX {
                *self.lock() = None;
                return;
            }
        }
    }
}

/// One client's stream.
struct Reader {
    events: Events,
    node: NodeHandle,
    client: Client,
    tenant: Option<TenantId>,
    kinds: Vec<&'static str>,
    run: u64,
    seq: u64,
    /// For how long nothing was sent.
    quiet: Duration,
    _permit: OwnedSemaphorePermit,
}

/// GET /v1/events.
pub(crate) async fn stream(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(events): Extension<Events>,
    Query(query): Query<EventQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let kinds = parse_kinds(query.kinds.as_deref())?;
    let permit = events.permits.clone().try_acquire_owned().map_err(|_| {
        Problem::unavailable(format!(
            "{STREAMS_MAX} event streams of this node are open, which is the limit: close some, or ask another node"
        ))
    })?;
    events.start_feed(&node);
    let after = headers
        .get("last-event-id")
        .and_then(|id| id.to_str().ok())
        .or(query.after.as_deref());
    let position = after.and_then(|id| {
        let (run, seq) = id.trim().split_once('-')?;
        Some((u64::from_str_radix(run, 16).ok()?, seq.parse().ok()?))
    });
    let (run, seq) = position.unwrap_or_default();
    let tenant = view::requested_tenant(&node, &client, None)?;
    let reader = Reader {
        events,
        node,
        client,
        tenant,
        kinds,
        run,
        seq,
        quiet: Duration::ZERO,
        _permit: permit,
    };
    let body = Body::from_stream(futures::stream::unfold(reader, Reader::next));
    let kind = HeaderValue::from_static("text/event-stream");
    Ok(([(header::CONTENT_TYPE, kind)], body).into_response())
}

fn parse_kinds(wanted: Option<&str>) -> Result<Vec<&'static str>, Problem> {
    let Some(wanted) = wanted else {
        // A client that is older than this kind does not expect it.
        return Ok(KINDS
            .into_iter()
            .filter(|kind| *kind != "presence")
            .collect());
    };
    let one = |word: &str| {
        let known = KINDS.into_iter().find(|kind| *kind == word.trim());
        known.ok_or_else(|| {
            let hint = config::nearest_hint(word.trim(), &KINDS);
            Problem::parameter(
                "kinds",
                format!(
                    "kinds: there are no events `{}`; {hint}",
                    trunk::clipped(word)
                ),
            )
        })
    };
    wanted.split(',').map(one).collect()
}

impl Reader {
    /// The next chunk to send. The stream ends when its token is no longer valid or the node stops.
    async fn next(mut self) -> Option<(Result<String, std::convert::Infallible>, Reader)> {
        loop {
            let next = {
                let feed = self.events.lock();
                let feed = feed.as_ref()?;
                if feed.run() != self.run {
                    // Its position is in another feed, so it gets a `reset`.
                    self.run = feed.run();
                    self.seq = u64::MAX;
                }
                feed.after(&mut self.seq, self.tenant.as_ref(), &self.kinds)
            };
            let text = match next {
                Next::Gap => format!(
                    "id: {}\nevent: reset\ndata: {RESET}\n\n",
                    event_id(self.run, self.seq)
                ),
                Next::Events(text) => text,
            };
            if text.is_empty() && self.quiet < KEEP_ALIVE {
                tokio::time::sleep(POLL_INTERVAL).await;
                self.quiet += POLL_INTERVAL;
                continue;
            }
            if !self.client.is_still_valid(&self.node) {
                return None;
            }
            self.quiet = Duration::ZERO;
            // Without events, send a comment as a keep-alive.
            let text = if text.is_empty() {
                format!(": {}\n\n", event_id(self.run, self.seq))
            } else {
                text
            };
            return Some((Ok(text), self));
        }
    }
}

const RESET: &str = r#"{"what":"events begin here: read the lists that you need anew"}"#;
/// The maximum number of streams.
pub(crate) const STREAMS_MAX: usize = 200;
/// The maximum number of call events queued between two ticks.
const WAITING_MAX: usize = 10_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of ticks between two polls for changes that have no notification.
const TICKS_PER_POLL: u32 = 5;
const KEEP_ALIVE: Duration = Duration::from_secs(5);
const IDLE_MAX: Duration = Duration::from_secs(60);
