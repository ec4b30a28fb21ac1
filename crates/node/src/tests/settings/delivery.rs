//! Settings for delivering calls to a trunk's numbers, and for redirects by its servers.

use std::time::Duration;

use trunk::Kind;

use super::Table;
use super::ladder::{CALLER, World, connected, response};
use super::pure::{
    CARRIERS, IT, answered, asked, call, from_it, gateway, last, resources, rung_and_answered,
    shown, to_it,
};
use super::subject::Subject;

pub(super) fn tables() -> Vec<Table> {
    vec![delivery(), tries(), unmatched(), redirect(), forwards()]
}

// RFC 3261 §16.7, step 6: a 503 is not forwarded. The caller gets 500.

const FIRST: &str = "INVITE to 198.51.100.1";
const SECOND: &str = "INVITE to 198.51.100.2";
const HEAD: &str = "[[trunk]]\nname = 'it'\n";
/// A line of `[trunk.delivery]`.
const TARGETS: &str = "targets = ['sip:198.51.100.1']\n";

fn delivery() -> Table {
    let busy = |subject: &Subject, status| answered(&mut subject.is_called(""), status, "");
    Table::new("[trunk.delivery]")
        .key(
            "targets",
            [
                ("['sip:198.51.100.1']", FIRST),
                ("['sip:198.51.100.2']", SECOND),
            ],
            |setting| last(&mut to_it(&format!("{HEAD}{setting}"), "")),
        )
        .key(
            "failover",
            [("['sip:198.51.100.2']", SECOND), ("[]", "500 to 192.0.2.1")],
            |setting| {
                answered(
                    &mut to_it(&format!("{HEAD}{setting}{TARGETS}"), ""),
                    "503 Service Unavailable",
                    "",
                )
            },
        )
        .shared(
            "failover_on",
            [("['404']", SECOND), ("['5xx']", "404 to 192.0.2.1")],
            move |subject| busy(subject, "404 Not Found"),
        )
        .shared(
            "stop_on",
            [("['486']", SECOND), ("['503']", "500 to 192.0.2.1")],
            move |subject| busy(subject, "503 Service Unavailable"),
        )
        .shared(
            "after_progress",
            [("'continue'", SECOND), ("'stop'", "500 to 192.0.2.1")],
            |subject| {
                let mut w = subject.is_called("");
                rung_and_answered(&mut w, "503 Service Unavailable", "")
            },
        )
}

fn tries() -> Table {
    Table::new("[trunk.delivery]")
        .shared("tries", [("1", SECOND), ("2", FIRST)], |subject| {
            let mut w = subject.is_called("");
            answered(&mut w, "503 Service Unavailable", "")
        })
        .key("caller_id", [("'original'", "+31201234567"), ("'own'", "+31207777777")], |setting| {
            let text = format!(
                "{HEAD}default_caller_id = '+31207777777'\n{setting}targets = ['number:+4930123456']\n{CARRIERS}"
            );
            shown(&asked(&mut to_it(&text, "")))
        })
        .key("unmatched", [("'404'", "404 to 192.0.2.1"), ("'480'", "480 to 192.0.2.1")], |setting| {
            last(&mut from_it(&format!("{HEAD}caller_ids = ['+31201234567']\n{setting}"), ""))
        })
        .key("max_duration", [("'1h'", "nothing"), ("'1m'", "BYE to 198.51.100.1")], |setting| {
            let mut w = from_it(&format!("{IT}{setting}{CARRIERS}"), "");
            connected(&mut w);
            w.after(Duration::from_secs(61));
            last(&mut w)
        })
}

fn unmatched() -> Table {
    let cases = [("'404'", "404 to 192.0.2.1"), ("'480'", "480 to 192.0.2.1")];
    Table::new("[gateway.delivery]").key("unmatched", cases, |setting| {
        let resources = resources(&format!(
            "[[gateway]]\nname = 'it'\ntargets = ['sip:192.0.2.1']\n{setting}"
        ));
        last(&mut World::by(gateway("it"), CALLER, &call(""), resources))
    })
}

const MOVED: &str = "302 Moved Temporarily";
const CONTACT: &str = "Contact: <sip:1@198.51.100.9?Subject=sales>\r\nSubject: support\r\n";
const FOLLOWED: &str = "redirect.follow = true\n";
const SENT_ON: &str = "INVITE to 198.51.100.9";
const NOT_SENT_ON: &str = SECOND;

/// A server redirects a call.
fn moved(subject: &Subject, lines: &str) -> World {
    let mut w = subject.with(lines).is_called("Subject: mine\r\n");
    let invite = asked(&mut w);
    w.sent.clear();
    w.receive(
        &invite.to.to_string(),
        &response(&invite, MOVED, "r1", CONTACT, ""),
    );
    w.commit_all();
    w
}

fn redirect() -> Table {
    const TRUSTED: &str = "redirect.trusted = ['198.51.100.9']\n";
    Table::new("[trunk.redirect]")
        .shared(
            "follow",
            [("true", SENT_ON), ("false", NOT_SENT_ON)],
            |subject| last(&mut moved(subject, TRUSTED)),
        )
        .shared(
            "trusted",
            [
                ("['198.51.100.9']", SENT_ON),
                ("['198.51.100.7']", NOT_SENT_ON),
            ],
            |subject| last(&mut moved(subject, FOLLOWED)),
        )
        .shared(
            "deny",
            [("[]", SENT_ON), ("['198.51.100.8/31']", NOT_SENT_ON)],
            |subject| last(&mut moved(subject, &format!("{FOLLOWED}{TRUSTED}"))),
        )
        .shared(
            "max_hops",
            [("1", SENT_ON), ("0", NOT_SENT_ON)],
            |subject| last(&mut moved(subject, &format!("{FOLLOWED}{TRUSTED}"))),
        )
        .shared(
            "copy_headers",
            [("[]", "mine"), ("['Subject']", "support")],
            |subject| asked(&mut moved(subject, &format!("{FOLLOWED}{TRUSTED}"))).get("Subject"),
        )
        .shared(
            "embedded_headers",
            [("'drop'", "mine"), ("'honour'", "sales")],
            |subject| asked(&mut moved(subject, &format!("{FOLLOWED}{TRUSTED}"))).get("Subject"),
        )
        .shared(
            "after_progress",
            [("'continue'", SENT_ON), ("'stop'", "480 to 192.0.2.1")],
            |subject| {
                let mut w = subject.with(FOLLOWED).with(TRUSTED).is_called("");
                rung_and_answered(&mut w, MOVED, CONTACT)
            },
        )
}

/// Calls that are redirected to untrusted hosts, and placed as calls of a trunk.
fn forwards() -> Table {
    const OTHER: &str = "[[trunk]]\nname = 'other'\ncaller_ids = ['+31201234567']\n";
    let stranger = "Contact: <sip:+31302222222@203.0.113.66>\r\n";
    Table::new("[trunk.redirect]")
        .shared(
            "untrusted",
            [
                ("'reauthorize'", "+31302222222"),
                ("'reject'", "+31301111111"),
            ],
            move |subject| {
                // A trunk forwards as itself.
                let subject = subject
                    .with(FOLLOWED)
                    .with_under(Kind::Gateway, "redirect.reauthorize_as = 'pbx'\n");
                let mut w = subject.is_called("");
                let invite = asked(&mut w);
                w.receive(
                    &invite.to.to_string(),
                    &response(&invite, MOVED, "r1", stranger, ""),
                );
                let again = asked(&mut w);
                again
                    .start()
                    .split(['@', ':'])
                    .nth(1)
                    .unwrap_or_default()
                    .to_owned()
            },
        )
        .shared(
            "reauthorize_as",
            [("'pbx'", "pbx"), ("'other'", "other")],
            move |subject| {
                let mut w = subject
                    .with(&format!(
                        "{FOLLOWED}redirect.untrusted = 'reauthorize'\n{OTHER}"
                    ))
                    .is_called("");
                answered(&mut w, MOVED, stranger);
                w.take("");
                let forwarded = w.record.as_ref().and_then(|record| {
                    Some(
                        record
                            .attempts
                            .last()?
                            .forwarded
                            .as_ref()?
                            .trunk
                            .to_string(),
                    )
                });
                forwarded.expect("a call of a trunk")
            },
        )
}
