//! A webhook receiver that records each POST, and can be made to fail.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use crate::wait;

/// An accepted request.
#[derive(Debug, Clone)]
pub struct Posted {
    /// Its header section, in lower case.
    pub head: String,
    /// Its body.
    pub body: String,
}

/// Chooses the server's behaviour for the nth POST, counted from 0.
pub type Manners = fn(usize) -> Behaviour;

/// The server's behaviour for one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behaviour {
    /// Accept it and respond 200.
    Take,
    /// Answered 503.
    Refuse,
    /// Answered 429, with a `Retry-After` of 3 seconds.
    Throttle,
    /// The connection ends in the middle of the body.
    Break,
    /// Accept it and never respond.
    Swallow,
}

/// A server, which ends when this is dropped.
#[derive(Debug)]
pub struct Webhook {
    at: SocketAddr,
    taken: Arc<Mutex<Vec<Posted>>>,
    stop: Arc<AtomicBool>,
}

impl Webhook {
    /// A server at an address of the test's own.
    ///
    /// # Panics
    /// When the port is taken.
    pub fn start(at: SocketAddr, manners: Manners) -> Self {
        let listener = TcpListener::bind(at).expect("the port is free");
        let (taken, stop): (Arc<Mutex<Vec<Posted>>>, Arc<AtomicBool>) = Default::default();
        let into = taken.clone();
        let is_over = stop.clone();
        thread::spawn(move || {
            let mut posts = 0..;
            for stream in listener.incoming() {
                if is_over.load(Ordering::Relaxed) {
                    return;
                }
                let manner = || posts.next().map_or(Behaviour::Take, manners);
                // Errors from a disconnecting client do not matter.
                let _ = stream.and_then(|stream| serve(stream, manner, &into));
            }
        });
        Self { at, taken, stop }
    }

    /// The requests accepted so far, in order.
    pub fn accepted(&self) -> Vec<Posted> {
        self.taken
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Discards the accepted requests.
    pub fn clear(&self) {
        self.taken
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
    }
}

impl Drop for Webhook {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        // The thread is blocked until the next connection.
        let _ = TcpStream::connect(self.at);
    }
}

fn serve(
    stream: TcpStream,
    manner: impl FnOnce() -> Behaviour,
    into: &Mutex<Vec<Posted>>,
) -> io::Result<()> {
    stream.set_read_timeout(Some(wait::DEADLINE))?;
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    let head = head.to_ascii_lowercase();
    if !head.starts_with("post ") {
        // A reachability probe.
        return answer(reader.get_mut(), "405 Method Not Allowed");
    }
    let manner = manner();
    let length = head
        .split("content-length: ")
        .nth(1)
        .and_then(|rest| rest.lines().next()?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    if manner == Behaviour::Break {
        let half = body.len() / 2;
        return reader.read_exact(body.get_mut(..half).unwrap_or_default());
    }
    reader.read_exact(&mut body)?;
    if ![Behaviour::Refuse, Behaviour::Throttle].contains(&manner) {
        let body = String::from_utf8_lossy(&body).into_owned();
        into.lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(Posted { head, body });
    }
    let status = match manner {
        Behaviour::Take => "200 OK",
        Behaviour::Refuse => "503 Service Unavailable",
        Behaviour::Throttle => "429 Too Many Requests\r\nRetry-After: 3",
        Behaviour::Break | Behaviour::Swallow => return Ok(()),
    };
    answer(reader.get_mut(), status)
}

fn answer(stream: &mut TcpStream, status: &str) -> io::Result<()> {
    let head = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes())
}
