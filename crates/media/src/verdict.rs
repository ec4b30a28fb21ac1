//! The relay's decision about a received packet.

use std::net::SocketAddr;

/// The action to take for a received packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Send the first `length` octets of the buffer from the other side's port of the same component.
    Forward {
        /// The destination.
        to: SocketAddr,
        /// The packet's length after conversion and encryption.
        length: usize,
    },
    /// Drop the packet.
    Drop(DropReason),
}

/// The reason for dropping a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropReason {
    /// It is not valid for its port's protocol.
    Invalid,
    /// Its source was neither signalled nor latched, or belongs to a replaced peer or an earlier call.
    UnknownSource,
    /// The destination has not signalled a media address.
    NoDestination,
    /// The destination is on hold.
    Held,
    /// Its SRTP authentication tag is wrong.
    Forged,
    /// It is an SRTP replay.
    Replayed,
    /// It cannot be encrypted for the destination.
    Unsent,
    /// It carries DTMF that the destination receives by another method.
    Converted,
    /// The destination gets it from the processor, or has not negotiated its payload type.
    Transcoded,
    /// A player is sending to the destination.
    Playback,
}
