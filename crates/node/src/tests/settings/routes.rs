//! Settings that choose the carrier and the digits sent to it.

use trunk::Kind;

use super::Table;
use super::pure::{CARRIERS, IT, asked, from_it, last, resources, trunk};

pub(super) fn tables() -> Vec<Table> {
    vec![
        route(),
        gateway(),
        identity(),
        trunk_country(),
        tenant_country(),
    ]
}

const FIRST: &str = "INVITE to 198.51.100.1";
const SECOND: &str = "INVITE to 198.51.100.2";
const TARIFFS: &str = "[[tariff]]\nname = 'dear'\ncurrency = 'EUR'\nrates = [{ prefix = '+31', per_minute = '0.10' }]\n\
    [[tariff]]\nname = 'cheap'\ncurrency = 'EUR'\nrates = [{ prefix = '+31', per_minute = '0.02' }]\n";

fn route() -> Table {
    let calls = |text: &str| last(&mut from_it(text, ""));
    Table::new("[[route]]")
        .key("takes_extensions", [("false", "refused"), ("true", "goes")], |setting| {
            extension(&format!("{setting}name = 'all'\ngateways = ['carrier']\n"))
        })
        .key("name", [("'all'", "a route"), ("'other'", "none")], |setting| {
            let resources = resources(&format!("{CARRIERS}{setting}gateways = ['second']\n"));
            if resources.get(Kind::Route, "all").is_some() { "a route" } else { "none" }.to_owned()
        })
        .key("tenant", [("'acme'", SECOND), ("'globex'", FIRST)], move |setting| {
            let tenants = "[[tenant]]\nname = 'acme'\n[[tenant]]\nname = 'globex'\n";
            calls(&format!(
                "{tenants}{IT}tenant = 'acme'\n{CARRIERS}{setting}name = 'all'\ngateways = ['second']\n"
            ))
        })
        .key("prefixes", [("['+31']", SECOND), ("['+32']", FIRST)], move |setting| {
            calls(&format!("{IT}{CARRIERS}{setting}name = 'all'\ngateways = ['second']\n"))
        })
        .key(
            "gateways",
            [("['carrier', 'second']", FIRST), ("['second', 'carrier']", SECOND)],
            move |setting| calls(&format!("{IT}{CARRIERS}{setting}name = 'all'\n")),
        )
        .key("order", [("'listed'", FIRST), ("'price'", SECOND)], move |setting| {
            let carriers = "[[gateway]]\nname = 'one'\ntariff = 'dear'\ntargets = ['sip:198.51.100.1']\n\
                [[gateway]]\nname = 'two'\ntariff = 'cheap'\ntargets = ['sip:198.51.100.2']\n";
            calls(&format!("{TARIFFS}{IT}{carriers}{setting}name = 'all'\ngateways = ['one', 'two']\n"))
        })
}

fn gateway() -> Table {
    Table::new("[[gateway]]").key("takes_extensions", [("false", "refused"), ("true", "goes")], |setting| extension(&format!("{setting}name = 'own'\ntargets = ['sip:198.51.100.9']\n"))).key("tariff", [("'dear'", FIRST), ("'cheap'", SECOND)], |setting| {
        // It stands beside one that costs what lies between.
        let between = "[[tariff]]\nname = 'middle'\ncurrency = 'EUR'\nrates = [{ prefix = '+31', per_minute = '0.05' }]\n\
            [[gateway]]\nname = 'one'\ntariff = 'middle'\ntargets = ['sip:198.51.100.1']\n";
        let own = "name = 'own'\ntargets = ['sip:198.51.100.2']\n";
        last(&mut from_it(&format!("{TARIFFS}{between}{IT}{setting}{own}"), ""))
    })
}

fn trunk_country() -> Table {
    Table::new("[[trunk]]").key(
        "country",
        [("'US'", "goes"), ("'NL'", "refused")],
        |lines| helpline(&format!("{lines}name = 'it'\n")),
    )
}

fn tenant_country() -> Table {
    Table::new("[[tenant]]").key(
        "country",
        [("'US'", "goes"), ("'NL'", "refused")],
        |lines| helpline(&format!("{lines}name = 'acme'\n{IT}tenant = 'acme'\n")),
    )
}

/// The result of a call from `it` to 988.
fn helpline(text: &str) -> String {
    let planned = resources(&format!("{text}{CARRIERS}")).plan(&trunk("it"), "988", 1);
    if planned.is_ok() { "goes" } else { "refused" }.to_owned()
}

fn identity() -> Table {
    Table::new("[trunk.identity]").shared(
        "sent_prefixes",
        [
            ("{}", "sip:+31301111111"),
            ("{ '+31' = '0' }", "sip:0301111111"),
        ],
        |subject| {
            let invite = asked(&mut subject.is_called(""));
            invite
                .start()
                .split([' ', '@'])
                .nth(1)
                .unwrap_or_default()
                .to_owned()
        },
    )
}

/// The result of a call from `it` to an extension.
fn extension(text: &str) -> String {
    let planned = resources(&format!("{IT}{CARRIERS}{text}")).plan(&trunk("it"), "4711", 1);
    if planned.is_ok() { "goes" } else { "refused" }.to_owned()
}
