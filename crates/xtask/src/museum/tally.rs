//! Counts the bugs that were caught, missed and not tried.

use std::fmt;

use crate::shell::Failure;

/// The results so far. A bug without a result counts as not tried.
pub struct Tally<'a> {
    total: usize,
    caught: usize,
    missed: Vec<&'a str>,
}

impl<'a> Tally<'a> {
    /// A tally for this number of bugs.
    pub fn new(total: usize) -> Self {
        Self {
            total,
            caught: 0,
            missed: Vec::new(),
        }
    }

    /// Adds the result for one bug.
    pub fn add(&mut self, bug: &'a str, verdict: Verdict) {
        match verdict {
            Verdict::Caught => self.caught += 1,
            Verdict::Missed => self.missed.push(bug),
            Verdict::NotTried => {}
        }
    }

    /// Fails if a bug was missed.
    pub fn result(&self) -> Result<(), Failure> {
        if self.missed.is_empty() {
            Ok(())
        } else {
            Err(Failure::Missed {
                bugs: self.missed.join(" "),
            })
        }
    }
}

impl fmt::Display for Tally<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let missed = self.missed.len();
        write!(
            f,
            "{} caught, {missed} missed, {} not tried",
            self.caught,
            self.total - self.caught - missed
        )
    }
}

/// The result for one bug, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Caught,
    /// The budget ran out before there was a result.
    NotTried,
    Missed,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missed_bug_fails_the_run() {
        let mut tally = Tally::new(4);
        tally.add("one", Verdict::Caught);
        tally.add("two", Verdict::NotTried);
        assert!(tally.result().is_ok());
        tally.add("three", Verdict::Missed);
        assert_eq!(tally.to_string(), "1 caught, 1 missed, 2 not tried");
        assert!(matches!(tally.result(), Err(Failure::Missed { bugs }) if bugs == "three"));
    }
}
