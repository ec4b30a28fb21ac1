//! I-32: at most one leader per term, and in one life: a restarted process may have less of the log than it reported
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
    /// By term and node, in which life it was elected.
    lives: BTreeMap<(u64, u64), u32>,
}

impl OneLeader {
    fn leads(&mut self, node: u64, life: u32, term: u64, acts: bool) -> Option<String> {
        let known = if acts {
            *self.by_term.entry(term).or_insert(node)
        } else {
            node
        };
        if known != node {
            return Some(format!("nodes {known} and {node} both lead in term {term}"));
        }
        let before = *self.lives.entry((term, node)).or_insert(life);
        (before != life).then(|| format!("node {node} leads on in term {term}, after a new start"))
    }
}

impl Invariant for OneLeader {
    fn clause(&self) -> &'static str {
        "I-32 at most one leader per term"
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let id = node.cluster().node().0;
            let life = node.cluster().booted().incarnation.0;
            self.leads(
                id,
                life,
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
        assert_eq!(leaders.leads(1, 1, 5, true), None);
        assert_eq!(leaders.leads(1, 1, 5, true), None);
        assert_eq!(leaders.leads(2, 2, 6, true), None);
        assert_eq!(leaders.leads(2, 2, 5, false), None, "elected in vain");
        assert!(leaders.leads(2, 2, 5, true).is_some());
        assert!(leaders.leads(2, 3, 6, false).is_some(), "in another life");
    }
}
