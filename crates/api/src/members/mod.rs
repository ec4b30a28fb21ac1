//! What agents and the other members of groups are doing, their presence, and the agents' days.

pub(crate) mod days;
mod desk;
mod list;
pub(crate) mod presence;
pub(crate) mod routes;
pub(crate) mod state;
