//! Refuses a tenant's targets when they are set, where their text already shows that they may not be called. A call checks
//! each address again when it has resolved it ([`trunk::Ownership`]).

use std::collections::BTreeSet;
use std::net::IpAddr;

use node::NodeHandle;
use trunk::{
    Barred, Host, Party, Resource, Resources, ServiceAddress, SipTarget, TargetSpec, Trunk,
};

/// The names, addresses and SIP ports of the cluster, as far as this node knows them.
pub(crate) struct OwnAddresses {
    names: Vec<String>,
    addresses: Vec<IpAddr>,
    ports: Vec<u16>,
}

impl OwnAddresses {
    pub(crate) fn of(node: &NodeHandle) -> OwnAddresses {
        let config = node.config();
        let floating: Vec<_> = node.cluster().read(|state| {
            state
                .homes()
                .filter_map(|(_, home)| home.floating().cloned())
                .collect()
        });
        let sockets = node.published().into_iter().filter_map(|published| {
            if let node::Published::Sip(_, host, port) = published {
                Some((host, port))
            } else {
                None
            }
        });
        let (mut names, published_ports): (Vec<String>, Vec<u16>) = sockets.unzip();
        names.extend(config.advertise.iter().chain([&config.domain]).cloned());
        let mut addresses: Vec<IpAddr> = config.listen.iter().map(|(_, at)| at.ip()).collect();
        addresses.extend([config.media].into_iter().chain(config.media_advertise));
        addresses.extend(
            names
                .iter()
                .filter_map(|name| name.trim_matches(['[', ']']).parse::<IpAddr>().ok()),
        );
        addresses.extend(
            config
                .interfaces
                .iter()
                .flat_map(|interface| &interface.listen)
                .map(|(_, at)| at.ip()),
        );
        addresses.extend(floating.iter().map(|home| home.address));
        addresses.extend(
            node.cluster()
                .status()
                .members
                .iter()
                .filter_map(|member| Some(member.at?.ip())),
        );
        let floating_ports = floating
            .iter()
            .flat_map(|home| &home.sip)
            .map(|(_, port)| *port);
        let ports = config
            .listen
            .iter()
            .map(|(_, at)| at.port())
            .chain(floating_ports)
            .chain(published_ports)
            .collect();
        OwnAddresses {
            names,
            addresses,
            ports,
        }
    }

    /// A PBX may share a node's machine, where the provider has given its trunk that address.
    fn has(&self, trunk: &Trunk, host: &Host, port: u16) -> bool {
        match host {
            Host::Name(name) => self
                .names
                .iter()
                .any(|own| own.eq_ignore_ascii_case(name.trim_end_matches('.'))),
            Host::Ip(ip) => {
                let ip = ip.to_canonical();
                let is_own = ip.is_unspecified() || self.addresses.contains(&ip);
                is_own
                    && (self.ports.contains(&port)
                        || !trunk
                            .access
                            .networks
                            .iter()
                            .any(|network| network.contains(&ip)))
            }
        }
    }
}

/// Why a tenant may not put `new` in place of `old`, if it adds such a target.
pub(crate) fn refused(
    node: &NodeHandle,
    old: &Resource,
    new: &Resource,
    all: &Resources,
    own: &OwnAddresses,
) -> Option<String> {
    let trunk = match new {
        Resource::Trunk(trunk) => all.trunks.get(&trunk.name)?,
        Resource::Number(number) => all.trunk_of(number)?,
        Resource::Member(member) => all.trunks.get(&member.trunk)?,
        _ => return None,
    };
    let mut known: BTreeSet<_> = old.delivery_entries().map(TargetSpec::plain).collect();
    // What the provider has allowed on one trunk is not allowed on another.
    if matches!(old, Resource::Member(member) if member.trunk != trunk.name) {
        known.clear();
    }
    let why = new
        .delivery_entries()
        .filter(|entry| !known.contains(entry.plain()))
        .find_map(|spec| match spec.plain() {
            TargetSpec::Trunk { name, .. } if !all.is_same_customer(trunk, name) => {
                Some(format!("{spec} {}", Barred::Customer))
            }
            _ => refused_target(node, spec, trunk, all, own),
        })?;
    Some(format!("{} {}: {why}", new.kind(), new.name()))
}

/// Why a tenant may not send a trunk's calls to a target.
pub(crate) fn refused_target(
    node: &NodeHandle,
    spec: &TargetSpec,
    trunk: &Trunk,
    all: &Resources,
    own: &OwnAddresses,
) -> Option<String> {
    let target = spec.sip_target()?;
    let port = target.address().map_or(0, |at| at.port());
    let barred = if all.gate().names_gateway(trunk, &target.host, port) {
        Barred::Carrier
    } else if own.has(trunk, &target.host, port) {
        Barred::Cluster
    } else {
        node.barred(
            &Party::Trunk {
                name: trunk.name.clone(),
                account: None,
            },
            target.address()?,
        )?
    };
    Some(format!("{spec} {barred}"))
}

/// Why a tenant's service may not be at a host. Names are checked when they are resolved.
pub(crate) fn refused_host(node: &NodeHandle, host: Option<&Host>) -> Option<String> {
    let address = host?
        .ip()
        .filter(|ip| !trunk::may_reach(*ip, &node.config().tenant_networks))?;
    Some(format!(
        "{address} is not a public address; the operator can allow it in media.tenant_networks"
    ))
}

/// Why a tenant may not put `new` in place of `old`, if it adds a bot, a look-up or a recorder at an address that it may not
/// name.
pub(crate) fn refused_service(
    node: &NodeHandle,
    old: &Resource,
    new: &Resource,
    all: &Resources,
    own: &OwnAddresses,
) -> Option<String> {
    let mut before = old.clone();
    let mut after = new.clone();
    let known: Vec<String> = ServiceAddress::all_of(&mut before)
        .into_iter()
        .map(|service| service.text)
        .collect();
    let refused_recorder = |target: SipTarget| match old {
        Resource::Trunk(trunk) => refused_target(node, &TargetSpec::Sip(target), trunk, all, own),
        Resource::Gateway(gateway) => {
            let barred = node.barred(
                &Party::Gateway {
                    name: gateway.name.clone(),
                },
                target.address()?,
            )?;
            Some(format!("{target} {barred}"))
        }
        _ => None,
    };
    let why = ServiceAddress::all_of(&mut after)
        .into_iter()
        .filter(|service| !known.contains(&service.text))
        .find_map(|service| match SipTarget::parse(&service.text) {
            Ok(recorder) => refused_recorder(recorder),
            Err(_) => refused_host(node, service.host.as_ref()),
        })?;
    Some(format!("{} {}: {why}", new.kind(), new.name()))
}
