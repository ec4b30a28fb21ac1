//! Checks for ambiguous routes and carrier prices. The cluster refuses them too; this check reports their location.

use std::collections::BTreeMap;

use trunk::{Gateway, Name, Resource, Route, RouteOrder};

use crate::load::{Item, Loaded};
use crate::syntax::problem::Problems;

/// Checks all routes, and the tariffs of gateways.
pub(crate) fn check(loaded: &Loaded, problems: &mut Problems<'_>) {
    let gateways: BTreeMap<&Name, &Gateway> = loaded
        .items
        .iter()
        .filter_map(|item| match &item.resource {
            Resource::Gateway(gateway) => Some((&gateway.name, &**gateway)),
            _ => None,
        })
        .collect();
    let mut owners: BTreeMap<_, &Item> = BTreeMap::new();
    for item in &loaded.items {
        let Resource::Route(route) = &item.resource else {
            continue;
        };
        check_gateways(item, route, &gateways, problems);
        for (at, prefix) in route.table_prefixes().enumerate() {
            let Some(first) = owners.insert((route.scope(), prefix), item) else {
                continue;
            };
            // The same name twice has its own message.
            if first.resource.name() == item.resource.name() {
                continue;
            }
            let at = (!prefix.is_empty()).then_some(at);
            let span = if at.is_some() {
                item.node.span_at(&["prefixes"], at)
            } else {
                item.name_span()
            };
            let what = if prefix.is_empty() {
                "all other numbers"
            } else {
                prefix
            };
            let message = format!("route `{}` also matches {what}", first.resource.name());
            let location = problems.location(first.file, &first.name_span());
            problems.error(
                item.file,
                &span,
                message,
                Some(format!("it is at {location}")),
            );
        }
    }
    check_currencies(loaded, problems);
}

/// Checks the gateways and schedules of a route.
fn check_gateways(
    item: &Item,
    route: &Route,
    gateways: &BTreeMap<&Name, &Gateway>,
    problems: &mut Problems<'_>,
) {
    if item.node.has_empty_list("gateways") {
        let span = item.node.span_at(&["gateways"], None);
        let hint = "to forbid these numbers, see destinations.deny_prefixes of trunks".to_owned();
        problems.error(
            item.file,
            &span,
            "the route needs at least one gateway".to_owned(),
            Some(hint),
        );
    }
    for (at, name) in route.gateways.iter().enumerate() {
        let tenant = gateways
            .get(name)
            .and_then(|gateway| gateway.tenant.as_ref());
        if let Some(tenant) = tenant.filter(|tenant| route.tenant.as_ref() != Some(tenant)) {
            let span = item.node.span_at(&["gateways"], Some(at));
            let message = format!(
                "gateway `{name}` is tenant `{tenant}`'s own, and other tenants can't use it"
            );
            let hint = format!("leave it out, or add tenant = \"{tenant}\" to the route");
            problems.error(item.file, &span, message, Some(hint));
        }
    }
    if route.during.is_some() && route.during == route.outside {
        let span = item.node.span_at(&["outside"], None);
        let message =
            "a schedule is never both open and closed, so this route never applies".to_owned();
        problems.error(
            item.file,
            &span,
            message,
            Some("leave out `during` or `outside`".to_owned()),
        );
    }
    let is_unpriced = |name: &Name| {
        gateways
            .get(name)
            .is_some_and(|gateway| gateway.tariff.is_none())
    };
    if route.order == RouteOrder::Price
        && !route.gateways.is_empty()
        && route.gateways.iter().all(is_unpriced)
    {
        let span = item.node.span_at(&["order"], None);
        let message =
            "none of its gateways has a tariff, so they can't be ordered by price".to_owned();
        problems.warning(
            item.file,
            &span,
            message,
            Some("add tariff to the gateways".to_owned()),
        );
    }
}

/// Reports gateway tariffs in different currencies, whose prices can't be compared.
fn check_currencies(loaded: &Loaded, problems: &mut Problems<'_>) {
    let currency = |tariff: &Name| {
        loaded.items.iter().find_map(|item| match &item.resource {
            Resource::Tariff(found) if found.name == *tariff => Some(found.currency.as_str()),
            _ => None,
        })
    };
    let mut priced = loaded.items.iter().filter_map(|item| match &item.resource {
        Resource::Gateway(gateway) => Some((item, gateway, currency(gateway.tariff.as_ref()?)?)),
        _ => None,
    });
    let Some((_, first, expected)) = priced.next() else {
        return;
    };
    for (item, _, found) in priced.filter(|(_, _, found)| *found != expected) {
        let span = item.node.span_at(&["tariff"], None);
        let message = format!(
            "this tariff is in {found}, that of gateway `{}` in {expected}",
            first.name
        );
        let hint = "prices of carriers are compared, so all need one currency".to_owned();
        problems.error(item.file, &span, message, Some(hint));
    }
}
