//! I-65: a caller keeps its place in a queue, and takes no channel that a caller before it waits for.

use std::collections::BTreeMap;

use call::CallId;
use cluster::{LiveCall, State};
use machine::ClusterTime;
use trunk::{Name, Scope};

use super::{AppliedIndexes, Invariant, View};

/// I-65, in each node's replica.
#[derive(Debug, Default)]
pub struct InOrder {
    last: BTreeMap<u64, BTreeMap<Scope, Callers>>,
    applied_indexes: AppliedIndexes,
}

/// For each caller and its flow: when it joined, and whether it has a channel.
type Callers = BTreeMap<(CallId, Name), (ClusterTime, bool)>;

/// Compares two snapshots of the callers that wait for one limit. `free` is the number of free channels at the second.
fn find_violation(before: &Callers, now: &Callers, free: usize) -> Option<String> {
    let both = || {
        now.iter()
            .filter_map(|(call, now)| Some((call.0, *before.get(call)?, *now)))
    };
    if let Some((call, ..)) = both().find(|(_, was, is)| was.0 != is.0) {
        return Some(format!("call {call} has lost its place"));
    }
    both()
        .filter(|(_, was, is)| is.1 && !was.1)
        .find_map(|(call, _, (since, _))| {
            let passed = both()
                .filter(|(other, was, is)| !was.1 && !is.1 && (is.0, *other) < (since, call))
                .count();
            (passed > free).then(|| {
                format!("call {call} has passed {passed} callers, and {free} channels are free")
            })
        })
}

/// The callers of each limit, read from the records and summaries and not from the state's own index.
fn read(state: &State) -> BTreeMap<Scope, Callers> {
    let mut queues: BTreeMap<Scope, Callers> = BTreeMap::new();
    for record in state.calls() {
        let (Some(position), Some(ivr)) = (record.queue(), &record.ivr) else {
            continue;
        };
        for scope in &position.scopes {
            queues.entry(scope.clone()).or_default().insert(
                (record.id, ivr.flow.clone()),
                (position.since, record.has_target_slots()),
            );
        }
    }
    let live = state.live();
    for call in live.iter() {
        let LiveCall::Summary(summary) = call else {
            continue;
        };
        let Some(caller) = summary.queued() else {
            continue;
        };
        for scope in &caller.scopes {
            let callers = queues.entry(scope.clone()).or_default();
            callers.insert(
                (summary.id, caller.queue.flow.clone()),
                (caller.since, caller.has_channel),
            );
        }
    }
    queues
}

fn free_channels(state: &State, scope: &Scope) -> usize {
    let limit = state.resources().concurrent(scope).unwrap_or(u32::MAX);
    limit.saturating_sub(state.usage(scope).concurrent) as usize
}

impl Invariant for InOrder {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let cluster = node.cluster();
            let id = cluster.node().0;
            let now = cluster.read(read);
            // Within skipped entries a caller may have been served and returned to its place.
            let has_skipped = self.applied_indexes.has_skipped(id, cluster.applied());
            let before = self.last.entry(id).or_default();
            let found = now.iter().find_map(|(scope, callers)| {
                // A caller that lists several members may have got another one. The centre's telephones judge that order.
                let free = if has_skipped || matches!(scope, Scope::Member(_)) {
                    usize::MAX
                } else {
                    cluster.read(|state| free_channels(state, scope))
                };
                find_violation(before.get(scope)?, callers, free)
            });
            *before = now;
            found.map(|found| format!("on node {id}, {found}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn callers(all: [(u64, bool); 2]) -> Callers {
        let flow = Name::new("queue").unwrap();
        (1..)
            .zip(all)
            .map(|(id, (since, is_served))| {
                ((CallId(id), flow.clone()), (ClusterTime(since), is_served))
            })
            .collect()
    }

    #[test]
    fn i65_a_lost_place_and_a_passed_caller_are_found() {
        let waiting = callers([(5, false), (7, false)]);
        assert_eq!(
            find_violation(&waiting, &callers([(5, true), (7, false)]), 0),
            None
        );
        assert_eq!(
            find_violation(&waiting, &callers([(5, false), (7, true)]), 1),
            None
        );
        assert!(find_violation(&waiting, &callers([(5, false), (7, true)]), 0).is_some());
        assert!(find_violation(&waiting, &callers([(9, false), (7, false)]), 1).is_some());
    }
}
