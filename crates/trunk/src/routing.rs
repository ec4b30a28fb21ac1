//! From a called number to a plan: numbers of ours to their delivery, other numbers to gateways by the longest
//! prefix, then priority, then weight.

use std::sync::Arc;

use machine::WallTime;
use smallvec::SmallVec;

use crate::bindings::{Bindings, NoBindings};
use crate::carriers::Carried;
use crate::country::{calling_code, has_possible_length};
use crate::delivery::Expansion;
use crate::dialled::Dialled;
use crate::name::Name;
use crate::number::{canonical, clipped, escape};
use crate::order::Order;
use crate::outgoing::{Gate, Via};
use crate::party::{Direction, Party, Scope, Side, Slot};
use crate::plan::{Plan, Target};
use crate::rating::{Charged, Rated};
use crate::reject::{NumberField, Reject};
use crate::resource::{Gateway, Number, Trunk};
use crate::resources::Resources;
use crate::settings::{Identity, NumberFormat};
use crate::target::{Host, SipTarget};

impl Resources {
    /// Plans a call from `party` to `called`: the Request-URI's user without a tech prefix, as it was written with its
    /// parameters, or the whole URI of a service URN. `draw` decides among weights: the same draw gives the same plan. No account is
    /// registered anywhere.
    pub fn plan(&self, party: &Party, called: &str, draw: u64) -> Result<Plan, Reject> {
        self.plan_with(party, called, Routing::drawn(draw))
    }

    /// As [`Resources::plan`], with the time, the caller ID and the accounts that are registered now.
    pub fn plan_with(&self, party: &Party, called: &str, routing: Routing<'_>) -> Result<Plan, Reject> {
        match party {
            Party::Trunk { name, .. } => match self.trunks.get(name) {
                Some(trunk) => self.plan_from_trunk(party, trunk, called, routing),
                None => Err(Reject::NotIdentified),
            },
            Party::Gateway { name } => match self.gateways.get(name) {
                Some(gateway) => self.plan_from_gateway(party, gateway, called, routing),
                None => Err(Reject::NotIdentified),
            },
        }
    }

    /// Plans a call that `trunk` forwards, or rejects it. `from` is the party whose server redirected the call. A trunk
    /// that forwards its own call takes a second slot only if `limits.hairpin` requires it.
    pub fn forward(
        &self,
        trunk: &Name,
        from: &Party,
        called: &str,
        routing: Routing<'_>,
    ) -> Result<Plan, Reject> {
        let party = Party::Trunk { name: trunk.clone(), account: None };
        let mut plan = self.plan_with(&party, called, routing)?;
        let forwarder = self.trunks.get(trunk).ok_or(Reject::NotIdentified)?;
        if from.trunk() == Some(trunk) && forwarder.limits.hairpin < 2 {
            plan.slots.clear();
        }
        // The redirect server chooses the number, so a carrier gets the call only if it has a price.
        let tariff = forwarder.tariff.as_ref().and_then(|name| self.tariffs.get(name));
        if let Some(tariff) =
            tariff.filter(|it| !plan.emergency && it.rate(routing.rated(&plan.called)) == Charged::Unknown)
        {
            plan.targets.retain(|target| target.party.trunk().is_some() || target.forwarded.is_some());
            if plan.targets.is_empty() {
                return Err(Reject::NoRate { tariff: tariff.name.clone(), called: plan.called });
            }
        }
        Ok(plan)
    }

    /// The tariff by which a trunk pays, or a gateway charges.
    pub fn tariff_of(&self, scope: &Scope) -> Option<&crate::Tariff> {
        let name = match scope {
            Scope::Trunk(name) => &self.trunks.get(name)?.tariff,
            Scope::Gateway(name) => &self.gateways.get(name)?.tariff,
        };
        self.tariffs.get(name.as_ref()?).map(|it| &**it)
    }

    /// Whether the price of any call depends on its caller ID.
    pub fn prices_depend_on_caller(&self) -> bool {
        self.index.carriers.as_ref().is_some_and(|it| it.prices_depend_on_caller())
    }

    /// The gate to the public network.
    pub fn gate(&self) -> Gate<'_> {
        Gate(self)
    }

    /// A number of ours, with or without its plus: its own entry, else its block, else the number whose extension it is. It
    /// may be unassigned.
    pub fn number(&self, called: &str) -> Option<&Arc<Number>> {
        self.numbers.get(called).or_else(|| {
            if called.starts_with('+') {
                return self.index.ranges.find(&self.numbers, called);
            }
            let all_digits = !called.is_empty()
                && called.len() < Name::BYTES_MAX
                && called.bytes().all(|b| b.is_ascii_digit());
            if !all_digits {
                return None;
            }
            let mut with_plus = smallvec::SmallVec::<[u8; 64]>::from_slice(b"+");
            with_plus.extend_from_slice(called.as_bytes());
            self.number(std::str::from_utf8(&with_plus).ok()?)
        })
    }

    /// The trunk of the number that a party calls, if it is one of ours.
    pub fn owner_called(&self, caller: &Party, called: &str) -> Option<Party> {
        let identity = match caller {
            Party::Trunk { name, .. } => &self.trunks.get(name)?.identity,
            Party::Gateway { name } => &self.gateways.get(name)?.identity,
        };
        let number = self.number(&identity.number(called))?;
        Some(Party::Trunk { name: number.trunk.clone()?, account: None })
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
            return Err(Reject::UnknownNumber { called: value, unmatched: gateway.delivery.unmatched });
        };
        // A tenant's carrier knows no other tenant's numbers.
        if gateway.tenant.is_some()
            && gateway.tenant.as_ref() != self.trunk_of(number).and_then(|it| it.tenant.as_ref())
        {
            return Err(Reject::UnknownNumber { called: value, unmatched: gateway.delivery.unmatched });
        }
        let e164 = number.as_called(&value);
        let owner = self.owner(number, &e164)?;
        Ok(Plan {
            called: e164.to_string(),
            direction: Direction::In,
            tenant: owner.tenant.clone(),
            slots: Vec::new(),
            windows: owner.limits.count_incoming.then(|| owner.name.clone()).into_iter().collect(),
            targets: self.delivered(party, number, &e164, owner, routing)?,
            emergency: false,
            max_duration: owner.delivery.max_duration,
        })
    }

    fn plan_from_trunk(
        &self,
        party: &Party,
        trunk: &Trunk,
        called: &str,
        routing: Routing<'_>,
    ) -> Result<Plan, Reject> {
        let mut plan = Plan {
            called: String::new(),
            direction: Direction::Out,
            tenant: trunk.tenant.clone(),
            slots: vec![Slot { scope: Scope::Trunk(trunk.name.clone()), side: Side::Ingress }],
            windows: vec![trunk.name.clone()],
            targets: Vec::new(),
            emergency: false,
            max_duration: trunk.delivery.max_duration,
        };
        // Emergency calls come before every rule, number form included (I-27).
        if let Some(help) = self.emergency_number(&Dialled::read(called)) {
            plan.targets = self.emergency_targets(&help, routing);
            plan.called = help;
            plan.emergency = true;
            return if plan.targets.is_empty() {
                Err(Reject::NoTarget { called: plan.called })
            } else {
                Ok(plan)
            };
        }
        self.suspensions().check(trunk)?;
        plan.called = match number_called(called, &trunk.identity) {
            // A queue's name need not have the form of a number.
            Err(_) if trunk.destinations.is_fallout(called) => called.to_owned(),
            number => number?,
        };
        let own = self.number(&plan.called);
        match own.or_else(|| self.queue(trunk, &plan.called)) {
            Some(number) => {
                let e164 = if own.is_some() { number.as_called(&plan.called) } else { number.e164.clone() };
                let owner = self.owner(number, &e164)?;
                if owner.name != trunk.name {
                    trunk.destinations.check(&e164, trunk.identity.number_format)?;
                    self.gate().check_hosted(trunk, owner, &e164)?;
                    plan.windows.extend(owner.limits.count_incoming.then(|| owner.name.clone()));
                }
                let mut expansion = Expansion::new(self, party, routing);
                if own.is_some() {
                    plan.called = e164.to_string();
                    expansion.add_number(number, &e164, owner, false);
                } else {
                    expansion.add_number_as(number, &e164, owner, &escape(&plan.called), false);
                }
                plan.targets = expansion.finish(&plan.called)?;
            }
            None => {
                self.check_length(trunk, called, &plan.called)?;
                plan.targets =
                    self.gate().outgoing(trunk, &plan.called, Via::Routes, routing)?.into_targets(usize::MAX);
                if plan.targets.is_empty() {
                    let unmatched = trunk.delivery.unmatched;
                    return Err(Reject::UnknownNumber { called: plan.called, unmatched });
                }
            }
        }
        Ok(plan)
    }

    /// The number of the queue that a fallout number of a trunk stands for: the first of its list that its tenant has.
    fn queue(&self, trunk: &Trunk, called: &str) -> Option<&Arc<Number>> {
        let rules = Some(&trunk.destinations).filter(|rules| rules.is_fallout(called))?;
        rules.fallout.iter().filter_map(|it| self.number(it)).find(|number| self.is_customers(trunk, number))
    }

    /// Refuses an international number of others that has no length of its country, where the trunk must dial E.164.
    pub(crate) fn check_length(&self, trunk: &Trunk, written: &str, called: &str) -> Result<(), Reject> {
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
        Err(Reject::NumberLength { called: called.to_owned() })
    }

    /// The trunk that takes the calls of a number.
    fn owner(&self, number: &Number, called: &Name) -> Result<&Arc<Trunk>, Reject> {
        let owner = self.trunk_of(number).ok_or_else(|| Reject::Unassigned { called: called.to_string() })?;
        self.suspensions().check(owner).map_err(|_| Reject::OutOfService { called: called.to_string() })?;
        Ok(owner)
    }

    fn delivered(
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

    /// The gateways for a tenant's call to a number, in the order tried. The same draw gives the same order.
    pub fn carriers<'a>(
        &'a self,
        tenant: Option<&Name>,
        called: &'a str,
        routing: Routing<'a>,
    ) -> Vec<Carried<'a>> {
        self.carriers_of(tenant, called, false, routing)
    }

    pub(crate) fn carriers_of<'a>(
        &'a self,
        tenant: Option<&Name>,
        called: &'a str,
        is_fallout: bool,
        routing: Routing<'a>,
    ) -> Vec<Carried<'a>> {
        self.index
            .carriers
            .as_ref()
            .map(|it| it.carry(tenant, routing.rated(called), is_fallout, self, &mut Draws(routing.draw)))
            .unwrap_or_default()
    }

    /// Whether a call to this user, or service URN, is an emergency call, however it is written.
    pub fn is_emergency(&self, called: &str) -> bool {
        self.emergency.is_some() && self.emergency_number(&Dialled::read(called)).is_some()
    }

    /// The same before the caller is known: the user may begin with a tech prefix.
    pub fn may_be_emergency(&self, called: &str) -> bool {
        let stripped = crate::number::tech_prefix(called).and_then(|(_, bytes)| called.get(bytes..));
        self.is_emergency(called) || stripped.is_some_and(|called| self.is_emergency(called))
    }

    /// The listed number or the service URN to send to an emergency gateway; `None` for any other call.
    fn emergency_number(&self, dialled: &Dialled<'_>) -> Option<String> {
        let numbers = &self.emergency.as_ref()?.numbers;
        match dialled {
            Dialled::Number { digits, .. } => numbers.iter().find(|number| is_help(digits, number)).cloned(),
            Dialled::Service(urn) if numbers.iter().any(|service| is_service(urn, service)) => {
                Some(urn.clone())
            }
            // If the list has numbers only, assume that the carriers accept numbers only.
            Dialled::Service(urn) if is_service(urn, SOS) => {
                numbers.iter().find(|number| !number.starts_with("urn:")).cloned()
            }
            Dialled::Service(_) | Dialled::Name(_) | Dialled::Nonsense => None,
        }
    }

    /// Targets of an emergency call.
    fn emergency_targets(&self, called: &str, routing: Routing<'_>) -> Vec<Target> {
        let urn = called.starts_with("urn:").then_some(called);
        let user = escape(called);
        let mut targets = Order::default();
        let listed = self.emergency.iter().flat_map(|emergency| &emergency.gateways);
        for gateway in listed.filter_map(|name| self.gateways.get(name)) {
            push_gateway(&mut targets, gateway, &user, urn, routing);
        }
        targets.into_targets(usize::MAX)
    }
}

/// The generic emergency service (RFC 5031 §4.2).
const SOS: &str = "urn:service:sos";

/// Whether a service is this one, or a kind of it: `urn:service:sos.fire` is one of `urn:service:sos` (RFC 5031 §4.2).
fn is_service(urn: &str, service: &str) -> bool {
    let head = urn.get(..service.len()).filter(|head| head.eq_ignore_ascii_case(service));
    head.is_some_and(|head| matches!(urn.as_bytes().get(head.len()), None | Some(b'.')))
}

/// Whether digits mean an emergency number: alone, with the `#` that ends dialling, or behind a plus or a country's code.
/// No number is as short as +31 112, so that it can be no other.
fn is_help(digits: &str, number: &str) -> bool {
    let digits = digits.strip_suffix('#').unwrap_or(digits);
    if digits == number {
        return true;
    }
    let code = digits.strip_prefix('+').and_then(|global| global.strip_suffix(number));
    code.is_some_and(|code| code.is_empty() || (digits.len() <= SHORT_MAX && calling_code(code).is_some()))
}

/// The longest text of a plus and digits that is no international number.
const SHORT_MAX: usize = 7;

/// The inputs of a plan other than the resources.
#[derive(Clone, Copy, Debug)]
pub struct Routing<'a> {
    /// The random draw for weighted selection: the same draw gives the same plan.
    pub draw: u64,
    /// Current registrations and target health.
    pub bindings: &'a dyn Bindings,
    /// The time of day.
    pub now: WallTime,
    /// The caller ID that a carrier would get. It may be left empty unless [`Resources::prices_depend_on_caller`].
    pub caller: &'a str,
    /// The portability look-ups.
    pub lookups: crate::Lookups<'a>,
}

impl<'a> Routing<'a> {
    /// The inputs for a call without a caller ID.
    pub const fn new(draw: u64, bindings: &'a dyn Bindings, now: WallTime) -> Routing<'a> {
        Routing { draw, bindings, now, caller: "", lookups: crate::Lookups::NONE }
    }

    /// The same in 1970, with no account registered and no target down.
    pub const fn drawn(draw: u64) -> Routing<'a> {
        Routing::new(draw, &NoBindings, WallTime(0))
    }

    /// An outgoing call to a number, as tariffs see it.
    pub const fn rated(self, called: &'a str) -> Rated<'a> {
        Rated::outgoing(called, self.caller, self.now)
    }
}

/// The called number in the form that its caller's identity policy demands, or 484.
pub(crate) fn number_called(written: &str, identity: &Identity) -> Result<String, Reject> {
    let dialled = Dialled::read(written);
    match dialled {
        Dialled::Nonsense => return Err(Reject::NoNumber { written: clipped(written) }),
        Dialled::Service(called) => return Err(Reject::UnknownNumber { called, unmatched: 404 }),
        Dialled::Number { .. } | Dialled::Name(_) => {}
    }
    let format = identity.number_format;
    canonical(&dialled.value(&identity.dial_prefixes), format)
        .map(|number| number.into_owned())
        .ok_or(Reject::NumberForm { field: NumberField::RequestUri, format })
}

pub(crate) fn push_gateway(
    targets: &mut Order,
    gateway: &Gateway,
    user: &str,
    urn: Option<&str>,
    routing: Routing<'_>,
) {
    let slot = Slot { scope: Scope::Gateway(gateway.name.clone()), side: Side::Egress };
    let led = |target| gateway.register.then(|| routing.bindings.led(&gateway.name, target)).flatten();
    let mut ways: SmallVec<[_; 2]> = gateway.targets.iter().map(|target| (target, led(target))).collect();
    // Prefer targets at which we are registered; the others are fallbacks.
    ways.sort_by_key(|(_, registered)| registered.is_none());
    for (target, registered) in ways {
        if !gateway.access.ipv6 && matches!(target.host, Host::Ip(std::net::IpAddr::V6(_))) {
            continue;
        }
        let party = Party::Gateway { name: gateway.name.clone() };
        let mut one = gateway
            .outbound
            .address(Target { registered, ..at(target, party, user, vec![slot.clone()], false) });
        if let Some(urn) = urn {
            urn.clone_into(&mut one.uri);
        }
        let is_down = routing.bindings.is_down(target);
        let tries = usize::from(gateway.delivery.tries.max(1));
        std::iter::repeat_n(one, tries).for_each(|one| targets.push(one, is_down));
    }
}

/// A target at a static address, for a party that is held by these slots.
pub(crate) fn at(
    target: &SipTarget,
    party: Party,
    user: &str,
    slots: Vec<Slot>,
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
    }
}

/// A sequence of draws from one: SplitMix64, so that every node orders the same gateways alike.
pub(crate) struct Draws(u64);

impl Draws {
    pub(crate) fn new(draw: u64) -> Draws {
        Draws(draw)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A place among these weights, each as likely as its share; the first, where none has any.
    pub(crate) fn weighted(&mut self, weights: impl Iterator<Item = u32> + Clone) -> usize {
        let total: u64 = weights.clone().map(u64::from).sum();
        let draw = self.next();
        if total == 0 {
            return 0;
        }
        let mut left = draw % total;
        for (place, weight) in weights.enumerate() {
            match left.checked_sub(u64::from(weight)) {
                Some(rest) => left = rest,
                None => return place,
            }
        }
        0
    }
}
