//! The targets that this node probes, by the party that owns each probe. A changed resource costs only its own targets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use call::NodeId;
use cluster::{ProbeAssignment, State};
use env::Spawn;
use imbl::OrdMap;
use machine::Instant;
use trunk::{Name, Probed, SipTarget, changed_keys};

use super::PartyId;
use super::owners::{Changes, Owners};

/// This node's probes, as last read from the replicated state.
#[derive(Default)]
pub(super) struct ProbedTargets {
    /// The assignments of each party, sorted by target.
    by_party: BTreeMap<PartyId, Vec<ProbeAssignment>>,
    parties: BTreeMap<SipTarget, PartyId>,
    owners: Owners,
    /// What has changed in the resources since the last read.
    changes: Changes,
    read: Option<Inputs>,
}

/// The parts of the state from which the targets were read.
struct Inputs {
    probed: OrdMap<SipTarget, Probed>,
    /// The node that probes; `None` while it is not active.
    node: Option<NodeId>,
    homes_version: u64,
    senders_version: u64,
    bindings_version: u64,
    /// When all bindings were last read.
    bindings_read_at: Instant,
}

impl ProbedTargets {
    /// The targets whose probes a party owns.
    pub(super) fn of(&self, party: &PartyId) -> Vec<ProbeAssignment> {
        self.by_party.get(party).cloned().unwrap_or_default()
    }

    /// Indexes the changes of the resources. That takes long after a bulk change, so it does not need the state.
    pub(super) fn follow(&mut self, resources: &trunk::Resources, spawn: &dyn Spawn) {
        self.owners.update(resources, &mut self.changes, spawn);
    }

    /// Reads the targets that may have changed. Returns the parties for which they have. `node` is `None` unless it is active.
    pub(super) fn update(
        &mut self,
        now: Instant,
        state: &State,
        node: Option<NodeId>,
    ) -> BTreeSet<PartyId> {
        let mut inputs = Inputs {
            probed: state.resources().probed().clone(),
            node,
            homes_version: state.homes_version(),
            senders_version: state.senders_version(),
            bindings_version: state.bindings_version(),
            bindings_read_at: now,
        };
        let changes = std::mem::take(&mut self.changes);
        let assignments = match self.read.take() {
            Some(last) if !changes.is_bulk && last.allows_partial_read(&inputs) => {
                inputs.bindings_version = last.bindings_version;
                inputs.bindings_read_at = last.bindings_read_at;
                state.probe_assignments_of(last.changed_targets(&inputs, changes, state))
            }
            _ => {
                let known = self.parties.keys().map(|target| (target.clone(), None));
                let mut all: BTreeMap<_, _> = known.collect();
                if node.is_some() {
                    for assignment in state.probe_assignments() {
                        if Some(assignment.node) == node {
                            all.insert(assignment.target.clone(), Some(assignment));
                        }
                    }
                }
                all
            }
        };
        self.read = Some(inputs);

        let mut changed = BTreeSet::new();
        for (target, assignment) in assignments {
            let owned = assignment
                .filter(|assignment| Some(assignment.node) == node)
                .and_then(|assignment| Some((self.owner(state, &target)?, assignment)));
            self.set(target, owned, &mut changed);
        }
        changed
    }

    /// A target that no resource names is the address of a registered account, and belongs to that account's trunk.
    fn owner(&self, state: &State, target: &SipTarget) -> Option<PartyId> {
        match self.owners.of(target, state.resources()) {
            Some(party) => Some(party.clone()),
            None => Some(PartyId::Trunk(state.trunk_bound_at(target)?.clone())),
        }
    }

    /// Replaces the assignment of a target, and adds the parties that this affects to `changed`.
    fn set(
        &mut self,
        target: SipTarget,
        new: Option<(PartyId, ProbeAssignment)>,
        changed: &mut BTreeSet<PartyId>,
    ) {
        let old = self.remove(&target);
        if old != new {
            changed.extend(old.iter().chain(&new).map(|(party, _)| party.clone()));
        }
        if let Some((party, assignment)) = new {
            let assignments = self
                .by_party
                .entry(party.clone())
                .or_insert_with(|| Vec::with_capacity(1));
            let index = assignments.partition_point(|other| other.target < target);
            assignments.insert(index, assignment);
            self.parties.insert(target, party);
        }
    }

    fn remove(&mut self, target: &SipTarget) -> Option<(PartyId, ProbeAssignment)> {
        let party = self.parties.remove(target)?;
        let assignments = self
            .by_party
            .get_mut(&party)
            .expect("an owner has assignments");
        let index = assignments.partition_point(|other| other.target < *target);
        let assignment = assignments.remove(index);
        if assignments.is_empty() {
            self.by_party.remove(&party);
        }
        Some((party, assignment))
    }
}

impl Inputs {
    /// Whether the targets that [`Inputs::changed_targets`] omits may stay as they were read.
    fn allows_partial_read(&self, new: &Inputs) -> bool {
        let has_bindings = self.bindings_version == new.bindings_version
            || new.bindings_read_at.since(self.bindings_read_at) < BINDINGS_INTERVAL;
        self.node == new.node && self.homes_version == new.homes_version && has_bindings
    }

    /// The targets that the changed resources and outbound registrations may affect.
    fn changed_targets(
        &self,
        new: &Inputs,
        changes: Changes,
        state: &State,
    ) -> BTreeSet<SipTarget> {
        let mut targets = changes.targets;
        targets.extend(changed_keys(&self.probed, &new.probed).cloned());
        for trunk in &changes.trunks {
            targets.extend(state.bound_targets(trunk));
        }
        // A registrar is probed from the home that registers there.
        if self.senders_version != new.senders_version {
            let gateways = &state.resources().gateways;
            let names: BTreeSet<&Name> = state
                .outbound_registrations()
                .map(|(name, ..)| name)
                .collect();
            for gateway in names.into_iter().filter_map(|name| gateways.get(name)) {
                targets.extend(gateway.targets.iter().map(SipTarget::peer));
            }
        }
        targets
    }
}

/// The minimum interval between two reads of all bindings. With many accounts, bindings change all the time.
const BINDINGS_INTERVAL: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use machine::Rng;

    use super::*;
    use crate::tests::Bench;

    /// A random gateway, trunk or number. They share twelve targets.
    fn resource(rng: &mut Rng, targets: &[String]) -> String {
        let mut pick = |count: usize| rng.below(count as u64) as usize;
        let list = format!("['{}', '{}']", targets[pick(6)], targets[pick(6) + 6]);
        let interval = ["0s", "20s", "60s"][pick(3)];
        let name = pick(3);
        match pick(3) {
            0 => format!(
                "[[gateway]]\nname = 'g{name}'\nprefixes = ['+99{name}']\ntargets = {list}\nprobe.interval = '{interval}'\n"
            ),
            1 => format!(
                "[[trunk]]\nname = 't{name}'\ndelivery.targets = {list}\nprobe.interval = '{interval}'\n"
            ),
            _ => format!(
                "[[number]]\ne164 = '+3120700000{name}'\ntrunk = 't{}'\ndelivery = {list}\n",
                pick(3)
            ),
        }
    }

    #[tokio::test]
    async fn following_changes_gives_the_targets_of_a_complete_read() {
        let mut peers = Vec::new();
        for _ in 0..12 {
            peers.push(crate::tests::Peer::bind(([127, 0, 0, 4], 0).into()).await);
        }
        let targets: Vec<String> = peers
            .iter()
            .map(|peer| format!("sip:{}", peer.at))
            .collect();
        let trunks = "[[trunk]]\nname = 't0'\n[[trunk]]\nname = 't1'\n[[trunk]]\nname = 't2'\n";
        let bench = Bench::with(trunks).await;
        let site = &bench.node.parts.site;
        let read = |probed: &mut ProbedTargets| {
            probed.follow(&site.cluster.resources(), &*site.world.spawn);
            let node = Some(site.cluster.node());
            site.cluster
                .read(|state| probed.update(Instant::ZERO, state, node))
        };
        let mut rng = Rng::from_u64(7);
        let mut followed = ProbedTargets::default();
        read(&mut followed);
        let mut changes = 0;
        for _ in 0..150 {
            let change = resource(&mut rng, &targets);
            bench.apply(&change).await;
            let before = followed.by_party.clone();
            let changed = read(&mut followed);
            let mut complete = ProbedTargets::default();
            read(&mut complete);
            assert_eq!(followed.by_party, complete.by_party, "{change}");
            let parties = before.keys().chain(complete.by_party.keys());
            let differing =
                parties.filter(|party| before.get(party) != complete.by_party.get(party));
            assert_eq!(changed, differing.cloned().collect(), "{change}");
            changes += changed.len();
        }
        assert!(changes > 100, "{changes}");
    }
}
