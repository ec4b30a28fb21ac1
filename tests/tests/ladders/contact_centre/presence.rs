//! What the API and the metrics show of agents and waiting callers, and who may set an agent's presence.

use serde_json::Value;

use super::*;

const GROUPS: &str = "
    group = [{ name = 'sales', tenant = 'centre' }, { name = 'support', tenant = 'centre' }]
    flow = [{ name = 'line', tenant = 'centre', steps = [{ queue = { targets = ['group:support', 'group:sales'] } }] }]
    member = [
        { name = 'anna', trunk = 'desk', target = 'sip:anna@192.0.2.20:5060', groups = ['support'], agent = true, wrap_up = '60s' },
        { name = 'ben', display_name = 'B. Smit', trunk = 'desk', target = 'account:1', groups = ['sales'], agent = true },
        { name = 'pbx', trunk = 'desk', target = 'sip:192.0.2.20:5060', concurrent = 30 },
    ]";

fn with_agents() -> Ladder {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.add("tenant = [{ name = 'centre' }, { name = 'shop' }]");
    ladder.set("trunk desk", "tenant = 'centre'");
    ladder.add(GROUPS);
    deliver_to(&ladder, &["flow:line"]);
    ladder
}

/// One field of each item of a list.
fn column(items: &Value, field: &str) -> Vec<Value> {
    let items = items.as_array().expect("a list");
    items.iter().map(|item| item[field].clone()).collect()
}

fn metric(ladder: &Ladder, series: &str) -> Option<f64> {
    let metrics = ladder.at(ladder.holder(), |node| node.metrics());
    tests::metrics::sum(&metrics, series)
}

#[test]
fn callers_who_wait_for_nobody_are_listed_and_raise_an_alert_for_their_tenant() {
    let ladder = with_agents();
    let [carrier, desk] = peers(&ladder);
    let [centre, shop] = ["centre", "shop"].map(|name| ladder.api().for_tenant(name));
    let alerts = || column(&centre.get("/v1/overview")["alerts"], "name");
    let ready = json!({"presence": "ready"});
    assert!(alerts().is_empty());
    let [first, _second] = [(); 2].map(|()| carrier.calls(NUMBER).receives(200).sends("ACK"));
    ladder.wait(seconds(3));

    // He has not registered.
    assert_eq!(
        centre.post("/v1/presence/ben", &ready)["activity"],
        "unreachable"
    );
    assert_eq!(alerts(), ["sales", "support"]);
    assert_eq!(
        metric(
            &ladder,
            r#"banyan_unattended_target{target="group:support"}"#
        ),
        Some(1.0)
    );
    assert_eq!(
        metric(&ladder, r#"banyan_group_waiting_callers{group="support"}"#),
        Some(2.0)
    );
    assert_eq!(shop.get("/v1/overview")["alerts"], json!([]));
    assert_eq!(shop.get("/v1/queues/callers")["count"], 0);
    assert_eq!(centre.get("/v1/queues/callers?group=other")["count"], 0);
    let page = centre.get("/v1/queues/callers?group=support&limit=1");
    assert_eq!(page["count"], 2);
    assert!(
        (2_500..5_000).contains(&page["items"][0]["wait_ms"].as_u64().unwrap()),
        "{page}"
    );

    centre.post("/v1/presence/anna", &ready);
    let agent = desk.is_called().responds(200).receives("ACK");
    assert_eq!(
        centre.get("/v1/presence/anna")["call"],
        page["items"][0]["id"]
    );
    let rest = centre.get(&format!(
        "/v1/queues/callers?after={}",
        page["next"].as_str().unwrap()
    ));
    assert_eq!(column(&rest["items"], "state"), ["waiting"]);
    // `sales` still has nobody, but she will take its caller.
    assert!(alerts().is_empty());

    first.hangs_up_on(agent);
    ladder.wait(seconds(1));
    let resting = r#"banyan_group_members{group="support",activity="wrap-up"}"#;
    assert_eq!(metric(&ladder, resting), Some(1.0));
    assert_eq!(metric(&ladder, "banyan_member_calls_limit"), Some(30.0));
    centre.post("/v1/presence/anna", &json!({"presence": "paused"}));
    assert_eq!(alerts(), ["sales", "support"]);
}

#[test]
fn an_agent_whose_caller_leaves_the_queue_has_missed_nothing() {
    for cause in ["hang-up", "transfer", "max_wait"] {
        let ladder = with_agents();
        ladder.add("flow = [{ name = 'short', tenant = 'centre', steps = [{ queue = { targets = ['group:support'], max_wait = '3s', overflow = 'sip:192.0.2.3' } }] }]");
        deliver_to(&ladder, &["flow:short"]);
        let [carrier, desk] = peers(&ladder);
        let phone = ladder.udp("192.0.2.3");
        let api = ladder.api();
        api.post("/v1/presence/anna", &json!({"presence": "ready"}));
        let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
        let agent = desk.is_called().responds(180);
        if cause == "hang-up" {
            caller.sends("BYE").receives(200);
        } else if cause == "transfer" {
            api.order(
                &api.only_call(),
                "transfer",
                &json!({"to": "sip:expert@192.0.2.3"}),
            );
        }
        agent.within(4).receives("CANCEL");
        if cause != "hang-up" {
            caller.hangs_up_on(phone.is_called().responds(200).receives("ACK"));
        }
        ladder.wait(seconds(1));
        assert_eq!(api.get("/v1/presence/anna")["activity"], "idle", "{cause}");
        let page = api.get("/v1/cdrs");
        let record = &page["items"][0];
        assert_eq!(record["attempts"][2]["status"], 487, "{record}");
        assert_eq!(record["steps"][2]["result"], "cancelled", "{record}");
    }
}

#[test]
fn a_tenant_lists_and_pauses_only_its_own_members() {
    let ladder = with_agents();
    let [centre, shop] = ["centre", "shop"].map(|name| ladder.api().for_tenant(name));
    for (path, count) in [("/v1/presence", 3), ("/v1/members", 3), ("/v1/groups", 2)] {
        assert_eq!(
            column(&centre.get(path)["items"], "name").len(),
            count,
            "{path}"
        );
        assert_eq!(shop.get(path)["items"], json!([]), "{path}");
    }
    assert_eq!(shop.get("/v1/presence")["counts"]["logged-out"], 0);
    let pause = r#"{"presence": "paused"}"#;
    let redirected = "member = [{ name = 'anna', trunk = 'desk', target = 'number:+12025550199' }]";
    for (client, method, path, body, status) in [
        (&shop, "GET", "/v1/presence?group=sales", "", 404),
        (&centre, "GET", "/v1/presence?trunk=other", "", 404),
        (&shop, "GET", "/v1/presence/anna", "", 404),
        (&shop, "POST", "/v1/presence/anna", pause, 404),
        (&centre, "POST", "/v1/apply", redirected, 403),
        (&centre, "GET", "/v1/presence?activity=asleep", "", 400),
        (
            &centre,
            "POST",
            "/v1/presence/anna",
            r#"{"presence": "asleep"}"#,
            400,
        ),
        (&centre, "POST", "/v1/presence/pbx", pause, 200),
    ] {
        assert_eq!(
            client.request(method, path, body).status,
            status,
            "{method} {path} {body}"
        );
    }
    // A repeated request is not noted.
    centre.post("/v1/presence/pbx", &json!({"presence": "paused"}));
    let changes = column(&centre.get("/v1/audit")["items"], "what");
    assert_eq!(
        changes.iter().filter(|what| **what == "set paused").count(),
        1
    );

    for (query, names) in [
        ("limit=2", vec!["anna", "ben"]),
        ("after=ben", vec!["pbx"]),
        ("group=sales", vec!["ben"]),
        ("search=SMIT", vec!["ben"]),
        ("agent=false", vec!["pbx"]),
        ("activity=idle,paused", vec!["pbx"]),
        ("tenant=shop", vec![]),
        ("trunk=desk&limit=1", vec!["anna"]),
    ] {
        let page = ladder.api().get(&format!("/v1/presence?{query}"));
        assert_eq!(column(&page["items"], "name"), names, "{query}");
    }
    let page = centre.get("/v1/presence?limit=1");
    assert_eq!(page["next"], "anna");
    assert_eq!(page["counts"]["logged-out"], 2);
}

#[test]
fn a_caller_who_waits_for_one_member_of_a_suspended_trunk_raises_an_alert() {
    let ladder = with_agents();
    ladder.add(
        "trunk = [{ name = 'home', tenant = 'centre' }]
        member = [{ name = 'cleo', trunk = 'home', target = 'sip:192.0.2.21:5060', agent = true }]
        flow = [{ name = 'direct', tenant = 'centre', steps = [{ queue = { targets = ['member:cleo'] } }] }]",
    );
    deliver_to(&ladder, &["flow:direct"]);
    peers(&ladder)[0].calls(NUMBER).receives(200).sends("ACK");
    let api = ladder.api();
    api.post("/v1/trunks/home/suspend", &json!({}));
    let cleo = api.post("/v1/presence/cleo", &json!({"presence": "ready"}));
    assert_eq!(cleo["activity"], "unreachable");
    let overview = api.for_tenant("centre").get("/v1/overview");
    assert!(
        column(&overview["alerts"], "name").contains(&json!("cleo")),
        "{overview}"
    );
}
