//! What voice bots use of the API: a trunk's stream key, and Twilio's route for ending a call.

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Json, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use call::{CallId, Secret};
use cluster::LiveCall;
use node::NodeHandle;
use serde::Serialize;
use trunk::{Name, Party};
use utoipa::ToSchema;

use crate::access::Client;
use crate::access::auth::{self, constant_time_eq};
use crate::calls::control::{POLL_INTERVAL, POLLS_MAX, POLLS_PER_RESEND};
use crate::problem::Problem;
use crate::view::VisibleCalls;

/// The key that a bot uses in place of Twilio's auth token.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct StreamKey {
    key: String,
}

/// A call that has ended, with Twilio's field names.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CompletedCall {
    sid: String,
    account_sid: String,
    /// completed
    status: &'static str,
}

/// The trunk whose stream key a request has presented.
#[derive(Clone, Debug)]
pub(crate) struct KeyOwner {
    trunk: Name,
    /// Its tenant when the key was checked.
    tenant: Option<trunk::TenantId>,
}

/// GET /v1/trunks/{name}/stream-key.
pub(crate) async fn stream_key(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<StreamKey>, Problem> {
    match node
        .cluster()
        .read(|state| state.resources().trunks.get(name.as_str()).cloned())
    {
        Some(trunk) if client.can_see(trunk.tenant.as_ref()) => Ok(Json(StreamKey {
            key: node.stream_key(&trunk),
        })),
        _ => Err(Problem::not_found(format!(
            "there is no trunk {}",
            trunk::clipped(&name)
        ))),
    }
}

/// Admits a request that has a valid stream key. One without a stream key is authenticated like any other request to the API.
pub(crate) async fn authenticate(
    State(auth_state): State<auth::AuthState>,
    mut request: Request,
    next: Next,
) -> Response {
    let password = basic_password(request.headers()).unwrap_or_default();
    let Some(name) = Secret::trunk_in_stream_key(&password) else {
        let response = auth::authenticate(State(auth_state), request, next).await;
        if response.status() == StatusCode::UNAUTHORIZED && !password.is_empty() {
            return Problem::unauthorized(WRONG_KEY).into_response();
        }
        return response;
    };
    let node = &auth_state.node;
    let resources = node.cluster().read(|state| state.resources().clone());
    match resources.trunks.get(name).cloned() {
        Some(trunk)
            if constant_time_eq(password.as_bytes(), node.stream_key(&trunk).as_bytes()) =>
        {
            request.extensions_mut().insert(KeyOwner {
                trunk: trunk.name.clone(),
                tenant: resources.tenant_id_of_trunk(name),
            });
            next.run(request).await
        }
        _ => Problem::unauthorized(WRONG_KEY).into_response(),
    }
}

/// POST /2010-04-01/Accounts/{account}/Calls/{call}.json. The key decides which calls may be ended, not the account.
pub(crate) async fn hang_up(
    State(node): State<NodeHandle>,
    owner: Option<Extension<KeyOwner>>,
    client: Option<Extension<Client>>,
    Path((account_sid, resource)): Path<(String, String)>,
    body: Bytes,
) -> Result<Json<CompletedCall>, Problem> {
    if body.trim_ascii() != b"Status=completed" {
        return Err(Problem::bad_request(
            "this route only ends a call: send the form Status=completed. To transfer it, use POST /v1/calls/{id}/transfer",
        ));
    }
    let sid = resource.strip_suffix(".json").unwrap_or(&resource);
    let (live, owners) = node.cluster().read(|state| (state.live(), state.owners()));
    let visible = client
        .as_ref()
        .map(|client| VisibleCalls::of(&node, client));
    let is_allowed = |call: &LiveCall<'_>| match (&owner, &visible) {
        // If a trunk changes hands, the key of one tenant does not end the calls of the other.
        (Some(Extension(KeyOwner { trunk, tenant })), _) => {
            is_call_of(*call, trunk) && owners.of_trunk(call.id(), trunk) == *tenant
        }
        (None, Some(visible)) => visible.controls(*call),
        (None, None) => false,
    };
    let Some(call) = call_id(sid).and_then(|id| live.get(id)).filter(is_allowed) else {
        let detail = format!(
            "there is no call {}: it has ended, or the key is another trunk's",
            trunk::clipped(sid)
        );
        return Err(Problem::not_found(detail).with_twilio_code(TWILIO_NOT_FOUND));
    };
    end_unless_taken_over(&node, call.id()).await?;
    // With a stream key this is the ordinary end of a call, which would flood the audit log.
    if let Some((client, visible)) = client.zip(visible) {
        client
            .audit(
                &node,
                "ended",
                "call",
                &call.id().to_string(),
                visible.acting_for(call).as_ref(),
            )
            .await;
    }
    Ok(Json(CompletedCall {
        sid: sid.to_owned(),
        account_sid,
        status: "completed",
    }))
}

/// Repeats the order until the call has ended, but never to a successor of its node. A bot may hang up only because
/// its stream died with that node, and the successor gives it a new stream.
async fn end_unless_taken_over(node: &NodeHandle, id: CallId) -> Result<(), Problem> {
    let holder = || {
        node.cluster().read(|state| {
            let home = state.live_call(id)?.home();
            Some((home, state.home(home).map(|home| home.epoch)))
        })
    };
    let first = holder();
    for poll in 0..POLLS_MAX {
        let current = holder();
        if current.is_none() {
            return Ok(());
        }
        if current != first {
            return Err(Problem::conflict(
                "another node has taken the call over, and opens a new stream; to end the call, send the request again",
            ));
        }
        if poll % POLLS_PER_RESEND == 0 {
            node.hang_up(id);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Problem::unavailable(
        "the node that carries the call can't be reached; try again in a moment",
    ))
}

/// Whether a trunk is a party of the call, or its flow has the call.
fn is_call_of(call: LiveCall<'_>, trunk: &Name) -> bool {
    if let LiveCall::Full(record) = call
        && record.ivr.as_ref().is_some_and(|ivr| ivr.owner == *trunk)
    {
        return true;
    }
    let (caller, callee) = call.parties();
    let is_in_flow = matches!(call, LiveCall::Full(record) if record.is_in_flow());
    caller.trunk() == Some(trunk) || (callee.and_then(Party::trunk) == Some(trunk) && !is_in_flow)
}

/// The call that a `callSid` names: `CA`, 16 zeros, and the call's id.
fn call_id(sid: &str) -> Option<CallId> {
    CallId::from_hex(sid.strip_prefix("CA0000000000000000")?.as_bytes())
}

/// The password of Basic authentication (RFC 7617 §2).
fn basic_password(headers: &HeaderMap) -> Option<String> {
    let (scheme, encoded) = headers
        .get(header::AUTHORIZATION)?
        .to_str()
        .ok()?
        .split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("Basic") {
        return None;
    }
    let credentials = String::from_utf8(BASE64.decode(encoded.trim()).ok()?).ok()?;
    let (_, password) = credentials.split_once(':')?;
    Some(password.to_owned())
}

const WRONG_KEY: &str = "the password is not the current stream key of a trunk: get it from GET /v1/trunks/{name}/stream-key";
/// pipecat takes this code to mean that the call has already ended.
const TWILIO_NOT_FOUND: u32 = 20_404;
