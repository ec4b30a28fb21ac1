//! The manners of a world's peers. One world in four is rude; that is drawn from a separate random stream, so that
//! other worlds are unaffected.

use std::fmt;

use machine::Rng;
use peer::{Manner, Manners};

/// The percentage of rude worlds with each manner. Slow callees are only selected by name.
const SHARES: [(Manner, u64); 17] = [
    (Manner::Reliable, 35),
    (Manner::EarlyAnswer, 20),
    (Manner::PlainAnswer, 15),
    (Manner::LateOffer, 15),
    (Manner::Fork, 30),
    (Manner::Update, 20),
    (Manner::Route, 20),
    (Manner::StrictRoute, 10),
    (Manner::Port, 20),
    (Manner::Challenge, 15),
    (Manner::Contact, 20),
    (Manner::Ping, 30),
    (Manner::Lines, 25),
    (Manner::Streams, 20),
    (Manner::ZeroHold, 20),
    (Manner::SameVersion, 25),
    (Manner::Number, 30),
];

/// A choice of manners that overrides the seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The manners that a rude world draws.
    Rude,
    /// This one, and what it needs.
    Alone(Manner),
}

impl Choice {
    /// The choice of a name: a manner's, or `rude`.
    pub fn named(name: &str) -> Option<Choice> {
        if name == RUDE {
            Some(Choice::Rude)
        } else {
            Manner::named(name).map(Choice::Alone)
        }
    }

    /// The manners of the world of this seed.
    pub fn manners(self, seed: u64) -> Manners {
        match self {
            Choice::Rude => draw(&mut Rng::from_u64(seed ^ SALT ^ 1)),
            Choice::Alone(Manner::Update) => Manners::of(UPDATING),
            // An early answer needs a caller that supports reliable provisional responses.
            Choice::Alone(Manner::EarlyAnswer) => {
                Manners::of([Manner::Reliable, Manner::EarlyAnswer])
            }
            Choice::Alone(manner) => Manners::of([manner]),
        }
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Choice::Rude => RUDE,
            Choice::Alone(manner) => manner.name(),
        })
    }
}

/// The manners that follow from a seed.
pub fn of(seed: u64) -> Manners {
    let mut rng = Rng::from_u64(seed ^ SALT);
    if rng.below(4) == 0 {
        Choice::Rude.manners(seed)
    } else {
        Manners::default()
    }
}

fn draw(rng: &mut Rng) -> Manners {
    let drawn = Manners::of(
        SHARES
            .into_iter()
            .filter(|(_, share)| rng.below(100) < *share)
            .map(|(manner, _)| manner),
    );
    let updating = if drawn.has(Manner::Update) {
        &UPDATING[..]
    } else {
        &[]
    };
    Manners::of(drawn.iter().chain(updating.iter().copied()))
}

/// An UPDATE before the 2xx needs a reliable early answer to modify.
const UPDATING: [Manner; 3] = [Manner::Reliable, Manner::EarlyAnswer, Manner::Update];

const RUDE: &str = "rude";
/// Separates the random stream for manners from all others.
const SALT: u64 = 0x00BA_D0DD_5EED_0042;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_world_in_four_has_manners_and_every_manner_is_drawn() {
        let drawn: Vec<Manners> = (0..2_000)
            .map(of)
            .filter(|manners| !manners.is_empty())
            .collect();
        assert!(drawn.len() < 600, "{}", drawn.len());
        for (place, (manner, share)) in SHARES.into_iter().enumerate() {
            assert_eq!(manner as usize, place, "the table has each once");
            assert!(
                share > 0 && drawn.iter().any(|drawn| drawn.has(manner)),
                "{manner:?}"
            );
            let choice = Choice::named(manner.name()).expect("it has a name");
            assert!(choice.manners(1).has(manner) && choice.to_string() == manner.name());
        }
        assert_eq!(Choice::named("kind"), None);
    }
}
