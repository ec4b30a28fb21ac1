//! The CDR of a call from one trunk to another names the called trunk.

use std::sync::Arc;

use cluster::to_json;
use serde_json::{Value, json};
use trunk::{Party, Resource, Scope, Side, Target, Tenant};

use crate::support::{Bench, admit, confirm, end, name, slot, target, trunk};

/// The callee's fields in the record of a call from `shop` to `yard`, which takes so many calls.
fn callee(supports: u32, concurrent: u32, is_private: bool) -> Value {
    let mut bench = Bench::new();
    bench.supports = supports;
    bench.boot(2);
    bench.apply(vec![cluster::Command::RaiseVersion(supports)]);
    let yard = trunk("yard", |trunk| {
        trunk.tenant = Some(name("barn"));
        trunk.settings.limits.concurrent = Some(concurrent);
    });
    bench.put(vec![
        Resource::Tenant(Box::new(Tenant {
            name: name("barn"),
            ..Tenant::default()
        })),
        trunk("shop", |_| ()),
        yard,
    ]);
    let mut call = admit(1, "shop", &[]);
    let slots = smallvec::smallvec![slot(Scope::Trunk(name("yard")), Side::Egress)];
    call.plan.targets = vec![Target {
        party: Party::Trunk {
            name: name("yard"),
            account: None,
        },
        slots,
        ..target("g")
    }];
    call.caller.private = is_private;
    Arc::make_mut(&mut call.facts).presented = Some("+31207654321".into());
    bench.admit(call);
    bench.call(1, confirm(1_800_000_001_000));
    bench.call(1, end(200, 1_800_000_002_000));
    let lines: Vec<Value> = bench
        .state
        .cdrs()
        .map(|(number, cdr)| to_json(number, cdr))
        .collect();
    let [line] = lines.as_slice() else {
        panic!("{lines:?}")
    };
    json!([
        line["sip_status"],
        line["callee_tenant"],
        line["callee_trunk"],
        line["callee_caller_id"]
    ])
}

#[test]
fn the_record_names_the_called_trunk_and_the_caller_id_that_it_was_shown() {
    assert_eq!(
        callee(14, 1, false),
        json!([200, "barn", "yard", "+31207654321"])
    );
    assert_eq!(
        callee(14, 1, true),
        json!([200, "barn", "yard", "anonymous"])
    );
    assert_eq!(
        callee(14, 0, false),
        json!([486, "barn", "yard", "+31207654321"])
    );
    assert_eq!(callee(13, 1, false), json!([200, null, null, null]));
}
