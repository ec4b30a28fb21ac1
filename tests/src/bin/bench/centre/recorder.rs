//! A SIPREC recorder that accepts each session and only counts its packets.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use tests::wait;

/// The recorder. Its thread ends when this is dropped.
pub(super) struct Recorder {
    packets: Arc<AtomicU64>,
}

impl Recorder {
    pub(super) fn start(at: SocketAddr) -> io::Result<Recorder> {
        let sip = UdpSocket::bind(at)?;
        let rtp = UdpSocket::bind((at.ip(), 0))?;
        sip.set_nonblocking(true)?;
        rtp.set_nonblocking(true)?;
        let media = rtp.local_addr()?;
        let packets = Arc::new(AtomicU64::new(0));
        let counter = Arc::downgrade(&packets);
        thread::spawn(move || {
            let mut buffer = vec![0; 65_536];
            while let Some(counter) = counter.upgrade() {
                while let Ok((length, source)) = sip.recv_from(&mut buffer) {
                    let request = String::from_utf8_lossy(&buffer[..length]);
                    if !request.starts_with("ACK") {
                        // The node repeats a request whose response is lost.
                        let _ = sip.send_to(accept(&request, at, media).as_bytes(), source);
                    }
                }
                while rtp.recv(&mut buffer).is_ok() {
                    counter.fetch_add(1, Ordering::Relaxed);
                }
                wait::pass(Duration::from_millis(2));
            }
        });
        Ok(Recorder { packets })
    }

    /// The number of RTP packets received.
    pub(super) fn packets(&self) -> u64 {
        self.packets.load(Ordering::Relaxed)
    }
}

/// The 200 for a request. That for an INVITE takes two streams of PCMA at `media`.
fn accept(request: &str, at: SocketAddr, media: SocketAddr) -> String {
    let mut response = "SIP/2.0 200 OK\r\n".to_owned();
    for line in request.lines().take_while(|line| !line.is_empty()) {
        let name = line.split(':').next().unwrap_or_default();
        if ["Via", "From", "To", "Call-ID", "CSeq"].contains(&name) {
            response += line;
            if name == "To" && !line.contains(";tag=") {
                response += ";tag=recorder";
            }
            response += "\r\n";
        }
    }
    let mut body = String::new();
    if request.starts_with("INVITE") {
        let (ip, port) = (media.ip(), media.port());
        let stream =
            |label| format!("m=audio {port} RTP/AVP 8\r\na=recvonly\r\na=label:{label}\r\n");
        body = format!(
            "v=0\r\no=- 1 1 IN IP4 {ip}\r\ns=-\r\nc=IN IP4 {ip}\r\nt=0 0\r\n{}{}",
            stream(1),
            stream(2)
        );
        response += "Content-Type: application/sdp\r\n";
    }
    format!(
        "{response}Contact: <sip:recorder@{at}>;+sip.srs\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}
