//! The foundation that all parts of a node share: I/O, configuration, the replicated state, metrics, randomness and
//! readiness. It depends on none of those parts.

pub(crate) mod call_observer;
pub(crate) mod config;
pub(crate) mod drain_wait;
pub(crate) mod health;
pub(crate) mod home;
pub(crate) mod home_ports;
pub(crate) mod kept;
pub(crate) mod lease;
pub(crate) mod networks;
pub(crate) mod overload_limits;
pub(crate) mod passwords;
pub(crate) mod place;
pub(crate) mod random;
pub(crate) mod readiness;
pub(crate) mod replica;
pub(crate) mod signing_key;
pub(crate) mod start_error;
pub(crate) mod time;

use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{CallRecord, Secret};
use env::{BoxFuture, Task};
use machine::{Instant, WallTime};

use crate::observe::archive::Archive;
use crate::observe::call_watch::CallWatch;
use crate::observe::ended_calls::EndedCalls;
use crate::observe::metrics::Metrics;
use crate::observe::refused_sources::RefusedSources;
use crate::observe::system_resources::{Level, SystemResource};
use crate::observe::trace_buffer::TraceBuffer;
use crate::site::drain_wait::DrainWait;
use crate::site::health::{Aspect, Health, Problem, Severity};
use crate::site::random::Random;
use crate::site::readiness::Readiness;
use crate::site::replica::Replica;
use crate::site::time::{Readings, Survey, Timekeeper};
use crate::{NodeConfig, World, lock};

/// The foundation that all parts of a node share.
pub(crate) struct Site {
    pub(crate) world: World,
    pub(crate) config: NodeConfig,
    /// The key of tags, branches and nonces.
    pub(crate) secret: Secret,
    pub(crate) cluster: Replica,
    pub(crate) metrics: Metrics,
    pub(crate) random: Random,
    pub(crate) readiness: Readiness,
    pub(crate) drain_wait: DrainWait,
    pub(crate) health: Arc<Health>,
    pub(crate) time: Mutex<Timekeeper>,
    /// The rejected sources.
    pub(crate) refused: Mutex<RefusedSources>,
    /// The trace buffer, if tracing is enabled.
    pub(crate) trace_buffer: Option<Arc<TraceBuffer>>,
    /// The subscription to calls that end here.
    pub(crate) ended_calls: EndedCalls,
    /// The subscription to all calls of the cluster.
    pub(crate) call_watch: CallWatch,
}

impl Site {
    /// The node's time.
    pub(crate) fn now(&self) -> Instant {
        self.world.clock.now()
    }

    /// Calendar time.
    pub(crate) fn wall(&self) -> WallTime {
        lock(&self.time).date(self.now(), self.world.clock.wall())
    }

    /// The present time of a recorded call.
    pub(crate) fn time_of_call(&self, record: &CallRecord) -> WallTime {
        self.with_time(|timekeeper, readings| timekeeper.time_of_call(readings, record))
    }

    /// Whether that time still lacks an outage of all nodes.
    pub(crate) fn awaits_outage(&self) -> bool {
        self.with_time(|timekeeper, readings| timekeeper.awaits_outage(readings))
    }

    /// Elapsed time with outages, by this node's monotonic clock.
    pub(crate) fn counted_time(&self) -> Option<machine::ClusterTime> {
        lock(&self.time).counted(self.now())
    }

    /// Follows the cluster's wall clocks. The leader also keeps the replicated calendar.
    pub(crate) fn follow_clocks(&self, survey: Survey) {
        let cluster = self.cluster.cluster();
        let leads = cluster.leads();
        let report =
            self.with_time(|timekeeper, readings| timekeeper.update(readings, survey, leads));
        if let Some(report) = report {
            cluster.report_calendar(report);
        }
        let offset_ms = self.clock_offset_ms();
        let mut problems = Vec::new();
        if offset_ms.unsigned_abs() > time::AGREEMENT_MS
            && !lock(&self.time).may_be_delay(self.now(), offset_ms)
        {
            let seconds = (offset_ms.unsigned_abs() + 500) / 1_000;
            let direction = if offset_ms > 0 { "ahead of" } else { "behind" };
            let message = format!(
                "the clock is {seconds} s {direction} the majority of the nodes: check its time server"
            );
            problems.push(Problem {
                aspect: Aspect::Clock,
                severity: Severity::Note,
                message,
            });
        }
        self.health.set(self.now(), Aspect::Clock, problems);
    }

    /// How far this node's wall clock is ahead of the majority.
    pub(crate) fn clock_offset_ms(&self) -> i64 {
        let majority = lock(&self.time).majority_at(self.now());
        majority.map_or(0, |majority| {
            self.world.clock.wall().0.saturating_sub(majority.0)
        })
    }

    fn with_time<T>(&self, act: impl FnOnce(&mut Timekeeper, Readings<'_>) -> T) -> T {
        let now = self.now();
        let own = self.world.clock.wall();
        let has_lease = self.cluster.may_send();
        let term = self.cluster.cluster().term();
        let elapsed = self.cluster.time();
        self.cluster.read(|state| {
            let calendar = state.calendar();
            let is_settled = state.is_calendar_settled();
            act(
                &mut lock(&self.time),
                Readings {
                    now,
                    own,
                    elapsed,
                    calendar,
                    is_settled,
                    term,
                    has_lease,
                },
            )
        })
    }

    /// Whether the node can carry new calls.
    pub(crate) fn is_ready(&self) -> bool {
        self.readiness.takes_calls() && !self.is_impaired() && self.cluster.may_send()
    }

    /// Whether one of its problems stops calls.
    pub(crate) fn is_impaired(&self) -> bool {
        self.health.is_disconnected()
            || self.metrics.system.out().is_some()
            || !self.readiness.is_writable()
    }

    /// The node's current problems.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let mut problems = self.health.problems();
        if let Some(fault) = self.cluster.log_fault() {
            problems.push(Problem {
                aspect: Aspect::Disk,
                severity: Severity::StopsCalls,
                message: fault.to_owned(),
            });
        }
        for (resource, aspect, message) in [
            (
                SystemResource::Disk,
                Aspect::Disk,
                "the disk is nearly full: free space, or set [records] max_gib",
            ),
            (
                SystemResource::Files,
                Aspect::Files,
                "the process is near its open file limit: raise LimitNOFILE",
            ),
            (
                SystemResource::Memory,
                Aspect::Memory,
                "little memory is left: add some, or raise the limit",
            ),
        ] {
            let level = self.metrics.system.level(resource);
            if level != Level::Good {
                problems.push(Problem {
                    aspect,
                    severity: if level == Level::Out {
                        Severity::StopsCalls
                    } else {
                        Severity::Note
                    },
                    message: message.to_owned(),
                });
            }
        }
        problems
    }

    /// Reports to the cluster whether this node's floating homes should go to other nodes.
    pub(crate) fn report_impairment(&self) {
        let node = self.cluster.node();
        let (first_able, is_needed) = self.cluster.read(|state| {
            (
                state.first_available_node(),
                state.is_needed_for_homes(node),
            )
        });
        let is_last_resort = self.health.update_last_resort(node, first_able);
        let is_held_down = self.health.is_held_down(self.now()) && !is_needed && !is_last_resort;
        let is_unproven = self
            .health
            .is_unproven
            .load(std::sync::atomic::Ordering::Relaxed);
        self.cluster
            .cluster()
            .set_exhausted(self.is_impaired() || is_held_down || is_unproven);
    }

    /// Stops accepting calls, because another process runs as this node or the node has been removed.
    pub(crate) fn fence(&self) {
        if self.cluster.is_known() {
            tracing::error!(
                "another process runs with this node's id, so this one stops serving; stop one of them"
            );
        } else {
            tracing::info!("this node is no longer a cluster member");
        }
        self.readiness.stop();
    }

    /// The queue to the trace files, if there is one.
    pub(crate) fn archive(&self) -> Option<&Archive> {
        self.trace_buffer.as_ref()?.archive.get()
    }

    /// Spawns a task; `name` is for diagnostics.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Box<dyn Task> {
        self.world.spawn.spawn(name, Box::pin(task))
    }

    /// Waits.
    pub(crate) fn sleep(&self, time: Duration) -> BoxFuture<'static, ()> {
        self.world.spawn.sleep_until(self.now() + time)
    }
}
