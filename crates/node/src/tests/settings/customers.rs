//! Names and notes, suspension, and numbers that stand for several.

use trunk::{Kind, Managed, Name, Word as _};

use super::Table;
use super::ladder::World;
use super::pure::{CARRIERS, IT, call, from_it, gateway, last, resources};

pub(super) fn tables() -> Vec<Table> {
    let tenant = |setting: &str| format!("{setting}name = 'acme'\n{IT}tenant = 'acme'\n{CARRIERS}");
    let trunk =
        |setting: &str| format!("{setting}name = 'it'\ncaller_ids = ['+31201234567']\n{CARRIERS}");
    vec![
        self_service(),
        suspension(labels("[[tenant]]", Kind::Tenant, "name = 'it'\n"), tenant),
        suspension(labels("[[trunk]]", Kind::Trunk, "name = 'it'\n"), trunk),
        labels(
            "[[gateway]]",
            Kind::Gateway,
            "name = 'it'\ntargets = ['sip:198.51.100.1']\n",
        ),
        ranges(labels(
            "[[number]]",
            Kind::Number,
            "e164 = '+31301111111'\n",
        )),
    ]
}

/// Whether the tenant may add a third of each kind.
fn self_service() -> Table {
    let mut table = Table::new("[tenant.self_service]");
    for &kind in Managed::ALL {
        table = table.key(
            kind.word(),
            [("2", "false"), ("3", "true")],
            move |setting| {
                let all = resources(&format!("[[tenant]]\nname = 'acme'\n{setting}"));
                let tenant = Name::new("acme").expect("a name");
                kind.check_count(&all, &tenant, 3).is_ok().to_string()
            },
        );
    }
    table
}

/// The effect of free text is that it is shown again.
fn labels(table: &'static str, kind: Kind, rest: &'static str) -> Table {
    ["display_name", "note", "reference"]
        .into_iter()
        .fold(Table::new(table), |table, key| {
            table.key(
                key,
                [("'Café Noord'", "Café Noord"), ("'<b>=1'", "<b>=1")],
                move |setting| {
                    let shown = config::resource_to_json(
                        &resources(&format!("{setting}{rest}")).all(kind)[0],
                    );
                    shown[key].as_str().unwrap_or_default().to_owned()
                },
            )
        })
}

fn suspension(table: Table, file: fn(&str) -> String) -> Table {
    table
        .key(
            "suspended",
            [
                ("false", "INVITE to 198.51.100.1"),
                ("true", "403 to 192.0.2.1"),
            ],
            move |setting| last(&mut from_it(&file(setting), "")),
        )
        // The ladders of `suspension.rs` have the calls that a node ends.
        .key(
            "hang_up",
            [("false", "false"), ("true", "true")],
            move |setting| {
                let all = resources(&file(&format!("{setting}suspended = true\n")));
                all.suspensions()
                    .ends_calls_of(&Name::new("it").expect("a name"))
                    .to_string()
            },
        )
}

/// The carrier calls +31301111111.
fn ranges(table: Table) -> Table {
    const DELIVERED: &str = "INVITE to 198.51.100.3";
    const UNKNOWN: &str = "404 to 198.51.100.1";
    let called = |setting: &str, e164: &str| {
        let trunk = "[[trunk]]\nname = 'it'\ndelivery.targets = ['sip:198.51.100.3']\n";
        let all = resources(&format!(
            "{trunk}{CARRIERS}{setting}trunk = 'it'\ne164 = '{e164}'\n"
        ));
        last(&mut World::by(
            gateway("carrier"),
            "198.51.100.1:5060",
            &call(""),
            all,
        ))
    };
    table
        .key(
            "last",
            [("'+31301111111'", DELIVERED), ("'+31301111110'", UNKNOWN)],
            move |setting| called(setting, "+31301111100"),
        )
        .key(
            "extension_digits",
            [("2", DELIVERED), ("1", UNKNOWN)],
            move |setting| called(setting, "+313011111"),
        )
}
