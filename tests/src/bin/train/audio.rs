//! The steps whose calls have audio.

use std::fs;
use std::path::Path;
use std::time::Duration;

use tests::tone_calls::{Addresses, ToneCalls};
use tests::wait;

use crate::site::{HOMES, Site};

/// Kills the leader while its home has calls, and starts it again.
pub fn takeover(site: &mut Site) -> String {
    const CALLS: usize = 10;
    let leader = site.trio.await_leader();
    let home = (1..=HOMES)
        .find(|home| site.trio.holder(site.trio.node(leader), *home) == Some(leader))
        .expect("each node holds a home");
    let addresses = site.through_cluster(home, "");
    let calls = place(addresses, CALLS);
    await_audio(&calls, CALLS, 1);
    site.trio.await_replication();
    site.trio.node_mut(leader).kill();
    await_audio(&calls, CALLS, 2);
    finish(calls, addresses, CALLS);
    site.restart(leader);
    expect_event(site, "taken-over", CALLS);
    format!("{CALLS} calls have audio again after the death of node {leader}")
}

/// Relays RTP, in the cluster and in the single node.
pub fn plain(site: &mut Site) -> String {
    let packets =
        talk(site.through_cluster(1, ""), 40, 4) + talk(site.through_single_node(""), 80, 5);
    format!("the callers received {packets} packets")
}

/// Records calls in each format.
pub fn recorded(site: &mut Site) -> String {
    let mut all = 0;
    for (format, calls, seconds) in [("wav", 20, 4), ("opus", 1, 2)] {
        let settings = format!("recording = {{ file = '{format}', required = true }}");
        talk(site.through_cluster(2, &settings), calls, seconds);
        wait::until("each call has its recording", || {
            count_files(site.recordings.path(), format) >= calls
        });
        all += calls;
    }
    expect_event(site, "recorded", all);
    format!("{all} recordings are stored")
}

/// Encrypts audio in the cluster, and decrypts it in the single node.
pub fn secured(site: &mut Site) -> String {
    let packets = talk(site.through_both(3, "PCMA"), 30, 5);
    format!("the callers received {packets} packets")
}

/// Converts PCMA to each other codec and back. The calls are few: a codec's loops would outweigh all other counts.
pub fn transcoded(site: &mut Site) -> String {
    let mut all = 0;
    for (codec, calls) in [("PCMU", 4), ("G722", 2), ("opus", 1)] {
        talk(site.through_both(1, codec), calls, 2);
        all += calls;
    }
    expect_event(site, "transcoded", all);
    format!("{all} calls were transcoded")
}

/// Places calls that have `seconds` of audio, and returns the packets that their callers have received.
fn talk(addresses: Addresses, count: usize, seconds: usize) -> usize {
    let calls = place(addresses, count);
    await_audio(&calls, count, seconds);
    finish(calls, addresses, count)
}

/// Ends the calls and their peers, and returns the packets that the callers have received.
fn finish(calls: ToneCalls, addresses: Addresses, count: usize) -> usize {
    hang_up(&calls, count);
    let packets = calls.received_by_callers();
    drop(calls);
    wait::until("the peers' ports are free", || {
        !wait::is_bound(addresses.caller) && !wait::is_bound(addresses.callee)
    });
    packets
}

fn place(addresses: Addresses, count: usize) -> ToneCalls {
    let schedule: Vec<_> = (0..count as u32)
        .map(|call| Duration::from_millis(10) * call..Duration::from_secs(3_600))
        .collect();
    let calls = ToneCalls::start(addresses, &schedule);
    let answered = wait::within(ANSWER_MAX, || (calls.talking() == count).then_some(()));
    if answered.is_none() {
        // It names the responses that have refused calls.
        hang_up(&calls, count);
    }
    calls
}

/// Waits until the callers have received as many further packets as are sent in these seconds.
fn await_audio(calls: &ToneCalls, count: usize, seconds: usize) {
    let wanted = calls.received_by_callers() + count * seconds * PACKETS_PER_SECOND;
    wait::until("the callers receive audio", || {
        calls.received_by_callers() >= wanted
    });
}

fn hang_up(calls: &ToneCalls, count: usize) {
    calls.hang_up(0..count);
    for outcome in calls.await_end(0..count) {
        assert_eq!(outcome.failure, None, "a call has failed");
    }
}

/// Checks that this many of the cluster's CDRs have an event.
fn expect_event(site: &Site, name: &str, calls: usize) {
    let records = site.trio.settle(calls);
    let found = records.iter().filter(|record| {
        let events = record.events();
        events
            .iter()
            .any(|event| event.split(':').next() == Some(name))
    });
    assert_eq!(found.count(), calls, "the calls with the event `{name}`");
}

fn count_files(path: &Path, extension: &str) -> usize {
    match fs::read_dir(path) {
        Ok(entries) => entries
            .flatten()
            .map(|entry| count_files(&entry.path(), extension))
            .sum(),
        Err(_) => usize::from(path.extension().is_some_and(|own| own == extension)),
    }
}

const PACKETS_PER_SECOND: usize = 50;
const ANSWER_MAX: Duration = Duration::from_secs(40);
