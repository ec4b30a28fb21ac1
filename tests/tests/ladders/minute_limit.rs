//! A trunk's limit per minute is exact over three nodes, while two of them die in turn.

use std::time::Duration;

use tests::ladder::node_sip;
use tests::record::Record;

use super::{NUMBER, cluster, peers};

const PER_MINUTE: usize = 200;
/// 1,000 calls a minute, for so long that the minute slides by a tenth.
const INTERVAL: Duration = Duration::from_millis(60);
const CALLS: u32 = 1_100;
/// An admission counts at its commit, while a CDR has the INVITE's arrival time: at most one election earlier.
const ELECTION_MS: i64 = 1_000;

#[test]
fn ex6_ex7_a_minute_admits_exactly_what_it_may_while_nodes_die() {
    let ladder = cluster(1);
    ladder.set(
        "trunk pbx",
        &format!("limits = {{ concurrent = 1000, per_minute = {PER_MINUTE} }}"),
    );
    let [pbx, carrier] = peers(&ladder);
    let began = ladder.elapsed();
    let mut alive = vec![1, 2, 3];
    for number in 0..CALLS {
        ladder.wait((began + INTERVAL * number).saturating_sub(ladder.elapsed()));
        // Node 1 dies while calls are admitted, and node 2 while they are refused.
        for (node, dies_at, returns_at) in [(1, 100, 180), (2, 400, 480)] {
            if number == dies_at {
                ladder.kill(node);
                alive.retain(|other| *other != node);
            } else if number == returns_at {
                ladder.restart(node);
                alive.push(node);
            }
        }
        let node = alive[number as usize % alive.len()];
        let caller = pbx.to((node_sip(node), 5060)).calls(NUMBER);
        loop {
            assert!(
                ladder.elapsed() < began + 2 * INTERVAL * CALLS,
                "call {number} gets no response"
            );
            ladder.wait(Duration::from_millis(10));
            if let Some(callee) = carrier.within(0).next_call() {
                caller.hangs_up_on(callee.answers(caller));
                break;
            }
            if let Some(refusal) = caller.within(0).next() {
                refusal.has("SIP/2.0 503").has("limits.per_minute");
                break;
            }
        }
    }

    ladder.all_is_over_and_recorded(CALLS.into());
    let answered = ladder
        .records()
        .into_iter()
        .map(Record)
        .filter(Record::answered);
    let mut times: Vec<i64> = answered
        .filter_map(|record| record.time_ms("started_at"))
        .collect();
    times.sort_unstable();
    let in_first_minute = times
        .iter()
        .filter(|time| **time < times[0] + 60_000 - ELECTION_MS)
        .count();
    assert_eq!(in_first_minute, PER_MINUTE);
    assert!(
        times.len() > PER_MINUTE,
        "the minute slides: {} admitted",
        times.len()
    );
    for window in times.windows(PER_MINUTE + 1) {
        let span_ms = window[PER_MINUTE] - window[0];
        assert!(
            span_ms >= 60_000 - ELECTION_MS,
            "{} calls within {span_ms} ms",
            window.len()
        );
    }
}
