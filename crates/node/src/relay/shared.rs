//! The state that all streams of a relay share: the lease, the events, the open attachments and the kernel path.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use env::{
    Attachment, AttachmentEvent, AttachmentServices, Clock, Exempt, RelayEvent, RelayId, RelayUsage,
};
use machine::Instant;

use super::attachments::Consumers;
use super::kernel::Kernel;
use super::{FreePorts, RtpCapture, RuleTable, SharedSession, lock};

/// The state that all threads of a relay and its control side share.
#[derive(Default)]
pub struct Shared {
    pub(super) events: Mutex<Vec<RelayEvent>>,
    /// The end of the lease, in nanoseconds of the node's clock.
    pub(super) until: AtomicU64,
    /// The local addresses that go on without a lease.
    pub(super) except: Mutex<Exempt>,
    /// The RTP capture buffer, if capture is on.
    pub(super) sound: Option<Arc<RtpCapture>>,
    pub(super) consumers: Consumers,
    pub(super) kernel: OnceLock<Kernel>,
    pub(super) free_ports: Mutex<FreePorts>,
}

impl Shared {
    /// The state of a relay whose lease has no end yet. It captures RTP into `sound`.
    pub fn new(sound: Option<Arc<RtpCapture>>) -> Arc<Shared> {
        Arc::new(Shared {
            until: AtomicU64::new(u64::MAX),
            sound,
            ..Shared::default()
        })
    }

    /// Sets what stores recordings and connects streams.
    pub fn set_services(&self, services: Arc<dyn AttachmentServices>) {
        self.consumers.services.get_or_init(|| services);
    }

    /// Lets the kernel forward plain streams. No other node can hold the addresses in `own`.
    pub fn set_kernel(
        &self,
        table: Box<dyn RuleTable>,
        clock: Arc<dyn Clock>,
        own: BTreeSet<IpAddr>,
    ) {
        self.kernel.get_or_init(|| Kernel::new(table, clock, own));
    }

    /// Opens the file or stream of a session's attachment; `None` closes it. The session must not be locked.
    pub fn set_consumer(
        self: &Arc<Shared>,
        id: RelayId,
        number: u16,
        session: &SharedSession,
        attachment: Option<&Attachment>,
    ) {
        match attachment {
            Some(attachment) => Consumers::open(self, (id, number), session, attachment),
            None => self.consumers.close(id, number..=number),
        }
    }

    /// Binds the ports that send to a recorder. The recorder fails if one can't be bound.
    pub fn bind_fork_ports(
        &self,
        id: RelayId,
        number: u16,
        attachment: Option<&Attachment>,
        bind: impl Fn(SocketAddr) -> io::Result<()>,
    ) {
        let Some(Attachment::Fork(tracks)) = attachment else {
            return;
        };
        for track in tracks.iter().flatten() {
            if let Err(error) = bind(track.local) {
                tracing::warn!(local = %track.local, %error, "can't bind the port for a recorder; keep other programs out of media.ports, and of media_ports of each home");
                let event = AttachmentEvent::Failed("unavailable");
                lock(&self.events).push(RelayEvent::Attachment { id, number, event });
                return;
            }
        }
    }

    /// See [`env::Relay::usage`]. The relay itself counts its costly streams.
    pub fn usage(&self, costly: usize, costly_max: usize) -> RelayUsage {
        RelayUsage {
            costly,
            costly_max,
            ..self.consumers.usage()
        }
    }

    /// The streams at ports without a session. No other lock is taken while this one is held.
    pub fn free_ports(&self) -> MutexGuard<'_, FreePorts> {
        lock(&self.free_ports)
    }

    /// See [`env::Relay::poll_events`].
    pub fn poll_events(&self, events: &mut Vec<RelayEvent>) {
        events.append(&mut lock(&self.events));
    }

    /// See [`env::Relay::send_until`].
    pub fn send_until(&self, until: Instant, except: Exempt) {
        *lock(&self.except) = except;
        self.until.store(until.as_nanos(), Ordering::SeqCst);
        self.renew_kernel_leases();
    }

    /// Gives the kernel the present lease of each address. It is due with each sweep.
    pub fn renew_kernel_leases(&self) {
        if let Some(kernel) = self.kernel.get() {
            kernel.renew(self);
        }
    }

    /// See [`env::Relay::kernel_rules`]; `None` without a kernel path.
    pub fn kernel_rules(&self) -> Option<usize> {
        self.kernel.get().map(Kernel::rules)
    }

    /// See [`env::Relay::kernel_obstacle`].
    pub fn kernel_obstacle(&self) -> Option<String> {
        self.kernel.get()?.obstacle()
    }

    /// See [`env::Relay::adopt_rules`].
    pub fn adopt_rules(&self, now: Instant, sessions: &[SharedSession]) {
        let Some(kernel) = self.kernel.get() else {
            return;
        };
        for session in sessions {
            if let Some(session) = lock(session).as_mut() {
                session.adopt(self, now);
            }
        }
        kernel.start();
    }

    /// See [`env::Relay::set_paid_until`].
    pub fn set_paid_until(&self, ends: BTreeMap<u64, Instant>) {
        if let Some(kernel) = self.kernel.get() {
            kernel.set_paid_until(ends);
        }
    }

    /// Whether sockets on this address must not forward packets.
    pub(super) fn lacks_lease(&self, now: Instant, local: IpAddr) -> bool {
        now.as_nanos() >= self.until.load(Ordering::Relaxed) && !lock(&self.except).forwards(local)
    }

    /// Whether they may send prompts and tones.
    pub(super) fn may_play(&self, now: Instant, local: IpAddr) -> bool {
        now.as_nanos() < self.until.load(Ordering::Relaxed)
            || lock(&self.except).own.contains(&local)
    }
}
