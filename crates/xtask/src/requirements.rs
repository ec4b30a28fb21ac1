//! `cargo xtask test requirements`: what providers ask for, number by number, with the tests that show it.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::junit::{self, Outcome};
use crate::shell::{self, Failure};
use crate::{check, nextest};

/// Runs every test that is named for a requirement, and prints the table.
pub fn run() -> Result<(), Failure> {
    let table = Table::open()?;
    let tests = test_names()?;
    let wanted: Vec<&str> =
        tests.iter().filter(|test| !numbers(test).is_empty()).map(String::as_str).collect();
    println!("== {} tests are named for {} requirements", wanted.len(), table.requirements.len());
    junit::clear()?;
    nextest::build()?;
    // The table shows each test that failed or did not run.
    let _failure = check::selected(&check::filterset(&wanted));
    let outcomes = junit::outcomes();
    let results = results(&outcomes);
    let rows: Vec<Row<'_>> = table.requirements.iter().map(|it| Row::of(it, &tests, &results)).collect();
    rows.iter().for_each(|row| println!("{}", row.text()));
    let missing: Vec<&str> =
        rows.iter().filter(|row| !row.is_met()).map(|row| row.requirement.number.as_str()).collect();
    println!("\n{} of {} are met", rows.len() - missing.len(), rows.len());
    if missing.is_empty() {
        return Ok(());
    }
    Err(Failure::Unmet { numbers: missing.join(" ") })
}

/// What `tests/requirements.table` says.
#[derive(Default)]
struct Table {
    requirements: Vec<Requirement>,
    /// Those that have no test yet.
    open: Vec<String>,
}

struct Requirement {
    number: String,
    sentence: String,
    /// Why no test can show it here.
    untestable: Option<String>,
}

impl Table {
    fn open() -> Result<Table, Failure> {
        Ok(Table::read(&read(&shell::root().join("tests/requirements.table"))?))
    }

    fn read(text: &str) -> Table {
        let mut table = Table::default();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (number, rest) = line.split_once(' ').unwrap_or((line, ""));
            if number == "open:" {
                table.open.extend(rest.split_whitespace().map(str::to_owned));
                continue;
            }
            let (sentence, untestable) = match rest.split_once(" | ") {
                Some((sentence, why)) => (sentence, Some(why.trim().to_owned())),
                None => (rest, None),
            };
            let (number, sentence) = (number.to_owned(), sentence.trim().to_owned());
            table.requirements.push(Requirement { number, sentence, untestable });
        }
        table
    }
}

/// The requirements that a test is named for: `kw6` and `kw06` both mean KW6.
fn numbers(test: &str) -> Vec<String> {
    let number = |word: &str| {
        let (document, number) = word.split_at_checked(2)?;
        let is_one = ["fl", "fr", "ex", "kw", "ps"].contains(&document);
        let number: u8 = number.parse().ok().filter(|_| is_one)?;
        Some(format!("{}{number}", document.to_ascii_uppercase()))
    };
    test.split('_').filter_map(number).collect()
}

/// The names of all tests.
fn test_names() -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    for folder in ["crates", "cluster", "simulation", "tests"] {
        search(&shell::root().join(folder), &mut names)?;
    }
    names.sort_unstable();
    Ok(names)
}

fn search(folder: &Path, names: &mut Vec<String>) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::File { path: folder.to_owned(), error };
    for entry in fs::read_dir(folder).map_err(failed)? {
        let path: PathBuf = entry.map_err(failed)?.path();
        if path.is_dir() && !path.ends_with("target") {
            search(&path, names)?;
        } else if path.extension().is_some_and(|it| it == "rs") {
            names.extend(tests_in(&read(&path)?));
        }
    }
    Ok(())
}

/// The functions behind `#[test]` and its like.
fn tests_in(source: &str) -> Vec<String> {
    let (mut names, mut is_test) = (Vec::new(), false);
    for line in source.lines().map(str::trim_start) {
        is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
        let function = line.strip_prefix("async ").unwrap_or(line).strip_prefix("fn ");
        if let Some((name, _)) = function.and_then(|rest| rest.split_once('(')) {
            names.extend(std::mem::take(&mut is_test).then(|| name.to_owned()));
        }
    }
    names
}

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|error| Failure::File { path: path.to_owned(), error })
}

/// The result of each test, by its name without modules.
fn results(outcomes: &[Outcome]) -> BTreeMap<&str, &str> {
    let verdict = |it: &Outcome| if it.passed { "ok" } else { "FAILED" };
    outcomes.iter().filter_map(|it| Some((it.name.rsplit("::").next()?, verdict(it)))).collect()
}

/// A requirement with its tests and how each ended.
struct Row<'a> {
    requirement: &'a Requirement,
    tests: Vec<(&'a str, &'a str)>,
}

impl<'a> Row<'a> {
    fn of(requirement: &'a Requirement, tests: &'a [String], results: &BTreeMap<&str, &'a str>) -> Row<'a> {
        let shows = |test: &&String| numbers(test).contains(&requirement.number);
        let result =
            |test: &'a String| (test.as_str(), results.get(test.as_str()).copied().unwrap_or("not run"));
        Row { requirement, tests: tests.iter().filter(shows).map(result).collect() }
    }

    fn is_met(&self) -> bool {
        match &self.tests[..] {
            [] => self.requirement.untestable.is_some(),
            tests => tests.iter().all(|(_, result)| *result == "ok"),
        }
    }

    fn text(&self) -> String {
        let Requirement { number, sentence, untestable } = self.requirement;
        let mut text = format!("{number:<5} {sentence}");
        for (test, result) in &self.tests {
            let _ = write!(text, "\n      {result}: {test}");
        }
        match untestable {
            Some(why) => text += &format!("\n      can't be tested here: {why}"),
            None if self.tests.is_empty() => text += "\n      NO TEST",
            None => {}
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table, against the names of all tests. Whether they succeed, `run` says.
    #[test]
    fn every_requirement_has_a_test_or_says_why_not() {
        let (table, tests) =
            (Table::open().expect("it is there"), test_names().expect("sources can be read"));
        let known: Vec<&str> = table.requirements.iter().map(|it| it.number.as_str()).collect();
        let all = [("FL", 28), ("FR", 43), ("EX", 35), ("KW", 32), ("PS", 23)];
        let all = all.iter().flat_map(|(document, last)| (1..=*last).map(move |n| format!("{document}{n}")));
        assert_eq!(known, all.collect::<Vec<_>>());
        assert!(table.requirements.iter().filter(|it| it.untestable.is_some()).count() <= 5);
        let shown: Vec<String> = tests.iter().flat_map(|test| numbers(test)).collect();
        for number in &shown {
            assert!(known.contains(&number.as_str()), "a test is named for {number}, which there is not");
        }
        for it in table.requirements.iter().filter(|it| it.untestable.is_none()) {
            let has_test = shown.contains(&it.number) || table.open.contains(&it.number);
            assert!(has_test, "no test has {} in its name: {}", it.number, it.sentence);
        }
    }

    #[test]
    fn a_row_says_how_each_of_its_tests_ended() {
        let table =
            Table::read("# Words\n\nKW6   It fails over.\nPS1  It moves. | nobody moves\nopen: KW7\n");
        let source =
            "#[test]\nfn kw06_it_does() {}\nfn kw6_helper() {}\n#[tokio::test]\nasync fn t1_kw6_too() {}\n";
        let tests = tests_in(source);
        assert_eq!(tests, ["kw06_it_does", "t1_kw6_too"]);
        let outcome = |(name, passed): (&str, bool)| Outcome { name: name.to_owned(), seconds: 0.0, passed };
        let outcomes = [("a::kw06_it_does", true), ("t1_kw6_too", false)].map(outcome);
        let rows: Vec<Row<'_>> =
            table.requirements.iter().map(|it| Row::of(it, &tests, &results(&outcomes))).collect();
        assert_eq!(rows[0].text(), "KW6   It fails over.\n      ok: kw06_it_does\n      FAILED: t1_kw6_too");
        assert_eq!(rows[1].text(), "PS1   It moves.\n      can't be tested here: nobody moves");
        assert_eq!(
            (rows[0].is_met(), rows[1].is_met(), &table.open[..]),
            (false, true, &["KW7".to_owned()][..])
        );
    }
}
