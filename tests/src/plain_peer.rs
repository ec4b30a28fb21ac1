//! Callers or callees with audio over UDP, for IPv6, which rsip and therefore `peer` can't parse. They accept every
//! re-INVITE, and retransmit nothing.

use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use crate::wait;

const PACKET_TIME: Duration = Duration::from_millis(20);

/// The results of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// Calls that were answered and then ended by BYE.
    pub completed: u64,
    /// RTP packets received.
    pub received: u64,
    /// The longest time between two packets of a call, or between its last packet and its end.
    pub longest_gap: Duration,
}

/// One end of a call.
struct End {
    call_id: String,
    rtp: UdpSocket,
    remote_media: Option<SocketAddr>,
    /// A caller's From and To.
    parties: (String, String),
    /// The other's Contact.
    target: SocketAddr,
    sequence: u16,
    last_packet: Option<Instant>,
    hangs_up_at: Option<Instant>,
}

/// A SIP socket and its calls.
pub struct PlainPeer {
    sip: UdpSocket,
    at: SocketAddr,
    ends: Vec<End>,
    report: Report,
}

impl PlainPeer {
    /// Binds the SIP socket.
    ///
    /// # Panics
    /// When the port is taken.
    pub fn bind(at: SocketAddr) -> PlainPeer {
        PlainPeer {
            sip: bind(at),
            at,
            ends: Vec::new(),
            report: Report::default(),
        }
    }

    /// Places a call, which [`PlainPeer::run`] continues.
    pub fn call(&mut self, target: SocketAddr, from: &str, to: &str) {
        let call_id = format!("plain-{}", self.ends.len());
        let parties = (
            format!("<sip:{from}@{}>;tag={call_id}", self.at),
            format!("<sip:{to}@{target}>"),
        );
        let end = self.end(call_id, parties, target);
        self.request(&end, "INVITE", &format!("{to}@"));
        self.ends.push(end);
    }

    /// Runs until this many calls are completed, or 20 s after they should be. Callers hang up after `hold`.
    pub fn run(mut self, calls: u64, hold: Duration) -> Report {
        let mut due = wait::now();
        let mut buffer = [0; 4096];
        let deadline = due + hold + Duration::from_secs(20);
        while self.report.completed < calls && wait::now() < deadline {
            while let Ok((length, source)) = self.sip.recv_from(&mut buffer) {
                self.receive(&String::from_utf8_lossy(&buffer[..length]), source, hold);
            }
            let now = wait::now();
            for end in &mut self.ends {
                end.exchange_audio(now, &mut self.report);
            }
            for at in 0..self.ends.len() {
                if self.ends[at]
                    .hangs_up_at
                    .take_if(|time| *time <= now)
                    .is_some()
                {
                    self.request(&self.ends[at], "BYE", "");
                }
            }
            due += PACKET_TIME;
            wait::pass(due.saturating_duration_since(wait::now()));
        }
        self.report
    }

    fn end(&self, call_id: String, parties: (String, String), target: SocketAddr) -> End {
        let rtp = bind((self.at.ip(), 0).into());
        End {
            call_id,
            rtp,
            remote_media: None,
            parties,
            target,
            sequence: 0,
            last_packet: None,
            hangs_up_at: None,
        }
    }

    fn receive(&mut self, message: &str, source: SocketAddr, hold: Duration) {
        let call_id = after(message, "\nCall-ID: ");
        let is_ok = message.starts_with("SIP/2.0 200");
        let is_invite = after(message, "\nCSeq: ").ends_with("INVITE");
        let mut end = match self.ends.iter().position(|end| end.call_id == call_id) {
            Some(at) => self.ends.swap_remove(at),
            None if message.starts_with("INVITE") => {
                self.end(call_id.to_owned(), Default::default(), source)
            }
            None => return,
        };
        let media = after(message, "\nc=IN IP")
            .get(2..)
            .and_then(|text| text.parse::<std::net::IpAddr>().ok());
        let port = after(message, "\nm=audio ")
            .split(' ')
            .next()
            .and_then(|text| text.parse::<u16>().ok());
        if let Some(media) = media.zip(port) {
            let contact = after(message, "\nContact: <sip:")
                .split(['>', ';'])
                .next()
                .unwrap_or_default();
            let contact = contact.rsplit('@').next().unwrap_or_default();
            end.target = contact
                .parse()
                .or_else(|_| format!("{contact}:5060").parse())
                .expect("an address");
            end.remote_media = Some(media.into());
        }
        if is_ok && is_invite {
            after(message, "\nTo: ").clone_into(&mut end.parties.1);
            end.hangs_up_at.get_or_insert(wait::now() + hold);
            self.request(&end, "ACK", "");
        } else if !message.starts_with("SIP/") && !message.starts_with("ACK") {
            let to = after(message, "\nTo: ");
            let tag = if to.contains(";tag=") {
                ""
            } else {
                ";tag=callee"
            };
            let copy =
                |name: &str| format!("{name}: {}\r\n", after(message, &format!("\n{name}: ")));
            let copied = ["Via", "From", "Call-ID", "CSeq"].map(copy).concat();
            self.send(
                &end,
                &format!("SIP/2.0 200 OK\r\n{copied}To: {to}{tag}\r\n"),
                is_invite,
                source,
            );
        }
        if after(message, "\nCSeq: ").ends_with("BYE") {
            end.close_gap(wait::now(), &mut self.report);
            self.report.completed += u64::from(is_ok || message.starts_with("BYE"));
        } else {
            self.ends.push(end);
        }
    }

    fn request(&self, end: &End, method: &str, user: &str) {
        let End {
            call_id,
            parties: (from, to),
            target,
            ..
        } = end;
        let at = self.at;
        let cseq = if method == "BYE" { 2 } else { 1 };
        let head = format!(
            "{method} sip:{user}{target} SIP/2.0\r\nVia: SIP/2.0/UDP {at};branch=z9hG4bK{call_id}{method}\r\n\
             Max-Forwards: 70\r\nFrom: {from}\r\nTo: {to}\r\nCall-ID: {call_id}\r\nCSeq: {cseq} {method}\r\n"
        );
        self.send(end, &head, method == "INVITE", *target);
    }

    fn send(&self, end: &End, head: &str, has_sdp: bool, to: SocketAddr) {
        let at = self.at;
        let port = end.rtp.local_addr().expect("it is bound").port();
        let address = format!("IN IP{} {}", if at.is_ipv4() { 4 } else { 6 }, at.ip());
        let sdp = format!(
            "v=0\r\no=- 1 1 {address}\r\ns=-\r\nc={address}\r\nt=0 0\r\nm=audio {port} RTP/AVP 8\r\n"
        );
        let (kind, body) = if has_sdp {
            ("Content-Type: application/sdp\r\n", sdp.as_str())
        } else {
            ("", "")
        };
        let message = format!(
            "{head}Contact: <sip:plain@{at}>\r\n{kind}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.sip
            .send_to(message.as_bytes(), to)
            .expect("there is a route");
    }
}

impl End {
    fn close_gap(&mut self, now: Instant, report: &mut Report) {
        let last = self.last_packet.replace(now).unwrap_or(now);
        report.longest_gap = report.longest_gap.max(now - last);
    }

    /// Counts the packets that have arrived, and sends one.
    fn exchange_audio(&mut self, now: Instant, report: &mut Report) {
        while self.rtp.recv(&mut [0; 256]).is_ok() {
            report.received += 1;
            self.close_gap(now, report);
        }
        let Some(remote) = self.remote_media else {
            return;
        };
        self.sequence += 1;
        let sequence = self.sequence.to_be_bytes();
        let timestamp = (u32::from(self.sequence) * 160).to_be_bytes();
        let packet = [
            &[0x80, 8],
            &sequence[..],
            &timestamp,
            &[0, 0, 0, 1],
            &[0xd5; 160],
        ]
        .concat();
        self.rtp.send_to(&packet, remote).expect("there is a route");
    }
}

/// A socket that does not block.
///
/// # Panics
/// When the port is taken.
pub fn bind(at: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind(at).expect("the port is free");
    socket.set_nonblocking(true).expect("it is open");
    socket
}

/// The rest of the first line that has this text.
pub fn after<'a>(message: &'a str, start: &str) -> &'a str {
    message
        .split_once(start)
        .and_then(|(_, rest)| rest.lines().next())
        .unwrap_or_default()
}
