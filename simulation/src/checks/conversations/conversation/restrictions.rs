//! The rules of the manual that refuse a route or a transfer. A refusal needs its rule's status, or an event in a record.

use std::collections::BTreeSet;
use std::fmt;

use machine::Instant;
use serde_json::Value;

use super::route::Route;
use super::{Context, Conversation};
use crate::checks::Clause;
use crate::world::fault::Exception;
use crate::world::plan::numbers::Number;
use crate::world::plan::script::Feature;

/// A rule that may forbid a new leg.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Restriction {
    /// The tenant or its trunk is suspended.
    Suspension,
    /// The suspension also ends calls that ring, and transfers with them.
    /// A consultation that it ends may have been answered.
    SuspensionHangUp,
    /// It has ended the consultation that a REFER names (RFC 3891 §3).
    EndedConsultation,
    /// A fault has let a later request of the transferor overtake its REFER (RFC 3261 §12.2.2).
    OvertakenRefer,
    /// A flow's target has just answered, and the node that gets the order has not applied that yet.
    LeftFlow,
    /// The destination is on a block list.
    Block,
    /// Another rule has left out the last target, and the caller gets this status of the target before it.
    EarlierFailure(u16),
    /// The trunk and its numbers are deleted.
    Deletion,
    /// A trunk that is applied again has lost the registrations of its devices.
    Unregistered,
    /// The tenant has reached its spending cap.
    Cap,
    /// The trunk has no free channel.
    Channel,
    /// The trunk may have no further leg to a carrier.
    PaidLegs,
    /// Only one of two calls that are to be joined has its recordings paused.
    Pause,
    /// The API has ended the call.
    HangUp,
    /// The PBX of a deleted trunk sends an INVITE, which gets no response (I-36).
    UnknownSource,
    /// A node whose disk is full begins no call to a transfer's target.
    FullDisk,
}

/// The failure of a route or a transfer, as its parties observe it.
pub(super) struct Failure {
    /// The status that has reported it, and the Warning or the API's detail. A NOTIFY has no such reason.
    report: Option<(u16, Option<String>)>,
    description: String,
}

/// A failure that was signalled to no party. A record must report it.
pub(super) struct SilentFailure {
    /// The index of the route that has failed.
    route: usize,
    restrictions: BTreeSet<Restriction>,
    clause: Clause,
    found: String,
    /// The exception that applies if no record does.
    fault: Option<Exception>,
}

impl Restriction {
    /// Whether it refuses with this status, and names itself in this reason.
    fn explains(self, status: u16, reason: Option<&str>) -> bool {
        // 409 is the API's status for each rule.
        let refusals: &[(&[u16], &str)] = match self {
            Restriction::Suspension => &[
                (&[403, 409, 480], "suspended:"),
                (&[409], "may not call this target"),
            ],
            Restriction::SuspensionHangUp => &[(&[200, 487, 503], "suspended")],
            Restriction::EndedConsultation => {
                &[(&[481], ""), (&[403], "Replaces names no established call")]
            }
            Restriction::OvertakenRefer => &[(&[500], "")],
            Restriction::LeftFlow => &[(&[409], "no flow or bot has the call")],
            Restriction::Block => &[
                (&[403, 409], "blocklist.destinations:"),
                (&[409], "may not call this target"),
                (&[409, 480], "delivery: no target"),
            ],
            Restriction::EarlierFailure(expected) => return status == expected,
            Restriction::Deletion => &[
                (&[404, 409], "is none of ours"),
                (&[404], "there is no trunk"),
                // The trunk was deleted between the INVITE and its admission.
                (&[403], "said before"),
                (&[403], "only a leg of your own trunks"),
                (&[409], "nothing identifies the caller"),
                (&[403, 409], "has been deleted"),
                (&[480], "no target is reachable"),
                // The trunk is back, and its agents have not signed in yet.
                (&[480], "member: none is available"),
            ],
            Restriction::Unregistered => &[(&[409, 480], "delivery: no target")],
            Restriction::Cap => &[
                (&[402], "tenant.cap_per_day:"),
                (&[480], "can't be forwarded"),
            ],
            Restriction::Channel => &[
                (&[486, 503], "limits.concurrent:"),
                // A member counts as busy while its trunk is full.
                (&[486], "member.concurrent:"),
            ],
            Restriction::PaidLegs => &[(&[503], "limits.paid_legs:")],
            Restriction::Pause => &[(&[403, 409], "pause or resume")],
            Restriction::HangUp => &[(&[404, 409, 481, 487], "")],
            Restriction::UnknownSource | Restriction::FullDisk => &[],
        };
        refusals.iter().any(|(statuses, rule)| {
            statuses.contains(&status) && reason.is_none_or(|reason| reason.contains(rule))
        })
    }
}

impl Failure {
    /// A SIP or HTTP response has reported it.
    pub fn refused(status: u16, reason: &str, description: String) -> Failure {
        Failure {
            report: Some((status, Some(reason.to_owned()))),
            description,
        }
    }

    /// A NOTIFY has reported it.
    pub fn notified(status: u16) -> Failure {
        Failure {
            report: Some((status, None)),
            description: format!("NOTIFY reports {status}"),
        }
    }

    /// No party has got a status.
    pub fn silent(description: &str) -> Failure {
        Failure {
            report: None,
            description: description.to_owned(),
        }
    }

    pub fn status(&self) -> Option<u16> {
        self.report.as_ref().map(|(status, _)| *status)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)
    }
}

impl Context<'_> {
    /// The restrictions that the operator, the spending cap or other conversations may have caused since a time.
    pub(super) fn restrictions(&self, since: Instant) -> BTreeSet<Restriction> {
        let has_applied = |actions: &[Feature]| self.operator.may_have_applied(actions, since);
        let all = [
            // A trunk is suspended before it is deleted.
            (
                Restriction::Suspension,
                has_applied(&[Feature::Suspend, Feature::SuspendHangUp, Feature::Delete]),
            ),
            (
                Restriction::SuspensionHangUp,
                has_applied(&[Feature::SuspendHangUp]),
            ),
            (Restriction::Block, has_applied(&[Feature::Block])),
            (Restriction::Deletion, has_applied(&[Feature::Delete])),
            (
                Restriction::Unregistered,
                self.hosts.is_registered() && has_applied(&[Feature::Delete]),
            ),
            (Restriction::Cap, self.is_near_cap),
            (Restriction::PaidLegs, self.paid_legs_full >= Some(since)),
            (Restriction::Channel, self.channel_taken >= Some(since)),
        ];
        all.into_iter()
            .filter(|(_, applies)| *applies)
            .map(|(restriction, _)| restriction)
            .collect()
    }
}

/// Adds the status with which a route ends if one of `restrictions` leaves out its person.
pub(super) fn add_earlier_failures(restrictions: &mut BTreeSet<Restriction>, route: &Route) {
    let has = |feature| route.features.has(feature);
    if !has(Feature::Forward) {
        return;
    }
    let is_blocked = restrictions.contains(&Restriction::Block);
    // The agent's number is skipped. A group without another member is busy, or unreachable if the rule has come after
    // its choice.
    if has(Feature::Agent) && (is_blocked || restrictions.contains(&Restriction::Suspension)) {
        restrictions.extend([480, 486].map(Restriction::EarlierFailure));
    }
    if !is_blocked {
        return;
    }
    let is_offered = route.offered.is_some();
    for (status, is_possible) in [
        (500, is_offered && has(Feature::Failover)),
        (480, is_offered && has(Feature::Absent)),
        (502, !is_offered && has(Feature::LookupFails)),
        (404, !is_offered && has(Feature::Lookup)),
    ] {
        if is_possible {
            restrictions.insert(Restriction::EarlierFailure(status));
        }
    }
}

/// Accepts a failure that one of `restrictions` explains, or else counts `fault`. Any other is a violation.
pub(super) fn judge_failure(
    conversation: &mut Conversation,
    (route, failure): (usize, &Failure),
    restrictions: BTreeSet<Restriction>,
    fault: Option<Exception>,
    (clause, found): (Clause, String),
) {
    let is_explained = match &failure.report {
        Some((status, reason)) => restrictions
            .iter()
            .any(|rule| rule.explains(*status, reason.as_deref())),
        None if restrictions.is_empty() => false,
        None if restrictions.contains(&Restriction::UnknownSource) => true,
        None if restrictions.contains(&Restriction::OvertakenRefer) => true,
        None => {
            return conversation.silent_failures.push(SilentFailure {
                route,
                restrictions,
                clause,
                found,
                fault,
            });
        }
    };
    if !is_explained {
        conversation.verdict.fail_unless(fault, clause, found);
    }
}

/// Each silent failure needs a record of its route that its rule has refused, or an event of its own.
pub(super) fn judge_silent_failures(conversation: &mut Conversation, records: &[&Value]) {
    let events = records
        .iter()
        .filter_map(|record| record["events"].as_array())
        .flatten();
    let mut events = events
        .filter_map(Value::as_str)
        .filter(|event| FAILURE_EVENTS.contains(&event.split(':').next().unwrap_or(event)))
        .skip(conversation.transfers_seen_to_fail);
    for SilentFailure {
        route,
        restrictions,
        clause,
        found,
        fault,
    } in std::mem::take(&mut conversation.silent_failures)
    {
        let has_event = events.next().is_some();
        let is_reported = has_event
            || records
                .iter()
                .any(|record| is_refusal(record, route, &restrictions));
        if is_reported {
            continue;
        }
        let reasons: Vec<&str> = records
            .iter()
            .filter_map(|record| record["reason"].as_str())
            .collect();
        let found = format!(
            "{found}; no status or event reports {restrictions:?}, and the records end with {reasons:?}"
        );
        conversation.verdict.fail_unless(fault, clause, found);
    }
}

/// Whether a record is that of a call to a route which one of these rules has refused.
fn is_refusal(record: &Value, route: usize, restrictions: &BTreeSet<Restriction>) -> bool {
    // The permission to follow redirects is deleted with its trunk.
    if restrictions.contains(&Restriction::Deletion)
        && let Some(last) = record["attempts"].as_array().and_then(|all| all.last())
        && last["status"] == 302
        && let Some(target) = last["target"].as_str().and_then(Number::find)
        && target.route == route
    {
        return true;
    }
    // The conversation's own order may end the call before its transfer is seen to be complete.
    if restrictions.contains(&Restriction::HangUp) && record["reason"] == "operator" {
        return true;
    }
    // A call to a flow by its name has no route's number.
    let called = record["to"].as_str().and_then(Number::find);
    let status = record["sip_status"]
        .as_u64()
        .and_then(|status| u16::try_from(status).ok())
        .unwrap_or_default();
    called.is_none_or(|number| number.route == route)
        && restrictions
            .iter()
            .any(|rule| rule.explains(status, record["reason"].as_str().or(Some(""))))
}

/// The events by which a record reports that a target was not called.
const FAILURE_EVENTS: [&str; 6] = [
    "transfer-failed",
    "transfer-refused",
    "flow-without-target",
    "flow-limited",
    "forward-refused",
    "lookup-target-refused",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_deletion_explains_that_a_route_ends_at_a_redirect() {
        let record = serde_json::json!({
            "attempts": [{ "target": "sip:+3130999000171@10.0.64.17", "status": 302 }],
        });
        assert!(is_refusal(&record, 1, &[Restriction::Deletion].into()));
        assert!(!is_refusal(&record, 2, &[Restriction::Deletion].into()));
        assert!(!is_refusal(&record, 1, &[Restriction::Block].into()));
    }

    #[test]
    fn a_rule_explains_only_its_own_status_and_reason() {
        let full = "399 sim.example \"limits.concurrent: tenant0 carries 1 calls already\"";
        assert!(Restriction::Channel.explains(503, Some(full)));
        assert!(Restriction::Channel.explains(486, None));
        assert!(!Restriction::Channel.explains(503, Some("no quorum")));
        assert!(!Restriction::Channel.explains(500, None));
        assert!(!Restriction::Suspension.explains(503, Some(full)));
        let ended = "transfer: Replaces names no established call of the sender (481)";
        assert!(Restriction::EndedConsultation.explains(403, Some(ended)));
        assert!(!Restriction::EndedConsultation.explains(403, Some(full)));
        assert!(!Restriction::UnknownSource.explains(403, None));
    }
}
