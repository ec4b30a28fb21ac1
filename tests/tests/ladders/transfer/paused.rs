//! Transfers while a recording is paused.

use super::*;

fn recorded_cluster() -> Ladder {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk pbx", "recording.file = 'wav'");
    ladder
}

/// Pauses the nth live call.
fn pause(ladder: &Ladder, nth: usize) {
    ladder.wait(Duration::from_millis(200));
    let api = ladder.api();
    api.order(
        &api.of_calls("id")[nth],
        "recording",
        &serde_json::json!({ "action": "pause" }),
    );
    ladder.wait(Duration::from_millis(200));
}

/// The number of live calls that are not paused.
fn unpaused(ladder: &Ladder) -> usize {
    ladder.wait(Duration::from_millis(200));
    ladder
        .node(ladder.holder())
        .cluster()
        .read(|state| state.calls().filter(|call| !call.is_paused()).count())
}

#[test]
fn a_pause_while_the_target_rings_covers_it_after_a_takeover() {
    let ladder = recorded_cluster();
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, OWN).send().receives(202);
    let colleague = peers.pbx.is_called().responds(180);
    pause(&ladder, 0);
    ladder.take_over();
    colleague.responds(200).receives("ACK");
    settle(&ladder, [customer, agent, colleague], 3);
    customer.talks_with(colleague);
    assert_eq!(unpaused(&ladder), 0);
}

#[test]
fn an_attended_transfer_keeps_the_pause_of_either_call() {
    for paused in [0, 1] {
        let ladder = recorded_cluster();
        let peers = Peers::of(&ladder);
        let (customer, agent) = peers.incoming();
        let (consultation, target) = peers.outgoing(TARGET);
        pause(&ladder, paused);
        assert_eq!(unpaused(&ladder), 1);
        refer_replacing(agent, consultation).send().receives(202);
        settle(&ladder, [customer, agent, consultation, target], 3);
        customer.talks_with(target);
        assert_eq!(unpaused(&ladder), 0);
    }
}

#[test]
fn a_paused_call_is_not_joined_to_a_chain_that_would_go_on_recording() {
    let ladder = recorded_cluster();
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, OWN).send().receives(202);
    let colleague = peers.pbx.is_called().responds(200);
    settle(&ladder, [customer, agent, colleague], 3);
    let (consultation, _) = peers.outgoing(TARGET);
    pause(&ladder, 2);
    refer_replacing(colleague, consultation)
        .send()
        .receives(403);
    is_notified(
        refer_replacing(consultation, colleague)
            .send()
            .receives(202),
        403,
    );
}

#[test]
fn a_resume_while_the_target_answers_covers_both_calls() {
    for delay_ms in 0..30 {
        let ladder = recorded_cluster();
        let peers = Peers::of(&ladder);
        let (customer, agent) = peers.incoming();
        pause(&ladder, 0);
        let api = ladder.api();
        let id = api.of_calls("id").remove(0);
        refer(agent, OWN).send().receives(202);
        let colleague = peers.pbx.is_called().responds(180).responds(200);
        ladder.wait(Duration::from_millis(delay_ms));
        api.order(&id, "recording", &serde_json::json!({ "action": "resume" }));
        colleague.receives("ACK");
        settle(&ladder, [customer, agent, colleague], 3);
        assert_eq!(unpaused(&ladder), 2, "{delay_ms} ms after the answer");
    }
}

#[test]
fn a_resume_during_an_attended_transfer_covers_both_calls() {
    for delay_ms in [0, 3, 6, 12] {
        let ladder = recorded_cluster();
        let peers = Peers::of(&ladder);
        let (customer, agent) = peers.incoming();
        let api = ladder.api();
        let id = api.of_calls("id").remove(0);
        pause(&ladder, 0);
        let (consultation, target) = peers.outgoing(TARGET);
        refer_replacing(agent, consultation).send();
        ladder.wait(Duration::from_millis(delay_ms));
        api.order(&id, "recording", &serde_json::json!({ "action": "resume" }));
        settle(&ladder, [customer, agent, consultation, target], 3);
        assert_eq!(unpaused(&ladder), 2, "{delay_ms} ms after the REFER");
    }
}
