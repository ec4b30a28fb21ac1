//! Finds the calls that the resources lead nowhere: in a trunk, in a cluster, or because of a change.
//!
//! It has no rules about targets. It plans calls as a node does, at one time for each state of the schedules concerned,
//! and as if every account were registered and every peer were up.

mod budget;
mod calendar;
mod extent;
mod flow_lists;
mod reach;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use machine::WallTime;

use crate::{Member, Name, Resources};
pub use extent::Extent;
use search::Search;

/// One state of a cluster, as one client may see it.
#[derive(Clone, Copy)]
pub struct Snapshot<'a> {
    /// The resources.
    pub resources: &'a Resources,
    /// What calls need besides.
    pub availability: &'a dyn Availability,
    /// The tenant that asks. Only its trunks are examined, and those of others count as reachable.
    pub tenant: Option<&'a Name>,
    /// Schedules are read from this time on.
    pub now: WallTime,
}

/// The prompts and members that calls can use.
pub trait Availability {
    /// Whether a tenant's calls can play a prompt.
    fn has_prompt(&self, tenant: Option<&Name>, name: &str) -> bool;

    /// Whether the calls of any tenant can.
    fn has_any_prompt(&self, name: &str) -> bool;

    /// Whether a member is neither paused nor logged out.
    fn is_ready(&self, member: &Member) -> bool;
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct DeadEnds {
    /// What it has found.
    pub found: BTreeSet<DeadEnd>,
    /// Whether it has stopped at the limit of its work.
    pub is_partial: bool,
}

/// Some calls, and what they lack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeadEnd {
    /// The calls.
    pub calls: Calls,
    /// What they lack.
    pub missing: Missing,
    /// The states of schedules in which they lack it. None: always.
    pub states: Vec<ScheduleState>,
    /// The next time with these states.
    pub next_at: WallTime,
}

/// The calls that meet a dead end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Calls {
    /// Emergency calls.
    Emergency {
        /// The trunk that dials.
        trunk: Name,
        /// The numbers that have no gateway.
        numbers: Vec<&'static str>,
    },
    /// Calls to carriers.
    Outgoing {
        /// The tenant that dials. None: any without its own carriers.
        tenant: Option<Name>,
        /// The prefix of the numbers. Empty: those that no prefix matches.
        prefix: String,
    },
    /// Calls to a number of ours.
    Incoming {
        /// The trunk that owns it.
        trunk: Name,
        /// The number. None: all that have no targets of their own.
        number: Option<Name>,
    },
    /// Calls of the trunks of this tenant.
    OfTenant(Name),
    /// Calls to this member.
    ToMember(Name),
    /// Calls at a step of a flow.
    InFlow {
        /// The flow.
        flow: Name,
        /// The place in it.
        field: String,
        /// The trunk for which it runs. None: any.
        trunk: Option<Name>,
    },
}

/// What calls lack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// Any target.
    Target,
    /// A member that is neither paused nor logged out.
    ReadyMember,
    /// A `concurrent` above 0.
    Channel,
    /// A target that differs from that of this other agent.
    OwnTarget(Name),
    /// The prompt of this name.
    Prompt(String),
    /// A step without this mistake, which an earlier release has stored.
    ValidStep(String),
}

/// Whether a schedule is open.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduleState {
    /// The schedule.
    pub schedule: Name,
    /// Whether it is open.
    pub is_open: bool,
}

impl<'a> Snapshot<'a> {
    /// The dead ends within an extent, other than those that were there `before`.
    pub fn dead_ends(self, extent: &Extent, before: Option<Snapshot<'_>>) -> DeadEnds {
        let mut result = Search::run(self, extent);
        if let Some(before) = before
            && !result.found.is_empty()
        {
            let old = Search::run(before, extent);
            result.is_partial |= old.is_partial;
            let known: BTreeSet<_> = old.found.iter().map(DeadEnd::identity).collect();
            result.found.retain(|new| !known.contains(&new.identity()));
        }
        result.found.retain(|dead_end| self.has_callers(dead_end));
        result
    }

    /// The prompts of a flow that none of its calls could play, whether or not it is in use.
    pub fn missing_prompts(self, flow: &crate::Flow) -> Vec<DeadEnd> {
        search::missing_prompts(self, flow, None)
    }

    /// The numbers of a trunk that have no targets of their own.
    pub fn numbers_without_targets(self, trunk: &'a Name) -> impl Iterator<Item = &'a Name> {
        let index = &self.resources.index;
        let all = index.links.numbers_of(trunk).map_or(0, |all| all.len());
        self.resources
            .numbers_of(trunk)
            .filter(|number| number.delivery.is_empty() && number.forward.is_empty())
            .map(|number| &number.e164)
            // This ends the scan at once if there is none.
            .take(all - index.indirect.count_with_targets(trunk))
    }

    /// Whether the client may see what this tenant owns.
    pub fn shows(self, tenant: Option<&Name>) -> bool {
        self.tenant.is_none() || self.tenant == tenant
    }

    /// The targets of a trunk do not matter while each of its numbers has its own.
    fn has_callers(self, dead_end: &DeadEnd) -> bool {
        match &dead_end.calls {
            Calls::Incoming {
                trunk,
                number: None,
            } => self.numbers_without_targets(trunk).next().is_some(),
            _ => true,
        }
    }
}

impl DeadEnd {
    /// It stays the same dead end when the hours of its schedules change.
    fn identity(&self) -> (&Calls, &Missing, &[ScheduleState]) {
        (&self.calls, &self.missing, &self.states)
    }
}
