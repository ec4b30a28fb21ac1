//! Balances: what tenants have paid, what their calls have cost, and what is set aside for calls that are up.
//!
//! A call has money for a minute ahead set aside, so that all calls of all nodes together never cost more than there is,
//! or than a spending cap leaves.
//! When its record is made, what it cost is taken, and the rest is free again: both in one step, and once.

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::museum::planted;
use machine::{ClusterTime, WallTime};
use record::{CallId, Cdr, CdrEvent, Limited, LimitedBy};
use serde::{Deserialize, Serialize};
use trunk::{
    Charged, Covered, Matching, Money, Name, Rated, Resources, Scope, Sum, Tariff, Tenant,
};

use super::calls::Calls;
use super::digest::Mixer;
use super::pins::Pins;
use super::spending::{DAY, HOUR, Spending};
use crate::command::Refused;
use crate::model::balance::{Balance, PAYMENTS_MAX, Payment};
use crate::model::version::Version;

/// The call time for which money is reserved in advance, in seconds.
const AHEAD_S: u64 = 60;

/// The money reserved for one future CDR.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reserve {
    tenant: Name,
    /// The trunk whose tariff counts.
    trunk: Name,
    direction: trunk::Direction,
    /// The number that was called.
    to: String,
    /// The call duration that the reservation covers, and its cost.
    covered: Covered,
    answered: Option<ClusterTime>,
}

impl Reserve {
    /// When it is used up, once the call is answered.
    fn ends(&self) -> Option<ClusterTime> {
        Some(ClusterTime(
            self.answered?
                .0
                .saturating_add(self.covered.seconds.saturating_mul(1_000)),
        ))
    }
}

/// The tenant that pays for a trunk's calls, and the tariff.
struct Payer<'a> {
    tenant: &'a Tenant,
    tariff: &'a Tariff,
}

impl<'a> Payer<'a> {
    /// `None` if the trunk's calls cost nothing or its tenant has no limit.
    fn of(trunk: &Name, resources: &'a Resources) -> Option<Payer<'a>> {
        let trunk = resources.trunks.get(trunk)?;
        let tenant = limited_tenant(trunk.tenant.as_ref()?, resources)?;
        Some(Payer {
            tenant,
            tariff: resources.tariffs.get(trunk.tariff.as_ref()?)?,
        })
    }
}

/// A tenant, if credit or a cap limits what it spends.
fn limited_tenant<'a>(tenant: &Name, resources: &'a Resources) -> Option<&'a Tenant> {
    let tenant = resources.tenants.get(tenant)?;
    tenant
        .credit
        .or(tenant.cap_per_hour)
        .or(tenant.cap_per_day)
        .map(|_| &**tenant)
}

/// What decides the price of a call that is up.
#[derive(Clone, Copy)]
pub(super) struct Terms<'a> {
    pub(super) resources: &'a Resources,
    pub(super) calls: &'a Calls,
    pub(super) pins: &'a Pins,
    pub(super) version: Version,
}

impl<'a> Terms<'a> {
    /// The payer of a reservation with the tariff that its call has, and the call as that tariff sees it.
    fn of<'r>(self, id: CallId, reserve: &'r Reserve) -> Option<(Payer<'a>, Rated<'r>)>
    where
        'a: 'r,
    {
        let payer = if self.version.keeps_payers() {
            &reserve.tenant
        } else {
            self.resources.trunks.get(&reserve.trunk)?.tenant.as_ref()?
        };
        let tenant = limited_tenant(payer, self.resources)?;
        let tariff = self.pins.tariff(
            id,
            &Scope::Trunk(reserve.trunk.clone()),
            &reserve.to,
            self.resources,
        )?;
        let (caller, at) = match self.calls.records().get(&id.original()) {
            Some(record) => (
                record
                    .admit
                    .facts
                    .rated(reserve.direction, WallTime(0))
                    .caller,
                super::LiveCall::Full(record).answered_at(),
            ),
            None => (
                "",
                self.calls
                    .summaries()
                    .get(&id)
                    .and_then(|summary| summary.answered_at),
            ),
        };
        let call = Rated::outgoing(&reserve.to, caller, at.unwrap_or_default());
        Some((
            Payer { tenant, tariff },
            Rated {
                direction: reserve.direction,
                canonical: self.canonical(id),
                ..call
            },
        ))
    }

    /// The canonical number of a call or of its forwarded leg, if it differs from the called one.
    fn canonical(self, id: CallId) -> Option<&'a str> {
        match self.calls.records().get(&id.original()) {
            Some(record) if record.id == id => record.admit.facts.canonical(),
            Some(record) => record.attempts.last()?.forwarded.as_ref()?.canonical(),
            None => self.calls.summaries().get(&id)?.called().1,
        }
    }
}

/// All balances, and what is set aside.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Balances {
    all: BTreeMap<Name, Balance>,
    /// By the id that the record will have.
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

    /// Whether money is reserved for a call.
    pub(super) fn has_reservation(&self, call: CallId) -> bool {
        self.reserves.contains_key(&call)
    }

    pub(super) fn get(&self, tenant: &Name) -> Option<&Balance> {
        self.all.get(tenant)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Name, &Balance)> {
        self.all.iter()
    }

    /// The same without calls.
    pub(super) fn at_rest(&self) -> Balances {
        let mut rest = self.clone();
        let calls: Vec<CallId> = rest.reserves.keys().copied().collect();
        for call in calls {
            rest.remove_reservation(call);
        }
        rest
    }

    /// Forgets those of tenants that are gone.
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

    /// Sets money aside for a call of `trunk`, in place of what it had.
    pub(super) fn reserve(
        &mut self,
        call: CallId,
        trunk: &Name,
        rated: Rated<'_>,
        answered: Option<ClusterTime>,
        resources: &Resources,
    ) -> Result<(), Limited> {
        let Some(payer) = Payer::of(trunk, resources) else {
            return Ok(());
        };
        let refused = |kind, scope: &Name| {
            Err(Limited {
                kind,
                scope: scope.clone(),
                limit: 0,
                egress: false,
                retry_after_s: 0,
            })
        };
        let currency = &payer.tariff.currency;
        let rate = match payer.tariff.rate(Rated {
            matching: self.matching,
            ..rated
        }) {
            Charged::Nobody => return Ok(()),
            Charged::By(rate)
                if self
                    .all
                    .get(&payer.tenant.name)
                    .is_none_or(|balance| balance.takes(currency)) =>
            {
                rate
            }
            _ => return refused(LimitedBy::Unpriced, trunk),
        };
        self.remove_reservation(call);
        let (free, limit) = self.headroom(payer.tenant);
        let Some(covered) = rate.covers(AHEAD_S, free) else {
            return refused(limit, &payer.tenant.name);
        };
        let reserve = Reserve {
            tenant: payer.tenant.name.clone(),
            trunk: trunk.clone(),
            direction: rated.direction,
            to: rated.to.to_owned(),
            covered,
            answered,
        };
        self.insert_reservation(call, reserve, currency);
        Ok(())
    }

    /// Reserves money for a call that a shard has admitted. If prices have changed meanwhile and there is none, the
    /// call ends when it is answered.
    pub(super) fn reserve_late(
        &mut self,
        call: CallId,
        trunk: &Name,
        rated: Rated<'_>,
        resources: &Resources,
    ) {
        if self.reserve(call, trunk, rated, None, resources).is_err() {
            self.reserve_amount(call, trunk, rated, Money(0), resources);
        }
    }

    /// Reserves `money` for the calls of `trunk` that a shard may admit, replacing that quota's earlier reservation.
    pub(super) fn hold(
        &mut self,
        account: CallId,
        trunk: &Name,
        money: Money,
        resources: &Resources,
    ) {
        self.remove_reservation(account);
        let money = Money(
            money
                .0
                .min(self.free_for(trunk, resources).map_or(0, |free| free.0)),
        );
        if money.0 > 0 {
            let no_call = Rated::outgoing("", "", WallTime(0));
            self.reserve_amount(account, trunk, no_call, money, resources);
        }
    }

    fn reserve_amount(
        &mut self,
        call: CallId,
        trunk: &Name,
        rated: Rated<'_>,
        cost: Money,
        resources: &Resources,
    ) {
        let Some(payer) = Payer::of(trunk, resources) else {
            return;
        };
        let currency = &payer.tariff.currency;
        if self
            .all
            .get(&payer.tenant.name)
            .is_none_or(|balance| balance.takes(currency))
        {
            let tenant = payer.tenant.name.clone();
            let trunk = trunk.clone();
            let to = rated.to.to_owned();
            let covered = Covered { seconds: 0, cost };
            self.insert_reservation(
                call,
                Reserve {
                    tenant,
                    trunk,
                    direction: rated.direction,
                    to,
                    covered,
                    answered: None,
                },
                currency,
            );
        }
    }

    /// The reservation for a new call of a trunk, given unlimited funds; `None` if its price is unknown.
    pub(super) fn first_minute(
        &self,
        trunk: &Name,
        rated: Rated<'_>,
        resources: &Resources,
    ) -> Option<Money> {
        let Some(Payer { tenant, tariff }) = Payer::of(trunk, resources) else {
            return Some(Money(0));
        };
        match tariff.rate(Rated {
            matching: self.matching,
            ..rated
        }) {
            Charged::Nobody => Some(Money(0)),
            Charged::By(rate)
                if self
                    .all
                    .get(&tenant.name)
                    .is_none_or(|balance| balance.takes(&tariff.currency)) =>
            {
                Some(rate.covers(AHEAD_S, Money(u64::MAX))?.cost)
            }
            _ => None,
        }
    }

    /// The money available for a trunk's calls; `None` if money does not limit them.
    pub(super) fn free_for(&self, trunk: &Name, resources: &Resources) -> Option<Money> {
        Payer::of(trunk, resources).map(|payer| self.headroom(payer.tenant).0)
    }

    /// From now on the call costs something.
    pub(super) fn answered(&mut self, call: CallId, at: ClusterTime) {
        if let Some(reserve) = self.reserves.get_mut(&call) {
            self.digest = self.digest.wrapping_sub(reservation_digest(call, reserve));
            reserve.answered = Some(at);
            self.digest = self.digest.wrapping_add(reservation_digest(call, reserve));
        }
    }

    /// Releases the money reserved for an unanswered leg.
    pub(super) fn release(&mut self, call: CallId) {
        self.remove_reservation(call);
    }

    /// Sets money aside for a minute from now on, or for as much of it as there is money for.
    pub(super) fn renew(&mut self, call: CallId, now: ClusterTime, terms: Terms<'_>) {
        let Some(reserve) = self.reserves.get(&call) else {
            return;
        };
        let Some((covered, tariff)) = self.affordable(call, reserve, now, terms) else {
            return;
        };
        let Some(mut reserve) = self.remove_reservation(call) else {
            return;
        };
        if covered.seconds > reserve.covered.seconds {
            reserve.covered = covered;
        }
        self.insert_reservation(call, reserve, &tariff.currency);
    }

    /// For how long a call can be paid from now on, a minute at most, and by which tariff; nothing where money limits it no more.
    fn affordable<'a>(
        &self,
        call: CallId,
        reserve: &Reserve,
        now: ClusterTime,
        terms: Terms<'a>,
    ) -> Option<(Covered, &'a Tariff)> {
        let lasted_s = now.since(reserve.answered?).as_secs() + 1;
        let (Payer { tenant, tariff }, rated) = terms.of(call, reserve)?;
        let rate = match tariff.rate(Rated {
            matching: self.matching,
            ..rated
        }) {
            Charged::By(rate) => rate,
            Charged::Blocked(_) => return Some((reserve.covered, tariff)),
            Charged::Nobody | Charged::Unknown => return None,
        };
        // Another tariff counts meanwhile: what is set aside lasts as long as it was to.
        if self
            .all
            .get(&tenant.name)
            .is_some_and(|balance| !balance.takes(&tariff.currency))
        {
            return Some((reserve.covered, tariff));
        }
        let money = self
            .headroom(tenant)
            .0
            .0
            .saturating_add(reserve.covered.cost.0);
        Some((
            rate.covers(lasted_s + AHEAD_S, Money(money))
                .unwrap_or(reserve.covered),
            tariff,
        ))
    }

    /// The limit that leaves the least for a reservation's tenant.
    pub(super) fn limit_of(&self, call: CallId, resources: &Resources) -> LimitedBy {
        let tenant = self
            .reserves
            .get(&call)
            .and_then(|reserve| limited_tenant(&reserve.tenant, resources));
        tenant.map_or(LimitedBy::Credit, |tenant| self.headroom(tenant).1)
    }

    /// Whether money is reserved for any call.
    pub(super) fn has_reservations(&self) -> bool {
        !self.reserves.is_empty()
    }

    /// The reservations of these calls and of their forwarded legs.
    fn of_calls<'a>(
        &'a self,
        calls: &'a [CallId],
    ) -> impl Iterator<Item = (&'a CallId, &'a Reserve)> {
        let legs = calls.iter().flat_map(|call| [*call, call.forwarded()]);
        legs.filter_map(|leg| self.reserves.get_key_value(&leg))
    }

    /// Those of these calls whose money ends within `ahead_ms`: whether more can be set aside, and what is left in milliseconds.
    pub(super) fn ending(
        &self,
        calls: &[CallId],
        now: ClusterTime,
        ahead_ms: u64,
        terms: Terms<'_>,
    ) -> Vec<(CallId, bool, u64)> {
        let ending = self.of_calls(calls).filter_map(|(id, reserve)| {
            let left_ms = reserve.ends()?.0.saturating_sub(now.0);
            let (affordable, _) =
                (left_ms <= ahead_ms).then(|| self.affordable(*id, reserve, now, terms))??;
            Some((*id, affordable.seconds > reserve.covered.seconds, left_ms))
        });
        ending.collect()
    }

    /// The end of each running reservation of these calls.
    pub(super) fn ends(&self, calls: &[CallId]) -> Vec<(CallId, ClusterTime)> {
        self.of_calls(calls)
            .filter_map(|(id, reserve)| Some((*id, reserve.ends()?)))
            .collect()
    }

    /// Charges the cost in a call's CDR. Beyond the call's reservation only available money is charged, and the CDR
    /// records that: nobody pays for the time by which a node's failure prolongs a call.
    pub(super) fn settle(&mut self, cdr: &mut Arc<Cdr>, resources: &Resources, version: Version) {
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
        if self
            .all
            .get(&tenant.name)
            .is_some_and(|balance| !balance.takes(&price.currency))
        {
            return;
        }
        // A cap or a credit limit that came after the call began does not lower its price.
        let (free, limit) = match reserve {
            Some(_) => self.headroom(tenant),
            None if version.keeps_payers() && !cdr.facts.is_exempt() => (cost, LimitedBy::Credit),
            None => (
                tenant
                    .credit
                    .map_or(cost, |credit| self.free(&tenant.name, credit)),
                LimitedBy::Credit,
            ),
        };
        // A limit that was lowered meanwhile takes nothing back that was set aside.
        let taken = Money(cost.0.min(free.0.max(reserved)));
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

    /// Money comes, or is taken back. What was paid before under the same id does not count again.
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
        let paid = balance.and_then(|balance| {
            Some((
                balance,
                balance.payments.iter().find(|paid| paid.id == payment.id)?,
            ))
        });
        if let Some((balance, before)) = paid {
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
        if let Some(balance) = balance.filter(|balance| !balance.takes(currency)) {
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

    /// The balance that a tenant had in another cluster.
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

    fn insert_reservation(&mut self, call: CallId, reserve: Reserve, currency: &str) {
        self.change(&reserve.tenant, |balance| {
            balance.reserved = Money(balance.reserved.0.saturating_add(reserve.covered.cost.0));
            if balance.currency != currency {
                balance.currency = currency.to_owned();
            }
        });
        self.digest = self.digest.wrapping_add(reservation_digest(call, &reserve));
        let replaced = self.reserves.insert(call, reserve);
        debug_assert!(replaced.is_none(), "{call} has two reservations");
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

    /// Whether what is kept twice agrees.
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
