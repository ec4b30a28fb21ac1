//! The actors of one thread: root → supervisor → calls and media sessions. No handler waits for another actor.

pub(crate) mod call;
pub(crate) mod inbox;
mod kept;
pub(crate) mod media;
pub(crate) mod passivation;
pub(crate) mod supervisor;
