//! Statements: a tenant's month, calculated while it is open, and stored once it is closed.

pub(crate) mod adjust;
mod calls;
pub(crate) mod close;
pub(crate) mod closed;
pub(crate) mod document;
mod fees;
mod month;
mod page;
mod rounded;
pub(crate) mod rounding;
pub(crate) mod saved_usage;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{Html, IntoResponse, Json, Response};
use cluster::{ClosedStatement, Dimension};
use node::NodeHandle;
use serde::Deserialize;
use utoipa::ToSchema;

use crate::access::Client;
use crate::billing::usage::{Calendar, Queries};
use crate::http::{Query, blocking};
use crate::problem::Problem;
use crate::view;
pub(crate) use document::Statement;
use month::{Account, Month, Usage};

/// Which statement is wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatementQuery {
    /// 2026-12; left out: the current month
    month: Option<String>,
    /// The IANA time zone in which the month begins and ends; left out: that of the closed statement, else UTC
    zone: Option<String>,
    /// json; rounded for the same with sums in the currency's decimals, whose lines add up; or html for a page to print.
    /// Left out: json
    format: Option<String>,
}

#[derive(Clone, Copy)]
enum Format {
    Exact,
    Rounded,
    Page,
}

/// GET /v1/statements/{tenant}.
pub(crate) async fn statement(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(queries): Extension<Queries>,
    Path(tenant): Path<String>,
    Query(params): Query<StatementQuery>,
) -> Result<Response, Problem> {
    let unknown = || unknown_tenant(&tenant);
    let id = view::requested_tenant(&node, &client, Some(&tenant))
        .ok()
        .flatten()
        .ok_or_else(unknown)?;
    let format = match params.format.as_deref() {
        None | Some("json") => Format::Exact,
        Some("rounded") => Format::Rounded,
        Some("html") => Format::Page,
        Some(_) => {
            let detail = "format: write json or html, or rounded for JSON with rounded sums";
            return Err(Problem::parameter("format", detail));
        }
    };
    let month = Month::read(
        params.month.as_deref(),
        Calendar::of(params.zone.as_deref())?,
        node.wall(),
    )?;
    let closed = node
        .cluster()
        .read(|state| state.statements().get(&id, &month.label()).cloned());
    if let Some(closed) =
        closed.filter(|closed| params.zone.is_none() || closed.zone == month.zone())
    {
        return blocking::off_thread(move || closed_response(&closed, format)).await?;
    }
    let mut query = month.query();
    query.only.push((Dimension::Tenant, id.key().to_string()));
    let (account, _, report) = queries
        .run(&node, query, |state| Account::of(state, &id))
        .await?;
    let statements = node.cluster().read(|state| state.statements().clone());
    let statement = month.statement(
        &account.ok_or_else(unknown)?,
        &Usage::new(report),
        &statements,
    );
    Ok(match format {
        Format::Exact => Json(statement).into_response(),
        Format::Rounded => Json(rounded::of(statement)).into_response(),
        Format::Page => {
            let brand = node.cluster().read(|state| state.brand().clone());
            page_response(page::of_open(&rounded::of(statement), &brand))
        }
    })
}

fn closed_response(closed: &ClosedStatement, format: Format) -> Result<Response, Problem> {
    let damaged = |error: &dyn std::error::Error| {
        Problem::internal(format!(
            "statement {} can't be read: {error}",
            closed.number
        ))
    };
    let json = closed::unpack(closed).map_err(|error| damaged(&error))?;
    let read = || serde_json::from_slice::<Statement>(&json).map_err(|error| damaged(&error));
    Ok(match format {
        Format::Exact => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        Format::Rounded => Json(rounded::of(read()?)).into_response(),
        Format::Page => page_response(page::of_closed(&read()?)),
    })
}

fn page_response(page: String) -> Response {
    let policy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'; base-uri 'none'";
    ([(header::CONTENT_SECURITY_POLICY, policy)], Html(page)).into_response()
}

/// The tenant with this name or id, if it exists or has left a journal.
fn find_tenant(node: &NodeHandle, name: &str) -> Result<trunk::TenantId, Problem> {
    let found = node.cluster().read(|state| {
        let id = state.resources().find_tenant(name.trim())?;
        let is_known =
            state.resources().has_tenant(&id) || state.journals().contains_key(&id.key());
        is_known.then_some(id)
    });
    found.ok_or_else(|| unknown_tenant(name))
}

fn unknown_tenant(name: &str) -> Problem {
    Problem::not_found(format!(
        "no tenant is called {}; `banyan get tenants` lists them",
        trunk::clipped(name)
    ))
}
