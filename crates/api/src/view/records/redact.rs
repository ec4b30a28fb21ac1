//! Builds a tenant's copy of a CDR. It begins with the fields of that tenant's audiences, so any other stays private.

use call::{CdrEvent, Facts};
use trunk::TenantId;

use super::ownership::{Ownership, callee_id, is_id};
use crate::record::{Audience, CalledTenant, Record, RecordQueue};
use crate::view::TenantView;

/// The reason of a call that has gone on without the called tenant.
pub(crate) const MISSED_REASON: &str = "not answered here";

/// The record of the tenant that it is billed to.
pub(super) fn billed(record: &Record, ownership: &Ownership) -> Record {
    let mut visible = record.only(|audience| match audience {
        Audience::All | Audience::Parties | Audience::Payer => true,
        Audience::Caller => ownership.is_caller,
        Audience::Trunk => ownership.has_trunk,
        Audience::Targets => ownership.has_targets,
        Audience::Callee => ownership.has_callee,
        Audience::Computed | Audience::Provider => false,
    });
    visible.events = ownership.events(record);
    visible.attempts = ownership.all_attempts(record);
    visible.queues = queues_of(record, Some(&ownership.id));
    if !ownership.is_caller {
        visible.from = record.presented_caller_id.clone();
    }
    if is_withheld(record) {
        visible.from = Some(Facts::WITHHELD.to_owned());
        visible.presented_caller_id = visible.from.clone();
        visible.asserted = None;
        visible.cnam = None;
        visible.charge_number = None;
        visible.jip = None;
        visible.diversion.clear();
    }
    visible
}

/// The record of a called trunk: that of `called`, or else the first.
pub(super) fn received(record: &Record, called: Option<&CalledTenant>) -> Record {
    let missed = called.and_then(|called| called.missed_status.zip(called.missed_at.clone()));
    let mut visible = record.only(|audience| {
        audience == Audience::All || (audience == Audience::Parties && missed.is_none())
    });
    let (trunk, tenant) = match called {
        Some(called) => (
            Some(called.trunk.clone()),
            TenantId::parse(&called.tenant_id),
        ),
        None => (record.callee_trunk.clone(), callee_id(record)),
    };
    visible.direction = "in".to_owned();
    visible.trunk = trunk;
    visible.tenant = tenant.as_ref().map(|id| id.name().to_string());
    visible.tenant_id = tenant.as_ref().map(TenantId::to_string);
    visible.from = match &record.callee_caller_id {
        None if is_withheld(record) => Some(Facts::WITHHELD.to_owned()),
        None => record.presented_caller_id.clone(),
        caller_id => caller_id.clone(),
    };
    visible.presented_caller_id = visible.from.clone();
    visible.callee_caller_id = visible.from.clone();
    visible.callee_tenant = visible.tenant.clone();
    visible.callee_trunk = visible.trunk.clone();
    visible.queues = queues_of(record, tenant.as_ref());
    if let (Some(tenant), Some(_)) = (&tenant, &record.owners) {
        let ownership = Ownership::of(record, tenant);
        visible.attempts = ownership.own_attempts(record);
        visible.events = ownership.events(record);
    }
    if let Some((status, at)) = missed {
        visible.sip_status = status;
        visible.ended_at = at;
        visible.hangup_by = "system".to_owned();
        visible.reason = MISSED_REASON.to_owned();
        visible.events.clear();
    } else if record.hangup_by == "system" && record.answered_at.is_some() {
        // The cluster may have ended it for the caller's limits or balance.
        visible.reason = "ended by the cluster".to_owned();
    }
    visible
}

/// Removes the names and addresses of gateways other than the tenant's own.
pub(super) fn hide_carriers(record: &mut Record, view: &TenantView) {
    let is_foreign = |gateway: Option<&str>| gateway.is_some_and(|name| !view.has_gateway(name));
    let has_foreign_gateway = is_foreign(record.gateway.as_deref());
    let is_incoming = record.direction == "in";
    let is_hidden =
        |uri: &str| (has_foreign_gateway && !is_incoming) || view.is_foreign_gateway_uri(uri);
    let uris = [&record.redirect_server, &record.redirected_to];
    if uris.into_iter().flatten().any(|uri| is_hidden(uri)) {
        record.redirect_server = None;
        record.redirected_to = None;
        record.redirect_rule = None;
    }
    if has_foreign_gateway {
        record.gateway = None;
        if record.direction != "out" {
            record.call_id_a.clear();
        }
    }
    let number = format!("number:{}", record.to);
    let substitute = if is_incoming { "carrier" } else { &number };
    for attempt in &mut record.attempts {
        if is_hidden(&attempt.target) {
            attempt.target = substitute.to_owned();
        }
        if is_foreign(attempt.gateway()) {
            attempt.gateway = Some(None);
        }
    }
}

/// Removes the addresses from the events of dropped media. They may be a carrier's or another tenant's.
pub(super) fn hide_dropped_sources(events: &mut Vec<String>) {
    for dropped in [
        CdrEvent::MediaDroppedFromCaller,
        CdrEvent::MediaDroppedFromCallee,
    ] {
        let count = events.len();
        events.retain(|event| !event.starts_with(dropped.name()));
        if events.len() < count {
            events.push(dropped.name().to_owned());
        }
    }
}

/// The visits to the queues of one owner.
fn queues_of(record: &Record, tenant: Option<&TenantId>) -> Vec<RecordQueue> {
    let is_own = |visit: &&RecordQueue| match tenant {
        Some(id) => is_id(visit.tenant_id.as_deref(), id),
        None => visit.tenant_id.is_none(),
    };
    record.queues.iter().filter(is_own).cloned().collect()
}

fn is_withheld(record: &Record) -> bool {
    cluster::is_withheld(
        &record.direction,
        record.from.as_deref().unwrap_or_default(),
        record.presented_caller_id.as_deref().unwrap_or_default(),
    )
}
