//! The targets that are down, and the node that probes each target.
//!
//! The prober follows from the state alone, without a claim: a brief disagreement between two nodes costs one OPTIONS,
//! and a report from any other node is refused. Only changes of health are recorded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use machine::WallTime;
use record::{HomeId, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{Probed, SipTarget};

use super::State;
use super::digest::Mixer;
use super::outbound_registrations::Candidate;
use super::placement::score;
use crate::command::Refused;
use crate::model::health::{Down, ProbeAssignment, Turn, Turned};
use crate::model::registration::Place;
use crate::model::version::FIRST;

/// The targets that are down, and their digest.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Healths {
    down: BTreeMap<SipTarget, Down>,
    /// The sum of one digest for each.
    digest: u64,
    /// The targets that have changed since the index of members was last updated.
    #[serde(skip)]
    changed: Vec<SipTarget>,
}

impl Healths {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn is_empty(&self) -> bool {
        self.down.is_empty()
    }

    /// Whether the digest is that of its targets.
    pub(super) fn is_consistent(&self) -> bool {
        let rows = self.down.iter().map(|(target, down)| digest(target, down));
        self.digest == rows.fold(0, u64::wrapping_add)
    }

    pub(super) fn is_down(&self, target: &SipTarget) -> bool {
        self.down.contains_key(&target.peer())
    }

    pub(super) fn take_changed(&mut self) -> Vec<SipTarget> {
        std::mem::take(&mut self.changed)
    }

    fn set(&mut self, target: &SipTarget, to: Option<Down>) {
        self.changed.push(target.clone());
        let after = to.as_ref().map_or(0, |down| digest(target, down));
        let before = match to {
            Some(down) => self.down.insert(target.clone(), down),
            None => self.down.remove(target),
        };
        let before = before.map_or(0, |down| digest(target, &down));
        self.digest = self.digest.wrapping_sub(before).wrapping_add(after);
    }
}

/// A target's probe settings and, for a registered account, the home from which it is probed.
struct ProbedTarget {
    settings: Probed,
    home: Option<HomeId>,
}

impl State {
    /// All probed targets: those that resources name, and the bindings of accounts whose trunk sets `probe`.
    fn probed_targets(&self) -> BTreeMap<SipTarget, ProbedTarget> {
        let named = self.resources.probed().iter();
        let mut probed: BTreeMap<_, _> = named
            .map(|(target, settings)| {
                (
                    target.clone(),
                    ProbedTarget {
                        settings: settings.clone(),
                        home: None,
                    },
                )
            })
            .collect();
        for (trunk, _, binding) in self.bindings.iter() {
            if let Some(account) = self.probed_account(trunk, &binding.place)
                && let Some(target) = binding.place.probe_target()
            {
                probed.entry(target).or_insert(account);
            }
        }
        probed
    }

    /// The same for one target, since many targets change at once when a network fails.
    fn probed_target(&self, target: &SipTarget) -> Option<ProbedTarget> {
        if let Some(settings) = self.resources.probed().get(target) {
            return Some(ProbedTarget {
                settings: settings.clone(),
                home: None,
            });
        }
        self.bindings
            .at(target)
            .find_map(|(trunk, binding)| self.probed_account(trunk, &binding.place))
    }

    /// The probe of an account that has registered at `place`; `None` unless its trunk sets `probe`.
    fn probed_account(&self, trunk: &trunk::Name, place: &Place) -> Option<ProbedTarget> {
        let trunk = self.resources.trunks.get(trunk)?;
        if trunk.probe.interval.is_zero() {
            return None;
        }
        let settings = Probed {
            probe: trunk.probe.clone(),
            registrar: None,
        };
        Some(ProbedTarget {
            settings,
            home: Some(place.home),
        })
    }

    /// After a change of resources or bindings, drops the failure records of targets that are no longer probed.
    pub(super) fn prune_health(&mut self) {
        let gone = self
            .health
            .down
            .keys()
            .filter(|target| self.probed_target(target).is_none());
        for target in gone.cloned().collect::<Vec<_>>() {
            self.health.set(&target, None);
        }
    }

    /// Drops the failure record of a removed binding, unless its address is still probed.
    pub(super) fn forget_health_of(&mut self, place: &Place) {
        if let Some(target) = place.probe_target()
            && self.down(&target).is_some()
            && self.probed_target(&target).is_none()
        {
            self.health.set(&target, None);
        }
    }

    /// The failure record of a target that is down, regardless of the URI's user part.
    pub fn down(&self, target: &SipTarget) -> Option<&Down> {
        // Nearly always nothing is down, and every call asks.
        if self.health.is_empty() {
            None
        } else {
            self.health.down.get(&target.peer())
        }
    }

    /// Every target that is down.
    pub fn down_targets(&self) -> impl ExactSizeIterator<Item = (&SipTarget, &Down)> {
        self.health.down.iter()
    }

    /// The number of targets that are down.
    pub fn targets_down(&self) -> usize {
        self.health.down.len()
    }

    /// Changes whenever another target may have to be probed, or by another node; see [`State::bindings_version`], too.
    pub fn probe_assignments_version(&self) -> (u64, u64) {
        (self.resources.probes_version(), self.senders_version())
    }

    /// Changes with everything but the resources that determines from which home a REGISTER or a probe is sent.
    pub fn senders_version(&self) -> u64 {
        self.homes_version()
            .wrapping_add(self.outbound_registrations.digest())
    }

    /// The part of [`State::senders_version`] that outbound registrations don't change.
    pub fn homes_version(&self) -> u64 {
        self.roster
            .digest()
            .wrapping_add(u64::from(self.apply_version))
    }

    /// Changes with every REGISTER of an account.
    pub fn bindings_version(&self) -> u64 {
        self.bindings.digest()
    }

    /// Every target to probe, with the node that probes it.
    pub fn probe_assignments(&self) -> Vec<ProbeAssignment> {
        if self.apply_version < FIRST {
            return Vec::new();
        }
        let candidates = self.sender_candidates();
        let probed = self.probed_targets().into_iter();
        probed
            .filter_map(|(target, settings)| self.assign_probe(&candidates, target, settings))
            .collect()
    }

    /// The node that probes each of these targets; `None` for one that is not probed.
    pub fn probe_assignments_of(
        &self,
        targets: BTreeSet<SipTarget>,
    ) -> BTreeMap<SipTarget, Option<ProbeAssignment>> {
        if self.apply_version < FIRST || targets.is_empty() {
            return BTreeMap::new();
        }
        let candidates = self.sender_candidates();
        let assign = |target: SipTarget| {
            let assignment = self
                .probed_target(&target)
                .and_then(|probed| self.assign_probe(&candidates, target.clone(), probed));
            (target, assignment)
        };
        targets.into_iter().map(assign).collect()
    }

    /// The trunk of an account that is probed at this target; of several, the last by name.
    pub fn trunk_bound_at(&self, target: &SipTarget) -> Option<&trunk::Name> {
        let unexpired = self
            .bindings
            .at(target)
            .filter(|(_, binding)| binding.expires > self.time);
        unexpired.map(|(trunk, _)| trunk).max()
    }

    /// Our address at which an account with this target has last registered at a home.
    pub fn local_bound_at(&self, target: &SipTarget, home: HomeId) -> Option<std::net::SocketAddr> {
        let bindings = self.bindings.at(target).map(|(_, binding)| binding);
        let newest = bindings
            .filter(|binding| binding.place.home == home)
            .max_by_key(|binding| binding.refreshed())?;
        Some(newest.place.flow.local)
    }

    /// The targets at which the accounts of a trunk may be probed.
    pub fn bound_targets(&self, trunk: &trunk::Name) -> impl Iterator<Item = SipTarget> {
        self.bindings
            .of_trunk(trunk)
            .filter_map(|binding| binding.place.probe_target())
    }

    fn assign_probe(
        &self,
        candidates: &[Candidate],
        target: SipTarget,
        probed: ProbedTarget,
    ) -> Option<ProbeAssignment> {
        let home = self.probing_home(candidates, &target, &probed)?;
        let held = self.home(home)?;
        Some(ProbeAssignment {
            is_account: probed.home.is_some(),
            returned_at: self.returned_at(&target),
            target,
            probe: probed.settings.probe,
            home,
            epoch: held.epoch,
            node: held.holder?,
        })
    }

    /// The time of the last REGISTER from a target that is down, if that suggests that it is back.
    fn returned_at(&self, target: &SipTarget) -> Option<WallTime> {
        let down = self.down(target)?;
        self.bindings
            .at(target)
            .map(|(_, binding)| binding.place.at)
            .max()
            .filter(|at| down.may_end_by_register(*at))
    }

    /// The home from which a target is probed: the one at which it registered, which may be the only one that its NAT
    /// admits; else the one from which we register there; else one chosen by rendezvous hashing.
    fn probing_home(
        &self,
        candidates: &[Candidate],
        target: &SipTarget,
        probed: &ProbedTarget,
    ) -> Option<HomeId> {
        let ProbedTarget { settings, home } = probed;
        let is_held = |id: &HomeId| self.home(*id).is_some_and(|home| home.holder.is_some());
        if let Some(home) = home.filter(is_held) {
            return Some(home);
        }
        let registrar = settings
            .registrar
            .as_ref()
            .and_then(|name| self.resources.gateways.get(name));
        if let Some(gateway) = registrar
            && let Some(Some(home)) = self.registration_homes(gateway).first()
        {
            return Some(*home);
        }
        let key = target.to_string();
        let best = candidates.iter().min_by_key(|candidate| {
            (
                Reverse(score(b'o', key.as_bytes(), candidate.node)),
                candidate.node,
            )
        });
        best?.homes.first().copied()
    }

    pub(super) fn note_health(&mut self, node: NodeId, change: &Turned) -> Result<(), Refused> {
        let Turned {
            target,
            home,
            epoch,
            turn,
        } = change;
        let is_holder = self.apply_version >= FIRST && self.holds(node, *home, *epoch);
        if !is_holder {
            return Err(Refused::Stale);
        }
        let settings = self.probed_target(target).ok_or(Refused::Stale)?;
        if self.probing_home(&self.sender_candidates(), target, &settings) != Some(*home) {
            return Err(Refused::Stale);
        }
        let to = match *turn {
            Turn::Up => None,
            Turn::Down { status, at } => Some(Down {
                status,
                since: at,
                node,
            }),
        };
        self.health.set(target, to);
        Ok(())
    }
}

fn digest(target: &SipTarget, down: &Down) -> u64 {
    let mut mixer = Mixer::new(b'o');
    mixer.bytes(target.to_string().as_bytes());
    for n in [u64::from(down.status), down.since.0 as u64, down.node.0] {
        mixer.number(n);
    }
    mixer.finish()
}
