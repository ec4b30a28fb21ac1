//! The overview of the cluster, its live events, metrics and probes.

mod displaced;
pub(crate) mod events;
pub(crate) mod overview;
mod probes;
pub(crate) mod queue_events;
pub(crate) mod routes;
