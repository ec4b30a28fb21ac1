//! `[overload]` of the node file: the thresholds above which a node rejects new calls.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::schema::visit::{Diagnostic, Visit};

/// `[overload]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverloadSection {
    /// How long the receive queue may stay non-empty.
    pub queue_delay: Duration,
    /// How late a task may run.
    pub scheduling_delay: Duration,
    /// How long a command may wait for its commit.
    pub commit_delay: Duration,
    /// The maximum number of commands that wait for their commit.
    pub pending_commands: u32,
    /// The maximum number of live calls.
    pub calls: u32,
    /// The maximum number of unanswered calls.
    pub unanswered_calls: u32,
}

impl OverloadSection {
    pub(crate) fn visit<V: Visit>(&mut self, v: &mut V) {
        visit_delay(v, "queue_delay", &mut self.queue_delay);
        visit_delay(v, "scheduling_delay", &mut self.scheduling_delay);
        visit_delay(v, "commit_delay", &mut self.commit_delay);
        v.number(
            "pending_commands",
            &mut self.pending_commands,
            1..=1_000_000,
        );
        v.number("calls", &mut self.calls, 1..=1_000_000);
        v.number(
            "unanswered_calls",
            &mut self.unanswered_calls,
            1..=1_000_000,
        );
    }
}

impl Default for OverloadSection {
    fn default() -> OverloadSection {
        OverloadSection {
            queue_delay: Duration::from_millis(100),
            scheduling_delay: Duration::from_millis(500),
            commit_delay: Duration::from_secs(3),
            pending_commands: 8_192,
            calls: 200_000,
            unanswered_calls: 10_000,
        }
    }
}

fn visit_delay<V: Visit>(v: &mut V, key: &'static str, delay: &mut Duration) {
    v.field(key, delay);
    if !DELAYS.contains(delay) {
        let message = format!("`{key}` must be from 10ms to 1h");
        v.report(
            key,
            Diagnostic::new(message, "leave it out to get the default"),
        );
    }
}

/// With a shorter delay even an idle node would reject calls.
const DELAYS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(3_600);
