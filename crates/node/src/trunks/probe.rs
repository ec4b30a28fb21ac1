//! The OPTIONS probe of one target (RFC 3261 §11).
//!
//! `trunk::prober` decides when to send and when the target is up or down. Only a change between the two is committed, and a
//! new probe starts from the committed status. At most one operation runs at a time.

use std::future::Future;

use cluster::{Command, Outcome, ProbeAssignment, Turn, Turned};
use futures::FutureExt as _;
use machine::{Instant, Machine};
use trunk::prober::{Input, Output, Prober, is_alive};

use super::operation::{Operation, Operations};
use super::services::Services;
use super::{RETRY, actor};
use crate::observe::metrics::add;

/// One target that this node probes.
pub(super) struct Probe {
    watched: ProbeAssignment,
    prober: Prober,
    /// The requests without a response so far. Each selects the target's next host, so the probe stays with one that responds.
    timeouts: usize,
    operation: Option<Operation>,
    /// The time of the next OPTIONS, while the operation is only its timer.
    idle_until: Option<Instant>,
}

/// The result of an operation.
#[derive(Debug)]
pub(super) enum Event {
    /// The next OPTIONS is due.
    Due,
    /// The next OPTIONS is due, and the previous one has no response yet.
    Overdue,
    /// An OPTIONS transaction has ended.
    Completed(Input),
    /// A change of status is committed.
    Committed,
    /// The cluster has rejected a change of status.
    Rejected,
}

impl Probe {
    /// Starts to probe a target.
    pub(super) fn start(ops: &mut Operations, watched: ProbeAssignment) -> Probe {
        let site = ops.services().site();
        let is_down = site
            .cluster
            .read(|state| state.down(&watched.target).is_some());
        let mut prober = Prober::start(
            site.now(),
            watched.probe.clone(),
            is_down,
            site.random.generator(),
        );
        if watched.returned_at.is_some() {
            prober.accelerate(site.now());
        }
        let mut this = Probe {
            watched,
            prober,
            timeouts: 0,
            operation: None,
            idle_until: None,
        };
        this.pump(ops);
        this
    }

    pub(super) fn watched(&self) -> &ProbeAssignment {
        &self.watched
    }

    /// The time of the next OPTIONS, unless a transaction or a commit is running.
    pub(super) fn idle_until(&self) -> Option<Instant> {
        self.idle_until
    }

    /// Cancels the timer of an idle probe.
    pub(super) fn suspend(&mut self) {
        self.operation = None;
    }

    /// Arms the timer of a suspended probe again.
    pub(super) fn resume(&mut self, ops: &mut Operations) {
        self.pump(ops);
    }

    /// Handles the result of the operation `id`.
    pub(super) fn handle(&mut self, ops: &mut Operations, id: u64, event: Event) {
        let is_current = self
            .operation
            .as_ref()
            .is_some_and(|operation| operation.is(id));
        if !is_current {
            // The operation was cancelled after it had posted its result.
            return;
        }
        self.operation = None;
        let site = ops.services().site();
        let is_silent = matches!(event, Event::Completed(Input::Silent))
            || matches!(event, Event::Overdue) && site.cluster.may_send();
        if is_silent {
            add(&site.metrics.probe_failures);
            self.timeouts += 1;
        }
        let is_rejected =
            matches!(event, Event::Completed(Input::Answered(status)) if !is_alive(status));
        if is_silent || is_rejected {
            ops.services().report_failed_probe(&self.watched);
        }
        match event {
            // Without the lease the request may never have left this node.
            Event::Overdue if !site.cluster.may_send() => {
                self.prober.handle(site.now(), Input::NotSent)
            }
            Event::Due | Event::Overdue => self.prober.handle_timeout(site.now()),
            Event::Completed(input) => self.prober.handle(site.now(), input),
            Event::Committed => {}
            Event::Rejected => {
                *self = Probe::start(ops, self.watched.clone());
                return;
            }
        }
        self.pump(ops);
    }

    /// Starts the next operation.
    fn pump(&mut self, ops: &mut Operations) {
        let services = ops.services().clone();
        let due = self
            .prober
            .poll_timeout()
            .unwrap_or_else(|| services.site().now());
        let output = self.prober.poll_output();
        self.idle_until = output.is_none().then_some(due);
        let Some(output) = output else {
            let timer = services.site().world.spawn.sleep_until(due);
            return self.run(ops, timer.map(|()| Event::Due));
        };
        let watched = self.watched.clone();
        let timeouts = self.timeouts;
        let target = &watched.target;
        let turn = match output {
            Output::SendOptions => {
                let party = ops.party().clone();
                return self.run(ops, async move {
                    tokio::select! {
                        biased;
                        input = send(&services, &party, &watched, timeouts) => Event::Completed(input),
                        () = services.site().world.spawn.sleep_until(due) => Event::Overdue,
                    }
                });
            }
            Output::Up => {
                tracing::info!(%target, "the target is up again");
                Turn::Up
            }
            Output::Down(status) => {
                tracing::warn!(%target, status, "the target is down: calls go to others first");
                Turn::Down {
                    status,
                    at: services.site().wall(),
                }
            }
        };
        let health = Turned {
            target: watched.target,
            home: watched.home,
            epoch: watched.epoch,
            turn,
        };
        self.run(ops, async move {
            let command = Command::Health(Box::new(health));
            if services.site().cluster.commit(command).await == Some(Outcome::Done) {
                return Event::Committed;
            }
            services.site().sleep(RETRY).await;
            Event::Rejected
        });
    }

    fn run(&mut self, ops: &mut Operations, work: impl Future<Output = Event> + Send + 'static) {
        let target = self.watched.target.clone();
        self.operation = Some(ops.start(work.map(move |event| actor::Event::Probe(target, event))));
    }
}

/// Sends one OPTIONS and waits for its result.
async fn send(
    services: &Services,
    party: &trunk::Party,
    watched: &ProbeAssignment,
    timeouts: usize,
) -> Input {
    let cluster = &services.site().cluster;
    let home = services
        .homes()
        .in_epoch(watched.home, watched.epoch)
        .filter(|home| cluster.may_send() && !home.awaits_address());
    let Some(home) = home else {
        return Input::NotSent;
    };
    match services.probe(&home, party, watched, timeouts).await {
        Ok(Some(status)) => Input::Answered(status),
        Ok(None) if cluster.may_send() => Input::Silent,
        // A request that was held back for lack of a lease, or because of its address, is no failure of the target.
        Ok(None) | Err(_) => Input::NotSent,
    }
}
