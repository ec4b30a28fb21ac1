//! The main group's decisions about the requests of shards, and its handling of their calls' status.

use std::sync::Arc;

use machine::museum::planted;
use record::{CallId, Limited};
use trunk::Slot;

use super::Quotas;
use crate::model::shard::{
    CallStatus, CallSummary, Candidate, Decision, Need, QueuedCaller, Request, Ruling, tokens_for,
};
use crate::state::consistency::debug_assert_call;
use crate::state::members::Allotment;
use crate::state::step::slot_limited;
use crate::state::{Delta, State, tenant_limit};

/// The state, as it serves one call of a shard.
pub(super) struct ShardCall<'a> {
    state: &'a mut State,
    deltas: &'a mut Vec<Delta>,
    summary: Arc<CallSummary>,
}

impl<'a> ShardCall<'a> {
    /// `None` if the call has ended or has moved to the main group.
    pub(super) fn find(
        state: &'a mut State,
        deltas: &'a mut Vec<Delta>,
        id: CallId,
    ) -> Option<ShardCall<'a>> {
        let summary = state.calls.summaries().get(&id)?.clone();
        Some(ShardCall {
            state,
            deltas,
            summary,
        })
    }

    /// Decides a request, and notifies the call's node.
    pub(super) fn decide(state: &mut State, deltas: &mut Vec<Delta>, request: &Request) {
        let (.., id) = request.key;
        let ruling = match (ShardCall::find(state, deltas, id), &request.need) {
            (None, _) => Ruling::Unknown,
            (Some(call), Need::Place(caller)) => call.join(caller),
            (Some(call), Need::Slots(candidates)) => call.take_slots(candidates),
        };
        deltas.push(Delta::Decided(Decision {
            key: request.key,
            number: request.number,
            ruling,
        }));
    }

    /// Takes the shard's report of the call, and releases the slots that it has given up.
    pub(super) fn follow(self, slots: &[Slot], status: &CallStatus) {
        let mut status = status.clone();
        // The caller keeps the rank that it got here.
        if let (Some(caller), Some(known)) = (&mut status.queued, self.summary.queued())
            && caller.queue == known.queue
        {
            caller.since = known.since;
        }
        let (kept, released): (Vec<Slot>, Vec<Slot>) = self
            .summary
            .slots
            .iter()
            .cloned()
            .partition(|slot| slots.contains(slot));
        self.state.slots.release(self.summary.id, &released);
        self.update(kept, status);
    }

    fn join(self, caller: &QueuedCaller) -> Ruling {
        if let Some(limited) =
            self.state
                .calls
                .queues()
                .refuses(&caller.queue, None, &self.state.resources)
        {
            return Ruling::Made(Err(Box::new(limited)));
        }
        let queued = Some(QueuedCaller {
            since: self.state.time,
            ..caller.clone()
        });
        let status = CallStatus {
            queued,
            ..self.status()
        };
        let slots = self.summary.slots.clone();
        self.update(slots, status);
        Ruling::Made(Ok(0))
    }

    /// Takes the slots of the first candidate that has room. The call keeps those that it has until its shard reports the attempt.
    fn take_slots(self, candidates: &[Candidate]) -> Ruling {
        if let Ok(candidate) = self.first_free(candidates, false) {
            let tokens = tokens_for(&self.lacking(candidate), std::iter::empty());
            let mut quotas = Quotas {
                state: self.state,
                deltas: self.deltas,
            };
            if quotas.make_room(&tokens) {
                return Ruling::Later;
            }
        }
        let candidate = match self.first_free(candidates, true) {
            Ok(candidate) => candidate,
            Err(ruling) => return ruling,
        };
        let taken = self.lacking(candidate);
        self.state.slots.take(self.summary.id, &taken);
        let mut status = self.status();
        if let Some(caller) = &mut status.queued {
            caller.has_channel |= candidate.has_channel;
        }
        let slots = [self.summary.slots.clone(), taken].concat();
        self.update(slots, status);
        Ruling::Made(Ok(candidate.target))
    }

    /// The first candidate with room under all limits, or the refusal by the limit that the first one has reached.
    fn first_free<'c>(
        &self,
        candidates: &'c [Candidate],
        counts_loans: bool,
    ) -> Result<&'c Candidate, Ruling> {
        let State {
            slots,
            resources,
            shards,
            ..
        } = &*self.state;
        let rank = self
            .summary
            .queued()
            .map(|caller| (caller.since, self.summary.id));
        let mut refusal: Option<Limited> = None;
        for candidate in candidates {
            let full =
                slots.first_full(resources, &candidate.slots, &self.summary.slots, |scope| {
                    let lent = if counts_loans { shards.lent(scope) } else { 0 };
                    lent + Allotment::reserved(self.state, scope, rank)
                });
            if planted("shard-caller-takes-a-busy-channel") {
                return Ok(candidate);
            }
            let full = full
                .map(|(slot, limit)| slot_limited(slot, limit))
                .or_else(|| {
                    let held = &self.summary.slots;
                    tenant_limit::refusal(self.state, &candidate.slots, held, rank, counts_loans)
                });
            let Some(limited) = full else {
                return Ok(candidate);
            };
            refusal.get_or_insert(limited);
        }
        Err(refusal.map_or(Ruling::Unknown, |limited| {
            Ruling::Made(Err(Box::new(limited)))
        }))
    }

    /// The slots of a candidate that the call does not hold.
    fn lacking(&self, candidate: &Candidate) -> Vec<Slot> {
        candidate
            .slots
            .iter()
            .filter(|slot| !self.summary.slots.contains(slot))
            .cloned()
            .collect()
    }

    fn status(&self) -> CallStatus {
        self.summary.status.as_deref().cloned().unwrap_or_default()
    }

    fn update(self, slots: Vec<Slot>, status: CallStatus) {
        let id = self.summary.id;
        // The table has the only reference then, and changes the summary in place.
        drop(self.summary);
        let summary = self
            .state
            .calls
            .update_summary(id, slots, status)
            .expect("the summary was found");
        self.deltas.push(Delta::Summary(summary.clone()));
        debug_assert_call(self.state, id);
    }
}
