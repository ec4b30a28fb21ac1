//! The wall clocks of all nodes. A deletion can't be undone, so retention does not rely on one of them.

use std::time::Duration;

use call::NodeId;
use machine::WallTime;

use crate::site::Site;
use crate::status::report::Reports;

/// The wall clocks of a cluster's members, as one node knows them from their reports.
#[derive(Debug)]
pub struct Clocks {
    /// The earliest first.
    known: Vec<(WallTime, NodeId)>,
    /// Whether they include every live member, and those are a majority.
    is_complete: bool,
}

impl Clocks {
    pub(crate) fn read(site: &Site, reports: &Reports) -> Clocks {
        let members = site.cluster.cluster().status().members;
        let mut known = Vec::new();
        let mut is_complete = site.cluster.may_send();
        for node in members.iter().map(|member| member.node) {
            let wall = match reports.get(&node) {
                _ if node == site.cluster.node() => Some(site.wall()),
                Some((report, age)) if *age < FRESH => report.wall,
                _ => None,
            };
            match wall {
                Some(wall) => known.push((wall, node)),
                None => {
                    is_complete &= !site.cluster.read(|state| state.node(node).is_some_and(|it| it.alive))
                }
            }
        }
        known.sort_unstable();
        Clocks { is_complete: is_complete && known.len() * 2 > members.len(), known }
    }

    /// A time that every live node's clock has reached. `None` while one of them is unknown, or without a majority.
    pub fn earliest(&self) -> Option<WallTime> {
        let (wall, _) = self.known.first()?;
        self.is_complete.then_some(*wall)
    }

    /// The nodes with the earliest and the latest clock, and their difference in seconds, if that is more than a minute.
    pub fn disagreement(&self) -> Option<(NodeId, NodeId, u64)> {
        let ((earliest, behind), (latest, ahead)) = (self.known.first()?, self.known.last()?);
        let difference_s = latest.0.abs_diff(earliest.0) / 1_000;
        (difference_s > 60).then_some((*behind, *ahead, difference_s))
    }
}

/// A node reports every second.
const FRESH: Duration = Duration::from_secs(10);
