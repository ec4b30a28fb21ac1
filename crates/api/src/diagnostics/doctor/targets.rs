//! The SIP targets that a call to a trunk can reach: through its lists, other numbers and trunks, flows, groups and its queue.

use std::collections::{BTreeMap, BTreeSet};

use call::HomeId;
use cluster::Presence;
use node::NodeHandle;
use trunk::{
    FalloutVia, Gateway, Kind, Member, Name, Party, Resources, SipTarget, TargetSpec, Trunk,
};

use crate::access::Client;

/// The result of following a trunk's delivery entries.
#[derive(Default)]
pub(super) struct Targets {
    /// Each target, with the first entry of the trunk that leads to it, unless it is the trunk's own.
    pub(super) all: BTreeMap<SipTarget, Option<String>>,
    /// Entries that lead to targets which the asking tenant may not see.
    pub(super) hidden: BTreeSet<String>,
    /// Entries that lead to no target.
    pub(super) dead_ends: BTreeSet<String>,
    /// The targets that a tenant has set or registered, with their trunks.
    pub(super) restricted: BTreeMap<SipTarget, Party>,
    /// The targets that have registered, with the homes that received their REGISTERs.
    pub(super) registered_at: BTreeMap<SipTarget, HomeId>,
}

/// Follows every entry of a trunk.
pub(super) fn of(
    node: &NodeHandle,
    resources: &Resources,
    client: &Client,
    trunk: &Trunk,
) -> Targets {
    let mut walk = Walk {
        node,
        resources,
        client,
        visited: BTreeSet::new(),
        found: Vec::new(),
        restricted: BTreeMap::new(),
        registered_at: BTreeMap::new(),
        is_hidden: false,
    };
    let own = resources
        .numbers_of(&trunk.name)
        .flat_map(|number| number.forward.iter().chain(&number.delivery));
    let queue = trunk
        .destinations
        .fallout
        .iter()
        .filter(|number| resources.number(number).is_some());
    let mut entries: BTreeSet<TargetSpec> = trunk
        .delivery
        .targets
        .iter()
        .chain(&trunk.delivery.failover)
        .cloned()
        .collect();
    entries.extend(own.cloned().chain(queue.cloned().map(TargetSpec::Number)));
    entries.extend([TargetSpec::Account(1), TargetSpec::Account(2)]);
    let mut targets = Targets::default();
    for entry in entries {
        walk.follow(trunk, &entry);
        walk.visited.clear();
        let is_indirect = matches!(
            entry.plain(),
            TargetSpec::Number(_)
                | TargetSpec::Trunk { .. }
                | TargetSpec::Flow(_)
                | TargetSpec::Group(_)
                | TargetSpec::Member(_)
        );
        if std::mem::take(&mut walk.is_hidden) {
            targets.hidden.insert(entry.to_string());
        } else if walk.found.is_empty()
            && matches!(
                entry.plain(),
                TargetSpec::Number(_) | TargetSpec::Trunk { .. }
            )
        {
            targets.dead_ends.insert(entry.to_string());
        }
        for target in walk.found.drain(..) {
            targets
                .all
                .entry(target)
                .or_insert_with(|| is_indirect.then(|| entry.to_string()));
        }
    }
    Targets {
        restricted: walk.restricted,
        registered_at: walk.registered_at,
        ..targets
    }
}

struct Walk<'a> {
    node: &'a NodeHandle,
    resources: &'a Resources,
    client: &'a Client,
    visited: BTreeSet<(Name, TargetSpec)>,
    found: Vec<SipTarget>,
    restricted: BTreeMap<SipTarget, Party>,
    registered_at: BTreeMap<SipTarget, HomeId>,
    is_hidden: bool,
}

impl Walk<'_> {
    fn follow(&mut self, owner: &Trunk, entry: &TargetSpec) {
        if !self.client.can_see(owner.tenant.as_ref()) {
            self.is_hidden = true;
            return;
        }
        if self.visited.len() >= ENTRIES_MAX
            || !self.visited.insert((owner.name.clone(), entry.clone()))
        {
            return;
        }
        let resources = self.resources;
        match entry {
            TargetSpec::Scheduled(scheduled) => self.follow(owner, &scheduled.target),
            TargetSpec::Sip(_) | TargetSpec::Srv(_) => {
                if let Some(target) = entry.sip_target() {
                    self.add(
                        owner,
                        target.peer(),
                        resources.is_tenant_target(&owner.name, &target),
                    );
                }
            }
            TargetSpec::Account(account) => self.follow_account(owner, (*account).into()),
            TargetSpec::Number(called) => self.follow_number(owner, called),
            TargetSpec::Trunk { name, .. } => {
                if let Some(trunk) = resources.trunks.get(name) {
                    self.follow_all(trunk, &trunk.delivery.targets);
                }
            }
            TargetSpec::Stream(_) | TargetSpec::Lookup(_) => {}
            TargetSpec::Group(name) => {
                for member in resources.members_of(Kind::Group, name) {
                    self.follow_member(member);
                }
            }
            TargetSpec::Member(name) => {
                if let Some(member) = resources.members.get(name) {
                    self.follow_member(member);
                }
            }
            TargetSpec::Flow(name) => {
                let Some(flow) = resources.flows.get(name).filter(|flow| flow.serves(owner)) else {
                    return;
                };
                for connect in flow.typed_steps().iter().flat_map(trunk::Step::connects) {
                    self.follow_all(owner, &connect.targets);
                    let party = Party::Trunk {
                        name: owner.name.clone(),
                        account: None,
                    };
                    self.restricted.extend(
                        connect
                            .restricted
                            .iter()
                            .map(|target| (target.peer(), party.clone())),
                    );
                }
                match flow.fallout.as_ref().map(|_| &flow.fallout_via) {
                    Some(FalloutVia::Trunk) => self.follow_all(owner, &owner.delivery.targets),
                    Some(FalloutVia::Gateway(name)) => {
                        if let Some(gateway) = resources.gateways.get(name) {
                            self.add_gateway(gateway);
                        }
                    }
                    None => {}
                }
            }
        }
    }

    fn add(&mut self, owner: &Trunk, target: SipTarget, is_restricted: bool) {
        if is_restricted {
            self.restricted.insert(
                target.clone(),
                Party::Trunk {
                    name: owner.name.clone(),
                    account: None,
                },
            );
        }
        self.found.push(target);
    }

    fn follow_all(&mut self, owner: &Trunk, entries: &[TargetSpec]) {
        for entry in entries {
            self.follow(owner, entry);
        }
    }

    fn follow_account(&mut self, owner: &Trunk, account: u16) {
        let cluster = self.node.cluster();
        for binding in cluster.read(|state| state.bindings_of(&owner.name, account)) {
            if let Some(target) = binding.place.probe_target() {
                self.registered_at
                    .insert(target.clone(), binding.place.home);
                self.add(owner, target, true);
            }
        }
    }

    /// A member that is paused or logged out may be switched off, so it is not probed.
    fn follow_member(&mut self, member: &Member) {
        let resources = self.resources;
        let status = self
            .node
            .cluster()
            .read(|state| state.member_status(&member.name));
        if status.is_some_and(|status| status.presence == Presence::Ready)
            && let Some(trunk) = resources.trunks.get(&member.trunk)
        {
            // Many agents share the address of one PBX, and must not use up `ENTRIES_MAX`.
            let host = member.target.sip_target().map(|target| target.peer());
            if let Some(account) = member.account_number {
                if self.client.can_see(trunk.tenant.as_ref()) && self.found.len() < ENTRIES_MAX {
                    self.follow_account(trunk, account);
                }
            } else if host.is_none_or(|host| !self.found.contains(&host)) {
                self.follow(trunk, &member.target);
            }
        }
    }

    fn follow_number(&mut self, owner: &Trunk, called: &str) {
        let resources = self.resources;
        let called = &trunk::DialPlan::new(resources, owner).target(called);
        match called
            .hosted(resources)
            .and_then(|(number, _)| Some((number, resources.trunk_of(number)?)))
        {
            Some((number, trunk)) => {
                for entry in number.targets(trunk) {
                    self.follow(trunk, entry);
                }
                self.follow_all(trunk, &trunk.delivery.failover);
            }
            None => {
                let routing = trunk::Routing::offline(0, self.node.wall());
                for carrier in resources.gate().carriers(owner, called, routing) {
                    self.add_gateway(carrier.gateway);
                }
            }
        }
    }

    fn add_gateway(&mut self, gateway: &Gateway) {
        if self.client.can_see(gateway.tenant.as_ref()) {
            self.found
                .extend(gateway.targets.iter().map(SipTarget::peer));
        } else {
            self.is_hidden = true;
        }
    }
}

/// The maximum number of entries that are followed from one entry of a trunk.
const ENTRIES_MAX: usize = 256;
