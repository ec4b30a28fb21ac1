//! This node's requests to write files. A file is written once every reachable node has consented, so that it has the audio
//! of all of them, and no two nodes write it at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use machine::Instant;

use super::peers::Peers;
use super::wire::Body;
use crate::backlog::Backlog;

/// The claims that wait for grants, by recording.
#[derive(Default)]
pub(super) struct Claims {
    all: BTreeMap<String, Claim>,
    last_round: u64,
}

struct Claim {
    /// Distinguishes its grants from those of an earlier claim, which was withdrawn.
    round: u64,
    granted_by: BTreeSet<u64>,
    deadline: Instant,
}

impl Claims {
    pub fn begin(&mut self, now: Instant, recording: String) {
        self.last_round += 1;
        let claim = Claim {
            round: self.last_round,
            granted_by: BTreeSet::new(),
            deadline: now + WAIT_MAX,
        };
        self.all.insert(recording, claim);
    }

    pub fn recordings(&self) -> Vec<String> {
        self.all.keys().cloned().collect()
    }

    pub fn is_pending(&self, recording: &str) -> bool {
        self.all.contains_key(recording)
    }

    pub fn withdraw(&mut self, recording: &str) {
        self.all.remove(recording);
    }

    pub fn granted(&mut self, from: u64, recording: &str, round: u64) {
        if let Some(claim) = self.all.get_mut(recording)
            && claim.round == round
        {
            claim.granted_by.insert(from);
        }
    }

    /// A node is at work on this recording, so the wait begins again.
    pub fn extend(&mut self, now: Instant, recording: &str) {
        if let Some(claim) = self.all.get_mut(recording) {
            claim.deadline = now + WAIT_MAX;
        }
    }

    /// Sends a claim, also to the nodes that have granted it: one of them may have taken over audio since.
    pub fn send(&self, now: Instant, peers: &mut Peers, backlog: &Backlog, recording: &str) {
        let Some(claim) = self.all.get(recording) else {
            return;
        };
        let has_audio = backlog.has_audio(recording);
        for node in peers.reachable(now) {
            peers.send(
                node,
                recording,
                Body::Claim {
                    round: claim.round,
                    has_audio,
                },
            );
        }
    }

    /// Ends a claim if it has all grants, or has waited too long for them. Returns whether the file may be written.
    pub fn take_complete(&mut self, now: Instant, peers: &Peers, recording: &str) -> bool {
        let Some(claim) = self.all.get(recording) else {
            return false;
        };
        let is_complete = now >= claim.deadline
            || peers
                .reachable(now)
                .iter()
                .all(|node| claim.granted_by.contains(node));
        if is_complete {
            self.all.remove(recording);
        }
        is_complete
    }
}

/// After this time, audio that another node can't upload is left for that node to add later.
const WAIT_MAX: Duration = Duration::from_secs(120);
