//! The rates that a tariff has from the exports of others, as far as a deck would leave them: hand-made blocks, incoming
//! rates and prefixes in dialled form. The next export of the same tariff replaces them, unless they were edited since.

use trunk::{Name, Rate, Rates, Tariff};

use crate::blocks::is_hand_made;
use crate::deck::{Deck, is_dialled_form};

/// The copies in a tariff that are from the same tariff as the imported file.
#[derive(Default)]
pub(crate) struct Copies {
    rates: Rates,
    /// The number of blocks among them whose source is only assumed.
    assumed_blocks: usize,
}

impl Copies {
    pub(crate) fn of(old: Option<&Tariff>, deck: &Deck) -> Copies {
        let (Some(old), Some(source)) = (old, &deck.source) else {
            return Copies::default();
        };
        if let Some((_, rates)) = old.copies().iter().find(|(name, _)| name == source) {
            return Copies {
                rates: still_in(&old.rates, rates),
                assumed_blocks: 0,
            };
        }
        // Releases before 0.6 record no source. A tariff that has most of these prices already is taken for a copy.
        let exported = deck.entries.iter().map(|entry| &entry.rate);
        let repeated = exported.clone().filter(|rate| has(&old.rates, rate));
        let is_price = |rate: &&Rate| !rate.blocked;
        if repeated.clone().filter(is_price).count() * 2 <= exported.filter(is_price).count() {
            return Copies::default();
        }
        let rates: Rates = repeated
            .filter(|rate| is_hand_made(rate))
            .cloned()
            .collect();
        Copies {
            assumed_blocks: rates.len(),
            rates,
        }
    }

    /// Whether an old rate is one of them.
    pub(crate) fn contains(&self, old: &Rate) -> bool {
        has(&self.rates, old)
    }

    /// Reports the blocks whose source is only assumed.
    pub(crate) fn warning(&self) -> Option<String> {
        (self.assumed_blocks > 0).then(|| format!(
            "{} hand-made block(s) are the same in both tariffs, so they count as copies that a later export can lift: \
             to keep one, change its `destination`",
            self.assumed_blocks
        ))
    }

    /// The copies from all sources after an import. `is_taken` says whether one of the `new` rates is
    /// from the file.
    pub(crate) fn after_import(
        &self,
        old: Option<&Tariff>,
        deck: &Deck,
        new: &Rates,
        is_taken: impl Fn(&Rate) -> bool,
    ) -> Option<Vec<(Name, Rates)>> {
        let mut sources = Vec::new();
        if let Some(source) = &deck.source {
            let blocks = new.iter().filter(|rate| is_hand_made(rate));
            let others = new.iter().filter(|rate| {
                !is_hand_made(rate) && (rate.incoming || is_dialled_form(&rate.prefix))
            });
            let copies = blocks
                .chain(others)
                .filter(|rate| self.rates.same(rate).is_some() || is_taken(rate));
            sources.push((
                source.clone(),
                copies.take(RATES_MAX).cloned().collect::<Rates>(),
            ));
        }
        for (source, rates) in old.into_iter().flat_map(Tariff::copies) {
            if deck.source.as_ref() != Some(source) && sources.len() < SOURCES_MAX {
                sources.push((source.clone(), still_in(new, rates)));
            }
        }
        // A repeated import must leave the tariff unchanged.
        sources.sort_by(|first, second| first.0.cmp(&second.0));
        (!sources.is_empty()).then_some(sources)
    }
}

fn has(rates: &Rates, rate: &Rate) -> bool {
    rates.same(rate) == Some(rate)
}

fn still_in(tariff: &Rates, copies: &Rates) -> Rates {
    copies
        .iter()
        .filter(|rate| has(tariff, rate))
        .cloned()
        .collect()
}

// The copies are stored in one row. Further ones count as the tariff's own rates.
const SOURCES_MAX: usize = 4;
const RATES_MAX: usize = 500;
