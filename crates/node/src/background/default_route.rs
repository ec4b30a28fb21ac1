//! Asks the kernel whether this machine has a default route (rtnetlink(7)), and remembers that it had one.
//!
//! It looks routes up, as `ip route get fibmatch` does, and sends no packet. A list of all routes would ignore policy
//! rules, and can have a million entries.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::io::Errno;
use syscall::netlink::{Netlink, attribute};

use crate::site::health::NetworkId;

/// The file of the networks that have had a default route, one a line. Without it, a node that restarts after the loss
/// would seem to need none, and take its homes back.
pub(super) struct RoutedNetworks {
    path: PathBuf,
    text: String,
}

impl RoutedNetworks {
    pub(super) fn read(data_dir: &Path) -> RoutedNetworks {
        let path = data_dir.join("default-routes");
        let text = fs::read_to_string(&path).unwrap_or_default();
        RoutedNetworks { path, text }
    }

    pub(super) fn contains(&self, network: &NetworkId) -> bool {
        self.text.lines().any(|line| line == network.0)
    }

    /// Writes the file if the networks have changed.
    pub(super) fn update<'a>(&mut self, networks: impl Iterator<Item = &'a NetworkId>) {
        let text: String = networks
            .flat_map(|network| [network.0.as_str(), "\n"])
            .collect();
        if text == self.text {
            return;
        }
        if let Err(error) = fs::write(&self.path, &text) {
            tracing::warn!(%error, "cannot write {}", self.path.display());
        }
        self.text = text;
    }
}

/// Whether packets from `source` have a default route whose link is up. The unspecified address stands for its family.
pub(super) fn exists(netlink: &mut Netlink, source: IpAddr) -> io::Result<bool> {
    for destination in DESTINATIONS {
        if destination.is_ipv4() != source.is_ipv4() {
            continue;
        }
        match netlink.request(RTM_GETROUTE, 0, &request(source, destination)) {
            Ok(routes) if routes.iter().any(|route| is_usable_default(route)) => return Ok(true),
            Err(error) if !means_no_route(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(false)
}

/// An rtmsg and its attributes.
fn request(source: IpAddr, destination: IpAddr) -> Vec<u8> {
    let (family, bits) = match source {
        IpAddr::V4(_) => (AF_INET, 32),
        IpAddr::V6(_) => (AF_INET6, 128),
    };
    let mut body = vec![family, bits, bits, 0, 0, 0, 0, 0];
    body.extend(RTM_F_FIB_MATCH.to_ne_bytes());
    for (kind, address) in [(RTA_DST, destination), (RTA_SRC, source)] {
        match address {
            IpAddr::V4(address) => attribute(&mut body, kind, &address.octets()),
            IpAddr::V6(address) => attribute(&mut body, kind, &address.octets()),
        }
    }
    body
}

/// Reads an rtmsg.
fn is_usable_default(route: &[u8]) -> bool {
    let Some(&[_, prefix_bits, _, _, _, _, _, kind, flags @ ..]) = route.first_chunk::<12>() else {
        return false;
    };
    prefix_bits <= PREFIX_BITS_MAX
        && kind == RTN_UNICAST
        && u32::from_ne_bytes(flags) & RTNH_F_LINKDOWN == 0
}

/// The errors for no route, and for one of the type `unreachable`, `prohibit` or `blackhole`.
fn means_no_route(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NETUNREACH | Errno::HOSTUNREACH | Errno::ACCESS | Errno::INVAL)
    )
}

/// Reserved addresses. Each family has two, because a more specific route may cover one.
const DESTINATIONS: [IpAddr; 4] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 255)),
    IpAddr::V4(Ipv4Addr::new(240, 0, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1)),
];
/// A VPN's 128.0.0.0/1, and 2000::/3, serve as default routes too.
const PREFIX_BITS_MAX: u8 = 3;

const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const RTM_GETROUTE: u16 = 26;
const RTM_F_FIB_MATCH: u32 = 0x2000;
const RTA_DST: u16 = 1;
const RTA_SRC: u16 = 2;
const RTN_UNICAST: u8 = 1;
const RTNH_F_LINKDOWN: u32 = 16;
