//! One tenant uses up its share of a pool of the API, and another is served.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::TestApi;

impl TestApi {
    /// The tokens of two tenants.
    async fn tenants(&self) -> [String; 2] {
        [
            self.token("house", "admin", Some("house")).await,
            self.token("barn", "admin", Some("barn")).await,
        ]
    }

    /// Sends the header section of a request. Gives the connection, and the status of the first response.
    async fn open(&self, token: &str, request: &str, more: &str) -> (TcpStream, String) {
        let mut stream = TcpStream::connect(self.at).await.expect("it listens");
        let head = format!(
            "{request} HTTP/1.1\r\nHost: {}\r\nAuthorization: Bearer {token}\r\n{more}\r\n",
            self.at
        );
        stream.write_all(head.as_bytes()).await.expect("sent");
        let mut start = [0; "HTTP/1.1 200".len()];
        stream.read_exact(&mut start).await.expect("a response");
        (
            stream,
            String::from_utf8_lossy(&start).replace("HTTP/1.1 ", ""),
        )
    }

    /// Opens requests that stay in progress, until one is refused with 503.
    async fn fill(&self, token: &str, request: &str, more: &str) -> Vec<TcpStream> {
        let mut open = Vec::new();
        loop {
            match self.open(token, request, more).await {
                (stream, status) if ["100", "200"].contains(&status.as_str()) => open.push(stream),
                (_, status) => {
                    assert_eq!(status, "503");
                    return open;
                }
            }
        }
    }
}

#[tokio::test]
async fn a_tenant_leaves_a_quarter_of_the_event_streams() {
    let api = TestApi::shared().await;
    let [house, barn] = api.tenants().await;
    let streams = api.fill(&house, "GET /v1/events", "").await;
    assert_eq!(streams.len(), 150);
    assert_eq!(api.open(&barn, "GET /v1/events", "").await.1, "200");
    assert_eq!(
        api.as_bearer(&house, "GET", "/v1/trunks", "", "")
            .await
            .status,
        200
    );
}

#[tokio::test]
async fn the_only_tenant_may_open_all_event_streams() {
    let api = TestApi::start(Some("secret"), 1_000).await;
    api.agreed().await;
    api.request(
        "POST",
        "/v1/apply",
        "application/toml",
        "[[tenant]]\nname = 'house'",
    )
    .await;
    let house = api.token("house", "read", Some("house")).await;
    assert_eq!(api.fill(&house, "GET /v1/events", "").await.len(), 200);
}

#[tokio::test]
async fn a_tenant_with_stalled_bodies_leaves_a_quarter_of_the_connections() {
    let api = TestApi::shared().await;
    let [house, barn] = api.tenants().await;
    let waiting = api
        .fill(
            &house,
            "POST /v1/apply",
            "Content-Length: 9\r\nExpect: 100-continue\r\n",
        )
        .await;
    assert_eq!(waiting.len(), 384);
    let refused = api.as_bearer(&house, "GET", "/v1/trunks", "", "").await;
    assert!(
        refused.head.contains("retry-after: ") && refused.body.contains("its share"),
        "{}",
        refused.body
    );
    assert_eq!(
        api.as_bearer(&barn, "GET", "/v1/trunks", "", "")
            .await
            .status,
        200
    );
    assert_eq!(api.get("/v1/trunks").await.status, 200);
}

#[tokio::test]
async fn a_tenants_full_block_list_leaves_those_of_others() {
    let api = TestApi::shared().await;
    let [house, barn] = api.tenants().await;
    let file: Vec<String> = (0..100_000)
        .map(|number| format!("+3161{number:07}"))
        .collect();
    assert_eq!(
        api.as_bearer(
            &house,
            "POST",
            "/v1/blocklists/callers",
            "",
            &file.join("\n")
        )
        .await
        .status,
        200
    );
    for (token, status) in [(&house, 409), (&barn, 200)] {
        assert_eq!(
            api.as_bearer(token, "PUT", "/v1/blocklists/callers/+49*", "", "")
                .await
                .status,
            status
        );
    }
}
