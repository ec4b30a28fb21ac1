//! Where a live call is, and its steps so far.

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::LiveCall;
use node::NodeHandle;
use serde::Serialize;
use utoipa::ToSchema;

use crate::access::Client;
use crate::problem::Problem;
use crate::steps::CallStep;
use crate::view::{self, Part, TenantView, VisibleCalls};

/// The steps of a live call, oldest first.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CallSteps {
    steps: Vec<CallStep>,
}

/// GET /v1/calls/{id}/steps.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(id): Path<String>,
) -> Result<Json<CallSteps>, Problem> {
    let call = VisibleCalls::of(&node, &client).find(&id)?.id();
    let record = node.cdr_so_far(call).await;
    // It may have ended meanwhile.
    let visible = VisibleCalls::of(&node, &client);
    visible.find(&id)?;
    let Some(record) = record else {
        return Err(Problem::unavailable(
            "the node that carries the call does not reply; try again in a moment",
        ));
    };
    Ok(Json(CallSteps {
        steps: view::live_steps(&record.to_string(), visible.view).unwrap_or_default(),
    }))
}

/// One of [`STAGES`]. Another owner's flow has answered for the tenant that calls it, and rings for one that it calls.
pub(super) fn stage(call: LiveCall<'_>, view: Option<&TenantView>) -> &'static str {
    let Some(owner) = call.flow_owner() else {
        return super::live::state_of(call);
    };
    match view {
        Some(view) if !view.has_trunk(call.id(), owner) => match view.part_in(call) {
            Some(Part::Owner) => "answered",
            Some(Part::Called(_)) | None => "ringing",
        },
        _ if call.queued().is_some() => "waiting",
        _ => "flow",
    }
}

pub(super) const STAGES: [&str; 4] = ["ringing", "flow", "waiting", "answered"];
