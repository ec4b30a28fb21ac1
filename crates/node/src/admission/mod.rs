//! The checks that an out-of-dialog request must pass (authentication, bans, overload, caller look-ups) and their rejections.

pub(crate) mod authenticator;
pub(crate) mod bans;
pub(crate) mod candidates;
mod floods;
pub(crate) mod gate;
pub(crate) mod inquiries;
pub(crate) mod overload;
pub(crate) mod port_checks;
pub(crate) mod recent_invites;
pub(crate) mod refusals;
pub(crate) mod relay_room;
mod replacing_invites;
pub(crate) mod responder;
mod revocation_lists;
mod verifier;
