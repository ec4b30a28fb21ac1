//! Warnings about changes that cut callers off.

use serde_json::{Value, json};

use super::flows::{NUMBER, edit};
use super::{Response, TestApi};

const FILE: &str = "
    schedule = [
        { name = 'office', tenant = 'house', time_zone = 'UTC', hours = ['mon-fri 09:00-17:00'] },
        { name = 'harvest', tenant = 'barn', time_zone = 'UTC', hours = ['sat'] },
    ]
    flow = [{ name = 'menu', tenant = 'house', steps = [{ hangup = {} }] }]
    gateway = [{ name = 'carrier', targets = ['sip:127.0.0.10'], prefixes = ['+31'], probe.interval = '0s' }]
    route = [{ name = 'germany', prefixes = ['+49'], gateways = ['carrier'] }]
    trunk = [
        { name = 't', tenant = 'house', account = [{ username = 'house', password = 'a-long-enough-password' }] },
        { name = 'b', tenant = 'barn', account = [{ username = 'barn', password = 'a-long-enough-password' }] },
    ]";

async fn start() -> TestApi {
    let api = TestApi::shared().await;
    api.applied(FILE).await;
    api
}

fn number(delivery: &str) -> String {
    format!("number = [{{ e164 = '+31201234567', trunk = 't', delivery = [{delivery}] }}]\n")
}

fn menu(steps: &str) -> String {
    format!("flow = [{{ name = 'menu', tenant = 'house', steps = [{steps}] }}]\n")
}

/// Expects one warning with each of these beginnings, and no other.
#[track_caller]
fn assert_warns(response: &Response, expected: &[&str]) {
    assert_eq!(response.status, 200, "{}", response.body);
    let warnings = response.json()["warnings"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    assert_begin(&warnings, expected);
}

#[track_caller]
fn assert_begin(texts: &[Value], expected: &[&str]) {
    assert_eq!(texts.len(), expected.len(), "{texts:?}, not {expected:?}");
    for (text, start) in texts.iter().zip(expected) {
        assert!(
            text.as_str().expect("a text").starts_with(start),
            "{text}, not {start}"
        );
    }
}

async fn dry_run(api: &TestApi, file: &str) -> Response {
    api.request("POST", "/v1/apply?dry_run=true", "application/toml", file)
        .await
}

async fn dead_ends(api: &TestApi, token: &str, path: &str) -> Vec<Value> {
    let diagnosis = api.as_bearer(token, "GET", path, "", "").await.json();
    let findings = diagnosis["findings"].as_array().expect("a list").iter();
    let own =
        findings.filter(|finding| finding["check"] == "dead-end" && finding["result"] == "todo");
    own.map(|finding| finding["found"].clone()).collect()
}

#[tokio::test]
async fn hours_without_a_target_are_reported_once_by_apply_and_always_by_the_doctor() {
    let api = start().await;
    let gap = ["calls to +31201234567 of trunk `t` reach nobody while schedule `office` is open"];
    let file = number("'flow:menu outside office'");
    let preview = dry_run(&api, &file).await;
    assert_warns(&preview, &gap);
    assert!(preview.body.contains("or move the others to `forward`"));
    assert_warns(
        &dry_run(&api, &file.replace("delivery", "forward")).await,
        &[],
    );
    assert_begin(&dead_ends(&api, "secret", "/v1/doctor").await, &[]);
    assert_warns(
        &api.request("POST", "/v1/apply", "application/toml", &file)
            .await,
        &gap,
    );
    assert_warns(
        &edit(&api, "secret", NUMBER, json!({"display_name": "Shop"})).await,
        &[],
    );
    for path in ["/v1/doctor", "/v1/doctor/t"] {
        assert_begin(&dead_ends(&api, "secret", path).await, &gap);
    }

    // 4 January 2027 is a Monday.
    let way = "/v1/way/carrier/%2B31201234567?gateway=true&at=2027-01-04T";
    let by_day = api.get(&format!("{way}10:00:00Z")).await.json();
    assert_eq!(by_day["refused"]["status"], 480, "{by_day}");
    assert_eq!(by_day["schedules"][0]["is_open"], true);
    let at_night = api.get(&format!("{way}22:00:00Z")).await.json();
    assert_eq!(at_night["targets"][0]["uri"], "flow:menu", "{at_night}");
    assert_eq!(at_night["trunk"], "t");
}

#[tokio::test]
async fn a_list_without_a_reachable_target_is_a_dead_end() {
    let api = start().await;
    let nobody = ["calls to +31201234567 of trunk `t` reach nobody: "];
    for delivery in ["'account:2'", "'number:+33123456789'"] {
        assert_warns(&dry_run(&api, &number(delivery)).await, &nobody);
    }
    for delivery in [
        "'account:1'",
        "'number:+4930123456'",
        "'flow:menu outside office', 'account:1 during office'",
    ] {
        assert_warns(&dry_run(&api, &number(delivery)).await, &[]);
    }
    let emptied = edit(
        &api,
        "secret",
        "/v1/trunks/t",
        json!({"delivery": {"targets": []}}),
    )
    .await;
    assert!(emptied.body.contains(nobody[0]), "{}", emptied.body);
}

#[tokio::test]
async fn a_tenant_without_channels_is_a_dead_end() {
    let api = start().await;
    let file = "tenant = [{ name = 'house', concurrent = 0 }]";
    let warning = "calls of tenant `house` are refused by its `concurrent = 0`";
    let body = dry_run(&api, file).await.body;
    assert!(body.contains(warning), "{body}");
    let body = dry_run(&api, &file.replace('0', "1")).await.body;
    assert!(!body.contains(warning), "{body}");
}

#[tokio::test]
async fn a_closed_step_is_a_dead_end_only_if_the_flow_then_ends() {
    let api = start().await;
    api.applied(&number("'flow:menu'")).await;
    let open = "{ connect = 'account:1 during office' }";
    let closed = "callers of trunk `t` reach nobody while schedule `office` is closed";
    for (steps, expected) in [
        (open.to_owned(), Some(format!("steps[0].connect: {closed}"))),
        (format!("{open}, {{ hangup = 486 }}"), None),
        (
            format!("{open}, {{ connect = 'number:+4930123456 outside office' }}"),
            None,
        ),
        (
            "{ gather = { 1 = 'account:1', 2 = 'account:1 during office' } }".to_owned(),
            Some(format!("steps[0].gather.2: {closed}")),
        ),
        (
            "{ connect = 'account:2' }, { hangup = {} }".to_owned(),
            Some("steps[0].connect: callers of trunk `t` reach nobody: ".to_owned()),
        ),
    ] {
        let expected = expected.map(|text| format!("flow menu, step 1: {text}"));
        assert_warns(
            &dry_run(&api, &menu(&steps)).await,
            expected.as_deref().as_slice(),
        );
    }
}

#[tokio::test]
async fn a_flow_that_hands_back_needs_a_target_of_its_trunk() {
    let api = start().await;
    let flow = "flow = [{ name = 'menu', tenant = 'house', fallout = 'desk', steps = [{ connect = 'account:1' }] }]";
    api.applied(flow).await;
    let only_flow = json!({"delivery": {"targets": ["flow:menu"]}});
    let changed = edit(&api, "secret", "/v1/trunks/t", only_flow).await.body;
    assert!(
        changed.contains("flow menu: fallout: callers of trunk `t` reach nobody"),
        "{changed}"
    );
}

#[tokio::test]
async fn deleting_the_last_route_names_its_prefix_and_the_forwards_that_need_it() {
    let api = start().await;
    api.applied(&number("'number:+4930123456'")).await;
    let expected = [
        "calls to +31201234567 of trunk `t` reach nobody",
        "calls to +49* reach no gateway",
    ];
    assert_warns(&api.get("/v1/deletions/routes/germany").await, &expected);
    assert_eq!(api.get("/v1/deletions/gateways/carrier").await.status, 409);
    assert_warns(
        &api.request("DELETE", "/v1/routes/germany", "text/plain", "")
            .await,
        &expected,
    );

    api.applied("[emergency]\nnumbers = ['112']\ngateways = ['carrier']")
        .await;
    edit(
        &api,
        "secret",
        "/v1/gateways/carrier",
        json!({"prefixes": ["+33"]}),
    )
    .await;
    let preview = api.get("/v1/deletions/emergency/emergency").await;
    assert_warns(&preview, &["emergency calls to 112"]);
}

#[tokio::test]
async fn a_route_whose_gateway_blocks_its_numbers_is_a_dead_end() {
    let api = start().await;
    api.applied("tariff = [{ name = 'cost', currency = 'EUR', rates = [{ prefix = '+49', blocked = true }] }]").await;
    let priced = edit(
        &api,
        "secret",
        "/v1/gateways/carrier",
        json!({"tariff": "cost"}),
    )
    .await;
    assert_warns(&priced, &["calls to +49* reach no gateway"]);
}

#[tokio::test]
async fn deleting_a_number_names_those_that_forward_to_it() {
    let api = start().await;
    api.applied("number = [{ e164 = '+33123456789', trunk = 'b' }]")
        .await;
    api.applied(&number("'number:+33123456789'")).await;
    let body = json!({"numbers": ["+33123456789"]}).to_string();
    for path in ["/v1/numbers/delete?dry_run=true", "/v1/numbers/delete"] {
        let deleted = api.request("POST", path, "application/json", &body).await;
        assert_warns(
            &deleted,
            &["calls to +31201234567 of trunk `t` reach nobody"],
        );
    }
}

#[tokio::test]
async fn a_queue_needs_a_member_that_is_ready() {
    let api = start().await;
    api.applied(&number("'flow:menu'")).await;
    let queue = menu("{ queue = { targets = ['group:desk'] } }")
        + "group = [{ name = 'desk', tenant = 'house' }]\n";
    let with = |agent: bool| {
        format!(
            "{queue}member = [{{ name = 'anna', trunk = 't', groups = ['desk'], agent = {agent} }}]"
        )
    };
    let absent = "flow menu, step 1: steps[0].queue: callers of trunk `t` find every member paused or logged out";
    assert_warns(&dry_run(&api, &with(true)).await, &[absent]);
    assert_warns(&dry_run(&api, &with(false)).await, &[]);
    api.applied(&with(false)).await;
    let pause = json!({"presence": "paused"}).to_string();
    assert_warns(
        &api.request("POST", "/v1/presence/anna", "application/json", &pause)
            .await,
        &[absent],
    );
    assert_begin(&dead_ends(&api, "secret", "/v1/doctor/t").await, &[absent]);
    let deleted = api
        .request("DELETE", "/v1/members/anna", "text/plain", "")
        .await;
    assert_warns(
        &deleted,
        &["flow menu, step 1: steps[0].queue: callers of trunk `t` reach nobody"],
    );
}

#[tokio::test]
async fn a_deleted_prompt_names_its_flows_but_not_the_providers_to_a_tenant() {
    let api = start().await;
    let token = api.token("own", "admin", Some("house")).await;
    let key = cluster::PromptKey {
        tenant: trunk::Name::new("house").ok(),
        name: "hello.wav".to_owned(),
    };
    let stored = api
        .node
        .cluster()
        .put_prompt(key, api.node.wall(), &[0xff; 800])
        .await;
    assert!(matches!(stored, Some(Ok(()))));
    api.applied("flow = [{ name = 'shared', steps = [{ play = 'hello.wav' }] }]")
        .await;
    api.applied(
        &(menu("{ play = 'hello.wav' }, { connect = 'flow:shared' }") + &number("'flow:menu'")),
    )
    .await;

    let own = "flow menu, step 1: steps[0].play: there is no prompt `hello.wav`";
    let path = "/v1/prompts/hello.wav?tenant=house";
    let preview = api
        .request("DELETE", &format!("{path}&dry_run=true"), "text/plain", "")
        .await;
    assert_warns(&preview, &[own, "flow shared, step 1: steps[0].play: "]);
    assert_begin(&dead_ends(&api, &token, "/v1/doctor/t").await, &[]);
    let expected = [own, "in a flow of the provider, your callers miss a prompt"];
    assert_warns(
        &api.as_bearer(&token, "DELETE", path, "", "").await,
        &expected,
    );
    assert_begin(&dead_ends(&api, &token, "/v1/doctor/t").await, &expected);
}

#[tokio::test]
async fn a_tenant_learns_nothing_of_the_dead_ends_of_another() {
    let api = start().await;
    let house = api.token("house", "admin", Some("house")).await;
    let barn = api.token("barn", "admin", Some("barn")).await;
    api.applied(&number("'trunk:b:desk'")).await;
    let closing = json!({"delivery": {"targets": ["account:1 during harvest"]}});
    let closed = edit(&api, &barn, "/v1/trunks/b", closing).await;
    assert!(
        closed.body.contains("calls to +31207654321 of trunk `b`"),
        "{}",
        closed.body
    );
    assert!(!closed.body.contains("+31201234567"), "{}", closed.body);
    assert_begin(&dead_ends(&api, &house, "/v1/doctor/t").await, &[]);
    let gap = "calls to +31201234567 of trunk `t` reach nobody while schedule `harvest` is closed";
    assert_begin(&dead_ends(&api, "secret", "/v1/doctor/t").await, &[gap]);
}
