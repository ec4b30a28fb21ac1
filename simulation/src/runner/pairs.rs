//! Which pairs of features have met in one conversation.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::checks::conversations::Played;
use crate::world::plan::script::{Feature, Features};

/// Each pair that has met, and whether it has under a fault. The smaller feature comes first.
#[derive(Default)]
pub(super) struct Pairs(BTreeMap<(Feature, Feature), bool>);

impl Pairs {
    pub(super) fn add(&mut self, played: &Played) {
        for second in &played.features.0 {
            for first in played.features.0.range(..second) {
                *self.0.entry((*first, *second)).or_default() |= played.is_disturbed;
            }
        }
    }

    /// The shares of the pairs that one conversation can have.
    pub(super) fn summary(&self) -> String {
        let all =
            Feature::all().flat_map(|second| Feature::all().map(move |first| (first, second)));
        let possible_pairs: Vec<_> = all
            .filter(|(first, second)| first < second && first.combines_with(*second))
            .collect();
        let met = possible_pairs
            .iter()
            .filter(|pair| self.0.contains_key(pair))
            .count();
        let disturbed = possible_pairs
            .iter()
            .filter(|pair| self.0.get(pair) == Some(&true))
            .count();
        let percent = |count: usize| 100.0 * count as f64 / possible_pairs.len() as f64;
        format!(
            "pairs of features: {met} of {} met in one call ({:.1} %), {disturbed} under a fault ({:.1} %)",
            possible_pairs.len(),
            percent(met),
            percent(disturbed)
        )
    }

    /// The pairs that could meet and have not, with a line for each first feature.
    pub(super) fn unmet(&self) -> String {
        let mut text = String::new();
        for first in Feature::all() {
            let possible =
                Feature::all().filter(|second| first < *second && first.combines_with(*second));
            let unmet = Features(
                possible
                    .filter(|second| !self.0.contains_key(&(first, *second)))
                    .collect(),
            );
            if !unmet.0.is_empty() {
                let _ = writeln!(text, "{} never met: {unmet}", first.name());
            }
        }
        text
    }

    /// A triangle with a row for each feature. A feature's column begins under its name.
    pub(super) fn picture(&self) -> String {
        let mut text =
            "# met under a fault   + met without one   . never met   (blank) exclude each other\n"
                .to_owned();
        for second in Feature::all() {
            for first in Feature::all().take_while(|first| *first < second) {
                text.push(match self.0.get(&(first, second)) {
                    _ if !first.combines_with(second) => ' ',
                    Some(true) => '#',
                    Some(false) => '+',
                    None => '.',
                });
            }
            let _ = writeln!(text, "{}", second.name());
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pair_counts_only_within_one_call() {
        let mut pairs = Pairs::default();
        for (features, is_disturbed) in [
            ([Feature::Kernel, Feature::Stir], true),
            ([Feature::Stir, Feature::Sinks], false),
        ] {
            pairs.add(&Played {
                number: 0,
                features: Features(features.into()),
                is_disturbed,
                steps_not_taken: 0,
            });
        }
        assert!(
            pairs.picture().contains("\nkernel\n#stir\n.+sinks\n"),
            "{}",
            pairs.picture()
        );
        assert!(
            pairs
                .unmet()
                .starts_with("kernel never met: sinks fixed-home ")
        );
        assert!(pairs.summary().starts_with("pairs of features: 2 of "));
        assert!(pairs.summary().contains(", 1 under a fault"));
    }
}
