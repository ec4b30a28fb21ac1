//! Recalls from shards the quota, money and nonces that a call of the main group needs.

use record::{Admit, Attempt, CallCommand, Change, Epoch};
use trunk::Target;

use super::limits::Grants;
use super::{CallStep, forwarders, members, rated};
use crate::model::shard::tokens_for;
use crate::state::shards::Quotas;

impl CallStep<'_> {
    /// Recalls from shards what a command needs. Returns whether the command should wait for its return.
    pub(in crate::state) fn recall_quota(&mut self, epoch: Epoch, command: &CallCommand) -> bool {
        if !self.state.holds(self.node, self.home, epoch) {
            return false;
        }
        match command {
            CallCommand::Admit(admit)
                if !admit.emergency && self.state.known(&admit.key).is_none() =>
            {
                let awaits_nonce = admit
                    .proof
                    .is_some_and(|proof| self.quotas().recall_nonce(&proof));
                let Ok(target) = self.decide(admit, Grants::Ignore) else {
                    return awaits_nonce;
                };
                let chosen = admit.plan.targets.get(usize::from(target));
                let forwarders = forwarders(admit, target);
                let mut slots = record::slots_for(&admit.plan, target);
                slots.extend(members::granted_member_slots(self, admit, target, None));
                let tokens = tokens_for(&slots, admit.plan.windows.iter().chain(&forwarders));
                let forwarder_is_short =
                    chosen.is_some_and(|chosen| self.recall_money_for(admit, chosen));
                let call = admit.facts.rated(admit.plan.direction, admit.started_at);
                let is_short = admit
                    .billed_on()
                    .is_some_and(|(trunk, _)| self.quotas().recall_money(trunk, call));
                self.quotas().make_room(&tokens) || is_short || forwarder_is_short || awaits_nonce
            }
            CallCommand::Refuse(refuse) => refuse
                .proof
                .is_some_and(|proof| self.quotas().recall_nonce(&proof)),
            CallCommand::Change(Change::Attempt(attempt)) => {
                self.recall_for_attempt(attempt) == Some(true)
            }
            CallCommand::Change(Change::Proof(proof)) => self.quotas().recall_nonce(proof),
            CallCommand::Admit(_) | CallCommand::Change(_) | CallCommand::InShard(_) => false,
        }
    }

    fn recall_for_attempt(&mut self, attempt: &Attempt) -> Option<bool> {
        let record = self
            .state
            .calls
            .records()
            .get(&self.call)
            .filter(|record| !record.admit.emergency)?
            .clone();
        let admit = attempt.admit(&record.admit);
        let at = self
            .first_free(
                &admit,
                attempt.from_target,
                Some((&record, attempt)),
                Grants::Ignore,
            )
            .ok()?;
        let target = admit.plan.targets.get(usize::from(at))?;
        let mut wanted = record::slots_for(&admit.plan, at);
        wanted.extend(members::granted_member_slots(
            self,
            &admit,
            at,
            Some(&record),
        ));
        let mut tokens = tokens_for(
            wanted.iter().filter(|slot| !record.slots.contains(slot)),
            record.uncounted(target),
        );
        if let Some(gateway) = self.counted_gateway(at, target, Some((&record, attempt))) {
            tokens.entry(gateway).or_insert(1);
        }
        let is_short = self.recall_money_for(&admit, target);
        Some(self.quotas().make_room(&tokens) || is_short)
    }

    /// Recalls the money of the trunk that pays for a leg to this target, if it is short.
    fn recall_money_for(&mut self, admit: &Admit, target: &Target) -> bool {
        target
            .forwarded
            .as_deref()
            .is_some_and(|by| self.quotas().recall_money(&by.trunk, rated(admit, by)))
    }

    pub(super) fn quotas(&mut self) -> Quotas<'_> {
        Quotas {
            state: self.state,
            deltas: self.deltas,
        }
    }
}
