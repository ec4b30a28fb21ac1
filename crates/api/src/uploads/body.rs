//! Receives request bodies within the budget, whether they declare a length or come in chunks.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::BodyExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Budget, COMMON_BODIES_BYTES, Upload, acquire};
use crate::access::Client;
use crate::problem::Problem;

/// Reads the whole body, up to its route's limit, before the handler runs, and gives the request its [`Upload`].
pub(crate) async fn receive(
    State((budget, limit)): State<(Arc<Budget>, usize)>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (mut head, body) = request.into_parts();
    let mut upload = budget.begin(
        head.extensions
            .get::<Client>()
            .and_then(|client| client.tenant.as_ref()),
    );
    let bytes = upload.receive(body, limit).await?;
    head.extensions.insert(upload.clone());
    Ok(next.run(Request::from_parts(head, bytes.into())).await)
}

impl Upload {
    pub(super) async fn receive(&mut self, body: Body, limit: usize) -> Result<Vec<u8>, Problem> {
        let declared = body
            .size_hint()
            .exact()
            .map(|length| usize::try_from(length).unwrap_or(usize::MAX));
        let length_max = declared.unwrap_or(limit);
        let mut incoming = Incoming {
            body,
            limit,
            received: 0,
            deadline: Instant::now() + PAUSE_MAX,
        };
        if length_max > limit {
            return Err(too_large(limit));
        }
        let mut bytes = Vec::new();
        while let Some(data) = incoming.next().await? {
            if incoming.received > bytes.capacity() {
                let waiting_since = Instant::now();
                let grown = self.grow(&mut bytes, incoming.received, length_max).await;
                incoming.deadline += waiting_since.elapsed();
                if let Err(problem) = grown {
                    incoming.discard();
                    return Err(problem);
                }
            }
            bytes.extend_from_slice(&data);
        }
        Ok(bytes)
    }

    /// Makes room for `length` bytes of a body.
    ///
    /// The sender's own share is taken for the whole body at once, so that two halves never wait for each other. That of all
    /// tenants is taken as the bytes come, so that a declared length takes nothing from others.
    async fn grow(
        &mut self,
        bytes: &mut Vec<u8>,
        length: usize,
        length_max: usize,
    ) -> Result<(), Problem> {
        let capacity = length.next_power_of_two().min(length_max);
        if capacity > UNCOUNTED_BYTES {
            if self.body.is_empty() {
                let wait_max = if self.is_tenants() {
                    TENANT_WAIT_MAX
                } else {
                    Duration::MAX
                };
                let room = timeout(
                    wait_max,
                    acquire(&self.own.bodies, length_max.min(COMMON_BODIES_BYTES)),
                )
                .await;
                self.body.push(Arc::new(room.map_err(|_| {
                    busy("this tenant's other uploads use its memory budget")
                })?));
            }
            if let Some(common) = &self.common {
                let room = common
                    .bodies
                    .clone()
                    .try_acquire_many_owned((capacity - bytes.capacity()) as u32);
                self.body.push(Arc::new(room.map_err(|_| {
                    busy("other uploads use the node's memory budget for tenants")
                })?));
            }
            if capacity > self.free_memory() / 2 {
                return Err(busy(SHORT_OF_MEMORY));
            }
        }
        bytes
            .try_reserve_exact(capacity - bytes.len())
            .map_err(|_| busy(SHORT_OF_MEMORY))
    }
}

/// A body that must keep coming.
struct Incoming {
    body: Body,
    limit: usize,
    received: usize,
    deadline: Instant,
}

impl Incoming {
    async fn next(&mut self) -> Result<Option<Bytes>, Problem> {
        let frame = timeout_at(self.deadline, self.body.frame()).await.map_err(|_| {
            Problem::too_slow(format!(
                "the body came too slowly: send at least {} KiB a second, with no pause of {} s",
                BYTES_PER_S_MIN >> 10,
                PAUSE_MAX.as_secs()
            ))
        })?;
        let Some(frame) = frame else { return Ok(None) };
        let frame = frame
            .map_err(|error| Problem::bad_request(format!("the body is incomplete: {error}")))?;
        let data = frame.into_data().unwrap_or_default();
        self.received += data.len();
        if self.received > self.limit {
            return Err(too_large(self.limit));
        }
        let earned = Duration::from_secs(data.len() as u64) / BYTES_PER_S_MIN;
        self.deadline = (self.deadline + earned).min(Instant::now() + PAUSE_MAX);
        Ok(Some(data))
    }

    /// Discards the rest for a while. Most clients read the response only when they have sent all.
    fn discard(mut self) {
        tokio::spawn(timeout(PAUSE_MAX, async move {
            while let Ok(Some(_)) = self.next().await {}
        }));
    }
}

fn too_large(limit: usize) -> Problem {
    let size = if limit < 1 << 20 {
        format!("{} KiB", limit >> 10)
    } else {
        format!("{} MiB", limit >> 20)
    };
    Problem::too_large(format!(
        "the body is too large; send at most {size} at once to this path"
    ))
}

fn busy(why: &str) -> Problem {
    tracing::warn!(why, "an upload is refused");
    Problem::unavailable(format!(
        "{why}, and nothing was changed: send it again later"
    ))
    .retry_after(RETRY_AFTER_S)
}

const SHORT_OF_MEMORY: &str = "the node has too little free memory for this body";
/// A body up to this size never waits. The limit on connections bounds their sum.
const UNCOUNTED_BYTES: usize = 64 << 10;
const PAUSE_MAX: Duration = Duration::from_secs(20);
const BYTES_PER_S_MIN: u32 = 16 << 10;
/// A waiting request holds a connection, which all clients share.
const TENANT_WAIT_MAX: Duration = Duration::from_secs(20);
const RETRY_AFTER_S: u32 = 5;
