//! Warnings about tariffs, imports and limits that may give other charges than intended.

use serde_json::json;

use super::TestApi;

const COST: &str = "[[tariff]]\nname = 'cost'\ncurrency = 'EUR'\nincrements = [60, 60]\nrates = [\
    { prefix = '+31', per_minute = '0.01' }, { prefix = '+31800', incoming = true, per_minute = '0.05' },\
    { prefix = '+31900', per_minute = '0.5', setup = '9' }]\n";
const RETAIL: &str = "[[tariff]]\nname = 'retail'\ncurrency = 'EUR'\nbase = 'cost'\n";

async fn start_api() -> TestApi {
    let api = TestApi::start(Some("secret"), 1_000).await;
    api.applied(COST).await;
    api
}

/// The warnings of a dry run, which are those of the change itself.
async fn warnings(api: &TestApi, file: &str) -> String {
    let path = "/v1/apply?dry_run=true";
    let tried = api.request("POST", path, "application/toml", file).await;
    let applied = api.applied(file).await;
    assert_eq!(tried.json()["warnings"], applied["warnings"], "{file}");
    applied["warnings"].to_string()
}

#[tokio::test]
async fn inherited_incoming_rates_get_a_warning_until_a_key_decides() {
    let api = start_api().await;
    for (key, has_warning, rates) in [
        ("", true, 3),
        ("inherit_incoming = true", false, 3),
        ("inherit_incoming = false", false, 2),
        // A file without `rates` keeps the key.
        ("trunk_fee = 1", false, 2),
    ] {
        let warnings = warnings(&api, &format!("{RETAIL}{key}")).await;
        assert_eq!(
            warnings.contains("inherits `incoming` rates from `cost`"),
            has_warning,
            "{key}: {warnings}"
        );
        let page = api.get("/v1/tariffs/retail/rates?final_prices=true").await;
        assert_eq!(page.json()["tariff"]["rate_count"], rates, "{key}");
    }
}

#[tokio::test]
async fn an_own_rate_with_the_increments_of_its_base_gets_a_warning() {
    let api = start_api().await;
    for (key, has_warning) in [("", true), (", increments = [1, 1]", false)] {
        let rates = format!("rates = [{{ prefix = '+32', per_minute = 1{key} }}]");
        let warnings = warnings(&api, &format!("{RETAIL}increments = [1, 1]\n{rates}")).await;
        assert_eq!(
            warnings.contains("+32 is charged in the steps of its base `cost`, 60/60"),
            has_warning,
            "{warnings}"
        );
    }
}

#[tokio::test]
async fn a_highest_price_that_a_setup_charge_exceeds_gets_a_warning() {
    let api = start_api().await;
    api.applied(&format!(
        "{RETAIL}margin_percent = 25\n[[tenant]]\nname = 'shop'\n\
         [[trunk]]\nname = 'pbx'\ntenant = 'shop'\ntariff = 'retail'"
    ))
    .await;
    for (highest, has_warning) in [("7", true), ("12", false), ("0.6", false)] {
        let file = format!("[[tenant]]\nname = 'shop'\nmax_per_minute = '{highest}'");
        let warnings = warnings(&api, &file).await;
        assert_eq!(
            warnings.contains("calls to +31900 that cost at least 11.25 EUR"),
            has_warning,
            "{highest}: {warnings}"
        );
    }
}

#[tokio::test]
async fn a_first_credit_limit_warns_of_earlier_payments() {
    let api = start_api().await;
    api.applied("[[tenant]]\nname = 'shop'").await;
    let payment = json!({"id": "1", "amount": "50", "currency": "EUR"}).to_string();
    api.request("POST", "/v1/balances/shop", "application/json", &payment)
        .await;
    let prepaid = "[[tenant]]\nname = 'shop'\ncredit = '0'";
    assert!(warnings(&api, prepaid).await.contains("spend the 50 EUR"));
    assert_eq!(warnings(&api, prepaid).await, "[]");
}

#[tokio::test]
async fn a_file_that_would_resume_a_suspended_trunk_gets_a_warning() {
    let api = start_api().await;
    let file = "[[trunk]]\nname = 'pbx'";
    api.applied(file).await;
    api.request("POST", "/v1/trunks/pbx/suspend", "application/json", "{}")
        .await;
    assert!(warnings(&api, file).await.contains("this resumes it"));
}

#[tokio::test]
async fn an_import_gets_the_warnings_of_apply() {
    let api = start_api().await;
    api.applied(&format!(
        "{RETAIL}[[schedule]]\nname = 'peak'\ntime_zone = 'UTC'\nhours = ['08:00-18:00']"
    ))
    .await;
    for (query, deck, warning) in [
        (
            "tariff=uk&columns=time_band%3DC",
            "Code,Rate,Band\n44,0.01,\n449,1.5,Peak\n",
            "no band of +449 is open",
        ),
        (
            "tariff=cost&amend=true",
            "Code,Rate,Direction\n31801,0.05,inbound\n",
            "`retail` inherits `incoming` rates",
        ),
    ] {
        for dry_run in [true, false] {
            let path = format!("/v1/import/rates?{query}&currency=EUR&dry_run={dry_run}");
            let body = api.request("POST", &path, "text/csv", deck).await.body;
            assert_eq!(body.matches(warning).count(), 1, "{body}");
        }
    }
}
