//! The regular expressions of the numbering plans, as constants that `build.rs` writes.

use std::cell::Cell;
use std::ops::Range;

/// A regular expression over digits. As in Perl, repetitions are greedy and the first alternative that fits wins.
#[derive(Debug)]
pub(crate) enum DigitPattern {
    Literal(&'static str),
    /// One digit. Each that is allowed has its bit.
    Digit(u16),
    Sequence(&'static [DigitPattern]),
    Any(&'static [DigitPattern]),
    /// The fewest and the most repetitions.
    Repeat(&'static DigitPattern, u8, u8),
    Capture(&'static DigitPattern),
    End,
}

/// A match at the start of a number.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Found {
    pub end: usize,
    pub captured: Option<Range<usize>>,
}

struct Search<'a> {
    digits: &'a [u8],
    /// Whether the pattern may need more digits than there are.
    is_open_ended: bool,
    captured: Cell<Option<(usize, usize)>>,
}

/// Decides whether a match may end at a position.
type Rest<'a> = &'a dyn Fn(usize) -> bool;

/// Stands for any digit in a number.
pub(crate) const WILDCARD: u8 = b'x';

impl DigitPattern {
    /// Whether it matches the whole number.
    pub fn matches(&self, digits: &[u8]) -> bool {
        Search::new(digits).run(self, 0, &|end| end == digits.len())
    }

    /// Whether it matches some number that begins with these digits.
    pub fn may_begin_with(&self, digits: &[u8]) -> bool {
        Search {
            is_open_ended: true,
            ..Search::new(digits)
        }
        .run(self, 0, &|end| end == digits.len())
    }

    /// Its match at the start of a number.
    pub fn find_at_start(&self, digits: &[u8]) -> Option<Found> {
        let search = Search::new(digits);
        let end = Cell::new(0);
        let is_found = search.run(self, 0, &|position| {
            end.set(position);
            true
        });
        is_found.then(|| Found {
            end: end.get(),
            captured: search.captured.get().map(|(from, to)| from..to),
        })
    }
}

impl<'a> Search<'a> {
    const fn new(digits: &'a [u8]) -> Search<'a> {
        Search {
            digits,
            is_open_ended: false,
            captured: Cell::new(None),
        }
    }

    fn run(&self, pattern: &DigitPattern, at: usize, rest: Rest<'_>) -> bool {
        match pattern {
            DigitPattern::Literal(literal) => {
                for (position, expected) in (at..).zip(literal.bytes()) {
                    match self.digits.get(position) {
                        Some(digit) if *digit == expected || *digit == WILDCARD => {}
                        Some(_) => return false,
                        None => return self.is_open_ended,
                    }
                }
                rest(at + literal.len())
            }
            DigitPattern::Digit(allowed) => match self.digits.get(at) {
                Some(digit @ b'0'..=b'9') => allowed >> (digit - b'0') & 1 == 1 && rest(at + 1),
                Some(other) => *other == WILDCARD && rest(at + 1),
                None => self.is_open_ended,
            },
            DigitPattern::Sequence(parts) => self.run_sequence(parts, at, rest),
            DigitPattern::Any(choices) => choices.iter().any(|choice| self.run(choice, at, rest)),
            DigitPattern::Repeat(repeated, min, max) => {
                self.run_repeated(repeated, (*min, *max), at, rest)
            }
            DigitPattern::Capture(group) => self.run(group, at, &|end| {
                let before = self.captured.replace(Some((at, end)));
                let is_found = rest(end);
                if !is_found {
                    self.captured.set(before);
                }
                is_found
            }),
            DigitPattern::End => at == self.digits.len() && rest(at),
        }
    }

    fn run_sequence(&self, parts: &[DigitPattern], at: usize, rest: Rest<'_>) -> bool {
        match parts.split_first() {
            Some((first, others)) => {
                self.run(first, at, &|end| self.run_sequence(others, end, rest))
            }
            None => rest(at),
        }
    }

    fn run_repeated(
        &self,
        repeated: &DigitPattern,
        (min, max): (u8, u8),
        at: usize,
        rest: Rest<'_>,
    ) -> bool {
        let again = |end| self.run_repeated(repeated, (min.saturating_sub(1), max - 1), end, rest);
        (max > 0 && self.run(repeated, at, &again)) || (min == 0 && rest(at))
    }
}

#[cfg(test)]
mod tests {
    use super::DigitPattern::{Any, Capture, Digit, Literal, Repeat, Sequence};
    use super::*;

    /// `0?(?:(11|2\d)15)?`
    static PREFIX: DigitPattern = Sequence(&[
        Repeat(&Literal("0"), 0, 1),
        Repeat(
            &Sequence(&[
                Capture(&Any(&[
                    Literal("11"),
                    Sequence(&[Literal("2"), Digit(1023)]),
                ])),
                Literal("15"),
            ]),
            0,
            1,
        ),
    ]);

    #[test]
    fn a_group_is_captured_only_if_the_match_includes_it() {
        assert_eq!(
            PREFIX.find_at_start(b"011152345"),
            Some(Found {
                end: 5,
                captured: Some(1..3)
            })
        );
        assert_eq!(
            PREFIX.find_at_start(b"011232345"),
            Some(Found {
                end: 1,
                captured: None
            })
        );
    }

    #[test]
    fn a_wildcard_is_any_digit_and_a_beginning_needs_no_end() {
        assert!(PREFIX.matches(b"02x15") && !PREFIX.matches(b"03x15") && !PREFIX.matches(b"027"));
        assert!(PREFIX.may_begin_with(b"027") && !PREFIX.may_begin_with(b"037"));
    }
}
