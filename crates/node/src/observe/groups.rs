//! Metrics of groups for Prometheus. They are those of the whole cluster. Agents are only counted, since there can be
//! thousands.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use cluster::{Activity, Demand, MemberStatus};
use trunk::{Name, Resources, Scope};

use crate::observe::metrics::header;

/// Appends the metrics of members. `status` reads one at a time, so that a scrape delays no commit.
pub(crate) fn write_members(
    out: &mut String,
    resources: &Resources,
    status: impl Fn(&Name) -> Option<MemberStatus>,
) {
    let mut counts: BTreeMap<(&Name, Activity), u64> = BTreeMap::new();
    header(
        out,
        "member_calls",
        "calls of each member that is no agent",
        "gauge",
    );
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
            let _ = writeln!(out, "banyan_member_calls{{member=\"{name}\"}} {calls}");
        }
    }
    header(
        out,
        "member_calls_limit",
        "the most calls that such a member gets",
        "gauge",
    );
    for (name, member) in &resources.members {
        if !member.agent
            && let Some(limit) = member.limit()
        {
            let _ = writeln!(
                out,
                "banyan_member_calls_limit{{member=\"{name}\"}} {limit}"
            );
        }
    }
    header(
        out,
        "group_members",
        "members of each group, by activity",
        "gauge",
    );
    for group in resources.groups.keys() {
        for activity in Activity::ALL {
            let count = counts.get(&(group, activity)).unwrap_or(&0);
            let activity = activity.word();
            let _ = writeln!(
                out,
                "banyan_group_members{{group=\"{group}\",activity=\"{activity}\"}} {count}"
            );
        }
    }
}

/// Appends the metrics of the callers who wait for groups.
pub(crate) fn write_demand(out: &mut String, resources: &Resources, all: &BTreeMap<Scope, Demand>) {
    header(
        out,
        "group_waiting_callers",
        "callers in queues who wait for each group",
        "gauge",
    );
    for group in resources.groups.keys() {
        let waiting = all
            .get(&Scope::Group(group.clone()))
            .map_or(0, |demand| demand.waiting);
        let _ = writeln!(
            out,
            "banyan_group_waiting_callers{{group=\"{group}\"}} {waiting}"
        );
    }
    header(
        out,
        "unattended_target",
        "1 while callers wait only for members that are logged out, paused or unreachable",
        "gauge",
    );
    for (scope, demand) in all {
        if demand.is_unattended {
            let _ = writeln!(
                out,
                "banyan_unattended_target{{target=\"{}:{}\"}} 1",
                scope.kind(),
                scope.name()
            );
        }
    }
}
