//! A ring buffer of messages: a new message evicts the oldest ones.
//!
//! `magic(8) begin(8) end(8) records…`. Positions only increase; a record is stored at its position modulo the
//! capacity, and may wrap around. All state is in the memory itself, so a buffer that outlives its process can be reopened.

use std::ops::Range;

use crate::record::{HEAD, Head};

const MAGIC: &[u8; 8] = b"BANTRC01";
const BEGIN_AT: usize = 8;
const END_AT: usize = 16;
const RECORDS_START: usize = 24;
/// Positions beyond this are taken for corruption.
const POSITION_MAX: u64 = 1 << 62;

/// Messages in a piece of memory that never grows.
pub struct Ring<M> {
    memory: M,
    begin: u64,
    end: u64,
}

impl<M: AsRef<[u8]> + AsMut<[u8]>> Ring<M> {
    /// Takes the memory, keeping the records that an earlier ring of the same size left there.
    pub fn open(memory: M) -> Ring<M> {
        let number = |at: usize| {
            let bytes = memory
                .as_ref()
                .get(at..at + 8)
                .and_then(|bytes| bytes.first_chunk::<8>());
            bytes.map_or(0, |bytes| u64::from_ne_bytes(*bytes))
        };
        let begin = number(BEGIN_AT);
        let end = number(END_AT);
        let is_ring = memory.as_ref().starts_with(MAGIC);
        let mut ring = Ring { memory, begin, end };
        if !is_ring || !ring.is_consistent() {
            ring.set(0, MAGIC);
            ring.set_begin(0);
            ring.set_end(0);
        }
        ring
    }

    /// Whether the records follow each other from the first to the last.
    fn is_consistent(&self) -> bool {
        let used = self.end.checked_sub(self.begin);
        if self.end > POSITION_MAX || used.is_none_or(|used| used > self.capacity()) {
            return false;
        }
        let mut at = self.begin;
        while at < self.end {
            at = at.saturating_add(self.length_at(at));
        }
        at == self.end
    }

    fn capacity(&self) -> u64 {
        self.memory.as_ref().len().saturating_sub(RECORDS_START) as u64
    }

    /// Keeps a message; one that would take more than half of the memory is not kept.
    pub fn push(&mut self, head: &Head, message: &[u8]) {
        let needed = (HEAD + message.len()) as u64;
        let capacity = self.capacity();
        if needed > capacity / 2 {
            return;
        }
        let Ok(length) = u32::try_from(message.len()) else {
            return;
        };
        // Publish each eviction before overwriting, and the new record only once it is complete.
        while self.end + needed - self.begin > capacity {
            self.set_begin(self.begin + self.length_at(self.begin));
        }
        self.write(self.end, &head.write(length));
        self.write(self.end + HEAD as u64, message);
        self.set_end(self.end + needed);
    }

    /// Copies whole records, at most `max` bytes of them or else one, from a position on. Returns their positions;
    /// `None` if there is no record.
    pub fn copy(&self, from: u64, max: usize, into: &mut Vec<u8>) -> Option<Range<u64>> {
        into.clear();
        let begin = from.max(self.begin);
        let mut end = begin;
        while end < self.end {
            let next = end + self.length_at(end);
            if next - begin > max as u64 && end > begin {
                break;
            }
            end = next;
        }
        let (first, second) = self.pieces(begin, usize::try_from(end - begin).ok()?)?;
        into.extend_from_slice(self.memory.as_ref().get(first)?);
        into.extend_from_slice(self.memory.as_ref().get(second)?);
        (end > begin).then_some(begin..end)
    }

    /// The length of the record at a position, including its head.
    fn length_at(&self, at: u64) -> u64 {
        let Some((first, second)) = self.pieces(at, 4) else {
            return HEAD as u64;
        };
        let bytes = [first, second]
            .into_iter()
            .filter_map(|piece| self.memory.as_ref().get(piece))
            .flatten();
        bytes.fold(0, |sum, byte| sum << 8 | u64::from(*byte)) + HEAD as u64
    }

    fn write(&mut self, at: u64, bytes: &[u8]) {
        let Some((first, second)) = self.pieces(at, bytes.len()) else {
            return;
        };
        let (before, after) = bytes.split_at(first.len());
        self.set(first.start, before);
        if !after.is_empty() {
            self.set(second.start, after);
        }
    }

    /// The two ranges of `length` bytes at `at`: up to the end of the buffer, and wrapped to its start.
    fn pieces(&self, at: u64, length: usize) -> Option<(Range<usize>, Range<usize>)> {
        let first = RECORDS_START + usize::try_from(at.checked_rem(self.capacity())?).ok()?;
        let fits = length.min(self.memory.as_ref().len() - first);
        Some((
            first..first + fits,
            RECORDS_START..RECORDS_START + length - fits,
        ))
    }

    fn set_begin(&mut self, begin: u64) {
        self.begin = begin;
        self.set(BEGIN_AT, &begin.to_ne_bytes());
    }

    fn set_end(&mut self, end: u64) {
        self.end = end;
        self.set(END_AT, &end.to_ne_bytes());
    }

    fn set(&mut self, at: usize, bytes: &[u8]) {
        if let Some(to) = self.memory.as_mut().get_mut(at..at + bytes.len()) {
            to.copy_from_slice(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use trunk::Transport;

    use super::*;
    use crate::record::{MessageDirection, Records};

    fn head(at_us: u64) -> Head {
        Head {
            at_us,
            direction: MessageDirection::Out,
            transport: Transport::Tls,
            local: "192.0.2.1:5061".parse().expect("literal"),
            remote: "[2001:db8::2]:40000".parse().expect("literal"),
        }
    }

    fn kept<M: AsRef<[u8]> + AsMut<[u8]>>(ring: &Ring<M>, max: usize) -> Vec<(Head, Vec<u8>)> {
        let mut out = Vec::new();
        let mut piece = Vec::new();
        let mut from = 0;
        while let Some(span) = ring.copy(from, max, &mut piece) {
            out.extend(Records::of(&piece).map(|(_, head, message)| (head, message.to_vec())));
            from = span.end;
        }
        out
    }

    #[test]
    fn the_oldest_make_room_for_the_newest() {
        // 52 bytes of head and 48 of message: ten records fit into 1,000 bytes, of which 24 are the ring's own.
        let mut ring = Ring::open(vec![0; 1_024]);
        for at in 0..95 {
            ring.push(&head(at), &[at as u8; 48]);
            let expected: Vec<_> = (at.saturating_sub(9)..=at)
                .map(|n| (head(n), vec![n as u8; 48]))
                .collect();
            assert_eq!(kept(&ring, 250), expected);
        }
    }

    #[test]
    fn messages_of_any_length_come_back_whole_and_a_huge_one_is_left_out() {
        let mut ring = Ring::open(vec![0; 4_000]);
        let mut all = Vec::new();
        for at in 0..500u64 {
            let message = vec![at as u8; (at * 37 % 900) as usize];
            ring.push(&head(at), &message);
            all.push((head(at), message));
            assert!(all.ends_with(&kept(&ring, 1)));
        }
        let before = kept(&ring, 4_000);
        ring.push(&head(500), &[0; 2_000]);
        assert_eq!(kept(&ring, 4_000), before);
    }

    #[test]
    fn a_ring_is_reopened_unless_it_is_corrupt() {
        let mut ring = Ring::open(vec![0; 1_024]);
        for at in 0..30 {
            ring.push(&head(at), &[7; 48]);
        }
        let memory = ring.memory.clone();
        let before = kept(&ring, 100);
        assert_eq!(kept(&Ring::open(memory.clone()), 100), before);
        assert!(kept(&Ring::open(vec![0xFF; 1_024]), 100).is_empty());
        let mut torn = memory.clone();
        torn[RECORDS_START..].fill(0xFF);
        let mut ring = Ring::open(torn);
        assert!(kept(&ring, 100).is_empty());
        ring.push(&head(1), b"new");
        assert_eq!(kept(&ring, 100), [(head(1), b"new".to_vec())]);
    }

    #[test]
    fn no_memory_keeps_nothing() {
        for size in [0, RECORDS_START, RECORDS_START + HEAD] {
            let mut ring = Ring::open(vec![0; size]);
            ring.push(&head(1), b"lost");
            assert!(kept(&ring, 100).is_empty());
        }
    }
}
