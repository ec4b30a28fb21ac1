//! Defects of the product that the simulation finds and that are not fixed yet.
//!
//! A run reports them and still passes, so that a sweep can find new ones. A new entry states the wrong value
//! that it expects, so that it hides no other defect. The commit that fixes a cause deletes its entry.

use crate::checks::oracle::Violation;
use crate::world::fault::Kind;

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
pub const ALL: &[KnownFailure] = &[
    // A successor resets only recorded connections, so it finds this hang-up only when it misses the peer's audio.
    KnownFailure {
        name: "bye-into-unrecorded-connection",
        plans: &["bye-into-unrecorded-connection"],
        invariant: "I-44",
        texts: &["is not released"],
        circumstances: &["unrecorded-connection"],
        faults: &[],
    },
    // An INVITE without a response can't be cancelled (RFC 3261 §9.1), and a copy could ring beside the next target.
    KnownFailure {
        name: "silent-attempt-left-at-lost-entry",
        plans: &["silent-attempt-left-at-lost-entry"],
        invariant: "I-44",
        texts: &["an absent agent is not released"],
        circumstances: &["redirected-by-order", "cluster-changed"],
        faults: &[Kind::Isolation],
    },
    // A witness is not probed, so neither node can tell whose link has failed, and no home moves.
    KnownFailure {
        name: "dead-link-of-two-nodes",
        plans: &["dead-link-of-two-nodes"],
        invariant: "I-8 I-42",
        texts: &["hears nothing for"],
        circumstances: &["two-nodes"],
        faults: &[Kind::DeadLink],
    },
];

impl KnownFailure {
    /// Whether a violation has its invariant, texts and circumstances.
    fn describes(&self, violation: &Violation) -> bool {
        let bracketed = violation
            .found
            .split('[')
            .skip(1)
            .filter_map(|rest| Some(rest.split_once(']')?.0));
        let words: Vec<&str> = bracketed.flat_map(str::split_whitespace).collect();
        let is_own_number = |word| self.invariant.split(' ').any(|number| number == word);
        let has_word = |part: &&str| part.split('|').any(|word| words.contains(&word));
        let has_text = |part: &&str| part.split('|').any(|text| violation.found.contains(text));
        violation.clause.split(' ').any(is_own_number)
            && self.circumstances.iter().all(has_word)
            && self.texts.iter().all(has_text)
    }

    /// The same, in a run where these faults took effect.
    fn explains(&self, violation: &Violation, effects: &[(Kind, u64)]) -> bool {
        let has_fault = effects.iter().any(|(kind, _)| self.faults.contains(kind));
        self.describes(violation) && (self.faults.is_empty() || has_fault)
    }
}

/// The entry whose invariant and text a violation has, whatever the faults were.
pub(crate) fn described_by(violation: &Violation) -> Option<&'static KnownFailure> {
    ALL.iter().find(|known| known.describes(violation))
}

/// The entry that explains a violation, in a run where these faults took effect.
pub(crate) fn find(
    violation: &Violation,
    effects: &[(Kind, u64)],
) -> Option<&'static KnownFailure> {
    ALL.iter().find(|known| known.explains(violation, effects))
}

#[cfg(test)]
mod tests {
    use machine::Instant;

    use super::*;

    #[test]
    fn a_violation_is_known_only_with_the_invariant_the_text_and_the_fault() {
        let known = KnownFailure {
            name: "example",
            plans: &[],
            invariant: "I-8 I-44",
            texts: &["no BYE|no ACK"],
            circumstances: &["held"],
            faults: &[Kind::Crash],
        };
        let check = |clause, found: &str, fault| {
            let violation = Violation {
                at: Instant::ZERO,
                step: 1,
                clause,
                found: found.to_owned(),
            };
            known.explains(&violation, &[(fault, 1)])
        };
        assert!(check("I-44 ends", "no ACK [direct held]", Kind::Crash));
        assert!(!check("I-4 ends", "no ACK [held]", Kind::Crash));
        assert!(!check("I-44 ends", "no 200 [held]", Kind::Crash));
        assert!(!check("I-44 ends", "no ACK [] held", Kind::Crash));
        assert!(!check("I-44 ends", "no ACK [held]", Kind::Isolation));
    }

    #[test]
    fn the_manual_lists_every_known_failure() {
        let page = include_str!("../../../docs/internals/known-defects.md");
        for known in ALL {
            assert!(
                page.contains(&format!("`{}`", known.name)),
                "{}",
                known.name
            );
        }
    }
}
