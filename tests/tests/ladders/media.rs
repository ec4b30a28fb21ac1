//! `media.timeout` and comfort noise, with the relay of production nodes.

use tests::ladder::{Ladder, Leg};

use super::{NUMBER, cluster};

/// An answered call with audio, which may be without it for 3 s.
fn call<'a>(ladder: &'a Ladder, number: &str) -> (Leg<'a>, Leg<'a>) {
    ladder.set("trunk pbx", "media.timeout = '3s'");
    let a = ladder.udp("192.0.2.1").calls(number);
    let b = ladder.udp("198.51.100.1").answers(a);
    (a.talks_with(b), b)
}

fn audio(seconds: usize) -> Vec<Vec<u8>> {
    vec![vec![0xD5; 160]; seconds * 50]
}

#[test]
fn audio_one_way_keeps_a_call_and_none_ends_it_at_its_last_packet() {
    let ladder = cluster(1);
    let (a, b) = call(&ladder, NUMBER);
    a.sends_audio(audio(5)).receives_nothing(2);
    a.receives("BYE").with("media.timeout").responds(200);
    b.receives("BYE").responds(200);
    let record = ladder.record();
    assert_eq!(
        (record["reason"].as_str(), record["hangup_by"].as_str()),
        (Some("media.timeout"), Some("system"))
    );
    // 200 ms of audio both ways and 5 s one way.
    assert!(
        (5_100..5_400).contains(&record["duration_ms"].as_u64().unwrap()),
        "{record}"
    );
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn a_call_with_a_media_timeout_outlives_a_lost_majority_and_a_takeover() {
    let ladder = cluster(2);
    let (a, b) = call(&ladder, NUMBER);
    for node in 1..=3 {
        ladder.isolate(node);
    }
    a.sends_audio(audio(6));
    ladder.heal();
    a.sends_audio(audio(4)).talks_with(b);

    ladder.take_over();
    a.talks_with(b).sends_audio(audio(4)).receives_nothing(2);
    // The successor has the timeout too.
    a.receives("BYE").with("media.timeout").responds(200);
    b.receives("BYE").responds(200);
}

#[test]
fn an_emergency_call_has_no_media_timeout() {
    let ladder = cluster(3);
    ladder.add("[emergency]\nnumbers = ['112']\ngateways = ['first']");
    let (a, b) = call(&ladder, "112");
    a.receives_nothing(10).hangs_up_on(b);
}

/// RFC 3389. Comfort noise is never the preferred codec.
#[test]
fn comfort_noise_is_offered_and_relayed_where_both_parties_list_it() {
    let ladder = cluster(4);
    let pbx = ladder.udp("192.0.2.1");
    let carrier = ladder.udp("198.51.100.1");
    ladder.set("gateway first", "media.codecs = ['CN', 'PCMA']");
    let a = pbx.invite(NUMBER).audio("8 13 101").send();
    let b = carrier.is_called().with("RTP/AVP 8 101").answers(a);
    a.hangs_up_on(b);

    ladder.set("trunk pbx", "media.codecs = ['PCMA', 'CN']");
    let a = pbx.invite(NUMBER).audio("13 8 101").send();
    let b = carrier
        .is_called()
        .with("RTP/AVP 8 13 101")
        .response(200)
        .audio("8 13 101")
        .send();
    a.receives(200).with("RTP/AVP 8 13 101").sends("ACK");
    b.receives("ACK").sends_packet(13, &[64]);
    assert_eq!(
        a.packets()
            .iter()
            .map(|packet| (packet.format, &packet.payload[..]))
            .collect::<Vec<_>>(),
        [(13, &[64][..])]
    );
}
