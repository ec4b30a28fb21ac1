//! Closed statements: their stored form, their list, and the deletion of old ones.

use std::io::{self, Read as _, Write as _};

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::ClosedStatement;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use machine::WallTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::TenantId;
use utoipa::ToSchema;

use super::document::Statement;
use super::rounding;
use crate::access::Client;
use crate::billing::usage::{Calendar, Unit};
use crate::commit::{await_commit, fenced};
use crate::http::{Paging, Query, blocking};
use crate::problem::Problem;
use crate::view;

/// Which closed statements are wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatementListQuery {
    /// Only those of this month, as 2026-12
    month: Option<String>,
    /// Only those of this tenant: a name or an id
    tenant: Option<String>,
    /// `next` of the page before, which is a statement's number
    after: Option<String>,
    /// At most so many; all if left out
    limit: Option<usize>,
}

/// Closed statements, in the order of their numbers.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementList {
    pub items: Vec<StatementRow>,
    pub next: Option<String>,
    /// The provider's name on the last statement
    pub provider: Option<String>,
    /// The time zone of the last statement
    pub zone: Option<String>,
}

/// A closed statement, in short.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementRow {
    pub number: u64,
    pub tenant: String,
    pub tenant_id: String,
    pub month: String,
    pub zone: String,
    pub closed_at: String,
    /// One for each currency
    pub totals: Vec<RoundedTotal>,
}

/// Fees, calls and adjustments in one currency.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RoundedTotal {
    pub currency: String,
    /// In the currency's minor unit, such as cents
    pub total_minor: i64,
    /// The same as a decimal number
    pub total_rounded: String,
}

impl StatementRow {
    pub(super) fn of(statement: &ClosedStatement) -> StatementRow {
        let total = |(currency, minor): &(String, i64)| RoundedTotal {
            currency: currency.clone(),
            total_minor: *minor,
            total_rounded: rounding::minor_text(*minor, currency),
        };
        StatementRow {
            number: statement.number,
            tenant: statement.tenant.name().to_string(),
            tenant_id: statement.tenant.to_string(),
            month: statement.month.clone(),
            zone: statement.zone.clone(),
            closed_at: statement.closed_at.to_rfc3339(),
            totals: statement.totals.iter().map(total).collect(),
        }
    }
}

/// GET /v1/statements.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<StatementListQuery>,
) -> Result<Json<StatementList>, Problem> {
    let tenant = view::requested_tenant(&node, &client, query.tenant.as_deref())?;
    let month = query
        .month
        .as_deref()
        .map(|text| month_label("month", text))
        .transpose()?;
    let statements = node.cluster().read(|state| state.statements().clone());
    let paging = Paging {
        after: query.after,
        limit: query.limit,
    };
    blocking::off_thread(move || {
        let visible = || {
            statements
                .iter()
                .filter(|closed| tenant.as_ref().is_none_or(|id| closed.tenant == *id))
        };
        let selected =
            visible().filter(|closed| month.as_ref().is_none_or(|month| closed.month == *month));
        let (items, next) = paging.select(selected.map(|closed| (closed.number, closed)))?;
        let last = visible().next_back();
        Ok(Json(StatementList {
            items: items
                .into_iter()
                .map(|closed| StatementRow::of(closed))
                .collect(),
            next,
            provider: last.map(|closed| closed.provider.clone()),
            zone: last.map(|closed| closed.zone.clone()),
        }))
    })
    .await?
}

/// Which statements are deleted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatementDeletionQuery {
    /// The first month that stays, as 2020-01. It must be at least a year ago
    before: String,
}

/// The result of a deletion.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementsDeleted {
    pub deleted: usize,
}

/// DELETE /v1/statements.
pub(crate) async fn delete(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<StatementDeletionQuery>,
) -> Result<Json<StatementsDeleted>, Problem> {
    let before = month_label("before", &query.before)?;
    let latest = Calendar::UTC.label(Unit::Month, WallTime(node.wall().0 - 365 * cluster::DAY_MS));
    if before > latest {
        return Err(Problem::parameter(
            "before",
            format!("before: statements are kept for a year at least; write {latest} or earlier"),
        ));
    }
    check_version(&node).await?;
    let statements = node.cluster().read(|state| state.statements().clone());
    let deleted = statements
        .iter()
        .filter(|closed| closed.month < before)
        .count();
    await_commit(node.cluster().delete_statements(before.clone()))
        .await?
        .ok_or_else(fenced)?;
    client
        .audit(
            &node,
            "deleted",
            "statements",
            &format!("before {before}"),
            None,
        )
        .await;
    Ok(Json(StatementsDeleted { deleted }))
}

/// Refuses an order about statements until every node can store them.
pub(super) async fn check_version(node: &NodeHandle) -> Result<(), Problem> {
    node.cluster().version_agreed().await;
    if node.cluster().read(|state| state.version().closes_months()) {
        return Ok(());
    }
    Err(Problem::upgrade_needed(
        "a node runs an older program, which can't store statements: upgrade all nodes first",
    ))
}

/// Makes the stored form of a statement. The state gives it its number.
pub(super) fn pack(
    tenant: &TenantId,
    mut statement: Statement,
    provider: &str,
    now: WallTime,
) -> ClosedStatement {
    statement.closed_at = Some(now.to_rfc3339());
    statement.provider = Some(provider.to_owned());
    let json = serde_json::to_vec(&statement).expect("texts and numbers have a JSON form");
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
    let document = encoder
        .write_all(&json)
        .and_then(|()| encoder.finish())
        .expect("a Vec takes any write");
    ClosedStatement {
        number: 0,
        tenant: tenant.clone(),
        month: statement.month,
        zone: statement.zone,
        provider: provider.to_owned(),
        closed_at: now,
        totals: statement
            .totals
            .into_iter()
            .map(|total| (total.currency, total.total_minor))
            .collect(),
        document: document.into(),
    }
}

/// The JSON of a closed statement: its number, and then the stored bytes.
pub(super) fn unpack(closed: &ClosedStatement) -> io::Result<Vec<u8>> {
    let mut stored = Vec::new();
    DeflateDecoder::new(&closed.document[..])
        .take(JSON_BYTES_MAX)
        .read_to_end(&mut stored)?;
    let members = stored
        .strip_prefix(b"{")
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok([
        format!("{{\"number\":{},", closed.number).as_bytes(),
        members,
    ]
    .concat())
}

pub(super) fn month_label(parameter: &str, text: &str) -> Result<String, Problem> {
    let first = Calendar::month(text).ok_or_else(|| {
        Problem::parameter(
            parameter,
            format!(
                "{parameter}: `{}` is not a month: write it as 2026-12",
                trunk::clipped(text)
            ),
        )
    })?;
    Ok(first.strftime("%Y-%m").to_string())
}

/// Far above the longest list of calls.
const JSON_BYTES_MAX: u64 = 256 << 20;
