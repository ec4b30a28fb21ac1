//! The cause of the end of a call.

use std::borrow::Cow;

use machine::WallTime;
use record::{HangupBy, Side};

/// The reason for ending a call, and its initiator.
#[derive(Clone, Debug)]
pub(crate) struct Hangup {
    pub reason: Cow<'static, str>,
    pub by: HangupBy,
    /// The side that sent BYE or is gone; no BYE is sent to it.
    pub from: Option<Side>,
    /// When the call ended, if that was before now.
    pub at: Option<WallTime>,
}

impl Hangup {
    /// A hangup by local policy or by an operator.
    pub fn ours(reason: &'static str) -> Hangup {
        Hangup {
            reason: reason.into(),
            by: HangupBy::System,
            from: None,
            at: None,
        }
    }

    /// A side ends it, by a BYE or by being gone.
    pub fn of(side: Side, reason: &'static str) -> Hangup {
        let by = match side {
            Side::Ingress => HangupBy::Caller,
            Side::Egress => HangupBy::Callee,
        };
        Hangup {
            reason: reason.into(),
            by,
            from: Some(side),
            at: None,
        }
    }

    /// The peer of a side does not respond. It is still sent BYE.
    pub fn silent(side: Side, reason: &'static str) -> Hangup {
        Hangup {
            from: None,
            ..Hangup::of(side, reason)
        }
    }
}
