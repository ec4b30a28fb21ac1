//! The overload gate: sheds new calls before they cost anything, so that admitted calls complete.
//!
//! Pure. One signal is the time since the sockets were last emptied: a receive queue that is never empty means that
//! work arrives faster than it is done, whatever the cause. The other is the delay of a task that is woken at a known
//! time, which equals the delay of all other tasks.

use cluster::Backlog;
use machine::Instant;

use crate::observe::shed_reason::ShedReason;
use crate::runtime::mailbox::Lag;
use crate::site::overload_limits::OverloadLimits;

/// The current load of the node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Load {
    /// The commands that wait for their commit.
    pub(crate) backlog: Backlog,
    /// Live calls.
    pub(crate) calls: usize,
    /// Unanswered calls.
    pub(crate) in_setup: usize,
    /// The lag of the slowest thread behind the main thread.
    pub(crate) lag: Lag,
}

/// Decides whether one more call may begin.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    limits: OverloadLimits,
    busy_since: Option<Instant>,
    is_late: bool,
}

impl Gate {
    /// Creates an open gate.
    pub(crate) fn new(limits: OverloadLimits) -> Gate {
        Gate {
            limits,
            ..Gate::default()
        }
    }

    /// A batch was received; `full` if more may be waiting.
    pub(crate) fn batch(&mut self, now: Instant, full: bool) {
        match (full, self.busy_since) {
            (true, None) => self.busy_since = Some(now),
            (true, Some(_)) => {}
            (false, _) => self.busy_since = None,
        }
    }

    /// A task that was to run at `due` runs now.
    pub(crate) fn tick(&mut self, now: Instant, due: Instant) {
        self.is_late = now.since(due) > self.limits.scheduling_delay;
    }

    /// The reason to shed a new call now, if any.
    pub(crate) fn shed_reason(&self, now: Instant, load: Load) -> Option<ShedReason> {
        let Load {
            backlog,
            calls,
            in_setup,
            lag,
        } = load;
        // A thread that was only descheduled briefly has a short queue, and does not count.
        let lags = lag.items >= LAG_ITEMS_MIN && lag.oldest > self.limits.queue_delay;
        if calls >= self.limits.calls {
            Some(ShedReason::Calls)
        } else if in_setup >= self.limits.unanswered_calls {
            Some(ShedReason::Setup)
        } else if backlog.commands >= self.limits.pending_commands
            || backlog.oldest > self.limits.commit_delay
        {
            Some(ShedReason::Backlog)
        } else if lags
            || self
                .busy_since
                .is_some_and(|since| now.since(since) > self.limits.queue_delay)
        {
            Some(ShedReason::Busy)
        } else if self.is_late || lag.oldest > self.limits.scheduling_delay {
            Some(ShedReason::Late)
        } else {
            None
        }
    }

    /// The threshold of work that is half reached, if any. From here on a tenant's flood is shed.
    pub(crate) fn pressure(&self, now: Instant, load: Load) -> Option<ShedReason> {
        let delay = self.limits.queue_delay / 2;
        let lags = load.lag.items >= LAG_ITEMS_MIN / 2 && load.lag.oldest > delay;
        if load.backlog.commands >= self.limits.pending_commands.div_ceil(2) {
            Some(ShedReason::Backlog)
        } else if lags
            || self
                .busy_since
                .is_some_and(|since| now.since(since) > delay)
        {
            Some(ShedReason::Busy)
        } else {
            None
        }
    }
}

/// From this length on, the queue to another thread is judged like the receive queue.
const LAG_ITEMS_MIN: usize = 1_024;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn configured_thresholds_replace_the_defaults() {
        let mut gate = Gate::new(OverloadLimits {
            queue_delay: Duration::from_secs(1),
            scheduling_delay: Duration::from_secs(2),
            commit_delay: Duration::from_secs(10),
            pending_commands: 5,
            ..OverloadLimits::default()
        });
        let backlog = |commands, seconds| Load {
            backlog: Backlog {
                commands,
                oldest: Duration::from_secs(seconds),
            },
            ..NONE
        };
        assert_eq!(gate.shed_reason(at(0), backlog(4, 10)), None);
        assert_eq!(
            gate.shed_reason(at(0), backlog(5, 0)),
            Some(ShedReason::Backlog)
        );
        assert_eq!(
            gate.shed_reason(at(0), backlog(1, 11)),
            Some(ShedReason::Backlog)
        );

        gate.batch(at(0), true);
        assert_eq!(gate.shed_reason(at(1_000), NONE), None);
        assert_eq!(gate.shed_reason(at(1_001), NONE), Some(ShedReason::Busy));
        gate.batch(at(1_001), false);

        gate.tick(at(2_000), at(0));
        assert_eq!(gate.shed_reason(at(2_000), NONE), None);
        gate.tick(at(4_001), at(2_000));
        assert_eq!(gate.shed_reason(at(4_001), NONE), Some(ShedReason::Late));
    }

    #[test]
    fn a_lagging_thread_closes_the_gate_and_a_paused_one_does_not() {
        let full = |items, ms| {
            let lag = Lag {
                items,
                oldest: Duration::from_millis(ms),
            };
            Gate::default().shed_reason(
                Instant::ZERO,
                Load {
                    lag,
                    ..Load::default()
                },
            )
        };
        assert_eq!([full(5_000, 50), full(20, 200)], [None, None]);
        assert_eq!(
            [full(5_000, 200), full(20, 600)],
            [Some(ShedReason::Busy), Some(ShedReason::Late)]
        );
    }

    const NONE: Load = Load {
        backlog: Backlog {
            commands: 0,
            oldest: Duration::ZERO,
        },
        lag: Lag {
            items: 0,
            oldest: Duration::ZERO,
        },
        calls: 0,
        in_setup: 0,
    };

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    #[test]
    fn a_receive_queue_that_is_never_empty_closes_the_gate() {
        let mut gate = Gate::default();
        gate.batch(at(0), true);
        gate.batch(at(100), true);
        assert_eq!(gate.shed_reason(at(100), NONE), None);
        gate.batch(at(101), true);
        assert_eq!(gate.shed_reason(at(101), NONE), Some(ShedReason::Busy));
        gate.batch(at(102), false);
        assert_eq!(gate.shed_reason(at(102), NONE), None);
        gate.batch(at(103), true);
        assert_eq!(gate.shed_reason(at(150), NONE), None);
    }

    #[test]
    fn a_late_task_closes_the_gate_until_one_is_on_time() {
        let mut gate = Gate::default();
        gate.tick(at(550), at(50));
        assert_eq!(gate.shed_reason(at(550), NONE), None);
        gate.tick(at(1_051), at(550));
        assert_eq!(gate.shed_reason(at(1_051), NONE), Some(ShedReason::Late));
        gate.tick(at(1_101), at(1_100));
        assert_eq!(gate.shed_reason(at(1_101), NONE), None);
    }

    #[test]
    fn commit_backlog_and_call_limits_close_the_gate() {
        let gate = Gate::default();
        let backlog = |commands, s| Load {
            backlog: Backlog {
                commands,
                oldest: Duration::from_secs(s),
            },
            ..NONE
        };
        assert_eq!(gate.shed_reason(at(0), backlog(8_191, 3)), None);
        assert_eq!(
            gate.shed_reason(at(0), backlog(8_192, 1)),
            Some(ShedReason::Backlog)
        );
        assert_eq!(
            gate.shed_reason(at(0), backlog(1, 4)),
            Some(ShedReason::Backlog)
        );
        assert_eq!(
            gate.shed_reason(
                at(0),
                Load {
                    calls: 200_000,
                    ..NONE
                }
            ),
            Some(ShedReason::Calls)
        );
        assert_eq!(
            gate.shed_reason(
                at(0),
                Load {
                    in_setup: 9_999,
                    ..NONE
                }
            ),
            None
        );
        assert_eq!(
            gate.shed_reason(
                at(0),
                Load {
                    in_setup: 10_000,
                    ..NONE
                }
            ),
            Some(ShedReason::Setup)
        );
    }
}
