//! The RTP ports of a call: allocated at its start, and for streams that a peer adds later (RFC 3264 §8.1), before any
//! SDP announces them.

use trunk::settings::PortRange;
use trunk::{Party, Resources};

use crate::wire::context::settings;

/// The most streams that the relay carries per call; further ones are rejected.
pub const STREAMS_MAX: usize = 16;

/// The ports that a call may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ranges {
    /// For each side, caller first: the part of the home's range that its party's settings name, if any.
    pub sides: [Option<PortRange>; 2],
    /// Whether the call may take the ports that are kept for emergency calls.
    pub is_emergency: bool,
}

/// The parts of the home's ports that two parties want for their media.
pub(crate) fn ranges(
    resources: &Resources,
    caller: &Party,
    callee: Option<&Party>,
    is_emergency: bool,
) -> Ranges {
    let of = |party: &Party| settings(resources, party).and_then(|settings| settings.media.ports);
    Ranges {
        sides: [of(caller), callee.and_then(of)],
        is_emergency,
    }
}
