//! The interface by which a peer is reached, from the kernel's tables. The program looks up the next hop itself, for each packet.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use syscall::netlink::{DUMP, Netlink, attribute, find, find_text};

use crate::nat::octets;

/// A network interface.
#[derive(Debug)]
pub(crate) struct Interface {
    pub index: u32,
    pub name: String,
    /// Its `ARPHRD_` type.
    kind: u16,
}

impl Interface {
    /// Reads an ifinfomsg with its attributes.
    fn read(body: &[u8]) -> Option<Interface> {
        let (&[_, _, k0, k1, i0, i1, i2, i3, ..], rest) = body.split_first_chunk::<16>()?;
        let name = find_text(rest, IFLA_IFNAME)?;
        Some(Interface {
            index: u32::from_ne_bytes([i0, i1, i2, i3]),
            name,
            kind: u16::from_ne_bytes([k0, k1]),
        })
    }

    pub fn all() -> io::Result<Vec<Interface>> {
        let answers = Netlink::route()?.request(RTM_GETLINK, DUMP, &[0; 16])?;
        Ok(answers
            .iter()
            .filter_map(|message| Interface::read(message))
            .collect())
    }
}

/// The routes that were looked up lately.
pub(crate) struct Routes {
    netlink: Netlink,
    allows_loopback: bool,
    /// Policy routing may depend on it.
    traffic_class: u8,
    expires_at: Instant,
    routes: BTreeMap<(IpAddr, IpAddr), Option<Arc<Interface>>>,
    /// These are kept: an index is not given out again, and a request about a link waits for all changes of the network.
    interfaces: BTreeMap<u32, Option<Arc<Interface>>>,
}

impl Routes {
    pub fn open(allows_loopback: bool, traffic_class: u8) -> io::Result<Routes> {
        Ok(Routes {
            netlink: Netlink::route()?,
            allows_loopback,
            traffic_class,
            expires_at: Instant::ZERO,
            routes: BTreeMap::new(),
            interfaces: BTreeMap::new(),
        })
    }

    /// The interface towards a peer, if the program can receive and send there.
    pub fn to(&mut self, now: Instant, local: IpAddr, peer: IpAddr) -> Option<Arc<Interface>> {
        if now >= self.expires_at {
            self.routes.clear();
            self.expires_at = now + CACHE_TTL;
        }
        if let Some(known) = self.routes.get(&(local, peer)) {
            return known.clone();
        }
        let found = self
            .look_up(local, peer)
            .and_then(|index| self.interface(index));
        self.routes.insert((local, peer), found.clone());
        found
    }

    /// The interface of a route to one host, without encapsulation.
    fn look_up(&mut self, local: IpAddr, peer: IpAddr) -> Option<u32> {
        let (family, bits) = if peer.is_ipv4() {
            (AF_INET, 32)
        } else {
            (AF_INET6, 128)
        };
        let mut body = vec![
            family,
            bits,
            bits,
            self.traffic_class,
            0,
            0,
            0,
            0,
            0,
            0,
            0,
            0,
        ];
        attribute(&mut body, RTA_DST, &octets(peer));
        attribute(&mut body, RTA_SRC, &octets(local));
        let route = self.netlink.request(RTM_GETROUTE, 0, &body).ok()?.pop()?;
        let (&[_, _, _, _, _, _, _, kind, ..], rest) = route.split_first_chunk::<12>()?;
        let index = u32::from_ne_bytes(*find(rest, RTA_OIF)?.first_chunk()?);
        (matches!(kind, RTN_UNICAST | RTN_LOCAL) && find(rest, RTA_ENCAP).is_none())
            .then_some(index)
    }

    fn interface(&mut self, index: u32) -> Option<Arc<Interface>> {
        let Routes {
            netlink,
            interfaces,
            allows_loopback,
            ..
        } = self;
        let read = || {
            let body = [[0; 4], index.to_ne_bytes(), [0; 4], [0; 4]];
            let mut answers = netlink.request(RTM_GETLINK, 0, body.as_flattened()).ok()?;
            let found = Interface::read(&answers.pop()?)?;
            let is_usable =
                found.kind == ARPHRD_ETHER || (found.kind == ARPHRD_LOOPBACK && *allows_loopback);
            is_usable.then(|| Arc::new(found))
        };
        interfaces.entry(index).or_insert_with(read).clone()
    }
}

const CACHE_TTL: Duration = Duration::from_secs(1);

const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const ARPHRD_ETHER: u16 = 1;
const ARPHRD_LOOPBACK: u16 = 772;
const IFLA_IFNAME: u16 = 3;
const RTA_DST: u16 = 1;
const RTA_SRC: u16 = 2;
const RTA_OIF: u16 = 4;
const RTA_ENCAP: u16 = 22;
const RTM_GETLINK: u16 = 18;
const RTM_GETROUTE: u16 = 26;
const RTN_UNICAST: u8 = 1;
const RTN_LOCAL: u8 = 2;
