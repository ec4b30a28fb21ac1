//! I-57: a floating home stays shut while its calls are on their way from a shard, until its patience is over. What peers say of
//! those calls would be dropped there, and over a stream nobody repeats it.

use call::{HomeId, NodeId};
use node::NodeHandle;

use super::lasting::Lasting;
use super::{Invariant, View};
use crate::world::DETECT;

/// I-57.
#[derive(Debug)]
pub struct CallsAwaited {
    /// For a moment a node may still be leaving a home that it is given anew.
    open: Lasting<(NodeId, HomeId)>,
}

impl Default for CallsAwaited {
    fn default() -> CallsAwaited {
        CallsAwaited { open: Lasting::new(DETECT) }
    }
}

impl Invariant for CallsAwaited {
    fn clause(&self) -> &'static str {
        "I-57 a home waits for the calls that a shard has"
    }

    fn look(&mut self, view: &View<'_>) -> Option<String> {
        let up = view.nodes.iter().filter(|it| view.up.contains(&it.cluster().node().0));
        let (node, home) = self.open.see(view.at, up.flat_map(opened_early).collect())?;
        Some(format!("node {node} has opened home {}", home.0))
    }
}

/// The homes that a node has open though they should wait.
fn opened_early(handle: &NodeHandle) -> Vec<(NodeId, HomeId)> {
    let (node, now) = (handle.cluster().node(), handle.cluster().time());
    let mut awaiting: Vec<_> = handle.cluster().read(|state| {
        let is_young = |id| state.shards().claimed_at(id).is_some_and(|at| now.since(at) < DETECT * PATIENCE);
        let homes = state.homes().filter(|(id, home)| home.holder == Some(node) && is_young(*id));
        homes.filter_map(|(id, home)| Some((id, home.floating()?.address))).collect()
    });
    awaiting.retain(|(_, address)| handle.addresses().iter().any(|(_, at)| at.ip() == *address));
    awaiting.into_iter().map(|(home, _)| (node, home)).collect()
}

/// So many times `cluster.detect` (docs/internals/shards.md).
const PATIENCE: u32 = 6;
