//! Shared support for end-to-end tests: node processes, real peers, and access to the workspace's source.
//!
//! - [`node`]: one `banyan server` process, with [`loopback`] (exclusive addresses), [`http`] (its API), [`resources`]
//!   (its configuration) and [`record`] (its CDRs);
//! - [`trio`]: a cluster of three nodes, and [`operator`]: operator commands for it;
//! - [`lane`], [`replication`], [`held_calls`]: what makes a test independent of the machine's speed; [`metrics`];
//! - [`small_disk`]: a node whose disk can be filled; [`machine_faults`]: one whose machine fails it otherwise;
//! - [`netns`]: network namespaces on one bridge, three nodes in them, and packet capture;
//! - [`sipp`], [`baresip`], [`linphone`], [`carrier`], [`stack`], [`sippy`]: third-party peers; [`tone`]: audio analysis;
//! - [`tone_calls`]: many calls whose audio shows what a recording lacks; [`seaweedfs`]: an S3 server;
//! - [`postgres`], [`kafka`], [`webhook`]: CDR sinks; [`collector`]: an OTLP collector; [`pages`]: a web server for
//!   caller lookups; [`pebble`]: an ACME CA;
//! - [`ladder`]: whole nodes in the simulated world, and scripted peers; [`peers`]: those peers on real sockets;
//! - [`process`], [`console`], [`wait`]: children that never outlive a test, and waiting for a condition;
//! - [`source`], [`manifest`]: inputs of the architecture test;
//! - [`torture`]: messages with the verdict that an RFC wants for each.
//!
//! Absent by design: anything that a product crate could use. Nothing depends on this crate.

pub mod baresip;
pub mod bot;
pub mod carrier;
pub mod centre;
pub mod certificate;
pub mod collector;
pub mod console;
pub mod dns;
pub mod held_calls;
pub mod home_load;
pub mod hooks;
pub mod http;
pub mod kafka;
pub mod ladder;
pub mod lane;
pub mod linphone;
pub mod loopback;
pub mod machine_faults;
pub mod machines;
pub mod manifest;
pub mod metrics;
pub mod netns;
pub mod node;
pub mod operator;
pub mod pages;
pub mod pebble;
pub mod peers;
pub mod postgres;
pub mod process;
pub mod record;
pub mod recorder;
pub mod replication;
pub mod resources;
pub mod seaweedfs;
pub mod sipp;
pub mod sippy;
pub mod small_disk;
pub mod source;
pub mod speech;
pub mod stack;
pub mod tables;
pub mod tone;
pub mod tone_calls;
pub mod torture;
pub mod trio;
pub mod wait;
pub mod webhook;

/// Whether this run is `cargo xtask prove`: full lengths instead of short ones.
pub fn proving() -> bool {
    std::env::var_os("BANYAN_PROVE").is_some()
}

/// The short length, or the full one under `cargo xtask prove`.
pub fn length<T>(short: T, full: T) -> T {
    if proving() { full } else { short }
}
