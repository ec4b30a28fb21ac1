//! Voice bots and listeners that are slow, fail or hang.

use env::{AttachmentOutput, RelaySide};

use super::*;

/// A cluster whose number leads to a bot, and to the agent if that fails.
fn with_bot(health: Health) -> Ladder {
    let ladder = cluster("");
    deliver_to(&ladder, &["stream:ws://bot.example/", AGENT]);
    ladder.services().set_health(Service::Streams, health);
    ladder
}

#[test]
fn a_slow_bot_loses_no_audio_digit_or_mark() {
    let ladder = with_bot(Health::Slow(seconds(1)));
    let [carrier, _] = peers(&ladder);
    let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
    let bot = ladder.accept_stream();
    bot.send(play(FIRST_HERTZ, 2));
    bot.send(BotCommand::Mark("played".to_owned()));
    caller
        .sends_tone(CALLER_HERTZ, 800)
        .sends_event(5)
        .received_audio()
        .lacks(FIRST_HERTZ);
    ladder.wait(seconds(4));
    caller.received_audio().has(FIRST_HERTZ, 2_000);
    let mut messages = bot.receive();
    Track::of_stream(&messages, RelaySide::Ingress).has(CALLER_HERTZ, 760);
    messages.retain(|message| !matches!(message, AttachmentOutput::Frame { .. }));
    assert_eq!(
        messages,
        [
            AttachmentOutput::Digit('5'),
            AttachmentOutput::Mark("played".to_owned())
        ]
    );
}

#[test]
fn a_bot_that_fails_or_hangs_leaves_the_call_to_the_next_target() {
    for (at_first, later, within_s, why) in [
        (Health::Failing, Health::Failing, 1, "unreachable"),
        (Health::Hanging, Health::Hanging, 4, "timeout"),
        (Health::Good, Health::Failing, 1, "connection-lost"),
        (Health::Good, Health::Hanging, 21, "timeout"),
    ] {
        let ladder = with_bot(at_first);
        let [carrier, desk] = peers(&ladder);
        let caller = carrier
            .calls(NUMBER)
            .receives(200)
            .sends("ACK")
            .sends_tone(CALLER_HERTZ, 400);
        ladder.services().set_health(Service::Streams, later);
        let agent = desk
            .within(within_s)
            .is_called()
            .responds(200)
            .receives("ACK");
        assert_two_way_audio(caller, agent);
        caller.hangs_up_on(agent);
        assert_eq!(events(&ladder, "stream-failed:"), [why]);
    }
}

#[test]
fn a_bot_is_connected_again_after_a_takeover_and_its_last_audio_is_played_before_the_queue() {
    let ladder = Ladder::example("contact-centre");
    let [carrier, desk] = peers(&ladder);
    let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
    let first = ladder.accept_stream();
    ladder.take_over();
    let bot = ladder.accept_stream();
    assert!(!first.is_open());
    assert_eq!(bot.stream().call, first.stream().call);

    bot.send(play(FIRST_HERTZ, 2));
    bot.close();
    desk.is_not_called();
    let agent = desk.is_called().responds(200).receives("ACK");
    caller.received_audio().has(FIRST_HERTZ, 2_000);
    assert_two_way_audio(caller, agent);
    caller.hangs_up_on(agent);
    ladder.recording(".wav")[1]
        .has(FIRST_HERTZ, 1_900)
        .has(AGENT_HERTZ, 900);
}

#[test]
fn a_listener_that_fails_does_not_disturb_the_call() {
    let ladder = cluster("");
    let [caller, agent] = connect(&ladder);
    let api = ladder.api();
    api.order(
        &api.only_call(),
        "stream",
        &json!({ "action": "start", "url": "ws://listener.example/" }),
    );
    ladder.accept_stream().fail();
    assert_two_way_audio(caller, agent);
    caller.hangs_up_on(agent);
    assert_eq!(events(&ladder, "stream-failed:"), ["connection-lost"]);
}

#[test]
fn a_listener_that_hangs_shortly_before_the_end_of_its_call_is_in_the_record() {
    let slow = Health::Slow(Duration::from_millis(300));
    for (at_first, later, is_reported) in [
        (Health::Good, Health::Good, false),
        (slow, slow, false),
        (Health::Good, Health::Hanging, true),
        (Health::Hanging, Health::Hanging, true),
    ] {
        let ladder = cluster("");
        let [caller, agent] = connect(&ladder);
        ladder.services().set_health(Service::Streams, at_first);
        let api = ladder.api();
        api.order(
            &api.only_call(),
            "stream",
            &json!({ "action": "start", "url": "ws://listener.example/" }),
        );
        caller.sends_tone(CALLER_HERTZ, 400);
        ladder.services().set_health(Service::Streams, later);
        caller.sends_tone(CALLER_HERTZ, 1_500).hangs_up_on(agent);
        let expected: &[&str] = if is_reported { &["stalled"] } else { &[] };
        assert_eq!(
            events(&ladder, "stream-"),
            expected,
            "{at_first:?}, then {later:?}"
        );
    }
}

#[test]
fn a_listener_that_recovers_from_a_stall_gets_all_audio() {
    let ladder = cluster("");
    let [caller, agent] = connect(&ladder);
    let api = ladder.api();
    api.order(
        &api.only_call(),
        "stream",
        &json!({ "action": "start", "url": "ws://listener.example/" }),
    );
    let listener = ladder.accept_stream();
    ladder
        .services()
        .set_health(Service::Streams, Health::Hanging);
    caller.sends_tone(CALLER_HERTZ, 3_000);
    ladder.services().set_health(Service::Streams, Health::Good);
    caller.sends_tone(FIRST_HERTZ, 1_000).hangs_up_on(agent);
    Track::of_stream(&listener.receive(), RelaySide::Ingress)
        .has(CALLER_HERTZ, 2_900)
        .has(FIRST_HERTZ, 900);
    assert_eq!(events(&ladder, "stream-"), ["stalled"]);
}
