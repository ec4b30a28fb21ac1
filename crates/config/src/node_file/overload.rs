//! `[overload]` of the node file: the thresholds above which a node rejects new calls.

use std::ops::RangeInclusive;
use std::time::Duration;

use trunk::declare::Within;

use crate::node_file::declare::section;
use crate::schema::declared::walker;
use crate::schema::visit::Diagnostic;

section! {
    /// Above any of these thresholds the node rejects new calls with 503 and Retry-After, so that admitted calls
    /// complete. Emergency calls are exempt. `banyan_invites_shed_total` counts the rejections by reason. Delays are
    /// from 10 ms to 1 h.
    OverloadSection {
        /// How long SIP messages may arrive faster than the node handles them. Reason: `busy`.
        queue_delay: Duration = Duration::from_millis(100), Delay;
        /// How late the node's tasks may run, for example because other processes take the CPU. Reason: `late`.
        scheduling_delay: Duration = Duration::from_millis(500), Delay;
        /// How long a command of this node may wait for its commit. Reason: `backlog`.
        commit_delay: Duration = Duration::from_secs(3), Delay;
        /// The most commands of this node that may wait for their commit. Reason: `backlog`.
        pending_commands: u32 = 8_192, Within(1, 1_000_000);
        /// The most live calls on this node. Calls that it takes over from another node count, but are never rejected.
        /// Reason: `calls`.
        calls: u32 = 200_000, Within(1, 1_000_000);
        /// The most calls on this node that are not answered yet. Reason: `setup`.
        unanswered_calls: u32 = 10_000, Within(1, 1_000_000);
        /// The load of the media relay's busiest thread at which the relay is full, so that further calls would cost all
        /// calls audio. 0 turns this off. Reason: `media`.
        relay_percent: u32 = 95, Within(0, 100);
    }
}

/// A duration within [`DELAYS`].
struct Delay;

walker!(Duration, Delay, |v, key, delay, _| {
    v.field(key, delay);
    if !DELAYS.contains(delay) {
        let message = format!("`{key}` must be from 10ms to 1h");
        v.report(
            key,
            Diagnostic::new(message, "leave it out to get the default"),
        );
    }
});

/// With a shorter delay even an idle node would reject calls.
const DELAYS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(3_600);
