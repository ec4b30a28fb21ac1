//! Digits, media and offers in early dialogs.

use std::time::Duration;

use super::{NUMBER, cluster, peers};

const INFO: &str =
    "media.dtmf = 'info'\naccess.methods = ['INVITE', 'BYE', 'OPTIONS', 'PRACK', 'UPDATE', 'INFO']";

#[test]
fn a_digit_reaches_a_menu_in_early_media_from_and_to_info() {
    for (from_info, to_info) in [(true, false), (true, true), (false, true)] {
        let ladder = cluster(1);
        for (party, uses_info) in [("trunk pbx", from_info), ("gateway first", to_info)] {
            if uses_info {
                ladder.set(party, INFO);
            }
        }
        let [pbx, carrier] = peers(&ladder);
        let caller = pbx.invite(NUMBER).audio("8 101").send();
        let menu = carrier
            .is_called()
            .response(183)
            .audio(if to_info { "8" } else { "8 101" })
            .send();
        caller.receives(183);
        for digit in [1, 4] {
            if from_info {
                let info = caller
                    .request("INFO")
                    .body(&format!("Signal={digit}\r\nDuration=160\r\n"));
                info.with("Content-Type: application/dtmf-relay")
                    .send()
                    .receives(200);
            } else {
                caller.sends_event(digit);
            }
            ladder.wait(Duration::from_millis(400));
        }
        if to_info {
            menu.receives("INFO").with("Signal=1").responds(200);
            menu.receives("INFO").with("Signal=4").responds(200);
        } else {
            let mut events: Vec<u8> = menu
                .packets()
                .iter()
                .filter(|packet| packet.format == 101)
                .map(|packet| packet.payload[0])
                .collect();
            events.dedup();
            assert_eq!(events, [1, 4]);
        }
    }
}

#[test]
fn a_pbx_behind_nat_receives_early_media_before_it_sends() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx
        .invite(NUMBER)
        .replace("IN IP4 192.0.2.1", "IN IP4 192.168.1.9")
        .send();
    let callee = carrier.is_called().response(183).audio("8").send();
    caller.receives(183);
    callee.sends_audio(vec![vec![0x55; 160]; 10]);
    assert_eq!(caller.packets().len(), 10);
}

/// RFC 3262 §5.
#[test]
fn the_first_reliable_response_to_an_invite_without_an_offer_has_one() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.invite(NUMBER).body("").with("Require: 100rel").send();
    let callee = carrier.is_called().responds(180);
    caller.receives_nothing(2);
    callee.response(183).audio("8").send();
    let progress = caller.receives(183).with("m=audio").last();
    let rack = format!("RAck: {} 1 INVITE", progress.header("RSeq"));
    caller
        .request("PRACK")
        .with(&rack)
        .audio("8")
        .send()
        .receives(200);

    // The carrier's 183 was unreliable, so it offers in its 200, and gets that answer in the ACK.
    callee.response(200).audio("8").send();
    caller.receives(200).request("ACK").body("").send();
    callee.receives("ACK").talks_with(caller);
}
