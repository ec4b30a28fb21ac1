//! Addresses that a tenant's token can't name as a SIP target. Carriers, and possibly the cluster itself, trust
//! requests from the cluster, so a call delivered there would not be billed.

use std::net::IpAddr;

use node::NodeHandle;
use trunk::{Host, Resource, Resources, ServiceAddress, TargetSpec, Trunk};

/// The names, addresses and SIP ports of the cluster, as far as this node knows them.
pub(crate) struct OwnAddresses {
    names: Vec<String>,
    addresses: Vec<IpAddr>,
    ports: Vec<u16>,
}

impl OwnAddresses {
    pub(crate) fn of(node: &NodeHandle) -> OwnAddresses {
        let config = node.config();
        let floating: Vec<_> = node
            .cluster()
            .read(|state| state.homes().filter_map(|(_, home)| home.floating().cloned()).collect());
        let sockets = node.published().into_iter().filter_map(|it| {
            if let node::Published::Sip(_, host, port) = it { Some((host, port)) } else { None }
        });
        let (mut names, published_ports): (Vec<String>, Vec<u16>) = sockets.unzip();
        names.extend(config.advertise.iter().chain([&config.domain]).cloned());
        let mut addresses: Vec<IpAddr> = config.listen.iter().map(|(_, at)| at.ip()).collect();
        addresses.extend([config.media].into_iter().chain(config.media_advertise));
        addresses
            .extend(names.iter().filter_map(|name| name.trim_matches(['[', ']']).parse::<IpAddr>().ok()));
        addresses.extend(config.interfaces.iter().flat_map(|it| &it.listen).map(|(_, at)| at.ip()));
        addresses.extend(floating.iter().map(|home| home.address));
        addresses.extend(node.cluster().status().members.iter().filter_map(|member| Some(member.at?.ip())));
        let floating_ports = floating.iter().flat_map(|home| &home.sip).map(|(_, port)| *port);
        let ports = config
            .listen
            .iter()
            .map(|(_, at)| at.port())
            .chain(floating_ports)
            .chain(published_ports)
            .collect();
        OwnAddresses { names, addresses, ports }
    }

    /// A PBX may share a node's machine, where the provider has given its trunk that address.
    fn has(&self, trunk: &Trunk, host: &Host, port: u16) -> bool {
        match host {
            Host::Name(name) => {
                self.names.iter().any(|own| own.eq_ignore_ascii_case(name.trim_end_matches('.')))
            }
            Host::Ip(ip) => {
                let ip = ip.to_canonical();
                let is_own = ip.is_unspecified() || self.addresses.contains(&ip);
                is_own
                    && (self.ports.contains(&port)
                        || !trunk.access.networks.iter().any(|it| it.contains(&ip)))
            }
        }
    }
}

/// Why a tenant may not put `new` in place of `old`, if it adds such a target.
pub(crate) fn refused(old: &Resource, new: &Resource, all: &Resources, own: &OwnAddresses) -> Option<String> {
    let trunk = match new {
        Resource::Trunk(trunk) => all.trunks.get(&trunk.name)?,
        Resource::Number(number) => all.trunk_of(number)?,
        _ => return None,
    };
    let known = targets(old);
    targets(new).into_iter().filter(|spec| !known.contains(spec)).find_map(|spec| {
        Some(format!("{} {}: {}", new.kind(), new.name(), refused_target(spec, trunk, all, own)?))
    })
}

/// Why a tenant may not send a trunk's calls to a target.
pub(crate) fn refused_target(
    spec: &TargetSpec,
    trunk: &Trunk,
    all: &Resources,
    own: &OwnAddresses,
) -> Option<String> {
    let (host, port) = match spec.plain() {
        TargetSpec::Sip(it) => (it.host.clone(), it.port.unwrap_or(it.transport().default_port())),
        TargetSpec::Srv(domain) => (Host::Name(domain.clone()), 0),
        _ => return None,
    };
    if all.gate().names_gateway(trunk, &host, port) {
        return Some(format!(
            "{spec} is the address of a gateway; to forward calls, write `number:` and the number"
        ));
    }
    own.has(trunk, &host, port)
        .then(|| format!("{spec} is an address of this cluster; write `number:` and the number"))
}

/// Why a tenant's service may not be at a host. Names are checked when they are resolved.
pub(crate) fn private(node: &NodeHandle, host: Option<&Host>) -> Option<String> {
    let address = host?.ip().filter(|it| !trunk::may_reach(*it, &node.config().tenant_networks))?;
    Some(format!("{address} is no public address; the operator can allow it in media.tenant_networks"))
}

/// Why a tenant may not put `new` in place of `old`, if it adds a bot, a look-up or a recorder that is not public, or a recorder at
/// a carrier.
pub(crate) fn refused_service(
    node: &NodeHandle,
    old: &Resource,
    new: &Resource,
    all: &Resources,
) -> Option<String> {
    let (mut before, mut after) = (old.clone(), new.clone());
    let known: Vec<String> = ServiceAddress::all_of(&mut before).into_iter().map(|it| it.text).collect();
    let is_carrier = |it: &ServiceAddress<'_>| match (old, &it.host) {
        (Resource::Trunk(trunk), Some(host)) => {
            it.text.starts_with("sip") && all.gate().names_gateway(trunk, host, 0)
        }
        _ => false,
    };
    let why = ServiceAddress::all_of(&mut after)
        .into_iter()
        .filter(|it| !known.contains(&it.text))
        .find_map(|it| {
            private(node, it.host.as_ref())
                .or_else(|| is_carrier(&it).then(|| format!("{} is the address of a gateway", it.text)))
        })?;
    Some(format!("{} {}: {why}", new.kind(), new.name()))
}

fn targets(resource: &Resource) -> Vec<&TargetSpec> {
    match resource {
        Resource::Trunk(trunk) => trunk.delivery.targets.iter().chain(&trunk.delivery.failover).collect(),
        Resource::Number(number) => number.delivery.iter().collect(),
        _ => Vec::new(),
    }
}
