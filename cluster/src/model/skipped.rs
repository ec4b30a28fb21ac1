//! The values of `seq` that restores have skipped, because an earlier cluster may have used them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A kind of lines that have a `seq`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sequence {
    /// Call detail records.
    Cdrs,
    /// The alerts that sinks get.
    Alerts,
    /// Entries of the audit log.
    Audit,
}

impl Sequence {
    /// All of them.
    pub const ALL: [Sequence; 3] = [Sequence::Cdrs, Sequence::Alerts, Sequence::Audit];
}

/// The numbers of one sequence that no line has or will have. Unlike missing lines, they are not fetched or waited for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skipped {
    /// The first and last number of each span. They ascend, and do not touch.
    spans: Vec<(u64, u64)>,
}

impl Skipped {
    /// The highest `seq` that fits into the 12 digits of a file name.
    pub const SEQ_MAX: u64 = 999_999_999_999;

    /// Reads the form that `Display` writes: `4-90,95-200`.
    pub fn parse(text: &str) -> Option<Skipped> {
        let mut skipped = Skipped::default();
        for span in text.trim().split_terminator(',') {
            let (from, to) = span.split_once('-')?;
            skipped.add(from.parse().ok()?, to.parse().ok()?);
        }
        Some(skipped)
    }

    /// The first and last number of each span, in ascending order.
    pub fn spans(&self) -> &[(u64, u64)] {
        &self.spans
    }

    /// Whether no number is skipped.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Whether a number is skipped.
    pub fn contains(&self, number: u64) -> bool {
        self.span_of(number).is_some()
    }

    /// The number of lines after one number and up to another.
    pub fn lines_between(&self, after: u64, up_to: u64) -> u64 {
        self.lines_up_to(up_to)
            .saturating_sub(self.lines_up_to(after))
    }

    /// The number of lines up to a number.
    pub fn lines_up_to(&self, number: u64) -> u64 {
        let begun = self.spans.iter().filter(|(from, _)| *from <= number);
        let skipped: u64 = begun.map(|(from, to)| number.min(*to) - from + 1).sum();
        number - skipped
    }

    /// The part from one number to another.
    #[must_use]
    pub fn within(&self, first: u64, last: u64) -> Skipped {
        let mut part = Skipped::default();
        for (from, to) in &self.spans {
            part.add(first.max(*from), last.min(*to));
        }
        part
    }

    /// The `seq` of the line at a position, which counts from 1.
    pub(crate) fn seq_at(&self, position: u64) -> u64 {
        let mut number = position;
        for (from, to) in &self.spans {
            if *from <= number {
                number = number.saturating_add(to - from + 1);
            }
        }
        number
    }

    /// The first number after this one that is not skipped.
    pub(crate) fn next_after(&self, number: u64) -> u64 {
        let next = number.saturating_add(1);
        self.span_of(next).map_or(next, |(_, to)| to + 1)
    }

    /// The last number up to this one that is not skipped; 0 if there is none.
    pub(crate) fn last_up_to(&self, number: u64) -> u64 {
        self.span_of(number).map_or(number, |(from, _)| from - 1)
    }

    /// The spans from one number to another that are not skipped.
    pub(crate) fn others(&self, first: u64, last: u64) -> Vec<(u64, u64)> {
        let mut others = Vec::new();
        let mut next = first;
        for (from, to) in self.within(first, last).spans {
            if next < from {
                others.push((next, from - 1));
            }
            next = to + 1;
        }
        if next <= last {
            others.push((next, last));
        }
        others
    }

    /// Skips the numbers from one to another.
    pub(crate) fn add(&mut self, from: u64, to: u64) {
        let mut from = from.max(1);
        let mut to = to.min(Skipped::SEQ_MAX);
        if from > to {
            return;
        }
        let begin = self.spans.partition_point(|(_, last)| last + 1 < from);
        let end = self.spans.partition_point(|(first, _)| *first <= to + 1);
        for (first, last) in self.spans.drain(begin..end) {
            from = from.min(first);
            to = to.max(last);
        }
        self.spans.insert(begin, (from, to));
    }

    /// Skips the numbers of `other` too.
    pub(crate) fn merge(&mut self, other: &Skipped) {
        for (from, to) in &other.spans {
            self.add(*from, *to);
        }
    }

    fn span_of(&self, number: u64) -> Option<(u64, u64)> {
        let mut spans = self.spans.iter().copied();
        spans.find(|(from, to)| (*from..=*to).contains(&number))
    }
}

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let spans: Vec<String> = self
            .spans
            .iter()
            .map(|(from, to)| format!("{from}-{to}"))
            .collect();
        f.write_str(&spans.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_sorted_and_joined() {
        let read = |text| Skipped::parse(text).map(|skipped| skipped.to_string());
        assert_eq!(read("20-30,0-2,9-4,3-5,25-40\n").unwrap(), "1-5,20-40");
        assert_eq!(read("7-18446744073709551615").unwrap(), "7-999999999999");
        assert_eq!(read("").unwrap(), "");
        assert_eq!(read("7"), None);
    }

    #[test]
    fn lines_are_numbered_around_the_spans() {
        let skipped = Skipped::parse("1-2,5-9").unwrap();
        assert_eq!([0, 1, 2, 3].map(|at| skipped.seq_at(at)), [0, 3, 4, 10]);
        let numbers = [0, 2, 3, 4, 7, 10];
        assert_eq!(numbers.map(|n| skipped.lines_up_to(n)), [0, 0, 1, 2, 2, 3]);
        assert_eq!(
            numbers.map(|n| skipped.next_after(n)),
            [3, 3, 4, 10, 10, 11]
        );
        assert_eq!(numbers.map(|n| skipped.last_up_to(n)), [0, 0, 3, 4, 4, 10]);
        assert_eq!(skipped.others(2, 11), [(3, 4), (10, 11)]);
    }
}
