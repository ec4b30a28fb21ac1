//! The relay's part in a call transfer: playback to either side, and replacement of one side's peer.

use std::time::Duration;

use RelaySide::{Egress, Ingress};
use env::{Digits, DigitsAs, Law, SideKeys, Sound, SrtpKey, SrtpSuite};

use super::tests::{ID, addr, at, entry, side};
use super::*;
use crate::packet::{RtpHeader, read_rtp};
use crate::srtp::{Receiver, Sender};
use codec::decode;

const EGRESS_PORT: &str = "198.51.100.7:10002";

fn key(fill: u8) -> SrtpKey {
    SrtpKey::new(SrtpSuite::AesCm80, &[fill; 30]).expect("30 octets")
}

/// A telephone. Its SSRC also selects its keys.
struct Phone {
    side: RelaySide,
    source: SocketAddr,
    ssrc: u8,
    sequence: u16,
    srtp: Option<(Sender, Receiver)>,
}

impl Phone {
    fn new(side: RelaySide, source: &str, ssrc: u8, uses_srtp: bool) -> Phone {
        let srtp = uses_srtp.then(|| {
            (
                Sender::new(key(ssrc), None),
                Receiver::new(key(!ssrc), Vec::new()),
            )
        });
        Phone {
            side,
            source: addr(source),
            ssrc,
            sequence: 0,
            srtp,
        }
    }

    fn keys(&self) -> Option<SideKeys> {
        self.srtp.as_ref().map(|_| SideKeys {
            receive: Some(key(self.ssrc)),
            send: Some(key(!self.ssrc)),
        })
    }

    /// Sends a packet whose payload is DTMF 5 if `kind` is 101, and returns the datagram that the relay forwards.
    fn send(
        &mut self,
        session: &mut RelaySession,
        ms: u64,
        kind: u8,
    ) -> Result<(SocketAddr, Vec<u8>), DropReason> {
        self.sequence += 1;
        let [s0, s1] = self.sequence.to_be_bytes();
        let mut buffer = vec![
            0x80, kind, s0, s1, 0, 0, s1, 0, 0, 0, 0, self.ssrc, 5, 0x8A, 3, 0x20,
        ];
        let header = read_rtp(&buffer).expect("RTP");
        let mut length = buffer.len();
        buffer.resize(600, 0);
        if let Some((sender, _)) = &mut self.srtp {
            length = sender
                .seal_rtp(&mut buffer, length, &header)
                .expect("sealed");
        }
        match session.received(
            at(ms),
            self.side,
            Component::Rtp,
            self.source,
            &mut buffer,
            length,
        ) {
            Verdict::Forward { to, length } => Ok((to, buffer[..length].to_vec())),
            Verdict::Drop(reason) => Err(reason),
        }
    }

    /// Checks that a datagram is addressed to this telephone, and decrypts it.
    fn receive(&mut self, (to, mut bytes): (SocketAddr, Vec<u8>)) -> (RtpHeader, Vec<u8>) {
        assert_eq!(to, self.source);
        let header = read_rtp(&bytes).expect("RTP");
        if let Some((_, receiver)) = &mut self.srtp {
            let (length, _) = receiver
                .open_rtp(&mut bytes, &header)
                .expect("authentic and no replay");
            bytes.truncate(length);
        }
        (header, bytes.split_off(12))
    }

    /// Checks that this telephone's audio reaches `other` unchanged.
    fn reaches(&mut self, other: &mut Phone, session: &mut RelaySession, ms: u64) {
        let (header, payload) = other.receive(self.send(session, ms, 8).expect("forwarded"));
        assert_eq!(
            (header.ssrc, header.sequence),
            (self.ssrc.into(), self.sequence)
        );
        assert_eq!(payload, [5, 0x8A, 3, 0x20]);
    }
}

/// A caller, and a callee behind a NAT.
fn call(uses_srtp: bool) -> (RelayEntry, Phone, Phone) {
    let caller = Phone::new(Ingress, "192.0.2.1:4000", 1, uses_srtp);
    let callee = Phone::new(Egress, "203.0.113.9:61000", 2, uses_srtp);
    let mut entry = entry();
    entry.ingress.keys = caller.keys();
    entry.egress.keys = callee.keys();
    (entry, caller, callee)
}

fn ringing(number: u32, to: RelaySide) -> Option<Playback> {
    Some(Playback {
        number,
        to,
        law: Law::A,
        events: Some(101),
        relaxed: false,
        ssrc: 77,
        sound: Sound::Ringing,
    })
}

fn played(session: &mut RelaySession, ms: u64) -> Option<(SocketAddr, Vec<u8>)> {
    let mut buffer = [0; 300];
    session
        .poll_playback(at(ms), &mut buffer)
        .map(|(to, length)| (to, buffer[..length].to_vec()))
}

fn events(session: &mut RelaySession) -> Vec<RelayEvent> {
    std::iter::from_fn(|| session.poll_event()).collect()
}

#[test]
fn ringback_replaces_the_other_sides_rtp_and_relaying_resumes_afterwards() {
    for (to, uses_srtp) in [
        (Ingress, false),
        (Ingress, true),
        (Egress, false),
        (Egress, true),
    ] {
        let (entry, mut caller, mut callee) = call(uses_srtp);
        let session = &mut RelaySession::new(at(0), ID, entry);
        callee.reaches(&mut caller, session, 0);
        let (mut listener, mut other) = if to == Ingress {
            (caller, callee)
        } else {
            (callee, caller)
        };
        let mut last: Option<RtpHeader> = None;
        // The second playback has the same SSRC, so it must not repeat an SRTP index.
        for (number, start) in [(1, 0), (2, 10_000)] {
            other.reaches(&mut listener, session, start);
            session.set_playback(at(start), ringing(number, to));
            assert_eq!(session.playback_side(), Some(to));
            for ms in (start..start + 1_000).step_by(20) {
                let (header, payload) = listener.receive(played(session, ms).expect("due"));
                assert!(
                    payload.iter().any(|octet| decode(Law::A, *octet) > 3_000),
                    "a tone"
                );
                let first = *last.get_or_insert(header);
                let packets = u64::from(number - 1) * 50 + (ms - start) / 20;
                assert_eq!(u64::from(header.sequence - first.sequence), packets);
                assert_eq!(u64::from(header.timestamp - first.timestamp), ms * 8);
                assert_eq!(other.send(session, ms, 8), Err(DropReason::Playback));
                listener.reaches(&mut other, session, ms);
            }
            session.set_playback(at(start + 1_000), None);
            assert_eq!(
                (session.playback_side(), played(session, start + 1_000)),
                (None, None)
            );
            other.reaches(&mut listener, session, start + 1_000);
        }
    }
}

#[test]
fn digits_are_reported_from_the_side_that_is_played_to_and_rtcp_continues() {
    let (entry, mut caller, mut callee) = call(false);
    let session = &mut RelaySession::new(at(0), ID, entry);
    callee.reaches(&mut caller, session, 0);
    events(session);
    for (number, to) in [(1, Egress), (2, Ingress)] {
        session.set_playback(at(0), ringing(number, to));
        for phone in [&mut caller, &mut callee] {
            assert_eq!(phone.send(session, 0, 101).is_ok(), phone.side == to);
            let digit = (phone.side == to).then_some(RelayEvent::Digit { id: ID, digit: '5' });
            assert_eq!(events(session), Vec::from_iter(digit));
        }
        let mut report = [0x80, 201, 0, 1, 0, 0, 0, 1];
        let verdict = session.received(
            at(0),
            Ingress,
            Component::Rtcp,
            addr("192.0.2.1:4001"),
            &mut report,
            8,
        );
        assert!(matches!(verdict, Verdict::Forward { .. }));
    }
    session.set_playback(at(0), ringing(1, Egress));
    assert_eq!(
        session.playback_side(),
        Some(Ingress),
        "an outdated playback is ignored"
    );
}

#[test]
fn converted_digits_are_not_delayed_past_a_playback() {
    let (mut entry, mut caller, mut callee) = call(false);
    entry.digits = Some(Digits {
        ingress: DigitsAs::Events {
            inbound: 101,
            outbound: 101,
            clock_rate: 8_000,
        },
        egress: DigitsAs::Info,
    });
    let session = &mut RelaySession::new(at(0), ID, entry);
    session.press(Instant::ZERO, Egress, '1', 100);
    session.set_playback(at(0), ringing(1, Ingress));
    session.press(Instant::ZERO, Egress, '2', 100);
    // The player reads the packet before the transform does.
    assert_eq!(caller.send(session, 0, 101), Err(DropReason::Converted));
    let info = RelayEvent::InfoDigit {
        id: ID,
        side: Ingress,
        digit: '5',
        ms: 100,
    };
    assert_eq!(
        events(session),
        [RelayEvent::Digit { id: ID, digit: '5' }, info]
    );
    session.set_playback(at(20), None);
    callee.reaches(&mut caller, session, 20);
}

#[test]
fn a_new_peer_is_latched_on_the_same_port_and_the_old_one_is_ignored() {
    let targets = [
        (
            "10.1.0.8:6000",
            Some("198.51.100.99"),
            "198.51.100.99:50000",
        ),
        // Behind the old peer's NAT.
        ("10.0.0.6:5000", Some("203.0.113.9"), "203.0.113.9:62000"),
        // On the old peer's public address, without latching.
        ("203.0.113.9:7000", None, "203.0.113.9:7000"),
    ];
    for (signalled, latch, source) in targets {
        for (old_srtp, new_srtp) in [(false, false), (false, true), (true, false), (true, true)] {
            let (mut entry, mut caller, mut old) = call(old_srtp);
            let session = &mut RelaySession::new(at(0), ID, entry.clone());
            old.reaches(&mut caller, session, 0);
            caller.reaches(&mut old, session, 0);
            events(session);

            let mut new = Phone::new(Egress, source, 3, new_srtp);
            entry.egress = SideConfig {
                keys: new.keys(),
                ..side(EGRESS_PORT, Some(signalled), latch)
            };
            session.update(at(20), entry.clone());
            assert_eq!(old.send(session, 20, 8), Err(DropReason::UnknownSource));
            assert_eq!(session.remote(Egress), entry.egress.remote);
            for ms in (40..12_000).step_by(500) {
                new.reaches(&mut caller, session, ms);
                caller.reaches(&mut new, session, ms);
                // A later offer opens the latch again, but not for the old peer.
                session.update(at(ms), entry.clone());
                assert_eq!(old.send(session, ms, 8), Err(DropReason::UnknownSource));
            }
            let latched = events(session);
            assert_eq!(latched.len(), usize::from(latch.is_some()), "{latched:?}");
        }
    }
}

/// A change of the port alone may be the same peer, so its stream passes until another one arrives.
#[test]
fn a_new_peer_on_the_same_host_displaces_the_old_stream_with_its_first_packet() {
    for (host, latch) in [("10.0.0.5", Some("203.0.113.9")), ("203.0.113.9", None)] {
        let (mut entry, mut caller, mut old) = call(false);
        entry.egress = side(EGRESS_PORT, Some(&format!("{host}:61000")), latch);
        let session = &mut RelaySession::new(at(0), ID, entry.clone());
        old.reaches(&mut caller, session, 0);
        entry.egress = side(EGRESS_PORT, Some(&format!("{host}:62000")), latch);
        session.update(at(20), entry);
        old.reaches(&mut caller, session, 20);

        let mut new = Phone::new(Egress, "203.0.113.9:62000", 3, false);
        new.reaches(&mut caller, session, 30);
        caller.reaches(&mut new, session, 30);
        for ms in (40..1_000).step_by(20) {
            assert_eq!(old.send(session, ms, 8), Err(DropReason::UnknownSource));
        }
    }
}

#[test]
fn the_old_peers_rtcp_does_not_latch() {
    let (mut entry, mut caller, mut old) = call(false);
    let session = &mut RelaySession::new(at(0), ID, entry.clone());
    let rtcp = |session: &mut RelaySession, from| {
        let mut report = [0x80, 201, 0, 1, 0, 0, 0, 2];
        session.received(at(20), Egress, Component::Rtcp, addr(from), &mut report, 8)
    };
    old.reaches(&mut caller, session, 0);
    rtcp(session, "203.0.113.9:61001");
    entry.egress = side(EGRESS_PORT, Some("10.0.0.6:5000"), Some("203.0.113.9"));
    session.update(at(20), entry);
    Phone::new(Egress, "203.0.113.9:62000", 3, false).reaches(&mut caller, session, 20);
    assert_eq!(
        rtcp(session, "203.0.113.9:61001"),
        Verdict::Drop(DropReason::UnknownSource)
    );
    rtcp(session, "203.0.113.9:62001");
    assert_eq!(
        session.remote(Egress).map(|remote| remote.rtcp),
        Some(addr("203.0.113.9:62001"))
    );
}

#[test]
fn a_peer_that_changed_only_its_sdp_recovers_and_a_slow_new_peer_still_takes_over() {
    let (mut entry, mut caller, mut old) = call(false);
    let session = &mut RelaySession::new(at(0), ID, entry.clone());
    old.reaches(&mut caller, session, 0);
    entry.egress = side(EGRESS_PORT, Some("10.0.0.6:5000"), Some("203.0.113.9"));
    session.update(at(0), entry);
    assert_eq!(old.send(session, 4_999, 8), Err(DropReason::UnknownSource));
    old.reaches(&mut caller, session, 5_000);
    Phone::new(Egress, "203.0.113.9:62000", 3, false).reaches(&mut caller, session, 5_020);
    assert_eq!(old.send(session, 5_040, 8), Err(DropReason::UnknownSource));
}

#[test]
fn a_new_peer_does_not_inherit_the_old_peers_silence() {
    let mut entry = RelayEntry {
        silence: Some(Duration::from_secs(10)),
        ..entry()
    };
    entry.ingress.sends = false;
    let mut session = RelaySession::new(at(0), ID, entry.clone());
    entry.egress = side(EGRESS_PORT, Some("192.0.2.66:7000"), None);
    session.update(at(9_000), entry);
    assert_eq!(session.poll_timeout(), Some(at(19_000)));
}
