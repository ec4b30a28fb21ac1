//! The codes and field paths of errors, and what every route of the OpenAPI document has in common.

use serde_json::{Value, json};

use super::{FILE, TestApi};

/// The status, the code and the paths of the fields.
async fn refusal(api: &TestApi, method: &str, path: &str, body: &str) -> Value {
    let problem = api
        .request(method, path, "application/json", body)
        .await
        .json();
    assert!(
        problem["detail"]
            .as_str()
            .is_some_and(|detail| !detail.is_empty()),
        "{path}: {problem}"
    );
    let fields = problem["fields"].as_array().into_iter().flatten();
    json!([
        problem["status"],
        problem["error_code"],
        fields.map(|field| &field["path"]).collect::<Vec<_>>()
    ])
}

#[tokio::test]
async fn an_error_has_its_code_and_names_its_field() {
    let api = TestApi::start(None, 0).await;
    api.agreed().await;
    for (path, body, code, field) in [
        ("/v1/tokens", "{}", "invalid_field", Some("name")),
        (
            "/v1/tokens",
            r#"{"name": "a", "role": 1}"#,
            "invalid_field",
            Some("role"),
        ),
        (
            "/v1/tokens",
            r#"{"name": "a", "role": "king"}"#,
            "invalid_field",
            Some("role"),
        ),
        (
            "/v1/tokens",
            r#"{"name": "a", "name": "b"}"#,
            "invalid_field",
            Some("name"),
        ),
        (
            "/v1/tokens",
            r#"{"name": "a", "role": "read", "until": "1d"}"#,
            "invalid_field",
            Some("until"),
        ),
        (
            "/v1/numbers/delete",
            r#"{"numbers": ["+3120", 7]}"#,
            "invalid_field",
            Some("numbers[1]"),
        ),
        (
            "/v1/calls/1/play",
            r#"{"prompt": "a.wav", "leg": "left"}"#,
            "invalid_field",
            Some("leg"),
        ),
        (
            "/v1/tokens",
            r#"{"name": "a", "role": "read"} x"#,
            "malformed_body",
            None,
        ),
        ("/v1/tokens", "name=a", "malformed_body", None),
        ("/v1/tokens", "7", "malformed_body", None),
        (
            "/v1/apply?dry_run=perhaps",
            "{}",
            "invalid_parameter",
            Some("dry_run"),
        ),
        (
            "/v1/apply?dry_run=true&dry_run=false",
            "{}",
            "invalid_parameter",
            Some("dry_run"),
        ),
        (
            "/v1/apply?dryrun=true",
            "{}",
            "unknown_parameter",
            Some("dryrun"),
        ),
        (
            "/v1/calls",
            r#"{"trunk": "a", "from": "1", "to": "2"}"#,
            "idempotency_key_missing",
            None,
        ),
    ] {
        assert_eq!(
            refusal(&api, "POST", path, body).await,
            json!([400, code, field.as_slice()]),
            "{path} {body}"
        );
    }
    for (path, expected) in [
        (
            "/v1/cdrs?since=yesterday",
            json!([400, "invalid_parameter", ["since"]]),
        ),
        (
            "/v1/nodes?after=x",
            json!([400, "invalid_parameter", ["after"]]),
        ),
        ("/v1/trunks/nobody", json!([404, "not_found", []])),
        ("/nothing", json!([404, "unknown_route", []])),
        ("/v1/apply", json!([405, "method_not_allowed", []])),
    ] {
        assert_eq!(refusal(&api, "GET", path, "").await, expected, "{path}");
    }
}

#[tokio::test]
async fn the_mistakes_of_a_resource_in_json_name_their_fields() {
    let api = TestApi::start(None, 0).await;
    let targets = r#"{"name": "a", "delivery": {"targets": ["sip:192.0.2.1", "nonsense"]}, "limits": {"concurent": 1}}"#;
    let file = format!(r#"{{"trunk": [{{"name": "b"}}, {targets}]}}"#);
    for (method, path, body, fields) in [
        (
            "PUT",
            "/v1/trunks/a",
            targets,
            vec!["delivery.targets[1]", "limits.concurent"],
        ),
        ("PUT", "/v1/trunks/a", "{}", vec!["name"]),
        (
            "PUT",
            "/v1/trunks/a",
            r#"{"name": "a", "tenant": "nobody"}"#,
            vec!["tenant"],
        ),
        (
            "POST",
            "/v1/apply",
            &file,
            vec!["trunk[1].delivery.targets[1]", "trunk[1].limits.concurent"],
        ),
    ] {
        assert_eq!(
            refusal(&api, method, path, body).await,
            json!([422, "invalid_file", fields]),
            "{body}"
        );
    }
}

#[tokio::test]
async fn an_error_does_not_repeat_a_password() {
    let api = TestApi::start(None, 0).await;
    for body in [r#"{"name": "anna", "password": 31415926}"#, r#""31415926""#] {
        let response = api
            .request("POST", "/v1/session", "application/json", body)
            .await;
        assert!(
            response.status == 400 && !response.body.contains("31415926"),
            "{}",
            response.body
        );
    }
}

/// Each operation of the document, as its method, a path that it serves, and its description.
async fn operations(api: &TestApi) -> Vec<(String, String, Value)> {
    let document = api.get("/openapi.json").await.json();
    let mut all = Vec::new();
    for (path, methods) in document["paths"].as_object().expect("paths") {
        for (method, operation) in methods.as_object().expect("methods") {
            all.push((
                method.to_uppercase(),
                path.replace(['{', '}'], ""),
                operation.clone(),
            ));
        }
    }
    assert!(all.len() > 130, "{}", all.len());
    all
}

#[tokio::test]
async fn changes_and_filters_refuse_an_unknown_parameter_and_other_reads_ignore_it() {
    let api = TestApi::start(None, 0).await;
    assert_eq!(
        api.request(
            "POST",
            "/v1/apply",
            "application/toml",
            "[[tenant]]\nname = \"name\"\n"
        )
        .await
        .status,
        200
    );
    for (method, path, operation) in operations(&api).await {
        let mut parameters = operation["parameters"].as_array().into_iter().flatten();
        let has_query = parameters.any(|parameter| parameter["in"] == "query");
        let is_lenient = LENIENT_READS
            .iter()
            .any(|id| operation["operationId"] == *id);
        if method == "GET" && (!has_query || is_lenient) {
            let with_query = api.get(&format!("{path}?_=1")).await;
            assert_eq!(with_query.status, api.get(&path).await.status, "{path}");
        } else if path.starts_with("/v1/") {
            let found = refusal(&api, &method, &format!("{path}?dryrun=true"), "").await;
            assert_eq!(
                found,
                json!([400, "unknown_parameter", ["dryrun"]]),
                "{method} {path}"
            );
        }
    }
    assert_eq!(api.get("/v1/tenants/name").await.status, 200);
    assert_eq!(api.get("/livez?verbose").await.status, 200);
}

#[tokio::test]
async fn every_route_demands_the_right_that_the_document_states() {
    const ROLES: [&str; 3] = ["read", "operate", "admin"];
    let api = TestApi::start(Some("secret"), 100_000).await;
    api.agreed().await;
    assert_eq!(
        api.request("POST", "/v1/apply", "application/toml", FILE)
            .await
            .status,
        200
    );
    let mut tokens = Vec::new();
    for role in ROLES {
        tokens.push(api.token(role, role, None).await);
    }
    let tenants = api.token("house", "admin", Some("house")).await;
    for (method, path, operation) in operations(&api).await {
        let Some(needed) = ROLES.iter().position(|role| operation["x-role"] == *role) else {
            continue;
        };
        // The unknown parameter keeps a request from changing anything.
        let path = format!("{path}?unknown");
        let status = async |token: &str| api.as_bearer(token, &method, &path, "", "").await.status;
        assert_eq!(status("guess").await, 401, "{method} {path}");
        if operation["operationId"] != "get_recording" {
            for (role, token) in tokens.iter().enumerate() {
                assert_eq!(
                    status(token).await == 403,
                    role < needed,
                    "{method} {path} as {}",
                    ROLES[role]
                );
            }
            assert_eq!(
                status(&tenants).await == 403,
                operation["x-tenants"] == false,
                "{method} {path}"
            );
        }
    }
}

#[tokio::test]
async fn every_list_takes_a_limit_and_its_pages_have_each_item_once() {
    let api = TestApi::start(None, 1_000).await;
    api.agreed().await;
    for (method, path, operation) in operations(&api).await {
        let has = |name: &str| {
            operation["parameters"]
                .as_array()
                .is_some_and(|all| all.iter().any(|one| one["name"] == name))
        };
        if operation["operationId"]
            .as_str()
            .is_some_and(|id| id.starts_with("list_"))
        {
            assert!(
                has("limit") && (has("after") || path == "/v1/queues"),
                "{method} {path}"
            );
        }
    }
    let names = ["a", "a-b", "b"];
    for name in names {
        let tenant = format!("[[tenant]]\nname = \"{name}\"\n");
        assert_eq!(
            api.request("POST", "/v1/apply", "application/toml", &tenant)
                .await
                .status,
            200
        );
        api.token(name, "read", None).await;
    }
    for (list, key) in [("balances", "tenant"), ("tokens", "name")] {
        let first = api.get(&format!("/v1/{list}?limit=2")).await.json();
        // Release 0.4 has declared the `next` of tokens as an integer.
        let next = match list {
            "tokens" => first["next"].as_u64().unwrap().to_string(),
            _ => first["next"].as_str().unwrap().to_owned(),
        };
        let second = api
            .get(&format!("/v1/{list}?limit=2&after={next}"))
            .await
            .json();
        let items = [&first, &second]
            .into_iter()
            .flat_map(|page| page["items"].as_array().unwrap());
        assert_eq!(
            items.map(|item| &item[key]).collect::<Vec<_>>(),
            names,
            "{list}"
        );
        assert_eq!(second["next"], Value::Null);
    }
}

/// The reads with parameters that also accept unknown ones.
const LENIENT_READS: [&str; 8] = [
    "get_recording",
    "get_way",
    "list_certificates",
    "list_homes",
    "list_nodes",
    "list_queues",
    "list_refused",
    "list_tokens",
];
