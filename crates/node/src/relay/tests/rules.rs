//! A relay thread with a rule table that forwards nothing, and reports its changes.

use std::io;
use std::net::IpAddr;
use std::sync::mpsc;

use ebpf::{Counters, Lease};
use media::{Offload, Position};

use super::*;
use crate::relay::RuleTable;

#[test]
fn a_rule_outlasts_the_packets_that_were_queued_before_it() {
    let world = World::new();
    let ingress = world.entry.ingress.local;
    let (changes, changed) = mpsc::channel();
    let table = Table {
        peer: world.caller.rtp.try_clone().expect("a second handle"),
        backlog: (21..=25).collect(),
        changes,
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

    // The clock then stands still, so this sweep is the only one.
    set_clock(300);
    for sequence in 21..=25 {
        assert_eq!(receive(&world.callee.rtp).0, rtp(sequence));
    }
    for expected in ["insert", "remove", "insert"] {
        assert_eq!(changed.recv_timeout(Duration::from_secs(5)), Ok(expected));
    }
}

struct Table {
    peer: UdpSocket,
    /// The sequence numbers of the packets that reach the socket just before the first rule.
    backlog: Vec<u8>,
    changes: mpsc::Sender<&'static str>,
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
        (offload, _interface): (&Offload, u32),
        _position: Option<Position>,
        _until: Option<Instant>,
    ) -> io::Result<()> {
        for sequence in self.backlog.drain(..) {
            self.peer.send_to(&rtp(sequence), offload.receiver)?;
        }
        let _ = self.changes.send("insert");
        Ok(())
    }

    fn read(&self, _receiver: SocketAddr) -> Option<Counters> {
        None
    }

    fn remove(&mut self, _receiver: SocketAddr) -> Option<Counters> {
        let _ = self.changes.send("remove");
        None
    }

    fn has_sender(&self, _local: IpAddr) -> bool {
        true
    }

    fn renew(&mut self, _clock: &dyn Clock, _lease_of: &dyn Fn(IpAddr) -> Lease) {}
}
