//! Warnings about calls that lead nowhere. [`trunk::dead_ends`] finds them, in the states that this file describes.

mod wording;

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::{Presence, PromptKey, Prompts};
use machine::WallTime;
use node::NodeHandle;
use trunk::dead_ends::{Availability, DeadEnds, Extent, Missing, Snapshot};
use trunk::{Kind, Member, Name, Resource, Resources};

use super::flows;
use super::precedence::Warning;
use crate::access::Client;
use crate::http::blocking;

/// The dead ends that a change of resources adds, and every prompt that is missing in the flows of its `set`.
pub(crate) async fn of_change(
    node: &NodeHandle,
    client: &Client,
    before: Arc<Resources>,
    after: Arc<Resources>,
    set: &[Resource],
) -> Vec<String> {
    let mut applied_flows = Vec::new();
    for resource in set {
        if let Resource::Flow(flow) = resource {
            applied_flows.push(flow.name.clone());
        }
    }
    let mut state = ClusterView::current(node, client);
    state.resources = after;
    let search = move |after: &ClusterView| {
        let before = ClusterView {
            resources: before,
            ..after.clone()
        };
        let extent = Extent::of_change(&before.resources, &after.resources);
        let mut result = after.added_since(&before, &extent);
        for flow in applied_flows
            .iter()
            .filter_map(|name| after.resources.flows.get(name))
        {
            result.found.extend(after.snapshot().missing_prompts(flow));
        }
        result
    };
    lines(&state.warnings(search).await)
}

/// The steps that lose a prompt with its deletion.
pub(crate) async fn of_deleted_prompt(
    node: &NodeHandle,
    client: &Client,
    key: &PromptKey,
) -> Vec<String> {
    let key = key.clone();
    let mut state = ClusterView::current(node, client);
    state.deleted_prompt = Some(key.clone());
    let search = move |after: &ClusterView| {
        let snapshot = after.snapshot();
        let mut players = Vec::new();
        let mut found = BTreeSet::new();
        for flow in after.resources.flows.values() {
            let is_owners = key.tenant.is_none() || flow.tenant == key.tenant;
            if (is_owners || flow.tenant.is_none())
                && flow
                    .outline()
                    .prompts
                    .iter()
                    .any(|(_, name)| *name == key.name)
            {
                players.push(flow.name.clone());
                if is_owners {
                    found.extend(snapshot.missing_prompts(flow));
                }
            }
        }
        // A tenant's prompt is played only for its own trunks.
        let of_owner = Snapshot {
            tenant: key.tenant.as_ref(),
            ..snapshot
        };
        let extent = match &key.tenant {
            Some(tenant) if !players.is_empty() => {
                Extent::of_users(&after.resources, Kind::Tenant, std::slice::from_ref(tenant))
            }
            _ => Extent::of_users(&after.resources, Kind::Flow, &players),
        };
        let mut result = of_owner.dead_ends(&extent, None);
        result.found.append(&mut found);
        let lost = Missing::Prompt(key.name.clone());
        result.found.retain(|dead_end| dead_end.missing == lost);
        result
    };
    lines(&state.warnings(search).await)
}

/// The calls that reach nobody because a member is paused or logged out.
pub(crate) async fn of_absence(node: &NodeHandle, client: &Client, member: &Member) -> Vec<String> {
    let member = member.clone();
    let search = move |current: &ClusterView| {
        let with = |is_ready: bool| ClusterView {
            member: Some((member.name.clone(), is_ready)),
            ..current.clone()
        };
        let extent = Extent::of_absence(with(false).snapshot(), &member);
        with(false).added_since(&with(true), &extent)
    };
    lines(&ClusterView::current(node, client).warnings(search).await)
}

/// The present dead ends of a trunk, or of the whole cluster.
pub(crate) async fn present(
    node: &NodeHandle,
    client: &Client,
    trunk: Option<Name>,
) -> Vec<Warning> {
    let search = move |state: &ClusterView| {
        let extent = match &trunk {
            Some(trunk) => Extent::of_trunk(trunk),
            None => Extent::of_cluster(&state.resources),
        };
        state.snapshot().dead_ends(&extent, None)
    };
    ClusterView::current(node, client).warnings(search).await
}

/// The cluster's state, or what it would be after a change.
#[derive(Clone)]
struct ClusterView {
    node: NodeHandle,
    /// The tenant that asks.
    tenant: Option<Name>,
    now: WallTime,
    resources: Arc<Resources>,
    prompts: Prompts,
    deleted_prompt: Option<PromptKey>,
    /// A member, and whether it counts as ready.
    member: Option<(Name, bool)>,
}

impl ClusterView {
    fn current(node: &NodeHandle, client: &Client) -> ClusterView {
        let (resources, prompts) = node
            .cluster()
            .read(|state| (state.resources().clone(), state.prompts().clone()));
        ClusterView {
            node: node.clone(),
            tenant: client.tenant.clone(),
            now: node.wall(),
            resources,
            prompts,
            deleted_prompt: None,
            member: None,
        }
    }

    fn snapshot(&self) -> Snapshot<'_> {
        Snapshot {
            resources: &self.resources,
            availability: self,
            tenant: self.tenant.as_ref(),
            now: self.now,
        }
    }

    fn added_since(&self, before: &ClusterView, extent: &Extent) -> DeadEnds {
        self.snapshot().dead_ends(extent, Some(before.snapshot()))
    }

    /// Runs a search on another thread. Its failure must not hide that a change is committed, so it yields no warning.
    async fn warnings(
        self,
        search: impl FnOnce(&ClusterView) -> DeadEnds + Send + 'static,
    ) -> Vec<Warning> {
        let state = self.clone();
        let mut result = blocking::run(move || search(&state))
            .await
            .unwrap_or_default();
        let mut not_uploaded = BTreeSet::new();
        for dead_end in &result.found {
            if let Missing::Prompt(name) = &dead_end.missing {
                not_uploaded.insert(name.clone());
            }
        }
        let missing = flows::without_file(&self.node, not_uploaded).await;
        if result.found.is_empty() && !result.is_partial {
            return Vec::new();
        }
        let describe = move || {
            result.found.retain(|dead_end| match &dead_end.missing {
                Missing::Prompt(name) => missing.contains(name),
                _ => true,
            });
            wording::warnings(self.snapshot(), &result)
        };
        blocking::run(describe).await.unwrap_or_default()
    }

    fn is_deleted(&self, key: &PromptKey) -> bool {
        self.deleted_prompt.as_ref() == Some(key)
    }
}

impl Availability for ClusterView {
    fn has_prompt(&self, tenant: Option<&Name>, name: &str) -> bool {
        [tenant.cloned(), None].into_iter().any(|tenant| {
            let key = PromptKey {
                tenant,
                name: name.to_owned(),
            };
            self.prompts.get(&key).is_some() && !self.is_deleted(&key)
        })
    }

    fn has_any_prompt(&self, name: &str) -> bool {
        self.prompts
            .iter()
            .any(|(key, _)| key.name == name && !self.is_deleted(key))
    }

    fn is_ready(&self, member: &Member) -> bool {
        if let Some((name, is_ready)) = &self.member
            && *name == member.name
        {
            return *is_ready;
        }
        match self
            .node
            .cluster()
            .read(|state| state.member_status(&member.name))
        {
            Some(status) => status.presence == Presence::Ready,
            // Only a dry run has this member. A new agent is logged out.
            None => !member.agent,
        }
    }
}

fn lines(warnings: &[Warning]) -> Vec<String> {
    warnings.iter().map(ToString::to_string).collect()
}
