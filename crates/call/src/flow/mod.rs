//! The IVR that runs a flow.

pub(crate) mod application;
mod bot;
pub(crate) mod ivr;
mod orders;
mod queue;
mod session;
