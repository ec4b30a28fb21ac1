//! Configures the links with the members, and with whether other nodes of the cluster may connect too. A lagging log
//! may lack the current leader, or contain its removal but not its return; only that leader can bring the log up to
//! date.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::Peer;
use machine::museum::planted;

use crate::raft::{Leader, Raft};
use crate::seams::Seams;

/// Maintains the set of peers that a node is linked with.
pub(crate) struct Peers {
    raft: Raft,
    seams: Seams,
    configured: Mutex<(Vec<Peer>, bool)>,
    /// The number of consecutive checks that found the leader silent or without a link.
    missed: AtomicU32,
}

impl Peers {
    pub(crate) fn new(raft: Raft, seams: Seams) -> Peers {
        Peers {
            raft,
            seams,
            configured: Mutex::default(),
            missed: AtomicU32::new(0),
        }
    }

    /// Handles a change of the leader or the members.
    pub(crate) fn follow(&self) {
        self.raft.tick_if_leading();
        self.configure_links();
    }

    /// Checks periodically that the leader is reachable. A voter that can't win an election keeps reporting the last leader.
    pub(crate) async fn watch(self: Arc<Self>) {
        if planted("unknown-leader-refused") {
            return;
        }
        let Some(frames) = &self.seams.frames else {
            return;
        };
        loop {
            self.seams
                .spawn
                .sleep_until(self.seams.clock.now().next_tick(CHECK_EVERY))
                .await;
            // A former leader may be linked, and sends nothing.
            let mut is_silent = self.raft.quiet_for() > CHECK_EVERY;
            if planted("former-leader-awaited") {
                is_silent = false;
            }
            let is_missed = match self.raft.group.leader().0 {
                Leader::Other(leader) => is_silent || !frames.is_up(leader.0),
                Leader::Me | Leader::Unknown => false,
            };
            let missed = if is_missed {
                self.missed.load(Ordering::Relaxed).saturating_add(1)
            } else {
                0
            };
            self.missed.store(missed, Ordering::Relaxed);
            self.configure_links();
        }
    }

    fn configure_links(&self) {
        let leader = self.raft.group.leader().0;
        let members = self.raft.peers();
        let open = match leader {
            Leader::Unknown => true,
            // A learner holds no election and so can't detect a lost leader: the next leader has to reach it.
            Leader::Other(leader) => {
                !members.iter().any(|peer| peer.node == leader.0)
                    || !self.raft.has_vote()
                    || self.missed.load(Ordering::Relaxed) >= MISSED_MAX
            }
            // A node without peers may be an old copy of a node that had some.
            Leader::Me => members.is_empty(),
        };
        // Only a leader can be sure that it has no peers.
        if members.is_empty() && leader != Leader::Me {
            return;
        }
        let wanted = (members, open);
        let mut configured = self
            .configured
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if wanted != *configured {
            if let Some(frames) = &self.seams.frames {
                frames.set_open(open);
                frames.set_peers(&wanted.0);
            }
            *configured = wanted;
        }
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// With the second of silence before the first miss, an unknown leader is accepted within 3 s of the last one's end.
const MISSED_MAX: u32 = 2;
