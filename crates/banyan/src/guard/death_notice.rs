//! The notice that a server process has ended, sent by its guard to the other nodes.
//!
//! It uses TCP, on the port number of the node's UDP links: a guard must not depend on what made its server fail.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use cluster::link::{DeathNotice, NoticeSubject};
use node::NodeHandle;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use super::protocol::Life;
use crate::failure::{Failure, Result};

/// Sends the notice to all peers, retrying until a deadline.
#[allow(clippy::disallowed_methods)] // a guard lives in real time
pub(super) fn send_to_peers(life: &Life) {
    let deadline = Instant::now() + SEND_MAX;
    let senders = life.peers.iter().map(|peer| {
        let peer = *peer;
        let notices = life.notices.clone();
        thread::spawn(move || {
            while !try_forms(peer, &notices) && Instant::now() < deadline {
                thread::sleep(RETRY_INTERVAL);
            }
        })
    });
    // Peers that were not reached detect the failure by timeout.
    let senders: Vec<_> = senders.collect();
    for sender in senders {
        let _ = sender.join();
    }
}

/// Sends each form of the notice until the peer acknowledges one. Returns whether it has.
fn try_forms(peer: SocketAddr, notices: &[Vec<u8>]) -> bool {
    for notice in notices {
        if send_notice(peer, notice).is_ok() {
            return true;
        }
    }
    false
}

fn send_notice(peer: SocketAddr, notice: &[u8]) -> io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&peer, IO_TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.write_all(notice)?;
    stream.read_exact(&mut [0; 1])
}

/// Binds the port on which notices are received.
///
/// # Errors
/// It is in use.
pub(crate) async fn bind(at: SocketAddr) -> Result<TcpListener> {
    let listener = TcpListener::bind(at).await;
    listener.map_err(|error| {
        Failure::General(format!(
            "cannot listen for the guards of other nodes on tcp://{at}: {error}; {}",
            node::bind_advice(&error, "cluster.listen")
        ))
    })
}

/// Receives notices from the guards of other nodes, and passes the connections of joining machines to `on_tls`. Never
/// returns.
pub(crate) async fn receive_notices(
    listener: TcpListener,
    keys: Arc<[[u8; 32]]>,
    node: NodeHandle,
    on_tls: impl FnOnce(NodeHandle, tokio::net::TcpStream) + Clone + Send + 'static,
) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else {
            return;
        };
        let Ok((mut stream, _)) = listener.accept().await else {
            // Most likely out of file descriptors, which is temporary.
            tokio::time::sleep(RETRY_INTERVAL).await;
            continue;
        };
        let node = node.clone();
        let keys = keys.clone();
        let on_tls = on_tls.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let mut start = [0_u8; 2];
            if tokio::time::timeout(IO_TIMEOUT, stream.peek(&mut start))
                .await
                .is_err()
            {
                return;
            }
            if start == TLS_HANDSHAKE {
                return on_tls(node, stream);
            }
            let mut sealed = [0; DeathNotice::LEN];
            let read = tokio::time::timeout(IO_TIMEOUT, stream.read_exact(&mut sealed)).await;
            if !matches!(read, Ok(Ok(_))) {
                return;
            }
            let Some(notice) = keys.iter().find_map(|key| DeathNotice::open(key, &sealed)) else {
                tracing::warn!("a death notice failed authentication");
                return;
            };
            if receive(&node, notice) != NoticeSubject::Unknown {
                // Without this acknowledgement the guard sends the notice again.
                let _ = stream.write_all(&[1]).await;
            }
        });
    }
}

/// Reports the death to the cluster, if the notice is about a current process of it.
fn receive(node: &NodeHandle, notice: DeathNotice) -> NoticeSubject {
    let DeathNotice {
        node: dead,
        incarnation,
        ..
    } = notice;
    let (subject, is_alive) = node
        .cluster()
        .read(|state| (notice.subject(state), state.is_alive(dead, incarnation)));
    if subject != NoticeSubject::Current {
        tracing::debug!(node = %dead, incarnation = incarnation.0, ?subject, "a death notice is ignored");
        return subject;
    }
    if is_alive {
        tracing::warn!(node = %dead, incarnation = incarnation.0, "the node's guard reports that its process has ended");
    } else {
        tracing::info!(node = %dead, incarnation = incarnation.0, "the node's process has ended after a planned stop");
    }
    node.cluster().died(dead, incarnation);
    subject
}

/// The start of a TLS connection (RFC 8446 §5.1). A notice begins with the high bytes of a node id.
const TLS_HANDSHAKE: [u8; 2] = [22, 3];
const SEND_MAX: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const IO_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of concurrent connections. An idle one holds its place only briefly.
const CONNECTIONS_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener as Listener;

    #[test]
    fn a_peer_gets_each_form_in_turn_until_it_acknowledges_one() {
        let listener = Listener::bind("127.0.0.1:0").expect("bind");
        let peer = listener.local_addr().expect("bound");
        let notices = vec![vec![1; DeathNotice::LEN], vec![2; DeathNotice::LEN]];
        let life = Life {
            notices,
            peers: [peer].into(),
        };
        let hearer = thread::spawn(move || {
            let mut received = Vec::new();
            for response in [false, false, false, true] {
                let (mut stream, _) = listener.accept().expect("it comes");
                let mut sealed = [0; DeathNotice::LEN];
                stream.read_exact(&mut sealed).expect("it speaks");
                received.push(sealed[0]);
                if response {
                    stream.write_all(&[1]).expect("it listens");
                }
            }
            received
        });
        send_to_peers(&life);
        assert_eq!(hearer.join().expect("no panic"), [1, 2, 1, 2]);
    }
}
