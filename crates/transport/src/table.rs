//! The table of open connections, their origin, and the choice of which to evict at a limit.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use crate::StreamLimits;
use crate::connection::Connection;
use crate::streams::Peer;
use crate::tls::{ClientCertificate, Names};

/// All open connections. Ids rise, so the smallest id is the oldest connection.
#[derive(Default)]
pub(crate) struct Table {
    last_id: u64,
    by_id: BTreeMap<u64, Arc<Connection>>,
    by_peer: BTreeSet<(SocketAddr, SocketAddr, u64)>,
    strangers: BTreeSet<u64>,
    strangers_by_address: BTreeMap<IpAddr, BTreeSet<u64>>,
    /// Known peers' connections beyond `connections_max`.
    surplus: BTreeSet<u64>,
    /// Known peers' connections within `connections_max`.
    regular_by_address: BTreeMap<IpAddr, BTreeSet<u64>>,
    /// The connections among `strangers` and `surplus` that have carried an emergency call.
    protected: BTreeSet<u64>,
    /// The regular connections that have carried an emergency call. They never move to the reserve.
    pinned: BTreeSet<u64>,
    /// Counts the changes among the connections of known peers.
    known_version: u64,
}

/// The connections of strangers, and those of known peers, that are kept beyond `connections_max`: a new one may bring an
/// emergency call. One of each kind makes room for the newest.
const RESERVE: usize = 64;
/// The number of protected connections. The rest of the reserve stays for new ones, whose request is not known yet.
const PROTECTED_MAX: usize = RESERVE / 2;

impl Table {
    /// The id for a new connection.
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// The connections to evict before another one from `address` is admitted.
    pub(crate) fn make_room(&self, limits: &StreamLimits, address: IpAddr) -> Vec<Arc<Connection>> {
        let mut evicted: Vec<u64> = Vec::new();
        let same = self.strangers_by_address.get(&source_key(address));
        if let Some(same) = same
            && same.len() >= limits.strangers_per_address_max
        {
            evicted.extend(same.first());
        } else if self.strangers.len() >= limits.strangers_max {
            evicted.extend(self.strangers.first());
        }
        if self.by_id.len() >= limits.connections_max
            && self.strangers.len() >= RESERVE
            && evicted.is_empty()
        {
            evicted.extend(self.strangers.first());
        }
        evicted.extend(self.beyond_reserve());
        evicted
            .iter()
            .filter_map(|id| self.by_id.get(id).cloned())
            .collect()
    }

    /// The connections of known peers for which the reserve has no room: unprotected ones first, among them those of the
    /// address that has the most, and among those the oldest. So a peer's flood closes its own connections.
    fn beyond_reserve(&self) -> Vec<u64> {
        let excess = self.surplus.len().saturating_sub(RESERVE);
        if excess == 0 {
            return Vec::new();
        }
        let mut by_address: BTreeMap<IpAddr, Vec<u64>> = BTreeMap::new();
        for connection in self.surplus.iter().filter_map(|id| self.by_id.get(id)) {
            by_address
                .entry(source_key(connection.remote.ip()))
                .or_default()
                .push(connection.id);
        }
        let mut ranked = Vec::new();
        for ids in by_address.values() {
            for (older, id) in ids.iter().enumerate() {
                ranked.push((self.protected.contains(id), Reverse(ids.len() - older), *id));
            }
        }
        ranked.sort_unstable();
        ranked
            .into_iter()
            .take(excess)
            .map(|(_, _, id)| id)
            .collect()
    }

    /// Whether a peer's connection is open and not protected.
    pub(crate) fn is_evictable(&self, peer: Peer) -> bool {
        let id = peer.connection;
        !self.protected.contains(&id)
            && !self.pinned.contains(&id)
            && self
                .by_id(id)
                .is_some_and(|connection| connection.remote == peer.remote)
    }

    /// Keeps a connection out of the reserve, or makes it the last of the reserve to be closed.
    pub(crate) fn protect(&mut self, peer: Peer) {
        if !self.is_evictable(peer) {
            return;
        }
        if !self.surplus.contains(&peer.connection) && !self.strangers.contains(&peer.connection) {
            self.pinned.insert(peer.connection);
            return;
        }
        if self.protected.len() >= PROTECTED_MAX {
            self.protected.pop_first();
        }
        self.protected.insert(peer.connection);
    }

    /// Adds a connection.
    pub(crate) fn insert(&mut self, connection: Arc<Connection>, known: bool) {
        let id = connection.id;
        self.by_peer
            .insert((connection.local, connection.remote, id));
        if known {
            self.known_version += 1;
            self.add_regular(id, connection.remote.ip());
        } else {
            self.strangers.insert(id);
            let address = source_key(connection.remote.ip());
            self.strangers_by_address
                .entry(address)
                .or_default()
                .insert(id);
        }
        self.by_id.insert(id, connection);
    }

    /// Notes that a known source has sent a message on a connection. It is no longer evicted, unless it is in the reserve.
    pub(crate) fn promote(&mut self, limits: &StreamLimits, connection: &Connection) {
        self.known_version += 1;
        let is_full = self.by_id.len() - self.strangers.len() >= limits.connections_max;
        if !self.strangers.contains(&connection.id) {
            return;
        }
        if !is_full || self.free_slot_for(connection.remote.ip()) {
            self.add_regular(connection.id, connection.remote.ip());
        } else {
            self.surplus.insert(connection.id);
        }
        self.remove_stranger(connection);
    }

    /// Moves the newest connection of the address that has the most to the reserve, if it then still has as many as `address`.
    /// So one address may fill the table, but only while no other needs a slot.
    fn free_slot_for(&mut self, address: IpAddr) -> bool {
        let own = self
            .regular_by_address
            .get(&source_key(address))
            .map_or(0, BTreeSet::len);
        let Some(largest) = self
            .regular_by_address
            .values_mut()
            .max_by_key(|ids| ids.len())
        else {
            return false;
        };
        if largest.len() < own + 2 {
            return false;
        }
        let mut newest_first = largest.iter().rev().copied();
        let Some(newest) = newest_first.find(|id| !self.pinned.contains(id)) else {
            return false;
        };
        largest.remove(&newest);
        self.surplus.insert(newest);
        true
    }

    fn add_regular(&mut self, id: u64, address: IpAddr) {
        self.regular_by_address
            .entry(source_key(address))
            .or_default()
            .insert(id);
        if self.protected.remove(&id) {
            self.pinned.insert(id);
        }
    }

    fn remove_stranger(&mut self, connection: &Connection) {
        if self.strangers.remove(&connection.id) {
            remove_from(&mut self.strangers_by_address, connection);
        }
    }

    /// Removes a connection.
    pub(crate) fn remove(&mut self, connection: &Connection) {
        let was_known =
            self.by_id.remove(&connection.id).is_some() && !self.strangers.contains(&connection.id);
        if was_known {
            self.known_version += 1;
        }
        self.protected.remove(&connection.id);
        self.pinned.remove(&connection.id);
        if was_known && !self.surplus.remove(&connection.id) {
            remove_from(&mut self.regular_by_address, connection);
            // The oldest of the reserve now has a slot within the limit.
            if let Some(oldest) = self.surplus.pop_first().and_then(|id| self.by_id.get(&id)) {
                self.add_regular(oldest.id, oldest.remote.ip());
            }
        }
        self.remove_stranger(connection);
        self.by_peer
            .remove(&(connection.local, connection.remote, connection.id));
    }

    /// An open connection by its id.
    pub(crate) fn by_id(&self, id: u64) -> Option<&Arc<Connection>> {
        self.by_id.get(&id)
    }

    /// The open connections between two addresses, newest first.
    pub(crate) fn between(&self, peer: Peer) -> impl Iterator<Item = &Arc<Connection>> {
        let local = peer.local;
        let remote = peer.remote;
        let all = self
            .by_peer
            .range((local, remote, 0)..=(local, remote, u64::MAX))
            .rev();
        all.filter_map(|(_, _, id)| self.by_id.get(id))
    }

    /// The connection that a peer names by its number. A number from another process must not select a different peer's
    /// connection.
    pub(crate) fn numbered(&self, peer: Peer, message: &[u8]) -> Option<&Arc<Connection>> {
        let is_same_peer = |connection: &&Arc<Connection>| {
            connection.is_secure() == peer.secure
                && connection.local == peer.local
                && connection.remote.ip() == peer.remote.ip()
        };
        self.by_id(peer.connection)
            .filter(is_same_peer)
            .filter(|connection| connection.can_send(message))
    }

    /// Any connection that may carry a message to a peer.
    pub(crate) fn find(
        &self,
        peer: Peer,
        message: &[u8],
        names: Option<&Names>,
        ours: &ClientCertificate,
    ) -> Option<&Arc<Connection>> {
        self.between(peer).find(|connection| {
            connection.may_carry_for(peer, names, ours) && connection.can_send(message)
        })
    }

    /// The connections of known peers.
    pub(crate) fn known(&self) -> impl Iterator<Item = &Connection> {
        self.by_id
            .values()
            .map(Arc::as_ref)
            .filter(|connection| !self.strangers.contains(&connection.id))
    }

    pub(crate) const fn known_version(&self) -> u64 {
        self.known_version
    }

    /// All connections, oldest first.
    pub(crate) fn all(&self) -> Vec<Arc<Connection>> {
        self.by_id.values().cloned().collect()
    }

    /// The number of open connections, and how many of them are from unknown sources.
    pub(crate) fn len(&self) -> (usize, usize) {
        (self.by_id.len(), self.strangers.len())
    }
}

fn remove_from(by_address: &mut BTreeMap<IpAddr, BTreeSet<u64>>, connection: &Connection) {
    let address = source_key(connection.remote.ip());
    if let Some(same) = by_address.get_mut(&address) {
        same.remove(&connection.id);
        if same.is_empty() {
            by_address.remove(&address);
        }
    }
}

/// The key by which connections are counted: an IPv4 address, or an IPv6 /64, since a subscriber has a whole one.
fn source_key(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from(u128::from(v6) & !u128::from(u64::MAX))),
    }
}
