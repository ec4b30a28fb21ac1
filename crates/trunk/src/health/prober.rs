//! Tracks one target's health from its responses to OPTIONS (RFC 3261 §11): down after consecutive failures, up after
//! consecutive successes. Building and sending the requests is done elsewhere.

use std::collections::VecDeque;
use std::time::Duration;

use machine::{Instant, Machine, Rng};

use crate::settings::Probe;

/// The health state of one target, on the node that probes it.
#[derive(Debug)]
pub struct Prober {
    probe: Probe,
    is_down: bool,
    /// Consecutive successes while down, or consecutive failures while up.
    streak: u32,
    is_pending: bool,
    /// Present while probes skip the interval. That ends when the target is up, or fails after this time.
    accelerated_until: Option<Instant>,
    due: Instant,
    outputs: VecDeque<Output>,
}

/// The result of an OPTIONS request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// A final response.
    Answered(u16),
    /// No response, or the request could not be sent.
    Silent,
    /// This node may not send now. The result does not count for or against the target.
    NotSent,
}

/// An action for the prober's owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send an OPTIONS; one that has no answer yet has failed.
    SendOptions,
    /// It is up again.
    Up,
    /// It is down: its last failure had this status, 408 for silence.
    Down(u16),
}

impl Prober {
    /// Starts to probe a target. The first OPTIONS is sent at a random time within one interval, which spreads the
    /// probes of many targets, such as those taken over from a dead node.
    pub fn start(now: Instant, probe: Probe, is_down: bool, mut rng: Rng) -> Prober {
        let interval = u64::try_from(probe.interval.as_millis()).unwrap_or(u64::MAX);
        let due = now + Duration::from_millis(rng.below(interval.max(1)));
        Prober {
            probe,
            is_down,
            streak: 0,
            is_pending: false,
            accelerated_until: None,
            due,
            outputs: VecDeque::new(),
        }
    }

    /// A target that is down has shown that it is back, as by a REGISTER. It is probed without the interval.
    pub fn accelerate(&mut self, now: Instant) {
        if self.is_down {
            self.accelerated_until = Some(now + STARTUP_MAX);
            self.due = now;
        }
    }

    /// Brings the next OPTIONS of an accelerated prober forward, after the result of the last.
    fn reschedule(&mut self, now: Instant, result: Input) {
        let Some(until) = self.accelerated_until else {
            return;
        };
        match result {
            _ if !self.is_down => self.accelerated_until = None,
            Input::Answered(status) if is_alive(status) => self.due = now,
            // A PBX may register before it has finished starting.
            _ if now < until => self.due = self.due.min(now + STARTUP_RETRY),
            _ => self.accelerated_until = None,
        }
    }

    fn record_result(&mut self, status: u16) {
        let is_alive = is_alive(status);
        // The result confirms the current state.
        if is_alive != self.is_down {
            self.streak = 0;
            return;
        }
        self.streak = self.streak.saturating_add(1);
        let threshold = if self.is_down {
            self.probe.up_after
        } else {
            self.probe.down_after
        };
        if self.streak >= threshold {
            self.streak = 0;
            self.is_down = !is_alive;
            self.outputs.push_back(if is_alive {
                Output::Up
            } else {
                Output::Down(status)
            });
        }
    }
}

/// Whether this status means that the target is up. A rejection does, and so does 501: many lack OPTIONS support.
pub fn is_alive(status: u16) -> bool {
    !matches!(status, 408 | 500 | 502..=599)
}

impl Machine for Prober {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input) {
        match (self.is_pending, input) {
            (true, Input::Answered(status)) => self.record_result(status),
            (true, Input::Silent) => self.record_result(408),
            // No probe was sent, or none is pending.
            (true, Input::NotSent)
            | (false, Input::Answered(_) | Input::Silent | Input::NotSent) => {}
        }
        self.is_pending = false;
        self.reschedule(now, input);
    }

    fn handle_timeout(&mut self, now: Instant) {
        if now < self.due {
            return;
        }
        // The last OPTIONS has had no response for a whole interval.
        if std::mem::replace(&mut self.is_pending, true) {
            self.record_result(408);
            self.accelerated_until.take_if(|until| *until <= now);
        }
        // Keep the schedule, unless a whole interval was missed: after a stall, probe only once.
        let next = self.due + self.probe.interval;
        self.due = if next > now {
            next
        } else {
            now + self.probe.interval
        };
        self.outputs.push_back(Output::SendOptions);
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Some(self.due)
    }
}

/// How long after its REGISTER a PBX may still be starting.
pub const STARTUP_MAX: Duration = Duration::from_secs(20);
/// The pause after a failed probe in that time.
const STARTUP_RETRY: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(10);

    fn probe(down_after: u32, up_after: u32) -> Probe {
        Probe {
            interval: INTERVAL,
            down_after,
            up_after,
        }
    }

    fn drain(prober: &mut Prober) -> Vec<Output> {
        std::iter::from_fn(|| prober.poll_output()).collect()
    }

    fn start(probe: Probe, is_down: bool) -> Prober {
        Prober::start(Instant::ZERO, probe, is_down, Rng::from_u64(7))
    }

    /// Runs one probe with this result and returns the outputs.
    fn round(prober: &mut Prober, input: Input) -> Vec<Output> {
        let due = prober.poll_timeout().expect("it asks again");
        prober.handle_timeout(due);
        assert_eq!(drain(prober), [Output::SendOptions]);
        assert_eq!(prober.poll_timeout(), Some(due + INTERVAL));
        prober.handle(due, input);
        drain(prober)
    }

    const OK: Input = Input::Answered(200);

    /// KW27: without a 200 the target is down after its trunk's `down_after` failures; the control case uses other thresholds.
    #[test]
    fn kw27_kw30_consecutive_results_mark_a_target_down_and_up() {
        for (down_after, up_after) in [(3, 2), (1, 4)] {
            let mut prober = start(probe(down_after, up_after), false);
            for _ in 1..down_after {
                assert_eq!(round(&mut prober, Input::Silent), []);
            }
            assert_eq!(round(&mut prober, Input::Silent), [Output::Down(408)]);
            assert_eq!(round(&mut prober, Input::Silent), [], "it is reported once");
            for _ in 1..up_after {
                assert_eq!(round(&mut prober, OK), []);
            }
            assert_eq!(round(&mut prober, OK), [Output::Up]);
        }
    }

    #[test]
    fn an_accelerated_prober_skips_the_intervals_until_the_target_is_up() {
        let mut prober = start(probe(3, 2), true);
        prober.accelerate(Instant::ZERO);
        assert_eq!(round(&mut prober, OK), []);
        assert_eq!(prober.poll_timeout(), Some(Instant::ZERO));
        assert_eq!(round(&mut prober, OK), [Output::Up]);
        assert_eq!(prober.poll_timeout(), Some(Instant::ZERO + INTERVAL));
    }

    /// The second of each probe of an accelerated prober that gets these results.
    fn accelerated_schedule(results: &[Input]) -> Vec<u64> {
        let mut prober = start(probe(1, 2), true);
        prober.accelerate(Instant::ZERO);
        let mut seconds = Vec::new();
        for result in results {
            let due = prober.poll_timeout().unwrap();
            seconds.push(due.since(Instant::ZERO).as_secs());
            round(&mut prober, *result);
        }
        seconds
    }

    #[test]
    fn a_starting_target_is_probed_every_2_s_for_20_s_or_until_it_is_up() {
        for failure in [Input::Answered(503), Input::Silent, Input::NotSent] {
            assert_eq!(
                accelerated_schedule(&[failure, failure, OK, OK, failure, OK]),
                [0, 2, 4, 4, 14, 24]
            );
            assert_eq!(accelerated_schedule(&[failure; 13])[9..], [18, 20, 30, 40]);
        }
    }

    #[test]
    fn alternating_results_change_nothing() {
        let mut up = start(probe(2, 2), false);
        let mut down = start(probe(2, 2), true);
        for _ in 0..10 {
            for input in [Input::Silent, OK] {
                assert_eq!(
                    (round(&mut up, input), round(&mut down, input)),
                    (vec![], vec![])
                );
            }
        }
    }

    /// RFC 3261 §11.2: OPTIONS gets the same response as INVITE, so only a server error or a timeout is a failure.
    #[test]
    fn a_rejection_counts_as_up_and_a_server_error_as_down() {
        for status in [
            200, 202, 302, 401, 403, 404, 405, 407, 420, 481, 486, 501, 603,
        ] {
            assert_eq!(
                round(&mut start(probe(1, 1), true), Input::Answered(status)),
                [Output::Up],
                "{status}"
            );
        }
        for status in [408, 500, 502, 503, 504, 580] {
            let turned = round(&mut start(probe(1, 1), false), Input::Answered(status));
            assert_eq!(turned, [Output::Down(status)], "{status}");
        }
    }

    #[test]
    fn an_unanswered_probe_fails_when_the_next_is_due() {
        let mut prober = start(probe(2, 2), false);
        let due = prober.poll_timeout().unwrap();
        prober.handle_timeout(due);
        prober.handle_timeout(due + INTERVAL);
        assert_eq!(
            drain(&mut prober),
            [Output::SendOptions, Output::SendOptions]
        );
        prober.handle_timeout(due + INTERVAL * 2);
        assert_eq!(drain(&mut prober), [Output::Down(408), Output::SendOptions]);
        // Before it is due nothing happens.
        prober.handle_timeout(due + INTERVAL * 2 + Duration::from_secs(1));
        assert_eq!(drain(&mut prober), []);
    }

    #[test]
    fn an_unsent_probe_does_not_count() {
        let mut prober = start(probe(1, 1), false);
        assert_eq!(round(&mut prober, Input::NotSent), []);
        assert_eq!(round(&mut prober, Input::Silent), [Output::Down(408)]);
        // A late response is ignored.
        prober.handle(Instant::ZERO, OK);
        assert_eq!(drain(&mut prober), []);
    }

    /// A node that takes over keeps the state and resets the count, so a node failure never marks a target down.
    #[test]
    fn a_successor_probes_within_an_interval_and_resets_the_count() {
        let mut firsts: Vec<Instant> = (0..50)
            .map(|seed| Prober::start(Instant::ZERO, probe(2, 2), false, Rng::from_u64(seed)))
            .map(|prober| prober.poll_timeout().unwrap())
            .collect();
        firsts.sort_unstable();
        assert!(
            firsts[49] < Instant::ZERO + INTERVAL && firsts[49].since(firsts[0]) > INTERVAL / 2
        );
        let mut dies = start(probe(2, 2), false);
        assert_eq!(round(&mut dies, Input::Silent), []);
        assert_eq!(round(&mut start(probe(2, 2), false), Input::Silent), []);
    }
}
