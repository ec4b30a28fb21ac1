//! The history of takeovers.

use axum::extract::{Path, State};
use axum::response::Json;
use cluster::{TakeoverCause, TakeoverEntry};
use machine::WallTime;
use node::NodeHandle;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::{Paging, Query};
use crate::problem::Problem;

/// A home has left the process that held it.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TakeoverRow {
    seq: u64,
    /// When the cluster took the home from its holder
    at: String,
    home: String,
    /// floating or fixed
    kind: &'static str,
    address: Option<String>,
    /// The node that held it
    from: u64,
    /// The next node that held it; null while it has none
    to: Option<u64>,
    /// crashed, unreachable, absent, restarted, impaired, stopped, drained or rebalanced
    cause: &'static str,
    /// Whether the cause is one of the last three
    planned: bool,
    calls_continued: u32,
    /// Calls that failed within two minutes in a way that a takeover can cause
    calls_lost: u32,
    /// The last sign of life at the address
    away_since: String,
    /// How long the address was away; null while it has no holder
    away_ms: Option<u64>,
    /// Of `away_ms`: measured, estimated or at-least
    accuracy: Option<&'static str>,
}

impl TakeoverRow {
    fn new(entry: &TakeoverEntry, calls_continued: u32) -> TakeoverRow {
        let (cause, planned) = match entry.cause {
            TakeoverCause::Crashed => ("crashed", false),
            TakeoverCause::Unreachable => ("unreachable", false),
            TakeoverCause::Absent => ("absent", false),
            TakeoverCause::Restarted => ("restarted", false),
            TakeoverCause::Impaired => ("impaired", false),
            TakeoverCause::Stopped => ("stopped", true),
            TakeoverCause::Drained => ("drained", true),
            TakeoverCause::Rebalanced => ("rebalanced", true),
        };
        // Such a node has stopped serving some time before its command.
        let is_handed_over = planned || entry.cause == TakeoverCause::Impaired;
        let accuracy = entry.successor.map(|successor| {
            if entry.cause.is_unobserved() {
                "estimated"
            } else if successor.opening_ms.is_none() || is_handed_over {
                "at-least"
            } else {
                "measured"
            }
        });
        TakeoverRow {
            seq: entry.seq,
            at: entry.date.to_rfc3339(),
            home: entry.name.to_string(),
            kind: if entry.address.is_some() {
                "floating"
            } else {
                "fixed"
            },
            address: entry.address.map(|address| address.to_string()),
            from: entry.from.0,
            to: entry.successor.map(|successor| successor.node.0),
            cause,
            planned,
            calls_continued,
            calls_lost: entry.calls_lost,
            away_since: WallTime(entry.date.0.saturating_sub_unsigned(entry.silent_ms))
                .to_rfc3339(),
            away_ms: entry
                .away()
                .map(|away| u64::try_from(away.as_millis()).unwrap_or(u64::MAX)),
            accuracy,
        }
    }
}

/// Takeovers, oldest first.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TakeoverList {
    items: Vec<TakeoverRow>,
    next: Option<String>,
}

/// GET /v1/takeovers.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Query(paging): Query<Paging>,
) -> Result<Json<TakeoverList>, Problem> {
    let history = node.cluster().read(|state| state.takeovers().clone());
    let (entries, next) = paging.select(history.iter().map(|entry| (entry.seq, entry)))?;
    let items = entries
        .into_iter()
        .map(|entry| TakeoverRow::new(entry, history.calls_continued(entry)))
        .collect();
    Ok(Json(TakeoverList { items, next }))
}

/// GET /v1/takeovers/{name}.
pub(crate) async fn by_seq(
    State(node): State<NodeHandle>,
    Path(name): Path<String>,
) -> Result<Json<TakeoverRow>, Problem> {
    let history = node.cluster().read(|state| state.takeovers().clone());
    let seq = name.parse::<u64>().ok();
    let found = history.iter().find(|entry| Some(entry.seq) == seq);
    found
        .map(|entry| TakeoverRow::new(entry, history.calls_continued(entry)))
        .map(Json)
        .ok_or_else(|| {
            Problem::not_found(format!(
                "no takeover has the seq {name}; `banyan get takeovers` lists them"
            ))
        })
}
