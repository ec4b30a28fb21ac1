//! I-3: a count is the size of the set of live slots. I-4: a slot is of a live call, and names it once. I-5: when
//! all calls have ended, no slot is left.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::State;
use machine::Instant;

use super::{Invariant, View};

/// I-3, I-4 and I-5, in each node's replica: sums at every check, slot by slot once a second.
#[derive(Debug, Default)]
pub struct Slots {
    /// When each node's replica was last checked slot by slot.
    last: BTreeMap<u64, Instant>,
}

/// Live calls hold all slots, and no more than there are.
fn check_sums(state: &State) -> Option<String> {
    let held = state.slots().count();
    let named: usize = state.live().iter().map(|call| call.slots().len()).sum();
    (held != named).then(|| format!("{held} slots are held, and live calls name {named}"))
}

fn check_each_slot(state: &State) -> Option<String> {
    let mut held: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (scope, call, side) in state.slots() {
        held.entry(scope).or_default().insert((call, side));
    }
    for (scope, held) in &held {
        let held = held.len();
        let counted = state.usage(scope).concurrent;
        if counted as usize != held {
            return Some(format!(
                "{} counts {counted} and holds {held}",
                scope.name()
            ));
        }
    }
    let orphan = state
        .slots()
        .find(|(_, call, _)| state.live_call(*call).is_none());
    if let Some((scope, call, _)) = orphan {
        return Some(format!(
            "{} holds a slot of call {call}, which does not live",
            scope.name()
        ));
    }
    let live = state.live();
    let forgotten = live.iter().find(|call| {
        let is_held = |slot: &trunk::Slot| {
            held.get(&slot.scope)
                .is_some_and(|of| of.contains(&(call.id(), slot.side)))
        };
        !call.slots().iter().all(is_held)
    });
    forgotten.map(|call| format!("call {} lives and its slot is gone", call.id()))
}

impl Invariant for Slots {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let id = node.cluster().node().0;
            let is_recently_checked = self
                .last
                .get(&id)
                .is_some_and(|last| view.at.since(*last) < FULL_CHECK_INTERVAL);
            if !is_recently_checked {
                self.last.insert(id, view.at);
            }
            let found = node.cluster().read(|state| {
                if is_recently_checked {
                    check_sums(state)
                } else {
                    check_each_slot(state)
                }
            });
            found.map(|found| format!("on node {id}, {found}"))
        })
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        self.last.clear();
        self.inspect(view).or_else(|| {
            view.changed.iter().find_map(|node| {
                let left = node.cluster().read(|state| state.slots().count());
                (left > 0)
                    .then(|| format!("{left} slots are left on node {}", node.cluster().node()))
            })
        })
    }
}

const FULL_CHECK_INTERVAL: Duration = Duration::from_secs(1);
