//! Lists live calls, and hangs them up.

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use call::CallId;
use cluster::{LiveCall, Owners};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Name, Party, Word};
use utoipa::ToSchema;

use crate::access::Client;
use crate::calls::control::{POLL_INTERVAL, POLLS_MAX, POLLS_PER_RESEND};
use crate::calls::steps::{STAGES, stage};
use crate::http::Query;
use crate::problem::Problem;
use crate::view::{Part, TenantView, VisibleCalls};

/// Which of the live calls are wanted.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CallQuery {
    /// Those of this trunk
    trunk: Option<String>,
    /// Those from or to this number, in any usual spelling
    number: Option<String>,
    /// Those at this stage: ringing, flow, waiting or answered
    stage: Option<String>,
    /// Those that have gone through the takeover with this seq
    takeover: Option<u64>,
    /// Those that follow this id, oldest first: `next` of the page before, or 0
    after: Option<String>,
    /// At most so many: the first after `after`, else the newest
    limit: Option<usize>,
}

/// A call that is up.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Call {
    id: String,
    /// The customer's trunk, whether it is the caller or the callee
    trunk: Option<String>,
    tenant: Option<String>,
    /// The tenant's id, which no other tenant of that name has
    tenant_id: Option<String>,
    /// in, out or forward
    direction: &'static str,
    /// ringing or answered
    state: &'static str,
    from: String,
    to: String,
    account: Option<u16>,
    gateway: Option<String>,
    /// The node that carries it
    node: Option<u64>,
    home: Option<String>,
    started_at: String,
    answered_at: Option<String>,
    /// on or paused, if it is recorded
    recording: Option<&'static str>,
    /// The slots that it holds
    slots: Vec<SlotHeld>,
    /// caller or callee, while the API has that party on hold
    on_hold: Option<&'static str>,
    /// Where the caller is now: ringing, flow, waiting or answered
    stage: &'static str,
}

/// A place under the limit of a trunk or gateway.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SlotHeld {
    /// trunk or gateway
    scope: &'static str,
    name: String,
}

/// Live calls, the oldest first.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CallList {
    items: Vec<Call>,
    /// The value of `after` for the next page, if there is one
    next: Option<String>,
    /// The total number of calls
    count: usize,
}

/// The result of a request to end a call.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct HungUp {
    id: String,
    state: &'static str,
}

/// GET /v1/calls: the oldest first; with a limit alone, the newest of them.
pub(crate) async fn calls(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<CallQuery>,
) -> Result<Json<CallList>, Problem> {
    let after = query.after.as_deref().map(|text| {
        let id = u64::from_str_radix(text, 16).map(CallId);
        id.map_err(|_| {
            Problem::parameter(
                "after",
                format!("after: `{}` is not a call id", trunk::clipped(text)),
            )
        })
    });
    let after = after.transpose()?;
    if query
        .stage
        .as_deref()
        .is_some_and(|wanted| !STAGES.contains(&wanted))
    {
        return Err(Problem::parameter(
            "stage",
            format!("`stage` must be one of {}", STAGES.join(", ")),
        ));
    }
    let visible = VisibleCalls::of(&node, &client);
    let live = &visible.live;
    let view = visible.view.as_ref();
    let is_wanted = |call: &LiveCall<'_>| {
        let is_of = |trunk: &str| trunk_of(*call, view).is_some_and(|name| name.as_str() == trunk);
        let has = |number: &str| {
            numbers(*call, view)
                .iter()
                .any(|shown| cluster::is_same_number(shown, number))
        };
        // A shard hands the calls of a home over when that moves.
        let has_takeover = |seq: u64| match call {
            LiveCall::Full(record) => node
                .cluster()
                .read(|state| state.was_taken_over(record, seq)),
            LiveCall::Summary(_) => false,
        };
        visible.has(*call)
            && query.takeover.is_none_or(has_takeover)
            && query.trunk.as_deref().is_none_or(is_of)
            && query.number.as_deref().is_none_or(has)
            && query
                .stage
                .as_deref()
                .is_none_or(|wanted| stage(*call, view) == wanted)
    };
    let limit = query.limit.unwrap_or(usize::MAX);
    let count = match (view, &query.trunk, &query.number) {
        (None, None, None) if query.stage.is_none() && query.takeover.is_none() => {
            node.cluster().read(|state| state.call_counts().all())
        }
        _ => live.iter().filter(is_wanted).count(),
    };
    // One more than a page shows whether another follows.
    let mut page = live.page(
        after,
        limit.saturating_add(usize::from(after.is_some())),
        is_wanted,
    );
    let has_more = page.len() > limit;
    page.truncate(limit);
    let next = if has_more {
        page.last().map(|call| call.id().to_string())
    } else {
        None
    };
    let items = page
        .into_iter()
        .map(|found| call(&node, found, &visible.owners, view))
        .collect();
    Ok(Json(CallList { items, next, count }))
}

/// The customer's trunk, whether it calls or is called. A tenant is shown only its own.
fn trunk_of<'a>(call: LiveCall<'a>, view: Option<&TenantView>) -> Option<&'a Name> {
    let (caller, callee) = call.parties();
    let trunk = caller.trunk().or_else(|| callee.and_then(Party::trunk));
    let Some(view) = view else { return trunk };
    match view.part_in(call)? {
        Part::Owner => trunk.filter(|trunk| view.has_trunk(call.id(), trunk)),
        Part::Called(trunk) => Some(trunk),
    }
}

/// GET /v1/calls/{id}.
pub(crate) async fn call_by_id(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(id): Path<String>,
) -> Result<Json<Call>, Problem> {
    let visible = VisibleCalls::of(&node, &client);
    Ok(Json(call(
        &node,
        visible.find(&id)?,
        &visible.owners,
        visible.view.as_ref(),
    )))
}

/// DELETE /v1/calls/{id}. The order is repeated until the end is committed, since it can be lost with a link or a node.
pub(crate) async fn hang_up(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(id): Path<String>,
) -> Result<Json<HungUp>, Problem> {
    let visible = VisibleCalls::of(&node, &client);
    let call = visible.find_controlled(&id)?;
    let unreachable = || {
        Problem::unavailable(
            "the node that carries the call can't be reached; try again in a moment",
        )
    };
    if !node.hang_up(call.id()) {
        return Err(unreachable());
    }
    client
        .audit(
            &node,
            "ended",
            "call",
            &id,
            visible.acting_for(call).as_ref(),
        )
        .await;
    for poll in 1..=POLLS_MAX {
        if node
            .cluster()
            .read(|state| state.live_call(call.id()).is_none())
        {
            return Ok(Json(HungUp {
                id,
                state: "ending",
            }));
        }
        if poll % POLLS_PER_RESEND == 0 {
            node.hang_up(call.id());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(unreachable())
}

/// A call's state: `answered` or `ringing`.
pub(crate) fn state_of(call: LiveCall<'_>) -> &'static str {
    if call.answered_at().is_some() {
        "answered"
    } else {
        "ringing"
    }
}

/// The caller's number and the called one, as a tenant or the provider sees them.
pub(crate) fn numbers<'a>(call: LiveCall<'a>, view: Option<&TenantView>) -> [&'a str; 2] {
    let [from, to] = call.numbers();
    let Some(view) = view else { return [from, to] };
    let from = match call {
        _ if call.is_withheld() => call::Facts::WITHHELD,
        _ if view.part_in(call) == Some(Part::Owner) => from,
        LiveCall::Full(record) if record.admit.caller.private => call::Facts::WITHHELD,
        LiveCall::Full(record) => &record.admit.caller.number,
        // A summary has From as it was received, which a trunk's callee may not have been shown.
        LiveCall::Summary(summary) if summary.caller.trunk().is_some() => "",
        LiveCall::Summary(_) => from,
    };
    [from, to]
}

/// `on` or `paused`, if the call is recorded. A tenant is shown the state of its own recordings.
fn recording(call: LiveCall<'_>, view: Option<&TenantView>) -> Option<&'static str> {
    let services = match call {
        LiveCall::Full(record) => record.services.as_ref()?,
        // A recorded call stays in its shard only while it has one owner and no pause.
        LiveCall::Summary(summary) => return summary.status.as_ref()?.is_recorded.then_some("on"),
    };
    let pauses = match view {
        Some(view) => view.recordings(services, view.part_in(call)?),
        None => services
            .recordings()
            .map(|(_, tenant)| services.is_paused_for(tenant.as_ref()))
            .collect(),
    };
    (!pauses.is_empty()).then_some(if pauses.contains(&false) {
        "on"
    } else {
        "paused"
    })
}

/// The party that the API has put on hold. A call that has had an order is in the main group.
fn on_hold(call: LiveCall<'_>) -> Option<&'static str> {
    let LiveCall::Full(record) = call else {
        return None;
    };
    Some(match record.services.as_ref()?.hold.as_ref()?.side {
        call::Side::Ingress => "caller",
        call::Side::Egress => "callee",
    })
}

/// A call as a tenant sees it, or the provider.
pub(crate) fn call(
    node: &NodeHandle,
    call: LiveCall<'_>,
    owners: &Owners,
    view: Option<&TenantView>,
) -> Call {
    let is_called = view.is_some_and(|view| view.part_in(call) != Some(Part::Owner));
    let tenant = view
        .map(|view| view.id().clone())
        .or_else(|| owners.of_call(call));
    let is_visible = |gateway: &str| view.is_none_or(|view| view.has_gateway(gateway));
    let (party, callee) = call.parties();
    let [from, to] = numbers(call, view).map(str::to_owned);
    let gateway = [Some(party), callee]
        .into_iter()
        .flatten()
        .find_map(|party| match party {
            Party::Gateway { name } => Some(name),
            Party::Trunk { .. } => None,
        });
    let account = match party {
        Party::Trunk { account, .. } if !is_called => *account,
        _ => None,
    };
    let (holder, home) = node.cluster().read(|state| {
        let home = state.home(call.home());
        (
            home.and_then(|home| Some(home.holder?.0)),
            home.map(|home| home.name.to_string()),
        )
    });
    let slot = |slot: &trunk::Slot| SlotHeld {
        scope: slot.scope.kind(),
        name: slot.scope.name().to_string(),
    };
    Call {
        id: call.id().to_string(),
        trunk: trunk_of(call, view).map(ToString::to_string),
        tenant: tenant.as_ref().map(|id| id.name().to_string()),
        tenant_id: tenant.as_ref().map(ToString::to_string),
        direction: if is_called {
            trunk::Direction::In.word()
        } else {
            call.direction().word()
        },
        state: state_of(call),
        stage: stage(call, view),
        from,
        to,
        account,
        gateway: gateway
            .filter(|name| is_visible(name))
            .map(ToString::to_string),
        node: holder,
        home,
        started_at: call.started_at().to_rfc3339(),
        answered_at: call.answered_at().map(|at| at.to_rfc3339()),
        recording: recording(call, view),
        on_hold: on_hold(call),
        slots: call
            .slots()
            .iter()
            .filter(|slot| match &slot.scope {
                trunk::Scope::Trunk(name) => {
                    view.is_none_or(|view| view.has_trunk(call.id(), name))
                }
                trunk::Scope::Gateway(name) => is_visible(name),
                trunk::Scope::PaidLegs(_) | trunk::Scope::Member(_) | trunk::Scope::Group(_) => {
                    false
                }
            })
            .map(slot)
            .collect(),
    }
}
