//! The wall clocks of all nodes. Neither dates nor retention rely on one of them.

use std::collections::BTreeMap;
use std::time::Duration;

use call::NodeId;
use machine::{ClusterTime, WallTime};

use crate::site::Site;
use crate::site::time::{AGREEMENT_MS, Majority, Survey, later};

/// The wall clocks of a cluster's members, as one node knows them from their reports.
#[derive(Debug)]
pub struct Clocks {
    /// The earliest first.
    known: Vec<(WallTime, NodeId)>,
    members: usize,
    has_lease: bool,
    /// The replicated calendar, which decides between two halves of the clocks.
    committed: WallTime,
    /// The latest elapsed time with outages that another node has reported.
    counted: Option<ClusterTime>,
}

/// The clocks in the last report of a node.
pub(crate) struct ReportedClocks {
    pub(crate) wall: WallTime,
    /// Its elapsed time with outages, if it knows that.
    pub(crate) counted: Option<ClusterTime>,
    pub(crate) age: Duration,
}

impl Clocks {
    pub(crate) fn read(site: &Site, reported: &BTreeMap<NodeId, ReportedClocks>) -> Clocks {
        let members = site.cluster.cluster().status().members;
        let mut known = Vec::new();
        let mut counts = Vec::new();
        for node in members.iter().map(|member| member.node) {
            match reported.get(&node) {
                _ if node == site.cluster.node() => known.push((site.world.clock.wall(), node)),
                Some(clocks) if clocks.age < REPORT_TTL => {
                    known.push((later(clocks.wall, clocks.age), node));
                    counts.extend(clocks.counted.map(|time| time + clocks.age));
                }
                _ => {}
            }
        }
        known.sort_unstable();
        let elapsed = site.cluster.time();
        let committed = site.cluster.read(|state| state.calendar().date(elapsed));
        // A report that was delayed shows too little time.
        let counted = counts.into_iter().max();
        Clocks {
            known,
            members: members.len(),
            has_lease: site.cluster.may_send(),
            committed,
            counted,
        }
    }

    /// The time that the clocks of a majority of the members have reached. `None` without a majority.
    pub fn reached(&self) -> Option<WallTime> {
        let (wall, _) = self.known.iter().rev().nth(self.members / 2)?;
        self.has_lease.then_some(*wall)
    }

    pub(crate) fn survey(&self) -> Survey {
        Survey {
            majority: self.majority(),
            counted: self.counted,
            is_complete: self.known.len() == self.members,
        }
    }

    /// The median of the clocks, if a majority is known.
    fn majority(&self) -> Majority {
        let count = self.known.len();
        if count * 2 <= self.members {
            return Majority::Unknown;
        }
        if self.members == 1 {
            return Majority::Alone;
        }
        let lower = self.known[(count - 1) / 2].0;
        let upper = self.known[count / 2].0;
        // A reading of a clock, so that the calendar follows the clocks and not itself.
        let is_upper_nearer =
            upper.0.abs_diff(self.committed.0) < lower.0.abs_diff(self.committed.0);
        let median = if is_upper_nearer { upper } else { lower };
        let agreeing = self
            .known
            .iter()
            .filter(|(wall, _)| wall.0.abs_diff(median.0) <= AGREEMENT_MS);
        Majority::At {
            median,
            is_agreed: agreeing.count() * 2 > self.members,
        }
    }

    /// The nodes with the earliest and the latest clock, and their difference in seconds, if that is more than a minute.
    pub fn disagreement(&self) -> Option<(NodeId, NodeId, u64)> {
        let (earliest, behind) = self.known.first()?;
        let (latest, ahead) = self.known.last()?;
        let difference_s = latest.0.abs_diff(earliest.0) / 1_000;
        (difference_s > 60).then_some((*behind, *ahead, difference_s))
    }
}

/// A node reports every second.
const REPORT_TTL: Duration = Duration::from_secs(10);
