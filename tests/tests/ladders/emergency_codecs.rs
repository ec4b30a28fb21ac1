//! No codec setting refuses an emergency call (I-27). The payload types are 0 PCMU, 8 PCMA, 9 G.722 and 18 G.729.

use tests::ladder::{Ladder, Leg, Peer};

use super::{NUMBER, cluster};

fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    ["192.0.2.1", "198.51.100.1"].map(|address| ladder.udp(address))
}

#[test]
fn the_trunks_codec_list_refuses_no_offer_of_an_emergency_call() {
    for mode in ["anchored", "direct"] {
        let ladder = cluster(1);
        ladder.set(
            "trunk pbx",
            &format!("media = {{ codecs = ['G729'], mode = '{mode}' }}"),
        );
        let [pbx, carrier] = peers(&ladder);
        pbx.invite(NUMBER).audio("8 101").send().receives(488);

        let caller = pbx.invite("112").audio("8 101").send();
        let callee = carrier.is_called().with("RTP/AVP 8 101").answers(caller);
        ladder.take_over();

        for (from, to, formats) in [(caller, callee, "8 0 101"), (callee, caller, "8 9 101")] {
            from.request("INVITE").audio(formats).send();
            to.receives("INVITE").with("RTP/AVP 8 ").answers(from);
        }
        caller.talks_with(callee).hangs_up_on(callee);
    }
}

#[test]
fn an_emergency_call_is_transcoded_although_the_settings_forbid_it() {
    let is_sent =
        |leg: Leg<'_>, format: u8| leg.packets().iter().any(|packet| packet.format == format);
    let ladder = cluster(2);
    ladder.set(
        "trunk pbx",
        "media = { codecs = ['G729'], transcode = 'never' }",
    );
    for gateway in ["gateway first", "gateway second"] {
        ladder.set(
            gateway,
            "media = { codecs = ['PCMA'], transcode = 'never' }",
        );
    }
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.invite("112").audio("0 101").send();
    let callee = carrier
        .is_called()
        .with("RTP/AVP 8 101")
        .response(200)
        .audio("8 101")
        .send();
    caller.receives(200).with("RTP/AVP 0 101").sends("ACK");
    callee.receives("ACK");

    for is_taken_over in [false, true] {
        if is_taken_over {
            ladder.take_over();
        }
        let _earlier = (caller.packets(), callee.packets());
        for _ in 0..10 {
            caller.sends_packet(0, &[0xFF; 160]);
            callee.sends_packet(8, &[0xD5; 160]);
        }
        assert!(is_sent(callee, 8) && is_sent(caller, 0));
    }
}

#[test]
fn a_carrier_gets_unlisted_codecs_of_an_emergency_call_only_if_no_later_one_fits() {
    let ladder = cluster(3);
    ladder.set("gateway first", "media.codecs = ['PCMA']");
    let [pbx, first] = peers(&ladder);
    let second = ladder.udp("198.51.100.2");
    pbx.invite("112").audio("18 101").send();
    second.is_called().with("RTP/AVP 18 101").responds(180);
    first.is_not_called();

    ladder.set("gateway second", "media.codecs = ['PCMA']");
    pbx.invite("112").audio("18 101").send();
    first.is_called().with("RTP/AVP 18 101");
}

#[test]
fn an_emergency_call_without_an_offer_is_not_refused_for_its_codecs() {
    for late_offer in [true, false] {
        let ladder = cluster(4);
        ladder.set("trunk pbx", "media.codecs = ['G729']");
        for gateway in ["gateway first", "gateway second"] {
            ladder.set(
                gateway,
                &format!("media = {{ codecs = ['PCMA'], late_offer = {late_offer} }}"),
            );
        }
        let [pbx, carrier] = peers(&ladder);
        let caller = pbx.invite("112").body("").send();
        carrier.is_called().response(200).audio("8 101").send();
        caller.receives(200).with("RTP/AVP 8 101");
    }
}
