//! Delivery to one sink: the next batch and its size, retries, and progress reports to the cluster.

use std::collections::VecDeque;
use std::time::Duration;

use machine::{Instant, Machine};

/// The delivery to one sink, for as long as one node makes it.
#[derive(Debug)]
pub struct Delivery {
    /// The sink has every record up to this number.
    delivered: u64,
    /// The last record reported to the cluster as delivered.
    reported: u64,
    reported_at: Instant,
    /// The batch size in bytes; it shrinks on failure and grows on success.
    size: usize,
    /// The batch size that the sink's last 413 leaves, and until when it holds.
    ceiling: Option<(usize, Instant)>,
    /// Failures in a row.
    failures: u32,
    /// Whether a delivery is under way.
    is_busy: bool,
    /// The last time that the sink was known to be reachable.
    reached_at: Option<Instant>,
    due: Instant,
    outputs: VecDeque<Output>,
}

/// The result of a delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// There was nothing to deliver.
    NoRecords,
    /// The sink can be reached.
    Reachable,
    /// The sink has the records up to this number.
    Delivered(u64),
    /// The sink has lost the records after this number.
    Lost(u64),
    /// The sink rejected some or all of the records, for this reason.
    Failed(String),
    /// The same, and it named a limit.
    Limited(String, Limit),
}

/// A limit that a sink names when it rejects records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// It accepts nothing before this time has passed.
    Pause(Duration),
    /// A batch of several records with this many bytes is too large.
    Size(usize),
    /// It works, but its quota allows no more records before this time has passed.
    Quota(Duration),
}

/// An action for the owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Deliver the records after a number.
    Deliver {
        /// The last one that the sink has.
        after: u64,
        /// The byte limit of the batch, which has at least one record.
        max_bytes: usize,
    },
    /// Find out whether the sink can be reached, and still has its records.
    Probe {
        /// The last one that it had.
        delivered: u64,
    },
    /// Report to the cluster that the sink has the records up to this number.
    ReportDelivered(u64),
    /// Report to the cluster why the sink rejects records.
    ReportFailed(String),
    /// Report to the cluster that the sink has lost records, which are delivered again.
    ReportLost {
        /// The last one that it still has.
        after: u64,
        /// The last one that it had.
        up_to: u64,
    },
}

impl Delivery {
    /// A delivery to a sink that has the records up to a number.
    pub fn start(now: Instant, delivered: u64) -> Delivery {
        Delivery {
            delivered,
            reported: delivered,
            reported_at: now,
            size: BATCH_BYTES_MIN,
            ceiling: None,
            failures: 0,
            is_busy: false,
            reached_at: None,
            due: now,
            outputs: VecDeque::new(),
        }
    }

    /// Stops delivering on this node; reports progress, so that a successor does not deliver it again.
    pub fn end(&mut self, now: Instant) {
        self.report(now);
    }

    /// Marks the sink as healthy, and reports it if it was failing.
    fn recover(&mut self, now: Instant) {
        if std::mem::take(&mut self.failures) > 0 {
            self.reported = self.delivered;
            self.reported_at = now;
            self.outputs
                .push_back(Output::ReportDelivered(self.delivered));
        }
    }

    /// Reports a failure, and waits for the back-off or for `retry_after`, whichever is longer.
    fn fail(&mut self, now: Instant, why: String, retry_after: Duration) {
        self.report(now);
        self.outputs.push_back(Output::ReportFailed(why));
        let pause = BACKOFF_MIN * 2u32.saturating_pow(self.failures);
        self.failures = (self.failures + 1).min(DOUBLINGS_MAX);
        self.due = now + pause.min(BACKOFF_MAX).max(retry_after);
    }

    fn report(&mut self, now: Instant) {
        if self.reported < self.delivered {
            self.reported = self.delivered;
            self.reported_at = now;
            self.outputs
                .push_back(Output::ReportDelivered(self.delivered));
        }
    }
}

impl Machine for Delivery {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input) {
        // No delivery is under way, so this result is stale.
        if !std::mem::take(&mut self.is_busy) {
            return;
        }
        match input {
            // An idle sink may have been stopped, so probe it.
            Input::NoRecords
                if self.failures > 0
                    || self
                        .reached_at
                        .is_none_or(|at| now.since(at) >= PROBE_INTERVAL) =>
            {
                self.is_busy = true;
                self.outputs.push_back(Output::Probe {
                    delivered: self.delivered,
                });
            }
            Input::NoRecords => self.due = now + POLL_INTERVAL,
            Input::Reachable => {
                self.reached_at = Some(now);
                self.recover(now);
                self.due = now + POLL_INTERVAL;
            }
            Input::Delivered(up_to) => {
                self.delivered = self.delivered.max(up_to);
                self.reached_at = Some(now);
                // After a loss, the sink is shown as failing until it has again what was reported.
                if self.delivered >= self.reported {
                    self.recover(now);
                }
                let ceiling = self
                    .ceiling
                    .filter(|(_, until)| now < *until)
                    .map_or(BATCH_BYTES_MAX, |(size, _)| size);
                self.size = (self.size * 2).min(ceiling);
                self.due = now;
            }
            Input::Lost(after) => {
                self.report(now);
                self.outputs.push_back(Output::ReportLost {
                    after,
                    up_to: self.delivered,
                });
                self.failures = self.failures.max(1);
                self.delivered = after;
                self.due = now;
            }
            Input::Failed(why) => {
                self.size = (self.size / 2).max(1);
                self.fail(now, why, Duration::ZERO);
            }
            // Smaller batches would only need more requests.
            Input::Limited(why, Limit::Pause(pause)) => self.fail(now, why, pause),
            Input::Limited(_, Limit::Quota(pause)) => self.due = now + pause,
            // The sink works, so the next try needs no pause. The size shrinks until a batch has one record.
            Input::Limited(_, Limit::Size(bytes)) => {
                self.size = (self.size.min(bytes) / 2).max(1);
                self.ceiling = Some((self.size, now + CEILING_LIFETIME));
                self.due = now;
            }
        }
        self.handle_timeout(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        if now.since(self.reported_at) >= REPORT_INTERVAL {
            self.report(now);
        }
        if !self.is_busy && now >= self.due {
            self.is_busy = true;
            self.outputs.push_back(Output::Deliver {
                after: self.delivered,
                max_bytes: self.size,
            });
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let report = (self.reported < self.delivered).then(|| self.reported_at + REPORT_INTERVAL);
        let deliver = (!self.is_busy).then_some(self.due);
        report.into_iter().chain(deliver).min()
    }
}

/// The polling interval for new records.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval at which an idle sink is probed.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum interval between progress reports. A successor delivers unreported records again.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a first failure. Each further one doubles it.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// The longest pause is reached by then.
const DOUBLINGS_MAX: u32 = 6;
/// The size of the first batch, and the size up to which it grows.
const BATCH_BYTES_MIN: usize = 64 << 10;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// How long a sink's limit on the size is assumed to hold.
const CEILING_LIFETIME: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests {
    use super::*;

    /// Passes in the result of a delivery; returns the immediate outputs.
    fn after(delivery: &mut Delivery, now: Instant, input: Input) -> Vec<Output> {
        delivery.handle(now, input);
        std::iter::from_fn(|| delivery.poll_output()).collect()
    }

    fn due(delivery: &mut Delivery, now: Instant) -> Vec<Output> {
        delivery.handle_timeout(now);
        std::iter::from_fn(|| delivery.poll_output()).collect()
    }

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(10_000 + ms)
    }

    fn deliver(after: u64, kib: usize) -> Output {
        Output::Deliver {
            after,
            max_bytes: kib << 10,
        }
    }

    #[test]
    fn batches_grow_and_progress_is_reported_once_a_second() {
        let mut delivery = Delivery::start(at(0), 7);
        assert_eq!(due(&mut delivery, at(0)), [deliver(7, 64)]);
        assert_eq!(due(&mut delivery, at(500)), [], "one at a time");
        assert_eq!(
            after(&mut delivery, at(600), Input::Delivered(20)),
            [deliver(20, 128)]
        );
        assert_eq!(
            after(&mut delivery, at(900), Input::Delivered(50)),
            [deliver(50, 256)]
        );
        assert_eq!(
            after(&mut delivery, at(1_000), Input::Delivered(90)),
            [Output::ReportDelivered(90), deliver(90, 512)]
        );
        assert_eq!(
            after(&mut delivery, at(1_100), Input::Delivered(91)),
            [deliver(91, 1_024)]
        );
        assert_eq!(
            after(&mut delivery, at(1_200), Input::Delivered(92)),
            [deliver(92, 1_024)]
        );
        // No more records: it polls again after 250 ms, and reports pending progress when that is due.
        assert_eq!(after(&mut delivery, at(1_300), Input::NoRecords), []);
        assert_eq!(delivery.poll_timeout(), Some(at(1_550)));
        assert_eq!(due(&mut delivery, at(1_550)), [deliver(92, 1_024)]);
        assert_eq!(delivery.poll_timeout(), Some(at(2_000)));
        assert_eq!(due(&mut delivery, at(2_000)), [Output::ReportDelivered(92)]);
        assert_eq!(
            delivery.poll_timeout(),
            None,
            "it waits for the delivery alone"
        );
    }

    #[test]
    fn a_failed_batch_is_halved_and_retried_with_a_backoff_of_up_to_a_minute() {
        let mut delivery = Delivery::start(at(0), 0);
        let mut now = at(0);
        let mut size = 64 << 10;
        assert_eq!(due(&mut delivery, now), [deliver(0, 64)]);
        for pause_s in [1, 2, 4, 8, 16, 32, 60, 60, 60] {
            let why = "refused".to_owned();
            assert_eq!(
                after(&mut delivery, now, Input::Failed(why.clone())),
                [Output::ReportFailed(why)]
            );
            assert_eq!(
                delivery.poll_timeout(),
                Some(now + Duration::from_secs(pause_s))
            );
            assert_eq!(
                due(
                    &mut delivery,
                    now + Duration::from_millis(pause_s * 1_000 - 1)
                ),
                []
            );
            now += Duration::from_secs(pause_s);
            size /= 2;
            assert_eq!(
                due(&mut delivery, now),
                [Output::Deliver {
                    after: 0,
                    max_bytes: size
                }]
            );
        }
        // The sink recovers: that is reported at once, and the back-off is reset.
        assert_eq!(
            after(&mut delivery, now, Input::Delivered(3)),
            [
                Output::ReportDelivered(3),
                Output::Deliver {
                    after: 3,
                    max_bytes: size * 2
                }
            ]
        );
        after(&mut delivery, now, Input::Failed(String::new()));
        assert_eq!(delivery.poll_timeout(), Some(now + BACKOFF_MIN));
    }

    #[test]
    fn a_successful_probe_ends_a_failure() {
        let mut delivery = Delivery::start(at(0), 4);
        due(&mut delivery, at(0));
        after(&mut delivery, at(0), Input::Failed(String::new()));
        assert_eq!(due(&mut delivery, at(1_000)), [deliver(4, 32)]);
        assert_eq!(
            after(&mut delivery, at(1_001), Input::NoRecords),
            [Output::Probe { delivered: 4 }]
        );
        assert_eq!(
            after(&mut delivery, at(1_001), Input::Reachable),
            [Output::ReportDelivered(4)]
        );
        assert_eq!(due(&mut delivery, at(1_251)), [deliver(4, 32)]);
        assert_eq!(after(&mut delivery, at(1_252), Input::NoRecords), []);
    }

    #[test]
    fn an_idle_sink_is_probed_at_the_start_and_every_30_seconds() {
        let mut delivery = Delivery::start(at(0), 4);
        assert_eq!(due(&mut delivery, at(0)), [deliver(4, 64)]);
        assert_eq!(
            after(&mut delivery, at(0), Input::NoRecords),
            [Output::Probe { delivered: 4 }]
        );
        assert_eq!(due(&mut delivery, at(5_000)), [], "it has not answered yet");
        assert_eq!(after(&mut delivery, at(6_000), Input::Reachable), []);
        assert_eq!(due(&mut delivery, at(6_250)), [deliver(4, 64)]);
        assert_eq!(after(&mut delivery, at(35_999), Input::NoRecords), []);
        due(&mut delivery, at(36_249));
        assert_eq!(
            after(&mut delivery, at(36_249), Input::NoRecords),
            [Output::Probe { delivered: 4 }]
        );
        let why = "gone".to_owned();
        assert_eq!(
            after(&mut delivery, at(36_250), Input::Failed(why.clone())),
            [Output::ReportFailed(why)]
        );
        // A successful delivery counts as a probe.
        due(&mut delivery, at(37_250));
        after(&mut delivery, at(37_250), Input::Delivered(5));
        assert_eq!(after(&mut delivery, at(67_249), Input::NoRecords), []);
        due(&mut delivery, at(67_499));
        assert_eq!(
            after(&mut delivery, at(67_499), Input::NoRecords),
            [Output::Probe { delivered: 5 }]
        );
    }

    #[test]
    fn progress_is_reported_before_a_failure_and_at_the_end() {
        let mut delivery = Delivery::start(at(0), 0);
        due(&mut delivery, at(0));
        after(&mut delivery, at(1), Input::Delivered(5));
        let why = "gone".to_owned();
        assert_eq!(
            after(&mut delivery, at(2), Input::Failed(why.clone())),
            [Output::ReportDelivered(5), Output::ReportFailed(why)]
        );
        due(&mut delivery, at(1_002));
        after(&mut delivery, at(1_003), Input::Delivered(6));
        // The recovery was reported; further progress is reported after a second, or at the end.
        assert_eq!(
            after(&mut delivery, at(1_004), Input::Delivered(9)),
            [deliver(9, 256)]
        );
        delivery.end(at(1_005));
        assert_eq!(delivery.poll_output(), Some(Output::ReportDelivered(9)));
        delivery.end(at(1_006));
        assert_eq!(delivery.poll_output(), None);
    }

    #[test]
    fn retry_after_is_honoured_and_never_shortens_the_backoff() {
        let mut delivery = Delivery::start(at(0), 0);
        let busy =
            |seconds| Input::Limited("429".to_owned(), Limit::Pause(Duration::from_secs(seconds)));
        due(&mut delivery, at(0));
        assert_eq!(
            after(&mut delivery, at(0), busy(120)),
            [Output::ReportFailed("429".to_owned())]
        );
        assert_eq!(due(&mut delivery, at(119_999)), []);
        assert_eq!(due(&mut delivery, at(120_000)), [deliver(0, 64)]);
        after(&mut delivery, at(120_000), busy(0));
        assert_eq!(delivery.poll_timeout(), Some(at(122_000)));
    }

    #[test]
    fn a_quota_delays_the_next_batch_and_is_no_failure() {
        let mut delivery = Delivery::start(at(0), 0);
        due(&mut delivery, at(0));
        let quota = Input::Limited(String::new(), Limit::Quota(Duration::from_secs(90)));
        assert_eq!(after(&mut delivery, at(0), quota), []);
        assert_eq!(due(&mut delivery, at(89_999)), []);
        assert_eq!(due(&mut delivery, at(90_000)), [deliver(0, 64)]);
    }

    #[test]
    fn a_loss_is_reported_and_ends_when_the_sink_has_its_records_again() {
        let mut delivery = Delivery::start(at(0), 90);
        due(&mut delivery, at(0));
        let lost = Output::ReportLost {
            after: 10,
            up_to: 90,
        };
        assert_eq!(
            after(&mut delivery, at(1), Input::Lost(10)),
            [lost, deliver(10, 64)]
        );
        assert_eq!(
            after(&mut delivery, at(2_000), Input::Delivered(50)),
            [deliver(50, 128)]
        );
        assert_eq!(
            after(&mut delivery, at(2_001), Input::Delivered(90)),
            [Output::ReportDelivered(90), deliver(90, 256)]
        );
    }

    #[test]
    fn a_batch_that_is_too_large_is_halved_at_once_and_stays_so_for_an_hour() {
        let mut delivery = Delivery::start(at(0), 0);
        due(&mut delivery, at(0));
        assert_eq!(
            after(&mut delivery, at(1), Input::Delivered(1)),
            [deliver(1, 128)]
        );
        let too_large = Input::Limited("413".to_owned(), Limit::Size(120 << 10));
        assert_eq!(after(&mut delivery, at(2), too_large), [deliver(1, 60)]);
        assert_eq!(
            after(&mut delivery, at(3), Input::Delivered(2)),
            [deliver(2, 60)]
        );
        assert_eq!(
            after(&mut delivery, at(3_600_002), Input::Delivered(3)),
            [Output::ReportDelivered(3), deliver(3, 120)]
        );
    }
}
