//! Commands that administer a cluster: members, backups, repairs, users and tokens.

pub(crate) mod backup;
pub(crate) mod members;
pub(crate) mod record_backup;
pub(crate) mod repair;
pub(crate) mod token;
pub(crate) mod user;
