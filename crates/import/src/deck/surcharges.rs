//! Surcharges for some callers. A tariff has none, so each becomes a rate for its origins with the sum as its price.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{Rate, SmolStr, UnitPrice};

use super::Entry;
use super::callers::Callers;
use super::places::{Place, Places};
use crate::error::ReadError;
use crate::reading::Reading;

/// The surcharges of a deck, by prefix.
#[derive(Debug, Default)]
pub(super) struct Surcharges(BTreeMap<SmolStr, Amounts>);

/// The surcharges of one prefix.
#[derive(Debug, Default)]
pub(super) struct Amounts {
    /// The empty origin stands for all other callers.
    by_origin: BTreeMap<String, Amount>,
    /// The origins that a surcharge such as that for `non-EEA` leaves out.
    exempt: BTreeSet<String>,
    /// The surcharge that was stated for all callers. It also applies to the exempt ones.
    for_all: Option<Amount>,
}

#[derive(Debug, Clone, Copy)]
struct Amount {
    per_minute: UnitPrice,
    /// The number of prefixes that it was stated for.
    breadth: usize,
}

impl Surcharges {
    /// Returns false if the same calls already have another surcharge.
    pub(super) fn add(
        &mut self,
        places: &Places<'_>,
        place: &Place,
        callers: &Callers,
        per_minute: UnitPrice,
    ) -> Result<bool, ReadError> {
        let (Callers::Inside(origins) | Callers::Outside(origins)) = callers;
        let count = place.len() * (origins.len() + 1);
        places.count(count)?;
        places.reserve(count * AMOUNT_BYTES)?;
        let mut agrees = true;
        for prefix in place {
            agrees &=
                self.0
                    .entry(prefix.clone())
                    .or_default()
                    .add(callers, per_minute, place.len());
        }
        Ok(agrees)
    }

    pub(super) fn apply(
        self,
        places: &mut Places<'_>,
        reading: &mut Reading,
    ) -> Result<(), ReadError> {
        self.warn_of_longer_prefixes(places, reading);
        for (prefix, mut amounts) in self.0 {
            let rows = places.of_prefix(&prefix);
            let entries = places.entries();
            // The table's own prices by origin already include the surcharges.
            let priced: BTreeSet<&String> = rows
                .iter()
                .flat_map(|at| entries[*at].rate.origins.iter())
                .collect();
            if !priced.is_empty() {
                reading.warn("where a prefix has prices by origin in the table, only the surcharges of further listed origins are added");
                amounts.exempt.clear();
                amounts.by_origin.retain(|origin, amount| {
                    !origin.is_empty() && !priced.contains(origin) && amount.per_minute.0 > 0
                });
            }
            for at in rows {
                let base = places.entries()[at].clone();
                if !base.rate.origins.is_empty() || base.rate.blocked {
                    continue;
                }
                for rate in amounts.split(&mut places.entries()[at].rate) {
                    places.push(Entry {
                        rate,
                        ..base.clone()
                    })?;
                }
            }
        }
        Ok(())
    }

    /// A surcharge for `Germany` leaves out `Germany Mobile`, which its carrier may not have meant.
    fn warn_of_longer_prefixes(&self, places: &mut Places<'_>, reading: &mut Reading) {
        if self.0.is_empty() {
            return;
        }
        let mut first = None;
        let mut count = 0;
        for entry in places.entries().iter() {
            let rate = &entry.rate;
            if entry.is_removal() || rate.blocked || rate.incoming || !rate.origins.is_empty() {
                continue;
            }
            let mut starts = (1..rate.prefix.len())
                .rev()
                .filter_map(|length| rate.prefix.get(..length));
            if let Some((shorter, amounts)) = starts.find_map(|start| self.0.get_key_value(start))
                && amounts.charges_callers_beyond(self.0.get(&rate.prefix))
            {
                first.get_or_insert((shorter, &rate.prefix));
                count += 1;
            }
        }
        if let Some((shorter, longer)) = first {
            reading.warn(&format!(
                "a surcharge for a named destination leaves out {count} rate(s) with a longer prefix and another name, such \
                 as {longer} below {shorter}: if it applies to them too, give them rows on its sheet"
            ));
        }
    }
}

impl Amounts {
    /// Whether it charges callers for whom the other prefix has no amount.
    fn charges_callers_beyond(&self, other: Option<&Amounts>) -> bool {
        let mut charged = self
            .by_origin
            .iter()
            .filter(|(_, amount)| amount.per_minute.0 > 0);
        match other {
            Some(other) if other.by_origin.contains_key("") => false,
            Some(other) => charged.any(|(origin, _)| !other.by_origin.contains_key(origin)),
            None => charged.next().is_some(),
        }
    }

    /// Returns false if these callers already have another amount of this breadth.
    pub(super) fn add(&mut self, callers: &Callers, per_minute: UnitPrice, breadth: usize) -> bool {
        let amount = Amount {
            per_minute,
            breadth,
        };
        match callers {
            Callers::Inside(origins) if origins.is_empty() => {
                if self.for_all.is_none_or(|known| breadth < known.breadth) {
                    self.for_all = Some(amount);
                }
                self.set("", amount)
            }
            Callers::Inside(origins) => {
                let mut agrees = true;
                for origin in origins {
                    agrees &= self.set(origin, amount);
                }
                agrees
            }
            Callers::Outside(origins) => {
                self.exempt.extend(origins.iter().cloned());
                self.set("", amount)
            }
        }
    }

    fn set(&mut self, origin: &str, amount: Amount) -> bool {
        let known = self.by_origin.entry(origin.to_owned()).or_insert(amount);
        if amount.breadth < known.breadth {
            *known = amount;
        }
        known.breadth != amount.breadth || known.per_minute == amount.per_minute
    }

    /// Returns the rates of the listed origins, and adds the surcharge of all other callers to `base`.
    pub(super) fn split(&self, base: &mut Rate) -> Vec<Rate> {
        if self
            .by_origin
            .values()
            .all(|amount| amount.per_minute.0 == 0)
        {
            return Vec::new();
        }
        let mut by_amount: BTreeMap<UnitPrice, Vec<String>> = BTreeMap::new();
        let origins: BTreeSet<&String> = self.by_origin.keys().chain(&self.exempt).collect();
        for origin in origins.into_iter().filter(|origin| !origin.is_empty()) {
            let amount = self.by_origin.get(origin).copied().or(self.for_all);
            let per_minute = amount.map_or(UnitPrice(0), |amount| amount.per_minute);
            by_amount
                .entry(per_minute)
                .or_default()
                .push(origin.clone());
        }
        if !base.origins.is_empty() && !by_amount.is_empty() {
            return Vec::new();
        }
        let mut rates = Vec::new();
        for (amount, origins) in by_amount {
            let mut rate = base.with_origins(origins);
            raise(&mut rate, amount);
            rates.push(rate);
        }
        if let Some(amount) = self.by_origin.get("") {
            raise(base, amount.per_minute);
        }
        rates
    }
}

fn raise(rate: &mut Rate, amount: UnitPrice) {
    let sum = |price: UnitPrice| UnitPrice(price.0.saturating_add(amount.0));
    rate.per_minute = sum(rate.per_minute);
    if let Some(price) = rate.intrastate {
        rate.intrastate = Some(sum(price));
    }
    if let Some(price) = rate.indeterminate {
        rate.indeterminate = Some(sum(price));
    }
}

/// Whether a text has a word for a surcharge.
pub(super) fn is_named_in(text: &str) -> bool {
    let text = text.to_lowercase();
    [
        "surcharge",
        "zuschl",
        "aufschl",
        "toeslag",
        "recargo",
        "surtaxe",
    ]
    .iter()
    .any(|stem| text.contains(stem))
}

const AMOUNT_BYTES: usize = 150;
