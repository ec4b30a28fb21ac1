//! The events of callers in queues, for a CRM. They follow from the changes of a call's visits.

use std::collections::BTreeMap;

use call::{CallId, QueueVisit, QueueVisits};
use serde::Serialize;
use trunk::Name;
use utoipa::ToSchema;

use crate::view::TenantView;

/// A caller has joined a queue, a target rings for it, or it has left the queue.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(crate) struct QueueEvent {
    /// The call's id
    id: String,
    /// queued, ringing, answered, abandoned, overflowed or ended
    state: &'static str,
    trunk: String,
    flow: String,
    /// Counted from 1
    step: u32,
    /// The queue's name, if it has one
    name: Option<String>,
    from: String,
    to: String,
    /// The target that rings or has answered
    target: Option<String>,
    /// Its name, if it is a member
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<String>,
    joined_at: String,
    /// The wait, once the caller has left the queue
    wait_ms: Option<u64>,
}

/// One change of a visit.
pub(super) struct VisitChange<'a> {
    pub(super) visit: &'a QueueVisit,
    state: &'static str,
}

impl VisitChange<'_> {
    /// The event for a call with these numbers and this member, as the provider or a tenant sees it.
    pub(super) fn event(
        &self,
        call: CallId,
        [from, to]: [&str; 2],
        member: Option<&Name>,
        view: Option<&TenantView>,
    ) -> QueueEvent {
        let visit = self.visit;
        let has_left = self.state != QUEUED && self.state != RINGING;
        let mut target = if self.state == QUEUED {
            None
        } else {
            visit.target.as_ref()
        };
        if let (Some(view), Some(called)) = (view, target) {
            let is_foreign = called
                .trunk
                .as_ref()
                .is_some_and(|trunk| !view.has_trunk(call, trunk));
            if is_foreign || view.is_foreign_gateway_uri(&called.address) {
                target = None;
            }
        }
        QueueEvent {
            id: call.to_string(),
            state: self.state,
            trunk: visit.queue.trunk.to_string(),
            flow: visit.queue.flow.to_string(),
            step: visit.queue.step_number(),
            name: visit.name.as_ref().map(ToString::to_string),
            from: from.to_owned(),
            to: to.to_owned(),
            target: target.map(|target| target.address.clone()),
            member: target.and(member).map(ToString::to_string),
            joined_at: visit.joined_at.to_rfc3339(),
            wait_ms: has_left.then_some(visit.wait_ms),
        }
    }
}

/// How much of each live call's visits has been reported.
#[derive(Default)]
pub(super) struct ReportedVisits {
    calls: BTreeMap<CallId, Reported>,
}

#[derive(Default)]
struct Reported {
    joined: usize,
    left: usize,
    /// The last attempt that was reported as ringing.
    attempt: Option<u16>,
}

impl ReportedVisits {
    /// The changes of a call's visits since it was last seen, in the order in which they happened.
    pub(super) fn changes<'a>(
        &mut self,
        call: CallId,
        visits: &'a QueueVisits,
    ) -> Vec<VisitChange<'a>> {
        let mut changes = Vec::new();
        if visits.is_empty() {
            return changes;
        }
        let reported = self.calls.entry(call).or_default();
        for (index, visit) in visits.iter().enumerate().skip(reported.left) {
            if index >= reported.joined {
                reported.joined = index + 1;
                changes.push(VisitChange {
                    visit,
                    state: QUEUED,
                });
            }
            if let Some(target) = &visit.target
                && reported.attempt != Some(target.attempt)
            {
                reported.attempt = Some(target.attempt);
                changes.push(VisitChange {
                    visit,
                    state: RINGING,
                });
            }
            if let Some(outcome) = visit.outcome {
                reported.left = index + 1;
                changes.push(VisitChange {
                    visit,
                    state: outcome.word(),
                });
            }
        }
        changes
    }

    /// Forgets a call that has ended.
    pub(super) fn remove(&mut self, call: CallId) {
        self.calls.remove(&call);
    }
}

const QUEUED: &str = "queued";
const RINGING: &str = "ringing";
