//! One connection: accepting and authenticating the peer, and serving its streams.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::Purpose;
use quinn::{Connection, Endpoint, Incoming, RecvStream};
use rustls::pki_types::CertificateDer;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, warn};

use super::frame::{Splitter, priority, purpose, tag};
use super::identity::{names_node, node_of};
use super::refusal::Refusal;
use super::table::{Lanes, Table, lane_of};

/// Accepts incoming connections from peers.
pub(super) async fn accept(table: Arc<Table>, endpoint: Endpoint) {
    let permits = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    let foreign_peers = Arc::new(AtomicU64::new(0));
    let mut handshakes = JoinSet::new();
    while let Some(incoming) = endpoint.accept().await {
        while handshakes.try_join_next().is_some() {}
        // A handshake costs us more than it costs a spoofing client. Under load, require address validation first (RFC
        // 9000 §8.1.2).
        if permits.available_permits() < HANDSHAKES_MAX / 2 && incoming.may_retry() {
            let _ = incoming.retry();
            continue;
        }
        let Ok(permit) = permits.clone().try_acquire_owned() else {
            incoming.ignore();
            continue;
        };
        let table = table.clone();
        let foreign_peers = foreign_peers.clone();
        handshakes.spawn(async move {
            let accepted =
                timeout(HANDSHAKE_MAX, handshake(&table, incoming, &foreign_peers)).await;
            drop(permit);
            if let Ok(Some((node, connection))) = accepted {
                serve(&table, (node, node), connection, None).await;
            }
        });
    }
}

/// Completes the handshake and identifies the peer.
async fn handshake(
    table: &Table,
    incoming: Incoming,
    foreign_peers: &AtomicU64,
) -> Option<(u64, Connection)> {
    let from = incoming.remote_address();
    let connection = match incoming.accept() {
        Ok(connecting) => connecting.await,
        Err(error) => Err(error),
    };
    let connection = match connection {
        Ok(connection) => connection,
        Err(error) => {
            let refusal = Refusal::from(&error);
            if !refusal.is_of_stranger() {
                debug!(%from, "handshake failed: {refusal}");
                return None;
            }
            let count = foreign_peers.fetch_add(1, Ordering::Relaxed) + 1;
            // Rate-limit the warning. A peer that stops during the handshake is not a stranger.
            if count.is_power_of_two() && refusal != Refusal::Stopped {
                warn!(%from, count, "refused a cluster connection: {refusal}");
            }
            return None;
        }
    };
    let identity = connection
        .peer_identity()?
        .downcast::<Vec<CertificateDer<'static>>>()
        .ok()?;
    let own = identity.first()?;
    let named = node_of(own).filter(|node| names_node(own, *node));
    match named.filter(|node| table.is_peer(*node, from)) {
        Some(node) => Some((node, connection)),
        None => {
            debug!(%from, "refused a connection from a node that is not a peer");
            let rejection = named.map_or(Refusal::NotPeer, |node| table.rejection(node));
            connection.close(rejection.code(), &rejection.reason());
            // Wait for the close to be sent: if the connection is dropped at once, the peer might not receive it.
            connection.closed().await;
            None
        }
    }
}

/// Serves a connection with a node, dialled by either side, until it ends. Returns the reason.
pub(super) async fn serve(
    table: &Arc<Table>,
    (node, dialled_by): (u64, u64),
    connection: Connection,
    first: Option<RecvStream>,
) -> Refusal {
    let Some(link) = table.up(node, connection.clone(), dialled_by) else {
        let refusal = if table.is_up(node) {
            Refusal::Linked
        } else {
            Refusal::NotPeer
        };
        connection.close(refusal.code(), b"");
        return refusal;
    };
    let link_id = (node, link.serial);
    let mut tasks = JoinSet::new();
    for purpose in Purpose::ALL {
        tasks.spawn(write(connection.clone(), purpose, link.lanes.clone()));
    }
    if let Some(first) = first {
        tasks.spawn(read(table.clone(), link_id, first));
    }
    let refusal = loop {
        tokio::select! {
            biased;
            error = connection.closed() => break Refusal::from(&error),
            stream = connection.accept_uni() => {
                if let Ok(stream) = stream {
                    tasks.spawn(read(table.clone(), link_id, stream));
                }
            }
            Some(ended) = tasks.join_next() => {
                if let Ok(Some(refusal)) = ended {
                    break refusal;
                }
            }
        }
    };
    connection.close(refusal.code(), b"");
    table.down(node, Some(link.serial), refusal);
    refusal
}

/// Writes what is queued for a purpose. Ends with the connection.
async fn write(connection: Connection, purpose: Purpose, lanes: Arc<Lanes>) -> Option<Refusal> {
    let lane = lane_of(&lanes, purpose);
    // Releases up to 0.4 don't know this purpose. They are sent none of its frames, and so never see its stream.
    let first = if purpose == Purpose::Spool {
        Some(lane.next().await)
    } else {
        None
    };
    let mut stream = connection.open_uni().await.ok()?;
    stream.set_priority(priority(purpose)).ok()?;
    stream.write_all(&[tag(purpose)]).await.ok()?;
    if let Some(mut joined) = first {
        stream.write_all_chunks(&mut joined.pieces).await.ok()?;
    }
    loop {
        let mut joined = lane.next().await;
        stream.write_all_chunks(&mut joined.pieces).await.ok()?;
    }
}

/// Reads a stream: its purpose, then its frames. Returns a refusal if the peer violates the protocol.
async fn read(table: Arc<Table>, link_id: (u64, u64), mut stream: RecvStream) -> Option<Refusal> {
    let first = stream.read_chunk(1, true).await.ok()?;
    let Some(purpose) = first
        .and_then(|chunk| chunk.bytes.first().copied())
        .and_then(purpose)
    else {
        return Some(Refusal::Protocol);
    };
    let mut splitter = Splitter::default();
    // A stream lasts as long as its connection, so its end is a protocol violation.
    while let Some(chunk) = stream.read_chunk(READ_BYTES_MAX, true).await.ok()? {
        match table.deliver(link_id, purpose, &mut splitter, &chunk.bytes) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(error) => {
                warn!(node = link_id.0, %error, "a peer violated the link protocol; closing the link");
                return Some(Refusal::Protocol);
            }
        }
        table.room().await;
    }
    Some(Refusal::Protocol)
}

const READ_BYTES_MAX: usize = 256 << 10;
/// Handshakes in progress at once.
const HANDSHAKES_MAX: usize = 32;
const HANDSHAKE_MAX: Duration = Duration::from_secs(3);
