//! Prepaid balances: what tenants have paid, what their calls have cost, and what is reserved for live calls.
//!
//! Each call has the money for its next minute reserved, so the calls of all nodes together never exceed a balance or a
//! spending cap. The step that makes a call's CDR charges its cost and releases the rest of the reservation.

mod reservations;

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, Cdr, CdrEvent, LimitedBy};
use serde::{Deserialize, Serialize};
use trunk::{Covered, Matching, Money, Name, Resources, Sum, Tenant};

use super::digest::Mixer;
use super::spending::{DAY, HOUR, Spending};
use crate::command::Refused;
use crate::model::balance::{Balance, PAYMENTS_MAX, Payment};
use crate::model::version::Version;

pub(super) use reservations::Terms;

/// The money reserved for one future CDR.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reserve {
    tenant: Name,
    /// The trunk whose tariff applies.
    trunk: Name,
    direction: trunk::Direction,
    /// The number that was called.
    to: String,
    /// The call duration that the reservation covers, and its cost.
    covered: Covered,
    answered: Option<ClusterTime>,
}

/// A tenant, if credit or a cap limits what it spends.
fn limited_tenant<'a>(tenant: &Name, resources: &'a Resources) -> Option<&'a Tenant> {
    let tenant = resources.tenants.get(tenant)?;
    let is_limited =
        tenant.credit.is_some() || tenant.cap_per_hour.is_some() || tenant.cap_per_day.is_some();
    is_limited.then_some(&**tenant)
}

/// All balances, and what is reserved.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Balances {
    all: BTreeMap<Name, Balance>,
    /// By the id that the CDR will have.
    reserves: BTreeMap<CallId, Reserve>,
    /// The sum of one digest for each.
    digest: u64,
    /// A snapshot has it in sections of its own.
    #[serde(skip)]
    spending: Spending,
    /// It follows from the cluster's version.
    #[serde(skip)]
    matching: Matching,
}

impl Balances {
    pub(super) const fn spending(&self) -> &Spending {
        &self.spending
    }

    pub(super) const fn spending_mut(&mut self) -> &mut Spending {
        &mut self.spending
    }

    pub(super) const fn set_matching(&mut self, matching: Matching) {
        self.matching = matching;
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.reserves.is_empty()
    }

    pub(super) fn get(&self, tenant: &Name) -> Option<&Balance> {
        self.all.get(tenant)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Name, &Balance)> {
        self.all.iter()
    }

    /// The balances without any reservation, for a backup.
    pub(super) fn at_rest(&self) -> Balances {
        let mut rest = self.clone();
        let calls: Vec<CallId> = rest.reserves.keys().copied().collect();
        for call in calls {
            rest.remove_reservation(call);
        }
        rest
    }

    /// Removes the balances and reservations of deleted tenants.
    pub(super) fn follow(&mut self, resources: &Resources) {
        let gone: Vec<Name> = self
            .all
            .keys()
            .filter(|name| !resources.tenants.contains_key(*name))
            .cloned()
            .collect();
        for name in gone {
            let calls = self
                .reserves
                .iter()
                .filter(|(_, reserve)| reserve.tenant == name);
            let calls: Vec<CallId> = calls.map(|(id, _)| *id).collect();
            for call in calls {
                self.remove_reservation(call);
            }
            self.spending.remove(&name);
            let balance = self
                .all
                .remove(&name)
                .map_or(0, |balance| balance_digest(&name, &balance));
            self.digest = self.digest.wrapping_sub(balance);
        }
    }

    /// Charges the cost in a call's CDR. Beyond the call's reservation only available money is charged, and the CDR
    /// records that: nobody pays for the time by which a node's failure prolongs a call.
    pub(super) fn settle(
        &mut self,
        cdr: &mut Arc<Cdr>,
        is_emergency: bool,
        resources: &Resources,
        version: Version,
    ) {
        if planted("money-kept-aside") && cdr.sip_status == 487 {
            return;
        }
        let reserve = self.remove_reservation(cdr.id);
        let reserved = reserve.as_ref().map_or(0, |reserve| reserve.covered.cost.0);
        if cdr.price.is_none() {
            return;
        }
        let owner = cdr.tenant_id();
        let cdr = Arc::make_mut(cdr);
        let Some(price) = &mut cdr.price else { return };
        let Some(cost) = price.amount.filter(|cost| cost.0 > 0) else {
            return;
        };
        let trunk = cdr
            .trunk
            .as_ref()
            .and_then(|name| resources.trunks.get(name));
        let payer = match &reserve {
            Some(reserve) if version.keeps_payers() => Some(&reserve.tenant),
            None if version.keeps_payers() => cdr.tenant.as_ref(),
            _ => trunk.map_or(&cdr.tenant, |trunk| &trunk.tenant).as_ref(),
        };
        let Some(tenant) = payer.and_then(|name| limited_tenant(name, resources)) else {
            return;
        };
        // A tenant does not pay for the call of a deleted one that had its name.
        if cdr.tenant.as_ref() == Some(&tenant.name)
            && owner != Some(resources.tenant_id(&tenant.name))
        {
            return;
        }
        if !self.accepts_currency(&tenant.name, &price.currency) {
            return;
        }
        // No leg of an emergency call has a reservation, also if it is forwarded to an ordinary number.
        let is_exempt =
            cdr.facts.is_exempt() || (is_emergency && version.limits_emergency_forwards());
        // Banyan has ended such a call at its answer, as in a dearer band than that of its admission.
        let is_unaffordable = version.caps_unaffordable_calls()
            && reserve
                .as_ref()
                .is_some_and(|reserve| reserve.covered.seconds == 0);
        // A cap or a credit limit that came after the call began does not lower its price.
        let (free, limit) = match reserve {
            Some(_) => self.headroom(tenant),
            None if version.keeps_payers() && !is_exempt => (cost, LimitedBy::Credit),
            None => (
                tenant
                    .credit
                    .map_or(cost, |credit| self.free(&tenant.name, credit)),
                LimitedBy::Credit,
            ),
        };
        // A limit that was lowered during the call does not reduce its reservation.
        let available = if is_unaffordable && free < cost {
            reserved
        } else {
            free.0.max(reserved)
        };
        let taken = Money(cost.0.min(available));
        if taken < cost {
            price.amount = Some(taken);
            let event = if limit == LimitedBy::Credit {
                CdrEvent::BalanceUsedUp
            } else {
                CdrEvent::CapReached
            };
            cdr.events.push(event.name().to_owned());
        }
        if tenant.cap_per_hour.or(tenant.cap_per_day).is_some() {
            self.spending.add(&tenant.name, taken);
        }
        self.change(&tenant.name, |balance| {
            if tenant.credit.is_some() {
                balance.money = balance.money.less(taken);
            }
            if planted("cost-taken-twice") {
                balance.money = balance.money.less(taken);
            }
            balance.currency.clone_from(&price.currency);
        });
    }

    /// Applies a payment or a refund. A repeated payment with the same id has no effect.
    pub(super) fn pay(
        &mut self,
        tenant: &Name,
        currency: &str,
        payment: &Payment,
        resources: &Resources,
    ) -> Result<(), Refused> {
        let Some(known) = resources.tenants.get(tenant) else {
            return Err(Refused::UnknownTenant(tenant.clone()));
        };
        let balance = self.all.get(tenant);
        if let Some(balance) = balance
            && let Some(before) = balance.payments.iter().find(|paid| paid.id == payment.id)
        {
            let is_same = before.amount == payment.amount && balance.currency == currency;
            let paid = format!("{} {}", before.amount, balance.currency);
            return if is_same {
                Ok(())
            } else {
                Err(Refused::PaymentIdReused {
                    id: payment.id.clone(),
                    paid,
                })
            };
        }
        if let Some(balance) = balance.filter(|balance| !balance.accepts_currency(currency)) {
            let currency = balance.currency.clone();
            return Err(Refused::OtherCurrency {
                tenant: tenant.clone(),
                currency,
            });
        }
        let free = self.free(tenant, known.credit.unwrap_or_default());
        if payment.amount.0 < 0 && payment.amount.0.unsigned_abs() > free.0 {
            return Err(Refused::RefundTooLarge {
                tenant: tenant.clone(),
                free,
            });
        }
        let money = balance
            .map_or(0, |balance| balance.money.0)
            .checked_add(payment.amount.0)
            .ok_or(Refused::BalanceOverflow)?;
        self.change(tenant, |balance| {
            balance.money = Sum(money);
            balance.currency = currency.to_owned();
            if balance.payments.len() == PAYMENTS_MAX {
                balance.payments.remove(0);
            }
            balance.payments.push(payment.clone());
        });
        Ok(())
    }

    /// Restores the balance that a tenant had in another cluster.
    pub(super) fn put(
        &mut self,
        tenant: &Name,
        balance: &Balance,
        resources: &Resources,
    ) -> Result<(), Refused> {
        if !resources.tenants.contains_key(tenant) {
            return Err(Refused::UnknownTenant(tenant.clone()));
        }
        if self.all.contains_key(tenant) {
            return Err(Refused::NotEmpty);
        }
        self.change(tenant, |stored| {
            *stored = Balance {
                reserved: Money(0),
                ..balance.clone()
            }
        });
        Ok(())
    }

    /// Whether a tenant's balance can be charged in a currency. A tenant without a balance accepts any.
    fn accepts_currency(&self, tenant: &Name, currency: &str) -> bool {
        self.all
            .get(tenant)
            .is_none_or(|balance| balance.accepts_currency(currency))
    }

    /// The money that a tenant may reserve, and the limit that leaves no more than that.
    fn headroom(&self, tenant: &Tenant) -> (Money, LimitedBy) {
        let name = &tenant.name;
        let below = |cap: Option<Money>, minutes| {
            let cap = cap?;
            let reserved = self.all.get(name).map_or(0, |balance| balance.reserved.0);
            Some(Money(
                cap.0
                    .saturating_sub(self.spending.within(name, minutes).0)
                    .saturating_sub(reserved),
            ))
        };
        let limits = [
            (
                tenant.credit.map(|credit| self.free(name, credit)),
                LimitedBy::Credit,
            ),
            (below(tenant.cap_per_day, DAY), LimitedBy::CapPerDay),
            (below(tenant.cap_per_hour, HOUR), LimitedBy::CapPerHour),
        ];
        let limits = limits
            .into_iter()
            .filter_map(|(room, limit)| Some((room?, limit)));
        limits
            .min_by_key(|(room, _)| *room)
            .unwrap_or((Money(u64::MAX), LimitedBy::Credit))
    }

    /// The money that a tenant's credit leaves: neither spent nor reserved.
    fn free(&self, tenant: &Name, credit: Money) -> Money {
        if planted("money-passed-over") {
            return credit;
        }
        self.all
            .get(tenant)
            .map_or(credit, |balance| balance.free(credit))
    }

    fn remove_reservation(&mut self, call: CallId) -> Option<Reserve> {
        let reserve = self.reserves.remove(&call)?;
        self.digest = self.digest.wrapping_sub(reservation_digest(call, &reserve));
        self.change(&reserve.tenant, |balance| {
            debug_assert!(
                balance.reserved.0 >= reserve.covered.cost.0,
                "a balance counts each reservation"
            );
            balance.reserved = Money(balance.reserved.0.saturating_sub(reserve.covered.cost.0));
        });
        Some(reserve)
    }

    fn change(&mut self, tenant: &Name, change: impl FnOnce(&mut Balance)) {
        let balance = match self.all.get_mut(tenant) {
            Some(balance) => {
                self.digest = self.digest.wrapping_sub(balance_digest(tenant, balance));
                balance
            }
            None => self.all.entry(tenant.clone()).or_default(),
        };
        change(balance);
        self.digest = self.digest.wrapping_add(balance_digest(tenant, balance));
    }

    /// Whether the reserved sums and the digest agree with the rows.
    pub(super) fn is_consistent(&self) -> bool {
        let reserved = |tenant: &Name| {
            let of_tenant = self
                .reserves
                .values()
                .filter(|reserve| reserve.tenant == *tenant);
            of_tenant
                .map(|reserve| reserve.covered.cost.0)
                .fold(0, u64::saturating_add)
        };
        let balances = self
            .all
            .iter()
            .map(|(tenant, balance)| balance_digest(tenant, balance));
        let reserves = self
            .reserves
            .iter()
            .map(|(call, reserve)| reservation_digest(*call, reserve));
        self.all
            .iter()
            .all(|(tenant, balance)| balance.reserved.0 == reserved(tenant))
            && self.digest == balances.chain(reserves).fold(0, u64::wrapping_add)
    }
}

fn balance_digest(tenant: &Name, balance: &Balance) -> u64 {
    let mut mixer = Mixer::new(b'm');
    mixer.bytes(tenant.as_bytes());
    mixer.bytes(balance.currency.as_bytes());
    mixer.number(balance.money.0 as u64);
    mixer.number(balance.reserved.0);
    mixer.number(balance.payments.len() as u64);
    if let Some(last) = balance.payments.last() {
        mixer.bytes(last.id.as_bytes());
    }
    mixer.finish()
}

fn reservation_digest(call: CallId, reserve: &Reserve) -> u64 {
    let mut mixer = Mixer::new(b'M');
    mixer.bytes(reserve.trunk.as_bytes());
    let answered = reserve.answered.map_or(0, |at| at.0);
    for n in [
        call.0,
        reserve.covered.seconds,
        reserve.covered.cost.0,
        answered,
    ] {
        mixer.number(n);
    }
    mixer.finish()
}
