//! GET /v1/tariffs/{name}/history: the rates that imports have replaced.

use axum::extract::{Path, State};
use axum::response::Json;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::http::{Query, blocking};
use crate::problem::Problem;

/// Which page is wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HistoryQuery {
    /// `next` of the page before
    after: Option<usize>,
    /// At most so many, up to 10,000; left out: 1,000
    limit: Option<usize>,
}

/// A page of a tariff's history.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryPage {
    /// The rates before this time are no longer known
    pub known_from: Option<String>,
    /// Former rates with their periods. An item without `effective_until` has no price: it says when the present rate
    /// without a date began
    pub items: Vec<Value>,
    pub next: Option<usize>,
}

pub(crate) async fn page(
    State(node): State<NodeHandle>,
    Path(name): Path<String>,
    Query(query): Query<HistoryQuery>,
) -> Result<Json<HistoryPage>, Problem> {
    let tariff = node
        .cluster()
        .read(|state| state.resources().tariffs.get(name.as_str()).cloned());
    let tariff = tariff.ok_or_else(|| {
        Problem::not_found(format!("no tariff is called {}", trunk::clipped(&name)))
    })?;
    let history = tariff.history().cloned().unwrap_or_default();
    let select = move || {
        let after = query.after.unwrap_or(0);
        let limit = query.limit.unwrap_or(1_000).clamp(1, PAGE_MAX);
        let rates = history
            .ended
            .iter()
            .chain(history.starts.iter())
            .skip(after)
            .take(limit);
        let items: Vec<Value> = rates.cloned().map(config::rate_to_json).collect();
        let end = after.saturating_add(limit);
        let next = (end < history.ended.len() + history.starts.len()).then_some(end);
        HistoryPage {
            known_from: history.known_from.map(|time| time.to_rfc3339()),
            items,
            next,
        }
    };
    blocking::off_thread(select).await.map(Json)
}

const PAGE_MAX: usize = 10_000;
