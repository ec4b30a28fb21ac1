//! I-36: an unknown source gets no response, and no state is kept for it.

use super::{Invariant, Sent, View};
use crate::parties::accounts::STRANGERS_NUMBER;
use crate::world::plan::accounts;

/// I-36 on the wire and in the state. The end of a run also checks that no timer and no task is left.
#[derive(Debug, Default)]
pub struct UnknownSourcesIgnored;

impl Invariant for UnknownSourcesIgnored {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let is_answer = sent.to.ip() == accounts::stranger().ip();
        is_answer.then(|| format!("node {} answers the stranger", sent.process.node()))
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let admitted = node.cluster().read(|state| {
                state.calls().any(|call| {
                    let facts = &call.admit.facts;
                    [&*facts.from, &*facts.to]
                        .iter()
                        .any(|party| party.contains(STRANGERS_NUMBER))
                })
            });
            admitted.then(|| {
                format!(
                    "node {} has admitted the stranger's call",
                    node.cluster().node()
                )
            })
        })
    }
}
