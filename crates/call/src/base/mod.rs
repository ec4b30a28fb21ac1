//! What every part of a call uses: its profile, its inputs and outputs, and its proposals in flight.

pub(crate) mod call_context;
pub(crate) mod credentials;
pub(crate) mod deadline;
mod disclosure;
pub(crate) mod hangup;
pub(crate) mod io;
pub(crate) mod order;
pub(crate) mod outgoing;
pub(crate) mod profile;
pub(crate) mod sides;
