//! The main group's handling of shard commands. A shard's call counts while it has a summary here, and events about a
//! call without one are ignored. So each call is in one group, and produces one CDR.

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::museum::planted;
use record::{AdmittedOwners, CallId, CallRecord, Cdr, Closing, End, HangupBy, NodeId, Phase};
use trunk::{Money, Rated, Scope};

use super::quotas::{Need, Quotas};
use super::requests::ShardCall;
use super::{Shard, Wish};
use crate::command::Batch;
use crate::model::shard::{
    Admitted, CallSummary, MessageBatch, Order, ShardCommand, ShardEvent, ShardId,
};
use crate::state::closing::has_expired;
use crate::state::consistency::debug_assert_call;
use crate::state::{Delta, State};

/// Applies the commands and events of shards to the main group's state.
pub(in crate::state) struct Ledger<'a> {
    pub(in crate::state) state: &'a mut State,
    pub(in crate::state) deltas: &'a mut Vec<Delta>,
}

impl Ledger<'_> {
    /// Applies a command. One about a shard that is gone does nothing.
    pub(in crate::state) fn apply(&mut self, batch: &Batch, command: &ShardCommand) {
        let shards = &mut self.state.shards;
        let now = self.state.time;
        let before = shards.all.len();
        match command {
            ShardCommand::Wish(0) => {
                shards.wishes.remove(&batch.node);
            }
            ShardCommand::Wish(size) => {
                let since = shards
                    .wishes
                    .get(&batch.node)
                    .map_or(now, |wish| wish.since);
                shards.wishes.insert(
                    batch.node,
                    Wish {
                        size: *size,
                        life: batch.incarnation,
                        since,
                    },
                );
                self.deltas.push(Delta::Shards);
            }
            ShardCommand::Found { replicas, users }
                if replicas.iter().all(|node| shards.wishes.contains_key(node)) =>
            {
                shards.founded += 1;
                // A nonce names its shard by a short tag, which must be unique among the groups.
                while shards
                    .all
                    .keys()
                    .chain([&ShardId::MAIN])
                    .any(|id| id.is_named_by(ShardId(shards.founded).salt(0)))
                {
                    shards.founded += 1;
                }
                let shard = Shard {
                    replicas: replicas.clone(),
                    users: users.clone(),
                    ..Shard::default()
                };
                shards.all.insert(ShardId(shards.founded), shard);
            }
            ShardCommand::Found { .. } => {}
            ShardCommand::Close(id) => {
                self.change(*id, |shard| shard.is_closing = true);
                self.quotas().revoke_all(|_, of, _, _| of == *id);
            }
            ShardCommand::Recall(grants) => {
                for (scope, id) in grants {
                    self.quotas().recall(*id, scope);
                }
            }
            ShardCommand::Events(id, batch) => self.read(*id, batch),
            ShardCommand::Fetch(calls) => self.fetch(batch.node, calls),
            ShardCommand::Withdraw(..) if planted("withdrawal-forgotten") => {}
            ShardCommand::Withdraw(_, call) if self.state.calls.summaries().contains_key(call) => {}
            ShardCommand::Withdraw(id, call) => self.change(*id, |shard| {
                shard.withdrawn.insert(*call);
            }),
            ShardCommand::WriteOff(id) => self.write_off(*id),
            ShardCommand::FetchFrozen(calls) => self.fetch_frozen(calls),
            ShardCommand::FetchClosing(id, rows) => self.fetch_closing(*id, rows),
            ShardCommand::HandOver(home) => {
                shards.hand_over(*home);
                self.deltas.push(Delta::Shards);
            }
        }
        let is_over = |shard: &Shard| {
            if planted("shard-gone-with-its-calls") {
                return shard.is_closing;
            }
            shard.is_closing && shard.is_empty()
        };
        self.state.shards.all.retain(|_, shard| !is_over(shard));
        if self.state.shards.all.len() != before {
            self.deltas.push(Delta::Shards);
        }
    }

    fn read(&mut self, id: ShardId, batch: &MessageBatch<ShardEvent>) {
        let Some(shard) = self.state.shards.all.get_mut(&id) else {
            return;
        };
        if shard.lost_at.is_some() {
            shard.post.skip_to(batch);
        }
        shard.nonces.retain(|nonce, _| {
            !nonce.any_use().is_stale(self.state.time) && !self.state.proofs.knows(&nonce.any_use())
        });
        let mut spent = BTreeMap::new();
        let mut is_awaited = false;
        let mut has_orphans = false;
        for event in shard.post.open(batch) {
            match event {
                ShardEvent::Admitted(admitted) => self.admit(id, admitted, false, None, &mut spent),
                ShardEvent::AdmittedFree(admitted) => {
                    self.admit(id, admitted, true, None, &mut spent)
                }
                ShardEvent::AdmittedWithOwners {
                    admitted,
                    is_free,
                    owners,
                } => self.admit(id, admitted, *is_free, Some(owners), &mut spent),
                ShardEvent::Changed(call, slots, status) => {
                    if let Some(call) = ShardCall::find(self.state, self.deltas, *call) {
                        call.follow(slots, status);
                    }
                }
                ShardEvent::Requested(request) => {
                    ShardCall::decide(self.state, self.deltas, request)
                }
                ShardEvent::Answered(call, wall, time) => {
                    let Some(summary) = self.state.calls.answer_summary(*call, *wall) else {
                        continue;
                    };
                    let summary = summary.clone();
                    self.state.start_reservation(*call, *time);
                    if let Some(mut counter) = crate::state::quality::Counter::of(self.state) {
                        counter.count_answer(&summary.callee, summary.caller.trunk());
                    }
                    self.deltas.push(Delta::Summary(summary));
                }
                ShardEvent::Ended(cdr, refused) => self.end(cdr.clone(), *refused),
                ShardEvent::HandedOver(record) => has_orphans |= self.take_orphan(record),
                ShardEvent::HandedOverClosing(row) => has_orphans |= self.take_closing(row),
                ShardEvent::Cleared(home, epoch) => {
                    self.change(id, |shard| {
                        shard
                            .claims
                            .retain(|of, (to, _)| of != home || *to > *epoch)
                    });
                    is_awaited = true;
                    has_orphans = true;
                }
                ShardEvent::Returned(scope) => {
                    self.quotas().end(id, scope);
                    spent.remove(scope);
                    is_awaited = true;
                }
                ShardEvent::ReturnedNonce(nonce) => self.change(id, |shard| {
                    is_awaited |= shard.nonces.insert(*nonce, None).is_some()
                }),
            }
        }
        for (scope, tokens) in &spent {
            self.quotas()
                .grant_quota(id, scope, Need::Spent(*tokens), Money(0));
        }
        if has_orphans {
            self.state.place_orphans(self.deltas);
        }
        if is_awaited || has_orphans {
            self.deltas.push(Delta::Shards);
        }
    }

    /// Tokens become slots, calls in windows and money of a call: in one step, so that the room is never free in between.
    fn admit(
        &mut self,
        id: ShardId,
        admitted: &Admitted,
        is_free: bool,
        owners: Option<&AdmittedOwners>,
        spent: &mut BTreeMap<Scope, u32>,
    ) {
        let mut summary = admitted.summary.clone();
        let call = admitted.summary.id;
        for (scope, tokens) in admitted.tokens(is_free) {
            self.quotas().spend(id, &scope, tokens);
            *spent.entry(scope).or_default() += tokens;
        }
        let state = &mut *self.state;
        if let Some(proof) = &admitted.proof {
            state.proofs.take(proof, state.time);
        }
        debug_assert!(
            state.shards.get(id).is_some(),
            "only the events of a known shard are read"
        );
        let Some(shard) = state.shards.all.get_mut(&id) else {
            return;
        };
        if shard.withdrawn.remove(&call) {
            return shard.post.write(Order::Forget(call));
        }
        shard.calls += 1;
        if is_orphan(state, &summary) {
            state.takeovers.note_late_admission(&summary);
        }
        if state.known(&summary.key).is_some() {
            // Its INVITE reached two groups at once. Copies lead to the call that was known first.
            Arc::make_mut(&mut summary).key.dialog = u128::from(call.0);
        }
        if let Some(owners) = owners {
            state
                .former_owners
                .note_summary(&summary, owners, &state.resources);
        }
        // The trunk's new tenant does not pay for a call of the former.
        if let Some(trunk) = summary.billed_on()
            && !state.former_owners.has_left(call, trunk)
        {
            let (to, canonical) = summary.called();
            let rated = Rated {
                canonical,
                direction: summary.direction,
                ..Rated::outgoing(to, "", summary.started_at)
            };
            state
                .balances
                .reserve_late(call, trunk, rated, &state.resources);
        }
        let mut windows = &admitted.windows[..];
        if planted("shard-calls-uncounted") {
            windows = &[];
        }
        state.count(windows);
        let mut callee = Some(&summary.callee);
        if planted("shard-gateway-calls-uncounted") {
            callee = None;
        }
        if let Some(callee) = callee {
            state.count_callee(callee);
        }
        state.invites.decide(&summary.key, call, None);
        state.slots.take(call, &summary.slots);

        self.deltas.push(Delta::Summary(summary.clone()));
        state.calls.insert_summary(summary);
        debug_assert_call(state, call);
    }

    fn end(&mut self, cdr: Arc<Cdr>, refused: Option<u16>) {
        let Some(summary) = self.remove(cdr.id) else {
            if planted("cdr-from-both-groups") {
                self.state.commit_cdr(cdr, None, self.deltas);
            }
            return;
        };
        if is_orphan(self.state, &summary) {
            self.state.takeovers.note_late_end(&summary);
        }
        self.state.slots.release(summary.id, &summary.slots);
        self.state
            .invites
            .finish(&summary.key, refused, self.state.time);
        self.state.commit_cdr(cdr, None, self.deltas);
        debug_assert_call(self.state, summary.id);
    }

    fn fetch(&mut self, by: NodeId, calls: &[Arc<CallRecord>]) {
        let mut has_orphans = false;
        for record in calls {
            let Some(summary) = self.state.calls.summaries().get(&record.id) else {
                continue;
            };
            let is_lost = self
                .state
                .shards
                .get(summary.shard)
                .is_some_and(|shard| shard.lost_at.is_some());
            if self.state.holds(by, record.home, record.epoch) {
                self.take_over(record.clone());
            } else if is_lost && is_orphan(self.state, summary) {
                has_orphans |= self.take_orphan(record);
            }
        }
        if has_orphans {
            self.state.place_orphans(self.deltas);
        }
    }

    /// A frozen record never changes, so it does not matter who proposes it, or how late.
    fn fetch_frozen(&mut self, calls: &[Arc<CallRecord>]) {
        let mut has_no_holder = false;
        for record in calls {
            let Some(summary) = self
                .state
                .summary(record.id)
                .filter(|summary| is_orphan(self.state, summary))
            else {
                continue;
            };
            has_no_holder |= self
                .state
                .home(summary.home)
                .is_none_or(|home| home.holder.is_none());
            self.change(summary.shard, |shard| {
                shard.post.write(Order::Forget(record.id))
            });
            self.take_orphan(record);
        }
        if has_no_holder {
            self.state.place_orphans(self.deltas);
        }
    }

    fn fetch_closing(&mut self, from: ShardId, rows: &[Arc<Closing>]) {
        for row in rows {
            self.take_closing(row);
            // Otherwise the next fence would hand it over again, perhaps after it has closed.
            self.change(from, |shard| shard.post.write(Order::Forget(row.record.id)));
        }
        self.state.place_orphans(self.deltas);
    }

    /// Takes a closing call from a shard, unless the main group has that call itself. Returns whether it was taken.
    fn take_closing(&mut self, row: &Arc<Closing>) -> bool {
        let call = row.record.id;
        let is_known =
            self.state.live_call(call).is_some() || self.state.closing.get(call).is_some();
        if is_known || has_expired(row, self.state.time) {
            return false;
        }
        self.state.closing.insert(row.clone());
        self.state
            .former_owners
            .note_closing(&row.record, &self.state.resources);
        self.deltas.push(Delta::ClosingMoved(row.record.home));
        true
    }

    /// A call that its holder goes on carrying is the main group's from now on.
    pub(in crate::state) fn take_over(&mut self, record: Arc<CallRecord>) {
        if let Some((from, record)) = self.take(record) {
            self.change(from, |shard| shard.post.write(Order::Forget(record.id)));
        }
    }

    /// Moves an orphaned call to the main group. Returns whether it was moved.
    fn take_orphan(&mut self, record: &Arc<CallRecord>) -> bool {
        let is_second = self
            .state
            .summary(record.id)
            .is_some_and(|summary| summary.key != record.admit.key);
        let was_repeated =
            is_second && self.state.known(&record.admit.key) != Some(record::Outcome::Merged);
        let mut is_merged = was_repeated && matches!(record.phase, Phase::Ringing { .. });
        if planted("late-call-rings-too") {
            is_merged = false;
        }
        if is_merged {
            let node = self.state.node_of(record.id).unwrap_or(NodeId(0));
            self.end(
                Arc::new(Cdr::ended(record, &merged_end(record), None, (node, node))),
                Some(MERGED),
            );
            return false;
        }

        let Some((_, record)) = self.take(record.clone()) else {
            return false;
        };
        self.state
            .takeovers
            .count_losses(self.state.time, record.home);
        if planted("orphan-not-announced") {
            return true;
        }
        self.deltas.push(Delta::HandedOver(record));
        true
    }

    /// A record takes the place of its summary. Slots that were granted and are not in the record yet become free.
    fn take(&mut self, record: Arc<CallRecord>) -> Option<(ShardId, Arc<CallRecord>)> {
        let summary = self.remove(record.id)?;
        let mut record = summary.reconcile(record);
        if self.state.version().keeps_granted_places() {
            summary.keep_granted_place(&mut record);
        }
        let unused: Vec<_> = summary
            .slots
            .iter()
            .filter(|slot| !record.slots.contains(slot))
            .cloned()
            .collect();
        self.state.slots.release(record.id, &unused);
        self.state
            .former_owners
            .note_admission(record.id, &record.admit, &self.state.resources);
        self.state.calls.insert(record.clone());
        debug_assert_call(self.state, record.id);
        Some((summary.shard, record))
    }

    fn remove(&mut self, call: CallId) -> Option<Arc<CallSummary>> {
        let summary = self.state.calls.remove_summary(call)?;
        self.change(summary.shard, |shard| shard.calls -= 1);
        Some(summary)
    }

    /// Frees a lost shard's quotas, and ends its calls that no node has fetched.
    fn write_off(&mut self, id: ShardId) {
        let Some(shard) = self.state.shards.get(id) else {
            return;
        };
        let is_unused =
            shard.is_closing && shard.calls == 0 && self.state.version().writes_off_unused_shards();
        if shard.lost_at.is_none() && !is_unused {
            return;
        }
        let grants: Vec<Scope> = shard.grants.keys().cloned().collect();
        for scope in &grants {
            self.quotas().end(id, scope);
        }
        for summary in self
            .state
            .calls
            .summaries()
            .clone()
            .values()
            .filter(|summary| summary.shard == id)
        {
            if let Some(node) = self.state.node_of(summary.id)
                && is_orphan(self.state, summary)
            {
                let cdr = summary.written_off(node);
                let refused = summary.answered_at.is_none().then_some(cdr.sip_status);
                self.end(Arc::new(cdr), refused);
                self.state.takeovers.note_written_off(summary);
            }
        }
        self.change(id, |shard| shard.claims.clear());
        self.state.forget_homes();
    }

    fn change(&mut self, id: ShardId, change: impl FnOnce(&mut Shard)) {
        if let Some(shard) = self.state.shards.all.get_mut(&id) {
            change(shard);
        }
    }

    fn quotas(&mut self) -> Quotas<'_> {
        Quotas {
            state: self.state,
            deltas: self.deltas,
        }
    }
}

/// The end of a call whose caller has repeated its INVITE, and has another call, while its shard did not answer.
fn merged_end(record: &CallRecord) -> End {
    End {
        status: MERGED,
        reason: "its INVITE came again, and is another call".into(),
        by: HangupBy::System,
        at: record.admit.started_at,
        ingress_quality: None,
        egress_quality: None,
        events: Vec::new(),
        owed: None,
    }
}

/// Whether the process that carried a call does so no more.
pub(crate) fn is_orphan(state: &State, summary: &CallSummary) -> bool {
    state
        .home(summary.home)
        .is_none_or(|home| home.epoch != summary.epoch)
}

/// RFC 3261 §8.2.2.2.
const MERGED: u16 = 482;
