//! Number portability (RFC 4694): which numbers are looked up, and what a result does to a leg.
//!
//! Planning does not wait. The shell plans a call once to collect its queries, runs them, and plans it with the results.

mod answer;

use std::cell::RefCell;

pub use answer::{Listing, RoutingNumber};

use crate::model::reject::Reject;
use crate::model::resource::Trunk;
use crate::model::resources::Resources;
use crate::numbering::dialled::with_prefix;
use crate::numbering::number::international;
use crate::policy::dial_plan::Called;
use crate::routing::Routing;
use crate::routing::plan::Target;
use crate::routing::pstn_gate::Via;
use crate::settings::{NumberParameter, OnFailure, Portability};
use crate::value::party::Party;

/// A number to look up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberQuery {
    /// As the plan has it.
    pub called: String,
    /// With its plus.
    pub e164: String,
    /// The service to query.
    pub service: Portability,
}

/// A look-up that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LookedUp {
    /// The number, as the plan has it.
    pub called: String,
    /// The answer, or why there is none. The reason names no server, since tenants see it.
    pub result: Result<Listing, String>,
    /// What a failure does.
    pub on_failure: OnFailure,
}

/// The look-ups of one planning.
#[derive(Debug, Clone, Copy)]
pub enum Lookups<'a> {
    /// Their results. A number that is not among them is routed as it was dialled.
    Done(&'a [LookedUp]),
    /// The planning only collects them.
    Wanted(&'a RefCell<Vec<NumberQuery>>),
}

impl<'a> Lookups<'a> {
    /// No number was looked up.
    pub const NONE: Lookups<'a> = Lookups::Done(&[]);

    /// The look-up of a number.
    pub fn of(self, called: &str) -> Option<&'a LookedUp> {
        match self {
            Lookups::Done(all) => all.iter().find(|lookup| lookup.called == called),
            Lookups::Wanted(_) => None,
        }
    }

    /// The routing number that takes the place of a number in routes and tariffs. It lacks its plus if that number was
    /// dialled without any prefix.
    pub fn routing_number(self, called: &str) -> Option<&'a str> {
        let number = self.canonical_routing_number(called)?;
        if called.starts_with(['+', '0']) {
            Some(number)
        } else {
            number.strip_prefix('+')
        }
    }

    /// The same with its plus.
    pub(crate) fn canonical_routing_number(self, called: &str) -> Option<&'a str> {
        match &self.of(called)?.result {
            Ok(Listing::Ported(RoutingNumber::Full(number))) => Some(number),
            _ => None,
        }
    }

    /// Rejects a leg whose look-up has failed, if its service requires an answer.
    pub(crate) fn check(self, called: &str) -> Result<(), Reject> {
        match self.of(called) {
            Some(LookedUp {
                result: Err(why),
                on_failure: OnFailure::Refuse,
                ..
            }) => Err(Reject::LookupFailed { why: why.clone() }),
            _ => Ok(()),
        }
    }
}

impl NumberQuery {
    /// The user in the INVITE to a redirect server.
    pub fn user(&self) -> String {
        with_prefix(&self.service.sent_prefixes, &self.e164).into_owned()
    }

    /// The name of the number's NAPTR records (RFC 6116 §3.2), if the service is ENUM.
    pub fn enum_name(&self) -> Option<String> {
        let domain = self
            .service
            .enum_domain
            .as_deref()?
            .trim_end_matches('.')
            .to_ascii_lowercase();
        let labels = self
            .e164
            .chars()
            .rev()
            .filter(char::is_ascii_digit)
            .flat_map(|digit| [digit, '.']);
        Some(labels.chain(domain.chars()).collect())
    }

    /// The look-up with this result.
    pub fn ended(&self, result: Result<Listing, String>) -> LookedUp {
        LookedUp {
            called: self.called.clone(),
            result,
            on_failure: self.service.on_failure,
        }
    }
}

impl NumberQuery {
    /// Whether any route or gateway has a portability service.
    pub fn is_any_service(resources: &Resources) -> bool {
        resources.index.carriers.looks_up_numbers()
    }

    /// The numbers to look up before a call is planned: the called one, or those to which it is forwarded.
    pub fn of_call(
        resources: &Resources,
        party: &Party,
        called: &str,
        routing: Routing<'_>,
    ) -> Vec<NumberQuery> {
        NumberQuery::missing(resources, routing, |routing| {
            resources.plan_with(party, called, routing)
        })
    }

    /// The queries of a planning, unless `routing` has the results of all of them. `plan` must have no effects.
    pub fn missing<T>(
        resources: &Resources,
        routing: Routing<'_>,
        plan: impl FnOnce(Routing<'_>) -> T,
    ) -> Vec<NumberQuery> {
        if !NumberQuery::is_any_service(resources) {
            return Vec::new();
        }
        let wanted = RefCell::default();
        plan(Routing {
            lookups: Lookups::Wanted(&wanted),
            ..routing
        });
        let mut wanted = wanted.into_inner();
        if wanted
            .iter()
            .all(|query| routing.lookups.of(&query.called).is_some())
        {
            wanted.clear();
        }
        wanted
    }

    /// Adds the query for a leg, if it has one. The service is that of the dialled number's route, else that of the first
    /// of its gateways, by priority and name, that has one for it.
    pub(crate) fn add_of_leg(
        resources: &Resources,
        (trunk, called, via): (&Trunk, &Called, Via<'_>),
        routing: Routing<'_>,
        wanted: &mut Vec<NumberQuery>,
    ) {
        let is_new =
            wanted.len() < QUERIES_MAX && wanted.iter().all(|query| query.called != called.number);
        if !is_new {
            return;
        }
        let Some(e164) = international(called.canonical()) else {
            return;
        };
        let covers = |service: &&Portability| {
            service.is_on()
                && (service.prefixes.is_empty()
                    || service
                        .prefixes
                        .iter()
                        .any(|prefix| e164.starts_with(prefix.as_str())))
        };
        let service = match via {
            Via::Gateway(gateway, _) => Some(&*gateway.portability).filter(covers),
            Via::Routes => {
                let mut carriers = resources.gate().carriers(trunk, called, routing);
                carriers.sort_by_key(|carried| (carried.gateway.priority, &carried.gateway.name));
                let routes = carriers
                    .iter()
                    .filter_map(|carried| Some(&*carried.route?.portability));
                routes
                    .chain(carriers.iter().map(|carried| &*carried.gateway.portability))
                    .find(covers)
            }
        };
        if let Some(service) = service {
            wanted.push(NumberQuery {
                called: called.number.to_string(),
                e164: e164.to_string(),
                service: service.clone(),
            });
        }
    }
}

impl Listing {
    /// Adds `npdi` and `rn` to a target, as far as its gateway takes them.
    pub(crate) fn pass_to(&self, resources: &Resources, target: &mut Target) {
        let Some(gateway) = resources.gateways.get(target.party.name()) else {
            return;
        };
        let outbound = &gateway.outbound;
        let written = match self {
            Listing::Unlisted | Listing::CarrierCode => return,
            Listing::NotPorted => ";npdi".to_owned(),
            // `npdi` alone would tell the carrier that the number is not ported (RFC 4694 §5.1).
            Listing::Ported(_) if !outbound.number_parameters.contains(&NumberParameter::Rn) => {
                return;
            }
            Listing::Ported(number) => format!(";npdi;rn={number}"),
        };
        outbound.pass_parameters(None, &written, target);
    }
}

/// A called user without the portability parameters that its sender wrote.
pub fn without_portability(written: &str) -> String {
    let is_portability = |part: &str| {
        let name = part.split('=').next().unwrap_or_default();
        ["npdi", "rn", "rn-context"]
            .iter()
            .any(|known| known.eq_ignore_ascii_case(name))
    };
    written
        .split(';')
        .filter(|part| !is_portability(part))
        .collect::<Vec<_>>()
        .join(";")
}

/// The most numbers that are looked up at once. No list of targets is longer.
const QUERIES_MAX: usize = 64;
