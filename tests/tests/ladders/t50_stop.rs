//! The node that carries the calls is told to stop.

use std::time::Duration;

use tests::ladder::Ladder;

/// The caller cancels before the callee has responded, so the callee's CANCEL has to wait (RFC 3261 §9.1).
fn cancelled_before_any_response(seed: u64) -> Ladder {
    let ladder = Ladder::new(seed, None);
    ladder.pbx().sends("INVITE").hears("100");
    ladder.carrier().hears("INVITE");
    ladder.pbx().sends("CANCEL").hears("200").hears("487");
    ladder
}

fn the_callee_rings_and_is_cancelled(ladder: &Ladder) {
    ladder.carrier().answers(180).hears("CANCEL").answers(200);
    ladder.all_is_over_and_recorded(1);
}

/// No record has that callee, so the next holder of the home could not cancel it.
#[test]
fn a_node_that_stops_waits_to_cancel_a_silent_callee() {
    let ladder = cancelled_before_any_response(1);
    ladder.the_node_that_carries_the_calls_is_told_to_stop();
    ladder.after(Duration::from_millis(800));
    the_callee_rings_and_is_cancelled(&ladder);
}

#[test]
fn it_waits_also_when_another_home_moves_meanwhile() {
    let ladder = cancelled_before_any_response(2);
    ladder.an_idle_node_dies();
    ladder.after(Duration::from_millis(300));
    ladder.the_node_that_carries_the_calls_is_told_to_stop();
    ladder.after(Duration::from_millis(800));
    the_callee_rings_and_is_cancelled(&ladder);
}

#[test]
fn a_node_that_stops_without_a_majority_hands_over_when_there_is_one_again() {
    let ladder = Ladder::new(3, None);
    ladder.pbx().sends("INVITE").hears("100");
    ladder.carrier().hears("INVITE").answers(200).hears("ACK");
    ladder.pbx().hears("200").sends("ACK");
    let first = ladder.carrying_node();

    ladder.no_node_reaches_another();
    ladder.after(Duration::from_secs(1));
    ladder.the_node_that_carries_the_calls_is_told_to_stop();
    ladder.after(Duration::from_secs(15));
    // This is committed right after the drain, so the node has to request that again.
    ladder.the_node_that_carries_the_calls_is_resumed();
    ladder.the_nodes_hear_each_other_again();
    // These telephones send no media, so the next holder probes them.
    ladder.pbx().within(Duration::from_secs(20)).hears("OPTIONS").answers(200);
    ladder.carrier().hears("OPTIONS").answers(200);
    // Past the 30 s after which the node ends the calls that it still has.
    ladder.pbx().hears_nothing(Duration::from_secs(40));
    assert_ne!(ladder.carrying_node(), first, "another node has the home");

    ladder.pbx().sends("BYE");
    ladder.carrier().hears("BYE").answers(200);
    ladder.pbx().hears("200");
}
