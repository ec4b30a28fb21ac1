//! The leader's watch over tenants: it records what they hold for fees, and raises and clears alerts about their money.
//! The state ignores a repeated alert, so there is one for the cluster whichever nodes lead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use machine::WallTime;
use trunk::{Money, Name, Resources, Sum, Tenant, TenantId};

use crate::cluster::Cluster;
use crate::command::{Command, TenantCommand};
use crate::model::billing::{AlertKind, BillingOrder, DAY_MS, Excess, Holding, TenantAlert};
use crate::projection::{Dimension, Period, UsageError, UsageQuery};
use crate::replica::proposer::Urgency;
use crate::state::State;

/// Amounts by the key of a tenant, and currency.
type Amounts = BTreeMap<(String, String), u64>;

/// The state that is kept between two checks.
#[derive(Default)]
pub struct BillingWatch {
    /// The resources whose holdings the state has, and the day for which that was checked.
    recorded: Option<(Arc<Resources>, i64)>,
    /// A day, and the mean of the most expensive hours of the seven days before it.
    usual: Option<(i64, Amounts)>,
}

impl BillingWatch {
    /// Proposes what has changed, if this node leads. Blocks: call it every few seconds, on a blocking thread.
    pub fn check(&mut self, cluster: &Cluster, now: WallTime) {
        let (resources, has_billing) =
            cluster.read(|state| (state.resources().clone(), state.version().has_billing()));
        if !has_billing || cluster.leads().is_none() || !cluster.may_send() {
            self.recorded = None;
            return;
        }
        let propose = |order| {
            cluster
                .proposer()
                .submit(Command::Billing(Box::new(order)), Urgency::Soon)
        };
        let today = now.0.div_euclid(DAY_MS);
        let is_recorded = self.recorded.as_ref().is_some_and(|(recorded, day)| {
            *day == today && have_same_holdings(recorded, &resources)
        });
        if is_recorded {
            // This frees the earlier resources.
            self.recorded = Some((resources.clone(), today));
        } else if is_date_committed(cluster, now) {
            let changed = changed_holdings(cluster, &resources, today);
            self.recorded = changed.is_empty().then(|| (resources.clone(), today));
            for chunk in changed.chunks(ORDER_MAX).take(ORDERS_MAX) {
                propose(BillingOrder::Holdings(today, chunk.to_vec()));
            }
        }
        let unpriced = cluster.read(|state| state.unpriced_calls().clone());
        let cleared = unpriced
            .values()
            .filter(|call| call.is_over(&resources, now));
        let cleared: Vec<_> = cleared
            .take(ORDER_MAX)
            .map(|call| (**call).clone())
            .collect();
        if !cleared.is_empty() {
            propose(BillingOrder::ClearUnpriced(now, cleared));
        }
        let mut alerts = changes(
            cluster,
            AlertKind::LowBalance,
            low_balances(cluster, &resources),
            now,
        );
        // While usage is unknown, these alerts stay as they are.
        if let Ok(unusual) = self.unusual_spending(cluster, &resources, now) {
            alerts.extend(changes(cluster, AlertKind::UnusualSpending, unusual, now));
        }
        for chunk in alerts.chunks(ORDER_MAX).take(ORDERS_MAX) {
            // If a tenant is deleted meanwhile, the next check proposes the alerts of the others again.
            let tenants = chunk.iter().map(|alert| resources.tenant_id(&alert.tenant));
            let order = TenantCommand::Billing(Box::new(BillingOrder::Alerts(chunk.to_vec())));
            let command = cluster.for_tenants(tenants).with_tenant_ids(order);
            cluster.proposer().submit(command, Urgency::Soon);
        }
    }

    fn unusual_spending(
        &mut self,
        cluster: &Cluster,
        resources: &Resources,
        now: WallTime,
    ) -> Result<BTreeMap<Name, Excess>, UsageError> {
        let mut unusual = BTreeMap::new();
        if resources
            .tenants
            .values()
            .all(|tenant| tenant.spending_alert.is_none())
        {
            return Ok(unusual);
        }
        // The current quarter of an hour and the three before it.
        let quarter_ms = HOUR_MS / 4;
        let since = WallTime((now.0.div_euclid(quarter_ms) - 3) * quarter_ms);
        for (key, amount) in peak_amounts(cluster, since, None, None)? {
            let id = TenantId::parse(&key.0).filter(|id| resources.has_tenant(id));
            let Some(tenant) = id.and_then(|id| resources.tenants.get(id.name())) else {
                continue;
            };
            if tenant.spending_alert.is_none_or(|floor| amount <= floor.0) {
                continue;
            }
            let usual = self.usual(cluster, now.0.div_euclid(DAY_MS))?;
            let usual = Money(usual.get(&key).copied().unwrap_or(0));
            if let Some(threshold) = tenant.spending_threshold(usual)
                && amount > threshold.0
            {
                let amount = Sum(i64::try_from(amount).unwrap_or(i64::MAX));
                unusual.insert(
                    tenant.name.clone(),
                    Excess {
                        amount,
                        threshold,
                        currency: key.1,
                    },
                );
            }
        }
        Ok(unusual)
    }

    fn usual(&mut self, cluster: &Cluster, today: i64) -> Result<&Amounts, UsageError> {
        let known = match self.usual.take().filter(|(day, _)| *day == today) {
            Some(known) => known,
            None => {
                let mut sums = Amounts::new();
                for day in today - USUAL_DAYS..today {
                    let hours: Period = Box::new(|at| WallTime(at.0 - at.0.rem_euclid(HOUR_MS)));
                    let until = Some(WallTime((day + 1) * DAY_MS));
                    for (key, amount) in
                        peak_amounts(cluster, WallTime(day * DAY_MS), until, Some(hours))?
                    {
                        let sum = sums.entry(key).or_default();
                        *sum = sum.saturating_add(amount);
                    }
                }
                for sum in sums.values_mut() {
                    *sum /= USUAL_DAYS.unsigned_abs();
                }
                (today, sums)
            }
        };
        Ok(&self.usual.insert(known).1)
    }
}

/// Each tenant's highest amount in any one period.
fn peak_amounts(
    cluster: &Cluster,
    since: WallTime,
    until: Option<WallTime>,
    period: Option<Period>,
) -> Result<Amounts, UsageError> {
    let query = UsageQuery {
        since: Some(since),
        until,
        by: vec![Dimension::Tenant],
        period,
        ..UsageQuery::default()
    };
    let mut amounts = Amounts::new();
    for mut row in cluster.usage(&query, cluster.read(State::cdrs_made))?.rows {
        if let Some(key) = row.names.pop().flatten().zip(row.currency) {
            let highest = amounts.entry(key).or_default();
            *highest = row.figures.amount.max(*highest);
        }
    }
    Ok(amounts)
}

fn low_balances(cluster: &Cluster, resources: &Resources) -> BTreeMap<Name, Excess> {
    let low = |tenant: &Tenant| {
        let (threshold, credit) = tenant.balance_alert.zip(tenant.credit)?;
        let known = cluster.read(|state| {
            state
                .balance(&tenant.name)
                .map(|balance| (balance.money, balance.currency.clone()))
        });
        let (money, currency) = known.unwrap_or_default();
        let left = money.0.saturating_add_unsigned(credit.0);
        if i128::from(left) >= i128::from(threshold.0) {
            return None;
        }
        let excess = Excess {
            amount: Sum(left),
            threshold,
            currency,
        };
        Some((tenant.name.clone(), excess))
    };
    resources
        .tenants
        .values()
        .filter_map(|tenant| low(tenant))
        .collect()
}

/// The alerts to raise and to clear, so that exactly `due` are raised.
fn changes(
    cluster: &Cluster,
    kind: AlertKind,
    due: BTreeMap<Name, Excess>,
    at: WallTime,
) -> Vec<TenantAlert> {
    let raised = cluster.read(|state| state.tenant_alerts().clone());
    let raised: BTreeSet<&Name> = raised
        .keys()
        .filter(|(_, raised_kind)| *raised_kind == kind)
        .map(|(tenant, _)| tenant)
        .collect();
    let cleared = raised
        .iter()
        .filter(|tenant| !due.contains_key(**tenant))
        .map(|tenant| (*tenant, None));
    let new = due
        .iter()
        .filter(|(tenant, _)| !raised.contains(tenant))
        .map(|(tenant, excess)| (tenant, Some(excess.clone())));
    cleared
        .chain(new)
        .map(|(tenant, excess)| TenantAlert {
            tenant: tenant.clone(),
            kind,
            at,
            excess,
        })
        .collect()
}

/// Whether two versions of the resources certainly give each tenant the same holdings.
fn have_same_holdings(before: &Resources, after: &Resources) -> bool {
    before.tenants.ptr_eq(&after.tenants)
        && before.trunks.ptr_eq(&after.trunks)
        && before.numbers.ptr_eq(&after.numbers)
        && before.former_tenants == after.former_tenants
        && before.tariffs.diff(&after.tariffs).all(|item| match item {
            DiffItem::Update {
                old: (_, old),
                new: (_, new),
            } => {
                old.currency == new.currency
                    && old.trunk_fee == new.trunk_fee
                    && old.number_fee == new.number_fee
            }
            DiffItem::Add(..) | DiffItem::Remove(..) => false,
        })
}

/// The tenants whose holdings are not those that their journals have last.
fn changed_holdings(
    cluster: &Cluster,
    resources: &Resources,
    today: i64,
) -> Vec<(Name, Vec<Holding>)> {
    let by_name = Holding::all(resources, |_| true).into_iter();
    let mut all: BTreeMap<Name, Vec<Holding>> = by_name
        .map(|(tenant, held)| (resources.tenant_id(&tenant).key(), held))
        .collect();
    let (journals, is_kept) =
        cluster.read(|state| (state.journals().clone(), state.calendar().is_kept()));
    for (tenant, journal) in &journals {
        let last = journal.holdings_on(i64::MAX);
        // The last entry is of a later day if the date has been set back.
        let is_in_force = !is_kept || journal.holdings_on(today) == last;
        if is_in_force && all.get(tenant).map_or(last.is_empty(), |held| held == last) {
            all.remove(tenant);
        } else {
            all.entry(tenant.clone()).or_default();
        }
    }
    all.into_iter().collect()
}

/// Whether the state knows of each leap of the calendar up to `now`. It corrects only the entries that follow a leap.
fn is_date_committed(cluster: &Cluster, now: WallTime) -> bool {
    let time = cluster.time();
    cluster.read(|state| {
        let calendar = state.calendar();
        !calendar.is_kept() || calendar.date(time).0.abs_diff(now.0) < HOUR_MS.unsigned_abs()
    })
}

const HOUR_MS: i64 = 3_600_000;
const USUAL_DAYS: i64 = 7;
/// The most tenants in one command, and the most commands of one check.
const ORDER_MAX: usize = 50;
const ORDERS_MAX: usize = 40;

#[cfg(test)]
mod tests {
    use trunk::{Tariff, Trunk};

    use super::*;

    #[test]
    fn a_changed_fee_or_trunk_may_change_holdings_and_a_changed_increment_does_not() {
        let name = Name::new("a").expect("a name");
        let with_tariff = |tariff: Tariff| {
            let mut resources = Resources::default();
            resources.tariffs.insert(name.clone(), Arc::new(tariff));
            resources
        };
        let before = with_tariff(Tariff::default());
        let is_same = |change: fn(&mut Tariff)| {
            let mut tariff = Tariff::default();
            change(&mut tariff);
            have_same_holdings(&before, &with_tariff(tariff))
        };
        assert!(is_same(|tariff| tariff.increments = [60, 60]));
        assert!(!is_same(|tariff| tariff.trunk_fee = Money(1)));
        assert!(!is_same(|tariff| tariff.number_fee = Money(1)));
        assert!(!is_same(|tariff| tariff.currency = "EUR".to_owned()));

        let mut after = before.clone();
        after
            .trunks
            .insert(name.clone(), Arc::new(Trunk::new(name.clone())));
        assert!(!have_same_holdings(&before, &after));
    }
}
