//! Converts the interfaces and advertised addresses of a node file to the node's configuration.

use std::net::{IpAddr, ToSocketAddrs};

use config::NodeFile;
use config::interface::Advertised;
use node::{HomeNetwork, InterfaceConfig, NodeConfig};
use trunk::Host;

use crate::failure::{Failure, Result};

/// Sets the interfaces of a node and of its floating homes.
pub fn configure(config: &mut NodeConfig, file: &NodeFile) -> Result {
    config.local_networks.clone_from(&file.sip.local_networks);
    config.tls_name = file.sip.tls_name.as_ref().map(ToString::to_string);
    config
        .tenant_networks
        .clone_from(&file.media.tenant_networks);
    for home in &file.homes {
        let network = HomeNetwork {
            advertise: home.advertised.host.as_ref().map(ToString::to_string),
            tls_name: home.advertised.tls_name.as_ref().map(ToString::to_string),
            media_advertise: media_address(&home.advertised, home.address.addr())?,
            local_networks: home.advertised.local_networks.clone(),
            has_hook: home.hook.is_some(),
            has_interface: home.interface.is_some(),
            spread: home.spread,
        };
        config.home_networks.insert(home.name.clone(), network);
    }
    for interface in &file.interfaces {
        let bound = interface.media.or(interface.ips().next());
        config.interfaces.push(InterfaceConfig {
            name: Some(interface.name.clone()),
            home: interface.home.clone(),
            listen: interface
                .listen
                .iter()
                .map(|listen| (listen.transport, listen.address))
                .collect(),
            advertise: interface.advertised.host.as_ref().map(ToString::to_string),
            tls_name: interface
                .advertised
                .tls_name
                .as_ref()
                .map(ToString::to_string),
            media: interface.media,
            media_advertise: bound
                .map(|bound| media_address(&interface.advertised, bound))
                .transpose()?
                .flatten(),
            local_networks: interface.advertised.local_networks.clone(),
        });
    }
    Ok(())
}

/// The address for SDP. Many peers take no name there, so an advertised name is resolved, in the family of `bound`.
fn media_address(advertised: &Advertised, bound: IpAddr) -> Result<Option<IpAddr>> {
    let name = match (advertised.media, &advertised.host) {
        (None, Some(Host::Name(name))) => name,
        (media, host) => return Ok(media.or(host.as_ref().and_then(Host::ip))),
    };
    let mut found = (name.as_str(), 0)
        .to_socket_addrs()
        .into_iter()
        .flatten()
        .map(|address| address.ip());
    let family = if bound.is_ipv4() { "IPv4" } else { "IPv6" };
    let missing = || {
        Failure::General(format!(
            "advertise {name}: it has no {family} address for SDP; set media_advertise"
        ))
    };
    found
        .find(|ip| ip.is_ipv4() == bound.is_ipv4())
        .map(Some)
        .ok_or_else(missing)
}
