//! Watches the links, addresses and default routes of the network interfaces for SIP and media: rtnetlink(7).
//!
//! The kernel may delay its notice of a lost link by a second, so links are polled. That is done on a thread, because a
//! request waits for every other change of the network configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use machine::Instant;
use syscall::netlink::{DUMP, Netlink, attribute, attributes};

use super::default_route::{self, RoutedNetworks};
use super::network_faults::NetworkFaults;
use crate::site::health::{Aspect, Health, NetworkId};
use crate::{NodeConfig, NodeHandle, lock};

/// Starts to watch the interfaces of the node's own addresses, and those named for its virtual IPs, for as long as the
/// node exists.
///
/// # Errors
/// The system gives no netlink socket or no thread.
pub fn watch(
    node: &NodeHandle,
    of_homes: BTreeMap<IpAddr, String>,
    data_dir: &Path,
) -> io::Result<()> {
    let addresses = own_addresses(node.config());
    let route_sources = route_sources(node.config(), &addresses);
    if route_sources.is_empty() && of_homes.is_empty() {
        return Ok(());
    }
    let mut watch = Watch {
        netlink: Netlink::route()?,
        of_homes,
        addresses,
        route_sources,
        link_indexes: BTreeMap::new(),
    };
    // The thread must not keep the node alive: its last owner waits for its pending disk writes.
    let health = Arc::downgrade(&node.parts.site.health);
    let clock = node.parts.site.world.clock.clone();
    let mut routed = RoutedNetworks::read(data_dir);
    let mut faults = NetworkFaults::default();
    for network in watch.route_sources.values().flatten() {
        faults.set_route(clock.now(), network, routed.contains(network));
    }
    let work = move || {
        let mut failed_polls = 0_u32;
        for poll in (0..POLLS_PER_ADDRESS_CHECK).cycle() {
            let Some(health) = health.upgrade() else {
                return;
            };
            // A failed request leaves the health unchanged.
            if let Ok(links) = watch.check_links(poll == 0) {
                failed_polls = if links.values().all(Option::is_none) {
                    0
                } else {
                    failed_polls.saturating_add(1)
                };
                if failed_polls == 0 || failed_polls >= FAILED_POLLS_MIN {
                    faults.set_links(links);
                }
            }
            watch.check_routes(clock.now(), &mut faults);
            publish(clock.now(), &faults, &health);
            routed.update(faults.routed());
            thread::sleep(POLL_INTERVAL);
        }
    };
    thread::Builder::new()
        .name("banyan-links".to_owned())
        .spawn(work)?;
    Ok(())
}

/// The node's own address in each of its networks.
fn own_addresses(config: &NodeConfig) -> BTreeMap<NetworkId, IpAddr> {
    let mut addresses = BTreeMap::new();
    for interface in config.own_home().iter().flat_map(|home| &home.interfaces) {
        let name = interface.name.as_ref().map_or("", |name| name.as_str());
        for (usage, address) in [("sip", interface.bound), ("media", interface.media)] {
            if address.is_unspecified() || address.is_loopback() {
                continue;
            }
            // Several addresses with one use are told apart by their order.
            let network = (0..=addresses.len())
                .map(|position| NetworkId::new(address, &format!("{usage}/{position}/{name}")))
                .find(|network| !addresses.contains_key(network))
                .expect("there are more positions than addresses");
            addresses.insert(network, address);
        }
    }
    addresses
}

/// The source addresses whose default routes are looked up, each with the networks that it stands for.
fn route_sources(
    config: &NodeConfig,
    own: &BTreeMap<NetworkId, IpAddr>,
) -> BTreeMap<IpAddr, Vec<NetworkId>> {
    let mut sources: BTreeMap<IpAddr, Vec<NetworkId>> = BTreeMap::new();
    for (network, address) in own {
        sources.entry(*address).or_default().push(network.clone());
    }
    for home in &config.floating {
        for interface in config.floating_home(home).interfaces {
            // Only its holder could look up the route from a virtual IP.
            let source = match interface.bound {
                address if address.is_loopback() => continue,
                IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
                IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
            };
            sources
                .entry(source)
                .or_default()
                .push(network_of(interface.bound));
        }
    }
    sources
}

fn network_of(virtual_ip: IpAddr) -> NetworkId {
    NetworkId::new(virtual_ip, &virtual_ip.to_string())
}

fn publish(now: Instant, faults: &NetworkFaults, health: &Health) {
    *lock(&health.networks) = faults.networks();
    let lacks_route = faults.lacks_route_of(&lock(&health.other_nodes));
    health.lacks_route.store(lacks_route, Ordering::Relaxed);
    let problems = faults.problems(now, &lock(&health.other_nodes));
    health.set(now, Aspect::Interface, problems);
}

struct Watch {
    netlink: Netlink,
    /// The interface of each virtual IP.
    of_homes: BTreeMap<IpAddr, String>,
    addresses: BTreeMap<NetworkId, IpAddr>,
    route_sources: BTreeMap<IpAddr, Vec<NetworkId>>,
    /// The index of each address's interface; `None` if it has left it. An address that was never on one is not judged,
    /// since a local route serves as well.
    link_indexes: BTreeMap<IpAddr, Option<u32>>,
}

/// The state of an interface.
#[derive(Debug, PartialEq, Eq)]
struct Link {
    name: String,
    is_enabled: bool,
    has_carrier: bool,
}

impl Watch {
    /// Why each network's link does not work; `None` if it does.
    fn check_links(
        &mut self,
        checks_addresses: bool,
    ) -> io::Result<BTreeMap<NetworkId, Option<String>>> {
        // A list that the kernel changes while it is read may lack an address, so a loss is checked again at once.
        if checks_addresses || self.link_indexes.values().any(Option::is_none) {
            self.find_addresses()?;
        }
        let mut faults = BTreeMap::new();
        for name in self.of_homes.values().collect::<BTreeSet<_>>() {
            let fault = match link(&mut self.netlink, 0, Some(name))? {
                Some(link) => link.fault(),
                None => Some(format!("the interface {name} does not exist")),
            };
            for (address, _) in self.of_homes.iter().filter(|(_, own)| *own == name) {
                faults.insert(network_of(*address), fault.clone());
            }
        }
        for (address, index) in &self.link_indexes {
            let fault = if let Some(index) = index
                && let Some(link) = link(&mut self.netlink, *index, None)?
            {
                link.fault()
            } else {
                Some(format!(
                    "the address {address} is on no interface: add it again"
                ))
            };
            for (network, _) in self.addresses.iter().filter(|(_, own)| *own == address) {
                faults.insert(network.clone(), fault.clone());
            }
        }
        Ok(faults)
    }

    fn check_routes(&mut self, now: Instant, faults: &mut NetworkFaults) {
        for (source, networks) in &self.route_sources {
            if let Ok(is_present) = default_route::exists(&mut self.netlink, *source) {
                for network in networks {
                    faults.set_route(now, network, is_present);
                }
            }
        }
    }

    fn find_addresses(&mut self) -> io::Result<()> {
        let answers = self
            .netlink
            .request(RTM_GETADDR, DUMP, &[0; ADDRESS_HEAD])?;
        for index in self.link_indexes.values_mut() {
            *index = None;
        }
        for (address, index) in answers.iter().filter_map(|answer| read_address(answer)) {
            if self.addresses.values().any(|own| *own == address) {
                self.link_indexes.insert(address, Some(index));
            }
        }
        Ok(())
    }
}

impl Link {
    fn fault(&self) -> Option<String> {
        let name = &self.name;
        if !self.is_enabled {
            Some(format!(
                "the interface {name} is down: `ip link set {name} up`"
            ))
        } else if !self.has_carrier {
            Some(format!(
                "the interface {name} has no link: check its cable and its switch port"
            ))
        } else {
            None
        }
    }
}

/// The interface with this name, or else with this index. `None` if there is none.
fn link(netlink: &mut Netlink, index: u32, name: Option<&str>) -> io::Result<Option<Link>> {
    let mut request = [[0; 4], index.to_ne_bytes(), [0; 4], [0; 4]].concat();
    if let Some(name) = name {
        attribute(
            &mut request,
            IFLA_IFNAME,
            &[name.as_bytes(), b"\0"].concat(),
        );
    }
    attribute(
        &mut request,
        IFLA_EXT_MASK,
        &RTEXT_FILTER_SKIP_STATS.to_ne_bytes(),
    );
    match netlink.request(RTM_GETLINK, 0, &request) {
        Ok(answers) => {
            let link = answers.first().and_then(|answer| read_link(answer));
            link.map(Some)
                .ok_or_else(|| io::ErrorKind::InvalidData.into())
        }
        Err(error)
            if rustix::io::Errno::from_io_error(&error) == Some(rustix::io::Errno::NODEV) =>
        {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Reads an ifinfomsg and its attributes.
fn read_link(answer: &[u8]) -> Option<Link> {
    let flags = u32::from_ne_bytes(*answer.get(8..)?.first_chunk()?);
    let find = |wanted: u16| {
        attributes(answer.get(LINK_HEAD..)?)
            .find(|(kind, _)| *kind == wanted)
            .map(|(_, value)| value)
    };
    let name = String::from_utf8_lossy(find(IFLA_IFNAME)?)
        .trim_end_matches('\0')
        .to_owned();
    // IFF_RUNNING follows the carrier only with that notice.
    let has_carrier = find(IFLA_CARRIER).map_or(flags & IFF_RUNNING != 0, |carrier| carrier != [0]);
    Some(Link {
        name,
        is_enabled: flags & IFF_UP != 0,
        has_carrier,
    })
}

/// Reads an ifaddrmsg and its attributes: the address, and the index of its interface.
fn read_address(answer: &[u8]) -> Option<(IpAddr, u32)> {
    let index = u32::from_ne_bytes(*answer.get(4..)?.first_chunk()?);
    let find = |wanted: u16| {
        attributes(answer.get(ADDRESS_HEAD..)?)
            .find(|(kind, _)| *kind == wanted)
            .map(|(_, value)| value)
    };
    // On a point-to-point link, IFA_ADDRESS is that of the other end.
    let octets = find(IFA_LOCAL).or_else(|| find(IFA_ADDRESS))?;
    let address = <[u8; 4]>::try_from(octets)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from));
    Some((address.ok()?, index))
}

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A link that is back within 200 ms moves no home.
const FAILED_POLLS_MIN: u32 = 3;
const POLLS_PER_ADDRESS_CHECK: u32 = 5;

const LINK_HEAD: usize = 16;
const ADDRESS_HEAD: usize = 8;
const RTM_GETLINK: u16 = 18;
const RTM_GETADDR: u16 = 22;
const IFLA_IFNAME: u16 = 3;
const IFLA_EXT_MASK: u16 = 29;
const IFLA_CARRIER: u16 = 33;
const RTEXT_FILTER_SKIP_STATS: u32 = 1 << 3;
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const IFF_UP: u32 = 0x1;
const IFF_RUNNING: u32 = 0x40;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_healthy_and_a_missing_address_is_reported() {
        let [present, never, lost] =
            ["127.0.0.1", "192.0.2.77", "192.0.2.78"].map(|text| text.parse().unwrap());
        let mut watch = Watch {
            netlink: Netlink::route().unwrap(),
            of_homes: [
                ([192, 0, 2, 80].into(), "lo".to_owned()),
                ([192, 0, 2, 81].into(), "no-such-one".to_owned()),
            ]
            .into(),
            addresses: [present, never, lost]
                .map(|address| (network_of(address), address))
                .into(),
            route_sources: BTreeMap::new(),
            link_indexes: [(lost, Some(1))].into(),
        };
        let expected = [
            "the address 192.0.2.78 is on no interface: add it again",
            "the interface no-such-one does not exist",
        ];
        let faults = watch.check_links(true).unwrap().into_values().flatten();
        assert_eq!(Vec::from_iter(faults), expected);
        assert_eq!(
            watch.link_indexes,
            [(present, Some(1)), (lost, None)].into()
        );
    }
}
