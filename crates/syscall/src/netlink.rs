//! Requests to the kernel's network configuration: netlink(7).

use std::io;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};

/// A netlink socket.
#[derive(Debug)]
pub struct Netlink {
    socket: Socket,
    sequence: u32,
    buffer: Vec<u8>,
}

impl Netlink {
    /// Opens a socket for links, addresses and routes: rtnetlink(7).
    ///
    /// # Errors
    /// The system gives no socket.
    pub fn route() -> io::Result<Netlink> {
        Netlink::open(libc::NETLINK_ROUTE)
    }

    /// Opens a socket for IPsec.
    ///
    /// # Errors
    /// The kernel has no IPsec, or gives no socket.
    pub fn xfrm() -> io::Result<Netlink> {
        Netlink::open(libc::NETLINK_XFRM)
    }

    /// Opens a socket for nftables and connection tracking.
    ///
    /// # Errors
    /// The kernel has no netfilter, or gives no socket.
    pub fn netfilter() -> io::Result<Netlink> {
        Netlink::open(libc::NETLINK_NETFILTER)
    }

    fn open(protocol: i32) -> io::Result<Netlink> {
        let socket = Socket::new(
            Domain::from(libc::AF_NETLINK),
            Type::from(libc::SOCK_RAW).cloexec(),
            Some(Protocol::from(protocol)),
        )?;
        socket.set_read_timeout(Some(READ_TIMEOUT))?;
        Ok(Netlink {
            socket,
            sequence: 0,
            buffer: vec![0; 32 << 10],
        })
    }

    /// Sends a request, and gives the bodies of its answers.
    ///
    /// # Errors
    /// The kernel refuses it.
    pub fn request(&mut self, kind: u16, flags: u16, body: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        self.sequence = self.sequence.wrapping_add(1);
        let length = u32::try_from(HEAD + body.len()).map_err(|_| io::ErrorKind::InvalidInput)?;
        let mut request = length.to_ne_bytes().to_vec();
        request.extend_from_slice(&kind.to_ne_bytes());
        request.extend_from_slice(&(NLM_F_REQUEST | NLM_F_ACK | flags).to_ne_bytes());
        request.extend_from_slice(&self.sequence.to_ne_bytes());
        request.extend_from_slice(&[0; 4]);
        request.extend_from_slice(body);
        self.socket.send(&request)?;
        let mut found = Vec::new();
        loop {
            let length = io::Read::read(&mut &self.socket, &mut self.buffer)?;
            let mut rest = self.buffer.get(..length).unwrap_or_default();
            while let Some((kind, sequence, body, next)) = message(rest) {
                rest = next;
                if sequence != self.sequence {
                    continue;
                }
                if kind != NLMSG_ERROR && kind != NLMSG_DONE {
                    found.push(body.to_vec());
                    continue;
                }
                let code = body
                    .first_chunk()
                    .map_or(0, |code| i32::from_ne_bytes(*code));
                return if code == 0 {
                    Ok(found)
                } else {
                    Err(io::Error::from_raw_os_error(-code))
                };
            }
        }
    }
}

/// The first message of some bytes (nlmsghdr): its kind, sequence and body, and what follows it.
fn message(bytes: &[u8]) -> Option<(u16, u32, &[u8], &[u8])> {
    let length = usize::try_from(u32::from_ne_bytes(*bytes.first_chunk()?)).ok()?;
    let kind = u16::from_ne_bytes(bytes.get(4..6)?.try_into().ok()?);
    let sequence = u32::from_ne_bytes(bytes.get(8..12)?.try_into().ok()?);
    Some((
        kind,
        sequence,
        bytes.get(HEAD..length)?,
        bytes.get(aligned(length)..).unwrap_or_default(),
    ))
}

/// Appends an attribute (rtattr).
pub fn attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    let length = u16::try_from(ATTRIBUTE_HEAD + value.len()).unwrap_or(u16::MAX);
    body.extend_from_slice(&length.to_ne_bytes());
    body.extend_from_slice(&kind.to_ne_bytes());
    body.extend_from_slice(value);
    body.resize(aligned(body.len()), 0);
}

/// The attributes of a body.
pub fn attributes(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_ne_bytes(*rest.first_chunk()?));
        let kind = u16::from_ne_bytes(rest.get(2..4)?.try_into().ok()?);
        let value = rest.get(ATTRIBUTE_HEAD..length)?;
        rest = rest.get(aligned(length)..).unwrap_or_default();
        Some((kind, value))
    })
}

/// The value of a body's first attribute of a kind.
pub fn find(body: &[u8], wanted: u16) -> Option<&[u8]> {
    attributes(body)
        .find(|(kind, _)| kind & !NESTED == wanted)
        .map(|(_, value)| value)
}

/// The value of a string attribute.
pub fn find_text(body: &[u8], wanted: u16) -> Option<String> {
    Some(
        String::from_utf8_lossy(find(body, wanted)?)
            .trim_end_matches('\0')
            .to_owned(),
    )
}

fn aligned(length: usize) -> usize {
    length.next_multiple_of(4)
}

/// The flag of a request for all objects of a kind.
pub const DUMP: u16 = 0x300;
/// The flag in the kind of an attribute that consists of attributes.
pub const NESTED: u16 = 0x8000;

const READ_TIMEOUT: Duration = Duration::from_secs(1);
const HEAD: usize = 16;
const ATTRIBUTE_HEAD: usize = 4;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
