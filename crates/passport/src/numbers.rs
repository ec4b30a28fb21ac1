//! The numbers that a certificate may sign for: its TNAuthList (RFC 8226 §9).

use x509_parser::asn1_rs::{Any, Class, FromDer as _, Ia5String, Sequence, Tag};

use crate::canonical;

/// The numbers that a signer may sign for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Numbers {
    /// The certificate has a service provider code, whose numbers a verifier can't know.
    Any,
    /// Only these ranges.
    Ranges(Vec<Range>),
}

/// Numbers of the same length that follow each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    digits: usize,
    start: u64,
    count: u64,
}

impl Numbers {
    /// Whether a number is among them.
    pub fn has(&self, number: &str) -> bool {
        match self {
            Numbers::Any => true,
            Numbers::Ranges(ranges) => ranges.iter().any(|range| range.has(number)),
        }
    }

    /// TNAuthorizationList (RFC 8226 §9).
    pub fn read(list: &[u8]) -> Option<Numbers> {
        let (_, list) = Sequence::from_der(list).ok()?;
        let mut entries = list.content.as_ref();
        let mut ranges = Vec::new();
        while !entries.is_empty() {
            let (rest, entry) = Any::from_der(entries).ok()?;
            entries = rest;
            let range = match (entry.class(), entry.header.is_constructed(), entry.tag()) {
                (Class::ContextSpecific, true, CARRIER) => return Some(Numbers::Any),
                (Class::ContextSpecific, true, RANGE) => {
                    let (_, range) = Sequence::from_der(entry.data).ok()?;
                    let (count, start) = Ia5String::from_der(&range.content).ok()?;
                    Range::new(start.as_ref(), u64::from_der(count).ok()?.1)?
                }
                (Class::ContextSpecific, true, ONE) => {
                    Range::new(Ia5String::from_der(entry.data).ok()?.1.as_ref(), 1)?
                }
                _ => return None,
            };
            ranges.push(range);
        }
        Some(Numbers::Ranges(ranges))
    }
}

impl Range {
    fn new(start: &str, count: u64) -> Option<Range> {
        Some(Range {
            digits: start.len(),
            start: start.parse().ok()?,
            count,
        })
    }

    fn has(&self, number: &str) -> bool {
        let number = canonical(number);
        if number.len() != self.digits {
            return false;
        }
        let Ok(value) = number.parse::<u64>() else {
            return false;
        };
        value
            .checked_sub(self.start)
            .is_some_and(|offset| offset < self.count)
    }
}

const CARRIER: Tag = Tag(0);
const RANGE: Tag = Tag(1);
const ONE: Tag = Tag(2);
