//! Tells the links who the members are, and whether other nodes of the cluster may connect, too. A log that lags may not know
//! the node that leads now, or know that it was removed and not that it is back: only that node can tell it more.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::Peer;
use machine::museum::planted;

use crate::cluster::Seams;
use crate::raft::{Leader, Raft};

/// Whom one node is linked with.
pub(crate) struct Peers {
    raft: Raft,
    seams: Seams,
    told: Mutex<(Vec<Peer>, bool)>,
    /// At how many looks in a row there was no link to the leader.
    missed: AtomicU32,
}

impl Peers {
    pub(crate) fn new(raft: Raft, seams: Seams) -> Peers {
        Peers { raft, seams, told: Mutex::default(), missed: AtomicU32::new(0) }
    }

    /// Another leads, or the members are others.
    pub(crate) fn follow(&self) {
        self.raft.tick_if_leading();
        self.tell();
    }

    /// Looks whether the leader can be reached. A voter that finds no majority for an election goes on naming the last one.
    pub(crate) async fn watch(self: Arc<Self>) {
        if planted("unknown-leader-refused") {
            return;
        }
        let Some(frames) = &self.seams.frames else { return };
        loop {
            self.seams.spawn.sleep_until(self.seams.clock.now().next_beat(LOOK_EVERY)).await;
            let is_missed = matches!(self.raft.group.leader().0, Leader::Other(it) if !frames.is_up(it.0));
            let before = self.missed.load(Ordering::Relaxed);
            self.missed.store(if is_missed { before.saturating_add(1) } else { 0 }, Ordering::Relaxed);
            self.tell();
        }
    }

    fn tell(&self) {
        let (leader, members) = (self.raft.group.leader().0, self.raft.peers());
        let open = match leader {
            Leader::Unknown => true,
            // Who has no vote yet finds out by no election that the leader is gone: the next one has to reach it.
            Leader::Other(leader) => {
                !members.iter().any(|peer| peer.node == leader.0)
                    || !self.raft.has_vote()
                    || self.missed.load(Ordering::Relaxed) >= MISSED_MAX
            }
            // Whoever has no others may be an old copy of a node that had.
            Leader::Me => members.is_empty(),
        };
        let (now, mut told) = ((members, open), self.told.lock().unwrap_or_else(PoisonError::into_inner));
        if now != *told && (!now.0.is_empty() || leader == Leader::Me) {
            if let Some(frames) = &self.seams.frames {
                frames.set_open(open);
                frames.set_peers(&now.0);
            }
            *told = now;
        }
    }
}

const LOOK_EVERY: Duration = Duration::from_secs(1);
const MISSED_MAX: u32 = 3;
