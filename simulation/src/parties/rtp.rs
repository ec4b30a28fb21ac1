//! The RTP between the two ends of a call. Every packet names its call and direction. Ends send one packet a second,
//! and at the full rate in one call of a hundred. In a world with strays, they send at a real codec's lowest rate, and half
//! of them go on after their calls.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use env::Clock as _;
use machine::Instant;
use peer::media::Label;
use peer::{CallRef, MediaPorts, Side};

use crate::world::World;
use crate::world::network::{Wire, lock};
use crate::world::plan::Plan;
use crate::world::process::Process;
use crate::world::time::VirtualClock;

/// The RTP transport between all peers of a world, with a record of the packets received.
#[derive(Clone)]
pub struct RtpNetwork {
    wire: Arc<Wire>,
    clock: Arc<VirtualClock>,
    process: Arc<Process>,
    received: Arc<Mutex<ReceivedRtp>>,
    has_strays: bool,
    has_third_hosts: bool,
}

/// The RTP received by all ends.
#[derive(Debug, Default)]
pub struct ReceivedRtp {
    /// By call and receiving end.
    pub ends: BTreeMap<(u32, SocketAddr), RtpReception>,
    /// Packets that reached the wrong end: the time, the call and a description.
    pub misdirected: Vec<(Instant, u32, String)>,
}

/// The RTP received by one end of a call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RtpReception {
    /// The other end's packet interval.
    pub every: Duration,
    /// The time since which it expects RTP; `None` while it does not.
    pub since: Option<Instant>,
    /// The arrival time of the last packet.
    pub last: Option<Instant>,
    /// Silences of more than two packets: from, until.
    pub gaps: Vec<(Instant, Instant)>,
    /// Past intervals in which it expected RTP: from, until.
    pub spans: Vec<(Instant, Instant)>,
    /// The arrival time of each packet.
    pub times: Vec<Instant>,
}

impl RtpReception {
    /// An empty record for a sender with this packet interval.
    pub(crate) fn every(every: Duration) -> RtpReception {
        RtpReception {
            every,
            ..RtpReception::default()
        }
    }

    fn set_expected(&mut self, now: Instant, is_expected: bool) {
        match (self.since, is_expected) {
            (None, true) => self.since = Some(now),
            (Some(since), false) => {
                self.spans.push((since, now));
                self.since = None;
            }
            _ => {}
        }
    }

    fn receive(&mut self, now: Instant) {
        if let Some(since) = self
            .last
            .max(self.since)
            .filter(|since| now.since(*since) > self.every * GAP_PACKETS)
        {
            self.gaps.push((since, now));
        }
        self.last = Some(now);
        self.times.push(now);
    }

    /// The time without a packet while RTP is expected.
    pub fn silent(&self, now: Instant) -> Duration {
        if self.since.is_none() {
            return Duration::ZERO;
        }
        self.last
            .max(self.since)
            .map_or(Duration::ZERO, |since| now.since(since))
    }
}

impl RtpNetwork {
    /// Creates the RTP transport of a world's peers.
    pub(crate) fn new(world: &World, plan: &Plan) -> RtpNetwork {
        RtpNetwork {
            wire: world.wire.clone(),
            clock: world.clock.clone(),
            process: world.peers.clone(),
            received: Arc::default(),
            has_strays: plan.stray_rtp,
            has_third_hosts: plan.variety.third_hosts,
        }
    }

    /// The real address of the end whose SDP has `signalled`. Third hosts are in the upper half of their peer's network.
    fn socket_of(&self, signalled: SocketAddr) -> SocketAddr {
        match signalled {
            SocketAddr::V4(at) if self.has_third_hosts => {
                let mut octets = at.ip().octets();
                octets[3] |= 128;
                SocketAddr::from((octets, at.port()))
            }
            _ => signalled,
        }
    }

    /// The packet interval of a call.
    const fn every(&self, number: u32) -> Duration {
        if number % 100 == FULL_RATE {
            Duration::from_millis(20)
        } else if self.has_strays {
            Duration::from_millis(60)
        } else {
            Duration::from_secs(1)
        }
    }

    /// The RTP received by all ends so far.
    pub fn received(&self) -> MutexGuard<'_, ReceivedRtp> {
        lock(&self.received)
    }

    /// Starts receiving RTP for an end of a call.
    fn listen(&self, number: u32, side: Side, local: SocketAddr) {
        let rtp_network = self.clone();
        let now = self.clock.now();
        let reception = RtpReception::every(self.every(number));
        self.received().ends.insert((number, local), reception);
        let handler = move |from: SocketAddr, bytes: &[u8]| {
            rtp_network.receive((number, side), local, from, bytes)
        };
        if let Err(error) =
            self.wire
                .attach(&self.process, self.socket_of(local), Arc::new(handler))
        {
            self.received()
                .misdirected
                .push((now, number, format!("{local} is taken: {error}")));
        }
    }

    fn receive(
        &self,
        (number, side): (u32, Side),
        local: SocketAddr,
        from: SocketAddr,
        bytes: &[u8],
    ) {
        let now = self.clock.now();
        let label = Label::read(bytes);
        let mut received = self.received();
        match label {
            Some(label) if label.call.number == number && label.call.side != side => {
                if let Some(reception) = received.ends.get_mut(&(number, local)) {
                    reception.receive(now);
                }
            }
            // Only conversations send RTP without a label. RTCP has types from 192 to 223 (RFC 5761 §4).
            None if matches!(bytes, [_, 192..=223, ..]) => {}
            None => {
                let description =
                    format!("call #{number} receives RTP of a conversation at {local} from {from}");
                received.misdirected.push((now, number, description));
            }
            Some(label) => {
                let ms = now.as_nanos() / 1_000_000;
                let description = format!(
                    "at {ms} ms call #{number} hears {:?} at {local} from {from}",
                    label.call
                );
                received
                    .misdirected
                    .push((now, label.call.number, description));
            }
        }
    }

    fn set_expected(&self, number: u32, local: SocketAddr, is_expected: bool) {
        let now = self.clock.now();
        if let Some(reception) = self.received().ends.get_mut(&(number, local)) {
            reception.set_expected(now, is_expected);
        }
    }
}

/// The media of the calls of one peer.
pub struct RtpSenders {
    rtp_network: RtpNetwork,
    ports: Arc<Mutex<BTreeMap<CallRef, SocketAddr>>>,
    rtp_senders: BTreeMap<CallRef, RtpSender>,
}

struct RtpSender {
    number: u32,
    local: SocketAddr,
    remote: Option<(SocketAddr, u8)>,
    next: Instant,
    sequence: u64,
    /// When it stops, if its call has ended.
    strays_until: Option<Instant>,
}

/// Addresses for the media of one peer's calls; none is given twice.
pub struct Ports {
    at: IpAddr,
    given: Arc<Mutex<BTreeMap<CallRef, SocketAddr>>>,
}

impl MediaPorts for Ports {
    fn open(&mut self, call: CallRef) -> SocketAddr {
        let mut given = lock(&self.given);
        let port = FIRST_PORT + 2 * u16::try_from(given.len()).unwrap_or(u16::MAX / 4);
        *given.entry(call).or_insert(SocketAddr::new(self.at, port))
    }
}

impl RtpSenders {
    /// The media of a peer at this address, and its ports.
    pub fn new(rtp_network: RtpNetwork, at: IpAddr) -> (RtpSenders, Ports) {
        let given = Arc::new(Mutex::new(BTreeMap::new()));
        (
            RtpSenders {
                rtp_network,
                ports: given.clone(),
                rtp_senders: BTreeMap::new(),
            },
            Ports { at, given },
        )
    }

    /// Starts sending RTP of the call with this number to `remote`. With `both_ways` the end also expects RTP.
    pub fn start(&mut self, call: CallRef, number: u32, remote: (SocketAddr, u8), both_ways: bool) {
        let local = lock(&self.ports).get(&call).copied();
        let Some(local) = local else { return };
        let rtp_network = &self.rtp_network;
        let now = self.rtp_network.clock.now();
        let rtp_sender = self.rtp_senders.entry(call).or_insert_with(|| {
            rtp_network.listen(number, call.side, local);
            RtpSender {
                number,
                local,
                remote: None,
                next: now,
                sequence: 0,
                strays_until: None,
            }
        });
        rtp_sender.remote = Some(remote);
        rtp_network.set_expected(number, local, both_ways);
    }

    /// Stops an end's RTP, permanently or temporarily.
    pub fn stop(&mut self, call: CallRef, ended: bool) {
        let Some(rtp_sender) = self.rtp_senders.get_mut(&call) else {
            return;
        };
        let remote = rtp_sender.remote.take();
        self.rtp_network
            .set_expected(rtp_sender.number, rtp_sender.local, false);
        if ended {
            self.rtp_network.wire.detach(
                &self.rtp_network.process,
                self.rtp_network.socket_of(rtp_sender.local),
            );
            let has_missed_bye = rtp_sender.number.is_multiple_of(2) == (call.side == Side::Caller);
            if self.rtp_network.has_strays && has_missed_bye {
                rtp_sender.remote = remote;
                rtp_sender.strays_until = Some(self.rtp_network.clock.now() + STRAYS_FOR);
            } else {
                self.rtp_senders.remove(&call);
            }
        }
    }

    /// The time at which the next packet is due.
    pub fn next(&self) -> Option<Instant> {
        self.rtp_senders
            .values()
            .filter(|rtp_sender| rtp_sender.remote.is_some())
            .map(|rtp_sender| rtp_sender.next)
            .min()
    }

    /// Sends the packets that are due.
    pub fn send_due(&mut self, now: Instant) {
        self.rtp_senders
            .retain(|_, sender| sender.strays_until.is_none_or(|until| now < until));
        for (call, rtp_sender) in &mut self.rtp_senders {
            if rtp_sender.next > now {
                continue;
            }
            let Some((remote, payload)) = rtp_sender.remote else {
                continue;
            };
            let call = CallRef {
                number: rtp_sender.number,
                ..*call
            };
            let label = Label {
                run: RUN,
                call,
                receives_from: None,
                sequence: rtp_sender.sequence,
            };
            rtp_sender.sequence += 1;
            rtp_sender.next = now + self.rtp_network.every(rtp_sender.number);
            let bytes = Bytes::copy_from_slice(&label.write(payload));
            self.rtp_network.wire.send(
                &self.rtp_network.process,
                self.rtp_network.socket_of(rtp_sender.local),
                remote,
                bytes,
            );
        }
    }
}

/// The time for which an end that has missed its BYE keeps sending.
const STRAYS_FOR: Duration = Duration::from_secs(15);
const RUN: u32 = 1;
/// Which of a hundred calls has the rate of G.711.
const FULL_RATE: u32 = 5;
const FIRST_PORT: u16 = 10_000;
/// A silence is longer than this many packets.
const GAP_PACKETS: u32 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    #[test]
    fn silence_is_measured_from_the_last_packet_or_the_first_expected() {
        let every = Duration::from_millis(20);
        let mut reception = RtpReception::every(every);
        reception.set_expected(at(100), true);
        reception.receive(at(130));
        reception.receive(at(170));
        assert!(reception.gaps.is_empty());
        reception.receive(at(1_170));
        assert_eq!(reception.gaps, [(at(170), at(1_170))]);
        assert_eq!(reception.silent(at(1_200)), Duration::from_millis(30));
        reception.set_expected(at(1_200), false);
        assert_eq!(reception.spans, [(at(100), at(1_200))]);
        assert_eq!(
            reception.silent(at(9_000)),
            Duration::ZERO,
            "nothing is expected"
        );
    }

    #[test]
    fn no_two_calls_of_a_peer_share_an_rtp_port() {
        let mut ports = Ports {
            at: [10, 0, 1, 1].into(),
            given: Arc::default(),
        };
        let first = ports.open(CallRef::caller(0));
        assert_eq!(ports.open(CallRef::caller(0)), first);
        assert_ne!(ports.open(CallRef::caller(1)), first);
        assert_ne!(ports.open(CallRef::callee(0)), first);
    }
}
