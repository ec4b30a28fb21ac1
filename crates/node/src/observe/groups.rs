//! Metrics of groups for Prometheus. They are those of the whole cluster. Agents are only counted, since there can be
//! thousands.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{Activity, Demand, MemberStatus};
use trunk::{Name, Resources, Scope};

use crate::observe::encoder::Encoder;

/// Appends the metrics of members. `status` reads one at a time, so that a scrape delays no commit.
pub(crate) fn write_members(
    out: &mut Encoder,
    resources: &Resources,
    status: impl Fn(&Name) -> Option<MemberStatus>,
) {
    let mut counts: BTreeMap<(&Name, Activity), u64> = BTreeMap::new();
    let mut family = out.gauge("member_calls", "calls of each member that is no agent");
    for (name, member) in &resources.members {
        let Some(MemberStatus {
            activity, calls, ..
        }) = status(name)
        else {
            continue;
        };
        // A member may name a group twice.
        for group in BTreeSet::from_iter(&member.groups) {
            *counts.entry((group, activity)).or_default() += 1;
        }
        if !member.agent {
            family.sample(&[("member", name)], calls);
        }
    }
    let help = "the most calls that such a member gets";
    let mut family = out.gauge("member_calls_limit", help);
    for (name, member) in &resources.members {
        if !member.agent
            && let Some(limit) = member.limit()
        {
            family.sample(&[("member", name)], limit);
        }
    }
    let mut family = out.gauge("group_members", "members of each group, by activity");
    for group in resources.groups.keys() {
        for activity in Activity::ALL {
            let count = counts.get(&(group, activity)).copied().unwrap_or(0);
            let activity = activity.word();
            family.sample(&[("group", group), ("activity", &activity)], count);
        }
    }
}

/// Appends the metrics of the callers who wait for groups.
pub(crate) fn write_demand(
    out: &mut Encoder,
    resources: &Resources,
    all: &BTreeMap<Scope, Demand>,
) {
    let help = "callers in queues who wait for each group";
    let mut family = out.gauge("group_waiting_callers", help);
    for group in resources.groups.keys() {
        let waiting = all
            .get(&Scope::Group(group.clone()))
            .map_or(0, |demand| demand.waiting);
        family.sample(&[("group", group)], waiting);
    }
    let help = "1 while callers wait only for members that are logged out, paused or unreachable";
    let mut family = out.gauge("unattended_target", help);
    for (scope, demand) in all {
        if demand.is_unattended {
            let target = format!("{}:{}", scope.kind(), scope.name());
            family.sample(&[("target", &target)], true);
        }
    }
}
