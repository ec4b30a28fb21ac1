//! What a tenant may name and change, and what `doctor` reports of it.

use serde_json::json;

use super::{Response, TestApi};

const TRUNK: &str = "[[trunk]]\nname = 't'\ntenant = 'house'\n";

/// The node with these further resources, and a token of the tenant `house`.
async fn start_api(file: &str) -> (TestApi, String) {
    let api = TestApi::shared().await;
    let applied = api
        .request("POST", "/v1/apply", "application/toml", file)
        .await;
    assert_eq!(applied.status, 200, "{}", applied.body);
    let token = api.token("own", "admin", Some("house")).await;
    (api, token)
}

async fn apply(api: &TestApi, token: &str, keys: &str) -> Response {
    api.as_bearer(token, "POST", "/v1/apply", "", &format!("{TRUNK}{keys}"))
        .await
}

#[tokio::test]
async fn another_customers_address_is_refused_when_it_is_set_or_resolved() {
    let other = "[[trunk]]\nname = 'b'\ntenant = 'barn'\naccess.networks = ['127.0.0.2/32']\n";
    let (api, token) = start_api(&format!(
        "{other}{TRUNK}delivery.targets = ['sip:127.0.0.20', 'trunk:b:1']"
    ))
    .await;
    for (keys, status) in [
        ("delivery.targets = ['trunk:b:204']", 403),
        (
            "delivery.failover = ['sip:204@127.0.0.2:5070;transport=tcp']",
            403,
        ),
        ("recording.siprec = ['sip:127.0.0.2']", 403),
        ("delivery.targets = ['sip:127.0.0.21']", 403),
        ("delivery.targets = ['number:+31207654321']", 200),
        ("delivery.targets = ['sip:127.0.0.20']", 200),
        ("delivery.targets = ['sip:pbx.test:5060']", 200),
    ] {
        let response = apply(&api, &token, keys).await;
        assert_eq!(response.status, status, "{keys}: {}", response.body);
    }
    let doctor = api.get("/v1/doctor/t").await.body;
    assert!(
        doctor.contains("that address belongs to another party"),
        "{doctor}"
    );
    let call = json!({"trunk": "t", "from": "sip:204@127.0.0.2", "to": "account:1"}).to_string();
    let placed = api
        .as_bearer(&token, "POST", "/v1/calls", "Idempotency-Key: 1\r\n", &call)
        .await;
    assert_eq!(placed.status, 403, "{}", placed.body);
}

#[tokio::test]
async fn the_recorders_that_the_provider_requires_stay() {
    let keys = |mode: &str, hosts: &[u8]| {
        let uris: Vec<_> = hosts
            .iter()
            .map(|host| format!("sip:127.0.0.{host}"))
            .collect();
        format!("recording = {{ required = true, siprec_mode = '{mode}', siprec = {uris:?} }}")
    };
    let (api, token) = start_api(&format!("{TRUNK}{}", keys("all", &[5, 6]))).await;
    for (keys, status) in [
        (keys("all", &[]), 403),
        (keys("all", &[5, 7]), 403),
        (keys("fallback", &[5, 6]), 403),
        (keys("all", &[7, 5, 6]), 200),
        (keys("all", &[5, 6]), 200),
    ] {
        let response = apply(&api, &token, &keys).await;
        assert_eq!(response.status, status, "{keys}: {}", response.body);
    }
}

#[tokio::test]
async fn a_trunk_gets_an_addition_to_its_profile_only_when_a_file_writes_it() {
    let (api, token) =
        start_api(&format!("{TRUNK}profile = 'flip'\ntimers.progress = 'off'")).await;
    for (token, key, change) in [
        (token.as_str(), "", "unchanged"),
        ("secret", "", "unchanged"),
        ("secret", "timers.progress = '10s'", "changed"),
        ("secret", "", "unchanged"),
    ] {
        let response = apply(&api, token, &format!("profile = 'flip'\n{key}")).await;
        assert_eq!(
            response.json()["results"][0]["change"],
            change,
            "{}",
            response.body
        );
    }
}

#[tokio::test]
async fn doctor_resolves_the_names_of_sources() {
    let (api, _) = start_api(&format!("{TRUNK}access.hosts = ['pbx.test', 'gone.test']")).await;
    let doctor = api.get("/v1/doctor/t").await;
    assert_eq!(doctor.json()["well"], false);
    for found in ["pbx.test admits 127.0.0.2", "gone.test has no address"] {
        assert!(doctor.body.contains(found), "{}", doctor.body);
    }
}

#[tokio::test]
async fn a_note_has_several_lines_and_no_other_control_characters() {
    let (api, _) = start_api(&format!("{TRUNK}note = \"pays late\\r\\n\\tcall first\"")).await;
    assert_eq!(
        api.get("/v1/trunks/t").await.json()["note"],
        "pays late\r\n\tcall first"
    );
    for keys in ["note = \"\\u001b\"", "display_name = \"a\\nb\""] {
        assert_eq!(apply(&api, "secret", keys).await.status, 422, "{keys}");
    }
}
