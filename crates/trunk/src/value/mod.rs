//! Small value types that the other folders share: names, ids, parties, targets, time spans and secrets.

pub(crate) mod depth_limit;
pub(crate) mod draws;
pub(crate) mod field_path;
pub(crate) mod kind;
pub(crate) mod name;
pub(crate) mod party;
pub(crate) mod rare;
pub(crate) mod secret;
pub(crate) mod service;
pub mod span;
pub(crate) mod table;
pub(crate) mod target;
pub(crate) mod tenant_id;
pub(crate) mod words;
