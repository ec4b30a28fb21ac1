//! The summary of a shard's call that all nodes have: enough to count it, list it and find its node.

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::WallTime;
use record::{
    Admit, CallId, CallRecord, Cdr, Epoch, Facts, HomeId, InviteKey, NodeId, Ports, QueueOutcome,
    Refuse,
};
use serde::{Deserialize, Serialize};
use trunk::{Direction, Name, Party, Rating, Scope, Slot};

use super::{CallStatus, QueuedCaller};

/// A live call without its dialogs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallSummary {
    /// Its id.
    pub id: CallId,
    /// The shard that stores its record.
    pub shard: super::ShardId,
    /// The home that its peers see.
    pub home: HomeId,
    /// The epoch of that home. A shard keeps no call beyond it.
    pub epoch: Epoch,
    /// The key that identifies retransmissions of its INVITE.
    pub key: InviteKey,
    /// The caller.
    pub caller: Party,
    /// The callee.
    pub callee: Party,
    /// The tenant that owns the call.
    pub tenant: Option<Name>,
    /// Its direction.
    pub direction: Direction,
    /// The Call-ID of the caller's leg.
    pub call_id: String,
    /// The caller's number.
    pub from: String,
    /// The number that was called. From version 15 on, a canonical form that differs follows on a second line.
    to: String,
    /// When its INVITE came.
    pub started_at: WallTime,
    /// When it was answered.
    pub answered_at: Option<WallTime>,
    /// The slots that it occupies in call limits.
    pub slots: Vec<Slot>,
    /// The initial ports on which it receives RTP.
    pub ports: Option<Ports>,
    /// Its status, once it has a flow or a recording. A snapshot has it in a section of its own.
    #[serde(skip)]
    pub status: Option<Box<CallStatus>>,
}

impl CallSummary {
    /// The number that was called, and its canonical form if that differs.
    pub(crate) fn called(&self) -> (&str, Option<&str>) {
        match self.to.split_once('\n') {
            Some((to, canonical)) => (to, Some(canonical)),
            None => (&self.to, None),
        }
    }

    /// The trunk that it is billed on.
    pub(crate) fn billed_on(&self) -> Option<&Name> {
        self.caller.trunk().or(self.callee.trunk())
    }

    /// Its place in a queue.
    pub fn queued(&self) -> Option<&QueuedCaller> {
        self.status.as_ref()?.queued.as_ref()
    }

    /// The call's record with the key, the rank in a queue and the slots that the main group knows it by.
    pub(crate) fn reconcile(&self, mut record: Arc<CallRecord>) -> Arc<CallRecord> {
        if record.admit.key != self.key {
            Arc::make_mut(&mut Arc::make_mut(&mut record).admit).key = self.key;
        }
        if self.status.is_none() {
            return record;
        }
        let changed = Arc::make_mut(&mut record);
        // A replica that lags behind its leader may still have a slot whose release was reported.
        changed.slots.retain(|slot| self.slots.contains(slot));
        if let (Some(caller), Some(ivr)) = (self.queued(), &mut changed.ivr)
            && record::QueueId::of(ivr) == caller.queue
            && let Some(place) = &mut ivr.queue
        {
            place.since = caller.since;
        }
        record
    }

    /// Notes a place in a queue that the record does not have yet. The call will ask for it again.
    pub(crate) fn keep_granted_place(&self, record: &mut Arc<CallRecord>) {
        let Some(caller) = self.queued() else { return };
        let is_recorded = QueuedCaller::of(record).is_some_and(|known| known.queue == caller.queue);
        if !is_recorded && let Some(ivr) = &mut Arc::make_mut(record).ivr {
            ivr.granted_place = Some(Box::new((caller.queue.clone(), caller.since)));
        }
    }

    /// The CDR of a call whose record is lost. Its duration is unknown, so it ends at its last known event.
    pub(crate) fn written_off(&self, node: NodeId) -> Cdr {
        let CallSummary {
            call_id,
            from,
            caller,
            callee,
            tenant,
            ..
        } = self.clone();
        let (to, canonical) = self.called();
        let rating = canonical.map(|number| Box::new(Rating::Canonical(number.to_owned())));
        let refusal = Refuse {
            key: self.key,
            party: caller,
            tenant,
            facts: Facts {
                call_id: call_id.into(),
                from: from.into(),
                to: to.into(),
                rating,
                ..Facts::default()
            },
            status: if self.answered_at.is_some() { 200 } else { 500 },
            reason: format!("shard {} was lost with most of its nodes", self.shard),
            started_at: self.started_at,
            proof: None,
        };
        let mut cdr = Cdr::refused(self.id, &refusal, node);
        cdr.direction = self.direction;
        cdr.trunk = self.billed_on().cloned();
        cdr.answered_at = self.answered_at.map(|at| at.max(self.started_at));
        cdr.ended_at = cdr.answered_at.unwrap_or(self.started_at);
        if let Some(status) = &self.status {
            cdr.queues = status.visits.clone();
            cdr.queues.end(QueueOutcome::Ended, cdr.ended_at);
        }
        if let Party::Gateway { name } = callee {
            cdr.gateway.get_or_insert(name);
        }
        cdr
    }
}

/// A call that a shard has admitted, and the resources that it consumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admitted {
    /// The call.
    pub summary: Arc<CallSummary>,
    /// The trunks in whose windows it counts.
    pub windows: Vec<Name>,
    /// The use of a nonce.
    pub proof: Option<auth::Use>,
}

impl Admitted {
    /// A call that goes to its first target, if it has one.
    pub(crate) fn new(
        shard: super::ShardId,
        id: CallId,
        (home, epoch): (HomeId, Epoch),
        admit: &Admit,
    ) -> Option<Admitted> {
        let summary = CallSummary {
            id,
            shard,
            home,
            epoch,
            key: admit.key,
            caller: admit.party.clone(),
            callee: admit.plan.targets.first()?.party.clone(),
            tenant: admit.plan.tenant.clone(),
            direction: admit.plan.direction,
            call_id: admit.facts.call_id.to_string(),
            from: admit.facts.from.to_string(),
            to: match admit.facts.canonical() {
                Some(canonical) => format!("{}\n{canonical}", admit.facts.to),
                None => admit.facts.to.to_string(),
            },
            started_at: admit.started_at,
            answered_at: None,
            slots: record::slots_for(&admit.plan, 0).into_vec(),
            ports: admit.ports.clone(),
            status: None,
        };
        Some(Admitted {
            summary: Arc::new(summary),
            windows: admit.plan.windows.to_vec(),
            proof: admit.proof,
        })
    }

    /// The tokens that it takes.
    pub(crate) fn tokens(&self, is_free: bool) -> BTreeMap<Scope, u32> {
        let summary = &self.summary;
        if is_free {
            return free_tokens(&summary.caller);
        }
        tokens_for(
            &summary.slots,
            self.windows.iter().chain(summary.billed_on()),
        )
    }
}

/// The token of a free call. No limit needs it, but the main group takes a shard without quotas and calls for empty.
pub(crate) fn free_tokens(caller: &Party) -> BTreeMap<Scope, u32> {
    BTreeMap::from([(caller.scope(), 1)])
}

/// The tokens that a call takes: one for each slot, and one of each further trunk that counts it or pays for it.
pub(crate) fn tokens_for<'a>(
    slots: impl IntoIterator<Item = &'a Slot>,
    trunks: impl Iterator<Item = &'a Name>,
) -> BTreeMap<Scope, u32> {
    let mut tokens = BTreeMap::new();
    for slot in slots {
        *tokens.entry(slot.scope.clone()).or_default() += 1;
    }
    for name in trunks {
        tokens.entry(Scope::Trunk(name.clone())).or_insert(1);
    }
    tokens
}
