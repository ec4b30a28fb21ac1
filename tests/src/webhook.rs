//! A web server that takes what is posted to it, and fails at times.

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
pub type Manners = fn(usize) -> Manner;

/// The server's behaviour for one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manner {
    /// Accept it and respond 200.
    Take,
    /// Answered 503.
    Refuse,
    /// Answered 429, with a `Retry-After` of 3 seconds.
    Throttle,
    /// The connection ends in the middle of the body.
    Break,
    /// Taken, and never answered.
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
        let (into, is_over) = (taken.clone(), stop.clone());
        thread::spawn(move || {
            let mut posts = 0..;
            for stream in listener.incoming() {
                if is_over.load(Ordering::Relaxed) {
                    return;
                }
                let manner = || posts.next().map_or(Manner::Take, manners);
                // A client that goes away has its own reasons.
                let _ = stream.and_then(|stream| serve(stream, manner, &into));
            }
        });
        Self { at, taken, stop }
    }

    /// The requests accepted so far, in order.
    pub fn taken(&self) -> Vec<Posted> {
        self.taken
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Begins anew: what was taken is gone.
    pub fn forget(&self) {
        self.taken
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
    }
}

impl Drop for Webhook {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        // The thread waits for one more.
        let _ = TcpStream::connect(self.at);
    }
}

fn serve(
    stream: TcpStream,
    manner: impl FnOnce() -> Manner,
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
    if manner == Manner::Break {
        let half = body.len() / 2;
        return reader.read_exact(body.get_mut(..half).unwrap_or_default());
    }
    reader.read_exact(&mut body)?;
    if ![Manner::Refuse, Manner::Throttle].contains(&manner) {
        let body = String::from_utf8_lossy(&body).into_owned();
        into.lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(Posted { head, body });
    }
    let status = match manner {
        Manner::Take => "200 OK",
        Manner::Refuse => "503 Service Unavailable",
        Manner::Throttle => "429 Too Many Requests\r\nRetry-After: 3",
        Manner::Break | Manner::Swallow => return Ok(()),
    };
    answer(reader.get_mut(), status)
}

fn answer(stream: &mut TcpStream, status: &str) -> io::Result<()> {
    let head = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes())
}
