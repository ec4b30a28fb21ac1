//! The text report of a run, which a sweep also parses.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::process::ExitCode;

use crate::checks::conversations::Played;
use crate::world::fault::Kind;
use crate::world::plan::script::{Feature, Features};
use crate::{Plan, Run};

/// Prints why a command can't go on, and returns its exit code.
pub(super) fn abort(cause: &str) -> ExitCode {
    eprintln!("{cause}");
    ExitCode::from(2)
}

/// A run in a few lines.
pub fn of_run(seed: u64, run: &Run) -> String {
    let figures = &run.figures;
    let mut text = String::new();
    // Writing into a String can't fail.
    let _ = writeln!(
        text,
        "seed {seed} trace {:016x} placed {} answered {} survived {} cdrs {} steps {} lasted_ms {} healed_ms {} not_played {} conversations_in_full {} judged_in_full {}",
        run.hash,
        figures.placed,
        figures.answered,
        figures.survived,
        figures.cdrs,
        figures.steps,
        figures.lasted_ms,
        figures.healed_ms,
        figures.not_played,
        figures.judged_conversations.in_full,
        figures.judged.in_full
    );
    let effects: Vec<String> = figures
        .effects
        .iter()
        .map(|(kind, times)| format!("{kind}={times}"))
        .collect();
    let _ = writeln!(text, "{EFFECTS}{}", effects.join(" "));
    let branches = figures
        .branches
        .iter()
        .map(|(branch, times)| format!("{branch}:{times}"));
    let branches: Vec<String> = branches.collect();
    let _ = writeln!(text, "{BRANCHES}{}", branches.join(" "));
    let exceptions: Vec<String> = figures
        .judged
        .exceptions
        .iter()
        .map(|(exception, calls)| format!("{}:{calls}", exception.name()))
        .collect();
    let _ = writeln!(text, "{EXCEPTIONS}{}", exceptions.join(" "));
    for played in &figures.conversations {
        let condition = if played.is_disturbed {
            DISTURBED
        } else {
            "calm"
        };
        let _ = writeln!(
            text,
            "{CONVERSATION}{} {condition} steps_not_taken {} {}",
            played.number, played.steps_not_taken, played.features
        );
    }
    if let Some(centre) = &figures.centre {
        let _ = writeln!(text, "centre {centre}");
    }
    for passed in &figures.moments {
        let _ = writeln!(text, "{passed}");
    }
    for (known, violation) in &run.known {
        let _ = writeln!(text, "{KNOWN}{} {violation}", known.name);
    }
    for violation in &run.violations {
        let _ = writeln!(text, "VIOLATION {violation}");
    }
    let _ = writeln!(text, "{}", if run.is_good() { "good" } else { "bad" });
    text
}

const EFFECTS: &str = "effects ";
const EXCEPTIONS: &str = "exceptions ";
const CONVERSATION: &str = "conversation #";
const DISTURBED: &str = "disturbed";
const KNOWN: &str = "KNOWN ";
const BRANCHES: &str = "branches ";

/// Parses the number of effects of each kind of fault from a report.
pub fn effects(stdout: &str) -> BTreeMap<Kind, u64> {
    let line = stdout
        .lines()
        .find_map(|line| line.strip_prefix(EFFECTS))
        .unwrap_or_default();
    let pairs = line.split(' ').filter_map(|pair| pair.split_once('='));
    pairs
        .filter_map(|(kind, times)| Some((Kind::named(kind)?, times.parse().ok()?)))
        .collect()
}

/// Parses the count of each branch from a report.
pub fn branches(stdout: &str) -> BTreeMap<String, u64> {
    counts(stdout, BRANCHES)
}

/// Parses the number of calls of each exception from a report.
pub fn exceptions(report: &str) -> BTreeMap<String, u64> {
    counts(report, EXCEPTIONS)
}

/// Parses the conversations from a report.
pub fn conversations(report: &str) -> impl Iterator<Item = Played> {
    report.lines().filter_map(|line| {
        let mut words = line.strip_prefix(CONVERSATION)?.split(' ');
        Some(Played {
            number: words.next()?.parse().ok()?,
            is_disturbed: words.next()? == DISTURBED,
            steps_not_taken: words.nth(1)?.parse().ok()?,
            features: Features(words.filter_map(Feature::named).collect()),
        })
    })
}

/// Parses the names of the known failures from a report.
pub fn known_failures(report: &str) -> impl Iterator<Item = &str> {
    report
        .lines()
        .filter_map(|line| line.strip_prefix(KNOWN)?.split(' ').next())
}

/// Parses the `name:count` pairs of the line with this prefix.
fn counts(report: &str, prefix: &str) -> BTreeMap<String, u64> {
    let line = report
        .lines()
        .find_map(|line| line.strip_prefix(prefix))
        .unwrap_or_default();
    let pairs = line.split(' ').filter_map(|pair| pair.split_once(':'));
    let mut counts = BTreeMap::new();
    for (name, times) in pairs {
        *counts.entry(name.to_owned()).or_default() += times.parse::<u64>().unwrap_or_default();
    }
    counts
}

/// A figure of the first line.
pub fn figure(stdout: &str, name: &str) -> u64 {
    let mut words = stdout.lines().next().unwrap_or_default().split(' ');
    words.find(|word| *word == name);
    words
        .next()
        .and_then(|value| value.parse().ok())
        .unwrap_or_default()
}

/// The lines of violations and known failures.
pub fn failures(report: &str) -> impl Iterator<Item = &str> {
    report
        .lines()
        .filter(|line| line.starts_with("VIOLATION ") || line.starts_with(KNOWN))
}

/// The clauses that were violated.
pub fn clauses(stdout: &str) -> Vec<String> {
    let violations = stdout
        .lines()
        .filter_map(|line| line.strip_prefix("VIOLATION "));
    violations
        .filter_map(|line| line.split(": ").nth(1))
        .map(str::to_owned)
        .collect()
}

/// A plan in a few lines.
pub fn of_plan(plan: &Plan) -> String {
    let mut text = format!(
        "{} nodes, {} floating homes, {} callers, {} callees, limit {}, {} calls; {}",
        plan.nodes,
        plan.homes,
        plan.callers.len(),
        plan.callees.len(),
        plan.limit,
        plan.calls.len(),
        plan.variety
    );
    if plan.witness {
        text += "\nthe last node is a witness";
    }
    for (index, fault) in plan.faults.iter().enumerate() {
        // Writing into a String can't fail.
        let _ = write!(text, "\nfault {index}: {fault}");
    }
    let _ = write!(text, "\nnodes have {}", plan.deployment);
    for outage in &plan.outages {
        let _ = write!(text, "\noutage: {outage}");
    }
    for (index, tenant) in plan.tenants.iter().enumerate() {
        let _ = write!(text, "\ntenant {index}: {tenant}");
    }
    if let Some(centre) = &plan.centre {
        let _ = write!(text, "\ncentre: {centre}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Clause;
    use crate::checks::invariants::JudgedCalls;
    use crate::checks::oracle::Violation;
    use crate::world::fault::Exception;

    #[test]
    fn a_sweep_parses_the_output_of_a_run() {
        let figures = crate::Figures {
            placed: 7,
            judged: JudgedCalls {
                in_full: 5,
                exceptions: [(Exception::FlowLost, 2)].into(),
            },
            effects: vec![(Kind::Loss, 3), (Kind::Crash, 1)],
            branches: [("boot=booted".to_owned(), 3)].into(),
            ..Default::default()
        };
        let found = "call #3: it rings".to_owned();
        let violation = Violation::new(machine::Instant::ZERO, Clause::CommitBeforeSend, found);
        let stdout = of_run(
            5,
            &Run {
                trace: String::new(),
                hash: 1,
                violations: vec![violation],
                known: Vec::new(),
                figures,
            },
        );
        assert_eq!(figure(&stdout, "judged_in_full"), 5);
        assert_eq!(exceptions(&stdout), [("flow-lost".to_owned(), 2)].into());
        assert_eq!(figure(&stdout, "placed"), 7);
        assert_eq!(effects(&stdout), [(Kind::Loss, 3), (Kind::Crash, 1)].into());
        assert_eq!(branches(&stdout), [("boot=booted".to_owned(), 3)].into());
        assert_eq!(clauses(&stdout), [Clause::CommitBeforeSend.to_string()]);
    }
}
