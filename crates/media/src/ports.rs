//! Port pairs for media: RTP on an even port, RTCP on the next (RFC 3550 §11).

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use machine::{Instant, Rng};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Two neighbouring ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PortPair(u16);

impl PortPair {
    /// The pair that begins at this port, if it is even.
    pub fn new(rtp: u16) -> Option<PortPair> {
        (rtp.is_multiple_of(2) && rtp > 0).then_some(PortPair(rtp))
    }

    /// The even port.
    pub const fn rtp(self) -> u16 {
        self.0
    }

    /// The odd port after it.
    pub const fn rtcp(self) -> u16 {
        self.0 + 1
    }

    /// One pair in eight is spare. A call that uses one is recorded where all nodes see it, so the node that takes over
    /// its home knows which spare pairs are free.
    pub const fn is_spare(self) -> bool {
        self.0 % 16 == 14
    }

    fn is_within(self, ports: &RangeInclusive<u16>) -> bool {
        ports.contains(&self.rtp()) && ports.contains(&self.rtcp())
    }
}

/// Why a range of ports cannot serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PortRangeError {
    /// It holds not a single pair.
    #[error("ports {from}-{to} hold no even/odd pair")]
    Empty {
        /// Its first port.
        from: u16,
        /// Its last port.
        to: u16,
    },
}

/// The first even port of a range, and how many pairs are in it.
fn pairs(ports: &RangeInclusive<u16>) -> Option<(u16, u16)> {
    let first = (u32::from(*ports.start()).max(1) + 1) & !1;
    // The odd port must be in the range too.
    let count = (u32::from(*ports.end()) + 1).saturating_sub(first) / 2;
    if count == 0 {
        return None;
    }
    Some((u16::try_from(first).ok()?, u16::try_from(count).ok()?))
}

/// The capacity of a port range, in calls with one stream. Each stream has one pair per side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// The maximum number of concurrent calls.
    pub at_once: u32,
    quarantine: Duration,
}

impl Capacity {
    /// That of a range whose ports are quarantined for `quarantine` after a call.
    pub fn of(ports: &RangeInclusive<u16>, quarantine: Duration) -> Capacity {
        Capacity {
            at_once: pairs(ports).map_or(0, |(_, count)| u32::from(count) / 2),
            quarantine,
        }
    }

    /// How many of those calls must be emergency calls.
    pub fn emergency_reserve(self) -> usize {
        emergency_reserve(self.at_once as usize)
    }

    /// The calls that a range needs ports for, so that `ordinary` calls fit beside the emergency reserve.
    pub fn calls_with_reserve(ordinary: usize) -> usize {
        // A range for one call has no reserve. The reserve grows with the range, so it is added until it fits.
        let mut calls = ordinary.saturating_add(1);
        loop {
            let needed = ordinary.saturating_add(emergency_reserve(calls));
            if needed == calls {
                return calls;
            }
            calls = needed;
        }
    }

    /// The sustainable calls per second, if each lasts `length` and every port is quarantined afterwards.
    pub fn per_second(self, length: Duration) -> u32 {
        let taken_ms = (length + self.quarantine).as_millis().max(1);
        u32::try_from(u128::from(self.at_once) * 1000 / taken_ms).unwrap_or(u32::MAX)
    }
}

/// Of ports for this many calls, the calls that are kept for emergencies: 2 %, and some even of a small range.
fn emergency_reserve(calls: usize) -> usize {
    match calls {
        0..2 => 0,
        2..8 => 1,
        _ => calls.div_ceil(50).max(2),
    }
}

/// The state of a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PairState {
    Free,
    Taken,
    /// Kept for a call that is still to claim it.
    Reserved,
    /// Given back, but a peer may still send to it.
    Quarantined,
}

/// The pairs of a port range. A pair is never handed out twice at a time, and one that is released is quarantined
/// before it is used again, so that a late packet of the last call does not reach the next. Where no other is left, the
/// one that has been quarantined longest goes to the next call all the same. A pair that still receives is used last.
#[derive(Clone, Debug)]
pub struct PortPool {
    first: u16,
    quarantine: Duration,
    states: Vec<PairState>,
    /// The free pairs, the longest unused first. Pairs that were claimed since stay queued, and are skipped by their state.
    queue: VecDeque<u16>,
    /// The same for spare pairs, where they are set aside.
    spare: Option<VecDeque<u16>>,
    /// Whether calls are still to claim pairs, and not all of those are known.
    awaits_calls: bool,
    /// For each pair, whether it is in one of the queues.
    queued: Vec<bool>,
    quarantined: VecDeque<(Instant, u16)>,
    reserved: Vec<PortPair>,
    free: usize,
}

impl PortPool {
    /// All pairs within `ports`; each is quarantined for `quarantine` after use. They are handed out in an order drawn from
    /// `rng`, so that an attacker cannot guess the next one.
    ///
    /// # Errors
    /// The range holds no pair.
    pub fn new(
        ports: RangeInclusive<u16>,
        quarantine: Duration,
        rng: &mut Rng,
    ) -> Result<PortPool, PortRangeError> {
        let from = *ports.start();
        let to = *ports.end();
        let (first, count) = pairs(&ports).ok_or(PortRangeError::Empty { from, to })?;
        let mut queue: VecDeque<u16> = (0..count).collect();
        for i in (1..usize::from(count)).rev() {
            queue.swap(i, rng.below(i as u64 + 1) as usize);
        }
        Ok(PortPool {
            first,
            quarantine,
            states: vec![PairState::Free; usize::from(count)],
            queue,
            spare: None,
            awaits_calls: false,
            queued: vec![true; usize::from(count)],
            quarantined: VecDeque::new(),
            reserved: Vec::new(),
            free: usize::from(count),
        })
    }

    /// From now on spare pairs go last, and first while calls are awaited.
    pub fn set_spare_aside(&mut self) {
        if self.spare.is_none() {
            let (spare, queue) = self
                .queue
                .iter()
                .partition(|index| self.pair(**index).is_spare());
            self.spare = Some(spare);
            self.queue = queue;
        }
    }

    /// Takes a pair within `ports`: the one that has been free for the longest time, or else quarantined longest. One that
    /// `is_receiving` comes after all others. `None` if all are in use.
    pub fn allocate(
        &mut self,
        now: Instant,
        ports: &RangeInclusive<u16>,
        is_receiving: impl Fn(PortPair) -> bool,
    ) -> Option<PortPair> {
        self.end_quarantines(now);
        let index = self
            .take_next(ports, &is_receiving)
            .or_else(|| self.take_next(ports, &|_| false))?;
        self.set(index, PairState::Taken);
        Some(self.pair(index))
    }

    /// The pairs within `ports` that are allocated next: `count` of them or all unused ones, and those between them that
    /// are skipped because they receive.
    pub fn upcoming(
        &mut self,
        now: Instant,
        ports: &RangeInclusive<u16>,
        count: usize,
        is_receiving: impl Fn(PortPair) -> bool,
    ) -> Vec<PortPair> {
        self.end_quarantines(now);
        let mut pairs = Vec::with_capacity(count.min(self.size()));
        let mut add = |indices: &mut dyn Iterator<Item = u16>| {
            let mut quiet = 0;
            for pair in indices
                .map(|index| self.pair(index))
                .filter(|pair| pair.is_within(ports))
            {
                if quiet == count {
                    break;
                }
                quiet += usize::from(!is_receiving(pair));
                pairs.push(pair);
            }
            quiet
        };
        let is_free = |index: &u16| self.is_free(*index);
        let is_short = add(&mut self.queue.iter().copied().filter(is_free)) < count;
        // Spare pairs go first only until the awaited calls have come, so the others are included as well.
        if is_short || self.awaits_calls {
            add(&mut self.spare.iter().flatten().copied().filter(is_free));
        }
        if is_short {
            add(&mut self.quarantined.iter().map(|(_, index)| *index));
        }
        pairs
    }

    fn take_next(
        &mut self,
        ports: &RangeInclusive<u16>,
        is_avoided: &dyn Fn(PortPair) -> bool,
    ) -> Option<u16> {
        for is_spare in [self.awaits_calls, !self.awaits_calls] {
            if let Some(index) = self.dequeue(is_spare, ports, is_avoided) {
                self.free -= 1;
                return Some(index);
            }
        }
        let at = self.quarantined.iter().position(|(_, index)| {
            let pair = self.pair(*index);
            pair.is_within(ports) && !is_avoided(pair)
        })?;
        self.quarantined.remove(at).map(|(_, index)| index)
    }

    /// Takes the first free pair within `ports` out of one of the queues. Avoided pairs go to its end.
    fn dequeue(
        &mut self,
        is_spare: bool,
        ports: &RangeInclusive<u16>,
        is_avoided: &dyn Fn(PortPair) -> bool,
    ) -> Option<u16> {
        let mut at = 0;
        for _ in 0..self.queue_of(is_spare)?.len() {
            let index = *self.queue_of(is_spare)?.get(at)?;
            // It may have been claimed while it was queued.
            let is_free = self.is_free(index);
            if is_free && !self.pair(index).is_within(ports) {
                at += 1;
                continue;
            }
            self.queue_of(is_spare)?.remove(at);
            if is_free && is_avoided(self.pair(index)) {
                self.queue_of(is_spare)?.push_back(index);
                continue;
            }
            self.set_queued(index, false);
            if is_free {
                return Some(index);
            }
        }
        None
    }

    fn is_free(&self, index: u16) -> bool {
        self.states.get(usize::from(index)) == Some(&PairState::Free)
    }

    fn queue_of(&mut self, is_spare: bool) -> Option<&mut VecDeque<u16>> {
        if is_spare {
            self.spare.as_mut()
        } else {
            Some(&mut self.queue)
        }
    }

    /// Takes this very pair, for a call that had it before (after a restart or a takeover); quarantined pairs
    /// too. False if it is in use, or not of this range.
    pub fn claim(&mut self, pair: PortPair) -> bool {
        let Some(index) = self.index(pair) else {
            return false;
        };
        match self.states.get(usize::from(index)) {
            Some(PairState::Free) => self.free -= 1,
            Some(PairState::Quarantined) => self
                .quarantined
                .retain(|(_, quarantined)| *quarantined != index),
            Some(PairState::Reserved) => {}
            Some(PairState::Taken) | None => return false,
        }
        self.set(index, PairState::Taken);
        true
    }

    /// Reserves the `known` pairs for calls that are still to be restored, and whose peers keep sending. Such calls may
    /// also use other, unknown pairs, but no spare ones.
    pub fn await_calls(&mut self, known: impl IntoIterator<Item = PortPair>) {
        self.awaits_calls = true;
        for pair in known {
            if let Some(index) = self.index(pair)
                && self.claim(pair)
            {
                self.set(index, PairState::Reserved);
                self.reserved.push(pair);
            }
        }
    }

    /// Ends the wait for restored calls, and releases the reserved pairs that were not claimed. False if there was no wait.
    pub fn end_reservations(&mut self, now: Instant) -> bool {
        for pair in std::mem::take(&mut self.reserved) {
            let state = self
                .index(pair)
                .and_then(|index| self.states.get(usize::from(index)));
            if state == Some(&PairState::Reserved) && self.claim(pair) {
                self.release(now, pair);
            }
        }
        std::mem::take(&mut self.awaits_calls)
    }

    /// Gives a pair back. A pair that is not in use is left alone.
    pub fn release(&mut self, now: Instant, pair: PortPair) {
        let Some(index) = self.index(pair) else {
            return;
        };
        if self.states.get(usize::from(index)) == Some(&PairState::Taken) {
            self.set(index, PairState::Quarantined);
            self.quarantined.push_back((now + self.quarantine, index));
        }
    }

    /// The number of pairs that are unused and out of quarantine.
    pub fn free(&mut self, now: Instant) -> usize {
        self.end_quarantines(now);
        self.free
    }

    /// The number of pairs, quarantined ones too, that calls other than emergency calls may still take.
    pub fn unreserved(&self) -> usize {
        (self.free + self.quarantined.len()).saturating_sub(2 * emergency_reserve(self.size() / 2))
    }

    /// The total number of pairs.
    pub fn size(&self) -> usize {
        self.states.len()
    }

    /// Frees the pairs whose quarantine is over.
    fn end_quarantines(&mut self, now: Instant) {
        while let Some((until, index)) = self.quarantined.front().copied() {
            if until > now {
                break;
            }
            self.quarantined.pop_front();
            self.set(index, PairState::Free);
            self.free += 1;
            if self.queued.get(usize::from(index)) == Some(&false) {
                self.set_queued(index, true);
                let is_spare = self.pair(index).is_spare();
                match &mut self.spare {
                    Some(spare) if is_spare => spare.push_back(index),
                    _ => self.queue.push_back(index),
                }
            }
        }
    }

    fn pair(&self, index: u16) -> PortPair {
        PortPair(self.first + index * 2)
    }

    fn index(&self, pair: PortPair) -> Option<u16> {
        let index = pair.rtp().checked_sub(self.first)? / 2;
        (usize::from(index) < self.states.len()).then_some(index)
    }

    fn set(&mut self, index: u16, to: PairState) {
        self.states[usize::from(index)] = to;
    }

    fn set_queued(&mut self, index: u16, queued: bool) {
        self.queued[usize::from(index)] = queued;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use machine::Rng;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    const QUARANTINE: Duration = Duration::from_secs(2);

    fn pool(ports: RangeInclusive<u16>) -> PortPool {
        PortPool::new(ports, QUARANTINE, &mut Rng::from_u64(7)).expect("a range with pairs")
    }

    fn at(s: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(s)
    }

    impl PortPool {
        fn draw(&mut self, now: Instant) -> Option<PortPair> {
            self.draw_within(now, &(0..=u16::MAX))
        }

        fn draw_within(&mut self, now: Instant, ports: &RangeInclusive<u16>) -> Option<PortPair> {
            self.allocate(now, ports, |_| false)
        }
    }

    #[test]
    fn a_receiving_pair_is_used_after_quarantined_ones_and_before_a_refusal() {
        let all = 100..=105;
        let mut pool = pool(all.clone());
        let quarantined = pool.draw(at(0)).expect("free");
        pool.release(at(0), quarantined);
        let upcoming = pool.upcoming(at(0), &all, 3, |_| false);
        assert_eq!(upcoming[2], quarantined);
        assert_eq!(
            pool.upcoming(at(0), &all, 1, |pair| pair == upcoming[0]),
            upcoming[..2]
        );
        let order: Vec<_> =
            std::iter::from_fn(|| pool.allocate(at(0), &all, |pair| pair == upcoming[0])).collect();
        assert_eq!(order, [upcoming[1], quarantined, upcoming[0]]);
    }

    #[test]
    fn a_reserved_pair_is_only_claimed_until_reservations_end() {
        let mut pool = pool(100..=105);
        let now = Instant::ZERO;
        pool.await_calls([PortPair(100), PortPair(102)]);
        assert_eq!(
            [pool.draw(now), pool.draw(now)],
            [Some(PortPair(104)), None]
        );
        assert!(pool.claim(PortPair(100)));
        pool.end_reservations(now);
        assert_eq!(
            [pool.draw(now), pool.draw(now)],
            [Some(PortPair(102)), None]
        );
    }

    /// Of the 16 pairs from 160 to 191, 174 and 190 are spare.
    #[test]
    fn spare_pairs_are_allocated_last_but_first_while_calls_are_awaited() {
        let draw = |pool: &mut PortPool, second: u64, count: usize| -> BTreeSet<u16> {
            (0..count)
                .filter_map(|_| pool.draw(at(second)))
                .map(PortPair::rtp)
                .collect()
        };
        let mut pool = pool(160..=191);
        pool.set_spare_aside();
        let others = draw(&mut pool, 0, 14);
        assert_eq!(draw(&mut pool, 0, 3), [174, 190].into());
        for port in [174, 190].into_iter().chain(others) {
            pool.release(at(0), PortPair(port));
        }

        pool.await_calls([PortPair(160)]);
        assert_eq!(draw(&mut pool, 2, 2), [174, 190].into());
        assert_eq!(
            draw(&mut pool, 2, 1),
            [162].into(),
            "no call is refused for want of a spare pair"
        );
        pool.release(at(2), PortPair(174));
        pool.end_reservations(at(2));
        assert!(!draw(&mut pool, 4, 13).contains(&174));
    }

    #[test]
    fn pairs_are_even_and_odd_within_the_range() {
        for (ports, expected) in [
            (10_000..=10_003, vec![10_000, 10_002]),
            (10_001..=10_004, vec![10_002]),
            (10_000..=10_001, vec![10_000]),
            (65_534..=65_535, vec![65_534]),
            (0..=3, vec![2]),
        ] {
            let mut pool = pool(ports);
            let mut all: Vec<u16> = std::iter::from_fn(|| pool.draw(at(0)))
                .map(PortPair::rtp)
                .collect();
            all.sort_unstable();
            assert_eq!(all, expected);
        }
        for ports in [
            10_001..=10_002,
            10_000..=10_000,
            65_535..=65_535,
            RangeInclusive::new(20, 10),
        ] {
            let from = *ports.start();
            let to = *ports.end();
            let error =
                PortPool::new(ports, QUARANTINE, &mut Rng::from_u64(7)).expect_err("no pair");
            assert_eq!(error, PortRangeError::Empty { from, to });
        }
    }

    /// 10,000 ports are 5,000 pairs. With 2 s of quarantine, a call of 3 minutes has two of them for 182 s: 2,500 / 182 = 13.7.
    /// One of half a second has them for 2.5 s: 2,500 / 2.5 = 1,000.
    #[test]
    fn ten_thousand_ports_carry_2500_calls_at_once_and_1000_short_ones_a_second() {
        assert_eq!(pool(10_000..=19_999).size(), 2 * 2_500);
        let capacity = Capacity::of(&(10_000..=19_999), QUARANTINE);
        assert_eq!(capacity.at_once, 2_500);
        assert_eq!(capacity.per_second(Duration::from_secs(180)), 13);
        assert_eq!(capacity.per_second(Duration::from_millis(500)), 1_000);
        assert_eq!(Capacity::of(&(10_001..=10_002), QUARANTINE).at_once, 0);
    }

    #[test]
    fn a_released_pair_is_quarantined_while_others_are_free() {
        let mut pool = pool(10_000..=10_003);
        let first = pool.draw(at(0)).expect("free");
        pool.release(at(1), first);
        let second = pool.draw(at(1)).expect("the other is free");
        assert_ne!(second, first);
        pool.release(at(2), second);
        // The first is free again since second 3, the other will be in second 4.
        assert_eq!(pool.draw(at(3)), Some(first));
    }

    /// Three pairs, given back in the seconds 1, 2 and 3. In second 3 the first is out of quarantine; the others yield, the oldest
    /// first, before a call is refused.
    #[test]
    fn the_oldest_quarantined_pair_is_used_before_a_call_is_refused() {
        let mut pool = pool(10_000..=10_005);
        let pairs = [10_004, 10_000, 10_002].map(|port| PortPair::new(port).expect("even"));
        assert!(pairs.iter().all(|pair| pool.claim(*pair)));
        for (s, pair) in (1..).zip(pairs) {
            pool.release(at(s), pair);
        }
        assert_eq!(pool.free(at(3)), 1);
        assert_eq!(
            [(); 4].map(|()| pool.draw(at(3))),
            [Some(pairs[0]), Some(pairs[1]), Some(pairs[2]), None]
        );
        // A pair that was reused early counts as taken until it is released, and is then quarantined again.
        assert_eq!(pool.free(at(60)), 0);
        pool.release(at(60), pairs[1]);
        assert_eq!((pool.free(at(61)), pool.free(at(62))), (0, 1));
    }

    #[test]
    fn an_exhausted_trunk_range_reuses_only_its_own_quarantined_pairs() {
        let mut pool = pool(10_000..=10_007);
        let (own, foreign) = (10_004..=10_005, PortPair::new(10_000).expect("even"));
        assert!(pool.claim(foreign));
        pool.release(at(0), foreign);
        let pair = pool.draw_within(at(0), &own).expect("free");
        assert_eq!(pool.draw_within(at(0), &own), None);
        pool.release(at(0), pair);
        assert_eq!(pool.draw_within(at(1), &own), Some(pair));
    }

    #[test]
    fn a_restored_call_claims_its_ports_exclusively() {
        let mut pool = pool(10_000..=10_003);
        let pair = PortPair::new(10_002).expect("even");
        assert!(pool.claim(pair));
        assert!(!pool.claim(pair));
        assert!(!pool.claim(PortPair::new(10_004).expect("even")));
        assert_eq!(pool.draw(at(0)).map(PortPair::rtp), Some(10_000));
        assert_eq!(pool.draw(at(0)), None);
        // A quarantined pair may be claimed by the call that had it.
        pool.release(at(0), pair);
        assert!(pool.claim(pair));
        assert_eq!(pool.draw(at(9)), None);
    }

    #[test]
    fn pairs_out_of_quarantine_count_as_free_without_an_allocation() {
        let mut pool = pool(10_000..=10_003);
        let pair = pool.draw(at(0)).unwrap();
        pool.release(at(0), pair);
        assert_eq!((pool.free(at(1)), pool.free(at(60))), (1, 2));
    }

    #[test]
    fn fl12_ex12_a_trunk_gets_ports_of_its_own_range_only() {
        let mut pool = pool(10_000..=10_019);
        let own = 10_004..=10_008;
        let mut got: Vec<u16> = std::iter::from_fn(|| pool.draw_within(at(0), &own))
            .map(PortPair::rtp)
            .collect();
        got.sort_unstable();
        // 10,008 has its odd port outside.
        assert_eq!(got, [10_004, 10_006]);
        assert_eq!(pool.free(at(0)), 8);
    }

    proptest! {
        /// Never two owners of a pair, a quarantined pair only where no other is left, and nothing gets lost.
        #[test]
        fn no_pair_has_two_owners(steps in prop::collection::vec((0..4u8, 0..16u16), 1..200)) {
            let mut pool = pool(10_000..=10_031);
            let mut owned = BTreeSet::new();
            let mut released: Vec<(Instant, PortPair)> = Vec::new();
            for (i, (step, n)) in steps.into_iter().enumerate() {
                let now = at(i as u64 / 4);
                match step {
                    0 | 1 => match pool.draw(now) {
                        Some(pair) => {
                            let is_quarantined = |(at, p): &&(Instant, PortPair)| now.since(*at) < QUARANTINE && !owned.contains(p);
                            let quarantined: BTreeSet<_> = released.iter().filter(is_quarantined).map(|(_, p)| *p).collect();
                            if quarantined.contains(&pair) {
                                prop_assert_eq!(owned.len() + quarantined.len(), 16);
                            }
                            prop_assert!(owned.insert(pair));
                        }
                        None => prop_assert_eq!(owned.len(), 16),
                    },
                    2 => {
                        if let Some(pair) = owned.iter().nth(usize::from(n) % owned.len().max(1)).copied() {
                            owned.remove(&pair);
                            pool.release(now, pair);
                            released.push((now, pair));
                        }
                    }
                    _ => {
                        let pair = PortPair::new(10_000 + n * 2).expect("even");
                        prop_assert_eq!(pool.claim(pair), owned.insert(pair));
                        released.retain(|(_, p)| *p != pair);
                    }
                }
            }
        }
    }
}
