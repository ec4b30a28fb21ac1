//! The pool of sockets, between calls that follow each other on the same ports.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::AtomicU16;

use super::*;
use crate::relay::socket_pool::IDLE_MAX;
use crate::relay::sockets::{SocketId, is_empty};
use crate::relay::{SWEEP, lock};

/// A relay with a pool, whose call is the second on its ports within a short time.
fn busy_world(sockets_max: usize) -> World {
    let mut world = World::new();
    world.relay = world.relay.with_socket_pool(sockets_max);
    end_call(&world);
    move_to_own_address(&mut world);
    begin_call(&world);
    end_call(&world);
    assert_eq!(idle(&world), 0, "ports that are used once are closed");
    begin_call(&world);
    world
}

/// Gives the entry ports that nothing else takes while they are closed, on a loopback address of this process.
fn move_to_own_address(world: &mut World) {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(2_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let ip = [127, 0xE0 | high, middle, low];
    let port = NEXT_PORT.fetch_add(4, Ordering::SeqCst);
    world.entry.ingress.local = (ip, port).into();
    world.entry.egress.local = (ip, port + 2).into();
}

fn begin_call(world: &World) {
    world.relay.install(ID, world.entry.clone()).expect("free");
}

fn end_call(world: &World) {
    world.relay.remove(ID).expect("installed");
}

fn idle(world: &World) -> usize {
    world.relay.usage().idle_sockets
}

fn is_open(local: SocketAddr) -> bool {
    UdpSocket::bind(local).is_err()
}

fn wait_until(mut is_met: impl FnMut() -> bool) {
    let blocked = UdpSocket::bind("127.0.0.1:0").expect("bind");
    blocked
        .set_read_timeout(Some(Duration::from_millis(5)))
        .expect("timeout");
    for _ in 0..1_000 {
        if is_met() {
            return;
        }
        let _ = blocked.recv(&mut [0]);
    }
    panic!("the condition is not met within 5 s");
}

fn advance(world: &World, time: Duration) {
    let nanos = u64::try_from(time.as_nanos()).expect("short");
    world.clock.0.fetch_add(nanos, Ordering::SeqCst);
}

/// A second descriptor of the caller's RTP socket.
fn ingress_socket(world: &World) -> OwnedFd {
    let entries = lock(&world.relay.entries);
    let socket = entries[&ID].sockets.at(SocketId::rtp(RelaySide::Ingress));
    socket.try_clone_to_owned().expect("a descriptor")
}

fn inode(socket: &OwnedFd) -> u64 {
    rustix::fs::fstat(socket).expect("a socket").st_ino
}

#[test]
fn a_later_call_gets_the_sockets_but_no_packet_of_an_earlier_one() {
    let world = busy_world(100);
    let ingress = world.entry.ingress.local;
    let socket = ingress_socket(&world);
    end_call(&world);
    assert_eq!(idle(&world), 4);

    world.caller.rtp.send_to(&rtp(1), ingress).expect("send");
    wait_until(|| is_empty(socket.as_fd()));
    begin_call(&world);
    assert_eq!(idle(&world), 0);
    assert_eq!(inode(&ingress_socket(&world)), inode(&socket));

    world.caller.rtp.send_to(&rtp(2), ingress).expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(2));
}

#[test]
fn packets_that_no_thread_has_discarded_yet_do_not_reach_a_later_call() {
    let world = busy_world(100);
    let ingress = world.entry.ingress.local;
    let socket = ingress_socket(&world);
    end_call(&world);

    // The thread can't discard anything while the pool is locked.
    let mut pool = lock(&world.relay.pool);
    world.caller.rtp.send_to(&rtp(1), ingress).expect("send");
    wait_until(|| !is_empty(socket.as_fd()));
    // Without its second descriptor, the socket leaves the thread's epoll when it is closed.
    drop(socket);
    let (pair, _) = pool.take(world.clock.now(), ingress);
    drop(pool);
    assert!(pair.is_none());

    begin_call(&world);
    world.caller.rtp.send_to(&rtp(2), ingress).expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(2));
}

#[test]
fn a_socket_that_was_connected_takes_packets_of_the_next_peer() {
    let mut world = busy_world(100);
    let ingress = world.entry.ingress.local;
    lock(&world.relay.entries)[&ID]
        .sockets
        .pair(RelaySide::Ingress)
        .connect(address(&world.caller.rtp))
        .expect("connect");
    end_call(&world);
    assert_eq!(idle(&world), 4);

    world.caller = Peer::new();
    world.entry.ingress = side(ingress, &world.caller);
    begin_call(&world);
    world.caller.rtp.send_to(&rtp(2), ingress).expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(2));
}

#[test]
fn idle_sockets_are_closed_after_ten_seconds() {
    let world = busy_world(100);
    end_call(&world);
    lock(&world.relay.pool).expire(world.clock.now() + (IDLE_MAX - SWEEP));
    assert!(is_open(world.entry.ingress.local));
    wait_until(|| {
        advance(&world, IDLE_MAX);
        idle(&world) == 0
    });
    assert!(!is_open(world.entry.ingress.local));
}

#[test]
fn ports_that_rested_long_before_their_call_are_closed_after_it() {
    let world = busy_world(100);
    end_call(&world);
    advance(&world, IDLE_MAX);
    begin_call(&world);
    end_call(&world);
    assert_eq!(idle(&world), 0);
}

#[test]
fn a_home_that_is_left_keeps_no_socket_of_its_ended_or_present_calls() {
    let world = busy_world(100);
    end_call(&world);
    world.relay.close_idle_sockets();
    assert!(!is_open(world.entry.ingress.local));

    let world = busy_world(100);
    world.relay.close_idle_sockets();
    end_call(&world);
    assert!(!is_open(world.entry.ingress.local));
}

#[test]
fn idle_sockets_stay_within_the_limit_and_give_way_to_calls() {
    let mut world = busy_world(2);
    end_call(&world);
    assert_eq!(idle(&world), 2);

    let first = world.entry.ingress.local;
    move_to_own_address(&mut world);
    begin_call(&world);
    assert_eq!(idle(&world), 0);
    assert!(!is_open(first));
}

#[test]
fn a_shortage_of_files_closes_idle_sockets_first_and_then_watched_ones() {
    let mut world = busy_world(100);
    let idle_port = world.entry.ingress.local;
    end_call(&world);
    move_to_own_address(&mut world);
    let watched = world.entry.ingress.local;
    let watch = || assert!(world.relay.watch(watched.ip(), &[watched.port()]));
    watch();
    assert_eq!(idle(&world), 6);

    world.relay.limit_idle_sockets(2);
    assert_eq!((is_open(idle_port), is_open(watched)), (false, true));
    world.relay.limit_idle_sockets(0);
    watch();
    assert_eq!(idle(&world), 0);
    world.relay.limit_idle_sockets(2);
    watch();
    assert!(is_open(watched));
}

#[test]
fn a_stream_at_a_watched_port_does_not_reach_the_next_call() {
    let mut world = World::new();
    end_call(&world);
    move_to_own_address(&mut world);
    let ingress = world.entry.ingress.local;
    assert!(world.relay.watch(ingress.ip(), &[ingress.port()]));
    let is_receiving = || world.relay.is_receiving(world.clock.now(), ingress);
    assert!(!is_receiving());
    let earlier = Peer::new();
    earlier.rtp.send_to(&rtp(1), ingress).expect("send");
    wait_until(is_receiving);

    world.relay.assign(ingress, env::PortUse::New);
    begin_call(&world);
    earlier.rtp.send_to(&rtp(2), ingress).expect("send");
    world.caller.rtp.send_to(&rtp(3), ingress).expect("send");
    assert_eq!(receive(&world.callee.rtp).0, rtp(3));
}

#[test]
fn a_watched_port_stays_open_until_its_own_watch_ends() {
    let world = busy_world(100);
    let ingress = world.entry.ingress.local;
    assert!(!world.relay.watch(ingress.ip(), &[ingress.port()]));
    end_call(&world);
    assert!(world.relay.watch(ingress.ip(), &[ingress.port()]));
    world.relay.close_idle_sockets();
    assert!(is_open(ingress));
    world.relay.watch(ingress.ip(), &[]);
    assert!(!is_open(ingress));
}

#[test]
fn a_changed_watch_opens_and_closes_only_the_ports_that_differ() {
    let mut world = World::new();
    end_call(&world);
    move_to_own_address(&mut world);
    let ip = world.entry.ingress.local.ip();
    let ports = [21_000, 21_002, 21_004, 21_006, 21_008];
    let open = || ports.map(|port| is_open(SocketAddr::new(ip, port)));
    assert!(world.relay.watch(ip, &[21_006, 21_002]));
    assert_eq!(open(), [false, true, false, true, false]);
    // A port that is bound again would fail.
    assert!(
        world
            .relay
            .watch(ip, &[21_008, 21_000, 21_006, 21_004, 21_000])
    );
    assert_eq!(open(), [true, false, true, true, true]);
}
