//! The floating addresses that this node keeps without a lease (`on_quorum_loss = "keep-floating"`), and the
//! announcements that end this at other nodes.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use call::NodeId;
use env::{Addresses, Keeping};
use machine::Instant;

/// The addresses that the guard keeps, and the nodes whose guards may.
#[derive(Debug)]
pub(crate) struct Kept {
    limit: Duration,
    addresses: BTreeSet<IpAddr>,
    /// The members that were evicted and have not rejoined.
    absent: BTreeSet<NodeId>,
    /// Until when a node that was removed while it was absent may keep an address.
    removed_until: Instant,
}

impl Kept {
    /// Keeps addresses for this long after the end of a lease.
    pub(crate) fn new(limit: Duration) -> Kept {
        Kept {
            limit,
            addresses: BTreeSet::new(),
            absent: BTreeSet::new(),
            removed_until: Instant::ZERO,
        }
    }

    /// The addresses that stay without a lease.
    pub(crate) const fn addresses(&self) -> &BTreeSet<IpAddr> {
        &self.addresses
    }

    /// Tells the guard whether to repeat announcements, and learns what it keeps. `members` has each member and whether
    /// it is alive. Returns the addresses that are not kept any more.
    pub(crate) fn update(
        &mut self,
        now: Instant,
        members: &[(NodeId, bool)],
        guard: &dyn Addresses,
    ) -> Vec<IpAddr> {
        let keeping = Keeping {
            limit: self.limit,
            repeats: self.repeats(now, members),
        };
        let before = std::mem::replace(&mut self.addresses, guard.keep(keeping));
        before.difference(&self.addresses).copied().collect()
    }

    /// Whether another node may keep an address of this one. Any absent node may, since a home can move several times
    /// while its first holder is away.
    fn repeats(&mut self, now: Instant, members: &[(NodeId, bool)]) -> bool {
        if self
            .absent
            .iter()
            .any(|absent| members.iter().all(|(id, _)| id != absent))
        {
            self.removed_until = now + self.limit;
        }
        self.absent = members
            .iter()
            .filter(|(_, is_alive)| !is_alive)
            .map(|(id, _)| *id)
            .collect();
        !self.absent.is_empty() || now < self.removed_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcements_are_repeated_until_a_node_has_rejoined_or_for_the_limit_after_its_removal() {
        let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        let own = (NodeId(1), true);
        let mut kept = Kept::new(Duration::from_secs(60));
        assert!(!kept.repeats(at(1), &[own, (NodeId(2), true)]));
        assert!(kept.repeats(at(2), &[own, (NodeId(2), false)]));
        assert!(kept.repeats(at(900), &[own, (NodeId(2), false)]));
        assert!(!kept.repeats(at(901), &[own, (NodeId(2), true)]));
        assert!(kept.repeats(at(902), &[own, (NodeId(2), false)]));
        assert!(kept.repeats(at(910), &[own]) && kept.repeats(at(969), &[own]));
        assert!(!kept.repeats(at(970), &[own]));
    }
}
