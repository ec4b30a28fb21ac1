//! I-31: the state's digest is equal at the same index of the log, on all nodes and across restarts.

use std::collections::BTreeMap;

use cluster::State;

use super::{Invariant, View};
use crate::checks::debug_text::differences;

/// I-31. Each index that any node is seen at is remembered; at the end the digests over all bytes must agree.
#[derive(Debug, Default)]
pub struct EqualDigests {
    seen: BTreeMap<u64, (u64, u64)>,
}

impl EqualDigests {
    fn compare(&mut self, node: u64, index: u64, digest: u64) -> Option<String> {
        let (other, known) = *self.seen.entry(index).or_insert((node, digest));
        (known != digest).then(|| {
            format!(
                "at index {index}, node {node} has {digest:016x} and node {other} had {known:016x}"
            )
        })
    }
}

impl Invariant for EqualDigests {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let cluster = node.cluster();
            let index = cluster.applied();
            // Before its first entry, a restarted process has what its last snapshot held.
            if index == 0 {
                return None;
            }
            self.compare(cluster.node().0, index, cluster.read(State::digest))
        })
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        if let Some(found) = self.inspect(view) {
            return Some(found);
        }
        let mut at = BTreeMap::new();
        // The liveness check requires equal indexes. Here one replica may be a batch ahead.
        view.changed.iter().find_map(|node| {
            let (cluster, index) = (node.cluster(), node.cluster().applied());
            let digest = cluster.read(State::full_digest);
            let (first, known) = *at.entry(index).or_insert((cluster, digest));
            (known != digest).then(|| {
                let [ours, theirs] =
                    [first, cluster].map(|replica| replica.read(|state| format!("{state:?}")));
                let fields = differences([&ours, &theirs]).join("; ");
                let nodes = [first.node().0, cluster.node().0];
                format!("nodes {nodes:?} differ at index {index}: {fields}")
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i31_two_states_at_one_index_are_found() {
        let mut digests = EqualDigests::default();
        assert_eq!(digests.compare(1, 7, 0xA), None);
        assert_eq!(digests.compare(2, 8, 0xB), None);
        assert_eq!(digests.compare(2, 7, 0xA), None);
        assert!(digests.compare(3, 8, 0xC).is_some());
    }
}
