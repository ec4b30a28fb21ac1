//! Status reports and trace queries between the nodes of a cluster.

pub(crate) mod addresses;
pub(crate) mod clocks;
pub(crate) mod health;
pub(crate) mod hook_checks;
pub(crate) mod hooks;
pub(crate) mod keys;
pub(crate) mod port_shortages;
pub(crate) mod queries;
pub(crate) mod reachability;
pub(crate) mod reporter;
pub(crate) mod traces;
