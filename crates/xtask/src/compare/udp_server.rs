//! The thread of a scripted peer.

use std::net::{SocketAddr, UdpSocket};
use std::thread;
use std::time::Duration;

use crate::shell::Failure;

/// Responds to each datagram with what `respond` returns, until the side ends.
pub fn start(
    address: &str,
    respond: impl Fn(&[u8], SocketAddr) -> Option<Vec<u8>> + Send + 'static,
) -> Result<(), Failure> {
    start_slow(address, Duration::ZERO, respond)
}

/// The same, but each response takes this long. Requests do not wait for each other.
pub fn start_slow(
    address: &str,
    delay: Duration,
    respond: impl Fn(&[u8], SocketAddr) -> Option<Vec<u8>> + Send + 'static,
) -> Result<(), Failure> {
    let socket = UdpSocket::bind(address).map_err(|error| Failure::Precondition {
        step: format!("listening at {address}"),
        result: error.to_string(),
    })?;
    thread::spawn(move || {
        let mut datagram = vec![0; 65_535];
        thread::scope(|scope| {
            while let Ok((length, source)) = socket.recv_from(&mut datagram) {
                let Some(response) = respond(&datagram[..length], source) else {
                    continue;
                };
                let socket = &socket;
                scope.spawn(move || {
                    thread::sleep(delay);
                    // The node may have ended.
                    let _ = socket.send_to(&response, source);
                });
            }
        });
    });
    Ok(())
}
