//! Outbound registrations with carriers: the home that makes each, and its result.
//!
//! Each is *claimed*, in an epoch of a home, before its first REGISTER is sent. The claim lasts while that home is held
//! in that epoch, or until its node releases it. So only one node sends for it, by the same argument as for homes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use imbl::ordmap::DiffItem;
use machine::ClusterTime;
use machine::museum::planted;
use record::{HomeId, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{Gateway, Name, Resources, SipTarget};

use super::State;
use super::digest::Mixer;
use super::placement::score;
use crate::command::Refused;
use crate::model::outbound_registration::{
    OutboundRegistration, RegistrationRoute, RegistrationStep, RegistrationUpdate,
};

/// The maximum number of former Contacts to unregister; older ones are left to expire.
const FORMER_MAX: usize = 4;

type Key = (Name, u8);

/// The route of one registration and its expiry, as a snapshot stores them.
pub(super) type Led = (Key, (RegistrationRoute, ClusterTime));

/// The outbound registrations, and their digest.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct OutboundRegistrations {
    all: BTreeMap<Key, OutboundRegistration>,
    /// The sum of one digest for each.
    digest: u64,
}

impl OutboundRegistrations {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The routes of the registrations that have one.
    pub(super) fn registration_routes(&self) -> Vec<Led> {
        self.all
            .iter()
            .filter_map(|(key, registration)| Some((key.clone(), registration.way.clone()?)))
            .collect()
    }

    /// Restores the routes from a snapshot. `None` if one belongs to no registration.
    pub(super) fn restore_routes(&mut self, registration_routes: Vec<Led>) -> Option<()> {
        for (key, route) in registration_routes {
            self.all.get_mut(&key)?.way = Some(route);
        }
        Some(())
    }

    /// Removes the registrations whose account was deleted or renamed, or whose gateway no longer registers.
    /// A claim is accepted only for an account that exists, so only changed gateways can have any.
    pub(super) fn follow(&mut self, before: &Resources, after: &Resources) {
        let mut gone: Vec<Key> = Vec::new();
        for item in before.gateways.diff(&after.gateways) {
            let gateway = match item {
                DiffItem::Add(..) => continue,
                DiffItem::Update { old, .. } => old.0,
                DiffItem::Remove(name, _) => name,
            };
            let accounts = (gateway.clone(), 0)..=(gateway.clone(), u8::MAX);
            for (key, registration) in self.all.range(accounts) {
                if username(after, gateway, key.1) != Some(&registration.username) {
                    gone.push(key.clone());
                }
            }
        }
        for key in &gone {
            self.set(key, None);
        }
    }

    /// Whether the digest is that of its rows.
    pub(super) fn is_consistent(&self) -> bool {
        let rows = self
            .all
            .iter()
            .map(|(key, registration)| digest(key, registration));
        self.digest == rows.fold(0, u64::wrapping_add)
    }

    fn set(&mut self, key: &Key, to: Option<OutboundRegistration>) {
        let after = to
            .as_ref()
            .map_or(0, |registration| digest(key, registration));
        let before = match to {
            Some(registration) => self.all.insert(key.clone(), registration),
            None => self.all.remove(key),
        };
        let before = before.map_or(0, |registration| digest(key, &registration));
        self.digest = self.digest.wrapping_sub(before).wrapping_add(after);
    }
}

/// A node from which an account can be registered, or a target probed, and its homes.
pub(super) struct Candidate {
    pub(super) node: NodeId,
    pub(super) homes: Vec<HomeId>,
}

impl State {
    /// The outbound registration of a gateway's account.
    pub fn outbound_registration(
        &self,
        gateway: &Name,
        account: u8,
    ) -> Option<&OutboundRegistration> {
        self.outbound_registrations
            .all
            .get(&(gateway.clone(), account))
    }

    /// All outbound registrations, by gateway and account.
    pub fn outbound_registrations(
        &self,
    ) -> impl ExactSizeIterator<Item = (&Name, u8, &OutboundRegistration)> {
        self.outbound_registrations
            .all
            .iter()
            .map(|((gateway, account), registration)| (gateway, *account, registration))
    }

    /// An unexpired registration at a gateway's target, and its route. One that is bound at a held home is preferred, and among
    /// those one made from `home`, or else from its node.
    pub fn registration_route(
        &self,
        gateway: &Name,
        target: &SipTarget,
        home: HomeId,
    ) -> Option<(&OutboundRegistration, &RegistrationRoute)> {
        // A key is made for the look-up: few gateways register.
        let accounts = (gateway.clone(), 0)..=(gateway.clone(), u8::MAX);
        self.find_route(
            self.outbound_registrations
                .all
                .range(accounts)
                .map(|(_, registration)| registration),
            home,
            |candidate| candidate == target,
        )
    }

    /// The same for any gateway's target that matches.
    pub fn registration_route_to(
        &self,
        home: HomeId,
        is_target: impl Fn(&SipTarget) -> bool,
    ) -> Option<(&OutboundRegistration, &RegistrationRoute)> {
        self.find_route(self.outbound_registrations.all.values(), home, is_target)
    }

    fn find_route<'a>(
        &self,
        all: impl Iterator<Item = &'a OutboundRegistration>,
        home: HomeId,
        is_target: impl Fn(&SipTarget) -> bool,
    ) -> Option<(&'a OutboundRegistration, &'a RegistrationRoute)> {
        let unexpired_route = |registration: &'a OutboundRegistration| {
            let (route, until) = registration.way.as_ref()?;
            (*until > self.time && is_target(&route.target)).then_some((registration, route))
        };
        let holder = |home| self.home(home).and_then(|home| home.holder);
        let distance = |registration: &OutboundRegistration| {
            u8::from(registration.home != home)
                + u8::from(holder(registration.home) != holder(home))
        };
        all.filter_map(unexpired_route)
            .min_by_key(|(registration, _)| {
                (
                    holder(registration.home).is_none() || !registration.is_bound(self.time),
                    distance(registration),
                )
            })
    }

    /// Whether the carrier's calls can arrive by a registration: its last REGISTER has succeeded, the binding has not
    /// expired, and a node holds its home.
    pub fn is_registered(&self, registration: &OutboundRegistration, now: ClusterTime) -> bool {
        let is_held = self
            .home(registration.home)
            .is_some_and(|home| home.holder.is_some());
        registration.is_bound(now) && registration.status == Some(200) && is_held
    }

    /// Whether a registration is claimed by the current holder of its home, so that no other node may make it.
    pub fn is_claimed(&self, registration: &OutboundRegistration) -> bool {
        if planted("claim-outlives-its-home") {
            return !registration.released;
        }
        !registration.released
            && self.holds(registration.node, registration.home, registration.epoch)
    }

    /// The home from which each account of a gateway is to be registered: at two nodes, as long as there are two. What
    /// can stay where it is stays; the rest goes by rendezvous hashing to nodes that have none of them.
    pub fn registration_homes(&self, gateway: &Gateway) -> Vec<Option<HomeId>> {
        let candidates = self.sender_candidates();
        let mut chosen = vec![None; gateway.accounts.len()];
        let mut taken: Vec<NodeId> = Vec::with_capacity(chosen.len());
        // Claimed registrations keep their node first. An unclaimed one may have moved with its home to such a node.
        for is_claimed in [true, false] {
            for (assigned, account) in chosen
                .iter_mut()
                .zip(1u8..)
                .filter(|(assigned, _)| assigned.is_none())
            {
                let known = self.outbound_registration(&gateway.name, account);
                let Some(known) =
                    known.filter(|registration| self.is_claimed(registration) == is_claimed)
                else {
                    continue;
                };
                let holds = |candidate: &&Candidate| {
                    candidate.homes.contains(&known.home) && !taken.contains(&candidate.node)
                };
                if let Some(candidate) = candidates.iter().find(holds) {
                    *assigned = Some(known.home);
                    taken.push(candidate.node);
                }
            }
        }
        for (assigned, account) in chosen
            .iter_mut()
            .zip(1u8..)
            .filter(|(assigned, _)| assigned.is_none())
        {
            let best = candidates.iter().min_by_key(|candidate| {
                let key = [gateway.name.as_bytes(), &[account]].concat();
                (
                    taken.contains(&candidate.node),
                    Reverse(score(b'r', &key, candidate.node)),
                    candidate.node,
                )
            });
            let Some(candidate) = best else { continue };
            taken.push(candidate.node);
            let known = self
                .outbound_registration(&gateway.name, account)
                .map(|registration| registration.home);
            *assigned = known
                .filter(|home| candidate.homes.contains(home))
                .or_else(|| candidate.homes.first().copied());
        }
        chosen
    }

    /// The nodes from which registrations and probes may be sent, each with the homes for that. Peers know the cluster
    /// by its floating homes, so the others are used only while no floating home is held.
    pub(super) fn sender_candidates(&self) -> Vec<Candidate> {
        if self.version().prefers_floating_homes() {
            let floating = self.floating_candidates();
            if !floating.is_empty() {
                return floating;
            }
        }
        self.all_candidates()
    }

    /// The holders of floating homes. A drained one counts until its homes have moved.
    fn floating_candidates(&self) -> Vec<Candidate> {
        let mut by_node: BTreeMap<NodeId, Vec<HomeId>> = BTreeMap::new();
        for (id, home) in self.roster.homes() {
            if let (Some(holder), Some(_)) = (home.holder, home.floating()) {
                by_node.entry(holder).or_default().push(*id);
            }
        }
        by_node
            .into_iter()
            .map(|(node, homes)| Candidate { node, homes })
            .collect()
    }

    /// The live nodes that are not drained, each with its homes. Floating homes come first: their bindings survive the node.
    fn all_candidates(&self) -> Vec<Candidate> {
        let candidate = |node: NodeId| {
            let held = || {
                self.roster
                    .homes()
                    .iter()
                    .filter(move |(_, home)| home.holder == Some(node))
            };
            let floating = held().filter(|(_, home)| home.floating().is_some());
            let fixed = held().filter(|(_, home)| home.floating().is_none());
            Candidate {
                node,
                homes: floating.chain(fixed).map(|(id, _)| *id).collect(),
            }
        };
        let alive = |drained: bool| {
            let nodes = self
                .roster
                .nodes()
                .iter()
                .filter(move |(_, node)| node.alive && node.drained.is_some() == drained);
            nodes
                .map(|(node, _)| candidate(*node))
                .filter(|candidate| !candidate.homes.is_empty())
        };
        let staying: Vec<Candidate> = alive(false).collect();
        // A node that is about to go is better than none.
        if staying.is_empty() {
            alive(true).collect()
        } else {
            staying
        }
    }

    pub(super) fn update_registration(
        &mut self,
        node: NodeId,
        update: &RegistrationUpdate,
    ) -> Result<(), Refused> {
        if !self.version().records_registrations() || !self.holds(node, update.home, update.epoch) {
            return Err(Refused::Stale);
        }
        let key = (update.gateway.clone(), update.account);
        let known = self.outbound_registrations.all.get(&key);
        let next = match &update.step {
            RegistrationStep::Claim { username, contact } => {
                self.after_claim(node, update, username, contact)?
            }
            step => {
                let is_owner = |registration: &&OutboundRegistration| {
                    self.is_claimed(registration)
                        && (registration.node, registration.home, registration.epoch)
                            == (node, update.home, update.epoch)
                };
                let is_supported = self.version().records_registration_routes()
                    || !matches!(step, RegistrationStep::Led { .. });
                let known = match known {
                    Some(known) if is_owner(&known) && is_supported => known,
                    _ => return Err(Refused::Stale),
                };
                self.after_step(known, step)
            }
        };
        self.outbound_registrations.set(&key, Some(next));
        Ok(())
    }

    fn after_claim(
        &self,
        node: NodeId,
        update: &RegistrationUpdate,
        name: &str,
        contact: &str,
    ) -> Result<OutboundRegistration, Refused> {
        let index = usize::from(update.account)
            .checked_sub(1)
            .ok_or(Refused::Stale)?;
        let gateway = self
            .resources
            .gateways
            .get(&update.gateway)
            .ok_or(Refused::Stale)?;
        let is_account = username(&self.resources, &update.gateway, update.account)
            .is_some_and(|username| username == name);
        let is_assigned = self
            .registration_homes(gateway)
            .get(index)
            .copied()
            .flatten()
            == Some(update.home);
        let known = self.outbound_registration(&update.gateway, update.account);
        let is_free = known.is_none_or(|registration| {
            !self.is_claimed(registration)
                || registration.node == node && registration.home == update.home
        });
        let mut may_claim = is_account && is_assigned && is_free;
        if planted("everyone-registers") {
            may_claim = true;
        }
        if !may_claim {
            return Err(Refused::Stale);
        }
        let fresh = OutboundRegistration {
            username: name.to_owned(),
            home: update.home,
            epoch: update.epoch,
            node,
            released: false,
            contact: contact.to_owned(),
            former: Vec::new(),
            target: None,
            status: None,
            expires: Default::default(),
            at: None,
            way: None,
        };
        let Some(known) = known else { return Ok(fresh) };
        if known.contact == contact {
            // The Contact is unchanged, so the registrar's binding stays valid for the new owner.
            return Ok(OutboundRegistration {
                home: update.home,
                epoch: update.epoch,
                node,
                released: false,
                ..known.clone()
            });
        }
        let mut former: Vec<String> = known.former.clone();
        former.push(known.contact.clone());
        if planted("former-contact-stays") {
            former.pop();
        }
        former.retain(|other| other != contact);
        former.drain(..former.len().saturating_sub(FORMER_MAX));
        // The registrar knows the account by its former Contact still, and its Service-Route is the account's.
        Ok(OutboundRegistration {
            former,
            way: known.way.clone(),
            ..fresh
        })
    }

    fn after_step(
        &self,
        known: &OutboundRegistration,
        step: &RegistrationStep,
    ) -> OutboundRegistration {
        let known = known.clone();
        match step {
            RegistrationStep::Bound {
                target,
                expires_s,
                at,
            } => OutboundRegistration {
                former: Vec::new(),
                target: Some(target.clone()),
                status: Some(200),
                expires: self.time + Duration::from_secs(u64::from(*expires_s)),
                at: Some(*at),
                ..known
            },
            RegistrationStep::Led { way, expires_s, at } => {
                let expires = self.time + Duration::from_secs(u64::from(*expires_s));
                OutboundRegistration {
                    former: Vec::new(),
                    target: Some(way.target.to_string()),
                    status: Some(200),
                    expires,
                    at: Some(*at),
                    way: Some(((**way).clone(), expires)),
                    ..known
                }
            }
            RegistrationStep::Failed { target, status, at } => {
                // RFC 3608 §6.1: a rejection discards the Service-Route. A timeout or a 5xx leaves it in place.
                let way = match status {
                    408 | 500..=599 => known.way.clone(),
                    _ => None,
                };
                OutboundRegistration {
                    target: Some(target.clone()),
                    status: Some(*status),
                    at: Some(*at),
                    way,
                    ..known
                }
            }
            RegistrationStep::Release => OutboundRegistration {
                released: true,
                ..known
            },
            // `after_claim` handles this step.
            RegistrationStep::Claim { .. } => known,
        }
    }
}

/// The name of an account that is to be registered.
fn username<'a>(resources: &'a Resources, gateway: &Name, account: u8) -> Option<&'a String> {
    let gateway = resources
        .gateways
        .get(gateway)
        .filter(|gateway| gateway.register)?;
    let index = usize::from(account).checked_sub(1)?;
    Some(&gateway.accounts.get(index)?.username)
}

fn digest((gateway, account): &Key, registration: &OutboundRegistration) -> u64 {
    let mut mixer = Mixer::new(b'e');
    mixer.bytes(gateway.as_bytes());
    mixer.bytes(registration.contact.as_bytes());
    for contact in &registration.former {
        mixer.bytes(contact.as_bytes());
    }
    let flags = u64::from(*account) << 1 | u64::from(registration.released);
    let status = registration.status.map_or(0, u64::from);
    for n in [
        flags,
        u64::from(registration.home.0),
        registration.epoch.0,
        registration.node.0,
        status,
        registration.expires.0,
    ] {
        mixer.number(n);
    }
    if let Some((way, until)) = &registration.way {
        mixer.bytes(way.target.to_string().as_bytes());
        mixer.bytes(way.address.to_string().as_bytes());
        for route in &way.route {
            mixer.bytes(route.as_bytes());
        }
        mixer.number(until.0);
    }
    mixer.finish()
}
