//! A relay thread with a rule table that forwards nothing, and reports its insertions.

use std::io;
use std::net::IpAddr;
use std::sync::mpsc;

use ebpf::{Counters, Lease};
use media::{Offload, Position};

use super::*;
use crate::relay::RuleTable;

#[test]
fn a_rule_is_inserted_after_the_queued_packets_are_relayed() {
    let world = World::new();
    let ingress = world.entry.ingress.local;
    let backlog = (21..=25).map(|sequence| (ingress, sequence)).collect();
    let inserted = insert_rule_behind(&world, backlog);

    for sequence in 21..=25 {
        assert_eq!(receive(&world.callee.rtp).0, rtp(sequence));
    }
    let position = inserted.recv_timeout(Duration::from_secs(5));
    assert_eq!(position, Ok(Some(25)));
}

#[test]
fn another_call_does_not_wait_until_the_socket_of_a_new_rule_is_empty() {
    let world = World::new();
    let other = std::iter::repeat_with(|| RelayEntry {
        ingress: side(free(), &world.caller),
        egress: side(free(), &world.callee),
        ..world.entry.clone()
    })
    .take(100)
    .find(|entry| world.relay.install(RelayId(8), entry.clone()).is_ok())
    .expect("free ports");
    let ingress = world.entry.ingress.local;
    let mut backlog: Vec<_> = (21..=80).map(|sequence| (ingress, sequence)).collect();
    backlog.push((other.ingress.local, 200));
    let inserted = insert_rule_behind(&world, backlog);

    let received: Vec<_> = (0..61).map(|_| receive(&world.callee.rtp).0).collect();
    assert!(
        received[..30].contains(&rtp(200).to_vec()),
        "the other call's packet is in the first half"
    );
    assert_eq!(received.last(), Some(&rtp(80).to_vec()));
    assert_eq!(inserted.recv_timeout(Duration::from_secs(5)), Ok(Some(80)));
}

/// Makes the caller steady, and starts the only sweep, which inserts its rule. Returns the sequence number at which each rule begins.
fn insert_rule_behind(
    world: &World,
    backlog: Vec<(SocketAddr, u8)>,
) -> mpsc::Receiver<Option<u16>> {
    let ingress = world.entry.ingress.local;
    let (insertions, inserted) = mpsc::channel();
    let table = Table {
        peer: world.caller.rtp.try_clone().expect("a second handle"),
        backlog,
        insertions,
    };
    let own = [ingress.ip()].into();
    let shared = &world.relay.shared;
    shared.set_kernel(Box::new(table), world.clock.clone(), own);
    let set_clock = |ms: u64| world.clock.0.store(ms * 1_000_000, Ordering::SeqCst);
    for sequence in 1..=20 {
        world
            .caller
            .rtp
            .send_to(&rtp(sequence), ingress)
            .expect("send");
        receive(&world.callee.rtp);
        set_clock(200);
    }
    set_clock(300);
    inserted
}

struct Table {
    peer: UdpSocket,
    /// The destinations and sequence numbers of the packets that are sent at the start of the first sweep.
    backlog: Vec<(SocketAddr, u8)>,
    insertions: mpsc::Sender<Option<u16>>,
}

impl RuleTable for Table {
    fn start(&mut self) {}

    fn obstacle(&self) -> Option<String> {
        None
    }

    fn route(&mut self, _now: Instant, _offload: &Offload) -> Option<u32> {
        Some(1)
    }

    fn insert(
        &mut self,
        _clock: &dyn Clock,
        _rule: (&Offload, u32),
        position: Option<Position>,
        _until: Option<Instant>,
    ) -> io::Result<()> {
        let _ = self
            .insertions
            .send(position.map(|position| position.newest as u16));
        Ok(())
    }

    fn read(&self, _receiver: SocketAddr) -> Option<Counters> {
        None
    }

    fn remove(&mut self, _receiver: SocketAddr) -> Option<Counters> {
        None
    }

    fn has_sender(&self, _local: IpAddr) -> bool {
        true
    }

    fn renew(&mut self, _clock: &dyn Clock, _lease_of: &dyn Fn(IpAddr) -> Lease) {
        for (destination, sequence) in self.backlog.drain(..) {
            self.peer
                .send_to(&rtp(sequence), destination)
                .expect("send");
        }
    }
}
