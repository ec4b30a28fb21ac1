//! Calls from the host `pbx` to the host `carrier` whose RTP goes in numbered rounds, so that a test can account for each
//! packet.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsFd as _;
use std::time::Duration;

use super::Net;
use crate::peers::{self, Peers};
use crate::wait;

/// The calls and both their ends.
pub struct NumberedCalls {
    /// Their SIP ports stay open.
    _peers: Peers,
    /// The caller's and the callee's.
    rtp: [UdpSocket; 2],
    /// For each call, the relay's ports towards the two.
    ports: Vec<[SocketAddr; 2]>,
    round: u16,
    /// The number of packets that have arrived of each round.
    arrived: BTreeMap<u16, usize>,
}

impl NumberedCalls {
    /// The port of all callers and all callees.
    pub const RTP_PORT: u16 = peers::RTP_PORT;

    /// The resources that these calls need. `trunk` has further keys for the caller's trunk.
    pub fn resources(net: &Net, trunk: &str) -> String {
        format!(
            "[[gateway]]\nname = 'carrier'\ntargets = ['sip:{}']\nprobe.interval = '0s'\n\
             [[trunk]]\nname = 'pbx'\ndefault_caller_id = '+12025550100'\naccess.networks = ['{}/32']\n{trunk}\n",
            net.address("carrier"),
            net.address("pbx")
        )
    }

    /// Sets up this many calls through a node.
    ///
    /// # Panics
    /// When one is not answered.
    pub fn place(net: &Net, node: SocketAddr, count: usize) -> NumberedCalls {
        let rtp = ["pbx", "carrier"].map(|host| {
            let socket = net
                .on(host, || {
                    UdpSocket::bind((net.address(host), Self::RTP_PORT))
                })
                .expect("the port is free");
            syscall::set_receive_buffer(socket.as_fd(), 32 << 20).expect("a buffer");
            socket.set_nonblocking(true).expect("it is open");
            socket
        });
        let peers = Peers::default();
        let [pbx, carrier] = ["pbx", "carrier"]
            .map(|host| peers.add(net.on(host, || peers::agent((net.address(host), 5060).into()))));
        let pbx = pbx.to(node).named("+12025550100");
        // The calls of an earlier set may still be ending.
        carrier.answers_by_itself(&["OPTIONS", "OPTIONS in a dialog", "BYE"]);
        let mut ports = Vec::new();
        for _ in 0..count {
            let caller = pbx.calls("+12025550111");
            let legs = [caller, carrier.answers(caller)];
            ports.push(legs.map(|leg| SocketAddr::new(node.ip(), leg.first().media().port())));
        }
        NumberedCalls {
            _peers: peers,
            rtp,
            ports,
            round: 0,
            arrived: BTreeMap::new(),
        }
    }

    /// For each call, the relay's ports towards the caller and the callee.
    pub fn relay_ports(&self) -> &[[SocketAddr; 2]] {
        &self.ports
    }

    /// The number of the next round.
    pub const fn round(&self) -> u16 {
        self.round
    }

    /// Sends a round, a packet for each direction of each call, every 20 ms for as long as `goes_on`.
    ///
    /// # Panics
    /// At the deadline.
    pub fn talk_while(&mut self, mut goes_on: impl FnMut() -> bool) {
        let began = wait::now();
        while goes_on() {
            assert!(began.elapsed() < wait::DEADLINE, "it does not end");
            let sequence = self.round.to_be_bytes();
            let timestamp = (u32::from(self.round) * 160).to_be_bytes();
            let packet = [
                &[0x80, 8],
                &sequence[..],
                &timestamp,
                &[0, 0, 0, 1],
                &[0xD5; 160],
            ]
            .concat();
            for (socket, to) in self
                .ports
                .iter()
                .flat_map(|ports| self.rtp.iter().zip(ports))
            {
                socket.send_to(&packet, to).expect("there is a route");
            }
            self.round += 1;
            wait::pass(Duration::from_millis(20));
            self.count();
        }
    }

    /// Sends this many rounds.
    pub fn talk(&mut self, rounds: usize) {
        let mut left = 0..rounds;
        self.talk_while(|| left.next().is_some());
    }

    fn count(&mut self) {
        let mut packet = [0; 4];
        for socket in &self.rtp {
            while socket.recv(&mut packet).is_ok() {
                *self
                    .arrived
                    .entry(u16::from_be_bytes([packet[2], packet[3]]))
                    .or_default() += 1;
            }
        }
    }

    /// For each round from `first` on, the number of its packets that have arrived. It waits a little for late ones.
    pub fn arrived_since(&mut self, first: u16) -> Vec<usize> {
        self.arrived_within(first, Duration::from_secs(1))
    }

    /// The same where all packets must arrive: it waits for them until the deadline.
    pub fn await_all_since(&mut self, first: u16) -> Vec<usize> {
        self.arrived_within(first, wait::DEADLINE)
    }

    fn arrived_within(&mut self, first: u16, limit: Duration) -> Vec<usize> {
        let all = self.ports.len() * 2;
        wait::within(limit, || {
            self.count();
            (first..self.round)
                .all(|number| self.arrived.get(&number) >= Some(&all))
                .then_some(())
        });
        (first..self.round)
            .map(|number| self.arrived.get(&number).copied().unwrap_or(0))
            .collect()
    }
}
