//! The cluster's nodes: status, membership, homes, certificates, hooks and backups.

pub(crate) mod backup;
pub(crate) mod certificates;
pub(crate) mod homes;
pub(crate) mod hooks;
pub(crate) mod invitation;
pub(crate) mod join_tokens;
pub(crate) mod keys;
pub(crate) mod members;
mod record_backup;
pub(crate) mod routes;
pub(crate) mod status;
mod takeovers;
