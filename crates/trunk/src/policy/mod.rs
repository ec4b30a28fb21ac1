//! Call policy: who is calling, what was dialled, which identity passes, and what is allowed.

pub(crate) mod access;
pub(crate) mod address_ownership;
pub(crate) mod destinations;
pub(crate) mod dial_plan;
pub(crate) mod features;
pub(crate) mod forwarded;
pub(crate) mod identity;
pub(crate) mod known_addresses;
pub(crate) mod public_addresses;
pub(crate) mod quirk;
pub(crate) mod region;
pub(crate) mod share;
