//! The history of takeovers, as the API shows it.

use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use tests::ladder::{Ladder, node_sip};

use super::{NUMBER, cluster, peers};

/// The last unplanned takeover of a node's floating or fixed home.
#[track_caller]
fn takeover(ladder: &Ladder, node: u64, kind: &str) -> Value {
    let list = ladder.api().get("/v1/takeovers");
    let mut items = list["items"].as_array().expect("a list").iter();
    let found = items
        .rfind(|item| item["from"] == node && item["kind"] == kind && item["planned"] == false);
    assert!(found.is_some(), "{list}");
    found.expect("it was found").clone()
}

fn calls(entry: &Value) -> Value {
    json!([entry["calls_continued"], entry["calls_lost"]])
}

#[track_caller]
fn assert_away(entry: &Value, accuracy: &str, ms: Range<u64>) {
    assert_eq!(entry["accuracy"], accuracy, "{entry}");
    assert!(
        ms.contains(&entry["away_ms"].as_u64().expect("a number")),
        "{entry}"
    );
}

#[test]
fn a_death_is_recorded_with_its_calls_and_survives_an_outage_of_all_nodes() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    carrier.answers(caller);
    let dead = ladder.holder();
    ladder.kill(dead);
    ladder.wait(Duration::from_secs(12));
    let death = takeover(&ladder, dead, "floating");
    assert_eq!(death["to"], ladder.holder());
    assert_eq!(calls(&death), json!([1, 0]));
    // The detector waits for half of `cluster.detect` at least.
    assert_away(&death, "measured", 250..1_500);
    assert_eq!(takeover(&ladder, dead, "fixed")["away_ms"], Value::Null);

    ladder.restart(dead);
    ladder.wait(Duration::from_secs(12));
    assert_away(
        &takeover(&ladder, dead, "fixed"),
        "measured",
        12_000..13_500,
    );

    let holder = ladder.holder();
    ladder.cut_power(Duration::from_secs(5), 600_000);
    ladder.wait(Duration::from_secs(5));
    let outage = takeover(&ladder, holder, "floating");
    assert_eq!(calls(&outage), json!([1, 0]));
    assert_away(&outage, "estimated", 605_000..610_000);
    assert_eq!(
        ladder.api().get(&format!("/v1/takeovers/{}", death["seq"])),
        death
    );
}

#[test]
fn a_call_that_a_peer_drops_when_it_is_rehomed_counts_as_lost_at_its_former_home() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    let node = ladder.idle_node();
    let caller = pbx.to((node_sip(node), 5060)).calls(NUMBER);
    carrier.answers(caller);
    ladder.kill(node);
    caller.receives("INVITE");
    ladder.wait(Duration::from_millis(100));
    assert_eq!(calls(&takeover(&ladder, node, "fixed")), json!([1, 0]));
    caller.responds(481);
    ladder.wait(Duration::from_secs(1));
    assert_eq!(calls(&takeover(&ladder, node, "fixed")), json!([0, 1]));
}
