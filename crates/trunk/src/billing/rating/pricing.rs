//! The choice of a call's rate in a tariff and its bases, and the terms that apply to that rate.

use std::ops::Deref;

use machine::WallTime;
use machine::museum::planted;
use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::billing::rating::jurisdiction::Jurisdiction;
use crate::billing::rating::money::{Money, UnitPrice};
use crate::billing::rating::{Charged, Matching, Price, Quote, Rated};
use crate::billing::tariff::rates::Rates;
use crate::billing::tariff::terms::OriginMatch;
use crate::billing::tariff::{Rate, Tariff};
use crate::numbering::number::{digits_after, is_dialled_form};
use crate::schedule::{Opening, Schedule};
use crate::value::name::Name;
use crate::value::party::Direction;
use crate::value::table::Table;

/// A tariff, with access to its bases and the schedules of its bands.
#[derive(Debug, Clone, Copy)]
pub struct Pricing<'a> {
    tariff: &'a Tariff,
    source: Source<'a>,
}

/// Where the names in a tariff are looked up.
#[derive(Debug, Clone, Copy)]
enum Source<'a> {
    Tables {
        tariffs: &'a Table<Tariff>,
        schedules: &'a Table<Schedule>,
    },
    Pinned(Option<&'a Pinned>),
}

/// The bases and schedules of a tariff, as they were at one time.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Pinned {
    #[serde(index = 1)]
    bases: Vec<Tariff>,
    #[serde(index = 2)]
    schedules: Vec<Schedule>,
}

/// A rate, and the place of its tariff in the chain: 0 for an own rate.
#[derive(Clone, Copy)]
struct Found<'a> {
    rate: &'a Rate,
    depth: usize,
}

/// How well a rate fits a call, among those of one prefix. The greater one wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    origin: OriginMatch,
    /// The place of its band, from the end of `bands`.
    band: Option<usize>,
    start: Option<WallTime>,
}

impl<'a> Pricing<'a> {
    pub(crate) const fn within(
        tariff: &'a Tariff,
        tariffs: &'a Table<Tariff>,
        schedules: &'a Table<Schedule>,
    ) -> Pricing<'a> {
        Pricing {
            tariff,
            source: Source::Tables { tariffs, schedules },
        }
    }

    /// An [excerpt](Self::excerpt), or a tariff without its base and its bands.
    pub fn alone(tariff: &'a Tariff) -> Pricing<'a> {
        Pricing {
            tariff,
            source: Source::Pinned(tariff.pinned.as_deref()),
        }
    }

    /// The tariff itself.
    pub const fn tariff(self) -> &'a Tariff {
        self.tariff
    }

    /// The tariff, its base, the base of that, and so on.
    pub fn chain(self) -> impl Iterator<Item = Pricing<'a>> {
        std::iter::successors(Some(self), |link| link.inherited()).take(BASES_MAX + 1)
    }

    /// The bases whose rates of this direction it inherits.
    pub(crate) fn bases(self, incoming: bool) -> impl Iterator<Item = Pricing<'a>> {
        self.chain()
            .zip(self.chain().skip(1))
            .take_while(move |(heir, _)| heir.inherits(incoming))
            .map(|(_, base)| base)
    }

    /// Whether its prices depend on no other resource.
    pub fn is_self_contained(self) -> bool {
        self.base.is_none() && self.bands.is_empty()
    }

    /// Whether any price depends on the caller ID.
    pub fn depends_on_caller(self) -> bool {
        self.chain().any(|link| link.rates.depend_on_caller())
    }

    /// Whether any price depends on a schedule.
    pub fn has_bands(self) -> bool {
        self.chain().any(|link| !link.bands.is_empty())
    }

    /// The schedules of its own and its inherited bands, in their order.
    pub fn schedules(self) -> Vec<&'a Schedule> {
        let mut schedules: Vec<&Schedule> = Vec::new();
        for band in self.chain().flat_map(|link| link.tariff().bands.iter()) {
            if schedules.iter().all(|known| known.name != *band) {
                schedules.extend(self.schedule(band));
            }
        }
        schedules
    }

    /// The price of a call. An incoming call is free unless an incoming rate matches.
    pub fn price(self, call: Rated<'_>) -> Option<Price> {
        let charged = self.rate(call);
        let rate = match charged {
            Charged::Nobody => return None,
            Charged::Unknown => None,
            Charged::Blocked(rate) | Charged::By(Quote { rate, .. }) => Some(rate),
        };
        let (amount, billed_s) = match (call.lasted_ms, charged) {
            (None, _) => (Some(Money(0)), Some(0)),
            (Some(ms), Charged::By(quote)) => (quote.charge(ms), quote.billed_s(ms)),
            (Some(_), _) => (None, None),
        };
        let destination = rate.map(|rate| {
            if rate.destination.is_empty() {
                &rate.prefix
            } else {
                &rate.destination
            }
        });
        let tariff = self.name.clone();
        let currency = self.currency.clone();
        Some(Price {
            tariff,
            currency,
            amount,
            billed_s,
            destination: destination.cloned(),
            band: rate.and_then(|rate| rate.band.clone()),
        })
    }

    /// The rate that counts for a call.
    pub fn rate(self, call: Rated<'_>) -> Charged<'a> {
        match self.best(call) {
            Some(Found { rate, .. }) if rate.blocked => Charged::Blocked(rate),
            Some(Found { rate, depth }) => {
                let number = call.canonical.unwrap_or(call.to);
                let by_state = if rate.intrastate.is_some() || rate.indeterminate.is_some() {
                    match Jurisdiction::of(call.caller, number) {
                        Jurisdiction::Interstate => None,
                        Jurisdiction::Intrastate => rate.intrastate,
                        Jurisdiction::Indeterminate => rate.indeterminate,
                    }
                } else {
                    None
                };
                Charged::By(self.quote(rate, depth, by_state.unwrap_or(rate.per_minute), number))
            }
            None if call.direction == Direction::In => Charged::Nobody,
            None => Charged::Unknown,
        }
    }

    /// A tariff that needs no other resource, with only the rates whose prefix matches a number or its canonical form.
    pub fn excerpt(self, number: &str, canonical: Option<&str>, matching: Matching) -> Tariff {
        self.pinned_with(|link| {
            std::iter::once(number)
                .chain(canonical)
                .flat_map(|number| link.tariff.rates.matching(number, matching))
                .cloned()
                .collect()
        })
    }

    /// A copy that contains its bases and schedules, with these rates of each tariff.
    pub(crate) fn pinned_with(self, rates: impl Fn(Pricing<'_>) -> Rates) -> Tariff {
        let copy = |link: Pricing<'_>| Tariff {
            rates: rates(link),
            imports: None,
            ..link.tariff.clone()
        };
        let mut tariff = copy(self);
        if !self.is_self_contained() {
            tariff.pinned = Some(Box::new(Pinned {
                bases: self.chain().skip(1).map(copy).collect(),
                schedules: self.schedules().into_iter().cloned().collect(),
            }));
        }
        tariff
    }

    /// The terms of a call to `number`, by a rate of the tariff at `depth` in the chain and one of its prices.
    pub(crate) fn quote<'r>(
        self,
        rate: &'r Rate,
        depth: usize,
        per_minute: UnitPrice,
        number: &str,
    ) -> Quote<'r> {
        if depth == 0 {
            let increments = rate
                .increments
                .unwrap_or_else(|| self.increments_for(number));
            return Quote {
                rate,
                per_minute,
                setup: rate.setup,
                minimum: self.minimum_of(rate),
                increments,
            };
        }
        let base = self.inherited().expect("the rate was found in a base");
        let cost = base.quote(rate, depth - 1, per_minute, number);
        let increments = self.stated_increments(number).unwrap_or(cost.increments);
        if rate.is_free() {
            return Quote { increments, ..cost };
        }
        let percent = self.margin_percent.unwrap_or_default();
        let added = self.margin_per_minute.unwrap_or_default();
        let minimum = percent.add_to(cost.minimum);
        Quote {
            rate,
            per_minute: UnitPrice(percent.add_to(cost.per_minute).0.saturating_add(added.0)),
            setup: percent.add_to(cost.setup),
            minimum: minimum.max(self.minimum.unwrap_or_default()),
            increments,
        }
    }

    /// The increments for a number whose rate has none.
    pub(crate) fn increments_for(self, number: &str) -> [u32; 2] {
        if self.base.is_none() && self.country_increments.is_empty() {
            return self.increments;
        }
        self.chain()
            .find_map(|link| link.stated_increments(number))
            .unwrap_or(self.increments)
    }

    /// The increments that the tariff itself sets for a number. They replace all inherited ones.
    fn stated_increments(self, number: &str) -> Option<[u32; 2]> {
        let common = (self.increments != [1, 1]).then_some(self.increments);
        self.increments_in_country(number).or(common)
    }

    /// The first `increments` in the chain that are not the default, so that whole minutes are not sold by the second.
    pub(crate) fn common_increments(self) -> [u32; 2] {
        self.chain()
            .map(|link| link.increments)
            .find(|increments| *increments != [1, 1])
            .unwrap_or(self.increments)
    }

    pub(crate) fn schedule(self, name: &Name) -> Option<&'a Schedule> {
        match self.source {
            Source::Tables { schedules, .. } => schedules.get(name).map(|schedule| &**schedule),
            Source::Pinned(pinned) => pinned?
                .schedules
                .iter()
                .find(|schedule| schedule.name == *name),
        }
    }

    /// Its base.
    fn inherited(self) -> Option<Pricing<'a>> {
        let name = self.tariff.base.as_ref()?;
        let tariff = match self.source {
            Source::Tables { tariffs, .. } => &**tariffs.get(name)?,
            Source::Pinned(pinned) => pinned?.bases.iter().find(|base| base.name == *name)?,
        };
        Some(Pricing { tariff, ..self })
    }

    /// A rate written for the dialled form, else the more specific of those for the dialled and the canonical form. A block
    /// of either form always counts.
    fn best(self, call: Rated<'_>) -> Option<Found<'a>> {
        let dialled = self.best_for(call.to, call, 0);
        let Some(canonical) = call.canonical else {
            return dialled;
        };
        let rank = |rate: &Rate, number| (digits_after(&rate.prefix, number), !rate.blocked);
        match (dialled, self.best_for(canonical, call, 0)) {
            (Some(dialled), Some(other)) if !dialled.rate.blocked => {
                let prefers_other = match call.matching {
                    Matching::ByForm if is_dialled_form(&dialled.rate.prefix) => other.rate.blocked,
                    _ => rank(other.rate, canonical) < rank(dialled.rate, call.to),
                };
                Some(if prefers_other { other } else { dialled })
            }
            (dialled, other) => dialled.or(other),
        }
    }

    /// The rate for one form of the number. A longer inherited prefix comes before an own price, so that a price for a
    /// country does not apply to its premium numbers.
    fn best_for(self, number: &str, call: Rated<'_>, depth: usize) -> Option<Found<'a>> {
        let incoming = call.direction == Direction::In;
        let own = self
            .tariff
            .rates
            .best(number, incoming, call.matching, |rate| self.fit(rate, call))
            .map(|rate| Found { rate, depth });
        let inherited = match self.inherited() {
            Some(base) if depth < BASES_MAX && self.inherits(incoming) => {
                base.best_for(number, call, depth + 1)
            }
            _ => return own,
        };
        let digits_left = |found: Found<'_>| digits_after(&found.rate.prefix, number);
        match (own, inherited) {
            (Some(own), Some(other))
                if !own.rate.blocked && digits_left(other) < digits_left(own) =>
            {
                inherited
            }
            _ => own.or(inherited),
        }
    }

    /// `None` if one of its own rates does not apply to a call.
    fn fit(self, rate: &Rate, call: Rated<'_>) -> Option<Fit> {
        if !rate.is_in_force(call.at) {
            return None;
        }
        let origin = self.match_origins(rate, call.caller)?;
        let mut band = None;
        if let Some(name) = &rate.band {
            if planted("band-ignored") {
                return None;
            }
            if self.schedule(name)?.at(call.at) != Opening::Open {
                return None;
            }
            // The band of a former rate may no longer be listed.
            band = self
                .bands
                .iter()
                .rev()
                .position(|listed| listed == name)
                .or(Some(0));
        }
        Some(Fit {
            origin,
            band,
            start: rate.effective_from,
        })
    }
}

impl Deref for Pricing<'_> {
    type Target = Tariff;

    fn deref(&self) -> &Tariff {
        self.tariff
    }
}

/// The longest chain of bases. A call looks up its number in each.
pub(crate) const BASES_MAX: usize = 4;
