//! Warnings about calls that lead nowhere. [`trunk::dead_ends`] finds them, in the states that this file describes.

mod wording;

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::{Presence, PromptKey, Prompts};
use machine::WallTime;
use node::NodeHandle;
use trunk::dead_ends::{Availability, DeadEnds, Extent, Lack, Situation};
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
    let mut state = Assumed::current(node, client);
    state.resources = after;
    let search = move |after: &Assumed| {
        let before = Assumed {
            resources: before,
            ..after.clone()
        };
        let extent = Extent::of_change(&before.resources, &after.resources);
        let mut result = after.added_since(&before, &extent);
        for flow in applied_flows
            .iter()
            .filter_map(|name| after.resources.flows.get(name))
        {
            result.found.extend(after.situation().missing_prompts(flow));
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
    let mut state = Assumed::current(node, client);
    state.deleted_prompt = Some(key.clone());
    let search = move |after: &Assumed| {
        let situation = after.situation();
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
                    found.extend(situation.missing_prompts(flow));
                }
            }
        }
        // A tenant's prompt is played only for its own trunks.
        let of_owner = Situation {
            tenant: key.tenant.as_ref(),
            ..situation
        };
        let extent = match &key.tenant {
            Some(tenant) if !players.is_empty() => {
                Extent::of_users(&after.resources, Kind::Tenant, std::slice::from_ref(tenant))
            }
            _ => Extent::of_users(&after.resources, Kind::Flow, &players),
        };
        let mut result = of_owner.dead_ends(&extent, None);
        result.found.append(&mut found);
        let lost = Lack::Prompt(key.name.clone());
        result.found.retain(|dead_end| dead_end.lack == lost);
        result
    };
    lines(&state.warnings(search).await)
}

/// The calls that reach nobody because a member is paused or logged out.
pub(crate) async fn of_absence(node: &NodeHandle, client: &Client, member: &Member) -> Vec<String> {
    let member = member.clone();
    let search = move |current: &Assumed| {
        let with = |is_ready: bool| Assumed {
            member: Some((member.name.clone(), is_ready)),
            ..current.clone()
        };
        let extent = Extent::of_absence(with(false).situation(), &member);
        with(false).added_since(&with(true), &extent)
    };
    lines(&Assumed::current(node, client).warnings(search).await)
}

/// The present dead ends of a trunk, or of the whole cluster.
pub(crate) async fn present(
    node: &NodeHandle,
    client: &Client,
    trunk: Option<Name>,
) -> Vec<Warning> {
    let search = move |state: &Assumed| {
        let extent = match &trunk {
            Some(trunk) => Extent::of_trunk(trunk),
            None => Extent::of_cluster(&state.resources),
        };
        state.situation().dead_ends(&extent, None)
    };
    Assumed::current(node, client).warnings(search).await
}

/// The cluster's state, or what it would be after a change.
#[derive(Clone)]
struct Assumed {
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

impl Assumed {
    fn current(node: &NodeHandle, client: &Client) -> Assumed {
        let (resources, prompts) = node
            .cluster()
            .read(|state| (state.resources().clone(), state.prompts().clone()));
        Assumed {
            node: node.clone(),
            tenant: client.tenant.clone(),
            now: node.wall(),
            resources,
            prompts,
            deleted_prompt: None,
            member: None,
        }
    }

    fn situation(&self) -> Situation<'_> {
        Situation {
            resources: &self.resources,
            availability: self,
            tenant: self.tenant.as_ref(),
            now: self.now,
        }
    }

    fn added_since(&self, before: &Assumed, extent: &Extent) -> DeadEnds {
        self.situation().dead_ends(extent, Some(before.situation()))
    }

    /// Runs a search on another thread. Its failure must not hide that a change is committed, so it yields no warning.
    async fn warnings(
        self,
        search: impl FnOnce(&Assumed) -> DeadEnds + Send + 'static,
    ) -> Vec<Warning> {
        let state = self.clone();
        let mut result = blocking::run(move || search(&state))
            .await
            .unwrap_or_default();
        let mut not_uploaded = BTreeSet::new();
        for dead_end in &result.found {
            if let Lack::Prompt(name) = &dead_end.lack {
                not_uploaded.insert(name.clone());
            }
        }
        let missing = flows::without_file(&self.node, not_uploaded).await;
        if result.found.is_empty() && !result.is_partial {
            return Vec::new();
        }
        let describe = move || {
            result.found.retain(|dead_end| match &dead_end.lack {
                Lack::Prompt(name) => missing.contains(name),
                _ => true,
            });
            wording::warnings(self.situation(), &result)
        };
        blocking::run(describe).await.unwrap_or_default()
    }

    fn is_deleted(&self, key: &PromptKey) -> bool {
        self.deleted_prompt.as_ref() == Some(key)
    }
}

impl Availability for Assumed {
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
