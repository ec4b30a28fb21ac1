//! The overview of the cluster, its live events, metrics and probes.

pub(crate) mod events;
pub(crate) mod overview;
mod probes;
pub(crate) mod routes;
