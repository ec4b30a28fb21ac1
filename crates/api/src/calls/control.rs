//! Call control: the orders to an answered call. An order is repeated until the call's record shows its
//! decision, so it survives a takeover; the call carries it out once.

use std::time::Duration;

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use call::{Action, CallId, CallRecord, Control, DoneOrder, Fingerprint, Music, Side};
use cluster::LiveCall;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::settings::RecordingFormat;
use trunk::{Party, ServiceUrl, TargetSpec};
use utoipa::ToSchema;

use crate::access::Client;
use crate::calls::pause;
use crate::http::JsonBody;
use crate::problem::{Code, Problem};
use crate::resources::reserved::{self, OwnAddresses};
use crate::route::idempotency::{self, Idempotency};
use crate::view::VisibleCalls;

/// A prompt to play.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Play {
    /// Its name, as in a flow
    prompt: String,
    /// Who receives it. Default: the caller
    leg: Option<Leg>,
}

/// An order to put a party on hold, or to end that.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Hold {
    /// start or stop
    pub action: String,
    /// For start: who waits. Default: the caller
    pub leg: Option<Leg>,
    /// For start: the prompt that is repeated meanwhile. Default: the ringing tone
    pub music: Option<String>,
}

/// Digits to send.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Digits {
    /// Up to 32 of 0 to 9, *, # and A to D
    digits: String,
    /// Who receives them. Default: the callee
    leg: Option<Leg>,
}

/// An order about the recordings of a call.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Recording {
    /// start (a file), pause or resume (files, recorders and listen-only streams)
    action: String,
    /// For start: wav, the default, or opus
    format: Option<String>,
}

/// An order about the listen-only streams of a call.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Stream {
    /// start, stop, pause or resume
    action: String,
    /// For start: wss://HOST/PATH, with custom parameters after a #
    url: Option<String>,
    /// For start: inbound (the caller), outbound, or both, the default
    track: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Leg {
    Caller,
    Callee,
}

impl From<Leg> for Side {
    fn from(leg: Leg) -> Side {
        if matches!(leg, Leg::Caller) {
            Side::Ingress
        } else {
            Side::Egress
        }
    }
}

/// An order that is committed.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Ordered {
    /// Of the call
    pub id: String,
    pub action: String,
    /// In the event stream: why the call has not carried it out
    pub refusal: Option<String>,
}

/// The parts of a request that every order needs. A tuple of extractors is an extractor.
pub(crate) type OrderRequest = (
    State<NodeHandle>,
    Extension<Client>,
    Path<String>,
    Extension<Idempotency>,
);

pub(crate) async fn play(
    request: OrderRequest,
    JsonBody(Play { prompt, leg }): JsonBody<Play>,
) -> Result<Json<Ordered>, Problem> {
    check_prompt(&request, "prompt", &prompt).await?;
    submit(
        &request,
        Action::Play(leg.unwrap_or(Leg::Caller).into(), prompt),
    )
    .await
}

pub(crate) async fn hold(
    request: OrderRequest,
    JsonBody(Hold { action, leg, music }): JsonBody<Hold>,
) -> Result<Json<Ordered>, Problem> {
    let (node, ..) = &request;
    let side: Side = leg.unwrap_or(Leg::Caller).into();
    let action = match (action.as_str(), music) {
        ("start", Some(music)) => {
            let tenant = check_prompt(&request, "music", &music).await?;
            Action::Hold(
                side,
                Some(Music {
                    prompt: music,
                    tenant,
                }),
            )
        }
        ("start", None) => Action::Hold(side, None),
        ("stop", None) if leg.is_none() => Action::StopHold,
        _ => {
            return Err(Problem::field(
                "action",
                "`action` is start or stop; only start may have `leg` and `music`",
            ));
        }
    };
    check_gate(node, |state| state.version().hands_over())?;
    submit(&request, action).await
}

/// Checks the prompt that a field names, and gives the tenant whose prompts are searched for it.
async fn check_prompt(
    (node, client, id, _): &OrderRequest,
    field: &str,
    name: &str,
) -> Result<Option<trunk::Name>, Problem> {
    if !trunk::is_prompt_name(name) || name.len() > 255 {
        return Err(Problem::field(
            field,
            format!("`{field}` is the name of a prompt, such as welcome.wav"),
        ));
    }
    let tenant = prompt_tenant(node, client, VisibleCalls::of(node, client).find(id)?);
    crate::resources::flows::check_prompt(node, tenant.as_ref(), field, name).await?;
    Ok(tenant)
}

/// The tenant whose prompts an order plays: the client's, else that of the first leg which has one.
fn prompt_tenant(node: &NodeHandle, client: &Client, call: LiveCall<'_>) -> Option<trunk::Name> {
    let resources = node.cluster().read(|state| state.resources().clone());
    let (from, to) = call.parties();
    let of_trunk = |party: &Party| resources.trunks.get(party.trunk()?)?.tenant.clone();
    client
        .tenant
        .clone()
        .or_else(|| of_trunk(from))
        .or_else(|| of_trunk(to?))
}

pub(crate) async fn digits(
    request: OrderRequest,
    JsonBody(Digits { digits, leg }): JsonBody<Digits>,
) -> Result<Json<Ordered>, Problem> {
    let digits = digits.replace([' ', '-'], "").to_ascii_uppercase();
    if !(1..=32).contains(&digits.len())
        || !digits
            .chars()
            .all(|digit| "0123456789*#ABCD".contains(digit))
    {
        return Err(Problem::field(
            "digits",
            "`digits` has 1 to 32 of 0 to 9, *, # and A to D",
        ));
    }
    submit(
        &request,
        Action::Digits(leg.unwrap_or(Leg::Callee).into(), digits),
    )
    .await
}

pub(crate) async fn recording(
    request: OrderRequest,
    JsonBody(Recording { action, format }): JsonBody<Recording>,
) -> Result<Json<Ordered>, Problem> {
    let (node, client, id, _) = &request;
    let owner = VisibleCalls::of(node, client).find(id)?.tenant().cloned();
    let tenant = client.tenant.clone().or(owner);
    let action = match (action.as_str(), format.as_deref()) {
        ("start", _) if node.config().recordings.is_none() => {
            return Err(Problem::conflict(crate::recordings::NO_STORAGE));
        }
        ("start", None | Some("wav")) => Action::Record(RecordingFormat::Wav, tenant),
        ("start", Some("opus")) => Action::Record(RecordingFormat::Opus, tenant),
        ("pause" | "resume", None) => Action::Pause(action == "pause"),
        (action, _) => {
            return Err(Problem::field(
                if matches!(action, "start" | "pause" | "resume") {
                    "format"
                } else {
                    "action"
                },
                "`action` is start, pause or resume; start may have the `format` wav or opus",
            ));
        }
    };
    submit(&request, action).await
}

pub(crate) async fn stream(
    request: OrderRequest,
    JsonBody(Stream { action, url, track }): JsonBody<Stream>,
) -> Result<Json<Ordered>, Problem> {
    let (node, client, ..) = &request;
    let action = match (action.as_str(), url, track.as_deref().unwrap_or("both")) {
        ("start", Some(url), track @ ("inbound" | "outbound" | "both")) => {
            let mut url = ServiceUrl::of_stream(url.trim_start_matches("stream:"))
                .map_err(|error| Problem::field("url", format!("url: {error}")))?;
            url.is_restricted = client.tenant.is_some();
            if url.is_restricted
                && let Some(why) = reserved::refused_host(node, url.host().as_ref())
            {
                return Err(Problem::forbidden(why));
            }
            Action::Listen(url, [track != "outbound", track != "inbound"])
        }
        ("stop", None, _) => Action::StopListening,
        ("pause" | "resume", None, _) => Action::Pause(action == "pause"),
        (action, url, _) => {
            let field = match action {
                "start" if url.is_some() => "track",
                "start" | "stop" | "pause" | "resume" => "url",
                _ => "action",
            };
            return Err(Problem::field(
                field,
                "`action` is start, stop, pause or resume; start has `url`, and `track` inbound, outbound or both",
            ));
        }
    };
    submit(&request, action).await
}

/// Submits an order to a call, and waits until its decision is committed.
pub(crate) async fn submit(
    (node, client, id, idempotency): &OrderRequest,
    action: Action,
) -> Result<Json<Ordered>, Problem> {
    let visible = VisibleCalls::of(node, client);
    let call = visible.find_controlled(id)?;
    check_version(node)?;
    if call.answered_at().is_none() {
        return Err(Problem::new(
            Code::CallNotAnswered,
            "the call is not answered yet",
        ));
    }
    let order = Control {
        id: idempotency.order_id(node, client, call, action.word()),
        tenant: client.tenant.clone(),
        action,
    };
    match order.action {
        Action::Pause(is_paused) => pause::order(node, call, &order, is_paused).await?,
        _ => await_decision(node, call.id(), &order).await?,
    }
    let action = order.action.word();
    let what = if action == "transfer" {
        "transferred"
    } else {
        action
    };
    client
        .audit(node, what, "call", id, visible.acting_for(call).as_ref())
        .await;
    Ok(Json(Ordered {
        id: id.to_string(),
        action: action.to_owned(),
        refusal: None,
    }))
}

/// A call's decision about an order or about another with its Idempotency-Key, if it has made one.
pub(crate) fn decision(record: &CallRecord, order: u64) -> Option<&DoneOrder> {
    record
        .services
        .as_ref()?
        .orders
        .iter()
        .find(|done| Fingerprint::is_same_key(done.id, order))
}

/// The response to an order, by that decision.
fn outcome(decided: &DoneOrder, order: u64) -> Result<(), Problem> {
    match &decided.refusal {
        _ if decided.id != order => Err(idempotency::reused()),
        Some(why) => Err(Problem::new(Code::OrderRefused, why)),
        None => Ok(()),
    }
}

/// The outcome of a transfer with the same Idempotency-Key, if a call has decided one.
pub(crate) fn earlier_transfer(
    (node, client, _, idempotency): &OrderRequest,
    call: LiveCall<'_>,
) -> Option<Result<(), Problem>> {
    let LiveCall::Full(record) = call else {
        return None;
    };
    // An order without a key would get a random id.
    idempotency.key.as_ref()?;
    let id = idempotency.order_id(node, client, call, "transfer");
    Some(outcome(decision(record, id)?, id))
}

/// Repeats an order to one call until its decision is committed.
pub(crate) async fn await_decision(
    node: &NodeHandle,
    call: CallId,
    order: &Control,
) -> Result<(), Problem> {
    for poll in 0..POLLS_MAX {
        let decided = node.cluster().read(|state| match state.live_call(call) {
            Some(LiveCall::Full(record)) => Ok(decision(record, order.id).cloned()),
            Some(LiveCall::Summary(_)) => Ok(None),
            None => Err(Problem::new(Code::CallEnded, "the call has ended")),
        })?;
        if let Some(decided) = decided {
            return outcome(&decided, order.id);
        }
        if poll % POLLS_PER_RESEND == 0 {
            node.control(call, order);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Problem::new(Code::Undecided, UNDECIDED))
}

/// Reads a target for a trunk's call. A number needs no `number:`.
pub(crate) fn parse_target(
    node: &NodeHandle,
    client: &Client,
    trunk: &trunk::Trunk,
    field: &str,
    text: &str,
) -> Result<TargetSpec, Problem> {
    let text = if text.contains(':') {
        text.trim().to_owned()
    } else {
        format!("number:{}", text.replace([' ', '-', '(', ')'], ""))
    };
    let spec = TargetSpec::parse(&text)
        .map_err(|error| Problem::field(field, format!("{}: {error}", trunk::clipped(&text))))?;
    let resources = node.cluster().read(|state| state.resources().clone());
    // Another tenant's name gets the same answer as one that nobody has.
    if let TargetSpec::Group(name) | TargetSpec::Member(name) = &spec {
        let chosen = trunk::Chosen {
            spec: &spec,
            is_restricted: true,
        };
        if !chosen.is_allowed(&resources, trunk, "") {
            let kind = if matches!(spec, TargetSpec::Group(_)) {
                "group"
            } else {
                "member"
            };
            let detail = format!("the trunk {} has no {kind} {name} to call", trunk.name);
            return Err(Problem::field(field, detail));
        }
    }
    match client.tenant.as_ref().and_then(|_| {
        reserved::refused_target(node, &spec, trunk, &resources, &OwnAddresses::of(node))
    }) {
        Some(why) => Err(Problem::forbidden(why).at(field)),
        None => Ok(spec),
    }
}

pub(super) fn check_version(node: &NodeHandle) -> Result<(), Problem> {
    check_gate(node, |state| state.version().has_numbered_fields())
}

/// Refuses an order that the cluster's version does not have.
pub(super) fn check_gate(
    node: &NodeHandle,
    gate: fn(&cluster::State) -> bool,
) -> Result<(), Problem> {
    if !node.cluster().read(gate) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't do this: upgrade all nodes first",
        ));
    }
    Ok(())
}

pub(super) const UNDECIDED: &str =
    "no decision within 8 s; send the request again with the same Idempotency-Key";
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);
pub(crate) const POLLS_MAX: u32 = 400;
/// The number of polls after which an order is sent again.
pub(crate) const POLLS_PER_RESEND: u32 = 20;
