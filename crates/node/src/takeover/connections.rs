//! Records the TCP connections of a home in the replicated state, and resets those that its former holder had.
//!
//! A machine that loses power closes nothing. Its peers would keep their connections, lose their next request in them,
//! and stay unreachable behind NAT until then.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::{Command, Connection, ConnectionUpdate, Outcome, Refused};
use env::LostConnection;
use transport::Streams;

use crate::site::Site;
use crate::site::home::Home;

/// The connections of a home that this node holds.
pub(super) struct HomeConnections {
    site: Arc<Site>,
    streams: Streams,
    home: Arc<Home>,
    /// Whether the former holder's connections need no further reset.
    are_reset: AtomicBool,
}

impl HomeConnections {
    pub(super) fn new(site: Arc<Site>, streams: Streams, home: Arc<Home>) -> HomeConnections {
        HomeConnections {
            site,
            streams,
            home,
            are_reset: AtomicBool::new(false),
        }
    }

    /// Runs for as long as the home is held.
    pub(super) async fn run(self) {
        let inherited = self.recorded();
        let reset = async {
            self.reset(&inherited).await;
            self.are_reset.store(true, Ordering::Relaxed);
        };
        futures::future::join(reset, self.record()).await;
    }

    async fn reset(&self, inherited: &BTreeSet<Connection>) {
        if inherited.is_empty() {
            return;
        }
        for pause in RESET_PAUSES {
            while !self.site.cluster.may_send() {
                self.site.sleep(LEASE_POLL).await;
            }
            // A peer with a fixed source port may have connected again already.
            let lost: Vec<_> = inherited
                .difference(&self.open())
                .map(|ends| self.lost(*ends))
                .collect();
            for burst in lost.chunks(RESET_BURST) {
                if let Err(error) = self.site.world.network.reset(burst) {
                    tracing::warn!(
                        home = %self.home.name,
                        %error,
                        "cannot reset the TCP connections of the previous process, which needs CAP_NET_RAW"
                    );
                    return;
                }
                tokio::task::yield_now().await;
            }
            self.site.sleep(pause).await;
        }
    }

    fn lost(&self, Connection { local, remote }: Connection) -> LostConnection {
        let is_inbound = self
            .home
            .context()
            .addresses
            .iter()
            .any(|(_, at)| at.port() == local.port());
        LostConnection {
            local,
            remote,
            is_inbound,
        }
    }

    /// Commits the changes of the open connections, at most once in an interval.
    async fn record(&self) {
        let mut recorded_version = None;
        loop {
            let due = self.site.now().next_tick(RECORD_INTERVAL);
            self.site.world.spawn.sleep_until(due).await;
            let are_reset = self.are_reset.load(Ordering::Relaxed);
            let version = Some((self.streams.known_version(), are_reset));
            if recorded_version == version
                || !self
                    .site
                    .cluster
                    .read(|state| state.version().records_connections())
            {
                continue;
            }
            let open = self.open();
            let recorded = self.recorded();
            let opened: Vec<_> = open
                .difference(&recorded)
                .take(UPDATE_MAX)
                .copied()
                .collect();
            // If this node dies too, its successor must still know the inherited ones.
            let closed_max = if are_reset { UPDATE_MAX } else { 0 };
            let closed: Vec<_> = recorded
                .difference(&open)
                .take(closed_max)
                .copied()
                .collect();
            if opened.is_empty() && closed.is_empty() {
                recorded_version = version;
                continue;
            }
            let update = ConnectionUpdate {
                home: self.home.id,
                epoch: self.home.epoch,
                opened,
                closed,
            };
            let command = Command::Connections(Box::new(update));
            if self.site.cluster.commit(command).await == Some(Outcome::Refused(Refused::Stale)) {
                // The home has moved.
                return;
            }
        }
    }

    fn recorded(&self) -> BTreeSet<Connection> {
        self.site
            .cluster
            .read(|state| state.connections(self.home.id).collect())
    }

    fn open(&self) -> BTreeSet<Connection> {
        let of_home = self
            .streams
            .known()
            .into_iter()
            .filter(|open| self.home.listens_at(open.listening));
        of_home
            .map(|open| Connection {
                local: open.local,
                remote: open.remote,
            })
            .collect()
    }
}

/// The pause after each round of resets. A segment can be lost, or a router may still send its response to the former
/// holder. Linux sends at most one challenge ACK in 500 ms.
const RESET_PAUSES: [Duration; 5] = [
    Duration::from_millis(600),
    Duration::from_millis(600),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::ZERO,
];
/// The number of resets before other tasks get their turn.
const RESET_BURST: usize = 128;
const LEASE_POLL: Duration = Duration::from_millis(20);
const RECORD_INTERVAL: Duration = Duration::from_millis(250);
/// The most connections that one command adds, and removes.
const UPDATE_MAX: usize = 2_048;
