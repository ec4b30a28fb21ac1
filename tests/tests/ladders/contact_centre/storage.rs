//! Recordings whose storage is slow, fails or hangs.

use super::*;

#[test]
fn a_slow_storage_gets_all_audio() {
    for format in ["wav", "opus"] {
        let ladder = cluster(&format!("recording.file = '{format}'"));
        ladder
            .services()
            .set_health(Service::Storage, Health::Slow(seconds(2)));
        let [caller, agent] = connect(&ladder);
        assert_two_way_audio(caller, agent);
        caller.hangs_up_on(agent);
        assert!(
            ladder.recordings(format).is_empty(),
            "the file is still being stored"
        );
        ladder.wait(seconds(5));
        let [from_caller, to_caller] = ladder.recording(format);
        from_caller.has(CALLER_HERTZ, 960).lacks(AGENT_HERTZ);
        to_caller.has(AGENT_HERTZ, 960).lacks(CALLER_HERTZ);
        assert_eq!(events(&ladder, "recording-"), [""; 0]);
    }
}

#[test]
fn an_outage_of_three_seconds_loses_no_audio() {
    // With a second copy, a running call does not use the storage, so nothing is delayed.
    for (version, expected) in [(15, &["delayed"][..]), (16, &[])] {
        let ladder = Ladder::with_versions(1, RESOURCES, [version; 3]);
        ladder.set(
            "trunk desk",
            "recording = { file = 'wav', required = true }",
        );
        let [caller, agent] = connect(&ladder);
        ladder
            .services()
            .set_health(Service::Storage, Health::Failing);
        assert_two_way_audio(caller, agent);
        ladder.services().set_health(Service::Storage, Health::Good);
        caller.receives_nothing(5).hangs_up_on(agent);
        assert_eq!(events(&ladder, "recording-"), expected);
        ladder.recording(".wav")[0].has(CALLER_HERTZ, 960);
    }
}

#[test]
fn a_long_outage_loses_no_audio_and_ends_no_call() {
    for health in [Health::Failing, Health::Hanging] {
        let ladder = cluster("recording = { file = 'wav', required = true }");
        let [caller, agent] = connect(&ladder);
        caller.sends_tone(FIRST_HERTZ, 1_000).receives_nothing(1);
        ladder.services().set_health(Service::Storage, health);
        assert_two_way_audio(caller, agent);
        caller
            .receives_nothing(20)
            .sends_tone(SECOND_HERTZ, 1_000)
            .hangs_up_on(agent);
        assert!(ladder.recordings(".wav").is_empty(), "{health:?}");
        ladder.services().set_health(Service::Storage, Health::Good);
        ladder.wait(seconds(20));

        assert_eq!(events(&ladder, "recording-"), ["delayed"], "{health:?}");
        ladder.recording(".wav")[0]
            .has(FIRST_HERTZ, 900)
            .has(CALLER_HERTZ, 900)
            .has(SECOND_HERTZ, 900);
    }
}

#[test]
fn a_full_spool_leaves_a_reported_gap_and_the_call_continues() {
    let ladder = cluster("recording.file = 'wav'");
    let [caller, agent] = connect(&ladder);
    caller.sends_tone(FIRST_HERTZ, 1_000).receives_nothing(1);
    ladder.services().set_spools_full(true);
    assert_two_way_audio(caller, agent);
    ladder.wait(seconds(1));
    ladder.services().set_spools_full(false);
    caller
        .sends_tone(SECOND_HERTZ, 1_000)
        .receives_nothing(1)
        .hangs_up_on(agent);

    assert_eq!(events(&ladder, "recording-failed:"), ["storage"]);
    assert_eq!(events(&ladder, "recording-gap:").len(), 1);
    ladder.recording(".wav")[0]
        .has(FIRST_HERTZ, 900)
        .lacks(CALLER_HERTZ)
        .has(SECOND_HERTZ, 900);
}

#[test]
fn a_full_spool_ends_a_call_that_requires_its_recording() {
    let ladder = cluster("recording = { file = 'wav', required = true }");
    let [caller, agent] = connect(&ladder);
    caller.receives_nothing(1);
    ladder.services().set_spools_full(true);
    caller.receives("BYE").responds(200);
    agent.receives("BYE").responds(200);
    assert_eq!(events(&ladder, "recording-failed:"), ["storage"]);
}

#[test]
fn a_node_that_dies_during_an_outage_loses_no_earlier_audio() {
    for (format, health) in [("wav", Health::Failing), ("opus", Health::Hanging)] {
        let ladder = cluster(&format!("recording.file = '{format}'"));
        ladder.services().set_health(Service::Storage, health);
        let [caller, agent] = connect(&ladder);
        caller.sends_tone(FIRST_HERTZ, 1_000).receives_nothing(3);
        let first = ladder.holder();
        ladder.take_over();
        caller
            .sends_tone(SECOND_HERTZ, 1_000)
            .receives_nothing(6)
            .hangs_up_on(agent);
        ladder.wait(seconds(10));
        ladder.services().set_health(Service::Storage, Health::Good);
        ladder.wait(seconds(20));
        ladder.recording(format)[0]
            .has(FIRST_HERTZ, 900)
            .has(SECOND_HERTZ, 900);
        let gaps = events(&ladder, "recording-gap:");
        assert!(
            gaps.len() == 1 && !gaps[0].starts_with("0.000-"),
            "only the takeover is missing: {gaps:?}"
        );

        ladder.restart(first);
        ladder.wait(seconds(10));
        ladder.recording(format)[0]
            .has(FIRST_HERTZ, 900)
            .has(SECOND_HERTZ, 900);
        let names = ladder.services().stored_names();
        assert_eq!(names.len(), 1, "{names:?}");
    }
}

#[test]
fn a_cluster_stores_parts_only_until_all_nodes_are_upgraded() {
    for (versions, has_parts) in [([16, 16, 16], false), ([15, 15, 15], true)] {
        let ladder = Ladder::with_versions(1, RESOURCES, versions);
        ladder.set("trunk desk", "recording.file = 'wav'");
        let [caller, agent] = connect(&ladder);
        assert_two_way_audio(caller, agent);
        assert_eq!(
            !ladder.services().stored_names().is_empty(),
            has_parts,
            "{versions:?}"
        );
        caller.hangs_up_on(agent);
        ladder.recording(".wav")[0].has(CALLER_HERTZ, 960);
    }
}

#[test]
fn the_spool_of_a_dead_node_completes_a_file_that_had_no_second_copy() {
    for format in ["wav", "opus"] {
        let ladder = Ladder::with_versions(1, RESOURCES, [15, 15, 15]);
        ladder.set("trunk desk", &format!("recording.file = '{format}'"));
        ladder
            .services()
            .set_health(Service::Storage, Health::Failing);
        let [caller, agent] = connect(&ladder);
        caller.sends_tone(FIRST_HERTZ, 1_000).receives_nothing(3);
        let first = ladder.holder();
        ladder.take_over();
        ladder.services().set_health(Service::Storage, Health::Good);
        caller
            .sends_tone(SECOND_HERTZ, 1_000)
            .receives_nothing(6)
            .hangs_up_on(agent);
        ladder.recording(format)[0]
            .lacks(FIRST_HERTZ)
            .has(SECOND_HERTZ, 900);

        ladder.restart(first);
        ladder.wait(seconds(10));
        ladder.recording(format)[0]
            .has(FIRST_HERTZ, 900)
            .has(SECOND_HERTZ, 900);
        let names = ladder.services().stored_names();
        assert_eq!(
            names.len(),
            if format == "wav" { 1 } else { 2 },
            "{names:?}"
        );
    }
}

#[test]
fn another_node_assembles_the_audio_of_two_owners_that_have_died() {
    let ladder = cluster("recording.file = 'wav'");
    let [caller, agent] = connect(&ladder);
    assert_two_way_audio(caller, agent);
    let first = ladder.holder();
    ladder.take_over();
    ladder.restart(first);
    ladder.wait(seconds(5));
    assert_two_way_audio(caller, agent);
    ladder
        .services()
        .set_health(Service::Storage, Health::Hanging);
    caller.hangs_up_on(agent);
    ladder.take_over();
    assert!(ladder.recordings(".wav").is_empty());
    ladder.services().set_health(Service::Storage, Health::Good);

    ladder.wait(seconds(20));
    ladder.recording(".wav")[0].has(CALLER_HERTZ, 1_900);
    assert_eq!(
        ladder.services().stored_names().len(),
        1,
        "the parts are deleted"
    );
    assert!(!events(&ladder, "recording-gap:").is_empty());
}
