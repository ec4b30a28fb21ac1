//! The SIP sockets of all homes of the cluster, so that a call can send from those of another.
//!
//! Those of floating homes follow from the replicated state and the node file. Each node reports those at its own addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use call::{Entry, Flow, HomeId, NodeId};
use cluster::{FloatingHome, HomeKind};
use trunk::Transport;

use crate::lock;
use crate::site::Site;
use crate::site::lease::Lease;
use crate::site::networks::SipSocket;

/// The sockets of all homes, and their holders.
pub(crate) struct SocketDirectory {
    site: Arc<Site>,
    lease: Arc<Lease>,
    fixed: Mutex<BTreeMap<NodeId, Sockets>>,
    /// A cache, with the description from which each entry was made.
    floating: Mutex<BTreeMap<HomeId, (FloatingHome, Sockets)>>,
}

type Sockets = Arc<[SipSocket]>;

impl SocketDirectory {
    pub(crate) fn new(site: Arc<Site>, lease: Arc<Lease>) -> SocketDirectory {
        let directory = SocketDirectory {
            site,
            lease,
            fixed: Mutex::default(),
            floating: Mutex::default(),
        };
        if let Ok(own) = directory.site.config.own_home() {
            directory.insert(directory.site.cluster.node(), SipSocket::all_of(&own));
        }
        directory
    }

    /// Whether the lease lets this node send from a socket now.
    pub(crate) fn may_send_from(&self, local: SocketAddr) -> bool {
        self.lease.may_send_from(local)
    }

    /// Notes the sockets at a node's own addresses.
    pub(crate) fn insert(&self, node: NodeId, sockets: Vec<SipSocket>) {
        lock(&self.fixed).insert(node, sockets.into());
    }

    /// The sockets at a node's own addresses; none until it has reported them.
    pub(crate) fn of_node(&self, node: NodeId) -> Sockets {
        lock(&self.fixed).get(&node).cloned().unwrap_or_default()
    }

    /// The sockets of a home, held or not.
    pub(crate) fn of_home(&self, id: HomeId, kind: &HomeKind) -> Sockets {
        let home = match kind {
            HomeKind::Fixed { of } => return self.of_node(*of),
            HomeKind::Floating(home) => home,
        };
        let mut cache = lock(&self.floating);
        if let Some((known, sockets)) = cache.get(&id)
            && known == home
        {
            return sockets.clone();
        }
        let sockets: Sockets = SipSocket::all_of(&self.site.config.floating_home(home)).into();
        cache.insert(id, (home.clone(), sockets.clone()));
        sockets
    }

    /// The socket with a [shared address](SipSocket::shared), and its node, if its home is held.
    pub(crate) fn find(
        &self,
        transport: Transport,
        local: SocketAddr,
    ) -> Option<(NodeId, SipSocket)> {
        self.site.cluster.read(|state| {
            state.homes().find_map(|(id, home)| {
                let holder = home.holder?;
                let sockets = self.of_home(id, &home.kind);
                let socket = sockets
                    .iter()
                    .find(|socket| socket.is_at(transport, local))?;
                Some((holder, socket.clone()))
            })
        })
    }

    /// The floating home that has a socket at this address, held or not.
    pub(crate) fn entry_at(&self, local: SocketAddr) -> Option<Entry> {
        let (home, sockets) = self.site.cluster.read(|state| {
            let floating = state.homes().filter(|(_, home)| home.floating().is_some());
            floating
                .map(|(id, home)| (id, self.of_home(id, &home.kind)))
                .find(|(_, sockets)| sockets.iter().any(|socket| socket.bound == local))
        })?;
        let mut entry = Entry {
            home,
            addresses: Vec::new(),
            interfaces: Vec::new(),
        };
        for socket in sockets.iter() {
            entry.addresses.push((socket.transport, socket.bound));
            if !entry.interfaces.contains(&socket.interface) {
                entry.interfaces.push(socket.interface.clone());
            }
        }
        Some(entry)
    }

    /// As [`find`](Self::find), if the calls of one of this node's homes may use it now.
    pub(crate) fn usable(
        &self,
        home: HomeId,
        transport: Transport,
        local: SocketAddr,
    ) -> Option<SipSocket> {
        if !self
            .site
            .cluster
            .read(|state| state.version().shares_sockets())
        {
            return None;
        }
        let (holder, socket) = self.find(transport, local)?;
        // Without a majority, only this node's own addresses and kept ones send.
        let can_send = !self.lease.is_cut_off()
            || (holder == self.site.cluster.node() && self.lease.answers_at(socket.bound.ip()));
        // A leg gains nothing by moving to a mute home, and its held requests would leave from the wrong address.
        (can_send || self.needs_lease(home)).then_some(socket)
    }

    /// Whether no socket of a home sends without a lease.
    fn needs_lease(&self, id: HomeId) -> bool {
        let cluster = &self.site.cluster;
        let Some(sockets) = cluster.read(|state| Some(self.of_home(id, &state.home(id)?.kind)))
        else {
            return true;
        };
        !sockets
            .iter()
            .any(|socket| self.lease.answers_at(socket.bound.ip()))
    }

    /// The shared address for the local end of a node's flow.
    pub(crate) fn shared(&self, node: NodeId, flow: Flow) -> SocketAddr {
        if !flow.local.ip().is_unspecified() {
            return flow.local;
        }
        let sockets = self.of_node(node);
        let socket = sockets.iter().find(|socket| socket.bound == flow.local);
        socket.map_or(flow.local, SipSocket::shared)
    }
}
