//! A peer without session timers restarts, and forgets its calls (RFC 3261 §12.2.1.2).

use std::time::Duration;

use super::{NUMBER, cluster, peers};

#[test]
fn a_successor_finds_the_pbx_that_has_forgotten_a_call_which_the_carrier_still_refreshes() {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "timers.session_expires = 90");
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    ladder.take_over();
    caller.talks_with(callee);

    for method in ["UPDATE", "OPTIONS"] {
        caller.receives_nothing(15);
        callee.request(method).body("").send().receives(200);
    }
    ladder.wait(Duration::from_secs(15));
    caller.receives("OPTIONS").responds(481);
    caller.receives("INVITE").responds(481);
    ladder.wait(Duration::from_secs(2));
    callee.receives("BYE").responds(200);
    caller.receives("BYE").responds(481);
    assert_eq!(ladder.record()["reason"], "the dialog is gone");
    assert_eq!(ladder.channels("pbx"), 0);
}

#[test]
fn a_caller_in_a_menu_is_checked_once_its_audio_has_been_missing_for_30_s() {
    let ladder = cluster(1);
    ladder.set("gateway first", "timers.session_expires = 90");
    ladder.add(
        "
        [[flow]]
        name = 'menu'
        steps = [{ gather = { timeout = '60s', '1' = 'sip:192.0.2.2', default = 'again' } }]
        [[number]]
        e164 = '+31201234567'
        trunk = 'pbx'
        delivery = ['flow:menu']",
    );
    let [_, carrier] = peers(&ladder);
    let caller = carrier.calls("+31201234567").receives(200).sends("ACK");
    caller
        .receives_nothing(20)
        .sends_audio(vec![vec![0xd5; 160]; 10]);
    caller.receives_nothing(69);
    caller.receives("OPTIONS").responds(481);
    caller.receives("INVITE").responds(481);
    ladder.wait(Duration::from_secs(2));
    caller.receives("BYE").responds(481);
    assert_eq!(ladder.record()["reason"], "the dialog is gone");
}

#[test]
fn a_listener_that_refuses_options_keeps_its_call_by_accepting_a_reinvite() {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "timers.session_expires = 90");
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    for _ in 0..2 {
        caller.receives_nothing(20);
        callee.sends_audio(vec![vec![0xd5; 160]; 10]);
        caller.within(30).receives("OPTIONS").responds(481);
        caller.receives("INVITE").responds(200).receives("ACK");
    }
    caller.receives_nothing(5).hangs_up_on(callee);
}

#[test]
fn a_peer_that_takes_no_reinvite_is_judged_by_its_481_alone() {
    let ladder = cluster(1);
    ladder.set(
        "trunk pbx",
        "timers.session_expires = 90\nmedia.reinvite = 'never'",
    );
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    carrier.answers(caller);
    caller.within(50).receives("OPTIONS").responds(481);
    caller.within(3).receives("BYE").responds(481);
}
