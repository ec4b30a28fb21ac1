//! Packet capture on the bridge: the frames to and from selected hosts.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Instant;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvFlags, recv};
use syscall::{FrameFilter, packet_socket};

use super::{BRIDGE, Net, port};
use crate::wait;

/// A UDP datagram that passed the bridge.
#[derive(Debug, Clone)]
pub struct Frame {
    /// Capture time.
    pub at: Instant,
    /// Source MAC address.
    pub hardware: [u8; 6],
    /// Its source.
    pub from: SocketAddrV4,
    /// Its destination.
    pub to: SocketAddrV4,
    /// The first line, of a SIP message.
    pub sip: Option<String>,
    /// The Call-ID of a SIP message.
    pub call_id: Option<String>,
}

/// An ARP announcement that passed the bridge.
#[derive(Debug, Clone)]
pub struct Announcement {
    /// Capture time.
    pub at: Instant,
    /// Source MAC address.
    pub hardware: [u8; 6],
    /// The address that it claims.
    pub address: Ipv4Addr,
}

type Seen = (Vec<Frame>, Vec<Announcement>);

/// A capture under way.
#[derive(Debug)]
pub struct Capture {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Seen>,
}

impl Capture {
    /// Starts capturing on the bridge ports of these hosts.
    ///
    /// # Panics
    /// When the sockets can't be made.
    pub fn start(net: &Net, hosts: &[&str]) -> Capture {
        let names: Vec<String> = hosts.iter().map(|host| port(host)).collect();
        let sockets: Vec<OwnedFd> = net.on(BRIDGE, || {
            let any = std::net::UdpSocket::bind("0.0.0.0:0").expect("a socket to ask by");
            let socket = |name: &String| {
                let index = rustix::net::netdevice::name_to_index(&any, name)
                    .expect("a port of the bridge");
                let socket =
                    packet_socket(index, FrameFilter::Everything).expect("root may listen");
                syscall::set_receive_buffer(socket.as_fd(), BUFFER).expect("a buffer");
                socket
            };
            names.iter().map(socket).collect()
        });
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let thread = std::thread::spawn(move || {
            let mut seen = Seen::default();
            while !stopped.load(Ordering::Relaxed) {
                read_pending(&sockets, &mut seen);
            }
            seen
        });
        Capture { stop, thread }
    }

    /// Ends it; returns what was seen, in its order.
    ///
    /// # Panics
    /// As its thread did.
    pub fn finish(self) -> Vec<Frame> {
        self.finish_with_announcements().0
    }

    /// The same, and the announcements.
    ///
    /// # Panics
    /// As its thread did.
    pub fn finish_with_announcements(self) -> (Vec<Frame>, Vec<Announcement>) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the capture went on")
    }
}

/// Reads the pending frames, with a short timeout.
fn read_pending(sockets: &[OwnedFd], (frames, announcements): &mut Seen) {
    let mut polled: Vec<_> = sockets
        .iter()
        .map(|socket| PollFd::new(socket, PollFlags::IN))
        .collect();
    if poll(&mut polled, Some(&MOMENT)).is_err() {
        return;
    }
    let mut bytes = [0; LOOK];
    // Under load a socket is never empty, so the sockets take turns, and each frame gets its own time.
    let mut has_read = true;
    while std::mem::take(&mut has_read) {
        for socket in sockets {
            let Ok((length, _)) = recv(socket, &mut bytes, RecvFlags::DONTWAIT) else {
                continue;
            };
            has_read = true;
            let now = wait::now();
            let frame = bytes.get(..length).unwrap_or_default();
            frames.extend(read(now, frame));
            announcements.extend(announcement(now, frame));
        }
    }
}

/// An Ethernet frame with IPv4 and UDP.
fn read(at: Instant, frame: &[u8]) -> Option<Frame> {
    let hardware = frame.get(6..12)?.try_into().ok()?;
    let is_ipv4 = frame.get(12..14) == Some(&[0x08, 0x00]);
    let packet = frame.get(14..)?;
    let is_udp = packet.get(9) == Some(&17);
    if !is_ipv4 || !is_udp {
        return None;
    }
    let length = usize::from(packet.first()? & 0x0f) * 4;
    let datagram = packet.get(length..)?;
    let address = |from: usize, port: usize| {
        let ip: [u8; 4] = packet.get(from..from + 4)?.try_into().ok()?;
        let port = u16::from_be_bytes(datagram.get(port..port + 2)?.try_into().ok()?);
        Some(SocketAddrV4::new(Ipv4Addr::from(ip), port))
    };
    let from = address(12, 0)?;
    let to = address(16, 2)?;
    let payload = datagram.get(8..)?;
    let is_sip = [from.port(), to.port()].contains(&5060);
    let message = String::from_utf8_lossy(if is_sip { payload } else { &[] });
    let sip = message.lines().next().map(str::to_owned);
    let call_id = message
        .lines()
        .find_map(|line| line.strip_prefix("Call-ID: "))
        .map(str::to_owned);
    Some(Frame {
        at,
        hardware,
        from,
        to,
        sip,
        call_id,
    })
}

/// An ARP packet whose sender and target are the same address (RFC 5227 §2.3).
fn announcement(at: Instant, frame: &[u8]) -> Option<Announcement> {
    let sender: [u8; 4] = frame.get(28..32)?.try_into().ok()?;
    let is_one = frame.get(12..14)? == [0x08, 0x06] && frame.get(38..42)? == sender;
    is_one.then_some(Announcement {
        at,
        hardware: frame.get(6..12)?.try_into().ok()?,
        address: sender.into(),
    })
}

const BUFFER: usize = 32 << 20;
const MOMENT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 20_000_000,
};
/// The number of bytes captured per frame: an Ethernet frame.
const LOOK: usize = 1_514;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_read_with_its_first_line_and_call_id() {
        let mut frame = vec![0xff; 6];
        frame.extend([2, 0, 0, 0, 0, 9, 8, 0]);
        // RFC 791: version 4, five words; protocol 17; 10.77.0.1 to 10.77.0.2.
        frame.extend([
            0x45, 0, 0, 0, 0, 0, 0, 0, 64, 17, 0, 0, 10, 77, 0, 1, 10, 77, 0, 2,
        ]);
        // RFC 768: 5060 to 5080.
        frame.extend([0x13, 0xc4, 0x13, 0xd8, 0, 0, 0, 0]);
        frame.extend(b"SIP/2.0 200 OK\r\nCall-ID: a@b\r\nVia: ");
        let read = read(wait::now(), &frame).expect("it is UDP");
        assert_eq!(
            (read.from.to_string(), read.to.to_string()),
            ("10.77.0.1:5060".into(), "10.77.0.2:5080".into())
        );
        assert_eq!(
            (read.hardware, read.sip.as_deref()),
            ([2, 0, 0, 0, 0, 9], Some("SIP/2.0 200 OK"))
        );
        assert_eq!(read.call_id.as_deref(), Some("a@b"));
    }
}
