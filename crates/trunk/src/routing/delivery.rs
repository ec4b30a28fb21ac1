//! Expands the `delivery` entries of a DID into targets, with the slots that each needs.

use std::net::{IpAddr, Ipv4Addr};

use machine::museum::planted;
use smallvec::smallvec;

use crate::model::flow::Connect;
use crate::model::reject::Reject;
use crate::model::resource::{FalloutVia, Flow, Number, Trunk};
use crate::model::resources::Resources;
use crate::numbering::number::escape;
use crate::policy::dial_plan::{Called, DialPlan};
use crate::routing::agents::Agents;
use crate::routing::forward::Forward;
use crate::routing::order::Order;
use crate::routing::plan::{FLOW, GROUP, Registration, Target};
use crate::routing::pstn_gate::Via;
use crate::routing::registrations::Registered;
use crate::routing::{Routing, at};
use crate::value::name::Name;
use crate::value::party::{Party, Scope, Side, Slot, SlotList, Transport};
use crate::value::service::ServiceUrl;
use crate::value::target::{Host, SipTarget, TargetSpec};

/// The longest chain of numbers that lead to other numbers.
const HOPS_MAX: usize = 8;
/// The most numbers and trunks that one call expands. Numbers that all name each other have a factorial count of paths.
const STEPS_MAX: usize = 1_000;
/// The maximum number of targets of one call.
const TARGETS_MAX: usize = 64;

/// Builds the target list of one call.
pub(crate) struct Expansion<'a> {
    resources: &'a Resources,
    /// `None`: the caller holds no channel of any trunk.
    ingress: Option<&'a Party>,
    /// Whether a flow with a queue has the call, so that a voice bot takes no channel.
    is_before_queue: bool,
    routing: Routing<'a>,
    targets: Order,
    /// The trunks and numbers being expanded; a repeated one is a loop.
    path: Vec<Step>,
    /// The number of steps that were ever pushed onto `path`.
    steps: usize,
    has_loop: bool,
    /// Whether flow targets are skipped, because a flow has just handed the call back.
    skips_flows: bool,
    /// The forwardings that lead to the list being expanded.
    forwards: Vec<Forward>,
    /// The number that a flow forwards.
    in_flow: Option<&'a str>,
    /// The SIP targets that a tenant has written into the step of a flow.
    restricted: &'a [SipTarget],
}

#[derive(PartialEq, Eq)]
enum Step {
    Number(Name),
    Trunk(Name, String),
}

/// The list that contains a target.
#[derive(Clone, Copy)]
struct TargetList<'a> {
    /// The trunk whose list it is.
    owner: &'a Trunk,
    /// Whether a failover list led there.
    is_failover: bool,
    /// Whether it is that trunk's own failover list, which may lead outside the trunk.
    may_leave: bool,
}

impl<'a> Expansion<'a> {
    pub(crate) fn new(
        resources: &'a Resources,
        ingress: &'a Party,
        routing: Routing<'a>,
    ) -> Expansion<'a> {
        Expansion::of(resources, Some(ingress), routing)
    }

    fn of(
        resources: &'a Resources,
        ingress: Option<&'a Party>,
        routing: Routing<'a>,
    ) -> Expansion<'a> {
        Expansion {
            resources,
            ingress,
            is_before_queue: false,
            routing,
            targets: Order::default(),
            path: Vec::new(),
            steps: 0,
            has_loop: false,
            skips_flows: false,
            forwards: Vec::new(),
            in_flow: None,
            restricted: &[],
        }
    }

    /// The targets, in order, or why there are none.
    pub(crate) fn finish(mut self, called: &str) -> Result<Vec<Target>, Reject> {
        match (self.targets.is_empty(), self.has_loop) {
            (false, _) => {
                self.targets.put_failing_last(self.routing.health);
                Ok(self.targets.into_targets(TARGETS_MAX))
            }
            (true, true) => Err(Reject::DeliveryLoop {
                called: called.to_owned(),
            }),
            (true, false) => Err(Reject::NoTarget {
                called: called.to_owned(),
            }),
        }
    }

    /// A number that is called as `e164`: its forward, then its own delivery, else its trunk's, then the trunk's failover.
    pub(crate) fn add_number(
        &mut self,
        number: &Number,
        e164: &Name,
        owner: &Trunk,
        is_failover: bool,
    ) {
        let sent = owner.identity.sent(e164);
        self.add_number_as(number, e164, owner, &escape(&sent), is_failover);
    }

    /// The same with this user, escaped, in place of the number.
    pub(crate) fn add_number_as(
        &mut self,
        number: &Number,
        e164: &Name,
        owner: &Trunk,
        user: &str,
        is_failover: bool,
    ) {
        let is_nested = self.is_within(owner);
        if self.resources.suspensions().check(owner).is_err()
            || !self.enter(Step::Number(e164.clone()))
        {
            return;
        }

        let own_list = TargetList {
            owner,
            is_failover,
            may_leave: false,
        };
        for spec in number.targets(owner) {
            self.add(spec, own_list, user);
        }
        // A trunk's failover targets are added once, after those of the first number called.
        let failover: &[TargetSpec] = if is_nested {
            &[]
        } else {
            &owner.delivery.failover
        };
        let failover_list = TargetList {
            owner,
            is_failover: true,
            may_leave: true,
        };
        for spec in failover {
            // That number uses the trunk's targets, which have already failed.
            if number.delivery.is_empty() && self.repeats_trunk_targets(spec, owner) {
                continue;
            }
            self.add(spec, failover_list, user);
        }
        self.path.pop();
    }

    fn add(&mut self, spec: &TargetSpec, list: TargetList<'_>, user: &str) {
        let TargetList {
            owner, is_failover, ..
        } = list;
        match spec {
            TargetSpec::Sip(target) => self.add_sip_target(target, list, user),
            TargetSpec::Srv(domain) => {
                self.add_sip_target(&SipTarget::of_domain(domain), list, user)
            }
            TargetSpec::Number(called) => self.add_called(list, called),
            TargetSpec::Trunk { name, user } => self.add_trunk(name, user, is_failover),
            TargetSpec::Account(account) => {
                self.add_account((*account).into(), owner, user, is_failover)
            }
            // If flows may not run, the target is skipped.
            TargetSpec::Flow(name) if !self.skips_flows && self.routing.features.runs_flows => {
                self.add_flow(name, list);
            }
            TargetSpec::Scheduled(scheduled)
                if self.resources.schedule_holds(
                    &scheduled.schedule,
                    scheduled.is_during,
                    self.routing.now,
                ) =>
            {
                self.add(&scheduled.target, list, user);
            }
            // A tenant can't free its bots of its limit by adding a queue to a flow.
            TargetSpec::Stream(url) => {
                let takes_slot = !self.is_before_queue || url.is_restricted;
                self.add_service("stream", url, list, takes_slot);
            }
            // The targets that it names take their own slots.
            TargetSpec::Lookup(url) => self.add_service("lookup", url, list, false),
            // The member that it chooses brings its own slots.
            TargetSpec::Group(name) if self.resources.group_serves(name, owner) => {
                self.add_application(format!("{GROUP}{name}:{user}"), None, list, false);
            }
            TargetSpec::Member(name) => self.add_member(name, list, user),
            TargetSpec::Flow(_) | TargetSpec::Scheduled(_) | TargetSpec::Group(_) => {}
        }
    }

    /// Whether a number of this trunk led here.
    fn is_within(&self, owner: &Trunk) -> bool {
        self.path.iter().any(|step| match step {
            Step::Number(name) => self
                .resources
                .number(name)
                .is_some_and(|number| number.is_of(&owner.name)),
            Step::Trunk(..) => false,
        })
    }

    /// Whether a target is another number of the same trunk, without a delivery of its own.
    fn repeats_trunk_targets(&self, spec: &TargetSpec, owner: &Trunk) -> bool {
        let TargetSpec::Number(called) = spec.plain() else {
            return false;
        };
        let called = DialPlan::new(self.resources, owner).target(called);
        called.hosted(self.resources).is_some_and(|(number, _)| {
            number.is_of(&owner.name) && number.delivery.is_empty() && number.forward.is_empty()
        })
    }

    /// One of our numbers, else the PSTN.
    fn add_called(&mut self, list: TargetList<'_>, called: &str) {
        let resources = self.resources;
        let called = &DialPlan::new(resources, list.owner).target(called);
        if let Some((number, form)) = called.hosted(resources)
            && let Some(owner) = resources.trunk_of(number)
        {
            let checked = resources.gate().check_hosted(list.owner, owner, called);
            if checked.is_err() {
                return;
            }
            let before = self.forwards.len();
            self.forwards.extend(self.forwarder(list));
            self.add_number(number, &number.as_called(form), owner, list.is_failover);
            self.forwards.truncate(before);
        } else {
            self.forward(list, called, Via::Routes);
        }
    }

    /// A leg to the PSTN, for which the owner of the list pays. Its failover takes none of its slots: it may be full.
    fn forward(&mut self, list: TargetList<'_>, called: &Called, via: Via<'_>) {
        let slots = if list.may_leave {
            SlotList::new()
        } else {
            self.slots(list.owner)
        };
        let mut targets =
            self.resources
                .gate()
                .forwarded(list.owner, called, via, &slots, self.routing);
        let own = self
            .forwarder(list)
            .map(|forward| forward.to_carrier(self.resources, list.owner));
        let forwards = Forward::chain([self.forwards.clone(), own.unwrap_or_default()].concat());
        for target in targets.iter_mut() {
            target.forwards.clone_from(&forwards);
        }
        self.targets.append(targets, list.is_failover);
    }

    /// The forwarding by the number whose list is being expanded, if every node can store it.
    fn forwarder(&self, list: TargetList<'_>) -> Option<Forward> {
        let number = self.path.iter().rev().find_map(|step| match step {
            Step::Number(number) => Some(number.as_str()),
            Step::Trunk(..) => None,
        });
        let reason = match number {
            None => "deflection",
            Some(_) if list.is_failover || !self.targets.is_empty() => "unavailable",
            Some(_) => "unconditional",
        };
        let number = number.or(self.in_flow)?;
        if !self.routing.features.has_numbered_fields {
            return None;
        }
        Some(Forward::new(number, reason))
    }

    /// Another trunk, with exactly this user.
    fn add_trunk(&mut self, name: &Name, user: &str, is_failover: bool) {
        let resources = self.resources;
        let Some(trunk) = resources.trunks.get(name) else {
            return;
        };
        if resources.suspensions().check(trunk).is_err()
            || !self.enter(Step::Trunk(name.clone(), user.to_owned()))
        {
            return;
        }
        let list = TargetList {
            owner: trunk,
            is_failover,
            may_leave: false,
        };
        for spec in &trunk.delivery.targets {
            self.add(spec, list, user);
        }
        self.path.pop();
    }

    /// Adds the targets of a member. Each takes the member's slot and a channel of its trunk, also in a failover.
    fn add_member(&mut self, name: &Name, list: TargetList<'_>, user: &str) {
        let resources = self.resources;
        let Some((member, trunk)) = resources.member_serving(name, list.owner) else {
            return;
        };
        // One of our numbers could lead to a flow or to another member.
        let is_hosted = match &member.target {
            TargetSpec::Number(called) => DialPlan::new(resources, trunk)
                .target(called)
                .hosted(resources)
                .is_some(),
            _ => false,
        };
        if is_hosted || !member.has_valid_target() || resources.suspensions().check(trunk).is_err()
        {
            return;
        }
        let own_list = TargetList {
            owner: trunk,
            is_failover: list.is_failover,
            may_leave: false,
        };
        let earlier = std::mem::take(&mut self.targets);
        match member.called_account() {
            Some(account) => self.add_account(account, trunk, user, list.is_failover),
            None => self.add(&member.target, own_list, user),
        }
        let mut added = std::mem::replace(&mut self.targets, earlier);
        for target in added.iter_mut() {
            target.slots.push(member.slot());
            target.agent = None;
            if self.routing.features.bills_delivering_trunks {
                target.delivered_by = Some(list.owner.name.clone());
            }
            if planted("member-trunk-pays") {
                target.delivered_by = None;
            }
        }
        self.targets.append(added, list.is_failover);
    }

    /// Adds the bindings of one of the trunk's accounts. An unregistered account is skipped.
    fn add_account(&mut self, account: u16, owner: &Trunk, user: &str, is_failover: bool) {
        for (_, found) in self.routing.registrations.bindings(&owner.name, account) {
            self.add_binding(found, account, owner, user, is_failover);
        }
    }

    fn add_binding(
        &mut self,
        found: Registered,
        account: u16,
        owner: &Trunk,
        user: &str,
        is_failover: bool,
    ) {
        let next_hop = SipTarget::at(found.host.clone(), found.port, found.transport);
        let is_down = self.routing.health.is_down(&next_hop);
        let target = Target {
            party: Party::Trunk {
                name: owner.name.clone(),
                account: Some(account),
            },
            uri: found.uri,
            host: found.host,
            port: found.port,
            transport: found.transport,
            slots: self.slots(owner),
            is_failover,
            registered: Some(Registration {
                route: found.route,
                local: found.local,
                user: user.to_owned(),
            }),
            redirected: None,
            forwarded: None,
            forwards: None,
            service: None,
            headers: None,
            restricted: None,
            from_former_source: None,
            delivered_by: None,
            agent: None,
        };
        for _ in 0..owner.delivery.tries.max(1) {
            self.push(owner, target.clone(), is_down);
        }
    }

    /// Adds a flow. The callers of one with a queue wait for a channel, and so take none.
    fn add_flow(&mut self, name: &Name, list: TargetList<'_>) {
        if let Some(flow) = self.resources.flows.get(name)
            && flow.serves(list.owner)
        {
            self.add_application(format!("{FLOW}{name}"), None, list, !flow.has_queue());
        }
    }

    fn add_service(
        &mut self,
        scheme: &str,
        url: &ServiceUrl,
        list: TargetList<'_>,
        takes_slot: bool,
    ) {
        self.add_application(
            format!("{scheme}:{}", url.redacted()),
            Some(Box::new(url.clone())),
            list,
            takes_slot,
        );
    }

    /// Adds a target that is sent no request. The call counts as a call to the trunk, but takes none of its slots in a failover,
    /// because the trunk may be full.
    fn add_application(
        &mut self,
        uri: String,
        service: Option<Box<ServiceUrl>>,
        list: TargetList<'_>,
        takes_slot: bool,
    ) {
        let TargetList {
            owner,
            is_failover,
            may_leave,
        } = list;
        let target = Target {
            party: Party::Trunk {
                name: owner.name.clone(),
                account: None,
            },
            uri,
            host: Host::Ip(IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
            port: None,
            transport: Transport::Udp,
            slots: if may_leave || !takes_slot {
                SlotList::new()
            } else {
                self.slots(owner)
            },
            is_failover,
            registered: None,
            redirected: None,
            forwarded: None,
            forwards: None,
            service,
            headers: None,
            restricted: None,
            from_former_source: None,
            delivered_by: None,
            agent: None,
        };
        self.push(owner, target, false);
    }

    fn add_sip_target(&mut self, target: &SipTarget, list: TargetList<'_>, user: &str) {
        let TargetList {
            owner,
            is_failover,
            may_leave,
        } = list;
        if !owner.access.ipv6 && matches!(target.host, Host::Ip(std::net::IpAddr::V6(_))) {
            return;
        }
        let resources = self.resources;
        if let Some(gateway) = resources.gate().gateway_at(target, owner) {
            let user = target.user.as_deref().unwrap_or(user);
            let called = DialPlan::new(resources, owner).target(user);
            self.forward(list, &called, Via::Gateway(gateway, user));
            return;
        }
        let party = Party::Trunk {
            name: owner.name.clone(),
            account: None,
        };
        // A call that fails over to another host takes none of the trunk's slots, because the trunk may be full.
        let is_other_host = may_leave && !owner.is_at(&target.host);
        let slots = if is_other_host {
            SlotList::new()
        } else {
            self.slots(owner)
        };
        let is_down = self.routing.health.is_down(target);
        let is_tenants =
            self.restricted.contains(target) || resources.is_tenant_target(&owner.name, target);
        let restricted = is_tenants.then_some(());
        for _ in 0..owner.delivery.tries.max(1) {
            let mut attempt = at(target, party.clone(), user, slots.clone(), is_failover);
            attempt.restricted = restricted;
            self.push(owner, attempt, is_down);
        }
    }

    /// The slots that a call to this trunk holds. The caller's slot is already counted; `limits.hairpin` decides
    /// whether a call back to the same trunk takes another.
    fn slots(&self, owner: &Trunk) -> SlotList {
        let is_hairpin = self.ingress.and_then(Party::trunk) == Some(&owner.name);
        if is_hairpin && owner.limits.hairpin < 2 {
            return SlotList::new();
        }
        smallvec![Slot {
            scope: Scope::Trunk(owner.name.clone()),
            side: Side::Egress,
        }]
    }

    fn push(&mut self, owner: &Trunk, mut target: Target, is_down: bool) {
        if self.targets.len() >= TARGETS_MAX {
            return;
        }
        if !self.resources.members.is_empty() && self.routing.features.follows_members {
            target.agent = Agents(self.resources).called(&target).cloned();
        }
        let mut target = if target.is_application() {
            target
        } else {
            owner.outbound.address(target)
        };
        target.forwards = Forward::chain(self.forwards.clone());
        self.targets.push(target, is_down);
    }

    /// Pushes a step onto the path. Returns false if it closes a loop, or there are too many steps.
    fn enter(&mut self, step: Step) -> bool {
        if self.path.len() >= HOPS_MAX || self.steps >= STEPS_MAX || self.path.contains(&step) {
            self.has_loop = true;
            return false;
        }
        self.path.push(step);
        self.steps += 1;
        true
    }
}

/// The properties of a call in a flow that determine its next targets.
#[derive(Clone, Copy)]
pub struct InFlow<'a> {
    /// The calling party; `None` if it is another call of the cluster, or the API.
    pub ingress: Option<&'a Party>,
    /// Whether the flow has a queue and this step is another.
    pub is_before_queue: bool,
    /// The trunk that it was delivered for.
    pub owner: &'a Name,
    /// The number that was called.
    pub called: &'a str,
    /// Whether the flow is the trunk's failover: what it calls elsewhere takes none of the trunk's slots.
    pub is_failover: bool,
    /// The other inputs of routing.
    pub routing: Routing<'a>,
}

impl InFlow<'_> {
    /// The targets that a step of a flow names, in order.
    pub fn connected_by(&self, resources: &Resources, step: &Connect) -> Vec<Target> {
        self.expand(resources, &step.targets, &step.restricted)
    }

    /// The targets that these entries lead to, in order.
    pub fn connected(&self, resources: &Resources, targets: &[TargetSpec]) -> Vec<Target> {
        self.expand(resources, targets, &[])
    }

    /// The targets of the member that a granted `group` has chosen.
    pub fn chosen_by(&self, resources: &Resources, group: &Target) -> Vec<Target> {
        let mut expansion = self.expansion(resources);
        expansion.forwards = group.forwards.as_deref().unwrap_or_default().to_vec();
        if let Some(owner) = resources.trunks.get(self.owner)
            && let Some(member) = group.member()
            && let Some((_, user)) = group.group_and_user()
        {
            expansion.add_member(member, self.target_list(owner), user);
        }
        let mut targets = expansion.finish(self.called).unwrap_or_default();
        for target in &mut targets {
            target.add_slots(&group.slots);
            target.headers.clone_from(&group.headers);
            target.redirected.clone_from(&group.redirected);
            if target.forwarded.is_none() {
                target.forwarded.clone_from(&group.forwarded);
            }
        }
        targets
    }

    fn expand(
        &self,
        resources: &Resources,
        targets: &[TargetSpec],
        restricted: &[SipTarget],
    ) -> Vec<Target> {
        let Some(owner) = resources.trunks.get(self.owner) else {
            return Vec::new();
        };
        let mut expansion = Expansion {
            restricted,
            ..self.expansion(resources)
        };
        let called = owner.identity.sent(self.called);
        let user = escape(&called);
        for spec in targets {
            expansion.add(spec, self.target_list(owner), &user);
        }
        expansion.finish(self.called).unwrap_or_default()
    }

    /// The targets to which a flow hands the call back: exactly the fallout user (FL20), at the trunk's own targets
    /// (FL21) or through a gateway (FL22).
    pub fn fallout_targets(&self, resources: &Resources, flow: &Flow) -> Vec<Target> {
        let Some(user) = &flow.fallout else {
            return Vec::new();
        };
        let mut expansion = self.expansion(resources);
        expansion.skips_flows = true;
        match &flow.fallout_via {
            FalloutVia::Trunk => expansion.add_trunk(self.owner, user, false),
            FalloutVia::Gateway(name) => {
                if let Some(gateway) = resources.gateways.get(name)
                    && let Some(owner) = resources.trunks.get(self.owner)
                {
                    let called = DialPlan::new(resources, owner).target(user);
                    expansion.forward(
                        self.target_list(owner),
                        &called,
                        Via::Gateway(gateway, user),
                    );
                }
            }
        }
        expansion.finish(user).unwrap_or_default()
    }

    fn target_list<'b>(&self, owner: &'b Trunk) -> TargetList<'b> {
        TargetList {
            owner,
            is_failover: self.is_failover,
            may_leave: self.is_failover,
        }
    }

    fn expansion<'b>(&'b self, resources: &'b Resources) -> Expansion<'b> {
        Expansion {
            in_flow: Some(self.called),
            is_before_queue: self.is_before_queue,
            ..Expansion::of(resources, self.ingress, self.routing)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Set, gateway, name, number, spec, trunk};
    use crate::model::resource::Resource;

    /// Every node runs flows, and no account is registered.
    fn routing() -> Routing<'static> {
        Routing {
            features: crate::Features::ALL,
            ..Routing::drawn(7)
        }
    }

    fn reception(via: FalloutVia) -> Flow {
        let fallout = Some("MainQueue".to_owned());
        Flow {
            name: name("reception"),
            fallout,
            fallout_via: via,
            ..Flow::default()
        }
    }

    fn resources() -> Resources {
        let mut desk = trunk("desk", "10.0.0.0/8");
        desk.settings
            .delivery
            .targets
            .insert(0, spec("flow:reception"));
        let carrier = gateway("carrier", "sip:192.0.2.1", &[]);
        let mut resources = Resources::clone(&Set::new().gateway(carrier).build());
        let set = vec![
            Resource::Flow(reception(FalloutVia::Trunk)),
            Resource::Trunk(Box::new(desk)),
            Resource::Number(number("+31201110001", "desk")),
        ];
        resources.apply(set).expect("all that is named is there");
        resources
    }

    fn uris(targets: &[Target]) -> Vec<&str> {
        targets.iter().map(|target| target.uri.as_str()).collect()
    }

    #[test]
    fn ex1_ex33_a_number_leads_to_its_flow_where_every_node_runs_flows() {
        let party = Party::Gateway {
            name: name("carrier"),
        };
        let resources = resources();
        let plan = resources
            .plan_with(&party, "+31201110001", routing())
            .unwrap();
        assert_eq!(
            uris(&plan.targets),
            ["flow:reception", "sip:+31201110001@127.0.0.2:5080"]
        );
        assert_eq!(
            (plan.targets[0].flow(), plan.targets[1].flow()),
            (Some("reception"), None)
        );
        assert_eq!(
            plan.targets[0].slots, plan.targets[1].slots,
            "it counts as any call to its trunk"
        );
        // While an older node is a member, the flow is skipped: that node could not take it over.
        let plan = resources.plan(&party, "+31201110001", 7).unwrap();
        assert_eq!(uris(&plan.targets), ["sip:+31201110001@127.0.0.2:5080"]);
    }

    #[test]
    fn fl20_fl21_fl22_a_call_is_given_back_to_exactly_the_user_that_is_written() {
        let ingress = Party::Gateway {
            name: name("carrier"),
        };
        let owner = name("desk");
        let call = InFlow {
            ingress: Some(&ingress),
            is_before_queue: false,
            owner: &owner,
            called: "+31201110001",
            is_failover: false,
            routing: routing(),
        };
        let resources = resources();
        let by_trunk = call.fallout_targets(&resources, &reception(FalloutVia::Trunk));
        assert_eq!(
            uris(&by_trunk),
            ["sip:MainQueue@127.0.0.2:5080"],
            "and not to the flow again"
        );
        let by_gateway =
            call.fallout_targets(&resources, &reception(FalloutVia::Gateway(name("carrier"))));
        assert_eq!(uris(&by_gateway), ["sip:MainQueue@192.0.2.1"]);
        assert!(matches!(by_gateway[0].party, Party::Gateway { .. }));
        let mut none = reception(FalloutVia::Trunk);
        none.fallout = None;
        assert!(call.fallout_targets(&resources, &none).is_empty());
    }

    #[test]
    fn ex29_a_step_calls_its_targets() {
        let ingress = Party::Gateway {
            name: name("carrier"),
        };
        let owner = name("desk");
        let call = InFlow {
            ingress: Some(&ingress),
            is_before_queue: false,
            owner: &owner,
            called: "+31201110001",
            is_failover: false,
            routing: routing(),
        };
        let to = [
            spec("sip:agent@127.0.0.3"),
            spec("number:+4930555"),
            spec("account:1"),
        ];
        assert_eq!(
            uris(&call.connected(&resources(), &to)),
            ["sip:agent@127.0.0.3", "sip:+4930555@192.0.2.1"]
        );
    }

    #[test]
    fn numbers_that_all_name_each_other_are_expanded_in_bounded_work() {
        let mut resources = resources();
        let all: Vec<String> = (0..8).map(|last| format!("+3120222000{last}")).collect();
        for e164 in &all {
            let mut number = number(e164, "desk");
            number.delivery = all
                .iter()
                .map(|other| spec(&format!("number:{other}")))
                .collect();
            resources.put(Resource::Number(number)).unwrap();
        }
        let first = resources.number(&all[0]).unwrap();
        let mut expansion = Expansion::of(&resources, None, routing());
        expansion.add_number(
            first,
            &first.e164,
            resources.trunk_of(first).unwrap(),
            false,
        );
        // There are 13,700 paths without a loop.
        assert_eq!(expansion.steps, 1_000);
    }
}
