//! The current route of a call, with prices and reasons, for `banyan route`.

use axum::extract::{Path, State};
use axum::response::Json;
use call::reject::{self, LocalResponse};
use call::{Context, Limited, LimitedBy};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{
    COMPARED_MS, Carried, Charged, DialPlan, Name, Party, Plan, Price, Rated, Rating, RouteOrder,
    Routing, Scope, SipTarget, Target, Trunk,
};
use trunk::{Listing, LookedUp, Lookups, RoutingNumber};
use utoipa::ToSchema;

use crate::http::{Query, time};
use crate::json::Rows;
use crate::problem::Problem;
use crate::trunks::schedules::{self, ScheduleState};

/// The call that is asked about.
#[derive(Debug, Default, Deserialize, ToSchema)]
pub(crate) struct RouteQuery {
    /// The caller ID in E.164, for prices that depend on it; by default the trunk's own
    from: Option<String>,
    /// The time whose schedules and rates apply; by default now
    at: Option<String>,
    /// The path names a gateway, not a trunk: the call comes from a carrier
    gateway: Option<bool>,
}

/// The route that a call would take.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Way {
    /// The trunk that calls. If a gateway calls, the trunk of the number, or empty
    pub trunk: String,
    /// The gateway that calls
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<String>,
    /// The number that the trunk means
    pub called: String,
    /// The portability look-ups, of that number or of those to which it is forwarded
    pub portability: Vec<NumberLookup>,
    /// The reason why it would be rejected
    pub refused: Option<Refusal>,
    /// The trunk's price for three minutes
    pub price: Option<TrunkPrice>,
    /// The targets, in the order in which they are tried
    #[schema(value_type = Vec<WayTarget>)]
    pub targets: Rows<WayTarget>,
    /// The schedules on which the targets depend
    pub schedules: Vec<ScheduleState>,
}

/// A portability look-up.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct NumberLookup {
    pub number: String,
    /// The number by which it is routed and rated instead
    pub routing_number: Option<String>,
    /// The result, in words
    pub result: String,
}

impl NumberLookup {
    fn of(lookup: &LookedUp) -> NumberLookup {
        let result = match &lookup.result {
            Ok(Listing::Ported(RoutingNumber::Full(number))) => {
                format!("ported: routed and rated as {number}")
            }
            Ok(Listing::Ported(code)) => {
                format!("ported: rn={code} is passed on, and the number itself is rated")
            }
            Ok(Listing::NotPorted) => "not ported".to_owned(),
            Ok(Listing::CarrierCode) => {
                "it has a carrier code (cic), which is not passed on".to_owned()
            }
            Ok(Listing::Unlisted) => "the portability service does not list it".to_owned(),
            Err(why) => format!("the portability look-up failed: {why}"),
        };
        let routing_number =
            Lookups::Done(std::slice::from_ref(lookup)).routing_number(&lookup.called);
        NumberLookup {
            number: lookup.called.clone(),
            routing_number: routing_number.map(str::to_owned),
            result,
        }
    }
}

/// A planned call, as tariffs see it.
fn rated<'a>(plan: &'a Plan, routing: Routing<'a>) -> Rated<'a> {
    let to = routing
        .lookups
        .routing_number(&plan.called)
        .unwrap_or(&plan.called);
    Rated {
        canonical: plan.rating.as_deref().and_then(Rating::canonical),
        ..routing.rated(to)
    }
}

/// The response that the caller would receive.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Refusal {
    pub status: u16,
    pub reason: String,
}

/// The price that a trunk pays.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct TrunkPrice {
    pub tariff: String,
    pub currency: String,
    /// Absent: the tariff has no rate for the number
    pub amount: Option<String>,
    /// The name of the rate's destination, or its prefix
    pub destination: Option<String>,
    /// The time band of that rate, if it has one
    #[serde(skip_serializing_if = "Option::is_none")]
    pub band: Option<String>,
}

/// A target of the call.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct WayTarget {
    /// `gateway` or `trunk`, and its name
    pub party: String,
    pub uri: String,
    /// The price of three minutes at this target, by its tariff
    pub price: Option<String>,
    pub why: String,
    /// Whether it comes last because it does not answer, or wants no calls for now
    pub is_down: bool,
    /// Whether it comes after the other gateways because its ASR or PDD has fallen
    pub is_demoted: bool,
}

/// GET /v1/way/{trunk}/{number}.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Path((name, number)): Path<(String, String)>,
    Query(query): Query<RouteQuery>,
) -> Result<Json<Way>, Problem> {
    let resources = node.cluster().read(|state| state.resources().clone());
    let is_incoming = query.gateway == Some(true);
    let caller = find_caller(&resources, &name, is_incoming)?;
    let own = || {
        let trunk = resources.trunks.get(caller.trunk()?)?;
        Some(resources.default_caller_id(trunk).into_owned())
    };
    // A plus that is not escaped arrives as a space.
    let from = query
        .from
        .map(|from| from.replace(' ', "+"))
        .or_else(own)
        .unwrap_or_default();
    let unreadable = || Problem::parameter("at", format!("at: this is not {}", time::FORMATS));
    let now = query.at.map_or(Ok(node.wall()), |text| {
        time::read(&text).ok_or_else(unreadable)
    })?;
    let numbers = node.look_up_numbers(&caller, &number, &from).await;
    let portability = numbers.iter().map(NumberLookup::of).collect();
    let Some((context, plan)) = node.plan_at(&caller, &number, &from, now, &numbers) else {
        return Err(Problem::conflict(
            "this node holds no address yet; try again in a moment",
        ));
    };
    let routing = Routing {
        caller: &from,
        lookups: Lookups::Done(&numbers),
        ..context.routing(0, now)
    };
    // A carrier's call follows the settings of the trunk that has the number.
    let (trunk, dialled) = match resources.gateways.get(caller.name()) {
        Some(gateway) if is_incoming => {
            let dialled = gateway.identity.number(&number).into_owned();
            let hosted = resources.number(&dialled);
            (
                hosted.and_then(|number| resources.trunk_of(number)),
                dialled,
            )
        }
        _ => (resources.trunks.get(caller.name()), number.clone()),
    };
    let payer = if is_incoming { None } else { trunk };
    let plan = plan.and_then(|plan| {
        match payer.and_then(|trunk| unpriced_rejection(trunk, &plan, &context, routing)) {
            Some(answer) => Err(answer),
            None => Ok(plan),
        }
    });
    let mut way = Way {
        trunk: String::new(),
        gateway: is_incoming.then_some(name),
        called: number,
        portability,
        refused: plan.as_ref().err().map(|answer| Refusal {
            status: answer.status,
            reason: answer.text.to_string(),
        }),
        price: None,
        targets: Rows::default(),
        schedules: Vec::new(),
    };
    if let Some(trunk) = trunk {
        way.trunk = trunk.name.to_string();
        way.schedules = schedules::of(&context.resources, trunk, &dialled, now);
        if let Ok(plan) = plan {
            way.price = payer.and_then(|trunk| price(trunk, &plan, &context, routing));
            way.targets = targets(trunk, &plan, &context, routing);
            way.called = plan.called.into();
        }
    }
    Ok(Json(way))
}

fn find_caller(
    resources: &trunk::Resources,
    name: &str,
    is_gateway: bool,
) -> Result<Party, Problem> {
    let kind = if is_gateway {
        trunk::Kind::Gateway
    } else {
        trunk::Kind::Trunk
    };
    let known = Name::new(name)
        .ok()
        .filter(|name| resources.contains(kind, name));
    match known {
        Some(name) if is_gateway => Ok(Party::Gateway { name }),
        Some(name) => Ok(Party::Trunk {
            name,
            account: None,
        }),
        None => Err(Problem::not_found(format!("no {kind} is called {name}"))),
    }
}

/// The rejection of a call that has no rate, if its tenant has a credit limit or a spending cap.
fn unpriced_rejection(
    trunk: &Trunk,
    plan: &Plan,
    context: &Context,
    routing: Routing<'_>,
) -> Option<LocalResponse> {
    let resources = &context.resources;
    let tenant = resources.tenants.get(trunk.tenant.as_ref()?)?;
    tenant
        .credit
        .or(tenant.cap_per_hour)
        .or(tenant.cap_per_day)?;
    if plan.emergency || plan.rating.as_deref() == Some(&Rating::Exempt) {
        return None;
    }
    let call = rated(plan, routing);
    let rate = resources.pricing(trunk.tariff.as_ref()?)?.rate(call);
    let scope = trunk.name.clone();
    let limited = Limited {
        kind: LimitedBy::Unpriced,
        scope,
        limit: 0,
        egress: false,
        retry_after_s: 0,
    };
    (rate == Charged::Unknown).then(|| reject::limited(&limited, resources, plan))
}

/// The trunk's price for three minutes.
fn price(
    trunk: &Trunk,
    plan: &Plan,
    context: &Context,
    routing: Routing<'_>,
) -> Option<TrunkPrice> {
    let call = Rated {
        lasted_ms: Some(COMPARED_MS),
        ..rated(plan, routing)
    };
    let Price {
        tariff,
        currency,
        amount,
        destination,
        band,
        ..
    } = context
        .resources
        .tariff_of(&Scope::Trunk(trunk.name.clone()))?
        .price(call)?;
    Some(TrunkPrice {
        tariff: tariff.to_string(),
        currency: currency.to_string(),
        amount: amount.map(|amount| amount.to_string()),
        destination: destination.map(String::from),
        band: band.map(|band| band.to_string()),
    })
}

fn targets(trunk: &Trunk, plan: &Plan, context: &Context, routing: Routing<'_>) -> Rows<WayTarget> {
    let called = DialPlan::new(&context.resources, trunk).target(&plan.called);
    let carriers = context.resources.gate().carriers(trunk, &called, routing);
    let row = |target: &Target| {
        let carried = match &target.party {
            Party::Gateway { name } => carriers
                .iter()
                .find(|carrier| carrier.gateway.name == *name),
            Party::Trunk { .. } => None,
        };
        let gateway =
            Some(&target.party).filter(|party| party.trunk().is_none() && !plan.emergency);
        let demotion = gateway.and_then(|gateway| context.health.demotion(gateway.name()));
        WayTarget {
            party: format!("{} {}", target.party.scope().kind(), target.party.name()),
            uri: target.uri.to_string(),
            price: carried
                .and_then(|carrier| carrier.price)
                .map(|price| price.to_string()),
            why: selection_reason(plan, target, carried, &context.resources)
                + &demotion
                    .map(|demotion| format!("; {demotion}"))
                    .unwrap_or_default(),
            is_demoted: demotion.is_some(),
            is_down: is_down(target, context),
        }
    };
    plan.targets.iter().map(row).collect()
}

/// The reason why this target was selected.
fn selection_reason(
    plan: &Plan,
    target: &Target,
    carried: Option<&Carried<'_>>,
    resources: &trunk::Resources,
) -> String {
    if let Some(group) = target.group().and_then(|name| resources.groups.get(name)) {
        let name = &group.name;
        let strategy = trunk::Word::word(group.strategy);
        return format!("a free member, {strategy}: see `banyan member list --group {name}`");
    }
    let is_named = resources
        .emergency
        .as_ref()
        .is_some_and(|emergency| emergency.gateways.contains(target.party.name()));
    let numbers = |prefix: &str| match prefix {
        "" => "all other numbers".to_owned(),
        prefix => format!("numbers with {prefix}"),
    };
    match carried {
        _ if plan.emergency && is_named => "[emergency] names it".to_owned(),
        _ if plan.emergency => "an emergency call, by the routes".to_owned(),
        _ if target.is_failover => "failover for the targets before it".to_owned(),
        Some(Carried {
            route: Some(route),
            prefix,
            ..
        }) => {
            let order = match route.order {
                RouteOrder::Listed => "in its order",
                RouteOrder::Price => "the cheapest first",
                RouteOrder::Weight => "by weight",
            };
            let times = [("during", &route.during), ("outside", &route.outside)];
            let when: Vec<_> = times
                .iter()
                .filter_map(|(word, schedule)| Some(format!(" {word} {}", schedule.as_ref()?)))
                .collect();
            format!(
                "route {} is for {}{}, {order}",
                route.name,
                numbers(prefix),
                when.join(" and")
            )
        }
        Some(Carried {
            prefix,
            price,
            gateway,
            ..
        }) => {
            let carries = match *prefix {
                "" => "it carries all numbers".to_owned(),
                prefix => format!("it carries {}", numbers(prefix)),
            };
            let priority = gateway.priority;
            match (price, &gateway.tariff) {
                (Some(_), _) => format!("{carries}: by priority ({priority}) and price"),
                (None, Some(tariff)) => {
                    format!("{carries}; tariff {tariff} has no rate for this one")
                }
                (None, None) => format!("{carries}: by priority ({priority}) and weight"),
            }
        }
        None => format!("the delivery of {}", plan.called),
    }
}

/// Whether it comes last because it does not answer, or wants no calls for now.
fn is_down(target: &Target, context: &Context) -> bool {
    let at = SipTarget::at(target.host.clone(), target.port, target.transport);
    let named = match &target.party {
        Party::Gateway { name } => context.resources.gateways.get(name).and_then(|gateway| {
            let is_target = |listed: &&SipTarget| match gateway.outbound.proxy {
                Some(_) => trunk::split_uri(&target.uri)
                    .is_some_and(|(_, _, at)| at.starts_with(&listed.host.to_string())),
                None => {
                    listed.host == target.host
                        && listed.port == target.port
                        && listed.transport() == target.transport
                }
            };
            gateway.targets.iter().find(is_target)
        }),
        Party::Trunk { .. } => None,
    };
    !target.is_application() && context.health.is_down(named.unwrap_or(&at))
}
