//! The production world: the operating system behind the seams of `env`.

pub(crate) mod clock;
pub mod disk;
mod network;
mod priority;
mod resolve;
mod resolver;
mod runtime;
mod server_order;
mod tcp_reset;
mod web;

use std::io;
use std::sync::Arc;

use env::{Addresses, Clock, Disk, Entropy, Frames, Network, Relay, Spawn};

use crate::{Documents, SystemClock};

pub use crate::background::{archive, collector, interfaces, machine, records};
pub use network::SystemNetwork;
pub(crate) use network::{set_freebind, set_traffic_class};
pub(crate) use priority::drop_in_background;
pub use priority::lower_thread_priority;
pub use resolve::SystemResolve;
pub use resolver::Resolver;
pub use runtime::{CallThread, SystemEntropy, TokioSpawn};
pub use web::{Web, agent};

/// Everything outside a node.
#[derive(Clone)]
pub struct World {
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// Randomness.
    pub entropy: Arc<dyn Entropy>,
    /// Tasks of the main thread.
    pub spawn: Arc<dyn Spawn>,
    /// Further threads that may carry calls.
    pub threads: Vec<Arc<dyn Spawn>>,
    /// Sockets.
    pub network: Arc<dyn Network>,
    /// Files.
    pub disk: Arc<dyn Disk>,
    /// Media.
    pub relay: Arc<dyn Relay>,
    /// DNS.
    pub resolver: Resolver,
    /// HTTP resources and files; `None` disables caller look-ups and signing.
    pub documents: Option<Arc<dyn Documents>>,
    /// The links to other nodes, if there are any.
    pub frames: Option<Arc<dyn Frames>>,
    /// The floating addresses; none: every address of every home can be bound and used at any time.
    pub addresses: Option<Arc<dyn Addresses>>,
}

impl World {
    /// The operating system, with this clock, disk and relay. Used inside a tokio runtime.
    pub fn system(clock: Arc<SystemClock>, disk: Arc<dyn Disk>, relay: Arc<dyn Relay>) -> World {
        let spawn = Arc::new(TokioSpawn::new(clock.clone()));
        World {
            resolver: Resolver::new(
                Arc::new(SystemResolve::default()),
                clock.clone(),
                spawn.clone(),
            ),
            spawn,
            clock,
            entropy: Arc::new(SystemEntropy),
            network: Arc::new(SystemNetwork::default()),
            disk,
            relay,
            threads: Vec::new(),
            documents: None,
            frames: None,
            addresses: None,
        }
    }
}

/// Raises the limit on open files to at least `wanted`, as far as the system allows. Returns the resulting limit.
///
/// # Errors
/// The limit can't be read or set.
pub fn raise_open_files(wanted: u64) -> io::Result<u64> {
    syscall::raise_open_files(wanted).map(|limit| limit.now)
}
