//! Deterministic simulation: production nodes, callers and callees in one thread and in virtual time, over a network,
//! disks and a relay in memory. The seed determines everything, and each seed runs in its own process.
//!
//! Each folder uses only those before it: `world`, `parties`, `checks` and `runner`. Nothing but tests and xtask uses
//! this crate.

pub mod checks;
pub mod parties;
pub mod runner;
pub mod world;

pub use checks::branches::Branches;
pub use runner::run::{Figures, Run};
pub use world::World;
pub use world::disk::{DiskCounts, MemDisk};
pub use world::entropy::{SeededEntropy, interpose};
pub use world::guards::Guards;
pub use world::links::{Links, MemoryFrames};
pub use world::members::Members;
pub use world::names::Names;
pub use world::network::{Handler, Hop, Latency, MemoryNetwork, Tap, Wire};
pub use world::packet_faults::PacketFault;
pub use world::plan::{Cut, Plan};
pub use world::process::Process;
pub use world::relay::MemoryRelay;
pub use world::time::{NodeClock, VirtualClock, VirtualSpawn};
pub use world::trace::Trace;
