//! The live calls that a tenant takes part in.

use call::{CallId, CallRecord, ServiceRecord};
use cluster::{LiveCall, LiveCalls, Owners};
use node::NodeHandle;
use trunk::{Name, Scope, TenantId};

use super::TenantView;
use crate::access::Client;
use crate::problem::{Code, Problem};

/// The part of a tenant in a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part<'a> {
    /// The call is billed to it.
    Owner,
    /// Another owner's call has reached this trunk of it.
    Called(&'a Name),
}

/// The live calls at one moment, as far as a client may see and control them.
pub(crate) struct VisibleCalls {
    pub(crate) live: LiveCalls,
    pub(crate) owners: Owners,
    /// `None` for the provider.
    pub(crate) view: Option<TenantView>,
}

impl VisibleCalls {
    pub(crate) fn of(node: &NodeHandle, client: &Client) -> VisibleCalls {
        let (live, owners) = node.cluster().read(|state| (state.live(), state.owners()));
        VisibleCalls {
            live,
            view: TenantView::at(&owners, client),
            owners,
        }
    }

    pub(crate) fn has(&self, call: LiveCall<'_>) -> bool {
        self.view
            .as_ref()
            .is_none_or(|view| view.part_in(call).is_some())
    }

    /// The call with this id.
    pub(crate) fn find(&self, id: &str) -> Result<LiveCall<'_>, Problem> {
        let found = CallId::from_hex(id.as_bytes()).and_then(|id| self.live.get(id));
        found.filter(|call| self.has(*call)).ok_or_else(|| {
            Problem::not_found(format!(
                "no call has the id {id}; `banyan calls` lists the live calls"
            ))
        })
    }

    /// The call with this id, for an order. A tenant that another's flow is only trying to reach gives none.
    pub(crate) fn find_controlled(&self, id: &str) -> Result<LiveCall<'_>, Problem> {
        let call = self.find(id)?;
        if !self.controls(call) {
            return Err(Problem::new(
                Code::CallNotAnswered,
                "your trunk has not answered the call",
            ));
        }
        Ok(call)
    }

    /// Whether the client may give orders to a call.
    pub(crate) fn controls(&self, call: LiveCall<'_>) -> bool {
        let Some(view) = &self.view else { return true };
        match (view.part_in(call), call) {
            (Some(Part::Called(_)), LiveCall::Full(record)) if record.is_in_flow() => {
                answering_trunks(record).any(|trunk| view.has_trunk(record.id, trunk))
            }
            (part, _) => part.is_some(),
        }
    }

    /// Whether the client may act for this trunk of a call.
    pub(crate) fn has_trunk(&self, call: CallId, trunk: &Name) -> bool {
        self.view
            .as_ref()
            .is_none_or(|view| view.has_trunk(call, trunk))
    }

    /// The tenant for which the client acts on a call: its own, or else the call's, unless that has been deleted.
    pub(crate) fn acting_for(&self, call: LiveCall<'_>) -> Option<Name> {
        let id = self
            .view
            .as_ref()
            .map(|view| view.id.clone())
            .or_else(|| self.owners.of_call(call))?;
        self.owners
            .resources()
            .has_tenant(&id)
            .then(|| id.name().clone())
    }
}

impl TenantView {
    /// The tenant's part in a call, if it has one.
    pub(crate) fn part_in<'a>(&self, call: LiveCall<'a>) -> Option<Part<'a>> {
        if call.tenant() == Some(self.id.name())
            && self.owners.of_call(call).as_ref() == Some(&self.id)
        {
            return Some(Part::Owner);
        }
        reached_trunks(call)
            .find(|trunk| self.has_trunk(call.id(), trunk))
            .map(Part::Called)
    }

    /// Whether a trunk of a call is the tenant's.
    pub(crate) fn has_trunk(&self, call: CallId, trunk: &Name) -> bool {
        self.owners.of_trunk(call, trunk).as_ref() == Some(&self.id)
    }

    /// The numbers of its ringing and of its answered calls. It finds those of other owners by its channels and in the
    /// queues, without a scan of all.
    pub(crate) fn call_counts(&self, state: &cluster::State, trunks: &[Name]) -> [usize; 2] {
        let name = self.id.name();
        let mut counts = state
            .call_counts()
            .of_tenants(|tenant| tenant == Some(name));
        for call in self.owners.orphans().filter_map(|id| state.live_call(id)) {
            if call.tenant() == Some(name) && self.part_in(call) != Some(Part::Owner) {
                let count = &mut counts[usize::from(call.answered_at().is_some())];
                *count = count.saturating_sub(1);
            }
        }
        let mut holders = std::collections::BTreeSet::new();
        for trunk in trunks {
            holders.extend(state.holders(&Scope::Trunk(trunk.clone())));
        }
        // A caller in a queue holds no channel.
        for (call, queued) in state.queued() {
            if self.has_trunk(call, &queued.queue.trunk) {
                holders.insert(call);
            }
        }
        for call in holders.into_iter().filter_map(|id| state.live_call(id)) {
            if matches!(self.part_in(call), Some(Part::Called(_))) {
                counts[usize::from(call.answered_at().is_some())] += 1;
            }
        }
        counts
    }

    /// Whether each of the tenant's recordings is paused. The provider's count for the call's owner.
    pub(crate) fn recordings(&self, services: &ServiceRecord, part: Part<'_>) -> Vec<bool> {
        let is_visible = |tenant: &Option<Name>| match tenant {
            Some(tenant) => tenant == self.id.name(),
            None => part == Part::Owner,
        };
        let is_paused = services.is_paused_for(Some(self.id.name()));
        services
            .recordings()
            .filter(|(_, tenant)| is_visible(tenant))
            .map(|_| is_paused)
            .collect()
    }
}

/// The tenants that take part in a call.
pub(crate) fn tenants_in(owners: &Owners, call: LiveCall<'_>) -> Vec<TenantId> {
    let called = reached_trunks(call).filter_map(|trunk| owners.of_trunk(call.id(), trunk));
    let mut tenants: Vec<TenantId> = owners.of_call(call).into_iter().chain(called).collect();
    tenants.sort();
    tenants.dedup();
    tenants
}

/// The trunks that a call is with now: the called or forwarding one, and those that have answered it before.
fn reached_trunks(call: LiveCall<'_>) -> impl Iterator<Item = &Name> {
    let (record, called, forwarder) = match call {
        LiveCall::Full(record) => {
            let current = record
                .attempts
                .last()
                .filter(|tried| tried.ended.is_none_or(|end| end.status < 300));
            let forwarder = current.and_then(|tried| Some(&tried.forwarded.as_ref()?.trunk));
            (
                Some(record),
                current.and_then(|tried| tried.party.trunk()),
                forwarder,
            )
        }
        LiveCall::Summary(summary) => (None, summary.callee.trunk(), None),
    };
    called
        .into_iter()
        .chain(forwarder)
        .chain(record.into_iter().flat_map(answering_trunks))
}

/// The trunk of a call's flow, and those for which it is recorded.
fn answering_trunks(record: &CallRecord) -> impl Iterator<Item = &Name> {
    let recorded = record
        .services
        .iter()
        .flat_map(|services| &services.parties)
        .map(|(party, _)| party);
    record.ivr.iter().map(|ivr| &ivr.owner).chain(recorded)
}
