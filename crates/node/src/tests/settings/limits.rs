//! Settings that limit a trunk's number of calls and its destinations.

use config::Source;

use super::at_node::{first_call, first_callee, overflow, second_call, second_call_to_it};
use super::pure::{CALLED, CARRIERS, IT, resources, trunk};
use super::{Case, Table};

pub(super) fn tables() -> Vec<Table> {
    vec![
        limits(),
        gateway_limits(),
        destinations(),
        answers(),
        gateway_answers(),
    ]
}

/// A trunk at a node that is known by its address.
const AT: &str = "[[trunk]]\nname = 'it'\ncaller_ids = ['+31201234567']\nmedia.mode = 'direct'\n\
    access.networks = ['127.0.0.8/32']\naccess.auth = ['address']\n";

/// The rest of a gateway at a node that is tried before the carrier.
pub(super) const PREFERRED: &str =
    "name = 'it'\ntargets = ['sip:AT-IT']\npriority = 1\nmedia.mode = 'direct'\n";

fn limits() -> Table {
    let second = |setting: &str| second_call(&format!("{AT}{setting}"));
    Table::new("[trunk.limits]")
        .key("concurrent", [("1", "503"), ("2", "100")], second)
        .key("paid_legs", [("1", "503"), ("2", "100")], second)
        .key(
            "per_second",
            [("0", "503, later"), ("1", "100")],
            |setting| first_call(&format!("{AT}{setting}")),
        )
        .key("per_minute", [("1", "503, later"), ("2", "100")], second)
        .key("per_hour", [("1", "403"), ("2", "100")], second)
        .key("per_day", [("1", "403"), ("2", "100")], second)
        .key("per_week", [("1", "403"), ("2", "100")], second)
        .key(
            "count_incoming",
            [("true", "it"), ("false", "")],
            |setting| {
                let text = format!(
                    "{CALLED}{setting}{CARRIERS}[[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n"
                );
                let plan = resources(&text)
                    .plan(
                        &trunk::Party::Gateway {
                            name: trunk::Name::new("carrier").expect("a name"),
                        },
                        "+31301111111",
                        1,
                    )
                    .expect("its own number");
                plan.windows.iter().map(ToString::to_string).collect()
            },
        )
        .key("hairpin", [("1", "1 slot"), ("2", "2 slots")], |setting| {
            let text = format!(
                "[[trunk]]\nname = 'it'\ndelivery.targets = ['sip:198.51.100.1']\n{setting}\
                 [[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n"
            );
            let plan = resources(&text)
                .plan(&trunk("it"), "+31301111111", 1)
                .expect("its own number");
            match plan.slots.len() + plan.targets[0].slots.len() {
                1 => "1 slot".to_owned(),
                slots => format!("{slots} slots"),
            }
        })
        .shared(
            "expected_peak",
            [
                ("5", ""),
                (
                    "6",
                    "concurrent = 10 is less than twice the expected peak of 6",
                ),
            ],
            |subject| {
                let text = subject.with("limits.concurrent = 10\n").alone();
                let checked = config::check(&[Source {
                    path: "r.toml".to_owned(),
                    text,
                }]);
                checked
                    .problems
                    .into_iter()
                    .map(|problem| problem.message)
                    .collect::<Vec<_>>()
                    .join(", ")
            },
        )
}

fn gateway_limits() -> Table {
    const CASES: [Case; 2] = [("2", "it"), ("1", "the carrier")];
    let second = |setting: &str| overflow(&format!("[[gateway]]\n{PREFERRED}{setting}"));
    Table::new("[gateway.limits]")
        .key("concurrent", CASES, second)
        .key(
            "per_second",
            [("0", "the carrier"), ("1", "it")],
            |setting| first_callee(&format!("[[gateway]]\n{PREFERRED}{setting}")),
        )
        .key("per_minute", CASES, second)
        .key("per_hour", CASES, second)
        .key("per_day", CASES, second)
        .key("per_week", CASES, second)
}

fn destinations() -> Table {
    let calls = |setting: &str| {
        let planned =
            resources(&format!("{IT}{setting}{CARRIERS}")).plan(&trunk("it"), "+31301111111", 1);
        planned.map_or_else(
            |reject| format!("refused by {}", reject.rule()),
            |_| "goes".to_owned(),
        )
    };
    let dials_140 = |setting: &str| {
        let extension = "[[number]]\ne164 = '+140'\ntrunk = 'it'\n";
        let all = resources(&format!(
            "{IT}country = 'AT'\n{setting}{extension}{CARRIERS}"
        ));
        let is_emergency = all
            .plan(&trunk("it"), "140", 1)
            .is_ok_and(|plan| plan.emergency);
        if is_emergency {
            "emergency"
        } else {
            "extension"
        }
        .to_owned()
    };
    Table::new("[trunk.destinations]")
        .key(
            "prefer_extension",
            [("['140']", "extension"), ("['128']", "emergency")],
            dials_140,
        )
        .key(
            "prefer_emergency",
            [("['140']", "emergency"), ("['128']", "extension")],
            move |setting| dials_140(&format!("{setting}prefer_extension = ['140']\n")),
        )
        .key(
            "allow_countries",
            [
                ("['NL']", "goes"),
                ("['BE']", "refused by destinations.allow_countries"),
            ],
            calls,
        )
        .key(
            "allow_prefixes",
            [
                ("['+313']", "goes"),
                ("['+32']", "refused by destinations.allow_prefixes"),
            ],
            calls,
        )
        .key(
            "deny_prefixes",
            [
                ("['+32']", "goes"),
                ("['+313']", "refused by destinations.deny_prefixes"),
            ],
            calls,
        )
        .key(
            "pstn",
            [("true", "goes"), ("false", "refused by destinations.pstn")],
            calls,
        )
        .key(
            "fallout",
            [
                ("['+31301111111']", "goes"),
                ("[]", "refused by destinations.pstn"),
            ],
            move |setting| calls(&format!("{setting}pstn = false\n")),
        )
}

fn answers() -> Table {
    let second = |setting: &str| second_call(&format!("{AT}limits.concurrent = 1\n{setting}"));
    Table::new("[trunk.answers]")
        .key("concurrent", [("'480'", "480"), ("'603'", "603")], second)
        .key(
            "retry_after",
            [("false", "503"), ("true", "503, later")],
            second,
        )
}

/// The response when the only gateway of a route is full.
fn gateway_answers() -> Table {
    const ROUTE: &str = "[[route]]\nname = 'all'\ngateways = ['it']\n";
    let second = |setting: &str| {
        second_call_to_it(&format!(
            "{ROUTE}[[gateway]]\n{PREFERRED}concurrent = 1\n{setting}"
        ))
    };
    Table::new("[gateway.answers]")
        .key("concurrent", [("'480'", "480"), ("'603'", "603")], second)
        .key(
            "retry_after",
            [("false", "486"), ("true", "486, later")],
            second,
        )
}

/// Calls at once of a gateway, by either of its keys for them.
pub(super) fn gateway(setting: &str) -> String {
    overflow(&format!("{setting}{PREFERRED}"))
}
