//! Carrier order: by route, by price, and by the gateways' settings. Expected prices are for three minutes.

use crate::fixture::{Set, gateway, name, spec, tenant, trunk};
use crate::model::resource::{Gateway, Money, Rate, Resource, Tariff, Trunk};
use crate::model::resources::{ApplyError, Resources};
use crate::model::route::{Route, RouteOrder};
use crate::routing::carriers::Carried;
use crate::value::name::Name;
use crate::value::party::Party;

fn tariff(text: &str, currency: &str, rates: &[(&str, &str)]) -> Resource {
    let rate = |&(prefix, per_minute): &(&str, &str)| Rate {
        incoming: false,
        prefix: (*prefix).into(),
        per_minute: Money::parse(per_minute).expect("an amount").into(),
        setup: Money::default().into(),
        ..Default::default()
    };
    let name = name(text);
    let rates = rates.iter().map(rate).collect();
    Resource::Tariff(Tariff {
        name,
        currency: currency.to_owned(),
        increments: [1, 1],
        rates,
        ..Default::default()
    })
}

/// A carrier with its target at 192.0.2.N, and what it charges.
fn priced(text: &str, last: u8, tariff: Option<&str>) -> Gateway {
    Gateway {
        tariff: tariff.map(name),
        takes_extensions: true,
        ..gateway(text, &format!("sip:192.0.2.{last}"), &[])
    }
}

fn route(text: &str, prefixes: &[&str], gateways: &[&str]) -> Route {
    let prefixes = prefixes.iter().map(|prefix| (*prefix).to_owned()).collect();
    Route {
        prefixes,
        gateways: gateways.iter().map(|gateway| name(gateway)).collect(),
        ..Route::new(name(text))
    }
}

fn with(gateways: Vec<Gateway>, more: Vec<Resource>) -> Result<Resources, ApplyError> {
    let mut resources = Resources::clone(&Set::new().trunk(trunk("pbx", "10.0.0.0/8")).build());
    let gateways = gateways
        .into_iter()
        .map(|gateway| Resource::Gateway(Box::new(gateway)));
    resources.apply(more.into_iter().chain(gateways).collect())?;
    Ok(resources)
}

fn carriers<'a>(
    resources: &'a Resources,
    tenant: Option<&str>,
    called: &str,
    draw: u64,
) -> Vec<crate::Carried<'a>> {
    let trunk = crate::Trunk {
        tenant: tenant.map(name),
        ..Default::default()
    };
    let called = crate::DialPlan::new(resources, &trunk).target(called);
    resources
        .gate()
        .carriers(&trunk, &called, crate::Routing::drawn(draw))
        .into_vec()
}

fn order(resources: &Resources, tenant: Option<&str>, called: &str) -> Vec<String> {
    let carried = carriers(resources, tenant, called, 1);
    carried
        .iter()
        .map(|carried| carried.gateway.name.to_string())
        .collect()
}

#[test]
fn the_cheapest_carrier_is_tried_first_and_the_next_when_it_fails() {
    let tariffs = vec![
        tariff("dear", "EUR", &[("+31", "0.03"), ("+49", "0.01")]),
        tariff(
            "cheap",
            "EUR",
            &[("+31", "0.02"), ("+49", "0.02"), ("+4915", "0.005")],
        ),
    ];
    let mut narrow = priced("narrow", 3, None);
    narrow.prefixes = vec!["+31".to_owned()];
    let gateways = vec![
        priced("a", 1, Some("dear")),
        priced("b", 2, Some("cheap")),
        narrow,
        priced("any", 4, None),
    ];
    let resources = with(gateways, tariffs).unwrap();
    // Those whose price is known, then by prefix.
    assert_eq!(
        order(&resources, None, "+31201234567"),
        ["b", "a", "narrow", "any"]
    );
    assert_eq!(order(&resources, None, "+49301234567"), ["a", "b", "any"]);
    // The rate of the longest prefix counts.
    assert_eq!(order(&resources, None, "+4915112345678"), ["b", "a", "any"]);
    // Without a rate for the country a carrier is as good as one without a tariff.
    let mut french = order(&resources, None, "+33123456789");
    french.sort_unstable();
    assert_eq!(french, ["a", "any", "b"]);
    assert!(
        carriers(&resources, None, "+33123456789", 1)
            .iter()
            .all(|carried| carried.price.is_none())
    );
    let party = Party::Trunk {
        name: name("pbx"),
        account: None,
    };
    let plan = resources.plan(&party, "+31201234567", 1).unwrap();
    let first = ["sip:+31201234567@192.0.2.2", "sip:+31201234567@192.0.2.1"];
    assert_eq!(
        plan.targets
            .iter()
            .take(2)
            .map(|target| target.uri.as_str())
            .collect::<Vec<_>>(),
        first
    );
    let prices: Vec<_> = carriers(&resources, None, "+31201234567", 1)
        .iter()
        .map(|carried| carried.price)
        .collect();
    assert_eq!(
        prices,
        [Some(Money(60_000)), Some(Money(90_000)), None, None],
        "3 × 0.02, 3 × 0.03"
    );
}

/// Set-up and increments count: 3 × 0.01 + 0.05 is more than 3 × 0.02.
#[test]
fn prices_are_those_of_a_whole_call() {
    let mut setup = tariff("setup", "EUR", &[("+31", "0.01")]);
    let Resource::Tariff(deck) = &mut setup else {
        panic!("a tariff")
    };
    deck.rates = deck
        .rates
        .iter()
        .map(|rate| Rate {
            setup: Money::parse("0.05").unwrap().into(),
            ..rate.clone()
        })
        .collect();
    let tariffs = vec![setup, tariff("plain", "EUR", &[("+31", "0.02")])];
    let gateways = vec![priced("a", 1, Some("setup")), priced("b", 2, Some("plain"))];
    assert_eq!(
        order(&with(gateways, tariffs).unwrap(), None, "+31201234567"),
        ["b", "a"]
    );
}

#[test]
fn equal_prices_share_by_weight_and_priority_comes_before_price() {
    let tariffs = || {
        vec![
            tariff("one", "EUR", &[("+31", "0.02")]),
            tariff("two", "EUR", &[("31", "0.02")]),
            tariff("low", "EUR", &[("+31", "0")]),
        ]
    };
    let with_third = |third: Gateway| {
        let mut heavy = priced("heavy", 2, Some("two"));
        heavy.weight = 300;
        with(
            vec![priced("light", 1, Some("one")), heavy, third],
            tariffs(),
        )
        .unwrap()
    };
    let mut backup = priced("backup", 3, Some("low"));
    backup.priority = 20;
    let resources = with_third(backup);
    let first = |draw| {
        carriers(&resources, None, "+31201234567", draw)[0]
            .gateway
            .name
            .clone()
    };
    let heavy = (0..1_000)
        .filter(|draw| first(*draw) == name("heavy"))
        .count();
    // 300 of 400, of a thousand draws: three standard deviations are 41.
    assert!((709..=791).contains(&heavy), "{heavy} of 1,000");
    assert_eq!(
        order(&resources, None, "+31201234567")[2],
        "backup",
        "though it costs nothing"
    );
    assert_eq!(
        order(
            &with_third(priced("free", 3, Some("low"))),
            None,
            "+31201234567"
        )[0],
        "free"
    );
}

/// The price by the table is the price by the tariff, whichever way its prefixes are written.
#[test]
fn a_carriers_price_comes_from_its_tariff() {
    let rates = [
        ("+31", "0.1"),
        ("31", "0.2"),
        ("316", "0.3"),
        ("+3161", "0.4"),
        ("112", "0.5"),
        ("3", "0.6"),
    ];
    let resources = with(
        vec![priced("a", 1, Some("t"))],
        vec![tariff("t", "EUR", &rates)],
    )
    .unwrap();
    for (called, expected) in [
        ("+31201234567", Some("0.3")),
        ("+31622222222", Some("0.9")),
        ("+31612222222", Some("1.2")),
        ("3120", Some("0.6")),
        ("112", Some("1.5")),
        ("+32201234567", Some("1.8")),
        ("+49301234567", None),
        ("reception", None),
    ] {
        let carried = carriers(&resources, None, called, 1);
        assert_eq!(
            carried[0].price.map(|price| price.to_string()).as_deref(),
            expected,
            "{called}"
        );
        let call = crate::Rated {
            matching: crate::Matching::ByForm,
            direction: crate::Direction::Out,
            to: called,
            canonical: None,
            lasted_ms: Some(180_000),
            caller: "",
            at: machine::WallTime(0),
        };
        let rated = resources.tariffs["t"]
            .price(call)
            .and_then(|price| price.amount);
        assert_eq!(carried[0].price, rated, "{called}");
    }
}

#[test]
fn the_route_with_the_longest_prefix_decides_alone() {
    let gateways = || {
        vec![
            priced("a", 1, None),
            priced("b", 2, Some("t")),
            priced("c", 3, Some("u")),
        ]
    };
    let prices = [
        tariff("t", "EUR", &[("+31", "0.03")]),
        tariff("u", "EUR", &[("+31", "0.02")]),
    ];
    let cheapest = Route {
        order: RouteOrder::Price,
        ..route("nl", &["+31", "+32"], &["a", "b", "c"])
    };
    let routes = [
        cheapest,
        route("mobile", &["+316"], &["c", "a"]),
        route("rest", &[], &["b"]),
    ];
    let more = prices
        .into_iter()
        .chain(routes.into_iter().map(Resource::Route))
        .collect();
    let resources = with(gateways(), more).unwrap();
    assert_eq!(order(&resources, None, "+31612345678"), ["c", "a"]);
    assert_eq!(order(&resources, None, "+31201234567"), ["c", "b", "a"]);
    assert_eq!(order(&resources, None, "+49301234567"), ["b"]);
    let carried = carriers(&resources, None, "+31612345678", 1);
    let Carried { route, prefix, .. } = carried[0];
    assert_eq!(
        (route.map(|route| route.name.as_str()), prefix),
        (Some("mobile"), "+316")
    );
    // A number that no gateway carries is unknown.
    let mobile = vec![Resource::Route(self::route("mobile", &["+316"], &["c"]))];
    let resources = with(
        vec![Gateway {
            prefixes: vec!["+31".to_owned()],
            ..priced("c", 3, None)
        }],
        mobile,
    )
    .unwrap();
    assert_eq!(order(&resources, None, "+49301234567"), [""; 0]);
}

#[test]
fn a_route_shares_by_weight() {
    let mut heavy = priced("heavy", 1, None);
    heavy.weight = 300;
    let shared = Route {
        order: RouteOrder::Weight,
        ..route("all", &[], &["light", "heavy"])
    };
    let resources = with(
        vec![heavy, priced("light", 2, None)],
        vec![Resource::Route(shared)],
    )
    .unwrap();
    let first = |draw| {
        carriers(&resources, None, "+31201234567", draw)[0]
            .gateway
            .name
            .clone()
    };
    let heavy = (0..1_000)
        .filter(|draw| first(*draw) == name("heavy"))
        .count();
    assert!((709..=791).contains(&heavy), "{heavy} of 1,000");
}

/// FL9: a customer's own route comes first, and may name its own and shared carriers.
#[test]
fn fl9_a_tenants_route_is_for_its_calls_alone() {
    let owned = |text: &str| {
        let mut trunk = trunk(text, "10.1.0.0/16");
        trunk.tenant = Some(name("house"));
        trunk
    };
    let mut own = priced("own", 1, None);
    own.tenant = Some(name("house"));
    let mut mine = route("mine", &["+31"], &["shared", "own"]);
    mine.tenant = Some(name("house"));
    let others = route("others", &["+31"], &["other"]);
    let house: Vec<Resource> = vec![
        Resource::Tenant(Box::new(tenant("house", "1"))),
        Resource::Trunk(Box::new(owned("office"))),
        Resource::Route(mine),
        Resource::Route(others),
    ];
    let gateways = vec![own, priced("shared", 2, None), priced("other", 3, None)];
    let resources = with(gateways, house).unwrap();
    assert_eq!(
        order(&resources, Some("house"), "+31201234567"),
        ["shared", "own"]
    );
    assert_eq!(order(&resources, None, "+31201234567"), ["other"]);
    // For other numbers its own gateway, as before.
    assert_eq!(order(&resources, Some("house"), "+49301234567"), ["own"]);
}

#[test]
fn ambiguous_routing_is_refused() {
    let house = || Resource::Tenant(Box::new(tenant("house", "1")));
    let own = || Gateway {
        tenant: Some(name("house")),
        ..priced("own", 1, None)
    };
    let foreign = with(
        vec![own()],
        vec![house(), Resource::Route(route("r", &[], &["own"]))],
    );
    let route_name: Name = name("r");
    let gateway = name("own");
    let tenant = name("house");
    assert_eq!(
        foreign.unwrap_err(),
        ApplyError::ForeignGateway {
            route: route_name,
            gateway,
            tenant
        }
    );

    let routes = |first: &[&str], second: &[&str]| {
        let pair = [route("r", first, &["a"]), route("s", second, &["a"])].map(Resource::Route);
        with(vec![priced("a", 1, None)], pair.into()).map(drop)
    };
    let shared = |prefix: &str| {
        Err(ApplyError::SharedPrefix {
            prefix: prefix.to_owned(),
            first: name("r"),
            second: name("s"),
        })
    };
    assert_eq!(routes(&["+31", "+32"], &["+32"]), shared("+32"));
    assert_eq!(routes(&[], &[]), shared(""));
    assert_eq!(routes(&["+31"], &["+32"]), Ok(()));

    let money = |second: &str| {
        let tariffs = vec![tariff("e", "EUR", &[]), tariff("d", second, &[])];
        with(
            vec![priced("a", 1, Some("e")), priced("b", 2, Some("d"))],
            tariffs,
        )
        .map(drop)
    };
    assert_eq!(
        money("USD"),
        Err(ApplyError::Currencies {
            first: name("a"),
            second: name("b")
        })
    );
    assert_eq!(money("EUR"), Ok(()));
}

/// Each party gets a number in its own format; emergency numbers stay as dialled.
#[test]
fn called_numbers_are_sent_as_each_side_wants_them() {
    let sent = |pairs: &[(&str, &str)]| {
        pairs
            .iter()
            .map(|(a, b)| ((*a).to_owned(), (*b).to_owned()))
            .collect()
    };
    let mut first = priced("a", 1, None);
    first.settings.identity.sent_prefixes = sent(&[("+31", "0"), ("+", "00"), ("", "9")]);
    let second = Gateway {
        priority: 20,
        ..priced("b", 2, None)
    };
    let mut desk: Trunk = trunk("desk", "10.2.0.0/16");
    desk.settings.identity.sent_prefixes = sent(&[("+3120", "")]);
    desk.settings.delivery.targets = vec![spec("sip:192.0.2.9"), spec("trunk:desk2:+31201110001")];
    let more = vec![
        Resource::Trunk(Box::new(desk)),
        Resource::Trunk(Box::new(trunk("desk2", "10.3.0.0/16"))),
        Resource::Number(crate::fixture::number("+31201110001", "desk")),
        Resource::Emergency(crate::model::resource::Emergency {
            numbers: vec!["112".to_owned()],
            gateways: vec![name("a")],
        }),
    ];
    let resources = with(vec![first, second], more).unwrap();
    let uris = |called: &str| {
        let party = Party::Trunk {
            name: name("pbx"),
            account: None,
        };
        let plan = resources.plan(&party, called, 1).unwrap();
        plan.targets
            .into_iter()
            .map(|target| target.uri)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        uris("+31201234567"),
        ["sip:0201234567@192.0.2.1", "sip:+31201234567@192.0.2.2"]
    );
    assert_eq!(
        uris("+49301234567"),
        ["sip:0049301234567@192.0.2.1", "sip:+49301234567@192.0.2.2"]
    );
    assert_eq!(uris("101"), ["sip:9101@192.0.2.1", "sip:101@192.0.2.2"]);
    assert_eq!(uris("112"), ["sip:112@192.0.2.1"]);
    // A number that a target names is that one, exactly.
    assert_eq!(
        uris("+31201110001"),
        ["sip:1110001@192.0.2.9", "sip:+31201110001@127.0.0.2:5080"]
    );
}
