//! Carrier quality: attempts are counted, gateways are demoted and tried again, and MOS depends on the codec. Schedules.

use std::time::Duration;

use cluster::{AttemptSums, CdrFilter, State};
use serde_json::json;
use tests::ladder::{Ladder, Leg, Peer};
use trunk::{Name, Shortfall};

use super::{NUMBER, cluster};

fn peers(ladder: &Ladder) -> [Peer<'_>; 3] {
    ["192.0.2.1", "198.51.100.1", "198.51.100.2"].map(|at| {
        ladder
            .udp(at)
            .answers_by_itself(&["OPTIONS", "OPTIONS in a dialog"])
    })
}

/// A call that the first carrier fails and the second answers.
fn fails_over<'a>([pbx, first, second]: [Peer<'a>; 3]) -> (Leg<'a>, Leg<'a>) {
    let caller = pbx.calls(NUMBER);
    first.is_called().responds(503);
    (caller, second.answers(caller))
}

fn read<T>(ladder: &Ladder, node: u64, what: impl Fn(&State, &Name) -> T) -> T {
    let first = Name::new("first").expect("a name");
    ladder.wait(Duration::from_millis(300));
    ladder
        .node(node)
        .cluster()
        .read(|state| what(state, &first))
}

fn shortfall(ladder: &Ladder, node: u64) -> Option<Shortfall> {
    read(ladder, node, |state, first| {
        Some(state.demotion(first)?.shortfall)
    })
}

fn sums(ladder: &Ladder) -> AttemptSums {
    read(ladder, ladder.holder(), |state, first| {
        state.attempt_sums(first, Duration::from_secs(3_600))
    })
}

#[test]
fn a_carrier_that_fails_every_call_is_counted_and_found_but_not_demoted_by_default() {
    let ladder = cluster(1);
    let peers = peers(&ladder);
    for _ in 0..3 {
        let (caller, callee) = fails_over(peers);
        caller.hangs_up_on(callee);
    }
    let caller = peers[0].calls(NUMBER);
    let callee = peers[1].is_called();
    callee.answers(caller).hangs_up_on(caller);
    assert_eq!(ladder.records().len(), 4);

    let metrics = ladder.at(ladder.holder(), |node| node.metrics());
    for line in [
        r#"banyan_gateway_attempts_total{gateway="first",result="failed",status="503"} 3"#,
        r#"banyan_gateway_attempts_total{gateway="second",result="answered",status="200"} 3"#,
        r#"banyan_gateway_call_duration_seconds_count{gateway="second"} 3"#,
        r#"banyan_gateway_attempt_delay_seconds_count{gateway="first"} 1"#,
    ] {
        assert!(
            metrics.lines().any(|metric| metric == line),
            "{line}\n{metrics}"
        );
    }
    assert!(!metrics.contains(r#"calls_total{gateway="first",outcome="failed"#));
    let AttemptSums {
        attempts,
        answered,
        failed,
        durations,
        ..
    } = sums(&ladder);
    assert_eq!((attempts, answered, failed, durations), (4, 1, 3, 1));
    let found = ["first", "second", "third"].map(|gateway| {
        let filter = CdrFilter {
            gateway: Some(gateway.to_owned()),
            ..CdrFilter::default()
        };
        ladder
            .at(1, |node| node.cluster().cdrs(&filter))
            .unwrap()
            .len()
    });
    assert_eq!(found, [4, 3, 0]);
}

#[test]
fn a_demotion_is_the_same_on_all_nodes_outlives_one_and_ends() {
    let ladder = cluster(2);
    ladder.set(
        "gateway first",
        "quality = { asr_min = 50, calls_min = 3, retry_after = '1m' }",
    );
    let peers @ [pbx, first, second] = peers(&ladder);
    // The calls are still up when the gateway is demoted.
    let calls = [(); 3].map(|()| fails_over(peers));
    let expected = Some(Shortfall::Asr { answered: 0, of: 3 });
    assert_eq!(
        [1, 2, 3].map(|node| shortfall(&ladder, node)),
        [expected; 3]
    );
    let copy = read(&ladder, 1, |state, first| {
        let bytes: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
        let (_, copy) = State::from_snapshot(&bytes).unwrap();
        (
            copy.demotion(first).map(|demotion| demotion.shortfall),
            copy.is_consistent(),
            copy.full_digest() == state.full_digest(),
        )
    });
    assert_eq!(copy, (expected, true, true));

    ladder.take_over();
    let caller = pbx.calls(NUMBER);
    let callee = second.answers(caller);
    first.is_not_called();
    caller.hangs_up_on(callee);
    // It is still the last resort.
    let caller = pbx.calls(NUMBER);
    second.is_called().responds(503);
    first.answers(caller).hangs_up_on(caller);

    ladder.wait(Duration::from_secs(62));
    for (caller, callee) in calls {
        caller.hangs_up_on(callee);
    }
    let caller = pbx.calls(NUMBER);
    first.answers(caller).hangs_up_on(caller);
    assert_eq!(
        (shortfall(&ladder, ladder.holder()), sums(&ladder).failed),
        (None, 3)
    );
}

#[test]
fn busy_callees_early_cancels_and_one_customers_wrong_numbers_demote_nothing() {
    let ladder = cluster(3);
    ladder.set(
        "gateway first",
        "quality = { asr_min = 90, pdd_max = '5s', calls_min = 2 }",
    );
    let [pbx, first, second] = peers(&ladder);
    for _ in 0..3 {
        for status in [486, 404, 403] {
            let caller = pbx.calls(NUMBER);
            first.is_called().responds(status);
            caller.receives(status);
        }
        let caller = pbx.calls(NUMBER);
        for carrier in [first, second] {
            carrier.is_called().responds(503);
        }
        caller.receives(500);

        let caller = pbx.calls(NUMBER);
        let callee = first.is_called().responds(100);
        ladder.wait(Duration::from_secs(1));
        caller.sends("CANCEL").receives(200);
        callee.receives("CANCEL").responds(200).responds(487);
        caller.receives(487);
    }
    assert_eq!(
        (
            shortfall(&ladder, 1),
            sums(&ladder).attempts,
            sums(&ladder).failed
        ),
        (None, 15, 6)
    );
}

#[test]
fn a_slow_carrier_is_demoted_until_its_limits_change() {
    let ladder = cluster(4);
    ladder.set(
        "gateway first",
        "quality = { pdd_max = '5s', calls_min = 2 }",
    );
    let [pbx, first, second] = peers(&ladder);
    for _ in 0..2 {
        let caller = pbx.calls(NUMBER);
        let callee = first.is_called().responds(100);
        ladder.wait(Duration::from_secs(6));
        callee.responds(180);
        caller.receives(180);
        ladder.wait(Duration::from_secs(10));
        callee.answers(caller).hangs_up_on(caller);
    }
    assert_eq!(
        shortfall(&ladder, 1),
        Some(Shortfall::Pdd { slow: 2, of: 2 })
    );
    assert!((12_000..12_200).contains(&sums(&ladder).delay_ms));
    second.answers(pbx.calls(NUMBER));
    ladder.set("gateway first", "quality.pdd_max = '8s'");
    first.answers(pbx.calls(NUMBER));
}

/// GSM without loss: R = 93.2 - 0.48 - 20, which is a MOS of 3.72.
#[test]
fn mos_is_that_of_the_negotiated_codec() {
    let ladder = cluster(5);
    for resource in ["trunk pbx", "gateway first"] {
        ladder.set(resource, "media.codecs = ['GSM', 'PCMA']");
    }
    let [pbx, first, _] = peers(&ladder);
    let caller = pbx.invite(NUMBER).audio("3").send();
    let callee = first
        .is_called()
        .response(200)
        .audio("3")
        .send()
        .is_acknowledged_by(caller);
    caller.talks_with(callee).hangs_up_on(callee);
    let mos = ladder.record()["mos"].as_f64().unwrap();
    assert!((3.70..=3.72).contains(&mos), "{mos}");
}

/// Sends 101 packets; with `is_lossy`, 20 of them are lost.
fn send_packets(leg: Leg<'_>, is_lossy: bool) {
    for packet in 0..101 {
        if is_lossy && packet % 5 == 4 {
            leg.loses_packet();
        } else {
            leg.sends_audio([vec![0xd5; 160]]);
        }
    }
}

#[test]
fn the_side_that_loses_packets_is_named_by_its_record_the_filter_and_the_doctor() {
    let ladder = cluster(5);
    let [pbx, first, _] = peers(&ladder);
    for [caller_loses, callee_loses] in [[false, true], [false, false], [true, false]] {
        let caller = pbx.calls(NUMBER);
        let callee = first.answers(caller);
        send_packets(caller, caller_loses);
        send_packets(callee, callee_loses);
        caller.hangs_up_on(callee);
    }
    ladder.all_is_over_and_recorded(3);
    let found = ladder.api().get("/v1/cdrs?bad_audio=true");
    let records = found["items"].as_array().unwrap().iter();
    let sides: Vec<_> = records
        .map(|record| {
            json!([
                record["bad_audio"],
                record["loss_percent_a"],
                record["loss_percent_b"]
            ])
        })
        .collect();
    assert_eq!(
        sides,
        [json!(["callee", 0.0, 19.8]), json!(["caller", 19.8, 0.0])]
    );

    let diagnosis = ladder.api().get("/v1/doctor/pbx");
    let findings = diagnosis["findings"].as_array().unwrap().iter();
    let sound: Vec<_> = findings
        .filter(|finding| finding["check"] == "sound")
        .collect();
    assert_eq!(sound.len(), 2, "{sound:?}");
    for (finding, source) in sound.into_iter().zip(["this trunk's PBX", "the far side"]) {
        let expected =
            format!("1 of the last 3 answered calls had bad audio from {source}; 19.8 % loss");
        assert!(
            finding["found"].as_str().unwrap().starts_with(&expected),
            "{finding}"
        );
        assert_eq!(finding["result"], "failed");
    }
}

#[test]
fn a_route_changes_when_its_schedule_closes() {
    let ladder = cluster(6);
    let minute = ladder.seconds() / 60;
    let [from, until] =
        [minute, minute + 2].map(|minute| format!("{:02}:{:02}", minute / 60 % 24, minute % 60));
    ladder.add(&format!(
        "[[schedule]]\nname = 'peak'\ntime_zone = 'UTC'\nhours = ['{from}-{until}']\n\
         [[route]]\nname = 'peak'\nduring = 'peak'\ngateways = ['second']"
    ));
    let [pbx, first, second] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    second.answers(caller).hangs_up_on(caller);
    ladder.take_over();
    ladder.wait(Duration::from_secs(120));
    first.answers(pbx.calls(NUMBER));
}
