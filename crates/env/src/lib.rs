//! The traits through which a node uses the system. The production binary, the tests and the simulation each implement
//! them, and the node behaves the same on all three.
//!
//! Absent by design: any implementation. Nothing here touches the system.

mod addresses;
mod attachment;
mod audio;
mod clock;
mod disk;
mod frames;
mod hosts;
mod net;
mod playback;
mod relay;
mod spawn;
mod srtp;
mod timer;

pub use addresses::{
    Addresses, HardwareAddress, HookAction, HookCheck, HookPhase, HookState, Keeping,
};
pub use attachment::*;
pub use audio::*;
pub use clock::{Clock, Entropy};
pub use disk::*;
pub use frames::*;
pub use hosts::Hosts;
pub use net::*;
pub use playback::*;
pub use relay::*;
pub use spawn::{BoxFuture, Spawn, Task};
pub use srtp::*;
pub use timer::Timer;
