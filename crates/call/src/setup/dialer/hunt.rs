//! Hunting: the targets of a queue or a menu are different people, so no response of one ends the search.

use std::time::Duration;

use machine::Instant;
use trunk::{Name, Party, Target};

/// The limits of one round through the targets of a flow's step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hunt {
    /// The end of a queue's `max_wait`.
    pub deadline: Option<Instant>,
}

impl Hunt {
    pub(super) fn is_over(self, now: Instant) -> bool {
        self.deadline.is_some_and(|deadline| now >= deadline)
    }

    /// Shortens a ring timeout so that it ends by the deadline.
    pub(super) fn limit_ring(self, now: Instant, ring: Duration) -> Duration {
        self.deadline.map_or(ring, |deadline| ring.min(deadline.since(now)))
    }
}

/// The first target after `current` that leads to another person.
pub(super) fn next_person(targets: &[Target], current: u16) -> Option<u16> {
    let (failed, later) = targets.get(usize::from(current)..)?.split_first()?;
    let skipped = later.iter().position(|target| !is_alternative(failed, target))?;
    u16::try_from(usize::from(current) + 1 + skipped).ok()
}

/// Whether `target` is a retry of `failed`, its failover, another device of its account, or another carrier to its number.
fn is_alternative(failed: &Target, target: &Target) -> bool {
    if target.is_failover && !failed.is_failover {
        return owner(target) == owner(failed);
    }
    if let (Some(first), Some(second)) = (&failed.forwarded, &target.forwarded) {
        return first.called == second.called;
    }
    if failed.party != target.party {
        return false;
    }
    match (&failed.party, &failed.registered, &target.registered) {
        (Party::Trunk { .. }, Some(first), Some(second)) => first.user == second.user,
        _ => failed.uri == target.uri,
    }
}

/// The trunk that is called, or that forwards the call.
fn owner(target: &Target) -> &Name {
    target.forwarded.as_ref().map_or(target.party.name(), |forwarded| &forwarded.trunk)
}
