//! The state of trunks and gateways: registrations, health, refusals, routing and troubleshooting.

pub(crate) mod doctor;
pub(crate) mod health;
pub(crate) mod pbx;
pub(crate) mod quality;
pub(crate) mod refusals;
pub(crate) mod registrations;
mod route_preview;
pub(crate) mod routes;
pub(crate) mod schedules;
