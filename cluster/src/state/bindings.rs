//! The registrations of trunk accounts: up to `access.bindings` each, and the newest replaces the oldest (RFC 3261 §10.3).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use imbl::{OrdMap, OrdSet};
use machine::ClusterTime;
use machine::museum::planted;
use record::NodeId;
use serde::{Deserialize, Serialize};
use trunk::{Accounts, Claims, Name, Resources, SipTarget, Transport, Trunk, changed_keys};

use super::State;
use super::digest::Mixer;
use crate::model::connections::Connection;
use crate::model::registration::{
    Binding, ContactUpdate, Device, Place, Rebind, Register, Registered,
};

/// A node reports a new connection within this time.
const CONNECTION_REPORTED_MS: u64 = 500;

/// An account: its trunk, and which of its accounts it is.
pub(super) type AccountKey = (Name, u16);

/// A binding: its account, and the id of its device.
type Key = (AccountKey, u32);

/// The bindings, and their digest.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub(super) struct Bindings {
    bound: OrdMap<Key, Arc<Binding>>,
    /// No binding expires before this time, so most batches skip the check.
    soonest: Option<ClusterTime>,
    /// The sum of one digest for each.
    digest: u64,
    /// The bindings that are probed with OPTIONS at each target; derived from `bound`.
    asked: OrdMap<SipTarget, OrdSet<Key>>,
    /// The expiry of each binding; derived from `bound`.
    ends: OrdSet<(ClusterTime, Key)>,
    /// Their source addresses; derived from `bound`.
    sources: Claims,
    /// Those that only their own connection reaches, by its remote address; derived from `bound`.
    connections: OrdSet<(SocketAddr, Key)>,
    /// The accounts that have changed since the index of members was last updated.
    changed: Vec<AccountKey>,
}

/// [`Bindings`] in a snapshot's head. That has any only before version 14, when each account has one.
#[derive(Serialize, Deserialize)]
struct Stored {
    bound: BTreeMap<AccountKey, Arc<Binding>>,
    soonest: Option<ClusterTime>,
    digest: u64,
}

impl From<Stored> for Bindings {
    fn from(
        Stored {
            bound,
            soonest,
            digest,
        }: Stored,
    ) -> Bindings {
        let mut all = Bindings::default();
        for (key, binding) in bound {
            all.put(key, binding);
        }
        Bindings {
            soonest,
            digest,
            ..all
        }
    }
}

impl From<Bindings> for Stored {
    fn from(
        Bindings {
            bound,
            soonest,
            digest,
            ..
        }: Bindings,
    ) -> Stored {
        Stored {
            bound: bound
                .into_iter()
                .map(|((account, _), binding)| (account, binding))
                .collect(),
            soonest,
            digest,
        }
    }
}

impl Bindings {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// The bindings of an account: by descending `q`, then the latest REGISTER first.
    pub(super) fn of(&self, trunk: &Name, account: u16) -> Vec<Arc<Binding>> {
        let key = |id| ((trunk.clone(), account), id);
        let mut all: Vec<_> = self
            .bound
            .range(key(0)..=key(u32::MAX))
            .map(|(_, binding)| binding.clone())
            .collect();
        all.sort_by_key(|binding| Reverse((binding.device.q, binding.refreshed())));
        all
    }

    /// The bindings of all accounts of a trunk.
    pub(super) fn of_trunk(&self, trunk: &Name) -> impl Iterator<Item = &Arc<Binding>> {
        let keys = ((trunk.clone(), 0), 0)..=((trunk.clone(), u16::MAX), u32::MAX);
        self.bound.range(keys).map(|(_, binding)| binding)
    }

    /// The accounts of a trunk that have a binding.
    pub(super) fn accounts_of(&self, trunk: &Name) -> BTreeSet<u16> {
        let keys = ((trunk.clone(), 0), 0)..=((trunk.clone(), u16::MAX), u32::MAX);
        let bound = self.bound.range(keys);
        bound.map(|(((_, account), _), _)| *account).collect()
    }

    /// All of them, by trunk and account.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&Name, u16, &Arc<Binding>)> {
        self.bound
            .iter()
            .map(|(((trunk, account), _), binding)| (trunk, *account, binding))
    }

    /// The bindings that are probed at this target, each with its trunk.
    pub(super) fn at(&self, target: &SipTarget) -> impl Iterator<Item = (&Name, &Arc<Binding>)> {
        let keys = self.asked.get(target).into_iter().flatten();
        keys.filter_map(|key| Some((&key.0.0, self.bound.get(key)?)))
    }

    /// The accounts of these bindings.
    pub(super) fn accounts_at(&self, target: &SipTarget) -> impl Iterator<Item = &AccountKey> {
        let keys = self.asked.get(target).into_iter().flatten();
        keys.map(|(account, _)| account)
    }

    pub(super) fn take_changed(&mut self) -> Vec<AccountKey> {
        std::mem::take(&mut self.changed)
    }

    /// Removes the expired bindings. Returns whether there were any.
    pub(super) fn forget(&mut self, now: ClusterTime) -> bool {
        if self.soonest.is_none_or(|soonest| soonest > now) {
            return false;
        }
        let before = self.bound.len();
        while let Some((_, key)) = self.ends.get_min().filter(|(at, _)| *at <= now).cloned() {
            self.remove(&key);
        }
        self.soonest = self.ends.get_min().map(|(at, _)| *at);
        self.bound.len() < before
    }

    /// Takes all bindings out, for a snapshot that holds them one by one.
    pub(super) fn take_all(
        &mut self,
    ) -> impl Iterator<Item = (AccountKey, Arc<Binding>)> + Send + use<> {
        let all = std::mem::replace(
            self,
            Bindings {
                soonest: self.soonest,
                ..Bindings::default()
            },
        );
        all.bound
            .into_iter()
            .map(|((account, _), binding)| (account, binding))
    }

    /// For a planted bug: drops the bindings whose REGISTER a node received.
    pub(super) fn drop_received_by(&mut self, node: NodeId) {
        self.retain(|_, binding| binding.node != node);
    }

    /// Whether the digest is that of its bindings.
    pub(super) fn is_consistent(&self) -> bool {
        let rows = self.bound.iter().map(|(key, binding)| digest(key, binding));
        self.digest == rows.fold(0, u64::wrapping_add)
    }

    pub(super) fn put(&mut self, account: AccountKey, binding: Arc<Binding>) {
        let key = (account, binding.device.id);
        self.remove(&key);
        self.digest = self.digest.wrapping_add(digest(&key, &binding));
        self.soonest = Some(
            self.soonest
                .map_or(binding.expires, |soonest| soonest.min(binding.expires)),
        );
        if let Some(target) = binding.place.probe_target() {
            self.asked.entry(target).or_default().insert(key.clone());
        }
        for at in sources(&binding.place) {
            self.sources.add(at, &key.0.0);
        }
        if binding.place.needs_connection() {
            self.connections
                .insert((binding.place.flow.remote, key.clone()));
        }
        self.ends.insert((binding.expires, key.clone()));
        self.changed.push(key.0.clone());
        self.bound.insert(key, binding);
    }

    fn remove(&mut self, key: &Key) {
        if let Some(old) = self.bound.remove(key) {
            self.changed.push(key.0.clone());
            self.digest = self.digest.wrapping_sub(digest(key, &old));
            self.ends.remove(&(old.expires, key.clone()));
            self.connections
                .remove(&(old.place.flow.remote, key.clone()));
            self.unindex_probe_target(key, &old.place);
            for at in sources(&old.place) {
                self.sources.remove(at, &key.0.0);
            }
        }
    }

    fn unindex_probe_target(&mut self, key: &Key, place: &Place) {
        let Some(target) = place.probe_target() else {
            return;
        };
        let is_last = self
            .asked
            .get_mut(&target)
            .is_some_and(|keys| keys.remove(key).is_some() && keys.is_empty());
        if is_last {
            self.asked.remove(&target);
        }
    }

    fn retain(&mut self, mut keep: impl FnMut(&Key, &Binding) -> bool) {
        let gone: Vec<_> = self
            .bound
            .iter()
            .filter(|(key, binding)| !keep(key, binding))
            .map(|(key, _)| key.clone())
            .collect();
        for key in &gone {
            self.remove(key);
        }
    }
}

impl State {
    /// The preferred binding of a trunk's account, counted from one.
    pub fn binding(&self, trunk: &Name, account: u16) -> Option<Arc<Binding>> {
        self.bindings_of(trunk, account).into_iter().next()
    }

    /// The unexpired bindings of an account, the preferred one first.
    pub fn bindings_of(&self, trunk: &Name, account: u16) -> Vec<Arc<Binding>> {
        let mut all = self.bindings.of(trunk, account);
        all.retain(|binding| binding.expires > self.time);
        all
    }

    /// The unexpired bindings of all accounts of a trunk.
    pub fn bindings_of_trunk(&self, trunk: &Name) -> impl Iterator<Item = &Arc<Binding>> {
        self.bindings
            .of_trunk(trunk)
            .filter(|binding| binding.expires > self.time)
    }

    /// All unexpired bindings, by trunk and account.
    pub fn bindings(&self) -> impl Iterator<Item = (&Name, u16, &Arc<Binding>)> {
        self.bindings
            .iter()
            .filter(|(_, _, binding)| binding.expires > self.time)
    }

    /// The newest binding that can be reached only over its connection from this address (RFC 5626 §5.3).
    ///
    /// A NAT may use one port towards several homes. If that leaves the trunk in doubt, there is none.
    pub fn binding_connected_from(
        &self,
        transport: Transport,
        remote: SocketAddr,
    ) -> Option<&Arc<Binding>> {
        let matching = || {
            self.bindings
                .connections
                .range((remote, ((Name::least(), 0), 0))..)
                .take_while(|(source, _)| *source == remote)
                .filter_map(|(_, key)| Some((&key.0.0, self.bindings.bound.get(key)?)))
                .filter(|(_, binding)| binding.place.flow.transport == transport)
        };
        let (trunk, newest) = matching().max_by_key(|(_, binding)| binding.refreshed())?;
        matching()
            .all(|(other, binding)| {
                other == trunk || binding.place.flow.local == newest.place.flow.local
            })
            .then_some(newest)
    }

    /// Whether the connection of a binding's REGISTER is open, as far as its node has reported.
    pub fn is_connected(&self, binding: &Binding, now: ClusterTime) -> bool {
        let Place { flow, home, .. } = binding.place;
        let connection = Connection {
            local: flow.local,
            remote: flow.remote,
        };
        let may_be_unreported = now.0 < binding.refreshed() + CONNECTION_REPORTED_MS;
        self.home(home)
            .is_some_and(|home| home.holder == Some(binding.node))
            && (may_be_unreported || self.connections.contains(home, connection))
    }

    /// The addresses from which trunks are registered.
    pub fn registered_sources(&self) -> &Claims {
        &self.bindings.sources
    }

    /// Whether a use of a nonce could be made now.
    pub fn is_unused(&self, proof: &auth::Use) -> bool {
        self.proofs.is_free(proof, self.time)
    }

    /// The number of nonces whose uses are remembered.
    pub fn nonces(&self) -> usize {
        self.proofs.len()
    }

    pub(super) fn register(&mut self, node: NodeId, register: &Register) -> Registered {
        if !self.use_nonce(&register.proof) {
            return Registered::Replayed;
        }
        let account = Accounts(&self.resources).get(&register.trunk, register.account);
        if account.is_none_or(|account| account.username != register.username) {
            return Registered::Unknown;
        }
        let trunk = &register.trunk;
        let account = register.account;
        let known = self.bindings.of(trunk, account);
        let is_concerned = |binding: &Binding| match &register.change {
            Rebind::Query => false,
            Rebind::Put(_) | Rebind::Remove(_) | Rebind::Clear => true,
            Rebind::Each(updates) => updates
                .iter()
                .any(|update| concerns(update, &register.call_id, binding)),
        };
        if known.iter().any(|binding| {
            is_concerned(binding)
                && binding.call_id == register.call_id
                && binding.cseq >= register.cseq
        }) {
            return Registered::OutOfOrder;
        }
        let added = self.added(node, register, &known);
        let others = known.iter().filter(|binding| match &register.change {
            Rebind::Remove(contact) => binding.place.contact != *contact,
            _ => !is_concerned(binding),
        });
        self.rebind((trunk, account), added, others.cloned().collect());
        Registered::Bound(self.bindings.of(trunk, account))
    }

    /// The bindings that a REGISTER creates or refreshes.
    fn added(
        &self,
        node: NodeId,
        register: &Register,
        known: &[Arc<Binding>],
    ) -> Vec<Arc<Binding>> {
        let bound = |place: &Place, device| {
            Arc::new(Binding {
                username: register.username.clone(),
                call_id: register.call_id.clone(),
                cseq: register.cseq,
                place: place.clone(),
                node,
                expires: self.time + Duration::from_secs(u64::from(place.expires_s)),
                device,
            })
        };
        let updates = match &register.change {
            Rebind::Put(place) => return vec![bound(place, Device::default())],
            Rebind::Each(updates) => updates,
            Rebind::Query | Rebind::Remove(_) | Rebind::Clear => return Vec::new(),
        };
        let mut added: Vec<Arc<Binding>> = Vec::new();
        for (update, place) in updates
            .iter()
            .filter_map(|update| Some((update, update.place.as_ref()?)))
        {
            let has = |all: &[Arc<Binding>], id| all.iter().any(|binding| binding.device.id == id);
            let refreshed = known.iter().find(|binding| {
                concerns(update, &register.call_id, binding) && !has(&added, binding.device.id)
            });
            let id = refreshed
                .map(|binding| binding.device.id)
                .unwrap_or_else(|| {
                    let mut mixer = Mixer::new(b'd');
                    mixer.bytes(update.contact.as_bytes());
                    mixer.number(self.time.0);
                    let mut id = mixer.finish() as u32;
                    while has(known, id) || has(&added, id) {
                        id = id.wrapping_add(1);
                    }
                    id
                });
            added.push(bound(
                place,
                Device {
                    id,
                    ..update.device.clone()
                },
            ));
        }
        added
    }

    /// Makes these the bindings of an account. Beyond the trunk's limit, those of `others` that were refreshed longest ago end.
    fn rebind(
        &mut self,
        (trunk, account): (&Name, u16),
        mut added: Vec<Arc<Binding>>,
        mut others: Vec<Arc<Binding>>,
    ) {
        let limit = self
            .resources
            .trunks
            .get(trunk)
            .map_or(1, |trunk| usize::from(trunk.access.bindings.max(1)));
        added.truncate(limit);
        others.sort_by_key(|binding| Reverse(binding.refreshed()));
        others.truncate(limit - added.len());
        let mut gone = self.bindings.of(trunk, account);
        gone.retain(|binding| {
            others
                .iter()
                .all(|other| other.device.id != binding.device.id)
        });
        for binding in &gone {
            self.bindings
                .remove(&((trunk.clone(), account), binding.device.id));
        }
        for binding in added {
            self.bindings.put((trunk.clone(), account), binding);
        }
        for binding in &gone {
            self.forget_health_of(&binding.place);
        }
    }

    /// Ends one binding of an account, or all of them.
    pub(super) fn unbind(&mut self, trunk: &Name, account: u16, device: Option<u32>) {
        let mut others = self.bindings.of(trunk, account);
        others.retain(|binding| device.is_some_and(|id| id != binding.device.id));
        self.rebind((trunk, account), Vec::new(), others);
    }

    /// A trunk has changed or is gone: an account that has another name or password is not registered any more, and a
    /// lower `access.bindings` applies at once.
    pub(super) fn follow_accounts(&mut self, old: &Trunk) {
        let new = self.resources.trunks.get(&old.name).cloned();
        for (old_account, number) in old.accounts.iter().zip(1..) {
            let new_account = Accounts(&self.resources).get(&old.name, number);
            if new_account.is_none_or(|new_account| {
                new_account.username != old_account.username
                    || (new_account.password != old_account.password
                        && self.version().records_moves())
            }) {
                self.unbind(&old.name, number, None);
            }
        }
        if new.is_some_and(|new| new.access.bindings < old.access.bindings) {
            for number in self.bindings.accounts_of(&old.name) {
                let bound = self.bindings.of(&old.name, number);
                self.rebind((&old.name, number), Vec::new(), bound);
            }
        }
    }

    /// The same for the accounts of members.
    pub(super) fn follow_member_accounts(&mut self, before: &Resources) {
        let after = self.resources.clone();
        for name in changed_keys(&before.members, &after.members) {
            if let Some(old) = before.members.get(name)
                && let Some(number) = old.account_number
                && Accounts(&after).get(&old.trunk, number) != old.account.as_deref()
            {
                self.unbind(&old.trunk, number, None);
            }
        }
    }

    /// Records the use of a nonce. `false` if it is a replay.
    pub(super) fn use_nonce(&mut self, proof: &auth::Use) -> bool {
        let mut is_lent = super::shards::borrower(self, proof).is_some();
        if planted("nonce-not-recalled") {
            is_lent = false;
        }
        if is_lent {
            return false;
        }

        let taken = self.proofs.take(proof, self.time);
        if taken {
            let mut mixer = Mixer::new(b'p');
            for n in [proof.issued.0, proof.salt, u64::from(proof.nc)] {
                mixer.number(n);
            }
            self.history = self.history.wrapping_add(mixer.finish());
        }
        taken
    }
}

/// The source of a REGISTER. A connection comes from an ephemeral port, so the port at which its device listens counts too.
fn sources(place: &Place) -> impl Iterator<Item = SocketAddr> {
    let source = place.flow.remote;
    let listening = SocketAddr::new(
        source.ip(),
        place.port.unwrap_or(place.transport.default_port()),
    );
    std::iter::once(source).chain((place.flow.transport != Transport::Udp).then_some(listening))
}

/// Whether a Contact of the REGISTER with this Call-ID refreshes, replaces or removes a binding.
fn concerns(update: &ContactUpdate, call_id: &str, binding: &Binding) -> bool {
    let is_same_uri = update.contact == binding.place.contact;
    match (&update.device.instance, &binding.device.instance) {
        // A device that has moved may remove its old Contact after it has registered the new one.
        (Some(new), Some(known)) => new == known && (is_same_uri || update.place.is_some()),
        // Devices behind different NATs may have the same private address.
        _ => {
            let Place {
                behind_nat, flow, ..
            } = &binding.place;
            is_same_uri
                && (!behind_nat || flow.remote.ip() == update.source || binding.call_id == call_id)
        }
    }
}

fn digest(((trunk, account), _): &Key, binding: &Binding) -> u64 {
    let mut mixer = Mixer::new(b'b');
    mixer.bytes(trunk.as_bytes());
    mixer.bytes(binding.call_id.as_bytes());
    mixer.bytes(binding.place.contact.as_bytes());
    for n in [
        u64::from(*account),
        u64::from(binding.cseq),
        binding.expires.0,
    ] {
        mixer.number(n);
    }
    if binding.device != Device::default() {
        mixer.number(u64::from(binding.device.id) << 16 | u64::from(binding.device.q));
        mixer.bytes(
            binding
                .device
                .instance
                .as_deref()
                .unwrap_or_default()
                .as_bytes(),
        );
    }
    mixer.finish()
}
