//! The inputs of one outgoing INVITE.

use machine::WallTime;
use record::{Challenged, Flow};
use trunk::Target;

/// The per-attempt inputs for building an egress INVITE.
pub(crate) struct Outgoing<'a> {
    /// Which attempt.
    pub number: u16,
    /// The first of those that went to this target in a row. They are one call there: Call-ID and tag stay, and CSeq rises
    /// (RFC 3261 §8.1.3.5, §22.2; RFC 4028 §7.3; RFC 3263 §4.3).
    pub first: u16,
    /// The target.
    pub target: &'a Target,
    /// Along which flow.
    pub flow: Flow,
    /// The branch.
    pub branch: &'a [u8],
    /// A Session-Expires that the target demanded.
    pub session_expires: Option<u32>,
    /// The target's challenge, which it answers.
    pub challenge: Option<&'a Challenged>,
    /// When the attempt began.
    pub at: WallTime,
}
