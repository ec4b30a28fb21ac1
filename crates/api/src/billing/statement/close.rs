//! POST /v1/statements: closes a month for one tenant or for all.
//!
//! The state numbers each statement as it stores it, and ignores one whose month is closed. So a request that was
//! interrupted can be repeated at any node, and no number is skipped or given twice.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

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
use super::document::{Statement, StatementCall, StatementTotal};
use super::month::{Account, Month, Usage};
use super::{calls, find_tenant};
use crate::access::Client;
use crate::billing::usage::{Calendar, Queries};
use crate::commit::{await_commit, fenced};
use crate::http::{JsonBody, blocking};
use crate::json::Rows;
use crate::problem::Problem;

/// An order to close a month.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseMonth {
    /// 2026-12. It must have ended, in `zone` and in UTC
    pub month: String,
    /// A name or an id; left out: all tenants
    pub tenant: Option<String>,
    /// The IANA time zone in which the month begins and ends; left out: that of the last statement, else UTC
    pub zone: Option<String>,
    /// The provider's name on the statements; left out: that of the last statement, else the brand's
    pub provider: Option<String>,
    /// Whether each statement lists its calls
    #[serde(default)]
    pub calls: bool,
    /// Whether a month is closed although some of its calls, fees or payments may be missing
    #[serde(default)]
    pub incomplete: bool,
    /// Whether nothing is stored, and the response has `preview`
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
    /// `next` of the response before
    pub after: Option<String>,
    /// At most so many tenants are closed now; all if left out
    pub limit: Option<usize>,
}

/// The result of an order to close a month.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct MonthClosed {
    /// The new statements
    #[schema(value_type = Vec<StatementRow>)]
    pub items: Rows<StatementRow>,
    /// With `dry_run`: the statements that would be stored
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<StatementPreview>>)]
    pub preview: Option<Rows<StatementPreview>>,
    /// The number of tenants whose month was closed before
    pub already_closed: usize,
    /// The tenants whose month stays open
    #[schema(value_type = Vec<TenantNotClosed>)]
    pub refused: Rows<TenantNotClosed>,
    /// The number of answered calls on the new statements that have no price, and are not in the totals
    pub unrated: u64,
    /// Without `dry_run`: the ids of those calls, up to 100 of a tenant, if their records exist
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrated_ids: Option<Vec<String>>,
    /// Earlier months of these tenants that are open and have charges or credits; left out if there are none
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The number of tenants that follow `next`
    pub remaining: usize,
    /// Set if `limit` has ended the work: send it as `after`
    pub next: Option<String>,
}

/// A statement that a close would store, in short.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementPreview {
    pub tenant_id: String,
    pub zone: String,
    /// One for each currency
    pub totals: Vec<StatementTotal>,
    /// The number of answered calls that have no price
    pub unrated: u64,
    /// The first 100 of them whose records exist, or 10,000 if the order names the tenant
    pub unrated_calls: Vec<StatementCall>,
}

/// The closes that `limit` has interrupted lately. Their next requests need not sum the month again.
#[derive(Clone, Default)]
pub(crate) struct Unfinished(Arc<Mutex<Vec<(Position, Run)>>>);

/// What the request that continues a close must have.
struct Position {
    times: std::ops::Range<WallTime>,
    is_preview: bool,
    after: Option<String>,
    /// Figures are not reused after a pause, in which the operator may have changed something.
    at: WallTime,
}

/// The accounts that are left, and their usage at the same moment.
struct Run {
    accounts: VecDeque<Account>,
    usage: Arc<Usage>,
}

impl Unfinished {
    fn take(&self, wanted: Position) -> Option<Run> {
        let mut runs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        runs.retain(|(position, _)| wanted.at.0.abs_diff(position.at.0) < PAUSE_MS_MAX);
        let index = runs.iter().rposition(|(position, _)| {
            position.times == wanted.times
                && position.is_preview == wanted.is_preview
                && position.after == wanted.after
        })?;
        Some(runs.remove(index).1)
    }

    fn keep(&self, position: Position, run: Run) {
        let mut runs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if runs.len() >= UNFINISHED_MAX {
            runs.remove(0);
        }
        runs.push((position, run));
    }
}

/// A tenant whose month stays open.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct TenantNotClosed {
    pub tenant_id: String,
    pub reason: String,
}

/// POST /v1/statements.
pub(crate) async fn close(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(queries): Extension<Queries>,
    Extension(unfinished): Extension<Unfinished>,
    JsonBody(order): JsonBody<CloseMonth>,
) -> Result<Json<MonthClosed>, Problem> {
    closed::check_version(&node).await?;
    let now = node.wall();
    // A node that lags behind, or is cut off, would store outdated figures for good.
    await_commit(node.cluster().catch_up())
        .await?
        .ok_or_else(fenced)?;
    let statements = node.cluster().read(|state| state.statements().clone());
    let brand = node.cluster().read(|state| state.brand().name.clone());
    let terms = Arc::new(Terms::read(&order, &statements, brand.as_deref(), now)?);
    let mut result = MonthClosed {
        preview: order.dry_run.then(Rows::default),
        ..MonthClosed::default()
    };
    let position = |after: &Option<String>| Position {
        times: terms.month.times.clone(),
        is_preview: order.dry_run,
        after: after.clone(),
        at: node.wall(),
    };
    let resumed = if order.tenant.is_none() {
        unfinished.take(position(&order.after))
    } else {
        None
    };
    let mut run = match resumed {
        Some(run) => run,
        None => {
            let tenants = select(&node, &order)?;
            if tenants.iter().all(|id| terms.is_closed(id)) {
                result.already_closed = tenants.len();
                return Ok(Json(result));
            }
            Run::start(&node, &queries, &terms.month, &tenants).await?
        }
    };
    let mut accounts = run.take_open(&terms, order.limit, &mut result);
    for account in &accounts {
        result.warnings.extend(terms.forgotten_months(account.id()));
    }
    let mut closed_tenants = Vec::new();
    while !accounts.is_empty() {
        let cluster = node.cluster().clone();
        let terms = terms.clone();
        let usage = run.usage.clone();
        let work = move || (terms.draft(&cluster, &mut accounts, &usage), accounts);
        let (drafts, rest) = blocking::off_thread(work).await?;
        accounts = rest;
        closed_tenants.extend(commit(&node, drafts, &mut result).await?);
    }
    if result.next.is_some() {
        unfinished.keep(position(&result.next), run);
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

impl Run {
    async fn start(
        node: &NodeHandle,
        queries: &Queries,
        month: &Month,
        tenants: &[TenantId],
    ) -> Result<Run, Problem> {
        let mut query = month.query();
        if let [only] = tenants {
            query.only.push((Dimension::Tenant, only.key().to_string()));
        }
        let read_state = |state: &cluster::State| {
            tenants
                .iter()
                .filter_map(|id| Account::of(state, id))
                .collect()
        };
        let (accounts, _, report): (VecDeque<Account>, _, _) =
            queries.run(node, query, read_state).await?;
        let usage = Arc::new(blocking::off_thread(move || Usage::new(report)).await?);
        Ok(Run { accounts, usage })
    }

    /// Takes the accounts whose month is closed now. The others are counted in `result`.
    fn take_open(
        &mut self,
        terms: &Terms,
        limit: Option<usize>,
        result: &mut MonthClosed,
    ) -> VecDeque<Account> {
        let limit = limit.unwrap_or(usize::MAX).max(1);
        let mut open = VecDeque::new();
        while open.len() < limit
            && let Some(account) = self.accounts.pop_front()
        {
            if terms.is_closed(account.id()) {
                result.already_closed += 1;
            } else {
                open.push_back(account);
            }
        }
        result.remaining = self.accounts.len();
        if result.remaining > 0 {
            result.next = open.back().map(|account| account.id().to_string());
        }
        open
    }
}

/// The tenants of an order that follow its `after`.
fn select(node: &NodeHandle, order: &CloseMonth) -> Result<Vec<TenantId>, Problem> {
    let (resources, journals) = node
        .cluster()
        .read(|state| (state.resources().clone(), state.journals().clone()));
    let mut all = BTreeSet::new();
    if let Some(name) = &order.tenant {
        all.insert(find_tenant(node, name)?);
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
    all.retain(|id| after.as_ref().is_none_or(|after| id > after));
    Ok(all.into_iter().collect())
}

/// Stores statements, and adds the outcome of each to `result`. Returns the tenants whose month it has closed.
async fn commit(
    node: &NodeHandle,
    drafts: Drafts,
    result: &mut MonthClosed,
) -> Result<Vec<TenantId>, Problem> {
    result.refused.extend(drafts.refused);
    for preview in drafts.previews {
        result.unrated += preview.unrated;
        result.preview.get_or_insert_default().push(preview);
    }
    if drafts.statements.is_empty() {
        return Ok(Vec::new());
    }
    let statements = drafts
        .statements
        .iter()
        .map(|draft| (draft.packed.clone(), draft.adjustments as u64))
        .collect();
    await_commit(node.cluster().close_statements(statements))
        .await?
        .ok_or_else(fenced)?;
    let statements = node.cluster().read(|state| state.statements().clone());
    let mut tenants = Vec::new();
    for Draft {
        packed: draft,
        unrated_ids,
        unrated,
        adjustments,
    } in drafts.statements
    {
        match statements.get(&draft.tenant, &draft.month) {
            Some(stored) if stored.document == draft.document => {
                result.items.push(StatementRow::of(stored));
                result.unrated += unrated;
                if unrated > 0 {
                    result
                        .unrated_ids
                        .get_or_insert_default()
                        .extend(unrated_ids);
                }
                tenants.push(draft.tenant);
            }
            Some(_) => result.already_closed += 1,
            None if statements.adjustments_of(&draft.tenant, &draft.month).len() != adjustments => {
                result.refused.push(TenantNotClosed {
                    tenant_id: draft.tenant.to_string(),
                    reason: "it has just got a charge or credit: close it again".to_owned(),
                });
            }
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
    /// A tenant's zone changes only if the order names one.
    names_zone: bool,
    /// In a preview: the most unrated calls of a tenant that are listed.
    preview_calls: Option<usize>,
    /// The statements and adjustments so far.
    earlier: Statements,
    now: WallTime,
}

/// A statement that is not stored yet, with the numbers of its unrated calls and its adjustments.
struct Draft {
    packed: ClosedStatement,
    unrated: u64,
    unrated_ids: Vec<String>,
    adjustments: usize,
}

/// The statements of one command.
#[derive(Default)]
struct Drafts {
    statements: Vec<Draft>,
    previews: Vec<StatementPreview>,
    refused: Vec<TenantNotClosed>,
}

impl Terms {
    fn read(
        order: &CloseMonth,
        statements: &Statements,
        brand: Option<&str>,
        now: WallTime,
    ) -> Result<Terms, Problem> {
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
            .or(last.map(|last| last.provider.as_str()))
            .or(brand);
        // A preview does not show the name.
        let Some(provider) = provider.or(order.dry_run.then_some("-")) else {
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
            names_zone: order.zone.is_some(),
            preview_calls: order.dry_run.then_some(match order.tenant {
                Some(_) => UNRATED_OF_ONE_MAX,
                None => UNRATED_MAX,
            }),
            earlier: statements.clone(),
            now,
        })
    }

    fn is_closed(&self, tenant: &TenantId) -> bool {
        self.earlier.get(tenant, &self.month.label()).is_some()
    }

    /// Warns of earlier months that have charges and are still open, since no statement has those charges.
    fn forgotten_months(&self, tenant: &TenantId) -> Option<String> {
        let months = self
            .earlier
            .adjusted_months_before(tenant, &self.month.label());
        let first = *months.first()?;
        Some(format!(
            "{tenant} has charges or credits in {}, which no closed statement has: bill them with `banyan month close {first} \
             --tenant {tenant}`",
            Vec::from_iter(months).join(" and ")
        ))
    }

    fn preview(
        &self,
        cluster: &Cluster,
        tenant: &TenantId,
        statement: Statement,
        calls_max: usize,
    ) -> Result<StatementPreview, cluster::ProjectionError> {
        let unrated: u64 = statement.usage.iter().map(|usage| usage.unrated).sum();
        let limit = calls_max.min(usize::try_from(unrated).unwrap_or(usize::MAX));
        Ok(StatementPreview {
            unrated_calls: calls::unpriced(cluster, tenant, &self.month.times, limit)?,
            tenant_id: statement.tenant_id,
            zone: statement.zone,
            totals: statement.totals,
            unrated,
        })
    }

    /// Takes the accounts of one command, and calculates their statements. Blocks while it reads CDRs.
    fn draft(&self, cluster: &Cluster, accounts: &mut VecDeque<Account>, usage: &Usage) -> Drafts {
        let mut drafts = Drafts::default();
        let mut bytes = 0;
        while bytes < COMMAND_BYTES
            && let Some(account) = accounts.pop_front()
        {
            let mut statement = self.month.statement(&account, usage, &self.earlier);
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
            if !self.names_zone
                && let Some(previous) = self.earlier.get(account.id(), &self.month.previous_label())
                && previous.zone != self.month.zone()
            {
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
                    "calls, fees or payments before {since} may be missing: add --incomplete to accept that"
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
            if let Some(calls_max) = self.preview_calls {
                match self.preview(cluster, account.id(), statement, calls_max) {
                    Ok(preview) => drafts.previews.push(preview),
                    Err(error) => refuse(error.to_string()),
                }
                continue;
            }
            let adjustments = statement.adjustments.len();
            let unrated: u64 = statement.usage.iter().map(|usage| usage.unrated).sum();
            let limit = unrated.min(UNRATED_MAX as u64) as usize;
            // The statement needs no records, so those that can't be read don't keep the month open.
            let unpriced = calls::unpriced(cluster, account.id(), &self.month.times, limit)
                .unwrap_or_default();
            let packed = closed::pack(account.id(), statement, &self.provider, self.now);
            bytes += packed.document.len();
            drafts.statements.push(Draft {
                packed,
                unrated_ids: unpriced.into_iter().map(|call| call.id).collect(),
                unrated,
                adjustments,
            });
        }
        drafts
    }
}

const UNRATED_MAX: usize = 100;
const UNRATED_OF_ONE_MAX: usize = 10_000;
/// Each holds the usage of a month.
const UNFINISHED_MAX: usize = 4;
const PAUSE_MS_MAX: u64 = 10_000;
const PROVIDER_MAX: usize = 200;
/// A command takes no further statement once it has this size, so that calls are committed in between.
const COMMAND_BYTES: usize = 32 << 10;
