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
