//! Warns of trunks and gateways that the source address of a request can't distinguish.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;

use ipnet::IpNet;
use trunk::settings::{Access, AuthMethod};
use trunk::{Resource, SipTarget, Trunk};

use crate::checks::resources::sip_of;
use crate::load::{Item, Loaded};
use crate::syntax::problem::{Problems, Severity};

/// Warns of trunks and gateways that the source address can't distinguish.
pub(super) fn check_ambiguous_networks(loaded: &Loaded, problems: &mut Problems<'_>) {
    let mut seen: BTreeMap<IpNet, Vec<(&Item, usize)>> = BTreeMap::new();
    for item in &loaded.items {
        if problems.is_full(Severity::Warning) {
            return;
        }
        let Some(access) = by_address(&item.resource) else {
            continue;
        };
        for (at, network) in access.networks.iter().enumerate() {
            let others = seen.entry(*network).or_default();
            let tied = others.iter().find(|(other, _)| {
                other.resource.name() != item.resource.name()
                    && by_address(&other.resource).is_some_and(|theirs| overlap(theirs, access))
            });
            if let Some((other, other_at)) = tied {
                let kind = other.resource.kind();
                let name = other.resource.name();
                let location = problems.location(other.file, &network_span(other, *other_at));
                let message = format!(
                    "{network} is also {kind} `{name}`: the source address alone can't distinguish them"
                );
                let span = network_span(item, at);
                problems.warning(
                    item.file,
                    &span,
                    message,
                    Some(format!("the other is at {location}")),
                );
            }
            others.push((item, at));
        }
    }
}

/// Gateways whose target is the address and port from which a trunk sends: its calls would be taken for the gateway's.
pub(super) fn check_shadowed_trunks(loaded: &Loaded, problems: &mut Problems<'_>) {
    let mut targets = BTreeMap::new();
    for item in &loaded.items {
        let Resource::Gateway(gateway) = &item.resource else {
            continue;
        };
        targets.extend(
            gateway
                .targets
                .iter()
                .enumerate()
                .filter_map(|(at, target)| Some((address(target)?, (item, at)))),
        );
    }
    for item in &loaded.items {
        let Resource::Trunk(trunk) = &item.resource else {
            continue;
        };
        let hosts = trunk
            .access
            .networks
            .iter()
            .filter(|network| network.prefix_len() == network.max_prefix_len());
        let own = || {
            trunk
                .delivery
                .targets
                .iter()
                .filter_map(sip_of)
                .filter_map(address)
        };
        let sources = hosts.map(|network| {
            own()
                .find(|(ip, _)| *ip == network.addr())
                .unwrap_or((network.addr(), 5060))
        });
        for (gateway, at) in sources.filter_map(|source| targets.get(&source)) {
            let message = format!(
                "this is also the address of trunk `{}`, whose calls would be taken for this gateway's",
                trunk.name
            );
            let hint = "give the gateway another port, or describe that peer once".to_owned();
            problems.warning(
                gateway.file,
                &gateway.node.span_at(&["targets"], Some(*at)),
                message,
                Some(hint),
            );
        }
    }
}

/// The access table of a party that is identified by its address and nothing else.
pub(crate) fn by_address(resource: &Resource) -> Option<&Access> {
    match resource {
        Resource::Trunk(trunk) => trunk_by_address(trunk),
        Resource::Gateway(gateway) => Some(&gateway.settings.access),
        _ => None,
    }
}

pub(crate) fn trunk_by_address(trunk: &Trunk) -> Option<&Access> {
    let access = &trunk.settings.access;
    (access.takes(AuthMethod::Address) && access.account_header.is_none()).then_some(access)
}

pub(crate) fn overlap(a: &Access, b: &Access) -> bool {
    let transports = a
        .transports
        .iter()
        .any(|transport| b.transports.contains(transport));
    let ports = a.ports.is_empty()
        || b.ports.is_empty()
        || a.ports.iter().any(|port| b.ports.contains(port));
    transports && ports
}

fn network_span(item: &Item, at: usize) -> Range<usize> {
    let top = item.node.key_span_at(&["networks"]).is_some();
    let path: &[&str] = if top {
        &["networks"]
    } else {
        &["access", "networks"]
    };
    item.node.span_at(path, Some(at))
}

fn address(target: &SipTarget) -> Option<(IpAddr, u16)> {
    Some((
        target.host.ip()?,
        target.port.unwrap_or(target.transport().default_port()),
    ))
}
