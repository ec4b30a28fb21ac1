//! Settings for trusting, presenting and storing numbers and names.

use super::at_node;
use super::ladder::{CALLER, World};
use super::limits::PREFERRED;
use super::pure::{
    CALLED, CARRIERS, IT, asked, call, from_it, gateway, last, record, resources, shown, to_it,
    trunk,
};
use super::{Case, Table};

pub(super) fn tables() -> Vec<Table> {
    vec![
        identity(),
        names(),
        gateway_identity(),
        attestation(),
        headers(),
        number(),
    ]
}

/// Two header fields that name the caller.
const SAID: &str = "P-Asserted-Identity: <sip:+31202222222@192.0.2.1>\r\n";

fn identity() -> Table {
    Table::new("[trunk.identity]")
        .shared("accept", [("['pai', 'from']", "+31202222222"), ("['from']", "+31201234567")], |subject| {
            shown(&asked(&mut subject.calls(SAID)))
        })
        .key("require", [("[]", "INVITE to 198.51.100.1"), ("['pai']", "403 to 192.0.2.1")], |setting| {
            last(&mut from_it(&format!("{IT}{setting}{CARRIERS}"), ""))
        })
        .key(
            "send",
            [("['from', 'pai']", "\"Al\" <sip:+31201234567@sbc.example>"), ("['from']", "")],
            |setting| asked(&mut to_it(&format!("{CALLED}{setting}"), "")).get("P-Asserted-Identity"),
        )
        .key("on_foreign", [("'replace'", "+31201234567"), ("'pass'", "+31202222222")], |setting| {
            shown(&asked(&mut from_it(&format!("{IT}{setting}{CARRIERS}"), SAID)))
        })
        .key(
            "number_format",
            [("'any'", "INVITE to 198.51.100.1"), ("'+e164'", "484 to 192.0.2.1")],
            |setting| dials(&format!("{IT}{setting}{CARRIERS}"), "0301111111"),
        )
        .key(
            "dial_prefixes",
            [("{}", "INVITE to 198.51.100.1"), ("{ '90' = '+31' }", "INVITE to 198.51.100.2")],
            |setting| {
                let dutch =
                    "[[gateway]]\nname = 'dutch'\ntargets = ['sip:198.51.100.2']\nprefixes = ['+31']\n";
                dials(&format!("{IT}{setting}{CARRIERS}{dutch}"), "90301111111")
            },
        )
}

/// `it` dials a number. Returns the result.
fn dials(text: &str, called: &str) -> String {
    let invite = call("").replacen("+31301111111", called, 1);
    last(&mut World::by(
        trunk("it"),
        CALLER,
        &invite,
        resources(text),
    ))
}

const SIGNED: &str =
    "[stir]\nkey = '/etc/banyan/stir.pem'\ncertificate_url = 'https://it.example/one.pem'\n";
const SIGNATURES: [Case; 2] = [
    ("{ sign = 'auto' }", "https://it.example/one.pem"),
    ("{ sign = 'off' }", "not signed"),
];

fn names() -> Table {
    const NUMBER: &str = "[[number]]\ne164 = '+31207000001'\ntrunk = 'it'\n\
        [cnam]\nurl = 'https://names.example/one?number={number}'\n";
    const AT: &str = "[[trunk]]\nname = 'it'\ncaller_ids = ['+31201234567']\nmedia.mode = 'direct'\n\
        access.networks = ['127.0.0.8/32']\naccess.auth = ['address']\ndelivery.targets = ['sip:AT-IT']\n";
    Table::new("[trunk.identity]")
        .shared(
            "display_name",
            [("'pass'", "\"Al\""), ("'none'", "")],
            |subject| {
                let from = asked(&mut subject.calls("")).get("From");
                from.split('<').next().unwrap_or_default().trim().to_owned()
            },
        )
        .key(
            "cnam_lookup",
            [("false", "none"), ("true", "JANE DOE")],
            |setting| at_node::display_name_for(&format!("{AT}{setting}{NUMBER}")),
        )
        .shared(
            "charge_info",
            [
                ("false", ""),
                (
                    "true",
                    "identity.charge_info: a toll-free caller ID without P-Charge-Info",
                ),
            ],
            |subject| {
                let mut w = subject.sends(&call("").replace("+31201234567", "+18335550100"));
                w.commit();
                w.record
                    .expect("it goes on")
                    .admit
                    .facts
                    .warnings
                    .join(", ")
            },
        )
        .key("stir", SIGNATURES, |setting| {
            at_node::signature(&format!("{AT}{setting}{SIGNED}"))
        })
}

/// A carrier calls `it` with the level B. Returns the user in the P-Asserted-Identity that `it` gets.
fn verified(text: &str) -> String {
    const NUMBER: &str = "[[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n";
    let invite = call(
        "P-Asserted-Identity: <sip:+31202222222;verstat=TN-Validation-Passed-B@192.0.2.1>\r\n",
    );
    let mut world = World::by(
        gateway("carrier"),
        CALLER,
        &invite,
        resources(&format!("{text}{NUMBER}")),
    );
    asked(&mut world)
        .get("P-Asserted-Identity")
        .split([':', '@'])
        .nth(1)
        .unwrap_or_default()
        .to_owned()
}

const CARRIER: &str = "[[gateway]]\nname = 'carrier'\ntargets = ['sip:192.0.2.1']\n";

fn gateway_identity() -> Table {
    const DELIVERED: &str = "INVITE to 198.51.100.1";
    let calls_nationally = |setting: &str| {
        let text =
            format!("{CALLED}{CARRIER}{setting}[[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n");
        let invite = call("").replacen("+31301111111", "0301111111", 1);
        last(&mut World::by(
            gateway("carrier"),
            CALLER,
            &invite,
            resources(&text),
        ))
    };
    let verstats = [
        ("false", "+31202222222"),
        ("true", "+31202222222;verstat=TN-Validation-Passed"),
    ];
    Table::new("[gateway.identity]")
        .key(
            "send",
            [
                ("['from', 'pai']", "<sip:+31201234567@sbc.example>"),
                ("['from']", ""),
            ],
            |setting| {
                asked(&mut from_it(&format!("{IT}{CARRIER}{setting}"), ""))
                    .get("P-Asserted-Identity")
            },
        )
        .key(
            "number_format",
            [
                ("'any'", "404 to 192.0.2.1"),
                ("'+e164'", "484 to 192.0.2.1"),
            ],
            calls_nationally,
        )
        .key(
            "dial_prefixes",
            [("{}", "404 to 192.0.2.1"), ("{ '0' = '+31' }", DELIVERED)],
            calls_nationally,
        )
        .key("stir", SIGNATURES, |setting| {
            at_node::signature_to_it(&format!("[[gateway]]\n{PREFERRED}{setting}{SIGNED}"))
        })
        .key("trust_verstat", verstats, |setting| {
            verified(&format!("{CALLED}{CARRIER}{setting}"))
        })
}

fn attestation() -> Table {
    let cases = [
        ("'only_a'", "+31202222222;verstat=No-TN-Validation"),
        ("'suffix'", "+31202222222;verstat=TN-Validation-Passed-B"),
    ];
    Table::new("[trunk.identity]").key("show_attestation", cases, |setting| {
        verified(&format!(
            "{CALLED}{setting}{CARRIER}identity.trust_verstat = true\n"
        ))
    })
}

fn headers() -> Table {
    const LINES: &str = "X-One: 1\r\nX-Two: 2\r\n";
    Table::new("[trunk.headers]")
        .shared(
            "drop",
            [("['X-One']", "-2"), ("['X-Two']", "1-")],
            |subject| {
                let invite = asked(&mut subject.calls(LINES));
                format!("{}-{}", invite.get("X-One"), invite.get("X-Two"))
            },
        )
        .shared(
            "add",
            [
                ("{ X-Of = '{call.from}' }", "+31201234567"),
                ("{ X-Of = '{call.to}' }", "+31301111111"),
            ],
            |subject| asked(&mut subject.is_called("")).get("X-Of"),
        )
        .key(
            "add",
            [("{ X-Of = '{trunk.name}' }", "it"), ("{}", "")],
            |setting| asked(&mut to_it(&format!("{CALLED}{setting}"), "")).get("X-Of"),
        )
        .shared("tag", [("'X-One'", "1"), ("'X-Two'", "2")], |subject| {
            let record = record(subject.calls(LINES), 1);
            record.facts.tag.as_deref().expect("a tag").to_owned()
        })
}

fn number() -> Table {
    const TWO: &str = "[[trunk]]\nname = 'it'\ndelivery.targets = ['sip:198.51.100.1']\n\
        [[trunk]]\nname = 'other'\ndelivery.targets = ['sip:198.51.100.2']\n";
    let called = |text: &str| {
        last(&mut World::by(
            gateway("carrier"),
            "198.51.100.1:5060",
            &call(""),
            resources(text),
        ))
    };
    Table::new("[[number]]")
        .key(
            "e164",
            [("'+31301111111'", "INVITE to 198.51.100.1"), ("'+31302222222'", "404 to 198.51.100.1")],
            move |setting| called(&format!("{TWO}{CARRIERS}{setting}trunk = 'it'\n")),
        )
        .key(
            "trunk",
            [("'it'", "INVITE to 198.51.100.1"), ("'other'", "INVITE to 198.51.100.2")],
            move |setting| called(&format!("{TWO}{CARRIERS}{setting}e164 = '+31301111111'\n")),
        )
        .key(
            "delivery",
            [
                ("['sip:198.51.100.3']", "INVITE to 198.51.100.3"),
                ("['sip:198.51.100.4']", "INVITE to 198.51.100.4"),
            ],
            move |setting| called(&format!("{TWO}{CARRIERS}{setting}e164 = '+31301111111'\ntrunk = 'it'\n")),
        )
        .key(
            "forward",
            [("[]", "INVITE to 198.51.100.3"), ("['sip:198.51.100.4']", "INVITE to 198.51.100.4")],
            move |setting| {
                let rest = "e164 = '+31301111111'\ntrunk = 'it'\ndelivery = ['sip:198.51.100.3']\n";
                called(&format!("{TWO}{CARRIERS}{setting}{rest}"))
            },
        )
        .key("cnam", [("'ACME'", "\"ACME\""), ("'GLOBEX'", "\"GLOBEX\"")], |setting| {
            let number = format!("{setting}e164 = '+31201234567'\ntrunk = 'it'\n");
            let text = format!("{IT}identity.display_name = 'cnam'\n{CARRIERS}{number}");
            let from = asked(&mut from_it(&text, "")).get("From");
            from.split('<').next().unwrap_or_default().trim().to_owned()
        })
        .key("cnam_lookup", [("false", "none"), ("true", "JANE DOE")], |setting| {
            const AT: &str = "[[trunk]]\nname = 'it'\nmedia.mode = 'direct'\ndelivery.targets = ['sip:AT-IT']\n\
                [cnam]\nurl = 'https://names.example/one?number={number}'\n";
            at_node::display_name_for(&format!("{AT}{setting}e164 = '+31207000001'\ntrunk = 'it'\n"))
        })
}
