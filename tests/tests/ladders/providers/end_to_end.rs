//! Each document's story on three nodes. The node that carries the calls is killed in the middle of one.

use std::time::Duration;

use serde_json::json;
use tests::ladder::{Ladder, Leg};

use super::flip::{QUEUE, SERVICE};
use super::{
    CALLER, assert_has, call, connect, exotel, flip, flowroute, kwebbl, kwebbl_failover, portasip,
};

/// Audio passes before and after a takeover, and no leg receives a SIP message.
#[track_caller]
fn survive(ladder: &Ladder, calls: &[(Leg<'_>, Leg<'_>)]) {
    for (a, b) in calls {
        a.talks_with(*b);
    }
    ladder.take_over();
    for (a, b) in calls {
        a.talks_with(*b).receives_nothing(0);
        b.receives_nothing(0);
    }
}

/// The PBX forwards a caller to Flip, which hands the call back to the queue.
#[test]
fn flip_by_the_pbx_option() {
    let ladder = Ladder::example("flip");
    let [domain, flip, pbx, _] = flip::peers(&ladder);
    let forwarded = connect(pbx.invite(SERVICE), domain);
    assert_eq!(
        [
            forwarded.1.first().user(),
            forwarded.1.first().user_in("From")
        ],
        [SERVICE, CALLER]
    );
    survive(&ladder, &[forwarded]);

    let (a, b) = connect(flip.invite(QUEUE), pbx);
    assert_eq!(
        [b.first().user_in("To"), b.first().user_in("From")],
        [QUEUE, CALLER]
    );
    a.talks_with(b).hangs_up_on(b);
    forwarded.0.hangs_up_on(forwarded.1);
    ladder.all_is_over_and_recorded(2);
}

/// The carrier sends a caller to Flip, which dials the queue's number on the carrier's trunk.
#[test]
fn flip_by_the_carrier_option() {
    const QUEUE_IN_THE_PSTN: &str = "+12065550199";
    let ladder = Ladder::example("flip");
    ladder.set(
        "trunk flip",
        &format!("destinations.fallout = ['{QUEUE_IN_THE_PSTN}']"),
    );
    let [domain, flip, _, carrier] = flip::peers(&ladder);
    let incoming = connect(carrier.invite(SERVICE), domain);
    let back = connect(flip.invite(QUEUE_IN_THE_PSTN), carrier);
    assert_eq!(
        [back.1.first().user(), back.1.first().user_in("From")],
        [QUEUE_IN_THE_PSTN, CALLER]
    );
    survive(&ladder, &[incoming, back]);
    incoming.0.hangs_up_on(incoming.1);
    back.0.hangs_up_on(back.1);
    ladder.all_is_over_and_recorded(2);
}

#[test]
fn flowroute_by_tech_prefix_and_by_digest() {
    let ladder = Ladder::example("flowroute");
    ladder.set("trunk acme", flowroute::ACCOUNT);
    let [pbx, carrier] = flowroute::peers(&ladder);
    let by_prefix = connect(
        pbx.invite("")
            .uri("sip:12345678*+12066418000@sip.flowroute.com")
            .with("To: <sip:+12066418000@sip.flowroute.com>")
            .with("X-Tag: prefix"),
        carrier,
    );
    let by_digest = connect(
        pbx.account("acme", "secret")
            .invite(flowroute::FAR)
            .with("X-Tag: digest"),
        carrier,
    );
    survive(&ladder, &[by_prefix, by_digest]);
    by_prefix.0.hangs_up_on(by_prefix.1);
    by_digest.1.hangs_up_on(by_digest.0);
    let records: Vec<_> = ladder
        .records()
        .iter()
        .map(|record| json!([record["trunk"], record["to"], record["tag"]]))
        .collect();
    assert_eq!(
        records,
        [
            json!(["acme", "+12066418000", "prefix"]),
            json!(["acme", "+12066418000", "digest"])
        ]
    );
}

/// The document's sample INVITE, with the Max-Forwards and the offer that it leaves out.
#[test]
fn exotel_over_tls_into_a_flow() {
    const CUSTOMER: &str = "+919900000001";
    let ladder = Ladder::example("exotel");
    ladder.outside().host("pbx.example.com", "192.0.2.40");
    let pbx = ladder.tls("192.0.2.40:5061");
    let agent = exotel::agent(&ladder);
    let uri = format!("sip:{}@pstn.sgp1.exotel.com", exotel::EXOPHONE);
    let sample = [
        "Via: SIP/2.0/TLS pbx.example.com:5061;branch=z9hG4bK4041f853".to_owned(),
        format!("From: \"{CUSTOMER}\" <sip:{CUSTOMER}@bots1.pstn.exotel.com>;tag=as63e4d7f1"),
        format!("To: <{uri}>"),
        "CSeq: 102 INVITE".to_owned(),
        format!("Contact: <sip:{CUSTOMER}@pbx.example.com:5061;transport=tls>"),
        "Allow: INVITE, ACK, CANCEL, OPTIONS, BYE, REFER, SUBSCRIBE, NOTIFY, INFO, PUBLISH, MESSAGE"
            .to_owned(),
        "Supported: replaces, timer".to_owned(),
        "X-Exotel-AccountSid: bots1".to_owned(),
    ];
    let (a, b) = connect(
        sample
            .iter()
            .fold(pbx.invite("").uri(&uri).srtp(), |invite, field| {
                invite.with(field)
            }),
        agent,
    );
    assert_eq!(
        (a.last().formats(), b.first().user_in("From")),
        ("RTP/SAVP 8 101", CUSTOMER)
    );
    survive(&ladder, &[(a, b)]);
    b.hangs_up_on(a);
    assert_has(&ladder.record()["attempts"], "flow:connect");
    ladder.all_is_over_and_recorded(1);
}

/// The failover dial plan runs when the PBX is full, malfunctioning or unreachable.
#[test]
fn kwebbl_with_two_registrations_and_three_reasons_for_failover() {
    let ladder = Ladder::example("kwebbl");
    ladder.set("trunk bakery", "limits.concurrent = 2");
    let [first, second, carrier] = kwebbl::peers(&ladder);
    let plan = kwebbl_failover::plan(&ladder);
    let pbxs = [first.registered(), second.registered()];
    let calls = [
        connect(carrier.invite(kwebbl::OWN), first),
        connect(second.invite(kwebbl::FAR), carrier),
    ];
    survive(&ladder, &calls);
    call(carrier.invite(kwebbl::OWN), plan);
    for (a, b) in &calls {
        a.hangs_up_on(*b);
    }

    let a = carrier.calls(kwebbl::OWN);
    for pbx in pbxs {
        pbx.is_called().responds(500);
    }
    plan.answers(a).hangs_up_on(a);

    let a = carrier.calls(kwebbl::OWN);
    for pbx in pbxs {
        pbx.within(5).is_called();
    }
    plan.within(5).answers(a).hangs_up_on(a);
    ladder.all_is_over_and_recorded(5);
}

#[test]
fn portasip_with_its_record_and_price() {
    let ladder = Ladder::example("portasip");
    let peers = portasip::Peers::of(&ladder);
    let a = peers.redirected(portasip::FIRST);
    let b = peers.first.answers(a);
    // 3.6 s.
    survive(&ladder, &[(a, b)]);
    ladder.wait(Duration::from_secs(36));
    b.hangs_up_on(a);
    let record = ladder.record();
    // 40 s at 0.03 a minute.
    let fields = ["to", "redirect_verdict", "amount", "currency"].map(|name| &record[name]);
    assert_eq!(fields, [portasip::TOLL_FREE, "trusted", "0.02", "EUR"]);
    assert_ne!(record["node_start"], record["node_end"]);
    ladder.all_is_over_and_recorded(1);
}
