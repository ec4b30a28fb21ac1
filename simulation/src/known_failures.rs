//! Defects of the product that the simulation finds and that are not fixed yet.
//!
//! A run reports them and still passes, so that a sweep goes on to find new ones. A new entry states the wrong value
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
pub const ALL: &[KnownFailure] = &[
    KnownFailure {
        name: "wrong-clock-billed",
        plans: &["fast-clock-billed", "slow-clock-billed"],
        invariant: "I-50",
        texts: &["longer than the whole run"],
        circumstances: &[],
        faults: &[Kind::ClockWrong],
    },
    KnownFailure {
        name: "wrong-clock-duration",
        plans: &["wrong-clock-duration"],
        invariant: "I-71",
        texts: &["a wrong duration is billed"],
        circumstances: &["wrong-clock"],
        faults: &[],
    },
    KnownFailure {
        name: "flow-ignores-suspension",
        plans: &["flow-ignores-suspension"],
        invariant: "I-58",
        texts: &["an earlier call reaches a carrier"],
        circumstances: &["in-flow"],
        faults: &[],
    },
    KnownFailure {
        name: "queue-ignores-lifted-restriction",
        plans: &["queue-ignores-lifted-restriction"],
        invariant: "I-70",
        texts: &["queue", "stays at Hunt"],
        circumstances: &["restricted"],
        faults: &[],
    },
    KnownFailure {
        name: "forwarded-call-loses-incoming-rate",
        plans: &["forwarded-call-loses-incoming-rate"],
        invariant: "I-71",
        texts: &["the rate Incoming is not charged"],
        circumstances: &["second-carrier"],
        faults: &[],
    },
    KnownFailure {
        name: "flow-priced-by-later-resources",
        plans: &["flow-priced-by-later-resources"],
        invariant: "I-71",
        texts: &["an amount is wrong|is not charged"],
        circumstances: &["has-flow|second-carrier", "repriced|trunk-deleted"],
        faults: &[],
    },
    KnownFailure {
        name: "inner-call-charged",
        plans: &["inner-call-charged"],
        invariant: "I-71",
        texts: &["the rate Incoming is charged too often"],
        circumstances: &["joined"],
        faults: &[],
    },
    KnownFailure {
        name: "refresh-refused-while-flow-dials",
        plans: &["refresh-refused-while-flow-dials"],
        invariant: "I-73",
        texts: &["Refresh of the customer gets 491"],
        circumstances: &["in-flow|redirected-by-order"],
        faults: &[],
    },
    KnownFailure {
        name: "info-not-converted-between-calls",
        plans: &["info-not-converted-between-calls"],
        invariant: "I-67",
        texts: &["by Info|as Info", "to a telephone", "does not arrive"],
        circumstances: &["joined"],
        faults: &[],
    },
    KnownFailure {
        name: "info-misses-bot",
        plans: &["info-misses-bot"],
        invariant: "I-67",
        texts: &["by Info to a bot", "does not arrive"],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "deleted-trunk-refuses-update",
        plans: &["deleted-trunk-refuses-update"],
        invariant: "I-61 I-73",
        texts: &[
            "Refresh of the|Hold of the|Resume of the|Repeat of the|Recode of the|REFER gets 405",
            "gets 405|gets 488",
        ],
        circumstances: &["trunk-deleted", "cluster-changed"],
        faults: &[],
    },
    KnownFailure {
        name: "deleted-trunk-loses-info",
        plans: &["deleted-trunk-loses-info"],
        invariant: "I-67",
        texts: &["by Info|as Info|by Inband|as Inband", "does not arrive"],
        circumstances: &["trunk-deleted"],
        faults: &[],
    },
    KnownFailure {
        name: "events-lost-in-takeover",
        plans: &["events-lost-in-takeover"],
        invariant: "I-72",
        texts: &[
            "`lookup-failed` is|`prompt-missing` is|`stream-failed` is|`queue-overflow` is|`transfer-failed` is",
        ],
        circumstances: &["cluster-changed"],
        faults: &[],
    },
    KnownFailure {
        name: "recorder-in-another-network",
        plans: &["recorder-in-another-network"],
        invariant: "I-68",
        texts: &["Siprec is incomplete"],
        circumstances: &["other-network"],
        faults: &[],
    },
    KnownFailure {
        name: "transfer-refused-by-old-resources",
        plans: &["transfer-refused-by-old-resources"],
        invariant: "I-61",
        texts: &["is suspended|is blocked"],
        circumstances: &["restricted"],
        faults: &[],
    },
    KnownFailure {
        name: "flow-offer-loses-interface",
        plans: &["flow-offer-loses-interface"],
        invariant: "I-12",
        texts: &["under version 1: Some((\"o=", "172.16.|198.51.|2001:db8:"],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "prompt-keeps-old-codec",
        plans: &["prompt-keeps-old-codec"],
        invariant: "I-66",
        texts: &["a format that it did not negotiate"],
        circumstances: &["recoded", "in-flow|played"],
        faults: &[],
    },
    KnownFailure {
        name: "listener-outage-not-reported",
        plans: &["listener-outage-not-reported"],
        invariant: "I-68",
        texts: &["Listener is incomplete after an outage that no event reports"],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "direct-call-misses-flow-audio",
        plans: &["direct-call-misses-flow-audio", "direct-call-misses-bot"],
        invariant: "I-66",
        texts: &["the customer does not hear", "the music|the bot"],
        circumstances: &["direct", "joined", "in-flow"],
        faults: &[],
    },
    KnownFailure {
        name: "repeated-invite-keeps-version",
        plans: &["repeated-invite-keeps-version"],
        invariant: "I-12",
        texts: &[
            "call #999",
            "under version 1: Some((\"m=|under version 1: Some((\"c=|under version 1: Some((\"a=sendonly",
        ],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "flow-forgets-reinvite",
        plans: &["flow-forgets-reinvite"],
        invariant: "I-13",
        texts: &["call #999", "answered 200", "then 491"],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "hanging-store-loses-audio",
        plans: &["hanging-store-loses-audio"],
        invariant: "I-68",
        texts: &["File is incomplete after an outage that no event reports"],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "api-digit-doubled-between-calls",
        plans: &["api-digit-doubled-between-calls"],
        invariant: "I-67",
        texts: &["by the API to a telephone", "arrives twice"],
        circumstances: &["joined"],
        faults: &[],
    },
    KnownFailure {
        name: "direct-call-refuses-join",
        plans: &["direct-call-refuses-join"],
        invariant: "I-61",
        texts: &["`attended`", "NOTIFY reports 488|the customer ends with Released"],
        circumstances: &["direct", "joined|recoded"],
        faults: &[],
    },
    KnownFailure {
        name: "inband-not-converted-between-calls",
        plans: &["inband-not-converted-between-calls"],
        invariant: "I-67",
        texts: &[
            "by Inband|as Inband",
            "to a telephone",
            "[(Leg(|arrives twice|does not arrive as Inband: []",
        ],
        circumstances: &["joined"],
        faults: &[],
    },
    KnownFailure {
        name: "order-refused-but-carried-out",
        plans: &["order-refused-but-carried-out"],
        invariant: "I-61",
        texts: &["gets 409", "although its target is called"],
        circumstances: &["in-flow", "cluster-changed"],
        faults: &[],
    },
    KnownFailure {
        name: "direct-call-reuses-version",
        plans: &["direct-call-reuses-version"],
        invariant: "I-12",
        // Only with direct media does our description have a party's address, 10.0.64.x.
        texts: &["call #999", "another description under version", ": None|: Some((\"c=IN IP4 10.0.64."],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "tone-doubled-by-codec-change",
        plans: &["tone-doubled-by-codec-change"],
        invariant: "I-67",
        texts: &["by Inband to a session that changes", "arrives twice"],
        circumstances: &["recoded"],
        faults: &[],
    },
    KnownFailure {
        name: "listener-ended-by-codec-change",
        plans: &["listener-ended-by-codec-change"],
        invariant: "I-68",
        texts: &["Listener is incomplete", "\"stream-failed:codec\""],
        circumstances: &["recoded", "has-flow"],
        faults: &[],
    },
    KnownFailure {
        name: "transfer-ignores-suspension",
        plans: &["transfer-ignores-suspension"],
        invariant: "I-58",
        texts: &["the API's transfer out of an earlier call's flow reaches a carrier after"],
        circumstances: &["in-flow"],
        faults: &[],
    },
    KnownFailure {
        name: "transfer-dropped-silently",
        plans: &["transfer-dropped-silently"],
        invariant: "I-8",
        texts: &["no status or event reports", "Channel}|Cap}"],
        circumstances: &["redirected-by-order"],
        faults: &[],
    },
    KnownFailure {
        name: "flow-refusal-not-reported",
        plans: &["flow-refusal-not-reported"],
        invariant: "I-8",
        texts: &[
            "ends with Released",
            "no status or event reports",
            "Channel}|Cap}|Deletion}",
            "the flow is over",
        ],
        circumstances: &["in-flow"],
        faults: &[],
    },
    KnownFailure {
        name: "deleted-trunk-loses-price",
        plans: &["deleted-trunk-loses-price"],
        invariant: "I-71",
        texts: &["the rate Outgoing is not charged|the rate Ported is not charged", "charged [], expected"],
        circumstances: &["deleted-while-ringing"],
        faults: &[],
    },
    KnownFailure {
        name: "hang-up-order-loses-bye",
        plans: &["hang-up-order-loses-bye"],
        invariant: "I-44",
        texts: &["the customer is not released"],
        circumstances: &["ended-by-order-while-ringing", "cluster-changed"],
        faults: &[],
    },
    KnownFailure {
        name: "transfer-refused-by-lagging-node",
        plans: &["transfer-refused-by-lagging-node"],
        invariant: "I-61",
        texts: &["Transfer gets 409", "being transferred; try again"],
        circumstances: &["just-transferred"],
        faults: &[],
    },
    KnownFailure {
        name: "event-doubled-by-reinvite",
        plans: &["event-doubled-by-reinvite"],
        invariant: "I-67",
        texts: &["by Event to", "arrives twice"],
        circumstances: &["one-codec", "joined", "renegotiating|transferring"],
        faults: &[],
    },
    KnownFailure {
        name: "digit-lost-beside-api-digit",
        plans: &["digit-lost-beside-api-digit"],
        invariant: "I-67",
        texts: &["by Event to a telephone", "does not arrive as Event: []"],
        circumstances: &["beside-api-digit"],
        faults: &[],
    },
    KnownFailure {
        name: "prompt-stops-queue-music",
        plans: &["prompt-stops-queue-music"],
        invariant: "I-66",
        texts: &["the customer does not hear the music"],
        circumstances: &["played", "in-flow"],
        faults: &[],
    },
    KnownFailure {
        name: "digit-lost-after-second-transfer",
        plans: &["file-ends-at-paused-transfer"],
        invariant: "I-67",
        texts: &["by Event to a telephone", "does not arrive as Event: []"],
        circumstances: &["joined", "recoded", "transferred-in-pause"],
        faults: &[],
    },
    KnownFailure {
        name: "file-ends-at-paused-transfer",
        plans: &["file-ends-at-paused-transfer"],
        invariant: "I-68",
        texts: &["File is incomplete with the events", ": 0 of ", "frames of the staff"],
        circumstances: &["transferred-in-pause"],
        faults: &[],
    },
    KnownFailure {
        name: "refusal-lost-in-takeover",
        plans: &["refusal-lost-in-takeover"],
        invariant: "I-70",
        texts: &["route 0", "stays at Ringing"],
        circumstances: &["ended-in-cluster", "cluster-changed"],
        faults: &[],
    },
    KnownFailure {
        name: "queue-place-lost",
        plans: &["queue-place-lost"],
        invariant: "I-65",
        texts: &["has lost its place"],
        circumstances: &[],
        faults: &[Kind::MemberRemoved],
    },
    KnownFailure {
        name: "refused-reinvite-accepted-later",
        plans: &["refused-reinvite-accepted-later"],
        invariant: "I-13",
        texts: &["call #999", "answered 491", "then 200"],
        circumstances: &[],
        faults: &[],
    },
    KnownFailure {
        name: "transfer-finds-no-carrier",
        plans: &["transfer-finds-no-carrier"],
        invariant: "I-61",
        texts: &["forward) fails", "ends with Refused(500|is reachable"],
        circumstances: &["cluster-changed", "restricted"],
        faults: &[],
    },
    KnownFailure {
        name: "clock-jump-duration",
        plans: &["clock-jump-duration"],
        invariant: "I-71",
        texts: &["a wrong duration is billed"],
        circumstances: &["cluster-changed"],
        faults: &[Kind::ClockJump],
    },
    KnownFailure {
        name: "emergency-skips-own-carrier",
        plans: &["emergency-skips-own-carrier"],
        invariant: "I-8 I-70",
        texts: &["(emergency)", "stays at Start|the staff ends with Released"],
        circumstances: &["cluster-changed"],
        faults: &[],
    },
    KnownFailure {
        name: "info-lost-after-takeover",
        plans: &["info-lost-after-takeover"],
        invariant: "I-67",
        texts: &["a digit by Info to a telephone", "does not arrive as Inband: []"],
        circumstances: &["has-flow", "cluster-changed"],
        faults: &[],
    },
    KnownFailure {
        name: "transfer-misses-restored-trunk",
        plans: &["transfer-misses-restored-trunk"],
        invariant: "I-61",
        texts: &["REFER gets 480", "is reachable"],
        circumstances: &["trunk-deleted"],
        faults: &[],
    },
    KnownFailure {
        name: "deleted-trunk-ignores-replaces",
        plans: &["deleted-trunk-ignores-replaces"],
        invariant: "I-44",
        texts: &["the staff is not released"],
        circumstances: &["trunk-deleted", "joined"],
        faults: &[],
    },
    KnownFailure {
        name: "replaces-keeps-refused-codec",
        plans: &["replaces-keeps-refused-codec"],
        invariant: "I-66",
        texts: &["the customer gets a format that it did not negotiate"],
        circumstances: &["transferring", "other-network"],
        faults: &[],
    },
    KnownFailure {
        name: "deleted-trunk-loses-audio",
        plans: &["deleted-trunk-loses-audio"],
        invariant: "I-66",
        texts: &["the customer does not hear the staff"],
        circumstances: &["trunk-deleted", "transferred-in-pause", "other-network"],
        faults: &[],
    },
    KnownFailure {
        name: "caller-left-without-response",
        plans: &["caller-left-without-response"],
        invariant: "I-70",
        texts: &["route 0 (outgoing) stays at Start"],
        circumstances: &["ended-in-cluster", "fixed-home"],
        faults: &[],
    },
    KnownFailure {
        name: "file-empty-after-outage",
        plans: &["file-empty-after-outage"],
        invariant: "I-68",
        texts: &["File is incomplete with the events []", ": 0 of "],
        circumstances: &["deleted-while-ringing", "cluster-changed"],
        faults: &[],
    },
];

/// The entry whose invariant and text a violation has, whatever the faults were.
pub(crate) fn described_by(violation: &Violation) -> Option<&'static KnownFailure> {
    let bracketed = violation.found.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0));
    let words: Vec<&str> = bracketed.flat_map(str::split_whitespace).collect();
    ALL.iter().find(|known| {
        violation.clause.split(' ').any(|word| known.invariant.split(' ').any(|number| number == word))
            && known.circumstances.iter().all(|part| part.split('|').any(|word| words.contains(&word)))
            && known.texts.iter().all(|part| part.split('|').any(|text| violation.found.contains(text)))
    })
}

/// The entry that explains a violation, in a run where these faults took effect.
pub(crate) fn find(violation: &Violation, effects: &[(Kind, u64)]) -> Option<&'static KnownFailure> {
    described_by(violation).filter(|known| {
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
            assert_eq!(find(&Violation { clause: "I-500", ..violation.clone() }, &effects), None);
            let found = format!("{} [] {circumstances}", known.texts.join(" "));
            assert_eq!(
                find(&Violation { found, ..violation.clone() }, &effects).is_some(),
                circumstances.is_empty()
            );
            assert_eq!(find(&Violation { found: known.texts[1..].join(" "), ..violation }, &effects), None);
        }
    }

    #[test]
    fn the_manual_lists_every_known_failure() {
        let page = include_str!("../../docs/reference/known-problems.md");
        for known in ALL {
            assert!(page.contains(&format!("`{}`", known.name)), "{}", known.name);
        }
    }
}
