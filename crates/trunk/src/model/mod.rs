//! The resources of a cluster: their declarations, the snapshot of all of them, its indexes, and queries on it.

pub(crate) mod accounts;
pub(crate) mod address_claims;
pub(crate) mod alerts;
pub(crate) mod blocklists;
pub(crate) mod flow;
pub(crate) mod former_tenants;
pub(crate) mod group;
pub(crate) mod index;
pub(crate) mod kept_keys;
pub(crate) mod number_filter;
pub(crate) mod owners;
pub(crate) mod party_resource;
pub(crate) mod probed;
pub(crate) mod references;
pub(crate) mod reject;
pub(crate) mod resource;
pub(crate) mod resources;
pub(crate) mod route;
pub(crate) mod self_service;
pub(crate) mod service_address;
pub(crate) mod sink;
pub(crate) mod suspension;
pub(crate) mod tariff_dependencies;
