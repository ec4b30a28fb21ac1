//! The list of intended differences: paragraphs of a reason and its indented patterns.

use std::fs;

use crate::shell::{self, Failure};

/// The patterns, and how often each has matched.
#[derive(Debug, Default)]
pub struct Intended {
    patterns: Vec<Pattern>,
}

impl Intended {
    /// Reads this tree's list.
    pub fn read() -> Result<Self, Failure> {
        let path = shell::root().join(FILE);
        Self::parse(&fs::read_to_string(&path).map_err(Failure::file(&path))?)
    }

    /// Counts a difference if it is listed, and returns whether it is.
    pub fn admit(&mut self, difference: &str) -> bool {
        for pattern in &mut self.patterns {
            if matches(&pattern.text, difference) {
                pattern.count += 1;
                return true;
            }
        }
        false
    }

    /// Prints each reason with the number of its differences.
    pub fn print_counts(&self) {
        for patterns in self
            .patterns
            .chunk_by(|first, second| first.reason == second.reason)
        {
            let count: usize = patterns.iter().map(|pattern| pattern.count).sum();
            if count > 0 {
                println!("{count} intended: {}", patterns[0].reason);
            }
        }
    }

    /// The patterns that have matched nothing.
    pub fn unused(&self) -> Vec<&str> {
        self.patterns
            .iter()
            .filter(|pattern| pattern.count == 0)
            .map(|pattern| pattern.text.as_str())
            .collect()
    }

    fn parse(text: &str) -> Result<Self, Failure> {
        let mut patterns = Vec::new();
        let mut reason = Vec::new();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            if line.trim().is_empty() {
                reason.clear();
            } else if !line.starts_with(' ') {
                reason.push(line);
            } else if reason.is_empty() {
                return Err(Failure::Precondition {
                    step: format!("reading {FILE}"),
                    result: format!("`{}` has no reason", line.trim()),
                });
            } else {
                patterns.push(Pattern {
                    text: line.trim().to_owned(),
                    reason: reason.join(" "),
                    count: 0,
                });
            }
        }
        Ok(Self { patterns })
    }
}

#[derive(Debug)]
struct Pattern {
    text: String,
    reason: String,
    count: usize,
}

/// Whether the pattern, in which `*` is any text, matches the whole line.
fn matches(pattern: &str, line: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once('*') else {
        return pattern == line;
    };
    let Some(line) = line.strip_prefix(start) else {
        return false;
    };
    (0..=line.len())
        .filter_map(|index| line.get(index..))
        .any(|rest| matches(pattern, rest))
}

const FILE: &str = "tests/compare/intended.txt";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_admits_only_whole_lines_and_is_unused_until_then() {
        let mut intended =
            Intended::parse("It was refused.\n  deck: *: exit 1 -> 0\n  list: *\n").unwrap();
        assert!(!intended.admit("deck: a: exit 0 -> 1"));
        assert!(!intended.admit("deck: a: exit 1 -> 01"));
        assert!(!intended.admit("next deck: a: exit 1 -> 0"));
        assert!(intended.admit("deck: é: b: exit 1 -> 0"));
        assert_eq!(intended.unused(), ["list: *"]);
    }

    #[test]
    fn each_pattern_needs_a_reason() {
        assert!(Intended::parse("It was refused.\n  deck: *\n\n  list: *\n").is_err());
        Intended::read().unwrap();
    }
}
