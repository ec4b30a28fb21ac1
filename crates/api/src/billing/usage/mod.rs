//! GET /v1/usage: sums of call detail records.

mod calendar;
mod row;

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::{Dimension, UsageError, UsageQuery, UsageReport};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use crate::access::Client;
use crate::http::{Query, blocking};
use crate::json::Rows;
use crate::problem::Problem;
use crate::view::{self, TenantView};
pub(crate) use calendar::{Calendar, Unit};
use row::{RowFormat, UsageItem};

/// Which usage is wanted.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct UsageParameters {
    /// tenant, trunk, gateway, destination, direction, and one of minute, quarter, hour, day, month: some of them, with commas; left out: tenant
    by: Option<String>,
    /// Calls that ended at this time or later; a time without an offset is in `zone`
    since: Option<String>,
    /// Calls that ended before this time
    until: Option<String>,
    /// An IANA time zone such as Europe/Amsterdam; left out: UTC
    zone: Option<String>,
    /// A name or an id. With it, the calls that this tenant has received from other tenants count too
    tenant: Option<String>,
    trunk: Option<String>,
    gateway: Option<String>,
    /// Only so many items: those with the most calls, in that order
    limit: Option<usize>,
}

/// Usage, one item for each group and currency.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct UsageList {
    #[schema(value_type = Vec<UsageItem>)]
    pub items: Rows<UsageItem>,
    /// The items are the sums of the records up to this one
    pub last_seq: u64,
    /// If set, records of calls that ended before this time were deleted before they were summed
    pub complete_since: Option<String>,
}

/// Permits to run a query, so that other requests still find a blocking thread.
#[derive(Clone)]
pub(crate) struct Queries(Arc<Semaphore>);

impl Default for Queries {
    fn default() -> Queries {
        Queries(Arc::new(Semaphore::new(1)))
    }
}

impl Queries {
    /// Reads the state, and the usage of exactly the records that it had made then. Also gives their number.
    pub(crate) async fn run<T>(
        &self,
        node: &NodeHandle,
        query: UsageQuery,
        read_state: impl Fn(&cluster::State) -> T,
    ) -> Result<(T, u64, UsageReport), Problem> {
        let read = || {
            // Files that were copied into the data directory may have more records than the state has made.
            let written = node.cluster().cdrs_written();
            node.cluster()
                .read(|state| (read_state(state), state.cdrs_made().max(written)))
        };
        let query = Arc::new(query);
        let mut snapshot = None;
        let mut tries = 0;
        loop {
            let permit = self
                .0
                .clone()
                .acquire_owned()
                .await
                .map_err(|error| Problem::internal(error.to_string()))?;
            let (value, made) = snapshot.take().unwrap_or_else(read);
            let cluster = node.cluster().clone();
            let query = query.clone();
            let work = blocking::run(move || {
                // The permit outlasts a client that disconnects.
                let _permit = permit;
                cluster.usage(&query, made)
            });
            let found = work
                .await
                .map_err(|_| Problem::internal("the query failed; see the node's log"))?;
            tries += 1;
            match found {
                Ok(report) => return Ok((value, made, report)),
                // The newest records are on their way to the disk.
                Err(UsageError::Pending) if tries < TRIES_MAX => snapshot = Some((value, made)),
                Err(UsageError::Behind) if tries < TRIES_MAX => {}
                Err(error @ (UsageError::Pending | UsageError::Behind)) => {
                    return Err(Problem::unavailable(error.to_string()));
                }
                Err(
                    error @ (UsageError::Inexact | UsageError::TooLarge(_) | UsageError::TooFine),
                ) => {
                    return Err(Problem::bad_request(error.to_string()));
                }
                Err(error @ UsageError::Disk(_)) => {
                    return Err(Problem::internal(error.to_string()));
                }
            }
            tokio::time::sleep(RETRY_BACKOFF * tries).await;
        }
    }
}

/// GET /v1/usage.
pub(crate) async fn usage(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(queries): Extension<Queries>,
    Query(params): Query<UsageParameters>,
) -> Result<Json<UsageList>, Problem> {
    let calendar = Calendar::of(params.zone.as_deref())?;
    let (by, unit) = groups(params.by.as_deref().unwrap_or("tenant"))?;
    let is_by_attempt = by.contains(&Dimension::Gateway) || params.gateway.is_some();
    let tenant = view::requested_tenant(&node, &client, params.tenant.as_deref())?
        .map(|id| id.key().to_string());
    if let Some(own) = &client.tenant
        && is_by_attempt
    {
        return Err(Problem::forbidden(format!(
            "this token is limited to the tenant {own}: leave out gateways"
        )));
    }
    let time = |key, text: &Option<String>| {
        text.as_deref()
            .map(|text| calendar.read(key, text, node.wall()))
            .transpose()
    };
    let since = time("since", &params.since)?;
    let until = time("until", &params.until)?;
    if let (Some(since), Some(until)) = (since, until)
        && since >= until
    {
        return Err(Problem::parameter(
            "until",
            "`until` must be later than `since`; it is not included",
        ));
    }

    let only = [
        (Dimension::Tenant, tenant),
        (Dimension::Trunk, params.trunk),
        (Dimension::Gateway, params.gateway),
    ];
    let with_cost = client.tenant.is_none();
    let query = UsageQuery {
        since,
        until,
        only: only
            .into_iter()
            .filter_map(|(by, name)| Some((by, name?)))
            .collect(),
        by: by.clone(),
        period: unit.map(|unit| calendar.periods(unit)),
        is_by_minute: unit == Some(Unit::Minute),
        with_cost,
        with_received: false,
        rows_max: Some(ROWS_MAX),
    };
    let ((), last_seq, report) = queries.run(&node, query, |_| ()).await?;
    let complete_since = report
        .complete_since
        .map(|at| at.min(node.wall()).to_rfc3339());
    let row_format = RowFormat {
        by,
        unit,
        calendar,
        is_by_attempt,
        with_cost,
        view: TenantView::of(&node, &client),
    };
    // A group that only has failed attempts belongs to a gateway.
    let mut rows = report.rows;
    rows.retain(|row| is_by_attempt || row.figures.calls > 0);
    if let Some(limit) = params.limit {
        rows.sort_by_key(|row| std::cmp::Reverse(row.figures.calls));
        rows.truncate(limit);
    }
    Ok(Json(UsageList {
        items: rows.into_iter().map(|row| row_format.item(row)).collect(),
        last_seq,
        complete_since,
    }))
}

/// Reads `by`.
fn groups(text: &str) -> Result<(Vec<Dimension>, Option<Unit>), Problem> {
    let mut by = Vec::new();
    let mut units = Vec::new();
    for word in text.split(',').map(str::trim) {
        match word {
            "tenant" => by.push(Dimension::Tenant),
            "trunk" => by.push(Dimension::Trunk),
            "gateway" => by.push(Dimension::Gateway),
            "destination" => by.push(Dimension::Destination),
            "direction" => by.push(Dimension::Direction),
            "minute" => units.push(Unit::Minute),
            "quarter" => units.push(Unit::Quarter),
            "hour" => units.push(Unit::Hour),
            "day" => units.push(Unit::Day),
            "month" => units.push(Unit::Month),
            _ => {
                let hint = config::nearest_hint(word, GROUPS);
                return Err(Problem::parameter(
                    "by",
                    format!("by: there is no group `{}`; {hint}", trunk::clipped(word)),
                ));
            }
        }
    }
    let has_duplicate = (1..by.len()).any(|n| by[..n].contains(&by[n]));
    if units.len() > 1 || has_duplicate {
        return Err(Problem::parameter(
            "by",
            "by: name each group once, and only one period",
        ));
    }
    Ok((by, units.pop()))
}

const GROUPS: &[&str] = &[
    "tenant",
    "trunk",
    "gateway",
    "destination",
    "direction",
    "minute",
    "quarter",
    "hour",
    "day",
    "month",
];
const ROWS_MAX: usize = 100_000;
/// The pauses between tries grow by `RETRY_BACKOFF`, to 2.75 s in all.
const TRIES_MAX: u32 = 11;
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
