//! Starts, feeds and restarts the actors of trunks and gateways. All of them run on the main thread.
//!
//! An actor takes about 8 KiB. Beyond [`RESIDENT_MAX`] of them, new ones are transient: between two probes only the probes'
//! state is kept, and a new actor resumes it shortly before the next OPTIONS.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{Epoch, HomeId};
use cluster::ProbeAssignment;
use machine::Instant;
use ractor::{
    Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, ActorRuntime, SpawnErr,
    SupervisionEvent,
};
use trunk::{Gateway, SipTarget, Table};

use super::PartyId;
use super::actor::{Assignment, Msg, PartyActor, State};
use super::owners::Owners;
use super::placement::{self, Placement};
use super::probe::Probe;
use super::services::{ProbeResult, Services};
use crate::lock;
use crate::observe::metrics::{add, sub};
use crate::sip::silent_contacts::SilentContacts;

/// The trunks and gateways that have registrations or probes on this node.
pub(crate) struct Trunks {
    services: Arc<Services>,
    work: Mutex<Work>,
    actors: Mutex<Actors>,
}

/// The work of each party, as last read from the replicated state.
#[derive(Default)]
struct Work {
    placements: BTreeMap<PartyId, Vec<Placement>>,
    targets: BTreeMap<PartyId, Vec<ProbeAssignment>>,
    owners: Owners,
    placements_read: Option<PlacementInputs>,
    targets_read: Option<ReadVersions>,
}

/// Everything from which the placements follow. They don't depend on time.
struct PlacementInputs {
    gateways: Table<Gateway>,
    senders_version: u64,
    /// The homes from which this node registers: none unless it is active.
    local: Vec<(HomeId, Epoch)>,
}

impl PlacementInputs {
    fn is_same(&self, other: &PlacementInputs) -> bool {
        self.gateways.ptr_eq(&other.gateways)
            && self.senders_version == other.senders_version
            && self.local == other.local
    }
}

/// The versions of the state from which the targets were read.
struct ReadVersions {
    version: (u64, u64),
    bindings: u64,
    is_active: bool,
    at: Instant,
}

/// The running actors.
#[derive(Default)]
struct Actors {
    /// `None` before the node starts and after it stops.
    supervisor: Option<ActorCell>,
    /// Each with the number of assignments sent to it.
    by_party: BTreeMap<PartyId, (ActorRef<Msg>, u64)>,
    parties: BTreeMap<ActorId, PartyId>,
    /// The parties that need a new assignment, and whether their actor has failed.
    pending: BTreeMap<PartyId, bool>,
    /// The probes of transient actors that have stopped, with the time at which the first is due.
    suspended: BTreeMap<PartyId, (Instant, Vec<Probe>)>,
    /// The same parties by that time.
    wakeups: BTreeSet<(Instant, PartyId)>,
}

impl Trunks {
    pub(crate) fn new(services: Services) -> Trunks {
        Trunks {
            services: Arc::new(services),
            work: Mutex::default(),
            actors: Mutex::default(),
        }
    }

    /// Starts the supervisor.
    pub(crate) fn start(self: &Arc<Trunks>) -> Result<(), SpawnErr> {
        let (supervisor, _) = ActorRuntime::spawn_instant(None, PartySupervisor(self.clone()), ())?;
        lock(&self.actors).supervisor = Some(supervisor.get_cell());
        Ok(())
    }

    /// Stops the supervisor and all party actors.
    pub(crate) fn stop(&self) {
        if let Some(supervisor) = std::mem::take(&mut *lock(&self.actors)).supervisor {
            supervisor.stop(None);
        }
    }

    /// Sends a new assignment to each party whose work has changed, and replaces the actors that have ended. Called after homes
    /// have moved and periodically; the period limits how fast a failing actor restarts.
    pub(crate) fn reconcile(&self) {
        let mut work = lock(&self.work);
        let mut changed = work.read_placements(&self.services);
        changed.extend(work.read_targets(&self.services));
        let mut actors = lock(&self.actors);
        for party in changed {
            actors.pending.entry(party).or_default();
        }
        for (party, follows_failure) in actors.take_due(self.services.site().now()) {
            let assignment = Assignment {
                placements: work.placements.get(&party).cloned().unwrap_or_default(),
                targets: work.targets.get(&party).cloned().unwrap_or_default(),
                follows_failure,
                suspended: actors.take_suspended(&party),
            };
            actors.assign(party, assignment, &self.services);
        }
    }

    /// Resolves a target and sends it OPTIONS now, whichever node probes it.
    pub(crate) async fn examine(
        &self,
        target: &SipTarget,
        party: Option<&trunk::Party>,
    ) -> ProbeResult {
        self.services.examine(target, party).await
    }

    /// Sends the OPTIONS that are due to silent hosts behind redirect servers.
    pub(crate) fn probe_contacts(&self, contacts: &Arc<SilentContacts>) {
        for host in contacts.take_due() {
            let services = self.services.clone();
            let contacts = contacts.clone();
            let target = trunk::SipTarget::at(
                trunk::Host::Ip(host.address.ip()),
                Some(host.address.port()),
                host.transport,
            );
            self.services.site().spawn("contact-probe", async move {
                if services.examine(&target, None).await.status.is_some() {
                    contacts.remove(host);
                }
            });
        }
    }

    /// The actor of a party, if it has one.
    #[cfg(test)]
    pub(crate) fn actor(&self, party: &PartyId) -> Option<ActorId> {
        Some(lock(&self.actors).by_party.get(party)?.0.get_id())
    }

    /// Makes the actor of a party panic.
    #[cfg(test)]
    pub(crate) fn panic(&self, party: &PartyId) {
        assert!(
            lock(&self.actors).by_party[party]
                .0
                .send_message(Msg::Panic)
                .is_ok()
        );
    }
}

impl Work {
    /// Reads the placements of all accounts, if they may have changed. Returns the gateways for which they have.
    fn read_placements(&mut self, services: &Services) -> BTreeSet<PartyId> {
        let site = services.site();
        let node = site.cluster.node();
        let is_active = site.readiness.is_active();
        let local: Vec<_> = services
            .homes()
            .all()
            .iter()
            .filter(|_| is_active)
            .map(|home| (home.id, home.epoch))
            .collect();
        let last = self.placements_read.take();
        let (inputs, placements) = site.cluster.read(|state| {
            let inputs = PlacementInputs {
                gateways: state.resources().gateways.clone(),
                senders_version: state.senders_version(),
                local,
            };
            if last.as_ref().is_some_and(|last| last.is_same(&inputs)) {
                return (inputs, None);
            }
            let placements = placement::all(state, node, |home, epoch| {
                inputs.local.contains(&(home, epoch))
            });
            (inputs, Some(placements))
        });
        self.placements_read = Some(inputs);
        match placements {
            Some(placements) => replace(&mut self.placements, placements),
            None => BTreeSet::new(),
        }
    }

    /// Reads the targets that this node probes, if they may have changed. Returns the parties for which they have.
    fn read_targets(&mut self, services: &Services) -> BTreeSet<PartyId> {
        let site = services.site();
        let node = site.cluster.node();
        let is_active = site.readiness.is_active();
        let now = site.now();
        self.owners
            .update(&site.cluster.resources(), &*site.world.spawn);
        let (version, bindings) = site
            .cluster
            .read(|state| (state.probe_assignments_version(), state.bindings_version()));
        let is_current = self.targets_read.as_ref().is_some_and(|read| {
            (read.version, read.is_active) == (version, is_active)
                && (read.bindings == bindings || now.since(read.at) < BINDINGS_INTERVAL)
        });
        if is_current {
            return BTreeSet::new();
        }
        self.targets_read = Some(ReadVersions {
            version,
            bindings,
            is_active,
            at: now,
        });
        let targets = site.cluster.read(|state| {
            let all = if is_active {
                state.probe_assignments()
            } else {
                Vec::new()
            };
            let own = all.into_iter().filter(|watched| watched.node == node);
            by_owner(state, &self.owners, own)
        });
        replace(&mut self.targets, targets)
    }
}

/// Groups targets by the party that owns their probe. A target that no resource names is the address of a registered account,
/// and belongs to that account's trunk.
fn by_owner(
    state: &cluster::State,
    owners: &Owners,
    targets: impl Iterator<Item = ProbeAssignment>,
) -> BTreeMap<PartyId, Vec<ProbeAssignment>> {
    let registered = std::cell::LazyCell::new(|| -> BTreeMap<_, _> {
        state
            .bindings()
            .filter_map(|(trunk, _, binding)| Some((binding.place.probe_target()?, trunk)))
            .collect()
    });
    let mut grouped: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for watched in targets {
        let account = || Some(PartyId::Trunk((*registered.get(&watched.target)?).clone()));
        let owner = owners.of(&watched.target, state.resources());
        if let Some(party) = owner.cloned().or_else(account) {
            grouped
                .entry(party)
                .or_insert_with(|| Vec::with_capacity(1))
                .push(watched);
        }
    }
    grouped
}

/// Replaces a map. Returns the keys that were added, changed or removed.
fn replace<K: Ord + Clone, V: PartialEq>(
    map: &mut BTreeMap<K, V>,
    new: BTreeMap<K, V>,
) -> BTreeSet<K> {
    let old = std::mem::replace(map, new);
    let changed = map
        .iter()
        .filter(|(key, value)| old.get(key) != Some(value))
        .map(|(key, _)| key);
    changed
        .chain(old.keys().filter(|key| !map.contains_key(key)))
        .cloned()
        .collect()
}

impl Actors {
    /// The parties to assign now: a burst of the pending ones, and those whose suspended probes are almost due.
    fn take_due(&mut self, now: Instant) -> BTreeMap<PartyId, bool> {
        let mut due: BTreeMap<_, _> = std::iter::from_fn(|| self.pending.pop_first())
            .take(BURST)
            .collect();
        for (at, party) in &self.wakeups {
            if *at > now + WAKE_AHEAD {
                break;
            }
            due.entry(party.clone()).or_default();
        }
        due
    }

    fn take_suspended(&mut self, party: &PartyId) -> Vec<Probe> {
        let Some((due, probes)) = self.suspended.remove(party) else {
            return Vec::new();
        };
        self.wakeups.remove(&(due, party.clone()));
        probes
    }

    /// Sends an assignment to the party's actor. Starts one if there is none and the party has work.
    fn assign(&mut self, party: PartyId, assignment: Assignment, services: &Arc<Services>) {
        if !self.by_party.contains_key(&party) && assignment.has_work() {
            self.spawn(&party, services);
        }
        if let Some((actor, sent)) = self.by_party.get_mut(&party) {
            *sent += 1;
            // If the actor is just ending, its successor gets the assignment from the next `reconcile`.
            let _ = actor.send_message(Msg::Assign(Box::new(assignment)));
        }
    }

    fn spawn(&mut self, party: &PartyId, services: &Arc<Services>) {
        let Some(supervisor) = self.supervisor.clone() else {
            return;
        };
        let actor = PartyActor::new(self.by_party.len() >= RESIDENT_MAX);
        let arguments = (services.clone(), party.party());
        let spawned = ActorRuntime::spawn_linked_instant(None, actor, arguments, supervisor);
        if let Ok((actor, _)) = spawned {
            self.parties.insert(actor.get_id(), party.clone());
            self.by_party.insert(party.clone(), (actor, 0));
        }
    }

    /// Removes an actor that has ended; `state` is `None` if it failed. Returns its party.
    fn remove(&mut self, actor: ActorId, state: Option<State>) -> Option<PartyId> {
        let party = self.parties.remove(&actor)?;
        let (_, sent) = self.by_party.remove(&party)?;
        let has_failed = state.is_none();
        if let Some((due, probes)) = state.and_then(|state| state.into_suspended(sent)) {
            self.wakeups.insert((due, party.clone()));
            self.suspended.insert(party.clone(), (due, probes));
        } else {
            self.pending.insert(party.clone(), has_failed);
        }
        Some(party)
    }
}

/// The supervisor of all party actors.
struct PartySupervisor(Arc<Trunks>);

impl Actor for PartySupervisor {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<()>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        let Trunks {
            services, actors, ..
        } = &*self.0;
        let gauge = &services.site().metrics.actors;
        match event {
            SupervisionEvent::ActorStarted(_) => add(gauge),
            SupervisionEvent::ActorTerminated(actor, state, _) => {
                sub(gauge);
                let state = state.and_then(|mut state| state.take().ok());
                lock(actors).remove(actor.get_id(), state);
            }
            SupervisionEvent::ActorFailed(actor, error) => {
                sub(gauge);
                if let Some(party) = lock(actors).remove(actor.get_id(), None) {
                    tracing::error!(%party, %error, "the actor of a trunk or gateway failed; it is restarted");
                }
            }
            SupervisionEvent::ProcessGroupChanged(_) => {}
        }
        Ok(())
    }
}

/// The number of actors that stay between their probes. Tests exceed it with a few trunks.
const RESIDENT_MAX: usize = if cfg!(test) { 4 } else { 1_024 };
/// The most pending parties that one `reconcile` assigns, so that a bulk change neither stalls calls nor starts all actors at once.
const BURST: usize = 1_024;
/// The time before its next OPTIONS at which a suspended probe is resumed: two periods of `reconcile`.
const WAKE_AHEAD: Duration = Duration::from_millis(500);
/// The minimum interval between two reads that only new bindings cause. With many accounts, bindings change all the time.
const BINDINGS_INTERVAL: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_added_changed_and_removed_parties_get_an_assignment() {
        let mut map = BTreeMap::from([("same", 1), ("changed", 1), ("removed", 1)]);
        let new = BTreeMap::from([("same", 1), ("changed", 2), ("added", 1)]);
        assert_eq!(
            replace(&mut map, new.clone()),
            BTreeSet::from(["added", "changed", "removed"])
        );
        assert!(replace(&mut map, new).is_empty());
    }
}
