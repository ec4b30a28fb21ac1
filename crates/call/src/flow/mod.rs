//! The IVR that runs a flow.

pub(crate) mod application;
mod bot;
pub(crate) mod ivr;
pub(crate) mod orders;
pub(crate) mod portability;
mod queue;
mod session;
