//! What a call keeps of one leg's media, apart from the SDP itself.

use std::net::IpAddr;

use record::Flow;

use crate::base::profile::CallProfile;
use crate::media::addresses::Fallback;
use crate::wire::interface::MediaInterface;
use crate::wire::sdp_lines::{c_address, o_address, o_version};

/// The media state that begins and ends with a leg.
#[derive(Clone, Debug, Default)]
pub(super) struct LegMedia {
    /// The interface of its ports.
    pub interface: MediaInterface,
    /// Ports at the node's own address, while or since the home's address was on its way.
    pub fallback: Option<Box<Fallback>>,
    /// The version of the `o=` line that its peer saw last.
    pub version: u64,
    /// The address in our `o=` lines, where it may be that of an earlier home: it stays (RFC 3264 §8).
    pub origin: Option<Box<IpAddr>>,
    /// Whether its signalling uses TLS; SRTP keys are sent only over TLS.
    pub under_tls: bool,
    /// Whether its peer supports `record-aware`.
    pub is_record_aware: bool,
}

impl LegMedia {
    /// A leg along `flow` that has not been sent SDP. `theirs` is its offer, or empty.
    pub fn new(profile: &CallProfile, flow: Flow, theirs: &[u8]) -> LegMedia {
        let context = profile.context();
        // The peer's address family only chooses among several interfaces.
        let signalled = if context.interfaces.len() > 1 {
            c_address(theirs)
        } else {
            None
        };
        LegMedia {
            interface: context.media_interface(flow, signalled),
            under_tls: flow.is_confidential(),
            ..LegMedia::default()
        }
    }

    /// A leg along `flow` that has exchanged this SDP.
    pub fn negotiated(profile: &CallProfile, flow: Flow, ours: &[u8], theirs: &[u8]) -> LegMedia {
        LegMedia {
            version: o_version(ours),
            origin: o_address(ours).map(Box::new),
            ..LegMedia::new(profile, flow, theirs)
        }
    }
}
