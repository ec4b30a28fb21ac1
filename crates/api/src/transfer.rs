//! POST /v1/calls/{id}/transfer.

use crate::control::{self, Leg};
use axum::Extension;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Json;
use call::{Action, Order, Side, TransferTarget};
use cluster::LiveCall;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::Party;
use utoipa::ToSchema;

use crate::access::Caller;
use crate::live::find;
use crate::problem::Problem;

/// A transfer: exactly one of `to` and `call`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Transfer {
    /// The number to call, as the trunk of the leaving leg would dial it, or a target as in `delivery`. That trunk pays for the new call
    to: Option<String>,
    /// The id of another answered call of that trunk. Its far party is joined, and the trunk leaves both calls
    call: Option<String>,
    /// The leg that leaves. Default: the callee if it is a trunk, else the caller
    leg: Option<Leg>,
}

/// A transfer that has begun. The call's record has the result: the event `transferred`, `transfer-failed` or `transfer-refused`.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Transferring {
    id: String,
    state: &'static str,
}

pub(crate) async fn transfer(
    State(node): State<NodeHandle>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<Transferring>, Problem> {
    let wanted: Transfer =
        serde_json::from_slice(&body).map_err(|error| Problem::bad(format!("the body: {error}")))?;
    let live = node.cluster().read(cluster::State::live);
    let call = find(&live, &caller, &id)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    let request = (State(node.clone()), Extension(caller.clone()), Path(id.clone()), headers);
    let flow = if let LiveCall::Full(it) = call { it.ivr.as_ref().filter(|_| it.is_in_flow()) } else { None };
    let owner =
        flow.and_then(|it| resources.trunks.get(&it.owner)).filter(|it| caller.sees(it.tenant.as_ref()));
    if let Some((owner, to)) = owner.zip(wanted.to.as_ref()) {
        drop(control::give(&request, Action::Connect(control::target(&node, &caller, owner, to)?)).await?);
        return Ok(Json(Transferring { id, state: "transferring" }));
    }
    let (side, transferor) = leaving(call, wanted.leg)?;
    let tenant = transferor.trunk().and_then(|name| resources.trunks.get(name)?.tenant.as_ref());
    if !caller.sees(tenant) {
        return Err(Problem::forbidden("only a leg of your own trunks can leave a call"));
    }
    let target = match (wanted.to, wanted.call) {
        (Some(to), None)
            if to.contains(':')
                && let Some(trunk) = transferor.trunk().and_then(|it| resources.trunks.get(it)) =>
        {
            TransferTarget::Spec(control::target(&node, &caller, trunk, &to)?)
        }
        (Some(to), None) => match node.plan(transferor, &to, "", &[]) {
            Some((_, Err(answer))) => {
                return Err(Problem::conflict(format!(
                    "{} can't call {to}: {}",
                    transferor.name(),
                    answer.text
                )));
            }
            _ => TransferTarget::Number(to),
        },
        (None, Some(other)) => {
            let other = find(&live, &caller, &other)?;
            let has_transferor = [Side::Ingress, Side::Egress]
                .iter()
                .any(|side| party(other, *side).is_some_and(|it| it.name() == transferor.name()));
            if other.id() == call.id() || other.answered_at().is_none() || !has_transferor {
                return Err(Problem::conflict(format!(
                    "`call` must be another answered call of {}",
                    transferor.name()
                )));
            }
            TransferTarget::Call(other.id())
        }
        _ => return Err(Problem::bad("give either `to` or `call`")),
    };
    drop(control::give(&request, Action::Transfer(Order { side, target })).await?);
    Ok(Json(Transferring { id, state: "transferring" }))
}

/// The side that leaves a call, and its party.
fn leaving(call: LiveCall<'_>, leg: Option<Leg>) -> Result<(Side, &Party), Problem> {
    let is_busy = match call {
        LiveCall::Full(record) => {
            record.is_in_flow() || record.transfers.as_ref().is_some_and(|it| it.is_dialling())
        }
        LiveCall::Summary(_) => false,
    };
    if call.answered_at().is_none() || is_busy {
        return Err(Problem::conflict(
            "the call is ringing, in a flow or being transferred; try again when two parties talk",
        ));
    }
    let side = match leg {
        Some(Leg::Callee) => Side::Egress,
        None if party(call, Side::Egress).is_some_and(|it| it.trunk().is_some()) => Side::Egress,
        Some(Leg::Caller) | None => Side::Ingress,
    };
    let party = party(call, side)
        .ok_or_else(|| Problem::conflict("that leg has left the call by an earlier transfer"))?;
    Ok((side, party))
}

fn party(call: LiveCall<'_>, side: Side) -> Option<&Party> {
    match (call, side) {
        (LiveCall::Full(record), _) => record.party(side),
        (LiveCall::Summary(_), Side::Ingress) => Some(call.parties().0),
        (LiveCall::Summary(_), Side::Egress) => call.parties().1,
    }
}
