//! Why there is no link to a peer.

use quinn::{ConnectionError, VarInt};
use thiserror::Error;

/// The reason why there is no link to a peer. The messages suggest a remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refusal {
    /// It does not answer.
    #[error("the peer does not answer; check that it is running and that the firewall allows UDP")]
    Silent,
    /// The peer belongs to a different cluster.
    #[error(
        "the peer and this node are not of one cluster; check that secret_file (or ca) is the \
         same on both nodes, and the peer's id and address"
    )]
    Stranger,
    /// A certificate of either side is outside its validity period.
    #[error(
        "the peer's or this node's cluster.certificate has expired or is not valid yet; renew it, or correct the clock"
    )]
    Expired,
    /// One side does not list the other as a member.
    #[error("the peer or this node does not list the other as a member yet")]
    NotPeer,
    /// One of both was removed from the cluster.
    #[error("the peer or this node was removed from the cluster")]
    Removed {
        /// The lowest id that was never used.
        next: u64,
    },
    /// Another process with the same id took the link's place.
    #[error("another process with the same node id is linked in its place; stop one of them")]
    Twin,
    /// The peer uses another version of the protocol.
    #[error(
        "the peer uses another version of the link protocol; check that both releases are compatible"
    )]
    Version,
    /// It broke the protocol.
    #[error("the peer violated the link protocol; please report this as a bug")]
    Protocol,
    /// There is a link already: both dialled at once.
    #[error("there is a link already")]
    Linked,
    /// One side stopped.
    #[error("the peer or this node has been stopped")]
    Stopped,
}

impl Refusal {
    /// The code under which a connection is closed.
    pub(super) const fn code(self) -> VarInt {
        VarInt::from_u32(match self {
            Refusal::Stopped => 0,
            Refusal::Stranger | Refusal::Expired => 1,
            // To a node of the first release it is the same.
            Refusal::NotPeer | Refusal::Removed { .. } => 2,
            Refusal::Twin => 3,
            Refusal::Version => 4,
            Refusal::Protocol => 5,
            Refusal::Silent => 6,
            Refusal::Linked => 7,
        })
    }

    /// Whether the dialling node is foreign to the cluster. One that stopped or timed out may well be a member.
    pub(super) const fn is_of_stranger(self) -> bool {
        matches!(
            self,
            Refusal::Stranger | Refusal::Expired | Refusal::Version | Refusal::Protocol
        )
    }

    /// The reason phrase that is sent with the close code.
    pub(super) fn reason(self) -> Vec<u8> {
        match self {
            Refusal::Removed { next } => format!("{REMOVED}{next}").into_bytes(),
            _ => Vec::new(),
        }
    }

    /// Each that has a code of its own.
    const ALL: [Refusal; 8] = [
        Refusal::Stopped,
        Refusal::Stranger,
        Refusal::NotPeer,
        Refusal::Twin,
        Refusal::Version,
        Refusal::Protocol,
        Refusal::Silent,
        Refusal::Linked,
    ];
}

impl From<&ConnectionError> for Refusal {
    fn from(error: &ConnectionError) -> Refusal {
        match error {
            ConnectionError::ApplicationClosed(closed) => {
                let known = Refusal::ALL
                    .into_iter()
                    .find(|refusal| refusal.code() == closed.error_code);
                match (known.unwrap_or(Refusal::Protocol), next_id(&closed.reason)) {
                    (Refusal::NotPeer, Some(next)) => Refusal::Removed { next },
                    (known, _) => known,
                }
            }
            ConnectionError::ConnectionClosed(closed) => transport(u64::from(closed.error_code)),
            ConnectionError::TransportError(error) => transport(u64::from(error.code)),
            ConnectionError::VersionMismatch => Refusal::Version,
            ConnectionError::TimedOut | ConnectionError::Reset | ConnectionError::CidsExhausted => {
                Refusal::Silent
            }
            ConnectionError::LocallyClosed => Refusal::Stopped,
        }
    }
}

/// Parses the next unused node id from the close reason that a removed node receives.
fn next_id(reason: &[u8]) -> Option<u64> {
    std::str::from_utf8(reason)
        .ok()?
        .strip_prefix(REMOVED)?
        .parse()
        .ok()
}

/// RFC 9001 §4.8: alerts of TLS are codes from 0x100; RFC 9000 §20.1 has the others.
fn transport(code: u64) -> Refusal {
    match code {
        // APPLICATION_ERROR: the other side ended the connection before the handshake was over.
        0 | 0x0c => Refusal::Stopped,
        // CONNECTION_REFUSED: too many at once.
        2 => Refusal::Silent,
        NO_APPLICATION_PROTOCOL | PROTOCOL_VERSION => Refusal::Version,
        CERTIFICATE_EXPIRED => Refusal::Expired,
        0x100..0x200 => Refusal::Stranger,
        _ => Refusal::Protocol,
    }
}

const REMOVED: &str = "removed; next id ";
/// RFC 7301 §3.2.
const NO_APPLICATION_PROTOCOL: u64 = 0x100 + 120;
/// RFC 8446 §6.2.
const PROTOCOL_VERSION: u64 = 0x100 + 70;
const CERTIFICATE_EXPIRED: u64 = 0x100 + 45;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn close_codes_map_to_their_refusals() {
        for (place, one) in Refusal::ALL.into_iter().enumerate() {
            assert_eq!(one.code(), VarInt::from_u32(place as u32));
        }
        // RFC 8446 §6: unknown_ca 48, decrypt_error 51, certificate_required 116.
        for alert in [48, 51, 116] {
            assert_eq!(transport(0x100 + alert), Refusal::Stranger);
        }
        assert_eq!(transport(0x100 + 45), Refusal::Expired);
        assert_eq!(transport(0x100 + 120), Refusal::Version);
        // RFC 9000 §20.1: PROTOCOL_VIOLATION 0x0a, APPLICATION_ERROR 0x0c.
        assert_eq!(transport(0x0a), Refusal::Protocol);
        assert_eq!(transport(0x0c), Refusal::Stopped);
    }
}
