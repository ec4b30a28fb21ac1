//! EX: a virtual SIP trunk over TCP or TLS, into flows.

use env::Law;
use tests::ladder::{HOME, Ladder, Peer, node_media, node_sip};

use super::{call, carrier, connect, refused, seconds};

pub(super) const EXOPHONE: &str = "+911140000001";
const FAR: &str = "+919876543210";
const ACCOUNT: &str = "X-Exotel-AccountSid: bots1";
const INJECTED: [&str; 3] = ["X-Exotel-CallSid", "X-Exotel-LegSid", "X-Exotel-TrunkSid"];

/// The customer's PBX over TCP, and the carrier.
fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    [pbx_at(ladder, "192.0.2.40:5070"), carrier(ladder)]
}

fn pbx_at<'a>(ladder: &'a Ladder, at: &str) -> Peer<'a> {
    ladder
        .tcp(at)
        .to((HOME, 5070))
        .named(EXOPHONE)
        .always(ACCOUNT)
}

/// Maps the Exophone to a flow that connects an agent, and returns the agent.
pub(super) fn agent(ladder: &Ladder) -> Peer<'_> {
    ladder
        .add("[[flow]]\nname = 'connect'\nsteps = [{ connect = 'sip:agent@192.0.2.41:5060;transport=tcp' }]");
    ladder.set(&format!("number {EXOPHONE}"), "delivery = ['flow:connect']");
    ladder.tcp("192.0.2.41")
}

#[test]
fn ex1_ex29_ex33_the_exophone_leads_to_its_flow_or_its_pbx_and_other_numbers_to_the_pstn() {
    let ladder = Ladder::example("exotel");
    let [pbx, carrier] = peers(&ladder);
    assert_eq!(call(carrier.invite(EXOPHONE), pbx).user(), EXOPHONE);
    let agent = agent(&ladder);
    let a = pbx
        .invite(EXOPHONE)
        .uri(&format!("sip:{EXOPHONE}@pstn.sgp1.example.net"))
        .send();
    let b = agent.is_called().responds(180);
    a.receives(180);
    b.answers(a).hangs_up_on(a);
    assert_eq!(call(pbx.invite(FAR), carrier).user(), FAR);
    ladder.set(
        &format!("number {EXOPHONE}"),
        &format!("delivery = ['number:{FAR}']"),
    );
    assert_eq!(call(pbx.invite(EXOPHONE), carrier).user(), FAR);
}

#[test]
fn ex2_ex3_ex18_the_account_header_is_needed_and_must_agree() {
    let ladder = Ladder::example("exotel");
    let [pbx, _] = peers(&ladder);
    let agent = agent(&ladder);
    refused(pbx.invite(EXOPHONE).without("X-Exotel-AccountSid"), 403).has("X-Exotel-AccountSid");
    refused(pbx.invite(EXOPHONE).with("X-Exotel-AccountSid: other"), 403);
    let from = |host: &str| {
        pbx.invite(EXOPHONE)
            .with(&format!("From: <sip:{FAR}@{host}>;tag=1"))
    };
    refused(from("other.pstn.exotel.com"), 403);
    call(from("bots1.pstn.exotel.com"), agent);
    call(from("customer.com"), agent);
}

#[test]
fn ex4_ex5_the_platform_sets_the_call_leg_and_trunk_ids_and_they_survive_a_takeover() {
    let ladder = Ladder::example("exotel");
    let [pbx, carrier] = peers(&ladder);
    let agent = agent(&ladder);
    let forged = |user| {
        INJECTED.iter().fold(pbx.invite(user), |invite, name| {
            invite.with(&format!("{name}: forged"))
        })
    };
    call(forged(FAR), carrier).lacks("forged");
    let first = call(forged(EXOPHONE), agent);
    assert_eq!(first.lacks("forged").headers("X-Exotel-TrunkSid"), ["bots"]);

    let targets =
        "delivery = ['sip:192.0.2.41:5060;transport=tcp', 'sip:192.0.2.40:5070;transport=tcp']";
    ladder.set(&format!("number {EXOPHONE}"), targets);
    let a = carrier.calls(EXOPHONE);
    let b = agent.is_called().responds(100);
    ladder.take_over();
    b.responds(500);
    let c = pbx.within(5).answers(a);
    c.hangs_up_on(a);
    let [call_ids, leg_ids, _] = INJECTED.map(|name| {
        [first.clone(), b.first(), c.first()].map(|invite| invite.header(name).to_owned())
    });
    assert!(
        call_ids[0] != call_ids[1]
            && call_ids[1] == call_ids[2]
            && ladder.record()["id"] == call_ids[1],
        "{call_ids:?}"
    );
    assert!(
        leg_ids[0] != leg_ids[1] && leg_ids[1] != leg_ids[2],
        "{leg_ids:?}"
    );
}

#[test]
fn ex6_ex7_ex8_200_calls_a_minute_are_admitted_over_all_nodes_until_the_limit_is_raised() {
    let ladder = Ladder::example("exotel");
    let [pbx, carrier] = peers(&ladder);
    let at = |node| pbx.to((node_sip(node), 5070)).invite(FAR);
    for number in 0..200 {
        call(at(1 + number % 3), carrier);
    }
    for node in 1..=3 {
        refused(at(node), 503);
    }
    ladder.set("trunk bots", "limits.per_minute = 203");
    for node in 1..=3 {
        call(at(node), carrier);
    }
    refused(at(1), 503);
}

#[test]
fn ex9_rate_concurrency_and_authentication_refusals_differ() {
    let ladder = Ladder::example("exotel");
    ladder.set("trunk bots", "limits = { concurrent = 1, per_minute = 2 }");
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = connect(pbx.invite(FAR), carrier);
    refused(pbx.invite(FAR), 503)
        .has("limits.concurrent")
        .lacks("Retry-After");
    a.hangs_up_on(b);
    call(pbx.invite(FAR), carrier);
    refused(pbx.invite(FAR), 503)
        .has("limits.per_minute")
        .has("Retry-After");
    refused(pbx.invite(FAR).with("X-Exotel-AccountSid: other"), 403);
}

#[test]
fn ex10_ex11_ex12_ex13_tls_has_srtp_tcp_has_rtp_and_udp_is_not_served() {
    let ladder = Ladder::example("exotel");
    let [tcp, carrier] = peers(&ladder);
    ladder
        .udp("192.0.2.40")
        .always(ACCOUNT)
        .calls(FAR)
        .receives_nothing(2);
    let tls = ladder.tls("192.0.2.40:5061").always(ACCOUNT);
    refused(tls.invite(FAR), 488);
    let calls = [
        (tls.invite(FAR).srtp(), "RTP/SAVP 8 101"),
        (tcp.invite(FAR).audio("0 8"), "RTP/AVP 8"),
        (tcp.invite(FAR).audio("0"), "RTP/AVP 0"),
    ];
    for (invite, formats) in calls {
        let (a, b) = connect(invite, carrier);
        assert_eq!(a.last().formats(), formats);
        assert!((10_000..=40_000).contains(&a.last().media().port()));
        a.talks_with(b).hangs_up_on(b);
    }
}

#[test]
fn ex14_ex15_ex16_the_source_is_known_by_address_or_name_from_any_port() {
    let ladder = Ladder::example("exotel");
    let carrier = carrier(&ladder);
    let [known, first, second] =
        ["192.0.2.40:6000", "192.0.2.50", "192.0.2.51"].map(|at| pbx_at(&ladder, at));
    let is_ignored = |peer: Peer<'_>| {
        peer.disconnects().calls(FAR).receives_nothing(1);
    };
    call(known.invite(FAR), carrier);
    is_ignored(first);

    ladder.outside().host("sbc.example.com", "192.0.2.50");
    ladder.set(
        "trunk bots",
        "access = { networks = [], hosts = ['sbc.example.com'] }",
    );
    ladder.wait(seconds(1));
    call(first.disconnects().invite(FAR), carrier);
    is_ignored(second);

    ladder.outside().host("sbc.example.com", "192.0.2.51");
    ladder.wait(seconds(3));
    is_ignored(first);
    call(second.disconnects().invite(FAR), carrier);

    ladder.outside().stop_dns();
    ladder.wait(seconds(20));
    call(second.disconnects().invite(FAR), carrier);
}

#[test]
fn ex17_ex19_ex20_register_and_incomplete_requests_are_refused() {
    let ladder = Ladder::example("exotel");
    let [pbx, carrier] = peers(&ladder);
    refused(pbx.register(60), 403);
    for name in [
        "From",
        "To",
        "Contact",
        "CSeq",
        "Max-Forwards",
        "Content-Type",
    ] {
        let response = refused(pbx.invite(FAR).without(name), 400);
        assert!(response.start().contains(name), "{response:?}");
    }
    refused(pbx.invite(FAR).with("Max-Forwards: 0"), 483);
    call(pbx.invite(FAR).with("Max-Forwards: 10"), carrier).has("Max-Forwards: 9\r\n");
    call(carrier.invite(EXOPHONE).without("Max-Forwards"), pbx).has("Max-Forwards: 69\r\n");
}

#[test]
fn ex21_ex23_ex24_responses_follow_via_and_promise_only_the_profile() {
    let ladder = Ladder::example("exotel");
    let [pbx, carrier] = peers(&ladder);
    let invite = pbx
        .invite(FAR)
        .with("Via: SIP/2.0/TCP sbc.example.com:5070;rport;branch=z9hG4bK4041f853");
    let invite = invite
        .with("Supported: replaces, timer")
        .with("Allow: INVITE, ACK, CANCEL, OPTIONS, BYE, REFER, SUBSCRIBE, NOTIFY, INFO, PUBLISH, MESSAGE");
    let ok = connect(invite, carrier).0.last();
    ok.has("Call-ID: 0x")
        .has("received=192.0.2.40")
        .has("rport=")
        .lacks("replaces");
    assert!(
        ["REFER", "SUBSCRIBE", "NOTIFY", "INFO", "PUBLISH", "MESSAGE"]
            .iter()
            .all(|method| !ok.header("Allow").contains(method))
    );
    assert!(ok.header("Allow").contains("INVITE"));
}

#[test]
fn ex22_a_bye_goes_to_the_contacts_name_over_its_transport() {
    let ladder = Ladder::example("exotel");
    ladder.outside().host("pbx.example.com", "192.0.2.40");
    let pbx = ladder.tls("192.0.2.40:5061").always(ACCOUNT);
    let carrier = carrier(&ladder);
    let contact = "sip:+919900000001@pbx.example.com:5061;transport=tls";
    let (a, b) = connect(
        pbx.invite(FAR)
            .srtp()
            .with(&format!("Contact: <{contact}>")),
        carrier,
    );
    pbx.disconnects();
    ladder.wait(seconds(1));
    b.hangs_up_on(a);
    assert_eq!(a.last().uri(), contact);
}

#[test]
fn ex25_only_a_failover_moves_the_pbxs_media() {
    let ladder = Ladder::example("exotel");
    ladder.set("trunk bots", "media.mode = 'direct'");

    let [pbx, carrier] = peers(&ladder);
    let node = ladder.idle_node();
    let (a, b) = connect(carrier.to((node_sip(node), 5060)).invite(EXOPHONE), pbx);
    let before = b.first().media();
    a.request("INVITE")
        .media("m=audio 50000 RTP/AVP 8 101\na=rtpmap:101 telephone-event/8000")
        .send();
    if let Some(passed) = b.next() {
        assert_eq!(passed.media(), before);
        b.responds(200).receives("ACK");
    }
    a.receives(200).sends("ACK");

    ladder.wait(seconds(1));
    ladder.kill(node);
    assert_ne!(
        b.within(5).receives("INVITE").last().media().ip(),
        before.ip()
    );
}

#[test]
fn ex26_remote_party_id_is_trusted_on_this_profile_only() {
    let ladder = Ladder::example("exotel");
    ladder.set(
        "trunk bots",
        &format!("caller_ids = ['{EXOPHONE}', '+911140000002']"),
    );
    let [pbx, carrier] = peers(&ladder);
    let shown = || {
        let invite = pbx
            .invite(FAR)
            .with("Remote-Party-ID: <sip:+911140000002@example.com>;party=calling");
        call(invite, carrier).user_in("From").to_owned()
    };
    assert_eq!(shown(), "+911140000002");
    ladder.set("trunk bots", "profile = 'flip'");
    pbx.to((HOME, 5060));
    assert_eq!(shown(), EXOPHONE);
}

#[test]
fn ex27_a_mistuned_tone_is_a_digit_by_the_relaxed_thresholds() {
    let ladder = Ladder::example("exotel");
    ladder.set("trunk bots", "media.dtmf = 'inband'");
    let [pbx, carrier] = peers(&ladder);
    let events = || {
        let (a, b) = connect(pbx.invite(FAR).audio("8"), carrier);
        // ITU-T Q.23: 5 is 770 Hz and 1336 Hz. Q.24 allows 1.5 %.
        a.sends_tones(Law::A, [770.0 * 1.025, 1336.0 * 1.025]);
        b.packets()
            .iter()
            .any(|packet| (packet.format, packet.payload[0]) == (101, 5))
    };
    assert!(events());
    ladder.set("trunk bots", "media.dtmf_relaxed = false");
    assert!(!events());
}

#[test]
fn ex28_an_exophone_without_a_live_flow_fails_before_the_answer() {
    let ladder = Ladder::example("exotel");
    ladder.add("[[flow]]\nname = 'empty'");
    ladder.set(&format!("number {EXOPHONE}"), "delivery = ['flow:empty']");
    assert_eq!(
        ladder.warnings(),
        ["a flow without steps refuses every call"]
    );
    refused(peers(&ladder)[0].invite(EXOPHONE), 480);
}

#[test]
fn ex30_media_has_the_pops_address_and_a_pop_without_one_takes_no_call() {
    let ladder = Ladder::example("exotel");
    let node = ladder.idle_node();
    ladder.add(&format!(
        "[[region]]\nname = 'in1'\nsignalling = ['{}']\nmedia = ['{}']",
        node_sip(node),
        node_media(node)
    ));
    ladder.add("[[region]]\nname = 'ksa'");
    ladder.set("trunk bots", "region = 'in1'");
    let [pbx, carrier] = peers(&ladder);
    let (a, _) = connect(pbx.to((node_sip(node), 5070)).invite(FAR), carrier);
    assert_eq!(a.last().media().ip(), node_media(node));
    ladder.set("trunk bots", "region = 'ksa'");
    refused(pbx.invite(FAR), 503).has("region");
}
