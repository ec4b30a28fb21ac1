//! The form and the route of requests to a trunk or gateway, and connected identity.

use super::super::bench::{SDP, header, request};
use super::super::digest::{User, field, with};
use super::at_node::play;
use super::ladder::{
    ANSWER, CALLEE, CALLER, CONTACT, Sent, World, from_callee, from_caller, response, with_lines,
};
use super::pure::{CALLED, IT, asked, call, from_it, gateway, resources, to_it, trunk};
use super::subject::Subject;
use super::{Case, Table};

pub(super) fn tables() -> Vec<Table> {
    vec![caller(), forms(), parameters(), gateway_parameters()]
}

/// A carrier, whose tables may follow.
pub(super) const CARRIER: &str =
    "[[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1:5060']\n";
const DIVERTED: &str = "Diversion: <sip:+31205550000@192.0.2.1>;reason=no-answer\r\n";

/// The values of all lines of a field.
pub(super) fn all(message: &Sent, name: &str) -> Vec<String> {
    let head = message
        .text
        .split("\r\n")
        .take_while(|line| !line.is_empty());
    head.filter_map(|line| Some(line.strip_prefix(name)?.strip_prefix(": ")?.to_owned()))
        .collect()
}

/// A field of the INVITE to `it`, without its tag.
fn sent(subject: &Subject, lines: &str, name: &str) -> String {
    let value = asked(&mut subject.is_called(lines)).get(name);
    value
        .split(";tag=")
        .next()
        .unwrap_or_default()
        .trim_start_matches("\"Al\" ")
        .to_owned()
}

fn caller() -> Table {
    const PAI: &str = "P-Asserted-Identity";
    const OWN: &str = "<sip:+31201234567@sbc.example>";
    Table::new("[trunk.outbound]")
        .shared(
            "proxy",
            [
                ("'sip:198.51.100.8'", "198.51.100.8:5060"),
                ("'sip:198.51.100.9:5080'", "198.51.100.9:5080"),
            ],
            |subject| asked(&mut subject.is_called("")).to.to_string(),
        )
        .shared(
            "from_domain",
            [
                ("'a.example'", "<sip:+31201234567@a.example>"),
                ("'2001:db8::1'", "<sip:+31201234567@[2001:db8::1]>"),
            ],
            |subject| sent(subject, "", "From"),
        )
        .shared(
            "from_user",
            [("'pilot'", "<sip:pilot@sbc.example>"), ("'{caller}'", OWN)],
            |subject| sent(subject, "", "From"),
        )
        .shared(
            "pai_user",
            [("'pilot'", "<sip:pilot@sbc.example>"), ("'{caller}'", OWN)],
            |subject| sent(subject, "", PAI),
        )
        .shared(
            "ppi_user",
            [("'pilot'", "<sip:pilot@sbc.example>"), ("'{caller}'", OWN)],
            |subject| sent(subject, "", "P-Preferred-Identity"),
        )
        .shared(
            "user_phone",
            [
                ("false", OWN),
                ("true", "<sip:+31201234567@sbc.example;user=phone>"),
            ],
            |subject| sent(subject, "", "From"),
        )
        .key(
            "request_user",
            [("'contact'", "s"), ("'number'", "+31207000001")],
            called_at_its_contact,
        )
        .shared(
            "connected_identity",
            [("true", "<sip:+31301111111@sbc.example>"), ("false", "")],
            |subject| {
                let mut w = subject.calls("");
                answer(&mut w, "P-Asserted-Identity: <tel:+31301111111>\r\n")
                    .1
                    .get(PAI)
            },
        )
}

fn forms() -> Table {
    Table::new("[trunk.outbound]")
        .shared(
            "caller_prefixes",
            [
                ("{ '+' = '' }", "<sip:31201234567@sbc.example>"),
                ("{ '+31' = '0' }", "<sip:0201234567@sbc.example>"),
            ],
            |subject| sent(subject, "", "From"),
        )
        .shared(
            "asserted_prefixes",
            [
                ("{}", "<sip:0201234567@sbc.example>"),
                ("{ '+' = '+' }", "<sip:+31201234567@sbc.example>"),
            ],
            |subject| {
                sent(
                    &subject.with("outbound.caller_prefixes = { '+31' = '0' }\n"),
                    "",
                    "P-Asserted-Identity",
                )
            },
        )
        .shared(
            "forwarder_prefixes",
            [
                ("{}", "<sip:+31205550000@192.0.2.1>;reason=no-answer"),
                (
                    "{ '+' = '00' }",
                    "<sip:0031205550000@sbc.example>;reason=no-answer",
                ),
            ],
            |subject| sent(subject, DIVERTED, "Diversion"),
        )
        .shared(
            "forwarding",
            [
                ("'auto'", ""),
                ("'history-info'", "<sip:+31205550000@sbc.example>;index=1"),
            ],
            |subject| sent(subject, DIVERTED, "History-Info"),
        )
}

/// The values of `number_parameters`, and the request line for a [`ported`] number.
const PORTED: [Case; 2] = [
    ("[]", "INVITE sip:+31301111111@198.51.100.1:5060 SIP/2.0"),
    (
        "['npdi']",
        "INVITE sip:+31301111111;npdi@198.51.100.1:5060;user=phone SIP/2.0",
    ),
];

fn gateway_parameters() -> Table {
    Table::new("[gateway.outbound]").key("number_parameters", PORTED, |setting| {
        let text = format!("{IT}outbound.number_parameters = ['npdi']\n{CARRIER}{setting}");
        asked(&mut World::by(
            trunk("it"),
            CALLER,
            &ported(),
            resources(&text),
        ))
        .start()
        .to_owned()
    })
}

fn parameters() -> Table {
    const GROUP: &str =
        "INVITE sip:+31301111111;tgrp=a;trunk-context=b@198.51.100.1:5060;user=phone SIP/2.0";
    const OTHER: &str =
        "INVITE sip:+31301111111;tgrp=b;trunk-context=b@198.51.100.1:5060;user=phone SIP/2.0";
    const CONTEXT: &str =
        "INVITE sip:+31301111111;tgrp=a;trunk-context=+31@198.51.100.1:5060;user=phone SIP/2.0";
    let start = |more: &'static str| {
        move |subject: &Subject| {
            asked(&mut subject.with(more).is_called(""))
                .start()
                .to_owned()
        }
    };
    Table::new("[trunk.outbound]")
        .key("number_parameters", PORTED, |setting| {
            let text = format!(
                "{CALLED}{setting}{CARRIER}[[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n"
            );
            asked(&mut World::by(
                gateway("carrier"),
                CALLER,
                &ported(),
                resources(&text),
            ))
            .start()
            .to_owned()
        })
        .shared(
            "tgrp",
            [("'a'", GROUP), ("'b'", OTHER)],
            start("outbound.trunk_context = 'b'\n"),
        )
        .shared(
            "trunk_context",
            [("'b'", GROUP), ("'+31'", CONTEXT)],
            start("outbound.tgrp = 'a'\n"),
        )
        .shared(
            "tgrp_in",
            [
                ("'request-uri'", "<sip:203.0.113.1:5060>"),
                (
                    "'contact'",
                    "<sip:+31201234567;tgrp=a;trunk-context=b@203.0.113.1:5060>",
                ),
            ],
            |subject| {
                sent(
                    &subject.with("outbound.tgrp = 'a'\noutbound.trunk_context = 'b'\n"),
                    "",
                    "Contact",
                )
            },
        )
        .shared(
            "cpc",
            [
                (
                    "'ordinary'",
                    "<sip:+31201234567;cpc=ordinary@sbc.example;user=phone>",
                ),
                (
                    "'test'",
                    "<sip:+31201234567;cpc=test@sbc.example;user=phone>",
                ),
            ],
            |subject| sent(subject, "", "From"),
        )
}

/// An INVITE from a payphone to a ported number.
fn ported() -> String {
    call("")
        .replacen("+31301111111@", "+31301111111;rn=+31309990000;npdi@", 1)
        .replacen("+31201234567@", "+31201234567;cpc=payphone@", 1)
}

/// `it` registers the Contact `s`, as Asterisk does. Returns the user in the Request-URI of a call to it.
fn called_at_its_contact(lines: &str) -> String {
    let text = format!(
        "[[trunk]]\nname = 'it'\nmedia.mode = 'direct'\naccess.register = true\naccess.auth = ['digest']\n\
         account = [{{ username = 'it', password = 'secret' }}]\n{lines}[[number]]\ne164 = '+31207000001'\ntrunk = 'it'\n"
    );
    play(&text, async |bench, peer| {
        let register = |cseq, line: &str| {
            let text = request("REGISTER", "one", cseq, peer.at, "<sip:it@localhost>", "");
            with(
                &text.replace(header(&text, "Contact"), &format!("<sip:s@{}>", peer.at)),
                line,
            )
        };
        peer.send(bench.sip, &register(1, "")).await;
        let challenge = peer.expect("SIP/2.0 401").await;
        let user = User {
            name: "it",
            password: "secret",
        };
        peer.send(
            bench.sip,
            &register(
                2,
                &user.answer_by(header(&challenge, "WWW-Authenticate"), "REGISTER", Some(1)),
            ),
        )
        .await;
        peer.expect("SIP/2.0 200").await;
        let invite = request(
            "INVITE",
            "two",
            1,
            bench.callee.at,
            "<sip:+31207000001@127.0.0.1>",
            SDP,
        );
        bench
            .callee
            .send(bench.sip, &invite.replace("+493012345678", "+31207000001"))
            .await;
        peer.expect("INVITE ")
            .await
            .split([':', '@'])
            .nth(1)
            .unwrap_or_default()
            .to_owned()
    })
}

/// The callee answers with these lines, and the caller acknowledges. Returns the INVITE and the caller's 200.
pub(super) fn answer(w: &mut World, lines: &str) -> (Sent, Sent) {
    let invite = asked(w);
    w.receive(
        &invite.to.to_string(),
        &response(
            &invite,
            "200 OK",
            "b1",
            &format!("{CONTACT}{lines}"),
            ANSWER,
        ),
    );
    w.commit_all();
    let ok = w.take("SIP/2.0 200").pop().expect("the call is answered");
    w.receive(CALLER, &from_caller(&ok, "ACK", 1, ""));
    w.commit_all();
    (invite, ok)
}

const IMS: &str = "[[gateway]]\nname = 'ims'\ntargets = ['sip:ims.example']\n\
    account = [{ username = '+31201230000', password = 'secret' }]\n\
    [gateway.outbound]\nproxy = 'sip:198.51.100.7:5070'\nfrom_domain = 'ims.example'\nuser_phone = true\n";
const PROXY: &str = "198.51.100.7:5070";

/// RFC 3261 §8.1.2, §9.1, §12.2.1.1.
#[test]
fn a_call_stays_with_its_outbound_proxy_unless_another_route_is_recorded() {
    for (recorded, next_hop) in [
        ("", PROXY),
        (
            "Record-Route: <sip:198.51.100.6;lr>\r\n",
            "198.51.100.6:5060",
        ),
    ] {
        let mut w = from_it(&format!("{IT}{IMS}"), "");
        let (invite, ok) = answer(&mut w, recorded);
        assert_eq!(
            invite.start(),
            "INVITE sip:+31301111111@ims.example;user=phone SIP/2.0"
        );
        assert_eq!(
            invite.get("To"),
            "<sip:+31301111111@ims.example;user=phone>"
        );
        assert_eq!(
            (invite.to.to_string(), all(&invite, "Route")),
            (PROXY.into(), vec![format!("<sip:{PROXY};lr>")])
        );
        assert_eq!(w.take("ACK")[0].to.to_string(), next_hop);
        w.take_over();
        w.receive(CALLER, &from_caller(&ok, "BYE", 2, ""));
        w.commit_all();
        let bye = w.take("BYE").remove(0);
        assert_eq!(
            (bye.start(), bye.to.to_string().as_str()),
            ("BYE sip:bo@198.51.100.1:5060 SIP/2.0", next_hop)
        );
    }
}

#[test]
fn register_and_options_go_through_the_outbound_proxy() {
    let text = "[[gateway]]\nname = 'ims'\ntargets = ['sip:ims.invalid']\nregister = true\nprobe.interval = '1s'\n\
        account = [{ username = '+31201230000', auth_username = 'private', password = 'secret' }]\n\
        outbound.proxy = 'sip:AT-IT'\nheaders.rule = [{ header = 'User-Agent', value = 'Box', messages = ['register'] }]\n";
    play(text, async |bench, proxy| {
        let route = format!("<sip:{};lr>", proxy.at);
        let first = proxy.expect("REGISTER sip:ims.invalid SIP/2.0").await;
        assert_eq!(
            [header(&first, "Route"), header(&first, "User-Agent")],
            [&route, "Box"]
        );
        let challenge = "WWW-Authenticate: Digest realm=\"ims\", nonce=\"n\"\r\n";
        proxy
            .refuse(bench.sip, &first, "401 Unauthorized", challenge)
            .await;
        let mut second = first;
        while !second.contains("Authorization") {
            second = proxy.expect("REGISTER ").await;
        }
        assert_eq!(
            field(header(&second, "Authorization"), "username"),
            "private"
        );
        assert_eq!(header(&second, "To"), "<sip:+31201230000@ims.invalid>");
        assert_eq!(
            header(
                &proxy.expect("OPTIONS sip:ims.invalid SIP/2.0").await,
                "Route"
            ),
            route
        );
        String::new()
    });
}

/// RFC 3325 §7: the carrier is trusted with the number; a customer gets it in no field.
#[test]
fn a_withheld_number_reaches_only_a_carrier_whatever_the_settings() {
    let users = "from_user = '{account}'\nppi_user = '{caller}'\n";
    let invite = asked(&mut from_it(
        &format!("{IT}{IMS}{users}"),
        "Privacy: id\r\n",
    ));
    assert!(
        invite
            .get("From")
            .starts_with("<sip:+31201230000@ims.example;user=phone>;tag="),
        "{}",
        invite.text
    );
    let fields =
        ["P-Asserted-Identity", "P-Preferred-Identity", "Privacy"].map(|name| invite.get(name));
    assert_eq!(
        fields,
        [
            "<sip:+31201234567@ims.example;user=phone>",
            "<sip:+31201234567@ims.example;user=phone>",
            "id"
        ]
    );
    let customer = "outbound = { from_user = '{caller}', ppi_user = '{caller}', tgrp = 'a', trunk_context = 'b', tgrp_in = 'contact' }\n\
        headers.add = { X-From = '{call.from}' }\nheaders.rule = [{ header = 'X-Who', value = '{call.from}' }]\n";
    let invite = asked(&mut to_it(
        &format!("{CALLED}{customer}"),
        "Privacy: id\r\n",
    ));
    assert!(!invite.text.contains("1234567"), "{}", invite.text);
}

/// RFC 4694 §5: the routing number decides where the call goes, so a customer may not choose it.
#[test]
fn a_trunk_sets_routing_parameters_only_if_it_lists_them() {
    const LISTED: &str = "outbound.number_parameters = ['rn', 'npdi', 'cpc']\n";
    let sent = |own: &str| {
        asked(&mut World::by(
            trunk("it"),
            CALLER,
            &ported(),
            resources(&format!("{IT}{own}{CARRIER}{LISTED}")),
        ))
    };
    let plain = sent("");
    let listed = sent(LISTED);
    assert!(
        !plain.text.contains("rn=") && !plain.text.contains("cpc="),
        "{}",
        plain.text
    );
    assert_eq!(
        listed.start(),
        "INVITE sip:+31301111111;npdi;rn=+31309990000@198.51.100.1:5060;user=phone SIP/2.0"
    );
    assert_eq!(
        listed.get("To"),
        "<sip:+31301111111@198.51.100.1:5060;user=phone>"
    );
    assert_eq!(
        listed.get("P-Asserted-Identity"),
        "<sip:+31201234567;cpc=payphone@sbc.example;user=phone>"
    );
}

/// RFC 5876 §4.3, RFC 3325 §7.
#[test]
fn the_caller_learns_who_has_answered_unless_that_is_withheld() {
    const DESK: &str = "P-Asserted-Identity: \"Desk\" <sip:+31301111112@10.0.0.1>\r\n";
    let identity_sent = |lines: &str| {
        let ok = answer(&mut from_it(&format!("{IT}{CARRIER}"), ""), lines).1;
        [ok.get("P-Asserted-Identity"), ok.get("Privacy")]
    };
    assert_eq!(
        identity_sent(DESK),
        ["\"Desk\" <sip:+31301111112@sbc.example>", ""]
    );
    assert_eq!(identity_sent(&format!("{DESK}Privacy: id\r\n")), ["", "id"]);
    assert_eq!(
        identity_sent("Remote-Party-ID: <sip:+31301111112@10.0.0.1>;party=called;privacy=full\r\n"),
        ["", "id"]
    );
    // Another customer may assert only its own number.
    let of_trunk = |lines: &str| {
        answer(&mut to_it(CALLED, ""), lines)
            .1
            .get("P-Asserted-Identity")
    };
    assert_eq!(of_trunk(DESK), "");
    assert_eq!(
        of_trunk("P-Asserted-Identity: <sip:31301111111@10.0.0.1>\r\n"),
        "<sip:+31301111111@sbc.example>"
    );
}

/// RFC 5876 §4.1: an UPDATE that changes only the identity. A session refresh that repeats it stays on its leg.
#[test]
fn a_refresh_is_passed_on_only_with_a_new_identity() {
    let mut w = from_it(
        &format!("{IT}{CARRIER}"),
        "Allow: INVITE, ACK, BYE, UPDATE\r\n",
    );
    let (invite, _) = answer(&mut w, "");
    let mut cseq = 0;
    let mut identity_sent = |number: &str| {
        cseq += 1;
        w.sent.clear();
        let line = format!("P-Asserted-Identity: <sip:{number}@10.0.0.1>\r\n");
        w.receive(
            CALLEE,
            &with_lines(&from_callee(&invite, "b1", "UPDATE", cseq, ""), &line),
        );
        w.commit_all();
        assert_eq!(w.take("SIP/2.0 200").len(), 1);
        let update = w.take("UPDATE").pop()?;
        w.receive(CALLER, &response(&update, "200 OK", "", "", ""));
        w.commit_all();
        Some(update.get("P-Asserted-Identity"))
    };
    assert_eq!(identity_sent("+31301111111"), None);
    assert_eq!(
        identity_sent("+31302222222").as_deref(),
        Some("<sip:+31302222222@sbc.example>")
    );
    assert_eq!(identity_sent("+31302222222"), None);
}
