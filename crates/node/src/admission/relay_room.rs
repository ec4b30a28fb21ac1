//! Estimates how many calls the media relay can carry, from its load.
//!
//! Pure. A call loads the relay only once it is answered, and the load is known half a second later. A gate that waited
//! for a full relay would admit all the calls of those seconds too, and every call would lose audio. So the measured
//! load is scaled to the calls that are admitted.

use std::collections::VecDeque;
use std::time::Duration;

use env::RelayUsage;
use machine::Instant;

/// The most calls that the relay can carry now.
#[derive(Debug)]
pub(crate) struct RelayRoom {
    /// The load from which the relay is full; 0 if it never is.
    full_percent: u8,
    scaled_from: ScaledFrom,
    /// The calls at the last measurements, the oldest first.
    history: VecDeque<Calls>,
    /// The mean number of unanswered calls in about the last minute.
    usually_unanswered: f64,
    /// When the relay was last full, and the calls at that time.
    last_full: Option<(Instant, usize)>,
    calls_max: Option<usize>,
}

/// The least load and calls that say something about the next calls.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScaledFrom {
    percent: u8,
    calls: usize,
}

impl ScaledFrom {
    /// A lower load is mostly that of waking, so scaling it would refuse bursts that the relay can carry.
    pub(crate) const ALONE: ScaledFrom = ScaledFrom {
        percent: 50,
        calls: 20,
    };
    /// The last node with room gets the whole cluster's new calls, and a call that one node turns down goes to another.
    pub(crate) const SPREAD: ScaledFrom = ScaledFrom {
        percent: 20,
        calls: 4,
    };
}

/// The calls of the node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Calls {
    pub(crate) live: usize,
    pub(crate) unanswered: usize,
}

impl RelayRoom {
    /// The room of a relay that has not been measured.
    pub(crate) fn new(full_percent: u8, scaled_from: ScaledFrom) -> RelayRoom {
        RelayRoom {
            full_percent,
            scaled_from,
            history: VecDeque::new(),
            usually_unanswered: 0.0,
            last_full: None,
            calls_max: None,
        }
    }

    /// The most live calls. `None` if the load is too low to tell.
    pub(crate) fn calls_max(&self) -> Option<usize> {
        self.calls_max
    }

    /// Takes a measurement. One is due every [`INTERVAL`].
    pub(crate) fn measure(&mut self, now: Instant, usage: RelayUsage, calls: Calls) {
        if self.full_percent == 0 {
            return;
        }
        self.history.push_back(calls);
        if self.history.len() > HISTORY {
            self.history.pop_front();
        }
        self.usually_unanswered += (calls.unanswered as f64 - self.usually_unanswered) / MINUTE;
        if usage.percent() >= self.full_percent {
            self.last_full = Some((now, calls.live));
            self.calls_max = Some(0);
            return;
        }
        // The load varies. Without this, each dip would let in calls that the next peak has no time for.
        let held = self
            .last_full
            .filter(|(at, _)| now.since(*at) < HOLD)
            .map(|(_, calls)| calls);
        self.calls_max = self.scaled(usage).into_iter().chain(held).min();
    }

    /// The number of calls at which the load would reach the threshold.
    fn scaled(&self, usage: RelayUsage) -> Option<usize> {
        // A few transcoded calls can load their threads, but their own budget keeps that load from growing.
        let percent = if usage.costly > 0 {
            usage.rtp_percent
        } else {
            usage.percent()
        };
        // The usual unanswered calls are part of the mix that causes this load: as some are answered, others end, and a
        // dialler's are mostly never answered. Only those beyond them are load that is still to come.
        let measured = self.history.front()?;
        let surge = measured
            .unanswered
            .saturating_sub(self.usually_unanswered.round() as usize);
        let calls = measured.live.saturating_sub(surge);
        if percent < self.scaled_from.percent || calls < self.scaled_from.calls {
            return None;
        }
        Some((calls * usize::from(self.full_percent)).div_ceil(usize::from(percent)))
    }
}

/// The time between measurements.
pub(crate) const INTERVAL: Duration = Duration::from_millis(200);
/// The oldest of this many measurements is as old as the load that the relay reports.
const HISTORY: usize = 4;
/// The measurements in a minute.
const MINUTE: f64 = 300.0;
/// For this long after the relay was full, new calls only replace ended ones.
const HOLD: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    /// A node whose relay is full at 90 %, in virtual time.
    struct Node {
        room: RelayRoom,
        now: Instant,
    }

    impl Node {
        fn new() -> Node {
            Node {
                room: RelayRoom::new(90, ScaledFrom::ALONE),
                now: Instant::ZERO,
            }
        }

        /// The limit after some measurements with these figures.
        fn after(
            &mut self,
            measurements: u32,
            usage: RelayUsage,
            live: usize,
            unanswered: usize,
        ) -> Option<usize> {
            for _ in 0..measurements {
                self.now += INTERVAL;
                self.room
                    .measure(self.now, usage, Calls { live, unanswered });
            }
            self.room.calls_max()
        }
    }

    fn load(rtp_percent: u8) -> RelayUsage {
        RelayUsage {
            rtp_percent,
            ..RelayUsage::default()
        }
    }

    #[test]
    fn a_low_load_or_a_few_calls_set_no_limit() {
        assert_eq!(Node::new().after(5, load(49), 500, 0), None);
        assert_eq!(Node::new().after(5, load(80), 19, 0), None);
    }

    #[test]
    fn a_node_that_takes_spread_calls_has_a_limit_from_a_lower_load() {
        let mut node = Node::new();
        node.room = RelayRoom::new(90, ScaledFrom::SPREAD);
        assert_eq!(node.after(5, load(19), 6, 0), None);
        assert_eq!(node.after(5, load(30), 6, 0), Some(18));
    }

    #[test]
    fn calls_that_ring_in_a_surge_count_before_their_audio_starts() {
        let mut node = Node::new();
        assert_eq!(node.after(5, load(60), 600, 0), Some(900));
        // In a second, a sixtieth of the 300 has become usual.
        assert_eq!(node.after(5, load(60), 900, 300), Some(908));
    }

    #[test]
    fn calls_that_were_just_answered_do_not_make_each_call_look_cheaper() {
        let mut node = Node::new();
        node.after(5, load(60), 600, 0);
        assert_eq!(node.after(3, load(60), 900, 0), Some(900));
    }

    #[test]
    fn a_dialler_whose_calls_mostly_ring_may_fill_the_relay() {
        assert_eq!(
            Node::new().after(3_000, load(75), 3_000, 2_000),
            Some(3_600)
        );
    }

    #[test]
    fn after_a_full_relay_calls_only_replace_others_for_five_seconds() {
        let mut node = Node::new();
        assert_eq!(node.after(5, load(90), 800, 0), Some(0));
        assert_eq!(node.after(24, load(80), 800, 0), Some(800));
        assert_eq!(node.after(1, load(80), 800, 0), Some(900));
    }

    #[test]
    fn codec_threads_count_but_the_load_of_transcoding_is_not_scaled() {
        let codec = |codec_percent, costly| RelayUsage {
            codec_percent,
            costly,
            ..RelayUsage::default()
        };
        assert_eq!(Node::new().after(5, codec(60, 0), 50, 0), Some(75));
        assert_eq!(Node::new().after(5, codec(60, 50), 50, 0), None);
        assert_eq!(Node::new().after(5, codec(90, 50), 50, 0), Some(0));
    }

    #[test]
    fn a_threshold_of_zero_sets_no_limit() {
        let mut node = Node::new();
        node.room = RelayRoom::new(0, ScaledFrom::ALONE);
        assert_eq!(node.after(5, load(100), 800, 0), None);
    }

    /// The relay is full at 1,000 calls. 2,000 arrive in 20 s, and each rings for 3 s.
    #[test]
    fn at_twice_the_capacity_no_more_calls_are_admitted_than_the_relay_carries() {
        let mut node = Node::new();
        let mut admitted = vec![0];
        for _ in 0..100 {
            let before = |steps: usize| admitted[admitted.len().saturating_sub(steps + 1)];
            let live = before(0);
            let percent = (before(15 + 3) / 10).min(100) as u8;
            let limit = node.after(1, load(percent), live, live - before(15));
            admitted.push((live + 20).min(limit.unwrap_or(usize::MAX)).max(live));
        }
        assert!((850..1_000).contains(&admitted[100]), "{admitted:?}");
    }
}
