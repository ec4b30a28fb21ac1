//! A node dies between the 100 to a re-INVITE and its ACK. After that 100 the request is not retransmitted (RFC 3261
//! §17.1.1.2).

use std::time::Duration;

use tests::ladder::{Ladder, Peer};

use super::{NUMBER, cluster};

const TIMER: &str = "Session-Expires: 1800;refresher=uac";
const HOLD: &str = "m=audio PORT RTP/AVP 8\na=sendonly";

fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    ["192.0.2.1", "198.51.100.1"].map(|address| ladder.udp(address))
}

#[test]
fn a_successor_passes_a_pending_hold_on() {
    for is_from_callee in [false, true] {
        let ladder = cluster(1);
        let [pbx, carrier] = peers(&ladder);
        let caller = pbx.calls(NUMBER);
        let callee = carrier.answers(caller);
        let [holding, held] = if is_from_callee {
            [callee, caller]
        } else {
            [caller, callee]
        };
        holding.request("INVITE").media(HOLD).send();
        let first_cseq = held.receives("INVITE").last().cseq().0;
        ladder.wait(Duration::from_millis(200));
        ladder.kill(ladder.holder());
        held.responds(200);

        let mut next = held
            .within(5)
            .next()
            .expect("the successor sends a request");
        if next.name() == "ACK" {
            assert_eq!(next.cseq().0, first_cseq);
            next = held.next().expect("the re-INVITE follows");
        }
        assert_eq!(next.name(), "INVITE");
        held.with("a=sendonly").answers(holding);
        holding
            .with("a=recvonly")
            .receives_nothing(40)
            .hangs_up_on(held);
        ladder.all_is_over_and_recorded(1);
    }
}

#[test]
fn a_successor_repeats_a_200_that_was_not_acknowledged() {
    let ladder = cluster(2);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    caller
        .request("INVITE")
        .media(HOLD)
        .with("Supported: timer")
        .with(TIMER)
        .send();
    callee.receives("INVITE");
    ladder.wait(Duration::from_millis(200));
    callee.responds(200);
    ladder.lose_datagrams_of("192.0.2.1", Duration::from_millis(300));
    callee.receives("ACK");
    ladder.kill(ladder.holder());

    caller
        .within(5)
        .receives(200)
        .with("a=recvonly")
        .with(TIMER)
        .sends("ACK");
    callee.receives_nothing(40).hangs_up_on(caller);
}

#[test]
fn a_successor_does_not_repeat_a_refused_reinvite() {
    let ladder = cluster(3);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    caller.request("INVITE").media(HOLD).send();
    callee.receives("INVITE").responds(488);
    caller.receives(488);
    ladder.take_over();
    callee.receives_nothing(5).talks_with(caller);
}

/// A successor would send the 487 of RFC 3261 §15.1.2, so the callee's refusal must not pass.
#[test]
fn a_reinvite_gets_487_if_its_refusal_follows_the_end_of_its_call() {
    let ladder = cluster(3);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    caller.request("INVITE").media(HOLD).send();
    callee.receives("INVITE");
    ladder.wait(Duration::from_millis(200));
    let refusal = callee.response(488);
    callee.sends("BYE");
    refusal.send();
    let [received] = super::transfer::settle(&ladder, [caller], 1);
    let names: Vec<&str> = received.iter().map(|message| message.name()).collect();
    assert!(
        names.contains(&"487") && !names.contains(&"488"),
        "{names:?}"
    );
}

/// RFC 3261 §14.2: the callee refuses a second INVITE until it has answered the first.
#[test]
fn a_successor_retries_at_a_slow_callee_and_needs_no_ack() {
    let ladder = cluster(4);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    caller.request("INVITE").media(HOLD).send();
    callee.receives("INVITE");
    ladder.take_over();
    callee
        .receives("INVITE")
        .responds(500)
        .responds(200)
        .receives("ACK");
    callee
        .within(3)
        .receives("INVITE")
        .with("a=sendonly")
        .responds(200)
        .receives("ACK");
    caller.receives(200).with("a=recvonly").receives_nothing(40);

    callee
        .request("INVITE")
        .media("m=audio PORT RTP/AVP 8\na=inactive")
        .send();
    caller.receives("INVITE").with("a=inactive").answers(callee);
}

/// RFC 3261 §13.2.2.4: the ACK of a 2xx with an offer has the answer.
#[test]
fn a_successor_answers_the_offer_that_its_predecessor_asked_for() {
    let ladder = cluster(5);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    caller.request("INVITE").body("").send();
    callee.receives("INVITE");
    ladder.take_over();
    callee
        .receives("INVITE")
        .responds(500)
        .response(200)
        .audio("8")
        .send()
        .receives("ACK")
        .with("m=audio");
    callee
        .within(3)
        .receives("INVITE")
        .response(200)
        .audio("8")
        .send();
    caller.receives(200).request("ACK").audio("8").send();
    callee.receives("ACK").with("m=audio").talks_with(caller);
}
