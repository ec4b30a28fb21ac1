//! Clients that read records and keep none.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::fs::{Advice, fadvise};
use tests::wait;

/// Reads a response to its end or until `is_over`; returns the number of bytes read.
///
/// # Errors
/// When the node can't be reached or answers with an error.
pub fn read(http: SocketAddr, path: &str, is_over: &AtomicBool) -> io::Result<u64> {
    let mut stream = TcpStream::connect(http)?;
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\n\r\n"
    )?;
    let mut piece = vec![0; 64 << 10];
    let mut bytes = 0;
    while !is_over.load(Ordering::Relaxed) {
        let count = stream.read(&mut piece)?;
        let read = piece.get(..count).unwrap_or_default();
        if bytes == 0 && !read.starts_with(b"HTTP/1.1 200") {
            return Err(io::Error::other(String::from_utf8_lossy(read).into_owned()));
        }
        if count == 0 {
            break;
        }
        bytes += count as u64;
    }
    Ok(bytes)
}

/// Polls the node's liveness; returns the latency of each response in milliseconds.
pub fn probe(http: SocketAddr, is_over: &AtomicBool) -> Vec<f64> {
    let mut waits = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let began = wait::now();
        if read(http, "/livez", &AtomicBool::new(false)).is_ok() {
            waits.push(began.elapsed().as_secs_f64() * 1_000.0);
        }
        wait::pass(Duration::from_millis(20));
    }
    waits
}

/// Evicts a directory's files from the page cache, so that they are read from disk.
pub fn evict_page_cache(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if let Ok(file) = File::open(entry.path()) {
            // Dirty pages would stay cached.
            let _ = file.sync_data();
            let _ = fadvise(&file, 0, None, Advice::DontNeed);
        }
    }
}
