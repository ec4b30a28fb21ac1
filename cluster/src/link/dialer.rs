//! Dialling the peers, for as long as they are peers: those with higher ids at once, the others when they leave us
//! without a link.

use std::sync::Arc;
use std::time::Duration;

use env::Peer;
use machine::Rng;
use quinn::{ClientConfig, Connection, Endpoint, RecvStream};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::connection::serve;
use super::identity::NodeName;
use super::refusal::Refusal;
use super::table::Table;

/// The resources needed to dial peers.
pub(super) struct Dialer {
    pub(super) table: Arc<Table>,
    pub(super) endpoint: Endpoint,
    pub(super) client: ClientConfig,
    pub(super) detect: Duration,
    pub(super) rng: Rng,
    pub(super) runtime: Handle,
}

impl Dialer {
    /// Keeps dialling a peer until the returned handle aborts the task.
    pub(super) fn dial(&mut self, peer: Peer) -> AbortHandle {
        let attempt = Attempt {
            table: self.table.clone(),
            endpoint: self.endpoint.clone(),
            client: self.client.clone(),
            peer,
            connect_timeout: (self.detect * 2).max(CONNECT_TIMEOUT_MIN),
        };
        let backoff = Backoff {
            rng: self.rng.fork(),
            next: BACKOFF_MIN,
        };
        self.runtime.spawn(attempt.run(backoff)).abort_handle()
    }
}

struct Attempt {
    table: Arc<Table>,
    endpoint: Endpoint,
    client: ClientConfig,
    peer: Peer,
    connect_timeout: Duration,
}

impl Attempt {
    async fn run(self, mut backoff: Backoff) {
        let own = self.table.node;
        loop {
            if self.peer.node < own {
                // The lower id dials first. This node dials only as a fallback.
                sleep(FALLBACK_DELAY).await;
            }
            if self.table.is_up(self.peer.node) {
                sleep(BACKOFF_MAX).await;
                continue;
            }
            let refusal = match timeout(self.connect_timeout, self.connect()).await {
                Ok(Ok((connection, first))) => {
                    backoff.next = BACKOFF_MIN;
                    serve(&self.table, (self.peer.node, own), connection, Some(first)).await
                }
                Ok(Err(refusal)) => refusal,
                Err(_) => Refusal::Silent,
            };
            self.table.down(self.peer.node, None, refusal);
            sleep(backoff.after(refusal)).await;
        }
    }

    /// Connects. Our side of the handshake completes before the peer has verified our certificate, so only its first
    /// stream confirms that it accepted us.
    async fn connect(&self) -> Result<(Connection, RecvStream), Refusal> {
        let name = NodeName(self.peer.node).to_string();
        let connecting = self
            .endpoint
            .connect_with(self.client.clone(), self.peer.at, &name)
            .map_err(|_| Refusal::Silent)?;
        let connection = connecting.await.map_err(|error| Refusal::from(&error))?;
        let first = connection
            .accept_uni()
            .await
            .map_err(|error| Refusal::from(&error))?;
        Ok((connection, first))
    }
}

/// Exponential backoff with jitter, so that nodes that disconnected together do not keep redialling in step.
struct Backoff {
    rng: Rng,
    next: Duration,
}

impl Backoff {
    fn after(&mut self, refusal: Refusal) -> Duration {
        if refusal == Refusal::Twin {
            // Redialling would only displace the other process with this id again.
            return TWIN_BACKOFF;
        }
        let longest = self.next;
        self.next = (longest * 2).min(BACKOFF_MAX);
        let half = longest / 2;
        half + Duration::from_nanos(self.rng.below(half.as_nanos() as u64 + 1))
    }
}

const CONNECT_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(640);
const FALLBACK_DELAY: Duration = Duration::from_secs(2);
const TWIN_BACKOFF: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_doubles_to_a_limit_with_jitter() {
        let mut backoff = Backoff {
            rng: Rng::from_u64(1),
            next: BACKOFF_MIN,
        };
        for longest_ms in [20, 40, 80, 160, 320, 640, 640, 640] {
            let drawn = backoff.after(Refusal::Silent);
            let longest = Duration::from_millis(longest_ms);
            assert!(
                (longest / 2..=longest).contains(&drawn),
                "{drawn:?} of {longest:?}"
            );
        }
        let two: Vec<Duration> = [2, 3]
            .map(|seed| {
                Backoff {
                    rng: Rng::from_u64(seed),
                    next: BACKOFF_MAX,
                }
                .after(Refusal::Silent)
            })
            .into();
        assert_ne!(two[0], two[1]);
    }

    #[test]
    fn a_duplicate_node_id_backs_off_for_long() {
        let mut backoff = Backoff {
            rng: Rng::from_u64(1),
            next: BACKOFF_MIN,
        };
        assert_eq!(backoff.after(Refusal::Twin), TWIN_BACKOFF);
        assert!(backoff.after(Refusal::Silent) <= BACKOFF_MIN);
    }
}
