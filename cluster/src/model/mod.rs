//! The values that commands carry and that the tables of the state store. They depend on neither.

pub(crate) mod access;
pub(crate) mod adjustment;
pub(crate) mod balance;
pub(crate) mod billing;
pub(crate) mod calendar;
pub(crate) mod certificate;
pub(crate) mod connections;
pub(crate) mod health;
pub(crate) mod home;
pub(crate) mod join_token;
pub(crate) mod member;
pub(crate) mod outbound_registration;
pub(crate) mod prompt;
pub(crate) mod quality;
pub(crate) mod registration;
pub(crate) mod seq_gap;
pub(crate) mod shard;
pub(crate) mod sink;
pub(crate) mod skipped;
pub(crate) mod stage;
pub(crate) mod statement;
pub(crate) mod takeover;
pub(crate) mod unpriced;
pub(crate) mod user;
pub(crate) mod version;
pub(crate) mod windows;
