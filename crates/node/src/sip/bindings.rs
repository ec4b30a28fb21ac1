//! The bindings of accounts and the status of targets, as call planning sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::HomeId;
use cluster::{Binding, Cluster};
use env::Clock;
use machine::Instant;
use trunk::{Bindings, Claims, Host, Name, Registered, Registration, SipTarget, Transport};

use crate::lock;
use crate::runtime::pool::Pool;
use crate::sip::reconnections::Reconnections;
use crate::sip::silent_contacts::SilentContacts;
use crate::sip::target_names::TargetNames;
use crate::site::Site;
use crate::site::home_ports::HomePorts;

/// Reads the replicated state for the calls of a home.
pub(crate) struct HomeBindings {
    pub(crate) cluster: Cluster,
    pub(crate) home: HomeId,
    pub(crate) streams: transport::Streams,
    /// Addresses to which a TCP connection failed recently.
    pub(crate) undialled: Arc<ExpiringAddresses>,
    /// Hosts that have sent 503 with Retry-After.
    pub(crate) resting: Arc<ExpiringAddresses>,
    pub(crate) silent_contacts: Arc<SilentContacts>,
    pub(crate) reconnections: Arc<Reconnections>,
    pub(crate) network: Arc<dyn env::Network>,
    pub(crate) relay: Arc<dyn env::Relay>,
    pub(crate) ports: Arc<HomePorts>,
    /// The transcoded streams of each tenant at this node.
    pub(crate) transcoding: Pool,
    pub(crate) target_names: Arc<TargetNames>,
    pub(crate) tenant_networks: Vec<ipnet::IpNet>,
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

/// A call that is rebuilt later than this after a takeover has been carried here.
const TAKEOVER_MAX: Duration = Duration::from_secs(5);

impl HomeBindings {
    /// The next hop to a binding from this home.
    fn registered(&self, binding: &Binding) -> Registered {
        let place = &binding.place;
        let flow = binding.place.flow;
        let is_direct = place.path.is_empty();
        // RFC 5626 §4.3: nothing listens at such a Contact.
        let names_connection = flow.transport == Transport::Tcp
            && (place.host.ip(), place.port) == (Some(flow.remote.ip()), Some(flow.remote.port()))
            && sip::Uri::parse(place.contact.as_bytes())
                .is_ok_and(|uri| uri.param(b"ob").is_some());
        let mut found = Registered {
            uri: place.contact.clone(),
            host: place.host.clone(),
            port: place.port,
            transport: place.transport,
            route: place.path.clone(),
            is_source: place.behind_nat
                || (is_direct && (flow.transport == Transport::Tls || names_connection)),
        };
        // While the connection of its REGISTER is open, that is the route to the account, regardless of its Contact
        // (RFC 5626 §5.3).
        let is_over_tcp =
            is_direct && (flow.transport, place.transport) == (Transport::Tcp, Transport::Tcp);
        if is_over_tcp
            && place.home == self.home
            && self.streams.is_connected(flow.local, flow.remote)
        {
            found.host = Host::Ip(flow.remote.ip().to_canonical());
            found.port = Some(flow.remote.port());
        }
        if found.is_source
            && let Some(new) = self.reconnections.get(flow.remote)
            && new.has_same_ends(flow)
            && self.streams.is_open(new.connection)
            && !self.streams.is_connected(flow.local, flow.remote)
        {
            found.port = Some(new.remote.port());
        }
        found
    }
}

impl Bindings for HomeBindings {
    fn of(&self, trunk: &Name, account: u8) -> Option<Registered> {
        self.cluster
            .read(|state| state.binding(trunk, account))
            .map(|binding| self.registered(&binding))
    }

    fn all_of(&self, trunk: &Name, account: u8) -> Vec<(u32, Registered)> {
        let all = self.cluster.read(|state| state.bindings_of(trunk, account));
        all.iter()
            .map(|binding| (binding.device.id, self.registered(binding)))
            .collect()
    }

    fn is_down(&self, target: &SipTarget) -> bool {
        let rests = || target.address().is_some_and(|at| self.resting.has(at));
        self.cluster.read(|state| state.down(target).is_some()) || rests()
    }

    fn demotion(&self, gateway: &Name) -> Option<trunk::Demotion> {
        self.cluster.read(|state| state.demotion(gateway))
    }

    fn is_silent(&self, host: trunk::Hop) -> bool {
        self.silent_contacts.contains(host)
    }

    fn rests(&self, address: SocketAddr) -> bool {
        self.resting.has(address)
    }

    fn may_connect_by_tcp(&self, address: SocketAddr) -> bool {
        !self.undialled.has(address)
    }

    fn led(&self, gateway: &Name, target: &SipTarget) -> Option<Registration> {
        self.cluster.read(|state| {
            let (registration, way) = state.way(gateway, target, self.home)?;
            Some(Registration {
                route: way.route.clone(),
                user: registration.username.clone(),
            })
        })
    }

    fn runs_flows(&self) -> bool {
        self.cluster.read(|state| state.version().runs_flows())
    }

    fn bills_forwards(&self) -> bool {
        self.cluster.read(|state| state.version().bills_forwards())
    }

    fn callees_of(&self, caller: &str) -> Vec<Name> {
        self.cluster.read(|state| state.callees_of(caller))
    }

    fn awaits_callback(&self, trunk: &Name) -> bool {
        self.cluster.read(|state| state.awaits_callback(trunk))
    }

    fn has_numbered_fields(&self) -> bool {
        self.cluster
            .read(|state| state.version().has_numbered_fields())
    }

    fn matching(&self) -> trunk::Matching {
        self.cluster.read(|state| state.version().matching())
    }

    fn has_ratings(&self) -> bool {
        self.cluster.read(|state| state.version().has_ratings())
    }

    fn has_waiting_room(&self, trunk: &Name) -> bool {
        let resources = self.cluster.read(|state| state.resources().clone());
        self.ports.has_waiting_room(trunk, &resources)
    }

    fn paused_tenants(&self, call: u64) -> Vec<Option<Name>> {
        self.cluster
            .read(cluster::State::live)
            .paused_tenants(call::CallId(call))
    }

    fn deleted_parties(&self, call: u64) -> Vec<trunk::PartyResource> {
        self.cluster
            .read(|state| state.deleted_parties(call::CallId(call)).to_vec())
    }

    fn passes_channels(&self) -> bool {
        self.cluster.read(|state| state.version().passes_channels())
    }

    fn deleted_tenant(&self, call: u64, name: &Name) -> Option<trunk::TenantId> {
        self.cluster
            .read(cluster::State::owners)
            .deleted_tenant(call::CallId(call), name)
    }

    fn handed_over_trunks(&self, call: u64) -> Vec<Name> {
        self.cluster
            .read(cluster::State::owners)
            .handed_over(call::CallId(call))
    }

    fn separates_tenants(&self) -> bool {
        self.cluster
            .read(|state| state.version().separates_tenants())
    }

    fn records_events(&self) -> bool {
        self.cluster.read(|state| state.version().records_events())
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

    fn may_reach(&self, address: IpAddr) -> bool {
        trunk::may_reach(address, &self.tenant_networks)
    }

    fn registered_sources(&self) -> Claims {
        self.cluster
            .read(|state| state.registered_sources().clone())
    }

    fn sources_behind(&self, trunk: &Name, next_hop: &Host) -> Vec<IpAddr> {
        self.cluster.read(|state| {
            let accounts = state
                .resources()
                .trunks
                .get(trunk)
                .map_or(0, |trunk| trunk.accounts.len());
            (1..=u8::MAX)
                .take(accounts)
                .flat_map(|account| state.bindings_of(trunk, account))
                .filter(|binding| binding.place.host == *next_hop)
                .map(|binding| binding.place.flow.remote.ip())
                .collect()
        })
    }

    fn resolved_targets(&self) -> Claims {
        self.target_names.claims()
    }

    fn is_cluster_address(&self, address: IpAddr) -> bool {
        let is_floating = self.cluster.read(|state| {
            state
                .homes()
                .filter_map(|(_, home)| home.floating())
                .any(|home| home.address == address)
        });
        is_floating
            || self
                .cluster
                .status()
                .members
                .iter()
                .any(|member| member.at.is_some_and(|at| at.ip() == address))
    }

    fn restricts_targets(&self) -> bool {
        self.cluster
            .read(|state| state.version().restricts_targets())
    }

    fn is_open(&self, connection: u64) -> bool {
        self.streams.is_open(connection)
    }

    fn records_reinvites(&self) -> bool {
        self.cluster
            .read(|state| state.version().records_reinvites())
    }

    fn records_moves(&self) -> bool {
        self.cluster.read(|state| state.version().records_moves())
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
        let has_dead_node = self
            .cluster
            .read(|state| state.nodes().any(|(_, node)| !node.alive));
        has_dead_node.then_some(kept_for)
    }

    fn awaits_address(&self) -> Option<Duration> {
        *lock(&self.awaited)
    }
}

/// A set of addresses whose entries expire.
pub(crate) struct ExpiringAddresses {
    clock: Arc<dyn Clock>,
    until: Mutex<BTreeMap<SocketAddr, Instant>>,
}

impl ExpiringAddresses {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Arc<ExpiringAddresses> {
        Arc::new(ExpiringAddresses {
            clock,
            until: Mutex::default(),
        })
    }

    /// Whether the address is in the set now.
    pub(crate) fn has(&self, address: SocketAddr) -> bool {
        let now = self.clock.now();
        lock(&self.until)
            .get(&address)
            .is_some_and(|until| now < *until)
    }

    /// Adds an address for the time `lasts`.
    pub(crate) fn note(&self, address: SocketAddr, lasts: Duration) {
        let now = self.clock.now();
        let mut until = lock(&self.until);
        if until.len() >= ENTRIES_MAX {
            until.retain(|_, until| now < *until);
        }
        if until.len() < ENTRIES_MAX {
            until.insert(address, now + lasts);
        }
    }
}

/// After a failed TCP connection, the time for which a large message alone does not cause another attempt.
pub(crate) const UNDIALLED: Duration = Duration::from_secs(600);
const ENTRIES_MAX: usize = 4_096;

/// A cached set of the addresses at which accounts are registered. Unauthenticated requests query it, so it must be
/// cheap.
pub(crate) struct RegisteredAddresses {
    site: Arc<Site>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    at: Option<Instant>,
    addresses: BTreeSet<IpAddr>,
}

impl RegisteredAddresses {
    /// Creates an empty cache.
    pub(crate) fn new(site: Arc<Site>) -> RegisteredAddresses {
        RegisteredAddresses {
            site,
            seen: Mutex::default(),
        }
    }

    /// Whether an account is registered at an address. The result may be a second old.
    pub(crate) fn has(&self, address: IpAddr) -> bool {
        let now = self.site.now();
        let mut seen = lock(&self.seen);
        if seen.at.is_none_or(|at| now.since(at) >= REFRESH) {
            seen.at = Some(now);
            seen.addresses = self.site.cluster.read(|state| {
                state
                    .bindings()
                    .filter_map(|(_, _, binding)| binding.place.host.ip())
                    .collect()
            });
        }
        seen.addresses.contains(&address.to_canonical())
    }
}

/// The lifetime of the cache.
const REFRESH: Duration = Duration::from_secs(1);

impl fmt::Debug for HomeBindings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HomeBindings")
    }
}
