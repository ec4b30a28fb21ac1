//! What a call may do at a floating address that is kept without a lease (`on_quorum_loss = "keep-floating"`).
//!
//! Another node may have the call too, so the call sends only in reaction to a message, and its timers wait. After a BYE
//! they run, so that the BYE for the other party is retransmitted.

use call::{Call, CallCommand, Change, HangupBy, Input, Side};
use machine::WallTime;
use machine::museum::planted;
use sip::Method;

/// Tracks whether a call may send from a kept address.
#[derive(Debug, Default)]
pub(super) struct KeptAddressState {
    /// Whether a BYE has arrived at the kept address.
    has_bye: bool,
    /// Whether the input that is being handled is a message that arrived there.
    is_reacting: bool,
    /// The party that has hung up and the time, from the proposal of the end.
    end: Option<(Side, WallTime)>,
}

impl KeptAddressState {
    /// Notes an input at the kept address, and returns it as the call is to take it.
    pub(super) fn receive(&mut self, input: Input, is_cut_off: bool) -> Input {
        let Input::Received { message, flow } = input else {
            return input;
        };
        self.is_reacting = true;
        self.has_bye |= message.view().method() == Some(Method::Bye);
        if is_cut_off {
            Input::ReceivedCutOff { message, flow }
        } else {
            Input::Received { message, flow }
        }
    }

    /// Notes a proposal of the call.
    pub(super) fn proposes(&mut self, command: &CallCommand) {
        let CallCommand::Change(Change::End(end)) = command else {
            return;
        };
        self.end = match (end.status, end.by) {
            (200, HangupBy::Caller) => Some((Side::Ingress, end.at)),
            (200, HangupBy::Callee) => Some((Side::Egress, end.at)),
            _ => None,
        };
    }

    /// Whether the call is ending after a BYE at the kept address.
    pub(super) fn is_hanging_up(&self, call: &Call) -> bool {
        if planted("kept-call-runs-its-timers") {
            return true;
        }
        self.has_bye && call.has_ended()
    }

    /// Whether what the call sends now may leave from the kept address.
    pub(super) fn may_send(&self, call: &Call) -> bool {
        self.is_reacting || self.is_hanging_up(call)
    }

    /// Ends the handling of an input. Returns the end of the call, once, if its BYE came to the kept address.
    pub(super) fn finish(&mut self) -> Option<(Side, WallTime)> {
        self.is_reacting = false;
        if self.has_bye { self.end.take() } else { None }
    }
}
