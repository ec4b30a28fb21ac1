//! Calls a ringing target anew that no longer responds after the end of its connection.

use record::Attempt;
use trunk::Target;

use crate::base::call_context::CallContext;
use crate::setup::dialer::Dialer;

/// A dialer does that once, so that a peer can't keep a call ringing by closing connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Redial {
    Unused,
    /// It follows the failure of the attempt with this number.
    After(u16),
}

impl Dialer {
    /// Returns whether the failure of the current attempt will lead to the same target.
    pub fn request_redial(&mut self) -> bool {
        let (Redial::Unused, Some(number)) = (self.redial, self.open_attempt()) else {
            return false;
        };
        self.redial = Redial::After(number);
        true
    }

    /// Makes `next` that attempt, if it is requested. Returns whether it does.
    pub(super) fn redials(&self, cx: &CallContext, next: &mut Attempt) -> bool {
        let Some((number, target)) = self.attempt().zip(self.target()) else {
            return false;
        };
        if self.redial != Redial::After(number) {
            return false;
        }
        call_anew(cx, target, next);
        true
    }
}

/// Turns a further attempt at `target` into one at a copy of it, which gets a new Call-ID.
pub(crate) fn call_anew(cx: &CallContext, target: &Target, next: &mut Attempt) {
    next.from_target += 1;
    next.onward = vec![target.clone()];
    next.owners = cx.owners_of(&next.onward);
}
