//! The node over HTTP: resources, live calls, call detail records, metrics, health, and a page to look at.
//!
//! It runs on a thread of its own, so that no question delays a call. Every error is a problem document
//! (RFC 9457). Names and fields are those of `banyan get`.
//!
//! Absent by design: SIP, and any state of its own beyond the count of requests per minute and the budget of uploads.

#![allow(missing_docs, reason = "a field's comment is part of OpenAPI")]

mod access;
mod billing;
mod brand;
mod calls;
mod cdrs;
mod commit;
mod diagnostics;
mod http;
mod json;
mod login;
mod members;
mod monitoring;
mod nodes;
mod problem;
mod record;
mod recordings;
pub mod request;
mod resources;
pub mod response;
mod route;
mod server;
mod steps;
mod trunks;
mod uploads;
mod view;

pub use billing::statement::rounding::rounded_sum;
pub use nodes::invitation::Invitation;
pub use server::https::{HandshakeFailure, Https};
pub use server::in_memory::InMemory;
pub use server::{Bound, Options, ServeError, Server, bind};
pub use steps::with_steps;
pub use uploads::{BACKUP_MAX, BODY_MAX};
