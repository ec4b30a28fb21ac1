//! Defects of the product that the simulation finds and that are not fixed yet.
//!
//! A run reports them and still passes, so that a sweep can find new ones. A new entry states the wrong value
//! that it expects, so that it hides no other defect. The commit that fixes a cause deletes its entry.

use crate::fault::Kind;
use crate::invariants::Violation;

/// A defect, with the signature by which a run recognises it.
#[derive(Debug, PartialEq, Eq)]
pub struct KnownFailure {
    /// The name in reports and in the manual.
    pub name: &'static str,
    /// The stored plans that show it.
    pub plans: &'static [&'static str],
    /// The numbers of the invariants that it breaks.
    invariant: &'static str,
    /// The parts of the violation's description. `|` separates alternatives.
    texts: &'static [&'static str],
    /// The words that a conversation's circumstances must have, with alternatives in the same way.
    circumstances: &'static [&'static str],
    /// One of these faults must have taken effect, if there are any.
    faults: &'static [Kind],
}

/// Every known failure.
pub const ALL: &[KnownFailure] = &[];

/// The entry whose invariant and text a violation has, whatever the faults were.
pub(crate) fn described_by(violation: &Violation) -> Option<&'static KnownFailure> {
    candidates(violation).next()
}

/// All such entries.
fn candidates(violation: &Violation) -> impl Iterator<Item = &'static KnownFailure> {
    let bracketed = violation
        .found
        .split('[')
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(']')?.0));
    let words: Vec<&str> = bracketed.flat_map(str::split_whitespace).collect();
    ALL.iter().filter(move |known| {
        violation
            .clause
            .split(' ')
            .any(|word| known.invariant.split(' ').any(|number| number == word))
            && known
                .circumstances
                .iter()
                .all(|part| part.split('|').any(|word| words.contains(&word)))
            && known
                .texts
                .iter()
                .all(|part| part.split('|').any(|text| violation.found.contains(text)))
    })
}

/// The entry that explains a violation, in a run where these faults took effect.
pub(crate) fn find(
    violation: &Violation,
    effects: &[(Kind, u64)],
) -> Option<&'static KnownFailure> {
    candidates(violation).find(|known| {
        known.faults.is_empty() || effects.iter().any(|(kind, _)| known.faults.contains(kind))
    })
}

#[cfg(test)]
mod tests {
    use machine::Instant;

    use super::*;

    #[test]
    fn a_violation_is_known_only_with_the_invariant_the_text_and_the_fault() {
        for known in ALL {
            let circumstances = known.circumstances.join(" ").replace('|', " ");
            let violation = Violation {
                at: Instant::ZERO,
                step: 1,
                clause: known.invariant,
                found: format!("{} [{circumstances}]", known.texts.join(" ")),
            };
            let effects: Vec<_> = known.faults.iter().map(|kind| (*kind, 1)).collect();
            assert_eq!(find(&violation, &effects), Some(known));
            assert_eq!(find(&violation, &[]).is_some(), known.faults.is_empty());
            assert_eq!(
                find(
                    &Violation {
                        clause: "I-500",
                        ..violation.clone()
                    },
                    &effects
                ),
                None
            );
            let found = format!("{} [] {circumstances}", known.texts.join(" "));
            assert_eq!(
                find(
                    &Violation {
                        found,
                        ..violation.clone()
                    },
                    &effects
                )
                .is_some(),
                circumstances.is_empty()
            );
            assert_eq!(
                find(
                    &Violation {
                        found: known.texts[1..].join(" "),
                        ..violation
                    },
                    &effects
                ),
                None
            );
        }
    }

    #[test]
    fn the_manual_lists_every_known_failure() {
        let page = include_str!("../../docs/reference/known-problems.md");
        for known in ALL {
            assert!(
                page.contains(&format!("`{}`", known.name)),
                "{}",
                known.name
            );
        }
    }
}
