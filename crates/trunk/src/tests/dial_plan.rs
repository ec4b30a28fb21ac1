//! Classes and canonical forms of dialled numbers. Expected values are those of the national numbering plans.

use crate::fixture::{gateway, name, number, spec, trunk};
use crate::settings::NumberFormat;
use crate::{
    DialPlan, Emergency, Given, ListChange, ListId, ListKind, Matching, Party, Pattern, Plan, Rate,
    Rating, Received, Reject, Resource, Resources, Route, Routing, Tariff, Tenant, Trunk,
    UnitPrice,
};

/// A trunk `pbx` with a Dutch number, and a carrier for all numbers.
fn resources(change: impl FnOnce(&mut Trunk), more: Vec<Resource>) -> Resources {
    let mut pbx = trunk("pbx", "10.0.0.0/8");
    change(&mut pbx);
    let own = vec![
        Resource::Trunk(Box::new(pbx)),
        Resource::Number(number("+31201234567", "pbx")),
        carrier("any", &[]),
    ];
    let mut resources = Resources::default();
    resources.apply([own, more].concat()).unwrap();
    resources
}

fn carrier(name: &str, prefixes: &[&str]) -> Resource {
    Resource::Gateway(Box::new(gateway(
        name,
        &format!("sip:{name}.example.net"),
        prefixes,
    )))
}

fn emergency(number: &str, gateway: &str) -> Resource {
    Resource::Emergency(Emergency {
        numbers: vec![number.into()],
        gateways: vec![name(gateway)],
    })
}

fn tariff(priced: &[&str], blocked: &[&str]) -> Resource {
    let rate = |prefix: &&str| Rate {
        prefix: (*prefix).into(),
        per_minute: UnitPrice(1),
        blocked: blocked.contains(prefix),
        ..Rate::default()
    };
    let rates = priced.iter().chain(blocked).map(rate).collect();
    Resource::Tariff(Tariff {
        name: name("t"),
        currency: "EUR".into(),
        rates,
        ..Tariff::default()
    })
}

fn plan(resources: &Resources, called: &str) -> Result<Plan, Reject> {
    resources.plan(
        &Party::Trunk {
            name: name("pbx"),
            account: None,
        },
        called,
        1,
    )
}

/// The Request-URIs without scheme and domain, behind `!` for an emergency call.
fn route(resources: &Resources, called: &str) -> String {
    let Ok(plan) = plan(resources, called) else {
        return "refused".into();
    };
    let uris: Vec<_> = plan
        .targets
        .iter()
        .map(|target| target.uri[4..].replace(".example.net", ""))
        .collect();
    format!(
        "{}{}",
        if plan.emergency { "!" } else { "" },
        uris.join(" ")
    )
}

#[test]
fn each_way_of_dialling_gives_one_canonical_number() {
    for (country, expected, spellings) in [
        (
            "",
            "+5352345678",
            "005352345678 0115352345678 00115352345678 5352345678 005352345678# *67005352345678 +53052345678",
        ),
        ("", "+535234567899", "00535234567899 011535234567899"),
        (
            "NL",
            "+31612345678",
            "0612345678 0031612345678 31612345678 #31#0612345678 00310612345678 +31612345678#",
        ),
        ("NL", "+5352345678", "005352345678 0115352345678 5352345678"),
        ("NL", "+31113234567", "0113234567"),
        ("DE", "+31612345678", "0031612345678 31612345678"),
        ("GB", "+441153456789", "01153456789 441153456789"),
        ("US", "+16465551234", "6465551234 16465551234 *676465551234"),
        ("US", "+5352345678", "0115352345678 5352345678"),
        ("AU", "+12025550100", "001112025550100"),
        ("AU", "+611800551800", "1800551800"),
        ("FR", "+262692123456", "0692123456"),
        ("RE", "+33612345678", "0612345678"),
        ("NL", "+319001234", "09001234 319001234 +00319001234"),
        ("JP", "+31612345678", "01031612345678"),
        ("RU", "+74951234567", "84951234567"),
        ("RU", "+31612345678", "81031612345678"),
        ("IT", "+390612345678", "0612345678 00390612345678"),
        ("IT", "+393931234567", "3931234567 393931234567"),
        ("IN", "+919876543210", "9876543210 09876543210 919876543210"),
        ("AR", "+5491123456789", "0111523456789"),
        ("HU", "+36201234567", "06201234567 +3606201234567"),
        ("IE", "+3531520123456", "1520123456"),
        ("FI", "+5352345678", "9905352345678"),
        ("GL", "+299321000", "321000"),
        ("BF", "+22607123456", "07123456 0022607123456"),
        // The tables lack these ranges.
        ("FR", "+33712340001", "0712340001 #31#0712340001"),
        ("GB", "+442212345678", "02212345678"),
        ("FR", "071234000", "071234000"),
        // Without a country, an area code or enough digits, a number stays as it is.
        ("", "0612345678", "0612345678"),
        ("US", "5550100", "5550100"),
        ("DE", "4912345", "4912345"),
        ("NL", "3120", "3120"),
        ("NL", "*21*0612345678#", "*21*0612345678#"),
    ] {
        let trunk = Trunk {
            country: Some(country.into()),
            ..Trunk::default()
        };
        for spelling in spellings.split(' ') {
            let called = DialPlan::new(&Resources::default(), &trunk)
                .dialled(spelling)
                .unwrap();
            assert_eq!(
                (called.canonical(), called.number.as_str()),
                (expected, spelling),
                "in {country}"
            );
        }
    }
}

#[test]
fn rules_routes_and_rates_see_the_canonical_number_and_the_carrier_the_dialled_one() {
    let more = vec![tariff(&["+31"], &["+31906"]), carrier("mobile", &["+316"])];
    let mut resources = resources(
        |pbx| {
            pbx.tariff = Some(name("t"));
            pbx.refuse_unrated = true;
            pbx.settings.destinations.deny_prefixes = vec!["+31900".into()];
        },
        more,
    );
    let list = ListId {
        tenant: None,
        kind: ListKind::Destinations,
    };
    resources.blocklists.change(&ListChange {
        list,
        add: vec![Pattern::parse("+31909*", None).unwrap()],
        remove: vec![],
    });
    for prefix in ["+31", "0031", "31", "0"] {
        let call = |national: &str| plan(&resources, &format!("{prefix}{national}"));
        let mobile = call("612345678").unwrap();
        assert_eq!(
            mobile.targets[0].uri,
            format!("sip:{prefix}612345678@mobile.example.net")
        );
        assert_eq!(
            mobile
                .rating
                .as_deref()
                .and_then(Rating::canonical)
                .unwrap_or(&mobile.called),
            "+31612345678"
        );
        assert!(
            matches!(call("9001234567"), Err(Reject::Destination { .. })),
            "{prefix}"
        );
        assert!(
            matches!(call("9061234567"), Err(Reject::RateBlocked { .. })),
            "{prefix}"
        );
        assert!(
            matches!(call("9091234567"), Err(Reject::BlockedDestination { .. })),
            "{prefix}"
        );
        assert_eq!(
            call("201234567").unwrap().targets[0].uri,
            "sip:+31201234567@127.0.0.2:5080"
        );
    }
}

#[test]
fn a_prefix_in_dialled_form_comes_first_and_a_block_of_either_form_holds() {
    let more = vec![
        tariff(&["00", "06", "+31", "+3161"], &["+53"]),
        carrier("dialled", &["0"]),
        carrier("nl", &["+316"]),
    ];
    let resources = resources(|pbx| pbx.tariff = Some(name("t")), more);
    let rate = |written: &str| {
        let called = DialPlan::new(&resources, &resources.trunks["pbx"]).target(written);
        resources.tariffs["t"]
            .price(Routing::drawn(1).leg(&called))
            .unwrap()
            .destination
            .unwrap()
    };
    assert_eq!(
        ["0612345678", "0301234567", "004930123456", "005352345678"].map(rate),
        ["06", "+31", "00", "+53"]
    );
    assert_eq!(
        route(&resources, "0612345678"),
        "0612345678@dialled 0612345678@nl 0612345678@any"
    );
}

#[test]
fn emergency_numbers_need_no_configuration_and_pass_every_rule() {
    let strict = |pbx: &mut Trunk| {
        pbx.suspended = true;
        pbx.settings.identity.number_format = NumberFormat::PlusE164;
        pbx.settings.destinations.pstn = false;
        pbx.settings.delivery.max_duration = std::time::Duration::from_secs(60);
    };
    let plain = resources(strict, vec![]);
    for (called, expected) in [
        ("911", "!911@any"),
        ("999", "refused"),
        ("*67911", "!911@any"),
        ("0031112", "!112@any"),
        ("urn:service:sos", "!112@any"),
        ("15", "refused"),
    ] {
        assert_eq!(route(&plain, called), expected, "{called}");
    }
    assert!(plan(&plain, "112").unwrap().max_duration.as_secs() >= 3_600);
    let listed = resources(
        strict,
        vec![carrier("psap", &["+999"]), emergency("15", "psap")],
    );
    for (called, expected) in [
        ("15", "!15@psap"),
        ("112", "!112@psap 112@any"),
        ("999", "refused"),
    ] {
        assert_eq!(route(&listed, called), expected, "{called}");
    }
}

#[test]
fn an_emergency_call_from_an_extension_presents_the_trunks_number() {
    let resources = resources(|_| {}, vec![emergency("112", "any")]);
    let shown = |called: &str, user: &str| {
        let from = Given {
            user,
            display: None,
        };
        let received = Received {
            pai: None,
            rpid: None,
            preferred: [None; 2],
            from,
            to_user: called,
            privacy: None,
        };
        DialPlan::new(&resources, &resources.trunks["pbx"])
            .emergency_caller(called, &received)
            .number
    };
    assert_eq!(shown("112", "204"), "+31201234567");
    assert_eq!(shown("112", "+31307654321"), "+31307654321");
    assert_eq!(shown("911", "+31307654321"), "+31201234567");
}

#[test]
fn a_country_brings_its_emergency_numbers_and_public_short_numbers() {
    for (country, called, expected) in [
        ("NZ", "111", "!111@any"),
        ("FR", "15", "!15@any"),
        ("IN", "100", "!100@any"),
        ("US", "urn:service:sos", "!911@us 911@any"),
        ("US", "988", "988@us 988@any"),
        ("US", "211", "211@us 211@any"),
        ("DE", "116117", "116117@any"),
        ("GB", "111", "111@any"),
        ("US", "1911", "!911@us 911@any"),
        ("GB", "118118", "refused"),
        ("DE", "988", "refused"),
        ("US", "110", "refused"),
        ("US", "2001", "refused"),
    ] {
        let tenant = Tenant {
            name: name("acme"),
            country: Some(country.into()),
            ..Tenant::default()
        };
        let resources = resources(
            |pbx| {
                pbx.tenant = Some(name("acme"));
                pbx.settings.identity.number_format = NumberFormat::E164;
                pbx.settings.destinations.allow_countries = vec![country.into()];
                pbx.settings.destinations.deny_prefixes = vec!["+98".into()];
            },
            vec![
                Resource::Tenant(Box::new(tenant)),
                carrier("us", &["+1"]),
                carrier("area", &["+19", "+331", "+491"]),
            ],
        );
        assert_eq!(route(&resources, called), expected, "{called} in {country}");
        assert!(
            !expected.starts_with('!') || DialPlan::may_be_emergency(&resources, called),
            "{called}"
        );
    }
}

#[test]
fn only_the_customers_own_extension_hides_a_public_short_number() {
    let other = Resource::Trunk(Box::new(trunk("other", "172.16.0.0/12")));
    let extensions = [
        ("+211", "pbx"),
        ("+911", "pbx"),
        ("+988", "other"),
        ("+112", "other"),
    ];
    let more = extensions
        .into_iter()
        .map(|(e164, owner)| Resource::Number(number(e164, owner)))
        .chain([other]);
    let resources = resources(|pbx| pbx.country = Some("US".into()), more.collect());
    assert_eq!(
        ["211", "911", "988", "112"].map(|called| route(&resources, called)),
        ["+211@127.0.0.2:5080", "!911@any", "988@any", "!112@any"]
    );
}

#[test]
fn a_forwarded_leg_is_classified_like_a_dialled_one() {
    let resources = resources(
        |pbx| {
            pbx.country = Some("NL".into());
            pbx.tariff = Some(name("t"));
            pbx.refuse_unrated = true;
            pbx.settings.delivery.targets = ["005352345678", "1888", "0612345678", "116111", "112"]
                .map(|to| spec(&format!("sip:{to}@any.example.net")))
                .into();
        },
        vec![tariff(&["+31"], &["+53"])],
    );
    let plan = resources
        .plan(&Party::Gateway { name: name("any") }, "+31201234567", 1)
        .unwrap();
    let legs = plan
        .targets
        .into_iter()
        .map(|target| target.forwarded.unwrap());
    let legs: Vec<_> = legs.map(|leg| (leg.called, *leg.rating.unwrap())).collect();
    let mobile = Rating::Canonical("+31612345678".into());
    assert_eq!(
        legs,
        [
            ("0612345678".into(), mobile),
            ("116111".into(), Rating::Exempt),
            ("112".into(), Rating::Exempt)
        ]
    );
}

#[test]
fn an_uncertain_reading_refuses_a_call_but_never_prices_it() {
    for (country, blocked, other) in [
        ("NL", "090012345678901", "061234567890123"),
        ("NL", "0900123", "0612345"),
        ("NL", "011535234567899", "01131612345678999"),
        ("NL", "53523456789999", "31612345678999"),
        ("US", "015352345678", "02025550100"),
        ("DE", "01033005352345678", "010330033142345678"),
        ("GB", "141005352345678", "1410031612345678"),
        ("US", "10102880115352345678", "101028801131612345678"),
        ("US", "101028818765551234", "101028812025550100"),
        ("US", "1010288015352345678", "10102880131612345678"),
        ("US", "101028808765551234", "101028802025550100"),
        ("ES", "8031234561", "9123456781"),
    ] {
        let resources = resources(
            |pbx| {
                pbx.country = Some(country.into());
                pbx.tariff = Some(name("t"));
                pbx.refuse_unrated = true;
            },
            vec![tariff(
                &["+1", "+31", "+44", "+49"],
                &["+53", "+31900", "+1876", "+34803"],
            )],
        );
        assert!(
            matches!(plan(&resources, blocked), Err(Reject::RateBlocked { .. })),
            "{blocked}"
        );
        assert!(
            matches!(plan(&resources, other), Err(Reject::NoRate { .. })),
            "{other}"
        );
    }
}

#[test]
fn a_national_number_is_not_denied_as_a_foreign_one_and_a_dialled_block_holds() {
    let resources = resources(
        |pbx| {
            pbx.country = Some("US".into());
            pbx.tariff = Some(name("t"));
            pbx.settings.destinations.deny_prefixes = vec!["+212".into(), "900".into()];
        },
        vec![tariff(&["+31"], &["011"])],
    );
    let routes =
        ["2125550100", "9005550100", "01131612345678"].map(|called| route(&resources, called));
    assert_eq!(routes, ["2125550100@any", "refused", "refused"]);
}

#[test]
fn beside_an_older_node_a_call_that_would_be_recorded_without_a_price_is_unrated() {
    let resources = resources(
        |pbx| {
            pbx.tariff = Some(name("t"));
            pbx.refuse_unrated = true;
        },
        vec![tariff(&["+31"], &[])],
    );
    let party = Party::Trunk {
        name: name("pbx"),
        account: None,
    };
    let plan = |called| {
        resources.plan_with(
            &party,
            called,
            Routing {
                features: crate::Features {
                    has_ratings: false,
                    ..crate::Features::ALL
                },
                ..Routing::drawn(1)
            },
        )
    };
    assert!(matches!(plan("0031612345678"), Err(Reject::NoRate { .. })));
    assert_eq!(plan("112").unwrap().rating, None);
}

#[test]
fn an_emergency_number_is_found_behind_the_prefix_that_the_pbx_dials() {
    let plain = resources(|_| {}, vec![]);
    let outside_line = resources(
        |pbx| pbx.settings.identity.dial_prefixes = [("90".into(), "+31".into())].into(),
        vec![],
    );
    let without_plus = resources(
        |pbx| pbx.settings.identity.number_format = NumberFormat::E164,
        vec![],
    );
    for (resources, called) in [(outside_line, "9112"), (without_plus, "31112")] {
        assert_eq!(
            [route(&resources, called), route(&plain, called)],
            ["!112@any", "refused"]
        );
        assert!(DialPlan::may_be_emergency(&resources, called));
    }
}

#[test]
fn a_forward_to_an_extension_does_not_call_the_emergency_service_of_the_same_number() {
    let forwarded = crate::Number {
        delivery: vec![spec("number:+110")],
        ..number("+31201234567", "pbx")
    };
    let more = vec![
        emergency("110", "any"),
        Resource::Number(forwarded),
        Resource::Number(number("+110", "pbx")),
    ];
    let resources = resources(|_| {}, more);
    assert_eq!(
        [route(&resources, "+31201234567"), route(&resources, "110")],
        ["+110@127.0.0.2:5080", "!110@any"]
    );
}

#[test]
fn a_zero_is_an_outside_line_only_if_national_numbers_have_a_second_one() {
    for (meaning, expected) in [
        ("+49", ["!112@any", "!110@any", "116117@any"]),
        ("+", ["refused", "refused", "0116117@any"]),
    ] {
        let resources = resources(
            |pbx| {
                pbx.country = Some("DE".into());
                pbx.settings.identity.dial_prefixes = [("00".into(), meaning.into())].into();
            },
            vec![],
        );
        assert_eq!(
            ["0112", "0110", "0116117"].map(|called| route(&resources, called)),
            expected
        );
        assert!(DialPlan::may_be_emergency(&resources, "0110"));
    }
}

#[test]
fn fl20_a_fallout_number_in_national_form_reaches_the_queue_unchanged() {
    let resources = resources(
        |pbx| pbx.settings.destinations.fallout = vec!["+31201234567".into(), "0201234567".into()],
        Vec::new(),
    );
    for (dialled, user) in [
        ("0201234567", "0201234567"),
        ("0031201234567", "+31201234567"),
    ] {
        let route = route(&resources, dialled);
        assert!(route.starts_with(&format!("{user}@")), "{dialled}: {route}");
    }
}

fn with_country(country: &str, more: Vec<Resource>) -> Resources {
    resources(|pbx| pbx.country = Some(country.into()), more)
}

#[test]
fn without_a_country_the_trunks_own_numbers_decide_which_emergency_numbers_it_has() {
    for (own, emergency, other) in [
        ("+358912345678", "112", "118"),
        ("+442079460000", "999", "110"),
        ("+81312345678", "118", "999"),
    ] {
        let by_caller_id = resources(
            |pbx| (pbx.suspended, pbx.default_caller_id) = (true, Some(own.into())),
            vec![],
        );
        let mut by_number = Resources::default();
        let pbx = Trunk {
            suspended: true,
            ..trunk("pbx", "10.0.0.0/8")
        };
        by_number
            .apply(vec![
                Resource::Trunk(Box::new(pbx)),
                Resource::Number(number(own, "pbx")),
                carrier("any", &[]),
            ])
            .unwrap();
        for resources in [by_caller_id, by_number] {
            assert_eq!(route(&resources, emergency), format!("!{emergency}@any"));
            assert_eq!(route(&resources, other), "refused", "{other} from {own}");
            assert!(
                DialPlan::may_be_emergency(&resources, emergency)
                    && !DialPlan::may_be_emergency(&resources, "15")
            );
        }
    }
}

#[test]
fn a_service_urn_becomes_the_number_of_that_service() {
    for (country, service, expected) in [
        ("JP", "sos.ambulance", "119"),
        ("JP", "sos.police", "110"),
        ("SG", "sos", "999"),
        ("SG", "sos.fire", "995"),
        ("AU", "sos", "000"),
        ("KR", "sos.ambulance", "119"),
        ("NL", "sos.fire", "112"),
        ("DE", "sos.police", "110"),
        ("DE", "sos.fire", "112"),
        ("FR", "sos.ambulance", "15"),
        ("US", "sos.poison", "911"),
    ] {
        let called = format!("urn:service:{service}");
        assert_eq!(
            route(&with_country(country, vec![]), &called),
            format!("!{expected}@any"),
            "{country} {service}"
        );
    }
    let japanese = |pbx: &mut Trunk| pbx.default_caller_id = Some("+81312345678".into());
    let police_only = resources(japanese, vec![emergency("110", "any")]);
    assert_eq!(route(&police_only, "urn:service:sos.ambulance"), "!119@any");
}

#[test]
fn each_countrys_services_have_emergency_numbers() {
    for plan in crate::NationalPlan::all() {
        let resources = with_country(plan.country, vec![]);
        for service in ["sos", "sos.police", "sos.fire", "sos.ambulance"] {
            let number = self::plan(&resources, &format!("urn:service:{service}"))
                .unwrap()
                .called;
            assert_eq!(
                route(&resources, &number),
                format!("!{number}@any"),
                "{} {service}",
                plan.country
            );
        }
    }
}

#[test]
fn an_emergency_number_takes_the_gateway_that_was_made_for_it() {
    let route_to = |gateway: &str, prefixes: &[&str]| {
        let prefixes = prefixes.iter().map(|prefix| (*prefix).to_owned()).collect();
        Resource::Route(Route {
            name: name("r"),
            gateways: vec![name(gateway)],
            prefixes,
            ..Route::default()
        })
    };
    let named = Resource::Emergency(Emergency {
        numbers: vec![],
        gateways: vec![name("named")],
    });
    for (more, expected) in [
        (
            vec![carrier("e911", &["911"]), route_to("any", &[])],
            "!911@e911 911@any",
        ),
        (
            vec![carrier("e911", &["911"]), route_to("any", &["+1"])],
            "!911@e911 911@any",
        ),
        (
            vec![carrier("e911", &["+999"]), route_to("e911", &["911"])],
            "!911@e911",
        ),
        (
            vec![carrier("india", &["91"]), carrier("named", &["933"]), named],
            "!911@named 911@any",
        ),
    ] {
        assert_eq!(route(&with_country("US", more), "911"), expected);
    }
    for (country, number, wider) in [("AU", "000", "00"), ("NL", "112", "11")] {
        let resources = with_country(
            country,
            vec![carrier("sos", &[number]), route_to("any", &[wider])],
        );
        assert_eq!(
            route(&resources, number),
            format!("!{number}@sos {number}@any")
        );
    }
    let brazil = with_country("BR", vec![carrier("sos", &["190", "193"])]);
    assert_eq!(route(&brazil, "1932345678"), "1932345678@any");
    for (country, dialled, expected) in [("JP", "184110", "!110@any"), ("GB", "141999", "!999@any")]
    {
        assert_eq!(route(&with_country(country, vec![]), dialled), expected);
    }
    let chicago = with_country("US", vec![carrier("chicago", &["1312"])]);
    assert_eq!(
        route(&chicago, "13125550100"),
        "13125550100@chicago 13125550100@any"
    );
    let resources = with_country(
        "US",
        vec![carrier("e911", &["911"]), carrier("iran", &["98"])],
    );
    assert_eq!(
        ["911123456789", "988"].map(|called| route(&resources, called)),
        ["911123456789@any", "988@any"]
    );
}

#[test]
fn a_rate_for_a_short_number_prices_no_long_one_nor_the_reverse() {
    let price = |prefixes: &[&str], called: &str, matching| {
        let Resource::Tariff(tariff) = tariff(prefixes, &[]) else {
            unreachable!()
        };
        let call = crate::Rated {
            matching,
            ..Routing::drawn(1).rated(called)
        };
        let [whole, pinned] = [
            &tariff,
            &crate::Pricing::alone(&tariff).excerpt(called, None, matching),
        ]
        .map(|tariff| tariff.price(call).unwrap().destination);
        assert_eq!(whole, pinned);
        whole.unwrap_or_default()
    };
    assert_eq!(price(&["+1", "211"], "+211912345678", Matching::ByForm), "");
    assert_eq!(price(&["+1", "211"], "211", Matching::ByForm), "211");
    assert_eq!(
        price(&["1", "211"], "+211912345678", Matching::ByForm),
        "211",
        "no prefix has a plus"
    );
    assert_eq!(
        price(&["+1", "1345"], "+13455551234", Matching::ByForm),
        "1345"
    );
    assert_eq!(
        price(&["+61", "190"], "1902123456", Matching::ByForm),
        "190"
    );
    assert_eq!(price(&["1", "41"], "411", Matching::ByForm), "");
    assert_eq!(
        price(&["+1", "211"], "+211912345678", Matching::Specific),
        "211",
        "as release 0.4 has it"
    );
}

#[test]
fn a_branch_presents_its_own_number_in_any_form() {
    let resources = with_country("US", vec![Resource::Number(number("+13125550111", "pbx"))]);
    for user in ["+13125550111", "3125550111", "13125550111"] {
        let from = Given {
            user,
            display: None,
        };
        let received = Received {
            pai: None,
            rpid: None,
            preferred: [None; 2],
            from,
            to_user: "911",
            privacy: None,
        };
        let pbx = &resources.trunks["pbx"];
        assert_eq!(
            DialPlan::new(&resources, pbx)
                .emergency_caller("911", &received)
                .number,
            "+13125550111"
        );
        assert_eq!(
            resources.caller_from_trunk(pbx, &received).unwrap().number,
            "+13125550111"
        );
    }
}

#[test]
fn a_tenant_does_not_reach_another_tenants_extension() {
    let tenant = |tenant: &str| {
        Resource::Tenant(Box::new(Tenant {
            name: name(tenant),
            ..Tenant::default()
        }))
    };
    for (owner, is_reached) in [(Some("acme"), true), (None, true), (Some("rival"), false)] {
        let other = Trunk {
            tenant: owner.map(name),
            ..trunk("other", "172.16.0.0/12")
        };
        let more = vec![
            tenant("acme"),
            tenant("rival"),
            Resource::Trunk(Box::new(other)),
            Resource::Number(number("+204", "other")),
        ];
        let resources = resources(|pbx| pbx.tenant = Some(name("acme")), more);
        for called in ["204", "+204"] {
            assert_eq!(
                route(&resources, called),
                if is_reached {
                    "+204@127.0.0.2:5080"
                } else {
                    "refused"
                },
                "{owner:?}"
            );
        }
    }
}

#[test]
fn a_carrier_gets_a_form_that_it_reads_as_the_checked_number() {
    let dutch = [("+31", "0"), ("+", "00")];
    for (country, prefixes, dialled, expected) in [
        ("NL", &dutch[..], "+3105352345678", "05352345678"),
        ("NL", &dutch, "+31005352345678", "05352345678"),
        ("FR", &[("+33", "0")], "0712340001", "0712340001"),
        ("FR", &[("+33", "0")], "+33712340001", "0712340001"),
        ("NL", &dutch, "0612345678", "0612345678"),
        ("NL", &dutch, "0031612345678", "0031612345678"),
        ("NL", &dutch, "#31#+31612345678", "%2331%23+31612345678"),
        ("DE", &dutch, "0301234567", "0049301234567"),
        ("DE", &dutch, "*31#0301234567", "*31%230049301234567"),
        ("DE", &dutch, "01033301234567", "refused"),
        (
            "DE",
            &[("+49", "0"), ("+", "00")],
            "+491033005352345678",
            "refused",
        ),
        ("DE", &[("0", "+31")], "0301234567", "+49301234567"),
        (
            "US",
            &[("+1", ""), ("+", "011")],
            "+10115352345678",
            "refused",
        ),
        ("US", &[("+1", ""), ("+", "011")], "5550100", "5550100"),
        ("US", &[("+", "")], "2025550100", "12025550100"),
        ("US", &[("+", "")], "5550100", "refused"),
        ("US", &[], "2025550100", "2025550100"),
        ("DE", &dutch, "23456789", "refused"),
        (
            "MX",
            &[("+52", ""), ("+", "00")],
            "+5215512345678",
            "5512345678",
        ),
        ("US", &[("+", "011")], "2025550100", "2025550100"),
        ("US", &[("+1", ""), ("+", "011")], "+1411", "refused"),
        ("US", &[("+1", ""), ("+", "011")], "+19761234", "refused"),
        (
            "NL",
            &[("00", ""), ("0", "31")],
            "0301234567",
            "31301234567",
        ),
        (
            "DE",
            &[("00", ""), ("0", "31")],
            "0301234567",
            "+49301234567",
        ),
    ] {
        let mut gateway = gateway("any", "sip:any.example.net", &[]);
        gateway.settings.identity.sent_prefixes = prefixes
            .iter()
            .map(|(from, to)| ((*from).into(), (*to).into()))
            .collect();
        let mut resources = with_country(country, vec![]);
        resources
            .apply(vec![Resource::Gateway(Box::new(gateway))])
            .unwrap();
        assert_eq!(
            route(&resources, dialled).trim_end_matches("@any"),
            expected,
            "{dialled} in {country}"
        );
    }
}

/// A trunk `pbx` with neither a country nor a number.
fn without_country(change: impl FnOnce(&mut Trunk), more: Vec<Resource>) -> Resources {
    let mut resources = resources(change, more);
    let stock = crate::Number {
        trunk: None,
        ..number("+31201234567", "pbx")
    };
    resources.apply(vec![Resource::Number(stock)]).unwrap();
    resources
}

/// The numbers are those of 3GPP TS 22.101 §10.1.1.
#[test]
fn a_trunk_of_an_unknown_country_has_the_common_emergency_numbers() {
    let resources = without_country(|pbx| pbx.suspended = true, vec![]);
    for called in ["000", "08", "110", "118", "119", "999"] {
        assert_eq!(route(&resources, called), format!("!{called}@any"));
        assert!(DialPlan::may_be_emergency(&resources, called));
        assert!(DialPlan::is_emergency(&resources, &name("pbx"), called));
        assert!(!DialPlan::is_known_emergency(
            &resources,
            &name("pbx"),
            called
        ));
    }
    assert_eq!(route(&resources, "*67999#"), "!999@any");
    assert_eq!(route(&resources, "+4408"), "refused");
    let listed = without_country(|_| {}, vec![emergency("112", "any")]);
    assert_eq!(route(&listed, "999"), "999@any");
}

#[test]
fn an_extension_or_a_rule_comes_before_an_assumed_emergency_number() {
    let resources = without_country(
        |pbx| {
            pbx.tariff = Some(name("t"));
            pbx.settings.destinations.deny_prefixes = vec!["08".into(), "00".into()];
        },
        vec![
            tariff(&["118"], &["119"]),
            Resource::Number(number("+999", "pbx")),
        ],
    );
    assert_eq!(
        ["999", "08", "119", "118", "000"].map(|called| route(&resources, called)),
        [
            "+999@127.0.0.2:5080",
            "refused",
            "refused",
            "118@any",
            "!000@any"
        ]
    );
}

#[test]
fn a_setting_decides_between_an_extension_and_an_emergency_number() {
    let extensions =
        ["+128", "+139", "+140", "+144"].map(|e164| Resource::Number(number(e164, "pbx")));
    let resources = resources(
        |pbx| {
            pbx.country = Some("AT".into());
            pbx.settings.destinations.prefer_extension = vec!["140".into(), "133".into()];
            pbx.settings.destinations.prefer_emergency = vec!["144".into()];
        },
        extensions.into(),
    );
    assert_eq!(
        ["128", "140", "+43140", "133", "144"].map(|called| route(&resources, called)),
        [
            "!128@any",
            "+140@127.0.0.2:5080",
            "!140@any",
            "!133@any",
            "!144@any"
        ]
    );
    let dial_plan = DialPlan::new(&resources, &resources.trunks["pbx"]);
    assert_eq!(Vec::from_iter(dial_plan.hidden_extensions()), ["128"]);
    let pbx = &resources.trunks["pbx"];
    let unreachable = resources.gate().unreachable_emergency_numbers(pbx);
    assert!(unreachable.is_empty());
}

#[test]
fn only_an_exact_denial_takes_000_or_999_from_a_trunk_of_an_unknown_country() {
    for (denied, called, expected) in [
        ("0", "000", "!000@any"),
        ("9", "999", "!999@any"),
        ("999", "999", "refused"),
    ] {
        let resources = without_country(
            |pbx| pbx.settings.destinations.deny_prefixes = vec![denied.into()],
            vec![],
        );
        assert_eq!(route(&resources, called), expected);
    }
}
