//! The calls that a suspension with `hang_up` ends.

use trunk::{Party, Resources};

use crate::{CallRecord, Side};

/// The reason in the CDR of such a call.
pub const REASON: &str = "suspended";

/// Whether a call involves a trunk or tenant that is suspended with `hang_up`. Emergency calls are exempt.
pub fn ends(record: &CallRecord, resources: &Resources) -> bool {
    let last = record.attempts.last();
    let forwarded = last.and_then(|attempt| attempt.forwarded.as_deref());
    // A transfer gives a side another party, while the first one may still pay.
    let present = [Side::Ingress, Side::Egress].map(|side| record.party(side));
    let parties = [
        Some(&record.admit.party),
        last.map(|attempt| &attempt.party),
    ]
    .into_iter()
    .chain(present)
    .flatten();
    let mut trunks = parties
        .filter_map(Party::trunk)
        .chain(forwarded.map(|leg| &leg.trunk))
        .chain(last.and_then(|attempt| attempt.delivered_by.as_ref()));
    // The tenant pays on if its trunk is deleted during the call.
    let payers = [
        record.admit.plan.tenant.as_ref(),
        forwarded.and_then(|leg| leg.tenant.as_ref()),
    ];
    let suspensions = resources.suspensions();
    let is_suspended = trunks.any(|trunk| suspensions.ends_calls_of(trunk))
        || payers
            .into_iter()
            .flatten()
            .any(|tenant| suspensions.ends_calls_of_tenant(tenant));
    if !is_suspended || record.admit.emergency {
        return false;
    }
    !forwarded.is_some_and(|leg| trunk::DialPlan::is_emergency(resources, &leg.trunk, &leg.called))
}
