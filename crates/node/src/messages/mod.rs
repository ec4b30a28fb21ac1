//! The messages between nodes.

pub(crate) mod addresses;
pub(crate) mod health;
pub(crate) mod hooks;
pub(crate) mod keys;
pub(crate) mod refusals;
pub(crate) mod report;
pub(crate) mod traces;
