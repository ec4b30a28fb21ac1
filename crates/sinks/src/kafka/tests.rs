//! The Kafka sink against librdkafka's mock cluster, and against a scripted broker that returns errors.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rcgen::generate_simple_self_signed;
use ring::{digest, hmac, pbkdf2};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use trunk::SinkTls;

use super::*;
use crate::batch::tests::batch;

const TIME: &str = "02:59:59";
const NOW: WallTime = WallTime(1_700_000_000_000);

/// Records with the numbers 1 to `last`.
fn records(last: u64) -> Batch {
    batch(&(1..=last).map(|number| (number, TIME)).collect::<Vec<_>>())
}

fn topic(broker: &str) -> Topic {
    Topic::new(&[broker.to_owned()], "calls", None, None)
}

/// The test vectors of Kafka's `org.apache.kafka.common.utils.UtilsTest`.
#[test]
fn murmur2_matches_kafka() {
    let check = |key: &str, expected: i32| {
        assert_eq!(murmur2(key.as_bytes()).cast_signed(), expected, "{key}")
    };
    check("21", -973_932_308);
    check("foobar", -790_332_482);
    check("a-little-bit-long-string", -985_981_536);
    check("a-little-bit-longer-string", -1_486_304_829);
    check(
        "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
        -58_897_971,
    );
    check("abc", 479_470_107);
}

#[test]
fn records_are_read_and_partitioned_as_by_other_clients() {
    let cluster = Cluster::start();
    let mut topic = topic(&cluster.address);
    topic
        .probe()
        .expect("the topic is made for whoever asks for it");
    let batch = records(500);
    topic.deliver(&batch, NOW).expect("it is taken");
    let read = cluster.read("%p %k %T %s\\n");
    assert_eq!(read.len(), 500);
    let mut newest = BTreeMap::new();
    for line in &read {
        let [partition, key, time, value] = line
            .splitn(4, ' ')
            .collect::<Vec<_>>()
            .try_into()
            .expect("four words");
        let number: u64 = key
            .strip_prefix("call-")
            .and_then(|number| number.parse().ok())
            .expect("a call's id");
        assert_eq!(
            value,
            format!(
                "{{\"seq\":{number},\"id\":\"{key}\",\"ended_at\":\"2026-12-20T{TIME}.000Z\"}}"
            )
        );
        assert_eq!(time, "1700000000000");
        let before = newest.insert(partition.to_owned(), number);
        assert!(before < Some(number), "{number} came after {before:?}");
    }
    assert_eq!(
        newest.len(),
        4,
        "the partitions of a topic that librdkafka makes"
    );
    // Another client, with the partitioner that Java's has, puts the same keys beside them.
    cluster.write(
        (1..=20)
            .map(|number| format!("call-{number}:again\n"))
            .collect(),
    );
    let both = cluster.read("%p %k\\n");
    assert_eq!(both.len(), 520);
    assert_eq!(
        both.into_iter()
            .collect::<std::collections::BTreeSet<_>>()
            .len(),
        500
    );
}

#[test]
fn delivery_fails_while_a_new_topic_has_no_listed_partition() {
    let broker = Broker::start(|_, _| Behaviour::Respond(0));
    let mut topic = Topic::new(
        std::slice::from_ref(&broker.address),
        "unlisted",
        None,
        None,
    );
    let refused = topic
        .deliver(&records(5), NOW)
        .expect_err("no partition has them")
        .to_string();
    assert!(
        refused.starts_with("the brokers list no partition of unlisted"),
        "{refused}"
    );
}

#[test]
fn another_leader_and_a_lost_connection_are_no_failure() {
    let broker = Broker::start(|number, _| match number {
        1 => Behaviour::Respond(NOT_LEADER),
        3 => Behaviour::Break,
        _ => Behaviour::Respond(0),
    });
    let mut topic = topic(&broker.address);
    for _ in 0..3 {
        topic
            .deliver(&records(5), NOW)
            .expect("it is taken, if need be by a second try");
    }
    assert_eq!(broker.taken(), [5, 5, 5]);
}

#[test]
fn an_oversized_batch_is_split_and_an_oversized_record_is_named() {
    let broker =
        Broker::start(|_, count| Behaviour::Respond(if count > 3 { TOO_LARGE } else { 0 }));
    topic(&broker.address)
        .deliver(&records(10), NOW)
        .expect("in parts");
    assert_eq!(broker.taken(), [2, 3, 2, 3], "halves of halves");
    let broker = Broker::start(|_, _| Behaviour::Respond(TOO_LARGE));
    // 6 bytes of its key, and 61 of the record.
    let expected = "record 1 has 67 bytes, and calls takes no message of that size: raise its `max.message.bytes`";
    assert_eq!(
        topic(&broker.address)
            .deliver(&records(2), NOW)
            .expect_err("it is too large")
            .to_string(),
        expected
    );
    assert!(broker.taken().is_empty());
}

#[test]
fn a_refusal_or_timeout_is_explained_with_advice() {
    #[track_caller]
    fn check(topic: &mut Topic, expected: &str) {
        let why = topic
            .deliver(&records(1), NOW)
            .expect_err("it is refused")
            .to_string();
        assert!(why.contains(expected), "{why}");
    }
    let few = Broker::start(|_, _| Behaviour::Respond(NOT_ENOUGH_REPLICAS));
    check(
        &mut topic(&few.address),
        "for calls: fewer replicas are in sync than its `min.insync.replicas`",
    );
    let silent = Broker::start(|_, _| Behaviour::Hang);
    let mut hung = Topic {
        time_limit: Duration::from_secs(1),
        ..topic(&silent.address)
    };
    check(
        &mut hung,
        "the brokers of calls did not answer within 1 s: check that they are up",
    );
    let mut other = topic(&few.address);
    "other".clone_into(&mut other.name);
    let why = other.probe().expect_err("there is none").to_string();
    assert_eq!(
        why,
        "the broker answered UnknownTopicOrPartition for other: create the topic, or correct `topic`"
    );
    let nobody = TcpListener::bind("127.0.0.1:0")
        .and_then(|listener| listener.local_addr())
        .expect("a free port");
    check(
        &mut topic(&nobody.to_string()),
        "Connection refused (os error 111): check that it is up",
    );
    // An unreachable broker causes only a short delay.
    let well = Broker::start(|_, _| Behaviour::Respond(0));
    let brokers = [nobody.to_string(), well.address.clone()];
    let mut both = Topic::new(&brokers, "calls", None, None);
    both.deliver(&records(1), NOW)
        .expect("the second one takes it");
}

#[test]
fn a_user_authenticates_over_tls_to_a_trusted_broker() {
    let broker = Broker::start_secured(|_, _| Behaviour::Respond(0), None);
    let open = |sasl: Sasl, password: &str, authorities: &str| {
        let login = Some((sasl, "banyan".to_owned(), password.to_owned()));
        let brokers = [broker.address.clone()];
        let mut topic = Topic::new(
            &brokers,
            "calls",
            login,
            Some(Trust::new(SinkTls::default(), authorities.as_bytes())),
        );
        topic
            .deliver(&records(1), NOW)
            .map_err(|error| error.to_string())
    };
    for sasl in [Sasl::Plain, Sasl::Scram256] {
        assert_eq!(open(sasl, PASSWORD, &broker.authority), Ok(()));
        let why = open(sasl, "wrong", &broker.authority).expect_err("a wrong password");
        assert!(
            why.ends_with("the broker does not accept `user` and `password`"),
            "{why}"
        );
    }
    let why = open(Sasl::Plain, PASSWORD, "").expect_err("nobody knows it");
    assert!(
        why.contains(
            "UnknownIssuer: it must have the broker's name, and be signed by a CA in `ca`"
        ),
        "{why}"
    );
    let why = topic(&broker.address)
        .probe()
        .expect_err("it wants TLS")
        .to_string();
    assert!(
        why.ends_with("check whether its port requires `tls`, and a `user`"),
        "{why}"
    );
}

#[test]
fn a_broker_with_its_own_ca_gets_the_client_certificate_that_is_in_the_files_at_each_connection() {
    let [known, other] = [(); 2]
        .map(|()| generate_simple_self_signed(["banyan".to_owned()]).expect("a certificate"));
    let broker = Broker::start_secured(|_, _| Behaviour::Respond(0), Some(&known.cert));
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| Some(dir.path().join(name).display().to_string());
    let write =
        |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("written");
    let open = |files| {
        Topic::new(
            std::slice::from_ref(&broker.address),
            "calls",
            None,
            Some(Trust::new(files, b"")),
        )
    };
    let mut topic = open(SinkTls {
        ca: path("ca"),
        certificate: path("crt"),
        key: path("key"),
    });
    let mut why = || match topic.deliver(&records(1), NOW) {
        Ok(()) => String::new(),
        Err(error) => error.to_string(),
    };
    assert!(
        why().ends_with("/ca: No such file or directory (os error 2); every node needs this file")
    );
    write("ca", &broker.authority);
    write("crt", &known.cert.pem());
    write("key", &other.signing_key.serialize_pem());
    assert!(why().contains("/key does not belong to the first certificate in "));
    write("key", &known.signing_key.serialize_pem());
    assert_eq!(why(), "");
    open(SinkTls {
        ca: path("ca"),
        ..SinkTls::default()
    })
    .probe()
    .expect_err("it has no certificate");
    assert_eq!(broker.taken(), [1]);
}

#[test]
fn partitions_are_listed_every_30_seconds_while_records_are_delivered() {
    let broker = Broker::start(|_, _| Behaviour::Respond(0));
    let mut topic = topic(&broker.address);
    let mut lists_after = |ms: i64| {
        let before = broker.state.lists.load(Ordering::Relaxed);
        topic
            .deliver(&records(1), WallTime(NOW.0 + ms))
            .expect("it is taken");
        broker.state.lists.load(Ordering::Relaxed) > before
    };
    assert_eq!(
        [0, 29_999, 30_000, 30_001].map(&mut lists_after),
        [true, false, true, false]
    );
}

/// The brokers that librdkafka has for tests, in a `kcat` that does nothing else.
struct Cluster {
    process: Child,
    /// Keeps its stderr pipe open.
    _output: BufReader<ChildStderr>,
    address: String,
}

impl Cluster {
    fn start() -> Cluster {
        // The address is not used: these brokers take its place.
        let mut process = Command::new("kcat")
            .args([
                "-P",
                "-b",
                "127.0.0.1:9",
                "-t",
                "none",
                "-X",
                "test.mock.num.brokers=2",
            ])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("install it with `apt-get install kcat`");
        let mut output = BufReader::new(process.stderr.take().expect("it is piped"));
        let address = output
            .by_ref()
            .lines()
            .map_while(Result::ok)
            .find_map(|line| {
                let (_, addresses) = line.split_once("replaced with ")?;
                addresses.split(',').next().map(str::to_owned)
            });
        Cluster {
            process,
            _output: output,
            address: address.expect("it says where they are"),
        }
    }

    /// The topic's messages.
    fn read(&self, format: &str) -> Vec<String> {
        let words = [
            "-C",
            "-e",
            "-q",
            "-t",
            "calls",
            "-b",
            &self.address,
            "-f",
            format,
        ];
        let output = Command::new("kcat")
            .args(words)
            .output()
            .expect("kcat starts");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout)
            .lines()
            .map(str::to_owned)
            .collect()
    }

    fn write(&self, lines: String) {
        let words = [
            "-P",
            "-K:",
            "-t",
            "calls",
            "-b",
            &self.address,
            "-X",
            "topic.partitioner=murmur2",
        ];
        let mut kcat = Command::new("kcat")
            .args(words)
            .stdin(Stdio::piped())
            .spawn()
            .expect("kcat starts");
        kcat.stdin
            .take()
            .expect("it is piped")
            .write_all(lines.as_bytes())
            .expect("it reads");
        assert!(kcat.wait().expect("it ends").success());
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A broker's behaviour for a Produce request.
enum Behaviour {
    /// It answers with this error, or 0 for none.
    Respond(i16),
    Break,
    Hang,
}

/// Chooses the behaviour from a request's number, counted from 0, and its message count.
type Behaviours = fn(usize, i32) -> Behaviour;

/// A broker with one topic, `calls`, of one partition. It ends with the test's process.
struct Broker {
    address: String,
    /// Its self-signed certificate.
    authority: String,
    state: Arc<BrokerState>,
}

struct BrokerState {
    port: u16,
    behaviours: Behaviours,
    /// The number of requests, and the message count of each accepted one.
    puts: Mutex<(usize, Vec<i32>)>,
    /// The number of Metadata requests.
    lists: AtomicUsize,
}

impl Broker {
    fn start(behaviours: Behaviours) -> Broker {
        Broker::start_with(behaviours, None, String::new())
    }

    /// Starts a broker that requires TLS, and this client certificate if there is one.
    fn start_secured(behaviours: Behaviours, client: Option<&rcgen::Certificate>) -> Broker {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(client.map(|certificate| certificate.der().clone()));
        let clients =
            WebPkiClientVerifier::builder_with_provider(roots.into(), default_provider().into())
                .build();
        let own = generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .expect("its versions")
            .with_client_cert_verifier(
                clients.unwrap_or_else(|_| WebPkiClientVerifier::no_client_auth()),
            )
            .with_single_cert(vec![own.cert.der().clone()], key.into())
            .expect("they belong together");
        Broker::start_with(behaviours, Some(Arc::new(config)), own.cert.pem())
    }

    fn start_with(
        behaviours: Behaviours,
        tls: Option<Arc<ServerConfig>>,
        authority: String,
    ) -> Broker {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("it is bound").port();
        let state = Arc::new(BrokerState {
            port,
            behaviours,
            puts: Mutex::default(),
            lists: AtomicUsize::default(),
        });
        let into = state.clone();
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let state = into.clone();
                let tls = tls.clone();
                // A client that goes away has its own reasons.
                thread::spawn(move || match tls {
                    None => state.serve(stream),
                    Some(tls) => {
                        let tls = ServerConnection::new(tls).expect("it is complete");
                        state.serve(StreamOwned::<_, TcpStream>::new(tls, stream))
                    }
                });
            }
        });
        Broker {
            address: format!("127.0.0.1:{port}"),
            authority,
            state,
        }
    }

    fn taken(&self) -> Vec<i32> {
        self.state
            .puts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .1
            .clone()
    }
}

impl BrokerState {
    /// Answers requests as <https://kafka.apache.org/protocol> has them, each in the one version that is
    /// offered.
    fn serve(&self, mut stream: impl Read + Write) -> io::Result<()> {
        let mut scram = String::new();
        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length)?;
            let mut request = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut request)?;
            let mut request = Bytes(&request);
            let api = request.short();
            let _version = request.short();
            let id = request.take(4);
            request.text();
            let answer = match api {
                PRODUCE => match self.put(request) {
                    Behaviour::Respond(error) => produced(error),
                    Behaviour::Break => return Ok(()),
                    Behaviour::Hang => continue,
                },
                METADATA => self.metadata(request),
                // Offer only the requested SASL mechanism.
                SASL_HANDSHAKE => [&[0, 0, 0, 0, 0, 1][..], request.0].concat(),
                SASL_AUTHENTICATE => {
                    let sasl_message =
                        String::from_utf8_lossy(request.0.get(4..).unwrap_or_default())
                            .into_owned();
                    let answer = if sasl_message.contains('\0') {
                        plain(&sasl_message)
                    } else {
                        scram_sha_256(&sasl_message, &mut scram)
                    };
                    let error = if answer.is_some() {
                        0
                    } else {
                        SASL_AUTHENTICATION_FAILED
                    };
                    // A null error message; the response's length field is two bytes longer than a string's.
                    let answer = text(answer.unwrap_or_default().as_bytes());
                    [&error.to_be_bytes()[..], &[0xff, 0xff, 0, 0], &answer].concat()
                }
                _ => versions(),
            };
            let length = u32::try_from(answer.len() + 4).expect("it is short");
            stream.write_all(&[&length.to_be_bytes(), id, &answer].concat())?;
            stream.flush()?;
        }
    }

    fn put(&self, mut request: Bytes<'_>) -> Behaviour {
        assert_eq!(request.short(), -1, "no transaction");
        assert_eq!(
            request.short(),
            -1,
            "all replicas that are in sync have it before the answer"
        );
        // Skip the timeout, one topic with its name, one partition with its number, and the batch's length.
        request.take(8);
        assert_eq!(request.text(), b"calls");
        request.take(12);
        // Skip the batch header up to the message count.
        request.take(57);
        let count = request.long();
        let mut puts = self.puts.lock().unwrap_or_else(PoisonError::into_inner);
        let manner = (self.behaviours)(puts.0, count);
        puts.0 += 1;
        if let Behaviour::Respond(0) = manner {
            puts.1.push(count);
        }
        manner
    }

    fn metadata(&self, mut request: Bytes<'_>) -> Vec<u8> {
        self.lists.fetch_add(1, Ordering::Relaxed);
        let name = if request.long() > 0 {
            request.text()
        } else {
            b"calls"
        };
        let error: i16 = if name == b"calls" || name == b"unlisted" {
            0
        } else {
            UNKNOWN_TOPIC
        };
        let partitions = i32::from(error == 0);
        // Broker 1, in no rack, leads.
        let mut answer = [&[0, 0, 0, 1, 0, 0, 0, 1][..], &text(b"127.0.0.1"), &[0, 0]].concat();
        answer.extend(
            [
                &self.port.to_be_bytes()[..],
                &[0xff, 0xff, 0, 0, 0, 1],
                &[0, 0, 0, 1],
            ]
            .concat(),
        );
        answer.extend(
            [
                &error.to_be_bytes()[..],
                &text(name),
                &[0],
                &partitions.to_be_bytes(),
            ]
            .concat(),
        );
        if partitions > 0 {
            // No error, number 0, broker 1 as its leader, its only replica and the only one in sync.
            answer.extend([
                0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1,
            ]);
        }
        answer
    }
}

/// RFC 4616 §2: an empty authorization identity, the user, the password.
fn plain(sasl_message: &str) -> Option<String> {
    (sasl_message == format!("\0banyan\0{PASSWORD}")).then(String::new)
}

/// RFC 5802 §3 and §5, in two steps; `before` keeps the messages of the first.
fn scram_sha_256(sasl_message: &str, before: &mut String) -> Option<String> {
    if let Some(first) = sasl_message.strip_prefix("n,,n=banyan,r=") {
        let answer = format!("r={first}server,s={},i=4096", BASE64.encode("salt"));
        *before = format!("n=banyan,r={first},{answer}");
        return Some(answer);
    }
    let mut salted = [0; 32];
    let rounds = std::num::NonZeroU32::new(4_096).expect("some");
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        rounds,
        b"salt",
        PASSWORD.as_bytes(),
        &mut salted,
    );
    let sign = |key: &[u8], text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
    };
    let (sasl_message, proof) = sasl_message.split_once(",p=")?;
    let all = format!("{before},{sasl_message}");
    let own = sign(&salted, "Client Key");
    let signature = sign(digest::digest(&digest::SHA256, own.as_ref()).as_ref(), &all);
    let expected: Vec<u8> = own
        .as_ref()
        .iter()
        .zip(signature.as_ref())
        .map(|(one, other)| one ^ other)
        .collect();
    let answer = sign(sign(&salted, "Server Key").as_ref(), &all);
    (proof == BASE64.encode(expected)).then(|| format!("v={}", BASE64.encode(answer)))
}

/// The ApiVersions response: one version of each API.
fn versions() -> Vec<u8> {
    let offered = [
        (PRODUCE, 3),
        (METADATA, 1),
        (SASL_HANDSHAKE, 1),
        (SASL_AUTHENTICATE, 0),
        (API_VERSIONS, 0),
    ];
    let offered = offered
        .iter()
        .flat_map(|(api, version)| [*api, *version, *version]);
    [0, 0, 5]
        .into_iter()
        .chain(offered)
        .flat_map(i16::to_be_bytes)
        .collect()
}

fn produced(error: i16) -> Vec<u8> {
    let topic = [
        &[0, 0, 0, 1][..],
        &text(b"calls"),
        &[0, 0, 0, 1, 0, 0, 0, 0],
    ]
    .concat();
    // The offset, no time of its own, and no pause.
    [
        &topic[..],
        &error.to_be_bytes(),
        &[0; 8],
        &[0xff; 8],
        &[0; 4],
    ]
    .concat()
}

fn text(text: &[u8]) -> Vec<u8> {
    [
        &u16::try_from(text.len())
            .expect("it is short")
            .to_be_bytes(),
        text,
    ]
    .concat()
}

struct Bytes<'a>(&'a [u8]);

impl<'a> Bytes<'a> {
    fn take(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(count);
        self.0 = rest;
        taken
    }

    fn short(&mut self) -> i16 {
        i16::from_be_bytes(self.take(2).try_into().expect("two"))
    }

    fn long(&mut self) -> i32 {
        i32::from_be_bytes(self.take(4).try_into().expect("four"))
    }

    fn text(&mut self) -> &'a [u8] {
        let length = self.short();
        self.take(usize::try_from(length).expect("there is one"))
    }
}

const PASSWORD: &str = "canary-9a1c";

const PRODUCE: i16 = 0;
const METADATA: i16 = 3;
const SASL_HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
const SASL_AUTHENTICATE: i16 = 36;

const UNKNOWN_TOPIC: i16 = 3;
const NOT_LEADER: i16 = 6;
const TOO_LARGE: i16 = 10;
const NOT_ENOUGH_REPLICAS: i16 = 19;
const SASL_AUTHENTICATION_FAILED: i16 = 58;
