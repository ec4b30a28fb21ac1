//! The planted bugs: which of them to try, and in what order.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::shell::Failure;

/// A line of `banyan-sim plants`.
#[derive(Debug, PartialEq)]
pub struct Bug<'a> {
    pub name: &'a str,
    /// The test that must catch it. Without one, the simulation must.
    pub test: Option<&'a str>,
}

impl<'a> Bug<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let name = line.split_whitespace().next()?;
        Some(Self {
            name,
            test: line.split_once(" --test ").map(|(_, test)| test),
        })
    }
}

/// The bugs of the listing that match any filter, or all without filters. A complete name selects only that bug.
pub fn select<'a>(listing: &'a str, filters: &[String]) -> Result<Vec<Bug<'a>>, Failure> {
    let mut bugs: Vec<Bug<'a>> = listing.lines().filter_map(Bug::parse).collect();
    if filters.is_empty() {
        return Ok(bugs);
    }
    let mut selected = Vec::new();
    for filter in filters.iter().map(String::as_str) {
        let matching: Vec<&str> = bugs
            .iter()
            .map(|bug| bug.name)
            .filter(|name| name.contains(filter))
            .collect();
        if matching.is_empty() {
            return Err(Failure::NoBugs {
                filter: filter.to_owned(),
            });
        }
        if matching.contains(&filter) {
            selected.push(filter);
        } else {
            selected.extend(matching);
        }
    }
    bugs.retain(|bug| selected.contains(&bug.name));
    Ok(bugs)
}

/// Starts the list at a position derived from the commit, so that short runs on successive commits cover all of it.
pub fn rotate_for_commit<T>(bugs: &mut [T], commit: &str) {
    let mut hasher = DefaultHasher::new();
    commit.trim_end_matches("+dirty").hash(&mut hasher);
    if let Some(first) = (hasher.finish() as usize).checked_rem(bugs.len()) {
        bugs.rotate_left(first);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const LISTING: &str = "ack-lost  wrong (I-1) --nodes 9\nack-lost-twice  wrong (I-2) --test second\nbye  wrong (I-3)\n";

    fn names(filters: &str) -> Result<Vec<&'static str>, Failure> {
        let filters: Vec<String> = filters.split_whitespace().map(str::to_owned).collect();
        Ok(select(LISTING, &filters)?
            .iter()
            .map(|bug| bug.name)
            .collect())
    }

    #[test]
    fn the_listing_names_the_test_of_a_bug() {
        let tests: Vec<_> = select(LISTING, &[])
            .unwrap()
            .iter()
            .map(|bug| bug.test)
            .collect();
        assert_eq!(tests, [None, Some("second"), None]);
    }

    #[test]
    fn a_filter_is_a_name_or_a_part_of_names() {
        assert_eq!(names("lost twice").unwrap(), ["ack-lost", "ack-lost-twice"]);
        assert_eq!(names("ack-lost bye").unwrap(), ["ack-lost", "bye"]);
    }

    #[test]
    fn each_filter_must_match_a_name() {
        assert!(matches!(names("bye wrong"), Err(Failure::NoBugs { filter }) if filter == "wrong"));
    }

    #[test]
    fn the_first_bug_depends_on_the_commit_alone() {
        let first = |commit: &str| {
            let mut bugs = [0, 1, 2, 3, 4];
            rotate_for_commit(&mut bugs, commit);
            bugs[0]
        };
        assert_eq!(first("36e41f07"), first("36e41f07+dirty"));
        let starts: BTreeSet<_> = (0..100)
            .map(|commit| first(&format!("{commit:08x}")))
            .collect();
        assert_eq!(starts.len(), 5);
    }
}
