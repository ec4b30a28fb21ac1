//! Filters and deletion of numbers, notes, suspension and block lists, for the provider and for a tenant.

use serde_json::{Value, json};

use super::{Response, TestApi};

const JSON: &str = "Content-Type: application/json\r\n";

fn column(response: &Response, key: &str) -> String {
    let items = response.json()["items"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    items
        .iter()
        .filter_map(|item| item[key].as_str())
        .collect::<Vec<_>>()
        .join(" ")
}

impl TestApi {
    pub(super) async fn applied(&self, file: &str) -> Value {
        let applied = self
            .request("POST", "/v1/apply", "application/toml", file)
            .await;
        assert_eq!(applied.status, 200, "{}", applied.body);
        applied.json()
    }
}

#[tokio::test]
async fn a_national_number_is_blocked_in_the_country_of_the_lists_tenant() {
    let api = TestApi::shared().await;
    let entry = "/v1/blocklists/callers/06%201111%206666";
    let global = api.request("PUT", entry, "text/plain", "").await;
    assert!(
        global.body.contains("write +31612345678"),
        "{}",
        global.body
    );
    api.request("PUT", &format!("{entry}?tenant=house"), "text/plain", "")
        .await;
    let prefix = "/v1/blocklists/callers/882*?tenant=house";
    assert_eq!(
        api.request("PUT", prefix, "text/plain", "").await.status,
        400
    );
    let list = api.get("/v1/blocklists/callers?tenant=house").await;
    assert_eq!(column(&list, "entry"), "+31611116666");
}

#[tokio::test]
async fn numbers_are_filtered_and_deleted_all_or_none() {
    let api = TestApi::shared().await;
    let file = "[[trunk]]\nname = 't'\ntenant = 'house'\ndefault_caller_id = '+31205550150'\n\
                [[number]]\ne164 = '+31205550100'\nlast = '+31205550199'\ntrunk = 't'\n[[number]]\ne164 = '+31305550100'\n";
    api.applied(file).await;
    let listed =
        async |query: &str| column(&api.get(&format!("/v1/numbers?{query}")).await, "e164");
    assert_eq!(listed("trunk=t").await, "+31201234567 +31205550100");
    assert_eq!(listed("prefix=+3120&tenant=barn").await, "+31207654321");
    assert_eq!(listed("unassigned=true").await, "+31305550100");
    let delete = async |body: Value| {
        api.request(
            "POST",
            "/v1/numbers/delete",
            "application/json",
            &body.to_string(),
        )
        .await
    };
    for (body, status) in [
        (json!({}), 400),
        (json!({"trunk": "tt"}), 404),
        (json!({"numbers": ["+31201234567", "+31999999999"]}), 404),
        (json!({"numbers": ["+31205550150"]}), 409),
        (json!({"prefix": "+3120555010"}), 409),
    ] {
        assert_eq!(delete(body.clone()).await.status, status, "{body}");
    }
    let warning = "trunk `t` still presents +31205550150: change its `default_caller_id`";
    let expected = json!({"deleted": ["+31201234567", "+31205550100"], "warnings": [warning]});
    assert_eq!(delete(json!({"trunk": "t"})).await.json(), expected);
    assert_eq!(listed("").await, "+31207654321 +31305550100");
}

#[tokio::test]
async fn a_tenant_neither_sees_a_note_nor_lifts_a_suspension() {
    let api = TestApi::shared().await;
    let file = "[[trunk]]\nname = 't'\ntenant = 'house'\nnote = 'pays late'\n";
    api.applied(file).await;
    let suspended = api
        .request(
            "POST",
            "/v1/trunks/t/suspend?hang_up=true",
            "application/json",
            "{}",
        )
        .await
        .json();
    assert_eq!(
        (&suspended["suspended"], &suspended["hang_up"]),
        (&json!(true), &json!(true))
    );
    let token = api.token("house", "admin", Some("house")).await;
    let request =
        async |method, path, body: &str| api.as_bearer(&token, method, path, JSON, body).await;
    for path in [
        "/v1/trunks",
        "/v1/trunks/t",
        "/v1/trunks?format=toml",
        "/v1/trunks/t?describe=true",
    ] {
        assert!(api.get(path).await.body.contains("pays late"), "{path}");
        let shown = request("GET", path, "").await;
        assert!(
            shown.status == 200 && !shown.body.contains("pays late"),
            "{path}"
        );
    }
    let mut trunk = json!({"name": "t", "tenant": "house", "suspended": true, "hang_up": true, "media": {"codecs": ["PCMA"]}});
    assert!(
        !request("PUT", "/v1/trunks/t?dry_run=true", &trunk.to_string())
            .await
            .body
            .contains("note")
    );
    assert_eq!(
        request("PUT", "/v1/trunks/t", &trunk.to_string())
            .await
            .status,
        200
    );
    assert_eq!(api.get("/v1/trunks/t").await.json()["note"], "pays late");
    trunk["suspended"] = false.into();
    assert_eq!(
        request("PUT", "/v1/trunks/t", &trunk.to_string())
            .await
            .status,
        403
    );
    assert_eq!(
        request("POST", "/v1/trunks/t/resume", "{}").await.status,
        403
    );
    assert!(
        api.applied(file).await["warnings"]
            .to_string()
            .contains("is suspended, and this resumes it")
    );
}

#[tokio::test]
async fn a_block_list_is_loaded_paged_and_kept_apart_from_those_of_tenants() {
    let api = TestApi::shared().await;
    let load = async |query: &str, text: &str| {
        api.request(
            "POST",
            &format!("/v1/blocklists/callers{query}"),
            "text/plain",
            text,
        )
        .await
    };
    let file = (0..5_000)
        .map(|n| format!("+3161{n:07}"))
        .collect::<Vec<_>>()
        .join("\n");
    assert_eq!(load("", &format!("{file}\nx")).await.status, 422);
    let skipping = "?skip_bad_rows=true&dry_run=true";
    let skipped = load(skipping, &format!("{file}\nx")).await.json();
    assert_eq!(skipped["added"], 5_000);
    assert_eq!(skipped["skipped"], 1);
    assert_eq!(load(skipping, "+x\n").await.status, 422);
    assert_eq!(load("?dry_run=true", &file).await.json()["added"], 5_000);
    assert_eq!(
        load("", &file).await.json(),
        json!({"added": 5_000, "removed": 0, "total": 5_000})
    );
    let page = api
        .get("/v1/blocklists/callers?limit=2&after=%2B31610004000")
        .await;
    assert_eq!(
        (column(&page, "entry"), page.json()["next"].clone()),
        (
            "+31610004001 +31610004002".to_owned(),
            json!("+31610004002")
        )
    );
    let replaced = load("?mode=replace", "+31610000007\n+316*\n").await.json();
    assert_eq!(replaced, json!({"added": 1, "removed": 4_999, "total": 2}));
    assert_eq!(load("?mode=replace", "").await.status, 400);
    assert_eq!(
        column(
            &api.get("/v1/blocklists/callers?number=31610000007").await,
            "entry"
        ),
        "+316* +31610000007"
    );

    let token = api.token("house", "admin", Some("house")).await;
    let request = async |method, path| api.as_bearer(&token, method, path, "", "").await;
    assert_eq!(
        request("PUT", "/v1/blocklists/callers/+49*").await.json()["total"],
        1
    );
    assert_eq!(
        request("DELETE", "/v1/blocklists/callers/+316*")
            .await
            .json()["removed"],
        0
    );
    assert_eq!(
        request("PUT", "/v1/blocklists/callers/+49*?tenant=barn")
            .await
            .status,
        404
    );
    assert_eq!(
        column(&request("GET", "/v1/blocklists/callers").await, "entry"),
        "+49*"
    );
    assert_eq!(
        column(
            &api.get("/v1/blocklists/callers?tenant=house").await,
            "entry"
        ),
        "+49*"
    );
    assert_eq!(api.get("/v1/blocklists/callers").await.json()["total"], 2);
}

impl TestApi {
    async fn assign(&self, body: Value) -> Response {
        let body = body.to_string();
        self.request("POST", "/v1/numbers/assign", "application/json", &body)
            .await
    }

    /// Each entry of the numbers that begin with +3130, as `FIRST LAST TRUNK` without that prefix.
    async fn entries(&self) -> Vec<String> {
        let list = self.get("/v1/numbers?prefix=3130").await.json();
        let mut entries = Vec::new();
        for item in list["items"].as_array().expect("a list") {
            let words = ["e164", "last", "trunk"].map(|key| item[key].as_str().unwrap_or("-"));
            entries.push(words.join(" ").replace("+3130", ""));
        }
        entries
    }
}

#[tokio::test]
async fn any_number_of_a_block_in_stock_is_assigned_alone() {
    let api = TestApi::shared().await;
    api.applied(
        "[[number]]\ne164 = '+31305550100'\nlast = '+31305550104'\nextension_digits = 2\ndisplay_name = 'Stock'\n\
         [[number]]\ne164 = '+31305550200'\nlast = '+31305550299'\n",
    )
    .await;
    let rest = "5550200 5550299 -";
    for (number, trunk, expected) in [
        (
            "+31 30 555 0101",
            "b",
            vec!["5550100 5550104 -", "5550101 - b", rest],
        ),
        // The block must not begin at the number that is sold already.
        (
            "+31305550100",
            "t",
            vec!["5550100 - t", "5550101 - b", "5550102 5550104 -", rest],
        ),
    ] {
        let response = api.assign(json!({"number": number, "trunk": trunk})).await;
        assert_eq!(response.status, 200, "{}", response.body);
        assert!(!response.body.contains("is removed"), "{}", response.body);
        assert_eq!(api.entries().await, expected);
    }
    for (number, label) in [("0100", Value::Null), ("0102", json!("Stock"))] {
        let entry = api
            .get(&format!("/v1/numbers/+3130555{number}"))
            .await
            .json();
        assert_eq!(
            (&entry["extension_digits"], &entry["display_name"]),
            (&json!(2), &label)
        );
    }

    for (number, trunk, status, cause) in [
        ("+31305550101", "t", 409, "trunk b has it"),
        ("+31305550105", "t", 400, "is not in stock"),
        ("030 555 0102", "t", 400, "international form"),
        ("+313055501021", "t", 400, "extension digits"),
        ("+31305550102", "tt", 400, "no trunk is called tt"),
    ] {
        let response = api.assign(json!({"number": number, "trunk": trunk})).await;
        assert_eq!(response.status, status, "{}", response.body);
        assert!(response.body.contains(cause), "{}", response.body);
    }
    let house = api.token("house", "admin", Some("house")).await;
    let own = json!({"number": "+31305550102", "trunk": "t"}).to_string();
    let refused = api
        .as_bearer(&house, "POST", "/v1/numbers/assign", JSON, &own)
        .await;
    assert_eq!(refused.status, 403);

    for number in ["+31305550102", "+31305550103", "+31305550104"] {
        api.assign(json!({"number": number, "trunk": "t"})).await;
    }
    api.assign(json!({"number": "+31305550250", "trunk": "b", "whole_block": true}))
        .await;
    assert_eq!(
        api.entries().await[2..],
        [
            "5550102 - t",
            "5550103 - t",
            "5550104 - t",
            "5550200 5550299 b"
        ]
    );
}

#[tokio::test]
async fn a_number_that_two_request_at_once_is_assigned_once() {
    let api = TestApi::shared().await;
    api.applied("[[number]]\ne164 = '+31305550100'\nlast = '+31305550109'\n")
        .await;
    let assign = |number: &str, trunk: &str| api.assign(json!({"number": number, "trunk": trunk}));
    let (one, other, neighbour) = tokio::join!(
        assign("+31305550100", "t"),
        assign("+31305550100", "b"),
        assign("+31305550101", "b")
    );
    let winner = match (one.status, other.status, neighbour.status) {
        (200, 409, 200) => "5550100 - t",
        (409, 200, 200) => "5550100 - b",
        statuses => panic!("{statuses:?}"),
    };
    assert_eq!(
        api.entries().await,
        [winner, "5550101 - b", "5550102 5550109 -"]
    );
}
