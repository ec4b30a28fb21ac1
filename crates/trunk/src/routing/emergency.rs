//! The gateways of an emergency call.

use crate::model::resource::{Gateway, Trunk};
use crate::numbering::number::escape;
use crate::policy::dial_plan::{DialPlan, NumberKind};
use crate::routing::carriers::{Prefixes, Reach, Routed};
use crate::routing::order::Order;
use crate::routing::pstn_gate::{Gate, Via};
use crate::routing::{Routing, push_gateway};
use crate::value::name::Name;

impl<'a> Gate<'a> {
    /// The emergency numbers of the trunk's country that are not recognised, or that no gateway carries. Without a known
    /// country, 112 stands for them.
    pub fn unreachable_emergency_numbers(self, trunk: &Trunk) -> Vec<&'static str> {
        let dial_plan = DialPlan::new(self.0, trunk);
        let mut numbers = match dial_plan.national_plan() {
            Some(plan) => plan.emergency_numbers().collect(),
            None => vec!["112"],
        };
        numbers.retain(|number| {
            !dial_plan.prefers_extension(number) && !self.reaches_gateway(trunk, number)
        });
        numbers
    }

    fn reaches_gateway(self, trunk: &Trunk, number: &str) -> bool {
        let Ok(called) = DialPlan::new(self.0, trunk).dialled(number) else {
            return false;
        };
        let leg = self.outgoing(trunk, &called, Via::Routes, Routing::drawn(0));
        called.kind == NumberKind::Emergency && leg.is_ok_and(|targets| !targets.is_empty())
    }

    /// The targets of an emergency call.
    pub(crate) fn emergency_targets(
        self,
        trunk: &Trunk,
        number: &str,
        routing: Routing<'_>,
    ) -> Order {
        let urn = number.starts_with("urn:").then_some(number);
        let mut targets = Order::default();
        for gateway in self.emergency_gateways(trunk, number, routing) {
            push_gateway(&mut targets, gateway, &escape(number), urn, routing);
        }
        targets
    }

    /// `[emergency]` alone decides for the numbers that it lists. For other numbers, the routes and gateways that were made
    /// for the number come first, whatever other prefixes match. A tenant's own gateways precede the shared ones.
    fn emergency_gateways(
        self,
        trunk: &Trunk,
        number: &str,
        routing: Routing<'_>,
    ) -> Vec<&'a Gateway> {
        let dial_plan = DialPlan::new(self.0, trunk);
        let names = self
            .0
            .emergency
            .iter()
            .flat_map(|emergency| &emergency.gateways);
        let named: Vec<&Gateway> = names
            .filter_map(|name| Some(&**self.0.gateways.get(name)?))
            .collect();
        if dial_plan.is_listed(number) && !named.is_empty() {
            return named;
        }
        let select = |tenant: Option<&Name>, prefixes: Prefixes| -> Vec<&'a Gateway> {
            let routed = Routed {
                call: routing.rated(number),
                country: dial_plan.national_plan(),
                reach: Reach::Emergency,
                prefixes,
            };
            let carriers = self.0.carriers_of(tenant, routed, routing.draw);
            carriers
                .into_iter()
                .map(|carried| &**carried.gateway)
                .collect()
        };
        let tenant = trunk.tenant.as_ref();
        let is_own = |gateway: &&Gateway| gateway.tenant.is_some();
        let dedicated = select(tenant, Prefixes::Exact)
            .into_iter()
            .chain(select(tenant, Prefixes::Dedicated));
        let (own_specific, specific): (Vec<_>, Vec<_>) = dedicated.partition(is_own);
        let (own_general, general): (Vec<_>, Vec<_>) = select(tenant, Prefixes::Short)
            .into_iter()
            .partition(is_own);
        let mut gateways: Vec<&Gateway> = Vec::new();
        for gateway in [own_specific, own_general, specific, named, general].concat() {
            if gateways.iter().all(|known| known.name != gateway.name) {
                gateways.push(gateway);
            }
        }
        // A carrier for a calling code that the number happens to begin with is better than none.
        if gateways.is_empty() {
            select(tenant, Prefixes::All)
        } else {
            gateways
        }
    }
}
