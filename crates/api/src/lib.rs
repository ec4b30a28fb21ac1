//! The node over HTTP: resources, live calls, call detail records, metrics, health, and a page to look at.
//!
//! It runs on a thread of its own, so that no question delays a call. Every error is a problem document
//! (RFC 9457). Names and fields are those of `banyan get`.
//!
//! Absent by design: SIP, and any state of its own beyond the count of requests per minute and the budget of uploads.

mod access;
mod audit;
mod auth;
mod backup;
mod balances;
mod blocking;
mod blocklists;
mod bots;
mod byte_range;
mod cdrs;
mod certificates;
mod connections;
mod control;
mod doctor;
mod etag;
mod events;
mod forms;
mod health;
mod hooks;
mod https;
mod imports;
mod in_memory;
mod keys;
mod large;
mod lists;
mod live;
mod members;
mod numbers;
mod openapi;
mod overview;
mod pages;
mod pause;
mod pbx;
mod people;
mod problem;
mod prompts;
mod quality;
mod queues;
mod rates;
mod record;
mod record_view;
mod recordings;
mod refusals;
mod registrations;
mod reserved;
mod resources;
mod rights;
mod schedules;
mod server;
mod sinks;
mod statement;
mod suspension;
mod tenant_view;
mod time;
mod tokens;
mod trace;
mod transfer;
mod uploads;
mod usage;
mod way;

pub use https::Https;
pub use in_memory::InMemory;
pub use server::{BACKUP_MAX, BODY_MAX, Bound, Options, ServeError, Server, bind};
