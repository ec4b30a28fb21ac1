//! The life cycle of certificates and secrets, as docs/operate/keys.md describes it.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::UNIX_EPOCH;

use hmac::{Hmac, Mac};
use peer::load::LoadArgs;
use serde_json::{Value, json};
use tests::certificate::Authority;
use tests::held_calls::HeldCalls;
use tests::node::Node;
use tests::operator::{NUMBER, office};
use tests::peers::{Peers, refuse, ring};
use tests::resources::FAR_NUMBER;
use tests::trio::{Setup, Trio};
use tests::webhook::{Behaviour, Webhook};
use tests::{http, wait};

/// `[cluster]` before the replacement, and in each of its rounds.
const SECRETS: [&str; 4] = [
    "secret_file = \"cluster.key\"\n",
    "secret_file = \"cluster.key\"\nsecondary_secret_file = \"new.key\"\n",
    "secret_file = \"new.key\"\nsecondary_secret_file = \"cluster.key\"\n",
    "secret_file = \"new.key\"\n",
];
const PASSWORD: &str = "a-long-password-of-ours";
const CALLS: u64 = 50;

/// The links depend on the secret.
#[test]
fn the_secret_is_replaced_under_load() {
    replace_under_load(|_, _| String::new());
}

#[test]
fn the_secret_the_ca_and_the_certificates_are_replaced_under_load() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let [old, new] = dirs.each_ref().map(|dir| Authority::new(dir.path()));
    let both = dirs[0].path().join("both.pem");
    let pem = |authority: &Authority| fs::read(authority.file()).expect("it was written");
    fs::write(&both, [pem(&old), pem(&new)].concat()).expect("a file");
    replace_under_load(|round, id| {
        let issuer = [&old, &old, &new, &new][round];
        let own = issuer.issue(&format!("{id}-{round}.pem"), &[&format!("node-{id}")]);
        certificate_keys(
            &own,
            &[old.file(), both.clone(), both.clone(), new.file()][round],
        )
    });
}

/// Follows the manual. `certificates` gives further keys of `[cluster]` for a round and a node.
fn replace_under_load(certificates: impl Fn(usize, u8) -> String) {
    let edit = |round: usize, file: String| {
        file.replacen(
            SECRETS[0],
            &format!("{}{}", SECRETS[round], certificates(round, id_in(&file))),
            1,
        )
    };
    let mut trio = Trio::start_with(&Setup::default(), |_, file| edit(0, file), resources);
    let sink = Webhook::start(trio.peer(30), |_| Behaviour::Take);
    let mut carrier = Carrier::new(&trio);
    let to_home = LoadArgs::new(trio.home(1), trio.pbx());
    let calls = HeldCalls::answered(LoadArgs {
        calls: CALLS,
        rate: 50.0,
        media: true,
        from: NUMBER.to_owned(),
        ..to_home
    });
    let lookup_key = get(trio.node(1), "/v1/trunks/office/lookup-key");
    let old_secret = key_rows(trio.node(1))[0]["secret"].clone();

    trio.ordered(1, &["new-secret", "cluster.key", "new.key"]);
    assert_eq!(
        trio.order(1, &["new-secret", "cluster.key", "new.key"]).0,
        1,
        "a secret is never overwritten"
    );
    for id in [2, 3] {
        fs::copy(
            trio.node(1).dir().join("new.key"),
            trio.node(id).dir().join("new.key"),
        )
        .expect("a copy");
    }
    for round in 1..=3 {
        for id in 1..=3 {
            let file = edit(round, trio.node_file(trio.node(id), true));
            restart(&mut trio, id, &file, |trio| {
                carrier.challenge_each_home(trio)
            });
            calls.await_audio(2 * CALLS as usize, 10);
        }
        wait::until(
            "all nodes use one secret, and nothing needs the other",
            || {
                let rows = key_rows(trio.node(1));
                rows.len() == 3
                    && rows.iter().all(|row| {
                        row["secret"] == rows[0]["secret"] && row["under_secondary"] == 0
                    })
            },
        );
        carrier.challenge_each_home(&trio);
        let status = trio.ordered(1, &["status"]);
        assert!(round == 3 || status.contains("UNDER SECONDARY"), "{status}");
    }

    assert_ne!(key_rows(trio.node(1))[0]["secret"], old_secret);
    assert_eq!(
        get(trio.node(1), "/v1/trunks/office/lookup-key"),
        lookup_key
    );
    let report = calls.hang_up();
    assert_eq!(
        (report.completed, report.failures(), report.rtp.both_ways),
        (CALLS, 0, CALLS),
        "{report:?}"
    );
    println!("{} challenges, {:?}", carrier.challenges, report.rtp);
    let records = trio.settle(CALLS as usize + carrier.challenges);
    wait::until("the sink has every record", || {
        let bodies: String = sink
            .accepted()
            .into_iter()
            .map(|posted| posted.body)
            .collect();
        records
            .iter()
            .all(|record| bodies.contains(record.text("id")))
    });
    for node in trio.running() {
        for warning in ["can't be decrypted", "this node lacks", "another call key"] {
            assert!(!node.log().contains(warning), "{}", node.log());
        }
    }
    trio.assert_no_panic();
}

/// Drains, restarts and resumes a node. `while_stopped` runs in between.
fn restart(trio: &mut Trio, id: u8, file: &str, while_stopped: impl FnOnce(&Trio)) {
    trio.ordered(1 + id % 3, &["drain", &id.to_string()]);
    assert!(
        trio.node_mut(id).stop().success(),
        "{}",
        trio.node(id).log_tail()
    );
    while_stopped(trio);
    trio.node(id).write_node_file(file);
    trio.node_mut(id).spawn();
    wait::until("the node has rejoined and is still drained", || {
        http::get(trio.node(id).http(), "/readyz")
            .is_ok_and(|answer| answer.body.contains("is drained"))
    });
    trio.ordered(id, &["resume", &id.to_string()]);
    trio.node_mut(id).wait_ready();
}

#[test]
fn passwords_under_a_lost_secret_are_named_and_recovered_with_it() {
    let mut trio = Trio::start(
        &Setup {
            founders: 1,
            homes: 0,
            ..Setup::default()
        },
        resources,
    );
    fs::write(trio.node(1).dir().join("new.key"), "c".repeat(64)).expect("a file");
    let start_with = |trio: &mut Trio, secrets: &str| {
        assert!(trio.node_mut(1).stop().success());
        trio.node(1).write_node_file(
            &trio
                .node_file(trio.node(1), true)
                .replacen(SECRETS[0], secrets, 1),
        );
        trio.node_mut(1).start();
    };
    let step = enrol_user(trio.node(1));
    start_with(&mut trio, SECRETS[3]);
    let named = "the secrets of gateway carrier, sink billing can't be decrypted";
    assert!(
        trio.node(1).log().contains(named),
        "{}",
        trio.node(1).log_tail()
    );
    assert!(trio.ordered(1, &["status"]).contains(named));
    assert_eq!(alerts(trio.node(1), named).len(), 1);
    assert_eq!(trio.node(1).metric("banyan_secrets_unreadable"), Some(3.0));
    let of_user = "the second factor of the user anna can't be decrypted";
    assert_eq!(alerts(trio.node(1), of_user).len(), 1);
    assert_eq!(sign_in(trio.node(1), json!({"code": totp(step + 1)})), 409);

    start_with(&mut trio, SECRETS[2]);
    assert_eq!(
        alerts(trio.node(1), "has another call key than secret_file").len(),
        1
    );
    wait::until("nothing needs the old secret", || {
        key_rows(trio.node(1))[0]["under_secondary"] == 0
    });
    start_with(&mut trio, SECRETS[3]);
    assert_eq!(trio.node(1).metric("banyan_secrets_unreadable"), Some(0.0));
    Carrier::new(&trio).challenge(trio.node(1).sip());
    // The restarts may have taken longer than a time step.
    let code = totp(time_step().max(step + 1));
    assert_eq!(sign_in(trio.node(1), json!({"code": code})), 200);
}

/// Adds the user `anna` with the secret of RFC 6238 appendix B. Returns the time step whose code it has used.
fn enrol_user(node: &Node) -> u64 {
    let user = json!({"name": "anna", "role": "read", "password": PASSWORD});
    assert_eq!(post(node, "/v1/users", &user), 200);
    let step = time_step();
    let enrolment = json!({"secret": "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", "code": totp(step)});
    assert_eq!(sign_in(node, json!({"enrolment": enrolment})), 200);
    step
}

fn sign_in(node: &Node, mut body: Value) -> u16 {
    body["name"] = "anna".into();
    body["password"] = PASSWORD.into();
    post(node, "/v1/session", &body)
}

fn post(node: &Node, path: &str, body: &Value) -> u16 {
    let kind = "Content-Type: application/json\r\n";
    let response = http::request_with(node.http(), "POST", path, kind, &body.to_string());
    response.expect("the node runs").status
}

fn time_step() -> u64 {
    UNIX_EPOCH.elapsed().expect("it is past").as_secs() / 30
}

/// RFC 4226 §5.3.
fn totp(step: u64) -> String {
    let mut mac = Hmac::<sha1::Sha1>::new_from_slice(b"12345678901234567890").expect("any length");
    mac.update(&step.to_be_bytes());
    let hash = mac.finalize().into_bytes();
    let offset = usize::from(hash[19] & 15);
    let word = u32::from_be_bytes(hash[offset..offset + 4].try_into().expect("four bytes"));
    format!("{:06}", (word & 0x7fff_ffff) % 1_000_000)
}

#[test]
fn an_expiring_certificate_is_reported_by_every_node_and_fails_no_readiness() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(dir.path());
    let alter = |_: &Trio, file: String| {
        let id = id_in(&file);
        let days = if id == 2 { 20 } else { 40 };
        let own = authority.issue_expiring(&format!("{id}.pem"), &format!("node-{id}"), days);
        let keys = format!("[cluster]\n{}", certificate_keys(&own, &authority.file()));
        let file = file.replacen("[cluster]\n", &keys, 1);
        if id != 3 {
            return file;
        }
        let expired = authority.issue_expiring("sip.pem", "sip.banyan.test", -2);
        file + &format!("\n[sip.tls]\ncertificate = {expired:?}\nkey = {expired:?}\n")
    };
    let trio = Trio::start_with(&Setup::default(), alter, |_| String::new());
    let cluster = "cluster.certificate expires on";
    let sip = "sip.tls.certificate expired on";
    for node in trio.running() {
        wait::until("both alerts are raised", || {
            alerts(node, "certificate").len() == 2
        });
        assert_eq!(alerts(node, cluster)[0]["level"], "note");
        assert_eq!(alerts(node, sip)[0]["level"], "bad");
        assert!(node.ready());
    }
    let status = trio.ordered(1, &["status"]);
    assert!(status.contains(&format!("node 2: {cluster}")), "{status}");
    assert!(status.contains(&format!("node 3: {sip}")), "{status}");
    let node = trio.node(2);
    assert_eq!(node.log().matches(cluster).count(), 1, "{}", node.log());
    assert!(String::from_utf8_lossy(&node.banyan(["check", "node.toml"]).stdout).contains(cluster));
    let expiry = |id| {
        let metrics = http::get(trio.node(id).http(), "/metrics")
            .expect("the node runs")
            .body;
        let series = line(
            &metrics,
            "banyan_certificate_expiry_seconds{setting=\"cluster.certificate\"}",
        );
        series
            .rsplit(' ')
            .next()
            .and_then(|seconds| seconds.parse::<i64>().ok())
            .expect("a time")
    };
    assert!((expiry(1) - expiry(2) - 20 * 86_400).abs() < 3_600);

    authority.issue_expiring("sip.pem", "sip.banyan.test", 300);
    trio.node(3)
        .process()
        .expect("it runs")
        .signal(rustix::process::Signal::HUP);
    wait::until("the renewal ends the alert", || {
        alerts(trio.node(1), "sip.tls").is_empty()
    });
}

/// The office, a carrier that has given us a password, and a sink with a secret.
fn resources(trio: &Trio) -> String {
    let carrier = trio.peer(21);
    let sink = trio.peer(30);
    office(trio)
        + &format!(
            "\n[[gateway]]\nname = \"carrier\"\ntargets = [\"sip:{carrier}\"]\n\
             account = [{{ username = \"us\", password = \"{PASSWORD}\" }}]\n[gateway.probe]\ninterval = \"0s\"\n\n\
             [[sink]]\nname = \"billing\"\nhttp = \"http://{sink}/\"\nsecret = \"a-secret-of-the-sink\"\n"
        )
}

/// A carrier that challenges each INVITE, and a telephone in the office that calls it.
struct Carrier {
    peers: Peers,
    address: SocketAddr,
    office: SocketAddr,
    challenges: usize,
}

impl Carrier {
    fn new(trio: &Trio) -> Carrier {
        Carrier {
            peers: Peers::default(),
            address: trio.peer(21),
            office: (trio.pbx().ip(), 5090).into(),
            challenges: 0,
        }
    }

    fn challenge_each_home(&mut self, trio: &Trio) {
        for home in 1..=3 {
            self.challenge(trio.home(home));
        }
    }

    /// Places a call, verifies the response to its challenge, and rejects the call.
    fn challenge(&mut self, node: SocketAddr) {
        self.challenges += 1;
        let id = format!("call{}", self.challenges);
        let number = format!("{FAR_NUMBER}{:02}", self.challenges);
        let office = self.peers.at(self.office).to(node).named(NUMBER);
        let (caller, callee) = ring(office, &number, self.peers.at(self.address));
        let challenge = format!("Proxy-Authenticate: Digest realm=\"carrier\", nonce=\"{id}\"");
        callee.response(407).with(&challenge).send();
        let invite = callee.receives("INVITE").last();
        assert_eq!(invite.user(), number);
        let uri = invite.uri();
        let offered = auth::Offered {
            realm: b"carrier",
            nonce: id.as_bytes(),
            algorithm: None,
            qop: None,
            opaque: None,
            stale: false,
        };
        let expected = auth::respond("us", PASSWORD, &offered, b"INVITE", uri.as_bytes(), 1, b"")
            .expect("MD5 is offered");
        let response = format!(
            "response=\"{}\"",
            String::from_utf8_lossy(&expected.response)
        );
        invite.has("Proxy-Authorization: ").has(&response);
        refuse(caller, callee);
    }
}

fn certificate_keys(own: &Path, ca: &Path) -> String {
    format!(
        "certificate = \"{0}\"\nkey = \"{0}\"\nca = \"{1}\"\n",
        own.display(),
        ca.display()
    )
}

fn key_rows(node: &Node) -> Vec<Value> {
    get(node, "/v1/status")["keys"]
        .as_array()
        .cloned()
        .expect("a list")
}

fn line<'a>(text: &'a str, start: &str) -> &'a str {
    text.lines()
        .find(|line| line.starts_with(start))
        .unwrap_or_default()
}

pub(crate) fn id_in(node_file: &str) -> u8 {
    line(node_file, "id = ")
        .trim_start_matches("id = ")
        .parse()
        .expect("a node file has an id")
}

fn get(node: &Node, path: &str) -> Value {
    serde_json::from_str(&http::get(node.http(), path).expect("the node runs").body).expect("JSON")
}

/// The alerts of the overview that contain a text.
fn alerts(node: &Node, text: &str) -> Vec<Value> {
    let all = get(node, "/v1/overview")["alerts"]
        .as_array()
        .cloned()
        .expect("a list");
    all.into_iter()
        .filter(|alert| {
            alert["what"]
                .as_str()
                .is_some_and(|what| what.contains(text))
        })
        .collect()
}

#[test]
fn the_certificates_of_a_sink_and_of_stir_warn_before_they_expire() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(dir.path());
    let file = authority.issue_expiring("client.pem", "banyan", -1);
    let trio = Trio::start_with(&Setup::default(), |_, file| file, |_| String::new());
    let server = TcpListener::bind(trio.peer(31)).expect("a free address");
    let pem = fs::read_to_string(&file).expect("it was written");
    let resources = format!(
        "[[sink]]\nname = \"billing\"\nhttp = \"https://{}/\"\ncertificate = {file:?}\n\n\
         [stir]\nkey = {file:?}\ncertificate_url = \"http://{}/sti.pem\"\n",
        trio.peer(30),
        trio.peer(31)
    );
    std::thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            let _ = stream.read(&mut [0; 4_096]);
            let _ = write!(
                stream,
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{pem}",
                pem.len()
            );
        }
    });
    trio.node(1).apply(&resources);
    for setting in ["sink.billing.certificate", "stir.certificate_url"] {
        let expired = format!("{setting} expired on");
        wait::until("each node reports it", || {
            alerts(trio.node(1), &expired).len() == 3
        });
    }
    let metrics = http::get(trio.node(2).http(), "/metrics")
        .expect("the node runs")
        .body;
    assert!(
        metrics.contains("banyan_health{of=\"keys\"} 1\n"),
        "{metrics}"
    );
    assert!(trio.node(2).ready());
}
