//! Settings for tenants, regions and call prices.

use super::Table;
use super::at_node;
use super::pure::{ASKED, CARRIERS, IT, apply, from_it, last, record, who};

pub(super) fn tables() -> Vec<Table> {
    vec![
        region(),
        tenant(),
        trunk(),
        tariff(),
        rates(),
        tariff_terms(),
        rate_terms(),
        deck_rates(),
        jurisdiction_rates(),
    ]
}

const HERE: &str = "203.0.113.1";
const CALLED: &str = "INVITE to 198.51.100.1";
const REFUSED: &str = "403 to 192.0.2.1";
const NL: &str = "[[tariff]]\nname = 'nl'\ncurrency = 'EUR'\nrates = [{ prefix = '+31', per_minute = '0.60' }]\n";

fn region() -> Table {
    let trunk = format!("{IT}region = 'eu'\n");
    let named = trunk.clone();
    let calls = move |setting: &str| {
        last(&mut from_it(
            &format!("{trunk}{setting}name = 'eu'\n{CARRIERS}"),
            "",
        ))
    };
    let calls_by_signalling = calls.clone();
    Table::new("[[region]]")
        .key(
            "name",
            [
                ("'eu'", "applied"),
                ("'us'", "trunk it names region eu, which does not exist"),
            ],
            move |setting| applied(&format!("{named}{setting}")),
        )
        .key(
            "signalling",
            [
                ("['203.0.113.1']", "INVITE to 198.51.100.1"),
                ("['203.0.113.2']", "503 to 192.0.2.1"),
            ],
            move |setting| calls(&format!("{setting}media = ['{HERE}']\n")),
        )
        .key(
            "media",
            [
                ("['203.0.113.1']", "INVITE to 198.51.100.1"),
                ("['203.0.113.2']", "503 to 192.0.2.1"),
            ],
            move |setting| calls_by_signalling(&format!("{setting}signalling = ['{HERE}']\n")),
        )
}

fn applied(text: &str) -> String {
    apply(text).map_or_else(|error| error, |_| "applied".to_owned())
}

fn tenant() -> Table {
    const KNOWN: &str = "access.networks = ['192.0.2.0/24']\naccess.auth = ['address']\n";
    const AT: &str = "[[trunk]]\nname = 'it'\ntenant = 'acme'\ntariff = 'de'\ncaller_ids = ['+31201234567']\n\
        media.mode = 'direct'\naccess.networks = ['127.0.0.8/32']\naccess.auth = ['address']\n\
        [[tariff]]\nname = 'de'\ncurrency = 'EUR'\nrates = [{ prefix = '+49', per_minute = '0.10' }]\n";
    Table::new("[[tenant]]")
        .key(
            "name",
            [
                ("'acme'", "applied"),
                ("'x'", "trunk it names tenant acme, which does not exist"),
            ],
            |setting| applied(&format!("{IT}tenant = 'acme'\n{setting}")),
        )
        .key(
            "account_sid",
            [
                ("'sid-1'", "trunk it"),
                ("'sid-2'", "refused by access.account_header"),
            ],
            |setting| {
                let trunk =
                    format!("{IT}tenant = 'acme'\n{KNOWN}access.account_header = 'X-Account'\n");
                who(&format!("{trunk}{setting}name = 'acme'\n"), &ASKED)
            },
        )
        .key(
            "domain",
            [
                ("'x.example'", "trunk it"),
                ("'acme.example'", "refused by tenant.domain"),
            ],
            |setting| who(&format!("{IT}{KNOWN}{setting}name = 'acme'\n"), &ASKED),
        )
        .key("concurrent", [("1", "100"), ("0", "503")], |setting| {
            at_node::answer(&format!("{AT}{setting}name = 'acme'\n"), str::to_owned)
        })
        .key("credit", [("'10'", "100"), ("'0'", "402")], |setting| {
            at_node::answer(&format!("{AT}{setting}name = 'acme'\n"), str::to_owned)
        })
        .key(
            "cap_per_hour",
            [("'10'", "100"), ("'0.001'", "402")],
            |setting| at_node::answer(&format!("{AT}{setting}name = 'acme'\n"), str::to_owned),
        )
        .key(
            "cap_per_day",
            [("'10'", "100"), ("'0.001'", "402")],
            |setting| at_node::answer(&format!("{AT}{setting}name = 'acme'\n"), str::to_owned),
        )
        .key(
            "max_per_minute",
            [("'0.60'", CALLED), ("'0.59'", REFUSED)],
            |setting| {
                last(&mut from_it(
                    &format!(
                        "{IT}tenant = 'acme'\ntariff = 'nl'\n{NL}{setting}name = 'acme'\n{CARRIERS}"
                    ),
                    "",
                ))
            },
        )
}

/// The price of a 61-second call under this tariff.
fn price(tariff: &str) -> String {
    let mut record = record(
        from_it(&format!("{IT}tariff = 'nl'\n{tariff}{CARRIERS}"), ""),
        61,
    );
    let price = record.price.take().expect("a tariff says so");
    price.amount.map_or("unknown".to_owned(), |amount| {
        format!("{amount} {}", price.currency)
    })
}

fn tariff() -> Table {
    const RATES: &str = "rates = [{ prefix = '+31', per_minute = '0.60' }]\n";
    Table::new("[[tariff]]")
        .key(
            "name",
            [
                ("'nl'", "applied"),
                ("'x'", "trunk it names tariff nl, which does not exist"),
            ],
            |setting| applied(&format!("{IT}tariff = 'nl'\n{setting}currency = 'EUR'\n")),
        )
        .key(
            "currency",
            [("'EUR'", "0.61 EUR"), ("'USD'", "0.61 USD")],
            |setting| price(&format!("{setting}name = 'nl'\n{RATES}")),
        )
        // 61 s are 61 steps of a second, or two of a minute.
        .key(
            "increments",
            [("[1, 1]", "0.61 EUR"), ("[60, 60]", "1.2 EUR")],
            |setting| price(&format!("{setting}name = 'nl'\ncurrency = 'EUR'\n{RATES}")),
        )
}

fn rates() -> Table {
    let costs = |rate: &str| {
        price(&format!(
            "[[tariff]]\nname = 'nl'\ncurrency = 'EUR'\n{rate}"
        ))
    };
    Table::new("[[tariff.rates]]")
        .key(
            "prefix",
            [("'+31'", "0.61 EUR"), ("'+32'", "unknown")],
            move |setting| costs(&format!("{setting}per_minute = '0.60'\n")),
        )
        .key(
            "incoming",
            [("false", "0.61 EUR"), ("true", "unknown")],
            move |setting| costs(&format!("{setting}prefix = '+31'\nper_minute = '0.60'\n")),
        )
        .key(
            "per_minute",
            [("'0.60'", "0.61 EUR"), ("'1.20'", "1.22 EUR")],
            move |setting| costs(&format!("{setting}prefix = '+31'\n")),
        )
        .key(
            "setup",
            [("'0'", "0 EUR"), ("'0.05'", "0.05 EUR")],
            move |setting| costs(&format!("{setting}prefix = '+31'\n")),
        )
}

fn trunk() -> Table {
    const OWN: &str = "name = 'it'\ncaller_ids = ['+31201234567']\ntariff = 'nl'\n";
    Table::new("[[trunk]]")
        .key(
            "refuse_unrated",
            [("false", CALLED), ("true", REFUSED)],
            |setting| {
                last(&mut from_it(
                    &format!("{setting}{OWN}{}{CARRIERS}", NL.replace("+31", "+32")),
                    "",
                ))
            },
        )
        .key(
            "max_per_minute",
            [("'0.60'", CALLED), ("'0.599999999'", REFUSED)],
            |setting| last(&mut from_it(&format!("{setting}{OWN}{NL}{CARRIERS}"), "")),
        )
        .key(
            "refuse_loss",
            [("false", CALLED), ("true", "INVITE to 198.51.100.2")],
            |setting| {
                let dear = NL.replace("'nl'", "'dear'").replace("0.60", "0.61");
                let carriers =
                    CARRIERS.replace("name = 'carrier'\n", "name = 'carrier'\ntariff = 'dear'\n");
                last(&mut from_it(
                    &format!("{setting}{OWN}{NL}{dear}{carriers}"),
                    "",
                ))
            },
        )
}

const TARIFF_NL: &str = "[[tariff]]\nname = 'nl'\ncurrency = 'EUR'\n";

fn deck_rates() -> Table {
    const RATE: &str = "prefix = '+31'\nper_minute = '0.60'\n";
    let costs = |setting: &str| price(&format!("{TARIFF_NL}{setting}{RATE}"));
    let calls = |setting: &str| {
        from_it(
            &format!("{IT}tariff = 'nl'\n{TARIFF_NL}{setting}{RATE}{CARRIERS}"),
            "",
        )
    };
    Table::new("[[tariff.rates]]")
        .key(
            "destination",
            [("''", "+31"), ("'Holland'", "Holland")],
            move |setting| {
                record(calls(setting), 1)
                    .destination()
                    .unwrap_or_default()
                    .to_owned()
            },
        )
        .key(
            "increments",
            [("[1, 1]", "0.61 EUR"), ("[60, 60]", "1.2 EUR")],
            costs,
        )
        .key(
            "effective_from",
            [("1970-01-01", "0.61 EUR"), ("2099-01-01", "unknown")],
            costs,
        )
        .key(
            "effective_until",
            [("2099-01-01", "0.61 EUR"), ("1970-01-01", "unknown")],
            costs,
        )
        .key(
            "origins",
            [("['+3120']", "0.61 EUR"), ("['+32']", "unknown")],
            costs,
        )
        .key(
            "blocked",
            [("false", CALLED), ("true", REFUSED)],
            move |setting| last(&mut calls(setting)),
        )
        .key(
            "imported",
            [("false", "1 withheld"), ("true", "0 withheld")],
            |setting| {
                let resources = apply(&format!("{TARIFF_NL}{setting}{RATE}blocked = true\n"))
                    .expect("it is valid");
                let options = import::RateOptions {
                    tariff: "nl".to_owned(),
                    ..Default::default()
                };
                let deck = import::read_deck(
                    b"Prefix,Rate\n31,1",
                    &options,
                    import::Target {
                        tariff: None,
                        now: machine::WallTime(0),
                    },
                    &mut Default::default(),
                    &|_, _| {},
                    &|_| Ok(()),
                );
                let merged = import::merge(
                    Some(&resources.tariffs["nl"]),
                    &deck.unwrap(),
                    &options,
                    machine::WallTime(0),
                );
                format!("{} withheld", merged.unwrap().1.withheld)
            },
        )
}

fn jurisdiction_rates() -> Table {
    let to_new_york = |setting: &str, caller: &str| {
        let resources = apply(&format!(
            "{TARIFF_NL}{setting}prefix = '+1'\nper_minute = '0.60'\n"
        ))
        .expect("it is valid");
        let call = trunk::Rated::outgoing("+12125550100", caller, machine::WallTime(0));
        let price = resources.tariffs.get("nl").and_then(|tariff| {
            tariff.price(trunk::Rated {
                lasted_ms: Some(1),
                ..call
            })
        });
        price
            .and_then(|price| price.amount)
            .unwrap_or_default()
            .to_string()
    };
    Table::new("[[tariff.rates]]")
        .key(
            "intrastate",
            [("'0.6'", "0.01"), ("'1.2'", "0.02")],
            move |setting| to_new_york(setting, "+17185550100"),
        )
        .key(
            "indeterminate",
            [("'0.6'", "0.01"), ("'1.2'", "0.02")],
            move |setting| to_new_york(setting, "anonymous"),
        )
}

/// Two schedules that are always open.
const BANDS: &str =
    "[[schedule]]\nname = 'a'\ntime_zone = 'UTC'\n[[schedule]]\nname = 'b'\ntime_zone = 'UTC'\n";

fn tariff_terms() -> Table {
    let with = |keys: &'static str| {
        move |setting: &str| {
            let cheap = NL.replace("'nl'", "'cheap'");
            let dear = NL.replace("'nl'", "'dear'").replace("0.60", "1.20");
            price(&format!(
                "{setting}name = 'nl'\ncurrency = 'EUR'\n{keys}\n{cheap}{dear}{BANDS}"
            ))
        }
    };
    let plain = with("rates = [{ prefix = '+31', per_minute = '0.60' }]");
    let resold = with("base = 'cheap'");
    // The first carrier is at a loss only if its own margin counts.
    let called = |setting: &str| {
        let carriers =
            CARRIERS.replace("name = 'carrier'\n", "name = 'carrier'\ntariff = 'cost'\n");
        let cost = format!("{setting}name = 'cost'\ncurrency = 'EUR'\nbase = 'nl'\n");
        last(&mut from_it(
            &format!("{IT}tariff = 'nl'\nrefuse_loss = true\n{NL}{cost}{carriers}"),
            "",
        ))
    };
    Table::new("[[tariff]]")
        .key("country_increments", [("{ '+32' = [60, 60] }", "0.61 EUR"), ("{ '+31' = [60, 60] }", "1.2 EUR")], plain)
        .key("minimum", [("'0.5'", "0.61 EUR"), ("'1'", "1 EUR")], plain)
        .key("origin_groups", [("{ near = ['+31'] }", "1 EUR"), ("{ near = ['+32'] }", "unknown")],
            with("rates = [{ prefix = '+31', setup = 1, origins = ['near'] }]"))
        .key("bands", [("['a', 'b']", "1 EUR"), ("['b', 'a']", "2 EUR")],
            with("rates = [{ prefix = '+31', setup = 1, band = 'a' }, { prefix = '+31', setup = 2, band = 'b' }]"))
        .key("base", [("'cheap'", "0.61 EUR"), ("'dear'", "1.22 EUR")], with(""))
        .key("margin_percent", [("-10", CALLED), ("10", "INVITE to 198.51.100.2")], called)
        .key("margin_per_minute", [("0", "0.61 EUR"), ("0.6", "1.22 EUR")], resold)
        .key("inherit_incoming", [("true", "0.6"), ("false", "free")], incoming_price)
}

/// The price of an incoming call of a minute, by a tariff whose base charges 0.60.
fn incoming_price(setting: &str) -> String {
    let base = NL.replace("per_minute", "incoming = true, per_minute");
    let all = apply(&format!(
        "{setting}name = 'retail'\ncurrency = 'EUR'\nbase = 'nl'\n{base}"
    ));
    let call = trunk::Rated {
        direction: trunk::Direction::In,
        lasted_ms: Some(60_000),
        ..trunk::Rated::outgoing("+31301111111", "", machine::WallTime(0))
    };
    let price = all.unwrap().pricing("retail").unwrap().price(call);
    price.map_or("free".to_owned(), |price| price.amount.unwrap().to_string())
}

fn rate_terms() -> Table {
    let costs = |setting: &str| {
        let other = "[[tariff.rates]]\nprefix = '+31'\nsetup = 2\nband = 'b'\neffective_from = 1970-01-01\n";
        price(&format!(
            "{BANDS}{TARIFF_NL}bands = ['a', 'b']\n{other}{setting}prefix = '+31'\nsetup = 1\n"
        ))
    };
    Table::new("[[tariff.rates]]")
        .key("band", [("'a'", "1 EUR"), ("'b'", "2 EUR")], costs)
        .key(
            "minimum",
            [("0.5", "1 EUR"), ("3", "3 EUR")],
            move |setting| costs(&format!("{setting}band = 'a'\n")),
        )
}
