//! States that are slow to produce with real nodes. The scenario `commands::status` has the others.

use machine::WallTime;
use serde_json::{Value, json};

use super::*;
use crate::client::typed;

/// A cluster with a majority, whose nodes are in these states.
fn overview(states: &[&str]) -> Value {
    let node =
        |(id, state): (u64, &&str)| json!({"id": id, "name": format!("node-{id}"), "state": state});
    let nodes: Vec<Value> = (1..).zip(states).map(node).collect();
    json!({
        "calls": {"answered": 12, "ringing": 1, "queued": 3},
        "status": {"node": 1, "quorum": true, "voters": 3, "voters_seen": 3, "nodes": nodes},
        "alerts": [],
    })
}

/// The status at noon of 2027-01-08.
fn status_of(overview: &Value, homes: Vec<Value>, takeovers: Vec<Value>) -> (Verdict, String) {
    let noon = WallTime(WallTime::midnight(2027, 1, 8).unwrap().0 + 12 * 3_600_000);
    let snapshot = Snapshot::new(typed(overview).unwrap(), noon);
    let snapshot = snapshot.with_lists(homes, takeovers).unwrap();
    let alerts = alerts::of(&snapshot);
    let verdict = Verdict::of(&snapshot, &alerts);
    (verdict, screen::draw(&snapshot, &alerts, verdict))
}

fn takeover(at: &str) -> Value {
    json!({
        "at": at, "address": "192.0.2.10", "from": 2, "to": 3, "cause": "crashed", "calls_continued": 1,
        "calls_lost": 0, "away_ms": 1_728_001_889, "accuracy": "estimated",
    })
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in\n{text}");
    }
}

#[test]
fn thirty_nodes_with_many_faults_fit_24_lines() {
    let mut states = ["ready"; 30];
    states[10..14].fill("dead");
    states[20] = "drained";
    let mut overview = overview(&states);
    for node in overview["status"]["nodes"].as_array_mut().unwrap() {
        node["problems"] = json!([{"level": "note", "message": "its certificate expires"}]);
    }
    let gateway = |number| json!({"level": "bad", "kind": "gateway", "name": format!("g{number}"), "what": "fails"});
    overview["alerts"] = (0..25).map(gateway).collect();
    let home = |id| json!({"kind": "floating", "address": format!("192.0.2.{id}"), "holder": (id > 1).then_some(id)});
    let takeovers = vec![takeover("2027-01-08T11:00:00.000Z"); 40];
    let (verdict, text) = status_of(&overview, (1..=30).map(home).collect(), takeovers);
    assert_eq!(verdict, Verdict::Problems);
    assert!(text.lines().count() <= 24, "{text}");
    assert_has(
        &text,
        &[
            "The cluster has 27 problems.\n",
            "25 of 30 ready",
            "12 answered (3 in queues), 1 ringing\n",
            "29 of 30 have a node",
            "problem: nodes 11, 12, 13, 14 are dead\n",
            "problem: virtual IP 192.0.2.1 has no node\n",
            "`banyan describe gateway g0`",
            "and 24 more; `banyan get alerts`",
            "and 37 more in the last 24 hours",
        ],
    );
}

#[test]
fn only_the_takeovers_of_a_day_are_shown_and_are_no_problem() {
    let times = ["2027-01-07T11:59:00.000Z", "2027-01-08T09:54:30.000Z"];
    let (verdict, text) = status_of(&overview(&["ready"; 3]), vec![], times.map(takeover).into());
    assert_eq!(verdict, Verdict::Well);
    let line = "Takeovers    2h5m ago, node 2 crashed: 192.0.2.10 went to node 3 after about 20d; 1 call continued, 0 lost\n";
    assert!(text.ends_with(line), "{text}");
}

#[test]
fn a_failure_counts_once_and_a_planned_move_only_if_it_cost_calls() {
    let entry = |from: u64, home: &str, planned: bool, lost: u32| {
        let mut entry = takeover("2027-01-08T11:00:00.000Z");
        entry["from"] = json!(from);
        entry["home"] = json!(home);
        entry["planned"] = json!(planned);
        entry["calls_lost"] = json!(lost);
        entry
    };
    let text_of = |entries| status_of(&overview(&["ready"; 3]), vec![], entries).1;
    let text = text_of(vec![
        entry(1, "a", true, 0),
        entry(2, "b", false, 0),
        entry(2, "c", false, 1),
        entry(3, "d", true, 1),
    ]);
    assert_eq!(text.matches(" ago, ").count(), 2, "{text}");
    let both = "(one of 2 addresses); 2 calls continued, 1 lost";
    assert_has(&text, &["ago, node 3", both]);
    let planned = text_of(vec![entry(1, "a", true, 0)]);
    assert_has(&planned, &["only planned moves"]);
}

#[test]
fn planned_work_is_a_problem_only_if_it_leaves_no_reserve() {
    let check = |overview: &Value, expected: Verdict, part: &str| {
        let (verdict, text) = status_of(overview, vec![], vec![]);
        assert_eq!(verdict, expected, "{text}");
        assert_has(&text, &[part]);
    };
    let drained = overview(&["ready", "drained", "ready"]);
    check(&drained, Verdict::Well, "run `banyan node resume 2`");
    check(
        &overview(&["drained"; 3]),
        Verdict::Problems,
        "no node is ready",
    );
    let mut stopped = overview(&["ready", "stopped", "ready"]);
    stopped["status"]["voters_seen"] = json!(2);
    check(
        &stopped,
        Verdict::Problems,
        "one more failure stops the cluster",
    );
}

#[test]
fn a_tenant_is_sent_to_its_provider_when_the_majority_is_lost() {
    let overview = json!({
        "status": {"quorum": false},
        "alerts": [{"level": "bad", "kind": "flow", "name": "menu", "what": "no prompt \u{1b}[2J"}],
    });
    let (verdict, text) = status_of(&overview, vec![], vec![]);
    assert_eq!(verdict, Verdict::NoMajority);
    let expected = "\
Your service is disrupted: new calls and changes may fail.

Calls        0 answered, 0 ringing
Alerts       problem: the service is disrupted
                      do: contact your provider
             problem: flow menu: no prompt  [2J
                      do: run `banyan edit flow menu`
";
    assert_eq!(text, expected);
}
