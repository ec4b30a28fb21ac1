//! An unknown source, whose address matches no trunk or gateway. It sends requests and junk at random times.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use machine::{Instant, Rng};

use crate::world::World;
use crate::world::plan::accounts::stranger as at;
use crate::world::process::Process;

/// The number that it calls.
pub const NUMBER: &str = "+32470999999";

/// Schedules its messages to these cluster addresses.
pub(super) fn schedule_messages(servers: &[SocketAddr], world: &World, mut rng: Rng) {
    let process = Process::of_peers();
    for number in 0..20 + rng.below(40) {
        let when = Instant::ZERO + Duration::from_millis(1_000 + rng.below(24_000));
        let Some(server) = servers
            .get(rng.below(servers.len() as u64) as usize)
            .copied()
        else {
            return;
        };
        let bytes = draw_message(number, server, &mut rng);
        let wire = world.wire.clone();
        let process = process.clone();
        let sender = wire.clone();
        wire.schedule(
            when,
            Box::new(move || sender.send(&process, at(), server, bytes)),
        );
    }
}

/// Builds one of its messages.
fn draw_message(number: u64, server: SocketAddr, rng: &mut Rng) -> Bytes {
    let method = match rng.below(6) {
        0 | 1 => "INVITE",
        2 => "REGISTER",
        3 => "OPTIONS",
        4 => "BYE",
        _ => {
            let junk: Vec<u8> = (0..rng.below(200)).map(|_| rng.below(256) as u8).collect();
            return junk.into();
        }
    };
    let from = at();
    // The BYE names a dialog that never existed.
    let tag = if method == "BYE" { ";tag=none" } else { "" };
    // Sometimes use a real account name with a wrong digest.
    let credentials = match (method, rng.below(2)) {
        ("REGISTER" | "INVITE", 0) => {
            "Authorization: Digest username=\"desk-1\", realm=\"sim.example\", nonce=\"00\", uri=\"sip:sim.example\", \
             response=\"00000000000000000000000000000000\", algorithm=MD5, qop=auth, nc=00000001, cnonce=\"x\"\r\n"
        }
        _ => "",
    };
    format!(
        "{method} sip:{NUMBER}@{server} SIP/2.0\r\nVia: SIP/2.0/UDP {from};branch=z9hG4bKstranger{number}\r\n\
         Max-Forwards: 70\r\nFrom: <sip:{NUMBER}@{from}>;tag=s{number}\r\nTo: <sip:{NUMBER}@{server}>{tag}\r\n\
         Call-ID: stranger-{number}\r\nCSeq: 1 {method}\r\nContact: <sip:s@{from}>\r\n{credentials}Content-Length: 0\r\n\r\n"
    )
    .into_bytes()
    .into()
}
