//! A customer's own agents: their import, and what their sign-ins can reach.

use serde_json::{Value, json};

use super::{Response, TestApi};

const FILE: &str = "
    tenant = [{ name = 'house', self_service = { members = 3, groups = 1, users = 2 } }]
    group = [{ name = 'sales', tenant = 'house' }, { name = 'harvest', tenant = 'barn' }]
    member = [{ name = 'farmer', trunk = 'b', agent = true, account = { username = 'farmer', password = 'Zt7-kW2p-Hs9d' } }]";
const HEAD: &str = "name;username;password;target;groups;trunk\n";
const ANNA: &str = "Anna de Vries;house.anna;Qm3-vL8x-Tz5r;;sales;\n";
const BEN: &str = "ben;house.ben;Xc4-nB7y-Rw2k;;sales;\n";

/// The node, and the token of the administrator of `house`.
async fn start_api() -> (TestApi, String) {
    let api = TestApi::shared().await;
    api.applied(FILE).await;
    let token = api.token("own", "admin", Some("house")).await;
    (api, token)
}

async fn import(api: &TestApi, token: &str, rows: &str) -> Response {
    let file = format!("{HEAD}{rows}");
    api.as_bearer(token, "POST", "/v1/import/agents", "", &file)
        .await
}

async fn names(api: &TestApi) -> Vec<Value> {
    let page = api.get("/v1/presence?tenant=house").await.json();
    let items = page["items"].as_array().expect("a list");
    items.iter().map(|item| item["name"].clone()).collect()
}

#[tokio::test]
async fn an_import_with_bad_rows_names_each_and_stores_nothing() {
    let (api, token) = start_api().await;
    let bad = [
        (
            "Anna de Vries;house.twin;Qm3-vL8x-Tz5r;;;",
            "also in line 2",
        ),
        ("cleo;house.anna;Qm3-vL8x-Tz5r;;;", "also in line 2"),
        ("barn.dirk;house.dirk;Qm3-vL8x-Tz5r;;;", "house."),
        ("eva;house.eva;Qm3-vL8x-Tz5r;;harvest;", "no group"),
        ("fay;house.fay;Qm3-vL8x-Tz5r;;;b", "no trunk b"),
        ("gus;;;sip:1@127.0.0.9;;", "127.0.0.9"),
        (
            "Änna de Vries;house.other;Qm3-vL8x-Tz5r;;;",
            "also in line 2",
        ),
        ("李明;;;+31612345678;;", "`display_name`"),
        ("jan;;;112;;", "extension"),
        ("hal;;;flow:menu;;", "target"),
        ("ivo;farmer;Qm3-vL8x-Tz5r;;;", "farmer"),
    ];
    let rows: Vec<&str> = bad.iter().map(|(row, _)| *row).collect();
    let refused = import(&api, &token, &format!("{ANNA}{}", rows.join("\n"))).await;
    assert_eq!(refused.status, 422, "{}", refused.body);
    assert!(!refused.body.contains("Qm3"), "{}", refused.body);
    let problem = refused.json();
    for (index, (row, why)) in bad.iter().enumerate() {
        let found = problem["problems"][index].as_str().unwrap();
        let is_named = found.starts_with(&format!("line {}:", index + 3));
        assert!(is_named && found.contains(why), "{row}: {found}");
    }
    assert!(names(&api).await.is_empty());
}

#[tokio::test]
async fn a_customer_imports_agents_up_to_the_providers_limit() {
    let (api, token) = start_api().await;
    let rows = format!("{ANNA}{BEN}");
    for count in ["new", "unchanged"] {
        let imported = import(&api, &token, &rows).await;
        assert_eq!(imported.json()["summary"][count], 2, "{}", imported.body);
    }
    assert_eq!(names(&api).await, ["house.anna-de-vries", "house.ben"]);
    let twin = import(&api, &token, "Änna de Vries;house.twin;Qm3-vL8x-Tz5r;;;").await;
    assert!(twin.body.contains("another person"), "{}", twin.body);
    let more = "c;house.c;Qm3-vL8x-Tz5r;;;\nd;house.d;Qm3-vL8x-Tz5r;;;";
    assert_eq!(import(&api, &token, more).await.status, 409);
    assert_eq!(names(&api).await.len(), 2);

    let other = api.token("other", "admin", Some("barn")).await;
    assert_eq!(import(&api, &other, BEN).await.status, 403);
    let rotation = "name;password\nben;Lp6-dF3w-Yv8c";
    let rotated = api
        .as_bearer(&token, "POST", "/v1/import/agents", "", rotation)
        .await;
    assert_eq!(rotated.json()["summary"]["changed"], 1, "{}", rotated.body);
}

#[tokio::test]
async fn another_customers_agent_is_neither_named_nor_overwritten() {
    let (api, token) = start_api().await;
    let twin = "member = [{ name = 'house.a', trunk = 't', agent = true, account = { username = 'farmer', password = 'Qm3-vL8x-Tz5r' } }]";
    let refused = api.as_bearer(&token, "POST", "/v1/apply", "", twin).await;
    assert_eq!(
        refused.json()["detail"],
        "the username farmer is taken: choose another"
    );

    let list = "name;username;password\nfarmer;other;Qm3-vL8x-Tz5r";
    let imported = api
        .request("POST", "/v1/import/agents?trunk=t", "text/csv", list)
        .await;
    assert!(
        imported.body.contains("another customer has"),
        "{}",
        imported.body
    );
}

#[tokio::test]
async fn a_trunk_that_changes_hands_loses_the_accounts_and_numbers_of_its_agents() {
    let (api, token) = start_api().await;
    let imported = import(&api, &token, &format!("{BEN}cleo;;;+31612345678;sales;")).await;
    assert_eq!(imported.status, 200, "{}", imported.body);
    api.applied("trunk = [{ name = 't', tenant = 'barn' }]")
        .await;
    for name in ["house.ben", "house.cleo"] {
        let member = api.get(&format!("/v1/members/{name}")).await.json();
        assert_eq!(
            [&member["account"], &member["target"]],
            [&Value::Null, &json!("account:1")]
        );
    }
}

#[tokio::test]
async fn an_agents_sign_in_reaches_only_its_desk_and_ends_with_the_agent() {
    let (api, token) = start_api().await;
    import(&api, &token, &format!("{ANNA}{BEN}")).await;
    let add = async |member: &str| {
        let user = json!({"name": "house:ben", "role": "agent", "member": member}).to_string();
        let kind = "Content-Type: application/json\r\n";
        api.as_bearer(&token, "POST", "/v1/users", kind, &user)
            .await
    };
    let [foreign, unknown] = [add("farmer").await, add("nobody").await];
    assert_eq!(foreign.body.replace("farmer", "nobody"), unknown.body);
    let user = add("house.ben").await.json();
    let session = api
        .session_of("house:ben", user["password"].as_str().unwrap())
        .await;
    let headers = format!("{}{}", session.cookie, session.csrf);

    let pause = json!({"presence": "paused", "reason": "Lunch"});
    let desk = api
        .browser("POST /v1/desk", &headers, pause.clone())
        .await
        .json();
    assert_eq!([&desk["name"], &desk["reason"]], ["house.ben", "Lunch"]);
    let document = api.get("/openapi.json").await.json();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let is_own = ["/v1/desk", "/v1/session"]
            .iter()
            .any(|own| path.starts_with(own));
        if is_own || !path.starts_with("/v1/") {
            continue;
        }
        for method in methods.as_object().unwrap().keys() {
            // The brand is public.
            if method == "get" && path.starts_with("/v1/brand") {
                continue;
            }
            let path = path
                .replace("{name}", "house.anna-de-vries")
                .replace(['{', '}'], "");
            let request = format!("{} {path}", method.to_uppercase());
            let response = api.browser(&request, &headers, pause.clone()).await;
            assert_eq!(response.status, 403, "{request}: {}", response.body);
        }
    }

    let deleted = api
        .as_bearer(&token, "DELETE", "/v1/members/house.ben", "", "")
        .await;
    assert_eq!(deleted.status, 200, "{}", deleted.body);
    import(&api, &token, BEN).await;
    let desk = api.browser("GET /v1/desk", &headers, Value::Null).await;
    assert_eq!(desk.status, 401, "{}", desk.body);
}
