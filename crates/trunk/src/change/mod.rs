//! Rules for changes of resources: capacity limits, drafts, and a change of tenant.

pub(crate) mod capacity;
pub(crate) mod draft;
pub(crate) mod handover;
