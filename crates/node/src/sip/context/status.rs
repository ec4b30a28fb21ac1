//! The state of a home that this node holds.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use call::{Connection, Context, Entry, HomeId, HomeStatus, Interface, NodeId};
use cluster::Cluster;
use env::Clock;
use machine::Instant;
use trunk::{Features, Name, Transport};

use crate::lock;
use crate::runtime::pool::Pool;
use crate::sip::forwarding::socket_directory::SocketDirectory;
use crate::site::home::Homes;
use crate::site::home_ports::HomePorts;
use crate::site::networks::SipSocket;

/// A home's connections, ports and address at this node.
pub(crate) struct HeldHome {
    pub(crate) home: HomeId,
    pub(crate) cluster: Cluster,
    pub(crate) sockets: Arc<SocketDirectory>,
    /// They contain this one.
    pub(crate) homes: Weak<Homes>,
    pub(crate) streams: transport::Streams,
    pub(crate) network: Arc<dyn env::Network>,
    pub(crate) relay: Arc<dyn env::Relay>,
    pub(crate) ports: Arc<HomePorts>,
    /// The transcoded streams of each tenant at this node.
    pub(crate) transcoding: Pool,
    /// While a hook moves the home's addresses: how long its calls wait for them.
    pub(crate) awaited: Arc<Mutex<Option<Duration>>>,
    /// How long a former holder may keep the home's address without a lease.
    pub(crate) kept_for: Option<Duration>,
    pub(crate) clock: Arc<dyn Clock>,
    /// Present if the home's former holder has died.
    pub(crate) death: Option<Death>,
}

/// The death of a home's former holder.
#[derive(Clone, Copy)]
pub(crate) struct Death {
    /// When that node was last known to run.
    pub(crate) seen_at: Instant,
    pub(crate) taken_over_at: Instant,
}

impl HomeStatus for HeldHome {
    fn features(&self) -> Features {
        self.cluster.read(cluster::State::version).features()
    }

    fn has_waiting_room(&self, trunk: &Name) -> bool {
        let resources = self.cluster.read(|state| state.resources().clone());
        self.ports.has_waiting_room(trunk, &resources)
    }

    fn has_codec_capacity(&self, tenant: Option<&Name>) -> bool {
        if !self.relay.has_codec_capacity() {
            return false;
        }
        match tenant {
            Some(tenant) if self.cluster.read(|state| state.resources().has_shares()) => {
                let usage = self.relay.usage();
                self.transcoding
                    .allows(tenant, 1, usage.costly_max.saturating_sub(usage.costly))
            }
            _ => true,
        }
    }

    fn has_lease(&self) -> bool {
        self.cluster.may_send()
    }

    fn may_send_from(&self, local: SocketAddr) -> bool {
        self.sockets.may_send_from(local)
    }

    fn is_open(&self, connection: Connection) -> bool {
        self.streams.is_open(connection.into())
    }

    fn source_towards(&self, peer: SocketAddr) -> Option<IpAddr> {
        self.network.source_towards(peer)
    }

    fn former_holder_seen_at(&self) -> Option<Instant> {
        let death = self.death?;
        (self.clock.now().since(death.taken_over_at) < TAKEOVER_MAX).then_some(death.seen_at)
    }

    fn floating_retention(&self) -> Option<Duration> {
        let kept_for = self.kept_for?;
        let has_dead_node = self.cluster.read(|state| {
            state
                .nodes()
                .any(|(id, node)| !node.alive && !state.is_witness(id))
        });
        has_dead_node.then_some(kept_for)
    }

    fn awaits_address(&self) -> Option<Duration> {
        *lock(&self.awaited)
    }

    fn shared_interface(&self, transport: Transport, local: SocketAddr) -> Option<Interface> {
        Some(self.sockets.usable(self.home, transport, local)?.interface)
    }

    fn is_registration_lost(&self, transport: Transport, remote: SocketAddr) -> bool {
        self.cluster.read(|state| {
            let Some(binding) = state.binding_connected_from(transport, remote) else {
                return false;
            };
            state.home(binding.place.home).and_then(|home| home.holder) != Some(binding.node)
        })
    }

    fn sockets_of(&self, node: NodeId, transport: Transport) -> Vec<SocketAddr> {
        let sockets = self.sockets.of_node(node);
        sockets
            .iter()
            .filter(|socket| socket.transport == transport)
            .map(SipSocket::shared)
            .collect()
    }

    fn own_home(&self) -> Option<Arc<Context>> {
        let node = Some(self.cluster.node());
        let id = self.cluster.read(|state| {
            let (id, _) = state
                .homes()
                .find(|(_, home)| home.holder == node && home.floating().is_none())?;
            Some(id)
        })?;
        Some(self.homes.upgrade()?.get(id)?.context())
    }

    fn entry_at(&self, local: SocketAddr) -> Option<Entry> {
        self.sockets.entry_at(local)
    }

    fn is_held(&self, home: HomeId) -> bool {
        self.cluster
            .read(|state| state.home(home).is_some_and(|home| home.holder.is_some()))
    }
}

impl fmt::Debug for HeldHome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HeldHome").finish_non_exhaustive()
    }
}

/// A call that is rebuilt later than this after a takeover has been carried here.
const TAKEOVER_MAX: Duration = Duration::from_secs(5);
