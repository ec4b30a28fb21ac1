//! Rules for changes of resources: capacity limits, drafts, kept keys, and a change of tenant.

pub(crate) mod capacity;
pub(crate) mod draft;
pub(crate) mod handover;
pub(crate) mod kept_keys;
