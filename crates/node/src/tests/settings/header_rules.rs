//! Header rules.

use super::Table;
use super::ladder::{CALLER, Sent, from_caller};
use super::outbound::{CARRIER, all, answer};
use super::pure::{IT, asked, from_it, shown};
use super::subject::Subject;

pub(super) fn tables() -> Vec<Table> {
    let with = |more: &'static str| {
        move |subject: &Subject| {
            all(&asked(&mut subject.with(more).is_called(LINES)), "X-A").join(",")
        }
    };
    const SET: &str = "header = 'X-A'\nvalue = 'new'\n";
    vec![
        Table::new("[[trunk.headers.rule]]")
            .shared(
                "header",
                [("'x-a'", ""), ("'X-B'", "1,22")],
                with("action = 'remove'\n"),
            )
            .shared(
                "action",
                [("'set'", "new"), ("'add'", "1,22,new")],
                with(SET),
            )
            .shared(
                "from",
                [
                    ("'X-B'", "b"),
                    ("'Request-URI'", "sip:+31301111111@198.51.100.1:5060"),
                ],
                with("header = 'X-A'\naction = 'copy'\n"),
            )
            .shared(
                "matches",
                [("'^.$'", "new,22"), ("'^..$'", "1,new")],
                with(SET),
            )
            .shared(
                "value",
                [("'{1}-{0}'", "1,2-22"), ("'{call.to}'", "1,+31301111111")],
                with("header = 'X-A'\nmatches = '(2)2'\n"),
            )
            .shared("direction", [("'out'", "new"), ("'in'", "1,22")], with(SET))
            .shared(
                "messages",
                [("['invite']", "new"), ("['bye']", "1,22")],
                with(SET),
            ),
    ]
}

const LINES: &str = "X-A: 1\r\nX-B: b\r\nX-A: 22\r\n";

fn to_carrier(rules: &str, lines: &str) -> Sent {
    asked(&mut from_it(
        &format!("{IT}{CARRIER}headers.rule = [{rules}]\n"),
        lines,
    ))
}

#[test]
fn a_rule_writes_one_line_of_bounded_length() {
    let copy = "{ header = 'X-C', action = 'copy', from = 'X-A' }";
    let invite = to_carrier(copy, "X-A: one\r\n Route: <sip:192.0.2.66>\r\n");
    assert_eq!(
        (all(&invite, "X-C"), invite.get("Route")),
        (vec!["one   Route: <sip:192.0.2.66>".into()], String::new())
    );
    let doubles = ["{ header = 'X-A', matches = '.*', value = '{0}{0}' }"; 32].join(", ");
    // 2 + 4 + … + 512 bytes and their names fit into 2,048; another 1,024 do not.
    assert_eq!(to_carrier(&doubles, "X-A: 1\r\n").get("X-A").len(), 512);
}

#[test]
fn a_pattern_that_would_backtrack_takes_no_time() {
    let line = format!("X-A: {}!\r\n", "a".repeat(500));
    let invite = to_carrier(
        "{ header = 'X-A', action = 'remove', matches = '^(a+)+$' }",
        &line,
    );
    assert_eq!(invite.get("X-A").len(), 501);
}

#[test]
fn a_rule_for_received_invites_runs_before_the_caller_id_is_checked() {
    let trunk = "[[trunk]]\nname = 'it'\ncaller_ids = ['+31201234567', '+31201234568']\n\
        [[trunk.headers.rule]]\ndirection = 'in'\nheader = 'P-Asserted-Identity'\nfrom = 'X-Line'\nvalue = '<tel:{0}>'\n";
    let shown = |line: &str| {
        shown(&asked(&mut from_it(
            &format!("{trunk}{CARRIER}"),
            &format!("X-Line: {line}\r\n"),
        )))
    };
    assert_eq!(
        [shown("+31201234568"), shown("+4930555555")],
        ["+31201234568", "+31201234567"]
    );
}

#[test]
fn a_rule_does_not_copy_a_withheld_number_to_a_customer() {
    let caller = format!(
        "{IT}headers.rule = [{{ direction = 'in', header = 'X-From', action = 'copy', from = 'From' }}]\n\
         [[trunk]]\nname = 'other'\ndelivery.targets = ['sip:198.51.100.1']\n[[number]]\ne164 = '+31301111111'\ntrunk = 'other'\n"
    );
    let has_copy = |lines| !asked(&mut from_it(&caller, lines)).get("X-From").is_empty();
    assert_eq!([has_copy(""), has_copy("Privacy: id\r\n")], [true, false]);
}

#[test]
fn rules_apply_to_responses_and_to_requests_in_the_dialog() {
    let trunk = "headers.rule = [{ header = 'X-B', action = 'remove', from = 'X-C', matches = '^7', messages = ['2xx'] }]\n";
    let carrier = "headers.rule = [{ header = 'X-To', value = '{call.to}', messages = ['bye'] }, \
        { direction = 'in', header = 'X-C', action = 'copy', from = 'Server', messages = ['2xx'] }]\n";
    let mut w = from_it(&format!("{IT}{trunk}{CARRIER}{carrier}"), "");
    let (invite, ok) = answer(&mut w, "Server: 7.1\r\nX-B: b\r\n");
    assert_eq!(
        [invite.get("X-To"), ok.get("X-C"), ok.get("X-B")],
        ["", "7.1", ""]
    );
    w.receive(CALLER, &from_caller(&ok, "BYE", 2, ""));
    w.commit_all();
    assert_eq!(w.take("BYE")[0].get("X-To"), "+31301111111");
}
