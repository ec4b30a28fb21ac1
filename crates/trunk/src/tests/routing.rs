//! From called numbers to plans, and what follows failed attempts.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::fixture::{Set, gateway, name, number, spec, tenant, trunk};
use crate::model::reject::{DestinationRule, NumberField, Reject};
use crate::model::resources::Resources;
use crate::routing::failover::{Next, Outcome};
use crate::routing::health::TargetHealth;
use crate::routing::plan::Plan;
use crate::routing::registrations::{Registered, Registrations};
use crate::settings::{AfterProgress, Delivery, NumberFormat};
use crate::value::name::Name;
use crate::value::party::{Direction, Party, Scope, Side, Slot, Transport};
use crate::value::target::{Host, SipTarget};

fn from(text: &str) -> Party {
    Party::Trunk {
        name: name(text),
        account: None,
    }
}

fn carrier(text: &str) -> Party {
    Party::Gateway { name: name(text) }
}

fn slot(text: &str, side: Side) -> Slot {
    Slot {
        scope: Scope::Trunk(name(text)),
        side,
    }
}

fn uris(plan: &Plan) -> Vec<&str> {
    plan.targets
        .iter()
        .map(|target| target.uri.as_str())
        .collect()
}

fn plan(resources: &Resources, party: &Party, called: &str) -> Plan {
    resources.plan(party, called, 1).unwrap()
}

fn unknown(called: &str) -> Result<Plan, Reject> {
    Err(Reject::UnknownNumber {
        called: called.to_owned(),
        unmatched: 404,
    })
}

/// KW14: each of a trunk's numbers reaches it, with the number in the Request-URI.
#[test]
fn kw14_every_number_reaches_its_trunk_with_the_number_in_the_uri() {
    let resources = Set::new()
        .trunk(trunk("a", "10.0.0.0/24"))
        .number(number("+31201234567", "a"))
        .number(number("+31201234568", "a"))
        .gateway(gateway("g", "sip:192.0.2.1", &[]))
        .build();
    for called in ["+31201234567", "+31201234568"] {
        let plan = plan(&resources, &carrier("g"), called);
        assert_eq!(uris(&plan), [format!("sip:{called}@127.0.0.2:5080")]);
        assert_eq!(plan.targets[0].party, from("a"));
        assert_eq!(plan.targets[0].slots[..], [slot("a", Side::Egress)]);
        assert_eq!(
            (plan.direction, plan.slots.to_vec(), plan.windows.to_vec()),
            (Direction::In, vec![], vec![name("a")])
        );
    }
    // With or without the plus; a number that is not ours is unknown.
    assert_eq!(
        plan(&resources, &carrier("g"), "31201234567").called,
        "+31201234567"
    );
    assert_eq!(
        resources.plan(&carrier("g"), "+31201234569", 1),
        unknown("+31201234569")
    );
}

#[test]
fn a_call_from_a_trunk_leaves_by_the_longest_prefix_then_priority() {
    let mut second = gateway("second", "sip:192.0.2.2", &["+31"]);
    second.priority = 20;
    let resources = Set::new()
        .trunk(trunk("a", "10.0.0.0/24"))
        .gateway(gateway("any", "sip:192.0.2.9", &[]))
        .gateway(gateway(
            "first",
            "sip:192.0.2.1;transport=tcp",
            &["+31", "+3"],
        ))
        .gateway(second)
        .gateway(gateway("ams", "sip:192.0.2.3:5070", &["+3120"]))
        .gateway(gateway("de", "sip:192.0.2.4", &["+49"]))
        .build();
    let plan = plan(&resources, &from("a"), "+31201234567");
    assert_eq!(
        uris(&plan),
        [
            "sip:+31201234567@192.0.2.3:5070",
            "sip:+31201234567@192.0.2.1;transport=tcp",
            "sip:+31201234567@192.0.2.2",
            "sip:+31201234567@192.0.2.9",
        ]
    );
    assert_eq!(
        (plan.direction, plan.slots.to_vec()),
        (Direction::Out, vec![slot("a", Side::Ingress)])
    );
    assert_eq!(
        plan.targets[0].slots[..],
        [Slot {
            scope: Scope::Gateway(name("ams")),
            side: Side::Egress
        }],
        "gateway slots are per attempt"
    );
    assert_eq!(plan.max_duration, Duration::from_secs(4 * 3600));
}

/// FL9: a customer's PSTN calls use its own carrier, and no other customer's calls do.
#[test]
fn fl9_a_tenants_calls_leave_through_its_own_gateways() {
    let of = |tenant: &str, network: &str| {
        let mut trunk = trunk(tenant, network);
        trunk.tenant = Some(name(tenant));
        trunk
    };
    let mut own = gateway("own", "sip:192.0.2.1", &["+31", "+49"]);
    own.tenant = Some(name("a"));
    let mut failing = of("c", "10.0.3.0/24");
    (failing.tenant, failing.settings.delivery.failover) =
        (Some(name("a")), vec![spec("number:+31201111111")]);
    let resources = Set::new()
        .tenant(tenant("a", "1"))
        .tenant(tenant("b", "2"))
        .trunk(of("a", "10.0.1.0/24"))
        .trunk(of("b", "10.0.2.0/24"))
        .trunk(failing)
        .number(number("+31301111111", "a"))
        .number(number("+31302222222", "b"))
        .number(number("+31303333333", "c"))
        .gateway(own)
        .gateway(gateway("shared", "sip:192.0.2.9", &[]))
        .build();
    let ways = |from: &str, called: &str| {
        let plan = plan(&resources, &self::from(from), called);
        plan.targets
            .iter()
            .map(|target| target.party.name().to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(ways("a", "+31201234567"), ["own"]);
    assert_eq!(ways("b", "+31201234567"), ["shared"]);
    // It has none of its own there.
    assert_eq!(ways("a", "+32201234567"), ["shared"]);
    // The forwarding trunk pays for the forwarded leg.
    assert_eq!(ways("b", "+31303333333"), ["c", "own"]);
    // Its carrier brings calls to its numbers alone.
    assert!(resources.plan(&carrier("own"), "+31301111111", 1).is_ok());
    assert_eq!(
        resources.plan(&carrier("own"), "+31302222222", 1),
        unknown("+31302222222")
    );
    assert!(
        resources
            .plan(&carrier("shared"), "+31302222222", 1)
            .is_ok()
    );
}

#[test]
fn weights_share_calls_and_the_same_draw_gives_the_same_plan() {
    let weighted = |text: &str, target: &str, weight: u32| {
        let mut one = gateway(text, target, &[]);
        one.weight = weight;
        one
    };
    let resources = Set::new()
        .trunk(trunk("a", "10.0.0.0/24"))
        .gateway(weighted("three", "sip:192.0.2.3", 300))
        .gateway(weighted("one", "sip:192.0.2.1", 100))
        .gateway(weighted("never", "sip:192.0.2.9", 0))
        .build();
    let mut firsts: BTreeMap<String, u32> = BTreeMap::new();
    for draw in 0..4000 {
        let once = resources.plan(&from("a"), "+31201234567", draw).unwrap();
        assert_eq!(
            resources.plan(&from("a"), "+31201234567", draw),
            Ok(once.clone())
        );
        assert_eq!(once.targets.len(), 3, "every gateway is there, as failover");
        *firsts
            .entry(once.targets[0].party.name().to_string())
            .or_default() += 1;
    }
    // Three to one: 3,000 and 1,000 expected, four standard deviations are 110.
    assert!((2890..=3110).contains(&firsts["three"]), "{firsts:?}");
    assert_eq!(firsts.get("never"), None);
}

#[test]
fn a_call_to_one_of_our_numbers_never_leaves() {
    let resources = Set::new()
        .trunk(trunk("a", "10.0.0.0/24"))
        .trunk(trunk("b", "10.0.1.0/24"))
        .number(number("+31201234567", "b"))
        .gateway(gateway("g", "sip:192.0.2.1", &[]))
        .build();
    let plan = plan(&resources, &from("a"), "+31201234567");
    assert_eq!(uris(&plan), ["sip:+31201234567@127.0.0.2:5080"]);
    assert_eq!(plan.slots[..], [slot("a", Side::Ingress)]);
    assert_eq!(plan.targets[0].slots[..], [slot("b", Side::Egress)]);
    assert_eq!(plan.windows[..], [name("a"), name("b")]);
}

/// FL23: a call in and out on the same trunk takes one slot or two, depending on the profile.
#[test]
fn fl23_a_hairpin_takes_one_slot_or_two() {
    let set = |hairpin| {
        let mut trunk = trunk("a", "10.0.0.0/24");
        trunk.settings.limits.hairpin = hairpin;
        Set::new()
            .trunk(trunk)
            .number(number("+31201234567", "a"))
            .build()
    };
    let two = plan(&set(2), &from("a"), "+31201234567");
    assert_eq!(
        (two.slots.to_vec(), two.targets[0].slots.to_vec()),
        (
            vec![slot("a", Side::Ingress)],
            vec![slot("a", Side::Egress)]
        )
    );
    let one = plan(&set(1), &from("a"), "+31201234567");
    assert_eq!(
        (one.slots.to_vec(), one.targets[0].slots.to_vec()),
        (vec![slot("a", Side::Ingress)], vec![])
    );
    assert_eq!(one.windows[..], [name("a")], "counted once");
}

/// FR2: with and without the plus, both route identically; the control case takes numbers as they are.
#[test]
fn fr2_the_plus_is_optional() {
    let set = |format| {
        let mut trunk = trunk("a", "10.0.0.0/24");
        trunk.settings.identity.number_format = format;
        Set::new()
            .trunk(trunk)
            .gateway(gateway("g", "sip:192.0.2.1", &["+1"]))
            .build()
    };
    let e164 = set(NumberFormat::E164);
    assert_eq!(
        plan(&e164, &from("a"), "12066418000"),
        plan(&e164, &from("a"), "+12066418000")
    );
    assert_eq!(
        plan(&e164, &from("a"), "12066418000").called,
        "+12066418000"
    );
    let any = set(NumberFormat::Any);
    assert_eq!(
        plan(&any, &from("a"), "+12066418000").called,
        "+12066418000"
    );
    assert_eq!(plan(&any, &from("a"), "12066418000").called, "12066418000");
}

/// FR1, KW23: a number in the wrong form is refused as such; the control case takes it.
#[test]
fn fr1_kw23_a_number_in_the_wrong_form_is_refused() {
    let set = |format| {
        let mut trunk = trunk("a", "10.0.0.0/24");
        trunk.settings.identity.number_format = format;
        Set::new()
            .trunk(trunk)
            .gateway(gateway("g", "sip:192.0.2.1", &[]))
            .build()
    };
    let refused = |format| {
        Err(Reject::NumberForm {
            field: NumberField::RequestUri,
            format,
        })
    };
    assert_eq!(
        set(NumberFormat::E164).plan(&from("a"), "0201234567", 1),
        refused(NumberFormat::E164)
    );
    assert_eq!(
        set(NumberFormat::PlusE164).plan(&from("a"), "31201234567", 1),
        refused(NumberFormat::PlusE164)
    );
    assert!(
        set(NumberFormat::E164)
            .plan(&from("a"), "31201234567", 1)
            .is_ok()
    );
    assert_eq!(
        uris(&plan(&set(NumberFormat::Any), &from("a"), "0201234567")),
        ["sip:0201234567@192.0.2.1"]
    );
}

/// FR3, FL20: any text is routed under `any`, escapes and all.
#[test]
fn escapes_are_undone_for_looking_up_and_done_again_for_sending() {
    let resources = Set::new()
        .trunk(trunk("a", "10.0.0.0/24"))
        .gateway(gateway("g", "sip:192.0.2.1", &[]))
        .build();
    let plan = plan(&resources, &from("a"), "%2b31201234567%23");
    assert_eq!(plan.called, "+31201234567#");
    assert_eq!(uris(&plan), ["sip:+31201234567%23@192.0.2.1"]);
}

/// FL9: with the PSTN off another's number is refused, its own is not; the control case has it on.
#[test]
fn fl9_pstn_off_leaves_only_its_own_numbers() {
    let set = |pstn| {
        let mut trunk = trunk("a", "10.0.0.0/24");
        trunk.settings.destinations.pstn = pstn;
        Set::new()
            .trunk(trunk)
            .number(number("+31201234567", "a"))
            .gateway(gateway("g", "sip:192.0.2.1", &[]))
            .build()
    };
    let called = "+31207654321".to_owned();
    let refused = Err(Reject::Destination {
        called: called.clone(),
        rule: DestinationRule::Pstn,
    });
    assert_eq!(set(false).plan(&from("a"), &called, 1), refused);
    assert!(set(false).plan(&from("a"), "+31201234567", 1).is_ok());
    assert!(set(true).plan(&from("a"), &called, 1).is_ok());
}

/// KW12: refused before any gateway is planned; the control case allows it.
#[test]
fn kw12_a_destination_is_refused_before_any_gateway() {
    let set = |allowed: &[&str]| {
        let mut trunk = trunk("a", "10.0.0.0/24");
        trunk.settings.destinations.allow_countries =
            allowed.iter().map(|iso| (*iso).to_owned()).collect();
        Set::new()
            .trunk(trunk)
            .gateway(gateway("g", "sip:192.0.2.1", &[]))
            .build()
    };
    let called = "+33142345678".to_owned();
    let refused = Err(Reject::Destination {
        called: called.clone(),
        rule: DestinationRule::Country,
    });
    assert_eq!(set(&["NL"]).plan(&from("a"), &called, 1), refused);
    assert!(set(&["NL", "FR"]).plan(&from("a"), &called, 1).is_ok());
}

/// KW4, KW6, FR41: after the trunk's own targets come those of its failover list, without its slot.
#[test]
fn kw4_kw6_failover_targets_do_not_need_the_trunks_slot() {
    let mut full = trunk("a", "10.0.0.0/24");
    full.settings.delivery.targets = vec![spec("account:1"), spec("sip:127.0.0.2:5080")];
    full.settings.delivery.failover = vec![
        spec("number:+31207654321"),
        spec("number:+4930123456"),
        spec("trunk:b:Queue"),
    ];
    let resources = Set::new()
        .trunk(full)
        .trunk(trunk("b", "10.0.1.0/24"))
        .number(number("+31201234567", "a"))
        .number(number("+31207654321", "b"))
        .gateway(gateway("g", "sip:192.0.2.1", &[]))
        .build();
    let plan = plan(&resources, &carrier("g"), "+31201234567");
    let found: Vec<(&str, &str, bool)> = plan
        .targets
        .iter()
        .map(|target| {
            (
                target.uri.as_str(),
                target.slots[0].scope.name().as_str(),
                target.is_failover,
            )
        })
        .collect();
    assert_eq!(
        found,
        [
            ("sip:+31201234567@127.0.0.2:5080", "a", false),
            ("sip:+31207654321@127.0.0.2:5080", "b", true),
            ("sip:+4930123456@192.0.2.1", "g", true),
            ("sip:Queue@127.0.0.2:5080", "b", true),
        ]
    );
}

/// FR41: a failed call goes to a host, a number or a URI, but not back to its own trunk by another of its numbers; one
/// with a delivery of its own leads elsewhere.
#[test]
fn fr41_failover_skips_another_number_of_the_same_trunk() {
    let set = |own_delivery: &str| {
        let mut pbx = trunk("a", "10.0.0.0/24");
        pbx.settings.delivery.failover = vec![
            spec("number:+31201234568"),
            spec("sip:desk@127.0.0.7"),
            spec("number:+4930123456"),
        ];
        let mut other = number("+31201234568", "a");
        other.delivery = own_delivery.split_whitespace().map(spec).collect();
        let set = Set::new()
            .trunk(pbx)
            .number(number("+31201234567", "a"))
            .number(other);
        set.gateway(gateway("g", "sip:192.0.2.1", &[])).build()
    };
    let first = "sip:+31201234567@127.0.0.2:5080";
    let rest = ["sip:desk@127.0.0.7", "sip:+4930123456@192.0.2.1"];
    let called = |resources: &Resources| {
        let plan = plan(resources, &carrier("g"), "+31201234567");
        plan.targets
            .iter()
            .map(|target| target.uri.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(called(&set("")), [first, rest[0], rest[1]]);
    assert_eq!(
        called(&set("sip:127.0.0.8")),
        [first, "sip:+31201234568@127.0.0.8", rest[0], rest[1]]
    );
}

#[test]
fn a_number_is_not_forwarded_to_a_destination_that_its_trunk_may_not_dial() {
    let mut pbx = trunk("a", "10.0.0.0/24");
    pbx.settings.destinations.deny_prefixes = vec!["+882".to_owned()];
    pbx.settings.delivery.targets = vec![spec("number:+88212345678"), spec("number:+4930123456")];
    pbx.settings.delivery.failover = vec![spec("number:0088212345678")];
    let set = Set::new().trunk(pbx).number(number("+31201234567", "a"));
    let resources = set.gateway(gateway("g", "sip:192.0.2.1", &[])).build();
    let plan = plan(&resources, &carrier("g"), "+31201234567");
    assert_eq!(
        plan.targets
            .iter()
            .map(|target| target.uri.as_str())
            .collect::<Vec<_>>(),
        ["sip:+4930123456@192.0.2.1"]
    );
}

#[test]
fn a_number_without_a_reachable_target_is_rejected() {
    let mut silent = trunk("a", "10.0.0.0/24");
    silent.settings.delivery.targets = vec![spec("account:1"), spec("account:2")];
    let resources = Set::new()
        .trunk(silent)
        .number(number("+31201234567", "a"))
        .build();
    let called = "+31201234567".to_owned();
    assert_eq!(
        resources.plan(&from("a"), &called, 1),
        Err(Reject::NoTarget { called })
    );
}

#[test]
fn a_delivery_loop_is_rejected() {
    let lead = |text: &str, to: &str| {
        let mut one = trunk(text, "10.0.0.0/24");
        one.settings.delivery.targets = vec![spec(to)];
        one
    };
    let resources = Set::new()
        .trunk(lead("a", "number:+31207654321"))
        .trunk(lead("b", "trunk:a:x"))
        .number(number("+31201234567", "a"))
        .number(number("+31207654321", "b"))
        .build();
    let called = "+31201234567".to_owned();
    assert_eq!(
        resources.plan(&from("a"), &called, 1),
        Err(Reject::DeliveryLoop { called })
    );
}

#[test]
fn a_delivery_loop_adds_no_target_twice() {
    let mut pbx = trunk("a", "10.0.0.0/24");
    pbx.settings.delivery.targets = vec![spec("sip:127.0.0.2:5080"), spec("number:+31201234567")];
    let resources = Set::new()
        .trunk(pbx)
        .number(number("+31201234567", "a"))
        .build();
    assert_eq!(
        uris(&plan(&resources, &from("a"), "+31201234567")),
        ["sip:+31201234567@127.0.0.2:5080"]
    );
}

#[test]
fn a_number_may_have_a_delivery_of_its_own() {
    let mut own = number("+31201234567", "a");
    own.delivery = vec![spec("sip:reception@127.0.0.9"), spec("srv:example.net")];
    let resources = Set::new()
        .trunk(trunk("a", "10.0.0.0/24"))
        .number(own)
        .gateway(gateway("g", "sip:192.0.2.1", &[]))
        .build();
    let plan = plan(&resources, &carrier("g"), "+31201234567");
    assert_eq!(
        uris(&plan),
        ["sip:reception@127.0.0.9", "sip:+31201234567@example.net"]
    );
}

#[test]
fn each_target_gets_the_configured_number_of_tries() {
    let mut twice = trunk("a", "10.0.0.0/24");
    twice.settings.delivery.tries = 2;
    let resources = Set::new()
        .trunk(twice)
        .number(number("+31201234567", "a"))
        .build();
    assert_eq!(
        plan(&resources, &from("a"), "+31201234567").targets.len(),
        2
    );
}

/// I-27: emergency calls come before every rule; the same number from a cluster without the list is refused.
#[test]
fn emergency_calls_bypass_every_rule() {
    let set = |numbers: &[&str]| {
        let mut strict = trunk("a", "10.0.0.0/24");
        strict.settings.destinations.pstn = false;
        strict.settings.identity.number_format = NumberFormat::PlusE164;
        Set::new()
            .trunk(strict)
            .gateway(gateway("g", "sip:192.0.2.1", &["+31"]))
            .emergency(numbers, &["g"])
            .build()
    };
    let listed = set(&["112", "urn:service:sos"]);
    let call = plan(&listed, &from("a"), "112");
    assert!(call.emergency);
    assert_eq!(uris(&call), ["sip:112@192.0.2.1"]);
    assert_eq!(
        uris(&plan(&listed, &from("a"), "urn:service:sos.fire")),
        ["urn:service:sos.fire"]
    );
    assert!(plan(&set(&["111"]), &from("a"), "111").emergency);
    assert!(listed.plan(&from("a"), "111", 1).is_err());
    assert!(listed.plan(&from("a"), "1123", 1).is_err());
    assert!(listed.plan(&from("a"), "urn:service:sosx", 1).is_err());
}

/// KW5, PS23: malfunction goes on to the next target; busy, declined and unlisted answers stop.
#[test]
fn kw5_ps23_a_server_error_fails_over_and_busy_stops() {
    let delivery = Delivery::default();
    let after = |status| delivery.after(Outcome::Status(status), false);
    for status in [408, 500, 503, 504] {
        assert_eq!(after(status), Next::NextTarget, "{status}");
    }
    for status in [404, 480, 486, 487, 488, 302, 600, 603, 604] {
        assert_eq!(after(status), Next::Stop, "{status}");
    }
    assert_eq!(delivery.after(Outcome::NoAnswer, false), Next::NextTarget);
    assert_eq!(
        delivery.after(Outcome::Unreachable, false),
        Next::NextTarget
    );
    // A 6xx ends every search, even where the list has its class (RFC 3261 §16.7 step 5).
    let all = ["4xx", "5xx", "6xx"]
        .into_iter()
        .filter_map(crate::settings::StatusPattern::parse)
        .collect();
    let eager = Delivery {
        failover_on: all,
        stop_on: Vec::new(),
        ..Delivery::default()
    };
    assert_eq!(eager.after(Outcome::Status(404), false), Next::NextTarget);
    assert_eq!(eager.after(Outcome::Status(604), false), Next::Stop);
    let named = Delivery {
        failover_on: vec![crate::settings::StatusPattern::Code(603)],
        ..eager.clone()
    };
    assert_eq!(
        [603, 604].map(|status| named.after(Outcome::Status(status), false)),
        [Next::NextTarget, Next::Stop]
    );
    // A code in both lists stops: the hunt-stop list is the narrower rule.
    let both = Delivery {
        stop_on: crate::settings::StatusPattern::parse("503")
            .into_iter()
            .collect(),
        ..delivery
    };
    assert_eq!(both.after(Outcome::Status(503), false), Next::Stop);
}

/// KW7: once ringing was relayed nothing else rings; the control case continues.
#[test]
fn kw7_after_ringing_was_relayed_nothing_else_rings() {
    let stop = Delivery::default();
    let on = Delivery {
        after_progress: AfterProgress::Continue,
        ..Delivery::default()
    };
    for outcome in [
        Outcome::Status(503),
        Outcome::NoAnswer,
        Outcome::Unreachable,
    ] {
        assert_eq!(stop.after(outcome, true), Next::Stop);
        assert_eq!(on.after(outcome, true), Next::NextTarget);
    }
}

/// Bindings by trunk and account, and the targets that are down.
#[derive(Debug)]
struct Bound(
    Vec<(&'static str, u16, Registered)>,
    &'static [&'static str],
);

impl Registrations for Bound {
    fn bindings(&self, trunk: &Name, account: u16) -> Vec<(u32, Registered)> {
        self.0
            .iter()
            .filter(|(name, number, _)| *name == trunk.as_str() && *number == account)
            .map(|(_, _, registered)| (0, registered.clone()))
            .collect()
    }

    fn local_ends(&self, _: &crate::Party, _: crate::Hop) -> Vec<std::net::SocketAddr> {
        Vec::new()
    }

    fn at_gateway(&self, _: &Name, _: &SipTarget) -> Option<crate::Registration> {
        None
    }
}

/// Targets that are known to be down.
#[derive(Debug)]
struct Down(&'static [&'static str]);

impl TargetHealth for Down {
    fn demotion(&self, _: &Name) -> Option<crate::Demotion> {
        None
    }

    fn is_overloaded(&self, _: std::net::SocketAddr) -> bool {
        false
    }

    fn is_silent(&self, _: crate::Hop) -> bool {
        false
    }

    fn has_responded(&self, _: std::net::IpAddr, _: crate::Hop) -> bool {
        false
    }

    fn may_connect_by_tcp(&self, _: std::net::SocketAddr) -> bool {
        true
    }

    fn is_down(&self, target: &SipTarget) -> bool {
        self.0.contains(&target.peer().to_string().as_str())
    }
}

/// I-24, KW3: what is down comes after what is not, and goes back to its place for the next call when it is up.
#[test]
fn i24_kw30_targets_that_are_down_are_tried_when_no_other_is_left() {
    let mut owner = trunk("pbx", "10.0.0.0/8");
    owner.settings.delivery.targets = vec![spec("sip:desk@192.0.2.1"), spec("sip:192.0.2.2")];
    owner.settings.delivery.failover = vec![spec("number:+4930555")];
    let mut first = gateway("first", "sip:192.0.2.11", &[]);
    first
        .targets
        .push(SipTarget::parse("sip:192.0.2.12").unwrap());
    let mut second = gateway("second", "sip:192.0.2.13", &[]);
    second.priority = 20;
    let resources = Set::new()
        .trunk(owner)
        .gateway(first)
        .gateway(second)
        .number(number("+31207000001", "pbx"))
        .emergency(&["112"], &["first"])
        .build();
    let hosts = |party: &Party, called: &str, down: &Down| -> Vec<u8> {
        let plan = resources
            .plan_with(
                party,
                called,
                crate::Routing {
                    health: down,
                    ..crate::Routing::drawn(7)
                },
            )
            .unwrap();
        let last = |host: &Host| match host.ip() {
            Some(std::net::IpAddr::V4(ip)) => ip.octets()[3],
            _ => 0,
        };
        plan.targets
            .iter()
            .map(|target| last(&target.host))
            .collect()
    };
    let pbx = from("pbx");
    let gateway = carrier("first");
    let inbound = |down: &Down| hosts(&gateway, "+31207000001", down);
    assert_eq!(inbound(&Down(&[])), [1, 2, 11, 12, 13]);
    assert_eq!(
        inbound(&Down(&["sip:192.0.2.1", "sip:192.0.2.12"])),
        [2, 11, 13, 1, 12]
    );
    let all = Down(&[
        "sip:192.0.2.1",
        "sip:192.0.2.2",
        "sip:192.0.2.11",
        "sip:192.0.2.12",
        "sip:192.0.2.13",
    ]);
    assert_eq!(inbound(&all), [1, 2, 11, 12, 13]);
    let outbound = |down: &Down| hosts(&pbx, "+4930555", down);
    assert_eq!(outbound(&Down(&[])), [11, 12, 13]);
    assert_eq!(outbound(&Down(&["sip:192.0.2.11"])), [12, 13, 11]);
    let emergency = |down: &Down| hosts(&pbx, "112", down);
    assert_eq!(emergency(&Down(&[])), [11, 12]);
    assert_eq!(emergency(&Down(&["sip:192.0.2.11"])), [12, 11]);
}

/// FR31: calls go out over IPv6 only where it is on, and over IPv4 either way.
#[test]
fn fr31_an_ipv6_target_is_skipped_where_ipv6_is_off() {
    let hosts = |ipv6: bool| {
        let mut owner = trunk("pbx", "10.0.0.0/8");
        owner.settings.access.ipv6 = ipv6;
        owner.settings.delivery.targets = vec![spec("sip:[2001:db8::1]"), spec("sip:192.0.2.1")];
        let mut six = gateway("carrier", "sip:[2001:db8::2]", &[]);
        six.settings.access.ipv6 = ipv6;
        six.targets.push(SipTarget::parse("sip:192.0.2.2").unwrap());
        let resources = Set::new()
            .trunk(owner)
            .gateway(six)
            .number(number("+31207000001", "pbx"))
            .build();
        let all = |party: &Party, called: &str| {
            let plan = resources
                .plan_with(party, called, crate::Routing::drawn(7))
                .unwrap();
            plan.targets
                .iter()
                .filter_map(|target| target.host.ip())
                .map(|ip| ip.to_string())
                .collect::<Vec<_>>()
        };
        (
            all(&carrier("carrier"), "+31207000001"),
            all(&from("pbx"), "+4930555"),
        )
    };
    let both = |a: &str, b: &str| vec![a.to_owned(), b.to_owned()];
    assert_eq!(
        hosts(true),
        (
            both("2001:db8::1", "192.0.2.1"),
            both("2001:db8::2", "192.0.2.2")
        )
    );
    assert_eq!(
        hosts(false),
        (vec!["192.0.2.1".to_owned()], vec!["192.0.2.2".to_owned()])
    );
}

fn at_desk(last: u8, route: &[&str]) -> Registered {
    Registered {
        is_source: false,
        is_lost_before_call: false,
        local: None,
        uri: format!("sip:desk@192.168.1.{last}"),
        host: Host::Ip([203, 0, 113, last].into()),
        port: Some(40_000),
        transport: Transport::Udp,
        route: route.iter().map(|hop| (*hop).to_owned()).collect(),
    }
}

/// KW2, KW3, KW4: the first account that is registered, then the second, then the failover targets.
#[test]
fn kw2_kw3_kw4_registered_accounts_are_tried_in_order_and_others_are_skipped() {
    let mut owner = trunk("pbx", "10.0.0.0/8");
    owner.settings.delivery.targets = vec![spec("account:1"), spec("account:2")];
    owner.settings.delivery.failover = vec![spec("sip:192.0.2.9")];
    let resources = Set::new()
        .trunk(owner)
        .gateway(gateway("carrier", "sip:192.0.2.1", &[]))
        .number(number("+31207000001", "pbx"))
        .build();
    let from = Party::Gateway {
        name: name("carrier"),
    };
    let targets = |bound: &Bound| {
        let plan = resources
            .plan_with(
                &from,
                "+31207000001",
                crate::Routing {
                    registrations: bound,
                    health: &Down(bound.1),
                    ..crate::Routing::drawn(7)
                },
            )
            .unwrap();
        let uris = plan
            .targets
            .iter()
            .map(|target| target.uri.clone())
            .collect::<Vec<_>>();
        (uris, plan.targets)
    };
    let first = ("pbx", 1, at_desk(1, &["<sip:edge.example;lr>"]));
    let second = ("pbx", 2, at_desk(2, &[]));
    let failover = "sip:+31207000001@192.0.2.9";
    let (uris, both) = targets(&Bound(vec![first.clone(), second.clone()], &[]));
    assert_eq!(
        uris,
        ["sip:desk@192.168.1.1", "sip:desk@192.168.1.2", failover]
    );
    let registered = both[0].registered.as_ref().unwrap();
    assert_eq!(
        (registered.user.as_str(), registered.route.len()),
        ("+31207000001", 1)
    );
    assert_eq!(
        both[0].party,
        Party::Trunk {
            name: name("pbx"),
            account: Some(1)
        }
    );
    assert_eq!(
        (both[0].host.ip(), both[0].port),
        (Some([203, 0, 113, 1].into()), Some(40_000))
    );
    // The slots are the trunk's, whichever account the call goes to.
    assert_eq!(both[0].slots, both[1].slots);
    // KW27: one that does not answer OPTIONS is tried last, until it does.
    let down = &["sip:203.0.113.1:40000"];
    let (uris, _) = targets(&Bound(vec![first, second.clone()], down));
    assert_eq!(
        uris,
        ["sip:desk@192.168.1.2", failover, "sip:desk@192.168.1.1"]
    );
    assert_eq!(
        targets(&Bound(vec![second], &[])).0,
        ["sip:desk@192.168.1.2", failover]
    );
    assert_eq!(targets(&Bound(vec![], &[])).0, [failover]);
    // Another trunk's first account is not used.
    assert_eq!(
        targets(&Bound(vec![("other", 1, at_desk(3, &[]))], &[])).0,
        [failover]
    );
}
