//! Orders that are repeated with their Idempotency-Key, and placed calls that are refused at once.

use serde_json::Value;
use tests::ladder::Client;

use super::*;

const REUSED: &str = "idempotency_key_reused";

/// The status and the body of the response to a POST.
fn post(client: &Client<'_>, path: &str, body: &Value) -> (u16, Value) {
    let response = client.request("POST", path, &body.to_string());
    (
        response.status,
        serde_json::from_str(&response.body).expect("JSON"),
    )
}

#[track_caller]
fn assert_refused(client: &Client<'_>, path: &str, body: &Value, code: &str) -> Value {
    let (status, problem) = post(client, path, body);
    assert_eq!(
        (status, &problem["error_code"]),
        (409, &json!(code)),
        "{body}: {problem}"
    );
    problem
}

fn call_to(from: &str) -> Value {
    json!({ "trunk": "desk", "from": from, "to": "sip:b@192.0.2.3" })
}

#[test]
fn the_key_of_a_placed_call_refuses_another_body_at_any_node_and_after_a_death() {
    let ladder = cluster("");
    let [first, second, other] =
        ["192.0.2.2", "192.0.2.3", "192.0.2.4"].map(|address| ladder.udp(address));
    let api = ladder.api().with_key("one");
    let placed = api.post("/v1/calls", &call_to("sip:a@192.0.2.2"));
    let check = |api: &Client<'_>| {
        assert_refused(api, "/v1/calls", &call_to("sip:c@192.0.2.4"), REUSED);
        let reordered = json!({ "to": "sip:b@192.0.2.3", "caller_id": null, "from": "sip:a@192.0.2.2", "trunk": "desk" });
        assert_eq!(api.post("/v1/calls", &reordered), placed);
    };
    for node in 1..=3 {
        check(&api.at(node));
    }
    let caller = first.is_called().responds(200).receives("ACK");
    let agent = second.is_called().responds(200).receives("ACK");
    ladder.take_over();
    check(&api);
    caller.hangs_up_on(agent);
    ladder.wait(seconds(60));
    check(&api);
    first.is_not_called();
    other.is_not_called();
}

#[test]
fn the_key_of_an_order_refuses_another_body_on_each_route() {
    let ladder = cluster("");
    let api = ladder.api().with_key("one");
    api.upload_prompt("notice.wav", &prompt(1, 1));
    let _legs = connect(&ladder);
    let id = api.only_call();
    let orders = [
        (
            "play",
            json!({ "prompt": "notice.wav" }),
            json!({ "prompt": "notice.wav", "leg": "callee" }),
        ),
        ("digits", json!({ "digits": "1" }), json!({ "digits": "2" })),
        (
            "recording",
            json!({ "action": "start" }),
            json!({ "action": "start", "format": "opus" }),
        ),
        (
            "stream",
            json!({ "action": "start", "url": "ws://listener.example/one" }),
            json!({ "action": "start", "url": "ws://listener.example/two" }),
        ),
    ];
    for (route, body, other) in &orders {
        let path = format!("/v1/calls/{id}/{route}");
        api.post(&path, body);
        assert_refused(&api.at(ladder.idle_node()), &path, other, REUSED);
    }
    ladder.take_over();
    for (route, body, other) in &orders {
        let path = format!("/v1/calls/{id}/{route}");
        assert_refused(&api, &path, other, REUSED);
        api.post(&path, body);
    }
    for (action, state) in [("pause", "paused"), ("resume", "on")] {
        api.order(&id, "recording", &json!({ "action": action }));
        assert_eq!(
            api.get(&format!("/v1/calls/{id}"))["recording"],
            state,
            "each action has its own keys"
        );
    }
    let transfer = format!("/v1/calls/{id}/transfer");
    api.post(&transfer, &json!({ "to": "sip:a@192.0.2.2" }));
    assert_refused(&api, &transfer, &json!({ "to": "sip:b@192.0.2.3" }), REUSED);
}

#[test]
fn a_request_from_before_an_upgrade_is_known_after_it() {
    let ladder = Ladder::with_versions(1, RESOURCES, [15; 3]);
    let [first, second] = ["192.0.2.2", "192.0.2.3"].map(|address| ladder.udp(address));
    let api = ladder.api().with_key("one");
    let placed = api.post("/v1/calls", &call_to("sip:a@192.0.2.2"));
    first.is_called().responds(200).receives("ACK");
    second.is_called().responds(200).receives("ACK");
    let id = placed["id"].as_str().unwrap();
    api.order(id, "recording", &json!({ "action": "start" }));
    api.with_key("two")
        .order(id, "recording", &json!({ "action": "pause" }));
    api.with_key("three")
        .order(id, "recording", &json!({ "action": "resume" }));
    for node in 1..=3 {
        ladder.kill(node);
        ladder.restart_with_version(node, cluster::APPLY_VERSION);
        ladder.wait(seconds(5));
    }
    assert_eq!(ladder.apply_version(), cluster::APPLY_VERSION);
    assert_eq!(api.post("/v1/calls", &call_to("sip:a@192.0.2.2")), placed);
    api.with_key("two")
        .order(id, "recording", &json!({ "action": "pause" }));
    assert_eq!(api.get(&format!("/v1/calls/{id}"))["recording"], "on");
}

#[test]
fn a_placed_call_that_is_refused_at_once_has_a_reason_and_one_that_has_rung_was_placed() {
    let ladder = cluster(
        "limits.concurrent = 1\naccount = [{ username = 'anna', password = 'a-long-secret-4711' }]",
    );
    let first = ladder.udp("192.0.2.2");
    let api = ladder.api();
    let unregistered = assert_refused(
        &api.with_key("one"),
        "/v1/calls",
        &call_to("account:1"),
        "call_refused",
    );
    assert_eq!(unregistered["sip_status"], 480);

    let placed = api
        .with_key("two")
        .post("/v1/calls", &call_to("sip:a@192.0.2.2"));
    let ringing = first.is_called().responds(180);
    let full = assert_refused(
        &api.with_key("three"),
        "/v1/calls",
        &call_to("+31612340000"),
        "call_refused",
    );
    assert!(
        full["detail"]
            .as_str()
            .unwrap()
            .contains("limits.concurrent: desk carries 1 calls"),
        "{full}"
    );
    let record = api.get(&format!("/v1/cdrs/{}", full["call_id"].as_str().unwrap()));
    assert_eq!(record["sip_status"], full["sip_status"]);

    ringing.responds(486);
    ladder.wait(seconds(1));
    let elsewhere = api.at(ladder.idle_node());
    assert_eq!(
        elsewhere
            .with_key("two")
            .post("/v1/calls", &call_to("sip:a@192.0.2.2")),
        placed
    );
    assert_eq!(
        post(
            &elsewhere.with_key("three"),
            "/v1/calls",
            &call_to("+31612340000")
        ),
        (409, full)
    );
}
