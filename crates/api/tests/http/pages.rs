//! The requests with which a client shows a part of something large.

use serde_json::{Value, json};

use super::{Response, TestApi, recorded};

const RESOURCES: &str = "[[tenant]]\nname = 'a'\n[[tenant]]\nname = 'b'\n\
    [[tariff]]\nname = 'nl'\ncurrency = 'EUR'\ntrunk_fee = '5'\nrates = [\
    { prefix = '+31', per_minute = '0.01', destination = 'Netherlands' }, { prefix = '+316', per_minute = '0.05' },\
    { prefix = '+49', per_minute = '0.02' }]\n\
    [[trunk]]\nname = 'one'\ntenant = 'a'\ntariff = 'nl'\ndisplay_name = 'Café Noord'\nlimits.concurrent = 5\n\
    [[trunk]]\nname = 'two'\ntenant = 'a'\n[[trunk]]\nname = 'three'\ntenant = 'b'\n\
    [[number]]\ne164 = '+3120001'\ntrunk = 'two'\n[[number]]\ne164 = '+3120002'\ntrunk = 'three'\n\
    [[number]]\ne164 = '+3120003'\ntrunk = 'one'\n";

async fn start_api() -> TestApi {
    let api = TestApi::start(Some("secret"), 1_000).await;
    let applied = api
        .request("POST", "/v1/apply", "application/toml", RESOURCES)
        .await;
    assert_eq!(applied.status, 200, "{}", applied.body);
    api
}

/// One field of each item.
fn column(response: &Response, key: &str) -> String {
    let items = response.json()["items"].take();
    let texts: Vec<String> = items
        .as_array()
        .expect(&response.body)
        .iter()
        .map(|item| item[key].to_string())
        .collect();
    texts.join(" ").replace('"', "")
}

#[tokio::test]
async fn lists_are_searched_and_brief() {
    let api = start_api().await;
    assert_eq!(
        column(&api.get("/v1/trunks?search=CAF%C3%89").await, "name"),
        "one"
    );
    assert_eq!(
        column(&api.get("/v1/trunks?tenant=a").await, "name"),
        "one two"
    );
    assert_eq!(
        column(&api.get("/v1/numbers?tenant=a").await, "e164"),
        "+3120001 +3120003"
    );
    assert_eq!(
        column(&api.get("/v1/balances?tenants=b").await, "tenant"),
        "b"
    );
    let expected = json!({"name": "one", "display_name": "Café Noord", "tenant": "a", "tariff": "nl", "limits": {"concurrent": 5}});
    assert_eq!(api.get("/v1/trunks/one?brief=true").await.json(), expected);
}

#[tokio::test]
async fn rates_are_read_by_page_and_changed_one_at_a_time() {
    let api = start_api().await;
    let rates = async |query: &str| api.get(&format!("/v1/tariffs/nl/rates?{query}")).await;
    assert_eq!(
        (
            column(&rates("limit=2").await, "prefix"),
            &rates("limit=2").await.json()["next"]
        ),
        ("+31 +316".into(), &json!(2))
    );
    for (query, expected) in [
        ("after=2", "+49"),
        ("search=0031612345678", "+31 +316"),
        ("search=nether", "+31"),
    ] {
        assert_eq!(column(&rates(query).await, "prefix"), expected, "{query}");
    }
    let amend = async |query: &str, body: Value| {
        api.request(
            "PATCH",
            &format!("/v1/tariffs/nl/rates?{query}"),
            "application/json",
            &body.to_string(),
        )
        .await
    };
    let change = json!({"number_fee": "1", "rates": [{"prefix": "+316", "per_minute": "0.07"}, {"prefix": "+1", "per_minute": "0.03"}]});
    let preview = amend("dry_run=true", change.clone()).await.json();
    let keys: Vec<&Value> = preview["results"][0]["differences"]
        .as_array()
        .unwrap()
        .iter()
        .map(|difference| &difference["key"])
        .collect();
    assert_eq!(keys, ["number_fee", "rates.+316", "rates.+1"]);
    assert_eq!(column(&rates("").await, "per_minute"), "0.01 0.05 0.02");
    assert_eq!(amend("", change).await.status, 200);
    assert_eq!(
        amend(
            "remove=true",
            json!({"rates": [{"prefix": "+49", "per_minute": "0"}]})
        )
        .await
        .status,
        200
    );
    assert_eq!(
        amend("", json!({"rates": [{"prefix": "+44"}]}))
            .await
            .status,
        422
    );
    let after = rates("").await;
    assert_eq!(column(&after, "per_minute"), "0.01 0.07 0.03");
    assert_eq!(
        [
            &after.json()["tariff"]["trunk_fee"],
            &after.json()["tariff"]["number_fee"]
        ],
        ["5", "1"]
    );
}

#[tokio::test]
async fn a_tenant_reads_only_the_tariffs_of_its_trunks() {
    let api = start_api().await;
    for (tenant, status) in [("a", 200), ("b", 404)] {
        let token = json!({"name": tenant, "role": "read", "tenant": tenant}).to_string();
        let secret = api
            .request("POST", "/v1/tokens", "application/json", &token)
            .await
            .json()["secret"]
            .take();
        for path in ["/v1/tariffs/nl/rates", "/v1/trunks/one/pbx"] {
            let head = format!(
                "Host: a\r\nAuthorization: Bearer {}\r\nConnection: close",
                secret.as_str().unwrap()
            );
            assert_eq!(
                api.raw(&format!("GET {path} HTTP/1.1\r\n{head}\r\n\r\n"))
                    .await
                    .status,
                status,
                "{path}"
            );
        }
    }
}

#[tokio::test]
async fn records_are_paged_back_from_the_newest() {
    let api = TestApi::with(None, 0, recorded(3_000)).await;
    for (query, expected) in [
        ("before=2000", "1997 1998 1999"),
        ("before=3", "1 2"),
        ("before=1", ""),
        ("before=10&trunk=t", "7 8 9"),
    ] {
        assert_eq!(
            column(&api.get(&format!("/v1/cdrs?limit=3&{query}")).await, "seq"),
            expected,
            "{query}"
        );
    }
}

#[tokio::test]
async fn a_tenant_reads_final_prices_and_neither_base_nor_margin() {
    let api = start_api().await;
    api.applied(
        "[[tariff]]\nname = 'retail'\ncurrency = 'EUR'\nbase = 'nl'\nmargin_percent = 50\n\
         rates = [{ prefix = '+49', per_minute = '0.04' }]\n\
         [[trunk]]\nname = 'three'\ntenant = 'b'\ntariff = 'retail'\n",
    )
    .await;
    // A file that sets only a fee keeps the base and the margin.
    api.applied("[[tariff]]\nname = 'retail'\ncurrency = 'EUR'\ntrunk_fee = 0")
        .await;
    let token = json!({"name": "b", "role": "admin", "tenant": "b"}).to_string();
    let made = api
        .request("POST", "/v1/tokens", "application/json", &token)
        .await
        .json();
    let head = format!(
        "Host: a\r\nAuthorization: Bearer {}\r\nConnection: close",
        made["secret"].as_str().unwrap()
    );
    let get = async |path: &str| {
        api.raw(&format!(
            "GET /v1/tariffs/{path} HTTP/1.1\r\n{head}\r\n\r\n"
        ))
        .await
    };

    let page = get("retail/rates?final_prices=false").await;
    assert_eq!(column(&page, "per_minute"), "0.04 0.015 0.075");
    let expected = json!({"name": "retail", "currency": "EUR", "increments": [1, 1], "trunk_fee": "0", "number_fee": "0", "rate_count": 3});
    assert_eq!(page.json()["tariff"], expected);
    assert_eq!(column(&get("retail/rates?after=2").await, "prefix"), "+316");
    let deck = get("retail?format=csv").await.body;
    assert!(
        deck.contains(",0.075,") && !deck.contains(",0.05,"),
        "{deck}"
    );
    assert!(
        get("retail")
            .await
            .body
            .contains("/v1/tariffs/retail/rates")
    );
    for path in ["nl/rates", "retail", "nl?format=csv", "retail/history"] {
        assert!(matches!(get(path).await.status, 403 | 404), "{path}");
    }
    assert_eq!(
        column(&api.get("/v1/tariffs/retail/rates").await, "prefix"),
        "+49"
    );
}

#[tokio::test]
async fn apply_warns_once_of_what_a_stored_schedule_or_base_does_to_a_tariff() {
    let api = start_api().await;
    let day = "[[schedule]]\nname = 'day'\ntime_zone = 'UTC'\nhours = ['08:00-18:00']\n";
    let deck = "[[tariff]]\nname = 'deck'\ncurrency = 'EUR'\nbands = ['day']\n\
        rates = [{ prefix = '+52', per_minute = 1, band = 'day', increments = [60, 60] }]";
    let retail = "[[tariff]]\nname = 'retail'\ncurrency = 'EUR'\nbase = 'deck'\nrates = [{ prefix = '+521', per_minute = 2 }]";
    for (file, warning) in [
        (
            format!("{day}{deck}"),
            "no band of +52 is open on mon 18:00",
        ),
        (
            day.replace("18:", "17:"),
            "no band of +52 is open on mon 17:00",
        ),
        (
            retail.to_owned(),
            "+521 is charged by the second, but in steps of 60/60",
        ),
    ] {
        let body = api
            .request("POST", "/v1/apply", "application/toml", &file)
            .await
            .body;
        assert_eq!(body.matches(warning).count(), 1, "{body}");
    }
}
