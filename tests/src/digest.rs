//! A minimal SIP device over UDP with digest credentials.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use simulation::agent::credentials;

use crate::wait;

/// One account at one socket.
#[derive(Debug)]
pub struct Device {
    socket: UdpSocket,
    at: SocketAddr,
    username: String,
    password: String,
}

impl Device {
    /// Binds a device to `at`.
    ///
    /// # Panics
    /// When the address is not free.
    pub fn new(at: SocketAddr, username: &str, password: &str) -> Self {
        let socket = UdpSocket::bind(at).expect("the device's address is free");
        socket
            .set_nonblocking(true)
            .expect("a socket need not block");
        Self {
            socket,
            at,
            username: username.to_owned(),
            password: password.to_owned(),
        }
    }

    /// Its address.
    pub fn at(&self) -> SocketAddr {
        self.at
    }

    /// Sends a request: its method, the user that it is for, its name, its CSeq, further lines.
    ///
    /// # Panics
    /// When it can't be sent.
    pub fn send(
        &self,
        to: SocketAddr,
        method: &str,
        user: &str,
        name: &str,
        cseq: u32,
        lines: &str,
    ) {
        let at = self.at;
        let caller = &self.username;
        let uri = if method == "REGISTER" {
            REALM.to_owned()
        } else {
            format!("{user}@{REALM}")
        };
        let message = format!(
            "{method} sip:{uri} SIP/2.0\r\nVia: SIP/2.0/UDP {at};branch=z9hG4bK-{name}-{cseq}\r\nMax-Forwards: 70\r\n\
             From: <sip:{caller}@{REALM}>;tag=t-{name}\r\nTo: <sip:{user}@{REALM}>\r\nCall-ID: {name}@{at}\r\n\
             CSeq: {cseq} {method}\r\nContact: <sip:{caller}@{at}>\r\n{lines}Content-Length: 0\r\n\r\n"
        );
        self.socket.send_to(message.as_bytes(), to).expect("sent");
    }

    /// The next message that begins with `start`; others are skipped.
    ///
    /// # Panics
    /// When none comes.
    pub fn expect(&self, start: &str) -> String {
        self.receive(start, wait::DEADLINE)
            .unwrap_or_else(|others| {
                assert!(start.is_empty(), "no {start:?}, only {others:#?}");
                String::new()
            })
    }

    /// The next message that begins with `start`, if it arrives in time.
    ///
    /// # Errors
    /// On timeout, the messages received instead.
    pub fn receive(&self, start: &str, within: Duration) -> Result<String, Vec<String>> {
        let mut others = Vec::new();
        let mut buffer = vec![0; 65_536];
        let received = wait::within(within, || {
            let (length, _) = self.socket.recv_from(&mut buffer).ok()?;
            let text =
                String::from_utf8_lossy(buffer.get(..length).unwrap_or_default()).into_owned();
            if text.starts_with(start) {
                return Some(text);
            }
            others.push(text);
            None
        });
        received.ok_or(others)
    }

    /// The line that answers a challenge, as the `count`th use of its nonce.
    ///
    /// # Panics
    /// When the message is no challenge.
    pub fn answer(&self, challenge: &str, method: &str, count: u32) -> String {
        let (challenge_field, credentials_field) = match method {
            "REGISTER" => ("WWW-Authenticate: ", "Authorization"),
            _ => ("Proxy-Authenticate: ", "Proxy-Authorization"),
        };
        let line = challenge
            .lines()
            .find_map(|line| line.strip_prefix(challenge_field))
            .expect("a challenge");
        let uri = format!("sip:{REALM}");
        format!(
            "{credentials_field}: {}\r\n",
            credentials(
                line,
                (&self.username, &self.password),
                (method, &uri),
                count
            )
        )
    }
}

/// The domain of every node that the tests start.
const REALM: &str = "banyan.test";
