//! State shared by all calls of one home.

use std::hash::Hasher;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use machine::WallTime;
use record::{Epoch, HomeId};
use siphasher::sip128::{Hasher128, SipHasher24};
use trunk::settings::Settings;
use trunk::{
    Barred, Caller, Features, Hop, Host, KnownAddresses, LocalAddresses, Ownership, Party,
    Received, Registrations, Reject, Resources, Routing, TargetHealth, Transport, Trunk,
};

use crate::wire::entry::Entry;
use crate::wire::home_status::{HomeStatus, LiveCalls};
use crate::wire::interface::Interface;

/// State shared by all calls of one home, at one version of the resources.
#[derive(Clone)]
pub struct Context {
    /// The home that peers see.
    pub home: HomeId,
    /// The number of times that the home has changed owner.
    pub epoch: Epoch,
    /// The resources.
    pub resources: Arc<Resources>,
    /// The current registrations.
    pub registrations: Arc<dyn Registrations>,
    /// The current health of targets.
    pub health: Arc<dyn TargetHealth>,
    /// The addresses that registrations, DNS and the cluster's members have.
    pub known_addresses: Arc<dyn KnownAddresses>,
    /// The calls of the whole cluster.
    pub calls: Arc<dyn LiveCalls>,
    /// The state of the home at this node.
    pub status: Arc<dyn HomeStatus>,
    /// The cluster's key.
    pub secret: Secret,
    /// Opens the passwords that are kept for carriers.
    pub seal: Arc<auth::Seal>,
    /// Signs calls to carriers, where there is a key for it.
    pub signing: Arc<dyn passport::Signing>,
    /// The domain of our URIs and of Warning.
    pub domain: Arc<str>,
    /// The home's signalling addresses, as bound.
    pub addresses: Vec<(Transport, SocketAddr)>,
    /// One for each IP address among those.
    pub interfaces: Vec<Interface>,
    /// For a home that a hook moves: the node's own home, whose addresses serve calls meanwhile.
    pub fallback: Option<Arc<Context>>,
    /// For a spread call: the home whose sockets it uses in the place of these.
    pub entry: Option<Arc<Entry>>,
    /// The lengths of the SIP timers.
    pub times: transaction::Times,

    /// Whether to refuse a call if its trunk's region has no address here. Otherwise the call proceeds, with a warning
    /// in its record.
    pub keeps_regions: bool,
}

impl Context {
    /// Whether a call was admitted in another home, or has last recorded its ports there.
    pub(crate) fn is_from_another_home(&self, record: &record::CallRecord) -> bool {
        if let Some(home) = record.admit.carried_in {
            return home != self.home;
        }
        let ingress = record.admit.ingress;
        if ingress.is_internal() {
            return self.addresses.iter().all(|(_, at)| *at != ingress.local);
        }
        !self.addresses.contains(&(ingress.transport, ingress.local))
    }

    /// What every node of the cluster supports now.
    pub fn features(&self) -> Features {
        self.status.features()
    }

    /// The inputs of a plan for a call without a caller ID.
    pub fn routing(&self, draw: u64, now: WallTime) -> Routing<'_> {
        Routing {
            draw,
            registrations: &*self.registrations,
            health: &*self.health,
            features: self.features(),
            now,
            caller: "",
            lookups: trunk::Lookups::NONE,
        }
    }

    /// The caller ID that a trunk may present to a callee.
    pub(crate) fn caller_towards(
        &self,
        trunk: &Trunk,
        received: &Received<'_>,
        callee: &Party,
    ) -> Result<Caller, Reject> {
        let callees_of = |caller: &str| self.calls.callees_of(caller);
        self.resources
            .caller_towards(trunk, received, callee, self.features(), callees_of)
    }

    /// The source addresses of our SIP as peers see them: the bound addresses, and that of a NAT in front of them.
    pub fn published(&self) -> Vec<IpAddr> {
        let bound = self.sip_addresses().iter().map(|(_, at)| at.ip());
        bound
            .chain(
                self.sip_interfaces()
                    .iter()
                    .filter_map(|interface| interface.advertise.as_ref()?.parse::<IpAddr>().ok()),
            )
            .collect()
    }

    /// Whether a hop is a carrier's or our own, so that no call of `trunk` is delivered there.
    pub(crate) fn is_reserved(&self, trunk: &Trunk, hop: Hop) -> bool {
        self.is_ours(hop.transport, hop.address)
            || self
                .resources
                .gate()
                .is_carrier_address(trunk, hop.address.ip())
    }

    /// The owners of addresses, as seen for a party.
    pub fn ownership<'a>(&'a self, party: &'a Party) -> Ownership<'a> {
        Ownership::of(&self.resources, &*self.known_addresses, party)
    }

    /// Checks a resolved address that the tenant of a party has named.
    ///
    /// # Errors
    /// Nothing may be sent there for that tenant.
    pub fn check_owner(&self, party: &Party, at: SocketAddr) -> Result<(), Barred> {
        let ip = at.ip().to_canonical();
        let is_advertised = |interface: &Interface| {
            interface
                .advertise
                .as_ref()
                .is_some_and(|advertised| advertised.parse() == Ok(ip))
        };
        let is_ours = |own: &SocketAddr| {
            own.port() == at.port()
                && (own.ip() == ip || self.sip_interfaces().iter().any(is_advertised))
        };
        if self.sip_addresses().iter().any(|(_, own)| is_ours(own)) {
            return Err(Barred::Cluster);
        }
        self.ownership(party).check(at)
    }

    /// As [`check_owner`](Self::check_owner), for an address of a `host` that may be the next hop of a registration.
    ///
    /// # Errors
    /// Nothing may be sent there for that tenant.
    pub fn check_next_hop(&self, party: &Party, host: &Host, at: SocketAddr) -> Result<(), Barred> {
        match self.check_owner(party, at) {
            Err(Barred::Private) if self.ownership(party).is_private_next_hop(host, at) => Ok(()),
            checked => checked,
        }
    }

    /// The reason why this home cannot serve a party: it has no address in the region that the party's customers allow
    /// (`trunk.region`). `is_anchored`: media goes through our relay.
    pub fn outside_region(&self, party: &Party, is_anchored: bool) -> Option<String> {
        if self.resources.regions.is_empty() {
            return None;
        }
        let signalling = self.published();
        let ours = |interface: &Interface| LocalAddresses {
            signalling: &signalling,
            media: is_anchored.then(|| interface.public_media()),
        };
        self.interfaces
            .iter()
            .map(|interface| ours(interface).outside_region(party, &self.resources))
            .min()
            .flatten()
    }
}

/// The cluster's key, under which tags, branches and Call-IDs are derived. Prints as `***`.
#[derive(Clone, Copy)]
pub struct Secret([u8; 16]);

impl Secret {
    /// A key.
    pub const fn new(key: [u8; 16]) -> Secret {
        Secret(key)
    }

    /// The raw key, for deriving other keys.
    pub const fn bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// The key that signs a trunk's look-ups. It changes when the trunk passes from one tenant to another.
    pub fn lookup_key(&self, trunk: &Trunk, resources: &Resources) -> String {
        let mut purpose = format!("banyan lookup {} {}", trunk.delivery.lookup_key, trunk.name);
        if let Some(owner) = resources.lookup_key_owner(trunk) {
            purpose += &format!(" {owner}");
        }
        let key = auth::derive(&self.0, purpose.as_bytes());
        key.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// The key that signs a trunk's streams and ends its calls: `stream_TRUNK_HEX`. It names the trunk, so that it can
    /// be verified without trying the keys of all trunks.
    pub fn stream_key(&self, trunk: &Trunk, resources: &Resources) -> String {
        // Another customer may get a trunk of the same name.
        let tenant = trunk
            .tenant
            .as_ref()
            .map(|name| resources.tenant_id(name).key());
        let tenant = tenant.as_deref().unwrap_or_default();
        let purpose = format!(
            "banyan stream {} {} {tenant}",
            trunk.delivery.stream_key, trunk.name
        );
        let key = auth::derive(&self.0, purpose.as_bytes());
        let hex: String = key.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{STREAM_KEY_PREFIX}{}_{hex}", trunk.name)
    }

    /// The trunk that a text names, if it has the form of a [stream key](Self::stream_key). The key is not verified.
    pub fn trunk_in_stream_key(key: &str) -> Option<&str> {
        let (trunk, _) = key.strip_prefix(STREAM_KEY_PREFIX)?.rsplit_once('_')?;
        Some(trunk)
    }

    /// A keyed digest (SipHash-2-4, 128 bit) of `parts`; lengths are hashed too, so that parts can't be shifted.
    pub fn digest(&self, parts: &[&[u8]]) -> u128 {
        self.digest_of(parts.iter().copied())
    }

    /// As `digest`, of parts that lie in several places.
    pub(crate) fn digest_of<'a>(&self, parts: impl IntoIterator<Item = &'a [u8]>) -> u128 {
        let mut hasher = SipHasher24::new_with_key(&self.0);
        for part in parts {
            hasher.write_u64(part.len() as u64);
            hasher.write(part);
        }
        hasher.finish128().as_u128()
    }
}

impl std::fmt::Debug for Context {
    // The rest belongs to the node, and has all of its resources.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context")
            .field("home", &self.home)
            .field("epoch", &self.epoch)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("***")
    }
}

/// The settings of a trunk or gateway; absent if it was deleted meanwhile.
pub(crate) fn settings<'a>(resources: &'a Resources, party: &Party) -> Option<&'a Settings> {
    match party {
        Party::Trunk { name, .. } => resources.trunks.get(name).map(|trunk| &trunk.settings),
        Party::Gateway { name } => resources
            .gateways
            .get(name)
            .map(|gateway| &gateway.settings),
    }
}

const STREAM_KEY_PREFIX: &str = "stream_";
