//! Registers an account before a run's calls and unregisters it after them (RFC 3261 §10.2).

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use crate::digest::Account;
use crate::load::LoadError;
use crate::message::{Message, Method};
use crate::writer::Request;

/// A binding that routes the account's calls to this run.
pub(crate) struct Registration<'a> {
    account: &'a Account,
    target: SocketAddr,
    listen: SocketAddr,
    run: u32,
    cseq: u32,
}

impl<'a> Registration<'a> {
    /// Calls to the account come to `listen` from now on.
    ///
    /// # Errors
    /// The target does not answer, or refuses.
    pub fn open(
        account: &'a Account,
        target: SocketAddr,
        listen: SocketAddr,
        run: u32,
    ) -> Result<Registration<'a>, LoadError> {
        let mut registration = Registration {
            account,
            target,
            listen,
            run,
            cseq: 0,
        };
        registration.ask(EXPIRES)?;
        Ok(registration)
    }

    /// Removes the binding.
    ///
    /// # Errors
    /// As [`Registration::open`].
    pub fn close(mut self) -> Result<(), LoadError> {
        self.ask(0)
    }

    fn ask(&mut self, expires: u32) -> Result<(), LoadError> {
        let socket = UdpSocket::bind(self.listen)?;
        socket.connect(self.target)?;
        let mut answer = self.exchange(&socket, expires, None)?;
        let line = self
            .account
            .answer(&answer, Method::Register, &self.registrar());
        if let Some(line) = line {
            answer = self.exchange(&socket, expires, Some(&line))?;
        }
        match answer.status() {
            Some(200..=299) => Ok(()),
            status => Err(LoadError::Unregistered(status.unwrap_or_default())),
        }
    }

    fn registrar(&self) -> String {
        format!("sip:{}", self.target)
    }

    /// Sends a REGISTER and retransmits it until a final response arrives (RFC 3261 §17.1.2.2).
    fn exchange(
        &mut self,
        socket: &UdpSocket,
        expires: u32,
        credentials: Option<&str>,
    ) -> Result<Message, LoadError> {
        self.cseq += 1;
        let run = self.run;
        let user = &self.account.username;
        let listen = self.listen;
        let who = format!("<sip:{user}@{}>", self.target);
        let expires = format!("Expires: {expires}");
        let bytes = Request {
            method: Method::Register,
            uri: &self.registrar(),
            via: &format!("SIP/2.0/UDP {listen};rport;branch="),
            branch: &format!("z9hG4bKr{run:08x}-{}", self.cseq),
            routes: &[],
            record_routes: &[],
            lines: &[&[expires.as_str()], credentials.as_slice()].concat(),
            from: &format!("{who};tag=r{run:08x}"),
            to: &who,
            call_id: &format!("r{run:08x}@{}", listen.ip()),
            cseq: self.cseq,
            contact: Some(&format!("sip:{user}@{listen}")),
            sdp: None,
        }
        .write();
        let mut pause = T1;
        let mut buffer = vec![0; 65_535];
        for _ in 0..TRIES {
            socket.send(&bytes)?;
            socket.set_read_timeout(Some(pause))?;
            pause = (pause * 2).min(T2);
            while let Some(length) = received_length(socket.recv(&mut buffer))? {
                let answer = Message::read(buffer.get(..length).unwrap_or_default());
                let Ok(answer) = answer else { continue };
                if answer.cseq == (self.cseq, Method::Register) && answer.status() >= Some(200) {
                    return Ok(answer);
                }
            }
        }
        Err(LoadError::Unregistered(408))
    }
}

/// The length received, or `None` on a timeout or a closed port, which may still open.
fn received_length(received: io::Result<usize>) -> io::Result<Option<usize>> {
    use io::ErrorKind::{ConnectionRefused, TimedOut, WouldBlock};
    match received {
        Ok(length) => Ok(Some(length)),
        Err(error) if [WouldBlock, TimedOut, ConnectionRefused].contains(&error.kind()) => Ok(None),
        Err(error) => Err(error),
    }
}

/// RFC 3261 §17.1.1.1.
const T1: Duration = Duration::from_millis(500);
const T2: Duration = Duration::from_secs(4);
/// Transmissions of a request; together they wait 64·T1.
const TRIES: u32 = 11;
/// The expiry that nodes usually grant. It is not refreshed, so a longer run stops receiving calls.
const EXPIRES: u32 = 3_600;
