//! A callee whose SDP names 10.0.0.5, whose SIP comes from 203.0.113.9, and whose media servers are in 203.0.113.16/28.

use RelaySide::Egress;

use super::tests::{ID, addr, at, entry};
use super::*;

const SIGNALLED: &str = "10.0.0.5:5000";
const SERVER: &str = "203.0.113.17:7000";
const NEIGHBOUR: &str = "203.0.113.18:7000";
const OUTSIDE: &str = "203.0.113.32:7000";

fn call(learned: Option<&str>) -> RelaySession {
    let mut entry = entry();
    entry.egress.latch_networks = vec!["203.0.113.16/28".parse().unwrap()];
    entry.egress.learned = learned.map(addr);
    RelaySession::new(at(0), ID, entry)
}

fn rtp(ssrc: u8) -> [u8; 12] {
    [0x80, 8, 0, 1, 0, 0, 0, 0, 0, 0, 0, ssrc]
}

fn forwards(session: &mut RelaySession, ms: u64, from: &str, ssrc: u8) -> bool {
    let verdict = session.received(
        at(ms),
        Egress,
        Component::Rtp,
        addr(from),
        &mut rtp(ssrc),
        12,
    );
    matches!(verdict, Verdict::Forward { .. })
}

fn destination(session: &RelaySession) -> String {
    session.remote(Egress).unwrap().rtp.to_string()
}

#[test]
fn the_first_listed_host_latches_and_only_its_own_stream_can_move() {
    let session = &mut call(None);
    assert!(!forwards(session, 0, OUTSIDE, 1));
    assert!(forwards(session, 0, SERVER, 1));
    assert!(!forwards(session, 20, NEIGHBOUR, 1));
    assert!(!forwards(session, 900, NEIGHBOUR, 2));
    assert!(!forwards(session, 900, OUTSIDE, 1));
    assert_eq!(destination(session), SERVER);
    assert!(forwards(session, 900, NEIGHBOUR, 1));
    assert_eq!(destination(session), NEIGHBOUR);
}

#[test]
fn a_third_host_yields_to_the_signalled_address() {
    let session = &mut call(None);
    assert!(forwards(session, 0, SERVER, 1));
    assert!(forwards(session, 10, SIGNALLED, 2));
    assert!(!forwards(session, 20, SERVER, 1));
    assert_eq!(destination(session), SIGNALLED);
}

#[test]
fn a_successor_prefers_the_recorded_host_while_that_is_listed() {
    let session = &mut call(Some(SERVER));
    assert!(!forwards(session, 10, NEIGHBOUR, 2));
    assert_eq!(destination(session), SERVER);
    assert!(forwards(session, 200, NEIGHBOUR, 2));
    assert_eq!(destination(&call(Some(OUTSIDE))), SIGNALLED);
}

#[test]
fn a_paused_earlier_stream_of_another_listed_host_is_reported_for_a_successor() {
    let mut earlier = EarlierStreams::default();
    for _ in 0..10 {
        earlier.observe(at(0), Component::Rtp, addr(NEIGHBOUR), &rtp(2));
    }
    let session = &mut call(None);
    session.inherit(at(0), Egress, earlier);
    assert!(forwards(session, 900, SERVER, 1));
    let source = RtpSource {
        address: addr(NEIGHBOUR),
        ssrc: 2,
    };
    assert_eq!(
        session.poll_event(),
        Some(RelayEvent::Foreign {
            id: ID,
            side: Egress,
            source
        })
    );
}

#[test]
fn three_hosts_that_keep_sending_are_reported_once_each() {
    let session = &mut call(None);
    for host in 100..120 {
        let packets = if host < 110 { 9 } else { 300 };
        for _ in 0..packets {
            assert!(!forwards(session, 0, &format!("203.0.113.{host}:7000"), 1));
        }
    }
    let events: Vec<_> = std::iter::from_fn(|| session.poll_event()).collect();
    let dropped = |host: u8| RelayEvent::Dropped {
        id: ID,
        side: Egress,
        host: [203, 0, 113, host].into(),
    };
    assert_eq!(events, [110, 111, 112].map(dropped));
}
