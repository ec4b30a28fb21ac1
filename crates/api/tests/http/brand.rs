//! The provider's name, logo, colour and support address.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{Response, TestApi};

/// One transparent pixel.
const PNG: &str = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg==";

impl TestApi {
    async fn put_brand(&self, brand: &Value) -> Response {
        self.request("PUT", "/v1/brand", "application/json", &brand.to_string())
            .await
    }

    /// Sets all four, with a name that is markup.
    pub(super) async fn brand(&self) {
        let brand = json!({"name": "Noord <b>", "logo": PNG, "colour": "#FA0", "support": "help@noord.example"});
        let set = self.put_brand(&brand).await;
        assert_eq!(set.status, 200, "{}", set.body);
    }

    /// The header section and the body of the logo, for a client without credentials.
    async fn logo(&self) -> (String, Vec<u8>) {
        let mut stream = TcpStream::connect(self.at).await.expect("it listens");
        let request = b"GET /v1/brand/logo HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        stream.write_all(request).await.expect("sent");
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).await.expect("a response");
        let end = bytes.windows(4).position(|four| four == b"\r\n\r\n");
        let body = bytes.split_off(end.expect("a header section") + 4);
        (String::from_utf8(bytes).expect("ASCII"), body)
    }
}

#[tokio::test]
async fn anybody_reads_the_brand_and_only_the_providers_administrator_sets_it() {
    let api = TestApi::shared().await;
    let public = async || {
        let request = "GET /v1/brand HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        api.raw(request).await.json()
    };
    let unset =
        json!({"name": null, "logo": null, "colour": null, "support": null, "support_url": null});
    assert_eq!(public().await, unset);

    api.brand().await;
    let expected = json!({
        "name": "Noord <b>", "logo": "/v1/brand/logo", "colour": "#ffaa00",
        "support": "help@noord.example", "support_url": "mailto:help@noord.example",
    });
    assert_eq!(public().await, expected);
    let changes = api.get("/v1/audit?limit=1").await.json();
    assert_eq!(changes["items"][0]["kind"], "brand");

    let customer = api.token("customer", "admin", Some("house")).await;
    let operator = api.token("operator", "operate", None).await;
    for (token, status) in [(&*customer, 403), (&*operator, 403), ("unknown", 401)] {
        let refused = api.as_bearer(token, "PUT", "/v1/brand", "", "{}").await;
        assert_eq!(refused.status, status, "{}", refused.body);
    }

    // What was read can be sent back, and keeps the logo.
    assert_eq!(api.put_brand(&expected).await.json(), expected);
    assert_eq!(STANDARD.encode(api.logo().await.1), PNG);
    assert_eq!(api.put_brand(&json!({"name": " "})).await.json(), unset);
    assert!(api.logo().await.0.starts_with("HTTP/1.1 404"));
}

#[tokio::test]
async fn a_logo_is_judged_by_its_content_and_can_run_no_script() {
    let api = TestApi::shared().await;
    let png = STANDARD.decode(PNG).unwrap();
    let sized = |length: usize| {
        let mut bytes = png.clone();
        bytes.resize(length, 0);
        bytes
    };
    let script = b"<svg xmlns='http://www.w3.org/2000/svg'><script>alert(1)</script></svg>";
    let declared = |kind: &str, bytes: &[u8]| json!({"logo": format!("data:{kind};base64,{}", STANDARD.encode(bytes))});
    for (brand, why) in [
        (declared("image/png", script), "no PNG, JPEG or WebP"),
        (declared("image/svg+xml", script), "no PNG, JPEG or WebP"),
        (declared("image/webp", b"RIFF"), "no PNG, JPEG or WebP"),
        (declared("image/png", &sized(131_073)), "129 KiB"),
        (json!({"logo": "https://noord.example/logo.png"}), "Base64"),
    ] {
        let refused = api.put_brand(&brand).await;
        assert_eq!(refused.json()["fields"][0]["path"], "logo");
        assert!(refused.body.contains(why), "{}", refused.body);
    }
    for (bytes, kind) in [
        ([&png[..], script].concat(), "image/png"),
        (sized(131_072), "image/png"),
        (b"\xff\xd8\xff\xe0\0\x10JFIF\0".to_vec(), "image/jpeg"),
        (b"RIFF\x1a\0\0\0WEBPVP8L".to_vec(), "image/webp"),
    ] {
        assert_eq!(
            api.put_brand(&declared("text/html", &bytes)).await.status,
            200
        );
        let (head, body) = api.logo().await;
        assert_eq!(body, bytes);
        for field in [
            &format!("content-type: {kind}\r\n"),
            "x-content-type-options: nosniff\r\n",
            "content-security-policy: default-src 'none'; frame-ancestors 'none'; sandbox\r\n",
        ] {
            assert!(head.contains(field), "{head}");
        }
    }
}

#[tokio::test]
async fn ordinary_spellings_are_read_and_a_wrong_value_names_its_field() {
    let api = TestApi::shared().await;
    for (support, url) in [
        ("mailto:help@noord.example", "mailto:help@noord.example"),
        ("+31 (0)20 555-0100", "tel:+31205550100"),
        ("0800 1234", "tel:08001234"),
        ("noord.example/help?a=1", "https://noord.example/help?a=1"),
        ("HTTPS://noord.example:8443", "HTTPS://noord.example:8443"),
    ] {
        let set = api
            .put_brand(&json!({"support": support, "colour": "1A73E8"}))
            .await;
        assert_eq!(set.json()["support_url"], url, "{}", set.body);
        assert_eq!(set.json()["colour"], "#1a73e8");
    }
    for (field, value) in [
        ("support", "javascript:alert(1)"),
        ("support", "javascript://noord.example/%0aalert(1)"),
        ("support", "https://noord.example/\"onclick=\"a"),
        ("support", "ask Anna"),
        ("colour", "red;}a{"),
        ("colour", "#ééé"),
        ("name", "two\nlines"),
        ("name", &"n".repeat(61)),
    ] {
        let refused = api.put_brand(&json!({field: value})).await;
        assert_eq!(refused.status, 400, "{value}");
        assert_eq!(refused.json()["fields"][0]["path"], field);
    }
}
