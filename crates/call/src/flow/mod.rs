//! The IVR that runs a flow.

pub(crate) mod application;
mod bot;
pub(crate) mod ivr;
pub(crate) mod orders;
mod queue;
mod session;
