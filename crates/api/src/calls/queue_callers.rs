//! GET /v1/queues/callers.

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::{LiveCall, QueuedCaller};
use machine::ClusterTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::Scope;
use utoipa::ToSchema;

use crate::access::Client;
use crate::calls::live;
use crate::http::{Paging, Query};
use crate::problem::Problem;
use crate::view::VisibleCalls;

/// Which callers are wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WaitingQuery {
    /// Those in the queues of this trunk
    trunk: Option<String>,
    /// Those who wait for this group
    group: Option<String>,
    /// `next` of the page before
    after: Option<String>,
    /// At most so many; all if left out
    limit: Option<usize>,
}

/// The callers in queues, the longest wait first.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct WaitingList {
    items: Vec<WaitingCaller>,
    /// The value of `after` for the next page, if there is one
    next: Option<String>,
    /// Their number on all pages
    count: usize,
}

/// A caller in a queue.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct WaitingCaller {
    /// The id of the call
    id: String,
    from: String,
    to: String,
    trunk: String,
    flow: String,
    /// Counted from 1
    step: u32,
    /// The name of the queue, if it has one
    name: Option<String>,
    /// waiting, or ringing while a target is called
    state: &'static str,
    wait_ms: u64,
}

pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<WaitingQuery>,
) -> Result<Json<WaitingList>, Problem> {
    let callers = node.cluster().read(cluster::State::queued);
    let visible = VisibleCalls::of(&node, &client);
    let mut found = Vec::new();
    for (id, queued) in &callers {
        if visible.has_trunk(*id, &queued.queue.trunk)
            && query.includes(queued)
            && let Some(call) = visible.live.get(*id)
        {
            // A caller's rank stays the same when those before it leave, so pages skip nobody.
            let rank = (u128::from(queued.since.0) << 64) | u128::from(id.0);
            found.push((rank, (call, queued)));
        }
    }
    let count = found.len();
    let paging = Paging {
        after: query.after,
        limit: query.limit,
    };
    let (page, next) = paging.select(found)?;
    let now = node.cluster().time();
    let items = page
        .into_iter()
        .map(|(call, queued)| WaitingCaller::new(now, call, queued, &visible))
        .collect();
    Ok(Json(WaitingList { items, next, count }))
}

impl WaitingQuery {
    fn includes(&self, queued: &QueuedCaller) -> bool {
        let waits_for = |group: &str| {
            queued
                .scopes
                .iter()
                .any(|scope| matches!(scope, Scope::Group(name) if name.as_str() == group))
        };
        self.group.as_deref().is_none_or(waits_for)
            && self
                .trunk
                .as_deref()
                .is_none_or(|trunk| trunk == queued.queue.trunk.as_str())
    }
}

impl WaitingCaller {
    fn new(
        now: ClusterTime,
        call: LiveCall<'_>,
        queued: &QueuedCaller,
        visible: &VisibleCalls,
    ) -> WaitingCaller {
        let [from, to] = live::numbers(call, visible.view.as_ref()).map(str::to_owned);
        WaitingCaller {
            id: call.id().to_string(),
            from,
            to,
            trunk: queued.queue.trunk.to_string(),
            flow: queued.queue.flow.to_string(),
            step: queued.queue.step_number(),
            name: call.queue_name().map(ToString::to_string),
            state: if queued.is_connecting {
                "ringing"
            } else {
                "waiting"
            },
            wait_ms: now.0.saturating_sub(queued.since.0),
        }
    }
}
