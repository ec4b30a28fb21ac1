//! I-8, below calls: what any node has applied is on the disks of a majority, so that it survives whatever stops all of
//! them at once.

use super::{Invariant, View};
use crate::world::fault::Kind;
use crate::world::plan::Plan;

/// I-8 of the log, wherever no disk forgets what it held.
#[derive(Debug)]
pub struct Durable {
    is_enabled: bool,
    /// The newest entry that was looked for.
    newest: u64,
}

/// Whether an entry can be on a majority of disks, if `without` voters are known to lack it. More than five nodes vote
/// only while votes move, and then three are a majority of the old or the new set.
fn may_be_on_disks(voters: usize, without: usize) -> bool {
    voters.saturating_sub(without) * 2 > voters.min(5)
}

impl Durable {
    /// Creates the check for a plan.
    pub fn new(plan: &Plan) -> Durable {
        Durable {
            is_enabled: !disks_forget(plan),
            newest: 0,
        }
    }
}

/// Whether some disk of a run may forget what it held.
pub(super) fn disks_forget(plan: &Plan) -> bool {
    let forgets = |kind: Kind| {
        (kind.is_mistake() && kind != Kind::ClockWrong)
            || matches!(kind, Kind::DiskLost | Kind::BitFlip | Kind::MemberRemoved)
    };
    plan.faults.iter().any(|fault| forgets(fault.kind))
}

impl Invariant for Durable {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let newest = view
            .changed
            .iter()
            .max_by_key(|node| node.cluster().applied())?;
        let status = newest.cluster().status();
        if !self.is_enabled || status.applied <= self.newest {
            return None;
        }
        self.newest = status.applied;
        let voters = || status.members.iter().filter(|member| member.is_voter);
        let lacks = |id| {
            let node = view.nodes.iter().find(|node| node.cluster().node() == id);
            node.is_some_and(|node| node.cluster().durable() <= status.applied)
        };
        let without = voters().filter(|member| lacks(member.node)).count();
        let is_violation = !may_be_on_disks(voters().count(), without);
        is_violation.then(|| {
            let node = newest.cluster().node();
            let applied = status.applied;
            format!("node {node} has applied entry {applied}, and {without} disks don't have it")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i8_an_entry_that_half_of_the_disks_lack_is_found() {
        assert!(may_be_on_disks(3, 0) && may_be_on_disks(3, 1) && !may_be_on_disks(3, 2));
        assert!(may_be_on_disks(5, 2) && !may_be_on_disks(5, 3) && !may_be_on_disks(4, 2));
    }
}
