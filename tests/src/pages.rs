//! A web server with pages that a test gives it: certificates, names.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use crate::wait;

/// The response for a path: status with extra header lines, and body. `None`: the server never responds.
pub type Page = Option<(String, String)>;

/// A server, which ends when this is dropped.
#[derive(Debug)]
pub struct Pages {
    at: SocketAddr,
    asked: Arc<Mutex<Vec<String>>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Pages {
    /// A server at an address of the test's own.
    ///
    /// # Panics
    /// When the port is taken.
    pub fn start(at: SocketAddr, page: impl Fn(&str) -> Page + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind(at).expect("the port is free");
        let (asked, stop): (Arc<Mutex<Vec<String>>>, Arc<AtomicBool>) = Default::default();
        let into = asked.clone();
        let is_over = stop.clone();
        let page = Arc::new(page);
        let thread = thread::spawn(move || {
            for stream in listener.incoming() {
                if is_over.load(Ordering::Relaxed) {
                    return;
                }
                let into = into.clone();
                let page = page.clone();
                // Errors from a disconnecting client do not matter.
                thread::spawn(move || stream.and_then(|stream| serve(stream, &*page, &into)));
            }
        });
        Self {
            at,
            asked,
            stop,
            thread: Some(thread),
        }
    }

    /// The paths that were asked for so far, in their order.
    pub fn requested_paths(&self) -> Vec<String> {
        self.asked
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        // The thread is blocked until the next connection, and releases the port when it ends.
        let _ = TcpStream::connect(self.at);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn serve(
    stream: TcpStream,
    page: &dyn Fn(&str) -> Page,
    into: &Mutex<Vec<String>>,
) -> io::Result<()> {
    stream.set_read_timeout(Some(wait::DEADLINE))?;
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    let path = head.split(' ').nth(1).unwrap_or_default().to_owned();
    into.lock()
        .unwrap_or_else(PoisonError::into_inner)
        .push(path.clone());
    let Some((status, body)) = page(&path) else {
        // Until the client gives up.
        return reader.read(&mut [0]).map(drop);
    };
    let length = body.len();
    let answer =
        format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}");
    reader.get_mut().write_all(answer.as_bytes())
}
