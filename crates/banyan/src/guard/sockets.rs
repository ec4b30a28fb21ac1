//! Keeps the sockets of a killed server open until the guard has removed its virtual IPs.
//!
//! Otherwise the FIN of each connection leaves at once. A PBX then reconnects to the same machine, is reset there, and
//! waits long before it tries again: Asterisk for a minute. Without a FIN, the successor's reset makes it reconnect.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};
use std::process::{ChildStdin, ChildStdout};
use std::sync::OnceLock;
use std::time::Duration;

use syscall::{DescriptorHolder, LastExchange};

use super::protocol::Order;

/// A socket whose name is taken until all other descriptors of this server are closed.
static MARKER: OnceLock<UnixDatagram> = OnceLock::new();

/// Waits until the sockets and files of the last server with this cluster address are closed. If that server still
/// runs, the wait ends, and the first port that is taken says so.
pub(crate) async fn await_predecessor(listen: SocketAddr) {
    let Ok(name) = net::SocketAddr::from_abstract_name(format!("banyan/{listen}")) else {
        return;
    };
    for _ in 0..ATTEMPTS {
        match UnixDatagram::bind_addr(&name) {
            Ok(marker) => {
                MARKER.get_or_init(|| marker);
                return;
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                tokio::time::sleep(RETRY).await
            }
            Err(_) => return,
        }
    }
}

/// Starts the process that keeps the sockets open for the guard at these pipes.
pub(super) fn hold(orders: &ChildStdin, reports: &ChildStdout) -> io::Result<DescriptorHolder> {
    let marker = MARKER
        .get()
        .ok_or_else(|| io::Error::other("no abstract Unix socket could be bound"))?;
    let mut request = serde_json::to_vec(&Order::Ended)?;
    request.push(b'\n');
    DescriptorHolder::start(LastExchange {
        request,
        requests: orders.as_fd().try_clone_to_owned()?,
        replies: reports.as_fd().try_clone_to_owned()?,
        closed_last: marker.as_fd(),
    })
}

const RETRY: Duration = Duration::from_millis(10);
const ATTEMPTS: u32 = 300;
