//! Bodies that would take far more memory or stack than their size.

use super::TestApi;

#[tokio::test]
async fn a_file_that_would_exhaust_the_node_is_refused_with_its_cause() {
    let api = TestApi::shared().await;
    let token = api.token("own", "admin", Some("house")).await;
    let budget = "MiB of memory";
    let level = format!("{{{}a=", "a.".repeat(78));
    for (body, expected) in [
        (
            format!("{{\"number\":[{}{{}}]}}", "{},".repeat(500_000)),
            budget,
        ),
        (format!("number=[{}]", "{a.b.c=1},".repeat(100_000)), budget),
        (
            format!("a={}1{}", level.repeat(79), "}".repeat(79)),
            "nested too deeply",
        ),
        ("{\"a\":".repeat(10_000), "nested too deeply"),
    ] {
        let response = api.as_bearer(&token, "POST", "/v1/apply", "", &body).await;
        assert!(
            response.status == 422 && response.body.contains(expected),
            "{expected}: {}",
            response.body
        );
    }
    let head = "Authorization: Bearer secret\r\nContent-Length: 300000\r\nConnection: close";
    let order = api
        .raw(&format!("POST /v1/calls HTTP/1.1\r\n{head}\r\n\r\n"))
        .await;
    assert!(
        order.status == 413 && order.body.contains("256 KiB"),
        "{}",
        order.body
    );
}

#[tokio::test]
async fn a_tariff_remembers_which_blocks_are_from_a_deck() {
    let api = TestApi::shared().await;
    let import = |deck| {
        api.request(
            "POST",
            "/v1/import/rates?tariff=t&currency=EUR",
            "text/csv",
            deck,
        )
    };
    assert_eq!(import("Prefix,Rate\n31,1\n53,blocked\n").await.status, 200);
    let by_hand = r#"{"rates": [{"prefix": "+31", "blocked": true}]}"#;
    assert_eq!(
        api.request("PATCH", "/v1/tariffs/t/rates", "application/json", by_hand)
            .await
            .status,
        200
    );
    let summary = &import("Prefix,Rate\n31,2\n53,2\n").await.json()["summary"];
    assert_eq!(
        ["kept", "withheld", "new"].map(|key| summary[key].as_u64()),
        [Some(1); 3],
        "{summary}"
    );
}

#[tokio::test]
async fn a_prompt_that_is_too_long_is_refused_before_it_is_resampled() {
    let api = TestApi::shared().await;
    // Mono, 4,096 Hz, 8 bits.
    let head =
        "RIFF\0\0\0\0WAVEfmt \x10\0\0\0\x01\0\x01\0\0\x10\0\0\0\x10\0\0\x01\0\x08\0data\0\0\0\0";
    let file = head.to_owned() + &"a".repeat(4_096 * 7_000);
    let token = api.token("own", "admin", Some("house")).await;
    let response = api
        .as_bearer(&token, "POST", "/v1/prompts/a.wav", "", &file)
        .await;
    assert!(
        response.status == 409 && response.body.contains("it lasts 7000 s"),
        "{}",
        response.body
    );
}
