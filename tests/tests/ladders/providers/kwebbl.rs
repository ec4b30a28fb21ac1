//! KW: access, limits, numbers, methods and media of a trunk with two accounts.

use tests::ladder::{Ladder, Peer, node_sip};

use super::{T38, assert_has, call, carrier, connect, refused};

pub(super) const OWN: &str = "+31201110001";
pub(super) const FAR: &str = "+31302020202";

/// The PBXs of the two accounts, not registered yet, and the carrier.
pub(super) fn peers(ladder: &Ladder) -> [Peer<'_>; 3] {
    [
        pbx(ladder.udp("192.0.2.51"), 1),
        pbx(ladder.udp("192.0.2.52"), 2),
        carrier(ladder),
    ]
}

fn pbx(peer: Peer<'_>, account: u8) -> Peer<'_> {
    let peer = peer.account(
        &format!("bakery-{account}"),
        &format!("change-me-{account}"),
    );
    peer.named(OWN)
        .always(&format!("P-Asserted-Identity: <sip:{OWN}@example.com>"))
}

#[test]
fn kw8_kw9_kw10_both_accounts_call_and_share_one_limit_over_all_nodes() {
    let ladder = Ladder::example("kwebbl");
    let [first, second, carrier] = peers(&ladder);
    let pbxs = [
        first.to((node_sip(1), 5060)),
        second.to((node_sip(2), 5060)),
    ];
    let calls: Vec<_> = (0..10)
        .map(|at| connect(pbxs[at % 2].invite(FAR), carrier))
        .collect();
    for pbx in pbxs {
        refused(pbx.invite(FAR), 503).has("limits.concurrent");
    }
    for (a, b) in &calls {
        a.talks_with(*b);
    }
    calls[0].0.hangs_up_on(calls[0].1);
    connect(second.invite(FAR), carrier);
}

#[test]
fn kw11_a_valid_password_from_another_network_gets_403() {
    let ladder = Ladder::example("kwebbl");
    ladder.set("trunk bakery", "access.networks = ['192.0.2.51/32']");
    // A source that no trunk admits gets no answer at all; this trunk admits every source to a challenge.
    ladder.add(
        "[[trunk]]\nname = 'open'\nprofile = 'kwebbl'\naccount = [{ username = 'open', password = 'other' }]",
    );
    let [inside, outside, carrier] = peers(&ladder);
    refused(outside.register(60), 403);
    refused(outside.invite(FAR), 403);
    call(inside.registered().invite(FAR), carrier);
}

#[test]
fn kw12_a_forbidden_destination_is_refused_before_any_carrier_leg() {
    let ladder = Ladder::example("kwebbl");
    ladder.set("trunk bakery", "destinations.deny_prefixes = ['+31900']");
    let [pbx, _, carrier] = peers(&ladder);
    for (number, rule) in [
        ("+33123456789", "destinations.allow_countries"),
        ("+319001234", "destinations.deny_prefixes"),
    ] {
        refused(pbx.invite(number), 403);
        assert_has(&ladder.record()["reason"], rule);
    }
    carrier.is_not_called();
}

#[test]
fn kw13_the_limits_of_an_hour_a_day_and_a_week_survive_a_takeover() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    call(pbx.registered().invite(FAR), carrier);
    ladder.take_over();
    for window in ["per_week", "per_day", "per_hour"] {
        ladder.set(
            "trunk bakery",
            "limits = { per_hour = 9, per_day = 9, per_week = 9 }",
        );
        ladder.set("trunk bakery", &format!("limits.{window} = 1"));
        refused(pbx.invite(FAR), 403).has(window);
    }
    call(carrier.invite(OWN), pbx);
}

#[test]
fn kw14_kw15_a_trunk_has_several_numbers_and_caller_ids() {
    let ladder = Ladder::example("kwebbl");
    ladder.add("[[number]]\ne164 = '+31201110003'\ntrunk = 'bakery'");
    ladder.set(
        "trunk bakery",
        &format!("caller_ids = ['{OWN}', '+31201110003']"),
    );
    let [pbx, _, carrier] = peers(&ladder);
    pbx.register(600)
        .with("Contact: <sip:s@192.0.2.51>")
        .send()
        .receives(200);
    let asserting = |number: &str| {
        pbx.invite(FAR)
            .with(&format!("P-Asserted-Identity: <sip:{number}@example.com>"))
    };
    for number in [OWN, "+31201110003"] {
        let invite = call(carrier.invite(number), pbx);
        assert_eq!([invite.user(), invite.user_in("To")], [number; 2]);
        assert_eq!(call(asserting(number), carrier).user_in("From"), number);
    }
    assert_eq!(
        call(asserting("+31209999999"), carrier).user_in("From"),
        OWN
    );
    ladder.set("trunk bakery", "identity.on_foreign = 'refuse'");
    refused(asserting("+31209999999"), 403);
}

#[test]
fn kw16_kw22_kw28_udp_only_each_request_is_challenged_but_options() {
    let ladder = Ladder::example("kwebbl");
    pbx(ladder.tcp("192.0.2.51"), 1)
        .register(60)
        .send()
        .receives_nothing(2);
    let anonymous = ladder
        .udp("192.0.2.53")
        .named("bakery-1")
        .always(&format!("P-Asserted-Identity: <sip:{OWN}@example.com>"));
    anonymous.request("OPTIONS", "ping").send().receives(200);
    let challenge = refused(anonymous.register(60), 401);
    anonymous
        .register(60)
        .with(&challenge.credentials(
            ("bakery-1", "change-me-1"),
            "REGISTER",
            "sip:sip.example.net",
        ))
        .send()
        .receives(200);
    refused(anonymous.named(OWN).invite(FAR), 407);
    anonymous.request("OPTIONS", "ping").send().receives(200);
}

#[test]
fn kw17_kw18_reason_crosses_cancel_is_served_and_other_methods_are_ignored() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    let reason = "Reason: SIP;cause=200;text=\"Call completed elsewhere\"";
    let a = pbx.registered().calls(FAR);
    let b = carrier.is_called().responds(180);
    a.receives(180)
        .request("CANCEL")
        .with(reason)
        .send()
        .receives(200);
    b.receives("CANCEL")
        .with(reason)
        .responds(200)
        .responds(487);
    a.receives(487);

    let (a, b) = connect(carrier.invite(OWN), pbx);
    a.request("BYE").with("Reason: Q.850;cause=16").send();
    b.receives("BYE")
        .with("Reason: Q.850;cause=16")
        .responds(200);

    pbx.request("MESSAGE", FAR).send().receives_nothing(2);
    ladder.set("trunk bakery", "access.unsupported_method = '405'");
    refused(pbx.request("SUBSCRIBE", FAR), 405);
}

#[test]
fn kw19_kw20_kw21_pcma_is_preferred_digits_are_events_and_t38_is_refused() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    assert_eq!(
        connect(pbx.invite(FAR).audio("0"), carrier)
            .0
            .last()
            .formats(),
        "RTP/AVP 0"
    );
    let (a, b) = connect(pbx.invite(FAR).audio("9 0 8 101"), carrier);
    assert_eq!(a.last().formats(), "RTP/AVP 8 101");
    a.sends_event(11);
    assert_eq!(
        b.packets()
            .iter()
            .filter(|packet| (packet.format, packet.payload[0]) == (101, 11))
            .count(),
        7
    );
    for (from, to) in [(a, b), (b, a)] {
        refused(from.request("INVITE").media(T38), 488);
        from.talks_with(to);
    }
}

#[test]
fn kw23_kw25_numbers_have_a_plus_and_pai_is_needed() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    refused(pbx.invite("31302020202"), 484);
    refused(pbx.invite("0302020202"), 484);
    let rpid = format!("Remote-Party-ID: <sip:{OWN}@example.com>;party=calling");
    let invalid = [
        pbx.invite(FAR)
            .with("P-Asserted-Identity: <sip:0201110001@example.com>"),
        pbx.invite(FAR)
            .with("From: <sip:0201110001@example.com>;tag=1"),
        pbx.invite(FAR).with("To: <sip:0302020202@example.com>"),
        pbx.invite(FAR).without("P-Asserted-Identity"),
        pbx.invite(FAR).without("P-Asserted-Identity").with(&rpid),
    ];
    for invite in invalid {
        let response = invite.send().next().expect("a response");
        assert!(["403", "484"].contains(&response.name()), "{response:?}");
    }
    let invite = call(
        carrier.named("31302020202").invite("31201110001"),
        pbx.registered(),
    );
    let numbers = [
        invite.user(),
        invite.user_in("To"),
        invite.user_in("From"),
        invite.user_in("P-Asserted-Identity"),
    ];
    assert_eq!(numbers, [OWN, OWN, FAR, FAR]);
}

#[test]
fn kw24_sessions_last_1800_seconds() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    let asking = |seconds: u32| {
        pbx.invite(FAR)
            .with("Supported: timer")
            .with(&format!("Session-Expires: {seconds}"))
    };
    refused(asking(900), 422).has("Min-SE: 1800");
    connect(asking(1800), carrier)
        .0
        .with("Session-Expires: 1800");
    call(carrier.invite(OWN), pbx.registered())
        .has("Session-Expires: 1800")
        .has("Min-SE: 1800");
    ladder.set("trunk bakery", "profile = 'generic'");
    refused(asking(60), 422).has("Min-SE: 90");
}

#[test]
fn kw26_privacy_hides_the_caller_and_the_record_keeps_it() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    let invite = call(pbx.invite(FAR).with("Privacy: ID"), carrier);
    assert_eq!(invite.has("Privacy: id").user_in("From"), "anonymous");
    let record = ladder.record();
    assert_eq!([&record["from"], &record["asserted"]], [OWN; 2]);
    let invite = call(
        carrier.named(FAR).invite(OWN).with("Privacy: id"),
        pbx.registered(),
    );
    assert_eq!(invite.lacks(FAR).user_in("From"), "anonymous");
}

#[test]
fn kw31_offers_that_cross_get_491_and_media_lines_match() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    let (a, b) = connect(pbx.invite(FAR), carrier);
    a.request("INVITE")
        .media("m=audio PORT RTP/AVP 8\na=sendonly")
        .send();
    b.receives("INVITE").with("a=sendonly");
    refused(b.request("INVITE"), 491);
    b.answers(a);
    a.with("a=recvonly");

    a.request("INVITE")
        .media("m=audio PORT RTP/AVP 8\nm=video 0 RTP/AVP 31")
        .send();
    b.receives("INVITE")
        .response(200)
        .media("m=audio PORT RTP/AVP 8\nm=video 0 RTP/AVP 31")
        .send()
        .is_acknowledged_by(a);
    let answer = a.last();
    let kinds: Vec<&str> = answer
        .body()
        .lines()
        .filter_map(|line| line.strip_prefix("m=")?.split(' ').next())
        .collect();
    assert_eq!(kinds, ["audio", "video"]);
    a.talks_with(b);
}

#[test]
fn kw32_a_quirk_changes_its_own_trunk_alone() {
    let ladder = Ladder::example("kwebbl");
    ladder.set("trunk bakery", "quirks = ['ring-by-180']");
    ladder.add("[[trunk]]\nname = 'other'\nprofile = 'kwebbl'\ndefault_caller_id = '+31201110009'\naccount = [{ username = 'bakery-9', password = 'change-me-9' }]");
    let [bakery, _, carrier] = peers(&ladder);
    let other = pbx(ladder.udp("192.0.2.59"), 9);
    for (pbx, status) in [(bakery, 180), (other, 183)] {
        let a = pbx.calls(FAR);
        carrier.is_called().responds(183);
        a.receives(status);
    }
}
