//! Which trunks and gateways a source address may be.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use ipnet::IpNet;
use smallvec::SmallVec;

use crate::model::resource::{Gateway, Trunk};
use crate::model::resources::Resources;
use crate::settings::{AuthMethod, DigestAlgorithm, Settings};
use crate::value::name::Name;
use crate::value::party::Transport;
use crate::value::table::Table;
use crate::value::target::{Host, SipTarget, TargetSpec};

/// Addresses of host names, as DNS last gave them.
pub type Hosts = BTreeMap<String, Vec<IpAddr>>;

/// Trunks and gateways by the sources that they admit.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sources {
    /// The candidates of each source network: trunks before gateways, then by name. Of trunks that differ only by user
    /// name, the first represents all.
    listed: OrdMap<SourceNetwork, Arc<Vec<Candidate>>>,
    /// The number of listed networks by family (IPv6: true) and prefix length, longest first.
    lengths: BTreeMap<(bool, Reverse<u8>), usize>,
    /// All trunks that differ only by user name.
    equivalent: OrdMap<(SourceNetwork, Arc<AccessKey>, Name), Arc<Trunk>>,
    /// The same by name, with their source networks.
    by_username: OrdMap<Name, (Candidate, Arc<[SourceNetwork]>)>,
    /// Gateways by the addresses of their targets, with the port; by name.
    targets: OrdMap<IpAddr, Arc<Vec<(Candidate, u16)>>>,
    /// Those whose source networks or targets depend on `hosts`.
    with_names: OrdMap<(bool, Name), Candidate>,
    hosts: Arc<Hosts>,
    /// The number of each trunk's members that have an account.
    member_accounts: OrdMap<Name, usize>,
}

/// A network; absent: any source that authenticates.
type SourceNetwork = Option<IpNet>;

/// The settings that determine which requests a trunk admits, rejects or challenges before the user name is known.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct AccessKey {
    ipv6: bool,
    transports: Vec<Transport>,
    ports: Vec<u16>,
    auth: Vec<AuthMethod>,
    algorithms: Vec<DigestAlgorithm>,
    has_accounts: bool,
    challenge_options: bool,
    demands_certificate: bool,
}

impl AccessKey {
    fn of(trunk: &Trunk, has_accounts: bool) -> Arc<AccessKey> {
        let access = &trunk.access;
        Arc::new(AccessKey {
            ipv6: access.ipv6,
            transports: access.transports.clone(),
            ports: access.ports.clone(),
            auth: access.auth.clone(),
            algorithms: access.digest.clone(),
            has_accounts,
            challenge_options: access.challenge_options,
            demands_certificate: !trunk.tls.peer_names.is_empty(),
        })
    }
}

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

    /// Whether it is a gateway, and its name.
    fn key(&self) -> (bool, &Name) {
        match self {
            Candidate::Trunk(trunk) => (false, &trunk.name),
            Candidate::Gateway(gateway) => (true, &gateway.name),
        }
    }

    fn gateway(&self) -> Option<&Gateway> {
        match self {
            Candidate::Trunk(_) => None,
            Candidate::Gateway(gateway) => Some(gateway),
        }
    }

    fn serves(&self, source: IpAddr, transport: Transport, local_port: u16) -> bool {
        let access = &self.settings().access;
        (access.ipv6 || source.is_ipv4())
            && access.transports.contains(&transport)
            && (access.ports.is_empty() || access.ports.contains(&local_port))
    }

    fn has_no_networks(&self) -> bool {
        let access = &self.settings().access;
        access.networks.is_empty() && access.hosts.is_empty()
    }

    /// The trunk, if it is identified by digest username alone.
    fn by_username(&self) -> Option<&Arc<Trunk>> {
        let Candidate::Trunk(trunk) = self else {
            return None;
        };
        let is_digest = |method: &AuthMethod| *method == AuthMethod::Digest;
        (self.has_no_networks() || trunk.access.auth.iter().all(is_digest)).then_some(trunk)
    }

    /// A gateway's targets and its outbound proxy.
    fn peers(&self) -> impl Iterator<Item = &SipTarget> {
        self.gateway()
            .into_iter()
            .flat_map(|gateway| gateway.targets.iter().chain(&gateway.outbound.proxy))
    }

    fn host_names(&self) -> impl Iterator<Item = String> {
        let admitted = self
            .settings()
            .access
            .hosts
            .iter()
            .filter_map(|host| Host::parse(host));
        let targets = self.peers().map(|peer| peer.host.clone());
        admitted.chain(targets).filter_map(|host| match host {
            Host::Name(name) => Some(name),
            Host::Ip(_) => None,
        })
    }

    /// The names by which it is admitted or called, and those in `tls.peer_names`.
    fn certificate_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.host_names().collect();
        names.extend(self.settings().tls.peer_names.iter().cloned());
        if let Candidate::Trunk(trunk) = self {
            for target in &trunk.delivery.targets {
                match target.plain() {
                    TargetSpec::Sip(SipTarget {
                        host: Host::Name(name),
                        ..
                    })
                    | TargetSpec::Srv(name) => {
                        names.push(name.clone());
                    }
                    _ => {}
                }
            }
        }
        names
    }
}

/// Why a candidate admits a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Admitted {
    /// It has no networks: any source may try to authenticate.
    Open,
    /// The source is the host of a gateway's target.
    Target,
    /// A network of this length holds the source.
    Network(u8),
}

/// The candidates for a source, each with the reason.
pub(crate) type Found<'a> = SmallVec<[(&'a Candidate, Admitted); 4]>;

impl Sources {
    /// The parties that admit this source, the longest network first; trunks before gateways, then by name. Of trunks
    /// that differ only by user name, one represents all: see [`Sources::admits_by_username`].
    pub(crate) fn candidates(
        &self,
        source: IpAddr,
        transport: Transport,
        local_port: u16,
    ) -> Found<'_> {
        let source = source.to_canonical();
        let networks = self
            .networks_of(source)
            .map(|(candidate, length)| (candidate, Admitted::Network(length)));
        // With networks of its own, a gateway is admitted by those alone.
        let targets = self
            .targets_at(source)
            .map(|(candidate, _)| candidate)
            .filter(|candidate| candidate.has_no_networks());
        let open = self
            .listed
            .get(&None)
            .into_iter()
            .flat_map(|all| all.iter());
        let all = networks
            .chain(targets.map(|candidate| (candidate, Admitted::Target)))
            .chain(open.map(|candidate| (candidate, Admitted::Open)));
        let mut found = Found::new();
        let mut earlier = 0;
        for (candidate, why) in
            all.filter(|(candidate, _)| candidate.serves(source, transport, local_port))
        {
            // One list has no candidate twice, so only those of earlier lists are compared.
            if found.last().is_some_and(|(_, last)| *last != why) {
                earlier = found.len();
            }
            if !found
                .iter()
                .take(earlier)
                .any(|(known, _)| known.key() == candidate.key())
            {
                found.push((candidate, why));
            }
        }
        found
    }

    /// Whether this trunk is identified by user name alone and admits the source.
    pub(crate) fn admits_by_username(
        &self,
        trunk: &Name,
        source: IpAddr,
        transport: Transport,
        local_port: u16,
    ) -> bool {
        let source = source.to_canonical();
        self.by_username
            .get(trunk)
            .is_some_and(|(candidate, source_networks)| {
                source_networks.iter().any(|source_network| {
                    source_network.is_none_or(|network| network.contains(&source))
                }) && candidate.serves(source, transport, local_port)
            })
    }

    /// Every gateway that names this address, with the length of its network; a target has the greatest. A network of all
    /// addresses names none.
    pub(crate) fn gateways_at(&self, ip: IpAddr) -> impl Iterator<Item = (&Gateway, u8)> {
        self.at(ip)
            .filter_map(|(candidate, length)| Some((candidate.gateway()?, length)))
    }

    /// Every trunk that has a network with this address, with the length of that network. A trunk may come twice. A network of
    /// all addresses names none.
    pub(crate) fn trunks_at(&self, ip: IpAddr) -> impl Iterator<Item = (&Trunk, u8)> {
        let lengths = self
            .lengths
            .keys()
            .filter(move |(is_v6, length)| *is_v6 == ip.is_ipv6() && length.0 > 0);
        let networks =
            lengths.filter_map(move |(_, length)| Some(IpNet::new(ip, length.0).ok()?.trunc()));
        networks
            .filter_map(|network| Some((network, self.listed.get(&Some(network))?)))
            .flat_map(|(network, listed)| {
                let listed = listed.iter().filter_map(|candidate| match candidate {
                    Candidate::Trunk(trunk) => Some(trunk),
                    Candidate::Gateway(_) => None,
                });
                let equivalent = self
                    .equivalent
                    .range((Some(network), Arc::<AccessKey>::default(), Name::least())..);
                let equivalent = equivalent
                    .take_while(move |((source_network, ..), _)| *source_network == Some(network));
                listed
                    .chain(equivalent.map(|(_, trunk)| trunk))
                    .map(move |trunk| (&**trunk, network.prefix_len()))
            })
    }

    /// The certificate names of the parties that match an address best. No tenant can add a name to another's party: the
    /// provider's own parties decide, and without one a name counts only if every tenant there has it.
    pub(crate) fn names_at(&self, ip: IpAddr) -> Vec<String> {
        let longest = self.at(ip).map(|(_, length)| length).max();
        let mut by_tenant: BTreeMap<Option<&Name>, BTreeSet<String>> = BTreeMap::new();
        for (candidate, _) in self.at(ip).filter(|(_, length)| Some(*length) == longest) {
            let tenant = match candidate {
                Candidate::Trunk(trunk) => trunk.tenant.as_ref(),
                Candidate::Gateway(gateway) => gateway.tenant.as_ref(),
            };
            by_tenant
                .entry(tenant)
                .or_default()
                .extend(candidate.certificate_names());
        }
        let names = by_tenant
            .remove(&None)
            .or_else(|| by_tenant.into_values().reduce(|a, b| &a & &b));
        names.into_iter().flatten().collect()
    }

    /// The first target that a party at this address has there, over a transport.
    pub(crate) fn target_at(&self, ip: IpAddr, transport: Transport) -> Option<SocketAddr> {
        let there = |target: &SipTarget| {
            target
                .address()
                .filter(|at| at.ip() == ip && target.transport() == transport)
        };
        self.at(ip).find_map(|(candidate, _)| match candidate {
            Candidate::Gateway(_) => candidate.peers().find_map(there),
            Candidate::Trunk(trunk) => {
                trunk
                    .delivery
                    .targets
                    .iter()
                    .find_map(|target| match target.plain() {
                        TargetSpec::Sip(target) => there(target),
                        _ => None,
                    })
            }
        })
    }

    /// The length of the longest network with this address that a trunk of a tenant has; 0 without one.
    pub(crate) fn claim_of(&self, tenant: &Name, ip: IpAddr) -> u8 {
        let is_tenants = |candidate: &Candidate| match candidate {
            Candidate::Trunk(trunk) => trunk.tenant.as_ref() == Some(tenant),
            Candidate::Gateway(_) => false,
        };
        self.at(ip)
            .filter(|(candidate, _)| is_tenants(candidate))
            .map(|(_, length)| length)
            .max()
            .unwrap_or(0)
    }

    /// The first gateway that has a target at this address and port.
    pub(crate) fn gateway_at(&self, at: SocketAddr) -> Option<&Gateway> {
        let (candidate, _) = self
            .targets_at(at.ip())
            .find(|(_, port)| *port == at.port())?;
        candidate.gateway()
    }

    /// Whether a gateway has a target at this address and port.
    pub(crate) fn is_target(&self, gateway: &Gateway, source: IpAddr, port: Option<u16>) -> bool {
        self.targets_at(source).any(|(candidate, at)| {
            *candidate.key().1 == gateway.name && port.is_none_or(|port| port == *at)
        })
    }

    /// The host names that trunks and gateways admit, and those of gateways' targets.
    pub(crate) fn host_names(&self) -> BTreeSet<String> {
        self.with_names
            .values()
            .flat_map(Candidate::host_names)
            .collect()
    }

    /// Replaces the resolved addresses of host names.
    pub(crate) fn set_hosts(&mut self, hosts: Hosts) {
        let affected = self.with_names.clone();
        for candidate in affected.values() {
            self.remove(candidate);
        }
        self.hosts = Arc::new(hosts);
        for candidate in affected.values() {
            self.add(candidate);
        }
    }

    /// The index of `resources` with the addresses that `earlier` has. It reindexes the parties that differ between the
    /// two, or all those with host names if these are fewer.
    pub(crate) fn with_hosts_of(resources: &Resources, earlier: &Resources) -> Sources {
        let changes_max = resources.index.sources.with_names.len();
        let trunks = changes(&earlier.trunks, &resources.trunks, Candidate::Trunk);
        let gateways = changes(&earlier.gateways, &resources.gateways, Candidate::Gateway);
        let changed: Vec<_> = trunks.chain(gateways).take(changes_max + 1).collect();
        if changed.len() > changes_max {
            let mut sources = resources.index.sources.clone();
            sources.set_hosts(Hosts::clone(&earlier.index.sources.hosts));
            return sources;
        }
        let mut sources = earlier.index.sources.clone();
        for (old, new) in &changed {
            if let Some(old) = old {
                sources.remove(old);
            }
            if let Some(new) = new {
                sources.add(new);
            }
        }
        sources
    }

    pub(super) fn add(&mut self, candidate: &Candidate) {
        let (is_gateway, name) = candidate.key();
        if candidate.host_names().next().is_some() {
            self.with_names
                .insert((is_gateway, name.clone()), candidate.clone());
        }
        for (ip, port) in self.addresses_of_targets(candidate) {
            let all = Arc::make_mut(self.targets.entry(ip).or_default());
            all.insert(
                all.partition_point(|(listed, _)| listed.key() <= candidate.key()),
                (candidate.clone(), port),
            );
        }
        let source_networks = self.source_networks(candidate);
        let Some(trunk) = candidate.by_username() else {
            for source_network in source_networks.iter() {
                self.list(*source_network, candidate.clone());
            }
            return;
        };
        let access_key = AccessKey::of(trunk, self.has_accounts(trunk));
        for source_network in source_networks.iter().copied() {
            let first = self.first_equivalent(source_network, &access_key);
            self.equivalent.insert(
                (source_network, access_key.clone(), name.clone()),
                trunk.clone(),
            );
            if first
                .as_ref()
                .is_none_or(|first| first.key() > candidate.key())
            {
                self.list(source_network, candidate.clone());
                if let Some(first) = &first {
                    self.unlist(source_network, first);
                }
            }
        }
        self.by_username
            .insert(name.clone(), (candidate.clone(), source_networks));
    }

    pub(super) fn remove(&mut self, candidate: &Candidate) {
        let (is_gateway, name) = candidate.key();
        self.with_names.remove(&(is_gateway, name.clone()));
        for (ip, _) in self.addresses_of_targets(candidate) {
            let all = Arc::make_mut(self.targets.entry(ip).or_default());
            all.retain(|(listed, _)| listed.key() != candidate.key());
            if all.is_empty() {
                self.targets.remove(&ip);
            }
        }
        let source_networks = self.source_networks(candidate);
        for source_network in source_networks.iter() {
            self.unlist(*source_network, candidate);
        }
        let Some(trunk) = candidate.by_username() else {
            return;
        };
        let access_key = AccessKey::of(trunk, self.has_accounts(trunk));
        for source_network in source_networks.iter().copied() {
            self.equivalent
                .remove(&(source_network, access_key.clone(), name.clone()));
            if let Some(first) = self.first_equivalent(source_network, &access_key) {
                self.list(source_network, first);
            }
        }
        self.by_username.remove(name);
    }

    fn list(&mut self, source_network: SourceNetwork, candidate: Candidate) {
        let all = Arc::make_mut(self.listed.entry(source_network).or_default());
        if let Some(network) = source_network
            && all.is_empty()
        {
            *self.lengths.entry(length_of(network)).or_default() += 1;
        }
        if let Err(at) = all.binary_search_by(|listed| listed.key().cmp(&candidate.key())) {
            all.insert(at, candidate);
        }
    }

    fn unlist(&mut self, source_network: SourceNetwork, candidate: &Candidate) {
        let Some(all) = self.listed.get_mut(&source_network) else {
            return;
        };
        if let Ok(at) = all.binary_search_by(|listed| listed.key().cmp(&candidate.key())) {
            Arc::make_mut(all).remove(at);
        }
        if all.is_empty() {
            self.listed.remove(&source_network);
            if let Some(count) =
                source_network.and_then(|network| self.lengths.get_mut(&length_of(network)))
            {
                *count -= 1;
            }
            self.lengths.retain(|_, count| *count > 0);
        }
    }

    fn first_equivalent(
        &self,
        source_network: SourceNetwork,
        access_key: &Arc<AccessKey>,
    ) -> Option<Candidate> {
        let ((at, like, _), trunk) = self
            .equivalent
            .range((source_network, access_key.clone(), Name::least())..)
            .next()?;
        (*at == source_network && like == access_key).then(|| Candidate::Trunk(trunk.clone()))
    }

    /// Whether a trunk or one of its members has an account.
    pub(crate) fn has_accounts(&self, trunk: &Trunk) -> bool {
        !trunk.accounts.is_empty() || self.member_accounts.contains_key(&trunk.name)
    }

    /// Follows the account of a member. The first and the last change which sources its trunk challenges.
    pub(crate) fn count_member_account(
        &mut self,
        name: &Name,
        trunk: Option<&Arc<Trunk>>,
        adds: bool,
    ) {
        let before = self.member_accounts.get(name).copied().unwrap_or(0);
        let is_turn = before == usize::from(!adds);
        let candidate = trunk.filter(|_| is_turn).cloned().map(Candidate::Trunk);
        if let Some(candidate) = &candidate {
            self.remove(candidate);
        }
        crate::model::address_claims::count(&mut self.member_accounts, name.clone(), adds);
        if let Some(candidate) = &candidate {
            self.add(candidate);
        }
    }

    fn source_networks(&self, candidate: &Candidate) -> Arc<[SourceNetwork]> {
        // A trunk without an account can't authenticate an unknown source, so challenging one is pointless.
        if let Candidate::Trunk(trunk) = candidate
            && candidate.has_no_networks()
            && self.has_accounts(trunk)
        {
            return Arc::new([None]);
        }
        let access = &candidate.settings().access;
        let hosts = access.hosts.iter().filter_map(|host| Host::parse(host));
        let addresses = hosts
            .flat_map(|host| self.addresses(&host))
            .map(IpNet::from);
        let networks: BTreeSet<IpNet> = access
            .networks
            .iter()
            .map(IpNet::trunc)
            .chain(addresses)
            .collect();
        networks.into_iter().map(Some).collect()
    }

    fn addresses_of_targets(&self, candidate: &Candidate) -> Vec<(IpAddr, u16)> {
        let addresses = candidate.peers().flat_map(|target| {
            let port = target
                .port
                .unwrap_or_else(|| target.transport().default_port());
            self.addresses(&target.host)
                .into_iter()
                .map(move |ip| (ip.to_canonical(), port))
        });
        addresses.collect()
    }

    fn addresses(&self, host: &Host) -> Vec<IpAddr> {
        match host {
            Host::Ip(ip) => vec![*ip],
            Host::Name(name) => self.hosts.get(name).cloned().unwrap_or_default(),
        }
    }

    /// The candidates whose networks hold an address, each with the length of its network, the longest first.
    fn networks_of(&self, ip: IpAddr) -> impl Iterator<Item = (&Candidate, u8)> {
        let lengths = self
            .lengths
            .keys()
            .filter(move |(is_v6, _)| *is_v6 == ip.is_ipv6());
        lengths.flat_map(move |(_, Reverse(length))| {
            let listed = IpNet::new(ip, *length)
                .ok()
                .and_then(|network| self.listed.get(&Some(network.trunc())));
            listed
                .into_iter()
                .flat_map(|all| all.iter())
                .map(|candidate| (candidate, *length))
        })
    }

    fn targets_at(&self, ip: IpAddr) -> impl Iterator<Item = &(Candidate, u16)> {
        self.targets
            .get(&ip.to_canonical())
            .into_iter()
            .flat_map(|all| all.iter())
    }

    /// The candidates with a network or a target at an address, each with its prefix length.
    fn at(&self, ip: IpAddr) -> impl Iterator<Item = (&Candidate, u8)> {
        let ip = ip.to_canonical();
        let targets = self
            .targets_at(ip)
            .map(move |(candidate, _)| (candidate, IpNet::from(ip).prefix_len()));
        self.networks_of(ip)
            .filter(|(_, length)| *length > 0)
            .chain(targets)
    }
}

/// The old and the new candidate of each row that differs between two versions of a table.
fn changes<T: PartialEq>(
    before: &Table<T>,
    after: &Table<T>,
    candidate: fn(Arc<T>) -> Candidate,
) -> impl Iterator<Item = (Option<Candidate>, Option<Candidate>)> {
    before.diff(after).map(move |item| {
        let (old, new) = match item {
            DiffItem::Add(_, new) => (None, Some(new)),
            DiffItem::Update { old, new } => (Some(old.1), Some(new.1)),
            DiffItem::Remove(_, old) => (Some(old), None),
        };
        (old.cloned().map(candidate), new.cloned().map(candidate))
    })
}

fn length_of(network: IpNet) -> (bool, Reverse<u8>) {
    (network.addr().is_ipv6(), Reverse(network.prefix_len()))
}
