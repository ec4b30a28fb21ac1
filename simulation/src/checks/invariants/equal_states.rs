//! I-46: no two nodes serve that differ: at every index that both remember, they had the same state.

use node::NodeHandle;

use super::{Invariant, View};

/// I-46, by the marks that nodes compare themselves.
#[derive(Debug)]
pub struct EqualStates;

fn differ(one: &NodeHandle, other: &NodeHandle) -> Option<String> {
    let one = one.cluster();
    let other = other.cluster();
    let marks = one.marks().into_iter();
    let mut both = marks.filter_map(|mark| Some((mark, other.digest_at(mark.index)?)));
    let (mark, digest) = both.find(|(mark, digest)| mark.digest != *digest)?;
    let nodes = [one, other].map(|cluster| cluster.node().0);
    Some(format!(
        "nodes {nodes:?} both serve, but had {mark:?} and {digest}"
    ))
}

impl Invariant for EqualStates {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let serving = || view.nodes.iter().filter(|node| node.is_ready());
        let changed = view.changed.iter().filter(|node| node.is_ready());
        changed
            .flat_map(|one| serving().map(move |other| (one, other)))
            .find_map(|(one, other)| differ(one, other))
    }
}
