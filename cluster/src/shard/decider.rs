//! Which group decides a change of a call that has a flow or a recording: its shard, or the main group.

use record::{
    Attempt, CallCommand, CallId, CallRecord, Change, IvrState, QueueId, ServiceRecord,
    ShardCallCommand,
};

use super::member::Member;
use super::{Candidate, Need, QueuedCaller};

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
        match change {
            Change::Ivr(ivr) => Some(Decider::of_ivr(record, ivr)),
            Change::Attempt(attempt) if record.ivr.is_some() => {
                Some(Decider::of_attempt(record, attempt))
            }
            Change::Services(services) if is_plain_recording(record, services) => {
                Some(Decider::Shard(None))
            }
            _ => None,
        }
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
    /// A member's calls are all in the main group.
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
                || target.concerns_members()
            {
                return Decider::Main;
            }
            let slots = record::slots_for(&admit.plan, index).into_vec();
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

/// A command by which a caller in a shard gets from a flow to an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueueStep {
    /// It asks for a place.
    Joins,
    /// It changes while it has a place, which the shard decides alone.
    KeepsPlace,
    /// It asks for a target.
    Calls,
    /// It records the main group's decision.
    Decided,
}

impl QueueStep {
    /// The step that a command is by this node's replica, if any.
    pub(super) fn of(member: &Member, call: CallId, command: &CallCommand) -> Option<QueueStep> {
        let change = match command {
            CallCommand::InShard(ShardCallCommand::Request(change)) => change,
            CallCommand::InShard(ShardCallCommand::Decided(..)) => return Some(QueueStep::Decided),
            _ => return None,
        };
        member.read(|state| {
            let record = state.call(call)?;
            match change {
                Change::Attempt(_) if record.ivr.is_some() => Some(QueueStep::Calls),
                Change::Ivr(ivr) if ivr.queue.is_some() => match Decider::of_ivr(record, ivr) {
                    Decider::Shard(_) => Some(QueueStep::KeepsPlace),
                    Decider::Request(_) | Decider::Main => Some(QueueStep::Joins),
                },
                _ => None,
            }
        })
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
