//! Measures the load of a relay thread: the share of the time that it could not have given to further packets.
//!
//! CPU time alone would not do, since a thread whose core is shared is full at a fraction of it. The meter therefore
//! takes all time as load in which the thread has not waited for packets. Under a CPU quota that time says nothing until
//! the quota is used up, so there the used share of the quota counts too.

use std::mem;
use std::time::Duration;

use machine::Instant;

/// The load of one thread.
#[derive(Debug)]
pub(super) struct LoadMeter {
    window_began_at: Instant,
    /// The loads of the last windows, the newest last.
    percents: [u8; WINDOWS],
    /// The spare time in this window.
    spare: Duration,
    /// The part of it that went to floods.
    flooded: Duration,
    /// The thread's CPU time at the start of this window.
    cpu_before: Duration,
    round_began_at: Instant,
    /// The sockets of this round and of the previous one; none if that round was large.
    sockets: Vec<u64>,
    previous_sockets: Vec<u64>,
}

/// The CPU of a thread.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cpu {
    /// Its CPU time so far.
    pub(super) used: Duration,
    /// The cores that its cgroups allow it, if they set a quota.
    pub(super) quota: Option<f64>,
}

impl LoadMeter {
    /// The meter of a thread that starts now.
    pub(super) fn new(now: Instant) -> LoadMeter {
        LoadMeter {
            window_began_at: now,
            spare: Duration::ZERO,
            percents: [0; WINDOWS],
            flooded: Duration::ZERO,
            cpu_before: Duration::ZERO,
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

    /// The thread has waited for packets. Its wait for a CPU afterwards counts as spare too: a thread that finds its
    /// sockets empty keeps up, however busy the machine is.
    pub(super) fn waited(&mut self, elapsed: Duration) {
        self.spare += elapsed;
    }

    /// The thread begins to serve these sockets.
    pub(super) fn begin_round(
        &mut self,
        now: Instant,
        sockets: impl ExactSizeIterator<Item = u64>,
    ) {
        self.round_began_at = now;
        mem::swap(&mut self.sockets, &mut self.previous_sockets);
        self.sockets.clear();
        if sockets.len() < LARGE_ROUND {
            self.sockets.extend(sockets);
        }
    }

    /// The round is over. Returns whether that has completed a window; only then is `cpu` read.
    pub(super) fn end_round(&mut self, now: Instant, cpu: impl FnOnce() -> Cpu) -> bool {
        let flooded = self.spent_on_floods(now);
        self.spare += flooded;
        self.flooded += flooded;
        let elapsed = now.since(self.window_began_at);
        if elapsed < WINDOW {
            return false;
        }
        let Cpu { used, quota } = cpu();
        let loaded = elapsed.saturating_sub(mem::take(&mut self.spare));
        let worked = used
            .saturating_sub(mem::replace(&mut self.cpu_before, used))
            .saturating_sub(mem::take(&mut self.flooded));
        let of_quota = quota.map_or(Duration::ZERO, |cores| worked.div_f64(cores));
        let loaded = loaded.max(of_quota).min(elapsed);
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

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// A thread in virtual time.
    struct Thread {
        meter: LoadMeter,
        now: Instant,
        cpu: Cpu,
    }

    impl Thread {
        fn new() -> Thread {
            Thread {
                meter: LoadMeter::new(Instant::ZERO),
                now: Instant::ZERO,
                cpu: Cpu::default(),
            }
        }

        /// Waits for a packet, and runs again after this time.
        fn waits(&mut self, us: u64) {
            self.now += Duration::from_micros(us);
            self.meter.waited(Duration::from_micros(us));
        }

        fn serves(&mut self, sockets: Range<u32>, us: u64) {
            self.meter.begin_round(self.now, sockets.map(u64::from));
            self.now += Duration::from_micros(us);
            self.cpu.used += Duration::from_micros(us);
            self.meter.end_round(self.now, || self.cpu);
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
    fn a_thread_that_only_wakes_late_has_time_to_spare() {
        let on_a_busy_machine = Thread::new().load(|thread| {
            thread.waits(9_000);
            thread.serves(0..200, 1_000);
        });
        assert_eq!(on_a_busy_machine, 10);
    }

    #[test]
    fn under_a_quota_its_used_share_counts() {
        for (cores, expected) in [(0.5, 50), (0.25, 100), (0.1, 100), (2.0, 25)] {
            let mut thread = Thread::new();
            thread.cpu.quota = Some(cores);
            assert_eq!(thread.load(a_quarter), expected, "{cores}");
        }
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
