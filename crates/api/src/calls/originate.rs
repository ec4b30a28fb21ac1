//! POST /v1/calls: places a call between two targets.

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use call::{CallId, Placing};
use cluster::Placement;
use node::NodeHandle;
use serde::Deserialize;
use trunk::{Chosen, Party, Routing, TargetSpec};
use utoipa::ToSchema;

use super::control::{
    Ordered, POLL_INTERVAL, POLLS_MAX, POLLS_PER_RESEND, UNDECIDED, check_gate, check_version,
    parse_target,
};
use crate::access::Client;
use crate::cdrs;
use crate::http::JsonBody;
use crate::problem::{Code, Problem};
use crate::route::idempotency::{self, Idempotency};

/// A call to place. It needs the header Idempotency-Key: for a day, the same key and trunk give the same call.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Place {
    /// The trunk whose rules, limits and tariff apply
    trunk: String,
    /// The target that is called first: a number, `account:1`, `sip:…`
    from: String,
    /// The target that it is connected to once it has answered; also `flow:NAME` or `stream:wss://…`
    to: String,
    /// The number that both are shown. Default: the trunk's
    caller_id: Option<String>,
    /// true: a `member:` in `from` is called also in its pause or wrap-up
    #[serde(default)]
    ignore_pause: bool,
}

pub(crate) async fn originate(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(read_permits): Extension<cdrs::ReadPermits>,
    Extension(idempotency): Extension<Idempotency>,
    JsonBody(body): JsonBody<Place>,
) -> Result<Json<Ordered>, Problem> {
    crate::nodes::status::refuse_at_witness(&node)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    let key = idempotency.key.as_deref().map(String::from_utf8_lossy);
    let key = key
        .ok_or_else(|| {
            Problem::new(
                Code::IdempotencyKeyMissing,
                "send the header Idempotency-Key, with a unique value for each call",
            )
        })?
        .into_owned();
    let trunk = resources
        .trunks
        .get(body.trunk.as_str())
        .filter(|trunk| client.can_see(trunk.tenant.as_ref()));
    let trunk = trunk.ok_or_else(|| {
        Problem::not_found(format!("there is no trunk {}", trunk::clipped(&body.trunk)))
    })?;
    check_version(&node)?;
    if body.ignore_pause {
        check_gate(&node, |state| state.version().follows_members())?;
    }
    let party = Party::Trunk {
        name: trunk.name.clone(),
        account: None,
    };
    let is_restricted = client.tenant.is_some();
    let targets = [
        parse_target(&node, &client, trunk, "from", &body.from)?,
        parse_target(&node, &client, trunk, "to", &body.to)?,
    ];
    for (spec, is_first) in targets.iter().zip([true, false]) {
        // Registrations decide when the call is made.
        let plan = Chosen {
            spec,
            is_restricted,
        }
        .plan(&resources, &party, Routing::offline(0, node.wall()));
        match plan {
            Ok(plan) if plan.emergency => {
                return Err(Problem::conflict("the API places no emergency calls"));
            }
            _ if is_first && (spec.is_service() || matches!(spec.plain(), TargetSpec::Flow(_))) => {
                return Err(Problem::field(
                    "from",
                    "`from` must be a target that answers by SIP; a flow or a bot can be `to`",
                ));
            }
            Ok(_) | Err(trunk::Reject::NoTarget { .. }) => {}
            Err(why) => {
                return Err(Problem::conflict(format!(
                    "{} can't call {spec}: {why}",
                    trunk.name
                )));
            }
        }
    }
    let caller_id = body
        .caller_id
        .unwrap_or_else(|| resources.default_caller_id(trunk).into_owned());
    // The keys of a trunk's former tenant are not its successor's.
    let key = match resources.lookup_key_owner(trunk) {
        Some(owner) => format!("{owner} {key}"),
        None => key,
    };
    let placing = Placing {
        party,
        tenant: trunk
            .tenant
            .as_ref()
            .map(|name| client.tenant_ids.present_id(name)),
        targets,
        is_restricted,
        passes_pause: body.ignore_pause,
        caller_id,
        key,
        fingerprint: idempotency.fingerprint(&node),
    };
    let id = match await_admission(&node, &placing).await? {
        Placement::Admitted(id) => id,
        Placement::Failed(id) => {
            check_attempted(&node, read_permits, &client, id).await?;
            id
        }
        Placement::OtherRequest => return Err(idempotency::reused()),
    };
    client
        .audit(
            &node,
            "placed",
            "call",
            &id.to_string(),
            trunk.tenant.as_ref(),
        )
        .await;
    Ok(Json(Ordered {
        id: id.to_string(),
        action: "place".to_owned(),
        refusal: None,
    }))
}

/// Repeats the INVITE until its admission is decided.
async fn await_admission(node: &NodeHandle, placing: &Placing) -> Result<Placement, Problem> {
    let mut key = None;
    for poll in 0..POLLS_MAX {
        if poll % POLLS_PER_RESEND == 0 {
            // The holder of a virtual IP may be overloaded or out of reach.
            let placed = if poll < POLLS_MAX / 2 {
                node.place(placing)
            } else {
                node.place_here(placing)
            };
            key = placed.or(key);
        }
        if let Some(placement) =
            key.and_then(|key| node.cluster().read(|state| state.placement(&key)))
        {
            return Ok(placement);
        }
        // An INVITE that has been sent may still be admitted, for the former tenant.
        if key.is_none()
            && node
                .cluster()
                .read(|state| placing.has_lost_trunk(state.resources()))
        {
            return Err(Problem::conflict(
                "the trunk has just left its tenant, and no call was placed",
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if !node.is_ready() {
        let detail = format!(
            "{UNDECIDED}, to another node. This one takes no calls: {}",
            node.why_not_ready()
        );
        return Err(Problem::new(Code::Undecided, detail));
    }
    Err(Problem::new(Code::Undecided, UNDECIDED))
}

/// Refuses a call that has ended before any target was called, with the reason that the client is shown in its CDR. One that has
/// rung was placed, also for a request that is repeated later.
async fn check_attempted(
    node: &NodeHandle,
    read_permits: cdrs::ReadPermits,
    client: &Client,
    id: CallId,
) -> Result<(), Problem> {
    let record = match cdrs::of_call(node, read_permits, client, id.to_string()).await {
        Ok(record) => record,
        Err(problem) if problem.is_not_found() => {
            let detail = format!(
                "this node has no record of the call {id}; send the request again, to another node"
            );
            return Err(Problem::new(Code::Undecided, detail));
        }
        Err(problem) => return Err(problem),
    };
    if !record.attempts.is_empty() {
        return Ok(());
    }
    let reason = &record.reason;
    let detail =
        format!("the call was not placed: {reason}. To try again, send a new Idempotency-Key");
    Err(Problem::refused_call(
        detail,
        id,
        Some(record.sip_status.into()),
    ))
}
