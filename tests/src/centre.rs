//! The callers and agents of a contact centre, on one thread and without RTP.
//!
//! A caller is answered by a menu, presses 1, and waits in a queue. An agent answers at once, talks, and hangs up or transfers the
//! caller to a colleague.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use simulation::parties::agent::{Agent, Message, Text};

use crate::peers::{self, Running};
use crate::wait;

/// The centre's number.
pub const NUMBER: &str = "+31205550100";
const COLLEAGUE: &str = "+31205550199";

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
pub struct Centre(Running<Parties>);

impl Centre {
    /// Starts the agents.
    ///
    /// # Panics
    /// When a port is taken.
    pub fn start(layout: Layout) -> Centre {
        let peers = [layout.carrier, layout.pbx].map(|local| {
            let mut peer = peers::agent(local);
            peer.persist();
            peer
        });
        let parties = Parties {
            peers,
            layout,
            calls: BTreeMap::new(),
            timers: BTreeMap::new(),
            timers_set: 0,
            planned: 0,
            are_agents_held: false,
            counts: Counts::default(),
            agent_waits: AgentWaits::default(),
        };
        Centre(Running::start(parties, Parties::step))
    }

    /// Places calls from now on, this many a second. A caller with `patience` hangs up that long after the menu's answer.
    pub fn place(&self, calls: u32, rate: f64, patience: Option<Duration>) {
        let now = wait::now();
        let mut parties = self.0.lock();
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
        self.0.lock().are_agents_held = are_held;
    }

    /// The call counts so far.
    pub fn counts(&self) -> Counts {
        self.0.lock().counts
    }

    /// Sets the homes that are called from now on.
    pub fn set_homes(&self, homes: Vec<SocketAddr>) {
        self.0.lock().layout.homes = homes;
    }

    /// The number of SIP messages sent and received so far.
    pub fn messages(&self) -> u64 {
        self.0.lock().peers.iter().map(Agent::messages).sum()
    }

    /// Takes the times from the end of an agent's call to its next INVITE, where a caller was waiting for it.
    /// They are right only if no caller gives up.
    pub fn take_agent_waits(&self) -> Vec<Duration> {
        std::mem::take(&mut self.0.lock().agent_waits.measured)
    }

    /// Waits until all callers have been refused or have ended, for at most `limit`.
    pub fn await_end(&self, limit: Duration) -> Counts {
        wait::within(limit, || {
            let parties = self.0.lock();
            (parties.counts.refused + parties.counts.ended == parties.planned).then_some(())
        });
        self.counts()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Carrier,
    Pbx,
}

struct Parties {
    layout: Layout,
    /// Those of the two sides.
    peers: [Agent; 2],
    /// Those that have not ended.
    calls: BTreeMap<Leg, Call>,
    timers: BTreeMap<(Instant, u64), Timer>,
    timers_set: u64,
    /// The number of callers, with those that have yet to call.
    planned: u64,
    are_agents_held: bool,
    counts: Counts,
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

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Leg {
    side: Side,
    dialog: usize,
}

struct Call {
    occupies_agent: bool,
    patience: Option<Duration>,
}

enum Timer {
    Place {
        number: u64,
        patience: Option<Duration>,
    },
    HangUp(Leg),
    Transfer(Leg),
}

impl Parties {
    fn step(&mut self) {
        let now = wait::now();
        for side in [Side::Carrier, Side::Pbx] {
            peers::poll(&mut self.peers[side as usize]);
            while let Some((dialog, message)) = self.peers[side as usize].take() {
                let leg = Leg { side, dialog };
                match message.status() {
                    Some(status) => self.receive_response(now, leg, status, message.cseq().1),
                    None => self.receive_request(now, leg, &message),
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
            Timer::Place { number, patience } => self.place(number, patience),
            Timer::HangUp(leg) | Timer::Transfer(leg) if !self.calls.contains_key(&leg) => {}
            Timer::HangUp(leg) | Timer::Transfer(leg)
                if self.are_agents_held && leg.side == Side::Pbx =>
            {
                self.set_timer(now + self.layout.talk, timer);
            }
            Timer::HangUp(leg) => {
                self.free_agent(now, leg);
                self.peers[leg.side as usize].send_request(leg.dialog, "BYE");
            }
            Timer::Transfer(Leg { side, dialog }) => {
                let pbx = &mut self.peers[side as usize];
                let mut refer = pbx.request(dialog, "REFER");
                refer.set(&format!("Refer-To: <sip:{COLLEAGUE}@banyan.test>"));
                pbx.send(dialog, &refer);
            }
        }
    }

    fn place(&mut self, number: u64, patience: Option<Duration>) {
        let side = Side::Carrier;
        let carrier = &mut self.peers[side as usize];
        carrier.server = self.layout.homes[number as usize % self.layout.homes.len()];
        carrier.user = format!("+4930{number:07}");
        let dialog = carrier.begin(NUMBER);
        // The Contact of a dialog must not change with later callers.
        "peer".clone_into(&mut carrier.user);
        let invite = carrier.request(dialog, "INVITE");
        send_inactive(carrier, dialog, invite);
        let call = Call {
            occupies_agent: false,
            patience,
        };
        self.calls.insert(Leg { side, dialog }, call);
        self.counts.placed += 1;
    }

    fn receive_response(&mut self, now: Instant, leg: Leg, status: u16, method: &str) {
        let Some(&Call { patience, .. }) = self.calls.get(&leg) else {
            return;
        };
        match (method, status) {
            ("INVITE", 200..300) => {
                let carrier = &mut self.peers[leg.side as usize];
                carrier.send_request(leg.dialog, "ACK");
                let mut digit = carrier.request(leg.dialog, "INFO");
                digit.set_body("Signal=1\r\nDuration=160\r\n");
                digit.set("Content-Type: application/dtmf-relay");
                carrier.send(leg.dialog, &digit);
                self.agent_waits.queued += 1;
                if let Some(patience) = patience {
                    self.set_timer(now + patience, Timer::HangUp(leg));
                }
            }
            ("INVITE", 300..) => {
                self.calls.remove(&leg);
                self.counts.refused += 1;
            }
            ("REFER", 300..) => self.set_timer(now, Timer::HangUp(leg)),
            ("BYE", 200..) => self.end(now, leg),
            _ => {} // A provisional response, that to a digit, or the 202 of a transfer.
        }
    }

    /// Accepts any request.
    fn receive_request(&mut self, now: Instant, leg: Leg, request: &Message) {
        let peer = &mut self.peers[leg.side as usize];
        if request.name() == "INVITE" {
            let response = peer.response(leg.dialog, 200);
            send_inactive(peer, leg.dialog, response);
        } else {
            peers::accept(peer, leg.dialog, request);
        }
        match request.name() {
            "INVITE" if !request.has_to_tag() && !self.calls.contains_key(&leg) => {
                self.answer(now, leg, request.user() == "colleague");
            }
            "BYE" => self.end(now, leg),
            // The transferor hangs up once it knows the result (RFC 5589 §6.1).
            "NOTIFY"
                if request
                    .header("Subscription-State")
                    .starts_with("terminated") =>
            {
                self.set_timer(now, Timer::HangUp(leg));
            }
            _ => {} // An ACK or a re-INVITE.
        }
    }

    /// An agent or a colleague has answered.
    fn answer(&mut self, now: Instant, leg: Leg, is_colleague: bool) {
        let call = Call {
            occupies_agent: !is_colleague,
            patience: None,
        };
        self.calls.insert(leg, call);
        let mut timer = Timer::HangUp(leg);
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
                timer = Timer::Transfer(leg);
            }
        }
        self.set_timer(now + self.layout.talk, timer);
    }

    fn free_agent(&mut self, now: Instant, leg: Leg) {
        if let Some(call) = self.calls.get_mut(&leg)
            && std::mem::take(&mut call.occupies_agent)
        {
            let waits = &mut self.agent_waits;
            waits.freed += 1;
            let invite = waits.freed + u64::from(self.layout.agents);
            if waits.queued >= invite {
                waits.free_since.insert(invite, now);
            }
        }
    }

    fn end(&mut self, now: Instant, leg: Leg) {
        self.free_agent(now, leg);
        self.peers[leg.side as usize].close(leg.dialog);
        if self.calls.remove(&leg).is_some() && leg.side == Side::Carrier {
            self.counts.ended += 1;
        }
    }
}

/// Sends a message whose stream is inactive, so that no RTP is sent.
fn send_inactive(peer: &mut Agent, dialog: usize, mut text: Text) {
    let audio = &mut peer.dialogs[dialog].audio;
    text.set_body(&audio.session("m=audio PORT RTP/AVP 8\na=inactive"));
    peer.send(dialog, &text);
}
