//! Tells faults within the promise from a storm. The promise is about one fault at a time, with a majority throughout.

use std::time::Duration;

use machine::Instant;

use super::{Fault, Kind};

/// When these faults first exceed the promise, if they do.
pub fn storm_start(faults: &[Fault]) -> Option<Instant> {
    let mut faults: Vec<&Fault> = faults
        .iter()
        .filter(|fault| !fault.kind.is_unnoticed())
        .collect();
    faults.sort_by_key(|fault| fault.from);
    let mut settled = Instant::ZERO;
    for fault in faults {
        match settled_after(fault) {
            Some(at) if fault.from >= settled => settled = at,
            _ => return Some(fault.from),
        }
    }
    None
}

/// When the cluster is whole again after a fault. `None` if that fault alone exceeds the promise.
pub(super) fn settled_after(fault: &Fault) -> Option<Instant> {
    let aftermath = match fault.kind {
        kind if kind.is_unnoticed() => Duration::ZERO,
        Kind::Loss
        | Kind::Reordering
        | Kind::PeerCut
        | Kind::NatRebinding
        | Kind::TcpReset
        | Kind::Isolation
        | Kind::LeaderDeposed
        | Kind::DeadLink
        | Kind::Crash
        | Kind::CrashAtSync
        | Kind::GuardMute
        | Kind::ShortPause
        | Kind::LongPause
        | Kind::Restart
        | Kind::DrainAndResume
        | Kind::SlowDisk
        | Kind::DiskFull
        | Kind::ShardMoved => REJOINING,
        Kind::MemberAdded
        | Kind::MemberRemoved
        | Kind::ForcedRemoval
        | Kind::DiskLost
        | Kind::RollingUpgrade => OPERATOR_TASK,
        _ => return None,
    };
    Some(fault.until + aftermath)
}

impl Kind {
    /// Whether no call may notice a fault, so that it can accompany any other.
    pub const fn is_unnoticed(self) -> bool {
        matches!(
            self,
            Kind::Reapplication
                | Kind::LimitLowered
                | Kind::Overload
                | Kind::ClockDrift
                | Kind::ClockJump
                | Kind::ClockWrong
                | Kind::Duplication
        )
    }
}

/// The time in which a node starts, catches up and gets a lease.
const REJOINING: Duration = Duration::from_secs(2);
/// The time in which an operator replaces a node.
const OPERATOR_TASK: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storm_begins_with_a_second_fault_or_the_loss_of_the_majority() {
        for (faults, start_ms) in [
            (
                &["crash 5000-7000 ms holder", "isolation 9000-9500 ms leader"],
                None,
            ),
            (
                &["isolation 8900-9500 ms leader", "crash 5000-7000 ms holder"],
                Some(8_900),
            ),
            (
                &[
                    "crash 5000-7000 ms holder",
                    "clock-jump 6000-6000 ms leader",
                ],
                None,
            ),
            (
                &["crash 5000-7000 ms holder", "power-cut 15000-16000 ms all"],
                Some(15_000),
            ),
        ] {
            let plan: crate::world::plan::Plan =
                toml::from_str(&format!("faults = {faults:?}")).unwrap();
            let start = start_ms.map(|ms| Instant::ZERO + Duration::from_millis(ms));
            assert_eq!(storm_start(&plan.faults), start, "{faults:?}");
        }
    }
}
