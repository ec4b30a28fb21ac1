//! Rejected sources, each with its rule and advice.

use axum::extract::{Path, State};
use axum::response::Json;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::{Paging, Query};
use crate::problem::Problem;

/// A source whose requests were rejected.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RefusalRow {
    /// The address that it came from
    pub source: String,
    pub rule: String,
    pub count: u64,
    pub first_at: String,
    pub last_at: String,
    pub method: String,
    pub number: String,
    pub from: String,
    /// The node that refused it
    pub node: u64,
    /// The suggested fix
    pub advice: String,
}

/// All refusals, the last one first.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RefusalList {
    pub items: Vec<RefusalRow>,
    pub next: Option<String>,
    /// Nodes that did not respond
    pub silent_nodes: Vec<u64>,
}

/// GET /v1/refused.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Query(paging): Query<Paging>,
) -> Result<Json<RefusalList>, Problem> {
    let list = all(&node).await;
    let (items, next) = paging.select_by_position(list.items)?;
    Ok(Json(RefusalList {
        items,
        next,
        silent_nodes: list.silent_nodes,
    }))
}

/// GET /v1/refused/{source}: the last refusal of an address.
pub(crate) async fn by_source(
    State(node): State<NodeHandle>,
    Path(source): Path<String>,
) -> Result<Json<RefusalRow>, Problem> {
    let found = all(&node)
        .await
        .items
        .into_iter()
        .find(|item| item.source == source);
    found
        .map(Json)
        .ok_or_else(|| Problem::not_found(format!("no node has refused {source} lately")))
}

async fn all(node: &NodeHandle) -> RefusalList {
    let mut refused = node.refused().await;
    refused
        .refusals
        .sort_by_key(|(_, refusal)| std::cmp::Reverse(refusal.last_at));
    let row = |(by, refusal): (call::NodeId, node::Refusal)| RefusalRow {
        source: refusal.source.to_string(),
        rule: refusal.rule,
        count: refusal.count,
        first_at: refusal.first_at.to_rfc3339(),
        last_at: refusal.last_at.to_rfc3339(),
        method: refusal.method,
        number: refusal.number,
        from: refusal.from,
        node: by.0,
        advice: refusal.advice,
    };
    let silent_nodes = refused.silent.iter().map(|node| node.0).collect();
    RefusalList {
        items: refused.refusals.into_iter().map(row).collect(),
        next: None,
        silent_nodes,
    }
}
