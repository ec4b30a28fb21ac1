//! Tests of the API over a socket of a running node.

#[path = "http/access.rs"]
mod access;
#[path = "http/agents.rs"]
mod agents;
#[path = "http/brand.rs"]
mod brand;
#[path = "http/dead_ends.rs"]
mod dead_ends;
#[path = "http/errors.rs"]
mod errors;
#[path = "http/flows.rs"]
mod flows;
#[path = "http/handover.rs"]
mod handover;
#[path = "http/lists.rs"]
mod lists;
#[path = "http/login.rs"]
mod login;
#[path = "http/money.rs"]
mod money;
#[path = "http/numbers.rs"]
mod numbers;
#[path = "http/omitted.rs"]
mod omitted;
#[path = "http/pages.rs"]
mod pages;
#[path = "http/precedence.rs"]
mod precedence;
#[path = "http/self_service.rs"]
mod self_service;
#[path = "http/shares.rs"]
mod shares;
#[path = "http/statements.rs"]
mod statements;
#[path = "http/tenants.rs"]
mod tenants;
#[path = "http/uploads.rs"]
mod uploads;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::{Options, ServeError};
use call::NodeId;
use env::BoxFuture;
use node::disk::FileDisk;
use node::relay::SocketRelay;
use node::world::World;
use node::{Node, NodeConfig, Resolve, SystemClock};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use trunk::locate::RecordKind;
use trunk::{Question, Records, Transport};

struct TestApi {
    at: SocketAddr,
    /// The node's SIP address.
    sip: SocketAddr,
    token: Option<&'static str>,
    node: node::NodeHandle,
    _server: api::Server,
    _directory: tempfile::TempDir,
}

/// The only name that there is: `pbx.test`, at 127.0.0.2.
struct Zone;

impl Resolve for Zone {
    fn look_up(&self, question: Question) -> BoxFuture<'static, trunk::Answer> {
        let is_there = question.name == "pbx.test" && question.kind == RecordKind::Address;
        let addresses = is_there
            .then(|| [127, 0, 0, 2].into())
            .into_iter()
            .collect();
        let records = Records {
            addresses,
            ..Records::default()
        };
        Box::pin(async move { trunk::Answer::Resolved(records, Duration::from_secs(60)) })
    }
}

struct Response {
    status: u16,
    head: String,
    body: String,
}

impl Response {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("JSON")
    }
}

impl TestApi {
    async fn start(token: Option<&'static str>, per_minute: u32) -> TestApi {
        TestApi::with(
            token,
            per_minute,
            tempfile::tempdir().expect("a temporary directory"),
        )
        .await
    }

    async fn with(
        token: Option<&'static str>,
        per_minute: u32,
        directory: tempfile::TempDir,
    ) -> TestApi {
        TestApi::at_version(cluster::APPLY_VERSION, token, per_minute, directory).await
    }

    async fn at_version(
        supports: u32,
        token: Option<&'static str>,
        per_minute: u32,
        directory: tempfile::TempDir,
    ) -> TestApi {
        let clock = Arc::new(SystemClock::start());
        let disk = FileDisk::open(directory.path()).expect("the directory is ours");
        let relay = SocketRelay::start(1, clock.clone()).expect("a thread");
        let options = Options {
            listen: "127.0.0.1:0".parse().expect("literal"),
            token: token.map(str::to_owned),
            per_minute,
            trusted_proxies: vec!["127.0.0.1/32".parse().expect("literal")],
            https: None,
            clock: clock.clone(),
        };
        let bound = api::bind(options).expect("a free port");
        let mut world = World::system(clock, Arc::new(disk), Arc::new(relay));
        world.resolver =
            node::world::Resolver::new(Arc::new(Zone), world.clock.clone(), world.spawn.clone());
        let listen = vec![(Transport::Udp, "127.0.0.1:0".parse().expect("literal"))];
        let tenant_networks = ["127.0.0.0/28", "192.0.2.8/32"]
            .map(|network| network.parse().expect("literal"))
            .to_vec();
        let prompts = Some(directory.path().join("prompts"));
        let node = Node::start(
            world,
            NodeConfig {
                trace_bytes: 1 << 20,
                tenant_networks,
                prompts,
                supports,
                ..NodeConfig::new(NodeId(1), "a", listen)
            },
        )
        .await
        .expect("a node");
        let sip = node.addresses()[0].1;
        let server = bound
            .serve(Arc::new(OnceLock::from(node.clone())))
            .expect("a thread");
        TestApi {
            at: server.local(),
            sip,
            token,
            node,
            _server: server,
            _directory: directory,
        }
    }

    async fn request(&self, method: &str, path: &str, kind: &str, body: &str) -> Response {
        let token = self
            .token
            .map(|token| format!("Authorization: Bearer {token}\r\n"))
            .unwrap_or_default();
        self.raw(&format!(
            "{method} {path} HTTP/1.1\r\nHost: {}\r\n{token}Content-Type: {kind}\r\nContent-Length: {}\r\n\
             Connection: close\r\n\r\n{body}",
            self.at,
            body.len()
        ))
        .await
    }

    async fn get(&self, path: &str) -> Response {
        self.request("GET", path, "text/plain", "").await
    }

    async fn raw(&self, request: &str) -> Response {
        self.raw_bytes(request.as_bytes()).await
    }

    async fn raw_bytes(&self, request: &[u8]) -> Response {
        let mut stream = TcpStream::connect(self.at).await.expect("it listens");
        stream.write_all(request).await.expect("sent");
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).await.expect("a response");
        if request.starts_with(b"GET /v1/backup") {
            // A backup is not text. Its chunks keep their lengths.
            for byte in &mut bytes {
                *byte &= 0x7f;
            }
        }
        let text = String::from_utf8(bytes).expect("an answer in UTF-8");
        let (head, body) = text.split_once("\r\n\r\n").expect("a header section");
        let status = head
            .split(' ')
            .nth(1)
            .and_then(|word| word.parse().ok())
            .expect("a status");
        let head = head.to_ascii_lowercase();
        let body = if head.contains("transfer-encoding: chunked") {
            unchunked(body)
        } else {
            body.to_owned()
        };
        Response { status, head, body }
    }
}

/// Decodes a chunked body (RFC 9112 §7.1).
fn unchunked(mut body: &str) -> String {
    let mut whole = String::new();
    loop {
        let (size, rest) = body.split_once("\r\n").expect("a chunk");
        let size = usize::from_str_radix(size, 16).expect("its size");
        if size == 0 {
            return whole;
        }
        whole += &rest[..size];
        body = &rest[size + 2..];
    }
}

const FILE: &str = "[[tenant]]\nname = \"house\"\n\n[[trunk]]\nname = \"office\"\ntenant = \"house\"\n\
                    [trunk.access]\nnetworks = [\"192.0.2.0/24\"]\n\n\
                    [[number]]\ne164 = \"+31201234567\"\ntrunk = \"office\"\n";

#[tokio::test]
async fn a_file_is_applied_atomically_listed_and_deleted_in_order() {
    let api = TestApi::start(None, 0).await;
    let rehearsal = api
        .request("POST", "/v1/apply?dry_run=true", "application/toml", FILE)
        .await;
    assert_eq!(rehearsal.json()["results"][1]["change"], "created");
    assert_eq!(
        api.get("/v1/trunks").await.json(),
        json!({"items": [], "next": null})
    );

    let applied = api
        .request("POST", "/v1/apply", "application/toml", FILE)
        .await;
    let results = applied.json()["results"].clone();
    assert_eq!(
        results[0],
        json!({"kind": "tenant", "name": "house", "change": "created"})
    );
    let again = api
        .request("POST", "/v1/apply", "application/toml", FILE)
        .await
        .json();
    assert_eq!(again["results"][0]["change"], "unchanged");
    assert_eq!(api.get("/v1/trunks/office").await.json()["tenant"], "house");
    assert_eq!(
        api.get("/v1/trunks/office?describe=true").await.json()["in_use"]["calls"],
        0
    );
    let toml = api.get("/v1/numbers?format=toml").await.json()["toml"].clone();
    assert!(
        toml.as_str()
            .is_some_and(|text| text.contains("[[number]]"))
    );

    // Deleting a referenced resource is refused, and the error names the referrer.
    let refused = api
        .request("DELETE", "/v1/trunks/office", "text/plain", "")
        .await;
    assert_eq!(refused.status, 409);
    assert!(refused.json()["detail"].as_str().is_some_and(
        |text| text.contains("+31201234567") && text.contains("first remove each reference")
    ));
    for path in [
        "/v1/numbers/%2B31201234567",
        "/v1/trunks/office",
        "/v1/tenants/house",
    ] {
        assert_eq!(
            api.request("DELETE", path, "text/plain", "").await.status,
            200,
            "{path}"
        );
    }
    assert_eq!(api.get("/v1/trunks/office").await.status, 404);
}

#[tokio::test]
async fn one_resource_is_put_by_its_name() {
    let api = TestApi::start(None, 0).await;
    let body = json!({"name": "house", "domain": "house.example"}).to_string();
    let put = api
        .request("PUT", "/v1/tenants/house", "application/json", &body)
        .await;
    assert_eq!(
        put.json()["results"][0]["change"],
        "created",
        "{}",
        put.body
    );
    let other = api
        .request("PUT", "/v1/tenants/barn", "application/json", &body)
        .await;
    assert_eq!(other.status, 400);
}

/// FR15: the rule of a trunk counts that was applied before, too.
#[tokio::test]
async fn fr15_a_name_is_refused_for_a_toll_free_number_of_a_trunk_that_is_there() {
    let api = TestApi::start(None, 0).await;
    for (profile, status) in [("flowroute", 422), ("generic", 200)] {
        let trunk = format!("[[trunk]]\nname = \"office\"\nprofile = \"{profile}\"\n");
        assert_eq!(
            api.request("POST", "/v1/apply", "application/toml", &trunk)
                .await
                .status,
            200
        );
        let number = "[[number]]\ne164 = \"+18885550100\"\ntrunk = \"office\"\ncnam = \"ACME\"\n";
        let response = api
            .request("POST", "/v1/apply", "application/toml", number)
            .await;
        assert_eq!(response.status, status, "{}", response.body);
        assert_eq!(
            response
                .body
                .contains("no name can be stored for a toll-free number"),
            status == 422
        );
    }
}

/// Places a call to a number; gives the answer to it, if one comes, other than 100.
async fn place_call(
    from: &UdpSocket,
    to: SocketAddr,
    number: &str,
    patience: Duration,
) -> Option<u16> {
    let at = from.local_addr().expect("bound");
    let name = CALLS.fetch_add(1, Ordering::Relaxed);
    let invite = format!(
        "INVITE sip:{number}@{to} SIP/2.0\r\nVia: SIP/2.0/UDP {at};branch=z9hG4bK{name}\r\nMax-Forwards: 70\r\n\
         From: <sip:+31201234567@{at}>;tag={name}\r\nTo: <sip:{number}@{to}>\r\nCall-ID: {name}\r\n\
         CSeq: 1 INVITE\r\nContact: <sip:{at}>\r\nContent-Length: 0\r\n\r\n"
    );
    from.send_to(invite.as_bytes(), to).await.expect("sent");
    let own = format!("Call-ID: {name}\r\n");
    let is_final = |text: &str| text.starts_with("SIP/2.0 ") && !text.starts_with("SIP/2.0 100");
    let response = receive(from, |text| is_final(text) && text.contains(&own), patience).await?;
    response[8..11].parse().ok()
}

static CALLS: AtomicU32 = AtomicU32::new(0);

/// The wait for a message that must come.
const EXPECTED: Duration = Duration::from_secs(30);
/// The wait for one that must not come.
const SILENCE: Duration = Duration::from_millis(700);

/// The next message of a kind, if one comes in time.
async fn receive(
    at: &UdpSocket,
    is_it: impl Fn(&str) -> bool,
    patience: Duration,
) -> Option<String> {
    let reception = async {
        let mut buffer = vec![0; 65_536];
        loop {
            let length = at.recv(&mut buffer).await.expect("received");
            let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
            if is_it(&text) {
                return text;
            }
        }
    };
    tokio::time::timeout(patience, reception).await.ok()
}

/// Answers every OPTIONS, as a PBX that is well does.
async fn answer_options(socket: UdpSocket) {
    let mut buffer = vec![0; 65_536];
    while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
        let request = String::from_utf8_lossy(&buffer[..length]).into_owned();
        let kept = |line: &&str| {
            ["Via:", "From:", "To:", "Call-ID:", "CSeq:"]
                .iter()
                .any(|name| line.starts_with(name))
        };
        let lines: Vec<&str> = request.lines().filter(kept).collect();
        let response = format!(
            "SIP/2.0 200 OK\r\n{}\r\nContent-Length: 0\r\n\r\n",
            lines.join("\r\n")
        );
        socket
            .send_to(response.as_bytes(), from)
            .await
            .expect("sent");
    }
}

/// The findings of a check, each with its result.
fn findings(response: &Value, check: &str) -> Vec<(String, String)> {
    let text = |finding: &Value, name: &str| finding[name].as_str().unwrap_or_default().to_owned();
    let all = response["findings"]
        .as_array()
        .expect("a list")
        .iter()
        .filter(|finding| finding["check"] == check);
    all.map(|finding| {
        (
            text(finding, "result"),
            format!("{}; {}", text(finding, "found"), text(finding, "advice")),
        )
    })
    .collect()
}

/// FL6, EX35, FR39, FL27: each thing that the providers' pages have people look at has a finding of its own.
#[tokio::test]
async fn fl6_ex35_fr39_fl27_the_doctor_reports_the_faults_of_a_trunk() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let records =
        answered(1, "well", "", 140) + &answered(2, "ill", "\"private-address-from-callee\"", 0);
    std::fs::write(directory.path().join("cdrs-000000000001.jsonl"), records).expect("written");
    let api = TestApi::with(None, 0, directory).await;
    let queue = UdpSocket::bind("127.0.0.2:0").await.expect("loopback");
    let port = queue.local_addr().expect("bound").port();
    tokio::spawn(answer_options(queue));
    let nobody = UdpSocket::bind("127.0.0.2:0").await.expect("loopback");
    let silent = nobody.local_addr().expect("bound");
    let trunk = |name: &str, target: &str, more: &str| {
        format!(
            "[[trunk]]\nname = \"{name}\"\ndelivery = {{ targets = [{target}] }}\nprobe = {{ interval = \"0s\" }}\n{more}\n"
        )
    };
    let file = trunk(
        "well",
        &format!("\"sip:pbx.test:{port}\""),
        "access = { networks = [\"127.0.0.8/32\"] }",
    ) + &trunk(
        "ill",
        &format!("\"sip:{silent}\", \"sip:gone.test\""),
        "caller_ids = [\"+31201234567\"]",
    ) + &trunk(
        "direct",
        &format!("\"sip:127.0.0.2:{port}\""),
        "media = { mode = \"direct\" }",
    ) + &trunk("front", "\"number:+31207000002\"", "")
        + "[[number]]\ne164 = \"+31207000002\"\ntrunk = \"ill\"\n"
        + "[[number]]\ne164 = \"+31207000001\"\ntrunk = \"well\"\n";
    let applied = api
        .request("POST", "/v1/apply", "application/toml", &file)
        .await;
    assert_eq!(applied.status, 200, "{}", applied.body);

    let well = api.get("/v1/doctor/well").await.json();
    assert_eq!(well["well"], true, "{well}");
    let one = |response: &Value, check: &str, result: &str, fragment: &str| {
        let found = findings(response, check);
        assert!(
            found
                .iter()
                .any(|(is, text)| is == result && text.contains(fragment)),
            "{check}: {found:?}"
        );
    };
    one(
        &well,
        "name",
        "ok",
        &format!("pbx.test resolves to 127.0.0.2:{port}"),
    );
    one(&well, "options", "ok", "answers OPTIONS with 200");
    one(&well, "call", "ok", "was answered");
    one(&well, "sound", "ok", "150 and 140 RTP packets");
    one(&well, "flow", "ok", "reached flow menu");
    one(&well, "telephone", "todo", "+31207000001");
    one(&well, "firewall", "todo", "UDP ports 10000-20000");

    // A stranger with one of its numbers.
    let stranger = UdpSocket::bind("127.0.0.7:0").await.expect("loopback");
    assert_eq!(
        place_call(&stranger, api.sip, "+4930123456", SILENCE).await,
        None
    );
    let ill = api.get("/v1/doctor/ill").await.json();
    assert_eq!(ill["well"], false);
    one(
        &ill,
        "options",
        "failed",
        &format!("sip:{silent} does not answer OPTIONS"),
    );
    one(&ill, "name", "failed", "gone.test does not resolve");
    one(
        &ill,
        "source",
        "failed",
        "127.0.0.7 was refused (unknown_source)",
    );
    one(&ill, "sound", "failed", "no audio from the callee");
    one(
        &ill,
        "address",
        "failed",
        "the callee named a private address",
    );
    let front = api.get("/v1/doctor/front").await.json();
    one(
        &front,
        "options",
        "failed",
        &format!("sip:{silent} does not answer OPTIONS (behind number:+31207000002)"),
    );
    // FR39.
    one(
        &api.get("/v1/doctor/direct").await.json(),
        "firewall",
        "todo",
        "RTP (UDP) from any address",
    );
    assert_eq!(api.get("/v1/doctor/nobody").await.status, 404);
}

#[tokio::test]
async fn mistakes_are_problem_documents_with_their_locations() {
    let api = TestApi::start(None, 0).await;
    let wrong = api
        .request(
            "POST",
            "/v1/apply",
            "application/toml",
            "[[tenant]]\nnmae = \"x\"\n",
        )
        .await;
    assert_eq!(wrong.status, 422);
    assert!(wrong.head.contains("application/problem+json"));
    let problems = wrong.json()["problems"].clone();
    assert!(
        problems[0]
            .as_str()
            .is_some_and(|line| line.starts_with("body.toml:")),
        "{problems}"
    );
    // A name that nothing has: nothing is applied.
    let dangling = "[[number]]\ne164 = \"+31201234567\"\ntrunk = \"nobody\"\n";
    assert_eq!(
        api.request("POST", "/v1/apply", "application/toml", dangling)
            .await
            .status,
        422
    );
    assert_eq!(api.get("/v1/numbers").await.json()["items"], json!([]));
    for (path, status) in [
        ("/nothing", 404),
        ("/v1/sheep", 404),
        ("/v1/cdrs?since=yesterday", 400),
    ] {
        let response = api.get(path).await;
        assert_eq!(response.status, status, "{path}");
        assert_eq!(response.json()["status"], status);
    }
    assert_eq!(
        api.request("PATCH", "/v1/calls", "text/plain", "")
            .await
            .status,
        405
    );
    assert_eq!(
        api.request("DELETE", "/v1/calls/0000010000000001", "text/plain", "")
            .await
            .status,
        404
    );
}

#[tokio::test]
async fn live_state_is_served() {
    let api = TestApi::start(None, 0).await;
    assert_eq!(api.get("/livez").await.status, 200);
    assert_eq!(api.get("/readyz").await.status, 200);
    assert_eq!(
        api.get("/v1/cdrs").await.json(),
        json!({"items": [], "next": null})
    );
    assert_eq!(
        api.get("/v1/calls").await.json(),
        json!({"items": [], "next": null, "count": 0})
    );
    let wrong = api.get("/v1/calls?trnk=x").await;
    assert!(
        wrong.status == 400 && wrong.body.contains("did you mean `trunk`?"),
        "{}",
        wrong.body
    );
    let overview = api.get("/v1/overview").await.json();
    assert_eq!(
        overview["calls"],
        json!({"answered": 0, "ringing": 0, "queued": 0, "placed": 0})
    );
    assert_eq!(
        (&overview["status"]["quorum"], &overview["alerts"]),
        (&json!(true), &json!([]))
    );
    let nodes = api.get("/v1/nodes").await.json();
    assert_eq!(
        (&nodes["items"][0]["name"], &nodes["items"][0]["state"]),
        (&json!("a"), &json!("ready"))
    );
    assert_eq!(api.get("/v1/nodes/a").await.json()["id"], 1);
    assert_eq!(api.get("/v1/homes/a").await.json()["holder"], 1);
    assert_eq!(
        api.get("/v1/profiles/generic").await.json()["name"],
        "generic"
    );
    let metrics = api.get("/metrics").await.body;
    for name in [
        "banyan_calls ",
        "banyan_log_syncs_total ",
        "banyan_log_sync_seconds_bucket{le=\"+Inf\"} ",
    ] {
        assert!(metrics.contains(name), "{name}");
    }
    let document = api.get("/openapi.json").await.json();
    assert!(document["paths"]["/v1/apply"]["post"].is_object());
    let page = api.get("/").await;
    assert!(page.body.contains("dashboard.js") && page.head.contains("content-security-policy"));
    assert!(
        !page.body.contains("<script>"),
        "no script stands in the page itself"
    );
}

/// Files with so many call detail records: call n ends n seconds after 2026-11-21T05:00:00Z.
fn recorded(count: u64) -> tempfile::TempDir {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let lines: String = (1..=count)
        .map(|n| {
            let minute = n / 60 % 60; let second = n % 60;
            format!(
                "{{\"seq\":{n},\"id\":\"{n:016x}\",\"call_id_a\":\"a{n}@example.net\",\"trunk\":\"t\",\"tenant\":\"house\",\"from\":\"+3120{n:07}\",\
                 \"to\":\"+31201234567\",\"ended_at\":\"2026-11-21T05:{minute:02}:{second:02}.000Z\",\"sip_status\":200}}\n"
            )
        })
        .collect();
    std::fs::write(directory.path().join("cdrs-000000000001.jsonl"), lines).expect("written");
    directory
}

#[tokio::test]
async fn paging_through_cdrs_returns_each_once() {
    let api = TestApi::with(None, 0, recorded(3_000)).await;
    let seqs = |response: &Value| -> Vec<u64> {
        response["items"]
            .as_array()
            .expect("a list")
            .iter()
            .filter_map(|item| item["seq"].as_u64())
            .collect()
    };
    let mut seen = Vec::new();
    let mut after = Some(0);
    let mut pages = 0;
    while let Some(seq) = after {
        let page = api
            .get(&format!("/v1/cdrs?after={seq}&limit=700"))
            .await
            .json();
        seen.extend(seqs(&page));
        after = page["next"].as_u64();
        pages += 1;
    }
    assert_eq!((seen, pages), ((1..=3_000).collect(), 5));
    assert_eq!(
        api.get("/v1/cdrs?after=3000").await.json(),
        json!({"items": [], "next": null})
    );
    // The newest, as ever.
    let newest = api.get("/v1/cdrs?limit=2").await.json();
    assert_eq!(
        (seqs(&newest), &newest["next"]),
        (vec![2_999, 3_000], &Value::Null)
    );
    assert_eq!(
        seqs(&api.get("/v1/cdrs").await.json()),
        (2_001..=3_000).collect::<Vec<_>>()
    );
    for (query, expected) in [
        (
            "since=2026-11-21T06:00:10+01:00&until=2026-11-21T05:00:12Z",
            vec![10, 11],
        ),
        ("since=1795237210&limit=1", vec![10]),
        ("number=020-0000042", vec![42]),
        ("call_id=a7@example.net", vec![7]),
        ("id=0000000000000008", vec![8]),
        ("status=4xx", vec![]),
    ] {
        assert_eq!(
            seqs(&api.get(&format!("/v1/cdrs?{query}")).await.json()),
            expected,
            "{query}"
        );
    }
    assert_eq!(api.get("/v1/cdrs/0000000000000009").await.json()["seq"], 9);
    let refused = api.get("/v1/cdrs?form=2026-11-21").await;
    assert_eq!(refused.status, 400);
    assert!(
        refused.json()["detail"]
            .as_str()
            .is_some_and(|text| text.contains("no parameter `form`"))
    );
}

#[tokio::test]
async fn only_the_probes_and_the_console_need_no_token() {
    let api = TestApi::start(Some("secret"), 100).await;
    assert_eq!(api.get("/v1/trunks").await.status, 200);
    let stranger = TestApi {
        token: Some("guess"),
        ..api
    };
    for path in [
        "/v1/trunks",
        "/v1/overview",
        "/metrics",
        "/openapi.json",
        "/nothing",
    ] {
        assert_eq!(stranger.get(path).await.status, 401, "{path}");
    }
    for path in ["/livez", "/readyz", "/", "/dashboard.js", "/dashboard.css"] {
        assert_eq!(stranger.get(path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn ex34_beyond_its_rate_a_token_waits() {
    let api = TestApi::start(Some("secret"), 3).await;
    for left in [2, 1, 0] {
        let response = api.get("/v1/calls").await;
        assert_eq!(response.status, 200);
        assert!(
            response
                .head
                .contains(&format!("x-ratelimit-remaining: {left}")),
            "{}",
            response.head
        );
    }
    let response = api.get("/v1/calls").await;
    assert_eq!(response.status, 429);
    assert!(response.head.contains("retry-after: "));
}

#[tokio::test]
async fn beyond_loopback_a_token_is_demanded_at_the_start() {
    let options = Options {
        listen: "0.0.0.0:0".parse().expect("literal"),
        token: None,
        per_minute: 1,
        trusted_proxies: Vec::new(),
        https: None,
        clock: Arc::new(SystemClock::start()),
    };
    assert!(matches!(
        api::bind(options),
        Err(ServeError::TokenNeeded(_))
    ));
}

#[tokio::test]
async fn the_oldest_idle_connection_is_closed_for_a_new_request() {
    let api = TestApi::start(None, 1_000).await;
    let mut silent = Vec::new();
    for _ in 0..600 {
        silent.push(TcpStream::connect(api.at).await.expect("it listens"));
    }
    assert_eq!(api.get("/livez").await.status, 200);
    // 512 at most are open, so the first 88 were closed; the time limit for idle ones is 20 s.
    let closed = tokio::time::timeout(Duration::from_secs(5), silent[0].read(&mut [0])).await;
    assert_eq!(closed.expect("it was closed").ok(), Some(0));
    assert!(
        silent[599]
            .try_read(&mut [0])
            .is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    );
}

#[tokio::test]
async fn the_doctor_expects_no_rtp_from_a_bot() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let bot = "stream:wss://bot.test/";
    let only_bot = answered(1, "one", "", 0).replace("sip:pbx", bot);
    let then_flow = answered(2, "two", "", 0)
        .replace("flow:menu", bot)
        .replace("sip:pbx", "flow:goodbye");
    std::fs::write(
        directory.path().join("cdrs-000000000001.jsonl"),
        only_bot + &then_flow,
    )
    .expect("written");
    let api = TestApi::with(None, 0, directory).await;
    api.applied("trunk = [{ name = 'one' }, { name = 'two' }]")
        .await;
    for path in ["/v1/doctor/one", "/v1/doctor/two"] {
        let sound = findings(&api.get(path).await.json(), "sound");
        assert_eq!(sound[0].0, "ok", "{sound:?}");
    }
}

/// The record of an answered call, as a line of a CDR file.
fn answered(seq: u64, trunk: &str, events: &str, packets_b: u64) -> String {
    format!(
        "{{\"seq\":{seq},\"id\":\"{seq:016x}\",\"call_id_a\":\"a{seq}\",\"trunk\":\"{trunk}\",\"from\":\"+1\",\"to\":\"+2\",\"started_at\":\
             \"2026-11-21T05:00:00.000Z\",\"answered_at\":\"2026-11-21T05:00:01.000Z\",\"ended_at\":\
             \"2026-11-21T05:00:09.000Z\",\"sip_status\":200,\"events\":[{events}],\"packets_a\":150,\
             \"packets_b\":{packets_b},\"attempts\":[{{\"target\":\"flow:menu\"}},{{\"target\":\"sip:pbx\",\
             \"status\":200,\"ended_at\":\"2026-11-21T05:00:03.000Z\"}}]}}\n"
    )
}

/// EX32: trunk, number, address, target. Each step opens its own direction and no other.
#[tokio::test]
async fn ex32_a_trunk_is_provisioned_step_by_step_and_each_direction_works_from_its_own() {
    let api = TestApi::start(None, 0).await;
    let bind = async |at| UdpSocket::bind((at, 0)).await.expect("loopback");
    let pbx = bind("127.0.0.2").await;
    let carrier = bind("127.0.0.3").await;
    let put = async |path: &str, body: Value| {
        let response = api
            .request("PUT", path, "application/json", &body.to_string())
            .await;
        assert_eq!(response.status, 200, "{}", response.body);
    };
    let at = |socket: &UdpSocket| format!("sip:{}", socket.local_addr().expect("bound"));
    let gateway = json!({
        "name": "carrier", "targets": [at(&carrier)], "media": {"mode": "direct"}, "probe": {"interval": "0s"},
    });
    put("/v1/gateways/carrier", gateway).await;
    let own = "+31201234567";
    let is_invite = |text: &str| text.starts_with("INVITE ");
    let outbound = async |patience| {
        let refused = place_call(&pbx, api.sip, "+4930123456", SILENCE).await;
        (
            refused,
            receive(&carrier, is_invite, patience).await.is_some(),
        )
    };

    let mut trunk =
        json!({"name": "their_trunk", "media": {"mode": "direct"}, "probe": {"interval": "0s"}});
    put("/v1/trunks/their_trunk", trunk.clone()).await;
    assert_eq!(
        place_call(&carrier, api.sip, own, EXPECTED).await,
        Some(404),
        "nobody has the number"
    );
    put(
        "/v1/numbers/%2B31201234567",
        json!({"e164": own, "trunk": "their_trunk"}),
    )
    .await;
    assert_eq!(
        place_call(&carrier, api.sip, own, EXPECTED).await,
        Some(480),
        "it leads nowhere"
    );
    assert_eq!(
        outbound(SILENCE).await,
        (None, false),
        "the address is a stranger's"
    );

    trunk["access"] = json!({"networks": ["127.0.0.2/32"]});
    put("/v1/trunks/their_trunk", trunk.clone()).await;
    assert_eq!(outbound(EXPECTED).await, (None, true));
    assert_eq!(
        place_call(&carrier, api.sip, own, EXPECTED).await,
        Some(480)
    );

    trunk["delivery"] = json!({"targets": [at(&pbx)]});
    put("/v1/trunks/their_trunk", trunk).await;
    assert_eq!(
        place_call(&carrier, api.sip, own, SILENCE).await,
        None,
        "it rings"
    );
    let rings = receive(&pbx, is_invite, EXPECTED).await;
    assert!(rings.is_some_and(|text| text.starts_with("INVITE sip:+31201234567@127.0.0.2")));
}
