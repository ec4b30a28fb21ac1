//! Tenants' journals and statements, and the alerts about their money.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, Vector};
use machine::WallTime;
use record::Cdr;
use serde::{Deserialize, Serialize};
use trunk::{Name, Resources};

use super::balances::Balances;
use super::digest::Mixer;
use super::{Calendar, State};
use crate::codec;
use crate::command::Refused;
use crate::model::adjustment::Adjustment;
use crate::model::balance::Payment;
use crate::model::billing::{AlertKind, BillingOrder, DAY_MS, Holding, Journal, TenantAlert};
use crate::model::skipped::Skipped;
use crate::model::statement::{
    ClosedStatement, SavedUsage, Statements, StatementsHead, UsageExtent, UsageSum,
};
use crate::model::unpriced::UnpricedCall;

/// The billing part of the state. Its changes are added to the state's `history` digest.
#[derive(Clone, Debug, Default)]
pub(super) struct Billing {
    /// By the keys of tenants. A journal outlives its tenant, for the last statement.
    journals: OrdMap<Name, Arc<Journal>>,
    raised: OrdMap<(Name, AlertKind), Arc<TenantAlert>>,
    /// The last call without a price of each trunk, while its alert is raised.
    unpriced: OrdMap<Name, Arc<UnpricedCall>>,
    /// The last alerts that were raised or cleared, for sinks, and how many there ever were.
    log: Vector<Logged>,
    made: u64,
    /// When a backup without usage was restored.
    restored_at: Option<WallTime>,
    statements: Statements,
    /// The usage of a backup, or of the one that was restored.
    saved_usage: Option<SavedUsage>,
}

/// A part of [`Billing`] in a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) enum Part {
    Head(u64, Option<WallTime>),
    Journal(Name, Arc<Journal>),
    Raised(Arc<TenantAlert>),
    Logged(Arc<TenantAlert>),
    /// Since version 15, as is the next.
    Unpriced(Arc<UnpricedCall>),
    LoggedUnpriced(Arc<UnpricedCall>, Option<WallTime>),
    /// Since version 16.
    Books(BooksRow),
}

/// A row of the statements or of the saved usage, in a snapshot or a restore.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum BooksRow {
    StatementsHead(StatementsHead),
    Statement(Arc<ClosedStatement>),
    UsageExtent(UsageExtent),
    /// After the extent.
    Usage(Name, Arc<Vec<UsageSum>>),
    /// Since version 17.
    Adjustment(Arc<Adjustment>),
}

impl BooksRow {
    /// The rows of statements and saved usage.
    pub(super) fn all(
        statements: Statements,
        usage: Option<SavedUsage>,
    ) -> impl Iterator<Item = BooksRow> + Send {
        let adjustments: Vec<_> = statements.adjustments().cloned().collect();
        let (head, statements) = statements.into_rows();
        let usage = usage.into_iter().flat_map(|usage| {
            let sums = usage
                .sums
                .into_iter()
                .map(|(tenant, sums)| BooksRow::Usage(tenant, sums));
            std::iter::once(BooksRow::UsageExtent(usage.extent)).chain(sums)
        });
        head.map(BooksRow::StatementsHead)
            .into_iter()
            .chain(statements.map(BooksRow::Statement))
            .chain(adjustments.into_iter().map(BooksRow::Adjustment))
            .chain(usage)
    }
}

/// An alert that was raised or cleared.
#[derive(Clone, Debug)]
enum Logged {
    Tenant(Arc<TenantAlert>),
    /// With the time, if it was cleared.
    Unpriced(Arc<UnpricedCall>, Option<WallTime>),
}

impl Billing {
    pub(super) fn into_parts(self) -> impl Iterator<Item = Part> + Send {
        let head = (self.made > 0 || self.restored_at.is_some())
            .then_some(Part::Head(self.made, self.restored_at));
        let journals = self.journals.into_iter();
        let raised = self.raised.into_iter();
        let unpriced = self.unpriced.into_iter();
        head.into_iter()
            .chain(journals.map(|(tenant, journal)| Part::Journal(tenant, journal)))
            .chain(raised.map(|(_, alert)| Part::Raised(alert)))
            .chain(unpriced.map(|(_, call)| Part::Unpriced(call)))
            .chain(self.log.into_iter().map(|logged| match logged {
                Logged::Tenant(alert) => Part::Logged(alert),
                Logged::Unpriced(call, cleared_at) => Part::LoggedUnpriced(call, cleared_at),
            }))
            .chain(BooksRow::all(self.statements, self.saved_usage).map(Part::Books))
    }

    pub(super) fn take(&mut self, part: Part) {
        match part {
            Part::Head(made, restored_at) => {
                self.made = made;
                self.restored_at = restored_at;
            }
            Part::Journal(tenant, journal) => {
                self.journals.insert(tenant, journal);
            }
            Part::Raised(alert) => {
                self.raised
                    .insert((alert.tenant.clone(), alert.kind), alert);
            }
            Part::Logged(alert) => self.log.push_back(Logged::Tenant(alert)),
            Part::Unpriced(call) => {
                self.unpriced.insert(call.trunk.clone(), call);
            }
            Part::LoggedUnpriced(call, cleared_at) => {
                self.log.push_back(Logged::Unpriced(call, cleared_at))
            }
            Part::Books(row) => self.take_books(row),
        }
    }

    fn take_books(&mut self, row: BooksRow) {
        match row {
            BooksRow::StatementsHead(head) => self.statements.put_head(&head),
            BooksRow::Statement(statement) => self.statements.put(statement),
            BooksRow::Adjustment(adjustment) => self.statements.put_adjustment(adjustment),
            BooksRow::UsageExtent(extent) => {
                self.saved_usage = Some(SavedUsage {
                    extent,
                    ..SavedUsage::default()
                })
            }
            BooksRow::Usage(tenant, sums) => {
                if let Some(usage) = &mut self.saved_usage {
                    usage.sums.insert(tenant, sums);
                }
            }
        }
    }

    /// The journals and statements alone, for a backup.
    pub(super) fn at_rest(&self) -> Billing {
        Billing {
            journals: self.journals.clone(),
            statements: self.statements.clone(),
            ..Billing::default()
        }
    }

    pub(super) const fn statements(&self) -> &Statements {
        &self.statements
    }

    pub(super) const fn saved_usage(&self) -> Option<&SavedUsage> {
        self.saved_usage.as_ref()
    }

    pub(super) fn set_saved_usage(&mut self, usage: Option<SavedUsage>) {
        self.saved_usage = usage;
    }

    fn journal(&mut self, tenant: &Name) -> &mut Journal {
        Arc::make_mut(self.journals.entry(tenant.clone()).or_default())
    }

    fn hold(&mut self, tenant: &Name, mut day: i64, holdings: &[Holding], calendar: &mut Calendar) {
        let journal = self.journal(tenant);
        let last_day = journal.holdings.last().map(|(last, _)| *last);
        if !calendar.is_kept() {
            // The day is by one leader's clock, which may be behind.
            day = last_day.map_or(day, |last| day.max(last));
        }
        if last_day == Some(day) && !calendar.protects_last_entry(tenant) {
            journal.holdings.pop();
        } else {
            calendar.note_entry(tenant);
        }
        journal.holdings.push((day, holdings.to_vec()));
        if journal.holdings.len() > HOLDINGS_MAX {
            journal.holdings.remove(0);
            let first = journal
                .holdings
                .first()
                .map(|(day, _)| WallTime(day.saturating_mul(DAY_MS)));
            journal.complete_since = journal.complete_since.max(first);
        }
    }

    fn alert(&mut self, alert: &TenantAlert) {
        let key = (alert.tenant.clone(), alert.kind);
        let alert = Arc::new(alert.clone());
        match (self.raised.contains_key(&key), alert.excess.is_some()) {
            (false, true) => {
                self.raised.insert(key, alert.clone());
            }
            (true, false) => {
                self.raised.remove(&key);
            }
            _ => return,
        }
        self.append(Logged::Tenant(alert));
    }

    fn clear_unpriced(&mut self, call: &UnpricedCall, at: WallTime) {
        if self
            .unpriced
            .get(&call.trunk)
            .is_some_and(|last| **last == *call)
        {
            self.unpriced.remove(&call.trunk);
            self.append(Logged::Unpriced(Arc::new(call.clone()), Some(at)));
        }
    }

    fn append(&mut self, alert: Logged) {
        if self.log.len() == ALERTS_MAX {
            self.log.pop_front();
        }
        self.log.push_back(alert);
        self.made += 1;
    }

    /// The JSON lines of the kept alerts that follow a number: as many as fit, but at least one.
    pub(super) fn alerts_after(&self, seq: u64, max_bytes: usize, skipped: &Skipped) -> Vec<u8> {
        let Billing { log, made, .. } = self;
        let mut lines = String::new();
        let first = made.saturating_sub(log.len() as u64) + 1;
        for (number, alert) in (first..)
            .map(|position| skipped.seq_at(position))
            .zip(log)
            .skip_while(|(number, _)| *number <= seq)
            .take(LINES_MAX)
        {
            let line = match alert {
                Logged::Tenant(alert) => alert.line(number),
                Logged::Unpriced(call, cleared_at) => call.line(number, *cleared_at),
            };
            if !lines.is_empty() && lines.len() + line.len() > max_bytes {
                break;
            }
            lines += &line;
        }
        lines.into_bytes()
    }

    pub(super) fn journals(&self) -> &OrdMap<Name, Arc<Journal>> {
        &self.journals
    }

    pub(super) fn restored_at(&self) -> Option<WallTime> {
        self.restored_at
    }

    pub(super) fn raised(&self) -> &OrdMap<(Name, AlertKind), Arc<TenantAlert>> {
        &self.raised
    }

    pub(super) fn unpriced(&self) -> &OrdMap<Name, Arc<UnpricedCall>> {
        &self.unpriced
    }

    pub(super) fn alerts_made(&self) -> u64 {
        self.made
    }
}

/// Makes entries in journals at one moment of the cluster's time.
pub(super) struct JournalWriter<'a> {
    billing: &'a mut Billing,
    calendar: &'a mut Calendar,
    balances: &'a mut Balances,
    history: &'a mut u64,
    resources: &'a Resources,
    now: WallTime,
    /// False while a node of an earlier release is a member.
    is_on: bool,
}

impl<'a> JournalWriter<'a> {
    pub(super) fn of(state: &'a mut State) -> JournalWriter<'a> {
        let is_on = state.version().has_billing();
        let now = state.calendar.date(state.time);
        let State {
            billing,
            calendar,
            balances,
            history,
            resources,
            ..
        } = state;
        JournalWriter {
            billing,
            calendar,
            balances,
            history,
            resources,
            now,
            is_on,
        }
    }

    /// Merges each tenant's last `count` journal entries into one dated today.
    pub(super) fn move_to_today(&mut self, entries: &BTreeMap<Name, u32>) {
        let today = self.now.0.div_euclid(DAY_MS);
        for (tenant, count) in entries {
            let holdings = &mut self.billing.journal(tenant).holdings;
            let mut misdated = holdings.split_off(holdings.len().saturating_sub(*count as usize));
            if let Some((_, last)) = misdated.pop() {
                holdings.push((today, last));
            }
            self.add_to_history(&(tenant, today));
        }
    }

    pub(super) fn order_billing(&mut self, order: &BillingOrder) {
        match order {
            BillingOrder::Holdings(day, all) => {
                for (tenant, holdings) in all {
                    self.billing.hold(tenant, *day, holdings, self.calendar);
                }
            }
            BillingOrder::Alerts(alerts) => {
                for alert in alerts {
                    self.billing.alert(alert);
                }
            }
            BillingOrder::ClearUnpriced(at, calls) => {
                for call in calls {
                    self.billing.clear_unpriced(call, *at);
                }
            }
            BillingOrder::Close(statements) => {
                for statement in statements {
                    self.billing.statements.close(statement, 0);
                }
            }
            BillingOrder::CloseAdjusted(statements) => {
                for (statement, adjustments) in statements {
                    self.billing.statements.close(statement, *adjustments);
                }
            }
            BillingOrder::Adjust(adjustment) => {
                // A deleted tenant gets its last statement only if it has a journal.
                self.billing.journal(&adjustment.tenant.key());
                self.billing.statements.adjust(adjustment);
            }
            BillingOrder::DeleteStatements(month) => self.billing.statements.delete_before(month),
        }
        self.add_to_history(order);
    }

    /// Raises the alert of the call's trunk, unless it is raised already.
    pub(super) fn raise_unpriced(&mut self, call: UnpricedCall) {
        self.add_to_history(&call);
        let call = Arc::new(call);
        let previous = self
            .billing
            .unpriced
            .insert(call.trunk.clone(), call.clone());
        if previous.is_none() {
            self.billing.append(Logged::Unpriced(call, None));
        }
    }

    /// Applies a payment, and enters it in the journal unless it is a repeated one.
    pub(super) fn pay(
        &mut self,
        tenant: &Name,
        currency: &str,
        payment: &Payment,
    ) -> Result<(), Refused> {
        let before = self.balances.get(tenant).cloned().unwrap_or_default();
        self.balances
            .pay(tenant, currency, payment, self.resources)?;
        let is_repeated = before
            .payments
            .iter()
            .any(|earlier| earlier.id == payment.id);
        if !self.is_on || is_repeated {
            return Ok(());
        }
        let journal = self
            .billing
            .journal(&self.resources.tenant_id(tenant).key());
        if journal.payments.is_empty() {
            journal.complete_since = journal.complete_since.max(before.complete_since());
            journal.payments.extend(
                before
                    .payments
                    .into_iter()
                    .map(|earlier| (before.currency.clone(), earlier)),
            );
        }
        journal
            .payments
            .push((currency.to_owned(), payment.clone()));
        if journal.payments.len() > PAYMENTS_MAX {
            let (_, forgotten) = journal.payments.remove(0);
            journal.complete_since = journal
                .complete_since
                .max(Some(WallTime(forgotten.at.0.saturating_add(1))));
        }
        self.add_to_history(&(tenant, payment));
        Ok(())
    }

    /// Notes a CDR whose amount is not taken from its tenant's balance, since the tenant has no `credit`.
    pub(super) fn note_unbalanced_charge(&mut self, cdr: &Cdr) {
        let is_charged = cdr
            .price
            .as_ref()
            .and_then(|price| price.amount)
            .is_some_and(|amount| amount.0 > 0);
        if !is_charged {
            return;
        }
        let Some(id) = cdr.tenant_id() else { return };
        let has_credit = self
            .resources
            .tenants
            .get(id.name())
            .is_some_and(|tenant| tenant.credit.is_some());
        if !has_credit || !self.resources.has_tenant(&id) {
            self.mark_unbalanced(&id.key(), cdr.ended_at);
        }
    }

    /// Clears the alerts about a tenant that is deleted.
    pub(super) fn clear_alerts(&mut self, tenant: &Name) {
        for kind in [AlertKind::LowBalance, AlertKind::UnusualSpending] {
            self.billing.alert(&TenantAlert {
                tenant: tenant.clone(),
                kind,
                at: self.now,
                excess: None,
            });
        }
    }

    /// Notes the tenants that are deleted with their balances.
    pub(super) fn note_deleted_tenants(&mut self, before: &Resources) {
        let resources = self.resources;
        for tenant in before
            .tenants
            .keys()
            .filter(|name| !resources.tenants.contains_key(*name))
        {
            if self.balances.get(tenant).is_some() {
                self.mark_unbalanced(&before.tenant_id(tenant).key(), self.now);
            }
        }
    }

    /// A tenant's balance can be calculated back to the next quarter-hour at most. So few calls change the journal.
    fn mark_unbalanced(&mut self, tenant: &Name, at: WallTime) {
        let since = Some(WallTime(
            (at.0.div_euclid(QUARTER_MS) + 1).saturating_mul(QUARTER_MS),
        ));
        let is_known = self
            .billing
            .journals
            .get(tenant)
            .is_some_and(|journal| journal.balanced_since >= since);
        if self.is_on && !is_known {
            self.billing.journal(tenant).balanced_since = since;
            self.add_to_history(&(tenant, since));
        }
    }

    /// Notes that a backup with balances or journals is restored.
    pub(super) fn note_restored(&mut self) {
        self.billing.restored_at = Some(self.now);
    }

    /// Restores a row of a backup. They follow its balances and journals.
    pub(super) fn restore_row(&mut self, mut row: BooksRow) {
        if let BooksRow::UsageExtent(extent) = &mut row {
            // The gaps say more exactly what is missing. The last one began with the backup, and ends now.
            self.billing.restored_at = None;
            for (_, end) in &mut extent.gaps {
                *end = self.now.min(*end);
            }
        }
        self.billing.take_books(row);
    }

    /// Drops the usage of a restored backup if the cluster has adopted `records` CDRs that were not taken out of it. Its
    /// calls would count twice.
    pub(super) fn follow_adoption(&mut self, records: u64) {
        if records == 0 {
            return;
        }
        let dropped = self
            .billing
            .saved_usage
            .take_if(|usage| usage.extent.restored_records == 0);
        if dropped.is_some() {
            self.note_restored();
        }
    }

    fn add_to_history(&mut self, change: &impl Serialize) {
        let mut bytes = Vec::new();
        let mut mixer = Mixer::new(b'B');
        codec::append(change, &mut bytes);
        mixer.bytes(&bytes);
        *self.history = self.history.wrapping_add(mixer.finish());
    }
}

/// The days with changed holdings that a journal keeps.
const HOLDINGS_MAX: usize = 1_100;
const PAYMENTS_MAX: usize = 5_000;
const ALERTS_MAX: usize = 10_000;
/// The most lines that are written while `apply` waits.
const LINES_MAX: usize = 200;
const QUARTER_MS: i64 = 15 * 60_000;
