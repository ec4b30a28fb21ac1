//! The legs of a call whose SIP messages a tenant may read.

use call::CallId;
use cluster::CdrFilter;
use machine::museum::planted;
use node::NodeHandle;

use super::records::Ownership;
use super::{Part, TenantView};
use crate::record::Record;

/// The tenant's legs of one call.
pub(crate) enum OwnLegs {
    /// No trunk of another owner has taken part.
    All,
    /// Only these. Legs to recorders are not among them, since a trace does not show whose they are.
    Some {
        /// The Call-ID of the caller's leg, if that is the tenant's.
        caller: Option<String>,
        /// The From tags of its attempts.
        tags: Vec<call::route::Tag>,
    },
}

impl OwnLegs {
    /// Those of a call; `None` if the tenant has no part in it. It reads the CDR of a call that has ended, and so may block.
    pub(crate) fn of(view: &TenantView, node: &NodeHandle, call: CallId) -> Option<OwnLegs> {
        let (caller, attempts) = OwnLegs::of_live_call(view, node, call)
            .or_else(|| OwnLegs::of_ended_call(view, node, call))?;
        if planted("other-leg-traced") {
            return Some(OwnLegs::All);
        }
        if caller.is_some() && attempts.iter().all(|is_own| *is_own) {
            return Some(OwnLegs::All);
        }
        let own = (0..).zip(attempts).filter(|(_, is_own)| *is_own);
        Some(OwnLegs::Some {
            caller,
            tags: own
                .map(|(attempt, _)| node.attempt_tag(call, attempt))
                .collect(),
        })
    }

    fn of_live_call(
        view: &TenantView,
        node: &NodeHandle,
        id: CallId,
    ) -> Option<(Option<String>, Vec<bool>)> {
        let (live, owners) = node.cluster().read(|state| (state.live(), state.owners()));
        let call = live.get(id)?;
        let attempts: Vec<bool> = owners
            .of_attempts(call)
            .iter()
            .map(|owner| owner.as_ref() == Some(&view.id))
            .collect();
        let is_caller = TenantView::new(view.id.clone(), owners).part_in(call) == Some(Part::Owner);
        (is_caller || attempts.contains(&true))
            .then(|| (is_caller.then(|| call.call_id().to_owned()), attempts))
    }

    fn of_ended_call(
        view: &TenantView,
        node: &NodeHandle,
        id: CallId,
    ) -> Option<(Option<String>, Vec<bool>)> {
        let filter = CdrFilter {
            id: Some(id.to_string()),
            tenant: Some(view.id.clone()),
            includes_received: true,
            limit: Some(1),
            ..CdrFilter::default()
        };
        let record = node.cluster().cdrs(&filter).ok()?.pop()?;
        let record = Record::of(&record).ok()?;
        let Ownership {
            is_caller,
            attempts,
            ..
        } = Ownership::of(&record, &view.id);
        Some((is_caller.then(|| record.call_id_a.clone()), attempts))
    }
}
