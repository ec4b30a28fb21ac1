//! The live calls of the whole cluster, whichever group keeps their records.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use machine::WallTime;
use record::{CallId, CallRecord, HomeId, Phase, QueueVisits};
use trunk::{Direction, Name, Party, Slot};

use crate::model::shard::{CallSummary, QueuedCaller};

/// All live calls at one moment. It shares its trees with the state, so iterating over it blocks nothing.
#[derive(Clone, Debug)]
pub struct LiveCalls {
    records: OrdMap<CallId, Arc<CallRecord>>,
    summaries: OrdMap<CallId, Arc<CallSummary>>,
}

impl LiveCalls {
    pub(super) fn new(
        records: OrdMap<CallId, Arc<CallRecord>>,
        summaries: OrdMap<CallId, Arc<CallSummary>>,
    ) -> LiveCalls {
        LiveCalls { records, summaries }
    }

    /// Those of the main group, then those of shards.
    pub fn iter(&self) -> impl Iterator<Item = LiveCall<'_>> {
        self.records
            .values()
            .map(|record| LiveCall::Full(record))
            .chain(
                self.summaries
                    .values()
                    .map(|summary| LiveCall::Summary(summary)),
            )
    }

    /// One of them.
    pub fn get(&self, id: CallId) -> Option<LiveCall<'_>> {
        let full = self.records.get(&id).map(|record| LiveCall::Full(record));
        full.or_else(|| Some(LiveCall::Summary(self.summaries.get(&id)?)))
    }

    /// These calls, and all that their internal legs lead to. A call in a shard has no second internal leg, and ends a chain.
    pub fn linked(&self, calls: impl IntoIterator<Item = CallId>) -> Vec<LiveCall<'_>> {
        let mut pending: Vec<CallId> = calls.into_iter().collect();
        let mut found = BTreeSet::new();
        while let Some(id) = pending.pop() {
            if found.insert(id)
                && let Some(record) = self.records.get(&id)
            {
                pending.extend(record.linked_calls());
            }
        }
        found.into_iter().filter_map(|id| self.get(id)).collect()
    }

    /// The tenants whose recordings are paused in a call, or in one that is linked to it.
    pub fn paused_tenants(&self, call: CallId) -> Vec<Option<Name>> {
        let records = self
            .linked([call])
            .into_iter()
            .filter_map(|call| self.records.get(&call.id()));
        records.flat_map(|record| record.paused_tenants()).collect()
    }

    /// At most `limit` matching calls, ordered by id: the first ones after `after`, or else the last ones.
    pub fn page(
        &self,
        after: Option<CallId>,
        limit: usize,
        is_wanted: impl Fn(&LiveCall<'_>) -> bool,
    ) -> Vec<LiveCall<'_>> {
        let range = (
            after.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded),
            std::ops::Bound::Unbounded,
        );
        let records = self
            .records
            .range(range)
            .map(|(_, record)| LiveCall::Full(record))
            .filter(&is_wanted);
        let summaries = self
            .summaries
            .range(range)
            .map(|(_, summary)| LiveCall::Summary(summary))
            .filter(&is_wanted);
        let mut page: Vec<_> = match after {
            Some(_) => records.take(limit).chain(summaries.take(limit)).collect(),
            None => records
                .rev()
                .take(limit)
                .chain(summaries.rev().take(limit))
                .collect(),
        };
        page.sort_unstable_by_key(|call| call.id());
        if after.is_none() {
            page.drain(..page.len().saturating_sub(limit));
        }
        page.truncate(limit);
        page
    }
}

/// A live call, as every node sees it.
#[derive(Clone, Copy, Debug)]
pub enum LiveCall<'a> {
    /// The main group has its record.
    Full(&'a CallRecord),
    /// A shard has its record, and the main group this summary.
    Summary(&'a CallSummary),
}

impl<'a> LiveCall<'a> {
    /// Its id.
    pub fn id(self) -> CallId {
        match self {
            LiveCall::Full(record) => record.id,
            LiveCall::Summary(summary) => summary.id,
        }
    }

    /// The home that its peers see.
    pub fn home(self) -> HomeId {
        match self {
            LiveCall::Full(record) => record.home,
            LiveCall::Summary(summary) => summary.home,
        }
    }

    /// The caller and the callee.
    pub fn parties(self) -> (&'a Party, Option<&'a Party>) {
        match self {
            LiveCall::Full(record) => (
                &record.admit.party,
                record.attempts.last().map(|attempt| &attempt.party),
            ),
            LiveCall::Summary(summary) => (&summary.caller, Some(&summary.callee)),
        }
    }

    /// The tenant that owns the call.
    pub fn tenant(self) -> Option<&'a Name> {
        match self {
            LiveCall::Full(record) => record.admit.plan.tenant.as_ref(),
            LiveCall::Summary(summary) => summary.tenant.as_ref(),
        }
    }

    /// Its direction.
    pub fn direction(self) -> Direction {
        match self {
            LiveCall::Full(record) => record.admit.plan.direction,
            LiveCall::Summary(summary) => summary.direction,
        }
    }

    /// The Call-ID of the caller's leg.
    pub fn call_id(self) -> &'a str {
        match self {
            LiveCall::Full(record) => &record.admit.facts.call_id,
            LiveCall::Summary(summary) => &summary.call_id,
        }
    }

    /// The caller's number, and the one that was called.
    pub fn numbers(self) -> [&'a str; 2] {
        match self {
            LiveCall::Full(record) => [&record.admit.facts.from, &record.admit.facts.to],
            LiveCall::Summary(summary) => [&summary.from, summary.called().0],
        }
    }

    /// Whether the caller's number is not shown to the tenant that is called.
    pub fn is_withheld(self) -> bool {
        matches!(self, LiveCall::Full(record) if record.admit.facts.is_withheld())
    }

    /// When its INVITE came.
    pub fn started_at(self) -> WallTime {
        match self {
            LiveCall::Full(record) => record.admit.started_at,
            LiveCall::Summary(summary) => summary.started_at,
        }
    }

    /// When it was answered.
    pub fn answered_at(self) -> Option<WallTime> {
        match self {
            LiveCall::Full(record) => match &record.phase {
                Phase::Answered { confirm, .. } => Some(confirm.answered_at),
                Phase::Ringing { .. } => None,
            },
            LiveCall::Summary(summary) => summary.answered_at,
        }
    }

    /// Its visits to queues, if they are known.
    pub fn queue_visits(self) -> Option<&'a QueueVisits> {
        match self {
            LiveCall::Full(record) => Some(&record.queues),
            LiveCall::Summary(summary) => Some(&summary.status.as_ref()?.visits),
        }
    }

    /// The name of the queue in which it waits. A shard reports that shortly after the place is granted.
    pub fn queue_name(self) -> Option<&'a Name> {
        match self {
            LiveCall::Full(record) => record.queue().and(record.ivr.as_ref()?.queue_name.as_ref()),
            LiveCall::Summary(summary) => {
                let queue = &summary.queued()?.queue;
                let mut visits = self.queue_visits()?.iter();
                visits.rfind(|visit| visit.queue == *queue)?.name.as_ref()
            }
        }
    }

    /// Its place in a queue.
    pub fn queued(self) -> Option<QueuedCaller> {
        match self {
            LiveCall::Full(record) => QueuedCaller::of(record),
            LiveCall::Summary(summary) => summary.queued().cloned(),
        }
    }

    /// The trunk whose flow has answered the caller, until a callee answers.
    pub fn flow_owner(self) -> Option<&'a Name> {
        match self {
            LiveCall::Full(record) if record.is_in_flow() => Some(&record.ivr.as_ref()?.owner),
            LiveCall::Summary(summary) if summary.status.as_ref()?.is_in_flow => {
                summary.callee.trunk()
            }
            _ => None,
        }
    }

    /// The slots that it occupies in call limits.
    pub fn slots(self) -> &'a [Slot] {
        match self {
            LiveCall::Full(record) => &record.slots,
            LiveCall::Summary(summary) => &summary.slots,
        }
    }
}
