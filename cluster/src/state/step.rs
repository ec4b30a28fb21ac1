//! Calls in the main group: admission, the choice of target, and CDRs.

use std::sync::Arc;

use machine::museum::planted;
use record::{
    Admit, Attempt, CallCommand, CallId, CallRecord, Cdr, Change, End, Epoch, HomeId, IvrState,
    Limited, LimitedBy, NodeId, Phase, QueueId, Refuse,
};
use trunk::{Direction, Forwarded, Name, Rated, Rating, Scope, Side, Slot, Target};

use super::placed_channel::PlacedChannel;
use super::shards::{Ledger, Quotas, borrower};
use super::{Delta, State};
use crate::model::shard::tokens_for;
use crate::model::windows::Windows;

/// One command of one call, on its way through the state.
pub(super) struct CallStep<'a> {
    pub(super) state: &'a mut State,
    pub(super) deltas: &'a mut Vec<Delta>,
    pub(super) node: NodeId,
    pub(super) call: CallId,
    pub(super) home: HomeId,
}

/// The call that goes on to another target, and its attempt. There is none at admission.
type Ongoing<'a> = Option<(&'a CallRecord, &'a Attempt)>;

/// Whether what is lent to shards counts as used.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Grants {
    Count,
    Ignore,
}

impl CallStep<'_> {
    /// Recalls from shards what a command needs. Gives whether it had better wait for that.
    pub(super) fn recall_quota(&mut self, epoch: Epoch, command: &CallCommand) -> bool {
        if !self.state.holds(self.node, self.home, epoch) {
            return false;
        }
        match command {
            CallCommand::Admit(admit)
                if !admit.emergency && self.state.known(&admit.key).is_none() =>
            {
                let waits = admit
                    .proof
                    .is_some_and(|proof| self.quotas().recall_nonce(&proof));
                let Ok(target) = self.decide(admit, Grants::Ignore) else {
                    return waits;
                };
                let chosen = admit.plan.targets.get(usize::from(target));
                let forwarders = forwarders(admit, target);
                let slots = record::slots_for(&admit.plan, target);
                let tokens = tokens_for(&slots, admit.plan.windows.iter().chain(&forwarders));
                let waits =
                    waits | chosen.is_some_and(|chosen| self.recall_money_for(admit, chosen));
                let call = admit.facts.rated(admit.plan.direction, admit.started_at);
                let is_short = admit
                    .billed_on()
                    .is_some_and(|(trunk, _)| self.quotas().recall_money(trunk, call));
                self.quotas().make_room(&tokens) || is_short || waits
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
        let wanted = record::slots_for(&admit.plan, at);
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

    fn quotas(&mut self) -> Quotas<'_> {
        Quotas {
            state: self.state,
            deltas: self.deltas,
        }
    }

    fn lent(&self, scope: &Scope, grants: Grants) -> u32 {
        if planted("lent-room-used") {
            return 0;
        }
        if grants == Grants::Count {
            self.state.shards.lent(scope)
        } else {
            0
        }
    }

    /// The channels of a scope that are kept for the callers in queues before this call.
    fn reserved_for_queue(&self, scope: &Scope, record: Option<&CallRecord>) -> u32 {
        let rank = record.and_then(|record| Some((record.queue()?.since, record.id)));
        self.state
            .calls
            .queues()
            .ahead(scope, rank, &self.state.resources)
    }

    /// Decides it.
    pub(super) fn run(&mut self, epoch: Epoch, command: &CallCommand) -> record::Outcome {
        let mut holds = self.state.holds(self.node, self.home, epoch);
        if planted("epoch-unchecked") {
            holds = true;
        }
        if !holds {
            return record::Outcome::Stale;
        }
        match command {
            CallCommand::Admit(admit) => self.admit(epoch, admit),
            CallCommand::Refuse(refuse) => self.refuse(refuse),
            CallCommand::Change(change) => self.change(change),
            CallCommand::InShard(_) => record::Outcome::Stale,
        }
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
        let decided = self.decide(admit, Grants::Count).and_then(|target| {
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
        let passed = PlacedChannel::passing_to(self.state, admit);
        let mut admitted = admit.clone();
        if let Some(passed) = &passed {
            passed.pass_to(Arc::make_mut(&mut admitted), self.state, self.deltas);
        }
        self.state.invites.decide(&admit.key, self.call, None);
        let at = self.state.time;
        let record = CallRecord::admitted(self.call, self.home, epoch, admitted, target, at);
        self.state.slots.take(self.call, &record.slots);
        self.check_limits(&record, passed.map(|channel| channel.slot.scope));
        self.note_emergency_call(admit);

        let record = Arc::new(record);
        self.deltas.push(Delta::Call(record.clone()));
        self.state.calls.insert(record);
        Quotas {
            state: self.state,
            deltas: self.deltas,
        }
        .grant_quota_for(self.node, admit);
        record::Outcome::Target(target)
    }

    /// Whether an unresponsive shard may have admitted this same INVITE for the home's previous holder. The caller now
    /// continues with another INVITE, so that call must not ring when it is handed over.
    fn may_be_in_shard(&self, admit: &Admit) -> bool {
        self.state.shards.claimed_at(self.home).is_some()
            && admit
                .proof
                .is_some_and(|proof| borrower(self.state, &proof).is_some())
    }

    /// The first target with room under all limits, or the limit that refuses the call.
    fn decide(&self, admit: &Admit, grants: Grants) -> Result<u16, Limited> {
        if is_exempt(admit) {
            return Ok(0);
        }
        // Callbacks are bounded by the slots that they hold, so one that takes none stays under the rate limits.
        let takes_slot = |scope: &Scope| {
            record::slots_for(&admit.plan, 0)
                .iter()
                .any(|slot| slot.scope == *scope)
        };
        let exempt = self.callback_scope(admit).filter(takes_slot);
        let mut windows = admit
            .plan
            .windows
            .iter()
            .filter(|name| exempt.as_ref().map(Scope::name) != Some(*name));
        match windows.find_map(|name| self.full_window(&Scope::Trunk(name.clone()), grants)) {
            Some(limited) => Err(limited),
            None => self.first_free(admit, 0, None, grants),
        }
    }

    /// The trunk whose limits a call may exceed as the callback of an emergency service. The mark can be forged, so only a few
    /// such calls are exempt at once.
    fn callback_scope(&self, admit: &Admit) -> Option<Scope> {
        if admit.facts.psap_callback.is_none() || !self.state.version().admits_callbacks() {
            return None;
        }
        let scope = Scope::Trunk(
            self.state
                .resources
                .number(&admit.plan.called)?
                .trunk
                .clone()?,
        );
        let is_other_callback = |call: &CallId| {
            *call != self.call
                && self
                    .state
                    .call(*call)
                    .is_some_and(|record| record.admit.facts.psap_callback.is_some())
        };
        let others = self
            .state
            .slots
            .holders(&scope)
            .filter(is_other_callback)
            .count();
        (others < CALLBACKS_MAX).then_some(scope)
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

    /// Money for the first minute of a call.
    fn reserve_first_minute(&mut self, admit: &Admit) -> Result<(), Limited> {
        let Some((trunk, _)) = admit.billed_on() else {
            return Ok(());
        };
        if admit.emergency || admit.facts.is_exempt() {
            return Ok(());
        }
        // The trunk's new tenant does not pay for a call that a lagging node has admitted for the former.
        if self.state.former_owners.has_left(self.call, trunk) {
            return Ok(());
        }
        let call = admit.facts.rated(admit.plan.direction, admit.started_at);
        self.state
            .balances
            .reserve(self.call, trunk, call, None, &self.state.resources)
    }

    /// The first target from `free` on whose payer has money, which is set aside; `free` has room under all limits.
    fn first_funded(
        &mut self,
        admit: &Admit,
        mut free: u16,
        ongoing: Ongoing<'_>,
    ) -> Result<u16, Limited> {
        let record = ongoing.map(|(record, _)| record);
        loop {
            let Err(unpaid) = self.reserve_for_forwarding(admit, free, record) else {
                return Ok(free);
            };
            match self.first_free(admit, free.saturating_add(1), ongoing, Grants::Count) {
                Ok(next) if next > free && self.state.version().bills_forwards() => free = next,
                _ => return Err(unpaid),
            }
        }
    }

    /// Money for the first minute of a leg that a trunk forwards the call on, in place of that for the leg before.
    fn reserve_for_forwarding(
        &mut self,
        admit: &Admit,
        target: u16,
        record: Option<&CallRecord>,
    ) -> Result<(), Limited> {
        let id = self.call.forwarded();
        let is_per_leg = self.state.version().bills_forwards();
        if is_per_leg {
            self.state.balances.release(id);
        }
        if admit.emergency {
            return Ok(());
        }
        let target = admit.plan.targets.get(usize::from(target));
        let Some(by) = target.and_then(|target| target.forwarded.as_deref()) else {
            return Ok(());
        };
        if by.rating.as_deref() == Some(&Rating::Exempt) {
            return Ok(());
        }
        // The former tenant is billed for this leg, as for one of a deleted trunk.
        if self
            .state
            .owners()
            .handed_over(self.call)
            .contains(&by.trunk)
        {
            return Ok(());
        }
        let in_flow =
            record.filter(|record| !is_per_leg && matches!(record.phase, Phase::Answered { .. }));
        let answered = in_flow.map(|record| record.moments.answered);
        self.state.balances.reserve(
            id,
            &by.trunk,
            rated(admit, by),
            answered,
            &self.state.resources,
        )
    }

    /// The window of a trunk or gateway that has no room for another call.
    fn full_window(&self, scope: &Scope, grants: Grants) -> Option<Limited> {
        let limits = self.state.resources.rate_limits(scope)?;
        let never = Windows::default();
        let lent = self.lent(scope, grants);
        let exceeded = self.state.windows.get(scope).unwrap_or(&never).exceeded(
            self.state.window_time(),
            limits,
            lent,
        )?;
        Some(Limited {
            kind: exceeded.kind,
            scope: scope.name().clone(),
            limit: exceeded.limit,
            egress: matches!(scope, Scope::Gateway(_)),
            retry_after_s: exceeded.retry_after_s,
        })
    }

    /// The gateway whose windows count an attempt at the target with the index `at`.
    fn counted_gateway(&self, at: u16, target: &Target, ongoing: Ongoing<'_>) -> Option<Scope> {
        let is_gateway =
            target.party.trunk().is_none() && self.state.version().counts_gateway_calls();
        let is_counted =
            ongoing.is_some_and(|(record, attempt)| record.continues_at(attempt, at, target));
        (is_gateway && !is_counted && !self.state.resources.gate().is_emergency_leg(target))
            .then(|| target.party.scope())
    }

    /// The first target from `from` on for which everything is free.
    fn first_free(
        &self,
        admit: &Admit,
        from: u16,
        ongoing: Ongoing<'_>,
        grants: Grants,
    ) -> Result<u16, Limited> {
        let record = ongoing.map(|(record, _)| record);
        let passed = if record.is_none() {
            PlacedChannel::passing_to(self.state, admit)
        } else {
            None
        };
        let passed = passed.map(|channel| channel.slot);
        let held = record.map_or(passed.as_slice(), |record| &record.slots);
        let callback_scope = self.callback_scope(admit);
        let mut first = None;
        for (at, target) in admit
            .plan
            .targets
            .iter()
            .enumerate()
            .skip(usize::from(from))
        {
            let Ok(at) = u16::try_from(at) else { break };
            let mut wanted = record::slots_for(&admit.plan, at);
            wanted.retain(|slot| callback_scope.as_ref() != Some(&slot.scope));
            let full = self
                .state
                .slots
                .first_full(&self.state.resources, &wanted, held, |scope| {
                    self.lent(scope, grants) + self.reserved_for_queue(scope, record)
                });
            let full = full.map(|(slot, limit)| slot_limited(slot, limit));
            // A call that a trunk forwards counts in its windows, too.
            let attempts = record.map_or(&[][..], |record| &record.attempts);
            let forwards = || {
                record::uncounted(&admit.plan, attempts, target)
                    .find_map(|name| self.full_window(&Scope::Trunk(name.clone()), grants))
            };
            let carrier = || {
                if planted("gateway-rate-ignored") {
                    return None;
                }
                self.full_window(&self.counted_gateway(at, target, ongoing)?, grants)
            };
            match full.or_else(forwards).or_else(carrier) {
                _ if is_exempt(admit) => return Ok(at),
                None => return Ok(at),
                Some(limited) => {
                    first.get_or_insert(limited);
                }
            }
        }
        // A plan always has a target (`trunk`), and an attempt names one of its plan (`call`). A caller that violates
        // this gets a limit of 0.
        Err(first.unwrap_or_else(|| Limited {
            kind: LimitedBy::Concurrent,
            scope: admit.party.name().clone(),
            limit: 0,
            egress: false,
            retry_after_s: 0,
        }))
    }

    fn refuse(&mut self, refuse: &Refuse) -> record::Outcome {
        if self.state.known(&refuse.key).is_none() {
            // Used or not, it is refused; but it proves nothing a second time.
            let _ = refuse
                .proof
                .as_ref()
                .is_none_or(|proof| self.state.use_nonce(proof));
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
        let Some(record) = self
            .state
            .calls
            .records()
            .get(&self.call)
            .filter(|record| record.home == self.home)
        else {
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
                self.state.slots.release(self.call, &released);
                self.update(change, None);
                record::Outcome::Done
            }
            Change::Ivr(ivr) => {
                let record = record.clone();
                self.change_ivr(&record, ivr, change)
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
            && let Some(limited) = self
                .state
                .calls
                .queues()
                .refuses(&queue, &self.state.resources)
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
        self.state.balances.answered(self.call, answered);
        match (self.state.version().bills_forwards(), in_flow) {
            (false, _) => self.state.balances.answered(leg, answered),
            (true, false) => self.state.balances.answered(leg, self.state.time),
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
        let admit = attempt.admit(&record.admit);
        let free = self.first_free(
            &admit,
            attempt.from_target,
            Some((record, attempt)),
            Grants::Count,
        );
        let paid =
            free.and_then(|target| self.first_funded(&admit, target, Some((record, attempt))));
        let target = match paid {
            Ok(target) => target,
            Err(limited) => {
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
            self.state
                .count(&record.uncounted(granted).cloned().collect::<Vec<_>>());
            if !admit.emergency
                && self
                    .counted_gateway(target, granted, Some((record, attempt)))
                    .is_some()
            {
                self.state.count_callee(&granted.party);
            }
        }
        // One atomic step: no other call can take the slot in between, and none is held twice.
        let wanted = record::slots_for(&admit.plan, target);
        let mut given: Vec<Slot> = record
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
            given.clear();
        }
        self.state.slots.release(self.call, &given);
        self.state.slots.take(self.call, &taken);
        self.update(change, Some(target));
        record::Outcome::Target(target)
    }

    fn update(&mut self, change: &Change, granted: Option<u16>) {
        let now = self.state.time;
        if let Some(record) = self
            .state
            .calls
            .update(self.call, |record| record.apply(change, granted, now))
        {
            self.deltas.push(Delta::Call(record.clone()));
        }
    }

    fn end(&mut self, record: &Arc<CallRecord>, end: &End) {
        let admitted_by = self.state.node_of(self.call).unwrap_or(self.node);
        let mut cdr = Cdr::ended(record, end, None, (admitted_by, self.node));
        if cdr.trunk.is_none() && self.state.version().keeps_payers() {
            // The call was only forwarded, and its plan's targets were dropped at the answer.
            cdr.trunk = record.called_trunks().next().cloned();
        }
        let Admit { plan, caller, .. } = &*record.admit;
        let own = record.attempts.last().and_then(|attempt| {
            self.state.resources.replaced_caller(
                &plan.called,
                &attempt.party,
                attempt.forwarded.as_deref(),
                caller,
            )
        });
        if let Some(own) = own
            && !cdr.facts.is_withheld()
        {
            cdr.facts.presented = Some(own.number);
        }
        self.state.calls.remove(self.call);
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
        self.state.former_owners.remove(self.call);
    }

    /// Only an emergency call or its callback takes a scope above its limit. A channel that was `passed` on may be above it.
    fn check_limits(&self, record: &CallRecord, passed: Option<Scope>) {
        if planted("limit-passed-by-one") {
            return;
        }
        let exempt = self.callback_scope(&record.admit).or(passed);
        for slot in record
            .slots
            .iter()
            .filter(|slot| exempt.as_ref() != Some(&slot.scope))
        {
            let used = self.state.slots.used(&slot.scope);
            let limit = self.state.resources.concurrent(&slot.scope);
            assert!(
                record.admit.emergency || limit.is_none_or(|limit| used <= limit as usize),
                "{used} slots of {:?} are held",
                slot.scope
            );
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

pub(super) fn slot_limited(slot: &Slot, limit: u32) -> Limited {
    Limited {
        kind: if matches!(slot.scope, Scope::PaidLegs(_)) {
            LimitedBy::PaidLegs
        } else {
            LimitedBy::Concurrent
        },
        scope: slot.scope.name().clone(),
        limit,
        egress: slot.side == Side::Egress,
        retry_after_s: 0,
    }
}

/// Whether no limit applies to a call.
fn is_exempt(admit: &Admit) -> bool {
    if planted("help-is-limited") {
        return false;
    }
    admit.emergency
}

/// The number of an emergency service's callbacks to one trunk that are exempt from its limits at once.
const CALLBACKS_MAX: usize = 2;
