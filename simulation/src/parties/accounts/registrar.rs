//! A carrier's registrar (RFC 3261 §10.3): it challenges by digest, keeps bindings until they expire, and has temporary
//! faults. It keeps no transactions, so it processes a retransmission again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::Clock as _;
use machine::{Instant, Rng};

use crate::parties::agent::is_right;
use crate::world::World;
use crate::world::network::{Wire, lock};
use crate::world::plan::accounts::{self, Accounts, ELSEWHERE, REALM, Trouble, password};
use crate::world::process::Process;
use crate::world::sip_text::{field, header, headers};
use crate::world::time::VirtualClock;

/// A binding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The expiry time.
    pub until: Instant,
    call_id: String,
    cseq: u32,
}

/// The registrar.
pub struct Registrar {
    accounts: Accounts,
    wire: Arc<Wire>,
    clock: Arc<VirtualClock>,
    process: Arc<Process>,
    database: Mutex<Database>,
}

struct Database {
    rng: Rng,
    nonces: BTreeSet<String>,
    /// The Contacts of each account.
    bound: BTreeMap<String, BTreeMap<String, Binding>>,
    /// The Call-IDs under which our realm's challenge was answered.
    series: BTreeSet<String>,
    /// The Call-IDs whose last answer was to a nonce that was too old.
    stale: BTreeSet<String>,
}

/// The fields of a REGISTER.
struct RegisterRequest<'a> {
    username: &'a str,
    call_id: &'a str,
    cseq: u32,
    expires_s: u32,
    contacts: Vec<(&'a str, Option<u32>)>,
}

impl<'a> RegisterRequest<'a> {
    fn read(bytes: &'a [u8]) -> Option<RegisterRequest<'a>> {
        let to = header(bytes, "To")?;
        let username = to.split_once("sip:")?.1.split_once('@')?.0;
        let (cseq, _) = header(bytes, "CSeq")?.split_once(' ')?;
        let expires = header(bytes, "Expires").and_then(|value| value.parse().ok());
        let contacts = headers(bytes, "Contact").map(|contact| {
            let (uri, rest) = contact.strip_prefix('<')?.split_once('>')?;
            Some((
                uri,
                rest.split_once("expires=")
                    .and_then(|(_, value)| value.parse().ok()),
            ))
        });
        Some(RegisterRequest {
            username,
            call_id: header(bytes, "Call-ID")?,
            cseq: cseq.parse().ok()?,
            expires_s: expires.unwrap_or(3_600),
            contacts: contacts.collect::<Option<_>>()?,
        })
    }
}

impl Registrar {
    /// Opens it in a world.
    pub(super) fn open(accounts: Accounts, world: &World, rng: Rng) -> Arc<Registrar> {
        let registrar = Arc::new(Registrar {
            accounts,
            wire: world.wire.clone(),
            clock: world.clock.clone(),
            process: Process::of_peers(),
            database: Mutex::new(Database::new(rng)),
        });
        let receive = registrar.clone();
        let handler = Arc::new(move |from: SocketAddr, bytes: &[u8]| receive.receive(from, bytes));
        world
            .wire
            .attach(&registrar.process, accounts::at(), handler)
            .expect("nobody else is there");
        registrar
    }

    /// The bindings of an account that have not run out.
    pub fn bound(&self, username: &str, now: Instant) -> BTreeMap<String, Binding> {
        let mut bound = lock(&self.database)
            .bound
            .get(username)
            .cloned()
            .unwrap_or_default();
        bound.retain(|_, kept| kept.until > now);
        bound
    }

    fn receive(&self, from: SocketAddr, bytes: &[u8]) {
        let now = self.clock.now();
        let trouble = self.accounts.trouble(now);
        if trouble == Trouble::Silent {
            return;
        }
        let reply = match bytes.split(|byte| *byte == b' ').next() {
            Some(b"OPTIONS") => answer(bytes, "200 OK", ""),
            Some(b"REGISTER") => self.register(now, trouble, bytes),
            _ => None,
        };
        if let Some(reply) = reply {
            self.wire.send(
                &self.process,
                accounts::at(),
                from,
                reply.into_bytes().into(),
            );
        }
    }

    fn register(&self, now: Instant, trouble: Trouble, bytes: &[u8]) -> Option<String> {
        if let Trouble::Busy(seconds) = trouble {
            return answer(
                bytes,
                "503 Service Unavailable",
                &format!("Retry-After: {seconds}\r\n"),
            );
        }
        let request = RegisterRequest::read(bytes)?;
        let mut database = lock(&self.database);
        let is_right = header(bytes, "Authorization")
            .is_some_and(|credentials| database.verify(&request, credentials));
        // Report a stale nonce at random, but never twice in a row.
        let was_stale = is_right && database.stale.remove(request.call_id);
        let is_stale = is_right && database.rng.below(8) == 0 && !was_stale;
        if is_stale {
            database.stale.insert(request.call_id.to_owned());
        }
        if !is_right || is_stale {
            return answer(
                bytes,
                "401 Unauthorized",
                &database.challenge(&request, trouble, is_stale),
            );
        }
        database.series.insert(request.call_id.to_owned());
        let granted = match trouble {
            Trouble::Short(seconds) => seconds,
            _ => u32::MAX,
        };
        match database.bind(now, &request, granted) {
            Some(contacts) => answer(bytes, "200 OK", &contacts),
            // RFC 3261 §10.3, step 7: the update is aborted and the request fails.
            None => answer(bytes, "500 Server Internal Error", ""),
        }
    }
}

impl Database {
    const fn new(rng: Rng) -> Database {
        Database {
            rng,
            nonces: BTreeSet::new(),
            bound: BTreeMap::new(),
            series: BTreeSet::new(),
            stale: BTreeSet::new(),
        }
    }

    /// Whether the credentials are valid.
    fn verify(&self, request: &RegisterRequest<'_>, credentials: &str) -> bool {
        let get = |name| field(credentials, name).unwrap_or_default();
        let username = get("username");
        username == request.username
            && get("realm") == REALM
            && self.nonces.contains(get("nonce"))
            && is_right(credentials, "REGISTER", &password(username))
    }

    fn challenge(
        &mut self,
        request: &RegisterRequest<'_>,
        trouble: Trouble,
        stale: bool,
    ) -> String {
        let nonce = format!("{:016x}", self.rng.next_u64());
        let line = |realm: &str| {
            let stale = if stale { ", stale=true" } else { "" };
            format!(
                "WWW-Authenticate: Digest realm=\"{realm}\", nonce=\"{nonce}\", algorithm=MD5, qop=\"auth\"{stale}\r\n"
            )
        };
        // A client takes the first realm on its first challenge, so offer the foreign one only later.
        let offers_foreign_realm =
            trouble == Trouble::Foreign && self.series.contains(request.call_id);
        let foreign = if offers_foreign_realm {
            line(ELSEWHERE)
        } else {
            String::new()
        };
        let own = line(REALM);
        self.nonces.insert(nonce);
        foreign + &own
    }

    /// Updates an account's bindings and returns their Contact lines; `None` if the request is out of order.
    fn bind(
        &mut self,
        now: Instant,
        request: &RegisterRequest<'_>,
        at_most: u32,
    ) -> Option<String> {
        let bound = self.bound.entry(request.username.to_owned()).or_default();
        bound.retain(|_, kept| kept.until > now);
        let is_late = |uri: &str| {
            bound.get(uri).is_some_and(|binding| {
                binding.call_id == request.call_id && binding.cseq > request.cseq
            })
        };
        if request.contacts.iter().any(|(uri, _)| is_late(uri)) {
            return None;
        }
        for (uri, own) in &request.contacts {
            match own.unwrap_or(request.expires_s) {
                0 => {
                    bound.remove(*uri);
                }
                wanted => {
                    let until = now + Duration::from_secs(wanted.min(at_most).into());
                    let kept = Binding {
                        until,
                        call_id: request.call_id.to_owned(),
                        cseq: request.cseq,
                    };
                    bound.insert((*uri).to_owned(), kept);
                }
            }
        }
        let line = |(uri, kept): (&String, &Binding)| {
            format!(
                "Contact: <{uri}>;expires={}\r\n",
                kept.until.since(now).as_secs()
            )
        };
        Some(bound.iter().map(line).collect())
    }
}

/// A response to a request: its Via, From, To with a tag, Call-ID and CSeq (RFC 3261 §8.2.6.2), and further lines.
fn answer(request: &[u8], status: &str, lines: &str) -> Option<String> {
    let mut out = format!("SIP/2.0 {status}\r\n");
    for via in headers(request, "Via") {
        // Writing into a String can't fail.
        let _ = write!(out, "Via: {via}\r\n");
    }
    for name in ["From", "To", "Call-ID", "CSeq"] {
        let tag = if name == "To" { ";tag=registrar" } else { "" };
        let _ = write!(out, "{name}: {}{tag}\r\n", header(request, name)?);
    }
    let _ = write!(out, "{lines}Content-Length: 0\r\n\r\n");
    Some(out)
}

impl std::fmt::Debug for Registrar {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Registrar")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn database() -> Database {
        Database::new(Rng::from_u64(7))
    }

    fn request(cseq: u32, contacts: Vec<(&'static str, Option<u32>)>) -> RegisterRequest<'static> {
        RegisterRequest {
            username: "acct-1",
            call_id: "c",
            cseq,
            expires_s: 20,
            contacts,
        }
    }

    #[test]
    fn a_binding_is_added_shortened_and_removed_but_not_by_an_older_request() {
        let mut database = database();
        let now = Instant::ZERO;
        let lines = database.bind(now, &request(2, vec![("sip:a", None)]), u32::MAX);
        assert_eq!(lines.as_deref(), Some("Contact: <sip:a>;expires=20\r\n"));
        assert_eq!(
            database.bind(now, &request(1, vec![("sip:a", Some(0))]), u32::MAX),
            None
        );
        let lines = database.bind(
            now,
            &request(3, vec![("sip:b", None), ("sip:a", Some(0))]),
            4,
        );
        assert_eq!(lines.as_deref(), Some("Contact: <sip:b>;expires=4\r\n"));
        let later = now + Duration::from_secs(5);
        assert_eq!(
            database
                .bind(later, &request(4, vec![]), u32::MAX)
                .as_deref(),
            Some("")
        );
    }

    #[test]
    fn valid_credentials_are_accepted_only_for_their_realm() {
        let mut database = database();
        let register = request(1, vec![]);
        let challenge = database.challenge(&register, Trouble::Foreign, false);
        assert!(
            !challenge.contains(ELSEWHERE),
            "nobody is misled at first: {challenge}"
        );
        let nonce =
            field(challenge.split_once(": ").expect("a line").1, "nonce").expect("it has one");
        let credentials = |realm: &str, password: &str| {
            let challenge = format!("Digest realm=\"{realm}\", nonce=\"{nonce}\"");
            let request = ("REGISTER", "sip:10.0.6.1");
            crate::parties::agent::credentials(&challenge, ("acct-1", password), request, 1)
        };
        assert!(database.verify(&register, &credentials(REALM, &password("acct-1"))));
        assert!(!database.verify(&register, &credentials(REALM, "another")));
        assert!(!database.verify(&register, &credentials(ELSEWHERE, &password("acct-1"))));
        database.series.insert("c".into());
        assert!(
            database
                .challenge(&register, Trouble::Foreign, false)
                .contains(ELSEWHERE)
        );
    }
}
