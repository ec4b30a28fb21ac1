//! I-31: the state that a snapshot restores equals the state that has written it, in the main group and in shards.

use std::fmt::Debug;
use std::time::Duration;

use cluster::State;
use cluster::shard::ShardState;
use machine::Instant;

use super::{Invariant, View};
use crate::checks::debug_text::differences;

/// Nodes read a snapshot at few moments, so this check writes and reads its own at many.
#[derive(Debug, Default)]
pub struct RestoredStates {
    due: Instant,
    checked_index: u64,
}

impl Invariant for RestoredStates {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let cluster = view.changed.first()?.cluster();
        if view.at < self.due || cluster.applied() < self.checked_index + ENTRIES_MIN {
            return None;
        }
        self.due = view.at + INTERVAL;
        self.checked_index = cluster.applied();
        let mut found = cluster.read(|state| {
            let bytes = Vec::from_iter(state.clone().into_snapshot(Vec::new()).flatten());
            compare(state, State::from_snapshot(&bytes))
        });
        cluster.shards().read(|_, _, state| {
            let bytes = Vec::from_iter(state.clone().into_snapshot(Vec::new()).flatten());
            found.extend(compare(state, ShardState::from_snapshot(&bytes)));
        });
        found.retain(|field| !is_allowed(field));
        (!found.is_empty()).then(|| found.join("; "))
    }
}

/// The fields that differ. A table that is derived from others, and so is not in the snapshot, is compared too.
fn compare<T: Debug>(running: &T, restored: Result<(Vec<u8>, T), impl Debug>) -> Vec<String> {
    match restored {
        Ok((_, restored)) => differences([&format!("{running:?}"), &format!("{restored:?}")]),
        Err(error) => vec![format!("the snapshot can't be read: {error:?}")],
    }
}

fn is_allowed(field: &str) -> bool {
    // Each entry of the log brings its term.
    field.starts_with(".term: ") || ALLOWED.iter().any(|part| field.contains(part))
}

/// The parts of paths that may differ.
const ALLOWED: [&str; 9] = [
    // Each batch sets it before its first command.
    ".balances.matching",
    // A stage's activation takes these from the present resources.
    ".stage.draft.version",
    ".stage.draft.former_tenants",
    // It checks what differs from them.
    ".stage.draft.index.unchecked_terms",
    ".stage.draft.index.routing_changes",
    // Caches, which change no result.
    ".index.recent_settings",
    ".index.probes.changes",
    ".queues.open",
    ".queues.unchecked",
];
const INTERVAL: Duration = Duration::from_secs(3);
const ENTRIES_MIN: u64 = 20;
