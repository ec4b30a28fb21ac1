//! Block lists: their entries, and the legs that they stop.

use std::sync::Arc;

use crate::fixture::{Set, gateway, name, number, spec, tenant, trunk};
use crate::{Kind, ListChange, ListId, ListKind, Number, Party, Pattern, Resources, Trunk};

fn list(tenant: Option<&str>) -> ListId {
    ListId {
        tenant: tenant.map(name),
        kind: ListKind::Destinations,
    }
}

fn blocked(all: &mut Resources, tenant: Option<&str>, entries: &str) {
    let add = entries
        .split(' ')
        .map(|entry| Pattern::parse(entry, None).expect("an entry"))
        .collect();
    all.blocklists.change(&ListChange {
        list: list(tenant),
        add,
        remove: Vec::new(),
    });
}

fn texts(entries: impl IntoIterator<Item = Pattern>) -> String {
    entries
        .into_iter()
        .map(|entry| entry.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn a_destination_is_blocked_in_every_form_and_on_every_leg_but_an_emergency_call() {
    let set = Set::new()
        .tenant(tenant("t", "s"))
        .trunk(Trunk {
            tenant: Some(name("t")),
            ..trunk("a", "10.0.0.0/24")
        })
        .trunk(trunk("b", "10.0.1.0/24"))
        .gateway(gateway("carrier", "sip:192.0.2.1", &[]))
        .emergency(&["112"], &["carrier"])
        .number(number("+31205550100", "a"))
        .number(number("+31205550200", "b"))
        .number(Number {
            delivery: vec![spec("number:+88212345678")],
            ..number("+31305550101", "a")
        });
    let mut all = Arc::unwrap_or_clone(set.build());
    blocked(&mut all, None, "+882* +31900* +1* +37190012345");
    blocked(&mut all, Some("t"), "+3120*");
    let rule = |all: &Resources, from: &str, called| {
        all.plan(
            &Party::Trunk {
                name: name(from),
                account: None,
            },
            called,
            7,
        )
        .map_or_else(|reject| reject.rule(), |_| "")
    };
    for called in [
        "+88212345678",
        "0088212345678",
        "01188212345678",
        "*21*0088212345678#",
        "+3109001234",
        "+37190012345",
        "+371900123456",
    ] {
        assert_eq!(
            rule(&all, "b", called),
            "blocklist.destinations",
            "{called}"
        );
    }
    for called in [
        "+88312345678",
        "+37190012346",
        "+3719001234",
        "112",
        "+31207770000",
    ] {
        assert_eq!(rule(&all, "b", called), "", "{called}");
    }
    assert_eq!(
        rule(&all, "b", "+31305550101"),
        "delivery.targets",
        "a forward"
    );
    assert!(
        all.gate()
            .transferred(&all.trunks["b"], "+88212345678")
            .is_err()
    );
    // A tenant's list stops its calls to others, also inside the cluster.
    let of_a =
        ["+31207770000", "+31205550200", "+31205550100"].map(|called| rule(&all, "a", called));
    assert_eq!(
        of_a,
        ["blocklist.destinations", "blocklist.destinations", ""]
    );
    all.delete_numbers(&[name("+31205550100"), name("+31305550101")])
        .unwrap();
    all.delete(Kind::Trunk, "a")
        .and_then(|()| all.delete(Kind::Tenant, "t"))
        .unwrap();
    assert_eq!(
        all.blocklists.count(),
        4,
        "a tenant's lists are deleted with it"
    );
}

#[test]
fn entries_are_listed_in_the_order_of_their_digits() {
    let mut all = Resources::default();
    blocked(
        &mut all,
        None,
        "+4930123* +31612345678* +999999999999999* +31* +31612345678 +310000000 +32*",
    );
    let page = |prefix, after: Option<&str>| {
        texts(all.blocklists.list(&list(None)).page(
            prefix,
            after.map(|after| Pattern::parse(after, None).unwrap()),
        ))
    };
    assert_eq!(
        page("", None),
        "+31* +310000000 +31612345678 +31612345678* +32* +4930123* +999999999999999*"
    );
    assert_eq!(
        page("+31", Some("+310000000")),
        "+31612345678 +31612345678*"
    );
    assert_eq!(page("+31", Some("+49*")), "");
}
