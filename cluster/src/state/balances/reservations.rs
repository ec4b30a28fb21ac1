//! Reservations: the money for the next minute of each live call, and for the calls that shards may admit.

use machine::{ClusterTime, WallTime};
use record::{CallId, CallRecord, Limited, LimitedBy};
use trunk::{Charged, Covered, Money, Name, Pricing, Rated, Resources, Scope, Tenant};

use super::{Balances, Reserve, limited_tenant, reservation_digest};
use crate::model::version::Version;
use crate::state::LiveCall;
use crate::state::calls::Calls;
use crate::state::pins::Pins;

/// What decides the price of a call that is up.
#[derive(Clone, Copy)]
pub(in crate::state) struct Terms<'a> {
    pub(in crate::state) resources: &'a Resources,
    pub(in crate::state) calls: &'a Calls,
    pub(in crate::state) pins: &'a Pins,
    pub(in crate::state) version: Version,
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
            Some(record) => {
                let rated = record.admit.facts.rated(reserve.direction, WallTime(0));
                (rated.caller, self.answered_at(id, record))
            }
            None => {
                let summary = self.calls.summaries().get(&id);
                ("", summary.and_then(|summary| summary.answered_at))
            }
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

    /// The answer of a call, or that of its forwarded leg, which may come long after that of a flow.
    fn answered_at(self, id: CallId, record: &CallRecord) -> Option<WallTime> {
        let first = LiveCall::Full(record).answered_at()?;
        if id == record.id || !self.version.has_tariff_terms() {
            return Some(first);
        }
        let own = record.attempts.last().and_then(|attempt| attempt.ended);
        Some(own.map_or(first, |answer| answer.at.max(first)))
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

impl Reserve {
    /// When it is used up, once the call is answered.
    fn ends(&self) -> Option<ClusterTime> {
        let covered_ms = self.covered.seconds.saturating_mul(1_000);
        Some(ClusterTime(self.answered?.0.saturating_add(covered_ms)))
    }
}

/// The tenant that pays for a trunk's calls, and the tariff.
struct Payer<'a> {
    tenant: &'a Tenant,
    tariff: Pricing<'a>,
}

impl<'a> Payer<'a> {
    /// `None` if the trunk's calls cost nothing or its tenant has no limit.
    fn of(trunk: &Name, resources: &'a Resources) -> Option<Payer<'a>> {
        let trunk = resources.trunks.get(trunk)?;
        let tenant = limited_tenant(trunk.tenant.as_ref()?, resources)?;
        Some(Payer {
            tenant,
            tariff: resources.pricing(trunk.tariff.as_ref()?)?,
        })
    }
}

impl Balances {
    /// Reserves the first minute of a call of `trunk`, replacing the call's earlier reservation.
    pub(in crate::state) fn reserve(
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
            Charged::By(rate) if self.accepts_currency(&payer.tenant.name, currency) => rate,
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
    pub(in crate::state) fn reserve_late(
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
    pub(in crate::state) fn hold(
        &mut self,
        account: CallId,
        trunk: &Name,
        money: Money,
        resources: &Resources,
    ) {
        self.remove_reservation(account);
        let free = self.free_for(trunk, resources).map_or(0, |free| free.0);
        let money = Money(money.0.min(free));
        if money.0 > 0 {
            let no_call = Rated::outgoing("", "", WallTime(0));
            self.reserve_amount(account, trunk, no_call, money, resources);
        }
    }

    /// Reserves an amount that covers no call time.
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
        if self.accepts_currency(&payer.tenant.name, currency) {
            let reserve = Reserve {
                tenant: payer.tenant.name.clone(),
                trunk: trunk.clone(),
                direction: rated.direction,
                to: rated.to.to_owned(),
                covered: Covered { seconds: 0, cost },
                answered: None,
            };
            self.insert_reservation(call, reserve, currency);
        }
    }

    /// The reservation for a new call of a trunk, given unlimited funds; `None` if its price is unknown.
    pub(in crate::state) fn first_minute(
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
            Charged::By(rate) if self.accepts_currency(&tenant.name, &tariff.currency) => {
                Some(rate.covers(AHEAD_S, Money(u64::MAX))?.cost)
            }
            _ => None,
        }
    }

    /// The money available for a trunk's calls; `None` if money does not limit them.
    pub(in crate::state) fn free_for(&self, trunk: &Name, resources: &Resources) -> Option<Money> {
        Payer::of(trunk, resources).map(|payer| self.headroom(payer.tenant).0)
    }

    /// Records the answer, from which the reservation is used up.
    pub(in crate::state) fn answered(&mut self, call: CallId, at: ClusterTime, terms: Terms<'_>) {
        if let Some(reserve) = self.reserves.get_mut(&call) {
            self.digest = self.digest.wrapping_sub(reservation_digest(call, reserve));
            reserve.answered = Some(at);
            self.digest = self.digest.wrapping_add(reservation_digest(call, reserve));
            self.follow_band(call, terms);
        }
    }

    /// Reserves by the band of the answer, which may be another than that of the admission.
    fn follow_band(&mut self, call: CallId, terms: Terms<'_>) {
        // Without a schedule there is no band, so most clusters look up nothing.
        if terms.resources.schedules.is_empty() && terms.pins.is_empty() {
            return;
        }
        let Some(reserve) = self.reserves.get(&call) else {
            return;
        };
        let Some((Payer { tenant, tariff }, rated)) = terms.of(call, reserve) else {
            return;
        };
        if !tariff.has_bands() || !self.accepts_currency(&tenant.name, &tariff.currency) {
            return;
        }
        let Covered { seconds, cost } = reserve.covered;
        let (free, _) = self.headroom(tenant);
        let money = Money(free.0.saturating_add(cost.0));
        let covered = match tariff.rate(Rated {
            matching: self.matching,
            ..rated
        }) {
            Charged::By(quote) => quote.covers(seconds.max(AHEAD_S), money),
            Charged::Blocked(_) | Charged::Unknown => None,
            Charged::Nobody => return,
        };
        if let Some(mut reserve) = self.remove_reservation(call) {
            // A call that would not be admitted now ends at once.
            reserve.covered = covered.unwrap_or(Covered { seconds: 0, cost });
            self.insert_reservation(call, reserve, &tariff.currency);
        }
    }

    /// Releases the money reserved for an unanswered leg.
    pub(in crate::state) fn release(&mut self, call: CallId) {
        self.remove_reservation(call);
    }

    /// Extends a reservation to a minute from now, or as far as the money allows.
    pub(in crate::state) fn renew(&mut self, call: CallId, now: ClusterTime, terms: Terms<'_>) {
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

    /// The duration that a call's payer can afford, up to a minute from now, and its tariff. `None` if money no longer limits it.
    fn affordable<'a>(
        &self,
        call: CallId,
        reserve: &Reserve,
        now: ClusterTime,
        terms: Terms<'a>,
    ) -> Option<(Covered, Pricing<'a>)> {
        let lasted_s = now.since(reserve.answered?).as_secs() + 1;
        let (Payer { tenant, tariff }, rated) = terms.of(call, reserve)?;
        let rate = match tariff.rate(Rated {
            matching: self.matching,
            ..rated
        }) {
            Charged::By(rate) => rate,
            Charged::Blocked(_) => return Some((reserve.covered, tariff)),
            // Its band closed while it rang. Without a limit, it would be free.
            Charged::Unknown if tariff.has_bands() => return Some((reserve.covered, tariff)),
            Charged::Nobody | Charged::Unknown => return None,
        };
        // The tariff's currency has changed, so the reservation can't be extended.
        if !self.accepts_currency(&tenant.name, &tariff.currency) {
            return Some((reserve.covered, tariff));
        }
        let (free, _) = self.headroom(tenant);
        let money = Money(free.0.saturating_add(reserve.covered.cost.0));
        let covered = rate.covers(lasted_s + AHEAD_S, money);
        Some((covered.unwrap_or(reserve.covered), tariff))
    }

    /// The limit that leaves the least for a reservation's tenant.
    pub(in crate::state) fn limit_of(&self, call: CallId, resources: &Resources) -> LimitedBy {
        let tenant = self
            .reserves
            .get(&call)
            .and_then(|reserve| limited_tenant(&reserve.tenant, resources));
        tenant.map_or(LimitedBy::Credit, |tenant| self.headroom(tenant).1)
    }

    /// Whether money is reserved for a call.
    pub(in crate::state) fn has_reservation(&self, call: CallId) -> bool {
        self.reserves.contains_key(&call)
    }

    /// Whether money is reserved for any call.
    pub(in crate::state) fn has_reservations(&self) -> bool {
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

    /// Those of these calls whose money ends within `ahead_ms`: whether more can be reserved, and what is left in milliseconds.
    pub(in crate::state) fn ending(
        &self,
        calls: &[CallId],
        now: ClusterTime,
        ahead_ms: u64,
        terms: Terms<'_>,
    ) -> Vec<(CallId, bool, u64)> {
        let ending = self.of_calls(calls).filter_map(|(id, reserve)| {
            let left_ms = reserve.ends()?.0.saturating_sub(now.0);
            if left_ms > ahead_ms {
                return None;
            }
            let (affordable, _) = self.affordable(*id, reserve, now, terms)?;
            Some((*id, affordable.seconds > reserve.covered.seconds, left_ms))
        });
        ending.collect()
    }

    /// The end of each running reservation of these calls.
    pub(in crate::state) fn ends(&self, calls: &[CallId]) -> Vec<(CallId, ClusterTime)> {
        self.of_calls(calls)
            .filter_map(|(id, reserve)| Some((*id, reserve.ends()?)))
            .collect()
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
}

/// The call time for which money is reserved in advance, in seconds.
const AHEAD_S: u64 = 60;
