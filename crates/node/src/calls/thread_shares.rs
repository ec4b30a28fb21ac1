//! Chooses the thread for the next call. Pure.
//!
//! Waking another thread costs more than most messages, so calls stay on the main thread while it has spare capacity. A
//! busy thread moves shares to the first thread with room, and they return when the load drops. A call never changes
//! its thread.

use std::time::Duration;

use machine::Instant;

/// The distribution of new calls over a node's threads; the main thread is the first.
#[derive(Debug)]
pub(crate) struct ThreadShares {
    /// The number of calls per round for each thread.
    shares: Vec<u32>,
    is_even: bool,
    /// The position in the current round.
    position_in_round: u32,
    /// The time of the last sample, and each thread's CPU time until then.
    last_sample: (Instant, Vec<Duration>),
}

/// Calls in a round, where shares follow the load.
const ROUND: u32 = 64;
/// The load in per cent above which a thread gives shares away.
const BUSY: u32 = 75;
/// The load below which a thread accepts more shares.
const HAS_ROOM: u32 = 55;
/// The load below which a thread takes back the shares of later threads.
const IDLE: u32 = 40;
/// One share moves for each such percentage of difference.
const STEP: u32 = 12;

impl ThreadShares {
    /// Shares for `threads` threads. With `is_even` they take turns regardless of load.
    pub(crate) fn new(threads: usize, is_even: bool) -> ThreadShares {
        let share = |thread| {
            if is_even {
                1
            } else {
                ROUND * u32::from(thread == 0)
            }
        };
        let last_sample = (Instant::ZERO, vec![Duration::ZERO; threads]);
        ThreadShares {
            shares: (0..threads).map(share).collect(),
            is_even,
            position_in_round: 0,
            last_sample,
        }
    }

    /// The thread of the next call.
    pub(crate) fn next(&mut self) -> usize {
        self.position_in_round =
            (self.position_in_round + 1) % self.shares.iter().sum::<u32>().max(1);
        let mut cumulative = 0;
        for (thread, share) in self.shares.iter().enumerate() {
            cumulative += share;
            if self.position_in_round < cumulative {
                return thread;
            }
        }
        0
    }

    /// Takes a sample of each thread's total CPU time.
    pub(crate) fn sample(&mut self, now: Instant, cpu_times: Vec<Duration>) {
        let elapsed_us = now.since(self.last_sample.0).as_micros().max(1);
        let percent = |(until_now, before): (&Duration, &Duration)| {
            (until_now.saturating_sub(*before).as_micros() * 100 / elapsed_us).min(100) as u32
        };
        let loads: Vec<u32> = cpu_times
            .iter()
            .zip(&self.last_sample.1)
            .map(percent)
            .collect();
        self.last_sample = (now, cpu_times);
        if !self.is_even
            && let Some((from, to, count)) = self.next_move(&loads)
            && let Ok([from, to]) = self.shares.get_disjoint_mut([from, to])
        {
            let count = count.min(*from);
            *from -= count;
            *to += count;
        }
    }

    /// The source thread, the destination thread and the number of shares to move.
    fn next_move(&self, loads: &[u32]) -> Option<(usize, usize, u32)> {
        let all = || loads.iter().copied().enumerate();
        let in_use =
            || all().filter(|(thread, _)| self.shares.get(*thread).is_some_and(|share| *share > 0));
        let (busiest, most) = in_use().max_by_key(|(_, load)| *load)?;
        if most > BUSY {
            let with_room = all().find(|(_, load)| *load < HAS_ROOM);
            let (to, load) = with_room.or_else(|| all().min_by_key(|(_, load)| *load))?;
            return Some((busiest, to, (most - load) / STEP));
        }
        let (last, _) = in_use().next_back()?;
        let (to, _) = all().take(last).find(|(_, load)| *load < IDLE)?;
        Some((last, to, 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates calls that take `percent` of one core, with a tenth more on the main thread for all of them. Returns
    /// each thread's load after five seconds.
    fn settled(shares: &mut ThreadShares, percent: u32) -> Vec<u32> {
        let mut loads = Vec::new();
        for _ in 0..100 {
            let mut calls = vec![0; shares.shares.len()];
            for _ in 0..ROUND {
                calls[shares.next()] += 1;
            }
            loads = calls.iter().map(|calls| calls * percent / ROUND).collect();
            loads[0] += percent / 10;
            let (at, before) = shares.last_sample.clone();
            let tick = Duration::from_millis(50);
            let cpu_times = before
                .iter()
                .zip(&loads)
                .map(|(before, load)| *before + tick * *load.min(&100) / 100);
            shares.sample(at + tick, cpu_times.collect());
        }
        loads
    }

    #[test]
    fn calls_stay_on_an_idle_main_thread() {
        assert_eq!(settled(&mut ThreadShares::new(4, false), 60), [66, 0, 0, 0]);
    }

    #[test]
    fn worker_threads_get_calls_only_while_the_load_is_high() {
        let mut shares = ThreadShares::new(8, false);
        for (percent, threads) in [(100, 2..=2), (300, 5..=7), (20, 1..=1)] {
            let loads = settled(&mut shares, percent);
            assert!(loads.iter().all(|load| *load <= 75), "{loads:?}");
            assert!(
                threads.contains(&loads.iter().filter(|load| **load > 0).count()),
                "{loads:?}"
            );
        }
    }

    #[test]
    fn load_is_balanced_when_all_threads_are_busy() {
        let loads = settled(&mut ThreadShares::new(2, false), 170);
        assert!(
            loads.iter().all(|load| (85..=100).contains(load)),
            "{loads:?}"
        );
    }

    #[test]
    fn even_shares_stay_even() {
        assert_eq!(
            settled(&mut ThreadShares::new(4, true), 40),
            [14, 10, 10, 10]
        );
    }
}
