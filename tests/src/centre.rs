//! The callers and agents of a contact centre, on one thread and without RTP.
//!
//! A caller is answered by a menu, presses 1, and waits in a queue. An agent answers at once, talks, and hangs up or transfers the
//! caller to a colleague.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::plain_peer::{after, bind};
use crate::wait;

/// The centre's number.
pub const NUMBER: &str = "+31205550100";
const COLLEAGUE: &str = "+31205550199";
const STEP: Duration = Duration::from_millis(2);
/// The interval between repetitions of a request.
const T1: Duration = Duration::from_millis(500);

/// The addresses of a centre, and the behaviour of its agents.
#[derive(Clone, Debug)]
pub struct Layout {
    /// The carrier from which the callers come.
    pub carrier: SocketAddr,
    /// The PBX of the agents.
    pub pbx: SocketAddr,
    /// The homes that are called in turn.
    pub homes: Vec<SocketAddr>,
    /// The number of agents.
    pub agents: u32,
    /// The time for which an agent talks.
    pub talk: Duration,
    /// Each call with this many before it is transferred; 0 for none.
    pub transfer_every: u64,
    /// Whether calls are recorded, for which the nodes need `[recording]`.
    pub is_recorded: bool,
}

impl Layout {
    /// The resources of the centre.
    pub fn resources(&self) -> String {
        let Layout {
            carrier,
            pbx,
            agents,
            ..
        } = self;
        let recording = if self.is_recorded { "wav" } else { "off" };
        format!(
            "[[tenant]]\nname = 'centre'\n\
             [[gateway]]\nname = 'carrier'\ntargets = ['sip:{carrier}']\nnetworks = ['{}/32']\nconcurrent = 1000000\nmedia.dtmf = 'info'\n\
             [[trunk]]\nname = 'agents'\ntenant = 'centre'\ndefault_caller_id = '{NUMBER}'\naccess.networks = ['{}/32']\n\
             limits.concurrent = {agents}\nrecording.file = '{recording}'\n\
             access.methods = ['INVITE', 'BYE', 'OPTIONS', 'REFER', 'NOTIFY']\n\
             [[trunk]]\nname = 'office'\ntenant = 'centre'\nlimits.concurrent = 1000000\n\
             [[number]]\ne164 = '{NUMBER}'\ntrunk = 'agents'\ndelivery = ['flow:support']\n\
             [[number]]\ne164 = '{COLLEAGUE}'\ntrunk = 'office'\ndelivery = ['sip:colleague@{pbx}']\n\
             [[flow]]\nname = 'support'\ntenant = 'centre'\nsteps = [\n\
             {{ gather = {{ timeout = '30s', '1' = 'next', default = 'hangup' }} }},\n\
             {{ queue = {{ targets = ['sip:agent@{pbx}'] }} }},\n{{ hangup = {{}} }},\n]\n",
            carrier.ip(),
            pbx.ip(),
        )
    }
}

/// The call counts so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Callers that have sent their INVITE.
    pub placed: u64,
    /// Callers that were refused.
    pub refused: u64,
    /// Callers that the menu has answered, and whose call has ended since.
    pub ended: u64,
    /// Calls that an agent has answered.
    pub connected: u64,
    /// Calls that a colleague has answered after a transfer.
    pub transferred: u64,
}

/// The callers and the agents. Their thread ends when this is dropped.
pub struct Centre(Arc<Mutex<Parties>>);

impl Centre {
    /// Starts the agents.
    ///
    /// # Panics
    /// When a port is taken.
    pub fn start(layout: Layout) -> Centre {
        let parties = Arc::new(Mutex::new(Parties {
            sockets: [layout.carrier, layout.pbx].map(bind),
            layout,
            dialogs: BTreeMap::new(),
            timers: BTreeMap::new(),
            timers_set: 0,
            planned: 0,
            are_agents_held: false,
            counts: Counts::default(),
            messages: Cell::new(0),
            agent_waits: AgentWaits::default(),
        }));
        let running = Arc::downgrade(&parties);
        thread::spawn(move || {
            while let Some(parties) = running.upgrade() {
                lock(&parties).step(wait::now());
                wait::pass(STEP);
            }
        });
        Centre(parties)
    }

    /// Places calls from now on, this many a second. A caller with `patience` hangs up that long after the menu's answer.
    pub fn place(&self, calls: u32, rate: f64, patience: Option<Duration>) {
        let now = wait::now();
        let mut parties = lock(&self.0);
        for call in 0..calls {
            parties.planned += 1;
            let timer = Timer::Place {
                number: parties.planned,
                patience,
            };
            parties.set_timer(now + Duration::from_secs_f64(f64::from(call) / rate), timer);
        }
    }

    /// Sets whether the agents stay in their calls.
    pub fn hold_agents(&self, are_held: bool) {
        lock(&self.0).are_agents_held = are_held;
    }

    /// The call counts so far.
    pub fn counts(&self) -> Counts {
        lock(&self.0).counts
    }

    /// Sets the homes that are called from now on.
    pub fn set_homes(&self, homes: Vec<SocketAddr>) {
        lock(&self.0).layout.homes = homes;
    }

    /// The number of SIP messages sent and received so far.
    pub fn messages(&self) -> u64 {
        lock(&self.0).messages.get()
    }

    /// Takes the times from the end of an agent's call to its next INVITE, where a caller was waiting for it.
    /// They are right only if no caller gives up.
    pub fn take_agent_waits(&self) -> Vec<Duration> {
        std::mem::take(&mut lock(&self.0).agent_waits.measured)
    }

    /// Waits until all callers have been refused or have ended, for at most `limit`.
    pub fn await_end(&self, limit: Duration) -> Counts {
        wait::within(limit, || {
            let parties = lock(&self.0);
            (parties.counts.refused + parties.counts.ended == parties.planned).then_some(())
        });
        self.counts()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Carrier,
    Pbx,
}

struct Parties {
    layout: Layout,
    /// Those of the two sides.
    sockets: [UdpSocket; 2],
    /// By Call-ID.
    dialogs: BTreeMap<String, Dialog>,
    timers: BTreeMap<(Instant, u64), Timer>,
    timers_set: u64,
    /// The number of callers, with those that have yet to call.
    planned: u64,
    are_agents_held: bool,
    counts: Counts,
    messages: Cell<u64>,
    agent_waits: AgentWaits,
}

/// The agents are alike, so the nth that becomes free gets the nth INVITE after each has had one.
#[derive(Default)]
struct AgentWaits {
    /// The number of callers that have chosen the queue.
    queued: u64,
    /// The number of calls that agents have left.
    freed: u64,
    /// By the number of the INVITE that the agent waits for.
    free_since: BTreeMap<u64, Instant>,
    measured: Vec<Duration>,
}

struct Dialog {
    side: Side,
    /// The home, and the Request-URI, From and To of our requests.
    home: SocketAddr,
    uri: String,
    local: String,
    remote: String,
    cseq: u32,
    /// Our last request, until it has a final response.
    pending: Option<String>,
    is_answered: bool,
    occupies_agent: bool,
    patience: Option<Duration>,
}

enum Timer {
    Place {
        number: u64,
        patience: Option<Duration>,
    },
    Repeat {
        call_id: String,
        cseq: u32,
    },
    HangUp(String),
    Transfer(String),
}

impl Parties {
    fn step(&mut self, now: Instant) {
        let mut buffer = [0; 4_096];
        for side in [Side::Carrier, Side::Pbx] {
            while let Ok((length, source)) = self.sockets[side as usize].recv_from(&mut buffer) {
                self.messages.set(self.messages.get() + 1);
                let message = String::from_utf8_lossy(&buffer[..length]);
                if message.starts_with("SIP/2.0 ") {
                    self.receive_response(now, &message);
                } else {
                    self.receive_request(now, side, &message, source);
                }
            }
        }
        while let Some(due) = self
            .timers
            .first_entry()
            .filter(|entry| entry.key().0 <= now)
        {
            let timer = due.remove();
            self.expire(now, timer);
        }
    }

    fn set_timer(&mut self, at: Instant, timer: Timer) {
        self.timers_set += 1;
        self.timers.insert((at, self.timers_set), timer);
    }

    fn expire(&mut self, now: Instant, timer: Timer) {
        match timer {
            Timer::Place { number, patience } => self.place(now, number, patience),
            Timer::Repeat { call_id, cseq } => {
                if let Some(dialog) = self
                    .dialogs
                    .get(&call_id)
                    .filter(|dialog| dialog.cseq == cseq)
                    && let Some(request) = &dialog.pending
                {
                    self.send(dialog.side, request, dialog.home);
                    self.set_timer(now + T1, Timer::Repeat { call_id, cseq });
                }
            }
            Timer::HangUp(ref call_id) | Timer::Transfer(ref call_id) if self.is_held(call_id) => {
                self.set_timer(now + self.layout.talk, timer);
            }
            Timer::HangUp(call_id) => {
                self.free_agent(now, &call_id);
                self.request(now, &call_id, "BYE", "Content-Length: 0\r\n\r\n")
            }
            Timer::Transfer(call_id) => {
                let rest =
                    format!("Refer-To: <sip:{COLLEAGUE}@banyan.test>\r\nContent-Length: 0\r\n\r\n");
                self.request(now, &call_id, "REFER", &rest);
            }
        }
    }

    fn is_held(&self, call_id: &str) -> bool {
        self.are_agents_held
            && self
                .dialogs
                .get(call_id)
                .is_some_and(|dialog| dialog.side == Side::Pbx)
    }

    fn place(&mut self, now: Instant, number: u64, patience: Option<Duration>) {
        let home = self.layout.homes[number as usize % self.layout.homes.len()];
        let call_id = format!("caller-{number}");
        let dialog = Dialog {
            side: Side::Carrier,
            home,
            uri: format!("sip:{NUMBER}@{home}"),
            local: format!("<sip:+4930{number:07}@{}>;tag=caller", self.layout.carrier),
            remote: format!("<sip:{NUMBER}@{home}>"),
            cseq: 0,
            pending: None,
            is_answered: false,
            occupies_agent: false,
            patience,
        };
        self.dialogs.insert(call_id.clone(), dialog);
        self.counts.placed += 1;
        self.request(now, &call_id, "INVITE", &self.sdp(Side::Carrier));
    }

    fn receive_response(&mut self, now: Instant, response: &str) {
        let call_id = after(response, "\nCall-ID: ");
        let status: u16 = response
            .get(8..11)
            .and_then(|status| status.parse().ok())
            .unwrap_or_default();
        let (cseq, method) = after(response, "\nCSeq: ")
            .split_once(' ')
            .unwrap_or_default();
        if status < 200 {
            return;
        }
        let Some(dialog) = self.dialogs.get_mut(call_id) else {
            return;
        };
        if cseq.parse() == Ok(dialog.cseq) {
            dialog.pending = None;
        }
        match method {
            "INVITE" if status < 300 => {
                after(response, "\nTo: ").clone_into(&mut dialog.remote);
                contact(response).clone_into(&mut dialog.uri);
                let is_first = !std::mem::replace(&mut dialog.is_answered, true);
                let patience = dialog.patience;
                let dialog = &self.dialogs[call_id];
                let ack = self.head(call_id, dialog, "ACK", 1) + "Content-Length: 0\r\n\r\n";
                self.send(dialog.side, &ack, dialog.home);
                if is_first {
                    self.agent_waits.queued += 1;
                    let digit = body("application/dtmf-relay", "Signal=1\r\nDuration=160\r\n");
                    self.request(now, call_id, "INFO", &digit);
                    if let Some(patience) = patience {
                        self.set_timer(now + patience, Timer::HangUp(call_id.to_owned()));
                    }
                }
            }
            "INVITE" => {
                self.dialogs.remove(call_id);
                self.counts.refused += 1;
            }
            "REFER" if status >= 300 => self.set_timer(now, Timer::HangUp(call_id.to_owned())),
            "BYE" => self.end(now, call_id),
            _ => {} // The response to a digit, or the 202 of a transfer.
        }
    }

    /// Accepts any request.
    fn receive_request(&mut self, now: Instant, side: Side, request: &str, source: SocketAddr) {
        let (method, _) = request.split_once(' ').unwrap_or_default();
        if method == "ACK" {
            return;
        }
        let call_id = after(request, "\nCall-ID: ");
        let to = after(request, "\nTo: ");
        let is_new = !to.contains(";tag=");
        let to = if is_new {
            format!("{to};tag=agent")
        } else {
            to.to_owned()
        };
        let copy = |name: &str| format!("{name}: {}\r\n", after(request, &format!("\n{name}: ")));
        let copied = ["Via", "From", "Call-ID", "CSeq"].map(copy).concat();
        let rest = if method == "INVITE" {
            self.sdp(side)
        } else {
            "Content-Length: 0\r\n\r\n".to_owned()
        };
        let address = self.address(side);
        let response = format!(
            "SIP/2.0 200 OK\r\n{copied}To: {to}\r\nContact: <sip:peer@{address}>\r\n{rest}"
        );
        self.send(side, &response, source);

        match method {
            "INVITE" if is_new && !self.dialogs.contains_key(call_id) => {
                self.answer(now, request, to, source)
            }
            "BYE" => self.end(now, call_id),
            // The transferor hangs up once it knows the result (RFC 5589 §6.1).
            "NOTIFY" if after(request, "\nSubscription-State: ").starts_with("terminated") => {
                self.set_timer(now, Timer::HangUp(call_id.to_owned()));
            }
            _ => {} // A probe, a re-INVITE, or a repetition.
        }
    }

    /// An agent or a colleague has answered.
    fn answer(&mut self, now: Instant, invite: &str, local: String, home: SocketAddr) {
        let is_colleague = invite.starts_with("INVITE sip:colleague@");
        let call_id = after(invite, "\nCall-ID: ").to_owned();
        let dialog = Dialog {
            side: Side::Pbx,
            home,
            uri: contact(invite).to_owned(),
            local,
            remote: after(invite, "\nFrom: ").to_owned(),
            cseq: 0,
            pending: None,
            is_answered: true,
            occupies_agent: !is_colleague,
            patience: None,
        };
        self.dialogs.insert(call_id.clone(), dialog);
        let mut timer = Timer::HangUp(call_id.clone());
        if is_colleague {
            self.counts.transferred += 1;
        } else {
            self.counts.connected += 1;
            if let Some(since) = self.agent_waits.free_since.remove(&self.counts.connected) {
                self.agent_waits.measured.push(now - since);
            }
            if self
                .counts
                .connected
                .is_multiple_of(self.layout.transfer_every)
            {
                timer = Timer::Transfer(call_id);
            }
        }
        self.set_timer(now + self.layout.talk, timer);
    }

    fn free_agent(&mut self, now: Instant, call_id: &str) {
        if let Some(dialog) = self.dialogs.get_mut(call_id)
            && std::mem::take(&mut dialog.occupies_agent)
        {
            let waits = &mut self.agent_waits;
            waits.freed += 1;
            let invite = waits.freed + u64::from(self.layout.agents);
            if waits.queued >= invite {
                waits.free_since.insert(invite, now);
            }
        }
    }

    fn end(&mut self, now: Instant, call_id: &str) {
        self.free_agent(now, call_id);
        if self
            .dialogs
            .remove(call_id)
            .is_some_and(|dialog| dialog.side == Side::Carrier)
        {
            self.counts.ended += 1;
        }
    }

    /// Sends a request until it has a final response. `rest` has its last header fields and its body.
    fn request(&mut self, now: Instant, call_id: &str, method: &str, rest: &str) {
        let Some(dialog) = self.dialogs.get(call_id) else {
            return;
        };
        let cseq = dialog.cseq + 1;
        let request = self.head(call_id, dialog, method, cseq) + rest;
        self.send(dialog.side, &request, dialog.home);
        let dialog = self.dialogs.get_mut(call_id).expect("it was just found");
        dialog.cseq = cseq;
        dialog.pending = Some(request);
        self.set_timer(
            now + T1,
            Timer::Repeat {
                call_id: call_id.to_owned(),
                cseq,
            },
        );
    }

    fn head(&self, call_id: &str, dialog: &Dialog, method: &str, cseq: u32) -> String {
        let Dialog {
            uri, local, remote, ..
        } = dialog;
        let address = self.address(dialog.side);
        format!(
            "{method} {uri} SIP/2.0\r\nVia: SIP/2.0/UDP {address};branch=z9hG4bK{call_id}-{cseq}{method}\r\n\
             Max-Forwards: 70\r\nFrom: {local}\r\nTo: {remote}\r\nCall-ID: {call_id}\r\nCSeq: {cseq} {method}\r\n\
             Contact: <sip:peer@{address}>\r\n"
        )
    }

    /// The stream is inactive, so that no RTP is sent.
    fn sdp(&self, side: Side) -> String {
        let ip = self.address(side).ip();
        let lines = format!(
            "v=0\r\no=- 1 1 IN IP4 {ip}\r\ns=-\r\nc=IN IP4 {ip}\r\nt=0 0\r\nm=audio 6000 RTP/AVP 8\r\na=inactive\r\n"
        );
        body("application/sdp", &lines)
    }

    fn address(&self, side: Side) -> SocketAddr {
        if side == Side::Carrier {
            self.layout.carrier
        } else {
            self.layout.pbx
        }
    }

    fn send(&self, side: Side, message: &str, to: SocketAddr) {
        self.messages.set(self.messages.get() + 1);
        self.sockets[side as usize]
            .send_to(message.as_bytes(), to)
            .expect("there is a route");
    }
}

fn body(content_type: &str, text: &str) -> String {
    format!(
        "Content-Type: {content_type}\r\nContent-Length: {}\r\n\r\n{text}",
        text.len()
    )
}

fn contact(message: &str) -> &str {
    after(after(message, "\nContact: "), "<")
        .split('>')
        .next()
        .unwrap_or_default()
}

fn lock(parties: &Mutex<Parties>) -> MutexGuard<'_, Parties> {
    parties.lock().unwrap_or_else(PoisonError::into_inner)
}
