//! The node's use of the kernel path, with a model of the eBPF program.

use serde_json::json;
use tests::ladder::Ladder;

use super::contact_centre::{CALLER_HERTZ, NUMBER, RESOURCES, assert_two_way_audio, peers};

#[test]
fn a_rule_forwards_for_a_halted_process_until_its_lease_ends() {
    let ladder = Ladder::with_kernel_relay(1, RESOURCES);
    let [carrier, desk] = peers(&ladder);
    let caller = carrier.calls(NUMBER);
    let agent = desk.answers(caller);
    assert_two_way_audio(caller, agent);
    ladder.while_halted(ladder.holder(), || {
        caller.sends_tone(CALLER_HERTZ, 100);
        agent.received_audio().has(CALLER_HERTZ, 100);
        // No other node can take the home.
        for node in 1..=3 {
            ladder.isolate(node);
        }
        caller.sends_tone(CALLER_HERTZ, 2_000);
        assert!(agent.received_audio().tone_ms(CALLER_HERTZ) <= 500);
    });
}

#[test]
fn a_recording_takes_a_stream_from_the_kernel() {
    let ladder = Ladder::with_kernel_relay(1, RESOURCES);
    let [carrier, desk] = peers(&ladder);
    let caller = carrier.calls(NUMBER);
    let agent = desk.answers(caller);
    let api = ladder.api();
    assert_two_way_audio(caller, agent);
    assert_eq!(api.get("/v1/status")["kernel_rules"], 2);

    api.order(&api.only_call(), "recording", &json!({ "action": "start" }));
    assert_two_way_audio(caller, agent);
    assert_eq!(api.get("/v1/status")["kernel_rules"], 0);
    caller.hangs_up_on(agent);
    ladder.recording(".wav")[0].has(CALLER_HERTZ, 900);
}
