//! The owner of an address that a tenant names.

use std::net::{IpAddr, SocketAddr};

use crate::fixture::{Set, gateway, name, spec, tenant, trunk};
use crate::settings::{AuthMethod, parse_network};
use crate::{
    Barred, Claims, Host, Kind, KnownAddresses, Name, Offline, Ownership, Party, Resource,
    Resources, Trunk,
};

/// Each customer has one digest trunk of its own name, with a network and a target.
fn customers(all: &[(&str, &str, &str)]) -> Resources {
    let mut set = Set::new().gateway(gateway("carrier", "sip:198.51.100.1", &[]));
    for (customer, network, target) in all {
        let mut trunk = Trunk {
            tenant: Some(name(customer)),
            ..trunk(customer, network)
        };
        trunk.settings.access.auth = vec![AuthMethod::Digest];
        trunk.settings.delivery.targets = vec![spec(target)];
        set = set.tenant(tenant(customer, customer)).trunk(trunk);
    }
    Resources::clone(&set.build())
}

fn party(trunk: &str) -> Party {
    Party::Trunk {
        name: name(trunk),
        account: None,
    }
}

fn barred(all: &Resources, trunk: &str, at: &str) -> Option<Barred> {
    Ownership::of(all, &Offline, &party(trunk))
        .check(at.parse().unwrap())
        .err()
}

fn set_target(all: &mut Resources, trunk: &str, target: &str, is_by_tenant: bool) {
    let mut new = Trunk::clone(&all.trunks[trunk]);
    new.settings.delivery.targets = vec![spec(target)];
    let mut new = Resource::Trunk(Box::new(new));
    new.record_authors(all.get(Kind::Trunk, trunk).as_ref(), is_by_tenant);
    all.put(new).unwrap();
}

#[test]
fn the_most_specific_claim_decides() {
    let all = customers(&[
        ("a", "10.1.0.0/16", "sip:10.9.0.1"),
        ("b", "10.1.2.0/24", "sip:10.9.0.2"),
        ("hosted", "0.0.0.0/0", "sip:10.9.0.1"),
        ("neighbour", "10.1.0.0/16", "sip:10.9.0.1:5062"),
    ]);
    for (trunk, at, expected) in [
        ("a", "10.1.1.1:22", None),
        ("neighbour", "10.1.1.1:5060", None),
        ("a", "10.1.2.1:5060", Some(Barred::Customer)),
        ("b", "10.1.2.1:5060", None),
        ("a", "10.9.0.2:5061", Some(Barred::Customer)),
        ("a", "[::ffff:10.9.0.2]:5060", Some(Barred::Customer)),
        ("a", "[64:ff9b::10.9.0.2]:5060", Some(Barred::Customer)),
        ("a", "10.9.0.1:5060", None),
        ("hosted", "10.9.0.1:5060", None),
        ("a", "10.9.0.1:5062", Some(Barred::Customer)),
        ("a", "198.51.100.1:5070", Some(Barred::Carrier)),
        ("a", "0.0.0.0:5060", Some(Barred::Cluster)),
        ("hosted", "10.7.0.1:5060", Some(Barred::Private)),
        ("a", "[2400::1]:5060", None),
    ] {
        assert_eq!(barred(&all, trunk, at), expected, "{trunk} {at}");
    }
    let a = party("a");
    let trusting = Ownership::of(&all, &Offline, &a).trusting(parse_network("10.0.0.0/8").unwrap());
    let checked = ["10.7.0.1:5060", "10.9.0.2:5060"].map(|at| trusting.check(at.parse().unwrap()));
    assert_eq!(checked, [Ok(()), Err(Barred::Customer)]);
}

#[test]
fn only_the_providers_targets_are_claims() {
    let mut all = customers(&[
        ("a", "10.1.0.0/16", "sip:10.9.0.1"),
        ("b", "10.2.0.0/16", "sip:10.9.0.2"),
    ]);
    // The provider stores what it has read, without adopting it.
    for is_by_tenant in [true, false] {
        set_target(&mut all, "a", "sip:10.9.0.2", is_by_tenant);
        assert_eq!(barred(&all, "a", "10.9.0.2:5060"), Some(Barred::Customer));
        assert_eq!(
            [
                barred(&all, "a", "10.9.0.1:5060"),
                barred(&all, "b", "10.9.0.2:5060")
            ],
            [None; 2]
        );
        assert!(
            all.get(Kind::Trunk, "a")
                .unwrap()
                .key_newer_than(14)
                .is_some()
        );
    }
    set_target(&mut all, "a", "sip:10.9.0.3", false);
    assert_eq!(barred(&all, "a", "10.9.0.1:5060"), Some(Barred::Private));
    assert_eq!(all.get(Kind::Trunk, "a").unwrap().key_newer_than(14), None);
}

#[test]
fn a_target_of_another_customer_does_not_take_a_pbx_from_its_owner() {
    let mut all = customers(&[
        ("bank", "10.9.0.1/32", "account:1"),
        ("shop", "10.2.0.0/16", "sip:10.9.0.1"),
    ]);
    all.put(Resource::Number(crate::fixture::number(
        "+31202220001",
        "bank",
    )))
    .unwrap();
    assert_eq!(barred(&all, "bank", "10.9.0.1:5060"), None);
    let shop = party("shop");
    let at = "10.9.0.1:5060".parse().unwrap();
    let shop = Ownership::of(&all, &Offline, &shop);
    assert!(!shop.is_exclusive(at));
    assert!(shop.is_foreign_user("+31202220001", at) && shop.is_foreign_user("0031202220001", at));
}

/// Every next hop has one registration from this address.
#[derive(Debug)]
struct RegisteredFrom(IpAddr);

impl KnownAddresses for RegisteredFrom {
    fn may_reach(&self, address: IpAddr) -> bool {
        Offline.may_reach(address)
    }

    fn registered_sources(&self) -> Claims {
        Claims::default()
    }

    fn resolved_targets(&self) -> Claims {
        Claims::default()
    }

    fn addresses_of(&self, _: &Name, _: &crate::SipTarget) -> Vec<SocketAddr> {
        Vec::new()
    }

    fn is_cluster_address(&self, _: IpAddr) -> bool {
        false
    }

    fn sources_registered_via(&self, _: &Name, _: &Host) -> Vec<IpAddr> {
        vec![self.0]
    }
}

#[test]
fn only_a_registration_from_a_private_address_leads_to_another() {
    let all = customers(&[("a", "0.0.0.0/0", "account:1")]);
    let a = party("a");
    for (source, named, expected) in [
        ("10.1.0.1", "10.2.0.1", true),
        ("192.168.0.1", "fd00::1", true),
        ("127.0.0.2", "127.0.0.3", true),
        ("2400::1", "10.2.0.1", false),
        ("::ffff:11.0.0.1", "10.2.0.1", false),
        ("10.1.0.1", "127.0.0.1", false),
        ("10.1.0.1", "::ffff:127.0.0.1", false),
        ("10.1.0.1", "169.254.0.7", false),
        ("10.1.0.1", "fe80::1", false),
        ("10.1.0.1", "224.0.1.75", false),
    ] {
        let known = RegisteredFrom(source.parse().unwrap());
        let at = SocketAddr::new(named.parse().unwrap(), 5060);
        let is_allowed =
            Ownership::of(&all, &known, &a).is_private_next_hop(&Host::Ip(at.ip()), at);
        assert_eq!(is_allowed, expected, "{source} names {named}");
    }
}
