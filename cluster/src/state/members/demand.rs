//! The callers who wait for each group, and whether anybody can answer them. Alerts and metrics read it.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{Kind, Member, Name, Scope};

use super::free::Lane;
use super::status::is_reachable;
use crate::model::member::Presence;
use crate::state::State;

/// The callers who wait for one group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupDemand {
    /// Their number, without those for whom a target rings.
    pub waiting: usize,
    /// Whether one of them waits only for members that are logged out, paused or unreachable.
    pub is_unattended: bool,
}

impl GroupDemand {
    /// That of each group which is a target of a caller in a queue.
    pub fn all(state: &State) -> BTreeMap<Name, GroupDemand> {
        let queues = state.calls.queues();
        let absent: BTreeSet<&Scope> = queues
            .awaited_members()
            .filter(|scope| !is_attended(state, scope))
            .collect();
        let mut all = BTreeMap::new();
        for scope in queues.awaited_members() {
            let Scope::Group(name) = scope else { continue };
            let mut callers = queues
                .waiting(scope, None)
                .filter_map(|(_, call)| state.live_call(call)?.queued());
            let demand = GroupDemand {
                waiting: queues.waiting(scope, None).count(),
                is_unattended: absent.contains(scope)
                    && callers
                        .any(|caller| caller.scopes.iter().all(|scope| absent.contains(scope))),
            };
            all.insert(name.clone(), demand);
        }
        all
    }
}

/// Whether a member, or any member of a group, takes calls once it is free.
fn is_attended(state: &State, scope: &Scope) -> bool {
    let resources = &state.resources;
    if let Scope::Group(name) = scope {
        return resources
            .members_of(Kind::Group, name)
            .any(|member| takes_calls(state, member));
    }
    resources
        .members
        .get(scope.name())
        .is_some_and(|member| takes_calls(state, member))
}

fn takes_calls(state: &State, member: &Member) -> bool {
    state.members.presence(member) == Presence::Ready && is_reachable(state, &Lane::of(member))
}
