//! Offers, retransmissions and orders that come later than usual.

use std::time::Duration;

use super::{NUMBER, cluster, peers};

/// RFC 3264 §6.1: the answer in the ACK may select any codec of the callee's offer.
#[test]
fn a_late_offers_second_codec_carries_audio_both_ways() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.invite(NUMBER).body("").send();
    let callee = carrier.is_called().response(200).audio("8 0").send();
    caller.receives(200).request("ACK").audio("0").send();
    callee.receives("ACK");
    for _ in 0..10 {
        caller.sends_packet(0, &[0x11; 160]);
        callee.sends_packet(0, &[0x22; 160]);
    }
    for (leg, octet) in [(caller, 0x22), (callee, 0x11)] {
        let packet = leg.packets().pop().expect("audio arrives");
        assert_eq!((packet.format, packet.payload[0]), (0, octet));
    }
}

#[test]
fn a_hang_up_that_was_lost_with_the_calls_node_is_repeated() {
    let ladder = cluster(2);
    let [pbx, carrier] = peers(&ladder);
    carrier.answers(pbx.calls(NUMBER));
    ladder.wait(Duration::from_secs(1));
    let holder = ladder.holder();
    let api = ladder.api().at(holder % 3 + 1);
    let path = format!("/v1/calls/{}", api.only_call());
    ladder.while_halted(holder, || {
        assert_eq!(api.request("DELETE", &path, "").status, 200);
        assert_eq!(api.of_calls("id"), [""; 0]);
    });
}
