//! I-31: recorded state never regresses. In no replica does the cluster's time decrease, an answered call ring again,
//! or a received ACK, an attempt or a reservation of CSeqs disappear. A command that is applied twice, or by the wrong
//! node, would have such effects.

use std::collections::BTreeMap;

use call::{CallId, CallRecord, Phase, Side};
use cluster::State;
use machine::ClusterTime;

use super::{Invariant, View, records};

/// I-31 for each call, in each node's replica.
#[derive(Debug, Default)]
pub struct Monotonic {
    last: BTreeMap<u64, (u64, ClusterTime, BTreeMap<CallId, Progress>)>,
}

/// The progress of a call; no field may decrease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Progress {
    attempt: u16,
    cancelled: bool,
    answered: bool,
    acked: bool,
    reserved_to: [u32; 2],
    /// The number of the leg that a transfer has put on each side. Each leg has its own CSeqs.
    added: [Option<u16>; 2],
    /// Whether an IVR flow has the call, so that its second leg has no peer.
    in_menu: bool,
    /// Whether an attempt is in the record twice.
    repeats: bool,
}

impl Progress {
    fn of(record: &CallRecord) -> Progress {
        let attempt = record.attempt;
        let repeats = record.attempts.len() > usize::from(attempt) + 1;
        match &record.phase {
            Phase::Ringing { cancelled, .. } => Progress {
                attempt,
                cancelled: *cancelled,
                repeats,
                ..Progress::default()
            },
            Phase::Answered { confirm, acked } => Progress {
                attempt,
                repeats,
                cancelled: false,
                answered: true,
                acked: *acked,
                reserved_to: [&confirm.ingress, &confirm.egress]
                    .map(|leg| leg.dialog.cseq.reserved_to()),
                added: [Side::Ingress, Side::Egress]
                    .map(|side| Some(record.transfers.as_ref()?.added(side)?.number)),
                in_menu: record.ivr.is_some(),
            },
        }
    }

    /// Names the field that has decreased, if any.
    fn decreased_field(&self, before: &Progress) -> Option<&'static str> {
        // The callee that takes a call from a menu has a new dialog.
        let legs = if before.in_menu { 1 } else { 2 };
        let mut same_legs = (0..legs).filter(|side| self.added[*side] == before.added[*side]);
        if before.answered && !self.answered {
            return Some("its answer is gone");
        }
        if before.acked && !self.acked {
            return Some("its ACK is gone");
        }
        if before.cancelled && !self.cancelled && !self.answered {
            return Some("its CANCEL is gone");
        }
        if self.attempt < before.attempt {
            return Some("an attempt of it is gone");
        }
        if self.repeats {
            return Some("an attempt of it is recorded twice");
        }
        if self
            .added
            .iter()
            .zip(&before.added)
            .any(|(now, before)| now < before)
        {
            return Some("a transfer of it is gone");
        }
        same_legs
            .any(|side| self.reserved_to[side] < before.reserved_to[side])
            .then_some("CSeqs of it are reserved no more")
    }
}

impl Monotonic {
    fn compare(
        &mut self,
        node: u64,
        index: u64,
        time: ClusterTime,
        now: BTreeMap<CallId, Progress>,
    ) -> Option<String> {
        // A restarted process begins at an earlier index than the last one reached.
        let before = self.last.get(&node).filter(|(before, ..)| *before <= index);
        let found = before.and_then(|(_, at, calls)| {
            if time < *at {
                return Some(format!(
                    "on node {node}, the cluster's time falls from {} to {}",
                    at.0, time.0
                ));
            }
            now.iter().find_map(|(call, progress)| {
                let what = progress.decreased_field(calls.get(call)?)?;
                Some(format!("on node {node}, call {call}: {what}"))
            })
        });
        self.last.insert(node, (index, time, now));
        found
    }
}

impl Invariant for Monotonic {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let id = node.cluster().node().0;
            let index = node.cluster().applied();
            let now = records(node)
                .iter()
                .map(|record| (record.id, Progress::of(record)))
                .collect();
            self.compare(id, index, node.cluster().read(State::time), now)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(progress: Progress) -> BTreeMap<CallId, Progress> {
        [(CallId(1), progress)].into()
    }

    #[test]
    fn i31_a_record_that_loses_progress_is_found() {
        let answered = Progress {
            answered: true,
            acked: true,
            reserved_to: [64, 128],
            ..Progress::default()
        };
        let with = |mut progress: Progress, change: fn(&mut Progress)| {
            change(&mut progress);
            progress
        };
        let ringing = Progress::default();
        for (before, after) in [
            (answered, with(answered, |call| call.answered = false)),
            (answered, with(answered, |call| call.acked = false)),
            (answered, with(answered, |call| call.reserved_to[1] = 64)),
            (with(answered, |call| call.attempt = 2), answered),
            (with(ringing, |call| call.cancelled = true), ringing),
            (with(answered, |call| call.added[1] = Some(1)), answered),
            (answered, with(answered, |call| call.repeats = true)),
            (
                with(answered, |call| call.in_menu = true),
                with(answered, |call| call.reserved_to[0] = 0),
            ),
        ] {
            let mut invariant = Monotonic::default();
            assert_eq!(invariant.compare(1, 5, ClusterTime(1), one(before)), None);
            assert_eq!(
                invariant.compare(2, 6, ClusterTime(1), one(after)),
                None,
                "another copy"
            );
            assert!(
                invariant
                    .compare(1, 6, ClusterTime(1), one(after))
                    .is_some(),
                "{before:?} {after:?}"
            );
        }
    }

    #[test]
    fn i31_a_crossed_cancel_and_a_new_callee_are_not_regressions() {
        let answered = Progress {
            answered: true,
            acked: true,
            reserved_to: [64, 128],
            ..Progress::default()
        };
        let given_up = Progress {
            cancelled: true,
            ..Progress::default()
        };
        assert_eq!(
            answered.decreased_field(&given_up),
            None,
            "the answer crossed the CANCEL"
        );
        let in_menu = Progress {
            in_menu: true,
            ..answered
        };
        let taken = Progress {
            reserved_to: [64, 64],
            ..answered
        };
        assert_eq!(
            taken.decreased_field(&in_menu),
            None,
            "who takes the call has numbers of its own"
        );
    }

    #[test]
    fn i31_decreasing_time_is_found_except_after_a_restart() {
        let mut invariant = Monotonic::default();
        let mut is_found = |index, time| {
            let found = invariant.compare(1, index, ClusterTime(time), BTreeMap::new());
            found.is_some()
        };
        assert!(!is_found(5, 9));
        assert!(!is_found(2, 4), "it replays its log");
        assert!(is_found(3, 3));
    }
}
