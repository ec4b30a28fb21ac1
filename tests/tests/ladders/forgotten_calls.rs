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
    ladder.wait(Duration::from_secs(2));
    caller.receives("BYE").responds(481);
    assert_eq!(ladder.record()["reason"], "the dialog is gone");
}
