//! FR: codecs, digits, fax and direct audio.

use tests::ladder::Ladder;

use super::flowroute::{OWN, PREFIXED, peers};
use super::{T38, call, connect, refused};

#[test]
fn fr10_fr26_the_codecs_are_g711_and_g729_and_digits_are_events() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let offer = call(carrier.invite(OWN).audio("9 18 3 8 0 101"), pbx);
    assert_eq!(
        offer.has("a=rtpmap:101 telephone-event/8000").formats(),
        "RTP/AVP 0 8 18 101"
    );
    refused(pbx.invite(PREFIXED).audio("9 3 101"), 488);

    let (a, b) = connect(pbx.invite(PREFIXED), carrier);
    for (from, to) in [(a, b), (b, a)] {
        from.sends_event(5);
        let events: Vec<(u8, u8)> = to
            .packets()
            .iter()
            .map(|packet| (packet.format, packet.payload[0]))
            .collect();
        assert_eq!(events, [(101, 5); 7]);
    }
    refused(
        a.request("INFO")
            .body("Signal=5\r\n")
            .with("Content-Type: application/dtmf-relay"),
        405,
    );
}

#[test]
fn fr27_fr29_a_peer_changes_to_t38_at_9600_with_redundancy() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = connect(pbx.invite(PREFIXED), carrier);
    a.talks_with(b).receives_nothing(10);
    b.receives_nothing(0);
    a.request("INVITE").media(T38).send();
    let offer = b.receives("INVITE").last();
    b.answers(a);
    for description in [offer, a.last()] {
        description
            .has("udptl t38")
            .has("a=T38MaxBitRate:9600")
            .has("a=T38FaxUdpEC:t38UDPRedundancy");
    }
}

#[test]
fn fr28_a_refused_change_to_t38_is_passed_back_and_audio_goes_on() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = connect(pbx.invite(PREFIXED).audio("0 101"), carrier);
    for (from, to, status) in [(a, b, 488), (b, a, 415)] {
        from.request("INVITE").media(T38).send();
        to.receives("INVITE").responds(status);
        from.receives(status).talks_with(to);
    }
    a.hangs_up_on(b);
}

#[test]
fn fr37_malformed_sdp_is_refused() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    for (right, wrong) in [
        ("v=0", "v=zero"),
        ("m=audio ", "m=audio 9999"),
        ("c=IN IP4", "c=IN"),
        ("s=-", "no equals sign"),
    ] {
        let response = pbx
            .invite(PREFIXED)
            .replace(right, wrong)
            .send()
            .next()
            .expect("a response");
        assert!(
            ["400", "488"].contains(&response.name()),
            "{wrong}: {response:?}"
        );
    }
    call(pbx.invite(PREFIXED), carrier);
}

#[test]
fn fr38_with_direct_audio_each_side_sees_the_other() {
    let ladder = Ladder::example("flowroute");

    let [pbx, carrier] = peers(&ladder);
    let (a, b) = connect(pbx.invite(PREFIXED), carrier);
    assert_eq!(
        (b.first().media(), a.last().media()),
        (a.media(), b.media())
    );
    a.talks_with(b).hangs_up_on(b);
    assert!(ladder.record()["packets_a"].is_null());
}
