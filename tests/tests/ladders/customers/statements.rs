//! A month is closed only from the cluster's present state.

use super::*;

#[test]
fn a_node_that_is_cut_off_closes_no_month_from_its_outdated_state() {
    let ladder = traced_cluster(LATEST);
    let cut_off = ladder.idle_node();
    let other = ladder.api().at(ladder.holder());
    ladder.isolate(cut_off);
    ladder.wait(Duration::from_secs(3));
    assert_eq!(
        other
            .request(
                "POST",
                "/v1/apply",
                "[[tenant]]\nname = 'shop'\ndisplay_name = 'New'"
            )
            .status,
        200
    );
    let order = r#"{"month": "2020-01", "provider": "Noord"}"#;
    assert_eq!(
        ladder
            .api()
            .at(cut_off)
            .request("POST", "/v1/statements", order)
            .status,
        503
    );
    ladder.heal();
    ladder.wait(Duration::from_secs(5));
    assert_eq!(other.get("/v1/statements")["items"], json!([]));
}

#[test]
fn no_month_is_closed_while_a_node_runs_an_earlier_release() {
    let ladder = traced_cluster([15, 16, 16]);
    let response = ladder.api().request(
        "POST",
        "/v1/statements",
        r#"{"month": "2020-01", "provider": "Noord"}"#,
    );
    assert!(
        response.body.contains("upgrade_needed"),
        "{}",
        response.body
    );
}

const ADJUSTMENTS: &str = "/v1/statements/shop/adjustments";
const CHARGE: &str =
    r#"{"id": "T-1", "amount": "4.20", "currency": "EUR", "description": "Calls"}"#;

#[test]
fn a_charge_that_is_repeated_after_a_takeover_and_after_the_close_counts_once() {
    let ladder = Ladder::new(
        1,
        "[[tenant]]\nname = 'shop'\n[[tariff]]\nname = 'retail'\ncurrency = 'EUR'",
    );
    let close = |month: &str| {
        let order = json!({ "month": month, "provider": "Noord" });
        ladder.api().post("/v1/statements", &order)["items"][0]["totals"].clone()
    };
    let charge = || {
        assert_eq!(
            ladder.api().request("POST", ADJUSTMENTS, CHARGE).status,
            200
        )
    };
    close("2020-12");
    for mistyped in [
        CHARGE.replace("EUR", "EUT"),
        CHARGE.replace('{', r#"{"month": "2012-01", "#),
    ] {
        assert_eq!(
            ladder.api().request("POST", ADJUSTMENTS, &mistyped).status / 100,
            4
        );
    }
    charge();
    ladder.take_over();
    charge();
    assert_eq!(close("2021-01")[0]["total_minor"], 420);
    charge();
    assert_eq!(close("2021-02"), json!([]));
}

#[test]
fn no_charge_is_stored_while_a_node_runs_an_earlier_release() {
    let ladder = traced_cluster([16, 17, 17]);
    let response = ladder.api().request("POST", ADJUSTMENTS, CHARGE);
    assert!(
        response.body.contains("upgrade_needed"),
        "{}",
        response.body
    );
}

#[test]
fn a_charge_in_the_currency_of_another_tenant_is_refused() {
    let ladder = Ladder::new(
        1,
        "[[tenant]]\nname = 'shop'\n[[trunk]]\nname = 'shop'\ntenant = 'shop'\ntariff = 'us'
        [[tariff]]\nname = 'us'\ncurrency = 'USD'\n[[tariff]]\nname = 'eu'\ncurrency = 'EUR'",
    );
    let body = ladder.api().request("POST", ADJUSTMENTS, CHARGE).body;
    assert!(body.contains("is billed in USD, not in EUR"), "{body}");
}
