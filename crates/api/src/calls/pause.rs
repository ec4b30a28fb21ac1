//! Pauses and resumes a tenant's recordings in all calls that transfers have linked to one conversation.

use std::collections::BTreeSet;

use call::{CallId, CallRecord, Control};
use cluster::{LiveCall, LiveCalls};
use node::NodeHandle;
use trunk::Name;

use crate::calls::control::{await_decision, decision};
use crate::problem::Problem;

/// Submits a pause or a resume to a call and to those that are linked to it, and waits until all have committed it.
pub(crate) async fn order(
    node: &NodeHandle,
    call: LiveCall<'_>,
    order: &Control,
    is_paused: bool,
) -> Result<(), Problem> {
    let is_superseded = |record: &CallRecord| {
        let is_as_ordered = match (&order.tenant, is_paused) {
            (None, false) => !record.is_paused(),
            (tenant, _) => record.is_paused_by(tenant.as_ref()) == is_paused,
        };
        decision(record, order.id).is_some() && !is_as_ordered
    };
    if record_of(call).is_some_and(is_superseded) {
        // A repeated request must not reach the calls that were linked after a later order.
        return await_decision(node, call.id(), order).await;
    }
    let mut tenants = BTreeSet::from([order.tenant.as_ref().or(call.tenant()).cloned()]);
    if order.tenant.is_none() {
        tenants.extend(recorded_for(call));
    }
    let has_one_pause = !node
        .cluster()
        .read(|state| state.version().separates_tenants());
    let pending = |done: &BTreeSet<CallId>| {
        let live = node.cluster().read(cluster::State::live);
        let mut calls = conversation(&live, call.id());
        calls.retain(|linked| {
            !done.contains(&linked.id())
                && has_audio(*linked)
                && !recorded_for(*linked).is_disjoint(&tenants)
        });
        if has_one_pause
            && order.tenant.is_some()
            && calls
                .iter()
                .any(|linked| changes_other_tenant(*linked, is_paused))
        {
            return Err(Problem::conflict(
                "another tenant records the same call, so only the operator can pause or resume it until all nodes are upgraded",
            ));
        }
        Ok(calls.into_iter().map(LiveCall::id).collect::<Vec<_>>())
    };
    // Refuse before any call has changed.
    pending(&BTreeSet::new())?;
    await_decision(node, call.id(), order).await?;
    let mut done = BTreeSet::from([call.id()]);
    // A transfer may link a further call meanwhile.
    while let Some(linked) = pending(&done)?.pop() {
        let result = await_decision(node, linked, order).await;
        if node
            .cluster()
            .read(|state| state.live_call(linked).is_some())
        {
            result?;
        }
        done.insert(linked);
    }
    Ok(())
}

/// The calls of a conversation. The target of a transfer in progress commits its link first, and is found by a search.
fn conversation(live: &LiveCalls, call: CallId) -> Vec<LiveCall<'_>> {
    let linked = live.linked([call]);
    let is_dialling = |record: &&CallRecord| {
        record
            .transfers
            .as_ref()
            .is_some_and(|transfers| transfers.is_dialling())
    };
    let dialling: Vec<CallId> = linked
        .iter()
        .copied()
        .filter_map(record_of)
        .filter(is_dialling)
        .map(|record| record.id)
        .collect();
    if dialling.is_empty() {
        return linked;
    }
    let targets = live
        .iter()
        .filter_map(record_of)
        .filter(|record| record.linked_calls().any(|id| dialling.contains(&id)));
    live.linked(targets.map(|record| record.id).chain([call]))
}

/// Before version 16 a call has one pause for all its copies.
fn changes_other_tenant(call: LiveCall<'_>, is_paused: bool) -> bool {
    record_of(call)
        .is_some_and(|record| record.is_paused() != is_paused && record.recorded_for().len() > 1)
}

fn recorded_for(call: LiveCall<'_>) -> BTreeSet<Option<Name>> {
    let Some(record) = record_of(call) else {
        return BTreeSet::from([call.tenant().cloned()]);
    };
    // A resume must also reach a call that is paused for a tenant without a recording there.
    record
        .recorded_for()
        .into_iter()
        .chain(record.paused_tenants())
        .collect()
}

/// Whether the call's media passes through the relay.
fn has_audio(call: LiveCall<'_>) -> bool {
    match call {
        LiveCall::Full(record) => record.admit.ports.is_some(),
        LiveCall::Summary(summary) => summary.ports.is_some(),
    }
}

fn record_of(call: LiveCall<'_>) -> Option<&CallRecord> {
    match call {
        LiveCall::Full(record) => Some(record),
        LiveCall::Summary(_) => None,
    }
}
