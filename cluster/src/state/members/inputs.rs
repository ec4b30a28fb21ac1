//! The other tables on which the availability of a member depends.

use record::CallId;
use trunk::{Member, Resources};

use super::free::{Address, Availability};
use super::status::has_callee;
use crate::state::State;
use crate::state::bindings::Bindings;
use crate::state::calls::Calls;
use crate::state::health::Healths;
use crate::state::slots::Slots;

#[derive(Clone, Copy)]
pub(super) struct Inputs<'a> {
    pub(super) resources: &'a Resources,
    pub(super) calls: &'a Calls,
    pub(super) slots: &'a Slots,
    pub(super) bindings: &'a Bindings,
    pub(super) health: &'a Healths,
}

impl<'a> Inputs<'a> {
    pub(super) fn of(state: &'a State) -> Inputs<'a> {
        Inputs {
            resources: &state.resources,
            calls: &state.calls,
            slots: &state.slots,
            bindings: &state.bindings,
            health: &state.health,
        }
    }

    /// Whether a host, or a registered device of an account, is not known to be down.
    pub(super) fn is_reachable(self, address: &Address) -> bool {
        match address {
            Address::Account(trunk, account) => {
                self.bindings.of(trunk, *account).iter().any(|binding| {
                    let target = binding.place.probe_target();
                    target.is_none_or(|target| !self.health.is_down(&target))
                })
            }
            Address::Peer(peer) => !self.health.is_down(peer),
            Address::Outside => true,
        }
    }

    /// The availability of a member that is ready.
    pub(super) fn availability(self, member: &Member, is_in_wrap_up: bool) -> Availability {
        let is_full = member
            .limit()
            .is_some_and(|limit| self.count_calls(member) >= limit as usize);
        let has_room = !is_full && !is_in_wrap_up;
        let address = Address::of(member);
        match (self.is_reachable(&address), address) {
            (true, _) if has_room => Availability::Free,
            (true, _) => Availability::Busy,
            (false, Address::Account(trunk, account))
                if self.bindings.of(&trunk, account).is_empty() =>
            {
                Availability::Unreachable
            }
            (false, _) if has_room => Availability::Down,
            (false, _) => Availability::Unreachable,
        }
    }

    /// The number of the calls to a member, and of an agent's own calls.
    pub(super) fn count_calls(self, member: &Member) -> usize {
        self.slots.used(&member.slot().scope) + self.calls.own().of(&member.name).count()
    }

    /// These calls, each with whether the member's leg is answered.
    pub(super) fn calls_of(self, member: &'a Member) -> impl Iterator<Item = (CallId, bool)> {
        let held: Vec<CallId> = self.slots.holders(&member.slot().scope).collect();
        let is_answered = move |call| {
            let record = self.calls.records().get(&call);
            (call, record.is_some_and(|record| has_callee(record)))
        };
        let own = self.calls.own().of(&member.name);
        held.into_iter().map(is_answered).chain(own)
    }
}
