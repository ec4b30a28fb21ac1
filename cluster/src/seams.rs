//! The clock, randomness, tasks, disk and links that a node gives to this crate.

use std::sync::Arc;

use env::{Clock, Disk, Entropy, Frames, Spawn};
use machine::Rng;

/// A node's interfaces to its environment.
#[derive(Clone)]
pub struct Seams {
    /// Its clocks.
    pub clock: Arc<dyn Clock>,
    /// Its source of randomness.
    pub entropy: Arc<dyn Entropy>,
    /// Its tasks.
    pub spawn: Arc<dyn Spawn>,
    /// Its data directory.
    pub disk: Arc<dyn Disk>,
    /// Its links to the other nodes; `None` for a node that runs alone.
    pub frames: Option<Arc<dyn Frames>>,
}

pub(crate) fn seeded_rng(seams: &Seams) -> Rng {
    let mut seed = [0; 32];
    seams.entropy.fill(&mut seed);
    Rng::seeded(seed)
}
