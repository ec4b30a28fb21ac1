//! Hold by the API.

use env::{AttachmentOutput, RelaySide};

use super::*;

/// Puts a party of the only call on hold, with the first tone as music. Gives the call's id.
pub(super) fn hold(ladder: &Ladder, leg: &str) -> String {
    let api = ladder.api();
    api.upload_prompt("music.wav", &prompt(1, 0));
    let id = api.only_call();
    api.order(
        &id,
        "hold",
        &json!({ "action": "start", "leg": leg, "music": "music.wav" }),
    );
    id
}

/// One gets music and the other silence, whatever they send.
#[track_caller]
fn assert_held(held: Leg<'_>, other: Leg<'_>) {
    held.packets();
    other.packets();
    held.sends_tone(SECRET_HERTZ, 1_000);
    other.sends_tone(SECRET_HERTZ, 1_000);
    held.received_audio()
        .has(FIRST_HERTZ, 1_800)
        .lacks(SECRET_HERTZ);
    assert!(other.received_audio().lacks(SECRET_HERTZ).silence_ms() >= 1_800);
}

#[test]
fn a_hold_passes_and_records_no_audio_and_outlasts_a_takeover() {
    for leg in ["caller", "callee"] {
        let ladder = cluster("recording.file = 'wav'");
        let [caller, agent] = connect(&ladder);
        let [held, other] = if leg == "caller" {
            [caller, agent]
        } else {
            [agent, caller]
        };
        let id = hold(&ladder, leg);
        assert_held(held, other);
        ladder.kill(ladder.holder());
        other.sends_tone(SECRET_HERTZ, 3_000);
        held.received_audio().lacks(SECRET_HERTZ);
        assert_held(held, other);

        let api = ladder.api();
        assert_eq!(api.of_calls("on_hold"), [leg]);
        let play = api.request(
            "POST",
            &format!("/v1/calls/{id}/play"),
            r#"{"prompt": "music.wav"}"#,
        );
        assert!(play.body.contains("end the hold first"), "{}", play.body);
        api.order(&id, "hold", &json!({ "action": "stop" }));
        assert!(api.of_calls("on_hold").is_empty());
        assert_two_way_audio(caller, agent);
        caller.hangs_up_on(agent);
        for (track, hertz) in ladder
            .recording(".wav")
            .iter()
            .zip([CALLER_HERTZ, AGENT_HERTZ])
        {
            track.has(hertz, 900).lacks(SECRET_HERTZ);
        }
    }
}

#[test]
fn a_hold_suspends_the_kernel_relay_and_the_media_timeout() {
    let ladder = Ladder::with_kernel_relay(1, RESOURCES);
    ladder.set("trunk desk", "media.timeout = '5s'");
    let [caller, agent] = connect(&ladder);
    assert_two_way_audio(caller, agent);
    assert_eq!(ladder.api().get("/v1/status")["kernel_rules"], 2);
    let id = hold(&ladder, "caller");
    assert_held(caller, agent);
    caller.receives_nothing(10);
    ladder
        .api()
        .order(&id, "hold", &json!({ "action": "stop" }));
    caller.within(7).receives("BYE").with("media.timeout");
}

#[test]
fn a_hold_outlasts_a_failed_transfer_and_ends_with_one_that_succeeds() {
    let ladder = cluster("");
    let phone = ladder.udp("192.0.2.3");
    let [caller, agent] = connect(&ladder);
    let id = hold(&ladder, "caller");
    let transfer = json!({ "to": "sip:expert@192.0.2.3" });
    ladder.api().order(&id, "transfer", &transfer);
    phone.is_called().responds(486);
    ladder.wait(seconds(1));
    assert_held(caller, agent);

    ladder.api().order(&id, "transfer", &transfer);
    let expert = phone.is_called().responds(200).receives("ACK");
    agent.receives("BYE").responds(200);
    assert_two_way_audio(caller, expert);
}

#[test]
fn a_bot_gets_nothing_of_a_held_caller_and_its_end_is_that_of_the_hold() {
    let ladder = cluster("");
    deliver_to(&ladder, &["stream:ws://bot.example/", AGENT]);
    let [carrier, desk] = peers(&ladder);
    let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
    let bot = ladder.accept_stream();
    hold(&ladder, "caller");
    bot.send(play(SECRET_HERTZ, 2));
    caller.sends_tone(SECRET_HERTZ, 1_000).sends_event(5);
    let messages = bot.receive();
    assert!(!messages.contains(&AttachmentOutput::Digit('5')));
    Track::of_stream(&messages, RelaySide::Ingress).lacks(SECRET_HERTZ);

    bot.close();
    let agent = desk.within(3).is_called().responds(200).receives("ACK");
    caller
        .received_audio()
        .has(FIRST_HERTZ, 1_000)
        .lacks(SECRET_HERTZ);
    assert_two_way_audio(caller, agent);
    assert!(ladder.api().of_calls("on_hold").is_empty());
}

/// The relay has no G.729, so the successor plays no music.
#[test]
fn a_hold_without_music_passes_no_packet() {
    let ladder = cluster("");
    let [caller, agent] = connect(&ladder);
    let id = hold(&ladder, "caller");
    caller.request("INVITE").audio("18").send();
    agent.receives("INVITE").response(200).audio("18").send();
    caller.receives(200).sends("ACK");
    ladder.take_over();
    let passed = || {
        caller.packets();
        agent.sends_packet(18, &[1; 20]);
        ladder.wait(seconds(1));
        caller.packets().len()
    };
    assert_eq!(passed(), 0);
    ladder
        .api()
        .order(&id, "hold", &json!({ "action": "stop" }));
    assert_eq!(passed(), 1);
}
