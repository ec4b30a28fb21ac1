//! The rollup of one block of CDR numbers, and its file: magic, CRC32C of the rest, [`Head`], [`Body`].

use std::collections::BTreeMap;

use machine::WallTime;
use serde::{Deserialize, Serialize};

use super::figures::Figures;
use super::grouping::Dimension;
use super::record::{NAMES, RECEIVED, Record};
use crate::codec;
use crate::model::skipped::Skipped;

/// What a rollup covers. Block `index` has the numbers from `index * BLOCK + 1` to `(index + 1) * BLOCK`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) index: u64,
    /// Numbers up to this one are accounted for: summed, skipped or missing.
    pub(super) up_to: u64,
    /// The number of CDRs that are summed.
    pub(super) count: u64,
    /// The highest number that is missing; 0: none.
    pub(super) last_missing: u64,
    /// The end time of the first call after that number.
    pub(super) resumed_at: Option<WallTime>,
    /// The first and the last quarter-hour that has a row.
    pub(super) quarters: Option<(i64, i64)>,
}

impl Head {
    pub(super) fn empty(index: u64) -> Head {
        Head {
            index,
            up_to: index * BLOCK,
            count: 0,
            last_missing: 0,
            resumed_at: None,
            quarters: None,
        }
    }

    /// The last number of the block.
    pub(super) fn end(&self) -> u64 {
        (self.index + 1) * BLOCK
    }

    /// Notes that the numbers up to `number` that were neither summed nor skipped are missing.
    pub(super) fn skip_to(&mut self, number: u64, skipped: &Skipped) {
        let last = skipped.last_up_to(number);
        if last > self.up_to {
            self.last_missing = last;
            self.resumed_at = None;
        }
        self.up_to = self.up_to.max(number);
    }

    /// Notes the next CDR.
    pub(super) fn count(&mut self, number: u64, ended_at: WallTime, skipped: &Skipped) {
        self.skip_to(number - 1, skipped);
        let quarter = quarter_of(ended_at);
        let (first, last) = self.quarters.unwrap_or((quarter, quarter));
        self.quarters = Some((first.min(quarter), last.max(quarter)));
        self.resumed_at.get_or_insert(ended_at);
        self.up_to = number;
        self.count += 1;
    }

    /// Notes the CDRs of a head that begins where this one ends, and lacks none.
    pub(super) fn append(&mut self, later: &Head) {
        self.quarters = match (self.quarters, later.quarters) {
            (Some(own), Some(other)) => Some((own.0.min(other.0), own.1.max(other.1))),
            (own, other) => own.or(other),
        };
        self.resumed_at = self.resumed_at.or(later.resumed_at);
        self.up_to = later.up_to;
        self.count += later.count;
    }

    /// Reads the head from the first [`HEAD_MAX`] bytes of a file, unchecked.
    pub(super) fn peek(bytes: &[u8]) -> Option<Head> {
        let (head, _) = codec::decode_prefix::<Head>(bytes.strip_prefix(MAGIC)?.get(4..)?).ok()?;
        let first = head.index.checked_add(1)?.checked_mul(BLOCK)? - BLOCK;
        (first..=head.end()).contains(&head.up_to).then_some(head)
    }
}

/// The rows of a rollup, ordered by their keys.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Body {
    /// The texts that keys refer to, counted from 1. Key 0 is no text.
    pub(super) names: Vec<String>,
    pub(super) rows: Vec<(Key, Figures)>,
}

impl Body {
    /// The number by which keys refer to a text.
    pub(super) fn number_of(&self, name: &str) -> Option<u32> {
        let index = self.names.iter().position(|known| known == name)?;
        Some(index as u32 + 1)
    }

    /// The number of CDRs in the quarter-hours that are `wanted`.
    pub(super) fn count_calls(&self, wanted: impl Fn(i64) -> bool) -> u64 {
        // A call to another tenant has a second row.
        let received = self.number_of(RECEIVED);
        let is_counted = |(quarter, names): &Key| {
            wanted(*quarter) && Some(names[Dimension::Direction as usize]) != received
        };
        self.rows
            .iter()
            .filter(|(key, _)| is_counted(key))
            .map(|(_, figures)| figures.calls)
            .sum()
    }
}

/// A quarter-hour since 1970, and the numbers of [`Names`](super::record::Names).
pub(super) type Key = (i64, [u32; NAMES]);

/// A body that is being summed.
#[derive(Default)]
pub(super) struct Builder {
    names: NameTable,
    rows: BTreeMap<Key, Figures>,
}

impl Builder {
    pub(super) fn of(body: Body) -> Builder {
        let mut names = NameTable::default();
        for name in &body.names {
            names.number(name);
        }
        Builder {
            names,
            rows: body.rows.into_iter().collect(),
        }
    }

    pub(super) fn add(&mut self, ended_at: WallTime, record: &Record<'_>) {
        record.rows(|names, figures| {
            let key = (
                quarter_of(ended_at),
                names.map(|name| self.names.number(name)),
            );
            self.rows.entry(key).or_default().add(figures);
        });
    }

    /// Gives the same body as adding the CDRs of `later` one by one.
    pub(super) fn append(&mut self, later: Builder) {
        let mut numbers = vec![0];
        for name in later.names.into_names() {
            numbers.push(self.names.number(&name));
        }
        for ((quarter, names), figures) in later.rows {
            let key = (quarter, names.map(|name| numbers[name as usize]));
            self.rows.entry(key).or_default().add(&figures);
        }
    }

    pub(super) fn rows(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn finish(self) -> Body {
        Body {
            names: self.names.into_names(),
            rows: self.rows.into_iter().collect(),
        }
    }
}

/// Numbers texts from 1, in the order in which they appear. The empty text has 0.
#[derive(Default)]
pub(super) struct NameTable(BTreeMap<String, u32>);

impl NameTable {
    pub(super) fn number(&mut self, name: &str) -> u32 {
        if name.is_empty() {
            return 0;
        }
        if let Some(number) = self.0.get(name) {
            return *number;
        }
        let next = self.0.len() as u32 + 1;
        self.0.insert(name.to_owned(), next);
        next
    }

    pub(super) fn into_names(self) -> Vec<String> {
        let mut names: Vec<(String, u32)> = self.0.into_iter().collect();
        names.sort_unstable_by_key(|(_, number)| *number);
        names.into_iter().map(|(name, _)| name).collect()
    }
}

pub(super) fn encode(head: &Head, body: &Body) -> Vec<u8> {
    let mut rest = Vec::new();
    codec::append(&(head, body), &mut rest);
    [MAGIC, &crc32c::crc32c(&rest).to_le_bytes(), &rest].concat()
}

/// The head of a file whose CRC is correct.
pub(super) fn check(bytes: &[u8]) -> Option<Head> {
    let (crc, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
    let head = Head::peek(bytes)?;
    (crc32c::crc32c(rest) == u32::from_le_bytes(*crc)).then_some(head)
}

/// Reads a file. Any bytes may be given.
pub(super) fn decode(bytes: &[u8]) -> Option<(Head, Body)> {
    check(bytes)?;
    let (rollup, _) = codec::decode_prefix(bytes.get(MAGIC.len() + 4..)?).ok()?;
    Some(rollup)
}

pub(super) fn quarter_of(at: WallTime) -> i64 {
    at.0.div_euclid(QUARTER_MS)
}

/// The blocks that hold the CDRs up to this number. A restore may have skipped millions of others.
pub(super) fn blocks_to(number: u64, skipped: &Skipped) -> impl Iterator<Item = u64> {
    let block_after = move |after: u64| {
        let next = skipped.next_after(after);
        (next <= number).then_some((next - 1) / BLOCK)
    };
    std::iter::successors(block_after(0), move |index| {
        block_after((index + 1) * BLOCK)
    })
}

/// The number of CDRs in a block. It is part of the stored format.
pub(super) const BLOCK: u64 = if cfg!(test) { 4 } else { 8_192 };
/// Every time zone in use is offset from UTC by a multiple of this.
pub(super) const QUARTER_MS: i64 = 15 * 60_000;
pub(super) const HEAD_MAX: usize = 128;
const MAGIC: &[u8] = b"BANYANU1";
