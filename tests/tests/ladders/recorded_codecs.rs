//! A call whose samples are needed avoids G.729 (payload type 18), or its record reports the failure.

use std::time::Duration;

use tests::ladder::{Ladder, Leg, Peer};

use super::NUMBER;

const FILE: &str = "recording.file = 'wav'";
const REQUIRED: &str = "recording = { file = 'wav', required = true }";

fn cluster(settings: &str) -> Ladder {
    let resources = format!(
        "[[trunk]]
        name = 'pbx'
        caller_ids = ['+14155551234']
        access.networks = ['192.0.2.0/24']
        {settings}
        [[gateway]]
        name = 'carrier'
        targets = ['sip:198.51.100.1:5060']"
    );
    Ladder::new(1, &resources)
}

fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    ["192.0.2.1", "198.51.100.1"].map(|address| ladder.udp(address))
}

fn has_g729(leg: Leg<'_>) -> bool {
    leg.last().formats().split(' ').any(|format| format == "18")
}

#[track_caller]
fn assert_recording_events(ladder: &Ladder, expected: &[&str]) {
    let record = ladder.record();
    let events = record["events"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|event| event.as_str());
    let events = events.map(|event| {
        if event.starts_with("recording-gap:") {
            "recording-gap"
        } else {
            event
        }
    });
    assert_eq!(
        events
            .filter(|event| event.starts_with("record"))
            .collect::<Vec<_>>(),
        expected
    );
}

#[test]
fn first_late_and_later_offers_lose_g729_where_samples_are_needed() {
    for (settings, is_kept) in [("", true), (FILE, false), ("media.dtmf = 'inband'", false)] {
        let ladder = cluster(settings);
        let [pbx, carrier] = peers(&ladder);
        let caller = pbx.invite(NUMBER).audio("18 8 101").send();
        let callee = carrier.is_called();
        assert_eq!(has_g729(callee), is_kept, "{settings}");
        callee
            .response(200)
            .audio("8 101")
            .send()
            .is_acknowledged_by(caller);

        callee.request("INVITE").audio("18 0 101").send();
        assert_eq!(has_g729(caller.receives("INVITE")), is_kept, "{settings}");

        let late = pbx.invite(NUMBER).body("").send();
        carrier.is_called().response(200).audio("18 8 101").send();
        assert_eq!(has_g729(late.receives(200)), is_kept, "{settings}");
    }
}

#[test]
fn a_callee_with_only_g729_is_reached_and_the_recording_fails() {
    let ladder = cluster(FILE);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.invite(NUMBER).audio("18 8 101").send();
    let callee = carrier.is_called().responds(488).receives("INVITE");
    assert!(has_g729(callee));
    callee
        .response(200)
        .audio("18 101")
        .send()
        .is_acknowledged_by(caller);

    caller.request("INVITE").audio("18 0 101").send();
    assert!(has_g729(callee.receives("INVITE")));
    callee
        .response(200)
        .audio("18 101")
        .send()
        .is_acknowledged_by(caller)
        .hangs_up_on(caller);
    assert_recording_events(&ladder, &["recording-failed:codec"]);
}

#[test]
fn a_required_recording_refuses_offers_of_only_g729() {
    let ladder = cluster(REQUIRED);
    let [pbx, carrier] = peers(&ladder);
    pbx.invite(NUMBER)
        .audio("18 101")
        .send()
        .receives(488)
        .with("recording.required");

    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    caller
        .request("INVITE")
        .audio("18 101")
        .send()
        .receives(488);
    caller.talks_with(callee).hangs_up_on(callee);
    assert_recording_events(&ladder, &["recorded"]);
}

#[test]
fn a_recording_by_order_fails_on_g729_and_otherwise_keeps_it_out_after_a_takeover() {
    for (offer, formats, event) in [
        ("18 101", "18 101", "recording-failed:codec"),
        ("8 101", "8 101", "recorded"),
        ("18 0 8 101", "8 18 101", "recorded"),
    ] {
        let ladder = cluster("");
        let [pbx, carrier] = peers(&ladder);
        let caller = pbx.invite(NUMBER).audio(offer).send();
        let callee = carrier
            .is_called()
            .response(200)
            .audio(formats)
            .send()
            .is_acknowledged_by(caller);
        ladder.wait(Duration::from_millis(200));
        let path = format!("/v1/calls/{}/recording", ladder.api().only_call());
        let response = ladder.api().request("POST", &path, r#"{"action":"start"}"#);
        assert_eq!(
            response.status,
            if event == "recorded" { 200 } else { 409 },
            "{}",
            response.body
        );
        ladder.take_over();

        caller.request("INVITE").audio("18 8 101").send();
        assert_eq!(has_g729(callee.receives("INVITE")), event != "recorded");
        callee
            .response(200)
            .audio(formats)
            .send()
            .is_acknowledged_by(caller)
            .hangs_up_on(caller);
        // The takeover interrupts a recording.
        let expected: &[&str] = if event == "recorded" {
            &[event, "recording-gap"]
        } else {
            &[event]
        };
        assert_recording_events(&ladder, expected);
    }
}

#[test]
fn a_call_that_only_passes_through_a_trunk_with_a_required_file_is_recorded() {
    for called in ["+31201110001", "+31201110002"] {
        let ladder = cluster(REQUIRED);
        ladder.add(
            "trunk = [{ name = 'other' }]
             number = [{ e164 = '+31201110001', trunk = 'pbx', delivery = ['number:+31612345678'] },
                       { e164 = '+31201110002', trunk = 'other', delivery = ['number:+31201110001'] }]",
        );
        ladder.set("gateway carrier", "networks = ['198.51.100.1']");
        let [_, carrier] = peers(&ladder);
        let caller = carrier.invite(called).audio("18 8 101").send();
        let callee = carrier.is_called();
        assert!(!has_g729(callee), "{called}");
        callee
            .response(200)
            .audio("8 101")
            .send()
            .is_acknowledged_by(caller)
            .receives_nothing(1)
            .hangs_up_on(caller);
        assert!(
            ladder
                .records()
                .iter()
                .any(|record| record["events"].to_string().contains("\"recorded\"")),
            "{called}"
        );
    }
}

#[test]
fn a_forwarded_call_is_recorded_although_its_trunk_is_deleted_while_it_rings() {
    for is_taken_over in [false, true] {
        let ladder = cluster(REQUIRED);
        ladder.add("number = [{ e164 = '+31201110001', trunk = 'pbx', delivery = ['number:+31612345678'] }]");
        ladder.set("gateway carrier", "networks = ['198.51.100.1']");
        let [_, carrier] = peers(&ladder);
        let caller = carrier.calls("+31201110001");
        let callee = carrier.is_called().responds(180);
        caller.receives(180);
        for path in ["/v1/numbers/%2B31201110001", "/v1/trunks/pbx"] {
            assert_eq!(ladder.api().request("DELETE", path, "").status, 200);
        }
        if is_taken_over {
            ladder.take_over();
        }
        callee.responds(200).within(5).receives("ACK");
        caller.within(5).receives(200).sends("ACK");
        callee.receives_nothing(1).hangs_up_on(caller);
        assert_recording_events(&ladder, &["recorded"]);
    }
}

#[test]
fn a_takeover_ends_no_call_that_was_answered_with_g729() {
    let ladder = cluster("");
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.invite(NUMBER).audio("18 101").send();
    let callee = carrier
        .is_called()
        .response(200)
        .audio("18 101")
        .send()
        .is_acknowledged_by(caller);
    ladder.set("trunk pbx", REQUIRED);
    ladder.take_over();
    callee.receives_nothing(2).hangs_up_on(caller);
    assert!(
        ladder.record()["events"]
            .to_string()
            .contains("recording-failed:codec")
    );
}
