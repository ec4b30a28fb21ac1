//! Diversion and History-Info of forwarded calls. Causes and indexes are those of RFC 7544 §5 and §6.

use super::ladder::{CALLER, Sent, World, response};
use super::outbound::{CARRIER, all, answer};
use super::pure::{CALLED, IT, asked, call, from_it, gateway, resources, to_it};

const PBX: &str = "[[number]]\ne164 = '+31301111111'\ntrunk = 'pbx'\n[[number]]\ne164 = '+31301111112'\ntrunk = 'pbx'\n\
    [[trunk]]\nname = 'pbx'\nredirect = { follow = true, untrusted = 'reauthorize' }\n";
const AT: &str = "delivery.targets = ['sip:198.51.100.3']\n";

/// The carrier calls +31301111111.
fn incoming(carrier: &str, pbx: &str, lines: &str) -> World {
    World::by(
        gateway("carrier"),
        CALLER,
        &call(lines),
        resources(&format!("{CARRIER}{carrier}{PBX}{pbx}")),
    )
}

fn refuse(w: &mut World, status: &str, lines: &str) {
    let invite = asked(w);
    w.receive(
        &invite.to.to_string(),
        &response(&invite, status, "r1", lines, ""),
    );
}

/// The next INVITE, which a successor must repeat byte for byte.
fn onward(w: &mut World) -> Sent {
    let invite = asked(w);
    w.take_over();
    assert_eq!(asked(w).text, invite.text);
    invite
}

#[test]
fn a_302_names_a_number_of_the_trunk_that_forwards() {
    for (named, expected) in [
        (
            "",
            "<sip:+31301111111@sbc.example>;reason=unconditional;counter=1",
        ),
        (
            "Diversion: <sip:+31301111112@pbx>;reason=user-busy\r\n",
            "<sip:+31301111112@sbc.example>;reason=user-busy;counter=1",
        ),
        (
            "Diversion: <sip:101@pbx>;reason=\"no-answer\"\r\n",
            "<sip:+31301111111@sbc.example>;reason=no-answer;counter=1",
        ),
        (
            "Diversion: <tel:+4930555555>;reason=away;privacy=full\r\n",
            "<sip:+31301111111@sbc.example>;reason=away;counter=1;privacy=full",
        ),
    ] {
        let mut w = incoming("", AT, "");
        refuse(
            &mut w,
            "302 Moved Temporarily",
            &format!("Contact: <sip:+31612345678@203.0.113.1>\r\n{named}"),
        );
        assert_eq!(all(&onward(&mut w), "Diversion"), [expected], "{named}");
    }
}

#[test]
fn a_failover_continues_the_chain_in_the_form_of_the_carrier() {
    let carrier = "outbound = { forwarding = 'both', caller_prefixes = { '+31' = '0' } }\n\
        headers.rule = [{ header = 'X-Leg', value = '{leg.id}' }]\n";
    let pbx = format!("{AT}delivery.failover = ['number:+31612345678']\n");
    let mut w = incoming(
        carrier,
        &pbx,
        "Diversion: <sip:+31405550000@far.example>;reason=user-busy;privacy=full\r\n",
    );
    refuse(&mut w, "503 Service Unavailable", "");
    let invite = onward(&mut w);
    let diversion = [
        "<sip:0301111111@sbc.example>;reason=unavailable;counter=1",
        "<sip:0405550000@sbc.example>;reason=user-busy;privacy=full",
    ];
    assert_eq!(all(&invite, "Diversion"), diversion);
    let history = [
        "<sip:0405550000@sbc.example?Privacy=history>;index=1",
        "<sip:0301111111@sbc.example;cause=486>;index=1.1;mp=1",
        "<sip:+31612345678@198.51.100.1:5060;cause=503>;index=1.1.1;mp=1.1",
    ];
    assert_eq!(all(&invite, "History-Info"), history);
}

#[test]
fn the_caller_does_not_learn_the_outside_number_that_answers() {
    let mut w = incoming("", "delivery.targets = ['number:+31612345678']\n", "");
    let (invite, ok) = answer(
        &mut w,
        "P-Asserted-Identity: <sip:+31612345678@mobile.example>\r\n",
    );
    assert_eq!(
        invite.get("Diversion"),
        "<sip:+31301111111@sbc.example>;reason=unconditional;counter=1"
    );
    assert!(!ok.text.contains("612345678"), "{}", ok.text);
}

#[test]
fn a_flow_that_connects_an_outside_number_names_the_called_one() {
    let flow = "delivery.targets = ['flow:out']\n[[flow]]\nname = 'out'\nsteps = [{ connect = 'number:+31612345678' }]\n";
    let invite = asked(&mut incoming("", flow, ""));
    assert_eq!(
        all(&invite, "Diversion"),
        ["<sip:+31301111111@sbc.example>;reason=deflection;counter=1"]
    );
}

#[test]
fn history_info_becomes_diversion() {
    let converted = |history: &str| {
        let text = format!("{IT}{CARRIER}outbound.forwarding = 'diversion'\n");
        let invite = asked(&mut from_it(&text, &format!("History-Info: {history}\r\n")));
        assert_eq!(invite.get("History-Info"), "");
        all(&invite, "Diversion")
    };
    let two = "<sip:+31201@a?Privacy=history>;index=1, <sip:bob@b.example;cause=302>;index=1.1;mp=1, \
        <sip:+31203@a;cause=408>;index=1.1.1;mp=1.1";
    let expected = [
        "<sip:bob@b.example>;reason=no-answer;counter=1",
        "<sip:+31201@sbc.example>;reason=unconditional;counter=1;privacy=full",
    ];
    assert_eq!(converted(two), expected);
    let by_reason = "<sip:+31201@a?Reason=SIP%3Bcause%3D486>;index=1, <sip:+31203@a>;index=1.1";
    assert_eq!(
        converted(by_reason),
        ["<sip:+31201@sbc.example>;reason=user-busy;counter=1"]
    );
    // RFC 7044 §10.4: `rc` marks another address of the same user.
    assert!(converted("<sip:+31201@a>;index=1, <sip:phone@192.0.2.5>;index=1.1;rc=1").is_empty());
    assert!(converted("<, \"").is_empty());
}

/// RFC 5806 §4, RFC 7044 §10.1.2.
#[test]
fn a_customer_does_not_see_a_forwarder_that_withholds_its_number() {
    for (lines, name, expected) in [
        (
            "Diversion: \"Bo\" <sip:+31405550000@a>;reason=away;privacy=full\r\n",
            "Diversion",
            ";reason=away;privacy=full",
        ),
        (
            "History-Info: <sip:+31405550000@a>;index=1, <sip:+31301111111@a;cause=302>;index=1.1\r\nPrivacy: history\r\n",
            "History-Info",
            ";index=1",
        ),
    ] {
        let invite = asked(&mut to_it(CALLED, lines));
        assert_eq!(
            invite.get(name),
            format!("<sip:anonymous@anonymous.invalid>{expected}")
        );
        assert!(!invite.text.contains("405550000"), "{}", invite.text);
    }
}
