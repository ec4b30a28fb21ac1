//! The channel of a call that the API has placed to an outside party. When that party is connected to the trunk itself, the
//! new leg takes the channel over in one step, so the call neither needs two nor loses its own to another call.

use record::{Admit, CallId};
use trunk::{Scope, Side, Slot};

use super::{Delta, State};

/// A placed call's channel that is about to pass to another call.
pub(super) struct PlacedChannel {
    call: CallId,
    pub(super) slot: Slot,
}

impl PlacedChannel {
    /// The channel that passes to the call of this admission.
    pub(super) fn passing_to(state: &State, admit: &Admit) -> Option<PlacedChannel> {
        let placed = state.call(admit.facts.link?.call)?;
        if !placed.admit.key.is_placed() || !state.version().passes_channels() {
            return None;
        }
        let trunk = admit.party.trunk()?;
        let slot = Slot {
            scope: Scope::Trunk(trunk.clone()),
            side: Side::Egress,
        };
        let is_outside = placed.party(record::Side::Egress)?.trunk() != Some(trunk);
        let target = admit.plan.targets.first()?;
        let leads_to_trunk = target.party.trunk() == Some(trunk) || target.slots.contains(&slot);
        (is_outside && leads_to_trunk && placed.slots.contains(&slot)).then_some(PlacedChannel {
            call: placed.id,
            slot,
        })
    }

    /// Takes the channel from the placed call. The new call keeps it through look-ups and failover, but not in a queue.
    pub(super) fn pass_to(&self, admit: &mut Admit, state: &mut State, deltas: &mut Vec<Delta>) {
        for target in admit
            .plan
            .targets
            .iter_mut()
            .filter(|target| target.flow().is_none())
        {
            if !target.slots.contains(&self.slot) {
                target.slots.push(self.slot.clone());
            }
        }
        state
            .slots
            .release(self.call, std::slice::from_ref(&self.slot));
        let record = state
            .calls
            .update(self.call, |record| record.give_up(&self.slot));
        deltas.push(Delta::Call(
            record
                .expect("a call that holds a slot has a record")
                .clone(),
        ));
    }
}
