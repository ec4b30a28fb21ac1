//! Calls that the API places and controls.

use env::RelaySide;

use super::*;

#[test]
fn a_call_is_placed_once_and_its_recording_has_nothing_of_a_pause() {
    let ladder = cluster("");
    let [first, second] = ["192.0.2.2", "192.0.2.3"].map(|address| ladder.udp(address));
    let api = ladder.api();
    let wanted = json!({ "trunk": "desk", "from": "sip:a@192.0.2.2", "to": "sip:b@192.0.2.3" });
    let placed = api.with_key("one").post("/v1/calls", &wanted);
    assert_eq!(api.with_key("one").post("/v1/calls", &wanted), placed);
    let id = placed["id"].as_str().expect("an id");
    let caller = first.is_called().responds(200).receives("ACK");
    let agent = second.is_called().responds(200).receives("ACK");
    first.is_not_called();
    assert_two_way_audio(caller, agent);

    api.order(id, "recording", &json!({ "action": "start" }));
    assert_two_way_audio(caller, agent);
    api.order(id, "recording", &json!({ "action": "pause" }));
    caller.sends_tone(SECRET_HERTZ, 1_000);
    agent.sends_tone(SECRET_HERTZ, 2_000);
    caller.received_audio().has(SECRET_HERTZ, 2_000);
    api.order(id, "recording", &json!({ "action": "resume" }));
    assert_two_way_audio(caller, agent);
    caller.hangs_up_on(agent);

    let record = ladder
        .records()
        .into_iter()
        .find(|record| record["id"] == id)
        .expect("the call's record");
    assert!(Record(record).events().contains(&"recording-paused"));
    let mut tracks = ladder.recording(id);
    tracks.sort_by_key(|track| track.tone_ms(AGENT_HERTZ));
    for (track, hertz) in tracks.iter().zip([CALLER_HERTZ, AGENT_HERTZ]) {
        // Each party is silent for 4 s outside the pause of 3 s.
        assert!(track.has(hertz, 1_800).lacks(SECRET_HERTZ).silence_ms() >= 6_800);
    }
    assert_eq!(
        api.request("GET", &format!("/v1/recordings/{id}"), "")
            .status,
        200
    );
}

#[test]
fn orders_attach_a_listener_play_an_uploaded_prompt_and_send_digits() {
    let ladder = cluster("");
    let api = ladder.api();
    api.upload_prompt("notice.wav", &prompt(1, 1));
    let [caller, agent] = connect(&ladder);
    let id = api.only_call();
    api.order(
        &id,
        "stream",
        &json!({ "action": "start", "url": "ws://listener.example/" }),
    );
    let listener = ladder.accept_stream();
    assert_eq!(listener.stream().tracks, [true, true]);
    assert_two_way_audio(caller, agent);
    ladder.wait(seconds(1));
    let messages = listener.receive();
    Track::of_stream(&messages, RelaySide::Ingress)
        .has(CALLER_HERTZ, 900)
        .lacks(AGENT_HERTZ);
    Track::of_stream(&messages, RelaySide::Egress)
        .has(AGENT_HERTZ, 900)
        .lacks(CALLER_HERTZ);

    api.order(&id, "play", &json!({ "prompt": "notice.wav" }));
    ladder.wait(seconds(3));
    caller
        .received_audio()
        .has(FIRST_HERTZ, 900)
        .has(SECOND_HERTZ, 900);
    agent.received_audio().lacks(FIRST_HERTZ);

    api.order(&id, "digits", &json!({ "digits": "47" }));
    ladder.wait(seconds(1));
    let mut digits: Vec<u8> = agent
        .packets()
        .iter()
        .filter(|packet| packet.format == 101)
        .map(|packet| packet.payload[0])
        .collect();
    digits.dedup();
    assert_eq!(digits, [4, 7]);

    assert!(listener.is_open());
    api.order(&id, "stream", &json!({ "action": "stop" }));
    assert_two_way_audio(caller, agent);
    assert!(!listener.is_open());
}

#[test]
fn a_tenant_gives_no_order_to_a_call_that_is_not_its_own() {
    let ladder = cluster("");
    assert_eq!(
        ladder
            .api()
            .request("POST", "/v1/apply", "[[tenant]]\nname = 'other'")
            .status,
        200
    );
    let other = ladder.api().for_tenant("other");
    let [caller, agent] = connect(&ladder);
    let path = format!("/v1/calls/{}", ladder.api().only_call());
    assert!(other.of_calls("id").is_empty());
    assert_eq!(other.request("DELETE", &path, "").status, 404);
    assert_two_way_audio(caller, agent);
}
