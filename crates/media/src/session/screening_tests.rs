//! Two calls on one port. Their callers are behind one NAT, at 203.0.113.9.

use RelaySide::Ingress;
use env::{RelayKind, RtpSource};

use super::tests::{ID, addr, at, entry, side};
use super::*;
use crate::EarlierStreams;

const OLD: &str = "203.0.113.9:41000";
const NEW: &str = "203.0.113.9:42000";
const OLD_SDP: &str = "10.0.0.1:6000";
const NEW_SDP: &str = "10.0.0.2:6000";

fn rtp(ssrc: u8, sequence: u16) -> [u8; 12] {
    let [high, low] = sequence.to_be_bytes();
    [0x80, 8, high, low, 0, 0, 0, 0, 0, 0, 0, ssrc]
}

fn entry_of(signalled: &str) -> RelayEntry {
    RelayEntry {
        ingress: side("198.51.100.7:10000", Some(signalled), Some("203.0.113.9")),
        ..entry()
    }
}

fn call(ms: u64, signalled: &str, earlier: EarlierStreams) -> RelaySession {
    let mut session = RelaySession::new(at(ms), ID, entry_of(signalled));
    session.inherit(at(ms), Ingress, earlier);
    session
}

/// An odd source port sends to the RTCP port.
fn forwards(session: &mut RelaySession, ms: u64, from: &str, packet: &[u8]) -> bool {
    let from = addr(from);
    let component = [Component::Rtp, Component::Rtcp][usize::from(from.port() % 2)];
    let verdict = session.received(
        at(ms),
        Ingress,
        component,
        from,
        &mut packet.to_vec(),
        packet.len(),
    );
    matches!(verdict, Verdict::Forward { .. })
}

/// The first call ends at 1 s. Its stream has SSRC 1, and may send once more after that.
fn after_first_call(stray_at_ms: Option<u64>) -> EarlierStreams {
    let mut first = call(0, OLD_SDP, EarlierStreams::default());
    assert!(forwards(&mut first, 1_000, OLD, &rtp(1, 500)));
    let mut streams = first.take_streams(at(1_000), Ingress);
    if let Some(ms) = stray_at_ms {
        streams.observe(at(ms), Component::Rtp, addr(OLD), &rtp(1, 501));
    }
    streams
}

#[test]
fn an_earlier_stream_is_neither_latched_nor_forwarded() {
    // It keeps sending, has paused, was not seen since its call, or the port is used again at once.
    for (stray_at_ms, ms) in [
        (Some(4_990), 5_000),
        (Some(2_000), 9_000),
        (None, 9_000),
        (None, 1_010),
    ] {
        let mut second = call(ms, NEW_SDP, after_first_call(stray_at_ms));
        assert!(!forwards(&mut second, ms, OLD, &rtp(1, 502)));
        let source = RtpSource {
            address: addr(OLD),
            ssrc: 1,
        };
        assert_eq!(
            second.poll_event(),
            Some(RelayEvent::Foreign {
                id: ID,
                side: Ingress,
                source
            })
        );
        assert!(!forwards(&mut second, ms + 20, OLD, &rtp(1, 503)));
        assert_eq!(second.poll_event(), None);

        assert!(forwards(&mut second, ms + 30, NEW, &rtp(2, 1)));
        let report = |ssrc| [0x80, 201, 0, 1, 0, 0, 0, ssrc];
        assert!(!forwards(
            &mut second,
            ms + 40,
            "203.0.113.9:41001",
            &report(1)
        ));
        assert!(forwards(
            &mut second,
            ms + 40,
            "203.0.113.9:42001",
            &report(2)
        ));

        // A re-INVITE opens the latch again.
        second.update(at(600_000), entry_of(NEW_SDP));
        assert!(!forwards(&mut second, 600_000, OLD, &rtp(1, 9)));
        assert_eq!(
            second.remote(Ingress).map(|remote| remote.rtp),
            Some(addr(NEW))
        );
    }
}

/// 100 s at 50 packets a second.
#[test]
fn a_stream_that_went_on_while_its_port_was_closed_is_recognised() {
    let mut second = call(101_000, NEW_SDP, after_first_call(None));
    assert!(!forwards(&mut second, 101_000, OLD, &rtp(1, 5_500)));
}

#[test]
fn a_telephone_may_use_one_source_port_for_call_after_call() {
    for (stray_at_ms, ms, signalled, packet) in [
        (Some(4_990), 5_000, OLD_SDP, rtp(2, 502)),
        // It keeps its SSRC too.
        (Some(1_020), 2_000, OLD_SDP, rtp(1, 502)),
        (Some(1_020), 2_000, OLD, rtp(1, 502)),
        (None, 1_050, OLD_SDP, rtp(1, 501)),
        // It receives on another port in each call.
        (Some(1_020), 2_000, "10.0.0.1:6002", rtp(1, 0)),
    ] {
        let mut second = call(ms, signalled, after_first_call(stray_at_ms));
        assert!(
            forwards(&mut second, ms, OLD, &packet),
            "{signalled} at {ms}"
        );
        assert!(forwards(&mut second, ms + 20, OLD, &packet));
    }
}

#[test]
fn an_earlier_stream_from_the_signalled_port_gets_no_kernel_rule() {
    for stray_at_ms in [2_000, 4_990] {
        let mut second = call(5_000, OLD, after_first_call(Some(stray_at_ms)));
        assert_eq!(second.offload(Ingress), None);
        assert!(forwards(&mut second, 5_000, OLD, &rtp(2, 1)));
        assert!(!forwards(&mut second, 5_010, OLD, &rtp(1, 502)));
        assert!(second.offload(Ingress).is_some());
        assert_eq!(
            second.position(Ingress).map(|position| position.ssrc),
            Some(2)
        );
    }
}

#[test]
fn a_stream_that_begins_before_our_sdp_is_foreign() {
    let mut session = call(0, NEW_SDP, EarlierStreams::default());
    session.set_advertised(Ingress, false);
    assert!(!forwards(&mut session, 100, OLD, &rtp(1, 1)));
    session.set_advertised(Ingress, true);
    assert!(!forwards(&mut session, 120, OLD, &rtp(1, 2)));
    assert!(forwards(&mut session, 130, NEW, &rtp(2, 1)));
}

#[test]
fn an_earlier_fax_or_voice_does_not_reach_a_fax() {
    const UDPTL: [u8; 6] = [0, 1, 1, 0, 0, 0];
    let mut streams = after_first_call(Some(1_990));
    streams.observe(at(1_990), Component::Rtp, addr(OLD), &UDPTL);
    let mut second = call(2_000, NEW_SDP, streams);
    second.update(
        at(2_000),
        RelayEntry {
            kind: RelayKind::Datagrams,
            ..entry_of(NEW_SDP)
        },
    );
    assert!(!forwards(&mut second, 2_010, OLD, &UDPTL));
    assert!(!forwards(&mut second, 2_010, OLD, &rtp(1, 502)));
    assert!(forwards(&mut second, 2_020, NEW, &UDPTL));
}

#[test]
fn only_a_stream_that_outlasts_its_call_makes_a_port_receive() {
    assert!(!after_first_call(None).is_receiving(at(1_001)));
    assert!(!after_first_call(Some(1_100)).is_receiving(at(3_000)));
    assert!(after_first_call(Some(2_900)).is_receiving(at(3_000)));
}
