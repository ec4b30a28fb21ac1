//! Wrong clocks and outages: dates, durations, the windows of limits, and the time by which retention deletes.

use std::time::Duration;

use machine::WallTime;
use tests::ladder::Ladder;

use super::{NUMBER, cluster, peers};

const YEAR_MS: i64 = 365 * 86_400_000;

#[test]
fn no_single_clock_decides_what_has_expired() {
    let ladder = cluster(1);
    let clocks = |node| ladder.at(node, node::NodeHandle::clocks);
    let is_right = |node| {
        clocks(node)
            .reached()
            .is_some_and(|time| (time.0 / 1_000).abs_diff(ladder.seconds()) < 5)
    };
    assert_eq!(clocks(1).disagreement(), None);
    for wrong in 1..=3 {
        ladder.shift_clock(wrong, YEAR_MS);
        ladder.wait(Duration::from_secs(2));
        assert!((1..=3).all(is_right), "node {wrong} is ahead");
        assert_eq!(
            clocks(1).disagreement().map(|(_, ahead, _)| ahead.0),
            Some(wrong)
        );
        ladder.shift_clock(wrong, -2 * YEAR_MS);
        ladder.wait(Duration::from_secs(2));
        assert!((1..=3).all(is_right), "node {wrong} is behind");
        ladder.shift_clock(wrong, YEAR_MS);
    }

    ladder.shift_clock(1, YEAR_MS);
    ladder.kill(3);
    ladder.wait(Duration::from_secs(15));
    assert!((1..=2).all(is_right));

    ladder.kill(2);
    ladder.wait(Duration::from_secs(15));
    assert_eq!(clocks(1).reached(), None);
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Asserts that the newest record lasts as long as the call did, within a fifth of a second.
#[track_caller]
fn assert_duration(ladder: &Ladder, lasted: Duration) {
    let recorded_ms = ladder.record()["duration_ms"]
        .as_u64()
        .expect("the call was answered");
    assert!(
        u128::from(recorded_ms).abs_diff(lasted.as_millis()) < 200,
        "{recorded_ms} ms, not {lasted:?}"
    );
}

#[test]
fn a_call_that_is_taken_over_lasts_as_long_whatever_the_clocks_show() {
    // The others' clocks step long before the takeover, just before it, or in different directions.
    for (shifts_ms, before_s) in [
        ([300_000; 2], 10),
        ([300_000; 2], 0),
        ([-YEAR_MS; 2], 3),
        ([YEAR_MS, -20_000], 3),
    ] {
        let ladder = cluster(1);
        let [pbx, carrier] = peers(&ladder);
        let caller = pbx.calls(NUMBER);
        let callee = carrier.answers(caller);
        let answered = ladder.elapsed();
        let holder = ladder.holder();
        for (node, shift_ms) in (1..=3).filter(|node| *node != holder).zip(shifts_ms) {
            ladder.shift_clock(node, shift_ms);
        }
        ladder.wait(seconds(before_s));
        ladder.take_over();
        let lasted = ladder.elapsed() - answered;
        caller.hangs_up_on(callee);
        assert_duration(&ladder, lasted);
    }
}

/// A cluster below format version 16 has no calendar, and neither has one that has just been upgraded.
#[test]
fn a_call_from_before_the_calendar_lasts_as_long_whatever_the_clocks_show() {
    for shift_ms in [0, 2_900_000, -2_900_000] {
        let ladder = Ladder::with_versions(1, super::RESOURCES, [15; 3]);
        let [pbx, carrier] = peers(&ladder);
        let caller = pbx.calls(NUMBER);
        let callee = carrier.answers(caller);
        let answered = ladder.elapsed();
        let holder = ladder.holder();
        for node in (1..=3).filter(|node| *node != holder) {
            ladder.shift_clock(node, shift_ms);
        }
        ladder.wait(seconds(3));
        ladder.take_over();
        let lasted_ms = (ladder.elapsed() - answered).as_millis();
        caller.hangs_up_on(callee);
        // Elapsed time is slewed by up to 5 %, and lacks an election.
        let recorded_ms = ladder.record()["duration_ms"].as_u64().unwrap();
        assert!(
            lasted_ms.abs_diff(recorded_ms.into()) < 1_000,
            "{recorded_ms} ms, not {lasted_ms}, with clocks off by {shift_ms} ms"
        );
    }
}

#[test]
fn a_node_with_a_wrong_clock_dates_calls_by_the_majority() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    ladder.shift_clock(ladder.holder(), YEAR_MS);
    let caller = pbx.calls(NUMBER);
    caller.hangs_up_on(carrier.answers(caller));
    let started = ladder.record()["started_at"]
        .as_str()
        .map(str::to_owned)
        .unwrap();
    assert_eq!(
        started[..16],
        WallTime(ladder.seconds() * 1_000).to_rfc3339()[..16]
    );
    let problems = ladder.at(ladder.idle_node(), node::NodeHandle::problems);
    let [problem] = &problems[&call::NodeId(ladder.holder())][..] else {
        panic!("{problems:?}")
    };
    assert_eq!(
        (problem.aspect, problem.stops_calls()),
        (node::Aspect::Clock, false)
    );
    assert!(problem.message.contains("31536000 s ahead"), "{problem:?}");
}

#[test]
fn calendar_time_follows_a_majority_of_the_clocks() {
    let ladder = cluster(1);
    let ahead_s = |node| ladder.at(node, node::NodeHandle::wall).0 / 1_000 - ladder.seconds();
    ladder.shift_clock(1, 600_000);
    ladder.wait(seconds(5));
    assert_eq!([1, 2, 3].map(ahead_s), [0; 3]);
    ladder.shift_clock(2, 600_000);
    ladder.wait(seconds(5));
    assert!(
        [1, 2, 3]
            .map(ahead_s)
            .iter()
            .all(|ahead| (599..=600).contains(ahead))
    );
}

/// Cuts the power for 12 s during a call, with the clocks set by so much meanwhile. Returns how long the call has lasted.
fn call_through_outage(ladder: &Ladder, shifts_ms: [i64; 3]) -> Duration {
    let [pbx, carrier] = peers(ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    let answered = ladder.elapsed();
    ladder.wait(seconds(3));
    for (node, shift_ms) in (1..=3).zip(shifts_ms) {
        ladder.shift_clock(node, shift_ms);
    }
    ladder.cut_power(seconds(12), 0);
    let lasted = ladder.elapsed() - answered;
    caller.hangs_up_on(callee);
    lasted
}

#[test]
fn a_call_is_billed_for_a_short_outage_of_all_nodes() {
    for shifts_ms in [[0; 3], [300_000, 0, 0], [0, 300_000, 0], [0, 0, 300_000]] {
        let ladder = cluster(1);
        let lasted = call_through_outage(&ladder, shifts_ms);
        assert_duration(&ladder, lasted);
    }
}

#[test]
fn an_outage_is_not_billed_by_clocks_that_disagree() {
    let ladder = cluster(1);
    let lasted = call_through_outage(&ladder, [0, 300_000, 600_000]);
    let recorded = Duration::from_millis(ladder.record()["duration_ms"].as_u64().unwrap());
    assert!(
        (seconds(3)..lasted - seconds(11)).contains(&recorded),
        "{recorded:?} of {lasted:?}"
    );
}

#[test]
fn an_outage_counts_once_the_clocks_that_started_with_an_old_date_are_corrected() {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "limits.per_hour = 1");
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    caller.hangs_up_on(carrier.answers(caller));
    ladder.cut_power(seconds(1), -YEAR_MS);
    pbx.calls(NUMBER).receives(403);
    for node in 1..=3 {
        ladder.shift_clock(node, YEAR_MS + 2 * 3_600_000);
    }
    ladder.wait(seconds(5));
    carrier.answers(pbx.calls(NUMBER));
}

#[test]
fn the_windows_of_limits_count_an_outage() {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "limits.per_hour = 1");
    let [pbx, carrier] = peers(&ladder);
    let is_admitted = || {
        let caller = pbx.calls(NUMBER);
        caller.hangs_up_on(carrier.answers(caller));
        ladder.wait(seconds(1));
    };
    let is_refused = || {
        pbx.calls(NUMBER)
            .receives(403)
            .last()
            .has("limits.per_hour")
            .to_owned()
    };
    is_admitted();
    ladder.cut_power(seconds(1), 50 * 60_000);
    is_refused();
    // One clock that is ahead does not lengthen an outage.
    for wrong in 1..=3 {
        ladder.shift_clock(wrong, YEAR_MS);
        ladder.cut_power(seconds(1), 0);
        is_refused();
        ladder.shift_clock(wrong, -YEAR_MS);
    }
    ladder.cut_power(seconds(1), 12 * 60_000);
    is_admitted();
    is_refused();
}
