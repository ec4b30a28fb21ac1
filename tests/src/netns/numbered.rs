//! Calls from the host `pbx` to the host `carrier` whose RTP goes in numbered rounds, so that a test can account for each
//! packet.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::Net;
use crate::wait;

/// The calls and both their ends.
#[derive(Debug)]
pub struct NumberedCalls {
    /// The caller's and the callee's.
    sip: [UdpSocket; 2],
    rtp: [UdpSocket; 2],
    /// For each call, the relay's ports towards the two.
    ports: Vec<[SocketAddr; 2]>,
    round: u16,
    /// The number of packets that have arrived of each round.
    arrived: BTreeMap<u16, usize>,
}

impl NumberedCalls {
    /// The port of all callers and all callees.
    pub const RTP_PORT: u16 = 6_000;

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
        let bind = |port| {
            ["pbx", "carrier"].map(|host| {
                let socket = net
                    .on(host, || UdpSocket::bind((net.address(host), port)))
                    .expect("the port is free");
                syscall::set_receive_buffer(socket.as_fd(), 32 << 20).expect("a buffer");
                socket
                    .set_read_timeout(Some(wait::DEADLINE))
                    .expect("it is open");
                socket
                    .set_nonblocking(port == Self::RTP_PORT)
                    .expect("it is open");
                socket
            })
        };
        let mut calls = NumberedCalls {
            sip: bind(5060),
            rtp: bind(Self::RTP_PORT),
            ports: Vec::new(),
            round: 0,
            arrived: BTreeMap::new(),
        };
        calls.ports = (0..count).map(|number| calls.call(node, number)).collect();
        calls
    }

    fn call(&self, node: SocketAddr, number: usize) -> [SocketAddr; 2] {
        let [caller, callee] = &self.sip;
        let at = caller.local_addr().expect("it is bound");
        let id = format!("{}-{number}", NEXT.fetch_add(1, Ordering::Relaxed));
        let request = |method: &str, uri: &str, to: &str| {
            format!(
                "{method} {uri} SIP/2.0\r\nVia: SIP/2.0/UDP {at};branch=z9hG4bK{method}{id}\r\nMax-Forwards: 70\r\n\
                 From: <sip:+12025550100@{at}>;tag={number}\r\nTo: {to}\r\nCall-ID: {id}\r\nCSeq: 1 {method}\r\n"
            )
        };
        let uri = format!("sip:+12025550111@{node}");
        send(
            caller,
            node,
            &request("INVITE", &uri, &format!("<{uri}>")),
            true,
        );
        let invite = receive(callee, |message| message.starts_with("INVITE"));
        let copied = ["Via", "From", "Call-ID", "CSeq"]
            .map(|name| format!("{name}: {}\r\n", field(&invite, name)))
            .concat();
        send(
            callee,
            node,
            &format!(
                "SIP/2.0 200 OK\r\n{copied}To: {};tag=callee\r\n",
                field(&invite, "To")
            ),
            true,
        );
        let ok = receive(caller, |message| {
            message.starts_with("SIP/2.0 200") && field(message, "Call-ID") == id
        });
        send(
            caller,
            node,
            &request(
                "ACK",
                field(&ok, "Contact").trim_matches(['<', '>']),
                field(&ok, "To"),
            ),
            false,
        );
        receive(callee, |message| message.starts_with("ACK"));
        [ok, invite].map(|message| {
            let port = message
                .split_once("m=audio ")
                .and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
            SocketAddr::new(node.ip(), port.expect("an audio stream"))
        })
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

fn send(socket: &UdpSocket, to: SocketAddr, head: &str, has_sdp: bool) {
    let ip = socket.local_addr().expect("it is bound").ip();
    let sdp = format!(
        "v=0\r\no=- 1 1 IN IP4 {ip}\r\ns=-\r\nc=IN IP4 {ip}\r\nt=0 0\r\nm=audio {} RTP/AVP 8\r\n",
        NumberedCalls::RTP_PORT
    );
    let (kind, body) = if has_sdp {
        ("Content-Type: application/sdp\r\n", sdp.as_str())
    } else {
        ("", "")
    };
    let message = format!(
        "{head}Contact: <sip:{ip}>\r\n{kind}Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    socket
        .send_to(message.as_bytes(), to)
        .expect("there is a route");
}

fn receive(socket: &UdpSocket, is_wanted: impl Fn(&str) -> bool) -> String {
    let mut buffer = [0; 4_096];
    let mut next = || {
        socket
            .recv(&mut buffer)
            .map(|length| String::from_utf8_lossy(&buffer[..length]).into_owned())
    };
    std::iter::repeat_with(|| next().expect("the node sends a message"))
        .find(|message| is_wanted(message))
        .unwrap_or_default()
}

fn field<'a>(message: &'a str, name: &str) -> &'a str {
    message
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
        .unwrap_or_default()
}

static NEXT: AtomicU32 = AtomicU32::new(0);
