//! Threads that the binary starts beside a running node: trace files, HEP export, system resource checks and CDR retention.
//!
//! Their public path is `node::world`.

pub mod archive;
pub mod collector;
mod default_route;
pub mod interfaces;
pub mod machine;
mod network_faults;
pub mod records;
