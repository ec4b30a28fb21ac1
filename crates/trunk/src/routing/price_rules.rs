//! The rules by which prices refuse a leg to a carrier: blocked and missing rates, the highest price, and loss.

use crate::billing::rating::pricing::Pricing;
use crate::billing::rating::{Charged, Quote, Rated, Rating};
use crate::model::reject::Reject;
use crate::model::resource::{Gateway, Trunk};
use crate::policy::dial_plan::{Called, NumberKind};
use crate::routing::Routing;
use crate::routing::carriers::{COMPARED_MS, Carried, CarriedList};
use crate::routing::pstn_gate::Gate;

impl<'a> Gate<'a> {
    /// A gateway that a target names, with its price for a call; `None` if its tariff blocks the number.
    pub(crate) fn carried_by(self, gateway: &Gateway, call: Rated<'_>) -> Option<Carried<'a>> {
        let tariff = gateway
            .tariff
            .as_ref()
            .and_then(|name| self.0.pricing(name));
        Carried::of(self.0.gateways.get(&gateway.name)?, tariff, call)
    }

    /// The [`Rating`] to store with a leg, if it has one and every node can read it.
    pub(crate) fn rating(
        self,
        trunk: &Trunk,
        called: &Called,
        routing: Routing<'_>,
    ) -> Option<Box<Rating>> {
        let rating = if self.is_exempt(trunk, called, routing) {
            Rating::Exempt
        } else {
            Rating::Canonical(routing.leg(called).canonical?.to_owned())
        };
        routing.features.has_ratings.then(|| Box::new(rating))
    }

    /// Whether a leg needs neither a rate nor money.
    pub(crate) fn is_exempt(self, trunk: &Trunk, called: &Called, routing: Routing<'_>) -> bool {
        match called.kind {
            NumberKind::Emergency => true,
            NumberKind::Short {
                is_toll_free: true, ..
            } => {
                let tariff = self.trunk_tariff(trunk);
                match tariff.map(|tariff| tariff.rate(routing.leg(called))) {
                    // A country code without its plus, such as 98, is no rate for 988.
                    Some(Charged::Blocked(rate) | Charged::By(Quote { rate, .. })) => {
                        rate.prefix.len() < 3
                    }
                    _ => true,
                }
            }
            NumberKind::Short { .. } | NumberKind::Extension | NumberKind::Public => false,
        }
    }

    /// Applies a trunk's price rules to a leg, and removes the gateways that they exclude.
    pub(crate) fn check_prices(
        self,
        trunk: &Trunk,
        called: &Called,
        routing: Routing<'_>,
        carriers: &mut CarriedList<'_>,
    ) -> Result<(), Reject> {
        if trunk.tariff.is_none() || self.is_exempt(trunk, called, routing) {
            return Ok(());
        }
        for reading in &called.suspected {
            if let blocked @ Err(Reject::RateBlocked { .. }) =
                self.check_price(trunk, routing.rated(reading))
            {
                return blocked;
            }
        }
        let call = routing.leg(called);
        let billed = routing.billed_leg(called);
        self.check_price(trunk, call)?;
        if billed != call {
            self.check_price(trunk, billed)?;
        }
        self.keep_profitable(trunk, billed, carriers)
    }

    fn trunk_tariff(self, trunk: &Trunk) -> Option<Pricing<'a>> {
        self.0.pricing(trunk.tariff.as_ref()?)
    }

    /// Whether a trunk may make a call at the price that it has.
    fn check_price(self, trunk: &Trunk, call: Rated<'_>) -> Result<(), Reject> {
        let Some(tariff) = self.trunk_tariff(trunk) else {
            return Ok(());
        };
        let of_tenant = trunk
            .tenant
            .as_ref()
            .and_then(|name| self.0.tenants.get(name)?.max_per_minute);
        let highest = of_tenant.into_iter().chain(trunk.max_per_minute).min();
        match (tariff.rate(call), highest) {
            (Charged::Blocked(rate), _) => Err(Reject::RateBlocked {
                tariff: tariff.name.clone(),
                prefix: rate.prefix.to_string(),
            }),
            (Charged::Unknown, _)
                if trunk.refuse_unrated || trunk.refuse_loss || highest.is_some() =>
            {
                Err(Reject::NoRate {
                    tariff: tariff.name.clone(),
                    called: call.to.to_owned(),
                })
            }
            (Charged::By(quote), Some(highest)) if quote.per_minute > highest => {
                Err(Reject::PriceTooHigh {
                    price: quote.per_minute,
                    highest,
                })
            }
            _ => Ok(()),
        }
    }

    /// Removes the gateways that may charge more for a call than a trunk with `refuse_loss` pays for it.
    ///
    /// # Errors
    /// No gateway is left.
    fn keep_profitable(
        self,
        trunk: &Trunk,
        call: Rated<'_>,
        carriers: &mut CarriedList<'_>,
    ) -> Result<(), Reject> {
        if !trunk.refuse_loss || carriers.is_empty() {
            return Ok(());
        }
        let Some(tariff) = self.trunk_tariff(trunk) else {
            return Ok(());
        };
        let price = tariff
            .price(Rated {
                lasted_ms: Some(COMPARED_MS),
                ..call
            })
            .and_then(|price| price.amount);
        carriers.retain(|carried| {
            let name = carried.gateway.tariff.as_ref();
            let Some(own) = name.and_then(|name| self.0.tariffs.get(name)) else {
                return true;
            };
            let is_covered = carried
                .price
                .zip(price)
                .is_some_and(|(cost, price)| cost <= price);
            own.currency == tariff.currency && is_covered
        });
        if carriers.is_empty() {
            Err(Reject::Loss {
                called: call.to.to_owned(),
            })
        } else {
            Ok(())
        }
    }
}
