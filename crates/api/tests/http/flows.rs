//! Flows: their mistakes, their owners, and the way back from a forward.

use serde_json::{Value, json};

use super::{Response, TestApi};

pub(super) const NUMBER: &str = "/v1/numbers/%2B31201234567";

const FILE: &str = "
    flow = [
        { name = 'menu', tenant = 'house', steps = [{ connect = 'stream:ws://10.0.0.1/providers' }] },
        { name = 'theirs', tenant = 'barn', steps = [{ hangup = {} }] },
        { name = 'shared', steps = [{ hangup = {} }] },
        { name = 'other', steps = [{ hangup = {} }] },
    ]
    schedule = [
        { name = 'office', tenant = 'house', time_zone = 'UTC' },
        { name = 'harvest', tenant = 'barn', time_zone = 'UTC' },
    ]";

/// The node with these flows, and a token of the tenant `house`.
pub(super) async fn start_api() -> (TestApi, String) {
    let api = TestApi::shared().await;
    let applied = api
        .request("POST", "/v1/apply", "application/toml", FILE)
        .await;
    assert_eq!(applied.status, 200, "{}", applied.body);
    let token = api.token("own", "admin", Some("house")).await;
    (api, token)
}

/// Reads a resource, changes some of its keys, and stores it.
pub(super) async fn edit(api: &TestApi, token: &str, path: &str, changes: Value) -> Response {
    let mut resource = api
        .as_bearer(token, "GET", &format!("{path}?brief=true"), "", "")
        .await
        .json();
    for (key, value) in changes.as_object().expect("a table") {
        resource[key] = value.clone();
    }
    api.as_bearer(
        token,
        "PUT",
        path,
        "Content-Type: application/json\r\n",
        &resource.to_string(),
    )
    .await
}

#[tokio::test]
async fn every_mistake_of_a_new_flow_is_an_error_and_a_missing_prompt_a_warning() {
    let (api, _) = start_api().await;
    let steps = json!([
        {"play": "gone.wav"},
        {"gather": {"timeout": "5", "1": "numbr:112", "2": "flow:gone"}},
        {"connect": "account:1 during ofice"},
    ]);
    let refused = edit(&api, "secret", "/v1/flows/shared", json!({"steps": steps})).await;
    assert_eq!(refused.status, 422, "{}", refused.body);
    let fields = refused.json()["fields"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let mut paths: Vec<_> = fields
        .iter()
        .filter_map(|field| field["path"].as_str())
        .collect();
    paths.sort_unstable();
    assert_eq!(
        paths,
        [
            "steps[1].gather.1",
            "steps[1].gather.2",
            "steps[1].gather.timeout",
            "steps[2].connect"
        ]
    );
    for expected in [
        "expected a duration",
        "`numbr:112` is not a valid target",
        "no flow `gone`",
        "no schedule `ofice`",
    ] {
        assert!(
            refused.body.contains(expected),
            "{expected}: {}",
            refused.body
        );
    }
    assert_eq!(
        api.get("/v1/flows/shared").await.json()["steps"],
        json!([{"hangup": {}}])
    );

    let stored = edit(
        &api,
        "secret",
        "/v1/flows/shared",
        json!({"steps": [{"play": "gone.wav"}]}),
    )
    .await;
    let warning = "flow shared, step 1: steps[0].play: there is no prompt `gone.wav`: upload it, or callers will not hear it";
    assert_eq!(
        (stored.status, &stored.json()["warnings"]),
        (200, &json!([warning]))
    );
}

#[tokio::test]
async fn a_tenant_changes_its_own_flows_and_names_only_what_is_its_own() {
    let (api, token) = start_api().await;
    let listed = api
        .as_bearer(&token, "GET", "/v1/flows", "", "")
        .await
        .json();
    assert_eq!(
        listed["items"].as_array().map(Vec::len),
        Some(1),
        "{listed}"
    );
    for (target, status) in [
        ("stream:ws://10.0.0.1/providers outside office", 200),
        ("stream:ws://10.0.0.1/its-own", 403),
        ("lookup:http://10.0.0.1/", 403),
        ("sip:127.0.0.9", 403),
        ("sip:10.0.0.1", 403),
        ("trunk:b:204", 422),
        ("flow:theirs", 422),
        ("flow:shared", 422),
        ("account:1 during harvest", 422),
        ("trunk:t:204", 200),
        ("number:0612345678 during office", 200),
        ("stream:wss://bot.example/", 200),
    ] {
        let response = edit(
            &api,
            &token,
            "/v1/flows/menu",
            json!({"steps": [{"connect": target}]}),
        )
        .await;
        assert_eq!(response.status, status, "{target}: {}", response.body);
        assert!(!response.body.contains("barn"), "{}", response.body);
    }
    let long = vec![json!({"answer": {}}); 3_000];
    for changes in [
        json!({"tenant": null}),
        json!({"fallout_via": "gateway:own"}),
        json!({"steps": long}),
    ] {
        assert_eq!(
            edit(&api, &token, "/v1/flows/menu", changes).await.status,
            403
        );
    }
    for name in ["theirs", "shared", "new"] {
        let path = format!("/v1/flows/{name}");
        let flow =
            format!("[[flow]]\nname = '{name}'\ntenant = 'house'\nsteps = [{{ hangup = 486 }}]");
        assert_eq!(
            api.as_bearer(&token, "GET", &path, "", "").await.status,
            404
        );
        assert_eq!(
            api.as_bearer(&token, "PUT", &path, "", &flow).await.status,
            403
        );
    }
}

#[tokio::test]
async fn a_tenants_flow_is_refused_for_other_owners() {
    let (api, _) = start_api().await;
    assert_eq!(
        edit(&api, "secret", NUMBER, json!({"delivery": ["flow:shared"]}))
            .await
            .status,
        200
    );
    for (path, changes, expected) in [
        (
            NUMBER,
            json!({"delivery": ["flow:theirs"]}),
            "delivery[0]: flow `theirs` belongs to tenant `barn`",
        ),
        (
            "/v1/flows/shared",
            json!({"tenant": "barn"}),
            "number `+31201234567` uses this flow",
        ),
        (
            "/v1/flows/menu",
            json!({"steps": [{"connect": "flow:theirs"}]}),
            "steps[0].connect: flow `theirs` belongs",
        ),
        (
            "/v1/flows/menu",
            json!({"fallout_via": "gateway:own"}),
            "gateway `own` does not belong",
        ),
    ] {
        let response = edit(&api, "secret", path, changes).await;
        assert!(
            response.status == 422 && response.body.contains(expected),
            "{expected}: {}",
            response.body
        );
    }
    assert_eq!(
        edit(
            &api,
            "secret",
            "/v1/flows/shared",
            json!({"tenant": "house"})
        )
        .await
        .status,
        200
    );
}

#[tokio::test]
async fn a_resource_that_a_flow_in_use_names_is_not_deleted() {
    let (api, _) = start_api().await;
    let steps = json!({"steps": [{"connect": ["flow:other during office", "flow:shared"]}]});
    assert_eq!(
        edit(&api, "secret", "/v1/flows/shared", steps).await.status,
        200
    );
    edit(&api, "secret", NUMBER, json!({"delivery": ["flow:shared"]})).await;
    for (path, status) in [
        ("schedules/office", 409),
        ("flows/other", 409),
        ("numbers/%2B31201234567", 200),
        ("flows/shared", 200),
        ("flows/other", 200),
        ("schedules/office", 200),
    ] {
        assert_eq!(
            api.request("DELETE", &format!("/v1/{path}"), "text/plain", "")
                .await
                .status,
            status,
            "{path}"
        );
    }
}

#[tokio::test]
async fn a_tenant_goes_back_to_the_flow_that_the_provider_gave_it() {
    let (api, token) = start_api().await;
    assert_eq!(
        edit(&api, "secret", NUMBER, json!({"delivery": ["flow:shared"]}))
            .await
            .status,
        200
    );
    for (token, target, status) in [
        (token.as_str(), "number:+31612340099", 200),
        (&token, "number:+31612340098", 200),
        ("secret", "number:+31612340098", 200),
        (&token, "flow:other", 403),
        (&token, "flow:shared", 200),
        (&token, "flow:menu", 200),
        // The provider has taken it away.
        ("secret", "account:1", 200),
        (&token, "flow:shared", 403),
    ] {
        let response = edit(&api, token, NUMBER, json!({"delivery": [target]})).await;
        assert_eq!(response.status, status, "{target}: {}", response.body);
    }
}

#[tokio::test]
async fn a_forward_outlasts_the_providers_file_until_it_is_switched_off() {
    let (api, token) = start_api().await;
    assert_eq!(
        edit(&api, &token, NUMBER, json!({"forward": ["sip:10.0.0.1"]}))
            .await
            .status,
        403
    );
    assert_eq!(
        edit(
            &api,
            &token,
            NUMBER,
            json!({"forward": ["number:+31612340099"]})
        )
        .await
        .status,
        200
    );
    let file = "[[number]]\ne164 = '+31201234567'\ntrunk = 't'";
    let applied = api
        .request("POST", "/v1/apply", "application/toml", file)
        .await;
    assert_eq!(applied.json()["results"][0]["change"], "unchanged");
    assert!(
        applied.body.contains("`forward` is omitted"),
        "{}",
        applied.body
    );
    assert_eq!(
        edit(&api, &token, NUMBER, json!({"forward": []}))
            .await
            .status,
        200
    );
    assert_eq!(api.get(NUMBER).await.json()["forward"], json!([]));
}

#[tokio::test]
async fn a_stored_flow_with_a_mistake_raises_an_alert_until_it_is_corrected() {
    let (api, token) = start_api().await;
    let file =
        "[[flow]]\nname = 'menu'\ntenant = 'house'\nsteps = [{ gather = { 2 = 'numbr:112' } }]";
    let source = config::Source {
        path: String::new(),
        text: file.to_owned(),
    };
    let set = config::read_resources(
        &[source],
        config::Notation::Toml,
        &config::Passwords::Refuse,
    )
    .unwrap();
    // As an earlier release has stored it.
    drop(api.node.cluster().put(set.resources).await);

    let barn = api.token("barn", "admin", Some("barn")).await;
    let alerts = async |token: &str| {
        let overview = api
            .as_bearer(token, "GET", "/v1/overview", "", "")
            .await
            .json();
        let all = overview["alerts"].as_array().cloned().unwrap_or_default();
        all.into_iter()
            .filter(|alert| alert["kind"] == "flow")
            .collect::<Vec<_>>()
    };
    let what = "steps[0].gather.2: `numbr:112` is not a valid target; correct that step";
    let expected = [json!({"level": "bad", "kind": "flow", "name": "menu", "what": what})];
    assert_eq!(alerts("secret").await, expected);
    assert_eq!(alerts(&token).await, expected);
    assert!(alerts(&barn).await.is_empty());
    assert!(
        api.get("/metrics")
            .await
            .body
            .contains("banyan_flow_broken{flow=\"menu\"} 1\n")
    );

    let again = api
        .request("POST", "/v1/apply", "application/toml", file)
        .await;
    assert!(
        again.status == 200 && again.body.contains("warning: `numbr:112`"),
        "{}",
        again.body
    );
    let corrected = json!({"steps": [{"gather": {"2": "number:112"}}]});
    assert_eq!(
        edit(&api, &token, "/v1/flows/menu", corrected).await.status,
        200
    );
    assert!(alerts("secret").await.is_empty());
}

#[tokio::test]
async fn flows_that_name_each_other_come_and_go_one_by_one_while_no_call_reaches_them() {
    let (api, _) = start_api().await;
    let put = async |name: &str, next: &str| {
        let flow = json!({"name": name, "steps": [{"gather": {"1": format!("flow:{next}")}}]});
        api.request(
            "PUT",
            &format!("/v1/flows/{name}"),
            "application/json",
            &flow.to_string(),
        )
        .await
    };
    let deliver = async |target: &str| {
        edit(&api, "secret", NUMBER, json!({"delivery": [target]}))
            .await
            .status
    };
    let delete = async |name: &str| {
        api.request("DELETE", &format!("/v1/flows/{name}"), "text/plain", "")
            .await
    };

    let first = put("main", "sales").await;
    assert!(
        first.status == 200 && first.body.contains("warning: there is no flow `sales`"),
        "{}",
        first.body
    );
    assert_eq!(deliver("flow:main").await, 422);
    assert_eq!(put("sales", "gone").await.status, 200);
    assert_eq!(deliver("flow:main").await, 422);
    assert_eq!(put("sales", "main").await.status, 200);

    assert_eq!(deliver("flow:main").await, 200);
    assert_eq!(put("sales", "gone").await.status, 422);
    assert_eq!(delete("sales").await.status, 409);

    assert_eq!(deliver("account:1").await, 200);
    assert!(
        delete("main")
            .await
            .body
            .contains("flow sales still names flow main")
    );
    assert_eq!(delete("sales").await.status, 200);
}
