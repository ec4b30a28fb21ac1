//! The failures of a sweep, grouped by kind: an invariant with its message, without what differs between worlds.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use super::children::Outcome;
use super::report;

/// The worlds of each kind of failure. A world counts once for each of its kinds.
#[derive(Default)]
pub(super) struct Groups(BTreeMap<String, Group>);

struct Group {
    seeds: Vec<u64>,
    is_known: bool,
    /// The file with the plan of the first seed.
    plan: Option<PathBuf>,
}

impl Groups {
    /// Adds the violations and known failures of a world. Returns the kinds that no earlier world had.
    pub(super) fn add(&mut self, seed: u64, outcome: &Outcome) -> Vec<String> {
        let known: BTreeSet<String> = report::known_failures(&outcome.stdout)
            .map(|name| format!("known: {name}"))
            .collect();
        let mut new = Vec::new();
        for kind in kinds(outcome).union(&known) {
            let group = self.0.entry(kind.clone()).or_insert_with(|| Group {
                seeds: Vec::new(),
                is_known: known.contains(kind),
                plan: None,
            });
            if group.seeds.is_empty() {
                new.push(kind.clone());
            }
            group.seeds.push(seed);
        }
        new
    }

    /// Records where the plan of a seed was saved.
    pub(super) fn set_plan(&mut self, seed: u64, file: &Path) {
        for group in self.0.values_mut() {
            if group.seeds.first() == Some(&seed) {
                group.plan = Some(file.to_owned());
            }
        }
    }
}

/// Lists the most frequent kind first, and known failures last.
impl fmt::Display for Groups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups = Vec::from_iter(&self.0);
        groups.sort_by_key(|(_, group)| (group.is_known, Reverse(group.seeds.len())));
        if !groups.is_empty() {
            writeln!(f, "worlds  kind of failure")?;
        }
        for (kind, group) in groups {
            writeln!(f, "{:>6}  {kind}", group.seeds.len())?;
            writeln!(f, "        in {:?}", group.seeds)?;
            if let Some(plan) = &group.plan {
                let bug = machine::museum::chosen().map(|bug| format!(" --plant {bug}"));
                writeln!(
                    f,
                    "        --plan {}{}",
                    plan.display(),
                    bug.unwrap_or_default()
                )?;
            }
        }
        Ok(())
    }
}

/// The kinds of a world's violations, apart from known failures.
pub(super) fn kinds(outcome: &Outcome) -> BTreeSet<String> {
    let mut kinds: BTreeSet<String> = outcome.stdout.lines().filter_map(kind).collect();
    if kinds.is_empty() && !outcome.passed {
        kinds.insert("the process ends without a report".to_owned());
    }
    kinds
}

/// The kind of a report's line, if that is a violation.
fn kind(line: &str) -> Option<String> {
    let (_time, violation) = line.strip_prefix("VIOLATION ")?.split_once(": ")?;
    let (clause, found) = violation.split_once(": ")?;
    let found = without_brackets(found);
    let words: Vec<String> = found.split_whitespace().map(without_number).collect();
    Some(format!(
        "{clause}: {}",
        words.join(" ").replace(" : ", ": ")
    ))
}

/// Removes lists, such as the circumstances of a conversation and the features of a route.
fn without_brackets(text: &str) -> String {
    let mut kept = String::new();
    let mut depth = 0_u32;
    for character in text.chars() {
        match character {
            '[' | '(' | '{' => depth += 1,
            ']' | ')' | '}' => depth = depth.saturating_sub(1),
            _ if depth == 0 => kept.push(character),
            _ => {}
        }
    }
    kept
}

/// Replaces a number, an address or an id by `N`. The place of a panic is the same in every world, and stays.
fn without_number(word: &str) -> String {
    if word.contains(".rs:") || !word.bytes().any(|byte| byte.is_ascii_digit()) {
        return word.to_owned();
    }
    let value = word.trim_end_matches([':', ',', ';']);
    word.replacen(value, "N", 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worlds_are_grouped_by_invariant_and_message() {
        let reports = [
            "KNOWN lost-bye step 1, 2.000 ms: I-44 legs: call #9990001: not released\nVIOLATION step 1, 2.000 ms: I-12 SDP: call #7: it is empty",
            "VIOLATION step 3, 4.000 ms: I-12 SDP: call #7: 10.0.2.1:50015 receives version 1 after 2",
            "VIOLATION step 5, 6.000 ms: I-12 SDP: call #9990002: [fd00::1]:5060 receives version 8 after 19 [held direct]",
            "",
        ];
        let mut groups = Groups::default();
        let mut new = Vec::new();
        for (seed, report) in (1..).zip(reports) {
            let outcome = Outcome {
                stdout: report.to_owned(),
                ..Outcome::default()
            };
            new.push(groups.add(seed, &outcome).len());
        }
        groups.set_plan(2, Path::new("2.toml"));
        assert_eq!(new, [2, 1, 0, 1]);
        assert_eq!(
            Vec::from_iter(groups.to_string().lines().map(str::trim_start)),
            [
                "worlds  kind of failure",
                "2  I-12 SDP: call N: N receives version N after N",
                "in [2, 3]",
                "--plan 2.toml",
                "1  I-12 SDP: call N: it is empty",
                "in [1]",
                "1  the process ends without a report",
                "in [4]",
                "1  known: lost-bye",
                "in [1]",
            ]
        );
    }
}
