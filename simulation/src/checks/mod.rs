//! What judges a world: the invariants of all messages and states, and the conversations with their own oracle.

pub(crate) mod branches;
mod clause;
pub mod conversations;
mod debug_text;
pub(crate) mod eavesdropper;
pub(crate) mod export;
pub mod invariants;
pub(crate) mod journal;
pub mod known_failures;
pub(crate) mod liveness;
pub(crate) mod logged_errors;
pub(crate) mod omissions;
pub mod oracle;
pub(crate) mod peer_behaviour;

pub use clause::Clause;
