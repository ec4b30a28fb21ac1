//! GET /v1/queues, and the key of a trunk's look-ups.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::Client;
use crate::http::Query;
use crate::problem::Problem;
use crate::view::VisibleCalls;

/// The queues that have callers.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct QueueList(Vec<CallerQueue>);

/// The callers in one step of a flow, for one trunk.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(crate) struct CallerQueue {
    flow: String,
    trunk: String,
    /// Counted from 1
    step: u32,
    /// The queue's name, if it has one
    name: Option<String>,
    waiting: u32,
    /// The callers for whom a target rings
    ringing: u32,
    longest_wait_ms: u64,
    /// The ids of the calls, in the order in which they are served
    calls: Vec<String>,
}

/// Which queues are wanted.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct QueueQuery {
    /// At most so many; all if left out
    limit: Option<usize>,
}

pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<QueueQuery>,
) -> Json<QueueList> {
    let (callers, resources) = node.cluster().read(|state| {
        let named = state.queued().into_iter().map(|(call, queued)| {
            let name = state
                .live_call(call)
                .and_then(cluster::LiveCall::queue_name);
            (call, queued, name.cloned())
        });
        (named.collect::<Vec<_>>(), state.resources().clone())
    });
    let visible = VisibleCalls::of(&node, &client);
    let now = node.cluster().time();
    let mut queues = BTreeMap::new();
    for (call, queued, name) in callers
        .iter()
        .filter(|(call, queued, _)| visible.has_trunk(*call, &queued.queue.trunk))
    {
        let key = queued.queue.key(name.as_ref());
        let queue = queues.entry(key).or_insert_with(|| CallerQueue {
            flow: queued.queue.flow.to_string(),
            trunk: queued.queue.trunk.to_string(),
            step: queued.queue.present_step_number(name.as_ref(), &resources),
            name: name.as_ref().map(ToString::to_string),
            longest_wait_ms: u64::try_from(now.since(queued.since).as_millis()).unwrap_or(u64::MAX),
            ..CallerQueue::default()
        });
        if queued.is_connecting {
            queue.ringing += 1;
        } else {
            queue.waiting += 1;
        }
        queue.calls.push(call.to_string());
    }
    Json(QueueList(
        queues
            .into_values()
            .take(query.limit.unwrap_or(usize::MAX))
            .collect(),
    ))
}

/// The key with which Banyan-Signature of a trunk's look-ups is made.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct LookupKey {
    key: String,
}

pub(crate) async fn lookup_key(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<LookupKey>, Problem> {
    let trunk = node
        .cluster()
        .read(|state| state.resources().trunks.get(name.as_str()).cloned());
    let trunk = trunk.filter(|trunk| client.can_see(trunk.tenant.as_ref()));
    let trunk = trunk.ok_or_else(|| {
        Problem::not_found(format!("there is no trunk {}", trunk::clipped(&name)))
    })?;
    Ok(Json(LookupKey {
        key: node.lookup_key(&trunk),
    }))
}
