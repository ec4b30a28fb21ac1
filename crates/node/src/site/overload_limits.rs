//! The thresholds above which a node rejects new calls.

use std::time::Duration;

/// The thresholds above which a node rejects new calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverloadLimits {
    /// How long the receive queue may stay non-empty.
    pub queue_delay: Duration,
    /// How late a task may run.
    pub scheduling_delay: Duration,
    /// How long a command may wait for its commit.
    pub commit_delay: Duration,
    /// The maximum number of commands that wait for their commit.
    pub pending_commands: usize,
    /// The maximum number of live calls.
    pub calls: usize,
    /// The maximum number of unanswered calls.
    pub unanswered_calls: usize,
    /// The load at which the media relay is full; 0 if its load rejects no call.
    pub relay_percent: u8,
}

impl Default for OverloadLimits {
    fn default() -> OverloadLimits {
        OverloadLimits {
            queue_delay: Duration::from_millis(100),
            scheduling_delay: Duration::from_millis(500),
            commit_delay: Duration::from_secs(3),
            pending_commands: 8_192,
            calls: 200_000,
            // 500 calls a second that ring for 20 s.
            unanswered_calls: 10_000,
            relay_percent: 95,
        }
    }
}
