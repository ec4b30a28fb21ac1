//! A node's peers, their connections, and the events received from them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use env::{LinkEvent, Purpose};
use quinn::Connection;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tracing::{info, warn};

use super::frame::{Splitter, TooLong};
use super::lane::Lane;
use super::lock;
use super::refusal::Refusal;

/// The state that all link tasks share.
pub(super) struct Table {
    pub(super) node: u64,
    state: Mutex<State>,
    /// Notified when the inbox has room again.
    room: Notify,
}

#[derive(Default)]
struct State {
    peers: BTreeMap<u64, Member>,
    /// Whether every node of the cluster is accepted as a peer, because no peers are configured yet.
    waits: bool,
    /// Likewise, because the configured peers may be incomplete or outdated.
    open: bool,
    /// Nodes that were removed from the cluster, and the lowest id that was never used.
    removed: (BTreeSet<u64>, u64),
    /// The lowest unused id, if a peer has reported that this node was removed.
    next_unused_id: Option<u64>,
    /// Numbers the connections, to distinguish late events of an old connection from those of its replacement.
    serial: u64,
    inbox: VecDeque<LinkEvent>,
    inbox_bytes: usize,
    waker: Option<Waker>,
}

struct Member {
    at: SocketAddr,
    link: Option<Link>,
    dialer: Option<AbortHandle>,
    /// The last reason why there is no link, and the number of consecutive failures with that reason.
    refusal: Option<(Refusal, u32)>,
}

/// An established connection.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) serial: u64,
    pub(super) lanes: Arc<Lanes>,
    connection: Connection,
    /// Whether the higher id dialled it.
    is_fallback: bool,
}

/// A lane per purpose, in the order of [`Purpose::ALL`].
pub(super) type Lanes = [Lane; Purpose::ALL.len()];

/// The lane of a purpose.
pub(super) const fn lane_of(lanes: &Lanes, purpose: Purpose) -> &Lane {
    let [raft, forward, snapshot, query, spool] = lanes;
    match purpose {
        Purpose::Raft => raft,
        Purpose::Forward => forward,
        Purpose::Snapshot => snapshot,
        Purpose::Query => query,
        Purpose::Spool => spool,
    }
}

impl State {
    fn push_event(&mut self, event: LinkEvent) {
        if let LinkEvent::Frame { bytes, .. } = &event {
            self.inbox_bytes += bytes.len();
        }
        self.inbox.push_back(event);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn disconnect(&mut self, node: u64, refusal: Refusal) {
        let Some(link) = self
            .peers
            .get_mut(&node)
            .and_then(|member| member.link.take())
        else {
            return;
        };
        link.connection.close(refusal.code(), &refusal.reason());
        self.push_event(LinkEvent::Down(node));
    }

    /// The refusal for a node that is not a peer.
    fn rejection(&self, node: u64) -> Refusal {
        let (removed, next) = &self.removed;
        if removed.contains(&node) {
            Refusal::Removed { next: *next }
        } else {
            Refusal::NotPeer
        }
    }
}

impl Table {
    pub(super) fn new(node: u64, waits: bool) -> Table {
        let state = Mutex::new(State {
            waits,
            ..State::default()
        });
        Table {
            node,
            state,
            room: Notify::new(),
        }
    }

    /// Sets the peers. `dial` starts dialling one.
    pub(super) fn set_peers(
        &self,
        peers: &[env::Peer],
        mut dial: impl FnMut(env::Peer) -> AbortHandle,
    ) {
        let mut state = lock(&self.state);
        state.waits &= peers.is_empty();
        let open = state.open;
        let is_same =
            |node: u64, at: SocketAddr| peers.iter().any(|peer| peer.node == node && peer.at == at);
        let is_listed = |node: u64| peers.iter().any(|peer| peer.node == node);
        let stale: Vec<u64> = state
            .peers
            .iter()
            .filter(|(node, peer)| !is_same(**node, peer.at))
            .map(|(node, _)| *node)
            .collect();
        for node in stale {
            if let Some(unlisted) = state.peers.get_mut(&node)
                && open
                && unlisted.link.is_some()
                && !is_listed(node)
            {
                // Keep the link: this node may be the leader, with a newer membership.
                if let Some(dialer) = unlisted.dialer.take() {
                    dialer.abort();
                }
                continue;
            }
            let rejection = state.rejection(node);
            state.disconnect(node, rejection);
            if let Some(dialer) = state.peers.remove(&node).and_then(|member| member.dialer) {
                dialer.abort();
            }
        }
        for peer in peers.iter().filter(|peer| peer.node != self.node) {
            let member = state.peers.entry(peer.node);
            let member = member.or_insert(Member {
                at: peer.at,
                link: None,
                dialer: None,
                refusal: None,
            });
            member.dialer.get_or_insert_with(|| dial(*peer));
        }
    }

    /// Sets whether nodes that are not configured as peers are accepted.
    pub(super) fn set_open(&self, open: bool) {
        lock(&self.state).open = open;
    }

    /// Sets the removed nodes, and the lowest id that was never used.
    pub(super) fn set_removed(&self, removed: &[u64], next: u64) {
        lock(&self.state).removed = (removed.iter().copied().collect(), next);
    }

    /// The lowest id that was never used, if a peer has reported that this node was removed.
    pub(super) fn removed(&self) -> Option<u64> {
        lock(&self.state).next_unused_id
    }

    /// The refusal for a node that is not a peer.
    pub(super) fn rejection(&self, node: u64) -> Refusal {
        lock(&self.state).rejection(node)
    }

    /// Whether an authenticated node that dials us is accepted as a peer. An open table adds it.
    pub(super) fn is_peer(&self, node: u64, at: SocketAddr) -> bool {
        let mut state = lock(&self.state);
        if (state.waits || state.open) && node != self.node {
            // The peer may know of this node before this node knows of it.
            let unlisted = Member {
                at,
                link: None,
                dialer: None,
                refusal: None,
            };
            state.peers.entry(node).or_insert(unlisted);
        }
        state.peers.contains_key(&node)
    }

    /// Registers an established connection. It replaces an earlier one, whose process has died or is a duplicate. A
    /// connection dialled by the higher id never replaces one dialled by the lower id, so that simultaneous connections
    /// do not close each other.
    pub(super) fn up(&self, node: u64, connection: Connection, dialled_by: u64) -> Option<Link> {
        let mut state = lock(&self.state);
        let serial = state.serial + 1;
        let is_fallback = dialled_by > node.min(self.node);
        let before = state
            .peers
            .get(&node)
            .and_then(|member| Some(member.link.as_ref()?.is_fallback));
        if is_fallback && before.is_some() {
            return None;
        }
        // Simultaneous dials give two connections from one process. A duplicate node id is detected at its next dial.
        let refusal = if before == Some(true) {
            Refusal::Linked
        } else {
            Refusal::Twin
        };
        state.disconnect(node, refusal);
        let member = state.peers.get_mut(&node)?;
        let link = Link {
            serial,
            lanes: Arc::default(),
            connection,
            is_fallback,
        };
        member.link = Some(link.clone());
        member.refusal = None;
        info!(node, at = %link.connection.remote_address(), "linked");
        state.serial = serial;
        state.next_unused_id = None;
        state.push_event(LinkEvent::Up(node));
        Some(link)
    }

    /// Records that a connection has ended, or that a dial has failed (`serial` is `None`).
    pub(super) fn down(&self, node: u64, serial: Option<u64>, refusal: Refusal) {
        let mut state = lock(&self.state);
        let Some(member) = state.peers.get_mut(&node) else {
            return;
        };
        if member.link.as_ref().map(|link| link.serial) != serial {
            return;
        }
        let before = member.refusal;
        // A timeout from a peer that is known to have stopped is not logged again.
        let is_stopped = refusal == Refusal::Silent
            && before.is_some_and(|(previous, _)| previous == Refusal::Stopped);
        let why = if is_stopped {
            Refusal::Stopped
        } else {
            refusal
        };
        let times = before
            .filter(|(previous, _)| *previous == why)
            .map_or(1, |(_, times)| times.saturating_add(1));
        member.refusal = Some((why, times));
        if times == log_threshold(why) {
            match why {
                Refusal::Stopped | Refusal::Linked => {
                    info!(node, at = %member.at, "no link: {why}")
                }
                _ => warn!(node, at = %member.at, "no link: {why}"),
            }
        }
        if let Refusal::Removed { next } = refusal {
            state.next_unused_id = Some(next);
        }
        state.disconnect(node, refusal);
    }

    /// Why a peer can't be reached.
    pub(super) fn refusal(&self, node: u64) -> Option<Refusal> {
        lock(&self.state)
            .peers
            .get(&node)
            .and_then(|member| Some(member.refusal?.0))
    }

    pub(super) fn is_up(&self, node: u64) -> bool {
        lock(&self.state)
            .peers
            .get(&node)
            .is_some_and(|member| member.link.is_some())
    }

    /// The counts of the connection to a node.
    #[cfg(test)]
    pub(super) fn stats(&self, node: u64) -> Option<quinn::ConnectionStats> {
        let link = lock(&self.state).peers.get(&node)?.link.clone()?;
        Some(link.connection.stats())
    }

    pub(super) fn send(&self, to: u64, purpose: Purpose, frame: Vec<u8>) -> bool {
        let state = lock(&self.state);
        let Some(link) = state.peers.get(&to).and_then(|member| member.link.as_ref()) else {
            return false;
        };
        lane_of(&link.lanes, purpose).push(frame)
    }

    /// Queues the frames in a piece of a stream. `Ok(false)`: its connection has been replaced.
    pub(super) fn deliver(
        &self,
        (from, serial): (u64, u64),
        purpose: Purpose,
        splitter: &mut Splitter,
        piece: &[u8],
    ) -> Result<bool, TooLong> {
        let mut state = lock(&self.state);
        let link = state
            .peers
            .get(&from)
            .and_then(|member| member.link.as_ref());
        if link.is_none_or(|link| link.serial != serial) {
            return Ok(false);
        }
        splitter.take(piece, |bytes| {
            state.push_event(LinkEvent::Frame {
                from,
                purpose,
                bytes,
            })
        })?;
        Ok(true)
    }

    /// Waits while too much is unread: the peer's queue fills up, not our memory.
    pub(super) async fn room(&self) {
        loop {
            let mut wake = std::pin::pin!(self.room.notified());
            // Register before the check, so that no notification is missed between the check and the wait.
            wake.as_mut().enable();
            if lock(&self.state).inbox_bytes <= UNREAD_BYTES_MAX {
                return;
            }
            wake.await;
        }
    }

    pub(super) fn poll_events(
        &self,
        cx: &mut Context<'_>,
        events: &mut Vec<LinkEvent>,
    ) -> Poll<()> {
        let mut state = lock(&self.state);
        if state.inbox.is_empty() {
            if state
                .waker
                .as_ref()
                .is_none_or(|waker| !waker.will_wake(cx.waker()))
            {
                state.waker = Some(cx.waker().clone());
            }
            return Poll::Pending;
        }
        events.extend(state.inbox.drain(..));
        let was_full = std::mem::take(&mut state.inbox_bytes) > UNREAD_BYTES_MAX;
        drop(state);
        if was_full {
            self.room.notify_waiters();
        }
        Poll::Ready(())
    }

    /// Aborts every dialer.
    pub(super) fn abort(&self) {
        for member in lock(&self.state).peers.values() {
            if let Some(dialer) = &member.dialer {
                dialer.abort();
            }
        }
    }
}

/// The number of consecutive refusals after which one is logged: a node learns its peers shortly after it starts.
const fn log_threshold(refusal: Refusal) -> u32 {
    if matches!(refusal, Refusal::NotPeer) {
        6
    } else {
        1
    }
}

/// Above this many unread bytes, streams are not read until the inbox is drained.
const UNREAD_BYTES_MAX: usize = 32 << 20;
