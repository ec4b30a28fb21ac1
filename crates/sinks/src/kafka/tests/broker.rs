//! A scripted broker. It reads and writes the protocol by hand, so that it shares no mistake with the sink's library.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rcgen::generate_simple_self_signed;
use ring::{digest, hmac, pbkdf2};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};

/// A broker's behaviour for a Produce request.
pub(super) enum Behaviour {
    /// It answers with this error, or 0 for none.
    Respond(i16),
    /// It stores the messages, and names a pause in milliseconds.
    Throttle(i32),
    Break,
    Hang,
}

/// Chooses the behaviour from a request's number, counted from 0, and its message count.
pub(super) type Behaviours = fn(usize, i32) -> Behaviour;

/// A broker with one topic, `calls`, of one partition. It ends with the test's process.
pub(super) struct Broker {
    pub(super) address: String,
    /// Its self-signed certificate.
    pub(super) authority: String,
    pub(super) state: Arc<BrokerState>,
}

pub(super) struct BrokerState {
    port: u16,
    behaviours: Behaviours,
    /// The number of requests, and the message count of each accepted one.
    puts: Mutex<(usize, Vec<i32>)>,
    /// The number of Metadata requests.
    pub(super) lists: AtomicUsize,
}

impl Broker {
    pub(super) fn start(behaviours: Behaviours) -> Broker {
        Broker::start_with(behaviours, None, String::new())
    }

    /// Starts a broker that requires TLS, and this client certificate if there is one.
    pub(super) fn start_secured(
        behaviours: Behaviours,
        client: Option<&rcgen::Certificate>,
    ) -> Broker {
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

    pub(super) fn taken(&self) -> Vec<i32> {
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
                    Behaviour::Respond(error) => produced(error, 0),
                    Behaviour::Throttle(pause_ms) => produced(0, pause_ms),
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
        if let Behaviour::Respond(0) | Behaviour::Throttle(_) = manner {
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
        let partitions = i32::from(name == b"calls");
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

fn produced(error: i16, pause_ms: i32) -> Vec<u8> {
    let topic = [
        &[0, 0, 0, 1][..],
        &text(b"calls"),
        &[0, 0, 0, 1, 0, 0, 0, 0],
    ]
    .concat();
    // The offset, no time of its own, and the pause.
    [
        &topic[..],
        &error.to_be_bytes(),
        &[0; 8],
        &[0xff; 8],
        &pause_ms.to_be_bytes(),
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

pub(super) const PASSWORD: &str = "canary-9a1c";

const PRODUCE: i16 = 0;
const METADATA: i16 = 3;
const SASL_HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
const SASL_AUTHENTICATE: i16 = 36;

const UNKNOWN_TOPIC: i16 = 3;
pub(super) const NOT_LEADER: i16 = 6;
pub(super) const TOO_LARGE: i16 = 10;
pub(super) const NOT_ENOUGH_REPLICAS: i16 = 19;
const SASL_AUTHENTICATION_FAILED: i16 = 58;
