//! The state of a member, as the API sends it and the command line reads it.

use std::collections::BTreeMap;

use cluster::MemberStatus;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::Member;
use utoipa::ToSchema;

use crate::calls::live;
use crate::view::VisibleCalls;

/// What an agent or another member is doing.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct MemberState {
    /// The name of the resource
    pub name: String,
    /// Its name for people
    pub display_name: Option<String>,
    /// The tenant of its trunk
    pub tenant: Option<String>,
    /// The trunk through which it is called
    pub trunk: String,
    /// Where it is called; with an account of its own, account:USERNAME
    pub target: String,
    /// The groups that it serves
    pub groups: Vec<String>,
    /// Whether it is an agent
    pub agent: bool,
    /// What it was last set to: ready, paused or logged-out
    pub presence: String,
    /// ringing or talking while it has a call; else logged-out, paused, unreachable, wrap-up, missed or idle
    pub activity: String,
    /// Why it is paused. Or how its last call has failed: silent, retry-after, refused:STATUS, limited:LIMIT or
    /// forward-refused
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Its calls, on all nodes
    pub calls: u32,
    /// The most calls that it gets
    pub limit: Option<u32>,
    /// Its weight in its groups
    pub weight: u32,
    /// The time since its calls or its presence last changed
    pub unchanged_ms: Option<u64>,
    /// The time until its wrap-up, or its rest after a missed call, ends
    pub rest_ms: Option<u64>,
    /// The id of an agent's call
    pub call: Option<String>,
    /// The caller's number in that call
    pub from: Option<String>,
    /// Of a pause or log-out: the calls that now reach nobody
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
}

/// A page of members, by name.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct MemberStates {
    /// The members of this page
    pub items: Vec<MemberState>,
    /// The value of `after` for the next page, if there is one
    pub next: Option<String>,
    /// The number of members with each activity, on all pages. The filter `activity` does not apply to it
    pub counts: BTreeMap<String, u64>,
}

impl MemberState {
    pub(super) fn new(
        node: &NodeHandle,
        visible: &VisibleCalls,
        member: &Member,
        status: &MemberStatus,
    ) -> MemberState {
        let now = node.cluster().time();
        // The call of a trunk's former tenant is not shown to the next one.
        let call = status
            .call
            .and_then(|id| visible.live.get(id))
            .filter(|call| member.agent && visible.has(*call));
        let tenant = visible.owners.resources().tenant_of_member(member);
        MemberState {
            name: member.name.to_string(),
            display_name: member.display_name.clone(),
            tenant: tenant.map(ToString::to_string),
            trunk: member.trunk.to_string(),
            target: match &member.account {
                Some(account) => format!("account:{}", account.username),
                None => member.target.to_string(),
            },
            groups: member.groups.iter().map(ToString::to_string).collect(),
            agent: member.agent,
            presence: status.presence.word().to_owned(),
            activity: status.activity.word().to_owned(),
            reason: status.reason.clone(),
            calls: status.calls,
            limit: member.limit(),
            weight: member.weight,
            unchanged_ms: status.since.map(|since| now.0.saturating_sub(since.0)),
            rest_ms: status
                .rests_until
                .and_then(|until| until.0.checked_sub(now.0)),
            call: call.map(|call| call.id().to_string()),
            from: call.map(|call| live::numbers(call, visible.view.as_ref())[0].to_owned()),
            warnings: None,
        }
    }
}
