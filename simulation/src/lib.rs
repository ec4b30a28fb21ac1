//! Deterministic simulation: production nodes, callers and callees in one thread and in virtual time, over a network,
//! disks and a relay in memory. The seed determines everything, and each seed runs in its own process.
//!
//! Nothing but tests and xtask uses this crate.

pub mod accounts;
pub mod agent;
pub mod api;
mod backup;
mod branches;
pub mod conversations;
pub mod cuts;
mod dead_links;
pub mod deployment;
mod disk;
mod eavesdropper;
mod entropy;
mod export;
pub mod fault;
mod guards;
pub mod invariants;
mod journal;
pub mod known_failures;
pub mod limits;
mod links;
mod liveness;
pub mod manners;
mod members;
mod names;
mod network;
mod packet_faults;
mod peer_behaviour;
pub mod peers;
pub mod plan;
pub mod prepaid;
mod process;
pub mod redirects;
mod relay;
mod resale;
pub mod rtp;
mod run;
pub mod runner;
pub mod scale;
pub mod services;
pub mod sip_text;
pub mod stored;
mod streams;
mod threads;
mod time;
mod trace;
pub mod variety;
mod world;

pub use branches::Branches;
pub use disk::{DiskCounts, MemDisk};
pub use entropy::{SeededEntropy, interpose};
pub use guards::Guards;
pub use links::{Links, MemoryFrames};
pub use members::Members;
pub use names::Names;
pub use network::{Handler, Hop, Latency, MemoryNetwork, Tap, Wire};
pub use packet_faults::PacketFault;
pub use plan::{Cut, Plan};
pub use process::Process;
pub use relay::MemoryRelay;
pub use run::{Figures, Run};
pub use time::{NodeClock, VirtualClock, VirtualSpawn};
pub use trace::Trace;
pub use world::World;
