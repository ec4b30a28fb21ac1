//! Settings that identify and authenticate a trunk.

use super::Table;
use super::at_node::{self, SignIn};
use super::ladder::{CONTACT, invited, response};
use super::pure::{
    ASKED, Asked, CARRIERS, answered, asked, formats, from_it, last, record, shown, to_it, who,
};
use super::subject::Subject;
use crate::observe::archive;

pub(super) fn tables() -> Vec<Table> {
    vec![
        trunk(),
        account(),
        sources(),
        access(),
        authentication(),
        methods(),
        registration(),
    ]
}

/// Lines of a trunk's own table by which its address is known.
const KNOWN: &str = "access.networks = ['192.0.2.0/24']\naccess.auth = ['address']\n";
/// A trunk that may authenticate in any way.
const AT: &str = "[[trunk]]\nname = 'it'\nmedia.mode = 'direct'\ncaller_ids = ['+31201234567']\n\
    account = [{ username = 'it', password = 'secret' }]\n";
const BY_ADDRESS: &str = "networks = ['127.0.0.8/32']\nauth = ['address']\n";
const OPEN: &str = "[[tenant]]\nname = 'acme'\naccount_sid = 'sid-1'\n\
    [[trunk]]\nname = 'it'\ntenant = 'acme'\naccount = [{ username = 'it', password = 'secret' }]\n";
const NETWORK: &str = "networks = ['192.0.2.0/24']\n";

fn trunk() -> Table {
    Table::new("[[trunk]]")
        .key("name", [("'it'", "trunk it"), ("'shop'", "trunk shop")], |setting| {
            who(&format!("{setting}{KNOWN}"), &ASKED)
        })
        .key("tenant", [("'acme'", "acme"), ("'globex'", "globex")], |setting| {
            let tenants = "[[tenant]]\nname = 'acme'\n[[tenant]]\nname = 'globex'\n";
            let record = record(from_it(&format!("{tenants}{setting}name = 'it'\n{CARRIERS}"), ""), 1);
            record.tenant.expect("a tenant").to_string()
        })
        .key("profile", [("'generic'", "8 0 18 101"), ("'kwebbl'", "8 0 101")], |setting| {
            let text = format!("{setting}name = 'it'\ndelivery.targets = ['sip:198.51.100.1:5060']\n");
            formats(&asked(&mut to_it(&text, "")).body())
        })
        .key(
            "region",
            [("'here'", "INVITE to 198.51.100.1"), ("'elsewhere'", "503 to 192.0.2.1")],
            |setting| {
                let region = |name, at| {
                    format!("[[region]]\nname = '{name}'\nsignalling = ['{at}']\nmedia = ['{at}']\n")
                };
                let regions = region("here", "203.0.113.1") + &region("elsewhere", "203.0.113.2");
                last(&mut from_it(&format!("{regions}{setting}name = 'it'\n{CARRIERS}"), ""))
            },
        )
        .key("tariff", [("'near'", "EUR"), ("'far'", "USD")], |setting| {
            let tariffs =
                "[[tariff]]\nname = 'near'\ncurrency = 'EUR'\n[[tariff]]\nname = 'far'\ncurrency = 'USD'\n";
            let record = record(from_it(&format!("{tariffs}{setting}name = 'it'\n{CARRIERS}"), ""), 1);
            record.price.expect("a price").currency
        })
        .key(
            "caller_ids",
            [("['+31201234567']", "+31201234567"), ("['+31207777777']", "+31207777777")],
            |setting| shown(&asked(&mut from_it(&format!("{setting}name = 'it'\n{CARRIERS}"), ""))),
        )
        .key(
            "default_caller_id",
            [("'+31201111111'", "+31201111111"), ("'+31202222222'", "+31202222222")],
            |setting| {
                let text = format!("{setting}name = 'it'\ncaller_ids = ['+31207777777']\n{CARRIERS}");
                shown(&asked(&mut from_it(&text, "")))
            },
        )
        .key("quirks", [("[]", "183 to 192.0.2.1"), ("['ring-by-180']", "180 to 192.0.2.1")], |setting| {
            let mut w = from_it(&format!("{setting}name = 'it'\n{CARRIERS}"), "");
            answered(&mut w, "183 Session Progress", CONTACT)
        })
        .key("trace", [("'memory'", "kept in memory"), ("'disk'", "kept on the disk")], |setting| {
            kept(&format!("{setting}name = 'it'\n{CARRIERS}"))
        })
}

/// The place where the messages of a call from `it` are stored.
pub(super) fn kept(text: &str) -> String {
    let mut w = from_it(text, "");
    invited(&mut w);
    let known = archive::known(w.record.as_ref().expect("it goes on"), &w.context.resources);
    if known.is_chosen {
        "kept on the disk"
    } else {
        "kept in memory"
    }
    .to_owned()
}

fn account() -> Table {
    let trunk = "[[trunk]]\nname = 'it'\naccess.networks = ['127.0.0.8/32']\naccess.auth = ['digest']\n\
        media.mode = 'direct'\n";
    Table::new("[[trunk.account]]")
        .key(
            "username",
            [("'it'", "100"), ("'else'", "407")],
            move |setting| {
                at_node::signs_in(
                    &format!("{trunk}{setting}password = 'secret'\n"),
                    SignIn::Usual,
                )
            },
        )
        .key(
            "password",
            [("'secret'", "100"), ("'other'", "407")],
            move |setting| {
                at_node::signs_in(&format!("{trunk}{setting}username = 'it'\n"), SignIn::Usual)
            },
        )
}

fn sources() -> Table {
    let in_network = |subject: &Subject| {
        subject
            .with("access.networks = ['192.0.2.0/24']\n")
            .identifies(&ASKED)
    };
    let identified = |subject: &Subject| subject.identifies(&ASKED);
    Table::new("[trunk.access]")
        .shared(
            "networks",
            [
                ("['192.0.2.0/24']", "it"),
                ("['198.51.100.0/24']", "nobody"),
            ],
            identified,
        )
        .shared(
            "hosts",
            [
                ("['pbx.example.com']", "it"),
                ("['x.example.com']", "nobody"),
            ],
            identified,
        )
        .shared(
            "ports",
            [("[5060]", "it"), ("[5070]", "nobody")],
            in_network,
        )
        .shared(
            "transports",
            [("['udp']", "it"), ("['tls']", "nobody")],
            in_network,
        )
        .shared("ipv6", [("true", "it"), ("false", "nobody")], |subject| {
            let asked = Asked {
                source: "[2001:db8::1]:5060",
                ..ASKED
            };
            subject
                .with("access.networks = ['2001:db8::/32']\n")
                .identifies(&asked)
        })
}

fn registration() -> Table {
    const REGISTERS: &str = "[[gateway]]\nname = 'it'\ntargets = ['sip:AT-IT']\nregister = true\n\
        account = [{ username = 'it', password = 'secret' }]\n";
    Table::new("[gateway.access]").key(
        "expires_max",
        [("3600", "3600"), ("600", "600")],
        |setting| at_node::requested_expiry(&format!("{REGISTERS}{setting}")),
    )
}

fn access() -> Table {
    const BY_ADDRESS: &str = "auth = ['address']\n";
    let by_address = |setting: &str| who(&format!("{OPEN}{setting}{NETWORK}{BY_ADDRESS}"), &ASKED);
    let prefixed = Asked {
        called: "12345678*+31301111111",
        ..ASKED
    };
    Table::new("[trunk.access]")
        .key(
            "auth",
            [("['address']", "trunk it"), ("['digest']", "challenged")],
            |setting| who(&format!("{OPEN}{setting}{NETWORK}"), &ASKED),
        )
        .key(
            "tech_prefix",
            [("'12345678'", "trunk it"), ("'87654321'", "challenged")],
            move |setting| {
                who(
                    &format!("{OPEN}{setting}{NETWORK}auth = ['prefix']\n"),
                    &prefixed,
                )
            },
        )
        .key(
            "on_bad_prefix",
            [
                ("'challenge'", "challenged"),
                ("'reject'", "refused by access.tech_prefix"),
            ],
            |setting| {
                who(
                    &format!(
                        "{OPEN}{setting}{NETWORK}auth = ['prefix']\ntech_prefix = '87654321'\n"
                    ),
                    &ASKED,
                )
            },
        )
        .key(
            "account_header",
            [
                ("'X-Account'", "trunk it"),
                ("'X-Other'", "refused by access.account_header"),
            ],
            by_address,
        )
        .key(
            "from_domain",
            [
                ("'pbx.example.com'", "trunk it"),
                ("'x.example.com'", "refused by access.from_domain"),
            ],
            by_address,
        )
        .key(
            "from_account",
            [
                ("'pstn'", "trunk it"),
                ("'example'", "refused by access.from_account"),
            ],
            by_address,
        )
}

/// Digest authentication, the interface and registrations.
fn authentication() -> Table {
    const BY_DIGEST: &str = "networks = ['127.0.0.8/32']\nauth = ['digest']\n";
    let signs_in =
        |how| move |setting: &str| at_node::signs_in(&format!("{AT}{setting}{BY_DIGEST}"), how);
    let registers = |seconds| {
        move |setting: &str| at_node::registers(&format!("{AT}{setting}{BY_DIGEST}"), seconds)
    };
    Table::new("[trunk.access]")
        .key(
            "digest",
            [("['MD5']", "MD5"), ("['SHA-256']", "SHA-256")],
            |setting| at_node::challenge(&format!("{AT}{setting}{BY_DIGEST}")),
        )
        .key(
            "qop",
            [("'optional'", "100"), ("'required'", "407")],
            signs_in(SignIn::Rfc2069),
        )
        .key(
            "challenge_options",
            [("true", "407"), ("false", "200")],
            |setting| {
                at_node::answer(&format!("{AT}{setting}auth = ['digest']\n"), |invite| {
                    invite.replace("INVITE", "OPTIONS")
                })
            },
        )
        .shared(
            "interface",
            [
                ("'inside'", "10.0.0.1:5060"),
                ("'absent'", "203.0.113.1:5060"),
            ],
            |subject| {
                // The ladder's home has this interface only if a trunk names it.
                let subject =
                    subject.with("[[trunk]]\nname = 'other'\naccess.interface = 'inside'\n");
                asked(&mut subject.is_called("")).from.to_string()
            },
        )
        .key(
            "register",
            [("true", "200 for 100 s"), ("false", "403")],
            registers(100),
        )
        .key(
            "bindings",
            [("1", "1 bound"), ("2", "2 bound")],
            |setting| at_node::registers_twice(&format!("{AT}{setting}{BY_DIGEST}")),
        )
        .key(
            "expires_min",
            [("30", "200 for 100 s"), ("200", "423")],
            registers(100),
        )
        .key(
            "expires_max",
            [("3600", "200 for 900 s"), ("600", "200 for 600 s")],
            registers(900),
        )
}

/// The methods and extensions that a trunk may use.
fn methods() -> Table {
    Table::new("[trunk.access]")
        .shared(
            "methods",
            [
                (
                    "['INVITE', 'BYE', 'UPDATE']",
                    "INVITE, ACK, CANCEL, BYE, OPTIONS, PRACK, UPDATE",
                ),
                (
                    "['INVITE', 'BYE']",
                    "INVITE, ACK, CANCEL, BYE, OPTIONS, PRACK",
                ),
            ],
            |subject| asked(&mut subject.calls("")).get("Allow"),
        )
        .shared(
            "unsupported_method",
            [("'405'", "405"), ("'ignore'", "nothing")],
            |subject| {
                at_node::answer(&subject.at_node(), |invite| {
                    invite.replace("INVITE", "MESSAGE")
                })
            },
        )
        .shared(
            "extensions",
            [("['timer', '100rel']", "by PRACK"), ("['timer']", "plain")],
            |subject| {
                let mut w = subject.calls("Supported: 100rel\r\n");
                let invite = asked(&mut w);
                let lines = format!("{CONTACT}Require: 100rel\r\nRSeq: 77\r\n");
                w.receive(
                    &invite.to.to_string(),
                    &response(&invite, "183 Session Progress", "b1", &lines, ""),
                );
                w.commit_all();
                let early = w.take("SIP/2.0 183").pop().expect("the caller hears of it");
                if early.get("RSeq") == "77" {
                    "by PRACK"
                } else {
                    "plain"
                }
                .to_owned()
            },
        )
        .key(
            "strict_headers",
            [("false", "100"), ("true", "400")],
            |setting| {
                at_node::answer(&format!("{AT}{setting}{BY_ADDRESS}"), |invite| {
                    invite.replace("Max-Forwards: 70\r\n", "")
                })
            },
        )
}
