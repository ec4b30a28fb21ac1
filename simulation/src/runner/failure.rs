//! The report of a failing run: the seed, step and invariant; the plan; the ladder of the affected call, with virtual
//! times; and the command that replays it.

use std::fmt::Write as _;

use super::ladder::{Ladder, failed_call};
use super::report;
use crate::world::plan::numbers::conversation_of;
use crate::{Cut, Plan, Run};

/// Formats a failure for reading.
pub fn of(seed: u64, plan: &Plan, run: &Run, cut: &Cut) -> String {
    let mut text = String::new();
    // Writing into a String can't fail.
    if let Some(first) = run.violations.first() {
        let ms = first.at.as_nanos() / 1_000_000;
        let us = first.at.as_nanos() / 1_000 % 1_000;
        let _ = writeln!(
            text,
            "seed {seed} fails at step {}, after {ms}.{us:03} ms",
            first.step
        );
        let _ = writeln!(
            text,
            "invariant: {}\n    found: {}",
            first.clause, first.found
        );
    }
    let _ = writeln!(text, "{}", report::of_plan(plan));
    let _ = writeln!(
        text,
        "commits, takeovers and CDRs: banyan-sim show --seed {seed}{cut}"
    );
    let _ = writeln!(text, "{}", Ladder::of_failure(run).text());
    if failed_call(run).and_then(conversation_of).is_some() {
        text.push_str(
            "add `--log simulation=debug` for the conversation's orders, audio and records\n",
        );
    }
    let _ = writeln!(text, "replay: banyan-sim replay --seed {seed}{cut}");
    text
}

#[cfg(test)]
mod tests {
    use machine::Instant;

    use super::*;
    use crate::checks::Clause;
    use crate::checks::oracle::Violation;

    #[test]
    fn a_failure_shows_seed_step_invariant_ladder_and_replay_command() {
        let cut = Cut {
            faults: Some([].into()),
            calls: Some(4),
            ..Cut::default()
        };
        let plan = Plan::of(42, &cut);
        let trace = "4000000 put@0 10.0.1.1:5060 > 10.0.9.1:5060 500 0123456789abcdef #3 INVITE sip:x SIP/2.0\n\
                     4100000 put@0 10.0.1.1:5060 > 10.0.9.1:5060 500 0123456789abcdee #2 INVITE sip:x SIP/2.0\n";
        let violation = Violation {
            at: Instant::from_nanos(4_200_000),
            step: 17,
            clause: Clause::CommitBeforeSend,
            circumstance: None,
            found: "call #3: it rings".to_owned(),
        };
        let run = Run {
            known: Vec::new(),
            trace: trace.to_owned(),
            hash: 1,
            violations: vec![violation],
            figures: Default::default(),
        };
        let output = of(42, &plan, &run, &cut);
        let lines: Vec<&str> = output.lines().map(str::trim_start).collect();
        assert_eq!(
            lines[..3],
            [
                "seed 42 fails at step 17, after 4.200 ms",
                "invariant: I-9 nothing is promised before it is committed",
                "found: call #3: it rings",
            ]
        );
        assert_eq!(
            lines[lines.len() - 2..],
            [
                "4.000 ms    caller 1 -> home 1     INVITE sip:x SIP/2.0",
                "replay: banyan-sim replay --seed 42 --faults none --calls 4",
            ]
        );
    }

    #[test]
    fn a_failed_conversation_points_to_the_log() {
        let found = "call #9990002: it rings".to_owned();
        let violations = vec![Violation::new(Instant::ZERO, Clause::OneRing, found)];
        let run = Run {
            known: Vec::new(),
            trace: String::new(),
            hash: 1,
            violations,
            figures: Default::default(),
        };
        assert!(of(1, &Plan::default(), &run, &Cut::default()).contains("--log simulation=debug"));
    }
}
