//! This machine's addresses and ports, and the paths between it and the members.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::time::Duration;

use config::NodeFile;
use socket2::{Domain, Socket, Type};
use trunk::Transport;

use super::protocol::PROBE;
use crate::failure::{Failure, Result};
use crate::guard::{self, OwnAddress};

/// The addresses of this machine.
pub(super) struct Addresses(pub Vec<OwnAddress>);

impl Addresses {
    pub(super) fn read() -> Result<Addresses> {
        guard::own_addresses().map(Addresses).map_err(|error| {
            Failure::General(format!("cannot list this machine's addresses: {error}"))
        })
    }

    pub(super) fn find(&self, address: IpAddr) -> Option<&OwnAddress> {
        self.0.iter().find(|own| own.network.addr() == address)
    }

    /// The address in the smallest network that contains `other`.
    pub(super) fn on_link_with(&self, other: IpAddr) -> Option<&OwnAddress> {
        let near = self.0.iter().filter(|own| own.network.contains(&other));
        near.max_by_key(|own| own.network.prefix_len())
    }

    /// The node's address: the named one, or the source of the route to `towards`.
    pub(super) fn choose(&self, named: Option<IpAddr>, towards: IpAddr) -> Result<&OwnAddress> {
        let Some(address) = named.or_else(|| route_source(towards)) else {
            return Err(Failure::General(format!(
                "this machine has no route to {towards}: check that address and `ip route`"
            )));
        };
        if address.is_ipv4() != towards.is_ipv4() {
            return Err(Failure::Usage(format!(
                "--address must have the IP version of {towards}"
            )));
        }
        self.find(address).ok_or_else(|| {
            Failure::Usage(format!(
                "this machine does not have {address}: name an --address that `ip address` lists"
            ))
        })
    }
}

/// Connecting a UDP socket chooses a route, and sends nothing.
fn route_source(towards: IpAddr) -> Option<IpAddr> {
    let to = SocketAddr::new(towards, 9);
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM, None).ok()?;
    socket.connect(&to.into()).ok()?;
    Some(socket.local_addr().ok()?.as_socket()?.ip())
}

/// Checks that the SIP and HTTP ports of a new node are free.
pub(super) fn check_ports(file: &NodeFile) -> Result {
    let sip = file
        .sip
        .listen
        .iter()
        .map(|listen| (listen.transport, listen.address));
    for (transport, at) in sip.chain([(Transport::Tcp, file.http.listen)]) {
        // The package's own node has the ports on loopback, until the service is restarted.
        if at.ip().is_loopback() || at.ip().is_unspecified() {
            continue;
        }
        if transport == Transport::Udp {
            UdpSocket::bind(at).map_err(|error| cannot_bind(at, &error))?;
        } else {
            TcpListener::bind(at).map_err(|error| cannot_bind(at, &error))?;
        }
    }
    Ok(())
}

fn cannot_bind(at: SocketAddr, error: &io::Error) -> Failure {
    Failure::General(format!(
        "cannot listen on {at}: {error}; stop the program that `ss -tulpn sport = {}` shows, or write the node file by hand \
         with another port",
        at.port()
    ))
}

/// The cluster port, while it is probed.
pub(super) struct ClusterPort {
    at: SocketAddr,
    udp: UdpSocket,
    _tcp: TcpListener,
}

impl ClusterPort {
    pub(super) fn bind(at: SocketAddr) -> Result<ClusterPort> {
        let failed = |error: io::Error| cannot_bind(at, &error);
        let udp = UdpSocket::bind(at).map_err(failed)?;
        udp.set_read_timeout(Some(RESPONSE_MAX)).map_err(failed)?;
        Ok(ClusterPort {
            at,
            udp,
            _tcp: TcpListener::bind(at).map_err(failed)?,
        })
    }

    /// Checks that a member's probe has arrived, and that each member responds over UDP.
    pub(super) fn check_paths(&self, members: &[SocketAddr]) -> Result {
        if !self.receives(|bytes, _| bytes == PROBE) {
            return Err(Failure::Unreachable(format!(
                "no UDP from the cluster arrives at {}: admit that port from the other nodes",
                self.at
            )));
        }
        match members.iter().find(|member| !self.reaches(**member)) {
            Some(member) => Err(Failure::Unreachable(format!(
                "the node at {member} does not respond over UDP: admit that port from {}",
                self.at.ip()
            ))),
            None => Ok(()),
        }
    }

    /// A QUIC server answers a reserved version with Version Negotiation (RFC 9000 §6.1, §15).
    fn reaches(&self, member: SocketAddr) -> bool {
        // A long header, the version, and the length of the destination's connection id.
        let mut packet: Vec<u8> = vec![0xc0, 0x1a, 0x2a, 0x3a, 0x4a, 8];
        packet.resize(1_200, 0);
        for _ in 0..ATTEMPTS {
            if self.udp.send_to(&packet, member).is_ok() && self.receives(|_, from| from == member)
            {
                return true;
            }
        }
        false
    }

    fn receives(&self, is_wanted: impl Fn(&[u8], SocketAddr) -> bool) -> bool {
        let mut buffer = [0; 64];
        for _ in 0..DATAGRAMS_MAX {
            match self.udp.recv_from(&mut buffer) {
                Ok((length, from)) if is_wanted(&buffer[..length], from) => return true,
                Ok(_) => {}
                Err(_) => break,
            }
        }
        false
    }
}

const RESPONSE_MAX: Duration = Duration::from_secs(1);
const ATTEMPTS: u32 = 5;
/// Other traffic must not prolong the wait without end.
const DATAGRAMS_MAX: u32 = 100;
