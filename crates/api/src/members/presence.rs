//! Reads and sets the presence of one member.

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::{Pause, Presence, Refused, SetPresence};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Member, Name, Resources};
use utoipa::ToSchema;

use super::state::MemberState;
use crate::access::Client;
use crate::commit::{await_commit, fenced};
use crate::http::JsonBody;
use crate::problem::Problem;
use crate::resources::dead_ends;
use crate::view::VisibleCalls;

/// A member's new presence. Its calls in progress continue.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PresenceChange {
    pub presence: NewPresence,
    /// Why it pauses, such as lunch; at most 40 characters
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Whether a member gets calls. ready also ends a wrap-up.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NewPresence {
    Ready,
    Paused,
    LoggedOut,
}

/// GET /v1/presence/{name}.
pub(super) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<MemberState>, Problem> {
    read(&node, &client, &name).map(Json)
}

/// POST /v1/presence/{name}.
pub(super) async fn set(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    JsonBody(change): JsonBody<PresenceChange>,
) -> Result<Json<MemberState>, Problem> {
    let resources = node.cluster().read(|state| state.resources().clone());
    let member = find(&resources, &client, &name)?;
    let tenant = resources.tenant_of_member(member);
    // The time also shows a change whose former presence this node had not applied yet.
    let last_change = || {
        let status = node
            .cluster()
            .read(|state| state.member_status(&member.name))?;
        Some((status.presence, status.since))
    };
    let before = last_change();
    let presence = change.commit(&node, &client, &member.name, tenant).await?;
    // The end of each wrap-up, or a repeated request, would flood the audit log.
    if last_change() != before {
        let what = format!("set {}", presence.word());
        client.audit(&node, &what, "member", &name, tenant).await;
    }
    let mut state = read(&node, &client, &name)?;
    if presence != Presence::Ready {
        let warnings = dead_ends::of_absence(&node, &client, member).await;
        state.warnings = (!warnings.is_empty()).then_some(warnings);
    }
    Ok(Json(state))
}

impl PresenceChange {
    /// Gives a member of a tenant this presence, and returns it.
    pub(super) async fn commit(
        self,
        node: &NodeHandle,
        client: &Client,
        member: &Name,
        tenant: Option<&Name>,
    ) -> Result<Presence, Problem> {
        let presence = match self.presence {
            NewPresence::Ready => Presence::Ready,
            NewPresence::Paused => Presence::Paused,
            NewPresence::LoggedOut => Presence::LoggedOut,
        };
        let cluster = client.cluster_for(node, tenant);
        let reason = self.reason.as_deref().map(str::trim);
        let outcome = match reason.filter(|reason| !reason.is_empty()) {
            Some(reason) => {
                check_reason(reason, presence)?;
                check_version(node)?;
                let pause = Pause {
                    member: member.clone(),
                    reason: reason.to_owned(),
                };
                await_commit(cluster.pause_member(pause)).await?
            }
            None => {
                let member = member.clone();
                await_commit(cluster.set_presence(SetPresence { member, presence })).await?
            }
        };
        match outcome.ok_or_else(fenced)? {
            Ok(()) => Ok(presence),
            Err(Refused::Stale | Refused::OwnerChanged) => Err(unknown(member)),
            Err(other) => Err(Problem::conflict(other.to_string())),
        }
    }
}

fn check_reason(reason: &str, presence: Presence) -> Result<(), Problem> {
    if presence != Presence::Paused {
        return Err(Problem::field("reason", "reason: only a pause has one"));
    }
    if reason.chars().count() > REASON_MAX || reason.contains(char::is_control) {
        let detail = format!("reason: write one line of at most {REASON_MAX} characters");
        return Err(Problem::field("reason", detail));
    }
    Ok(())
}

/// Refuses what needs the reasons, days or sign-ins of agents, until every node has them.
pub(crate) fn check_version(node: &NodeHandle) -> Result<(), Problem> {
    if node
        .cluster()
        .read(|state| state.version().follows_members())
    {
        return Ok(());
    }
    Err(Problem::upgrade_needed(
        "a node runs an older program, which can't store this: upgrade all nodes first",
    ))
}

fn read(node: &NodeHandle, client: &Client, name: &str) -> Result<MemberState, Problem> {
    let visible = VisibleCalls::of(node, client);
    let member = find(visible.owners.resources(), client, name)?;
    let status = node
        .cluster()
        .read(|state| state.member_status(&member.name));
    let status = status.ok_or_else(|| unknown(name))?;
    Ok(MemberState::new(node, &visible, member, &status))
}

fn find<'a>(resources: &'a Resources, client: &Client, name: &str) -> Result<&'a Member, Problem> {
    match resources.members.get(name) {
        Some(member) if client.can_see(resources.tenant_of_member(member)) => Ok(member),
        _ => Err(unknown(name)),
    }
}

fn unknown(name: &str) -> Problem {
    let name = trunk::clipped(name);
    Problem::not_found(format!(
        "no member is called {name}; `banyan member list` lists them"
    ))
}

const REASON_MAX: usize = 40;
