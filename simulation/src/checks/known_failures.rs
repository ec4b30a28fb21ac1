//! Defects of the product that the simulation finds and that are not fixed yet.
//!
//! A run reports them and still passes, so that a sweep can find new ones. A new entry has a circumstance of its
//! own, so that it hides no other defect. The commit that fixes a cause deletes its entry.

use super::Clause;
use super::oracle::{Circumstance, Violation};
use crate::world::fault::Kind;

/// A defect, with the signature by which a run recognises it.
#[derive(Debug, PartialEq, Eq)]
pub struct KnownFailure {
    /// The name in reports and in the manual.
    pub name: &'static str,
    /// The stored plans that show it.
    pub plans: &'static [&'static str],
    /// The invariants that it breaks.
    clauses: &'static [Clause],
    circumstance: Circumstance,
    /// One of these faults must have taken effect, if there are any.
    faults: &'static [Kind],
}

/// Every known failure.
pub const ALL: &[KnownFailure] = &[
    // A successor resets only recorded connections, so it finds this hang-up only when it misses the peer's audio.
    KnownFailure {
        name: "bye-into-unrecorded-connection",
        plans: &["bye-into-unrecorded-connection"],
        clauses: &[Clause::Released],
        circumstance: Circumstance::UnrecordedConnection,
        faults: &[],
    },
    // An INVITE without a response can't be cancelled (RFC 3261 §9.1), and a copy could ring beside the next target.
    KnownFailure {
        name: "silent-attempt-left-at-lost-entry",
        plans: &["silent-attempt-left-at-lost-entry"],
        clauses: &[Clause::Released],
        circumstance: Circumstance::FirstResponseLost,
        faults: &[Kind::Isolation],
    },
    // A witness is not probed, so neither node can tell whose link has failed, and no home moves.
    KnownFailure {
        name: "dead-link-of-two-nodes",
        plans: &["dead-link-of-two-nodes"],
        clauses: &[Clause::ShortSilence, Clause::TwoWayAudio],
        circumstance: Circumstance::DeadLinkOfTwoNodes,
        faults: &[Kind::DeadLink],
    },
];

impl KnownFailure {
    /// Whether a violation has one of its invariants, and its circumstance.
    fn describes(&self, violation: &Violation) -> bool {
        self.clauses.contains(&violation.clause)
            && violation.circumstance == Some(self.circumstance)
    }

    /// The same, in a run where these faults took effect.
    fn explains(&self, violation: &Violation, effects: &[(Kind, u64)]) -> bool {
        let has_fault = effects.iter().any(|(kind, _)| self.faults.contains(kind));
        self.describes(violation) && (self.faults.is_empty() || has_fault)
    }
}

/// The entry whose invariant and circumstance a violation has, whatever the faults were.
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
    fn a_violation_is_known_only_with_the_invariant_the_circumstance_and_the_fault() {
        let check = |clause, circumstance, fault| {
            let violation = Violation::new(Instant::ZERO, clause, String::new());
            find(&violation.under(circumstance), &[(fault, 1)]).is_some()
        };
        let two_nodes = Some(Circumstance::DeadLinkOfTwoNodes);
        assert!(check(Clause::TwoWayAudio, two_nodes, Kind::DeadLink));
        assert!(!check(Clause::Released, two_nodes, Kind::DeadLink));
        assert!(!check(Clause::TwoWayAudio, None, Kind::DeadLink));
        assert!(!check(Clause::TwoWayAudio, two_nodes, Kind::Crash));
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
