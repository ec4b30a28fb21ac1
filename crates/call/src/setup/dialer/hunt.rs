//! Hunting: the targets of a queue or a menu are different people, so the response of one ends the search only if a
//! trunk or gateway has its own `stop_on`.

use std::time::Duration;

use machine::Instant;
use trunk::{Name, Party, Resources, Target};

use crate::wire::context::settings;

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
        self.deadline
            .map_or(ring, |deadline| ring.min(deadline.since(now)))
    }
}

/// Whether the response of the target `current` ends the hunt, by the `stop_on` of the called party, of the trunk that
/// forwards the call there, or of the trunk whose flow hunts.
pub(super) fn is_stopped(
    resources: &Resources,
    targets: &[Target],
    current: u16,
    status: u16,
) -> bool {
    let Some((failed, earlier)) = targets
        .get(..=usize::from(current))
        .and_then(<[Target]>::split_last)
    else {
        return false;
    };
    // An unfollowed redirect counts as unreachable, and a look-up's status is no callee's response.
    if status < 400 || failed.lookup().is_some() {
        return false;
    }
    let flow = earlier.iter().rfind(|target| target.flow().is_some());
    let forwarding = failed
        .forwarded
        .as_ref()
        .and_then(|forwarded| resources.trunks.get(&forwarded.trunk));
    let deciding = [
        settings(resources, &failed.party),
        forwarding.map(|trunk| &trunk.settings),
        flow.and_then(|flow| settings(resources, &flow.party)),
    ];
    deciding
        .into_iter()
        .flatten()
        .any(|party| party.delivery.ends_hunt(status))
}

/// The first target after `current` that leads to another person.
pub(super) fn next_person(targets: &[Target], current: u16) -> Option<u16> {
    let (failed, later) = targets.get(usize::from(current)..)?.split_first()?;
    let skipped = later
        .iter()
        .position(|target| !is_alternative(failed, target))?;
    u16::try_from(usize::from(current) + 1 + skipped).ok()
}

/// The entry by which a group that has `hunt` chooses another member than that of the target `current`.
pub(super) fn next_member(resources: &Resources, targets: &[Target], current: u16) -> Option<u16> {
    let member = targets.get(usize::from(current))?.member()?;
    let mut later = (current..).zip(targets.get(usize::from(current)..)?);
    let (index, next) = later.find(|(_, target)| target.member() != Some(member))?;
    let group = resources.groups.get(next.group()?)?;
    (group.hunt && next.earlier_choices() > 0).then_some(index)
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
    target
        .forwarded
        .as_ref()
        .map_or(target.party.name(), |forwarded| &forwarded.trunk)
}
