//! The target `group:`: the grant of its attempt names a member, whose targets are called next.

use std::sync::Arc;

use record::{Attempt, AttemptEnd};
use trunk::{InFlow, Name, Slot, Target};

use super::Dialer;
use crate::base::call_context::CallContext;

impl Dialer {
    /// Notes the member that the group at this index of the plan has chosen.
    pub fn assign_member(&mut self, target: u16, member: Name) {
        let plan = &mut Arc::make_mut(&mut self.admit).plan;
        let group = plan
            .targets
            .get_mut(usize::from(target))
            .expect("a granted target is in the plan");
        group.add_slots(&[Slot::of_member(member)]);
    }

    /// Proposes the targets of the chosen member. The group follows them again, to choose another if they fail.
    pub(super) fn call_member(&mut self, cx: &mut CallContext, group: &Target) {
        let admit = &self.admit;
        let call = InFlow {
            ingress: (!admit.ingress.is_internal()).then(|| cx.caller()),
            owner: group.party.name(),
            called: &admit.plan.called,
            is_failover: group.is_failover,
            is_before_queue: false,
            routing: cx.routing(&admit.facts),
        };
        let mut onward = call.chosen_by(cx.resources(), group);
        let status = if onward.is_empty() { 480 } else { 302 };
        let mut again = group.clone();
        // The slots that came with the member begin at its own.
        let own = again
            .slots
            .iter()
            .take_while(|slot| slot.member().is_none())
            .count();
        again.slots.truncate(own);
        onward.push(again);
        self.continue_with(cx, status, onward);
    }

    /// Ends the current attempt, which has sent no INVITE, and proposes these targets in its place.
    pub(super) fn continue_with(&mut self, cx: &mut CallContext, status: u16, onward: Vec<Target>) {
        let ended = AttemptEnd {
            status,
            at: cx.wall(),
        };
        let current = self.current();
        let next = Attempt::plain(current.number + 1, current.target + 1, ended);
        let owners = cx.owners_of(&onward);
        self.fail(cx, None);
        self.propose(
            cx,
            Attempt {
                onward,
                owners,
                ..next
            },
        );
    }
}
