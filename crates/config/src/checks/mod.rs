//! Checks of loaded files, and of changes against the resources of a cluster.

pub(crate) mod cluster;
pub(crate) mod conflicts;
pub(crate) mod emergency;
pub(crate) mod fallout;
pub(crate) mod flows;
pub(crate) mod media;
pub(crate) mod names;
pub(crate) mod node;
pub(crate) mod paid_legs;
pub(crate) mod rates;
pub(crate) mod regions;
pub(crate) mod resources;
pub(crate) mod routes;
pub(crate) mod source_addresses;
pub(crate) mod spread;
pub(crate) mod weak_passwords;
pub(crate) mod without_effect;
