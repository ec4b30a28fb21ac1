//! The figures of a queue in the API, the records and the metrics.

use serde_json::Value;

use super::*;

const OTHER_CUSTOMER: &str = "
    tenant = [{ name = 'centre' }, { name = 'shop' }]
    trunk = [{ name = 'shop', tenant = 'shop', default_caller_id = '+12025550177', access.networks = ['192.0.2.77/32'] }]";

fn with_queue(keys: &str) -> Ladder {
    let ladder = cluster("limits.concurrent = 1");
    ladder.add(&format!(
        "[[flow]]
        name = 'line'
        steps = [{{ queue = {{ targets = ['{AGENT}'], {keys} }} }}, {{ hangup = {{}} }}]"
    ));
    deliver_to(&ladder, &["flow:line"]);
    ladder
}

fn joins(caller: Peer<'_>) -> Leg<'_> {
    caller.calls(NUMBER).receives(200).sends("ACK")
}

/// The outcome of each visit in the records, with its wait in whole seconds.
fn visits(records: &[Value]) -> Vec<(String, u64)> {
    let visits = records
        .iter()
        .flat_map(|record| record["queues"].as_array().cloned().unwrap_or_default());
    let seconds = |visit: &Value| (visit["wait_ms"].as_u64().unwrap_or(u64::MAX) + 500) / 1_000;
    let mut all: Vec<_> = visits
        .map(|visit| {
            (
                visit["outcome"].as_str().unwrap_or_default().to_owned(),
                seconds(&visit),
            )
        })
        .collect();
    all.sort();
    all
}

#[test]
fn each_way_of_leaving_a_queue_is_counted_with_its_wait() {
    let ladder = with_queue("max_wait = '30s', max_length = 3");
    let [carrier, desk] = peers(&ladder);
    let first = joins(carrier);
    let agent = desk.is_called().responds(200).receives("ACK");
    let [second, impatient, last] = [(); 3].map(|()| joins(carrier));
    joins(carrier).receives("BYE").responds(200);
    ladder.wait(seconds(8));
    impatient.sends("BYE").receives(200);
    ladder.wait(seconds(14));
    first.hangs_up_on(agent);
    let agent = desk.is_called().responds(200).receives("ACK");
    ladder.wait(seconds(7));
    last.receives("BYE").responds(200);
    second.hangs_up_on(agent);

    let expected = [
        ("abandoned", 8),
        ("answered", 0),
        ("answered", 22),
        ("overflowed", 0),
        ("overflowed", 30),
    ];
    assert_eq!(
        visits(&ladder.records()),
        expected.map(|(outcome, wait)| (outcome.to_owned(), wait))
    );
    for (within, level) in [(20, 20.0), (30, 40.0)] {
        let report = ladder
            .api()
            .get(&format!("/v1/queues/figures?within_s={within}&by=hour"));
        let queue = &report["items"][0];
        let counts = ["offered", "answered", "abandoned", "overflowed", "ended"]
            .map(|key| queue[key].as_u64());
        assert_eq!(counts, [5, 2, 1, 2, 0].map(Some), "{report}");
        assert_eq!(
            (&queue["flow"], &queue["step"], &queue["service_level"]),
            (&json!("line"), &json!(1), &json!(level))
        );
        let intervals = queue["intervals"].as_array().unwrap();
        assert_eq!(
            intervals
                .iter()
                .filter_map(|interval| interval["offered"].as_u64())
                .sum::<u64>(),
            5
        );
    }
    let metrics = ladder.at(ladder.holder(), |node| node.metrics());
    let labels = r#"trunk="desk",flow="line",step="1""#;
    for (series, value) in [
        (
            format!(r#"banyan_queue_calls_total{{{labels},outcome="abandoned"}}"#),
            1.0,
        ),
        (
            format!(r#"banyan_queue_wait_seconds_bucket{{{labels},le="20"}}"#),
            1.0,
        ),
        (format!("banyan_queue_wait_seconds_count{{{labels}}}"), 2.0),
    ] {
        assert_eq!(
            tests::metrics::sum(&metrics, &series),
            Some(value),
            "{series}"
        );
    }
    for wrong in ["within_s=7", "by=week", "since=soon", "since=1h&until=2h"] {
        assert_eq!(
            ladder
                .api()
                .request("GET", &format!("/v1/queues/figures?{wrong}"), "")
                .status,
            400,
            "{wrong}"
        );
    }
}

#[test]
fn a_wait_across_a_takeover_is_one_visit_that_only_the_queues_tenant_sees() {
    let ladder = with_queue("ring = '60s'");
    ladder.add(OTHER_CUSTOMER);
    ladder.set("trunk desk", "tenant = 'centre'");
    ladder.set(&format!("number {NUMBER}"), "delivery = ['flow:line']");
    let caller = joins(ladder.udp("192.0.2.77"));
    let agent = peers(&ladder)[1].is_called().responds(180);
    ladder.take_over();
    agent.responds(200).receives("ACK");
    caller.hangs_up_on(agent);

    assert_eq!(visits(&ladder.records()), [("answered".to_owned(), 3)]);
    for (tenant, count) in [("centre", 1), ("shop", 0)] {
        let api = ladder.api().for_tenant(tenant);
        assert_eq!(
            api.get("/v1/queues/figures")["items"]
                .as_array()
                .unwrap()
                .len(),
            count
        );
        let records = api.get("/v1/cdrs")["items"].as_array().unwrap().clone();
        assert_eq!((records.len(), visits(&records).len()), (1, count));
    }
}

#[test]
fn a_named_queue_keeps_its_callers_and_figures_when_its_step_moves() {
    let keys = "name = 'sales', max_length = 2, max_wait = '30s'";
    let ladder = with_queue(keys);
    let [carrier, desk] = peers(&ladder);
    let first = joins(carrier);
    let agent = desk.is_called().responds(200).receives("ACK");
    let before = joins(carrier);
    ladder.wait(seconds(10));
    ladder.set(
        "flow line",
        &format!("steps = [{{ answer = {{}} }}, {{ queue = {{ targets = ['{AGENT}'], {keys} }} }}, {{ hangup = {{}} }}]"),
    );
    let after = joins(carrier);
    joins(carrier).receives("BYE").responds(200);
    ladder.take_over();
    let row = |queue: &Value, count: &str| json!([queue["name"], queue["step"], queue[count]]);
    let live = ladder.api().get("/v1/queues");
    assert_eq!(row(&live[0], "waiting"), json!(["sales", 2, 2]), "{live}");

    // The earlier caller's wait is not restarted, and leads to the step after the queue.
    ladder.wait(seconds(17));
    before.receives("BYE").responds(200);
    first.hangs_up_on(agent);
    after.hangs_up_on(desk.is_called().responds(200).receives("ACK"));
    let records = ladder.records();
    assert!(visits(&records).contains(&("overflowed".to_owned(), 30)));
    assert!(
        records
            .iter()
            .all(|record| record["queues"][0]["name"] == "sales")
    );

    let figures = |name: &str| ladder.api().get(&format!("/v1/queues/figures?name={name}"));
    assert_eq!(
        row(&figures("sales")["items"][0], "offered"),
        json!(["sales", 2, 4])
    );
    assert_eq!(figures("other")["items"], json!([]));
    let metrics = ladder.at(ladder.holder(), |node| node.metrics());
    assert!(metrics.contains(r#"step="2",queue="sales",outcome="answered"} 1"#));

    let state = ladder
        .node(ladder.holder())
        .cluster()
        .read(::cluster::State::clone);
    let snapshot: Vec<u8> = state.into_snapshot(Vec::new()).flatten().collect();
    let restored = ::cluster::State::from_snapshot(&snapshot).unwrap().1;
    let [since, until] = [0, i64::MAX].map(machine::WallTime);
    let (interval, _) = restored
        .queue_history()
        .between(since, until)
        .next()
        .unwrap();
    assert_eq!(interval.name.as_deref(), Some("sales"));
}

#[test]
fn a_queues_name_must_be_valid_unique_and_known_to_every_node() {
    let ladder = Ladder::with_versions(1, RESOURCES, [16; 3]);
    for (names, error) in [
        (["a", "b c"], "`name` takes"),
        (["a", "a"], "another queue named `a`"),
        (["a", "b"], "queue.name, which not every node knows yet"),
    ] {
        let steps = names.map(|name| json!({ "queue": { "name": name, "targets": [AGENT] } }));
        let flow = json!({ "name": "line", "steps": steps }).to_string();
        let refused = ladder.api().at(1).request("PUT", "/v1/flows/line", &flow);
        assert!(refused.body.contains(error), "{}", refused.body);
    }
}
