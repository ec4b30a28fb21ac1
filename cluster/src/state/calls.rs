//! The table of live calls.

use std::sync::Arc;

use imbl::OrdMap;
use machine::WallTime;
use record::{CallId, CallRecord, OwnCall};
use trunk::{Name, Scope, Slot, SmolStr};

use super::own_calls::OwnCalls;
use super::party_calls::PartyCalls;
use super::queues::Queues;
use super::{LiveCall, LiveCallCounts, LiveCalls, digest};
use crate::model::shard::{CallStatus, CallSummary};

/// The records of the main group's calls and the summaries of the shards' calls. Their counts and digest follow each change.
#[derive(Clone, Debug, Default)]
pub(super) struct Calls {
    records: OrdMap<CallId, Arc<CallRecord>>,
    summaries: OrdMap<CallId, Arc<CallSummary>>,
    call_counts: LiveCallCounts,
    /// The number of calls from each number, without its plus, to each trunk.
    callers: OrdMap<(SmolStr, Name), u32>,
    by_party: PartyCalls,
    queues: Queues,
    own: OwnCalls,
    digest: u64,
}

impl Calls {
    pub(super) fn records(&self) -> &OrdMap<CallId, Arc<CallRecord>> {
        &self.records
    }

    pub(super) fn summaries(&self) -> &OrdMap<CallId, Arc<CallSummary>> {
        &self.summaries
    }

    pub(super) fn live(&self) -> LiveCalls {
        LiveCalls::new(self.records.clone(), self.summaries.clone())
    }

    pub(super) fn call_counts(&self) -> &LiveCallCounts {
        &self.call_counts
    }

    pub(super) fn queues(&self) -> &Queues {
        &self.queues
    }

    pub(super) fn queues_mut(&mut self) -> &mut Queues {
        &mut self.queues
    }

    pub(super) fn own(&self) -> &OwnCalls {
        &self.own
    }

    /// The agents whose own calls have changed since the last time.
    pub(super) fn take_changed_agents(&mut self) -> Vec<Name> {
        self.own.take_changed()
    }

    /// At least the calls that name one of these trunks and gateways.
    pub(super) fn of_parties(
        &self,
        parties: impl Iterator<Item = Scope>,
    ) -> impl Iterator<Item = LiveCall<'_>> {
        self.by_party
            .of(parties)
            .into_iter()
            .map(|id| match self.records.get(&id) {
                Some(record) => LiveCall::Full(record),
                None => LiveCall::Summary(&self.summaries[&id]),
            })
    }

    /// The sum of the digests of the records.
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn insert(&mut self, record: Arc<CallRecord>) {
        self.count(LiveCall::Full(&record));
        self.digest = self.digest.wrapping_add(digest::of_call(&record));
        self.records.insert(record.id, record);
    }

    pub(super) fn remove(&mut self, id: CallId) {
        debug_assert!(self.records.contains_key(&id), "{id} ends twice");
        if let Some(record) = self.records.remove(&id) {
            self.uncount(LiveCall::Full(&record));
            self.digest = self.digest.wrapping_sub(digest::of_call(&record));
        }
    }

    /// Changes a record, and returns it.
    pub(super) fn update(
        &mut self,
        id: CallId,
        change: impl FnOnce(&mut CallRecord),
    ) -> Option<&Arc<CallRecord>> {
        debug_assert!(
            self.records.contains_key(&id),
            "{id} changes and has no record"
        );
        let record = self.records.get_mut(&id)?;
        let before = digest::of_call(record);
        let home = record.home;
        let was_answered = LiveCall::Full(record).answered_at().is_some();
        let parties = PartyCalls::parties(LiveCall::Full(record));
        self.queues.remove(LiveCall::Full(record));
        let own = OwnCall::of(record);
        change(Arc::make_mut(record));
        self.own.change(id, own, OwnCall::of(record));
        self.by_party.update(LiveCall::Full(record), parties);
        self.queues.add(LiveCall::Full(record));
        self.call_counts
            .update(LiveCall::Full(record), home, was_answered);
        self.digest = self
            .digest
            .wrapping_sub(before)
            .wrapping_add(digest::of_call(record));
        Some(record)
    }

    pub(super) fn insert_summary(&mut self, summary: Arc<CallSummary>) {
        self.count(LiveCall::Summary(&summary));
        self.summaries.insert(summary.id, summary);
    }

    pub(super) fn remove_summary(&mut self, id: CallId) -> Option<Arc<CallSummary>> {
        let summary = self.summaries.remove(&id)?;
        self.uncount(LiveCall::Summary(&summary));
        Some(summary)
    }

    /// Sets the slots and the status of a shard's call, and returns its summary.
    pub(super) fn update_summary(
        &mut self,
        id: CallId,
        slots: Vec<Slot>,
        status: CallStatus,
    ) -> Option<&Arc<CallSummary>> {
        let summary = self.summaries.get_mut(&id)?;
        self.queues.remove(LiveCall::Summary(summary));
        let changed = Arc::make_mut(summary);
        changed.slots = slots;
        changed.status = Some(Box::new(status));
        self.queues.add(LiveCall::Summary(summary));
        Some(summary)
    }

    /// Records that a shard's call was answered, and returns its summary.
    pub(super) fn answer_summary(&mut self, id: CallId, at: WallTime) -> Option<&Arc<CallSummary>> {
        let summary = self.summaries.get_mut(&id)?;
        let was_answered = Arc::make_mut(summary).answered_at.replace(at).is_some();
        self.call_counts
            .update(LiveCall::Summary(summary), summary.home, was_answered);
        Some(summary)
    }

    /// The trunks to which a call from this number is up.
    pub(super) fn callees_of(&self, caller: &str) -> Vec<Name> {
        let caller = SmolStr::new(caller.trim_start_matches('+'));
        let rows = self
            .callers
            .range((caller.clone(), Name::least())..)
            .take_while(|((number, _), _)| *number == caller);
        rows.map(|((_, trunk), _)| trunk.clone()).collect()
    }

    /// Whether the counts, the indexes and the queues agree with the rows.
    pub(super) fn is_consistent(&self) -> bool {
        let mut rebuilt = Calls::default();
        for call in self.live().iter() {
            rebuilt.count(call);
        }
        rebuilt.call_counts == self.call_counts
            && rebuilt.callers == self.callers
            && rebuilt.by_party == self.by_party
            && rebuilt.own.has_same_calls(&self.own)
            && rebuilt.queues.has_same_callers(&self.queues)
    }

    fn count(&mut self, call: LiveCall<'_>) {
        self.call_counts.add(call);
        self.by_party.add(call);
        if let LiveCall::Full(record) = call {
            self.own
                .change(record.id, [None, None], OwnCall::of(record));
        }
        self.queues.add(call);
        if let Some(key) = caller_and_callee(call) {
            *self.callers.entry(key).or_default() += 1;
        }
    }

    fn uncount(&mut self, call: LiveCall<'_>) {
        self.call_counts.remove(call);
        self.by_party.remove(call);
        if let LiveCall::Full(record) = call {
            self.own
                .change(record.id, OwnCall::of(record), [None, None]);
        }
        self.queues.remove(call);
        let Some(key) = caller_and_callee(call) else {
            return;
        };
        debug_assert!(
            self.callers.contains_key(&key),
            "the index has the caller of every live call"
        );
        match self.callers.get_mut(&key) {
            Some(count @ 2..) => *count -= 1,
            _ => {
                self.callers.remove(&key);
            }
        }
    }
}

/// The caller's number and the trunk that was called first, if the caller has a right to that number and shows it.
fn caller_and_callee(call: LiveCall<'_>) -> Option<(SmolStr, Name)> {
    let (number, callee) = match call {
        LiveCall::Full(record) => {
            let caller = &record.admit.caller;
            if caller.private || caller.restricted_to.is_some() {
                return None;
            }
            (caller.number.as_str(), &record.attempts.first()?.party)
        }
        // A summary has From as it was received, and only a gateway is trusted with that.
        LiveCall::Summary(summary) if summary.caller.trunk().is_some() => return None,
        LiveCall::Summary(summary) => (summary.from.as_str(), &summary.callee),
    };
    Some((
        number.trim_start_matches('+').into(),
        callee.trunk()?.clone(),
    ))
}
