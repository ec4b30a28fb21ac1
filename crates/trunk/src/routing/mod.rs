//! Call routing: the targets of a call, their order, and what follows a failure or a redirect.
//!
//! From a called number to a plan: numbers of ours to their delivery, other numbers to gateways by the longest
//! prefix, then priority, then weight.

pub(crate) mod agents;
pub(crate) mod blocked;
pub(crate) mod carriers;
pub(crate) mod delivery;
pub(crate) mod dynamic_targets;
pub(crate) mod emergency;
pub(crate) mod failover;
pub(crate) mod forward;
pub(crate) mod health;
pub(crate) mod next_hop;
pub(crate) mod offline;
pub(crate) mod order;
pub(crate) mod outbound;
pub(crate) mod overlap;
pub(crate) mod plan;
pub(crate) mod portability;
pub(crate) mod price_rules;
pub(crate) mod pstn_gate;
pub(crate) mod redirect;
pub(crate) mod registrations;
pub(crate) mod schedules;

use std::sync::Arc;

use machine::WallTime;
use smallvec::{SmallVec, smallvec};
use smol_str::SmolStr;

use crate::billing::rating::pricing::Pricing;
use crate::billing::rating::{Charged, Rated};
use crate::model::reject::Reject;
use crate::model::resource::{Gateway, Number, Trunk};
use crate::model::resources::Resources;
use crate::numbering::country::has_possible_length;
use crate::numbering::number::escape;
use crate::policy::dial_plan::{Called, DialPlan, NumberKind, number_called};
use crate::policy::features::Features;
use crate::routing::carriers::{CarriedList, Routed};
use crate::routing::delivery::Expansion;
use crate::routing::health::TargetHealth;
use crate::routing::offline::Offline;
use crate::routing::order::Order;
use crate::routing::plan::{Plan, Target};
use crate::routing::pstn_gate::{Gate, Via};
use crate::routing::registrations::Registrations;
use crate::settings::{Delivery, NumberFormat};
use crate::value::draws::Draws;
use crate::value::name::Name;
use crate::value::party::{Direction, Party, Scope, Side, Slot, SlotList};
use crate::value::target::{Host, SipTarget};

impl Resources {
    /// Plans a call from `party` to `called`: the Request-URI's user without a tech prefix, as it was written with its
    /// parameters, or the whole URI of a service URN. `draw` decides among weights: the same draw gives the same plan. No account is
    /// registered anywhere.
    pub fn plan(&self, party: &Party, called: &str, draw: u64) -> Result<Plan, Reject> {
        self.plan_with(party, called, Routing::drawn(draw))
    }

    /// As [`Resources::plan`], with the time, the caller ID and the accounts that are registered now.
    pub fn plan_with(
        &self,
        party: &Party,
        called: &str,
        routing: Routing<'_>,
    ) -> Result<Plan, Reject> {
        match party {
            Party::Trunk { name, .. } => {
                let trunk = self.trunks.get(name).ok_or(Reject::NotIdentified)?;
                let classified = self.gate().classify(trunk, called)?;
                self.plan_from_trunk(party, trunk, called, classified, routing)
            }
            Party::Gateway { name } => {
                let gateway = self.gateways.get(name).ok_or(Reject::NotIdentified)?;
                self.plan_from_gateway(party, gateway, called, routing)
            }
        }
    }

    /// Plans a call that `trunk` forwards, or rejects it. `from` is the party whose server redirected the call. A trunk
    /// that forwards its own call takes a second slot only if `limits.hairpin` requires it.
    pub fn forward(
        &self,
        trunk: &Name,
        from: &Party,
        written: &str,
        routing: Routing<'_>,
    ) -> Result<Plan, Reject> {
        let party = Party::Trunk {
            name: trunk.clone(),
            account: None,
        };
        let forwarder = self.trunks.get(trunk).ok_or(Reject::NotIdentified)?;
        let called = self.gate().classify(forwarder, written)?;
        let mut plan = self.plan_from_trunk(&party, forwarder, written, called.clone(), routing)?;
        if from.trunk() == Some(trunk) && forwarder.limits.hairpin < 2 {
            plan.slots.clear();
        }
        // The redirect server chooses the number, so a carrier gets the call only if it has a price.
        let tariff = forwarder
            .tariff
            .as_ref()
            .and_then(|name| self.pricing(name));
        if let Some(tariff) = tariff
            && tariff.rate(routing.billed_leg(&called)) == Charged::Unknown
            && !self.gate().is_exempt(forwarder, &called, routing)
        {
            plan.targets
                .retain(|target| target.party.trunk().is_some() || target.forwarded.is_some());
            if plan.targets.is_empty() {
                return Err(Reject::NoRate {
                    tariff: tariff.name.clone(),
                    called: plan.called.into(),
                });
            }
        }
        Ok(plan)
    }

    /// The tariff by which a trunk pays, or a gateway charges.
    pub fn tariff_of(&self, scope: &Scope) -> Option<Pricing<'_>> {
        let name = match scope {
            Scope::Trunk(name) | Scope::PaidLegs(name) => &self.trunks.get(name)?.tariff,
            Scope::Gateway(name) => &self.gateways.get(name)?.tariff,
            Scope::Member(_) | Scope::Group(_) => return None,
        };
        self.pricing(name.as_ref()?)
    }

    /// Whether the price of any call depends on its caller ID.
    pub fn prices_depend_on_caller(&self) -> bool {
        self.index.carriers.prices_depend_on_caller()
    }

    /// The gate to the public network.
    pub fn gate(&self) -> Gate<'_> {
        Gate(self)
    }

    /// A number of ours, with or without its plus: its own entry, else its block, else the number whose extension it is. It
    /// may be unassigned.
    pub fn number(&self, called: &str) -> Option<&Arc<Number>> {
        if let Some(number) = self.numbers.get(called) {
            return Some(number);
        }
        if called.starts_with('+') {
            return self.index.ranges.find(&self.numbers, called);
        }
        let all_digits = !called.is_empty()
            && called.len() < Name::BYTES_MAX
            && called.bytes().all(|b| b.is_ascii_digit());
        if !all_digits {
            return None;
        }
        let mut with_plus = SmallVec::<[u8; 64]>::from_slice(b"+");
        with_plus.extend_from_slice(called.as_bytes());
        self.number(std::str::from_utf8(&with_plus).ok()?)
    }

    /// The trunk of the number that a party calls, if it is one of ours.
    pub fn owner_called(&self, caller: &Party, called: &str) -> Option<Party> {
        let number = match caller {
            Party::Trunk { name, .. } => {
                let called = DialPlan::new(self, self.trunks.get(name)?).target(called);
                let (number, _) = called.hosted(self)?;
                number
            }
            Party::Gateway { name } => {
                self.number(&self.gateways.get(name)?.identity.number(called))?
            }
        };
        Some(Party::Trunk {
            name: number.trunk.clone()?,
            account: None,
        })
    }

    fn plan_from_gateway(
        &self,
        party: &Party,
        gateway: &Gateway,
        called: &str,
        routing: Routing<'_>,
    ) -> Result<Plan, Reject> {
        let value = number_called(called, &gateway.identity)?;
        let Some(number) = self.number(&value) else {
            return Err(Reject::UnknownNumber {
                called: value.into(),
                unmatched: gateway.delivery.unmatched,
            });
        };
        // A tenant's gateway may call only that tenant's numbers.
        if let Some(tenant) = &gateway.tenant
            && self
                .trunk_of(number)
                .and_then(|trunk| trunk.tenant.as_ref())
                != Some(tenant)
        {
            return Err(Reject::UnknownNumber {
                called: value.into(),
                unmatched: gateway.delivery.unmatched,
            });
        }
        let e164 = number.as_called(&value);
        let owner = self.owner(number, &e164)?;
        let windows = if owner.limits.count_incoming {
            smallvec![owner.name.clone()]
        } else {
            SmallVec::new()
        };
        Ok(Plan {
            called: SmolStr::new(&e164),
            direction: Direction::In,
            tenant: owner.tenant.clone(),
            slots: SlotList::new(),
            windows,
            targets: self.delivery_targets(party, number, &e164, owner, routing)?,
            emergency: false,
            rating: None,
            max_duration: owner.delivery.max_duration,
        })
    }

    fn plan_from_trunk(
        &self,
        party: &Party,
        trunk: &Trunk,
        written: &str,
        called: Called,
        routing: Routing<'_>,
    ) -> Result<Plan, Reject> {
        let mut plan = Plan {
            called: SmolStr::default(),
            direction: Direction::Out,
            tenant: trunk.tenant.clone(),
            slots: smallvec![Slot {
                scope: Scope::Trunk(trunk.name.clone()),
                side: Side::Ingress,
            }],
            windows: smallvec![trunk.name.clone()],
            targets: Vec::new(),
            emergency: called.kind == NumberKind::Emergency,
            max_duration: trunk.delivery.max_duration,
            rating: None,
        };
        if plan.emergency {
            plan.max_duration = plan.max_duration.max(Delivery::default().max_duration);
        }
        let queue = self.fallout_queue(trunk, &called);
        // A listed fallout number reaches the queue as it was dialled (FL20), even if its canonical form is a DID.
        let is_listed = queue.is_some() && trunk.destinations.is_fallout(&called.number);
        let hosted = called
            .hosted(self)
            .filter(|(_, form)| !is_listed || called.number == *form);
        let Some((number, form)) = hosted.or(queue) else {
            // Not a number of ours: the call goes to the PSTN.
            self.check_length(trunk, written, &called)?;
            plan.targets = self
                .gate()
                .outgoing(trunk, &called, Via::Routes, routing)?
                .into_targets(usize::MAX);
            plan.rating = self.gate().rating(trunk, &called, routing);
            plan.called = called.number;
            return match (plan.targets.is_empty(), plan.emergency) {
                (false, _) => Ok(plan),
                (true, true) => Err(Reject::NoTarget {
                    called: plan.called.into(),
                }),
                (true, false) => Err(Reject::UnknownNumber {
                    called: plan.called.into(),
                    unmatched: trunk.delivery.unmatched,
                }),
            };
        };
        let e164 = number.as_called(form);
        let owner = self.owner(number, &e164)?;
        if owner.name != trunk.name {
            let called = Called {
                canonical: Some(e164.to_string()),
                ..called.clone()
            };
            trunk.destinations.check(&called)?;
            self.gate().check_hosted(trunk, owner, &called)?;
            if owner.limits.count_incoming {
                plan.windows.push(owner.name.clone());
            }
        }
        let mut expansion = Expansion::new(self, party, routing);
        if hosted.is_some() {
            plan.called = SmolStr::new(&e164);
            expansion.add_number(number, &e164, owner, false);
        } else {
            plan.called = called.number;
            expansion.add_number_as(number, &e164, owner, &escape(&plan.called), false);
        }
        plan.targets = expansion.finish(&plan.called)?;
        Ok(plan)
    }

    /// The number of the queue that a fallout number of a trunk stands for: the first of its list that its tenant has.
    fn fallout_queue(&self, trunk: &Trunk, called: &Called) -> Option<(&Arc<Number>, &str)> {
        let rules = &trunk.destinations;
        if called.kind == NumberKind::Emergency
            || !called.forms().any(|form| rules.is_fallout(form))
        {
            return None;
        }
        let mut numbers = rules
            .fallout
            .iter()
            .filter_map(|listed| self.number(listed));
        let number = numbers.find(|number| self.is_customers(trunk, number))?;
        Some((number, &number.e164))
    }

    /// Refuses an off-net number whose length its country does not use, if the trunk must dial E.164.
    pub(crate) fn check_length(
        &self,
        trunk: &Trunk,
        written: &str,
        called: &Called,
    ) -> Result<(), Reject> {
        if called.kind != NumberKind::Public {
            return Ok(());
        }
        let called = &called.number;
        let is_exempt = || self.number(called).is_some() || trunk.destinations.is_fallout(called);
        let fits = || {
            has_possible_length(
                called.trim_start_matches('+'),
                trunk.identity.number(written).starts_with('+'),
            )
        };
        if trunk.identity.number_format == NumberFormat::Any || fits() || is_exempt() {
            return Ok(());
        }
        Err(Reject::NumberLength {
            called: called.to_string(),
        })
    }

    /// The trunk that takes the calls of a number.
    fn owner(&self, number: &Number, called: &Name) -> Result<&Arc<Trunk>, Reject> {
        let owner = self.trunk_of(number).ok_or_else(|| Reject::Unassigned {
            called: called.to_string(),
        })?;
        self.suspensions()
            .check(owner)
            .map_err(|_| Reject::OutOfService {
                called: called.to_string(),
            })?;
        Ok(owner)
    }

    fn delivery_targets(
        &self,
        ingress: &Party,
        number: &Number,
        e164: &Name,
        owner: &Trunk,
        routing: Routing<'_>,
    ) -> Result<Vec<Target>, Reject> {
        let mut expansion = Expansion::new(self, ingress, routing);
        expansion.add_number(number, e164, owner, false);
        expansion.finish(e164)
    }

    /// The gateways for a tenant's call, in the order tried.
    pub(crate) fn carriers_of(
        &self,
        tenant: Option<&Name>,
        routed: Routed<'_>,
        draw: u64,
    ) -> CarriedList<'_> {
        self.index
            .carriers
            .select(tenant, routed, self, &mut Draws::new(draw))
    }
}

/// The inputs of a plan other than the resources.
#[derive(Clone, Copy, Debug)]
pub struct Routing<'a> {
    /// The random draw for weighted selection: the same draw gives the same plan.
    pub draw: u64,
    /// The current registrations.
    pub registrations: &'a dyn Registrations,
    /// The current health of targets.
    pub health: &'a dyn TargetHealth,
    /// What every node of the cluster supports.
    pub features: Features,
    /// The time of day.
    pub now: WallTime,
    /// The caller ID that a carrier would get. It may be left empty unless [`Resources::prices_depend_on_caller`].
    pub caller: &'a str,
    /// The portability look-ups.
    pub lookups: crate::Lookups<'a>,
}

impl<'a> Routing<'a> {
    /// The inputs for a call without a caller ID and without a cluster: no account is registered, no target is down, and
    /// flows are skipped.
    pub const fn offline(draw: u64, now: WallTime) -> Routing<'a> {
        Routing {
            draw,
            registrations: &Offline,
            health: &Offline,
            features: Features {
                runs_flows: false,
                ..Features::ALL
            },
            now,
            caller: "",
            lookups: crate::Lookups::NONE,
        }
    }

    /// The same in 1970.
    pub const fn drawn(draw: u64) -> Routing<'a> {
        Routing::offline(draw, WallTime(0))
    }

    /// An outgoing call to a number, as tariffs see it.
    pub const fn rated(self, called: &'a str) -> Rated<'a> {
        Rated::outgoing(called, self.caller, self.now)
    }

    /// A leg to a carrier, as routes and tariffs see it. A routing number takes the place of a ported number.
    pub fn leg(self, called: &'a Called) -> Rated<'a> {
        let to = self
            .lookups
            .routing_number(&called.number)
            .unwrap_or(&called.number);
        let canonical = self
            .lookups
            .canonical_routing_number(&called.number)
            .or(called.canonical.as_deref());
        Rated {
            canonical: canonical.filter(|canonical| *canonical != to),
            ..self.rated(to)
        }
    }

    /// The same as its CDR will be rated. While an older node is a member, no canonical number is stored.
    pub(crate) fn billed_leg(self, called: &'a Called) -> Rated<'a> {
        let call = Rated {
            matching: self.features.matching,
            ..self.leg(called)
        };
        if call.canonical.is_none() || self.features.has_ratings {
            call
        } else {
            Rated {
                canonical: None,
                ..call
            }
        }
    }
}

/// Adds the attempts at a gateway. A service URN, if given, is the whole Request-URI.
pub(crate) fn push_gateway(
    targets: &mut Order,
    gateway: &Gateway,
    user: &str,
    urn: Option<&str>,
    routing: Routing<'_>,
) {
    let slot = Slot {
        scope: Scope::Gateway(gateway.name.clone()),
        side: Side::Egress,
    };
    let registration = |target| {
        if gateway.register {
            routing.registrations.at_gateway(&gateway.name, target)
        } else {
            None
        }
    };
    let mut attempts: SmallVec<[_; 2]> = gateway
        .targets
        .iter()
        .map(|target| (target, registration(target)))
        .collect();
    // Prefer targets at which we are registered; the others are fallbacks.
    attempts.sort_by_key(|(_, registered)| registered.is_none());
    for (target, registered) in attempts {
        if !gateway.access.ipv6 && matches!(target.host, Host::Ip(std::net::IpAddr::V6(_))) {
            continue;
        }
        let party = Party::Gateway {
            name: gateway.name.clone(),
        };
        let mut attempt = gateway.outbound.address(Target {
            registered,
            ..at(target, party, user, smallvec![slot.clone()], false)
        });
        if let Some(urn) = urn {
            urn.clone_into(&mut attempt.uri);
        }
        let is_down = routing.health.is_down(target);
        let tries = usize::from(gateway.delivery.tries.max(1));
        for attempt in std::iter::repeat_n(attempt, tries) {
            targets.push(attempt, is_down);
        }
    }
}

/// A target at a static address, which takes these slots.
pub(crate) fn at(
    target: &SipTarget,
    party: Party,
    user: &str,
    slots: SlotList,
    is_failover: bool,
) -> Target {
    Target {
        party,
        uri: target.uri(user),
        host: target.host.clone(),
        port: target.port,
        transport: target.transport(),
        slots,
        is_failover,
        registered: None,
        redirected: None,
        forwarded: None,
        forwards: None,
        service: None,
        headers: None,
        restricted: None,
        from_former_source: None,
        delivered_by: None,
        agent: None,
    }
}
