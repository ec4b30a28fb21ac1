//! Reads and writes parts of SIP messages and SDP. Nothing here has the state of a call.

pub(crate) mod address;
pub(crate) mod allowed;
pub(crate) mod bot;
pub(crate) mod challenge;
pub mod client_request;
pub(crate) mod context;
pub(crate) mod description;
pub(crate) mod forwarding;
pub(crate) mod header_rules;
pub(crate) mod history;
pub(crate) mod interface;
pub(crate) mod next_hop;
pub(crate) mod number_parameters;
pub mod number_query;
pub(crate) mod passage;
pub(crate) mod placing;
pub(crate) mod ports;
pub(crate) mod redirect;
pub(crate) mod region;
pub mod reject;
pub mod route;
pub(crate) mod sdp_lines;
pub(crate) mod shown;
pub(crate) mod user;
pub(crate) mod verstat;
pub(crate) mod voucher;
