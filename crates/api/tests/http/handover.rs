//! A number or trunk that changes hands takes nothing of its former tenant along.

use serde_json::{Value, json};

use super::TestApi;
use super::flows::{NUMBER, edit, start_api};

/// The provider and the tenant `house` have both set up the number.
async fn with_number() -> (TestApi, String) {
    let (api, token) = start_api().await;
    let providers = json!({"cnam": "HOUSE", "display_name": "Reception", "delivery": ["sip:127.0.0.20", "flow:shared"]});
    assert_eq!(edit(&api, "secret", NUMBER, providers).await.status, 200);
    let delivery = [
        "sip:127.0.0.20",
        "flow:menu",
        "account:2 during office",
        "lookup:https://house.example/",
        "account:1",
    ];
    let own = json!({"forward": ["number:+31612340099"], "delivery": delivery});
    assert_eq!(edit(&api, &token, NUMBER, own).await.status, 200);
    (api, token)
}

async fn brief(api: &TestApi, path: &str) -> Value {
    api.get(&format!("{path}?brief=true")).await.json()
}

#[tokio::test]
async fn a_number_loses_its_former_tenants_settings_however_it_moves() {
    for way in ["put", "apply", "import"] {
        let (api, _) = with_number().await;
        let moved = match way {
            "put" => edit(&api, "secret", NUMBER, json!({"trunk": "b"})).await,
            "apply" => {
                let export = api.get(&format!("{NUMBER}?format=toml")).await.json();
                let file = export["toml"]
                    .as_str()
                    .unwrap()
                    .replace("trunk = \"t\"", "trunk = \"b\"");
                api.request("POST", "/v1/apply", "application/toml", &file)
                    .await
            }
            _ => {
                api.request(
                    "POST",
                    "/v1/import/numbers",
                    "text/csv",
                    "e164,trunk\n+31201234567,b\n",
                )
                .await
            }
        };
        assert!(
            moved.body.contains("`forward` number:+31612340099"),
            "{way}: {}",
            moved.body
        );
        let expected = json!({"e164": "+31201234567", "trunk": "b", "delivery": ["account:1"]});
        assert_eq!(brief(&api, NUMBER).await, expected, "{way}");
        let barn = api.token("barn", "admin", Some("barn")).await;
        assert_eq!(
            edit(&api, &barn, NUMBER, json!({"delivery": ["flow:shared"]}))
                .await
                .status,
            403
        );
    }
}

#[tokio::test]
async fn a_move_keeps_its_new_values_and_one_within_a_tenant_keeps_all() {
    let (api, _) = with_number().await;
    api.request(
        "POST",
        "/v1/apply",
        "application/toml",
        "[[trunk]]\nname = 't2'\ntenant = 'house'",
    )
    .await;
    let mut expected = brief(&api, NUMBER).await;
    expected["trunk"] = "t2".into();
    edit(&api, "secret", NUMBER, json!({"trunk": "t2"})).await;
    assert_eq!(brief(&api, NUMBER).await, expected);

    let new = json!({"e164": "+31201234567", "trunk": "b", "cnam": "BARN", "delivery": ["number:+31600000001", "flow:theirs"]});
    api.request("PUT", NUMBER, "application/json", &new.to_string())
        .await;
    assert_eq!(brief(&api, NUMBER).await, new);
}

#[tokio::test]
async fn a_trunk_and_its_numbers_keep_only_the_providers_connection() {
    let (api, token) = with_number().await;
    let trunk = "/v1/trunks/t";
    let providers = json!({"delivery": {"targets": ["sip:127.0.0.20"]}, "recording": {"siprec": ["sip:127.0.0.5"]}});
    assert_eq!(
        edit(&api, "secret", trunk, providers.clone()).await.status,
        200
    );
    let own = json!({
        "account": [{"username": "house-1", "password": "known only to the house"}],
        "delivery": {
            "targets": ["sip:pbx.example", "sip:127.0.0.20", "stream:wss://bot.example/?key=canary"],
            "failover": ["number:+31612340099", "flow:menu"],
        },
        "recording": {"siprec": ["sip:127.0.0.5", "sip:127.0.0.6"]},
    });
    let changed = edit(&api, &token, trunk, own).await;
    assert_eq!(changed.status, 200, "{}", changed.body);

    let moved = edit(&api, "secret", trunk, json!({"tenant": "barn"})).await;
    for expected in [
        "the account `house-1`",
        "keeps `delivery.targets` sip:127.0.0.20",
    ] {
        assert!(
            moved.body.contains(expected) && !moved.body.contains("canary"),
            "{}",
            moved.body
        );
    }
    let expected = json!({"name": "t", "tenant": "barn", "delivery": providers["delivery"], "recording": providers["recording"]});
    assert_eq!(brief(&api, trunk).await, expected);
    let expected =
        json!({"e164": "+31201234567", "trunk": "t", "delivery": ["sip:127.0.0.20", "account:1"]});
    assert_eq!(brief(&api, NUMBER).await, expected);
}

#[tokio::test]
async fn a_renamed_customer_keeps_what_the_providers_file_says() {
    let (api, _) = start_api().await;
    let apply = async |tenant: &str, trunk: &str| {
        let file = json!({
            "tenant": [{"name": tenant}],
            "trunk": [{"name": trunk, "tenant": tenant, "delivery": {"failover": ["number:+31612340099", "trunk:b:204"]}}],
            "number": [{
                "e164": "+31307654321", "trunk": trunk, "cnam": "SHOP",
                "delivery": ["flow:shared", "sip:127.0.0.30", "stream:wss://bot.example/"],
            }],
        });
        let applied = api
            .request("POST", "/v1/apply", "application/json", &file.to_string())
            .await;
        assert_eq!(applied.status, 200, "{}", applied.body);
        applied.body
    };
    apply("shop", "shop").await;
    for (tenant, trunk) in [("shop-bv", "shop"), ("store", "shop")] {
        let renamed = apply(tenant, trunk).await;
        assert!(
            renamed.contains("keeps `delivery` flow:shared"),
            "{renamed}"
        );
        let again = apply(tenant, trunk).await;
        assert_eq!(again.matches("unchanged").count(), 3, "{again}");
    }
    let sold = apply("buyer", "buyer").await;
    assert!(!sold.contains("keeps `delivery` flow:shared"), "{sold}");
}

#[tokio::test]
async fn a_trunk_loses_the_numbers_that_its_former_tenant_has_set() {
    let path = "/v1/trunks/t";
    let providers = "number:+31612340001";
    let own = "number:+31612340002";
    for (tenant, has_authors, edits_again, expected) in [
        ("villa", true, true, json!([providers])),
        ("villa", false, false, json!([])),
        ("villa", false, true, json!([])),
        // It has a trunk, so this is no rename.
        ("barn", true, false, json!([])),
    ] {
        let (api, token) = start_api().await;
        api.request(
            "POST",
            "/v1/apply",
            "application/toml",
            "[[tenant]]\nname = 'villa'",
        )
        .await;
        let set_failover = async |token: &str, targets: Value| {
            let change = json!({"delivery": {"failover": targets}});
            assert_eq!(edit(&api, token, path, change).await.status, 200);
        };
        set_failover(&token, json!([own])).await;
        set_failover("secret", json!([providers, own])).await;
        if !has_authors {
            // As an earlier release has stored it.
            let cluster = api.node.cluster();
            let mut stored =
                cluster.read(|state| trunk::Trunk::clone(&state.resources().trunks["t"]));
            stored.tenant_numbers = None;
            drop(
                cluster
                    .put(vec![trunk::Resource::Trunk(Box::new(stored))])
                    .await,
            );
        }
        if edits_again {
            set_failover(&token, json!([providers, own, "number:+31612340003"])).await;
        }
        edit(&api, "secret", path, json!({"tenant": tenant})).await;
        assert_eq!(api.get(path).await.json()["delivery"]["failover"], expected);
    }
}

#[tokio::test]
async fn a_move_to_a_new_tenant_is_no_rename_if_the_former_keeps_a_number() {
    let (api, _) = start_api().await;
    for trunk in ["t", "villa"] {
        let mut file = json!({"number": [{
            "e164": "+31307654321", "trunk": trunk, "cnam": "HOUSE",
            "delivery": ["sip:127.0.0.30", "number:+31612340099", "stream:wss://bot.example/"],
        }]});
        if trunk == "villa" {
            file["tenant"] = json!([{"name": "villa"}]);
            file["trunk"] = json!([{"name": "villa", "tenant": "villa"}]);
        }
        let applied = api
            .request("POST", "/v1/apply", "application/json", &file.to_string())
            .await;
        assert_eq!(applied.status, 200, "{}", applied.body);
    }
    assert_eq!(
        brief(&api, "/v1/numbers/%2B31307654321").await,
        json!({"e164": "+31307654321", "trunk": "villa"})
    );
}
