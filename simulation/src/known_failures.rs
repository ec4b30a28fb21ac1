//! Defects of the product that the simulation finds and that are not fixed yet.
//!
//! A run reports them and still passes, so that a sweep goes on to find new ones. The suite fails when the plan of an
//! entry no longer shows its defect.

use crate::fault::Kind;
use crate::invariants::Violation;

/// A defect, with the signature by which a run recognises it.
#[derive(Debug, PartialEq, Eq)]
pub struct KnownFailure {
    /// The name in reports and in the manual.
    pub name: &'static str,
    /// The stored plans that show it.
    pub plans: &'static [&'static str],
    /// The number of the invariant that it breaks.
    invariant: &'static str,
    /// A part of the violation's description.
    text: &'static str,
    /// The fault that must have taken effect.
    fault: Kind,
}

/// Every known failure.
pub const ALL: &[KnownFailure] = &[
    KnownFailure {
        name: "wrong-clock-billed",
        plans: &["fast-clock-billed", "slow-clock-billed"],
        invariant: "I-50",
        text: "longer than the whole run",
        fault: Kind::ClockWrong,
    },
    KnownFailure {
        name: "held-request-on-old-connection",
        plans: &["bye-held-without-lease"],
        invariant: "I-19",
        text: "the request had waited for a lease",
        fault: Kind::TcpHalfOpen,
    },
];

/// The entry whose invariant and text a violation has, whatever the faults were.
pub(crate) fn described_by(violation: &Violation) -> Option<&'static KnownFailure> {
    ALL.iter().find(|known| {
        violation.clause.split(' ').any(|word| word == known.invariant)
            && violation.found.contains(known.text)
    })
}

/// The entry that explains a violation, in a run where these faults took effect.
pub(crate) fn find(violation: &Violation, effects: &[(Kind, u64)]) -> Option<&'static KnownFailure> {
    described_by(violation).filter(|known| effects.iter().any(|(kind, _)| *kind == known.fault))
}

#[cfg(test)]
mod tests {
    use machine::Instant;

    use super::*;

    #[test]
    fn a_violation_is_known_only_with_the_invariant_the_text_and_the_fault() {
        for known in ALL {
            let violation = Violation {
                at: Instant::ZERO,
                step: 1,
                clause: known.invariant,
                found: known.text.to_owned(),
            };
            let effects = [(known.fault, 1)];
            assert_eq!(find(&violation, &effects), Some(known));
            assert_eq!(find(&violation, &[]), None);
            assert_eq!(find(&Violation { clause: "I-500", ..violation.clone() }, &effects), None);
            assert_eq!(find(&Violation { found: "another text".to_owned(), ..violation }, &effects), None);
        }
    }

    #[test]
    fn the_manual_lists_every_known_failure() {
        let page = include_str!("../../docs/internals/simulation.md");
        for known in ALL {
            assert!(page.contains(&format!("| `{}` |", known.name)), "{}", known.name);
        }
    }
}
