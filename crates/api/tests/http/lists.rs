//! Lists in pages, and events as they happen.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::TestApi;

#[tokio::test]
async fn paging_through_long_lists_returns_each_item_once() {
    let api = TestApi::start(None, 0).await;
    let tenants: String = (1..=7)
        .map(|n| format!("[[tenant]]\nname = \"t{n}\"\n"))
        .collect();
    assert_eq!(
        api.request("POST", "/v1/apply", "application/toml", &tenants)
            .await
            .status,
        200
    );
    let mut seen = Vec::new();
    let mut after = String::new();
    let mut pages = 0;
    loop {
        let page = api
            .get(&format!("/v1/tenants?limit=3&after={after}"))
            .await
            .json();
        let names = page["items"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|item| item["name"].clone());
        seen.extend(names);
        pages += 1;
        match page["next"].as_str() {
            Some(next) => next.clone_into(&mut after),
            None => break,
        }
    }
    assert_eq!(
        (json!(seen), pages),
        (json!(["t1", "t2", "t3", "t4", "t5", "t6", "t7"]), 3)
    );
    assert_eq!(
        api.get("/v1/tenants").await.json()["items"]
            .as_array()
            .map(Vec::len),
        Some(7)
    );
    assert_eq!(
        api.get("/v1/calls?after=0&limit=5").await.json(),
        json!({"items": [], "next": null, "count": 0})
    );
    assert_eq!(api.get("/v1/calls?after=x").await.status, 400);
    assert_eq!(
        api.get("/v1/registrations?after=in:t:1&limit=1")
            .await
            .json(),
        json!({"items": [], "next": null})
    );
}

/// Reads a stream until the text contains `end`.
async fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let mut text = String::new();
    let mut buffer = [0; 4096];
    while !text.contains(end) {
        let read = tokio::time::timeout(Duration::from_secs(20), stream.read(&mut buffer)).await;
        let length = read.expect("the end comes in time").expect("it goes on");
        assert!(length > 0, "the stream has ended: {text}");
        text += std::str::from_utf8(&buffer[..length]).expect("text");
    }
    text
}

#[tokio::test]
async fn a_gateway_that_goes_silent_is_an_event_for_its_tenant_too() {
    let api = TestApi::start(None, 1_000).await;
    api.agreed().await;
    // A port on which nothing listens any more.
    let nobody = std::net::TcpListener::bind("127.0.0.9:0")
        .expect("loopback")
        .local_addr()
        .expect("bound");
    let target = format!("sip:{nobody};transport=tcp");
    let file = format!(
        "[[tenant]]\nname = \"house\"\n[[tenant]]\nname = \"barn\"\n[[gateway]]\nname = \"own\"\ntenant = \"house\"\n\
         targets = [\"{target}\"]\nprobe = {{ interval = \"1s\", down_after = 1 }}\n"
    );
    let [house, barn] = {
        let tenants = "[[tenant]]\nname = \"house\"\n[[tenant]]\nname = \"barn\"\n";
        assert_eq!(
            api.request("POST", "/v1/apply", "application/toml", tenants)
                .await
                .status,
            200
        );
        [
            api.token("h", "read", Some("house")).await,
            api.token("b", "read", Some("barn")).await,
        ]
    };
    let open = async |token: &str, query: &str| {
        let mut stream = TcpStream::connect(api.at).await.expect("it listens");
        let head = format!("Host: {}\r\nAuthorization: Bearer {token}\r\n", api.at);
        stream
            .write_all(format!("GET /v1/events{query} HTTP/1.1\r\n{head}\r\n").as_bytes())
            .await
            .expect("sent");
        stream
    };
    let mut own = open(&house, "?kinds=health").await;
    let mut other = open(&barn, "").await;
    let begin = read_until(&mut own, "reset").await;
    assert!(
        begin.contains("200 OK") && begin.contains("text/event-stream"),
        "{begin}"
    );
    read_until(&mut other, "reset").await;
    assert_eq!(
        api.request("POST", "/v1/apply", "application/toml", &file)
            .await
            .status,
        200
    );
    let heard = read_until(&mut own, "\"state\":\"down\"").await;
    assert!(
        heard.contains("event: health\ndata: ") && heard.contains(&nobody.to_string()),
        "{heard}"
    );
    // The other tenant receives only keep-alives.
    let quiet = read_until(&mut other, "\n: ").await;
    assert!(!quiet.contains("event: "), "{quiet}");

    // Revoking a token ends its streams.
    assert_eq!(
        api.request("DELETE", "/v1/tokens/b", "text/plain", "")
            .await
            .status,
        200
    );
    read_until(&mut other, "0\r\n\r\n").await;
    let wrong = api.get("/v1/events?kinds=cals").await;
    assert!(
        wrong.status == 400 && wrong.body.contains("did you mean `call`?"),
        "{}",
        wrong.body
    );
}

/// A client is indistinguishable from one that reads too slowly, and neither blocks other requests.
#[tokio::test]
async fn event_streams_beyond_the_limit_are_refused_at_once() {
    let api = TestApi::start(None, 0).await;
    let mut streams = Vec::new();
    for n in 0..210 {
        let mut stream = TcpStream::connect(api.at).await.expect("it listens");
        let request = format!("GET /v1/events HTTP/1.1\r\nHost: {}\r\n\r\n", api.at);
        stream.write_all(request.as_bytes()).await.expect("sent");
        let fragment = if n < 200 {
            "200 OK"
        } else {
            "close some, or ask another node"
        };
        read_until(&mut stream, fragment).await;
        streams.push(stream);
    }
    let others: Value = api.get("/v1/calls").await.json();
    assert_eq!(others["count"], 0);
}

#[tokio::test]
async fn the_cdrs_of_a_period_are_paged_from_its_end() {
    // Call n ends n seconds after 05:00.
    let api = TestApi::with(None, 0, super::recorded(50)).await;
    let period = "/v1/cdrs?since=2026-11-21T05:00:10Z&until=2026-11-21T05:00:15Z&limit=3";
    for (more, expected) in [
        ("", vec![10, 11, 12]),
        ("&newest=true", vec![12, 13, 14]),
        ("&newest=true&before=12", vec![10, 11]),
    ] {
        let page = api.get(&format!("{period}{more}")).await.json();
        let items = page["items"].as_array().expect("a list").iter();
        let seqs: Vec<u64> = items.filter_map(|item| item["seq"].as_u64()).collect();
        assert_eq!(seqs, expected, "{more}");
    }
}
