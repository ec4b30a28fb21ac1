//! A SIPREC recorder that accepts every request, and I-64: a call has one recording dialog, whichever node dies.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use machine::Instant;

use crate::invariants::Oracle;
use crate::life::Life;
use crate::network::Wire;
use crate::sip_text::{head, header, headers};

/// The recorder's address.
pub const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 33, 1)), 5060);

const ONE: &str = "I-64 a call has one recording dialog";

/// The Call-IDs of the acknowledged dialogs, by the id of the recorded call.
#[derive(Debug, Default)]
pub struct Recorder(Arc<Mutex<BTreeMap<String, BTreeSet<String>>>>);

impl Recorder {
    /// Listens on the simulated network.
    pub fn start(wire: &Arc<Wire>) -> Recorder {
        let (recorder, life) = (Recorder::default(), Life::of_peers());
        let (dialogs, sender, network) = (recorder.0.clone(), life.clone(), Arc::downgrade(wire));
        let receive = move |from: SocketAddr, request: &[u8]| {
            if request.starts_with(b"ACK ") {
                let mut dialogs = dialogs.lock().unwrap_or_else(PoisonError::into_inner);
                let id = header(request, "Call-ID").map(str::to_owned);
                dialogs.entry(call_of(request).unwrap_or_default().to_owned()).or_default().extend(id);
            } else if let Some(wire) = network.upgrade().filter(|_| !request.starts_with(b"SIP/")) {
                wire.send(&sender, ADDRESS, from, accept(request).into());
            }
        };
        wire.attach(&life, ADDRESS, Arc::new(receive)).expect("no other peer has this address");
        recorder
    }

    /// Checks the dialogs at the end of a run, and returns the number of recorded calls.
    pub fn judge(&self, oracle: &Oracle, at: Instant) -> usize {
        let calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (call, dialogs) in calls.iter().filter(|(_, dialogs)| dialogs.len() > 1) {
            oracle.found(at, ONE, format!("call {call} has {dialogs:?}"));
        }
        calls.len()
    }
}

/// A node's tags begin with the call's id.
fn call_of(request: &[u8]) -> Option<&str> {
    header(request, "From")?.split_once(";tag=")?.1.get(..16)
}

/// A 200, which for an INVITE receives both streams.
fn accept(request: &[u8]) -> String {
    let mut response = "SIP/2.0 200 OK\r\n".to_owned();
    for name in ["Via", "From", "To", "Call-ID", "CSeq"] {
        for value in headers(request, name) {
            let tag = if name == "To" && !value.contains(";tag=") { ";tag=recorder" } else { "" };
            let _ = write!(response, "{name}: {value}{tag}\r\n");
        }
    }
    let (ip, stream) = (ADDRESS.ip(), |port: u16| format!("m=audio {port} RTP/AVP 8 0\r\na=recvonly\r\n"));
    let sdp = format!(
        "v=0\r\no=- 1 1 IN IP4 {ip}\r\ns=-\r\nc=IN IP4 {ip}\r\nt=0 0\r\n{}{}",
        stream(7000),
        stream(7002)
    );
    let (kind, body) = if head(request).starts_with("INVITE ") {
        ("Content-Type: application/sdp\r\n", sdp.as_str())
    } else {
        ("", "")
    };
    format!(
        "{response}Contact: <sip:{ADDRESS}>;+sip.srs\r\n{kind}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}
