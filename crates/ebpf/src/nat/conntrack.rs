//! Asks connection tracking whether it translates a UDP flow (linux/netfilter/nfnetlink_conntrack.h).

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use syscall::netlink::{NESTED, Netlink, attribute};

use super::{IPPROTO_UDP, family, find_number, octets};

/// The state of a flow in connection tracking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tracking {
    /// It has no entry: no packet has passed the firewall lately, or the flow is not tracked.
    Absent,
    Unchanged,
    Translated,
}

pub(super) struct Conntrack(Netlink);

impl Conntrack {
    /// `None` if the kernel can't be asked. Each further request would then try to load a module.
    pub fn open() -> Option<Conntrack> {
        let mut conntrack = Conntrack(Netlink::netfilter().ok()?);
        let unused = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        conntrack.look_up(unused, unused).ok()?;
        Some(conntrack)
    }

    /// The kernel finds an entry by the tuple of either direction, so it does not matter who has sent first.
    pub fn look_up(&mut self, local: SocketAddr, peer: SocketAddr) -> io::Result<Tracking> {
        let [source, destination] = if local.is_ipv4() {
            CTA_IP_V4
        } else {
            CTA_IP_V6
        };
        let mut addresses = Vec::new();
        attribute(&mut addresses, source, &octets(local.ip()));
        attribute(&mut addresses, destination, &octets(peer.ip()));
        let mut ports = Vec::new();
        attribute(&mut ports, CTA_PROTO_NUM, &[IPPROTO_UDP]);
        attribute(&mut ports, CTA_PROTO_SRC_PORT, &local.port().to_be_bytes());
        attribute(&mut ports, CTA_PROTO_DST_PORT, &peer.port().to_be_bytes());
        let mut tuple = Vec::new();
        attribute(&mut tuple, CTA_TUPLE_IP | NESTED, &addresses);
        attribute(&mut tuple, CTA_TUPLE_PROTO | NESTED, &ports);
        let mut body = vec![family(local), 0, 0, 0];
        attribute(&mut body, CTA_TUPLE_ORIG | NESTED, &tuple);

        let entry = match self.0.request(IPCTNL_MSG_CT_GET, 0, &body) {
            Ok(mut answers) => answers.pop().unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Tracking::Absent),
            Err(error) => return Err(error),
        };
        let status = find_number(entry.get(4..).unwrap_or_default(), CTA_STATUS)
            .ok_or(io::ErrorKind::InvalidData)?;
        Ok(if status & IPS_NAT_MASK == 0 {
            Tracking::Unchanged
        } else {
            Tracking::Translated
        })
    }
}

/// The source and the destination.
const CTA_IP_V4: [u16; 2] = [1, 2];
const CTA_IP_V6: [u16; 2] = [3, 4];
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_SRC_PORT: u16 = 2;
const CTA_PROTO_DST_PORT: u16 = 3;
const CTA_STATUS: u16 = 3;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_TUPLE_ORIG: u16 = 1;
const NFNL_SUBSYS_CTNETLINK: u16 = 1;
const IPCTNL_MSG_CT_GET: u16 = NFNL_SUBSYS_CTNETLINK << 8 | 1;
/// IPS_SRC_NAT and IPS_DST_NAT.
const IPS_NAT_MASK: u32 = 0x30;
