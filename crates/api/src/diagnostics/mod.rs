//! Troubleshooting: the doctor, route previews and refused sources.

pub(crate) mod doctor;
pub(crate) mod refusals;
pub(crate) mod route_preview;
pub(crate) mod routes;
