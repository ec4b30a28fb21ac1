//! Applies the commands of a call in the main group: its admission, its changes, and its end with the CDR.

mod limits;
mod members;
mod recall;

use std::sync::Arc;

use machine::museum::planted;
use record::{
    Admit, Attempt, CallCommand, CallId, CallRecord, Cdr, Change, Closing, End, Epoch, HomeId,
    InviteKey, IvrState, NodeId, Phase, QueueId, Refuse, Setback,
};
use trunk::{Direction, Forwarded, Name, Rated, Slot};

use super::members::MemberWriter;
use super::placed_channel::PlacedChannel;
use super::shards::{Ledger, borrower};
use super::{Delta, State};

pub(super) use limits::slot_limited;

/// The context in which one command of one call is applied.
pub(super) struct CallStep<'a> {
    pub(super) state: &'a mut State,
    pub(super) deltas: &'a mut Vec<Delta>,
    pub(super) node: NodeId,
    pub(super) call: CallId,
    pub(super) home: HomeId,
}

impl CallStep<'_> {
    /// Applies the command, unless its proposer no longer holds the home in this epoch.
    pub(super) fn run(&mut self, epoch: Epoch, command: &CallCommand) -> record::Outcome {
        let mut holds = self.state.holds(self.node, self.home, epoch);
        if planted("epoch-unchecked") {
            holds = true;
        }
        if !holds {
            return record::Outcome::Stale;
        }
        let member = members::held_member(self);
        let outcome = match command {
            CallCommand::Admit(admit) => self.admit(epoch, admit),
            CallCommand::Refuse(refuse) => self.refuse(refuse),
            CallCommand::Change(change) => self.change(change),
            CallCommand::InShard(_) => record::Outcome::Stale,
        };
        members::follow_member(self, member, command);
        MemberWriter::follow_own_calls(self.state);
        outcome
    }

    fn admit(&mut self, epoch: Epoch, admit: &Arc<Admit>) -> record::Outcome {
        if self.state.calls.summaries().contains_key(&self.call) {
            // Its shard has admitted it, but its node has not received that outcome.
            let record = CallRecord::admitted(
                self.call,
                self.home,
                epoch,
                admit.clone(),
                0,
                self.state.time,
            );
            Ledger {
                state: self.state,
                deltas: self.deltas,
            }
            .take_over(Arc::new(record));
            return record::Outcome::Target(0);
        }
        let mut known = self.state.known(&admit.key);
        if planted("copy-admitted") {
            known = None;
        }
        if let Some(known) = known {
            return known;
        }
        if self.state.calls.records().contains_key(&self.call) {
            return record::Outcome::Duplicate(self.call);
        }
        if self.has_lost_its_trunk(admit) {
            return record::Outcome::Refused(403);
        }
        let replayed = admit
            .proof
            .as_ref()
            .is_some_and(|proof| !self.state.use_nonce(proof));
        // An emergency call is put through (I-27), perhaps long before it could be recorded.
        if replayed && !admit.emergency {
            let mut may_be_repeated = self.may_be_in_shard(admit);
            if planted("challenged-call-rings") {
                may_be_repeated = false;
            }
            if may_be_repeated {
                self.state
                    .invites
                    .challenge(&admit.key, self.call, self.state.time);
            }
            return record::Outcome::Replayed;
        }
        self.state
            .former_owners
            .note_admission(self.call, admit, &self.state.resources);
        let free = self.choose(|grants| self.decide(admit, grants));
        let decided = free.and_then(|target| {
            self.reserve_first_minute(admit)?;
            self.first_funded(admit, target, None)
        });
        let target = match decided {
            Ok(target) => target,
            Err(limited) => {
                let cdr =
                    Cdr::limited(self.call, admit, &limited, &self.state.resources, self.node);
                self.state.commit_cdr(Arc::new(cdr), None, self.deltas);
                self.state
                    .invites
                    .decide(&admit.key, self.call, Some(limited.clone()));
                self.state.invites.finish(&admit.key, None, self.state.time);
                return record::Outcome::Limited(limited);
            }
        };
        if !admit.emergency {
            self.state.count(&admit.plan.windows);
            self.state.count(&forwarders(admit, target));
            if let Some(granted) = admit.plan.targets.get(usize::from(target))
                && self.counted_gateway(target, granted, None).is_some()
            {
                self.state.count_callee(&granted.party);
            }
        }
        let member_slots = members::granted_member_slots(self, admit, target, None);
        let passed = PlacedChannel::passing_to(self.state, admit);
        let mut admitted = admit.clone();
        if let Some(passed) = &passed {
            passed.pass_to(Arc::make_mut(&mut admitted), self.state, self.deltas);
        }
        self.state.invites.decide(&admit.key, self.call, None);
        let at = self.state.time;
        let mut record = CallRecord::admitted(self.call, self.home, epoch, admitted, target, at);
        if !member_slots.is_empty() {
            record.assign_member(&member_slots);
        }
        self.state.slots.take(self.call, &record.slots);
        self.check_limits(&record, passed.map(|channel| channel.slot.scope));
        self.note_emergency_call(admit);

        let record = Arc::new(record);
        self.deltas.push(Delta::Call(record.clone()));
        self.state.calls.insert(record);
        let node = self.node;
        self.quotas().grant_quota_for(node, admit);
        members::granted(target, &member_slots)
    }

    /// Whether the calling trunk was deleted after the INVITE had been screened, so that no tariff would price the call.
    fn has_lost_its_trunk(&self, admit: &Admit) -> bool {
        let trunks = &self.state.resources.trunks;
        // The call of a transfer continues one that has kept its trunk.
        admit
            .party
            .trunk()
            .is_some_and(|trunk| !trunks.contains_key(trunk))
            && !admit.emergency
            && !admit.ingress.is_internal()
            && self.state.version().refuses_deleted_trunks()
    }

    /// Whether an unresponsive shard may have admitted this same INVITE for the home's previous holder. The caller now
    /// continues with another INVITE, so that call must not ring when it is handed over.
    fn may_be_in_shard(&self, admit: &Admit) -> bool {
        self.state.shards.claimed_at(self.home).is_some()
            && admit
                .proof
                .is_some_and(|proof| borrower(self.state, &proof).is_some())
    }

    /// Starts the callback period of the trunk that makes an emergency call.
    fn note_emergency_call(&mut self, admit: &Admit) {
        if admit.emergency
            && self.state.version().admits_callbacks()
            && let Some(trunk) = admit.party.trunk()
        {
            self.state.emergency_callers.note(trunk, self.state.time);
        }
    }

    fn refuse(&mut self, refuse: &Refuse) -> record::Outcome {
        if self.state.known(&refuse.key).is_none() {
            // The call is refused either way, but its nonce must not be usable again.
            if let Some(proof) = &refuse.proof {
                self.state.use_nonce(proof);
            }
            self.state.commit_cdr(
                Arc::new(Cdr::refused(self.call, refuse, self.node)),
                None,
                self.deltas,
            );
            self.state.invites.decide(&refuse.key, self.call, None);
            self.state
                .invites
                .finish(&refuse.key, Some(refuse.status), self.state.time);
        }
        record::Outcome::Done
    }

    fn change(&mut self, change: &Change) -> record::Outcome {
        let record = self.state.call(self.call);
        let Some(record) = record.filter(|record| record.home == self.home) else {
            return record::Outcome::Stale;
        };
        match change {
            Change::Attempt(attempt) => {
                let record = record.clone();
                self.attempt(&record, attempt, change)
            }
            Change::End(end) => {
                let record = record.clone();
                self.end(&record, end);
                record::Outcome::Done
            }
            Change::Replace(replacement) => {
                let released = record.slots_released_by(replacement.side, &replacement.transfers);
                if replacement.joined_at.is_some() {
                    // The flow's last target may have been a forwarded leg, which has not answered.
                    self.state.balances.release(self.call.forwarded());
                }
                self.state.slots.release(self.call, &released);
                if replacement.side == record::Side::Egress {
                    members::release_agent(self);
                }
                self.update(change, None);
                record::Outcome::Done
            }
            Change::Ivr(ivr) => {
                let record = record.clone();
                self.change_ivr(&record, ivr, change)
            }
            Change::Retry(retry) => {
                let first = record.admit.key;
                self.retry(first, retry.key.with_callee_of(first), change)
            }
            Change::Proof(proof) if self.state.use_nonce(proof) => record::Outcome::Done,
            Change::Proof(_) => record::Outcome::Replayed,
            _ => {
                self.update(change, None);
                if matches!(change, Change::Confirm(_)) {
                    self.start_charging();
                    if let Some(record) = self.state.call(self.call).cloned()
                        && let Some(mut counter) = super::quality::Counter::of(self.state)
                    {
                        counter.count_confirmed(&record, self.node);
                    }
                }
                record::Outcome::Done
            }
        }
    }

    /// Lets a caller's second INVITE name the call, unless that INVITE has a live call of its own.
    fn retry(&mut self, first: InviteKey, second: InviteKey, change: &Change) -> record::Outcome {
        if let Some(other) = self.state.invites.call(&second)
            && other != self.call
            && self.state.live_call(other).is_some()
        {
            return record::Outcome::Duplicate(other);
        }
        // In this order, because both have one row if their CSeqs are equal.
        self.state.invites.finish(&first, None, self.state.time);
        self.state.invites.decide(&second, self.call, None);
        self.update(change, None);
        record::Outcome::Done
    }

    /// Records a call's step in a flow. Joining a full queue is refused.
    fn change_ivr(
        &mut self,
        record: &CallRecord,
        ivr: &IvrState,
        change: &Change,
    ) -> record::Outcome {
        let queue = QueueId::of(ivr);
        let has_place = record
            .ivr
            .as_ref()
            .is_some_and(|before| before.queue.is_some() && QueueId::of(before) == queue);
        if ivr.queue.is_some()
            && !has_place
            && self.state.version().limits_queues()
            && let Some(limited) = self.state.calls.queues().refuses(
                &queue,
                ivr.queue_name.as_ref(),
                &self.state.resources,
            )
        {
            if ivr.queued_at.is_some() {
                let noted = self
                    .state
                    .calls
                    .update(self.call, |record| record.queues.note_full_queue(ivr));
                self.deltas.extend(noted.cloned().map(Delta::Call));
            }
            return record::Outcome::Limited(limited);
        }
        self.state
            .slots
            .release(self.call, &record.slots_released_in(ivr));
        self.update(change, None);
        record::Outcome::Done
    }

    /// The call is answered. A forwarded leg costs from its own answer on, which may come long after that of a flow.
    fn start_charging(&mut self) {
        debug_assert!(
            self.state.call(self.call).is_some(),
            "an answered call has a record"
        );
        let Some(record) = self.state.calls.records().get(&self.call) else {
            return;
        };
        let answered = record.moments.answered;
        let in_flow = record.is_in_flow();
        let leg = self.call.forwarded();
        self.state.start_reservation(self.call, answered);
        match (self.state.version().bills_forwards(), in_flow) {
            (false, _) => self.state.start_reservation(leg, answered),
            (true, false) => self.state.start_reservation(leg, self.state.time),
            (true, true) => self.state.balances.release(leg),
        }
    }

    fn attempt(
        &mut self,
        record: &CallRecord,
        attempt: &Attempt,
        change: &Change,
    ) -> record::Outcome {
        if matches!(record.phase, Phase::Answered { .. }) && record.ivr.is_none() {
            return record::Outcome::Stale;
        }
        self.state
            .former_owners
            .note_attempt(self.call, &attempt.owners, &self.state.resources);
        if let Some(setback) = attempt.setback {
            members::note_setback(self, record, setback);
        }
        let admit = attempt.admit(&record.admit);
        let free = self.choose(|grants| {
            self.first_free(&admit, attempt.from_target, Some((record, attempt)), grants)
        });
        let paid =
            free.and_then(|target| self.first_funded(&admit, target, Some((record, attempt))));
        let target = match paid {
            Ok(target) => target,
            Err(limited) => {
                if members::is_at_group(record) && limited.kind != record::LimitedBy::NoMember {
                    members::note_setback(self, record, Setback::NotCalled(Some(limited.kind)));
                }
                if self.state.allows_hunting() {
                    self.update(change, None);
                }
                return record::Outcome::Limited(limited);
            }
        };
        let mut granted = admit.plan.targets.get(usize::from(target));
        if planted("forwarding-uncounted") {
            granted = None;
        }
        if let Some(granted) = granted {
            let uncounted: Vec<Name> = record.uncounted(granted).cloned().collect();
            self.state.count(&uncounted);
            if !admit.emergency
                && self
                    .counted_gateway(target, granted, Some((record, attempt)))
                    .is_some()
            {
                self.state.count_callee(&granted.party);
            }
        }
        // One atomic step: no other call can take the slot in between, and none is held twice.
        let member_slots = members::granted_member_slots(self, &admit, target, Some(record));
        let mut wanted = record::slots_for(&admit.plan, target);
        wanted.extend(member_slots.iter().cloned());
        let mut released: Vec<Slot> = record
            .slots
            .iter()
            .filter(|slot| !wanted.contains(slot))
            .cloned()
            .collect();
        let taken: Vec<Slot> = wanted
            .into_iter()
            .filter(|slot| !record.slots.contains(slot))
            .collect();
        if planted("slot-leaked-by-failover") {
            released.clear();
        }
        self.state.slots.release(self.call, &released);
        self.state.slots.take(self.call, &taken);
        let now = self.state.time;
        let updated = self.state.calls.update(self.call, |record| {
            record.apply(change, Some(target), now);
            if !member_slots.is_empty() {
                record.assign_member(&member_slots);
            }
        });
        self.deltas.extend(updated.cloned().map(Delta::Call));
        members::granted(target, &member_slots)
    }

    fn update(&mut self, change: &Change, granted: Option<u16>) {
        let now = self.state.time;
        let calls = &mut self.state.calls;
        if let Some(record) = calls.update(self.call, |record| record.apply(change, granted, now)) {
            self.deltas.push(Delta::Call(record.clone()));
        }
    }

    fn end(&mut self, record: &Arc<CallRecord>, end: &End) {
        let admitted_by = self.state.node_of(self.call).unwrap_or(self.node);
        let mut cdr = Cdr::ended(record, end, None, (admitted_by, self.node));
        for pause in self.state.takeover_pauses(record) {
            cdr.events.push(pause.to_event());
        }
        if cdr.trunk.is_none() && self.state.version().keeps_payers() {
            // The call was only forwarded, and its plan's targets were dropped at the answer.
            cdr.trunk = record.called_trunks().next().cloned();
        }
        if self.state.version().bills_delivering_trunks() {
            cdr.member_trunk = record.member_trunk().cloned();
        }
        let Admit { plan, caller, .. } = &*record.admit;
        let replaced_caller = record.attempts.last().and_then(|attempt| {
            self.state.resources.replaced_caller(
                &plan.called,
                &attempt.party,
                attempt.forwarded.as_deref(),
                caller,
            )
        });
        if let Some(replaced_caller) = replaced_caller
            && !cdr.facts.is_withheld()
        {
            Arc::make_mut(&mut cdr.facts).presented = Some(replaced_caller.number);
        }
        self.state.calls.remove(self.call);
        if let Some(row) = Closing::of(record.clone(), end, self.state.time) {
            self.state.closing.insert(Arc::new(row));
        }
        self.note_emergency_call(&record.admit);
        self.state.slots.release(self.call, &record.slots);
        if planted("slot-leaked-by-cancel") && end.status == 487 {
            self.state.slots.take(self.call, &record.slots);
        }
        if planted("slot-released-twice") {
            self.state.slots.release(self.call, &record.slots);
        }
        let refused = matches!(record.phase, Phase::Ringing { .. }).then_some(end.status);
        self.state
            .invites
            .finish(&record.admit.key, refused, self.state.time);

        self.deltas.push(Delta::CallEnded(record.clone()));
        if planted("cdr-twice") && record.attempts.len() > 1 {
            self.state
                .commit_cdr(Arc::new(cdr.clone()), Some(record), self.deltas);
        }
        let mut forwarding = Cdr::forwarding(record, &cdr, self.state.version().bills_forwards());
        if planted("cdr-missing-of-cancelled") && end.status == 487 {
            return;
        }
        self.state
            .commit_cdr(Arc::new(cdr), Some(record), self.deltas);
        if planted("forwarding-unbilled") {
            forwarding = None;
        }
        if let Some(mut forwarding) = forwarding {
            if self.state.version().orders_forwarded_times() {
                // The leg may have started on a node whose clock is ahead (I-30).
                let latest = forwarding.answered_at.unwrap_or(forwarding.ended_at);
                forwarding.started_at = forwarding.started_at.min(latest);
            }
            self.state
                .commit_cdr(Arc::new(forwarding), Some(record), self.deltas);
        }
        if end.owed.is_none() {
            self.state.former_owners.remove(self.call);
        }
    }
}

/// The trunks whose windows count a call that is admitted to this target, beside those of its plan.
fn forwarders(admit: &Admit, target: u16) -> Vec<Name> {
    let target = admit.plan.targets.get(usize::from(target));
    target
        .into_iter()
        .flat_map(|target| record::uncounted(&admit.plan, &[], target))
        .cloned()
        .collect()
}

fn rated<'a>(admit: &'a Admit, by: &'a Forwarded) -> Rated<'a> {
    Rated {
        to: by.rated_number(),
        canonical: by.canonical(),
        ..admit.facts.rated(Direction::Forward, admit.started_at)
    }
}
