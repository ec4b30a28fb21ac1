//! The trace buffer: the most recent SIP messages of calls, in a fixed amount of memory.
//!
//! Messages from unknown sources have a small separate part, so that a flood evicts no call. Another part is a
//! [`Reserve`], so that a busy tenant's calls do not evict the legs of the others.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex, OnceLock};

use env::{Clock, Outgoing};
use syscall::SharedMemory;
use tokio::sync::Semaphore;
use trace::{Found, Head, MessageDirection, Records, Reserve, Ring, Search, belongs_to_call};
use transport::{SendObserver, SourceStatus};
use trunk::Transport;

use crate::lock;
use crate::observe::archive::Archive;

/// The last messages.
pub(crate) struct TraceBuffer {
    clock: Arc<dyn Clock>,
    calls: Mutex<Ring<Memory>>,
    unknown_sources: Mutex<Ring<Memory>>,
    reserve: Mutex<Reserve>,
    /// The HEP exporter, which also gets each message.
    collector: OnceLock<SyncSender<(Head, Vec<u8>)>>,
    /// The trace files, which also get the messages of selected trunks.
    pub(crate) archive: OnceLock<Archive>,
    /// Whether the buffer has any capacity.
    has_capacity: bool,
    /// Allows one search at a time, which leaves the remaining CPU time to calls.
    searches: Semaphore,
}

enum Memory {
    Own(Vec<u8>),
    Shared(SharedMemory),
}

impl AsRef<[u8]> for Memory {
    fn as_ref(&self) -> &[u8] {
        match self {
            Memory::Own(bytes) => bytes,
            Memory::Shared(memory) => memory.as_ref(),
        }
    }
}

impl AsMut<[u8]> for Memory {
    fn as_mut(&mut self) -> &mut [u8] {
        match self {
            Memory::Own(bytes) => bytes,
            Memory::Shared(memory) => memory.as_mut(),
        }
    }
}

/// The fraction of the memory for unknown sources and the reserve, which have half of it each.
const SET_ASIDE: usize = 16;
/// The number of bytes searched before yielding to other tasks.
const PIECE: usize = 256 << 10;

impl TraceBuffer {
    /// Creates a buffer of `bytes`, which may be 0 if only a collector is used. With a file, the messages of calls
    /// survive the process.
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        bytes: usize,
        file: Option<&Path>,
    ) -> Arc<TraceBuffer> {
        let ring = |memory| Mutex::new(Ring::open(memory));
        let aside = bytes / SET_ASIDE;
        let file = if bytes > 0 { file } else { None };
        let calls = match file.map(|file| (file, SharedMemory::open(file, bytes - aside))) {
            Some((_, Ok(memory))) => Memory::Shared(memory),
            Some((file, Err(error))) => {
                tracing::warn!(
                    "trace.file {}: {error}. SIP messages are kept until this process ends",
                    file.display()
                );
                Memory::Own(vec![0; bytes - aside])
            }
            None => Memory::Own(vec![0; bytes - aside]),
        };
        Arc::new(TraceBuffer {
            clock,
            calls: ring(calls),
            unknown_sources: ring(Memory::Own(vec![0; aside / 2])),
            reserve: Mutex::new(Reserve::new(aside / 2)),
            collector: OnceLock::new(),
            archive: OnceLock::new(),
            has_capacity: bytes > 0,
            searches: Semaphore::new(1),
        })
    }

    /// Sends each further message to the collector too.
    pub(crate) fn mirror_to(&self, collector: SyncSender<(Head, Vec<u8>)>) {
        // There is one at most.
        let _ = self.collector.set(collector);
    }

    /// From now on, messages of chosen trunks go to the disk.
    pub(crate) fn archive(&self, archive: Archive) {
        // There is one at most.
        let _ = self.archive.set(archive);
    }

    /// The current time in the buffer's format.
    pub(crate) fn now(&self) -> u64 {
        self.clock.wall_us()
    }

    /// Stores a message of a call that was received at this time from a source of this status.
    pub(crate) fn record_received(
        &self,
        at_us: u64,
        ends: (Transport, SocketAddr, SocketAddr),
        message: &[u8],
        by: SourceStatus,
    ) {
        self.store(by, head(at_us, MessageDirection::In, ends), message);
    }

    /// Stores a message that was sent.
    pub(crate) fn record_sent(&self, ends: (Transport, SocketAddr, SocketAddr), message: &[u8]) {
        self.store_own(head(self.now(), MessageDirection::Out, ends), message);
    }

    /// Stores a message that could not be sent.
    pub(crate) fn record_unsent(&self, ends: (Transport, SocketAddr, SocketAddr), message: &[u8]) {
        self.store_own(head(self.now(), MessageDirection::Unsent, ends), message);
    }

    /// Stores a message of this node, if it is one of a call.
    fn store_own(&self, head: Head, message: &[u8]) {
        if belongs_to_call(message) {
            self.store(SourceStatus::Known, head, message);
        }
    }

    fn store(&self, source: SourceStatus, head: Head, message: &[u8]) {
        let archive = self.archive.get().filter(|archive| archive.is_on());
        let is_wanted = self.has_capacity || archive.is_some() || self.collector.get().is_some();
        if !is_wanted {
            return;
        }
        if source == SourceStatus::Known {
            lock(&self.calls).push(&head, message);
            lock(&self.reserve).push(&head, message);
            if let Some(archive) = archive {
                archive.pass(&head, message);
            }
        } else {
            lock(&self.unknown_sources).push(&head, message);
        }
        let was_on_the_wire =
            head.direction != MessageDirection::Unsent && head.remote != call::Flow::INTERNAL;
        if was_on_the_wire && let Some(collector) = self.collector.get() {
            // Messages are dropped if the collector falls behind.
            let _ = collector.try_send((head, message.to_vec()));
        }
    }

    /// The time of the oldest message of a call, in microseconds since 1970; `None` if there is none.
    pub(crate) fn since_us(&self) -> Option<u64> {
        let mut piece = Vec::new();
        lock(&self.calls).copy(0, 0, &mut piece)?;
        Records::of(&piece).next().map(|(_, head, _)| head.at_us)
    }

    /// The messages of the call that has one of these names, in memory and on disk.
    pub(crate) async fn find(&self, names: Vec<Vec<u8>>) -> Found {
        // It is never closed.
        let _permit = self.searches.acquire().await;
        let Some(archive) = self.archive.get() else {
            return self.find_in_memory(names).await;
        };
        let found = self.find_in_memory(names.clone()).await;
        found.with(&archive.find(names).await)
    }

    async fn find_in_memory(&self, names: Vec<Vec<u8>>) -> Found {
        let mut search = Search::new(names);
        let mut piece = Vec::with_capacity(PIECE);
        let displaced = self.displaced();
        loop {
            search.scan(0, &displaced);
            for (ring, first) in [(&self.calls, 1 << 62), (&self.unknown_sources, 1 << 63)] {
                let mut from = 0;
                loop {
                    // The lock is released on this line, so a new message waits for one copy at most.
                    let span = lock(ring).copy(from, PIECE, &mut piece);
                    let Some(span) = span else { break };
                    search.scan(first + span.start, &piece);
                    from = span.end;
                    tokio::task::yield_now().await;
                }
            }
            if !search.next_pass() {
                return search.end();
            }
        }
    }

    /// The records of the reserve that are older than all messages of calls.
    fn displaced(&self) -> Vec<u8> {
        let Some(since_us) = self.since_us() else {
            return Vec::new();
        };
        let mut records = Vec::new();
        let mut piece = Vec::new();
        let mut from = 0;
        loop {
            let Some(span) = lock(&self.reserve).ring().copy(from, PIECE, &mut piece) else {
                return records;
            };
            let later = Records::of(&piece)
                .find(|(_, head, _)| head.at_us >= since_us)
                .map(|(at, ..)| at);
            piece.truncate(later.unwrap_or(piece.len()));
            records.append(&mut piece);
            if later.is_some() {
                return records;
            }
            from = span.end;
        }
    }
}

impl SendObserver for TraceBuffer {
    fn now(&self) -> u64 {
        TraceBuffer::now(self)
    }

    fn on_sent(&self, at_us: u64, local: SocketAddr, datagrams: &[Outgoing]) {
        for datagram in datagrams {
            let ends = (Transport::Udp, local, datagram.to);
            self.store_own(head(at_us, MessageDirection::Out, ends), &datagram.bytes);
        }
    }
}

fn head(
    at_us: u64,
    direction: MessageDirection,
    (transport, local, remote): (Transport, SocketAddr, SocketAddr),
) -> Head {
    Head {
        at_us,
        direction,
        transport,
        local,
        remote,
    }
}
