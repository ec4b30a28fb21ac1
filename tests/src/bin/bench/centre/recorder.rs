//! A SIPREC recorder that accepts each session and only counts its packets.

use std::io;
use std::net::{SocketAddr, UdpSocket};

use simulation::parties::agent::Agent;
use tests::peers::{self, Running};

/// The recorder. Its thread ends when this is dropped.
pub(super) struct Recorder(Running<Script>);

struct Script {
    agent: Agent,
    rtp: UdpSocket,
    packets: u64,
}

impl Recorder {
    pub(super) fn start(at: SocketAddr) -> io::Result<Recorder> {
        let rtp = UdpSocket::bind((at.ip(), peers::RTP_PORT))?;
        rtp.set_nonblocking(true)?;
        let script = Script {
            agent: peers::agent(at),
            rtp,
            packets: 0,
        };
        Ok(Recorder(Running::start(script, Script::step)))
    }

    /// The number of RTP packets received.
    pub(super) fn packets(&self) -> u64 {
        self.0.lock().packets
    }
}

impl Script {
    fn step(&mut self) {
        let agent = &mut self.agent;
        peers::poll(agent);
        while let Some((dialog, request)) = agent.take() {
            if request.name() != "INVITE" {
                peers::accept(agent, dialog, &request);
                continue;
            }
            let mut response = agent.response(dialog, 200);
            let at = agent.address();
            response.set(&format!("Contact: <sip:recorder@{at}>;+sip.srs"));
            response.set_body(&agent.dialogs[dialog].audio.session(STREAMS));
            agent.send(dialog, &response);
        }
        while self.rtp.recv(&mut [0; 256]).is_ok() {
            self.packets += 1;
        }
    }
}

const STREAMS: &str =
    "m=audio PORT RTP/AVP 8\na=recvonly\na=label:1\nm=audio PORT RTP/AVP 8\na=recvonly\na=label:2";
