//! Look-up tables for the hot path, made from the resources and never stored.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;
use smallvec::SmallVec;

use crate::carriers::Carriers;
use crate::name::Name;
use crate::party::Transport;
use crate::probed::ProbedTargets;
use crate::resource::{Gateway, Trunk};
use crate::resources::Resources;
use crate::settings::{AuthMethod, Settings};
use crate::target::Host;

/// Addresses of host names, as DNS last gave them.
pub type Hosts = BTreeMap<String, Vec<IpAddr>>;

/// Look-up tables over one snapshot of the resources.
#[derive(Debug, Default)]
pub struct Index {
    /// Every trunk, then every gateway.
    candidates: Vec<Candidate>,
    /// Candidates by the networks that admit a source, for each length, the longest first.
    v4: Vec<(u8, BTreeMap<u32, Places>)>,
    v6: Vec<(u8, BTreeMap<u128, Places>)>,
    /// Trunks with accounts and without networks: any source that authenticates.
    open: Places,
    /// Trunks that only a user name tells apart, with their networks; without any, they admit every source. Of those that
    /// treat a request alike until then, the tables above have the first.
    by_username: BTreeMap<Name, (usize, Option<Vec<IpNet>>)>,
    /// Gateways by the addresses of their targets.
    targets: BTreeMap<IpAddr, SmallVec<[(usize, u16); 2]>>,
    /// Accounts of trunks by user name.
    accounts: BTreeMap<String, (Name, u8)>,
    /// Who carries calls to numbers that are not ours.
    pub(crate) carriers: Carriers,
    /// Numbers by trunk, in order.
    numbers: BTreeMap<Name, Vec<Name>>,
    /// Tenants by domain, in lower case.
    domains: BTreeMap<String, Name>,
    pub(crate) probed: ProbedTargets,
}

type Places = SmallVec<[usize; 2]>;

/// A trunk or gateway that a source may be.
#[derive(Debug, Clone)]
pub(crate) enum Candidate {
    Trunk(Arc<Trunk>),
    Gateway(Arc<Gateway>),
}

impl Candidate {
    pub(crate) fn settings(&self) -> &Settings {
        match self {
            Candidate::Trunk(trunk) => &trunk.settings,
            Candidate::Gateway(gateway) => &gateway.settings,
        }
    }

    fn serves(&self, source: IpAddr, transport: Transport, local_port: u16) -> bool {
        let access = &self.settings().access;
        (access.ipv6 || source.is_ipv4())
            && access.transports.contains(&transport)
            && (access.ports.is_empty() || access.ports.contains(&local_port))
    }
}

/// Whether two trunks admit, refuse and challenge the same requests of a source that both cover.
fn are_alike(one: &Trunk, other: &Trunk) -> bool {
    let (a, b) = (&one.access, &other.access);
    (a.ipv6, &a.transports, &a.ports, &a.auth) == (b.ipv6, &b.transports, &b.ports, &b.auth)
        && a.digest.algorithms == b.digest.algorithms
        && one.accounts.is_empty() == other.accounts.is_empty()
}

/// Why a candidate is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Admitted {
    /// It has no networks: any source may try to authenticate.
    Open,
    /// The source is the host of a gateway's target.
    Target,
    /// A network of this length holds the source.
    Network(u8),
}

/// One candidate and why.
pub(crate) type Found<'a> = SmallVec<[(&'a Candidate, Admitted); 4]>;

impl Index {
    pub(crate) fn build(resources: &Resources, hosts: &Hosts) -> Index {
        let (probed, carriers) = (ProbedTargets::of(resources), Carriers::of(resources));
        let mut index = Index { probed, carriers, ..Index::default() };
        for trunk in resources.trunks.values() {
            index.add_trunk(trunk, hosts);
        }
        for gateway in resources.gateways.values() {
            index.add_gateway(gateway, hosts);
        }
        for number in resources.numbers.values() {
            index.numbers.entry(number.trunk.clone()).or_default().push(number.e164.clone());
        }
        for tenant in resources.tenants.values() {
            if let Some(domain) = &tenant.domain {
                index.domains.insert(domain.to_ascii_lowercase(), tenant.name.clone());
            }
        }
        index.v4.sort_by_key(|(length, _)| Reverse(*length));
        index.v6.sort_by_key(|(length, _)| Reverse(*length));
        index
    }

    /// The parties that admit this source, the longest network first; trunks before gateways, then by name. Of trunks that only
    /// a user name tells apart, one stands for all that are alike: see [`Index::admits_by_username`].
    pub(crate) fn candidates(&self, source: IpAddr, transport: Transport, local_port: u16) -> Found<'_> {
        let source = source.to_canonical();
        let mut found = Found::new();
        let mut add = |places: &[usize], admitted: Admitted| {
            let before = found.len();
            for place in places {
                let Some(candidate) = self.candidates.get(*place) else { continue };
                let is_new = !found.iter().take(before).any(|(known, _)| std::ptr::eq(*known, candidate));
                if is_new && candidate.serves(source, transport, local_port) {
                    found.push((candidate, admitted));
                }
            }
        };
        match source {
            IpAddr::V4(ip) => {
                for (length, table) in &self.v4 {
                    if let Some(places) = table.get(&mask_v4(ip, *length)) {
                        add(places, Admitted::Network(*length));
                    }
                }
            }
            IpAddr::V6(ip) => {
                for (length, table) in &self.v6 {
                    if let Some(places) = table.get(&mask_v6(ip, *length)) {
                        add(places, Admitted::Network(*length));
                    }
                }
            }
        }
        if let Some(targets) = self.targets.get(&source) {
            // With networks of its own, a gateway is admitted by those alone.
            let of_targets: Places = targets
                .iter()
                .map(|(place, _)| *place)
                .filter(|place| self.has_no_networks(*place))
                .collect();
            add(&of_targets, Admitted::Target);
        }
        add(&self.open, Admitted::Open);
        found
    }

    /// Whether this is a trunk that only a user name tells from others, and it admits the source.
    pub(crate) fn admits_by_username(
        &self,
        trunk: &Name,
        source: IpAddr,
        transport: Transport,
        local_port: u16,
    ) -> bool {
        let source = source.to_canonical();
        self.by_username.get(trunk).is_some_and(|(place, networks)| {
            networks.as_ref().is_none_or(|networks| networks.iter().any(|it| it.contains(&source)))
                && self.candidates.get(*place).is_some_and(|it| it.serves(source, transport, local_port))
        })
    }

    /// Every gateway that names this address, with the length of its network; a target has the greatest. A network of all
    /// addresses names none.
    pub(crate) fn gateways_at(&self, ip: IpAddr) -> impl Iterator<Item = (&Gateway, u8)> {
        self.at(ip).filter_map(|(candidate, length)| match candidate {
            Candidate::Gateway(gateway) => Some((&**gateway, length)),
            Candidate::Trunk(_) => None,
        })
    }

    /// The length of the longest network with this address that a trunk of a tenant has; 0 without one.
    pub(crate) fn claim_of(&self, tenant: &Name, ip: IpAddr) -> u8 {
        let is_its =
            |it: &Candidate| matches!(it, Candidate::Trunk(trunk) if trunk.tenant.as_ref() == Some(tenant));
        self.at(ip).filter(|(candidate, _)| is_its(candidate)).map(|(_, length)| length).max().unwrap_or(0)
    }

    fn at(&self, ip: IpAddr) -> impl Iterator<Item = (&Candidate, u8)> {
        let ip = ip.to_canonical();
        let networks: SmallVec<[(&Places, u8); 4]> = match ip {
            IpAddr::V4(ip) => self
                .v4
                .iter()
                .filter_map(|(length, table)| Some((table.get(&mask_v4(ip, *length))?, *length)))
                .collect(),
            IpAddr::V6(ip) => self
                .v6
                .iter()
                .filter_map(|(length, table)| Some((table.get(&mask_v6(ip, *length))?, *length)))
                .collect(),
        };
        let networks = networks
            .into_iter()
            .filter(|(_, length)| *length > 0)
            .flat_map(|(places, length)| places.iter().map(move |place| (*place, length)));
        let targets = self
            .targets
            .get(&ip)
            .into_iter()
            .flatten()
            .map(move |(place, _)| (*place, IpNet::from(ip).prefix_len()));
        networks.chain(targets).filter_map(|(place, length)| Some((self.candidates.get(place)?, length)))
    }

    /// The first gateway that has a target at this address and port.
    pub(crate) fn gateway_at(&self, at: SocketAddr) -> Option<&Gateway> {
        let (place, _) =
            self.targets.get(&at.ip().to_canonical())?.iter().find(|(_, port)| *port == at.port())?;
        match self.candidates.get(*place)? {
            Candidate::Gateway(gateway) => Some(gateway),
            Candidate::Trunk(_) => None,
        }
    }

    /// Whether a gateway has a target at this address and port.
    pub(crate) fn is_target(&self, gateway: &Gateway, source: IpAddr, port: Option<u16>) -> bool {
        self.targets.get(&source.to_canonical()).is_some_and(|targets| {
            targets.iter().any(|(place, at)| {
                let same = matches!(self.candidates.get(*place), Some(Candidate::Gateway(it)) if it.name == gateway.name);
                same && port.is_none_or(|port| port == *at)
            })
        })
    }

    /// The trunk and account of a user name.
    pub(crate) fn account(&self, username: &str) -> Option<&(Name, u8)> {
        self.accounts.get(username)
    }

    /// The tenant whose domain this is.
    pub(crate) fn tenant_of_domain(&self, domain: &str) -> Option<&Name> {
        if self.domains.is_empty() {
            return None;
        }
        self.domains.get(&domain.to_ascii_lowercase())
    }

    /// A trunk's own numbers.
    pub(crate) fn numbers_of(&self, trunk: &Name) -> &[Name] {
        self.numbers.get(trunk).map_or(&[], Vec::as_slice)
    }

    fn add_trunk(&mut self, trunk: &Arc<Trunk>, hosts: &Hosts) {
        let place = self.candidates.len();
        self.candidates.push(Candidate::Trunk(Arc::clone(trunk)));
        let is_open = trunk.access.networks.is_empty() && trunk.access.hosts.is_empty();
        // Without an account nobody can show that it is this trunk: a stranger would be asked for nothing.
        if is_open && !trunk.accounts.is_empty() {
            push_new(&mut self.open, place, &self.candidates, Some(trunk));
            self.by_username.insert(trunk.name.clone(), (place, None));
        }
        let networks = networks(&trunk.settings, hosts);
        let needs_username = !is_open && trunk.access.auth.iter().all(|it| *it == AuthMethod::Digest);
        for network in &networks {
            self.add_network(place, *network, needs_username.then_some(trunk));
        }
        if needs_username {
            self.by_username.insert(trunk.name.clone(), (place, Some(networks)));
        }
        for (account, number) in trunk.accounts.iter().zip(1u8..) {
            self.accounts.insert(account.username.clone(), (trunk.name.clone(), number));
        }
    }

    fn add_gateway(&mut self, gateway: &Arc<Gateway>, hosts: &Hosts) {
        let place = self.candidates.len();
        self.candidates.push(Candidate::Gateway(Arc::clone(gateway)));
        for network in networks(&gateway.settings, hosts) {
            self.add_network(place, network, None);
        }
        for target in &gateway.targets {
            let port = target.port.unwrap_or_else(|| target.transport().default_port());
            let addresses = match &target.host {
                Host::Ip(ip) => std::slice::from_ref(ip),
                Host::Name(name) => hosts.get(name).map_or(&[][..], Vec::as_slice),
            };
            for ip in addresses {
                self.targets.entry(ip.to_canonical()).or_default().push((place, port));
            }
        }
    }

    fn add_network(&mut self, place: usize, network: IpNet, unless_like: Option<&Trunk>) {
        let places = match network {
            IpNet::V4(net) => {
                table(&mut self.v4, net.prefix_len()).entry(u32::from(net.network())).or_default()
            }
            IpNet::V6(net) => {
                table(&mut self.v6, net.prefix_len()).entry(u128::from(net.network())).or_default()
            }
        };
        push_new(places, place, &self.candidates, unless_like);
    }

    fn has_no_networks(&self, place: usize) -> bool {
        self.candidates.get(place).is_some_and(|candidate| {
            let access = &candidate.settings().access;
            access.networks.is_empty() && access.hosts.is_empty()
        })
    }
}

fn table<K>(tables: &mut Vec<(u8, BTreeMap<K, Places>)>, length: u8) -> &mut BTreeMap<K, Places> {
    let at = match tables.iter().position(|(known, _)| *known == length) {
        Some(at) => at,
        None => {
            tables.push((length, BTreeMap::new()));
            tables.len() - 1
        }
    };
    &mut tables[at].1
}

/// The networks that admit a source, with the addresses of host names.
fn networks(settings: &Settings, hosts: &Hosts) -> Vec<IpNet> {
    let addresses = settings.access.hosts.iter().flat_map(|host| match Host::parse(host) {
        Some(Host::Ip(ip)) => vec![ip],
        Some(Host::Name(name)) => hosts.get(&name).cloned().unwrap_or_default(),
        None => Vec::new(),
    });
    settings.access.networks.iter().copied().chain(addresses.map(IpNet::from)).collect()
}

/// Appends a place, unless it is there, or a trunk like this one is. Places come in ascending order.
fn push_new(places: &mut Places, place: usize, candidates: &[Candidate], unless_like: Option<&Trunk>) {
    let has_like = |trunk| {
        places
            .iter()
            .any(|it| matches!(candidates.get(*it), Some(Candidate::Trunk(known)) if are_alike(known, trunk)))
    };
    if places.last() != Some(&place) && !unless_like.is_some_and(has_like) {
        places.push(place);
    }
}

fn mask_v4(ip: Ipv4Addr, length: u8) -> u32 {
    u32::from(ip) & u32::MAX.checked_shl(32 - u32::from(length)).unwrap_or(0)
}

fn mask_v6(ip: Ipv6Addr, length: u8) -> u128 {
    u128::from(ip) & u128::MAX.checked_shl(128 - u32::from(length)).unwrap_or(0)
}
