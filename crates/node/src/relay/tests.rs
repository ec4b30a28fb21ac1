//! The relay over real loopback sockets. Waiting is receiving with a deadline; nothing sleeps.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{
    Clock, Law, Playback, Relay as _, RelayEntry, RelayEvent, RelayId, RelayKind, RelayRemote,
    RelaySide, SideConfig, SideKeys, Sound, SrtpCount, SrtpKey, SrtpMark, SrtpSuite,
};
use machine::{Instant, WallTime};
use media::{Receiver, Sender};

use super::SocketRelay;

mod forks;
mod pool;
mod rules;

const ID: RelayId = RelayId(7);

/// Time that the test moves.
#[derive(Default)]
struct TestClock(AtomicU64);

impl Clock for TestClock {
    fn now(&self) -> Instant {
        Instant::from_nanos(self.0.load(Ordering::SeqCst))
    }

    fn wall(&self) -> WallTime {
        WallTime(0)
    }
}

/// A peer: sockets on two neighbouring ports.
struct Peer {
    rtp: UdpSocket,
    rtcp: UdpSocket,
}

impl Peer {
    fn new() -> Peer {
        let (rtp, rtcp) = neighbours();
        for socket in [&rtp, &rtcp] {
            socket
                .set_read_timeout(Some(Duration::from_secs(5)))
                .expect("timeout");
        }
        Peer { rtp, rtcp }
    }

    fn remote(&self) -> RelayRemote {
        RelayRemote {
            rtp: address(&self.rtp),
            rtcp: address(&self.rtcp),
        }
    }
}

fn address(socket: &UdpSocket) -> SocketAddr {
    socket.local_addr().expect("bound")
}

/// Two sockets on an even port and the next.
fn neighbours() -> (UdpSocket, UdpSocket) {
    std::iter::repeat_with(|| {
        let even = UdpSocket::bind("127.0.0.1:0").ok()?;
        let port = address(&even).port();
        let odd = UdpSocket::bind(("127.0.0.1", port.checked_add(1)?)).ok()?;
        port.is_multiple_of(2).then_some((even, odd))
    })
    .take(1000)
    .flatten()
    .next()
    .expect("a free pair of ports")
}

/// A free pair for the relay: bound for a moment to find it.
fn free() -> SocketAddr {
    address(&neighbours().0)
}

fn side(local: SocketAddr, peer: &Peer) -> SideConfig {
    SideConfig {
        learned: None,
        local,
        remote: Some(peer.remote()),
        latch: None,
        latch_networks: Vec::new(),
        sends: true,
        receives: true,
        keys: None,
    }
}

struct World {
    relay: SocketRelay,
    clock: Arc<TestClock>,
    caller: Peer,
    callee: Peer,
    entry: RelayEntry,
}

impl World {
    fn new() -> World {
        let clock = Arc::new(TestClock::default());
        let relay = SocketRelay::start(1, clock.clone()).expect("start");
        let (caller, callee) = (Peer::new(), Peer::new());
        // Another test may take a port between finding and binding it.
        let entry = std::iter::repeat_with(|| RelayEntry {
            kind: RelayKind::Rtp { clock_rate: 8000 },
            ingress: side(free(), &caller),
            egress: side(free(), &callee),
            unleased: false,
            resumed: None,
            silence: None,
            tap: env::Tap::default(),
            digits: None,
            audio: None,
        })
        .take(100)
        .find(|entry| relay.install(ID, entry.clone()).is_ok())
        .expect("free ports");
        World {
            relay,
            clock,
            caller,
            callee,
            entry,
        }
    }

    /// Waits until the relay's thread has reported an event.
    fn events(&self) -> Vec<RelayEvent> {
        let mut events = Vec::new();
        let blocked = UdpSocket::bind("127.0.0.1:0").expect("bind");
        blocked
            .set_read_timeout(Some(Duration::from_millis(5)))
            .expect("timeout");
        for _ in 0..1000 {
            // The thread checks for silence when its clock has advanced.
            self.clock.0.fetch_add(1_000_000_000, Ordering::SeqCst);
            self.relay.poll_events(&mut events);
            if !events.is_empty() {
                break;
            }
            // Nobody sends here: this waits 5 ms for the thread.
            let _ = blocked.recv(&mut [0]);
        }
        events
    }
}

fn rtp(sequence: u8) -> [u8; 14] {
    [0x80, 8, 0, sequence, 0, 0, 0, 160, 0, 0, 0, 7, 0xd5, 0xd5]
}

fn receive(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
    let mut buffer = [0; 100];
    let (length, from) = socket.recv_from(&mut buffer).expect("a packet within 5 s");
    (buffer[..length].to_vec(), from)
}

fn beside(rtp: SocketAddr) -> SocketAddr {
    SocketAddr::new(rtp.ip(), rtp.port() + 1)
}

#[test]
fn rtp_and_rtcp_arrive_unchanged_from_the_right_ports() {
    let world = World::new();
    let (ingress, egress) = (world.entry.ingress.local, world.entry.egress.local);
    world.caller.rtp.send_to(&rtp(1), ingress).expect("send");
    assert_eq!(receive(&world.callee.rtp), (rtp(1).to_vec(), egress));
    world.callee.rtp.send_to(&rtp(2), egress).expect("send");
    assert_eq!(receive(&world.caller.rtp), (rtp(2).to_vec(), ingress));
    let report = [0x80, 201, 0, 1, 0, 0, 0, 7];
    world
        .caller
        .rtcp
        .send_to(&report, beside(ingress))
        .expect("send");
    assert_eq!(
        receive(&world.callee.rtcp),
        (report.to_vec(), beside(egress))
    );
    let figures = world.relay.remove(ID).expect("installed");
    assert_eq!((figures.ingress.packets, figures.egress.packets), (1, 1));
    assert_eq!(figures.ingress.rtcp, 1);
    assert_eq!(world.relay.remove(ID), None);
}

/// The caller uses SRTP and the callee plain RTP, across a sequence number wrap and with forged packets in between.
#[test]
fn srtp_round_trips_across_a_rollover_and_forged_packets_are_counted() {
    let mut world = World::new();
    let key = |fill| SrtpKey::new(SrtpSuite::AesCm80, &[fill; 30]).expect("30 octets");
    world.entry.ingress.keys = Some(SideKeys {
        receive: Some(key(1)),
        send: Some(key(2)),
    });
    world
        .relay
        .update(ID, world.entry.clone())
        .expect("same ports");
    let (ingress, egress) = (world.entry.ingress.local, world.entry.egress.local);
    let packet = |sequence: u16| {
        let [s0, s1] = sequence.to_be_bytes();
        [0x80, 8, s0, s1, 0, 0, 0, 160, 0, 0, 0, 7, 0xd5, 0xd5]
    };
    let (mut peer, mut receiver) = (Sender::new(key(1), None), Receiver::new(key(2), Vec::new()));
    peer.recorded(SrtpMark {
        count: SrtpCount::Sent(7),
        value: 2,
    });
    for sequence in [0xFFFD, 0xFFFE, 0xFFFF, 0, 1] {
        let clear = packet(sequence);
        let header = media::read_rtp(&clear).expect("RTP");
        let mut secured = [&clear[..], &[0; media::GROWTH_MAX]].concat();
        let length = peer
            .seal_rtp(&mut secured, clear.len(), &header)
            .expect("sent");
        peer.recorded(SrtpMark {
            count: SrtpCount::Sent(7),
            value: 2,
        });
        secured.truncate(length);
        let mut forged = secured.clone();
        forged[13] ^= 1;
        for bytes in [&forged, &secured] {
            world.caller.rtp.send_to(bytes, ingress).expect("send");
        }
        // In order: had the forged one passed, it would come first.
        assert_eq!(receive(&world.callee.rtp), (clear.to_vec(), egress));
        if sequence == 0 {
            // Both directions asked for what comes behind the wrap long before.
            let events = world.events();
            for count in [SrtpCount::Sent(7), SrtpCount::Received(7)] {
                let mark = SrtpMark { count, value: 2 };
                assert!(events.contains(&RelayEvent::Mark {
                    id: ID,
                    side: RelaySide::Ingress,
                    mark
                }));
            }
        }
        world.callee.rtp.send_to(&clear, egress).expect("send");
        if sequence == 0 {
            // Beyond the wrap nothing is sent before that is recorded: it is asked for again.
            let wrap = SrtpMark {
                count: SrtpCount::Sent(7),
                value: 2,
            };
            let wanted = RelayEvent::Mark {
                id: ID,
                side: RelaySide::Ingress,
                mark: wrap,
            };
            assert!((0..10).any(|_| world.events().contains(&wanted)));
            world.relay.recorded(ID, RelaySide::Ingress, wrap);
            continue;
        }
        let (mut received, _) = receive(&world.caller.rtp);
        assert_ne!(received[12..14], clear[12..14], "secured");
        let (length, _) = receiver.open_rtp(&mut received, &header).expect("ours");
        assert_eq!(received[..length], clear);
    }
    let figures = world.relay.figures(ID).expect("installed");
    assert_eq!(
        (
            figures.ingress.packets,
            figures.ingress.forged,
            figures.ingress.unsent
        ),
        (5, 5, 1)
    );
}

#[test]
fn an_unknown_source_is_dropped() {
    let world = World::new();
    let stranger = UdpSocket::bind("127.0.0.2:0").expect("bind");
    stranger
        .send_to(&rtp(66), world.entry.ingress.local)
        .expect("send");
    // In order: had the stranger's packet been relayed, it would come first.
    world
        .caller
        .rtp
        .send_to(&rtp(1), world.entry.ingress.local)
        .expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(1));
    assert_eq!(
        world
            .relay
            .figures(ID)
            .expect("installed")
            .ingress
            .unknown_source,
        1
    );
}

#[test]
fn a_latched_address_is_reported_and_served() {
    let mut world = World::new();
    world.entry.ingress.latch = Some([127, 0, 0, 3].into());
    world
        .relay
        .update(ID, world.entry.clone())
        .expect("same ports");
    let behind_nat = UdpSocket::bind("127.0.0.3:0").expect("bind");
    behind_nat
        .set_read_timeout(Some(Duration::from_secs(5)))
        .expect("timeout");
    behind_nat
        .send_to(&rtp(1), world.entry.ingress.local)
        .expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(1));
    world
        .callee
        .rtp
        .send_to(&rtp(2), world.entry.egress.local)
        .expect("send");
    assert_eq!(receive(&behind_nat).0, rtp(2));
    let remote = RelayRemote {
        rtp: address(&behind_nat),
        rtcp: world.caller.remote().rtcp,
    };
    assert_eq!(
        world.events(),
        [RelayEvent::Latched {
            id: ID,
            side: RelaySide::Ingress,
            remote
        }]
    );
}

#[test]
fn after_an_update_returns_nothing_goes_to_the_old_address() {
    let mut world = World::new();
    let moved = Peer::new();
    world.entry.egress.remote = Some(moved.remote());
    world
        .relay
        .update(ID, world.entry.clone())
        .expect("same ports");
    world
        .caller
        .rtp
        .send_to(&rtp(1), world.entry.ingress.local)
        .expect("send");
    assert_eq!(receive(&moved.rtp).0, rtp(1));
    world.callee.rtp.set_nonblocking(true).expect("nonblocking");
    assert!(world.callee.rtp.recv(&mut [0; 100]).is_err());
}

#[test]
fn a_taken_port_is_an_error_and_installs_nothing() {
    let world = World::new();
    let mut entry = world.entry.clone();
    entry.ingress.local = address(&world.caller.rtp);
    let error = world
        .relay
        .install(RelayId(8), entry.clone())
        .expect_err("taken");
    assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse);
    assert_eq!(world.relay.figures(RelayId(8)), None);
    // An update that cannot bind leaves the old entry at work.
    assert!(world.relay.update(ID, entry).is_err());
    world
        .caller
        .rtp
        .send_to(&rtp(1), world.entry.ingress.local)
        .expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(1));
}

#[test]
fn an_update_may_move_our_ports() {
    let mut world = World::new();
    let old = world.entry.ingress.local;
    let entry = world.entry.clone();
    world.entry = std::iter::repeat_with(|| RelayEntry {
        ingress: side(free(), &world.caller),
        ..entry.clone()
    })
    .take(100)
    .find(|entry| world.relay.update(ID, entry.clone()).is_ok())
    .expect("free ports");
    assert_ne!(world.entry.ingress.local, old);
    world
        .caller
        .rtp
        .send_to(&rtp(1), world.entry.ingress.local)
        .expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(1));
}

const FOR_EVER: Instant = Instant::from_nanos(u64::MAX);

#[test]
fn a_muted_relay_sends_nothing_until_its_lease_is_renewed() {
    let world = World::new();
    world
        .relay
        .send_until(Instant::ZERO, env::Exempt::default());
    world
        .caller
        .rtp
        .send_to(&rtp(1), world.entry.ingress.local)
        .expect("send");
    // The figures show that it came; only then is the relay unmuted.
    while world.relay.figures(ID).expect("installed").ingress.packets == 0 {
        std::thread::yield_now();
    }
    world.relay.send_until(FOR_EVER, env::Exempt::default());
    world
        .caller
        .rtp
        .send_to(&rtp(2), world.entry.ingress.local)
        .expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(2));
}

#[test]
fn a_muted_relay_still_forwards_at_exempt_addresses() {
    let world = World::new();
    let (local, none) = ([world.entry.ingress.local.ip()], env::Exempt::default);
    for (number, except) in [
        (
            1,
            env::Exempt {
                own: local.into(),
                ..none()
            },
        ),
        (
            2,
            env::Exempt {
                kept: local.into(),
                ..none()
            },
        ),
    ] {
        world.relay.send_until(Instant::ZERO, except);
        world
            .caller
            .rtp
            .send_to(&rtp(number), world.entry.ingress.local)
            .expect("send");
        assert_eq!(receive(&world.callee.rtp).0, rtp(number));
    }
}

#[test]
fn without_a_lease_nothing_is_played_at_a_kept_address() {
    let (own, kept) = ([192, 0, 2, 1].into(), [192, 0, 2, 2].into());
    let except = env::Exempt {
        own: [own].into(),
        kept: [kept].into(),
    }
    .into();
    let shared = super::Shared {
        until: 10.into(),
        except,
        ..Default::default()
    };
    let plays = |nanos, local| shared.may_play(Instant::from_nanos(nanos), local);
    assert_eq!(
        [plays(9, kept), plays(10, kept), plays(10, own)],
        [true, false, true]
    );
}

#[test]
fn removed_ports_can_be_bound_by_others() {
    let world = World::new();
    world.relay.remove(ID).expect("installed");
    // The thread closes them when it reads its mailbox, which it does at once.
    let bound = std::iter::repeat_with(|| {
        std::thread::yield_now();
        UdpSocket::bind(world.entry.ingress.local)
    });
    assert!(bound.take(1_000_000).any(|socket| socket.is_ok()));
}

#[test]
fn silence_is_reported_by_the_thread() {
    let mut world = World::new();
    world.entry.silence = Some(Duration::from_secs(10));
    world.entry.egress.sends = false;
    world
        .relay
        .update(ID, world.entry.clone())
        .expect("same ports");
    assert_eq!(
        world.events(),
        [RelayEvent::Silent {
            id: ID,
            side: RelaySide::Ingress
        }]
    );
}

/// Sends from `from` until the relay forwards a packet, and returns the number of packets sent.
fn packets_until_forwarded(world: &World, from: &UdpSocket) -> usize {
    world
        .callee
        .rtp
        .set_read_timeout(Some(Duration::from_millis(20)))
        .expect("timeout");
    (1..=250)
        .find(|_| {
            world.clock.0.fetch_add(50_000_000, Ordering::SeqCst);
            from.send_to(&rtp(99), world.entry.ingress.local)
                .expect("send");
            let mut buffer = [0; 100];
            world
                .callee
                .rtp
                .recv(&mut buffer)
                .is_ok_and(|_| buffer[3] == 99)
        })
        .expect("received in the end")
}

/// A second of media, so that the caller's socket is connected to it. The sides alternate: otherwise the thread could
/// treat all of one side's packets as a backlog and never read the clock.
fn exchange_media(world: &World) {
    for sequence in 0..50 {
        world.clock.0.fetch_add(20_000_000, Ordering::SeqCst);
        world
            .caller
            .rtp
            .send_to(&rtp(sequence), world.entry.ingress.local)
            .expect("send");
        assert_eq!(receive(&world.callee.rtp).0, rtp(sequence));
        world
            .callee
            .rtp
            .send_to(&rtp(sequence), world.entry.egress.local)
            .expect("send");
        assert_eq!(receive(&world.caller.rtp).0, rtp(sequence));
    }
}

#[test]
fn a_steady_peer_that_changes_its_port_is_received_again() {
    let world = World::new();
    exchange_media(&world);
    let elsewhere = UdpSocket::bind("127.0.0.1:0").expect("bind");
    // The first packet meets a connected socket. When the peer's own packets stop, the socket is disconnected.
    assert!(packets_until_forwarded(&world, &elsewhere) > 1);
    // The control case: a peer that is not steady yet may change its port at will.
    let world = World::new();
    elsewhere
        .send_to(&rtp(1), world.entry.ingress.local)
        .expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(1));
}

#[test]
fn a_steady_peer_that_signals_a_move_is_relayed_at_its_new_address() {
    let mut world = World::new();
    exchange_media(&world);
    let moved = Peer::new();
    world.entry.ingress.remote = Some(moved.remote());
    world
        .relay
        .update(ID, world.entry.clone())
        .expect("same ports");
    packets_until_forwarded(&world, &moved.rtp);
    world
        .callee
        .rtp
        .send_to(&rtp(3), world.entry.egress.local)
        .expect("send");
    assert_eq!(receive(&moved.rtp).0, rtp(3));
}

#[test]
fn ringback_reaches_either_side_from_its_own_port_and_relaying_resumes() {
    for to in [RelaySide::Ingress, RelaySide::Egress] {
        let world = World::new();
        let mut sides = [
            (&world.caller, world.entry.ingress.local),
            (&world.callee, world.entry.egress.local),
        ];
        sides.rotate_left(usize::from(to == RelaySide::Egress));
        let [(listener, listener_port), (other, other_port)] = sides;
        let sound = Sound::Ringing;
        world.relay.set_playback(
            ID,
            Some(Playback {
                number: 1,
                to,
                law: Law::A,
                events: None,
                relaxed: false,
                ssrc: 77,
                sound,
            }),
        );
        other.rtp.send_to(&rtp(1), other_port).expect("send");
        // The clock stands still, so the first packet is also the last.
        let (packet, from) = receive(&listener.rtp);
        assert_eq!(
            (media::read_rtp(&packet).map(|header| header.ssrc), from),
            (Some(77), listener_port)
        );
        while world
            .relay
            .figures(ID)
            .is_some_and(|figures| figures.ingress.packets + figures.egress.packets == 0)
        {
            std::thread::yield_now();
        }
        world.relay.set_playback(ID, None);
        other.rtp.send_to(&rtp(2), other_port).expect("send");
        assert_eq!(receive(&listener.rtp), (rtp(2).to_vec(), listener_port));
    }
}
