//! The callers who wait for each group or member, and whether anybody can answer them. Alerts and metrics read it.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{Member, Name, Scope};

use super::status::{can_be_called, is_usable};
use crate::model::member::Presence;
use crate::state::State;

/// The callers who wait for one group or member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demand {
    /// Their number, without those for whom a target rings.
    pub waiting: usize,
    /// Whether one of them waits only for members that are logged out, paused or unreachable.
    pub is_unattended: bool,
}

impl Demand {
    /// That of each group or member which is a target of a caller in a queue: of one tenant, or of all.
    pub fn all(state: &State, tenant: Option<&Name>) -> BTreeMap<Scope, Demand> {
        let queues = state.calls.queues();
        let awaited: Vec<&Scope> = queues
            .awaited_members()
            // A caller that pauses between two rounds waits for a group without a name.
            .filter(|scope| *scope.name() != Name::least())
            .filter(|scope| tenant.is_none() || state.resources.tenant_of_scope(scope) == tenant)
            .collect();
        let absent: BTreeSet<&Scope> = awaited
            .iter()
            .copied()
            .filter(|scope| !Demand::is_attended(state, scope))
            .collect();
        let mut all = BTreeMap::new();
        for scope in awaited {
            let mut callers = queues
                .waiting(scope, None)
                .take(CALLERS_READ_MAX)
                .filter_map(|(_, call)| state.live_call(call)?.queued());
            let demand = Demand {
                waiting: queues.waiting(scope, None).count(),
                is_unattended: absent.contains(scope)
                    && callers
                        .any(|caller| caller.scopes.iter().all(|scope| absent.contains(scope))),
            };
            all.insert(scope.clone(), demand);
        }
        all
    }

    /// Whether a member, or any member of a group, takes calls once it is free. Those who are away are not read.
    pub fn is_attended(state: &State, scope: &Scope) -> bool {
        let members = &state.resources.members;
        let Scope::Group(group) = scope else {
            return members
                .get(scope.name())
                .is_some_and(|member| takes_calls(state, member, scope));
        };
        let free = &state.members.free;
        let is_open = |trunk: &Name| is_usable(state, trunk, scope);
        if free.has_busy(group) || free.first(group, is_open, |_| true).is_some() {
            return true;
        }
        // One that has just missed a call is neither free nor busy.
        let resting = state.members.rests.iter().map(|(_, name)| name);
        resting
            .filter_map(|name| members.get(name))
            .any(|member| member.groups.contains(group) && takes_calls(state, member, scope))
    }
}

fn takes_calls(state: &State, member: &Member, scope: &Scope) -> bool {
    state.members.presence(member) == Presence::Ready
        && !state.members.notes.was_not_called(&member.name)
        && can_be_called(state, member, scope)
}

/// A caller whom nobody can answer soon is among the first, since the others leave.
const CALLERS_READ_MAX: usize = 64;
