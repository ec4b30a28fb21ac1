//! The state of trunks and gateways: registrations, health and quality.

pub(crate) mod health;
pub(crate) mod pbx;
pub(crate) mod quality;
pub(crate) mod registrations;
pub(crate) mod routes;
pub(crate) mod schedules;
