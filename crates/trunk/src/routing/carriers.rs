//! Carrier selection and LCR: the gateways for a number, ordered by a route, else by the gateways' own settings.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::billing::rating::pricing::Pricing;
use crate::billing::rating::{Charged, Rated};
use crate::model::index::carriers::{Carriers, PrefixTable, PstnRoutes};
use crate::model::resource::{Gateway, Money};
use crate::model::resources::Resources;
use crate::model::route::{Route, RouteOrder};
use crate::numbering::country::calling_code;
use crate::numbering::national::NationalPlan;
use crate::numbering::number::{digits_after, is_dialled_form, is_service_number};
use crate::value::draws::Draws;
use crate::value::name::Name;

/// A gateway that is tried for a number, and why.
#[derive(Debug, Clone, Copy)]
pub struct Carried<'a> {
    /// The gateway.
    pub gateway: &'a Arc<Gateway>,
    /// The route that names it; absent: its own `prefixes` do.
    pub route: Option<&'a Arc<Route>>,
    /// The prefix that matches the number; empty if the gateway carries all numbers.
    pub prefix: &'a str,
    /// The carrier's price for a call of [`COMPARED_MS`]; absent if unknown.
    pub price: Option<Money>,
}

/// A call for which gateways are selected.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Routed<'a> {
    pub(crate) call: Rated<'a>,
    /// The country of a short number, whose gateways carry it too.
    pub(crate) country: Option<&'static NationalPlan>,
    pub(crate) reach: Reach,
    pub(crate) prefixes: Prefixes,
}

/// The prefixes that may take a call, of those that its number begins with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prefixes {
    All,
    /// For a long number: all but service numbers such as 911, and the emergency numbers of this country.
    Long(Option<&'static NationalPlan>),
    /// For a short number: all but calling codes without their plus, such as 91.
    Short,
    /// Those that were written for a group of short numbers, such as 11. An international prefix such as 00 was not.
    Dedicated,
    /// The number itself.
    Exact,
}

impl Prefixes {
    fn include(self, prefix: &str, number: &str) -> bool {
        let is_calling_code = || prefix != number && calling_code(prefix).is_some();
        match self {
            Prefixes::All => true,
            Prefixes::Long(plan) => {
                let is_emergency =
                    |plan: &NationalPlan| plan.emergency_numbers().any(|own| own == prefix);
                !is_service_number(prefix) && (!plan.is_some_and(is_emergency) || is_calling_code())
            }
            Prefixes::Short => !is_calling_code(),
            Prefixes::Dedicated => {
                prefix.len() >= 2 && !prefix.starts_with('0') && !is_calling_code()
            }
            Prefixes::Exact => prefix == number,
        }
    }
}

/// Which gateways and routes may carry a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// All that match, even if their tariff blocks the number.
    Emergency,
    /// All that match.
    Public,
    /// Those with a matching prefix, or with `takes_extensions`.
    Extension,
    /// Those, and all of the tenant's own that match.
    Fallout,
}

/// The length of the call by whose price carriers are compared: three minutes.
pub const COMPARED_MS: u64 = 180_000;

/// The form of the prefix, whether the price is unknown, and two sort keys. The lowest rank is tried first. Ties are
/// broken by weight.
type Rank = (Form, bool, u64, u64);

/// The form of the number that a prefix is written in. One that the operator has written for the dialled form comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Dialled,
    Other,
}

/// The gateways for a number, in the order tried.
pub type CarriedList<'a> = SmallVec<[Carried<'a>; 4]>;

type Candidates<'a> = SmallVec<[(Rank, Carried<'a>); 4]>;

impl Carriers {
    /// The gateways for a tenant's call to a number, in the order tried. If the tenant's own routes or gateways match,
    /// no shared one is added; another tenant's are never used.
    pub(crate) fn select<'a>(
        &'a self,
        tenant: Option<&Name>,
        routed: Routed<'_>,
        resources: &'a Resources,
        draws: &mut Draws,
    ) -> CarriedList<'a> {
        if let Some(own) = tenant.and_then(|tenant| self.own.get(tenant)) {
            let found = own.select(routed, routed.reach == Reach::Extension, resources);
            if !found.is_empty() {
                return attempt_order(found, draws);
            }
        }
        let is_extension = matches!(routed.reach, Reach::Extension | Reach::Fallout);
        attempt_order(self.shared.select(routed, is_extension, resources), draws)
    }
}

impl PstnRoutes {
    /// The gateways of the first route that applies, else those whose own prefixes match.
    fn select<'a>(
        &'a self,
        routed: Routed<'_>,
        is_extension: bool,
        resources: &'a Resources,
    ) -> Candidates<'a> {
        let gateways = self.gateways.matches(routed);
        let has_dialled_form = gateways
            .first()
            .is_some_and(|found| found.form == Form::Dialled);
        for Match {
            prefix,
            value: routes,
            ..
        } in self.routes.matches(routed)
        {
            // A route for the canonical form does not hide a gateway for the dialled one.
            if has_dialled_form && !routed.call.to.starts_with(prefix) {
                continue;
            }
            for route in routes {
                let takes_number = !is_extension || !prefix.is_empty() || route.takes_extensions;
                if takes_number && route.applies(resources, routed.call.at) {
                    return rank_route(route, prefix, routed, resources);
                }
            }
        }
        PstnRoutes::rank_gateways(&gateways, routed, is_extension, resources)
    }

    /// Ranks gateways by their own settings: known prices first, by priority and price; then by longest prefix and
    /// priority.
    fn rank_gateways<'a>(
        gateways: &[Match<'a, Gateway>],
        routed: Routed<'_>,
        is_extension: bool,
        resources: &Resources,
    ) -> Candidates<'a> {
        let mut found = Candidates::new();
        for &Match {
            prefix,
            form,
            digits_left,
            value: carriers,
        } in gateways
        {
            for gateway in carriers {
                if is_extension && prefix.is_empty() && !gateway.takes_extensions {
                    continue;
                }
                let Some(carried) = carried(gateway, None, prefix, routed, resources) else {
                    continue;
                };
                let is_listed = found
                    .iter()
                    .any(|(_, known)| known.gateway.name == carried.gateway.name);
                if is_listed {
                    continue;
                }
                let priority = u64::from(carried.gateway.priority);
                let rank = match carried.price {
                    Some(price) => (form, false, priority, price.0),
                    None => (form, true, digits_left as u64, priority),
                };
                found.push((rank, carried));
            }
        }
        found
    }
}

/// Ranks the gateways of a route by its `order`.
fn rank_route<'a>(
    route: &'a Arc<Route>,
    prefix: &'a str,
    routed: Routed<'_>,
    resources: &'a Resources,
) -> Candidates<'a> {
    let rank = |place: u64, price: Option<Money>| match route.order {
        RouteOrder::Listed => (Form::Other, false, place, 0),
        RouteOrder::Price => (Form::Other, price.is_none(), price.unwrap_or_default().0, 0),
        RouteOrder::Weight => (Form::Other, false, 0, 0),
    };
    let gateways = route
        .gateways
        .iter()
        .filter_map(|name| resources.gateways.get(name));
    let carried = gateways.zip(0..).filter_map(|(gateway, place)| {
        let carried = carried(gateway, Some(route), prefix, routed, resources)?;
        Some((rank(place, carried.price), carried))
    });
    carried.collect()
}

/// Sorts by rank, and draws by weight among gateways of equal rank.
fn attempt_order<'a>(mut candidates: Candidates<'a>, draws: &mut Draws) -> CarriedList<'a> {
    let mut order = CarriedList::with_capacity(candidates.len());
    candidates
        .sort_by(|(a, one), (b, other)| (a, &one.gateway.name).cmp(&(b, &other.gateway.name)));
    while let Some((first, _)) = candidates.first().copied() {
        let equal = candidates.iter().take_while(|(rank, _)| *rank == first);
        let at = draws.weighted(equal.map(|(_, carried)| carried.gateway.weight));
        order.push(candidates.remove(at).1);
    }
    order
}

impl<'a> Carried<'a> {
    /// A gateway with its price for a call; `None` if its tariff blocks the number.
    pub(crate) fn of(
        gateway: &'a Arc<Gateway>,
        tariff: Option<Pricing<'_>>,
        call: Rated<'_>,
    ) -> Option<Carried<'a>> {
        let price = match tariff.map(|tariff| tariff.rate(call)) {
            Some(Charged::Blocked(_)) => return None,
            Some(Charged::By(quote)) => quote.charge(COMPARED_MS),
            _ => None,
        };
        Some(Carried {
            gateway,
            route: None,
            prefix: "",
            price,
        })
    }
}

/// A gateway that a route or its own prefix has chosen; `None` if its tariff blocks the number.
fn carried<'a>(
    gateway: &'a Arc<Gateway>,
    route: Option<&'a Arc<Route>>,
    prefix: &'a str,
    routed: Routed<'_>,
    resources: &Resources,
) -> Option<Carried<'a>> {
    let tariff = gateway
        .tariff
        .as_ref()
        .and_then(|name| resources.pricing(name));
    let carried = match Carried::of(gateway, tariff, routed.call) {
        None if routed.reach == Reach::Emergency => Carried::of(gateway, None, routed.call)?,
        carried => carried?,
    };
    Some(Carried {
        route,
        prefix,
        ..carried
    })
}

/// An entry whose prefix matches a number.
struct Match<'a, T> {
    prefix: &'a str,
    form: Form,
    digits_left: usize,
    value: &'a [Arc<T>],
}

impl<T> PrefixTable<T> {
    /// The entries that match any form of the called number, those for its dialled form first, then the most specific.
    fn matches(&self, routed: Routed<'_>) -> SmallVec<[Match<'_, T>; 4]> {
        let Rated { to, canonical, .. } = routed.call;

        let mut found = SmallVec::<[Match<'_, T>; 4]>::new();
        for number in std::iter::once(to).chain(canonical) {
            for length in 0..=self.bytes_max.min(number.len()) {
                if let Some((prefix, value)) = number
                    .get(..length)
                    .and_then(|prefix| self.table.get_key_value(prefix))
                    && routed.prefixes.include(prefix, number)
                {
                    let form = if canonical.is_some() && is_dialled_form(prefix) {
                        Form::Dialled
                    } else {
                        Form::Other
                    };
                    found.push(Match {
                        prefix,
                        form,
                        digits_left: digits_after(prefix, number),
                        value,
                    });
                }
            }
        }
        // Only the whole country's entry counts: 112 is not a number in +491.
        if let Some((prefix, value)) = routed
            .country
            .and_then(|plan| self.table.get_key_value(format!("+{}", plan.code).as_str()))
            && !matches!(routed.prefixes, Prefixes::Dedicated | Prefixes::Exact)
        {
            found.push(Match {
                prefix,
                form: Form::Other,
                digits_left: to.len(),
                value,
            });
        }
        found.sort_by_key(|found| (found.form, found.digits_left));
        found
    }
}
