//! I-60: a change that goes to the log in chunks is seen whole or not at all.

use trunk::{Money, Name, Rate, Resource, Tariff};

use super::{Invariant, View};

const NAME: &str = "deck";
/// Enough rates for about three chunks.
const RATES: usize = 6_000;

/// A tariff that no trunk names, whose rates all have this price.
pub fn deck(price: u64) -> Resource {
    let rate = |n| Rate {
        incoming: false,
        prefix: format!("+1{n:09}").into(),
        per_minute: Money(price).into(),
        setup: Money(0).into(),
        ..Default::default()
    };
    let name = Name::new(NAME).expect("a word");
    let rates = (0..RATES).map(rate).collect();
    Resource::Tariff(Tariff {
        name,
        currency: "USD".to_owned(),
        increments: [1, 1],
        rates,
        ..Default::default()
    })
}

/// I-60, in a world that loads decks.
#[derive(Debug)]
pub struct DeckIsWhole;

impl Invariant for DeckIsWhole {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let deck = node
                .cluster()
                .read(|state| state.resources().tariffs.get(NAME).cloned())?;
            let price = |n: usize| {
                deck.rates
                    .get(&format!("+1{n:09}"), false)
                    .map(|rate| rate.per_minute)
            };
            (deck.rates.len() != RATES || price(0) != price(RATES - 1)).then(|| {
                format!(
                    "node {} has {} rates of the deck",
                    node.cluster().node(),
                    deck.rates.len()
                )
            })
        })
    }
}
