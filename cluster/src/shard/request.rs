//! A shard's requests to the main group, for a place in a queue or for the channel of an agent.
//!
//! A request is an event, so the main group reads it after all earlier events of its call. The main group takes slots when it
//! grants them, and releases them only when the shard reports that the call has given them up. So a call's record never has a
//! slot that the main group does not count.

use record::{
    Attempt, CallId, CallRecord, Change, Epoch, HomeId, IvrState, Limited, QueueId, ServiceRecord,
};
use serde::{Deserialize, Serialize};
use trunk::Slot;

use super::QueuedCaller;

/// A request about one call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The call, and the holder of its home that waits for the decision.
    pub key: (HomeId, Epoch, CallId),
    /// The number of the event that has the request.
    pub number: u64,
    /// What the call needs.
    pub need: Need,
}

/// What a call needs from the main group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    /// A place in a queue.
    Place(QueuedCaller),
    /// The slots for the first of these targets that has room.
    Slots(Vec<Candidate>),
}

/// A target of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// Its index in the plan.
    pub target: u16,
    /// All slots that the call holds while it is called.
    pub slots: Vec<Slot>,
    /// Whether any of them is the target's.
    pub has_channel: bool,
}

/// The main group's response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// As in the request.
    pub key: (HomeId, Epoch, CallId),
    /// As in the request.
    pub number: u64,
    /// What was decided.
    pub ruling: Ruling,
}

/// What the main group has decided about a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ruling {
    /// The granted target, which is 0 for a place; or the limit that refuses the request.
    Made(Result<u16, Box<Limited>>),
    /// The slots are lent to shards and are being recalled. The call asks again.
    Later,
    /// The main group has no summary of the call.
    Unknown,
}

/// Which group can decide a change.
#[derive(Debug)]
pub(super) enum Decider {
    /// The shard. An attempt gets this target.
    Shard(Option<u16>),
    /// The main group, from a request.
    Request(Need),
    /// The main group, once it has the call's record.
    Main,
}

impl Decider {
    /// `None` if the change has nothing to do with flows or recordings.
    pub(super) fn of(record: &CallRecord, change: &Change) -> Option<Decider> {
        Some(match change {
            Change::Ivr(ivr) => Decider::of_ivr(record, ivr),
            Change::Attempt(attempt) if record.ivr.is_some() => {
                Decider::of_attempt(record, attempt)
            }
            Change::Services(services) if is_plain_recording(record, services) => {
                Decider::Shard(None)
            }
            _ => return None,
        })
    }

    fn of_ivr(record: &CallRecord, ivr: &IvrState) -> Decider {
        let Some(caller) = QueuedCaller::at(ivr) else {
            return Decider::Shard(None);
        };
        let has_place = record.ivr.as_ref().is_some_and(|before| {
            before.queue.is_some()
                && before.flows == ivr.flows
                && QueueId::of(before) == caller.queue
        });
        if has_place {
            Decider::Shard(None)
        } else if is_summary_enough(record) {
            Decider::Request(Need::Place(caller))
        } else {
            Decider::Main
        }
    }

    /// A summary has one callee, and no payer but the caller. So all targets must be of the flow's own trunk.
    fn of_attempt(record: &CallRecord, attempt: &Attempt) -> Decider {
        let own_trunk = record
            .attempts
            .first()
            .and_then(|first| first.party.trunk());
        if own_trunk.is_none() || attempt.order.is_some() || !is_summary_enough(record) {
            return Decider::Main;
        }
        let admit = attempt.admit(&record.admit);
        let mut candidates: Vec<Candidate> = Vec::new();
        for (index, target) in (0..=u16::MAX)
            .zip(&admit.plan.targets)
            .skip(usize::from(attempt.from_target))
        {
            if target.party.trunk() != own_trunk
                || target.forwarded.is_some()
                || target.redirected.is_some()
            {
                return Decider::Main;
            }
            let slots = record::slots_for(&admit.plan, index);
            if candidates.is_empty() && slots.iter().all(|slot| record.slots.contains(slot)) {
                return Decider::Shard(Some(index));
            }
            // A later target with the same slots has no room if the earlier one has none.
            if candidates.iter().all(|earlier| earlier.slots != slots) {
                let has_channel = slots.iter().any(|slot| !admit.plan.slots.contains(slot));
                candidates.push(Candidate {
                    target: index,
                    slots,
                    has_channel,
                });
            }
        }
        if candidates.is_empty() {
            Decider::Main
        } else {
            Decider::Request(Need::Slots(candidates))
        }
    }
}

/// Whether the API and the CDR can do without the call's record: it has one owner, and is no part of a transfer.
fn is_summary_enough(record: &CallRecord) -> bool {
    let admit = &record.admit;
    admit
        .facts
        .owners
        .as_ref()
        .is_none_or(|owners| owners.is_single())
        && admit.facts.link.is_none()
        && !admit.ingress.is_internal()
        && record.transfers.is_none()
}

/// Whether the services are only the recordings that the settings of the call's owner ask for. Any node must be able to read the
/// decision about an order, so a call that has had one is the main group's.
fn is_plain_recording(record: &CallRecord, services: &ServiceRecord) -> bool {
    is_summary_enough(record)
        && services.orders.is_empty()
        && services.listeners.is_empty()
        && services.playing.is_none()
        && !services.is_paused
        && services
            .tenants()
            .all(|tenant| Some(&tenant) == record.admit.plan.tenant.as_ref())
}
