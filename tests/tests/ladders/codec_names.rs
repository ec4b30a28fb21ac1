//! Peers that write a variant of a codec's name. The payload types are those of RFC 3551 §6.

use super::{NUMBER, cluster, peers};

fn stream(payload: u8, encoding: &str) -> String {
    format!("m=audio PORT RTP/AVP {payload}\na=rtpmap:{payload} {encoding}")
}

#[test]
fn a_variant_in_an_offer_or_answer_is_accepted_and_keeps_its_spelling() {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "media.codecs = ['G729a', 'G711A', 'G722']");
    let [pbx, carrier] = peers(&ladder);
    for (payload, offered, answered, recorded) in [
        (18, "G729a/8000", "G729/8000", "G729"),
        (18, "G729/8000", "G729B/8000", "G729B"),
        (8, "G711A/8000", "G.711/8000", "G.711"),
        (9, "G722/8000", "G722/16000", "G722"),
    ] {
        let caller = pbx.invite(NUMBER).media(&stream(payload, offered)).send();
        let callee = carrier.is_called().with(offered);
        callee
            .response(200)
            .media(&stream(payload, answered))
            .send();
        caller.receives(200).with(answered).sends("ACK");
        callee
            .receives("ACK")
            .talks_with(caller)
            .hangs_up_on(caller);
        assert_eq!(ladder.record()["codec_b"], recorded);
    }
}

#[test]
fn a_variant_can_be_transcoded() {
    let ladder = cluster(1);
    ladder.set("gateway first", "media.codecs = ['PCMU']");
    ladder.set("gateway second", "media.codecs = ['PCMU']");
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.invite(NUMBER).media(&stream(8, "G711A/8000")).send();
    let callee = carrier.answers(caller);
    caller.sends_audio(vec![vec![0xd5; 160]; 10]);
    assert_eq!(callee.packets().last().unwrap().format, 0);
}
