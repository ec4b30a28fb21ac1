//! A call that a lagging node admits belongs to the owners that this node knew.

use std::sync::Arc;

use cluster::shard::{ShardCommand, ShardId};
use cluster::{APPLY_VERSION, Command};
use record::{Admit, AdmittedOwners};
use trunk::{Kind, Money, Rate, Resource, Tariff, Tenant, UnitPrice};

use crate::closing::owing_end;
use crate::support::{Bench, admit, confirm, end, gateway, name, trunk};

/// A prepaid tenant with the trunk `t`.
fn customer(tenant: &str) -> Vec<Resource> {
    let prepaid = Tenant {
        name: name(tenant),
        credit: Some(Money(5_000_000)),
        ..Tenant::default()
    };
    let trunk = trunk("t", |trunk| {
        trunk.tenant = Some(name(tenant));
        trunk.tariff = Some(name("retail"));
    });
    vec![Resource::Tenant(Box::new(prepaid)), trunk]
}

/// A cluster with the shop, and the admission of one of its calls that is not applied yet.
fn lagging_admission() -> (Bench, Admit) {
    let mut bench = Bench::new();
    bench.supports = APPLY_VERSION;
    bench.boot(2);
    assert_eq!(
        bench.apply(vec![Command::RaiseVersion(APPLY_VERSION)]),
        [cluster::Outcome::Done]
    );
    let rate = Rate {
        prefix: "+31".into(),
        per_minute: UnitPrice(1_000_000_000),
        ..Rate::default()
    };
    let rates = vec![rate].into();
    let tariff = Tariff {
        name: name("retail"),
        currency: "EUR".to_owned(),
        rates,
        ..Tariff::default()
    };
    bench.put(vec![Resource::Tariff(tariff), gateway("g", None)]);
    bench.put(customer("shop"));
    let mut call = admit(1, "t", &["g"]);
    Arc::make_mut(&mut call.facts)
        .to
        .clone_from(&call.plan.called);
    call.plan.tenant = Some(name("shop"));
    let owners = AdmittedOwners::new(Some(&name("shop")), [&name("t")], bench.state.resources());
    Arc::make_mut(&mut call.facts).owners = Some(owners);
    (bench, call)
}

/// Applies the call, and checks that it stays with the first shop and takes no money of `successor`.
fn check(mut bench: Bench, call: Admit, successor: &str) {
    assert_eq!(bench.admit(call), record::Outcome::Target(0));
    let owner = bench.state.owners().of_trunk(bench.id(1), &name("t"));
    assert_eq!(owner.unwrap().to_string(), "shop@1");
    assert_eq!(bench.state.balance(&name(successor)), None);
    bench.call(1, confirm(1_800_000_001_000));
    bench.call(1, end(200, 1_800_000_061_000));
    let (_, cdr) = bench.state.cdrs().next().unwrap();
    assert_eq!(cdr.tenant_id().unwrap().to_string(), "shop@1");
    assert_eq!(cdr.owners, None, "no other tenant has a part in it");
    assert_eq!(bench.state.balance(&name(successor)), None);
}

#[test]
fn a_late_admission_is_not_given_to_the_next_tenant_of_the_name() {
    let (mut bench, call) = lagging_admission();
    for (kind, name) in [(Kind::Trunk, "t"), (Kind::Tenant, "shop")] {
        bench.apply(vec![Command::DeleteResource {
            kind,
            name: name.to_owned(),
        }]);
    }
    bench.put(customer("shop"));
    check(bench, call, "shop");
}

#[test]
fn a_closing_call_does_not_get_the_trunk_of_its_next_owner() {
    let (mut bench, call) = lagging_admission();
    let id = bench.id(1);
    bench.admit(call);
    bench.call(1, owing_end());
    bench.put(customer("buyer"));
    assert_eq!(bench.state.owners().handed_over(id), [name("t")]);
    let row = bench.state.closing().get(id).unwrap().clone();
    bench.apply(vec![Command::Closed(smallvec::smallvec![id])]);
    assert!(bench.state.owners().handed_over(id).is_empty());

    let from_shard = ShardCommand::FetchClosing(ShardId(1), vec![row]);
    bench.apply(vec![Command::Shard(Box::new(from_shard))]);
    assert_eq!(bench.state.owners().handed_over(id), [name("t")]);
}

#[test]
fn a_late_admission_is_not_given_to_the_next_owner_of_the_trunk() {
    let (mut bench, call) = lagging_admission();
    bench.put(customer("buyer"));
    check(bench, call, "buyer");
}
