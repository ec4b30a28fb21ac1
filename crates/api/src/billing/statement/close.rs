//! POST /v1/statements: closes a month for one tenant or for all.
//!
//! The state numbers each statement as it stores it, and ignores one whose month is closed. So a request that was
//! interrupted can be repeated at any node, and no number is skipped or given twice.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::{ClosedStatement, Cluster, Dimension, Statements};
use machine::WallTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::TenantId;
use utoipa::ToSchema;

use super::closed::{self, StatementRow};
use super::month::{Account, Month, Usage};
use super::{calls, unknown_tenant};
use crate::access::Client;
use crate::billing::usage::{Calendar, Queries};
use crate::commit::{await_commit, fenced};
use crate::http::{JsonBody, blocking};
use crate::problem::Problem;

/// An order to close a month.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CloseMonth {
    /// 2026-12. It must have ended, in `zone` and in UTC
    month: String,
    /// A name or an id; left out: all tenants
    tenant: Option<String>,
    /// The IANA time zone in which the month begins and ends; left out: that of the last statement, else UTC
    zone: Option<String>,
    /// The provider's name on the statements; left out: that of the last statement
    provider: Option<String>,
    /// Whether each statement lists its calls
    #[serde(default)]
    calls: bool,
    /// Whether a month is closed although some of its calls, fees or payments may be missing
    #[serde(default)]
    incomplete: bool,
    /// `next` of the response before
    after: Option<String>,
    /// At most so many tenants are closed now; all if left out
    limit: Option<usize>,
}

/// The result of an order to close a month.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(crate) struct MonthClosed {
    /// The new statements
    items: Vec<StatementRow>,
    /// The number of tenants whose month was closed before
    already_closed: usize,
    /// The tenants whose month stays open
    refused: Vec<TenantNotClosed>,
    /// The number of answered calls on the new statements that have no price, and are not in the totals
    unrated: u64,
    /// The number of tenants that follow `next`
    remaining: usize,
    /// Set if `limit` has ended the work: send it as `after`
    next: Option<String>,
}

/// A tenant whose month stays open.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TenantNotClosed {
    tenant_id: String,
    reason: String,
}

/// POST /v1/statements.
pub(crate) async fn close(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(queries): Extension<Queries>,
    JsonBody(order): JsonBody<CloseMonth>,
) -> Result<Json<MonthClosed>, Problem> {
    closed::check_version(&node).await?;
    let now = node.wall();
    // A node that lags behind, or is cut off, would store outdated figures for good.
    await_commit(node.cluster().catch_up())
        .await?
        .ok_or_else(fenced)?;
    let statements = node.cluster().read(|state| state.statements().clone());
    let terms = Arc::new(Terms::read(&order, &statements, now)?);
    let mut result = MonthClosed::default();
    let tenants = select(
        &node,
        &order,
        &statements,
        &terms.month.label(),
        &mut result,
    )?;
    if tenants.is_empty() {
        return Ok(Json(result));
    }

    let mut query = terms.month.query();
    if let [only] = &tenants[..] {
        query.only.push((Dimension::Tenant, only.key().to_string()));
    }
    let read_state = |state: &cluster::State| {
        tenants
            .iter()
            .filter_map(|id| Account::of(state, id))
            .collect()
    };
    let (mut accounts, _, report): (VecDeque<Account>, _, _) =
        queries.run(&node, query, read_state).await?;
    let usage = Arc::new(blocking::off_thread(move || Usage::new(report)).await?);
    let mut closed_tenants = Vec::new();
    while !accounts.is_empty() {
        let cluster = node.cluster().clone();
        let terms = terms.clone();
        let usage = usage.clone();
        let work = move || (terms.draft(&cluster, &mut accounts, &usage), accounts);
        let (drafts, rest) = blocking::off_thread(work).await?;
        accounts = rest;
        closed_tenants.extend(commit(&node, drafts, &mut result).await?);
    }

    let subject = |id: TenantId| {
        (
            "tenant".to_owned(),
            id.name().to_string(),
            Some(id.name().clone()),
        )
    };
    let resources = node.cluster().read(|state| state.resources().clone());
    // A later tenant of the same name must not find the entry of a deleted one.
    let audited: Vec<_> = closed_tenants
        .into_iter()
        .filter(|id| resources.has_tenant(id))
        .map(subject)
        .collect();
    client
        .audit_all(&node, &format!("closed {}", terms.month.label()), &audited)
        .await;
    match result.refused.first() {
        Some(refused) if order.tenant.is_some() => Err(Problem::conflict(format!(
            "the month of {} stays open: {}",
            refused.tenant_id, refused.reason
        ))),
        _ => Ok(Json(result)),
    }
}

/// The tenants whose month is closed now. The others are counted in `result`.
fn select(
    node: &NodeHandle,
    order: &CloseMonth,
    statements: &Statements,
    month: &str,
    result: &mut MonthClosed,
) -> Result<Vec<TenantId>, Problem> {
    let (resources, journals) = node
        .cluster()
        .read(|state| (state.resources().clone(), state.journals().clone()));
    let mut all = BTreeSet::new();
    if let Some(name) = &order.tenant {
        let is_known = |id: &TenantId| resources.has_tenant(id) || journals.contains_key(&id.key());
        all.insert(
            resources
                .find_tenant(name.trim())
                .filter(is_known)
                .ok_or_else(|| unknown_tenant(name))?,
        );
    } else {
        all.extend(
            resources
                .tenants
                .keys()
                .map(|name| resources.tenant_id(name)),
        );
        all.extend(journals.keys().filter_map(|key| TenantId::parse(key)));
    }
    let after = match order.after.as_deref().map(TenantId::parse) {
        Some(None) => {
            return Err(Problem::field(
                "after",
                "`after` must be the `next` of an earlier response",
            ));
        }
        after => after.flatten(),
    };
    let limit = order.limit.unwrap_or(usize::MAX).max(1);
    let mut selected = Vec::new();
    for id in all
        .into_iter()
        .filter(|id| after.as_ref().is_none_or(|after| id > after))
    {
        if selected.len() == limit {
            result.remaining += 1;
        } else if statements.get(&id, month).is_some() {
            result.already_closed += 1;
        } else {
            selected.push(id);
        }
    }
    if result.remaining > 0 {
        result.next = selected.last().map(ToString::to_string);
    }
    Ok(selected)
}

/// Stores statements, and adds the outcome of each to `result`. Returns the tenants whose month it has closed.
async fn commit(
    node: &NodeHandle,
    drafts: Drafts,
    result: &mut MonthClosed,
) -> Result<Vec<TenantId>, Problem> {
    result.refused.extend(drafts.refused);
    if drafts.statements.is_empty() {
        return Ok(Vec::new());
    }
    let statements = drafts
        .statements
        .iter()
        .map(|(statement, _)| statement.clone())
        .collect();
    await_commit(node.cluster().close_statements(statements))
        .await?
        .ok_or_else(fenced)?;
    let statements = node.cluster().read(|state| state.statements().clone());
    let mut tenants = Vec::new();
    for (draft, unrated) in drafts.statements {
        match statements.get(&draft.tenant, &draft.month) {
            Some(stored) if stored.document == draft.document => {
                result.items.push(StatementRow::of(stored));
                result.unrated += unrated;
                tenants.push(draft.tenant);
            }
            Some(_) => result.already_closed += 1,
            None => result.refused.push(TenantNotClosed {
                tenant_id: draft.tenant.to_string(),
                reason: format!(
                    "statements may take {} MiB in all: remove old ones with `banyan month delete`",
                    Statements::BYTES_MAX >> 20
                ),
            }),
        }
    }
    Ok(tenants)
}

/// An order that has been checked.
struct Terms {
    month: Month,
    provider: String,
    lists_calls: bool,
    allows_incomplete: bool,
    /// Whether a deleted tenant without fees, calls and payments gets no statement.
    skips_idle: bool,
    /// The statements so far, unless the order names the zone. A tenant's zone changes only if it does.
    earlier: Option<Statements>,
    now: WallTime,
}

/// The statements of one command, each with the number of its unrated calls.
#[derive(Default)]
struct Drafts {
    statements: Vec<(ClosedStatement, u64)>,
    refused: Vec<TenantNotClosed>,
}

impl Terms {
    fn read(order: &CloseMonth, statements: &Statements, now: WallTime) -> Result<Terms, Problem> {
        let last = statements.iter().next_back();
        let zone = order
            .zone
            .as_deref()
            .or(last.map(|last| last.zone.as_str()));
        let calendar = Calendar::of(zone).map_err(Problem::in_body)?;
        let month = Month::read(Some(&order.month), calendar, now).map_err(Problem::in_body)?;
        if now < month.end() {
            let detail = format!(
                "month: {} has not ended; close it from {} on",
                month.label(),
                month.end().to_rfc3339()
            );
            return Err(Problem::field("month", detail));
        }
        if statements.is_deleted(&month.label()) {
            return Err(Problem::conflict(format!(
                "the statements of {} were deleted, and it can't be closed again",
                month.label()
            )));
        }
        let provider = order
            .provider
            .as_deref()
            .map(str::trim)
            .or(last.map(|last| last.provider.as_str()));
        let Some(provider) = provider else {
            return Err(Problem::field(
                "provider",
                "provider: give your company's name for the first statement (--provider)",
            ));
        };
        if provider.is_empty()
            || provider.chars().count() > PROVIDER_MAX
            || provider.contains(char::is_control)
        {
            return Err(Problem::field(
                "provider",
                format!("provider: write one line of 1 to {PROVIDER_MAX} characters"),
            ));
        }
        Ok(Terms {
            month,
            provider: provider.to_owned(),
            lists_calls: order.calls,
            allows_incomplete: order.incomplete,
            skips_idle: order.tenant.is_none(),
            earlier: order.zone.is_none().then(|| statements.clone()),
            now,
        })
    }

    /// Takes the accounts of one command, and calculates their statements. Blocks while it reads CDRs.
    fn draft(&self, cluster: &Cluster, accounts: &mut VecDeque<Account>, usage: &Usage) -> Drafts {
        let mut drafts = Drafts::default();
        let mut bytes = 0;
        while bytes < COMMAND_BYTES
            && let Some(account) = accounts.pop_front()
        {
            let mut statement = self.month.statement(&account, usage);
            if self.skips_idle
                && account.is_deleted()
                && statement.totals.is_empty()
                && statement.usage.is_empty()
            {
                continue;
            }
            let mut refuse = |reason| {
                drafts.refused.push(TenantNotClosed {
                    tenant_id: account.id().to_string(),
                    reason,
                })
            };
            let previous = self
                .earlier
                .as_ref()
                .and_then(|all| all.get(account.id(), &self.month.previous_label()));
            if let Some(previous) = previous.filter(|previous| previous.zone != self.month.zone()) {
                refuse(format!(
                    "its last month was closed in {}: name the zone with --zone",
                    previous.zone
                ));
                continue;
            }
            if let Some(since) = &statement.complete_since
                && !self.allows_incomplete
            {
                refuse(format!(
                    "calls, fees or payments before {since} may be missing: close it with --incomplete to accept that"
                ));
                continue;
            }
            if self.lists_calls {
                match calls::list(cluster, account.id(), &self.month.times, &statement) {
                    Ok(calls) => statement.calls = Some(calls),
                    Err(error) => {
                        refuse(error.to_string());
                        continue;
                    }
                }
            }
            let unrated = statement.usage.iter().map(|usage| usage.unrated).sum();
            let packed = closed::pack(account.id(), statement, &self.provider, self.now);
            bytes += packed.document.len();
            drafts.statements.push((packed, unrated));
        }
        drafts
    }
}

const PROVIDER_MAX: usize = 200;
/// A command takes no further statement once it has this size, so that calls are committed in between.
const COMMAND_BYTES: usize = 32 << 10;
