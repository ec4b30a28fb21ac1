//! One call between a caller and a callee, both scripted by the test. The test decides when commits take effect.

#![allow(clippy::unwrap_used, clippy::panic)] // What fails here fails a test.
#![allow(dead_code)] // Each test file plays a part of it.

mod commits;
mod messages;
mod resources;
mod stages;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use call::{
    Arrival, Call, CallCommand, CallId, CallRecord, Cdr, Context, Epoch, Event, Flow, HomeId,
    Incarnation, Input, Output, Ports, TakePorts,
};
use machine::{ClusterTime, Instant, WallTime};
use sip::{Framing, OwnedMessage};
use trunk::{Gateway, Name, Party, Resource, Resources, SipTarget, Transport, Trunk};

use self::resources::{context, desk, resources};
#[allow(unused_imports)] // Each program that includes this module uses a part of it.
pub use self::{commits::name_of, messages::*, stages::*};

/// The caller's address (RFC 5737).
pub const CALLER: &str = "192.0.2.1:5060";
/// The first callee's address.
pub const CALLEE: &str = "198.51.100.1:5060";
/// The second callee's address.
pub const SECOND: &str = "198.51.100.2:5060";
/// Ours.
pub const OURS: &str = "203.0.113.1:5060";
/// Another home's.
pub const ELSEWHERE: &str = "203.0.113.2:5060";

/// A home's ports: from `first` for the caller and 10,000 above for the callee.
#[derive(Clone, Copy)]
pub struct HomePorts {
    pub first: u16,
    /// Whether it has those of a call from another home.
    pub keeps: bool,
    /// Whether it has no port to draw.
    pub is_full: bool,
}

impl TakePorts for HomePorts {
    fn take(&mut self, streams: usize, _: call::Ranges) -> Option<Ports> {
        if self.is_full {
            return None;
        }
        let from = |first: u16| (0..streams as u16).map(|i| first + 2 * i).collect();
        Some(Ports {
            ingress: from(self.first),
            egress: from(self.first + 10_000),
        })
    }

    fn keep(&mut self, ports: &Ports) -> bool {
        self.keeps || ports.ingress.first() == Some(&self.first)
    }
}

/// The call, its quorum and its clock.
pub struct World {
    pub now: Instant,
    pub wall: WallTime,
    /// The cluster's time.
    pub time: ClusterTime,
    pub context: Arc<Context>,
    pub ports: HomePorts,
    pub call: Call,
    pub record: Option<CallRecord>,
    /// The row that the end has left.
    pub closing: Option<call::Closing>,
    pub cdrs: Vec<Cdr>,
    pub sent: VecDeque<Sent>,
    pub events: Vec<Event>,
    pub proposed: VecDeque<CallCommand>,
    pub relay: Vec<String>,
    /// The last entry set on the relay.
    pub entry: Option<env::RelayEntry>,
    /// The transport that the peers use.
    pub transport: Transport,
    pub ended: bool,
    /// The number of times that the call reported its end.
    pub endings: usize,
    /// Whether the call has asked which peers send media.
    pub is_counting: bool,
    /// When the relay received the last packet.
    pub last_packet: Option<Instant>,
    /// The cached responses that it left when it ended.
    pub cached_responses: Vec<call::CachedResponse>,
    /// The names of the changes that were committed, in order.
    pub committed: Vec<&'static str>,
    /// The relay never reports what it measured.
    pub unmeasured: bool,
    /// Whether the home has ports for streams that are added.
    pub has_more_ports: bool,
    /// The outcome of the next Attempts and of Admit: which targets have free slots.
    pub free: Vec<bool>,
    /// The names in peers' Routes and Contacts that were to be looked up.
    pub sought: Vec<(dialog::Text, trunk::Wanted)>,
    /// The playbacks to the caller.
    pub playbacks: Vec<Option<env::Playback>>,
    /// What web services were asked.
    pub lookup_requests: Vec<call::LookupRequest>,
    /// The number of changes to the files and streams of the call.
    pub attached: usize,
    /// The WebSocket streams that the call has opened.
    pub streams: Vec<env::MediaStream>,
}

/// The calling party.
pub fn party() -> Party {
    Party::Trunk {
        name: Name::new("pbx").unwrap(),
        account: None,
    }
}

/// The flow between a peer and us.
pub fn flow(from: &str) -> Flow {
    let at = |text: &str| text.parse().unwrap();
    Flow::new(Transport::Udp, at(OURS), at(from))
}

impl World {
    /// A call with the usual INVITE.
    pub fn new() -> World {
        World::with(&invite(OFFER, ""), |_, _| {})
    }

    /// A call with this INVITE and these settings.
    pub fn with(invite: &str, change: impl Fn(&mut Trunk, &mut Gateway)) -> World {
        World::made(CALLER, invite, resources(change), None, &[Transport::Udp])
    }

    /// A call to a number of another trunk, `desk`, with these settings.
    pub fn to_desk(invite: &str, change: impl Fn(&mut Trunk)) -> World {
        World::made(CALLER, invite, desk(change), None, &[Transport::Udp])
    }

    /// As `with`, but both sides use TLS.
    pub fn under_tls(invite: &str, change: impl Fn(&mut Trunk, &mut Gateway)) -> World {
        let change = |trunk: &mut Trunk, gateway: &mut Gateway| {
            gateway.targets =
                vec![SipTarget::parse("sip:198.51.100.1:5060;transport=tls").unwrap()];
            change(trunk, gateway);
        };
        World::made(CALLER, invite, resources(change), None, &[Transport::Tls])
    }

    /// A call whose caller authenticated by digest. If the digest is a replay, the caller gets the challenge `again`.
    pub fn with_proof(invite: &str, again: &[u8]) -> World {
        let used = auth::Use {
            issued: ClusterTime(1),
            salt: 2,
            nc: 1,
        };
        let proof = call::Proof {
            used,
            again: again.to_vec(),
        };
        World::made(
            CALLER,
            invite,
            resources(|_, _| {}),
            Some(proof),
            &[Transport::Udp],
        )
    }

    /// A call whose caller sends from this address.
    pub fn from(source: &str, invite: &str, change: impl Fn(&mut Trunk)) -> World {
        World::made(
            source,
            invite,
            resources(|trunk, _| change(trunk)),
            None,
            &[Transport::Udp],
        )
    }

    /// As `with`, of a node that serves TCP, too.
    pub fn with_tcp(invite: &str, change: impl Fn(&mut Trunk, &mut Gateway)) -> World {
        World::made(
            CALLER,
            invite,
            resources(change),
            None,
            &[Transport::Udp, Transport::Tcp],
        )
    }

    /// A call to one of our numbers, routed by these resources. Its caller may also send INFO.
    pub fn of(invite: &str, more: Vec<Resource>) -> World {
        let mut resources = resources(|trunk, _| trunk.settings.access.methods.push("INFO".into()));
        resources.apply(more).unwrap();
        World::made(CALLER, invite, resources, None, &[Transport::Udp])
    }

    /// A call of any party, from this source, among any resources.
    pub fn by(party: Party, source: &str, invite: &str, resources: Resources) -> World {
        World::begun(party, source, invite, resources, None, &[Transport::Udp])
    }

    fn made(
        source: &str,
        invite: &str,
        resources: Resources,
        proof: Option<call::Proof>,
        transports: &[Transport],
    ) -> World {
        World::begun(party(), source, invite, resources, proof, transports)
    }

    pub fn begun(
        party: Party,
        source: &str,
        invite: &str,
        resources: Resources,
        proof: Option<call::Proof>,
        transports: &[Transport],
    ) -> World {
        let context = Arc::new(context(resources, transports));
        let now = Instant::ZERO;
        let wall = WallTime(1_000_000);
        let arrival = Arrival {
            invite: OwnedMessage::parse(Bytes::from(invite.to_owned()), Framing::Datagram).unwrap(),
            flow: Flow {
                transport: transports[0],
                ..flow(source)
            },
            party,
            strip: 0,
            seed: 42,
            proof,
            secures: true,
            has_details: true,
            findings: call::Findings::default(),
        };
        let id = CallId::new(Incarnation(1), 1);
        let mut ports = HomePorts {
            first: 10_000,
            keeps: true,
            is_full: false,
        };
        let call = Call::new(now, wall, context.clone(), id, arrival, &mut ports);
        let mut world = World {
            now,
            wall,
            time: ClusterTime(7_000_000),
            context,
            ports,
            call,
            record: None,
            closing: None,
            cdrs: Vec::new(),
            sent: VecDeque::new(),
            events: Vec::new(),
            proposed: VecDeque::new(),
            relay: Vec::new(),
            entry: None,
            transport: transports[0],
            ended: false,
            endings: 0,
            is_counting: false,
            last_packet: None,
            cached_responses: Vec::new(),
            committed: Vec::new(),
            unmeasured: false,
            has_more_ports: true,
            free: vec![true; 8],
            sought: Vec::new(),
            playbacks: Vec::new(),
            lookup_requests: Vec::new(),
            attached: 0,
            streams: Vec::new(),
        };
        world.pump();
        world
    }

    /// Lets time pass.
    pub fn after(&mut self, d: Duration) {
        let until = self.now + d;
        while let Some(at) = self.call.poll_timeout().filter(|at| *at <= until) {
            self.advance(at);
            self.call.handle_timeout(self.now, self.wall);
            self.pump();
        }
        self.advance(until);
    }

    fn advance(&mut self, to: Instant) {
        let passed = to.since(self.now);
        self.wall.0 += passed.as_millis() as i64;
        self.time = self.time + passed;
        self.now = self.now.max(to);
    }

    /// A message arrives.
    pub fn receive(&mut self, from: &str, text: &str) {
        let (_, local) = self.context.addresses[0];
        self.receive_by(&local.to_string(), from, text);
    }

    /// Delivers a message to this local address.
    pub fn receive_by(&mut self, local: &str, from: &str, text: &str) {
        let bytes = Bytes::from(text.to_owned());
        let message =
            OwnedMessage::parse(bytes, Framing::Datagram).expect("the test writes good SIP");
        let flow = Flow {
            local: local.parse().unwrap(),
            transport: self.transport,
            ..flow(from)
        };
        self.input(Input::Received { message, flow });
    }

    /// Any input.
    pub fn input(&mut self, input: Input) {
        self.call.handle(self.now, self.wall, input);
        self.pump();
    }

    fn pump(&mut self) {
        while let Some(output) = self.call.poll_output() {
            match output {
                Output::Send { flow, bytes } => {
                    let sent = Sent::of(flow.remote, &bytes);
                    self.sent.push_back(Sent {
                        from: flow.local,
                        connection: flow.connection.into(),
                        ..sent
                    });
                }
                Output::Propose(command) => self.proposed.push_back(command),
                Output::Event(event) => self.events.push(event),
                Output::Relay(call::RelayChange::Count) => self.is_counting = true,
                Output::Relay(call::RelayChange::Borrow(..)) => {
                    unreachable!("this home has no hook")
                }
                Output::Relay(call::RelayChange::LastPacket) => {
                    self.call
                        .handle(self.now, self.wall, Input::LastPacket(self.last_packet))
                }
                Output::Ended(cached_responses) => {
                    self.ended = true;
                    self.endings += 1;
                    self.cached_responses = cached_responses;
                }
                Output::Relay(call::RelayChange::Set(index, entry)) => {
                    self.entry = Some(env::RelayEntry::clone(&entry));
                    let remote = |side: &env::SideConfig| side.remote.map(|r| r.rtp.to_string());
                    self.relay.push(format!(
                        "{index} {:?} {:?}",
                        remote(&entry.ingress),
                        remote(&entry.egress)
                    ));
                }
                Output::Relay(call::RelayChange::Add(streams, ranges)) => {
                    let more = HomePorts {
                        first: self.ports.first + 100,
                        ..self.ports
                    }
                    .take(streams, ranges);
                    self.call.handle(
                        self.now,
                        self.wall,
                        Input::Ports(if self.has_more_ports { more } else { None }),
                    );
                }
                Output::Relay(call::RelayChange::PlayAudio(_, playback)) => {
                    self.playbacks.push(playback.map(|boxed| *boxed))
                }
                Output::Relay(call::RelayChange::ConvertDigit(index, side, digit, ms)) => {
                    self.relay.push(format!("{index} {side:?} {digit} {ms}"))
                }
                Output::Relay(call::RelayChange::Recorded(mark)) => {
                    self.relay.push(format!("recorded {mark:?}"))
                }
                Output::Relay(call::RelayChange::Remove) => {
                    self.relay.push("remove".into());
                    if self.unmeasured {
                        continue;
                    }
                    self.call.handle(
                        self.now,
                        self.wall,
                        Input::Quality {
                            ingress: None,
                            egress: None,
                        },
                    );
                }
                Output::Relay(call::RelayChange::SendDigit(index, side, digit, _)) => {
                    self.relay.push(format!("{index} send {side:?} {digit}"))
                }
                Output::Relay(call::RelayChange::Attach(_, _, attachment)) => {
                    self.attached += 1;
                    if let Some(env::Attachment::Stream(stream)) = attachment.as_deref() {
                        self.streams.push(stream.clone());
                    }
                }
                Output::Relay(call::RelayChange::Pause(..) | call::RelayChange::Block(_))
                | Output::LookUpNumbers(_)
                | Output::Decline { .. }
                | Output::Locate { .. } => {}
                Output::Lookup(lookup_request) => self.lookup_requests.push(*lookup_request),
                Output::LocatePeer { name, wanted, .. } => self.sought.push((name, wanted)),
            }
        }
    }

    /// The first lines of all that was sent, in order; the queue is empty then.
    pub fn starts(&mut self) -> Vec<String> {
        self.sent
            .drain(..)
            .map(|sent| sent.start().to_owned())
            .collect()
    }

    /// Sent messages that begin so, taken out of the queue.
    pub fn take(&mut self, start: &str) -> Vec<Sent> {
        let (taken, left): (VecDeque<_>, VecDeque<_>) = self
            .sent
            .drain(..)
            .partition(|sent: &Sent| sent.start().starts_with(start));
        self.sent = left;
        taken.into()
    }

    /// The next message sent must begin so and go there.
    #[track_caller]
    pub fn expect(&mut self, to: &str, start: &str) -> Sent {
        let sent = self
            .sent
            .pop_front()
            .unwrap_or_else(|| panic!("nothing was sent; wanted {start} to {to}"));
        assert!(
            sent.start().starts_with(start),
            "wanted {start}, got {}",
            sent.text
        );
        assert_eq!(sent.to, to.parse().unwrap(), "{start} went elsewhere");
        sent
    }

    /// A re-INVITE is passed on, and its sender gets 100 after the commit.
    #[track_caller]
    pub fn expect_reinvite(&mut self, from: &str, to: &str) -> Sent {
        let passed = self.expect(to, "INVITE");
        self.commit_all();
        self.expect(from, "SIP/2.0 100");
        passed
    }

    /// Nothing more may have been sent.
    #[track_caller]
    pub fn expect_silence(&self) {
        assert!(
            self.sent.is_empty(),
            "sent: {:#?}",
            self.sent.iter().map(Sent::start).collect::<Vec<_>>()
        );
    }

    /// The node dies here, after the oldest `applied` proposals were committed; a successor has the record and
    /// nothing else.
    pub fn take_over_after(&mut self, applied: usize) {
        self.apply_first(applied);
        self.take_over();
    }

    /// As `take_over_after`, into another home.
    pub fn adopt_after(&mut self, applied: usize, address: &str) {
        self.apply_first(applied);
        self.adopt_at(address);
    }

    /// The node dies here; a successor has the record and nothing else.
    pub fn take_over(&mut self) {
        self.proposed.clear();
        self.sent.clear();
        let record = self.record.clone().expect("a live call");
        self.call = Call::restore(
            self.now,
            self.wall,
            self.time,
            self.context.clone(),
            &record,
            &mut self.ports,
        );
        self.pump();
    }

    /// The node dies when its end is committed, before it has acted on that.
    pub fn take_over_closing(&mut self) {
        self.apply_first(self.proposed.len());
        self.sent.clear();
        self.ended = false;
        let closing = self.closing.as_ref().expect("an ended call");
        self.call = Call::restore_closing(
            self.now,
            self.wall,
            self.time,
            self.context.clone(),
            closing,
        );
        self.pump();
    }

    /// The node dies here, and its fixed home with it: another home, at this address, adopts the call.
    pub fn adopt_at(&mut self, address: &str) {
        self.adopt_over(&[Transport::Udp], address);
    }

    /// As `adopt_at`; the other home serves these transports.
    pub fn adopt_over(&mut self, transports: &[Transport], address: &str) {
        let at: SocketAddr = address.parse().unwrap();
        let home = HomeId(self.context.home.0 + 1);
        self.context = Arc::new(Context {
            home,
            addresses: transports
                .iter()
                .map(|transport| (*transport, at))
                .collect(),
            interfaces: vec![call::Interface::plain(at.ip())],
            ..Context::clone(&self.context)
        });
        self.record
            .as_mut()
            .expect("a live call")
            .adopt(home, Epoch(1));
        self.take_over();
    }
}
