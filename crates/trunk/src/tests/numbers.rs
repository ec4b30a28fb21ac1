//! Every spelling of a number passes the same rules, and every spelling of an emergency number is recognised.

use crate::fixture::{Set, gateway, name, number, spec, trunk};
use crate::model::reject::{DestinationRule, Reject};
use crate::model::resource::Trunk;
use crate::model::resources::Resources;
use crate::routing::plan::Plan;
use crate::value::party::Party;

fn pbx() -> Party {
    Party::Trunk {
        name: name("pbx"),
        account: None,
    }
}

/// A trunk with a number, and a carrier.
fn resources(change: impl FnOnce(&mut Trunk)) -> std::sync::Arc<Resources> {
    let mut own = trunk("pbx", "10.0.0.0/24");
    change(&mut own);
    Set::new()
        .trunk(own)
        .number(number("+31201234567", "pbx"))
        .gateway(gateway("carrier", "sip:192.0.2.1", &[]))
        .emergency(&["112", "911"], &["carrier"])
        .build()
}

fn uri(plan: &Plan) -> &str {
    plan.targets.first().map_or("", |target| &target.uri)
}

/// Twin: the same spellings of a number that no rule denies reach the carrier, all alike.
#[test]
fn a_denied_prefix_is_denied_in_every_spelling() {
    let denies =
        resources(|trunk| trunk.settings.destinations.deny_prefixes = vec!["+31900".into()]);
    for spelling in [
        "+31X001234567",
        "+31-X00-1234567",
        "+31.X00.1234567",
        "+31(X00)1234567",
        "%2B31X001234567",
        "+31%20X00%201234567",
        "+31X001234567;npdi",
        "X001234567;phone-context=+31",
        "0X00-1234567;phone-context=+31",
        "+31(0)X001234567",
    ] {
        let premium = denies.plan(&pbx(), &spelling.replace('X', "9"), 1);
        let rule = DestinationRule::DenyPrefixes;
        assert_eq!(
            premium,
            Err(Reject::Destination {
                called: "+319001234567".into(),
                rule
            }),
            "{spelling}"
        );
        let free = denies.plan(&pbx(), &spelling.replace('X', "8"), 1).unwrap();
        assert_eq!(
            (uri(&free), free.called.as_str()),
            ("sip:+318001234567@192.0.2.1", "+318001234567")
        );
    }
}

#[test]
fn a_number_of_ours_is_ours_in_every_spelling() {
    let resources = resources(|trunk| {
        trunk.settings.identity.dial_prefixes = [("0".to_owned(), "+31".to_owned())].into();
    });
    let carrier = Party::Gateway {
        name: name("carrier"),
    };
    for spelling in [
        "+31-20-123-4567;postd=pp22",
        "%2B31201234567",
        "31201234567",
        "201234567;phone-context=+31",
    ] {
        for party in [&pbx(), &carrier] {
            let plan = resources.plan(party, spelling, 1).unwrap();
            assert_eq!(uri(&plan), "sip:+31201234567@127.0.0.2:5080", "{spelling}");
        }
    }
    // The trunk's own setting; the carrier has none.
    assert_eq!(
        uri(&resources.plan(&pbx(), "020-1234567", 1).unwrap()),
        "sip:+31201234567@127.0.0.2:5080"
    );
    let unknown = Reject::UnknownNumber {
        called: "0201234567".into(),
        unmatched: 404,
    };
    assert_eq!(resources.plan(&carrier, "020-1234567", 1), Err(unknown));
}

/// RFC 3966 §5.1.5 (local numbers have a context), RFC 5031 §4.2 (services), I-27.
#[test]
fn emergency_numbers_are_recognised_in_every_spelling() {
    let strict = resources(|trunk| {
        trunk.settings.destinations.allow_countries = vec!["NL".into()];
        trunk.settings.identity.dial_prefixes = [("1".to_owned(), "+1".to_owned())].into();
    });
    for spelling in [
        "112",
        "1-1-2",
        "%31%31%32",
        "112#",
        "112;phone-context=+31",
        "112;phone-context=ims.example",
        "112;cpc=ordinary",
        "+112",
        "+31112",
        "urn:service:sos",
        "URN:Service:SOS.Police",
    ] {
        let plan = strict.plan(&pbx(), spelling, 1).unwrap();
        assert!(
            plan.emergency && crate::DialPlan::is_emergency(&strict, pbx().name(), spelling),
            "{spelling}"
        );
        assert_eq!(
            (uri(&plan), plan.called.as_str()),
            ("sip:112@192.0.2.1", "112"),
            "{spelling}"
        );
    }
    for other in [
        "1123",
        "0112",
        "+31201234112",
        "+1201555911",
        "urn:service:sosx",
        "urn:service:counseling",
        "sos",
    ] {
        assert!(
            !crate::DialPlan::is_emergency(&strict, pbx().name(), other),
            "{other}"
        );
    }
    // Carriers that know services get the service.
    let lists = Set::new()
        .trunk(trunk("pbx", "10.0.0.0/24"))
        .gateway(gateway("carrier", "sip:192.0.2.1", &[]));
    let lists = lists
        .emergency(&["112", "urn:service:sos"], &["carrier"])
        .build();
    assert_eq!(
        uri(&lists.plan(&pbx(), "urn:SERVICE:sos.Fire", 1).unwrap()),
        "urn:service:sos.fire"
    );
}

#[test]
fn a_malformed_number_is_named_in_its_rejection() {
    let resources = resources(|_| {});
    let plan = |called: &str| resources.plan(&pbx(), called, 1);
    let refused = |written: &str| {
        Err(Reject::NoNumber {
            written: written.into(),
        })
    };
    assert_eq!(plan("+31abc"), refused("+31abc"));
    assert_eq!(plan(""), refused(""));
    assert_eq!(plan(&"9".repeat(65_000)), refused(&"9".repeat(128)));
    let unknown = Reject::UnknownNumber {
        called: "urn:service:counseling".into(),
        unmatched: 404,
    };
    assert_eq!(plan("urn:service:counseling"), Err(unknown));
}

/// A call that fails over away from the trunk releases its slot. Twin: a target at the trunk's own host keeps it.
#[test]
fn a_failover_to_elsewhere_needs_no_slot_of_the_trunk() {
    let slots = |failover: &str| {
        let resources = resources(|trunk| trunk.settings.delivery.failover = vec![spec(failover)]);
        let carrier = Party::Gateway {
            name: name("carrier"),
        };
        let plan = resources.plan(&carrier, "+31201234567", 1).unwrap();
        plan.targets
            .iter()
            .map(|target| target.slots.len())
            .collect::<Vec<_>>()
    };
    assert_eq!(slots("sip:mobile@192.0.2.77"), [1, 0]);
    assert_eq!(slots("srv:backup.example"), [1, 0]);
    assert_eq!(slots("sip:127.0.0.2:5090"), [1, 1]);
}

#[test]
fn a_number_in_a_delivery_list_is_read_like_any_other() {
    let resources =
        resources(|trunk| trunk.settings.delivery.failover = vec![spec("number:+31-30-111(2233)")]);
    let plan = resources
        .plan(
            &Party::Gateway {
                name: name("carrier"),
            },
            "+31201234567",
            1,
        )
        .unwrap();
    assert_eq!(
        plan.targets.last().unwrap().uri,
        "sip:+31301112233@192.0.2.1"
    );
}
