//! A tariff as its payer sees it: own and inherited rates with their final prices, and no trace of a base or a margin.

use std::sync::Arc;

use machine::WallTime;

use crate::billing::rating::money::UnitPrice;
use crate::billing::rating::pricing::Pricing;
use crate::billing::tariff::rates::Rates;
use crate::billing::tariff::{Rate, Tariff};

/// The final prices of a tariff. Each is calculated when it is read, so the list takes no memory for its rates.
#[derive(Debug, Clone)]
pub struct PriceList(Arc<Tariff>);

/// The time in which a rate applies.
struct Period {
    from: Option<WallTime>,
    until: Option<WallTime>,
}

impl PriceList {
    /// The list of a tariff.
    pub fn of(tariff: Pricing<'_>) -> PriceList {
        PriceList(Arc::new(tariff.pinned_with(listed_rates)))
    }

    /// The tariff without rates, and with only the keys that its payer may read.
    pub fn head(&self) -> Tariff {
        let tariff = self.pricing();
        let mut head = Tariff {
            name: tariff.name.clone(),
            currency: tariff.currency.clone(),
            increments: tariff.common_increments(),
            trunk_fee: tariff.trunk_fee,
            number_fee: tariff.number_fee,
            ..Tariff::default()
        };
        for band in tariff.chain().flat_map(|link| link.tariff().bands.iter()) {
            if !head.bands.contains(band) {
                head.bands.push(band.clone());
            }
        }
        head.country_increments = tariff
            .chain()
            .flat_map(|link| link.tariff().country_increments.keys())
            .map(|prefix| (prefix.clone(), tariff.increments_for(prefix)))
            .collect();
        head
    }

    /// Whether any rate may have a band or a minimum.
    pub fn has_bands_or_minimums(&self) -> bool {
        self.pricing().chain().any(|link| {
            !link.bands.is_empty() || link.minimum.is_some() || link.rates.has_minimums()
        })
    }

    /// The number of its rates.
    pub fn count(&self) -> usize {
        let inherited = self
            .stored(1)
            .filter(|(depth, rate)| self.period(*depth, rate).is_some());
        self.0.rates.len() + inherited.count()
    }

    /// The rates after a position, each with its own. `is_wanted` gets them before their prices are final.
    pub fn select(
        &self,
        after: usize,
        is_wanted: impl Fn(&Rate) -> bool,
    ) -> impl Iterator<Item = (usize, Rate)> {
        (1..)
            .zip(self.stored(0))
            .skip(after)
            .filter(move |(_, (_, rate))| is_wanted(rate))
            .filter_map(move |(position, (depth, rate))| {
                Some((position, self.finish(depth, rate)?))
            })
    }

    /// All rates that count, at most so many at a time.
    pub fn pages(self, rows: usize) -> impl Iterator<Item = Vec<Rate>> + Send + use<> {
        let chain: Vec<_> = self
            .pricing()
            .chain()
            .map(|link| link.rates.clone())
            .collect();
        chain
            .into_iter()
            .enumerate()
            .flat_map(move |(depth, rates)| {
                let list = self.clone();
                rates.pages(rows).map(move |page| {
                    page.iter()
                        .filter(|rate| rates.same(rate) == Some(*rate))
                        .filter_map(|rate| list.finish(depth, rate))
                        .collect::<Vec<Rate>>()
                })
            })
    }

    fn pricing(&self) -> Pricing<'_> {
        Pricing::alone(&self.0)
    }

    /// The rates as they are stored, each with the place of its tariff in the chain.
    fn stored(&self, depth_min: usize) -> impl Iterator<Item = (usize, &Rate)> {
        let chain = self.pricing().chain().enumerate().skip(depth_min);
        chain.flat_map(|(depth, link)| link.tariff().rates.iter().map(move |rate| (depth, rate)))
    }

    /// A rate with all terms written into it; `None` if it never applies.
    fn finish(&self, depth: usize, stored: &Rate) -> Option<Rate> {
        let tariff = self.pricing();
        let owner = tariff.chain().nth(depth)?.tariff();
        let period = self.period(depth, stored)?;
        let quote = |per_minute: UnitPrice| tariff.quote(stored, depth, per_minute, &stored.prefix);
        let usual = quote(stored.per_minute);

        let mut rate = stored.clone();
        rate.per_minute = usual.per_minute;
        rate.setup = usual.setup;
        rate.intrastate = stored.intrastate.map(|price| quote(price).per_minute);
        rate.indeterminate = stored.indeterminate.map(|price| quote(price).per_minute);
        rate.effective_from = period.from;
        rate.effective_until = period.until;
        if usual.minimum.0 > 0 || stored.minimum.is_some() {
            rate.minimum = Some(usual.minimum);
        }
        if stored.increments.is_some() || usual.increments != tariff.common_increments() {
            rate.increments = Some(usual.increments);
        }
        if !owner.origin_groups.is_empty() && !stored.origins.is_empty() {
            rate.origins = origins_without_groups(owner, stored);
            if rate.origins.is_empty() {
                return None;
            }
        }
        Some(rate)
    }

    /// What the tariffs above leave of a rate's time. An exception with both dates is listed beside the rate.
    fn period(&self, depth: usize, rate: &Rate) -> Option<Period> {
        let mut from = rate.effective_from;
        let mut until = rate.effective_until;
        for link in self.pricing().chain().take(depth) {
            if !link.inherits(rate.incoming) {
                return None;
            }
            let others = link.tariff().rates.covering(&rate.prefix, rate.incoming);
            for other in others.filter(|other| replaces(other, rate)) {
                match (other.effective_from, other.effective_until) {
                    (None, None) => return None,
                    (Some(start), None) => until = Some(until.map_or(start, |end| end.min(start))),
                    (None, end) => from = from.max(end),
                    (Some(_), Some(_)) => {}
                }
                if until.is_some() && until <= from {
                    return None;
                }
            }
        }
        Some(Period { from, until })
    }
}

/// A tariff's own rates. One for a band comes before inherited ones for origins, but in a single list an origin comes first.
/// So it is repeated for those origins.
fn listed_rates(tariff: Pricing<'_>) -> Rates {
    let mut rates = tariff.rates.clone();
    if tariff.base.is_none() || tariff.bands.is_empty() {
        return rates;
    }
    for own in tariff
        .rates
        .iter()
        .filter(|own| own.band.is_some() && own.origins.is_empty())
    {
        for base in tariff.bases(own.incoming) {
            for inherited in base.rates.of_prefix(&own.prefix, own.incoming) {
                let mut repeated = own.clone();
                repeated.origins = origins_without_groups(&base, inherited);
                let mut others = tariff.rates.of_prefix(&own.prefix, own.incoming);
                let has_own_rate = others.any(|other| other.origins == repeated.origins);
                if !has_own_rate && rates.same(&repeated).is_none() {
                    rates.extend([repeated]);
                }
            }
        }
    }
    rates
}

/// Whether a rate, while it is in force, takes all calls of an inherited one whose prefix it covers.
fn replaces(own: &Rate, inherited: &Rate) -> bool {
    (own.blocked || own.prefix.trim_start_matches('+') == inherited.prefix.trim_start_matches('+'))
        && (own.origins.is_empty() || own.origins == inherited.origins)
        && (own.band.is_none() || own.band == inherited.band)
}

/// A rate's origins with the members of each group, except those that a rate for the same calls lists itself.
fn origins_without_groups(owner: &Tariff, rate: &Rate) -> Vec<String> {
    let has_own_rate = |member: &String| {
        owner
            .rates
            .of_prefix(&rate.prefix, rate.incoming)
            .any(|other| {
                other.band == rate.band
                    && other.effective_from == rate.effective_from
                    && other.origins.contains(member)
            })
    };
    let mut origins = Vec::new();
    for origin in &rate.origins {
        let Some(members) = owner.origin_groups.get(origin) else {
            origins.push(origin.clone());
            continue;
        };
        // A group that is called EEA can extend the built-in one.
        let kept = members
            .iter()
            .filter(|member| *member == origin || !has_own_rate(member));
        origins.extend(kept.cloned());
    }
    origins
}
