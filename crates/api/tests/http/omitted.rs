//! Keys that keep their stored value when a file omits them.

use serde_json::json;

use super::TestApi;

#[tokio::test]
async fn a_tariff_keeps_its_rates_unless_the_file_has_the_key() {
    let api = TestApi::shared().await;
    let apply = async |keys: &str| {
        api.applied(&format!(
            "[[tariff]]\nname = 'deck'\ncurrency = 'EUR'\n{keys}"
        ))
        .await
    };
    apply("increments = [60, 1]\nrates = [{ prefix = '+31', per_minute = '0.01' }]").await;
    assert_eq!(apply("").await["results"][0]["change"], "unchanged");

    let body = r#"{"name": "deck", "currency": "EUR", "trunk_fee": "5"}"#;
    let put = api
        .request("PUT", "/v1/tariffs/deck", "application/json", body)
        .await;
    let got = api.get("/v1/tariffs/deck").await;
    let tariff = got.json();
    assert_eq!(
        json!([
            tariff["trunk_fee"],
            tariff["increments"],
            tariff["rates"][0]["prefix"]
        ]),
        json!(["5", [60, 1], "+31"])
    );
    let etag = got
        .head
        .lines()
        .find(|line| line.to_lowercase().starts_with("etag"))
        .unwrap();
    assert!(put.head.contains(etag), "{}", put.head);

    let warnings = apply("rates = []").await["warnings"].to_string();
    assert!(
        warnings.contains("tariff `deck` loses all its rates"),
        "{warnings}"
    );
    let export = api.get("/v1/tariffs/deck?format=toml").await.json();
    assert_eq!(
        export["toml"],
        "[[tariff]]\nname = \"deck\"\ncurrency = \"EUR\"\nrates = []\n"
    );
}

#[tokio::test]
async fn a_setting_with_an_older_value_gets_its_default_only_at_creation() {
    let api = TestApi::shared().await;
    for (line, expected) in [
        ("", false),
        ("takes_extensions = true", true),
        ("", true),
        ("takes_extensions = false", false),
    ] {
        let gateway = format!(
            "[[gateway]]\nname = 'new'\ntargets = ['sip:127.0.0.9']\nprobe.interval = '0s'\n{line}"
        );
        api.applied(&format!(
            "{gateway}\n[[route]]\nname = 'new'\ngateways = ['new']\n{line}"
        ))
        .await;
        for path in ["/v1/gateways/new", "/v1/routes/new"] {
            assert_eq!(
                api.get(path).await.json()["takes_extensions"],
                expected,
                "{path} after `{line}`"
            );
        }
    }
}

#[tokio::test]
async fn apply_names_each_key_that_keeps_another_value_than_its_default() {
    let api = TestApi::shared().await;
    let gateway = "[[gateway]]\nname = 'kept'\ntargets = ['sip:127.0.0.9']\nprobe.interval = '0s'";
    let route = "[[route]]\nname = 'kept'\ngateways = ['kept']";
    let tariff = "[[tariff]]\nname = 'kept'\ncurrency = 'EUR'";
    let trunk = "[[trunk]]\nname = 'kept'\nprofile = 'flip'\naccess.networks = ['192.0.2.77/32']";
    for (kind, resource, key, value) in [
        ("gateway", gateway, "takes_extensions", "true"),
        ("route", route, "takes_extensions", "true"),
        (
            "tariff",
            tariff,
            "rates",
            "[{ prefix = '+31', per_minute = '0.01' }]",
        ),
        ("trunk", trunk, "timers.progress", "'off'"),
    ] {
        let written = format!("{key} = {value}");
        let expected = format!("{kind} `kept`: `{key}` is omitted, so its stored value is kept");
        for (line, count) in [("", 0), ("", 0), (written.as_str(), 0), ("", 1)] {
            let warnings =
                api.applied(&format!("{resource}\n{line}")).await["warnings"].to_string();
            assert_eq!(
                warnings.matches("is omitted").count(),
                count,
                "{kind} with `{line}`: {warnings}"
            );
            assert_eq!(warnings.matches(&expected).count(), count, "{warnings}");
        }
    }
}
