//! I-78: the time by which windows expire counts an outage of all nodes.

use std::time::Duration;

use machine::{ClusterTime, Instant};
use node::NodeHandle;

use super::{Invariant, View};
use crate::world::plan::Plan;

/// I-78, in a world with a long outage. Only wall clocks measure it, so a majority of them must be right.
pub(super) struct OutageCounts {
    begins: Instant,
    /// The last reading before the outage.
    before: Option<(Instant, ClusterTime)>,
}

impl OutageCounts {
    pub(super) fn new(plan: &Plan) -> Option<OutageCounts> {
        let outage = plan.long_outages().next()?;
        (!plan.has_wrong_clock()).then_some(OutageCounts {
            begins: outage.from,
            before: None,
        })
    }
}

/// The time of a node's windows, if its leader has reported the calendar.
fn window_time(node: &NodeHandle) -> Option<ClusterTime> {
    if !node.cluster().may_send() {
        return None;
    }
    let elapsed = node.cluster().time();
    node.cluster().read(|state| {
        state
            .is_calendar_settled()
            .then(|| state.calendar().with_outages(elapsed))
    })
}

impl Invariant for OutageCounts {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        if view.at < self.begins
            && let Some(time) = view.changed.iter().find_map(window_time)
        {
            self.before = Some((view.at, time));
        }
        None
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        let (at, time) = self.before?;
        let counted = view.nodes.iter().find_map(window_time)?.since(time);
        let passed = view.at.since(at);
        // A clock may run 1 % wrong.
        let is_wrong = counted.abs_diff(passed) > TOLERANCE + passed / 50;
        is_wrong.then(|| format!("{passed:?} have passed, and windows have counted {counted:?}"))
    }
}

/// Clocks agree within this.
const TOLERANCE: Duration = Duration::from_secs(2);
