//! The model of a relay thread and its sockets: packets, playback rounds and sweeps.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use env::{Clock as _, RelayId, RelaySide, Spawn as _};
use media::{Component, GROWTH_MAX, Transmit};
use node::relay::{PACKET_MAX, SWEEP, Shared, SharedSession, Step, next_playback};
use tokio::sync::Notify;

use super::kernel::KernelModel;
use crate::world::network::{Wire, lock};
use crate::world::time::VirtualSpawn;

/// Serves the streams of one process of a node.
pub(super) struct Worker {
    pub(super) wire: Arc<Wire>,
    pub(super) spawn: VirtualSpawn,
    pub(super) shared: Arc<Shared>,
    pub(super) streams: Mutex<BTreeMap<RelayId, Stream>>,
    kernel: KernelModel,
    /// The streams with a playback or a processor.
    playing: Mutex<BTreeSet<RelayId>>,
    /// The packets that have arrived at each socket while the process was halted.
    backlog: Mutex<BTreeMap<SocketAddr, Vec<Queued>>>,
    buffer: Mutex<Vec<u8>>,
    wake: Notify,
}

/// An installed entry. Its arrays have the ingress side first.
#[derive(Clone)]
pub(super) struct Stream {
    pub(super) session: SharedSession,
    /// The addresses of the RTP sockets.
    pub(super) locals: [SocketAddr; 2],
    pub(super) is_costly: bool,
    /// The peers that the RTP sockets are connected to. Such a socket receives from no other address.
    pub(super) connected: [Option<SocketAddr>; 2],
    /// Whether it has had no sweep yet.
    pub(super) is_new: bool,
}

/// One of a stream's four sockets.
#[derive(Clone, Copy)]
pub(super) struct Port {
    pub(super) side: RelaySide,
    pub(super) component: Component,
}

struct Queued {
    id: RelayId,
    port: Port,
    from: SocketAddr,
    bytes: Vec<u8>,
}

impl Worker {
    pub(super) fn new(
        wire: Arc<Wire>,
        spawn: VirtualSpawn,
        shared: Arc<Shared>,
        kernel: KernelModel,
    ) -> Worker {
        Worker {
            wire,
            spawn,
            shared,
            kernel,
            streams: Mutex::default(),
            playing: Mutex::default(),
            backlog: Mutex::default(),
            buffer: Mutex::new(vec![0; PACKET_MAX + GROWTH_MAX]),
            wake: Notify::new(),
        }
    }

    pub(super) fn stream(&self, id: RelayId) -> Option<Stream> {
        lock(&self.streams).get(&id).cloned()
    }

    pub(super) fn step(&self, id: RelayId, [ingress, egress]: [SocketAddr; 2]) -> Step<'_> {
        Step {
            now: self.spawn.clock.now(),
            shared: &self.shared,
            id,
            ingress: ingress.ip(),
            egress: egress.ip(),
        }
    }

    /// Serves a stream every 20 ms, for as long as it has a playback or a processor.
    pub(super) fn play_if_needed(&self, id: RelayId, session: &SharedSession) {
        let is_needed = lock(session)
            .as_ref()
            .is_some_and(|session| session.is_processed() || session.playback_side().is_some());
        if is_needed && lock(&self.playing).insert(id) {
            self.wake.notify_one();
        }
    }

    /// Takes a packet from the wire. The kernel sees it first, also while the process is halted.
    pub(super) fn arrive(&self, id: RelayId, port: Port, from: SocketAddr, bytes: &[u8]) {
        let Some(stream) = self.stream(id) else {
            return;
        };
        let at = port.address(stream.locals);
        if let Some(rule) = self.kernel.forward(&*self.spawn.clock, from, at, bytes) {
            self.wire.send(
                &self.spawn.process,
                rule.sender,
                rule.destination,
                Bytes::copy_from_slice(bytes),
            );
            return;
        }
        let is_filtered = port.component == Component::Rtp
            && stream.connected[port.index()].is_some_and(|peer| peer != from);
        if is_filtered || bytes.len() > PACKET_MAX {
            return;
        }
        let mut backlog = lock(&self.backlog);
        if self.spawn.process.is_halted() || !backlog.is_empty() {
            let queue = backlog.entry(at).or_default();
            if queue.len() < SOCKET_PACKETS_MAX {
                queue.push(Queued {
                    id,
                    port,
                    from,
                    bytes: bytes.to_vec(),
                });
            }
            self.wake.notify_one();
        } else {
            self.receive(id, &stream, port, from, bytes);
        }
    }

    /// Runs the timers, as a task of the node's process.
    pub(super) async fn run(self: Arc<Worker>) {
        let mut play_at = self.spawn.clock.now();
        let mut sweep_at = play_at + SWEEP;
        loop {
            let next = if lock(&self.playing).is_empty() {
                sweep_at
            } else {
                sweep_at.min(play_at)
            };
            tokio::select! {
                biased;
                () = self.wake.notified() => {}
                () = self.spawn.sleep_until(next) => {}
            }
            self.receive_backlog();
            let now = self.spawn.clock.now();
            if now >= play_at && !lock(&self.playing).is_empty() {
                lock(&self.playing).retain(|id| self.play(*id));
                play_at = next_playback(now, play_at);
            }
            if now >= sweep_at {
                self.sweep();
                sweep_at = now + SWEEP;
            }
        }
    }

    fn receive_backlog(&self) {
        let backlog = std::mem::take(&mut *lock(&self.backlog));
        for (at, queue) in backlog {
            for Queued {
                id,
                port,
                from,
                bytes,
            } in queue
            {
                if let Some(stream) = self.stream(id)
                    && port.address(stream.locals) == at
                {
                    self.receive(id, &stream, port, from, &bytes);
                }
            }
        }
    }

    fn receive(&self, id: RelayId, stream: &Stream, port: Port, from: SocketAddr, bytes: &[u8]) {
        let mut session = lock(&stream.session);
        let Some(session) = session.as_mut() else {
            return;
        };
        let step = self.step(id, stream.locals);
        let mut buffer = lock(&self.buffer);
        buffer[..bytes.len()].copy_from_slice(bytes);
        if let Some(transmit) = step.receive(
            session,
            port.side,
            port.component,
            from,
            &mut buffer,
            bytes.len(),
        ) {
            self.send(stream, transmit, &buffer[..transmit.length]);
        }
        step.flush(session, &mut buffer, |transmit, packet| {
            self.send(stream, transmit, packet)
        });
    }

    /// False if the stream needs no further round.
    fn play(&self, id: RelayId) -> bool {
        let Some(stream) = self.stream(id) else {
            return false;
        };
        let mut session = lock(&stream.session);
        let Some(session) = session.as_mut() else {
            return false;
        };
        let step = self.step(id, stream.locals);
        step.play(session, &mut lock(&self.buffer), |transmit, packet| {
            self.send(&stream, transmit, packet)
        })
    }

    fn sweep(&self) {
        let now = self.spawn.clock.now();
        self.shared.renew_kernel_leases();
        for stream in lock(&self.streams).values_mut() {
            let mut session = lock(&stream.session);
            let Some(session) = session.as_mut() else {
                continue;
            };
            session.sweep(&self.shared, now);
            let sides = [RelaySide::Ingress, RelaySide::Egress];
            for side in sides {
                session.insert_if_wanted(&self.shared, now, side);
            }
            if !std::mem::take(&mut stream.is_new) {
                stream.connected = sides.map(|side| session.peer_to_connect(now, side));
            }
        }
    }

    fn send(&self, stream: &Stream, transmit: Transmit, packet: &[u8]) {
        let from = Port {
            side: transmit.side,
            component: transmit.component,
        }
        .address(transmit.fork_port.map_or(stream.locals, |local| [local; 2]));
        self.wire.send(
            &self.spawn.process,
            from,
            transmit.to,
            Bytes::copy_from_slice(packet),
        );
    }
}

impl Port {
    pub(super) fn address(self, locals: [SocketAddr; 2]) -> SocketAddr {
        let rtp = locals[self.index()];
        SocketAddr::new(
            rtp.ip(),
            rtp.port() + u16::from(self.component == Component::Rtcp),
        )
    }

    fn index(self) -> usize {
        usize::from(self.side == RelaySide::Egress)
    }
}

/// About as many RTP packets as Linux's default receive buffer holds.
const SOCKET_PACKETS_MAX: usize = 256;
