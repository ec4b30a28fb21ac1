//! A PBX with a trunk account. It registers once, for far longer than the run lasts. It sends its REGISTER to one
//! cluster address and answers the challenge at another.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use env::Clock as _;
use machine::{Instant, Rng};

use crate::parties::agent;
use crate::world::World;
use crate::world::network::{Wire, lock};
use crate::world::plan::accounts::{DESK, password};
use crate::world::process::Process;
use crate::world::sip_text::header;
use crate::world::time::VirtualClock;

/// The PBX's registration.
pub struct Pbx {
    /// The address at which it receives calls.
    ip: IpAddr,
    servers: Vec<SocketAddr>,
    wire: Arc<Wire>,
    clock: Arc<VirtualClock>,
    process: Arc<Process>,
    registration: Mutex<Registration>,
}

struct Registration {
    rng: Rng,
    cseq: u32,
    /// The challenge that is to be answered.
    challenge: Option<String>,
    done: Option<Instant>,
}

impl Pbx {
    /// Starts registering from this address at these cluster addresses.
    pub(super) fn open(ip: IpAddr, servers: Vec<SocketAddr>, world: &World, rng: Rng) -> Arc<Pbx> {
        let desk = Arc::new(Pbx {
            ip,
            servers,
            wire: world.wire.clone(),
            clock: world.clock.clone(),
            process: Process::of_peers(),
            registration: Mutex::new(Registration {
                rng,
                cseq: 0,
                challenge: None,
                done: None,
            }),
        });
        let receive = desk.clone();
        let handler = Arc::new(move |_: SocketAddr, bytes: &[u8]| receive.receive(bytes));
        world
            .wire
            .attach(&desk.process, desk.from(), handler)
            .expect("nobody else is there");
        desk.clone().register_at(FIRST_REGISTER);
        desk
    }

    /// The time at which its registration was confirmed.
    pub fn done(&self) -> Option<Instant> {
        lock(&self.registration).done
    }

    /// Its Contact.
    pub fn contact(&self) -> String {
        format!("sip:{DESK}@{}:5060", self.ip)
    }

    fn from(&self) -> SocketAddr {
        SocketAddr::new(self.ip, 5070)
    }

    /// Sends a REGISTER at this time, and retries until it is registered.
    fn register_at(self: Arc<Pbx>, when: Instant) {
        let wire = self.wire.clone();
        wire.schedule(
            when,
            Box::new(move || {
                if self.done().is_none() {
                    self.send_register();
                    let next = self.clock.now() + RETRY_INTERVAL;
                    self.register_at(next);
                }
            }),
        );
    }

    fn send_register(&self) {
        let mut registration = lock(&self.registration);
        registration.cseq += 1;
        let index = registration.rng.below(self.servers.len() as u64) as usize;
        let Some(server) = self.servers.get(index).copied() else {
            return;
        };
        let credentials = registration
            .challenge
            .take()
            .map(|challenge| credentials(&challenge))
            .unwrap_or_default();
        let bytes = self.register(registration.cseq, &credentials);
        drop(registration);
        self.wire.send(&self.process, self.from(), server, bytes);
    }

    fn register(&self, cseq: u32, credentials: &str) -> Bytes {
        let from = self.from();
        let contact = self.contact();
        format!(
            "REGISTER sip:sim.example SIP/2.0\r\nVia: SIP/2.0/UDP {from};branch=z9hG4bKdesk{cseq}\r\nMax-Forwards: 70\r\n\
             From: <sip:{DESK}@sim.example>;tag=desk\r\nTo: <sip:{DESK}@sim.example>\r\nCall-ID: desk\r\n\
             CSeq: {cseq} REGISTER\r\nContact: <{contact}>\r\nExpires: {EXPIRES_S}\r\n{credentials}Content-Length: 0\r\n\r\n"
        )
        .into_bytes()
        .into()
    }

    fn receive(&self, bytes: &[u8]) {
        let mut registration = lock(&self.registration);
        let Some(cseq) =
            header(bytes, "CSeq").and_then(|cseq| cseq.split_once(' ')?.0.parse::<u32>().ok())
        else {
            return;
        };
        if cseq != registration.cseq || registration.done.is_some() {
            return;
        }
        if bytes.starts_with(b"SIP/2.0 200") {
            registration.done = Some(self.clock.now());
        } else if bytes.starts_with(b"SIP/2.0 401") {
            registration.challenge = header(bytes, "WWW-Authenticate").map(str::to_owned);
            drop(registration);
            self.send_register();
        }
    }
}

/// The line that answers a challenge.
fn credentials(challenge: &str) -> String {
    let request = ("REGISTER", "sip:sim.example");
    let value = agent::credentials(challenge, (DESK, &password(DESK)), request, 1);
    format!("Authorization: {value}\r\n")
}

impl std::fmt::Debug for Pbx {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pbx")
    }
}

/// By then homes are held, and faults have not begun.
const FIRST_REGISTER: Instant = Instant::from_nanos(2_000_000_000);
/// The time to wait for a response.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The requested expiry: far longer than any run.
const EXPIRES_S: u32 = 3_000;
