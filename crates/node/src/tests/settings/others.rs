//! Settings for carriers, IVR flows, emergency calls and caller look-ups.

use auth::Offered;

use super::super::digest::field;
use super::Table;
use super::access::kept;
use super::at_node;
use super::ladder::{World, response};
use super::limits;
use super::pure::{
    ASKED, CARRIERS, IT, apply, asked, call, from_it, gateway, last, record, resources, trunk, who,
};

pub(super) fn tables() -> Vec<Table> {
    vec![
        carrier(),
        share(),
        account(),
        credentials(),
        flow(),
        emergency(),
        cnam(),
        stir(),
    ]
}

const FIRST: &str = "INVITE to 198.51.100.1";
const SECOND: &str = "INVITE to 198.51.100.2";
const THIRD: &str = "INVITE to 198.51.100.3";
/// The rest of a gateway that stands beside `CARRIERS`.
const OWN: &str = "name = 'own'\ntargets = ['sip:198.51.100.3']\n";

fn carrier() -> Table {
    Table::new("[[gateway]]")
        .key(
            "name",
            [("'own'", "own"), ("'other'", "other")],
            |setting| {
                let text = format!("{IT}{setting}targets = ['sip:198.51.100.1:5060']\n");
                record(from_it(&text, ""), 1)
                    .gateway
                    .expect("a gateway")
                    .to_string()
            },
        )
        .key(
            "targets",
            [
                ("['sip:198.51.100.1']", FIRST),
                ("['sip:198.51.100.2']", SECOND),
            ],
            |setting| last(&mut from_it(&format!("{IT}{setting}name = 'own'\n"), "")),
        )
        .key(
            "tenant",
            [("'acme'", THIRD), ("'globex'", FIRST)],
            |setting| {
                let tenants = "[[tenant]]\nname = 'acme'\n[[tenant]]\nname = 'globex'\n";
                last(&mut from_it(
                    &format!("{tenants}{IT}tenant = 'acme'\n{setting}{OWN}{CARRIERS}"),
                    "",
                ))
            },
        )
        .key(
            "networks",
            [
                ("['192.0.2.0/24']", "gateway own"),
                ("['203.0.113.0/24']", "nobody"),
            ],
            |setting| who(&format!("{setting}{OWN}"), &ASKED),
        )
        .key(
            "trace",
            [
                ("'memory'", "kept in memory"),
                ("'disk'", "kept on the disk"),
            ],
            |setting| {
                kept(&format!(
                    "{IT}{setting}name = 'own'\ntargets = ['sip:198.51.100.1:5060']\n"
                ))
            },
        )
}

fn share() -> Table {
    let first = |setting: &str| last(&mut from_it(&format!("{IT}{setting}{OWN}{CARRIERS}"), ""));
    Table::new("[[gateway]]")
        .key("prefixes", [("['+31']", THIRD), ("['+32']", FIRST)], first)
        .key("priority", [("1", THIRD), ("30", FIRST)], first)
        .key("weight", [("65535", THIRD), ("0", FIRST)], first)
        .key(
            "concurrent",
            [("2", "it"), ("1", "the carrier")],
            limits::gateway,
        )
        .key(
            "register",
            [("true", SECOND), ("false", "404 to 198.51.100.3")],
            |setting| {
                // Its carrier calls the Contact that we register with it; the number stands in To.
                let number = "[[trunk]]\nname = 'it'\ndelivery.targets = ['sip:198.51.100.2']\n\
                [[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n";
                let account = "account = [{ username = 'acct-1', password = 'secret' }]\n";
                let invite = call("").replacen("sip:+31301111111@", "sip:acct-1@", 1);
                let resources = resources(&format!("{setting}{OWN}{account}{number}"));
                last(&mut World::by(
                    gateway("own"),
                    "198.51.100.3:5060",
                    &invite,
                    resources,
                ))
            },
        )
}

/// The credentials that answer the carrier's challenge for `it`: the username, and whether the password is `secret`.
fn vouched(account: &str) -> (String, bool) {
    digest_for(&format!(
        "[[gateway]]\nname = 'own'\ntargets = ['sip:198.51.100.1:5060']\n{account}"
    ))
}

/// The same for any callee, given its resources.
fn digest_for(callee: &str) -> (String, bool) {
    challenge(from_it(&format!("{IT}{callee}"), ""))
}

/// The same for the INVITE that has just been sent.
pub(super) fn challenge(mut w: World) -> (String, bool) {
    const CHALLENGE: &str = "Proxy-Authenticate: Digest realm=\"carrier.example\", nonce=\"n1\", algorithm=MD5, qop=\"auth\"\r\n";
    let invite = asked(&mut w);
    w.receive(
        &invite.to.to_string(),
        &response(
            &invite,
            "407 Proxy Authentication Required",
            "c1",
            CHALLENGE,
            "",
        ),
    );
    let line = asked(&mut w).get("Proxy-Authorization");
    let name = field(&line, "username");
    let offered = Offered {
        realm: b"carrier.example",
        nonce: b"n1",
        algorithm: Some(b"MD5"),
        qop: Some(b"auth"),
        opaque: None,
        stale: false,
    };
    let uri = field(&line, "uri").as_bytes();
    let cnonce = field(&line, "cnonce").as_bytes();
    let expected = auth::respond(name, "secret", &offered, b"INVITE", uri, 1, cnonce)
        .expect("a known challenge");
    (
        name.to_owned(),
        field(&line, "response").as_bytes() == expected.response,
    )
}

fn account() -> Table {
    Table::new("[[gateway.account]]")
        .key(
            "username",
            [("'acct-1'", "acct-1"), ("'acct-2'", "acct-2")],
            |setting| vouched(&format!("{setting}password = 'secret'\n")).0,
        )
        .key(
            "auth_username",
            [
                ("'4711'", "4711 true"),
                ("'a@ims.example'", "a@ims.example true"),
            ],
            |setting| {
                let (name, is_right) = vouched(&format!(
                    "{setting}username = 'acct-1'\npassword = 'secret'\n"
                ));
                format!("{name} {is_right}")
            },
        )
        .key(
            "password",
            [("'secret'", "right"), ("'other'", "wrong")],
            |setting| {
                let (_, is_right) = vouched(&format!("{setting}username = 'acct-1'\n"));
                if is_right { "right" } else { "wrong" }.to_owned()
            },
        )
}

fn credentials() -> Table {
    const PBX: &str = "[[number]]\ne164 = '+31301111111'\ntrunk = 'desk'\n\
        [[trunk]]\nname = 'desk'\ndelivery.targets = ['sip:198.51.100.1:5060']\n";
    Table::new("[trunk.credentials]")
        .key(
            "username",
            [("'us'", "us"), ("'provider'", "provider")],
            |setting| digest_for(&format!("{PBX}{setting}password = 'secret'\n")).0,
        )
        .key(
            "password",
            [("'secret'", "true"), ("'other'", "false")],
            |setting| {
                digest_for(&format!("{PBX}{setting}username = 'us'\n"))
                    .1
                    .to_string()
            },
        )
}

fn flow() -> Table {
    const NUMBER: &str = "[[trunk]]\nname = 'it'\ndelivery.targets = ['sip:198.51.100.3']\n\
        [[trunk]]\nname = 'pbx'\ncaller_ids = ['+31201234567']\n\
        [[number]]\ne164 = '+31301111111'\ntrunk = 'it'\ndelivery = ['flow:menu']\n";
    let calls = |flow: &str| {
        let resources = resources(&format!("{NUMBER}{flow}{CARRIERS}"));
        World::by(trunk("pbx"), "192.0.2.1:5060", &call(""), resources)
    };
    Table::new("[[flow]]")
        .key(
            "name",
            [("'menu'", "applied"), ("'x'", "number +31301111111 names flow menu, which does not exist")],
            |setting| {
                apply(&format!("{NUMBER}{setting}")).map_or_else(|error| error, |_| "applied".to_owned())
            },
        )
        .key("tenant", [("'acme'", "486 to 192.0.2.1"), ("'globex'", "480 to 192.0.2.1")], |setting| {
            let tenants = "[[tenant]]\nname = 'acme'\n[[tenant]]\nname = 'globex'\n";
            let number = NUMBER.replacen("name = 'it'\n", "name = 'it'\ntenant = 'acme'\n", 1);
            let text =
                format!("{tenants}{number}{setting}name = 'menu'\nsteps = [{{ hangup = 486 }}]\n{CARRIERS}");
            last(&mut World::by(trunk("pbx"), "192.0.2.1:5060", &call(""), resources(&text)))
        })
        .key("fallout", [("'MainQueue'", "sip:MainQueue"), ("'Desk'", "sip:Desk")], move |setting| {
            let mut w = calls(&format!("{setting}name = 'menu'\nsteps = [{{ fallout = {{}} }}]\n"));
            let invite = asked(&mut w);
            invite.start().split([' ', '@']).nth(1).unwrap_or_default().to_owned()
        })
        .key("fallout_via", [("'trunk'", THIRD), ("'gateway:second'", SECOND)], move |setting| {
            let rest = "name = 'menu'\nfallout = 'MainQueue'\nsteps = [{ fallout = {} }]\n";
            last(&mut calls(&format!("{setting}{rest}")))
        })
        .key(
            "steps",
            [("[{ hangup = 486 }]", "486 to 192.0.2.1"), ("[{ hangup = 603 }]", "603 to 192.0.2.1")],
            move |setting| last(&mut calls(&format!("{setting}name = 'menu'\n"))),
        )
}

fn emergency() -> Table {
    let calls_help = |text: &str| {
        let invite = call("").replacen("+31301111111", "111", 1);
        let resources = resources(&format!("{IT}destinations.pstn = false\n{text}{CARRIERS}"));
        last(&mut World::by(
            trunk("it"),
            "192.0.2.1:5060",
            &invite,
            resources,
        ))
    };
    Table::new("[emergency]")
        .key(
            "numbers",
            [("['111']", FIRST), ("['999']", "403 to 192.0.2.1")],
            move |setting| calls_help(&format!("{setting}gateways = ['carrier']\n")),
        )
        .key(
            "gateways",
            [("['carrier']", FIRST), ("['second']", SECOND)],
            move |setting| calls_help(&format!("{setting}numbers = ['111']\n")),
        )
}

fn cnam() -> Table {
    const NUMBER: &str = "[[trunk]]\nname = 'it'\nmedia.mode = 'direct'\ndelivery.targets = ['sip:AT-IT']\n\
        [[number]]\ne164 = '+31207000001'\ntrunk = 'it'\ncnam_lookup = true\n";
    Table::new("[cnam]")
        .key(
            "url",
            [
                ("'https://names.example/one?number={number}'", "JANE DOE"),
                ("'https://names.example/other?number={number}'", "JOHN ROE"),
            ],
            |setting| at_node::display_name_for(&format!("{NUMBER}{setting}")),
        )
        .key(
            "timeout",
            [("'2s'", "JANE DOE"), ("'100ms'", "none")],
            |setting| {
                at_node::display_name_for(&format!(
                    "{NUMBER}{setting}url = 'https://names.example/slow?number={{number}}'\n"
                ))
            },
        )
}

fn stir() -> Table {
    const AT: &str = "[[trunk]]\nname = 'it'\ncaller_ids = ['+31201234567']\nmedia.mode = 'direct'\n\
        access.networks = ['127.0.0.8/32']\naccess.auth = ['address']\n";
    const ONE: &str = "https://it.example/one.pem";
    Table::new("[stir]")
        .key(
            "key",
            [
                ("'/etc/banyan/stir.pem'", ONE),
                ("'/etc/banyan/none.pem'", "not signed"),
            ],
            |setting| at_node::signature(&format!("{AT}{setting}certificate_url = '{ONE}'\n")),
        )
        .key(
            "certificate_url",
            [
                ("'https://it.example/one.pem'", ONE),
                ("'https://b.example/2.pem'", "https://b.example/2.pem"),
            ],
            |setting| at_node::signature(&format!("{AT}{setting}key = '/etc/banyan/stir.pem'\n")),
        )
}
