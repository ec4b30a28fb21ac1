//! Warnings about settings that overrule others.

use super::TestApi;

/// Applies a file with the trunk `pbx`, and checks whether a dry run, the change and the doctor have a warning.
async fn check(api: &TestApi, file: &str, warning: &str, is_expected: bool) {
    for response in [
        api.request("POST", "/v1/apply?dry_run=true", "application/toml", file)
            .await,
        api.request("POST", "/v1/apply", "application/toml", file)
            .await,
        api.get("/v1/doctor/pbx").await,
    ] {
        assert_eq!(
            (response.status, response.body.contains(warning)),
            (200, is_expected),
            "{file}: {}",
            response.body
        );
    }
}

#[tokio::test]
async fn an_extension_with_an_emergency_number_is_reported_until_a_setting_decides() {
    let api = TestApi::start(None, 0).await;
    api.agreed().await;
    let pbx = |setting: &str| format!("[[trunk]]\nname = 'pbx'\ntenant = 'inn'\n{setting}");
    let dutch = "
        tenant = [{ name = 'inn', country = 'NL' }]
        trunk = [{ name = 'pbx', tenant = 'inn' }, { name = 'annex', tenant = 'inn' }]
        number = [{ e164 = '+140', trunk = 'annex' }]";
    let warning = "trunk `pbx` to 140 go to an emergency service";
    for (file, is_expected) in [
        (dutch, false),
        ("tenant = [{ name = 'inn', country = 'AT' }]", true),
        (&pbx("destinations.prefer_extension = ['140']"), false),
        (&pbx("destinations.prefer_emergency = ['140']"), false),
        (
            "trunk = [{ name = 'pbx', country = 'AT', destinations = { fallout = ['140'], prefer_extension = [], prefer_emergency = [] } }]",
            true,
        ),
    ] {
        check(&api, file, warning, is_expected).await;
        for (path, alert) in [
            ("/v1/overview", warning),
            ("/metrics", r#"banyan_extension_conflict{trunk="pbx"} 1"#),
        ] {
            assert_eq!(
                api.get(path).await.body.contains(alert),
                is_expected,
                "{path}: {file}"
            );
        }
    }
}

#[tokio::test]
async fn a_stop_on_that_ends_a_queues_round_at_a_busy_agent_is_reported() {
    let api = TestApi::start(None, 0).await;
    api.agreed().await;
    let without_queue = "
        trunk = [{ name = 'pbx', delivery.stop_on = ['486'] }]
        number = [{ e164 = '+31201234567', trunk = 'pbx', delivery = ['flow:menu'] }]
        flow = [
            { name = 'menu', steps = [{ connect = 'flow:desk' }] },
            { name = 'desk', steps = [{ connect = 'flow:menu' }] },
        ]";
    for (file, is_expected) in [
        (without_queue, false),
        (
            "flow = [{ name = 'desk', steps = [{ queue = { targets = ['account:1'] } }] }]",
            true,
        ),
        (
            "trunk = [{ name = 'pbx', delivery.stop_on = ['4xx'] }]",
            true,
        ),
        (
            "trunk = [{ name = 'pbx', delivery.stop_on = ['603'] }]",
            false,
        ),
        ("trunk = [{ name = 'pbx' }]", false),
    ] {
        check(&api, file, "covers 486", is_expected).await;
    }
}

#[tokio::test]
async fn a_dialled_prefix_that_covers_a_more_specific_one_is_reported() {
    let api = TestApi::start(None, 0).await;
    api.agreed().await;
    for (dialled, international, is_expected) in [
        ("06", "+3161", true),
        ("0049", "+4930", true),
        ("06", "+316", false),
        ("06", "+31", false),
        ("06", "+3361", false),
    ] {
        let file = format!(
            "trunk = [{{ name = 'pbx', country = 'NL', tariff = 't' }}]
            gateway = [
                {{ name = 'a', targets = ['sip:127.0.0.8'], probe.interval = '0s', prefixes = ['{dialled}'] }},
                {{ name = 'b', targets = ['sip:127.0.0.9'], probe.interval = '0s', prefixes = ['{international}'] }},
            ]
            [[tariff]]
            name = 't'
            currency = 'EUR'
            rates = [{{ prefix = '{dialled}', per_minute = '1' }}, {{ prefix = '{international}', per_minute = '2' }}]"
        );
        for place in ["tariff `t`", "the routes and gateways"] {
            let warning = format!(
                "in {place}, the prefix {dialled} comes before the more specific {international}"
            );
            check(&api, &file, &warning, is_expected).await;
        }
    }
}

#[tokio::test]
async fn an_extension_that_is_preferred_to_112_or_911_is_reported() {
    let api = TestApi::start(None, 0).await;
    api.agreed().await;
    for (settings, is_expected) in [
        ("prefer_extension = ['140']", false),
        ("prefer_extension = ['112']", true),
        ("prefer_extension = ['911']", true),
        (
            "prefer_extension = ['911'], prefer_emergency = ['911']",
            false,
        ),
    ] {
        let file = format!("trunk = [{{ name = 'pbx', destinations = {{ {settings} }} }}]");
        check(&api, &file, "reach no emergency service", is_expected).await;
    }
}
