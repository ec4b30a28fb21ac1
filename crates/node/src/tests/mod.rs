//! A whole node on loopback sockets, with a caller and a callee that are plain sockets.

mod bench;
mod digest;
mod failure;
mod full_relay;
mod media_actor;
mod passivation;
mod providers;
mod settings;
mod size;
mod spans;
mod supervision;
mod switch;

pub(crate) use bench::{Bench, Peer};
