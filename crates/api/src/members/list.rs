//! GET /v1/presence.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::Activity;
use node::NodeHandle;
use serde::Deserialize;
use trunk::{Kind, Member, Name, Resources};
use utoipa::ToSchema;

use super::state::{MemberState, MemberStates};
use crate::access::Client;
use crate::http::{Paging, Query};
use crate::problem::Problem;
use crate::view::VisibleCalls;

/// Which members are wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PresenceQuery {
    /// Those of this group
    group: Option<String>,
    /// Those of this trunk
    trunk: Option<String>,
    /// Those of this tenant
    tenant: Option<String>,
    /// true: only agents; false: only the others
    agent: Option<bool>,
    /// Those with one of these activities, separated by commas
    activity: Option<String>,
    /// Those with this text in their name or display name, in any case
    search: Option<String>,
    /// Those that follow this name: `next` of the page before
    after: Option<String>,
    /// At most so many; 1,000 if left out, and never more
    limit: Option<usize>,
}

pub(super) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<PresenceQuery>,
) -> Result<Json<MemberStates>, Problem> {
    let activities = query.activities()?;
    let visible = VisibleCalls::of(&node, &client);
    let resources = visible.owners.resources();
    let mut counts: BTreeMap<&str, u64> = Activity::ALL
        .iter()
        .map(|activity| (activity.word(), 0))
        .collect();
    let mut found = Vec::new();
    for member in candidates(
        query.trunk.as_deref(),
        query.group.as_deref(),
        resources,
        &client,
    )? {
        // Other requests are served meanwhile.
        tokio::task::coop::consume_budget().await;
        let tenant = resources.tenant_of_member(member);
        if !client.can_see(tenant) || !query.includes(member, tenant) {
            continue;
        }
        // Each is read alone, so that a long list delays no commit. One may have been deleted meanwhile.
        let Some(status) = node
            .cluster()
            .read(|state| state.member_status(&member.name))
        else {
            continue;
        };
        *counts.entry(status.activity.word()).or_default() += 1;
        if activities.contains(&status.activity) {
            found.push((member.name.to_string(), (member, status)));
        }
    }
    let paging = Paging {
        after: query.after,
        limit: Some(query.limit.unwrap_or(PAGE_MAX).min(PAGE_MAX)),
    };
    let (page, next) = paging.select(found)?;
    let items = page
        .iter()
        .map(|(member, status)| MemberState::new(&node, &visible, member, status))
        .collect();
    let counts = counts
        .into_iter()
        .map(|(word, count)| (word.to_owned(), count))
        .collect();
    Ok(Json(MemberStates {
        items,
        next,
        counts,
    }))
}

/// The members of a trunk or group, or else all. A misspelled name must not look like a group without calls.
pub(super) fn candidates<'a>(
    trunk: Option<&str>,
    group: Option<&str>,
    resources: &'a Resources,
    client: &Client,
) -> Result<Vec<&'a Member>, Problem> {
    let mut members = None;
    for (kind, text) in [(Kind::Trunk, trunk), (Kind::Group, group)] {
        let Some(text) = text else { continue };
        let is_visible = resources
            .get(kind, text)
            .is_some_and(|found| client.can_see_resource(&found, resources));
        match Name::new(text) {
            Ok(name) if is_visible => members = Some(resources.members_of(kind, &name)),
            _ => {
                let text = trunk::clipped(text);
                return Err(Problem::not_found(format!("no {kind} is called {text}")));
            }
        }
    }
    Ok(match members {
        Some(members) => members.collect(),
        None => resources.members.values().map(|member| &**member).collect(),
    })
}

impl PresenceQuery {
    fn includes(&self, member: &Member, tenant: Option<&Name>) -> bool {
        self.agent.is_none_or(|agent| agent == member.agent)
            && self
                .trunk
                .as_deref()
                .is_none_or(|trunk| trunk == member.trunk.as_str())
            && self
                .tenant
                .as_deref()
                .is_none_or(|name| Some(name) == tenant.map(Name::as_str))
            && self
                .search
                .as_deref()
                .is_none_or(|text| has_text(member, text))
    }

    fn activities(&self) -> Result<Vec<Activity>, Problem> {
        match &self.activity {
            Some(words) => words.split(',').map(parse_activity).collect(),
            None => Ok(Activity::ALL.to_vec()),
        }
    }
}

pub(super) fn has_text(member: &Member, text: &str) -> bool {
    let text = text.trim().to_lowercase();
    std::iter::once(member.name.as_str())
        .chain(member.display_name.as_deref())
        .any(|label| label.to_lowercase().contains(&text))
}

fn parse_activity(word: &str) -> Result<Activity, Problem> {
    let found = Activity::ALL
        .iter()
        .find(|activity| activity.word() == word);
    found.copied().ok_or_else(|| {
        let known: Vec<&str> = Activity::ALL
            .iter()
            .map(|activity| activity.word())
            .collect();
        Problem::parameter(
            "activity",
            format!("activity: choose among {}", known.join(", ")),
        )
    })
}

pub(super) const PAGE_MAX: usize = 1_000;
