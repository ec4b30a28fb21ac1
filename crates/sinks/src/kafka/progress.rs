//! The state that a Kafka sink keeps between attempts and across connections.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

/// The acknowledged part of an unfinished batch, and the pause that a quota asks for. The requests to all leaders share it.
#[derive(Default)]
pub(super) struct Progress {
    acknowledged: RefCell<BTreeSet<u64>>,
    paused_until: Cell<Option<Instant>>,
}

impl Progress {
    /// Notes that the brokers have stored these records.
    pub(super) fn acknowledge(&self, numbers: impl Iterator<Item = u64>) {
        self.acknowledged.borrow_mut().extend(numbers);
    }

    /// Whether a record must not be sent again.
    pub(super) fn is_acknowledged(&self, number: u64) -> bool {
        self.acknowledged.borrow().contains(&number)
    }

    /// Forgets the records up to this number, whose batch is complete.
    pub(super) fn finish(&self, last: u64) {
        self.acknowledged
            .borrow_mut()
            .retain(|number| *number > last);
    }

    /// Notes the `throttle_time_ms` of a response.
    pub(super) fn pause_for(&self, pause: Duration) {
        if pause.is_zero() {
            return;
        }
        let now = Instant::now();
        let before = self.paused_until.get();
        if before.is_none_or(|until| until + LOG_AFTER < now) {
            tracing::info!(?pause, "a quota of the Kafka brokers slows the sink down");
        }
        self.paused_until
            .set(before.max(Some(now + pause.min(PAUSE_MAX))));
    }

    /// What is left of the pause. A broker reads no request before it ends, so one that was sent earlier could time out, and
    /// still be stored.
    pub(super) fn pause(&self) -> Option<Duration> {
        let left = self.paused_until.get()?.duration_since(Instant::now());
        (!left.is_zero()).then_some(left)
    }
}

const PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// A pause is logged if there was none for this long.
const LOG_AFTER: Duration = Duration::from_secs(600);
