//! A kept message: `length(4) at(8) direction(1) transport(1) local(19) remote(19) message`, numbers in network order. The same
//! encoding is used in memory and in replies to other nodes.

use std::net::SocketAddr;

use trunk::Transport;

use crate::address::{ADDRESS, encode_address, read_address};

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageDirection {
    /// Received by this node.
    In,
    /// Sent by this node.
    Out,
    /// Sending failed.
    Unsent,
}

/// The metadata of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// The time, in microseconds since 1970.
    pub at_us: u64,
    /// The direction.
    pub direction: MessageDirection,
    /// The transport.
    pub transport: Transport,
    /// The node's address.
    pub local: SocketAddr,
    /// The peer's address.
    pub remote: SocketAddr,
}

/// The encoded size of a head.
pub(crate) const HEAD: usize = 4 + 8 + 2 + 2 * ADDRESS;

impl Head {
    /// The source and the destination.
    pub fn ends(&self) -> (SocketAddr, SocketAddr) {
        match self.direction {
            MessageDirection::In => (self.remote, self.local),
            MessageDirection::Out | MessageDirection::Unsent => (self.local, self.remote),
        }
    }

    pub(crate) fn write(&self, length: u32) -> [u8; HEAD] {
        let direction = match self.direction {
            MessageDirection::In => 0,
            MessageDirection::Out => 1,
            MessageDirection::Unsent => 2,
        };
        let transport = match self.transport {
            Transport::Udp => 0,
            Transport::Tcp => 1,
            Transport::Tls => 2,
        };
        let mut out = [0; HEAD];
        out[..4].copy_from_slice(&length.to_be_bytes());
        out[4..12].copy_from_slice(&self.at_us.to_be_bytes());
        out[12] = direction;
        out[13] = transport;
        out[14..14 + ADDRESS].copy_from_slice(&encode_address(self.local));
        out[14 + ADDRESS..].copy_from_slice(&encode_address(self.remote));
        out
    }

    fn read(bytes: &[u8; HEAD]) -> Option<Head> {
        let (_, rest) = bytes.split_first_chunk::<4>()?;
        let (at, rest) = rest.split_first_chunk::<8>()?;
        let ([direction, transport], ends) = rest.split_first_chunk::<2>()?;
        let (local, remote) = ends.split_at_checked(ADDRESS)?;
        Some(Head {
            at_us: u64::from_be_bytes(*at),
            direction: match direction {
                0 => MessageDirection::In,
                1 => MessageDirection::Out,
                2 => MessageDirection::Unsent,
                _ => return None,
            },
            transport: match transport {
                0 => Transport::Udp,
                1 => Transport::Tcp,
                2 => Transport::Tls,
                _ => return None,
            },
            local: read_address(local)?,
            remote: read_address(remote)?,
        })
    }
}

/// Appends a message as a record. One that is longer than any record can be is left out.
pub fn push_record(out: &mut Vec<u8>, head: &Head, message: &[u8]) {
    if let Ok(length) = u32::try_from(message.len()) {
        out.extend_from_slice(&head.write(length));
        out.extend_from_slice(message);
    }
}

/// The records in a piece of memory, each with the number of bytes before it. Ends at the first incomplete one.
pub struct Records<'a> {
    all: &'a [u8],
    at: usize,
}

impl<'a> Records<'a> {
    /// Iterates over the records in `bytes`.
    pub fn of(bytes: &'a [u8]) -> Records<'a> {
        Records { all: bytes, at: 0 }
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = (usize, Head, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        let at = self.at;
        let (head, rest) = self.all.get(at..)?.split_first_chunk::<HEAD>()?;
        let length = usize::try_from(u32::from_be_bytes(*head.first_chunk()?)).ok()?;
        let message = rest.get(..length)?;
        self.at += HEAD + length;
        Some((at, Head::read(head)?, message))
    }
}
