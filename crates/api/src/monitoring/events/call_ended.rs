//! The event for the end of a call, as the provider and as each tenant sees it.

use call::{Cdr, HangupBy};
use serde::Serialize;
use utoipa::ToSchema;

use crate::view::{self, TenantView, Termination};

/// A call that is over, or was refused.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CallEnded {
    id: String,
    /// ended
    state: &'static str,
    trunk: Option<String>,
    tenant: Option<String>,
    tenant_id: Option<String>,
    pub(super) from: String,
    pub(super) to: String,
    sip_status: u16,
    reason: String,
    hangup_by: &'static str,
    duration_ms: u64,
    /// Of its call detail record
    seq: u64,
}

pub(super) fn ended(seq: u64, cdr: &Cdr) -> CallEnded {
    CallEnded {
        id: cdr.id.to_string(),
        state: "ended",
        trunk: cdr.trunk.as_ref().map(ToString::to_string),
        tenant: cdr.tenant.as_ref().map(ToString::to_string),
        tenant_id: cdr.tenant_id().as_ref().map(ToString::to_string),
        from: cdr.facts.from.to_string(),
        to: cdr.facts.to.to_string(),
        sip_status: cdr.sip_status,
        reason: cdr.reason.to_string(),
        hangup_by: match cdr.hangup_by {
            HangupBy::Caller => "caller",
            HangupBy::Callee => "callee",
            HangupBy::System => "system",
        },
        duration_ms: cdr.duration_ms(),
        seq,
    }
}

/// The end of a call as one of its tenants sees it.
pub(super) fn ended_for(view: &TenantView, seq: u64, cdr: &Cdr) -> CallEnded {
    let mut event = ended(seq, cdr);
    let owners = cdr.owners.as_deref();
    let called =
        owners.and_then(|owners| owners.called.iter().find(|called| called.id == *view.id()));
    if let Some(called) = called {
        event.trunk = Some(called.trunk.to_string());
        event.tenant = Some(called.id.name().to_string());
        event.tenant_id = Some(called.id.to_string());
        event.from = cdr
            .callee_caller_id()
            .or(cdr.facts.presented.as_deref())
            .unwrap_or_default()
            .to_owned();
    } else if owners.is_some_and(|owners| owners.trunk.as_ref() != Some(view.id())) {
        event.trunk = None;
    }
    if cdr.is_forward() {
        event.id = cdr.id.original().to_string();
        event.from = cdr.facts.presented.clone().unwrap_or_default().into();
    }
    if cdr.facts.is_withheld() {
        call::Facts::WITHHELD.clone_into(&mut event.from);
    }
    let trunk = event.trunk.as_deref().unwrap_or_default();
    event.reason = Termination::of(cdr, view.id()).reason_for(view, &cdr.reason, trunk);
    if let Some(missed) = called.and_then(|called| called.missed) {
        let reason = view::MISSED_REASON.to_owned();
        return CallEnded {
            sip_status: missed.status,
            reason,
            hangup_by: "system",
            duration_ms: 0,
            ..event
        };
    }
    event
}
