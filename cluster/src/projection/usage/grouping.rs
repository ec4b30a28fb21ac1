//! Adds the rows of rollups up to the rows of an answer.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use machine::WallTime;

use super::block::{Body, Key, NameTable, QUARTER_MS};
use super::figures::Figures;
use super::query::UsageQuery;
use super::record::{NAMES, RECEIVED};

/// A field of CDRs by which usage is grouped or filtered. The values are indexes into a rollup's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dimension {
    /// The [key](trunk::TenantId::key) of the tenant.
    Tenant = 0,
    /// The trunk that is billed.
    Trunk = 1,
    /// The gateway of the call, or of an attempt.
    Gateway = 2,
    /// The destination name of the rate.
    Destination = 3,
    /// `in`, `out` or `forward`.
    Direction = 4,
}

const DIRECTION: usize = Dimension::Direction as usize;
const CURRENCY: usize = 5;
const COST_CURRENCY: usize = 6;

/// The usage of one group in one currency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageRow {
    /// The start of its period, if the query has periods.
    pub period: Option<WallTime>,
    /// Its value of each dimension of the query, in that order.
    pub names: Vec<Option<String>>,
    /// Of `figures.amount`.
    pub currency: Option<String>,
    /// Of `figures.cost`.
    pub cost_currency: Option<String>,
    /// The sums.
    pub figures: Figures,
}

/// The groups of a query so far.
pub(super) struct Grouping<'a> {
    query: &'a UsageQuery,
    names: NameTable,
    /// Keys have the start of a period, and 0 for what is not grouped by.
    groups: BTreeMap<Key, Figures>,
}

impl<'a> Grouping<'a> {
    pub(super) fn new(query: &'a UsageQuery) -> Grouping<'a> {
        Grouping {
            query,
            names: NameTable::default(),
            groups: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    /// Adds the rows of these quarter-hours that pass the query's filters. `minute` is their period, if it is that short.
    pub(super) fn add(&mut self, body: &Body, quarters: &Range<i64>, minute: Option<i64>) {
        let query = self.query;
        let mut filters = Vec::new();
        for (dimension, name) in &query.only {
            // No row matches a name that the block does not have.
            let Some(number) = body.number_of(name) else {
                return;
            };
            filters.push((*dimension as usize, number));
        }
        let mut grouped_fields: Vec<usize> = query
            .by
            .iter()
            .map(|by| *by as usize)
            .chain([CURRENCY])
            .collect();
        if query.with_cost {
            grouped_fields.push(COST_CURRENCY);
        }
        // The query's number of each of the body's texts, once it is needed.
        let mut numbers = vec![0; body.names.len()];
        // Rows are ordered by quarter-hour, so the start of the period is computed once for each.
        let mut last_quarter = i64::MIN;
        let mut period_start = 0;
        let received = body.number_of(RECEIVED);
        let with_received =
            query.with_received || query.only.iter().any(|(by, _)| *by == Dimension::Tenant);
        for ((quarter, names), figures) in &body.rows {
            if !quarters.contains(quarter)
                || filters
                    .iter()
                    .any(|(field, number)| names[*field] != *number)
            {
                continue;
            }
            let is_received = Some(names[DIRECTION]) == received;
            if is_received && !with_received {
                continue;
            }
            if let Some(start) = &query.period
                && last_quarter != *quarter
            {
                last_quarter = *quarter;
                period_start = start(WallTime(quarter.saturating_mul(QUARTER_MS))).0;
            }
            let mut key = [0; NAMES];
            for &field in &grouped_fields {
                // Number 0 means no text, and wraps to an index that does not exist.
                let at = (names[field] as usize).wrapping_sub(1);
                if let Some((number, name)) = numbers.get_mut(at).zip(body.names.get(at)) {
                    if *number == 0 {
                        *number = self.names.number(name);
                    }
                    key[field] = *number;
                }
            }
            // To the called tenant, a received call is an incoming one.
            if is_received && key[DIRECTION] != 0 {
                key[DIRECTION] = self.names.number("in");
            }
            self.groups
                .entry((minute.unwrap_or(period_start), key))
                .or_default()
                .add(figures);
        }
    }

    /// The rows, ordered by period, names and currencies.
    pub(super) fn finish(self) -> Vec<UsageRow> {
        let query = self.query;
        let texts = self.names.into_names();
        let text = |number: u32| texts.get((number as usize).wrapping_sub(1)).cloned();
        let row = |((period, key), figures): (Key, Figures)| UsageRow {
            period: query.period.as_ref().map(|_| WallTime(period)),
            names: query.by.iter().map(|by| text(key[*by as usize])).collect(),
            currency: text(key[CURRENCY]),
            cost_currency: text(key[COST_CURRENCY]),
            figures,
        };
        UsageRow::merge(self.groups.into_iter().map(row).collect())
    }
}

impl UsageRow {
    /// Orders rows, and adds up those of one group and currency.
    pub fn merge(mut rows: Vec<UsageRow>) -> Vec<UsageRow> {
        rows.sort_unstable_by(|a, b| a.order().cmp(&b.order()));
        rows.chunk_by(|a, b| (a.period, &a.names) == (b.period, &b.names))
            .flat_map(merged)
            .collect()
    }

    fn order(&self) -> impl Ord {
        (
            self.period,
            &self.names,
            &self.currency,
            &self.cost_currency,
        )
    }
}

/// Adds each row that lacks a currency, and so has no money of that kind, to the busiest row that agrees with its other one.
fn merged(group: &[UsageRow]) -> Vec<UsageRow> {
    let mut sorted = group.to_vec();
    sorted.sort_by_key(|row| {
        (
            row.currency.is_none(),
            row.cost_currency.is_none(),
            Reverse(row.figures.calls),
        )
    });
    let mut rows: Vec<UsageRow> = Vec::new();
    for row in sorted {
        let agree = |a: &Option<String>, b: &Option<String>| a.is_none() || b.is_none() || a == b;
        let fits = |merged: &&mut UsageRow| {
            agree(&merged.currency, &row.currency)
                && agree(&merged.cost_currency, &row.cost_currency)
        };
        match rows.iter_mut().find(fits) {
            Some(into) => {
                into.figures.add(&row.figures);
                into.currency = into.currency.take().or(row.currency);
                into.cost_currency = into.cost_currency.take().or(row.cost_currency);
            }
            None => rows.push(row),
        }
    }
    rows.sort_unstable_by(|a, b| a.order().cmp(&b.order()));
    rows
}
