//! The actor of one trunk or gateway. It owns the party's outbound registrations and OPTIONS probes on this node, and stops
//! when none is left. A transient actor also stops between two probes, and leaves their state with its supervisor.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::ProbeAssignment;
use machine::Instant;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tracing::Span;
use trunk::SipTarget;

use super::PartyId;
use super::operation::Operations;
use super::placement::{self, Placement};
use super::probe::{self, Probe};
use super::registration::{self, Registration};
use super::services::Services;

/// The actor.
pub(super) struct PartyActor {
    is_transient: bool,
    span: Span,
}

impl PartyActor {
    pub(super) fn new(party: &PartyId, is_transient: bool) -> PartyActor {
        let span = match party {
            PartyId::Gateway(name) => tracing::error_span!(parent: None, "party", gateway = %name),
            PartyId::Trunk(name) => tracing::error_span!(parent: None, "party", trunk = %name),
        };
        PartyActor { is_transient, span }
    }
}

/// The messages of a party actor.
pub(super) enum Msg {
    /// The party's work has changed.
    Assign(Box<Assignment>),
    /// The operation with this id has completed.
    Completed(u64, Box<Event>),
    /// An operation has panicked.
    Panicked,
    /// Makes the handler panic, for the supervision tests.
    #[cfg(test)]
    Panic,
}

/// The result of an operation, with the account or target that it belongs to.
pub(super) enum Event {
    Registration(u8, registration::Event),
    Probe(SipTarget, probe::Event),
}

/// All the work of one party on this node.
pub(super) struct Assignment {
    pub(super) placements: Vec<Placement>,
    /// The targets to probe, in order.
    pub(super) targets: Vec<ProbeAssignment>,
    /// Whether the party's previous actor has failed, and may have left claims behind.
    pub(super) follows_failure: bool,
    /// The probes that the previous actor has suspended.
    pub(super) suspended: Vec<Probe>,
}

impl Assignment {
    /// Whether the party needs an actor.
    pub(super) fn has_work(&self) -> bool {
        let has_work = |placement: &Placement| {
            placement.startable().is_some() || self.follows_failure && placement.claimed().is_some()
        };
        !self.targets.is_empty() || self.placements.iter().any(has_work)
    }
}

/// The registrations and probes of a party. Dropping them cancels their timers and transactions.
pub(super) struct State {
    ops: Operations,
    /// The number of assignments that were handled.
    assignments: u64,
    placements: Vec<Placement>,
    registrations: BTreeMap<u8, Registration>,
    /// In order of target. A map would allocate room for eleven, and most parties have one.
    probes: Vec<Probe>,
}

impl Actor for PartyActor {
    type Msg = Msg;
    type State = State;
    type Arguments = (Arc<Services>, trunk::Party);

    async fn pre_start(
        &self,
        me: ActorRef<Msg>,
        (services, party): Self::Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let ops = Operations::new(services, party, me);
        Ok(State {
            ops,
            assignments: 0,
            placements: Vec::new(),
            registrations: BTreeMap::new(),
            probes: Vec::new(),
        })
    }

    async fn handle(
        &self,
        me: ActorRef<Msg>,
        msg: Msg,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let _entered = self.span.enter();
        match msg {
            Msg::Assign(assignment) => state.assign(*assignment),
            Msg::Completed(id, event) => state.complete(id, *event),
            Msg::Panicked => return Err("an operation of the actor panicked".into()),
            #[cfg(test)]
            Msg::Panic => std::panic::panic_any("planted"),
        }
        state.reconcile_registrations();
        if state.registrations.is_empty()
            && (state.probes.is_empty() || self.is_transient && state.is_idle())
        {
            for probe in &mut state.probes {
                probe.suspend();
            }
            me.stop(None);
        }
        Ok(())
    }
}

impl State {
    /// The probes of an actor that has stopped, and the time at which the first is due. `None` if it has no probes, or if it
    /// stopped before it had handled all the `assignments` sent to it.
    pub(super) fn into_suspended(self, assignments: u64) -> Option<(Instant, Vec<Probe>)> {
        if self.assignments != assignments {
            return None;
        }
        Some((self.idle_until()?, self.probes))
    }

    /// The time of the next OPTIONS, if all probes only wait for their timers.
    fn idle_until(&self) -> Option<Instant> {
        self.probes.iter().map(Probe::idle_until).min().flatten()
    }

    fn is_idle(&self) -> bool {
        self.idle_until()
            .is_some_and(|due| due > self.ops.services().site().now() + IDLE_MIN)
    }

    fn assign(
        &mut self,
        Assignment {
            placements,
            targets,
            follows_failure,
            mut suspended,
        }: Assignment,
    ) {
        self.assignments += 1;
        if follows_failure {
            // The account may have moved meanwhile, and its new node waits for the release.
            for account in placements.iter().filter_map(Placement::claimed) {
                self.registrations.insert(
                    account.account,
                    Registration::releasing(&mut self.ops, account),
                );
            }
        }
        self.placements = placements;
        for probe in &mut suspended {
            probe.resume(&mut self.ops);
        }
        let running = std::mem::take(&mut self.probes)
            .into_iter()
            .chain(suspended);
        let mut running: BTreeMap<_, _> = running
            .map(|probe| (probe.watched().target.clone(), probe))
            .collect();
        self.probes.reserve_exact(targets.len());
        for watched in targets {
            let unchanged = running
                .remove(&watched.target)
                .filter(|probe| *probe.watched() == watched);
            self.probes
                .push(unchanged.unwrap_or_else(|| Probe::start(&mut self.ops, watched)));
        }
    }

    fn complete(&mut self, id: u64, event: Event) {
        match event {
            Event::Registration(account, event) => {
                if let Some(registration) = self.registrations.get_mut(&account) {
                    registration.handle(&mut self.ops, id, event);
                }
            }
            Event::Probe(target, event) => {
                let index = self
                    .probes
                    .binary_search_by(|probe| probe.watched().target.cmp(&target));
                if let Some(probe) = index.ok().and_then(|index| self.probes.get_mut(index)) {
                    probe.handle(&mut self.ops, id, event);
                }
            }
        }
    }

    /// Stops the registrations that are no longer this node's and starts the missing ones. A new registration waits until the
    /// previous one of its account is over, so that only one sends at a time.
    fn reconcile_registrations(&mut self) {
        for registration in self
            .registrations
            .values_mut()
            .filter(|registration| !registration.is_over())
        {
            if let Some(stop) = placement::stop_of(registration.account(), &self.placements) {
                registration.stop(&mut self.ops, stop);
            }
        }
        self.registrations
            .retain(|_, registration| !registration.is_over());
        for account in self.placements.iter().filter_map(Placement::startable) {
            let start = || Registration::start(&mut self.ops, account.clone());
            self.registrations
                .entry(account.account)
                .or_insert_with(start);
        }
    }
}

/// A transient actor stops if its next OPTIONS is further away than this.
const IDLE_MIN: Duration = Duration::from_secs(1);
