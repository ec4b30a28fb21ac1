//! The cluster's nodes: membership, certificates, hooks and backups.

pub(crate) mod backup;
pub(crate) mod certificates;
pub(crate) mod hooks;
pub(crate) mod keys;
pub(crate) mod members;
mod record_backup;
pub(crate) mod routes;
