//! How statements are shown: rounded and branded while they are open, and unchanged once they are closed.

use std::io::Write as _;

use api::response::Statement;
use cluster::ClosedStatement;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use iso_currency::Currency;
use machine::WallTime;
use serde_json::{Value, json};
use trunk::TenantId;

use super::TestApi;

/// Two closed statements, as `document.rs` and `page.rs` of release 0.6 write them. Never write these files again.
const CLOSED: [(&str, &str); 2] = [
    (
        include_str!("statements/full.json"),
        include_str!("statements/full.html"),
    ),
    (
        include_str!("statements/plain.json"),
        include_str!("statements/plain.html"),
    ),
];

/// A node that has stored both, as release 0.6 does it.
async fn with_closed_statements() -> TestApi {
    let api = TestApi::shared().await;
    for (json, _) in CLOSED {
        let statement: Statement = serde_json::from_str(json).expect("a statement");
        let (_number, members) = json.split_once(',').expect("several members");
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
        write!(encoder, "{{{members}").expect("a Vec takes any write");
        let closed = ClosedStatement {
            number: 0,
            tenant: TenantId::parse(&statement.tenant_id).expect("an id"),
            month: statement.month,
            zone: statement.zone,
            provider: statement.provider.expect("it is closed"),
            closed_at: WallTime(0),
            totals: Vec::new(),
            document: encoder.finish().expect("a Vec takes any write").into(),
        };
        let stored = api.node.cluster().close_statements(vec![(closed, 0)]).await;
        assert!(stored.is_some());
    }
    api
}

/// One field of each item of a list.
fn column(list: &Value, key: &str) -> Value {
    let items = list.as_array().expect("a list").iter();
    items.map(|item| item[key].clone()).collect()
}

#[tokio::test]
async fn a_closed_statement_has_the_bytes_of_release_0_6_also_with_a_brand() {
    let api = with_closed_statements().await;
    api.brand().await;
    for (json, html) in CLOSED {
        let statement: Statement = serde_json::from_str(json).unwrap();
        let path = format!("/v1/statements/house?month={}", statement.month);
        assert_eq!(api.get(&path).await.body, json);
        assert_eq!(api.get(&format!("{path}&format=html")).await.body, html);
        // A month that is closed now is stored in the same form.
        assert_eq!(serde_json::to_string(&statement).unwrap(), json);
    }
}

/// Calculated by hand. In ISO 4217 the euro has two decimals, the yen none and the Kuwaiti dinar three.
#[tokio::test]
async fn rounded_lines_add_up_to_the_billed_total() {
    let api = with_closed_statements().await;
    let path = "/v1/statements/house?month=2025-12&format=rounded";
    let shown = api.get(path).await.json();
    let totals = &shown["totals"];
    assert_eq!(column(totals, "total"), json!(["6.75", "301", "1.235"]));
    // 6.306451, 0.0675 and 0.375, each rounded by itself, would give 6.76.
    assert_eq!(column(totals, "fees"), json!(["6.31", "0", "0.000"]));
    assert_eq!(column(totals, "calls"), json!(["0.07", "301", "1.235"]));
    assert_eq!(totals[0]["adjustments"], "0.37");
    assert_eq!(column(&shown["fees"], "amount"), json!(["5.60", "0.71"]));
    assert_eq!(
        column(&shown["adjustments"], "amount"),
        json!(["0.50", "-0.13"])
    );
    // The yen are 100.4, 100.3 and 100.45, and the dinars 1.2343 and 0.0004.
    assert_eq!(
        column(&shown["usage"], "amount"),
        json!(["0.02", "0.05", null, "100", "100", "101", "1.234", "0.001"])
    );
    // 10.004 + 20 - 0.0675 = 29.9365.
    assert_eq!(
        shown["balance"],
        json!({"currency": "EUR", "opening": "10.00", "paid": "20.00", "calls": "0.07", "rounding": "0.01", "closing": "29.94"})
    );
    assert_eq!(
        column(&shown["fees"], "monthly"),
        json!(["6.2", "0.995454"])
    );
    assert_eq!(shown["calls"][0]["amount"], "0.0225");
}

#[tokio::test]
async fn the_first_statement_has_the_brands_name_by_default() {
    let api = TestApi::start(None, 0).await;
    api.agreed().await;
    api.applied("[[tenant]]\nname = 'house'").await;
    let order = json!({"month": "2020-01", "tenant": "house", "incomplete": true}).to_string();
    let close = async || {
        api.request("POST", "/v1/statements", "application/json", &order)
            .await
    };
    assert!(close().await.body.contains("--provider"));
    api.brand().await;
    let closed = close().await;
    assert_eq!(closed.status, 200, "{}", closed.body);
    let statement = api.get("/v1/statements/house?month=2020-01").await;
    assert_eq!(statement.json()["provider"], "Noord <b>", "{}", closed.body);
}

#[tokio::test]
async fn the_page_of_an_open_statement_has_the_brand_and_rounded_sums() {
    let api = TestApi::start(None, 0).await;
    api.agreed().await;
    api.applied("[[tenant]]\nname = 'house'").await;
    let charges = [
        ("1.004", "EUR"),
        ("2.003", "EUR"),
        ("1500.5", "JPY"),
        ("1.2", "KWD"),
    ];
    for (amount, currency) in charges {
        let charge =
            json!({"id": amount, "amount": amount, "currency": currency, "description": "Work"});
        let path = "/v1/statements/house/adjustments";
        let stored = api
            .request("POST", path, "application/json", &charge.to_string())
            .await;
        assert_eq!(stored.status, 200, "{}", stored.body);
    }
    let path = "/v1/statements/house?zone=UTC";
    let exact = api.get(path).await;
    assert_eq!(exact.status, 200, "{}", exact.body);
    assert_eq!(
        column(&exact.json()["totals"], "total"),
        json!(["3.007", "1500.5", "1.2"])
    );

    api.brand().await;
    assert_eq!(api.get(path).await.body, exact.body);
    let page = api.get(&format!("{path}&format=html")).await;
    for part in [
        "<td>EUR<td>0.00 EUR<td>0.00 EUR<td>3.01 EUR<td>3.01 EUR<td>0.00 EUR\n",
        "<td>1.01 EUR\n",
        "<td>2.00 EUR\n",
        "<td>1501 JPY\n",
        "<td>1.200 KWD\n",
        "<strong>Noord &lt;b&gt;</strong>",
        "src=\"data:image/png;base64,iVBORw0KGgo",
        "<a href=\"mailto:help@noord.example\">",
        "#ffaa00",
    ] {
        assert!(page.body.contains(part), "{part} in {}", page.body);
    }
    assert!(page.head.contains("default-src 'none'") && page.head.contains("img-src data:"));
}

#[test]
fn the_console_has_the_decimals_of_iso_4217() {
    let script = include_str!("../../web/console/lib/format.js");
    let letters = || 'A'..='Z';
    let codes = letters()
        .flat_map(|a| letters().flat_map(move |b| letters().map(move |c| format!("{a}{b}{c}"))));
    let mut lines = std::collections::BTreeMap::new();
    for code in codes {
        let decimals = Currency::from_code(&code).and_then(Currency::exponent);
        if let Some(decimals) = decimals.filter(|decimals| *decimals != 2) {
            *lines
                .entry(decimals)
                .or_insert_with(|| decimals.to_string()) += &format!(" {code}");
        }
    }
    let rows: Vec<String> = lines
        .values()
        .map(|line| format!("  \"{line}\",\n"))
        .collect();
    let table = format!("const DECIMALS = [\n{}];", rows.concat());
    assert!(script.contains(&table), "{table}");
}
