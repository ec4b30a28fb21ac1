//! The cluster's nodes: status, membership, homes, certificates, hooks and backups.

pub(crate) mod backup;
pub(crate) mod certificates;
mod homes;
pub(crate) mod hooks;
pub(crate) mod invitation;
mod join_tokens;
pub(crate) mod keys;
mod members;
mod record_backup;
pub(crate) mod routes;
pub(crate) mod status;
mod takeovers;
