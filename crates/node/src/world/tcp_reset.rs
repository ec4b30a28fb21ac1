//! Resets TCP connections whose sequence numbers are unknown.
//!
//! A peer responds to a SYN in an established connection with a challenge ACK (RFC 5961 §4.2). This machine has no such
//! connection, so its kernel responds to that with a valid RST (RFC 9293 §3.5.1). A bare ACK would do the same, but NATs
//! and stateful firewalls drop it as outside the window. They pass a repetition of our part of the handshake.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::{IpAddr, SocketAddr};

use env::LostConnection;
use socket2::{Domain, Protocol, Socket, Type};

/// Sends one segment for each connection.
///
/// # Errors
/// The process lacks CAP_NET_RAW.
pub(super) fn provoke(connections: &[LostConnection], traffic_class: u8) -> io::Result<()> {
    let mut sockets = BTreeMap::new();
    for connection in connections {
        let socket = match sockets.entry(connection.local.ip()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(raw_socket(connection.local.ip(), traffic_class)?),
        };
        // A raw socket takes no port.
        let mut peer = connection.remote;
        peer.set_port(0);
        if let Err(error) = socket.send_to(&segment(connection), &peer.into()) {
            tracing::debug!(remote = %connection.remote, %error, "cannot reset a connection");
        }
    }
    Ok(())
}

fn raw_socket(local: IpAddr, traffic_class: u8) -> io::Result<Socket> {
    let address = SocketAddr::new(local, 0);
    let socket = Socket::new(Domain::for_address(address), Type::RAW, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    super::set_traffic_class(&socket, local, traffic_class)?;
    super::set_freebind(&socket, local)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// The SYN or SYN-ACK of our end, with sequence number 0 (RFC 9293 §3.1).
fn segment(connection: &LostConnection) -> [u8; HEADER_LEN] {
    let mut header = [0; HEADER_LEN];
    header[0..2].copy_from_slice(&connection.local.port().to_be_bytes());
    header[2..4].copy_from_slice(&connection.remote.port().to_be_bytes());
    header[12] = (HEADER_LEN as u8 / 4) << 4;
    header[13] = if connection.is_inbound {
        SYN | ACK
    } else {
        SYN
    };
    header[14..16].copy_from_slice(&WINDOW.to_be_bytes());

    // The pseudo-headers of IPv4 and IPv6 differ only in zeros, which add nothing to the sum.
    let source = octets(connection.local.ip());
    let destination = octets(connection.remote.ip());
    let sum = trace::checksum(&[
        &source,
        &destination,
        &[0, PROTOCOL_TCP, 0, HEADER_LEN as u8],
        &header,
    ]);
    header[16..18].copy_from_slice(&sum.to_be_bytes());
    header
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

const HEADER_LEN: usize = 20;
const PROTOCOL_TCP: u8 = 6;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;
const WINDOW: u16 = 1_024;
