//! Putting and deleting resources: all or nothing, and nothing left pointing at nothing.

use crate::fixture::{Set, name, number, spec, tenant, trunk};
use crate::model::resource::{Account, Resource};
use crate::model::resources::{ApplyError, Change, DeleteError, ResourceRef, Resources};
use crate::value::kind::Kind;
use crate::value::secret::Secret;

fn boxed(trunk: crate::model::resource::Trunk) -> Resource {
    Resource::Trunk(Box::new(trunk))
}

fn account(password: Secret) -> Account {
    Account {
        username: "u".into(),
        password,
        auth_username: None,
    }
}

#[test]
fn an_apply_reports_its_changes_and_is_idempotent() {
    let mut resources = Resources::default();
    let changes = |applied: Vec<crate::model::resources::Applied>| {
        applied
            .iter()
            .map(|applied| applied.change)
            .collect::<Vec<_>>()
    };
    let set = || {
        vec![
            Resource::Number(number("+31201234567", "a")),
            boxed(trunk("a", "10.0.0.0/24")),
        ]
    };
    assert_eq!(
        changes(resources.apply(set()).unwrap()),
        [Change::Created, Change::Created]
    );
    assert_eq!(
        changes(resources.apply(set()).unwrap()),
        [Change::Unchanged, Change::Unchanged]
    );
    assert_eq!(resources.version, 1);
    let mut wider = trunk("a", "10.0.0.0/24");
    wider.settings.limits.concurrent = Some(30);
    assert_eq!(resources.put(boxed(wider)), Ok(Change::Changed));
    assert_eq!(resources.version, 2);
}

#[test]
fn a_dangling_reference_applies_nothing() {
    let mut resources = Resources::default();
    let by = ResourceRef {
        kind: Kind::Number,
        name: "+31201234567".into(),
    };
    let set = vec![
        Resource::Tenant(Box::new(tenant("t", "s"))),
        Resource::Number(number("+31201234567", "gone")),
    ];
    assert_eq!(
        resources.apply(set),
        Err(ApplyError::Dangling {
            by,
            kind: Kind::Trunk,
            name: "gone".into()
        })
    );
    assert_eq!(resources, Resources::default());
}

#[test]
fn a_resource_that_others_name_is_not_deleted() {
    let mut a = trunk("a", "10.0.0.0/24");
    a.tenant = Some(name("t"));
    a.settings.redirect.reauthorize_as = Some(name("a"));
    let mut b = trunk("b", "10.0.1.0/24");
    b.settings.delivery.failover = vec![spec("trunk:a:x")];
    let built = Set::new()
        .tenant(tenant("t", "s"))
        .trunk(a)
        .trunk(b)
        .number(number("+31201234567", "a"))
        .build();
    let mut resources = (*built).clone();
    let by = vec![
        ResourceRef {
            kind: Kind::Trunk,
            name: "b".into(),
        },
        ResourceRef {
            kind: Kind::Number,
            name: "+31201234567".into(),
        },
    ];
    let refused = resources.delete(Kind::Trunk, "a").unwrap_err();
    assert_eq!(
        refused,
        DeleteError::Named {
            kind: Kind::Trunk,
            name: "a".into(),
            by
        }
    );
    assert_eq!(
        refused.to_string(),
        "trunk a is named by trunk b, number +31201234567"
    );
    resources.delete(Kind::Trunk, "b").unwrap();
    resources.delete(Kind::Number, "+31201234567").unwrap();
    // A self-reference does not prevent deletion.
    resources.delete(Kind::Trunk, "a").unwrap();
    resources.delete(Kind::Tenant, "t").unwrap();
    assert_eq!(resources.version, 5, "one apply and four deletions");
    let unknown = DeleteError::Unknown {
        kind: Kind::Tenant,
        name: "t".into(),
    };
    assert_eq!(resources.delete(Kind::Tenant, "t"), Err(unknown));
}

#[test]
fn password_stored_keeps_the_stored_password() {
    let with = |password: Secret| {
        let mut one = trunk("a", "10.0.0.0/24");
        one.accounts = vec![account(password)];
        boxed(one)
    };
    let mut resources = Resources::default();
    let missing = ApplyError::NoStoredPassword {
        kind: Kind::Trunk,
        name: "a".into(),
        username: "u".into(),
    };
    assert_eq!(resources.put(with(Secret::Keep)), Err(missing));
    resources.put(with(Secret::given("first"))).unwrap();
    assert_eq!(resources.put(with(Secret::Keep)), Ok(Change::Unchanged));
    assert_eq!(
        resources.trunks["a"].accounts[0].password.reveal(),
        Some("first")
    );
    assert_eq!(
        resources.put(with(Secret::given("second"))),
        Ok(Change::Changed)
    );
}

#[test]
fn two_trunks_may_not_share_a_username() {
    let with = |text: &str| {
        let mut one = trunk(text, "10.0.0.0/24");
        one.accounts = vec![account(Secret::given("p"))];
        boxed(one)
    };
    let mut resources = Resources::default();
    let shared = ApplyError::SharedUsername {
        username: "u".into(),
        first: name("a"),
        second: name("b"),
    };
    assert_eq!(resources.apply(vec![with("a"), with("b")]), Err(shared));
}

#[test]
fn default_settings_take_no_room_and_equal_ones_are_shared() {
    let mut set = Set::new();
    for (index, name) in ["plain", "first", "second"].into_iter().enumerate() {
        let mut new = trunk(name, &format!("10.0.0.{index}/32"));
        // Writing a default must not cost memory either.
        new.settings.media.t38_9600 = index > 0;
        set = set.trunk(new);
    }
    let resources = set.build();
    let media = |name: &str| &resources.trunks[name].media;
    let defaults = crate::Settings::default();
    assert!(std::ptr::eq(media("plain"), &raw const defaults.media));
    assert!(std::ptr::eq(media("first"), media("second")));
    assert!(media("second").t38_9600 && !media("plain").t38_9600);
}

#[test]
fn preparing_a_number_for_storage_gives_its_rare_settings_no_room() {
    let defaults = crate::Number::default();
    let takes_no_room = |resource: &Resource| matches!(resource, Resource::Number(number) if std::ptr::eq(&raw const number.forward, &raw const defaults.forward));
    let mut new = Resource::Number(number("+31207000001", "pbx"));
    new.keep("forward", None, 16);
    assert!(takes_no_room(&new));
    assert!(crate::ServiceAddress::all_of(&mut new).is_empty());
    assert!(takes_no_room(&new));
    new.record_authors(None, false);
    assert!(takes_no_room(&new));
}
