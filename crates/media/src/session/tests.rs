//! Streams whose packets come from where they should, from elsewhere, and under wrong keys.

use std::net::IpAddr;
use std::time::Duration;

use super::*;
use crate::packet::read_rtp;
use crate::srtp::{GROWTH_MAX, Sender};
use DropReason::{Held, Invalid, NoDestination, UnknownSource};
use RelaySide::{Egress, Ingress};
use env::{Digits, RelayKind, SideFigures, SideKeys, SrtpKey, SrtpSuite};
use proptest::prelude::*;

const RTP: [u8; 12] = [0x80, 8, 0, 1, 0, 0, 0, 160, 0, 0, 0, 7];
const RTCP: [u8; 8] = [0x80, 201, 0, 1, 0, 0, 0, 7];
pub(super) const ID: RelayId = RelayId(1);

pub(super) fn at(ms: u64) -> Instant {
    Instant::ZERO + Duration::from_millis(ms)
}

pub(super) fn addr(text: &str) -> SocketAddr {
    text.parse().expect("literal")
}

fn remote(rtp: &str) -> RelayRemote {
    let rtp = addr(rtp);
    RelayRemote {
        rtp,
        rtcp: SocketAddr::new(rtp.ip(), rtp.port() + 1),
    }
}

pub(super) fn side(local: &str, signalled: Option<&str>, latch: Option<&str>) -> SideConfig {
    SideConfig {
        learned: None,
        local: addr(local),
        remote: signalled.map(remote),
        latch: latch.map(|ip| ip.parse().expect("literal")),
        latch_networks: Vec::new(),
        sends: true,
        receives: true,
        keys: None,
    }
}

/// The caller is at its signalled address, 192.0.2.1. The callee signals 10.0.0.5, and its SIP comes from 203.0.113.9.
pub(super) fn entry() -> RelayEntry {
    RelayEntry {
        kind: RelayKind::Rtp { clock_rate: 8000 },
        ingress: side("198.51.100.7:10000", Some("192.0.2.1:4000"), None),
        egress: side(
            "198.51.100.7:10002",
            Some("10.0.0.5:5000"),
            Some("203.0.113.9"),
        ),
        unleased: false,
        resumed: None,
        silence: None,
        tap: env::Tap::default(),
        digits: None,
        audio: None,
    }
}

struct Stream(RelaySession);

impl Stream {
    fn new(entry: RelayEntry) -> Stream {
        Stream(RelaySession::new(at(0), ID, entry))
    }

    fn rtp(&mut self, side: RelaySide, from: &str) -> Result<String, DropReason> {
        self.packet(side, Component::Rtp, from, &RTP)
    }

    fn rtcp(&mut self, side: RelaySide, from: &str) -> Result<String, DropReason> {
        self.packet(side, Component::Rtcp, from, &RTCP)
    }

    fn packet(
        &mut self,
        side: RelaySide,
        component: Component,
        from: &str,
        bytes: &[u8],
    ) -> Result<String, DropReason> {
        match self.0.received(
            at(1),
            side,
            component,
            addr(from),
            &mut bytes.to_vec(),
            bytes.len(),
        ) {
            Verdict::Forward { to, length } => {
                assert_eq!(length, bytes.len());
                Ok(to.to_string())
            }
            Verdict::Drop(reason) => Err(reason),
        }
    }

    fn converts(&mut self) -> bool {
        [Ingress, Egress]
            .into_iter()
            .any(|side| self.0.link_from(side).expect("linked").has_transform())
    }

    fn events(&mut self) -> Vec<RelayEvent> {
        std::iter::from_fn(|| self.0.poll_event()).collect()
    }
}

fn to(address: &str) -> Result<String, DropReason> {
    Ok(address.to_owned())
}

/// Digits are looked for where the sides want them in different ways, and nowhere else.
#[test]
fn a_stream_whose_sides_agree_on_digits_has_no_detector() {
    use env::{DigitsAs, Law};
    let event = [&RTP[..], &[5, 10, 0, 160]].concat();
    let event = [&[0x80, 101], &event[2..]].concat();
    let mut agreed = entry();
    agreed.egress = side("198.51.100.7:10002", Some("203.0.113.9:5000"), None);
    let mut stream = Stream::new(agreed.clone());
    assert!(!stream.converts());
    assert_eq!(
        stream.packet(Ingress, Component::Rtp, "192.0.2.1:4000", &event),
        to("203.0.113.9:5000")
    );

    let ingress = DigitsAs::Events {
        inbound: 101,
        outbound: 101,
        clock_rate: 8_000,
    };
    let digits = Some(Digits {
        ingress,
        egress: DigitsAs::Tones {
            law: Law::A,
            relaxed: false,
        },
    });
    stream.0.update(
        at(0),
        RelayEntry {
            digits,
            ..agreed.clone()
        },
    );
    let mut buffer = [&event[..], &[0; crate::REPLACED_MAX]].concat();
    let from = addr("192.0.2.1:4000");
    let verdict = stream.0.received(
        at(1),
        Ingress,
        Component::Rtp,
        from,
        &mut buffer,
        event.len(),
    );
    // The event's 20 ms as audio: a header and 160 octets of the A-law.
    assert_eq!(
        verdict,
        Verdict::Forward {
            to: addr("203.0.113.9:5000"),
            length: 172
        }
    );
    assert_eq!(buffer[1], 8);

    stream.0.update(at(2), agreed);
    assert!(!stream.converts());
}

#[test]
fn rtp_and_rtcp_flow_between_the_signalled_addresses() {
    let mut entry = entry();
    entry.egress = side("198.51.100.7:10002", Some("203.0.113.9:5000"), None);
    let mut stream = Stream::new(entry);
    assert_eq!(
        stream.rtp(Ingress, "192.0.2.1:4000"),
        to("203.0.113.9:5000")
    );
    assert_eq!(stream.rtp(Egress, "203.0.113.9:5000"), to("192.0.2.1:4000"));
    assert_eq!(
        stream.rtcp(Ingress, "192.0.2.1:4001"),
        to("203.0.113.9:5001")
    );
    // Ports need not be symmetric; addresses do.
    assert_eq!(
        stream.rtp(Ingress, "192.0.2.1:4444"),
        to("203.0.113.9:5000")
    );
    assert_eq!(stream.rtp(Ingress, "192.0.2.2:4000"), Err(UnknownSource));
    assert_eq!(stream.rtcp(Ingress, "192.0.2.2:4001"), Err(UnknownSource));
    assert_eq!(stream.events(), []);
}

#[test]
fn the_first_valid_packet_from_the_sip_source_is_latched_once() {
    let mut stream = Stream::new(entry());
    assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), to("10.0.0.5:5000"));
    assert_eq!(
        stream.rtp(Egress, "203.0.113.9:61000"),
        to("192.0.2.1:4000")
    );
    let learned = RelayRemote {
        rtp: addr("203.0.113.9:61000"),
        rtcp: addr("10.0.0.5:5001"),
    };
    assert_eq!(
        stream.events(),
        [RelayEvent::Latched {
            id: ID,
            side: Egress,
            remote: learned
        }]
    );
    assert_eq!(
        stream.rtp(Ingress, "192.0.2.1:4000"),
        to("203.0.113.9:61000")
    );
    // Latched: neither another port nor the signalled address is accepted now.
    assert_eq!(stream.rtp(Egress, "203.0.113.9:61002"), Err(UnknownSource));
    assert_eq!(stream.rtp(Egress, "10.0.0.5:5000"), Err(UnknownSource));
    assert_eq!(
        stream.rtp(Ingress, "192.0.2.1:4000"),
        to("203.0.113.9:61000")
    );
    assert_eq!(stream.events(), []);
}

#[test]
fn other_sources_and_invalid_packets_are_not_latched() {
    let mut stream = Stream::new(entry());
    assert_eq!(stream.rtp(Egress, "203.0.113.10:61000"), Err(UnknownSource));
    assert_eq!(
        stream.packet(Egress, Component::Rtp, "203.0.113.9:61000", b"rubbish"),
        Err(Invalid)
    );
    assert_eq!(
        stream.packet(Egress, Component::Rtp, "203.0.113.9:61000", &RTCP),
        Err(Invalid)
    );
    assert_eq!(stream.rtcp(Egress, "203.0.113.9:61001"), Err(UnknownSource));
    assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), to("10.0.0.5:5000"));
    assert_eq!(stream.events(), []);
    assert_eq!(stream.0.figures().egress.unknown_source, 2);
    assert_eq!(stream.0.figures().egress.invalid, 2);
}

/// The control case of the test above it: the same peer, with latching off.
#[test]
fn without_a_latch_only_the_signalled_address_is_accepted() {
    let mut entry = entry();
    entry.egress.latch = None;
    let mut stream = Stream::new(entry);
    assert_eq!(stream.rtp(Egress, "203.0.113.9:61000"), Err(UnknownSource));
    assert_eq!(stream.rtp(Egress, "10.0.0.5:5000"), to("192.0.2.1:4000"));
}

#[test]
fn a_media_server_apart_from_its_sip_server_closes_the_latch_where_it_signalled() {
    let mut stream = Stream::new(entry());
    assert_eq!(stream.rtp(Egress, "10.0.0.5:5000"), to("192.0.2.1:4000"));
    assert_eq!(stream.rtp(Egress, "203.0.113.9:61000"), Err(UnknownSource));
    assert_eq!(stream.events(), []);
}

#[test]
fn rtcp_latches_once_after_rtp_from_the_same_address() {
    let mut stream = Stream::new(entry());
    let _ = stream.rtp(Egress, "203.0.113.9:61000");
    assert_eq!(stream.rtcp(Ingress, "192.0.2.1:4001"), to("10.0.0.5:5001"));
    assert_eq!(
        stream.rtcp(Egress, "203.0.113.9:61007"),
        to("192.0.2.1:4001")
    );
    assert_eq!(
        stream.rtcp(Ingress, "192.0.2.1:4001"),
        to("203.0.113.9:61007")
    );
    assert_eq!(stream.rtcp(Egress, "203.0.113.9:61008"), Err(UnknownSource));
    assert_eq!(stream.events().len(), 2);
}

#[test]
fn the_next_offer_opens_the_latch_again_and_keeps_the_address_meanwhile() {
    let mut stream = Stream::new(entry());
    let _ = stream.rtp(Egress, "203.0.113.9:61000");
    stream.0.update(at(2), entry());
    assert_eq!(
        stream.rtp(Ingress, "192.0.2.1:4000"),
        to("203.0.113.9:61000")
    );
    assert_eq!(
        stream.rtp(Egress, "203.0.113.9:62000"),
        to("192.0.2.1:4000")
    );
    assert_eq!(
        stream.rtp(Ingress, "192.0.2.1:4000"),
        to("203.0.113.9:62000")
    );
    assert_eq!(stream.rtp(Egress, "203.0.113.9:61000"), Err(UnknownSource));
}

#[test]
fn a_peer_that_moves_is_served_only_at_its_new_address() {
    let mut stream = Stream::new(entry());
    let _ = stream.rtp(Egress, "203.0.113.9:61000");
    let moved = RelayEntry {
        egress: side("198.51.100.7:10002", Some("192.0.2.66:7000"), None),
        ..entry()
    };
    stream.0.update(at(2), moved);
    assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), to("192.0.2.66:7000"));
    assert_eq!(stream.rtp(Egress, "203.0.113.9:61000"), Err(UnknownSource));
}

#[test]
fn the_callee_gets_nothing_before_the_answer_and_hold_stops_rtp_but_not_rtcp() {
    let mut unanswered = entry();
    unanswered.egress = side("198.51.100.7:10002", None, None);
    let mut stream = Stream::new(unanswered);
    assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), Err(NoDestination));
    assert_eq!(stream.rtp(Egress, "203.0.113.9:5000"), Err(UnknownSource));
    let mut held = entry();
    held.egress.receives = false;
    stream.0.update(at(2), held);
    assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), Err(Held));
    assert_eq!(stream.rtcp(Ingress, "192.0.2.1:4001"), to("10.0.0.5:5001"));
}

#[test]
fn a_non_rtp_stream_relays_any_datagram() {
    let fax = RelayEntry {
        kind: RelayKind::Datagrams,
        ..entry()
    };
    let mut stream = Stream::new(fax);
    assert_eq!(
        stream.packet(Ingress, Component::Rtp, "192.0.2.1:4000", b"\0\x01udptl"),
        to("10.0.0.5:5000")
    );
    let mut stream = Stream::new(entry());
    assert_eq!(
        stream.packet(Ingress, Component::Rtp, "192.0.2.1:4000", b"\0\x01udptl"),
        Err(Invalid)
    );
}

#[test]
fn fl28_silence_is_reported_once_and_so_is_its_end() {
    let silence = Some(Duration::from_secs(10));
    let mut stream = Stream::new(entry());
    // Ringing for a minute is no silence.
    stream.0.handle_timeout(at(60_000));
    assert_eq!(stream.events(), []);
    assert_eq!(stream.0.poll_timeout(), None);
    stream
        .0
        .update(at(60_000), RelayEntry { silence, ..entry() });
    assert_eq!(stream.0.poll_timeout(), Some(at(70_000)));
    for ms in (60_000..80_000).step_by(20) {
        let from = addr("192.0.2.1:4000");
        stream.0.received(
            at(ms),
            Ingress,
            Component::Rtp,
            from,
            &mut RTP.clone(),
            RTP.len(),
        );
        stream.0.handle_timeout(at(ms));
    }
    assert_eq!(
        stream.events(),
        [RelayEvent::Silent {
            id: ID,
            side: Egress
        }]
    );
    stream.0.received(
        at(80_000),
        Egress,
        Component::Rtp,
        addr("10.0.0.5:5000"),
        &mut RTP.clone(),
        RTP.len(),
    );
    assert_eq!(
        stream.events(),
        [RelayEvent::Resumed {
            id: ID,
            side: Egress
        }]
    );
}

#[test]
fn fl28_a_side_on_hold_is_not_silent() {
    let mut held = RelayEntry {
        silence: Some(Duration::from_secs(10)),
        ..entry()
    };
    held.ingress.sends = false;
    held.egress.sends = false;
    let mut stream = Stream::new(held.clone());
    stream.0.handle_timeout(at(60_000));
    assert_eq!(stream.events(), []);
    // Back from hold: the clock starts there.
    held.ingress.sends = true;
    stream.0.update(at(60_000), held);
    stream.0.handle_timeout(at(69_999));
    assert_eq!(stream.events(), []);
    stream.0.handle_timeout(at(70_000));
    assert_eq!(
        stream.events(),
        [RelayEvent::Silent {
            id: ID,
            side: Ingress
        }]
    );
}

#[test]
fn a_side_is_steady_while_it_sends_from_its_signalled_address() {
    let mut stream = Stream::new(entry());
    let mut packet = |ms, from: &str| {
        stream.0.received(
            at(ms),
            Ingress,
            Component::Rtp,
            addr(from),
            &mut RTP.clone(),
            RTP.len(),
        );
        stream.0.steady(at(ms), Ingress)
    };
    for i in 0..9 {
        assert_eq!(packet(i * 20, "192.0.2.1:4000"), None);
    }
    assert_eq!(packet(180, "192.0.2.1:4000"), Some(addr("192.0.2.1:4000")));
    // Another port of the same address is accepted, and shows that the peer is not steady.
    assert_eq!(packet(200, "192.0.2.1:4444"), None);
    for i in 11..20 {
        assert_eq!(packet(i * 20, "192.0.2.1:4000"), None);
    }
    assert_eq!(packet(400, "192.0.2.1:4000"), Some(addr("192.0.2.1:4000")));
    assert_eq!(
        stream.0.steady(at(550), Ingress),
        Some(addr("192.0.2.1:4000"))
    );
    assert_eq!(stream.0.steady(at(551), Ingress), None);
    assert_eq!(stream.0.steady(at(400), Egress), None);
    // So does the next offer.
    stream.0.update(at(401), entry());
    assert_eq!(stream.0.steady(at(401), Ingress), None);
}

#[test]
fn statistics_count_received_and_relayed_packets() {
    let mut stream = Stream::new(entry());
    for sequence in [1_u8, 2, 5] {
        let mut packet = RTP;
        packet[3] = sequence;
        let _ = stream.packet(Ingress, Component::Rtp, "192.0.2.1:4000", &packet);
    }
    let _ = stream.rtcp(Ingress, "192.0.2.1:4001");
    let ingress = stream.0.figures().ingress;
    assert_eq!(
        (ingress.packets, ingress.bytes, ingress.relayed),
        (3, 36, 3)
    );
    assert_eq!((ingress.lost, ingress.rtcp), (2, 1));
    assert_eq!(stream.0.figures().egress, SideFigures::default());
}

fn any_address() -> impl Strategy<Value = SocketAddr> {
    (0..4_u8, 0..4_u16).prop_map(|(ip, port)| SocketAddr::from(([192, 0, 2, ip], 4000 + port)))
}

fn any_side() -> impl Strategy<Value = SideConfig> {
    let remote = prop::option::of((any_address(), any_address()));
    (remote, prop::option::of(0..4_u8), any::<bool>()).prop_map(|(remote, latch, has_network)| {
        SideConfig {
            learned: None,
            local: SocketAddr::from(([198, 51, 100, 7], 10_000)),
            remote: remote.map(|(rtp, rtcp)| RelayRemote { rtp, rtcp }),
            latch: latch.map(|ip| IpAddr::from([192, 0, 2, ip])),
            latch_networks: Vec::from_iter(
                has_network.then(|| "192.0.2.2/31".parse().expect("literal")),
            ),
            sends: true,
            receives: true,
            keys: None,
        }
    })
}

fn may_latch(side: &SideConfig, host: IpAddr) -> bool {
    side.latch == Some(host)
        || side
            .latch_networks
            .iter()
            .any(|network| network.contains(&host))
}

proptest! {
    /// I-37: whatever comes from wherever, through any number of offers, a packet goes only to the other
    /// side's signalled address, or to a port of an address that the entry lets us latch.
    #[test]
    fn i_37_media_goes_only_where_it_was_signalled_or_latched(
        first in (any_side(), any_side()),
        steps in prop::collection::vec(
            prop_oneof![
                8 => (any::<bool>(), any::<bool>(), any_address()).prop_map(Ok),
                1 => (any_side(), any_side()).prop_map(Err),
            ],
            1..60,
        ),
    ) {
        let entry = |(ingress, egress)| RelayEntry { ingress, egress, ..entry() };
        let mut config = entry(first);
        let mut session = RelaySession::new(at(0), ID, config.clone());
        for step in steps {
            let (egress, control, from) = match step {
                Ok(packet) => packet,
                Err(sides) => {
                    config = entry(sides);
                    session.update(at(1), config.clone());
                    continue;
                }
            };
let side = if egress { Egress } else { Ingress };
let component = if control { Component::Rtcp } else { Component::Rtp };
            let bytes: &[u8] = if control { &RTCP } else { &RTP };
let length = bytes.len();
let mut bytes = bytes.to_vec();
            if let Verdict::Forward { to, .. } = session.received(at(1), side, component, from, &mut bytes, length) {
                let far = if egress { &config.ingress } else { &config.egress };
                let signalled = far.remote.map(|remote| if control { remote.rtcp } else { remote.rtp });
                prop_assert!(Some(to) == signalled || may_latch(far, to.ip()), "{to}");
                let near = if egress { &config.egress } else { &config.ingress };
                let known = near.remote.map(|remote| if control { remote.rtcp } else { remote.rtp });
                prop_assert!(
                    known.map(|known| known.ip()) == Some(from.ip()) || may_latch(near, from.ip()),
                    "received from {from}"
                );
            }
        }
    }
}

/// The caller uses SRTP with the key `theirs`; the callee uses plain RTP.
fn secured(theirs: u8) -> (RelayEntry, Sender) {
    let key = |fill| SrtpKey::new(SrtpSuite::AesCm80, &[fill; 30]).expect("30 octets");
    let mut entry = entry();
    entry.ingress.remote = Some(remote("10.0.0.7:4000"));
    entry.ingress.latch = Some("192.0.2.1".parse().expect("literal"));
    entry.egress = side("198.51.100.7:10002", Some("203.0.113.9:5000"), None);
    entry.ingress.keys = Some(SideKeys {
        receive: Some(key(theirs)),
        send: Some(key(9)),
    });
    (entry, Sender::new(key(theirs), None))
}

fn seal(sender: &mut Sender) -> Vec<u8> {
    let mut buffer = [&RTP[..], &[0; GROWTH_MAX]].concat();
    let header = read_rtp(&RTP).expect("RTP");
    let length = sender
        .seal_rtp(&mut buffer, RTP.len(), &header)
        .expect("sent");
    buffer.truncate(length);
    buffer
}

#[test]
fn a_wrong_auth_tag_does_not_latch_or_disturb_the_stream() {
    let (entry, mut peer) = secured(1);
    let mut stream = RelaySession::new(at(0), ID, entry);
    let mut receive = |bytes: &[u8], from: &str| {
        let mut buffer = bytes.to_vec();
        stream.received(
            at(1),
            Ingress,
            Component::Rtp,
            addr(from),
            &mut buffer,
            bytes.len(),
        )
    };
    let good = seal(&mut peer);
    let mut forged = good.clone();
    forged[RTP.len()] ^= 1;
    assert_eq!(
        receive(&forged, "192.0.2.1:6666"),
        Verdict::Drop(DropReason::Forged)
    );
    assert_eq!(
        receive(&RTP, "192.0.2.1:6666"),
        Verdict::Drop(DropReason::Forged)
    );
    let forward = Verdict::Forward {
        to: addr("203.0.113.9:5000"),
        length: RTP.len(),
    };
    assert_eq!(receive(&good, "192.0.2.1:4444"), forward);
    assert_eq!(
        receive(&good, "192.0.2.1:4444"),
        Verdict::Drop(DropReason::Replayed)
    );
    let figures = stream.figures().ingress;
    assert_eq!(
        (figures.packets, figures.forged, figures.replayed),
        (1, 2, 1)
    );
    stream.handle_timeout(at(2));
    let learned = RelayRemote {
        rtp: addr("192.0.2.1:4444"),
        rtcp: addr("10.0.0.7:4001"),
    };
    let events: Vec<_> = std::iter::from_fn(|| stream.poll_event()).collect();
    let verdict = RelayEvent::Forged {
        id: ID,
        side: Ingress,
        packets: 2,
    };
    assert_eq!(
        events,
        [
            RelayEvent::Latched {
                id: ID,
                side: Ingress,
                remote: learned
            },
            verdict
        ]
    );
    // Reported once.
    stream.handle_timeout(at(3));
    assert_eq!(stream.poll_event(), None);
}

#[test]
fn one_side_is_secured_and_the_other_in_clear() {
    let (entry, _) = secured(1);
    let mut stream = RelaySession::new(at(0), ID, entry.clone());
    let mut buffer = [&RTP[..], &[0; GROWTH_MAX]].concat();
    let verdict = stream.received(
        at(1),
        Egress,
        Component::Rtp,
        addr("203.0.113.9:5000"),
        &mut buffer,
        RTP.len(),
    );
    let Verdict::Forward { to, length } = verdict else {
        unreachable!("{verdict:?}")
    };
    // A tag of ten octets; the twelve of its header in clear.
    assert_eq!(
        (to, length, &buffer[..12]),
        (addr("10.0.0.7:4000"), RTP.len() + 10, &RTP[..])
    );
    // Without room it is dropped and not sent in clear.
    let mut exact = RTP.to_vec();
    exact[3] += 1;
    let verdict = stream.received(
        at(1),
        Egress,
        Component::Rtp,
        addr("203.0.113.9:5000"),
        &mut exact,
        RTP.len(),
    );
    assert_eq!(verdict, Verdict::Drop(DropReason::Unsent));
    // A side whose keys are not to be had is closed both ways.
    let mut closed = entry;
    closed.ingress.keys = Some(SideKeys {
        receive: None,
        send: None,
    });
    stream.update(at(2), closed);
    for (side, from) in [(Ingress, "10.0.0.7:4000"), (Egress, "203.0.113.9:5000")] {
        let mut buffer = [&RTP[..], &[0; GROWTH_MAX]].concat();
        let verdict = stream.received(
            at(2),
            side,
            Component::Rtp,
            addr(from),
            &mut buffer,
            RTP.len(),
        );
        assert!(matches!(verdict, Verdict::Drop(_)), "{verdict:?}");
    }
}

#[test]
fn unchanged_keys_keep_their_indices_and_new_keys_restart() {
    let (entry, mut peer) = secured(1);
    let mut stream = RelaySession::new(at(0), ID, entry.clone());
    let receive = |stream: &mut RelaySession, bytes: &[u8]| {
        let mut buffer = bytes.to_vec();
        stream.received(
            at(1),
            Ingress,
            Component::Rtp,
            addr("192.0.2.1:4444"),
            &mut buffer,
            bytes.len(),
        )
    };
    let packet = seal(&mut peer);
    assert!(matches!(
        receive(&mut stream, &packet),
        Verdict::Forward { .. }
    ));
    stream.update(at(2), entry);
    assert_eq!(
        receive(&mut stream, &packet),
        Verdict::Drop(DropReason::Replayed)
    );
    let (other, mut peer) = secured(2);
    stream.update(at(3), other);
    assert_eq!(
        receive(&mut stream, &packet),
        Verdict::Drop(DropReason::Forged)
    );
    assert!(matches!(
        receive(&mut stream, &seal(&mut peer)),
        Verdict::Forward { .. }
    ));
}

#[test]
fn checkpoints_are_rate_limited_when_every_packet_has_a_new_ssrc() {
    let (entry, _) = secured(1);
    let mut stream = RelaySession::new(at(0), ID, entry);
    for source in 0..100 {
        // Each begins shortly before its wrap.
        let packet = [0x80, 8, 0xFF, 0, 0, 0, 0, 160, 0, 0, 0, source];
        let mut buffer = [&packet[..], &[0; GROWTH_MAX]].concat();
        let from = addr("203.0.113.9:5000");
        let verdict = stream.received(
            at(1),
            Egress,
            Component::Rtp,
            from,
            &mut buffer,
            packet.len(),
        );
        assert!(matches!(verdict, Verdict::Forward { .. }), "{verdict:?}");
    }
    assert_eq!(std::iter::from_fn(|| stream.poll_event()).count(), 8);
}

/// A captured packet is decrypted and carries its call's id; DTMF digits are masked.
#[test]
fn captured_packets_are_decrypted_and_their_dtmf_is_masked() {
    let (mut entry, mut peer) = secured(1);
    entry.tap = Tap {
        call: 7,
        digits: 1 << 101,
    };
    let mut stream = RelaySession::new(at(0), ID, entry.clone()).with_capture();
    let mut sealed = seal(&mut peer);
    let length = sealed.len();
    assert_ne!(sealed, RTP);
    stream.received(
        at(1),
        Ingress,
        Component::Rtp,
        addr("10.0.0.7:4000"),
        &mut sealed,
        length,
    );
    let copy = CapturedPacket {
        call: 7,
        local: addr("198.51.100.7:10000"),
        packet: &RTP,
    };
    assert_eq!(stream.poll_captured(), Some(copy));
    assert_eq!(stream.poll_captured(), None, "once");
    // RFC 4733 §2.3: the digit 5, its end at volume 10, 800 ticks long.
    let event_packet =
        |payload: u8| [&[0x80, payload][..], &RTP[2..], &[5, 0x8A, 3, 0x20]].concat();
    for (payload, code) in [(101, 0xFF), (0x80 | 101, 0xFF), (96, 5)] {
        let mut packet = [&event_packet(payload)[..], &[0; GROWTH_MAX]].concat();
        let from = addr("203.0.113.9:5000");
        stream.received(
            at(2),
            Egress,
            Component::Rtp,
            from,
            &mut packet,
            RTP.len() + 4,
        );
        let captured = stream
            .poll_captured()
            .map(|copy| copy.packet[RTP.len()..].to_vec());
        assert_eq!(captured, Some(vec![code, 0x8A, 3, 0x20]));
    }
    let mut stream = RelaySession::new(at(0), ID, entry);
    stream.received(
        at(2),
        Egress,
        Component::Rtp,
        addr("203.0.113.9:5000"),
        &mut event_packet(8),
        RTP.len() + 4,
    );
    assert_eq!(stream.poll_captured(), None, "nobody keeps it");
}

/// A packet of ours that takes the place of another is secured as that would have been.
#[test]
fn converted_digits_are_secured() {
    use env::{DigitsAs, Law};
    let (mut entry, _) = secured(1);
    let egress = DigitsAs::Events {
        inbound: 101,
        outbound: 101,
        clock_rate: 8_000,
    };
    entry.digits = Some(Digits {
        ingress: DigitsAs::Tones {
            law: Law::A,
            relaxed: false,
        },
        egress,
    });
    let mut stream = RelaySession::new(at(0), ID, entry);
    let event = [&[0x80, 101][..], &RTP[2..], &[5, 10, 0, 160]].concat();
    let mut buffer = [&event[..], &[0; crate::REPLACED_MAX + GROWTH_MAX]].concat();
    let from = addr("203.0.113.9:5000");
    let verdict = stream.received(
        at(1),
        Egress,
        Component::Rtp,
        from,
        &mut buffer,
        event.len(),
    );
    // 12 octets of header, 160 of sound and 10 of tag (RFC 3711 §3.1).
    assert_eq!(
        verdict,
        Verdict::Forward {
            to: addr("10.0.0.7:4000"),
            length: 182
        }
    );
    let key = SrtpKey::new(SrtpSuite::AesCm80, &[9; 30]).expect("30 octets");
    let header = read_rtp(&buffer[..182]).expect("RTP");
    let mut peer = crate::srtp::Receiver::new(key, Vec::new());
    let (length, _) = peer
        .open_rtp(&mut buffer[..182], &header)
        .expect("the right tag");
    assert_eq!((length, header.payload, header.sequence), (172, 8, 1));
}

/// Playback goes to the caller's address, uses the leg's SRTP key, and is not sent during hold.
#[test]
fn playback_to_the_caller_is_encrypted() {
    let playback = || env::Playback {
        number: 1,
        to: Ingress,
        law: env::Law::A,
        events: None,
        relaxed: false,
        ssrc: 77,
        sound: env::Sound::Silence,
    };
    let (mut entry, _) = secured(1);
    entry.egress.remote = None;
    let mut stream = RelaySession::new(at(0), ID, entry.clone());
    let mut buffer = [0; 300];
    assert_eq!(stream.poll_playback(at(0), &mut buffer), None);
    stream.set_playback(at(0), Some(playback()));
    let (to, length) = stream.poll_playback(at(0), &mut buffer).expect("a packet");
    // 12 octets of header, 160 of sound and 10 of tag (RFC 3711 §3.1); the sound is no silence any more.
    assert_eq!((to, length), (addr("10.0.0.7:4000"), 182));
    assert_eq!(
        read_rtp(&buffer[..length]).map(|header| (header.payload, header.ssrc)),
        Some((8, 77))
    );
    assert!(buffer[12..172].iter().any(|octet| *octet != 0xD5));
    assert_eq!(stream.poll_playback(at(19), &mut buffer), None);
    entry.ingress.receives = false;
    stream.update(at(20), entry);
    assert_eq!(stream.poll_playback(at(60), &mut buffer), None);
    stream.set_playback(at(60), None);
    assert_eq!(stream.playback_side(), None);
}

/// The number of packets forwarded, out of `count` with another SSRC.
fn other_stream(stream: &mut Stream, side: RelaySide, from: &str, count: usize) -> usize {
    let packet = [0x80, 8, 0, 1, 0, 0, 0, 160, 0, 0, 0, 9];
    (0..count)
        .filter(|_| stream.packet(side, Component::Rtp, from, &packet).is_ok())
        .count()
}

#[test]
fn a_second_stream_from_the_peers_address_is_dropped_even_in_pauses() {
    let mut stream = Stream::new(entry());
    for _ in 0..100 {
        assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), to("10.0.0.5:5000"));
        assert_eq!(other_stream(&mut stream, Ingress, "192.0.2.1:4444", 3), 0);
    }
    assert_eq!(other_stream(&mut stream, Ingress, "192.0.2.1:4444", 247), 0);
    assert_eq!(
        other_stream(&mut stream, Ingress, "192.0.2.1:4444", 10),
        10,
        "the peer's own has ended"
    );
}

#[test]
fn a_peer_that_sends_from_another_port_is_accepted() {
    let mut stream = Stream::new(entry());
    assert_eq!(
        other_stream(&mut stream, Ingress, "192.0.2.1:4444", 10),
        10,
        "from the beginning"
    );
    assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), to("10.0.0.5:5000"));
    assert_eq!(
        stream.rtp(Ingress, "192.0.2.1:4002"),
        to("10.0.0.5:5000"),
        "the same stream"
    );
    assert_eq!(
        other_stream(&mut stream, Ingress, "192.0.2.1:4444", 10),
        6,
        "a new one"
    );
}

#[test]
fn a_source_that_began_long_before_the_answer_is_not_latched() {
    for (answered_ms, latched) in [(50, "203.0.113.9:60000"), (900, "203.0.113.9:61000")] {
        let mut stream = Stream::new(RelayEntry {
            egress: side("198.51.100.7:10002", None, None),
            ..entry()
        });
        assert_eq!(other_stream(&mut stream, Egress, "203.0.113.9:60000", 1), 0);
        stream.0.update(at(answered_ms), entry());
        other_stream(&mut stream, Egress, "203.0.113.9:60000", 2);
        assert_eq!(
            stream.rtp(Egress, "203.0.113.9:61000").is_ok(),
            answered_ms == 900
        );
        assert_eq!(stream.rtp(Ingress, "192.0.2.1:4000"), to(latched));
    }
}

/// Whether a packet of the callee with this SSRC passes at this time.
fn passes(stream: &mut Stream, ms: u64, from: &str, ssrc: u8) -> bool {
    let mut packet = [0x80, 8, 0, 1, 0, 0, 0, 160, 0, 0, 0, ssrc];
    matches!(
        stream
            .0
            .received(at(ms), Egress, Component::Rtp, addr(from), &mut packet, 12),
        Verdict::Forward { .. }
    )
}

#[test]
fn a_stream_follows_its_nat_to_another_port_and_a_neighbour_cannot_take_it() {
    let mut stream = Stream::new(entry());
    assert!(passes(&mut stream, 10_000, "203.0.113.9:61000", 7));
    assert!(
        !passes(&mut stream, 10_100, "203.0.113.9:62000", 7),
        "the learned port is not silent yet"
    );
    assert!(
        !passes(&mut stream, 19_000, "203.0.113.9:63000", 9),
        "another stream, however long the silence"
    );
    assert!(
        !passes(&mut stream, 19_000, "203.0.113.10:62000", 7),
        "another address"
    );
    assert!(passes(&mut stream, 19_000, "203.0.113.9:62000", 7));
    assert_eq!(
        stream.0.remote(Egress).map(|remote| remote.rtp),
        Some(addr("203.0.113.9:62000"))
    );
    assert!(!passes(&mut stream, 19_020, "203.0.113.9:61000", 7));
}

#[test]
fn late_packets_of_the_old_stream_do_not_keep_a_peer_from_moving() {
    let mut stream = Stream::new(entry());
    assert!(passes(&mut stream, 10_000, "203.0.113.9:61000", 7));
    let egress = side(
        "198.51.100.7:10002",
        Some("10.0.0.5:5004"),
        Some("203.0.113.9"),
    );
    stream
        .0
        .update(at(10_010), RelayEntry { egress, ..entry() });
    assert!(passes(&mut stream, 10_020, "203.0.113.9:61000", 7));
    assert!(passes(&mut stream, 10_220, "203.0.113.9:61004", 9));
    assert_eq!(
        stream.0.remote(Egress).map(|remote| remote.rtp),
        Some(addr("203.0.113.9:61004"))
    );
    assert!(
        !passes(&mut stream, 11_000, "203.0.113.9:63000", 11),
        "it has moved, once"
    );
}

#[test]
fn nothing_is_captured_during_a_pause() {
    for is_paused in [true, false] {
        let (entry, mut peer) = secured(1);
        let mut stream = RelaySession::new(at(0), ID, entry).with_capture();
        stream.set_paused(at(0), true, &[]);
        stream.set_paused(at(0), is_paused, &[]);
        let mut sealed = seal(&mut peer);
        let length = sealed.len();
        stream.received(
            at(1),
            Ingress,
            Component::Rtp,
            addr("10.0.0.7:4000"),
            &mut sealed,
            length,
        );
        assert_eq!(stream.poll_captured().is_none(), is_paused);
    }
}
