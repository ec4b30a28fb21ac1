//! The list of calls of a statement.

use std::collections::BTreeMap;
use std::ops::Range;

use cluster::{CdrFilter, Cluster, ProjectionError, State};
use machine::WallTime;
use thiserror::Error;
use trunk::{Money, TenantId};

use super::document::{Statement, StatementCall};
use crate::record::Record;
use crate::view::{RecordView, TenantView};

/// Why a statement can't have its calls.
#[derive(Debug, Error)]
pub(super) enum ListError {
    #[error(
        "it has more than {CALLS_MAX} calls: close it without the list, and export them with `banyan get cdrs`"
    )]
    TooMany,
    #[error(
        "the records of some of its calls are deleted, or not on this node yet: close it without the list of calls"
    )]
    Incomplete,
    #[error(transparent)]
    Disk(#[from] ProjectionError),
}

/// The answered calls of a tenant's statement, as that tenant may see them. Blocks while it reads.
pub(super) fn list(
    cluster: &Cluster,
    tenant: &TenantId,
    times: &Range<WallTime>,
    statement: &Statement,
) -> Result<Vec<StatementCall>, ListError> {
    match statement.usage.iter().map(|usage| usage.calls).sum::<u64>() {
        0 => return Ok(Vec::new()),
        count if count > CALLS_MAX => return Err(ListError::TooMany),
        _ => {}
    }
    let calls = read(cluster, tenant, times, usize::MAX, |_| true)?;
    if is_complete(&calls, statement) {
        Ok(calls)
    } else {
        Err(ListError::Incomplete)
    }
}

/// The first of a tenant's answered calls for which its tariff has no rate. Blocks while it reads.
pub(super) fn unpriced(
    cluster: &Cluster,
    tenant: &TenantId,
    times: &Range<WallTime>,
    limit: usize,
) -> Result<Vec<StatementCall>, ProjectionError> {
    read(cluster, tenant, times, limit, |call| {
        call.currency.is_some() && call.amount.is_none()
    })
}

fn read(
    cluster: &Cluster,
    tenant: &TenantId,
    times: &Range<WallTime>,
    limit: usize,
    is_wanted: fn(&StatementCall) -> bool,
) -> Result<Vec<StatementCall>, ProjectionError> {
    let filter = CdrFilter {
        tenant: Some(tenant.clone()),
        since: Some(times.start),
        until: Some(times.end),
        includes_received: true,
        ..CdrFilter::default()
    };
    let view = RecordView::new(
        &filter,
        Some(TenantView::new(tenant.clone(), cluster.read(State::owners))),
    );
    let mut search = cluster.search_cdrs(&filter);
    let mut calls = Vec::new();
    while calls.len() < limit
        && let Some(lines) = search.step()?
    {
        for record in String::from_utf8_lossy(&lines)
            .lines()
            .flat_map(Record::parse)
        {
            calls.extend(answered(&view.record(&record)).filter(is_wanted));
        }
    }
    calls.truncate(limit);
    Ok(calls)
}

fn answered(record: &Record) -> Option<StatementCall> {
    Some(StatementCall {
        answered_at: record.answered_at.clone()?,
        id: record.id.clone(),
        direction: record.direction.clone(),
        from: record.from.clone(),
        to: record.to.clone(),
        destination: record.destination.clone(),
        duration_ms: record.duration_ms,
        billed_s: record.billed_s,
        amount: record.amount.clone(),
        currency: record.currency.clone(),
    })
}

/// Whether the calls add up to the statement's totals.
fn is_complete(calls: &[StatementCall], statement: &Statement) -> bool {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    for call in calls {
        if let (Some(currency), Some(amount)) = (
            &call.currency,
            call.amount.as_deref().and_then(Money::parse),
        ) {
            let sum = sums.entry(currency).or_default();
            *sum = sum.saturating_add(amount.0);
        }
    }
    let listed = |currency: &str| Money(sums.get(currency).copied().unwrap_or(0));
    calls.len() as u64 >= statement.usage.iter().map(|usage| usage.calls).sum()
        && statement
            .totals
            .iter()
            .all(|total| Money::parse(&total.calls) == Some(listed(&total.currency)))
}

/// This many calls take about 1.5 MB in the state, and fit into one command.
const CALLS_MAX: u64 = 50_000;
