//! A called SIP party over UDP, which notes where its calls come from. It is the same for both sides, whatever their release.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};

use super::udp_server;
use crate::shell::Failure;

/// A party that serves until the side ends. It accepts every request but an INVITE.
#[derive(Debug)]
pub struct Party {
    attempts: Arc<Mutex<Attempts>>,
}

#[derive(Debug, Default)]
struct Attempts {
    /// The top Via of each INVITE, which its retransmissions share.
    seen: BTreeSet<String>,
    sources: Vec<IpAddr>,
}

impl Party {
    /// Listens at port 5060. `status` chooses the response to an INVITE by its source; `None` is silence.
    pub fn start(
        ip: &str,
        status: impl Fn(IpAddr) -> Option<u16> + Send + 'static,
    ) -> Result<Self, Failure> {
        let attempts: Arc<Mutex<Attempts>> = Arc::default();
        let party = Self {
            attempts: attempts.clone(),
        };
        let ip = ip.to_owned();
        udp_server::start(
            &format!("{ip}:5060"),
            move |datagram, source: SocketAddr| {
                let request = str::from_utf8(datagram).ok()?;
                let status = match request.split(' ').next()? {
                    "ACK" | "SIP/2.0" => return None,
                    "INVITE" if !header(request, "To")?.contains(";tag=") => {
                        let mut attempts = lock(&attempts);
                        if attempts.seen.insert(header(request, "Via")?.to_owned()) {
                            attempts.sources.push(source.ip());
                        }
                        status(source.ip())?
                    }
                    _ => 200,
                };
                Some(response(request, status, &ip).into_bytes())
            },
        )?;
        Ok(party)
    }

    /// A party that answers every call.
    pub fn answering(ip: &str) -> Result<Self, Failure> {
        Self::start(ip, |_| Some(200))
    }

    /// The source of each call attempt since the last time. Retransmissions do not count, so this does not depend on timing.
    pub fn take_attempts(&self) -> Vec<IpAddr> {
        std::mem::take(&mut lock(&self.attempts).sources)
    }
}

fn lock(attempts: &Mutex<Attempts>) -> MutexGuard<'_, Attempts> {
    attempts.lock().expect("no holder of this lock panics")
}

fn header<'a>(request: &'a str, name: &str) -> Option<&'a str> {
    request
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// RFC 3261 §8.2.6.
fn response(request: &str, status: u16, ip: &str) -> String {
    let mut lines = vec![format!("SIP/2.0 {status} Compared")];
    for line in request.lines().take_while(|line| !line.is_empty()) {
        match line.split(':').next() {
            Some("To") if !line.contains(";tag=") => lines.push(format!("{line};tag=party")),
            Some("Via" | "From" | "To" | "Call-ID" | "CSeq") => lines.push(line.to_owned()),
            Some("Contact" | "Expires") if request.starts_with("REGISTER") => {
                lines.push(line.to_owned());
            }
            _ => {}
        }
    }
    let mut body = String::new();
    match status {
        200 if request.starts_with("INVITE") => {
            lines.push(format!("Contact: <sip:{ip}:5060>"));
            lines.push("Content-Type: application/sdp".to_owned());
            body = format!(
                "v=0\r\no=- 1 1 IN IP4 {ip}\r\ns=-\r\nc=IN IP4 {ip}\r\nt=0 0\r\nm=audio 50000 RTP/AVP 0 8\r\n"
            );
        }
        401 => lines.push(format!("WWW-Authenticate: {CHALLENGE}")),
        407 => lines.push(format!("Proxy-Authenticate: {CHALLENGE}")),
        _ => {}
    }
    lines.push(format!("Content-Length: {}", body.len()));
    format!("{}\r\n\r\n{body}", lines.join("\r\n"))
}

const CHALLENGE: &str = r#"Digest realm="party", nonce="compared""#;
