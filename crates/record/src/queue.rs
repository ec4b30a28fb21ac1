//! A call's visits to queues, as its record and its CDR have them.

use machine::{ClusterTime, WallTime};
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::{Name, Target, TenantId};

use crate::IvrState;

/// The upper bounds by which waits are counted. The threshold of a service level is one of them.
pub const WAIT_BOUNDS_MS: [u64; 10] = [
    5_000, 10_000, 15_000, 20_000, 30_000, 45_000, 60_000, 90_000, 120_000, 300_000,
];

/// The most visits that a call records. A flow may lead back to its queue without end.
const VISITS_MAX: usize = 32;

/// A queue: one step of a flow, for the callers of one trunk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QueueId {
    /// The trunk whose calls wait in it.
    pub trunk: Name,
    /// The flow.
    pub flow: Name,
    /// The index of the step.
    pub step: u16,
}

impl QueueId {
    /// The queue at an IVR's current step.
    pub fn of(ivr: &IvrState) -> QueueId {
        QueueId {
            trunk: ivr.owner.clone(),
            flow: ivr.flow.clone(),
            step: ivr.step,
        }
    }

    /// The number of the step, counted from 1 as operators do.
    pub fn step_number(&self) -> u32 {
        u32::from(self.step) + 1
    }

    /// What the visits to a queue with this name have in common, wherever its step was.
    pub fn key(&self, name: Option<&Name>) -> QueueKey {
        QueueKey {
            trunk: self.trunk.clone(),
            flow: self.flow.clone(),
            name: name.cloned(),
            step: name.is_none().then_some(self.step),
        }
    }

    /// The number of the step at which a queue with this name is now, or else that of this step.
    pub fn present_step_number(&self, name: Option<&Name>, resources: &trunk::Resources) -> u32 {
        let present = name.and_then(|name| resources.flows.get(&self.flow)?.queue_position(name));
        u32::from(present.unwrap_or(self.step)) + 1
    }
}

/// The identity of a queue across edits of its flow: its name, or else its step.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueKey {
    trunk: Name,
    flow: Name,
    name: Option<Name>,
    step: Option<u16>,
}

/// How a caller has left a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueOutcome {
    /// One of the queue's targets answered.
    Answered,
    /// The caller hung up.
    Abandoned,
    /// The queue was full, `max_wait` had passed, or the API took the caller elsewhere.
    Overflowed,
    /// The cluster or the API ended the call.
    Ended,
}

impl QueueOutcome {
    /// All outcomes, in the order of their discriminants.
    pub const ALL: [QueueOutcome; 4] = [
        QueueOutcome::Answered,
        QueueOutcome::Abandoned,
        QueueOutcome::Overflowed,
        QueueOutcome::Ended,
    ];

    /// Its name in records, events and metrics.
    pub const fn word(self) -> &'static str {
        match self {
            QueueOutcome::Answered => "answered",
            QueueOutcome::Abandoned => "abandoned",
            QueueOutcome::Overflowed => "overflowed",
            QueueOutcome::Ended => "ended",
        }
    }
}

/// The target that a queue has called for a caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueTarget {
    /// The number of the first attempt at it.
    pub attempt: u16,
    /// Its Request-URI, or `number:` and the number if it is reached through a carrier.
    pub address: String,
    /// The trunk whose address that is.
    pub trunk: Option<Name>,
}

/// One stay of a caller in a queue.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct QueueVisit {
    /// The queue.
    #[serde(index = 1)]
    pub queue: QueueId,
    /// When the caller joined it.
    #[serde(index = 2)]
    pub joined_at: WallTime,
    /// The target that rings, or that has answered.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub target: Option<QueueTarget>,
    /// Absent while the caller waits.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<QueueOutcome>,
    /// The time from joining to the outcome.
    #[serde(index = 5)]
    pub wait_ms: u64,
    /// The tenant of the queue's trunk. Only a CDR has it.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<TenantId>,
    /// The queue's name. Since version 17.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
}

impl QueueVisit {
    /// The visit that an IVR's state begins or continues, if it is in a queue and the cluster stores visits.
    fn of(ivr: &IvrState) -> Option<QueueVisit> {
        ivr.queue.as_ref()?;
        Some(QueueVisit {
            queue: QueueId::of(ivr),
            joined_at: ivr.queued_at?,
            target: None,
            outcome: None,
            wait_ms: 0,
            tenant: None,
            name: ivr.queue_name.clone(),
        })
    }

    fn is_same(&self, other: &QueueVisit) -> bool {
        self.queue == other.queue && self.joined_at == other.joined_at
    }
}

/// A call's visits to queues, oldest first. Only the last can be without an outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueVisits(Vec<QueueVisit>);

impl QueueVisits {
    /// Whether the call has been in no queue.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The visits, oldest first.
    pub fn iter(&self) -> std::slice::Iter<'_, QueueVisit> {
        self.0.iter()
    }

    /// Records the tenant of each queue's trunk.
    pub fn set_tenants(&mut self, tenant_of: impl Fn(&Name) -> Option<TenantId>) {
        for visit in &mut self.0 {
            visit.tenant = tenant_of(&visit.queue.trunk);
        }
    }

    /// Ends the current visit, if there is one.
    pub fn end(&mut self, outcome: QueueOutcome, at: WallTime) {
        let Some(visit) = self.current() else { return };
        visit.outcome = Some(outcome);
        // The call may have joined at a node whose clock is ahead.
        visit.wait_ms = u64::try_from(at.0.saturating_sub(visit.joined_at.0)).unwrap_or(0);
        if outcome != QueueOutcome::Answered {
            visit.target = None;
        }
    }

    /// Follows a change of the IVR's state at `now`.
    pub(crate) fn follow(&mut self, before: Option<&IvrState>, ivr: &IvrState, now: ClusterTime) {
        let next = QueueVisit::of(ivr);
        if let Some(visit) = self.current() {
            if next.as_ref().is_some_and(|next| next.is_same(visit)) {
                if !ivr.connecting {
                    visit.target = None;
                }
                return;
            }
            // A target that is a flow or a bot takes the call without a SIP answer.
            let is_in_other_flow = before.is_some_and(|before| before.flows != ivr.flows);
            let is_taken = visit.target.is_some() && (is_in_other_flow || ivr.connecting);
            if !is_taken {
                visit.target = None;
            }
            let waited = before
                .and_then(|before| Some(now.since(before.queue.as_ref()?.since)))
                .unwrap_or_default();
            visit.outcome = Some(if is_taken {
                QueueOutcome::Answered
            } else {
                QueueOutcome::Overflowed
            });
            visit.wait_ms = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
        }
        if let Some(next) = next {
            self.push(next);
        }
    }

    /// Records that the queue at an IVR's step was full.
    pub fn note_full_queue(&mut self, ivr: &IvrState) {
        if let Some(visit) = QueueVisit::of(ivr)
            && self.current().is_none()
        {
            self.push(QueueVisit {
                outcome: Some(QueueOutcome::Overflowed),
                ..visit
            });
        }
    }

    /// Records the target of an attempt; `None` if a limit has refused the attempt.
    pub(crate) fn note_attempt(&mut self, attempt: u16, target: Option<&Target>) {
        let Some(visit) = self.current() else { return };
        // Nobody rings for the attempt at a group. That at its member follows.
        let target = target.filter(|target| target.group().is_none());
        let next = target.map(|target| QueueTarget {
            attempt,
            address: match &target.forwarded {
                Some(forwarded) => format!("number:{}", forwarded.called),
                None => target.uri.clone(),
            },
            trunk: target.party.trunk().cloned(),
        });
        // An attempt with credentials, or at another host, is for the same target.
        let is_same = visit
            .target
            .as_ref()
            .zip(next.as_ref())
            .is_some_and(|(old, new)| old.address == new.address);
        if !is_same {
            visit.target = next;
        }
    }

    fn current(&mut self) -> Option<&mut QueueVisit> {
        self.0.last_mut().filter(|visit| visit.outcome.is_none())
    }

    fn push(&mut self, visit: QueueVisit) {
        let is_known = self.0.last().is_some_and(|last| last.is_same(&visit));
        if !is_known && self.0.len() < VISITS_MAX {
            self.0.push(visit);
        }
    }
}
