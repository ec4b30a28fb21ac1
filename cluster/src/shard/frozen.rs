//! How a home's new holder reads the calls that a shard has frozen: in ranges of call ids, several at a time, from any
//! replica. Frozen records never change, so the ranges may come from different replicas.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use machine::Instant;
use record::{CallId, NodeId};

use super::{FrozenCalls, FrozenRange};
use crate::model::shard::RECORDS_MAX;

/// The progress of reading one shard.
#[derive(Debug)]
pub(super) struct Reading {
    unasked: VecDeque<FrozenRange>,
    /// The outstanding requests, by their first id.
    asked: BTreeMap<CallId, FrozenRange>,
    /// The replicas; requests go to the first.
    sources: VecDeque<NodeId>,
    /// When the outstanding requests go to the next replica.
    retry_at: Instant,
    timeout: Duration,
    events: u64,
}

impl Reading {
    /// Splits `all` so that each range has a batch of the `known` calls, which are in ascending order.
    pub(super) fn new(
        all: FrozenRange,
        known: &[CallId],
        sources: Vec<NodeId>,
        timeout: Duration,
    ) -> Reading {
        let mut unasked = VecDeque::new();
        let mut first = all.first;
        for next in known.iter().step_by(RECORDS_MAX).skip(1) {
            unasked.push_back(FrozenRange {
                first,
                last: CallId(next.0 - 1),
                ..all
            });
            first = *next;
        }
        unasked.push_back(FrozenRange { first, ..all });
        let asked = BTreeMap::new();
        let sources = sources.into();
        Reading {
            unasked,
            asked,
            sources,
            retry_at: Instant::ZERO,
            timeout,
            events: 0,
        }
    }

    /// The next request to send, and its receiver.
    pub(super) fn poll_request(&mut self, now: Instant) -> Option<(NodeId, FrozenRange)> {
        if now >= self.retry_at && !self.asked.is_empty() {
            self.unasked
                .extend(std::mem::take(&mut self.asked).into_values());
            self.sources.rotate_left(self.sources.len().min(1));
        }
        if self.asked.len() >= WINDOW {
            return None;
        }
        let source = *self.sources.front()?;
        let range = self.unasked.pop_front()?;
        if self.asked.is_empty() {
            self.retry_at = now + self.timeout;
        }
        self.asked.insert(range.first, range);
        Some((source, range))
    }

    /// Handles a response; `None` says that the replica has not applied the fence yet. Returns whether it has new records.
    pub(super) fn receive(
        &mut self,
        now: Instant,
        range: FrozenRange,
        calls: Option<&FrozenCalls>,
    ) -> bool {
        if self.asked.get(&range.first) != Some(&range) {
            return false;
        }
        let Some(calls) = calls else {
            self.retry_at = self.retry_at.min(now + NOT_READY);
            return false;
        };
        self.asked.remove(&range.first);
        let rest = calls
            .more_from
            .filter(|first| (range.first..=range.last).contains(first));
        self.unasked
            .extend(rest.map(|first| FrozenRange { first, ..range }));
        self.retry_at = now + self.timeout;
        self.events = self.events.max(calls.events);
        true
    }

    /// Once all ranges have come: the number of the shard's events that the main group must have read.
    pub(super) fn finished(&self) -> Option<u64> {
        (self.unasked.is_empty() && self.asked.is_empty()).then_some(self.events)
    }
}

/// The most records in one response. A range has more than a batch only if the main group has not learnt of them yet.
pub(super) const RESPONSE_RECORDS_MAX: usize = RECORDS_MAX * 2;
/// The number of outstanding requests: about 4 MiB, or 25,000 calls a second at a round trip of 80 ms.
const WINDOW: usize = 16;
/// The pause after a replica was not ready.
const NOT_READY: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use record::{Epoch, HomeId};

    use super::*;
    use crate::model::shard::ShardId;

    const ALL: FrozenRange = FrozenRange::all(ShardId(1), HomeId(2), Epoch(3));
    const TIMEOUT: Duration = Duration::from_millis(500);

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn reading(calls: u64) -> Reading {
        let known: Vec<_> = (1..=calls).map(CallId).collect();
        Reading::new(ALL, &known, vec![NodeId(7), NodeId(8)], TIMEOUT)
    }

    fn requests(reading: &mut Reading, ms: u64) -> Vec<(u64, u64, u64)> {
        let all = std::iter::from_fn(|| reading.poll_request(at(ms)));
        all.map(|(node, range)| (node.0, range.first.0, range.last.0))
            .collect()
    }

    fn respond(
        reading: &mut Reading,
        ms: u64,
        (first, last): (u64, u64),
        more: Option<u64>,
        events: u64,
    ) -> bool {
        let calls = FrozenCalls {
            records: Vec::new(),
            more_from: more.map(CallId),
            events,
        };
        reading.receive(
            at(ms),
            FrozenRange {
                first: CallId(first),
                last: CallId(last),
                ..ALL
            },
            Some(&calls),
        )
    }

    #[test]
    fn the_ranges_cover_every_id_and_the_rest_of_a_full_one_is_requested_too() {
        let mut reader = reading(300);
        assert_eq!(
            requests(&mut reader, 0),
            [(7, 0, 128), (7, 129, 256), (7, 257, u64::MAX)]
        );
        assert!(respond(&mut reader, 1, (0, 128), None, 40));
        assert!(!respond(&mut reader, 1, (0, 128), None, 99), "a duplicate");
        assert!(respond(&mut reader, 1, (257, u64::MAX), Some(600), 42));
        assert!(respond(&mut reader, 1, (129, 256), None, 41));
        assert_eq!(
            (reader.finished(), requests(&mut reader, 1)),
            (None, vec![(7, 600, u64::MAX)])
        );
        assert!(respond(&mut reader, 2, (600, u64::MAX), None, 40));
        assert_eq!(reader.finished(), Some(42));
    }

    #[test]
    fn sixteen_requests_are_outstanding_at_most() {
        let mut reader = reading(11_000);
        assert_eq!(requests(&mut reader, 0).len(), 16);
        respond(&mut reader, 80, (0, 128), None, 0);
        assert_eq!(requests(&mut reader, 80), [(7, 2_049, 2_176)]);
    }

    #[test]
    fn the_next_replica_is_asked_after_silence_and_soon_if_one_is_not_ready() {
        let mut reader = reading(0);
        assert_eq!(requests(&mut reader, 0), [(7, 0, u64::MAX)]);
        assert_eq!(requests(&mut reader, 499), []);
        assert_eq!(requests(&mut reader, 500), [(8, 0, u64::MAX)]);
        assert!(!reader.receive(at(501), ALL, None));
        assert_eq!(requests(&mut reader, 510), []);
        assert_eq!(requests(&mut reader, 511), [(7, 0, u64::MAX)]);
    }
}
