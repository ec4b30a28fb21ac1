//! The callers and callees of a run, and what became of each call by their own account.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use machine::{Instant, Rng};
use peer::{
    Account, Agent, CallRef, Destination, Endpoint, Event, Flow, Guard, Local, Manner, Manners,
    MediaPorts, Mix, NoMedia, Outcome, Output, Side, Transport,
};

use crate::parties::rtp::{RtpNetwork, RtpSenders};
use crate::world::plan::{Placed, sip_of};
use crate::world::sip_text::{PREFIX, number_in};
use crate::world::time::TRANSACTION_TIMEOUT;

/// One end of a call.
#[derive(Clone, Debug)]
pub struct End {
    /// The peer's address.
    pub peer: SocketAddr,
    call: CallRef,
    /// When it began.
    pub began: Instant,
    /// When it was answered.
    pub answered: Option<Instant>,
    /// When it refused.
    pub refused: Option<Instant>,
    /// When and how it ended.
    pub ended: Option<(Instant, Outcome)>,
}

/// A call as its ends have observed it.
#[derive(Clone, Debug, Default)]
pub struct CallHistory {
    /// The caller's end.
    pub caller: Option<End>,
    /// The callees' ends: one per attempt.
    pub callees: Vec<End>,
}

impl CallHistory {
    /// All its ends.
    pub fn ends(&self) -> impl Iterator<Item = &End> {
        self.caller.iter().chain(&self.callees)
    }

    /// Whether all its ends are over.
    pub fn is_over(&self) -> bool {
        self.ends().all(|end| end.ended.is_some())
    }
}

/// All calls, by their numbers.
#[derive(Debug, Default)]
pub struct CallHistories {
    /// The calls.
    pub calls: BTreeMap<u32, CallHistory>,
    /// Messages to peers that belong to no call, as text.
    pub strays: Vec<String>,
    /// Ends that began with a number that no caller dialled.
    pub unknown: usize,
    /// The callees that the emergency call of a conversation has reached.
    emergency_gateways: BTreeSet<SocketAddr>,
}

impl CallHistories {
    /// Whether every end of every call is over.
    pub fn are_over(&self) -> bool {
        self.calls.values().all(CallHistory::is_over)
    }

    /// When an end of a call first began a BYE that has timed out. No trace has one whose connection was refused.
    pub fn unanswered_bye(&self, number: u32) -> Option<Instant> {
        let ends = self.calls.get(&number)?.ends();
        ends.filter_map(|end| end.ended.as_ref())
            .filter(|(_, outcome)| *outcome == Outcome::TimedOut("answer to BYE"))
            .map(|(at, _)| *at - TRANSACTION_TIMEOUT)
            .min()
    }

    fn note(
        &mut self,
        peer: SocketAddr,
        number: Option<u32>,
        at: Instant,
        call: CallRef,
        event: Event,
    ) {
        let Some(history) = number.and_then(|number| self.calls.get_mut(&number)) else {
            // A neighbour's call goes to a carrier while the called number is deleted.
            let is_dialled = number == Some(crate::world::plan::numbers::NEIGHBOURS_CALL);
            self.unknown += usize::from(event == Event::Offered && !is_dialled);
            return;
        };
        if event == Event::Offered {
            history.callees.push(End {
                peer,
                call,
                began: at,
                answered: None,
                refused: None,
                ended: None,
            });
        }
        let end = match call.side {
            Side::Caller => history.caller.as_mut(),
            Side::Callee => history
                .callees
                .iter_mut()
                .find(|end| (end.peer, end.call) == (peer, call)),
        };
        match (end, event) {
            (Some(end), Event::Answered) => end.answered = Some(at),
            (Some(end), Event::Refused) => end.refused = Some(at),
            (Some(end), Event::Ended(outcome)) => end.ended = Some((at, outcome)),
            _ => {}
        }
    }
}

/// An instruction to all peers, beyond their plans.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Instruction {
    /// No instruction.
    #[default]
    Nothing,
    /// Each caller of an established call repeats its offer in a re-INVITE.
    CallersProbe,
    /// Each callee of an established call does so.
    CalleesProbe,
    /// Each caller hangs up, or gives up.
    CallersHangUp,
    /// Each callee hangs up.
    CalleesHangUp,
    /// Each peer stops.
    Leave,
}

/// State shared by the peers: their call records and the current instruction.
#[derive(Default)]
pub struct PeerState {
    /// The calls.
    pub histories: RefCell<CallHistories>,
    /// The current instruction.
    pub instruction: Cell<Instruction>,
    /// The established calls, as each peer sees them.
    established: RefCell<BTreeMap<SocketAddr, BTreeSet<u32>>>,
    /// The RTP transport, if calls carry media.
    pub rtp_network: Option<RtpNetwork>,
}

impl PeerState {
    /// Creates the shared state, without calls, over this RTP transport.
    pub fn new(rtp_network: Option<RtpNetwork>) -> PeerState {
        PeerState {
            rtp_network,
            ..PeerState::default()
        }
    }

    /// The calls that both ends consider established.
    pub fn established_calls(&self) -> BTreeSet<u32> {
        let established = self.established.borrow();
        let mut ends: BTreeMap<u32, usize> = BTreeMap::new();
        for number in established.values().flatten() {
            *ends.entry(*number).or_default() += 1;
        }
        ends.into_iter()
            .filter(|(_, ends)| *ends > 1)
            .map(|(number, _)| number)
            .collect()
    }
}

/// A peer's address and behaviour.
pub struct Peer {
    /// Its SIP address.
    pub at: SocketAddr,
    /// Its SIP transport.
    pub transport: Transport,
    /// Its mix of call behaviours.
    pub mix: Mix,
    /// Its random generator.
    pub rng: Rng,
    /// The calls that it places.
    pub calls: Vec<Placed>,
    /// Whether its INVITEs carry network-internal headers.
    pub sends_internal_headers: bool,
    /// The account that it accepts, if it challenges requests.
    pub guard: Option<Guard>,
    /// Its credentials for answering challenges.
    pub account: Option<Account>,
}

impl Peer {
    /// Its addresses and identifiers.
    fn local(&mut self) -> Local {
        let address = self.at;
        let transport = self.transport;
        let mut local = Local::new(transport, address, 1, true);
        let over = if transport == Transport::Tcp {
            ";transport=tcp"
        } else {
            ""
        };
        // Callers are behind two proxies at their own address: it takes two to check the order of a route set.
        local.record_routes = [2, 1]
            .map(|hop| format!("<sip:{address}{over};lr;hop={hop}>"))
            .into();
        if self.sends_internal_headers {
            local.lines = &INTERNAL_HEADERS;
        }
        local.guard = self.guard.take();
        local.account = self.account.take();
        if transport != Transport::Udp {
            // These manners apply only to datagrams: a connection has a fixed destination.
            let datagram_only = [
                Manner::Route,
                Manner::StrictRoute,
                Manner::Port,
                Manner::Contact,
            ];
            self.mix.manners = Manners::of(
                self.mix
                    .manners
                    .iter()
                    .filter(|manner| !datagram_only.contains(manner)),
            );
        }
        let manners = self.mix.manners;
        let at_port = |port| SocketAddr::new(address.ip(), port);
        local.pings = manners.has(Manner::Ping);
        if manners.has(Manner::Route) || manners.has(Manner::StrictRoute) {
            let lr = if manners.has(Manner::StrictRoute) {
                ""
            } else {
                ";lr"
            };
            local.record_routes = PROXIES
                .map(|port| format!("<sip:{}{lr}>", at_port(port)))
                .into();
            local.extra_listeners.extend(PROXIES.map(at_port));
        }
        if manners.has(Manner::Contact) {
            local.extra_listeners.push(at_port(SECOND_CONTACT));
        }
        if manners.has(Manner::Port) {
            local.send_from(at_port(SEND_ONLY));
        }
        local
    }
}

/// Runs a peer until it is instructed to leave.
pub async fn run(world: &peer::World, mut peer: Peer, peer_state: &PeerState) {
    let local = peer.local();
    let Peer {
        at: address,
        transport,
        mix,
        rng,
        calls,
        ..
    } = peer;
    let uses_separators = mix.manners.has(Manner::Number);
    let (mut rtp_senders, ports) = peer_state
        .rtp_network
        .clone()
        .map(|rtp_network| RtpSenders::new(rtp_network, address.ip()))
        .unzip();
    let ports: Box<dyn MediaPorts> = match ports {
        Some(ports) => Box::new(ports),
        None => Box::new(NoMedia(address)),
    };
    let agent = Agent::new(local, mix, rng, ports);
    let mut endpoints = [Endpoint::open(world, transport, address, agent)
        .expect("peers have addresses of their own")];
    let mut numbers = Vec::new();
    let mut unplaced = calls.into_iter().peekable();
    let mut applied_instruction = Instruction::Nothing;
    while peer_state.instruction.get() != Instruction::Leave {
        let now = world.clock.now();
        let next = unplaced
            .peek()
            .map_or(now + POLL_INTERVAL, |call| call.at.min(now + POLL_INTERVAL));
        let next = rtp_senders
            .as_ref()
            .and_then(RtpSenders::next)
            .map_or(next, |rtp_due| rtp_due.min(next));
        let mut received = Vec::new();
        let mut sink = |at: Instant, output: Output| received.push((at, output));
        peer::drive(world, &mut endpoints, next, &mut sink)
            .await
            .expect("sockets of peers never fail");
        let now = world.clock.now();
        let [endpoint] = &mut endpoints;
        for (at, output) in received {
            if let Some(rtp_senders) = &mut rtp_senders {
                update_rtp(rtp_senders, endpoint.agent(), &numbers, &output);
            }
            note(peer_state, address, endpoint.agent(), &numbers, at, output);
        }
        if let Some(rtp_senders) = &mut rtp_senders {
            rtp_senders.send_due(now);
        }
        while let Some(call) = unplaced.next_if(|call| call.at <= now) {
            let (destination, to) = destination(&call, transport, uses_separators);
            let made = endpoint.agent().place_to(now, call.at, destination, to);
            let caller = End {
                peer: address,
                call: made,
                began: now,
                answered: None,
                refused: None,
                ended: None,
            };
            let history = CallHistory {
                caller: Some(caller),
                callees: Vec::new(),
            };
            peer_state
                .histories
                .borrow_mut()
                .calls
                .insert(call.number, history);
            numbers.push(call.number);
        }
        if peer_state.instruction.get() != applied_instruction {
            applied_instruction = peer_state.instruction.get();
            apply_instruction(
                applied_instruction,
                endpoint.agent(),
                peer_state,
                (address, &numbers),
                now,
            );
        }
        let established = endpoint.agent().established_calls();
        let established = established
            .into_iter()
            .filter_map(|call| number_of(endpoint.agent(), call, &numbers));
        let established: BTreeSet<u32> = established.collect();
        peer_state
            .established
            .borrow_mut()
            .insert(address, established);
    }
}

/// Starts or stops an end's RTP.
fn update_rtp(rtp_senders: &mut RtpSenders, agent: &Agent, numbers: &[u32], output: &Output) {
    match *output {
        Output::StartMedia {
            call,
            remote,
            payload,
            both_ways,
        } => {
            if let Some(number) = number_of(agent, call, numbers) {
                rtp_senders.start(call, number, (remote, payload), both_ways);
            }
        }
        Output::StopMedia { call, ended } => rtp_senders.stop(call, ended),
        _ => {}
    }
}

fn note(
    peer_state: &PeerState,
    address: SocketAddr,
    agent: &Agent,
    numbers: &[u32],
    at: Instant,
    output: Output,
) {
    let mut histories = peer_state.histories.borrow_mut();
    match output {
        // The emergency call of a conversation tries these gateways after its own.
        Output::Event { call, .. }
            if agent
                .called(call)
                .is_some_and(|uri| uri == "112" || uri.contains(":112@")) =>
        {
            histories.emergency_gateways.insert(address);
        }
        // The SDP of a callee without media names its SIP port, where the audio of such a call arrives.
        Output::Stray(peer::Violation::Unreadable)
            if histories.emergency_gateways.contains(&address) => {}
        Output::Event { call, event } => {
            let number = number_of(agent, call, numbers);
            histories.note(address, number, at, call, event);
        }
        Output::Stray(violation) => {
            histories.strays.push(format!(
                "{address} at {} ms: {violation}",
                at.as_nanos() / 1_000_000
            ));
        }
        _ => {}
    }
}

/// The number of a call of an agent that has placed these.
fn number_of(agent: &Agent, call: CallRef, placed: &[u32]) -> Option<u32> {
    match call.side {
        Side::Caller => placed.get(call.number as usize).copied(),
        // A callee that is called at its registered Contact finds the number in To.
        Side::Callee => [agent.called(call), agent.to(call)]
            .into_iter()
            .flatten()
            .find_map(|uri| number_in(uri.as_bytes())),
    }
}

fn apply_instruction(
    instruction: Instruction,
    agent: &mut Agent,
    peer_state: &PeerState,
    (me, placed): (SocketAddr, &[u32]),
    now: Instant,
) {
    match (instruction, !placed.is_empty()) {
        (Instruction::CallersProbe, true) | (Instruction::CalleesProbe, false) => {
            // Probe only calls established at both ends: an end whose BYE is in flight need not accept.
            let established = peer_state.established.borrow();
            let others = established
                .iter()
                .filter(|(peer, _)| **peer != me)
                .flat_map(|(_, numbers)| numbers);
            let both: BTreeSet<u32> = others.copied().collect();
            for call in agent.established_calls() {
                if number_of(agent, call, placed).is_some_and(|number| both.contains(&number)) {
                    agent.probe(now, call);
                }
            }
        }
        (Instruction::CallersHangUp, true) | (Instruction::CalleesHangUp, false) => {
            agent.hang_up(now)
        }
        _ => {}
    }
}

/// The destination and To header of a call. A number in human-readable format has its digits as the display name.
fn destination(
    call: &Placed,
    transport: Transport,
    uses_separators: bool,
) -> (Destination, String) {
    let to = sip_of(call.to);
    let number = call.number;
    let (flow, over) = match transport {
        Transport::Udp => (Flow::Datagram(to), ""),
        Transport::Tcp => (Flow::Dialled(to), ";transport=tcp"),
        Transport::Tls => (Flow::Dialled(to), ";transport=tls"),
    };
    let plain = format!("{PREFIX}{number:07}");
    let user = if uses_separators {
        with_separators(number)
    } else {
        plain.clone()
    };
    let uri = format!("sip:{user}@{to}{over}");
    let name = if uses_separators {
        format!("\"{plain}\" ")
    } else {
        String::new()
    };
    let to = format!("{name}<{uri}>");
    (
        Destination {
            flow,
            uri,
            user: "+31201234567".into(),
        },
        to,
    )
}

/// A number as people write it, and telephones pass it on (RFC 3966 §5.1.1, §5.1.4; RFC 3261 §19.1.4).
fn with_separators(number: u32) -> String {
    let first = number / 10_000;
    let last = number % 10_000;
    match number % 6 {
        0 => format!("+31-30-{first:03}-{last:04}"),
        1 => format!("+31.30.{first:03}{last:04}"),
        2 => format!("+31(30){number:07}"),
        3 => format!("%2B3130{number:07}"),
        4 => format!("30{number:07};phone-context=+31"),
        _ => format!("{PREFIX}{number:07};isub=7"),
    }
}

/// The ports of the proxies in front of a peer, of a second Contact, and of a send-only socket.
const PROXIES: [u16; 2] = [5063, 5062];
const SECOND_CONTACT: u16 = 5066;
const SEND_ONLY: u16 = 5064;
/// Network-internal headers in various spellings. The node must neither relay them nor take them for its own.
const INTERNAL_HEADERS: [&str; 4] = [
    "P-Charging-Vector : icid-value=inside",
    "x-banyan-call: inside",
    "User-Agent: inside",
    "P-Access-Network-Info\t: inside",
];
/// The interval at which a peer polls for instructions.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
