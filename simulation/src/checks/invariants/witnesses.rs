//! I-86: a witness gets no work, and sends nothing in the networks for SIP and media.

use call::NodeId;
use cluster::State;

use super::{Invariant, Sent, View};
use crate::world::plan::Plan;

/// I-86. The plan says which node is the witness, so the check does not rely on the state's own view of that.
pub(super) struct OnlyVotes {
    witness: NodeId,
}

impl OnlyVotes {
    pub(super) fn new(plan: &Plan) -> OnlyVotes {
        OnlyVotes {
            witness: NodeId(plan.nodes),
        }
    }

    fn work_in(&self, state: &State) -> Option<String> {
        if let Some(held) = state.held(self.witness).first() {
            return Some(format!("the witness holds home {}", held.name));
        }
        for (id, shard) in state.shards().iter() {
            if shard.replicas.contains(&self.witness) {
                return Some(format!("the witness is in shard {id}"));
            }
        }
        for sink in state.resources().sinks.values() {
            if state.deliverer(&sink.name) == Some(self.witness) {
                return Some(format!("the witness delivers to sink {}", sink.name));
            }
        }
        None
    }
}

impl Invariant for OnlyVotes {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        (sent.process.node() == self.witness.0).then(|| format!("the witness sends to {}", sent.to))
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            if node
                .recording_membership()
                .replicating
                .contains(&self.witness.0)
            {
                return Some(format!(
                    "node {} would copy recordings to the witness",
                    node.config().id
                ));
            }
            node.cluster().read(|state| self.work_in(state))
        })
    }
}
