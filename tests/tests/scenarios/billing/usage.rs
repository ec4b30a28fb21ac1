//! `banyan usage`, `banyan statement`, and alerts about a tenant's money.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use serde_json::{Value, json};
use tests::node::Node;
use tests::webhook::{Behaviour, Webhook};
use tests::{http, wait};

const SHOP: &str = "[[tenant]]\nname = 'shop'\ncredit = '0'\nbalance_alert = '5'\n[[tenant]]\nname = 'cafe'\n\
    [[tariff]]\nname = 'nl'\ncurrency = 'EUR'\ntrunk_fee = '6'\nnumber_fee = '1'\n\
    [[trunk]]\nname = 't'\ntenant = 'shop'\ntariff = 'nl'\n[[number]]\ne164 = '+31201234567'\ntrunk = 't'\n";

/// A record of a call of a minute that rang after 2 s, and ended at this minute of 2025-11-30 in UTC.
fn record(seq: u64, tenant: &str, minute: &str, destination: &str, amount: &str) -> String {
    let at = |second: u8| format!("2025-11-30T{minute}:0{second}.000Z");
    let attempt = |gateway, status| json!({"gateway": gateway, "status": status, "started_at": at(1), "ringing_at": at(2)});
    let record = json!({
        "seq": seq, "id": format!("{seq:016x}"), "call_id_a": "a", "tenant": tenant, "trunk": "t", "direction": "out",
        "from": "1", "to": "2", "started_at": at(0), "ringing_at": at(2), "answered_at": at(3), "ended_at": at(4),
        "duration_ms": 60_000, "sip_status": 200, "gateway": "good", "attempts": [attempt("bad", 503), attempt("good", 200)],
        "amount": amount, "currency": "EUR", "billed_s": 60, "destination": destination,
        "mos": 4.0 + seq as f64 / 10.0, "cost": "0.25", "cost_currency": "EUR", "cost_billed_s": 60,
    });
    format!("{record}\n")
}

fn node(records: &[String]) -> Node {
    let mut node = Node::new();
    if !records.is_empty() {
        std::fs::create_dir_all(node.data_dir()).expect("the directory is ours");
        std::fs::write(
            node.data_dir().join("cdrs-000000000001.jsonl"),
            records.concat(),
        )
        .expect("there is room");
    }
    node.start();
    node.apply(SHOP);
    node
}

/// Standard output, or standard error if the command fails.
fn run(node: &Node, command: &str) -> String {
    let output = node.banyan(command.split(' '));
    String::from_utf8_lossy(if output.status.success() {
        &output.stdout
    } else {
        &output.stderr
    })
    .into_owned()
}

/// Some fields of each item of a JSON array, or of one that an object has under `key`.
fn fields(text: &str, key: &str, names: &[&str]) -> Vec<String> {
    let all: Value = serde_json::from_str(text).expect(text);
    let items = all.as_array().or(all[key].as_array()).expect("an array");
    let one = |item: &Value| {
        names
            .iter()
            .map(|name| item[*name].to_string())
            .collect::<Vec<_>>()
            .join(" ")
    };
    items
        .iter()
        .map(|item| one(item).replace('"', ""))
        .collect()
}

/// December begins at 18:15 UTC in Kathmandu.
#[test]
fn usage_and_statements_are_sums_of_the_records_in_a_time_zone() {
    let node = node(&[
        record(1, "shop", "18:14", "=<b>NL & co", "1"),
        record(2, "shop", "18:15", "=<b>NL & co", "0.2"),
        record(3, "cafe", "18:15", "Belgium", "0.1"),
    ]);
    let usage = |more: &str, names: &[&str]| {
        fields(&run(&node, &format!("usage -o json {more}")), "", names)
    };
    let money = [
        "tenant", "calls", "billed_s", "amount", "cost", "margin", "asr", "acd_s", "pdd_ms",
    ];
    assert_eq!(
        usage("--by tenant", &money),
        [
            "cafe 1 60 0.1 0.25 -0.15 100.0 60.0 2000",
            "shop 2 120 1.2 0.5 0.7 100.0 60.0 2000"
        ]
    );
    let quality = ["gateway", "calls", "attempts", "asr", "pdd_ms"];
    assert_eq!(
        usage("--by gateway", &quality),
        ["bad 0 3 0.0 1000", "good 3 3 100.0 1000"]
    );
    assert_eq!(
        usage("--by day --zone Asia/Kathmandu", &["day", "amount"]),
        ["2025-11-30 1", "2025-12-01 0.3"]
    );
    assert_eq!(
        usage(
            "--since 2025-12 --zone Asia/Kathmandu --tenant shop",
            &["amount"]
        ),
        ["0.2"]
    );
    let minutes = [
        "2025-11-30T18:14+00:00 1 4.1",
        "2025-11-30T18:15+00:00 2 4.3",
    ];
    assert_eq!(usage("--by minute", &["minute", "calls", "mos"]), minutes);
    assert_eq!(
        usage(
            "--by quarter --since 2025-11-30T18:15:00Z",
            &["quarter", "calls"]
        ),
        ["2025-11-30T18:15+00:00 2"]
    );
    let csv = run(&node, "usage --by destination -o csv");
    assert!(
        csv.contains("\n'=<b>NL & co,2,") && csv.contains(",-0.15,"),
        "{csv}"
    );
    let table = run(&node, "usage --tenant cafe");
    let cells: Vec<&str> = table.split_whitespace().collect();
    assert!(
        cells
            .windows(4)
            .any(|four| four == ["0.10", "EUR", "0.25", "-0.15"]),
        "{table}"
    );
    assert!(run(&node, "usage --by tenat").contains("did you mean `tenant`?"));
    assert!(run(&node, "usage --since 2025-12 --until 2025-12").contains("must be later"));

    // 8.8 is left: the November of Kathmandu ended with 8.8 - 8.8 + 0.2, and began with 1 more.
    run(&node, "pay shop 8.8 EUR --id <INV>");
    let november = run(
        &node,
        "statement shop --month 2025-11 --zone Asia/Kathmandu -o json",
    );
    assert_eq!(
        fields(&november, "totals", &["fees", "calls", "total", "paid"]),
        ["0 1 1 0"]
    );
    let november: Value = serde_json::from_str(&november).unwrap();
    let balance =
        json!({"currency": "EUR", "opening": "1.2", "paid": "0", "calls": "1", "closing": "0.2"});
    assert_eq!(
        (&november["balance"], &november["provisional"]),
        (&balance, &json!(false))
    );
    let page = run(&node, "statement shop --month 2025-11");
    assert!(
        page.contains("<td>=&lt;b&gt;NL &amp; co<td>2<td>2:00<td>1.20 EUR"),
        "{page}"
    );
    let current = run(&node, "statement shop -o json");
    assert_eq!(
        fields(&current, "fees", &["item", "monthly", "days"]),
        ["trunk 6 1", "number 1 1"]
    );
    assert_eq!(
        fields(&current, "payments", &["id", "amount"]),
        ["<INV> 8.8"]
    );
    assert!(run(&node, "statement shop --month 2999-01").contains("has not begun"));
    assert!(
        run(&node, "get tenants")
            .lines()
            .any(|line| line.starts_with("shop") && line.contains(" 8.80 "))
    );

    assert_tenant_token_is_confined(&node);
}

/// A tenant's token sees only its own usage, statements and balance, and no costs.
fn assert_tenant_token_is_confined(node: &Node) {
    let made: Value = serde_json::from_str(&run(
        node,
        "token create own --role read --tenant shop -o json",
    ))
    .expect("JSON");
    let token = format!("--token {}", made["secret"].as_str().expect("a secret"));
    let usage = run(node, &format!("usage -o json {token}"));
    assert_eq!(
        fields(
            &usage,
            "",
            &["tenant", "amount", "cost", "margin", "attempts"]
        ),
        ["shop 1.2 null null null"]
    );
    for command in [
        "usage --by gateway",
        "usage --gateway good",
        "usage --tenant cafe",
    ] {
        assert!(
            run(node, &format!("{command} {token}")).contains("limited to the tenant shop"),
            "{command}"
        );
    }
    assert!(run(node, &format!("statement cafe {token}")).contains("no tenant is called cafe"));
    assert_eq!(
        fields(
            &run(node, &format!("get balances -o json {token}")),
            "",
            &["tenant"]
        ),
        ["shop"]
    );
}

#[test]
fn a_low_balance_reaches_the_webhook_the_events_and_the_metrics() {
    let node = node(&[]);
    let at = SocketAddr::new(node.loopback().address(41).into(), 8_000);
    let hook = Webhook::start(at, |_| Behaviour::Take);
    node.apply(&format!(
        "[[sink]]\nname = 'alerts'\nhttp = 'http://{at}/'\nalerts = true\n"
    ));
    let posted = |count: usize| {
        let lines = || {
            hook.accepted()
                .iter()
                .map(|request| request.body.as_str())
                .collect::<String>()
        };
        wait::until("the webhook has the alert", || {
            lines().lines().count() >= count
        });
        let array = format!("[{}]", lines().trim_end().replace('\n', ","));
        fields(
            &array,
            "",
            &["seq", "tenant", "alert", "state", "amount", "threshold"],
        )
    };
    let raised = "1 shop low-balance raised 0 5";
    assert_eq!(posted(1), [raised]);
    let metrics = || {
        http::get(node.http(), "/metrics")
            .expect("the node answers")
            .body
    };
    assert!(metrics().contains("banyan_tenant_alert{tenant=\"shop\",alert=\"low-balance\"} 1\n"));

    let mut stream = TcpStream::connect(node.http()).unwrap();
    stream.set_read_timeout(Some(wait::DEADLINE)).unwrap();
    write!(
        stream,
        "GET /v1/events?kinds=alert HTTP/1.1\r\nHost: {}\r\n\r\n",
        node.http()
    )
    .unwrap();
    // A keep-alive comes every 5 s, so the stream is read for a bounded time.
    let mut lines = BufReader::new(stream)
        .lines()
        .map_while(Result::ok)
        .take(60);
    assert!(lines.any(|line| line == "event: reset"));
    run(&node, "pay shop 5 EUR --id INV-1");
    assert!(lines.any(|line| {
        line.contains(r#""state":"cleared","level":"note","kind":"tenant","name":"shop""#)
    }));
    assert_eq!(posted(2), [raised, "2 shop low-balance cleared null null"]);
    assert!(!metrics().contains("banyan_tenant_alert{"));
}
