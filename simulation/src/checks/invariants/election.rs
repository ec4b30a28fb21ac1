//! I-59: with a majority connected, a leader exists within a bounded time, on slow links and disks too.

use std::time::Duration;

use machine::Instant;

use super::{Invariant, View};
use crate::world::fault::{Fault, Kind};
use crate::world::plan::Plan;

/// With round trips of 150 ms and writes of 100 ms the third or fourth vote is given the time that it needs.
const BOUND: Duration = Duration::from_secs(6);

/// I-59, in a world whose members stay the same.
#[derive(Debug)]
pub struct LeaderIsElected {
    voters: usize,
    /// Faults that may keep a connected majority from electing.
    excuses: Vec<Fault>,
    leaderless_since: Option<Instant>,
}

impl LeaderIsElected {
    /// None where operators change the members, or not all nodes vote.
    pub fn new(plan: &Plan) -> Option<LeaderIsElected> {
        use Kind::*;
        let is_permanent = |kind: Kind| {
            kind.is_mistake()
                || matches!(
                    kind,
                    MemberAdded
                        | MemberRemoved
                        | ForcedRemoval
                        | DiskLost
                        | BitFlip
                        | OldProgram
                        | FsyncError
                        | ReadError
                )
        };
        let excuses = plan.faults.iter().filter(|fault| {
            matches!(
                fault.kind,
                SlowLink | Flapping | OneWay | DiskFull | LongPause
            )
        });
        let is_judged =
            plan.nodes <= 5 && !plan.faults.iter().any(|fault| is_permanent(fault.kind));
        is_judged.then(|| LeaderIsElected {
            voters: plan.nodes as usize,
            excuses: excuses.copied().collect(),
            leaderless_since: None,
        })
    }
}

impl Invariant for LeaderIsElected {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let is_connected = view.up.len() * 2 > self.voters
            && view.up.iter().all(|a| {
                view.up
                    .iter()
                    .all(|b| a == b || view.links.are_connected(*a, *b))
            });
        let is_excused = self
            .excuses
            .iter()
            .any(|fault| (fault.from..=fault.until).contains(&view.at));
        // A leader counts once an entry of its own term is committed.
        let has_leader = view
            .nodes
            .iter()
            .any(|node| node.cluster().leads() == Some(node.cluster().read(cluster::State::term)));
        if has_leader || !is_connected || is_excused {
            self.leaderless_since = None;
            return None;
        }
        let waited = view.at.since(*self.leaderless_since.get_or_insert(view.at));
        (waited > BOUND).then(|| {
            format!(
                "nodes {:?} are connected, and none has led for {waited:?}",
                view.up
            )
        })
    }
}
