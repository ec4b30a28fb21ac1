//! Targets that no resource names: those in the answer of a look-up, and in a request of the API.

use smallvec::smallvec;

use crate::billing::rating::Rating;
use crate::model::reject::Reject;
use crate::model::resource::Trunk;
use crate::model::resources::Resources;
use crate::routing::Routing;
use crate::routing::delivery::InFlow;
use crate::routing::plan::{Plan, Target};
use crate::value::party::{Direction, Party, SlotList};
use crate::value::target::{Host, TargetSpec};

/// A target, and whether a tenant has chosen it.
#[derive(Clone, Copy, Debug)]
pub struct Chosen<'a> {
    /// The target.
    pub spec: &'a TargetSpec,
    /// Whether a tenant, or a tenant's web service, has chosen it.
    pub is_restricted: bool,
}

impl Chosen<'_> {
    /// Whether a trunk's call to the number `called` may go there. A carrier is called by `number:` alone, where the gate bills
    /// it. A tenant chooses among its own trunks and flows, and the flows that it has been given.
    pub fn is_allowed(self, resources: &Resources, owner: &Trunk, called: &str) -> bool {
        let gate = resources.gate();
        let is_configured = || {
            let own = resources
                .number(called)
                .filter(|number| number.is_of(&owner.name))
                .into_iter()
                .flat_map(|number| number.forward.iter().chain(&number.delivery));
            own.chain(&owner.delivery.targets)
                .chain(&owner.delivery.failover)
                .any(|given| given.plain() == self.spec.plain())
        };
        match self.spec.plain() {
            TargetSpec::Sip(target) => !gate.names_gateway(
                owner,
                &target.host,
                target.port.unwrap_or(target.transport().default_port()),
            ),
            TargetSpec::Srv(domain) => !gate.names_gateway(owner, &Host::Name(domain.clone()), 0),
            TargetSpec::Trunk { name, .. } => {
                !self.is_restricted || resources.is_same_customer(owner, name) || is_configured()
            }
            TargetSpec::Flow(name) => {
                let is_own = resources
                    .flows
                    .get(name)
                    .is_some_and(|flow| flow.tenant.is_some() && flow.serves(owner));
                !self.is_restricted || is_own || is_configured()
            }
            TargetSpec::Group(name) => resources.group_serves(name, owner),
            TargetSpec::Member(name) => resources.member_serving(name, owner).is_some(),
            _ => true,
        }
    }

    /// What it expands to for a call; nothing if it is not allowed.
    pub fn targets(self, resources: &Resources, call: &InFlow<'_>) -> Vec<Target> {
        let owner = resources.trunks.get(call.owner);
        if !owner.is_some_and(|owner| self.is_allowed(resources, owner, call.called)) {
            return Vec::new();
        }
        let mut spec = self.spec.clone();
        if let Some(url) = spec.url_mut() {
            url.is_restricted = self.is_restricted;
        }
        let mut targets = call.connected(resources, &[spec]);
        if self.is_restricted
            && self.spec.sip_target().is_some()
            && call.routing.features.restricts_targets
        {
            for target in &mut targets {
                target.restricted = Some(());
            }
        }
        targets
    }

    /// The plan of a call that the API sends there for a trunk. A number is called as the trunk would call it; any other target
    /// as if a call to the trunk's own number were delivered there.
    ///
    /// # Errors
    /// The trunk may not call it, or it leads nowhere.
    pub fn plan(
        self,
        resources: &Resources,
        party: &Party,
        routing: Routing<'_>,
    ) -> Result<Plan, Reject> {
        if let TargetSpec::Number(number) = self.spec {
            return resources.plan_with(party, number, routing);
        }
        let owner = party
            .trunk()
            .and_then(|name| resources.trunks.get(name))
            .ok_or(Reject::NotIdentified)?;
        resources.suspensions().check(owner)?;
        let mut called = resources.default_caller_id(owner).into_owned();
        if called.is_empty() {
            called = owner.name.to_string();
        }
        let call = InFlow {
            ingress: None,
            owner: &owner.name,
            called: &called,
            is_failover: false,
            is_before_queue: false,
            routing,
        };
        let targets = self.targets(resources, &call);
        if targets.is_empty() {
            return Err(Reject::NoTarget { called });
        }
        let tenant = owner.tenant.clone();
        let max_duration = owner.delivery.max_duration;
        let windows = smallvec![owner.name.clone()];
        Ok(Plan {
            called: called.into(),
            direction: Direction::In,
            tenant,
            slots: SlotList::new(),
            windows,
            targets,
            emergency: false,
            // No gateway has made this call, so no incoming rate applies.
            rating: routing
                .features
                .has_ratings
                .then(|| Box::new(Rating::Exempt)),
            max_duration,
        })
    }
}
