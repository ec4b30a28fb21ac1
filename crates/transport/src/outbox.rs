//! Datagrams out: collected while a burst of work lasts, then handed to the network with one call per
//! socket.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Poll;

use bytes::Bytes;
use env::{Datagrams, Outgoing};
use futures::task::AtomicWaker;

use crate::{Counters, lock};

/// The send queue for all datagrams of a thread. `push` queues; the task of [`Outbox::run`] is woken once and runs
/// after everything that was already ready, so that one burst leaves in one batch.
pub struct Outbox {
    sockets: Mutex<Vec<SocketQueue>>,
    waker: AtomicWaker,
    counters: Arc<Counters>,
    may_send: MaySend,
    observer: Option<Arc<dyn SendObserver>>,
}

/// Whether the node may send from a local address now.
pub type MaySend = Box<dyn Fn(SocketAddr) -> bool + Send + Sync>;

/// Observes the datagrams that were sent.
pub trait SendObserver: Send + Sync {
    /// The current time, read before sending: another thread may read the response before the system call returns.
    fn now(&self) -> u64;
    /// These datagrams were sent from `local` at the time `at`.
    fn on_sent(&self, at: u64, local: SocketAddr, datagrams: &[Outgoing]);
}

struct SocketQueue {
    socket: Arc<dyn Datagrams>,
    local: SocketAddr,
    queue: Mutex<Vec<Outgoing>>,
    /// Whether what is queued waits for [`Outbox::open`].
    held: AtomicBool,
    /// The number of `tick` calls for which the queue has waited for the right to send.
    ticks_waited: AtomicU32,
}

/// A batch of this size is sent at once: longer ones gain nothing.
const BATCH_MAX: usize = 64;
/// When this many datagrams are waiting for the right to send, all are dropped.
const WAITING_MAX: usize = 1024;

/// Whether a message is still worth sending late. An ACK has no retransmission timer; and a retransmitted BYE may reach
/// another node at this address, which does not know the call.
fn is_worth_sending_late(message: &[u8]) -> bool {
    let is_bye_cseq = |line: &[u8]| line.starts_with(b"CSeq:") && line.ends_with(b" BYE\r");
    message.starts_with(b"ACK ")
        || (message.starts_with(b"SIP/2.0 200 ")
            && message.split(|byte| *byte == b'\n').any(is_bye_cseq))
}

impl Outbox {
    /// An outbox without sockets. `may_send` is checked before each batch; datagrams that may not be sent are dropped,
    /// since their transaction retransmits them or they are soon stale. Only an ACK and the 200 to a BYE wait, for some
    /// calls of [`Outbox::tick`].
    pub fn new(counters: Arc<Counters>, may_send: MaySend) -> Outbox {
        Outbox {
            sockets: Mutex::default(),
            waker: AtomicWaker::new(),
            counters,
            may_send,
            observer: None,
        }
    }

    /// Sets the observer of sent datagrams.
    #[must_use]
    pub fn with_observer(self, observer: Option<Arc<dyn SendObserver>>) -> Outbox {
        Outbox { observer, ..self }
    }

    /// Adds the socket for its local address. Datagrams are queued until it is opened, since the address may not be
    /// assigned to this machine yet.
    pub fn add(&self, socket: Arc<dyn Datagrams>) {
        let local = socket.local();
        let queue = Mutex::new(Vec::with_capacity(BATCH_MAX));
        let held = AtomicBool::new(true);
        let ticks_waited = AtomicU32::new(0);
        lock(&self.sockets).push(SocketQueue {
            local,
            socket,
            queue,
            held,
            ticks_waited,
        });
    }

    /// Starts sending from this address, beginning with the queued datagrams.
    pub fn open(&self, local: SocketAddr) {
        let sockets = lock(&self.sockets);
        for entry in sockets.iter() {
            if entry.local == local {
                entry.held.store(false, Ordering::Relaxed);
            }
        }
        self.waker.wake();
    }

    /// Stops sending from this address and drops its queue.
    pub fn remove(&self, local: SocketAddr) {
        lock(&self.sockets).retain(|entry| entry.local != local);
    }

    /// Queues a datagram from our address `local`; false if no socket is bound there.
    pub fn push(&self, local: SocketAddr, to: SocketAddr, bytes: Bytes) -> bool {
        let sockets = lock(&self.sockets);
        let Some(entry) = sockets.iter().find(|entry| entry.local == local) else {
            return false;
        };
        let mut queue = lock(&entry.queue);
        queue.push(Outgoing { to, bytes });
        match queue.len() {
            // The first of a burst wakes the task; the rest finds it awake.
            1 => self.waker.wake(),
            BATCH_MAX.. if !entry.held.load(Ordering::Relaxed) => self.send(entry, &mut queue),
            _ => {}
        }
        true
    }

    /// Sends a datagram at once, without asking `may_send`. It must commit to nothing. False if no
    /// socket is bound there.
    pub fn send_unleased(&self, local: SocketAddr, to: SocketAddr, bytes: Bytes) -> bool {
        let sockets = lock(&self.sockets);
        let Some(entry) = sockets.iter().find(|entry| entry.local == local) else {
            return false;
        };
        Counters::count(&self.counters.sends);
        self.transmit(entry, &[Outgoing { to, bytes }]);
        true
    }

    /// Sends all queued datagrams, except those of sockets that are not opened yet.
    pub fn flush(&self) {
        for entry in lock(&self.sockets).iter() {
            let mut queue = lock(&entry.queue);
            if !queue.is_empty() && !entry.held.load(Ordering::Relaxed) {
                self.send(entry, &mut queue);
            }
        }
    }

    /// Called periodically: sends waiting datagrams if the right to send is back, and drops them after `ticks_max`
    /// calls without it. Otherwise the ACK for an answer committed just before the node got its lease would be sent
    /// only on the callee's next retransmission, up to 4 s later, or after the BYE.
    pub fn tick(&self, ticks_max: u32) {
        for entry in lock(&self.sockets).iter() {
            if entry.held.load(Ordering::Relaxed) {
                continue;
            }
            let mut queue = lock(&entry.queue);
            if queue.is_empty() {
                continue;
            }
            self.send(entry, &mut queue);
            let still_waits = u32::from(!queue.is_empty());
            let ticks_waited = entry.ticks_waited.fetch_add(still_waits, Ordering::Relaxed);
            if ticks_waited >= ticks_max {
                self.discard(entry, &mut queue);
            }
        }
    }

    /// Flushes whenever it is woken. Never ends.
    pub async fn run(self: Arc<Outbox>) {
        poll_fn(|cx| {
            self.waker.register(cx.waker());
            self.flush();
            Poll::<()>::Pending
        })
        .await;
    }

    fn send(&self, entry: &SocketQueue, queue: &mut Vec<Outgoing>) {
        if !(self.may_send)(entry.local) {
            let before = queue.len();
            queue.retain(|datagram| is_worth_sending_late(&datagram.bytes));
            Counters::add(&self.counters.datagrams_dropped, before - queue.len());
            if queue.len() >= WAITING_MAX {
                self.discard(entry, queue);
            }
            return;
        }
        Counters::count(&self.counters.sends);
        let accepted = self.transmit(entry, queue);
        Counters::add(
            &self.counters.datagrams_dropped,
            queue.len().saturating_sub(accepted),
        );
        queue.clear();
        entry.ticks_waited.store(0, Ordering::Relaxed);
    }

    fn transmit(&self, entry: &SocketQueue, datagrams: &[Outgoing]) -> usize {
        let observer = self
            .observer
            .as_ref()
            .map(|observer| (observer, observer.now()));
        let accepted = entry.socket.send(datagrams);
        Counters::add(&self.counters.datagrams_out, accepted);
        if let Some((observer, at)) = observer {
            observer.on_sent(
                at,
                entry.local,
                datagrams.get(..accepted).unwrap_or(datagrams),
            );
        }
        accepted
    }

    fn discard(&self, entry: &SocketQueue, queue: &mut Vec<Outgoing>) {
        Counters::add(&self.counters.datagrams_dropped, queue.len());
        queue.clear();
        entry.ticks_waited.store(0, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Context;

    use env::Batch;

    use super::*;

    /// Keeps what was sent.
    struct Wire {
        local: SocketAddr,
        sent: Mutex<Vec<Bytes>>,
    }

    impl Datagrams for Wire {
        fn local(&self) -> SocketAddr {
            self.local
        }

        fn poll_recv(&self, _: &mut Context<'_>, _: &mut Batch) -> Poll<std::io::Result<()>> {
            Poll::Pending
        }

        fn send(&self, datagrams: &[Outgoing]) -> usize {
            lock(&self.sent).extend(datagrams.iter().map(|datagram| datagram.bytes.clone()));
            datagrams.len()
        }
    }

    #[test]
    fn datagrams_wait_until_their_address_is_opened() {
        let local = "192.0.2.1:5060".parse().expect("literal");
        let wire = Arc::new(Wire {
            local,
            sent: Mutex::default(),
        });
        let outbox = Outbox::new(Arc::new(Counters::default()), Box::new(|_| true));
        outbox.add(wire.clone());
        let count = BATCH_MAX + 6;
        for _ in 0..count {
            assert!(outbox.push(local, local, Bytes::from_static(b"held")));
        }
        outbox.flush();
        assert_eq!(lock(&wire.sent).len(), 0);
        outbox.open(local);
        outbox.flush();
        assert_eq!(lock(&wire.sent).len(), count);
        // From now on a full batch leaves at once.
        for _ in 0..BATCH_MAX {
            assert!(outbox.push(local, local, Bytes::from_static(b"open")));
        }
        assert_eq!(lock(&wire.sent).len(), count + BATCH_MAX);
    }

    #[test]
    fn the_200_to_a_bye_is_the_only_response_sent_late() {
        assert!(is_worth_sending_late(
            b"SIP/2.0 200 OK\r\nCSeq: 2 BYE\r\n\r\n"
        ));
        assert!(!is_worth_sending_late(
            b"SIP/2.0 481 No\r\nCSeq: 2 BYE\r\n\r\n"
        ));
        assert!(!is_worth_sending_late(
            b"SIP/2.0 200 OK\r\nCSeq: 1 INVITE\r\nAllow: ACK, BYE\r\n\r\n"
        ));
    }

    #[test]
    fn without_a_lease_an_ack_is_held_and_a_rejection_is_dropped() {
        let local = "192.0.2.1:5060".parse().expect("literal");
        let wire = Arc::new(Wire {
            local,
            sent: Mutex::default(),
        });
        let may = Arc::new(AtomicBool::new(false));
        let counters = Arc::new(Counters::default());
        let asked = may.clone();
        let outbox = Outbox::new(
            counters.clone(),
            Box::new(move |_| asked.load(Ordering::Relaxed)),
        );
        outbox.add(wire.clone());
        outbox.open(local);
        assert!(outbox.push(local, local, Bytes::from_static(b"ACK sip:a SIP/2.0")));
        assert!(outbox.push(local, local, Bytes::from_static(b"SIP/2.0 503 No")));
        outbox.flush();
        outbox.tick(2);
        assert_eq!(lock(&wire.sent).len(), 0);
        may.store(true, Ordering::Relaxed);
        outbox.tick(2);
        assert_eq!(
            *lock(&wire.sent),
            [Bytes::from_static(b"ACK sip:a SIP/2.0")],
            "it may speak again"
        );
        may.store(false, Ordering::Relaxed);
        assert!(outbox.push(local, local, Bytes::from_static(b"ACK sip:b SIP/2.0")));
        for _ in 0..3 {
            outbox.tick(2);
        }
        may.store(true, Ordering::Relaxed);
        outbox.tick(2);
        assert_eq!(lock(&wire.sent).len(), 1, "that is over");
        assert_eq!(counters.datagrams_dropped.load(Ordering::Relaxed), 2);
    }
}
