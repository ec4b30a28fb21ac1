//! Records as releases 0.5 and 0.6 write them. The outcomes are those of docs/calls/call-steps.md.

use serde_json::json;

use super::*;

fn time(second: &str) -> String {
    format!("2026-11-21T05:00:{second:0>2}.000Z")
}

/// A call that ends at second 50. With the status 200, it is answered at second 1. An attempt is `TARGET STATUS FROM UNTIL`.
fn call(status: u16, hangup_by: &str, attempts: &str) -> Value {
    let attempt = |text: &str| {
        let words: Vec<&str> = text.split_whitespace().collect();
        let status = words[1].parse::<u16>().ok();
        json!({"target": words[0], "status": status, "started_at": time(words[2]), "ended_at": time(words[3])})
    };
    json!({
        "answered_at": (status == 200).then(|| time("1")),
        "ended_at": time("50"),
        "sip_status": status,
        "hangup_by": hangup_by,
        "reason": if hangup_by == "system" { "the flow is over" } else { "BYE" },
        "attempts": attempts.split_terminator(',').map(attempt).collect::<Vec<_>>(),
    })
}

#[test]
fn each_way_of_ending_has_its_outcome() {
    #[rustfmt::skip]
    let cases = [
        (200, "callee", "sip:a 503 0 0, sip:b 200 0 1", "answered"),
        (200, "caller", "", "answered"),
        (200, "caller", "flow:f 302 0 0, sip:a 200 0 1", "answered"),
        (200, "caller", "flow:f 200 0 9, sip:a 200 9 12", "answered"),
        (200, "caller", "flow:f 200 0 9, sip:a 200 9 50", "cancelled"),
        (200, "caller", "flow:f 200 0 9, sip:a 487 9 50", "cancelled"),
        (200, "system", "flow:f 200 0 9, sip:a 200 9 50", "unanswered"),
        (200, "system", "flow:f 302 0 0, sip:a 200 0 1", "unanswered"),
        (200, "caller", "flow:f 200 0 9, sip:a 408 9 20, flow:g 200 20 50", "unanswered"),
        (200, "caller", "flow:f 200 0 1", "flow"),
        (200, "caller", "stream:wss://bot 200 0 1", "bot"),
        (200, "system", "stream:wss://bot 502 0 2, flow:f 200 2 50", "failed"),
        (487, "caller", "sip:a 487 0 50", "cancelled"),
        (480, "callee", "sip:a 480 0 50", "unanswered"),
        (486, "callee", "sip:a 486 0 50", "busy"),
        (403, "system", "", "failed"),
    ];
    for (status, hangup_by, attempts, outcome) in cases {
        let record = with_steps(call(status, hangup_by, attempts));
        assert_eq!(record["outcome"], outcome, "{record}");
    }
}

#[test]
fn a_challenge_and_the_choice_of_a_member_are_no_steps() {
    let mut record = call(
        200,
        "caller",
        "group:g 302 0 0, sip:a 407 0 0, sip:a 200 0 1",
    );
    record["attempts"][2]["member"] = "anna".into();
    let record = with_steps(record);
    let steps = record["steps"].as_array().unwrap().iter();
    let steps: Value = steps
        .map(|step| json!([step["kind"], step["duration_ms"]]))
        .collect();
    assert_eq!(steps, json!([["ring", 1_000], ["talk", 49_000]]));
    assert_eq!(record["answered_by"], "anna");
}

#[test]
fn a_long_list_keeps_its_beginning_and_its_end() {
    let busy = "sip:a 486 9 9,".repeat(198);
    let record = with_steps(call(
        200,
        "caller",
        &format!("flow:f 200 0 9, {busy} sip:b 200 9 12"),
    ));
    let kinds = [0, 31, 63, 64].map(|index: usize| record["steps"][index]["kind"].as_str());
    assert_eq!(kinds, [Some("flow"), Some("omitted"), Some("talk"), None]);
}

#[test]
fn a_flow_that_could_call_nobody_leaves_its_call_unanswered() {
    for (event, attempts) in [
        ("flow-limited:concurrent", "flow:f 200 0 1"),
        (
            "flow-without-target",
            "flow:f 302 0 0, stream:wss://bot 200 0 1",
        ),
    ] {
        let mut record = call(200, "system", attempts);
        record["events"] = json!([event]);
        assert_eq!(with_steps(record)["outcome"], "unanswered");
    }
}

#[test]
fn a_join_ends_the_step_of_a_bot_and_rings_nobody() {
    let record = with_steps(call(
        200,
        "caller",
        "stream:wss://bot 200 0 1, call:7 200 20 20",
    ));
    let steps = record["steps"].as_array().unwrap().iter();
    let steps: Value = steps
        .map(|step| json!([step["kind"], step["duration_ms"]]))
        .collect();
    assert_eq!(steps, json!([["bot", 20_000], ["talk", 30_000]]));
    assert_eq!(record["outcome"], "answered");
    assert!(record["answered_by"].is_null());
}
