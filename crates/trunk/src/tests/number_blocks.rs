//! Blocks, extension digits, unassigned stock and suspension.

use std::sync::Arc;

use crate::fixture::{Set, gateway, name, number, spec, tenant, trunk};
use crate::{Kind, Number, NumberFilter, Party, Resource, Resources, Tenant, Trunk};

fn block(first: &str, last: &str, of: &str) -> Number {
    let mut block = number(first, of);
    block.last = Some(name(last));
    block
}

/// Trunk `a` of tenant `t` has a block, in which `b` has one number and one is stock. `b` has a number with extensions.
fn set() -> Set {
    Set::new()
        .tenant(tenant("t", "s"))
        .trunk(Trunk {
            tenant: Some(name("t")),
            ..trunk("a", "10.0.0.0/24")
        })
        .trunk(trunk("b", "10.0.1.0/24"))
        .gateway(gateway("carrier", "sip:192.0.2.1", &[]))
        .emergency(&["112"], &["carrier"])
        .number(block("+31205550125", "+31205550174", "a"))
        .number(number("+31205550150", "b"))
        .number(Number {
            e164: name("+31205550151"),
            ..Number::default()
        })
        .number(Number {
            extension_digits: 3,
            ..number("+493012345", "b")
        })
}

/// The first target's party and user, or the rejection.
fn call(all: &Resources, from: &str, called: &str) -> String {
    let party = match from {
        "carrier" => Party::Gateway { name: name(from) },
        _ => Party::Trunk {
            name: name(from),
            account: None,
        },
    };
    match all.plan(&party, called, 7) {
        Ok(plan) => format!(
            "{} {}",
            plan.targets[0].party.name(),
            plan.targets[0].uri.split('@').next().unwrap_or_default()
        ),
        Err(reject) => reject.to_string(),
    }
}

#[test]
fn each_number_of_a_block_and_each_extension_is_delivered_as_it_was_dialled() {
    let all = set().build();
    for (called, expected) in [
        ("+31205550124", "carrier sip:+31205550124"),
        ("+31205550125", "a sip:+31205550125"),
        ("31205550149", "a sip:+31205550149"),
        ("+31205550150", "b sip:+31205550150"),
        ("+31205550174", "a sip:+31205550174"),
        ("+31205550175", "carrier sip:+31205550175"),
        ("+312055501490", "carrier sip:+312055501490"),
        ("+493012345", "b sip:+493012345"),
        ("+4930123450", "b sip:+4930123450"),
        ("+493012345007", "b sip:+493012345007"),
        ("+4930123450071", "carrier sip:+4930123450071"),
    ] {
        assert_eq!(call(&all, "b", called), expected);
        if !expected.starts_with("carrier") {
            assert_eq!(call(&all, "carrier", called), expected);
        }
    }
    let is_own = |trunk: &str, number| all.is_own(&all.trunks[trunk], number);
    assert!(is_own("a", "+31205550160") && is_own("b", "49301234512"));
    assert!(
        !is_own("a", "+31205550150")
            && !is_own("a", "+31205550151")
            && !is_own("a", "+31205550175")
    );
    // Of the block of 50, one number is b's and one is stock.
    assert_eq!(
        (all.count_numbers_of("a"), all.count_numbers_of("b")),
        (48, 2)
    );
}

#[test]
fn unassigned_stock_never_leaves_to_a_carrier() {
    let forwarding = Number {
        delivery: vec![spec("number:+31205550151")],
        ..number("+31205550200", "a")
    };
    let all = set().number(forwarding).build();
    for from in ["a", "carrier"] {
        assert_eq!(
            call(&all, from, "+31205550151"),
            "number: +31205550151 is not assigned"
        );
        assert_eq!(
            call(&all, from, "+31205550200"),
            "delivery: no target of +31205550200 is reachable"
        );
    }
}

#[test]
fn blocks_may_touch_but_not_overlap() {
    let mut all = Arc::unwrap_or_clone(set().build());
    for (first, last, overlaps) in [
        ("+31205550100", "+31205550125", true),
        ("+31205550174", "+31205550180", true),
        ("+31205550130", "+31205550139", true),
        ("+31205550000", "+31205559999", true),
        ("+31205550100", "+31205550124", false),
        ("+31205550175", "+31205550199", false),
        ("+3120555012", "+3120555019", false),
    ] {
        assert_eq!(
            all.put(Resource::Number(block(first, last, "b"))).is_err(),
            overlaps,
            "{first}"
        );
    }
    all.delete(Kind::Number, "+31205550125").unwrap();
    assert_eq!(call(&all, "b", "+31205550130"), "carrier sip:+31205550130");
}

#[test]
fn filters_select_by_owner_and_prefix_over_many_pages() {
    let all = (0..600)
        .fold(set(), |set, n| {
            set.number(number(&format!("+3130000{n:04}"), "a"))
        })
        .build();
    let found = |filter: NumberFilter, after| {
        filter
            .select(all.clone(), after)
            .map(|number| number.e164.to_string())
            .collect::<Vec<_>>()
    };
    let prefix = |prefix: &str| NumberFilter {
        prefix: prefix.to_owned(),
        ..NumberFilter::default()
    };
    assert_eq!(
        found(prefix("+3120555015"), ""),
        ["+31205550125", "+31205550150", "+31205550151"]
    );
    assert_eq!(
        found(prefix("+3120555015"), "+31205550150"),
        ["+31205550151"]
    );
    assert_eq!(
        found(prefix("+31205550150"), ""),
        ["+31205550125", "+31205550150"]
    );
    assert_eq!(
        found(
            NumberFilter {
                trunk: Some("b".into()),
                ..prefix("+31")
            },
            ""
        ),
        ["+31205550150"]
    );
    assert_eq!(
        found(
            NumberFilter {
                unassigned: true,
                ..prefix("")
            },
            ""
        ),
        ["+31205550151"]
    );
    assert_eq!(
        found(
            NumberFilter {
                trunk: Some("a".into()),
                ..prefix("+3130")
            },
            ""
        )
        .len(),
        600
    );
    assert_eq!(
        found(
            NumberFilter {
                tenant: Some("t".into()),
                ..prefix("")
            },
            ""
        )
        .len(),
        601
    );
}

#[test]
fn a_suspended_trunk_makes_emergency_calls_only() {
    let handing_over = Number {
        delivery: vec![spec("trunk:a:desk")],
        ..number("+31205550200", "b")
    };
    let of_trunk = Trunk {
        suspended: true,
        tenant: Some(name("t")),
        ..trunk("a", "10.0.0.0/24")
    };
    for (set, who) in [
        (set().trunk(of_trunk), "trunk a"),
        (
            set().tenant(Tenant {
                suspended: true,
                ..tenant("t", "s")
            }),
            "tenant t",
        ),
    ] {
        let all = set.number(handing_over.clone()).build();
        assert_eq!(
            call(&all, "a", "+31612345678"),
            format!("suspended: {who} is suspended")
        );
        assert_eq!(
            call(&all, "carrier", "+31205550130"),
            "suspended: +31205550130 is not in service"
        );
        assert_eq!(
            call(&all, "carrier", "+31205550200"),
            "delivery: no target of +31205550200 is reachable"
        );
        assert!(
            all.gate()
                .transferred(&all.trunks["a"], "+31612345678")
                .is_err()
        );
        assert_eq!(call(&all, "a", "112"), "carrier sip:112");
        assert_eq!(call(&all, "b", "+31612345678"), "carrier sip:+31612345678");
    }
}
