//! Calculates a statement from a tenant's journal, balance and usage.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use cluster::{
    Adjustment, Balance, DAY_MS, Dimension, Holding, Journal, Payment, State, Statements,
    UsageQuery, UsageReport, UsageRow, UsageSum,
};
use jiff::civil::Date;
use machine::WallTime;
use trunk::{Money, Resources, Sum, Tenant, TenantId};

use super::document::{
    Statement, StatementAdjustment, StatementBalance, StatementFee, StatementPayment,
    StatementTotal, StatementUsage,
};
use super::fees::{self, Fee};
use super::{rounding, saved_usage};
use crate::billing::usage::{Calendar, Unit};
use crate::problem::Problem;

/// What the state has of a tenant.
pub(super) struct Account {
    id: TenantId,
    /// `None` once it is deleted.
    tenant: Option<Arc<Tenant>>,
    resources: Arc<Resources>,
    journal: Arc<Journal>,
    balance: Balance,
    /// Its calls that a restored backup has summed.
    saved: Arc<Vec<UsageSum>>,
    /// The periods of which a restore may have lost calls.
    gaps: Vec<(WallTime, WallTime)>,
}

impl Account {
    /// `None` if there is no such tenant, nor a journal of a deleted one.
    pub(super) fn of(state: &State, id: &TenantId) -> Option<Account> {
        let resources = state.resources().clone();
        let journal = state.journals().get(&id.key()).cloned();
        let mut tenant = None;
        let mut balance = None;
        if resources.has_tenant(id) {
            tenant = resources.tenants.get(id.name()).cloned();
            balance = state.balance(id.name()).cloned();
        }
        let saved = state
            .saved_usage()
            .and_then(|usage| usage.sums.get(&id.key()))
            .cloned();
        (journal.is_some() || tenant.is_some()).then(|| Account {
            id: id.clone(),
            tenant,
            resources,
            journal: journal.unwrap_or_default(),
            balance: balance.unwrap_or_default(),
            saved: saved.unwrap_or_default(),
            gaps: saved_usage::gaps(state),
        })
    }

    pub(super) const fn id(&self) -> &TenantId {
        &self.id
    }

    pub(super) const fn is_deleted(&self) -> bool {
        self.tenant.is_none()
    }

    /// Its payments with their currencies. Until the first one is in the journal, the balance has them.
    fn payments(&self) -> Vec<(&str, &Payment)> {
        if self.journal.payments.is_empty() {
            self.balance
                .payments
                .iter()
                .map(|payment| (self.balance.currency.as_str(), payment))
                .collect()
        } else {
            self.journal
                .payments
                .iter()
                .map(|(currency, payment)| (currency.as_str(), payment))
                .collect()
        }
    }

    /// The time from which on nothing of a period is missing, if something earlier may be.
    fn complete_since(&self, times: &Range<WallTime>) -> Option<WallTime> {
        let gaps = self.gaps.iter().filter(|(start, _)| *start < times.end);
        gaps.map(|(_, end)| *end).max().max(self.explained_since())
    }

    /// The time from which on the calls and payments explain the balance. What a restore has lost after its backup is
    /// missing in both, so that gap does not count.
    fn explained_since(&self) -> Option<WallTime> {
        let gaps = self
            .gaps
            .iter()
            .filter(|(start, _)| *start == saved_usage::BEGINNING);
        let of_balance = if self.journal.payments.is_empty() {
            self.balance.complete_since()
        } else {
            None
        };
        self.journal
            .complete_since
            .max(gaps.map(|(_, end)| *end).max())
            .max(of_balance)
    }
}

/// The result of [`Month::query`].
pub(super) struct Usage {
    /// By the keys of the tenants. Their names are the direction and the destination.
    rows: BTreeMap<String, Vec<UsageRow>>,
    complete_since: Option<WallTime>,
}

impl Usage {
    pub(super) fn new(report: UsageReport) -> Usage {
        let mut rows: BTreeMap<String, Vec<UsageRow>> = BTreeMap::new();
        for mut row in report.rows {
            if let Some(tenant) = row.names.remove(0) {
                rows.entry(tenant).or_default().push(row);
            }
        }
        Usage {
            rows,
            complete_since: report.complete_since,
        }
    }
}

/// A month of a calendar.
pub(super) struct Month {
    calendar: Calendar,
    /// Its calls and payments lie between these.
    pub(super) times: Range<WallTime>,
    /// Its days, counted from 1970, for fees.
    days: Range<i64>,
    now: WallTime,
}

impl Month {
    pub(super) fn read(
        text: Option<&str>,
        calendar: Calendar,
        now: WallTime,
    ) -> Result<Month, Problem> {
        let this = calendar.date(now).first_of_month();
        let wrong = |why: &str| {
            Problem::parameter(
                "month",
                format!(
                    "month: `{}` {why}",
                    trunk::clipped(text.unwrap_or_default())
                ),
            )
        };
        let first = text
            .map_or(Some(this), Calendar::month)
            .ok_or_else(|| wrong("is not a month: write it as 2026-12"))?;
        let next = match first.last_of_month().tomorrow() {
            Ok(next) if first <= this => next,
            _ => return Err(wrong("has not begun")),
        };
        let day = |date: Date| date.duration_since(Date::constant(1970, 1, 1)).as_hours() / 24;
        let times = calendar.midnight(first)..calendar.midnight(next);
        Ok(Month {
            calendar,
            times,
            days: day(first)..day(next),
            now,
        })
    }

    /// The month as `2026-12`.
    pub(super) fn label(&self) -> String {
        self.calendar.label(Unit::Month, self.times.start)
    }

    /// The month before it, in the same form.
    pub(super) fn previous_label(&self) -> String {
        self.calendar
            .label(Unit::Month, WallTime(self.times.start.0 - 1))
    }

    pub(super) fn zone(&self) -> &str {
        self.calendar.name()
    }

    /// When it has ended in its zone, and in UTC for its fees.
    pub(super) fn end(&self) -> WallTime {
        self.times.end.max(WallTime(self.days.end * DAY_MS))
    }

    /// The query for the calls of this month, and for all later ones: the balance is calculated back from the present one.
    pub(super) fn query(&self) -> UsageQuery {
        let times = self.times.clone();
        UsageQuery {
            since: Some(times.start),
            by: vec![
                Dimension::Tenant,
                Dimension::Direction,
                Dimension::Destination,
            ],
            period: Some(Box::new(move |at| period(&times, at))),
            with_received: true,
            ..UsageQuery::default()
        }
    }

    /// A tenant's rows of this month and of later calls, with those of a restored backup.
    fn rows(&self, account: &Account, usage: &Usage) -> Vec<UsageRow> {
        let saved = account
            .saved
            .iter()
            .filter(|sum| sum.period >= self.times.start);
        let saved = saved.map(|sum| saved_usage::to_row(sum, period(&self.times, sum.period)));
        let own = usage
            .rows
            .get(account.id.key().as_str())
            .into_iter()
            .flatten()
            .cloned();
        UsageRow::merge(own.chain(saved).collect())
    }

    pub(super) fn statement(
        &self,
        account: &Account,
        all_usage: &Usage,
        statements: &Statements,
    ) -> Statement {
        let adjustments = statements.adjustments_of(&account.id, &self.label());
        let tenant = account.tenant.as_deref();
        let fees = self.fees(account);
        let all_rows = self.rows(account, all_usage);
        let rows = || {
            all_rows
                .iter()
                .filter(|row| row.period == Some(self.times.start))
        };
        let payments = account
            .payments()
            .into_iter()
            .filter(|(_, payment)| self.times.contains(&payment.at));
        let payments: Vec<(&str, &Payment)> = payments.collect();
        let complete_since = account
            .complete_since(&self.times)
            .max(all_usage.complete_since);
        let complete_since = complete_since.filter(|at| *at > self.times.start);
        let is_balanced = tenant.is_some_and(|tenant| tenant.credit.is_some())
            && account.explained_since().max(all_usage.complete_since) <= Some(self.times.start)
            && account
                .journal
                .balanced_since
                .is_none_or(|since| since <= self.times.start);
        let payment = |(currency, payment): &(&str, &Payment)| StatementPayment {
            id: payment.id.clone(),
            date: self.calendar.label(Unit::Day, payment.at),
            amount: payment.amount.to_string(),
            currency: (*currency).to_owned(),
        };
        Statement {
            number: None,
            closed_at: None,
            provider: None,
            tenant: account.id.name().to_string(),
            tenant_id: account.id.to_string(),
            display_name: tenant
                .and_then(|tenant| tenant.display_name.as_deref())
                .map(str::to_owned),
            reference: tenant
                .and_then(|tenant| tenant.reference.as_deref())
                .map(str::to_owned),
            month: self.label(),
            zone: self.zone().to_owned(),
            provisional: self.now < self.end(),
            complete_since: complete_since.map(|at| at.min(self.now).to_rfc3339()),
            totals: totals(&fees, rows(), &payments, &adjustments),
            adjustments: adjustments.iter().map(|one| self.adjustment(one)).collect(),
            fees: fees.into_iter().map(fee).collect(),
            usage: rows()
                .filter(|row| row.figures.answered > 0)
                .map(usage)
                .collect(),
            payments: payments.iter().map(payment).collect(),
            balance: if is_balanced {
                self.balance(account, &all_rows)
            } else {
                None
            },
            calls: None,
        }
    }

    fn adjustment(&self, adjustment: &Adjustment) -> StatementAdjustment {
        StatementAdjustment {
            id: adjustment.id.clone(),
            date: self.calendar.label(Unit::Day, adjustment.at),
            description: adjustment.description.clone(),
            amount: adjustment.amount.to_string(),
            currency: adjustment.currency.clone(),
        }
    }

    fn fees(&self, account: &Account) -> Vec<Fee> {
        let today = self.now.0.div_euclid(DAY_MS);
        // The journal follows the resources by some seconds.
        let mut live = Vec::new();
        if let Some(tenant) = &account.tenant
            && self.days.contains(&today)
        {
            live = Holding::all(&account.resources, |name| *name == tenant.name)
                .remove(&tenant.name)
                .unwrap_or_default();
        }
        fees::of_month(self.days.clone(), today, |day| {
            if day == today {
                &live
            } else {
                account.journal.holdings_on(day)
            }
        })
    }

    /// The balance at both ends of the month, calculated back from the present one.
    fn balance(&self, account: &Account, rows: &[UsageRow]) -> Option<StatementBalance> {
        let currency = account.balance.currency.as_str();
        if currency.is_empty() {
            return None;
        }
        let calls = |period| -> i128 {
            let rows = rows.iter().filter(|row| {
                (row.period, row.currency.as_deref()) == (Some(period), Some(currency))
            });
            rows.map(|row| i128::from(row.figures.amount)).sum()
        };
        let paid = |times: Range<WallTime>| -> i128 {
            let payments = account
                .payments()
                .into_iter()
                .filter(|(of, payment)| *of == currency && times.contains(&payment.at));
            payments
                .map(|(_, payment)| i128::from(payment.amount.0))
                .sum()
        };
        // CDRs from after a restored backup were never taken from its balance.
        let unpaid = |times: Range<WallTime>| -> i128 {
            let sums = account.saved.iter().filter(|sum| {
                times.contains(&sum.period) && sum.currency.as_deref() == Some(currency)
            });
            sums.map(|sum| i128::from(sum.unpaid)).sum()
        };
        let later = self.times.end..WallTime(i64::MAX);
        let closing = i128::from(account.balance.money.0) - paid(later.clone())
            + calls(self.times.end)
            - unpaid(later);
        let paid = paid(self.times.clone());
        let calls = calls(self.times.start) - unpaid(self.times.clone());
        Some(StatementBalance {
            currency: currency.to_owned(),
            opening: amount(closing - paid + calls),
            paid: amount(paid),
            calls: amount(calls),
            closing: amount(closing),
            rounding: None,
        })
    }
}

/// The start of the month for a time within it, else its end.
fn period(month: &Range<WallTime>, at: WallTime) -> WallTime {
    if at < month.end {
        month.start
    } else {
        month.end
    }
}

fn fee(fee: Fee) -> StatementFee {
    StatementFee {
        item: fee.item.to_owned(),
        tariff: fee.tariff.to_string(),
        monthly: fee.monthly.to_string(),
        days: fee.days,
        amount: fee.amount.to_string(),
        currency: fee.currency,
    }
}

fn usage(row: &UsageRow) -> StatementUsage {
    StatementUsage {
        destination: row.names.last().cloned().flatten(),
        direction: row.names.first().cloned().flatten().unwrap_or_default(),
        calls: row.figures.answered,
        unrated: row.figures.unrated,
        billed_s: row.figures.billed_s,
        amount: row
            .currency
            .as_ref()
            .map(|_| Money(row.figures.amount).to_string()),
        currency: row.currency.clone(),
    }
}

fn totals<'a>(
    fees: &[Fee],
    rows: impl Iterator<Item = &'a UsageRow>,
    payments: &[(&str, &Payment)],
    adjustments: &[Arc<Adjustment>],
) -> Vec<StatementTotal> {
    #[derive(Default)]
    struct Sums {
        fees: i128,
        calls: i128,
        paid: i128,
        adjusted: Option<i128>,
    }

    let mut sums: BTreeMap<&str, Sums> = BTreeMap::new();
    for fee in fees {
        sums.entry(&fee.currency).or_default().fees += i128::from(fee.amount.0);
    }
    for (currency, row) in rows.filter_map(|row| Some((row.currency.as_deref()?, row))) {
        sums.entry(currency).or_default().calls += i128::from(row.figures.amount);
    }
    for (currency, payment) in payments {
        sums.entry(currency).or_default().paid += i128::from(payment.amount.0);
    }
    for adjustment in adjustments {
        let sum = &mut sums.entry(&adjustment.currency).or_default().adjusted;
        *sum.get_or_insert(0) += i128::from(adjustment.amount.0);
    }
    let totals = sums.into_iter().map(|(currency, sums)| {
        let Sums {
            fees,
            calls,
            paid,
            adjusted,
        } = sums;
        let total = fees + calls + adjusted.unwrap_or(0);
        let total_minor = rounding::to_minor(total, currency);
        StatementTotal {
            currency: currency.to_owned(),
            fees: amount(fees),
            calls: amount(calls),
            adjustments: adjusted.map(amount),
            total: amount(total),
            paid: amount(paid),
            total_minor,
            total_rounded: rounding::minor_text(total_minor, currency),
        }
    });
    totals.collect()
}

fn amount(millionths: i128) -> String {
    Sum(millionths.clamp(i64::MIN.into(), i64::MAX.into()) as i64).to_string()
}
