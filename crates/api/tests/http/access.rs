//! Access control: roles, tenants, the audit log, and concurrent changes.

use serde_json::{Value, json};

use super::{Response, TestApi, recorded};

/// Two customers, each with a trunk and a number, and a carrier of one of them.
const FILE: &str = "[[tenant]]\nname = \"house\"\n[[tenant]]\nname = \"barn\"\n\
                    [[trunk]]\nname = \"t\"\ntenant = \"house\"\n[[trunk]]\nname = \"b\"\ntenant = \"barn\"\n\
                    [[number]]\ne164 = \"+31201234567\"\ntrunk = \"t\"\n\
                    [[number]]\ne164 = \"+31207654321\"\ntrunk = \"b\"\n\
                    [[gateway]]\nname = \"own\"\ntenant = \"barn\"\ntargets = [\"sip:127.0.0.9\"]\n\
                    probe = { interval = \"0s\" }\n";

impl TestApi {
    /// A node with both customers, and some records of one, whose API has a token of its own.
    pub(super) async fn shared() -> TestApi {
        let api = TestApi::with(Some("secret"), 1_000, recorded(3)).await;
        api.agreed().await;
        let applied = api
            .request("POST", "/v1/apply", "application/toml", FILE)
            .await;
        assert_eq!(applied.status, 200, "{}", applied.body);
        api
    }

    /// Waits until the cluster, which was just founded, has agreed on what this program knows.
    pub(super) async fn agreed(&self) {
        while self.get("/v1/status").await.json()["apply_version"].as_u64()
            < Some(cluster::APPLY_VERSION.into())
        {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }

    pub(super) async fn token(&self, name: &str, role: &str, tenant: Option<&str>) -> String {
        let wanted = json!({"name": name, "role": role, "tenant": tenant}).to_string();
        let made = self
            .request("POST", "/v1/tokens", "application/json", &wanted)
            .await;
        assert_eq!(made.status, 200, "{}", made.body);
        made.json()["secret"].as_str().expect("a secret").to_owned()
    }

    /// Asks with another token than the bench's own.
    pub(super) async fn as_bearer(
        &self,
        token: &str,
        method: &str,
        path: &str,
        more: &str,
        body: &str,
    ) -> Response {
        let head = format!(
            "Host: {}\r\nAuthorization: Bearer {token}\r\n{more}",
            self.at
        );
        let length = body.len();
        self.raw(&format!(
            "{method} {path} HTTP/1.1\r\n{head}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        ))
        .await
    }
}

fn detail(response: &Response) -> String {
    assert!(
        response.head.contains("application/problem+json"),
        "{} {}",
        response.head,
        response.body
    );
    response.json()["detail"]
        .as_str()
        .expect("a detail")
        .to_owned()
}

fn names(response: &Response, key: &str) -> Vec<String> {
    let items = response.json()["items"].as_array().expect("a list").clone();
    items
        .iter()
        .map(|item| item[key].as_str().expect("a name").to_owned())
        .collect()
}

const JSON: &str = "Content-Type: application/json\r\n";

#[tokio::test]
async fn each_role_has_only_its_permissions() {
    let api = TestApi::shared().await;
    let [read, operate, admin] = [
        api.token("looks", "read", None).await,
        api.token("runs", "operate", None).await,
        api.token("builds", "admin", None).await,
    ];
    let trunk = json!({"name": "t", "tenant": "house"}).to_string();
    for (method, path, body, allowed) in [
        ("GET", "/v1/trunks", "", [true, true, true]),
        ("GET", "/metrics", "", [true, true, true]),
        (
            "POST",
            "/v1/balances/house",
            "{\"id\":\"1\",\"amount\":\"5\",\"currency\":\"EUR\"}",
            [false, true, true],
        ),
        ("POST", "/v1/nodes/1/resume", "{}", [false, true, true]),
        ("PUT", "/v1/trunks/t", &*trunk, [false, false, true]),
        ("GET", "/v1/backup?x", "", [false, false, true]),
        ("GET", "/v1/tokens", "", [false, false, true]),
        ("DELETE", "/v1/tokens/nobody", "", [false, false, true]),
    ] {
        for (token, allowed) in [&read, &operate, &admin].into_iter().zip(allowed) {
            if path.starts_with("/v1/backup") && allowed {
                continue; // bytes, not text
            }
            let response = api.as_bearer(token, method, path, JSON, body).await;
            assert_eq!(
                response.status != 403,
                allowed,
                "{method} {path}: {}",
                response.body
            );
            if !allowed {
                assert!(
                    detail(&response).contains("use another token"),
                    "{}",
                    response.body
                );
            }
        }
    }
}

#[tokio::test]
async fn a_wrong_revoked_or_expired_token_is_refused_with_its_cause() {
    let api = TestApi::shared().await;
    let token = api.token("short", "read", None).await;
    assert!(token.starts_with("banyan_") && token.len() == 55);
    let request = async |token: &str| api.as_bearer(token, "GET", "/v1/trunks", "", "").await;
    assert_eq!(request(&token).await.status, 200);
    let listed = api.get("/v1/tokens").await;
    assert!(
        listed.body.contains("\"short\"") && !listed.body.contains(&token[7..]),
        "{}",
        listed.body
    );

    assert_eq!(
        api.request("DELETE", "/v1/tokens/short", "text/plain", "")
            .await
            .status,
        200
    );
    for wrong in [&token[..], "guess", &token[..54]] {
        let response = request(wrong).await;
        assert_eq!(response.status, 401);
        assert!(detail(&response).contains("unknown or revoked token"));
        assert!(detail(&response).contains("http.token_file"));
    }
    let brief = json!({"name": "brief", "role": "read", "expires": "50ms"}).to_string();
    let brief = api
        .request("POST", "/v1/tokens", "application/json", &brief)
        .await
        .json();
    tokio::time::sleep(std::time::Duration::from_millis(60)).await;
    let over = request(brief["secret"].as_str().expect("a secret")).await;
    assert!(
        over.status == 401 && detail(&over).contains("the token brief expired at "),
        "{}",
        over.body
    );

    let mistakes = [
        (
            json!({"name": "x", "role": "root"}),
            400,
            "read, operate, admin",
        ),
        (
            json!({"name": "brief", "role": "read"}),
            409,
            "another name",
        ),
        (
            json!({"name": "x", "role": "read", "tenant": "nobody"}),
            404,
            "no tenant is called nobody",
        ),
        (
            json!({"name": "x", "role": "read", "until": "1d"}),
            400,
            "unknown field `until`",
        ),
    ];
    for (wanted, status, fragment) in mistakes {
        let response = api
            .request(
                "POST",
                "/v1/tokens",
                "application/json",
                &wanted.to_string(),
            )
            .await;
        assert!(
            response.status == status && detail(&response).contains(fragment),
            "{}",
            response.body
        );
    }
}

#[tokio::test]
async fn a_tenants_token_shows_only_its_own_resources() {
    let api = TestApi::shared().await;
    let own = api.token("own", "admin", Some("house")).await;
    let other = api.token("other", "admin", Some("barn")).await;
    let get = async |token: &str, path: &str| api.as_bearer(token, "GET", path, "", "").await;
    for (kind, key, mine, theirs) in [
        ("tenants", "name", vec!["house"], vec!["barn"]),
        ("trunks", "name", vec!["t"], vec!["b"]),
        (
            "numbers",
            "e164",
            vec!["+31201234567"],
            vec!["+31207654321"],
        ),
        ("gateways", "name", vec![], vec!["own"]),
        ("tariffs", "name", vec![], vec![]),
    ] {
        let path = format!("/v1/{kind}");
        assert_eq!(names(&get(&own, &path).await, key), mine, "{kind}");
        assert_eq!(names(&get(&other, &path).await, key), theirs, "{kind}");
    }
    // Records of the trunk t are the house's: see `recorded`.
    let count = |response: Response| response.json()["items"].as_array().map(Vec::len);
    assert_eq!(count(get(&own, "/v1/cdrs").await), Some(3));
    assert_eq!(count(get(&other, "/v1/cdrs").await), Some(0));
    assert_eq!(get(&own, "/v1/cdrs?tenant=barn").await.status, 403);
    assert_eq!(get(&own, "/v1/cdrs/0000000000000002").await.status, 200);
    for (path, hidden) in [
        ("/v1/cdrs/", "0000000000000002"),
        ("/v1/trunks/", "t"),
        ("/v1/balances/", "house"),
        ("/v1/doctor/", "t"),
        ("/v1/tenants/", "house"),
    ] {
        // Another tenant's resource gets the same response as a missing one.
        let response = get(&other, &format!("{path}{hidden}")).await;
        let nothing = get(&other, &format!("{path}nobody")).await;
        assert_eq!((response.status, nothing.status), (404, 404), "{path}");
        assert!(
            !detail(&response).contains("tenant house") && !detail(&response).contains("token")
        );
    }
    for path in [
        "/metrics",
        "/v1/status",
        "/v1/nodes",
        "/v1/homes",
        "/v1/takeovers",
        "/v1/doctor",
        "/v1/refused",
        "/v1/tokens",
        "/v1/backup",
    ] {
        let response = get(&own, path).await;
        assert!(
            response.status == 403 && detail(&response).contains("the whole cluster"),
            "{path}: {}",
            response.body
        );
    }
    let overview = get(&own, "/v1/overview").await.json();
    assert_eq!(
        (&overview["trunks"], &overview["gateways"]),
        (&json!(1), &json!(0))
    );
    assert_eq!(overview["status"]["nodes"], json!([]));
}

#[tokio::test]
async fn a_tenant_changes_its_trunks_settings_but_not_its_permissions() {
    let api = TestApi::shared().await;
    let own = api.token("own", "admin", Some("house")).await;
    let put = async |path: &str, body: Value| {
        api.as_bearer(&own, "PUT", path, JSON, &body.to_string())
            .await
    };
    let mut trunk = api.get("/v1/trunks/t").await.json();
    trunk["delivery"]["targets"] = json!(["sip:127.0.0.8"]);
    let done = put("/v1/trunks/t", trunk.clone()).await;
    assert_eq!(done.status, 200, "{}", done.body);
    assert_eq!(
        api.get("/v1/trunks/t").await.json()["delivery"]["targets"],
        json!(["sip:127.0.0.8"])
    );

    let with = |key: &str, value: Value| {
        let mut changed = trunk.clone();
        changed[key] = value;
        changed
    };
    for (path, body, fragment) in [
        (
            "/v1/trunks/t",
            with("tenant", json!("barn")),
            "`tenant` can only be changed with a token that has no tenant",
        ),
        (
            "/v1/trunks/t",
            with("limits", json!({"concurrent": 99})),
            "`limits.concurrent` can only be changed with",
        ),
        (
            "/v1/trunks/t",
            with("caller_ids", json!(["+31207654321"])),
            "`caller_ids` can only be changed with",
        ),
        (
            "/v1/trunks/t",
            with("delivery", json!({"targets": ["trunk:b:1"]})),
            "the tenant house has no trunk b",
        ),
        (
            "/v1/trunks/b",
            json!({"name": "b"}),
            "the tenant house has none of this name",
        ),
        (
            "/v1/trunks/new",
            json!({"name": "new"}),
            "the tenant house has none of this name",
        ),
        (
            "/v1/numbers/%2B31207654321",
            json!({"e164": "+31207654321", "trunk": "t"}),
            "has none of this name",
        ),
        (
            "/v1/tenants/house",
            json!({"name": "house", "credit": "1000"}),
            "`credit` can only be changed with",
        ),
    ] {
        let response = put(path, body).await;
        assert!(
            response.status == 403 && detail(&response).contains(fragment),
            "{path}: {}",
            response.body
        );
    }
    let delete = api.as_bearer(&own, "DELETE", "/v1/trunks/t", "", "").await;
    assert_eq!(delete.status, 403);
    assert_eq!(api.get("/v1/trunks/b").await.json()["tenant"], "barn");
}

#[tokio::test]
async fn changes_are_in_the_audit_log() {
    let api = TestApi::shared().await;
    let own = api.token("own", "admin", Some("house")).await;
    let mut trunk = api.get("/v1/trunks/t").await.json();
    trunk["account"] = json!([{"username": "pbx", "password": "very-secret"}]);
    let put = api
        .as_bearer(&own, "PUT", "/v1/trunks/t", JSON, &trunk.to_string())
        .await;
    assert_eq!(put.status, 200, "{}", put.body);
    let again = api
        .as_bearer(&own, "PUT", "/v1/trunks/t", JSON, &trunk.to_string())
        .await;
    assert_eq!(again.json()["results"][0]["change"], "unchanged");
    api.as_bearer(&own, "DELETE", "/v1/trunks/t", "", "").await;

    let audit = api.get("/v1/audit").await;
    let rows = audit.json()["items"].clone();
    let last = &rows[8];
    // Seven resources, a token, and one change: neither what changed nothing nor what was refused.
    assert_eq!(rows.as_array().map(Vec::len), Some(9), "{rows}");
    assert_eq!(
        (&last["who"], &last["what"], &last["kind"], &last["name"]),
        (&json!("own"), &json!("put"), &json!("trunk"), &json!("t"))
    );
    assert_eq!(
        (&last["from"], &last["seq"], &last["tenant"]),
        (&json!("127.0.0.1"), &json!(9), &json!("house"))
    );
    assert_eq!(
        (&rows[0]["who"], &rows[7]["what"]),
        (&json!("http.token_file"), &json!("created"))
    );
    assert!(!audit.body.contains("very-secret"));
    let page = api.get("/v1/audit?after=2&limit=3").await;
    assert_eq!(
        (names(&page, "name").len(), &page.json()["next"]),
        (3, &json!(5))
    );
    // The tenant sees what was done to its own: itself, its trunk and number, its token, and its change.
    let seen = api.as_bearer(&own, "GET", "/v1/audit", "", "").await;
    assert_eq!(
        names(&seen, "name"),
        ["house", "t", "+31201234567", "own", "t"]
    );
    assert_eq!(
        names(&seen, "who"),
        ["provider", "provider", "provider", "provider", "own"]
    );
    assert_eq!(
        [3, 4].map(|row| seen.json()["items"][row]["from"].clone()),
        [Value::Null, json!("127.0.0.1")]
    );
    let last_page = api.get("/v1/audit?after=6&limit=3").await;
    assert_eq!(
        (names(&last_page, "name").len(), &last_page.json()["next"]),
        (3, &Value::Null)
    );
}

#[tokio::test]
async fn the_second_of_two_concurrent_edits_gets_412() {
    let api = TestApi::shared().await;
    let read = api.get("/v1/trunks/t").await;
    let tag = read
        .head
        .lines()
        .find_map(|line| line.strip_prefix("etag: "))
        .expect("a tag")
        .to_owned();
    let put = async |concurrent: u32, condition: &str| {
        let mut trunk = read.json();
        trunk["limits"]["concurrent"] = json!(concurrent);
        api.as_bearer(
            "secret",
            "PUT",
            "/v1/trunks/t",
            &format!("{JSON}{condition}"),
            &trunk.to_string(),
        )
        .await
    };
    let seen = format!("If-Match: {tag}\r\n");
    let first = put(10, &seen).await;
    let second = put(20, &seen).await;
    assert_eq!((first.status, second.status), (200, 412), "{}", second.body);
    assert!(detail(&second).contains("the trunk t has changed since you read it: read it again"));
    assert_eq!(
        api.get("/v1/trunks/t").await.json()["limits"]["concurrent"],
        10
    );
    // A change with the ETag from the first response succeeds.
    let tag = first
        .head
        .lines()
        .find_map(|line| line.strip_prefix("etag: "))
        .expect("a tag")
        .to_owned();
    assert_eq!(put(30, &format!("If-Match: {tag}\r\n")).await.status, 200);
    assert_eq!(put(40, "If-None-Match: *\r\n").await.status, 412);
    let delete = api
        .as_bearer(
            "secret",
            "DELETE",
            "/v1/numbers/%2B31201234567",
            "If-Match: \"old\"\r\n",
            "",
        )
        .await;
    assert_eq!(delete.status, 412);
}

/// This holds for every kind of error, in every layer.
#[tokio::test]
async fn every_error_is_a_problem_document_with_advice() {
    let api = TestApi::shared().await;
    for (method, path, status) in [
        ("GET", "/v1/trunks?fromat=toml", 400),
        ("GET", "/v1/audit?limit=many", 400),
        ("POST", "/v1/apply?dry_run=perhaps", 400),
        ("GET", "/v1/trunks/%FF", 400),
        ("GET", "/nothing", 404),
        ("PUT", "/v1/calls", 405),
    ] {
        let response = api.request(method, path, "text/plain", "").await;
        assert_eq!(response.status, status, "{path}: {}", response.body);
        assert!(
            detail(&response).contains("/openapi.json"),
            "{path}: {}",
            response.body
        );
    }
    // A body of 33 MiB is refused by its length alone.
    let head = format!(
        "Host: {}\r\nAuthorization: Bearer secret\r\nContent-Length: {}\r\n",
        api.at,
        33 << 20
    );
    let large = api
        .raw(&format!(
            "POST /v1/apply HTTP/1.1\r\n{head}Connection: close\r\n\r\n"
        ))
        .await;
    assert!(
        large.status == 413 && detail(&large).contains("at most 32 MiB"),
        "{}",
        large.body
    );
}

/// A local client needs no token, but once tokens exist, an invalid one is rejected.
#[tokio::test]
async fn a_token_is_checked_even_where_none_is_needed() {
    let api = TestApi::start(None, 1_000).await;
    api.agreed().await;
    let request = async |token: &str| {
        api.as_bearer(token, "GET", "/v1/tokens", "", "")
            .await
            .status
    };
    assert_eq!(request("anything").await, 200, "as long as there are none");
    let token = api.token("looks", "read", None).await;
    assert_eq!(
        (request(&token).await, request("anything").await),
        (403, 401)
    );
    assert_eq!(api.get("/v1/tokens").await.status, 200);
}

const TOML: &str = "Content-Type: application/toml\r\n";

#[tokio::test]
async fn a_tenant_cannot_deliver_calls_to_a_gateway_or_the_cluster() {
    let api = TestApi::shared().await;
    let token = api.token("own", "admin", Some("house")).await;
    let cluster = format!("sip:+88212345678@{}", api.sip);
    for (target, status) in [
        ("sip:+88212345678@127.0.0.9:5070", 403),
        (&cluster, 403),
        ("sip:192.0.2.8", 200),
    ] {
        let file = format!(
            "[[number]]\ne164 = \"+31201234567\"\ntrunk = \"t\"\ndelivery = [\"{target}\"]\n"
        );
        let response = api
            .as_bearer(&token, "POST", "/v1/apply", TOML, &file)
            .await;
        assert_eq!(response.status, status, "{target}: {}", response.body);
    }
}

#[tokio::test]
async fn apply_warns_of_conflicts_with_stored_resources() {
    let api = TestApi::shared().await;
    let warnings = async |file: &str| {
        api.request("POST", "/v1/apply", "application/toml", file)
            .await
            .json()["warnings"]
            .to_string()
    };
    let trunk = |name: &str| {
        format!("[[trunk]]\nname = \"{name}\"\naccess.networks = [\"192.0.2.7/32\"]\n")
    };
    for (name, is_tied) in [("first", false), ("first", false), ("second", true)] {
        assert_eq!(
            warnings(&trunk(name))
                .await
                .contains("192.0.2.7/32 is also trunk `first`"),
            is_tied,
            "{name}"
        );
    }
    let moved = warnings("[[number]]\ne164 = \"+31201234567\"\ntrunk = \"b\"\n").await;
    assert!(
        moved.contains("number +31201234567 moves from tenant `house` to tenant `barn`"),
        "{moved}"
    );
}

#[tokio::test]
async fn a_tenant_sees_no_withheld_number_and_nothing_of_the_carrier() {
    // Without records in its files, whose numbers would be taken.
    let api = TestApi::with(Some("secret"), 100_000, recorded(0)).await;
    api.agreed().await;
    assert_eq!(
        api.request("POST", "/v1/apply", "application/toml", FILE)
            .await
            .status,
        200
    );
    let bind = async |at| {
        tokio::net::UdpSocket::bind((at, 0))
            .await
            .expect("loopback")
    };
    let carrier = bind("127.0.0.4").await;
    let pbx = bind("127.0.0.5").await;
    let from = carrier.local_addr().expect("bound");
    let to = pbx.local_addr().expect("bound");
    let file = format!(
        "[[gateway]]\nname = \"wholesale\"\ntargets = [\"sip:{from}\"]\nprobe.interval = \"0s\"\n\
         [[trunk]]\nname = \"t\"\ntenant = \"house\"\ndelivery.targets = [\"sip:{to}\"]\nprobe.interval = \"0s\"\n"
    );
    assert_eq!(
        api.request("POST", "/v1/apply", "application/toml", &file)
            .await
            .status,
        200
    );
    let token = api.token("own", "read", Some("house")).await;
    let invite = format!(
        "INVITE sip:+31201234567@{0} SIP/2.0\r\nVia: SIP/2.0/UDP {from};branch=z9hG4bKw\r\nMax-Forwards: 70\r\n\
         From: <sip:+31687654321@{from}>;tag=w\r\nTo: <sip:+31201234567@{0}>\r\nCall-ID: w@wholesale\r\nCSeq: 1 INVITE\r\n\
         P-Asserted-Identity: <sip:+31687654321@{from}>\r\nPrivacy: id\r\nContact: <sip:{from}>\r\nContent-Length: 0\r\n\r\n",
        api.sip
    );
    carrier
        .send_to(invite.as_bytes(), api.sip)
        .await
        .expect("sent");
    let asked = super::receive(&pbx, |text| text.starts_with("INVITE"), super::EXPECTED)
        .await
        .expect("the PBX is called");
    let own = async |path: &str| api.as_bearer(&token, "GET", path, "", "").await.body;
    let check = async |path: &str| {
        let all = api.get(path).await.body;
        let own = own(path).await;
        assert!(
            all.contains("687654321") && all.contains("wholesale"),
            "{path}: {all}"
        );
        assert!(own.contains("+31201234567"), "{path}: {own}");
        assert!(
            ["687654321", "wholesale", "127.0.0.4"]
                .iter()
                .all(|hidden| !own.contains(hidden)),
            "{path}: {own}"
        );
    };
    check("/v1/calls").await;
    let id = api.get("/v1/calls").await.json()["items"][0]["id"]
        .as_str()
        .expect("an id")
        .to_owned();
    let fields = asked.split_inclusive("\r\n").filter(|line| {
        ["Via", "From", "To", "Call-ID", "CSeq"]
            .iter()
            .any(|name| line.starts_with(name))
    });
    let busy = format!(
        "SIP/2.0 486 Busy\r\n{}Content-Length: 0\r\n\r\n",
        fields.collect::<String>()
    );
    pbx.send_to(busy.as_bytes(), api.sip).await.expect("sent");
    for _ in 0..500 {
        if api.get(&format!("/v1/cdrs/{id}")).await.status == 200 {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    for path in [
        format!("/v1/cdrs/{id}"),
        format!("/v1/cdrs?id={id}"),
        format!("/v1/trace/{id}"),
    ] {
        check(&path).await;
    }
    // Nor can it try numbers until one is found.
    for path in ["/v1/cdrs?number=0687654321", "/v1/trace/0687654321"] {
        assert!(!own(path).await.contains(&id), "{path}");
    }
}

#[tokio::test]
async fn a_tenant_changes_its_own_schedule_and_route_shows_it() {
    let api = TestApi::shared().await;
    let schedule = |name: &str, more: &str| {
        format!("[[schedule]]\nname = '{name}'\ntime_zone = 'Europe/Amsterdam'\n{more}")
    };
    let carrier =
        "[[gateway]]\nname = 'carrier'\ntargets = ['sip:127.0.0.8']\nprobe.interval = '0s'\n";
    let file = schedule("office", "tenant = 'house'\n") + &schedule("peak", "") + carrier;
    assert_eq!(
        api.request("POST", "/v1/apply", "application/toml", &file)
            .await
            .status,
        200
    );
    let token = api.token("house", "admin", Some("house")).await;
    let number = |target: &str| {
        format!("[[number]]\ne164 = '+31201234567'\ntrunk = 't'\ndelivery = ['{target}']\n")
    };
    for (file, status) in [
        (
            schedule(
                "office",
                "tenant = 'house'\nhours = ['mon-fri 09:00-17:00']\nholidays = ['25 dec']\n",
            ),
            200,
        ),
        (schedule("peak", "hours = ['sun']\n"), 403),
        (number("sip:127.0.0.2 during peak"), 403),
        (number("sip:+88212345678@127.0.0.8 during office"), 403),
        (number("sip:127.0.0.2 during office"), 200),
    ] {
        let response = api.as_bearer(&token, "POST", "/v1/apply", "", &file).await;
        assert_eq!(response.status, status, "{file}{}", response.body);
    }
    let open = api
        .get("/v1/way/b/%2B31201234567?at=2026-12-24T08:00:00Z")
        .await
        .json();
    assert_eq!(open["targets"][0]["uri"], "sip:+31201234567@127.0.0.2");
    let closed = api
        .get("/v1/way/b/%2B31201234567?at=2026-12-25T08:00:00Z")
        .await
        .json();
    let state = json!({
        "name": "office", "is_open": false, "holiday": "25 dec", "local_time": "fri 2026-12-25 09:00",
        "time_zone": "Europe/Amsterdam",
    });
    assert_eq!(
        (&closed["refused"]["status"], &closed["schedules"]),
        (&json!(480), &json!([state]))
    );
    // Nor does it learn which carrier took its calls.
    assert_eq!(
        api.as_bearer(&token, "GET", "/v1/cdrs?gateway=carrier", "", "")
            .await
            .status,
        403
    );
}

#[tokio::test]
async fn a_token_of_a_provider_with_its_own_name_has_a_neutral_prefix_and_stays_revoked() {
    // Without a token file, an unknown secret of another form would count as local access.
    let api = TestApi::start(None, 1_000).await;
    api.agreed().await;
    let brand = r#"{"name": "Acme"}"#;
    api.request("PUT", "/v1/brand", "application/json", brand)
        .await;
    let token = api.token("crm", "read", None).await;
    assert!(token.starts_with("sipapi_"), "{token}");
    let read = async || api.as_bearer(&token, "GET", "/v1/trunks", "", "").await;
    assert_eq!(read().await.status, 200);
    api.request("DELETE", "/v1/tokens/crm", "text/plain", "")
        .await;
    assert_eq!(read().await.status, 401);
}
