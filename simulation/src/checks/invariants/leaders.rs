//! I-32: at most one leader per term, and in one incarnation: a restarted process may have less of the log than it reported
//! before, so it must be elected again.
//!
//! openraft lets a voter give its vote of a term again, to a higher id. So two may be elected in one term, but only one
//! gets an entry of it committed, and no node acts as a leader before that (docs/internals/leases.md).

use std::collections::BTreeMap;

use super::{Invariant, View};

/// I-32, checked against each node's own status.
#[derive(Debug, Default)]
pub struct OneLeader {
    /// By term, which node has begun to grant leases.
    by_term: BTreeMap<u64, u64>,
    /// By term and node, the incarnation in which it was elected.
    incarnations: BTreeMap<(u64, u64), u32>,
}

impl OneLeader {
    fn check_leader(
        &mut self,
        node: u64,
        incarnation: u32,
        term: u64,
        grants_leases: bool,
    ) -> Option<String> {
        let known = if grants_leases {
            *self.by_term.entry(term).or_insert(node)
        } else {
            node
        };
        if known != node {
            return Some(format!("nodes {known} and {node} both lead in term {term}"));
        }
        let before = *self.incarnations.entry((term, node)).or_insert(incarnation);
        (before != incarnation)
            .then(|| format!("node {node} leads on in term {term}, after a new start"))
    }
}

impl Invariant for OneLeader {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let id = node.cluster().node().0;
            let incarnation = node.cluster().booted().incarnation.0;
            self.check_leader(
                id,
                incarnation,
                node.cluster().leads()?,
                node.cluster().lease_of(call::NodeId(id)).is_some(),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i32_a_second_leader_of_a_term_is_found() {
        let mut leaders = OneLeader::default();
        assert_eq!(leaders.check_leader(1, 1, 5, true), None);
        assert_eq!(leaders.check_leader(1, 1, 5, true), None);
        assert_eq!(leaders.check_leader(2, 2, 6, true), None);
        assert_eq!(
            leaders.check_leader(2, 2, 5, false),
            None,
            "elected in vain"
        );
        assert!(leaders.check_leader(2, 2, 5, true).is_some());
        assert!(
            leaders.check_leader(2, 3, 6, false).is_some(),
            "after a restart"
        );
    }
}
