//! Measures the load of a relay thread: the share of the time that it could not have given to further packets.
//!
//! CPU time would not do. A thread whose core is shared, or whose cgroup is throttled, is full at a fraction of a core.
//! The meter therefore adds up the time that the thread has chosen to wait, and takes all the rest as load.

use std::time::Duration;

use machine::Instant;

/// The load of one thread.
#[derive(Debug)]
pub(super) struct LoadMeter {
    window_began_at: Instant,
    /// The spare time in this window.
    spare: Duration,
    /// The loads of the last windows, the newest last.
    percents: [u8; WINDOWS],
    /// Until this time, waits are short enough to show whether the thread wakes late.
    watches_until: Instant,
    round_began_at: Instant,
    /// The sockets of this round and of the previous one; none if that round was large.
    sockets: Vec<u64>,
    previous_sockets: Vec<u64>,
}

impl LoadMeter {
    /// The meter of a thread that starts now.
    pub(super) fn new(now: Instant) -> LoadMeter {
        LoadMeter {
            window_began_at: now,
            spare: Duration::ZERO,
            percents: [0; WINDOWS],
            watches_until: now,
            round_began_at: now,
            sockets: Vec::with_capacity(LARGE_ROUND),
            previous_sockets: Vec::with_capacity(LARGE_ROUND),
        }
    }

    /// The median of the last windows. A stall of any length is a single window, and so does not count.
    pub(super) fn percent(&self) -> u8 {
        let mut sorted = self.percents;
        sorted.sort_unstable();
        sorted[WINDOWS / 2]
    }

    /// The timeout for a wait that could last `left`.
    ///
    /// A thread that a packet wakes can't tell how long it has then waited for a CPU, except by a timeout that has
    /// passed. Timers cost CPU too, so they are short only after many sockets were ready at once.
    pub(super) fn timeout(&self, now: Instant, left: Duration) -> Duration {
        if now < self.watches_until {
            left.min(WATCHED_WAIT_MAX)
        } else {
            left
        }
    }

    /// The thread has waited for `elapsed`, and had asked for at most `planned`.
    pub(super) fn waited(&mut self, planned: Duration, elapsed: Duration) {
        if !planned.is_zero() {
            self.spare += elapsed.min(planned + TIMER_SLACK);
        }
    }

    /// The thread begins to serve these sockets.
    pub(super) fn begin_round(
        &mut self,
        now: Instant,
        sockets: impl ExactSizeIterator<Item = u64>,
    ) {
        self.round_began_at = now;
        std::mem::swap(&mut self.sockets, &mut self.previous_sockets);
        self.sockets.clear();
        if sockets.len() >= LARGE_ROUND {
            self.watches_until = now + WATCH;
        } else {
            self.sockets.extend(sockets);
        }
    }

    /// The round is over. Returns whether that has completed a window.
    pub(super) fn end_round(&mut self, now: Instant) -> bool {
        self.spare += self.spent_on_floods(now);
        let elapsed = now.since(self.window_began_at);
        if elapsed < WINDOW {
            return false;
        }
        let loaded = elapsed.saturating_sub(std::mem::take(&mut self.spare));
        self.percents.rotate_left(1);
        self.percents[WINDOWS - 1] = (100 * loaded.as_nanos() / elapsed.as_nanos()) as u8;
        self.window_began_at = now;
        true
    }

    /// The part of this round that went to sockets which the previous round had served too.
    ///
    /// A flood at a port takes all the time that calls leave, but it takes none from them: each round reads one packet
    /// of each socket. If it counted as load, anybody could make the node refuse calls. A thread that is behind has
    /// large rounds, of which nothing is deducted.
    fn spent_on_floods(&self, now: Instant) -> Duration {
        let is_repeated = |socket: &&u64| self.previous_sockets.contains(socket);
        let repeated = self.sockets.iter().filter(is_repeated).count();
        if repeated == 0 {
            return Duration::ZERO;
        }
        let elapsed = now.since(self.round_began_at).min(SMALL_ROUND_MAX);
        elapsed * repeated as u32 / self.sockets.len() as u32
    }
}

/// The shortest window. It spans two periods of a cgroup's default CPU quota.
const WINDOW: Duration = Duration::from_millis(200);
const WINDOWS: usize = 5;
/// With this many sockets ready at once, a thread is either busy or has woken late.
const LARGE_ROUND: usize = 16;
/// A smaller round that takes longer than this has waited for a CPU.
const SMALL_ROUND_MAX: Duration = Duration::from_millis(1);
const WATCH: Duration = Duration::from_secs(1);
const WATCHED_WAIT_MAX: Duration = Duration::from_millis(2);
/// How late a timer wakes a thread on a machine with a free core.
const TIMER_SLACK: Duration = Duration::from_micros(250);

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// A thread in virtual time.
    struct Thread {
        meter: LoadMeter,
        now: Instant,
    }

    impl Thread {
        fn new() -> Thread {
            Thread {
                meter: LoadMeter::new(Instant::ZERO),
                now: Instant::ZERO,
            }
        }

        /// Waits for a packet, and runs again after this time.
        fn waits(&mut self, us: u64) {
            let planned = self.meter.timeout(self.now, Duration::from_millis(250));
            self.now += Duration::from_micros(us);
            self.meter.waited(planned, Duration::from_micros(us));
        }

        fn serves(&mut self, sockets: Range<u32>, us: u64) {
            self.meter.begin_round(self.now, sockets.map(u64::from));
            self.now += Duration::from_micros(us);
            self.meter.end_round(self.now);
        }

        /// Repeats some steps for two seconds, and returns the load.
        fn load(&mut self, mut steps: impl FnMut(&mut Thread)) -> u8 {
            let end = self.now + Duration::from_secs(2);
            while self.now < end {
                steps(self);
            }
            self.meter.percent()
        }
    }

    fn a_quarter(thread: &mut Thread) {
        thread.waits(1_500);
        thread.serves(0..100, 500);
    }

    #[test]
    fn the_load_is_the_share_of_time_without_waiting() {
        assert_eq!(Thread::new().load(a_quarter), 25);
        assert_eq!(
            Thread::new().load(|thread| thread.serves(0..400, 2_000)),
            100
        );
    }

    #[test]
    fn a_thread_that_wakes_late_is_loaded_although_it_runs_little() {
        // Of each 25 ms it runs for one, and chooses to wait for 2.25.
        let throttled = Thread::new().load(|thread| {
            thread.waits(24_000);
            thread.serves(0..200, 1_000);
        });
        assert_eq!(throttled, 91);
    }

    #[test]
    fn long_waits_between_few_packets_are_no_load() {
        let quiet = Thread::new().load(|thread| {
            thread.waits(19_990);
            thread.serves(0..2, 10);
        });
        assert_eq!(quiet, 0);
    }

    #[test]
    fn one_stall_does_not_change_the_load() {
        let mut thread = Thread::new();
        thread.load(a_quarter);
        thread.serves(0..100, 3_000_000);
        for _ in 0..1_000 {
            assert_eq!(thread.meter.percent(), 25);
            a_quarter(&mut thread);
        }
    }

    #[test]
    fn a_flood_at_one_port_is_no_load() {
        // Socket 0 is always ready. The packet of a call takes 10 of each 100 microseconds.
        let flooded = Thread::new().load(|thread| {
            thread.serves(0..2, 20);
            for _ in 0..8 {
                thread.serves(0..1, 10);
            }
        });
        assert_eq!(flooded, 10);
    }
}
