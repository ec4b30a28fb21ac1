//! I-65: a caller keeps its place in a queue, and takes no channel that a caller before it waits for.

use std::collections::BTreeMap;

use call::CallId;
use cluster::State;
use machine::ClusterTime;
use trunk::Scope;

use super::{Invariant, Leaps, View};

/// I-65, in each node's replica.
#[derive(Debug, Default)]
pub struct InOrder {
    last: BTreeMap<u64, Callers>,
    leaps: Leaps,
}

/// For each caller: when it joined, and whether it has a channel.
type Callers = BTreeMap<CallId, (ClusterTime, bool)>;

/// Compares two looks at the one queue of a world. `free` is the number of free channels at the second.
fn breach(before: &Callers, now: &Callers, free: usize) -> Option<String> {
    let both = || now.iter().filter_map(|(call, now)| Some((*call, *before.get(call)?, *now)));
    if let Some((call, ..)) = both().find(|(_, was, is)| was.0 != is.0) {
        return Some(format!("call {call} has lost its place"));
    }
    both().filter(|(_, was, is)| is.1 && !was.1).find_map(|(call, _, (since, _))| {
        let passed =
            both().filter(|(other, was, is)| !was.1 && !is.1 && (is.0, *other) < (since, call)).count();
        (passed > free)
            .then(|| format!("call {call} has passed {passed} callers, and {free} channels are free"))
    })
}

/// The callers and the free channels, read from the records and not from the state's own index.
fn read(state: &State) -> (Callers, usize) {
    let callers = state.calls().filter_map(|it| Some((it.id, (it.queue()?.since, it.has_target_slots()))));
    let free = |scope: &Scope| {
        Some(state.resources().concurrent(scope)?.saturating_sub(state.usage(scope).concurrent))
    };
    let free = state.calls().find_map(|it| free(it.queue()?.scopes.first()?));
    (callers.collect(), free.map_or(usize::MAX, |it| it as usize))
}

impl Invariant for InOrder {
    fn clause(&self) -> &'static str {
        "I-65 a queue serves its callers in order"
    }

    fn look(&mut self, view: &View<'_>) -> Option<String> {
        view.moved.iter().find_map(|node| {
            let cluster = node.cluster();
            let (id, (now, free)) = (cluster.node().0, cluster.read(read));
            // Within a leap a caller may have been served and returned to its place.
            let free = if self.leaps.leapt(id, cluster.applied()) { usize::MAX } else { free };
            let before = self.last.entry(id).or_default();
            let found = breach(before, &now, free);
            *before = now;
            found.map(|found| format!("on node {id}, {found}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn callers(all: [(u64, bool); 2]) -> Callers {
        (1..).zip(all).map(|(id, (since, is_served))| (CallId(id), (ClusterTime(since), is_served))).collect()
    }

    #[test]
    fn i65_a_lost_place_and_a_passed_caller_are_found() {
        let waiting = callers([(5, false), (7, false)]);
        assert_eq!(breach(&waiting, &callers([(5, true), (7, false)]), 0), None);
        assert_eq!(breach(&waiting, &callers([(5, false), (7, true)]), 1), None);
        assert!(breach(&waiting, &callers([(5, false), (7, true)]), 0).is_some());
        assert!(breach(&waiting, &callers([(9, false), (7, false)]), 1).is_some());
    }
}
