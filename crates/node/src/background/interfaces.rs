//! Watches the links and addresses of the network interfaces for SIP and media: rtnetlink(7).
//!
//! The kernel may delay its notice of a lost link by a second, so links are polled. That is done on a thread, because a
//! request waits for every other change of the network configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use syscall::netlink::{DUMP, Netlink, attribute, attributes};

use crate::NodeHandle;
use crate::site::health::{Aspect, Health, Problem, Severity};

/// Starts to watch the interfaces of the node's own addresses, and those named for its floating homes, for as long as the
/// node exists.
///
/// # Errors
/// The system gives no netlink socket or no thread.
pub fn watch(node: &NodeHandle, of_homes: BTreeSet<String>) -> io::Result<()> {
    let own = node
        .config()
        .own_home()
        .map(|home| home.interfaces)
        .unwrap_or_default();
    let addresses = own
        .iter()
        .flat_map(|interface| [interface.bound, interface.media]);
    let addresses: BTreeSet<IpAddr> = addresses
        .filter(|address| !address.is_unspecified() && !address.is_loopback())
        .collect();
    if addresses.is_empty() && of_homes.is_empty() {
        return Ok(());
    }
    let mut watch = Watch {
        netlink: Netlink::route()?,
        of_homes,
        addresses,
        link_indexes: BTreeMap::new(),
    };
    // The thread must not keep the node alive: its last owner waits for its pending disk writes.
    let health = Arc::downgrade(&node.parts.site.health);
    let clock = node.parts.site.world.clock.clone();
    let work = move || {
        let mut failed_polls = 0_u32;
        for poll in (0..POLLS_PER_ADDRESS_CHECK).cycle() {
            let Some(health) = health.upgrade() else {
                return;
            };
            // A failed request leaves the health unchanged.
            if let Ok(found) = watch.check(poll == 0) {
                failed_polls = if found.faults.is_empty() {
                    0
                } else {
                    failed_polls.saturating_add(1)
                };
                if found.faults.is_empty() || failed_polls >= FAILED_POLLS_MIN {
                    health.set(clock.now(), Aspect::Interface, found.into_problems(&health));
                }
            }
            thread::sleep(POLL_INTERVAL);
        }
    };
    thread::Builder::new()
        .name("banyan-links".to_owned())
        .spawn(work)?;
    Ok(())
}

struct Watch {
    netlink: Netlink,
    of_homes: BTreeSet<String>,
    addresses: BTreeSet<IpAddr>,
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

/// The result of one poll.
#[derive(Default)]
struct Findings {
    /// A message for each failed interface or missing address.
    faults: BTreeSet<String>,
    has_working_link: bool,
}

impl Findings {
    fn add(&mut self, link: &Link) {
        let fault = link.fault();
        self.has_working_link |= fault.is_none();
        self.faults.extend(fault);
    }

    /// A network that is dead at all nodes must not keep them from serving their other networks.
    fn into_problems(self, health: &Health) -> Vec<Problem> {
        let problem = |message: String| {
            let is_tolerated = self.has_working_link && health.is_everywhere(&message);
            let severity = if is_tolerated {
                Severity::Urgent
            } else {
                Severity::StopsCalls
            };
            Problem {
                aspect: Aspect::Interface,
                severity,
                message,
            }
        };
        self.faults.into_iter().map(problem).collect()
    }
}

impl Watch {
    fn check(&mut self, checks_addresses: bool) -> io::Result<Findings> {
        // A list that the kernel changes while it is read may lack an address, so a loss is checked again at once.
        if checks_addresses || self.link_indexes.values().any(Option::is_none) {
            self.find_addresses()?;
        }
        let mut found = Findings::default();
        for name in &self.of_homes {
            if let Some(link) = link(&mut self.netlink, 0, Some(name))? {
                found.add(&link);
            } else {
                found
                    .faults
                    .insert(format!("the interface {name} does not exist"));
            }
        }
        for (address, index) in &self.link_indexes {
            if let Some(index) = index
                && let Some(link) = link(&mut self.netlink, *index, None)?
            {
                found.add(&link);
            } else {
                found.faults.insert(format!(
                    "the address {address} is on no interface: add it again"
                ));
            }
        }
        Ok(found)
    }

    fn find_addresses(&mut self) -> io::Result<()> {
        let answers = self
            .netlink
            .request(RTM_GETADDR, DUMP, &[0; ADDRESS_HEAD])?;
        for index in self.link_indexes.values_mut() {
            *index = None;
        }
        for (address, index) in answers.iter().filter_map(|answer| read_address(answer)) {
            if self.addresses.contains(&address) {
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
            of_homes: ["lo".to_owned(), "no-such-one".to_owned()].into(),
            addresses: [present, never, lost].into(),
            link_indexes: [(lost, Some(1))].into(),
        };
        let expected = [
            "the address 192.0.2.78 is on no interface: add it again",
            "the interface no-such-one does not exist",
        ];
        assert_eq!(Vec::from_iter(watch.check(true).unwrap().faults), expected);
        assert_eq!(
            watch.link_indexes,
            [(present, Some(1)), (lost, None)].into()
        );
    }

    #[test]
    fn a_fault_stops_calls_unless_all_nodes_have_it_and_another_link_works() {
        let stops_calls = |has_working_link, elsewhere: &[&str]| {
            let health = Health::default();
            *crate::lock(&health.faults_elsewhere) = elsewhere
                .iter()
                .map(|fault| [fault.to_string()].into())
                .collect();
            Findings {
                faults: ["eth2".to_owned()].into(),
                has_working_link,
            }
            .into_problems(&health)[0]
                .stops_calls()
        };
        assert!(!stops_calls(true, &["eth2", "eth2"]));
        assert!(!stops_calls(true, &[]));
        assert!(stops_calls(true, &["eth2", "eth3"]));
        assert!(stops_calls(false, &["eth2", "eth2"]));
    }
}
