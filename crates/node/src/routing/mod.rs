//! Routes each received SIP message to its call, to the registrar, or through admission to a new call.

pub(crate) mod account_registration;
mod forwarded;
pub(crate) mod invite;
mod placed_calls;
mod register_request;
mod spread;
pub(crate) mod stream_sink;
pub(crate) mod switch;
