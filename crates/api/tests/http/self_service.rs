//! What a tenant's administrator adds and removes, and what the provider's files do to its changes.

use serde_json::{Value, json};

use super::flows::{NUMBER, edit, start_api};
use super::{Response, TestApi};

/// The administrator of `house`, which has one token, one flow and one schedule at first.
struct Administrator {
    api: TestApi,
    token: String,
}

impl Administrator {
    async fn allowed(limits: &str) -> Administrator {
        let (api, token) = start_api().await;
        api.applied(&format!(
            "[[tenant]]\nname = 'house'\nself_service = {{ {limits} }}"
        ))
        .await;
        Administrator { api, token }
    }

    /// Sends a request such as `GET users`, and checks its status.
    async fn send(&self, request: &str, body: Value, status: u16) -> Value {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let text = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let kind = "Content-Type: application/json\r\n";
        let path = format!("/v1/{path}");
        let response = self
            .api
            .as_bearer(&self.token, method, &path, kind, &text)
            .await;
        assert_eq!(
            response.status, status,
            "{request} {text}: {}",
            response.body
        );
        response.json()
    }

    async fn ask(&self, request: &str, status: u16) -> Value {
        self.send(request, Value::Null, status).await
    }

    async fn apply(&self, file: &str) -> Response {
        self.api
            .as_bearer(&self.token, "POST", "/v1/apply", "", file)
            .await
    }

    async fn provider_adds(&self, kind: &str, body: Value) -> Value {
        let path = format!("/v1/{kind}");
        let made = self
            .api
            .request("POST", &path, "application/json", &body.to_string())
            .await;
        assert_eq!(made.status, 200, "{}", made.body);
        made.json()
    }
}

fn account(name: &str) -> Value {
    json!({"name": name, "role": "admin"})
}

fn flow(name: &str, target: &str) -> String {
    format!("[[flow]]\nname = '{name}'\nsteps = [{{ connect = '{target}' }}]\n")
}

#[tokio::test]
async fn each_kind_needs_the_providers_permission() {
    for limits in ["", "schedules = 5"] {
        let admin = Administrator::allowed(limits).await;
        admin.send("POST users", account("house:anna"), 403).await;
        admin.send("POST tokens", account("house.crm"), 403).await;
        for request in [
            "GET users",
            "GET tokens",
            "DELETE tokens/own",
            "DELETE flows/menu",
            "DELETE trunks/t",
        ] {
            admin.ask(request, 403).await;
        }
        assert_eq!(
            admin.apply(&flow("house.new", "account:1")).await.status,
            403
        );
        let raised = "[[tenant]]\nname = 'house'\nself_service.flows = 9";
        assert_eq!(admin.apply(raised).await.status, 403);
    }
}

#[tokio::test]
async fn a_tenant_manages_only_its_own_users_and_tokens() {
    let admin = Administrator::allowed("users = 1, tokens = 2").await;
    for (kind, own, count) in [
        ("users", "house:anna@example.net", 1),
        ("tokens", "house.crm", 2),
    ] {
        let post = format!("POST {kind}");
        let other = json!({"name": "farmer", "role": "read", "tenant": "barn"});
        admin.provider_adds(kind, other).await;
        admin.provider_adds(kind, account("staff")).await;
        let unused = admin.send(&post, account("nobody"), 403).await;
        for name in ["farmer", "staff"] {
            assert_eq!(admin.send(&post, account(name), 403).await, unused);
            admin.ask(&format!("GET {kind}/{name}"), 404).await;
            admin
                .send(&format!("PATCH {kind}/{name}"), json!({}), 404)
                .await;
            admin.ask(&format!("DELETE {kind}/{name}"), 404).await;
        }
        for (key, value) in [("tenant", json!("barn")), ("play_recordings", json!(true))] {
            let mut body = account(own);
            body[key] = value;
            admin.send(&post, body, 403).await;
        }
        assert_eq!(
            admin.send(&post, account(own), 200).await["tenant"],
            "house"
        );
        let listed = admin.ask(&format!("GET {kind}"), 200).await;
        assert_eq!(listed["items"].as_array().map(Vec::len), Some(count));
        let next = account(&format!("{own}2"));
        admin.send(&post, next.clone(), 409).await;
        admin.ask(&format!("DELETE {kind}/{own}"), 200).await;
        admin.send(&post, next, 200).await;
    }
}

#[tokio::test]
async fn a_tenant_gains_no_right_and_no_time_through_a_new_secret() {
    let mut admin = Administrator::allowed("users = 9, tokens = 9").await;
    let listener =
        json!({"name": "eve", "role": "read", "tenant": "house", "play_recordings": true});
    admin.provider_adds("users", listener).await;
    let reset = json!({"reset_password": true});
    admin.send("PATCH users/eve", reset.clone(), 403).await;
    admin
        .send("PATCH users/eve", json!({"play_recordings": false}), 200)
        .await;
    admin.send("PATCH users/eve", reset.clone(), 200).await;

    let brief = json!({"name": "brief", "role": "admin", "tenant": "house", "expires": "1d", "play_recordings": true});
    let brief = admin.provider_adds("tokens", brief).await;
    admin.token = brief["secret"].as_str().unwrap().to_owned();
    admin.send("PATCH users/eve", reset, 403).await;
    admin.send("POST users", account("house:anna"), 403).await;
    admin
        .send("PATCH users/eve", json!({"role": "admin"}), 403)
        .await;
    let longer = json!({"name": "house.crm", "role": "read", "expires": "2d"});
    admin.send("POST tokens", longer, 403).await;
    let player = json!({"name": "house.crm", "role": "read", "play_recordings": true});
    let made = admin.send("POST tokens", player, 200).await;
    assert_eq!(made["expires_at"], brief["expires_at"]);
    assert_eq!(made["play_recordings"], true);

    let lasting = json!({"name": "lasting", "role": "read", "tenant": "house"});
    admin.provider_adds("tokens", lasting).await;
    admin.send("POST tokens", account("house.short"), 200).await;
    for (path, status) in [
        ("users/eve", 403),
        ("tokens/lasting", 403),
        ("tokens/house.short", 200),
    ] {
        admin
            .send(
                &format!("PATCH {path}"),
                json!({"play_recordings": true}),
                status,
            )
            .await;
    }
}

#[tokio::test]
async fn a_new_flow_has_the_restrictions_of_a_changed_one() {
    let admin = Administrator::allowed("flows = 2, schedules = 2").await;
    for (file, status) in [
        (flow("theirs", "account:1"), 403),
        (flow("unused", "account:1"), 403),
        (flow("house.north.menu", "account:1"), 403),
        (flow("house.new", "account:1") + "tenant = 'barn'", 403),
        (
            flow("house.new", "account:1") + "fallout_via = 'gateway:own'",
            403,
        ),
        (flow("house.new", "sip:127.0.0.9"), 403),
        (flow("house.new", "trunk:b:204"), 422),
        (flow("house.new", "flow:shared"), 422),
        (flow("house.new", "account:1 during harvest"), 422),
    ] {
        let response = admin.apply(&file).await;
        assert_eq!(response.status, status, "{file}: {}", response.body);
        assert!(!response.body.contains("barn"), "{}", response.body);
    }
    let file = flow("house.new", "account:1")
        + "[[schedule]]\nname = 'house.open'\ntime_zone = 'UTC'\n\
           [[number]]\ne164 = '+31201234567'\ntrunk = 't'\ndelivery = ['flow:house.new during house.open']";
    for change in ["created", "unchanged"] {
        let response = admin.apply(&file).await;
        assert_eq!(
            response.json()["results"][1]["change"],
            change,
            "{}",
            response.body
        );
    }
    admin.ask("DELETE flows/house.new", 409).await;
    edit(&admin.api, &admin.token, NUMBER, json!({"delivery": []})).await;
    admin.ask("DELETE flows/house.new", 200).await;
    admin.ask("DELETE flows/theirs", 404).await;
    admin.ask("GET deletions/flows/shared", 404).await;
    admin
        .api
        .applied(&flow("shared", "account:1 during house.open"))
        .await;
    let refused = admin.ask("DELETE schedules/house.open", 409).await;
    assert!(!refused.to_string().contains("shared"), "{refused}");
}

#[tokio::test]
async fn concurrent_requests_add_no_more_flows_than_allowed() {
    let admin = Administrator::allowed("flows = 3").await;
    let files = ["house.a", "house.b", "house.c", "house.d"].map(|name| flow(name, "account:1"));
    let responses = futures::future::join_all(files.iter().map(|file| admin.apply(file))).await;
    let mut statuses: Vec<u16> = responses.iter().map(|response| response.status).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 200, 409, 409]);
}

#[tokio::test]
async fn apply_names_the_tenants_changes_that_it_overwrites() {
    let admin = Administrator::allowed("").await;
    let trunk = "[[trunk]]\nname = 't'\ntenant = 'house'\n";
    let edited = format!(
        "{trunk}delivery.targets = ['sip:127.0.0.8']\naccount = [{{ username = 'pbx', password = 'very-secret' }}]\n"
    );
    assert_eq!(admin.apply(&edited).await.status, 200);
    let warning =
        "trunk t: this overwrites what tenant `house` has set: `account`, `delivery.targets`";
    let with_limit = format!("{edited}limits.concurrent = 5");
    for (query, file, status, is_named) in [
        ("?overwrite=false", with_limit.as_str(), 200, false),
        ("?dry_run=true", trunk, 200, true),
        ("?overwrite=false", trunk, 409, true),
        ("", trunk, 200, true),
        // The values are the provider's again.
        ("?overwrite=false", edited.as_str(), 200, false),
    ] {
        let path = format!("/v1/apply{query}");
        let response = admin
            .api
            .request("POST", &path, "application/toml", file)
            .await;
        assert_eq!(
            (response.status, response.body.contains(warning)),
            (status, is_named),
            "{query} {file}: {}",
            response.body
        );
    }
}
