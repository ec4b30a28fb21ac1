//! The one gate to the public network: whatever causes a leg there, a trunk's destination rules allow it and that trunk
//! pays for it. Its limits, tariff and balance are applied where the leg is committed.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use machine::museum::planted;

use crate::model::reject::Reject;
use crate::model::resource::{Gateway, Trunk};
use crate::model::resources::Resources;
use crate::numbering::dialled::Dialled;
use crate::numbering::number::escape;
use crate::policy::dial_plan::{Called, DialPlan, NumberKind};
use crate::policy::forwarded::Forwarded;
use crate::routing::carriers::{Carried, CarriedList, Prefixes, Reach, Routed};
use crate::routing::order::Order;
use crate::routing::plan::Target;
use crate::routing::portability::{LookedUp, Lookups};
use crate::routing::{Routing, push_gateway};
use crate::value::name::Name;
use crate::value::party::{Scope, Side, Slot};
use crate::value::target::{Host, SipTarget};

/// Which gateways carry a leg.
#[derive(Clone, Copy)]
pub(crate) enum Via<'a> {
    /// Those that the routes give.
    Routes,
    /// This one, with exactly this user in the Request-URI.
    Gateway(&'a Gateway, &'a str),
}

/// The gate, over one snapshot of the resources.
#[derive(Clone, Copy, Debug)]
pub struct Gate<'a>(pub(crate) &'a Resources);

impl<'a> Gate<'a> {
    /// The targets of a leg from `trunk` to a number, if its rules allow that.
    pub(crate) fn outgoing(
        self,
        trunk: &Trunk,
        called: &Called,
        via: Via<'_>,
        routing: Routing<'_>,
    ) -> Result<Order, Reject> {
        if called.kind == NumberKind::Emergency {
            return Ok(self.emergency(trunk, called, via, routing));
        }
        trunk.destinations.check(called)?;
        self.check_listed(trunk, called)?;
        // This pass only collects the portability queries. The call is planned again with their results.
        if let Lookups::Wanted(wanted) = routing.lookups {
            crate::NumberQuery::add_of_leg(
                self.0,
                (trunk, called, via),
                routing,
                &mut wanted.borrow_mut(),
            );
            return Ok(Order::default());
        }
        routing.lookups.check(&called.number)?;
        let call = routing.leg(called);
        let mut carriers = match via {
            Via::Gateway(gateway, _) => self.carried_by(gateway, call).into_iter().collect(),
            Via::Routes => self.carriers(trunk, called, routing),
        };
        self.check_prices(trunk, called, routing, &mut carriers)?;
        // The sort is stable: demoted gateways go last, in their order.
        carriers.sort_by_key(|carried| {
            carried.gateway.quality.is_on()
                && routing.health.demotion(&carried.gateway.name).is_some()
        });
        let mut targets = Order::default();
        for Carried { gateway, .. } in carriers {
            let dial_plan = DialPlan::new(self.0, trunk);
            match via {
                Via::Gateway(_, user) => {
                    let Some(user) = dial_plan.sent_as_written(called, user, &gateway.identity)
                    else {
                        continue;
                    };
                    push_gateway(&mut targets, gateway, &user, None, routing);
                }
                Via::Routes => {
                    let Some(number) = dial_plan.sent(called, &gateway.identity) else {
                        continue;
                    };
                    push_gateway(&mut targets, gateway, &escape(&number), None, routing);
                }
            }
        }
        if let Some(LookedUp {
            result: Ok(listing),
            ..
        }) = routing.lookups.of(&called.number)
        {
            for target in targets.iter_mut() {
                listing.pass_to(self.0, target);
            }
        }
        Ok(targets)
    }

    fn emergency(
        self,
        trunk: &Trunk,
        called: &Called,
        via: Via<'_>,
        routing: Routing<'_>,
    ) -> Order {
        let Via::Gateway(gateway, user) = via else {
            return self.emergency_targets(trunk, &called.number, routing);
        };
        let mut targets = Order::default();
        push_gateway(&mut targets, gateway, user, None, routing);
        targets
    }

    /// The gateways that the routes give for a trunk's call, in the order tried. The same draw gives the same order.
    pub fn carriers(self, trunk: &Trunk, called: &Called, routing: Routing<'_>) -> CarriedList<'a> {
        let (reach, country) = match called.kind {
            NumberKind::Emergency => (Reach::Emergency, None),
            NumberKind::Short { plan, .. } => (Reach::Public, plan),
            NumberKind::Extension if trunk.destinations.is_fallout(&called.number) => {
                (Reach::Fallout, None)
            }
            NumberKind::Extension => (Reach::Extension, None),
            NumberKind::Public => (Reach::Public, None),
        };
        let prefixes = match called.kind {
            NumberKind::Emergency | NumberKind::Short { .. } => Prefixes::Short,
            NumberKind::Extension => Prefixes::All,
            NumberKind::Public => Prefixes::Long(DialPlan::new(self.0, trunk).country()),
        };
        self.0.carriers_of(
            trunk.tenant.as_ref(),
            Routed {
                call: routing.leg(called),
                country,
                reach,
                prefixes,
            },
            routing.draw,
        )
    }

    /// The targets of a leg that `trunk` did not dial: each target names it as the payer, and takes `slots` of its limit.
    pub(crate) fn forwarded(
        self,
        trunk: &Trunk,
        called: &Called,
        via: Via<'_>,
        slots: &[Slot],
        routing: Routing<'_>,
    ) -> Order {
        let mut targets = self
            .outgoing(trunk, called, via, routing)
            .unwrap_or_default();
        if planted("forward-without-payer") {
            return targets;
        }
        if routing.features.bills_forwards {
            let (slots, windows) = match called.kind {
                NumberKind::Emergency => (&[][..], Vec::new()),
                _ => (slots, vec![trunk.name.clone()]),
            };
            let payer = Forwarded {
                trunk: trunk.name.clone(),
                tenant: trunk.tenant.clone(),
                called: called.number.to_string(),
                windows,
                routing_number: routing
                    .lookups
                    .routing_number(&called.number)
                    .map(Box::from),
                rating: self.rating(trunk, called, routing),
            };
            for target in targets.iter_mut() {
                target.slots.extend(slots.iter().cloned());
                target.forwarded = Some(Box::new(payer.clone()));
            }
        }
        targets
    }

    /// Makes each leg to a carrier that `caller` pays for take a slot of its `limits.paid_legs`, if it has that limit.
    pub fn limit_paid_legs(self, caller: Option<&Name>, targets: &mut [Target]) {
        let Some(trunk) = caller.and_then(|name| self.0.trunks.get(name)) else {
            return;
        };
        if trunk.limits.paid_legs.is_none() {
            return;
        }
        if planted("paid-legs-unlimited") {
            return;
        }
        let slot = Slot {
            scope: Scope::PaidLegs(trunk.name.clone()),
            side: Side::Egress,
        };
        for target in targets {
            let is_paid_by_caller = target
                .forwarded
                .as_ref()
                .is_none_or(|payer| payer.trunk == trunk.name);
            let counts = target.party.trunk().is_none() && is_paid_by_caller && !target.is_failover;
            if counts && !self.is_emergency_leg(target) && !target.slots.contains(&slot) {
                target.slots.push(slot.clone());
            }
        }
    }

    /// Whether a target is the leg of a call that a trunk forwards to an emergency number.
    pub fn is_emergency_leg(self, target: &Target) -> bool {
        target
            .forwarded
            .as_ref()
            .is_some_and(|leg| DialPlan::is_emergency(self.0, &leg.trunk, &leg.called))
    }

    /// The same by [`DialPlan::is_known_emergency`].
    pub fn is_known_emergency_leg(self, target: &Target) -> bool {
        target
            .forwarded
            .as_ref()
            .is_some_and(|leg| DialPlan::is_known_emergency(self.0, &leg.trunk, &leg.called))
    }

    /// The number to which `trunk` transfers a call by REFER, if it may dial that number.
    ///
    /// # Errors
    /// The rejection that a call to the number would get.
    pub fn transferred(self, trunk: &Trunk, written: &str) -> Result<Called, Reject> {
        let called = self.classify(trunk, written)?;
        let hosted = called.hosted(self.0).map(|(number, _)| number);
        if called.kind == NumberKind::Emergency
            || hosted.is_some_and(|number| number.is_of(&trunk.name))
        {
            return Ok(called);
        }
        self.0.check_length(trunk, written, &called)?;
        trunk.destinations.check(&called)?;
        match hosted.and_then(|number| self.0.trunk_of(number)) {
            Some(owner) => self.check_hosted(trunk, owner, &called)?,
            None => self.check_listed(trunk, &called)?,
        }
        Ok(called)
    }

    /// Classifies what a trunk dials. A suspended trunk may dial emergency numbers only.
    pub(crate) fn classify(self, trunk: &Trunk, written: &str) -> Result<Called, Reject> {
        let called = DialPlan::new(self.0, trunk).dialled(written);
        let is_emergency = matches!(&called, Ok(called) if called.kind == NumberKind::Emergency);
        if !is_emergency {
            self.0.suspensions().check(trunk)?;
        }
        called
    }

    /// Rejects a leg of a suspended trunk, to unassigned stock, or to a blocked destination.
    fn check_listed(self, trunk: &Trunk, called: &Called) -> Result<(), Reject> {
        self.0.suspensions().check(trunk)?;
        if called
            .hosted(self.0)
            .is_some_and(|(number, _)| number.trunk.is_none())
        {
            return Err(Reject::Unassigned {
                called: called.number.to_string(),
            });
        }
        self.0
            .blocklists
            .check_destination(trunk.tenant.as_ref(), called)
    }

    /// Rejects a blocked destination that is a number of ours, unless `owner` is the same customer as `trunk`.
    pub(crate) fn check_hosted(
        self,
        trunk: &Trunk,
        owner: &Trunk,
        called: &Called,
    ) -> Result<(), Reject> {
        let blocked = self
            .0
            .blocklists
            .check_destination(trunk.tenant.as_ref(), called);
        if blocked.is_err() && self.0.is_same_customer(trunk, &owner.name) {
            return Ok(());
        }
        blocked
    }

    /// The gateway through which a SIP target dials a number: it has a target at that host and port, which is not `trunk`'s.
    pub(crate) fn gateway_at(self, target: &SipTarget, trunk: &Trunk) -> Option<&'a Gateway> {
        let dialled = Dialled::read(target.user.as_deref()?);
        if !matches!(dialled, Dialled::Number { .. }) {
            return None;
        }
        let Some(ip) = target.host.ip() else {
            let mut gateways = self.0.gateways.values().map(|gateway| &**gateway);
            return gateways.find(|gateway| {
                gateway
                    .targets
                    .iter()
                    .chain(&gateway.outbound.proxy)
                    .any(|own| own.host == target.host)
            });
        };
        let port = target
            .port
            .unwrap_or_else(|| target.transport().default_port());
        if claimed_prefix_len(trunk, ip) >= IpNet::from(ip).prefix_len() {
            return None;
        }
        self.0.index.sources.gateway_at(SocketAddr::new(ip, port))
    }

    /// Whether an address belongs to a gateway of the provider or of another tenant, and not to `trunk`. A carrier trusts what
    /// comes from our addresses, so a trunk's calls are not delivered there.
    pub fn is_carrier_address(self, trunk: &Trunk, ip: IpAddr) -> bool {
        let is_foreign =
            |gateway: &Gateway| gateway.tenant.is_none() || gateway.tenant != trunk.tenant;
        self.0
            .index
            .sources
            .gateways_at(ip)
            .any(|(gateway, length)| is_foreign(gateway) && length > claimed_prefix_len(trunk, ip))
    }

    /// The tenants of the gateways at an address and port, unless a trunk of `tenant` has a better claim to it.
    pub fn carriers_at(self, ip: IpAddr, port: u16, tenant: &Name) -> Vec<Option<&'a Name>> {
        let sources = &self.0.index.sources;
        if let Some(gateway) = sources.gateway_at(SocketAddr::new(ip, port)) {
            return vec![gateway.tenant.as_ref()];
        }
        let own = sources.claim_of(tenant, ip);
        sources
            .gateways_at(ip)
            .filter(|(_, length)| *length > own)
            .map(|(gateway, _)| gateway.tenant.as_ref())
            .collect()
    }

    /// Whether a target of `trunk` names any gateway, by address or by name.
    pub fn names_gateway(self, trunk: &Trunk, host: &Host, port: u16) -> bool {
        let sources = &self.0.index.sources;
        let name = match host {
            Host::Ip(ip) => {
                let is_target = sources.gateway_at(SocketAddr::new(*ip, port)).is_some();
                return is_target
                    || sources
                        .gateways_at(*ip)
                        .any(|(_, length)| length > claimed_prefix_len(trunk, *ip));
            }
            Host::Name(name) => name.trim_end_matches('.'),
        };
        let is_same = |other: &str| other.trim_end_matches('.').eq_ignore_ascii_case(name);
        self.0.gateways.values().any(|gateway| {
            gateway
                .targets
                .iter()
                .chain(&gateway.outbound.proxy)
                .any(|target| matches!(&target.host, Host::Name(own) if is_same(own)))
                || gateway.access.hosts.iter().any(|own| is_same(own))
        })
    }
}

/// The length of the longest network of a trunk that has this address; 0 without one.
fn claimed_prefix_len(trunk: &Trunk, ip: IpAddr) -> u8 {
    let networks = trunk
        .access
        .networks
        .iter()
        .filter(|network| network.contains(&ip.to_canonical()));
    networks.map(IpNet::prefix_len).max().unwrap_or(0)
}
