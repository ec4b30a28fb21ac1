//! The media relay over real sockets: dedicated threads, each with a table of plain UDP sockets under one
//! epoll, around the machines of `media`.
//!
//! The control side (actors) binds sockets, updates sessions and passes them to a thread through a mailbox. A thread
//! receives a packet, gets the session's verdict and sends. Each session has its own lock, which both sides hold for
//! one batch of packets or one update, so an update is in effect as soon as it returns.
//!
//! A stream that decodes or encodes moves to one of the codec threads, so that plain streams never wait for it. The kernel forwards the RTP of
//! plain streams where it can (`kernel.rs`).

mod attachments;
mod batch;
mod cpu_quota;
mod free_ports;
mod kernel;
mod load_meter;
mod prompts;
mod rule_table;
mod shared;
mod socket_pool;
mod sockets;
mod sound;
mod steps;
mod stream;
#[cfg(test)]
mod tests;
mod thread;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use env::{
    Attachment, AttachmentServices, Clock, Exempt, Playback, PortUse, Relay, RelayEntry,
    RelayEvent, RelayFigures, RelayId, RelaySide, RelayUsage, RtpSource, SrtpMark, UploadedAudio,
};
use machine::Instant;
use media::RelaySession;
use rustix::io::Errno;

pub use free_ports::FreePorts;
pub use kernel::Relayed;
use prompts::Prompts;
pub use prompts::{PromptError, decode as decode_prompt, read as read_prompt};
pub use rule_table::RuleTable;
pub use shared::Shared;
use socket_pool::SocketPool;
use sockets::{Pair, Sockets};
pub use sound::RtpCapture;
pub use steps::{PACKET_MAX, PLAYBACK_INTERVAL, SWEEP, SharedSession, Step, next_playback};
use thread::{RelayThread, Slot};

/// A media relay of one or more threads.
pub struct SocketRelay {
    clock: Arc<dyn Clock>,
    threads: Vec<RelayThread>,
    codec_threads: Vec<RelayThread>,
    /// The number of costly streams, and its limit for new calls.
    costly: AtomicUsize,
    costly_max: usize,
    shared: Arc<Shared>,
    entries: Mutex<BTreeMap<RelayId, Installed>>,
    pool: Arc<Mutex<SocketPool>>,
    /// Idle pairs stay open only while they and those in use are at most this many.
    pairs_max: usize,
    /// The most pairs that are watched at one address.
    watched_max: usize,
    floating: BTreeSet<IpAddr>,
    traffic_class: u8,
    prompts: Arc<Prompts>,
    /// The reason why there is no kernel path.
    no_kernel: String,
}

/// An entry as the control side knows it.
#[derive(Clone)]
struct Installed {
    session: SharedSession,
    sockets: Arc<Sockets>,
    slot: Slot,
    /// Whether a codec thread serves it.
    is_processed: bool,
    is_costly: bool,
}

impl SocketRelay {
    /// Starts this number of relay threads (at least one), and as many codec threads.
    ///
    /// # Errors
    /// A thread or its epoll instance can't be created.
    pub fn start(threads: usize, clock: Arc<dyn Clock>) -> io::Result<SocketRelay> {
        Self::start_with_capture(threads, clock, None)
    }

    /// Like [`SocketRelay::start`], and captures RTP into `sound`.
    ///
    /// # Errors
    /// As [`SocketRelay::start`].
    pub fn start_with_capture(
        threads: usize,
        clock: Arc<dyn Clock>,
        sound: Option<Arc<RtpCapture>>,
    ) -> io::Result<SocketRelay> {
        let shared = Shared::new(sound);
        let pool = Arc::<Mutex<SocketPool>>::default();
        let start_threads = |name: &str| {
            let start = |number| {
                RelayThread::start(
                    format!("{name}-{number}"),
                    Arc::clone(&clock),
                    Arc::clone(&shared),
                    Arc::clone(&pool),
                )
            };
            (0..threads.max(1))
                .map(start)
                .collect::<io::Result<Vec<_>>>()
        };
        let threads = start_threads("rtp")?;
        let codec_threads = start_threads("codec")?;
        let costly_max = codec_threads.len() * COSTLY_PER_THREAD;
        Ok(SocketRelay {
            clock,
            threads,
            codec_threads,
            costly: AtomicUsize::new(0),
            costly_max,
            shared,
            entries: Mutex::default(),
            pool,
            pairs_max: 0,
            watched_max: usize::MAX,
            floating: BTreeSet::new(),
            traffic_class: 0,
            prompts: Arc::default(),
            no_kernel: "it is not set up".to_owned(),
        })
    }

    /// Sets the number of streams that may decode or encode G.722 or Opus.
    pub fn with_codec_budget(mut self, streams: Option<usize>) -> SocketRelay {
        self.costly_max = streams.unwrap_or(self.costly_max);
        self
    }

    /// Keeps the sockets of ended calls for later calls, as long as the relay has no more than this many open.
    pub fn with_socket_pool(mut self, sockets_max: usize) -> SocketRelay {
        self.pairs_max = sockets_max / 2;
        self
    }

    /// Limits the sockets with which the free ports of one address are watched.
    pub fn with_watch_limit(mut self, sockets_max: usize) -> SocketRelay {
        self.watched_max = sockets_max / 2;
        self
    }

    /// Sets what stores recordings and connects streams.
    pub fn with_services(self, services: Arc<dyn AttachmentServices>) -> SocketRelay {
        self.shared.set_services(services);
        self
    }

    /// Lets the kernel forward plain streams, or notes why it can't. No other node can hold the addresses in `own`.
    pub fn with_kernel(
        mut self,
        forwarder: Result<ebpf::Forwarder, String>,
        own: BTreeSet<IpAddr>,
    ) -> SocketRelay {
        match forwarder {
            Ok(forwarder) => {
                self.shared
                    .set_kernel(Box::new(forwarder), Arc::clone(&self.clock), own)
            }
            Err(why) => self.no_kernel = why,
        }
        self
    }

    /// Sets the folder of IVR prompts.
    pub fn with_prompts(mut self, folder: PathBuf) -> SocketRelay {
        self.prompts = Arc::new(Prompts::new(folder));
        self
    }

    /// Lets these addresses be bound before the machine has them.
    pub fn with_floating(mut self, floating: BTreeSet<IpAddr>) -> SocketRelay {
        self.floating = floating;
        self
    }

    /// Sets the TOS octet or Traffic Class of the packets that the process sends.
    pub fn with_traffic_class(mut self, traffic_class: u8) -> SocketRelay {
        self.traffic_class = traffic_class;
        self
    }

    fn thread(&self, id: RelayId, is_processed: bool) -> &RelayThread {
        let threads = if is_processed {
            &self.codec_threads
        } else {
            &self.threads
        };
        let index = (id.0 % threads.len() as u64) as usize;
        threads.get(index).expect("there is at least one")
    }

    /// The number of pairs that may be idle beside those in use.
    fn pool_room(&self) -> usize {
        self.pairs_max.saturating_sub(2 * lock(&self.entries).len())
    }

    /// Takes the pair at an address from the pool, or binds it.
    fn open_pair(&self, now: Instant, local: SocketAddr) -> io::Result<Pair> {
        // The entry's own two pairs are not counted yet.
        let room = self.pool_room().saturating_sub(2);
        let mut pool = lock(&self.pool);
        let (idle, reusable) = pool.take(now, local);
        pool.shrink_to(room);
        drop(pool);
        let pair = match idle {
            Some(pair) => pair,
            None => match self.bind_pair(local) {
                // Calls have used up the files since the last `limit_idle_sockets`.
                Err(error) if Errno::from_io_error(&error) == Some(Errno::MFILE) => {
                    self.limit_idle_sockets(0);
                    self.bind_pair(local)?
                }
                result => result?,
            },
        };
        Ok(pair.with_reusable(reusable))
    }

    fn bind_pair(&self, local: SocketAddr) -> io::Result<Pair> {
        Pair::bind(
            local,
            self.floating.contains(&local.ip()),
            self.traffic_class,
        )
    }

    fn bind_watched(&self, local: SocketAddr) -> io::Result<()> {
        let pair = self.bind_pair(local)?;
        let thread = self.threads.first().expect("there is at least one");
        thread.watch(&pair)?;
        lock(&self.pool).add_watched(pair);
        Ok(())
    }

    /// Binds what an entry needs, keeping sockets that are bound already.
    fn put(&self, id: RelayId, entry: RelayEntry, keep_session: bool) -> io::Result<()> {
        // Only the call's own thread changes an entry, so the table need not stay locked during the bind.
        let old = lock(&self.entries).get(&id).cloned();
        let old = old.as_ref();
        let now = self.clock.now();
        let sockets = match old {
            Some(old) if old.sockets.serve(&entry) => Arc::clone(&old.sockets),
            _ => {
                let old = old.map(|old| &*old.sockets);
                Arc::new(Sockets::open(&entry, old, |local| {
                    self.open_pair(now, local)
                })?)
            }
        };
        let is_costly = entry.audio.as_ref().is_some_and(|audio| audio.is_costly());
        let step = sockets.step(now, &self.shared, id);
        let session = match old {
            Some(old) if keep_session => {
                if let Some(session) = lock(&old.session).as_mut() {
                    step.update(session, entry);
                }
                Arc::clone(&old.session)
            }
            old => {
                if let Some(old) = old {
                    self.end(id, old);
                }
                step.begin(entry)
            }
        };
        let state = lock(&session)
            .as_mut()
            .map(|session| (session.is_processed(), session.take_connected()));
        let (is_processed, is_connected) = state.unwrap_or_default();
        match old.filter(|old| keep_session && Arc::ptr_eq(&old.sockets, &sockets)) {
            Some(old) if (old.is_processed, old.is_costly) == (is_processed, is_costly) => {
                if is_connected {
                    self.thread(id, is_processed).disconnect(old.slot);
                }
            }
            _ => {
                self.hand_over(id, old, (session, sockets), is_costly);
            }
        }
        Ok(())
    }

    /// Gives a new or changed entry to its thread.
    fn hand_over(
        &self,
        id: RelayId,
        old: Option<&Installed>,
        (session, sockets): (SharedSession, Arc<Sockets>),
        is_costly: bool,
    ) -> Installed {
        if let Some(old) = old {
            self.withdraw(id, old, true);
        }
        let state = lock(&session)
            .as_ref()
            .map(|session| (session.is_processed(), session.playback_side().is_some()));
        let (is_processed, is_playing) = state.unwrap_or_default();
        let thread = self.thread(id, is_processed);
        let installed = Installed {
            slot: thread.add(id, &session, &sockets),
            session,
            sockets,
            is_processed,
            is_costly,
        };
        if is_processed || is_playing {
            thread.play(installed.slot);
        }
        self.costly
            .fetch_add(usize::from(is_costly), Ordering::Relaxed);
        lock(&self.entries).insert(id, installed.clone());
        installed
    }

    fn withdraw(&self, id: RelayId, installed: &Installed, keeps_sockets: bool) {
        self.costly
            .fetch_sub(usize::from(installed.is_costly), Ordering::Relaxed);
        self.thread(id, installed.is_processed)
            .remove(installed.slot, keeps_sockets.then_some(&installed.sockets));
    }

    /// Ends a session with its files and streams. Its thread drops any further packets.
    fn end(&self, id: RelayId, installed: &Installed) -> Option<Relayed> {
        self.step(id, installed).end(&installed.session)
    }

    fn step(&self, id: RelayId, installed: &Installed) -> Step<'_> {
        installed.sockets.step(self.clock.now(), &self.shared, id)
    }

    /// Changes a session, and moves it to a codec thread if it needs one from now on.
    fn change(
        &self,
        id: RelayId,
        change: impl FnOnce(&mut RelaySession, Instant),
    ) -> Option<Installed> {
        let installed = lock(&self.entries).get(&id).cloned()?;
        let is_processed = lock(&installed.session).as_mut().map(|session| {
            self.step(id, &installed).change(session, change);
            session.is_processed()
        })?;
        if installed.is_processed == is_processed {
            return Some(installed);
        }
        let parts = (
            Arc::clone(&installed.session),
            Arc::clone(&installed.sockets),
        );
        Some(self.hand_over(id, Some(&installed), parts, installed.is_costly))
    }

    fn play(&self, id: RelayId, playback: Option<Playback>, uploaded: Option<UploadedAudio>) {
        let file = playback
            .as_ref()
            .and_then(|playback| Some((playback.number, playback.file()?.to_owned())));
        let Some(installed) = self.change(id, |session, now| session.set_playback(now, playback))
        else {
            return;
        };
        self.thread(id, installed.is_processed).play(installed.slot);
        if let Some((number, name)) = file {
            let session = installed.session;
            self.prompts.fetch(name, uploaded, move |prompt| {
                if let Some(session) = lock(&session).as_mut() {
                    session.load(number, prompt);
                }
            });
        }
    }
}

impl Relay for SocketRelay {
    fn install(&self, id: RelayId, entry: RelayEntry) -> io::Result<()> {
        self.put(id, entry, false)
    }

    fn update(&self, id: RelayId, entry: RelayEntry) -> io::Result<()> {
        self.put(id, entry, true)
    }

    fn remove(&self, id: RelayId) -> Option<RelayFigures> {
        let installed = lock(&self.entries).remove(&id)?;
        let session = self.end(id, &installed);
        self.withdraw(id, &installed, false);
        // If a thread is using the sockets just now, it closes them.
        if let Some(sockets) = Arc::into_inner(installed.sockets) {
            let room = self.pool_room();
            for pair in sockets.into_pairs() {
                lock(&self.pool).release(self.clock.now(), pair, room);
            }
        }
        Some(session?.figures())
    }

    fn close_idle_sockets(&self) {
        let idle = lock(&self.pool).take_all();
        // Closing thousands takes a while, for which no thread must wait.
        drop(idle);
    }

    fn limit_idle_sockets(&self, sockets_max: usize) {
        lock(&self.pool).limit(sockets_max / 2);
    }

    fn watch(&self, ip: IpAddr, ports: &[u16]) -> bool {
        let mut ports = ports.get(..self.watched_max).unwrap_or(ports).to_vec();
        ports.sort_unstable();
        ports.dedup();
        let missing = lock(&self.pool).watch(ip, &ports);
        self.shared.free_ports().watch(ip, ports);
        let mut is_complete = true;
        for local in missing {
            is_complete &= self.bind_watched(local).is_ok();
        }
        is_complete
    }

    fn is_receiving(&self, now: Instant, local: SocketAddr) -> bool {
        self.shared.free_ports().is_receiving(now, local)
    }

    fn assign(&self, local: SocketAddr, port_use: PortUse) {
        self.shared.free_ports().assign(local, port_use);
    }

    fn set_advertised(&self, id: RelayId, side: RelaySide, is_advertised: bool) {
        self.change(id, |session, _| session.set_advertised(side, is_advertised));
    }

    fn block(&self, id: RelayId, side: RelaySide, source: RtpSource) {
        self.change(id, |session, now| session.block(now, side, source));
    }

    fn figures(&self, id: RelayId) -> Option<RelayFigures> {
        let session = Arc::clone(&lock(&self.entries).get(&id)?.session);
        let mut session = lock(&session);
        let session = session.as_mut()?;
        session.read(&self.shared);
        Some(session.figures())
    }

    fn recorded(&self, id: RelayId, side: RelaySide, mark: SrtpMark) {
        self.change(id, |session, _| session.recorded(side, mark));
    }

    fn set_playback(&self, id: RelayId, playback: Option<Playback>) {
        self.play(id, playback, None);
    }

    fn set_uploaded_playback(&self, id: RelayId, playback: Playback, audio: UploadedAudio) {
        self.play(id, Some(playback), Some(audio));
    }

    fn press(&self, id: RelayId, side: RelaySide, digit: char, ms: u16) {
        self.change(id, |session, now| session.press(now, side, digit, ms));
    }

    fn send_digit(&self, id: RelayId, to: RelaySide, digit: char, ms: u16) {
        self.change(id, |session, now| session.send_digit(now, to, digit, ms));
    }

    fn attach(&self, id: RelayId, number: u16, attachment: Option<&Attachment>) {
        let Some(installed) =
            self.change(id, |session, now| session.attach(now, number, attachment))
        else {
            return;
        };
        self.shared
            .bind_fork_ports(id, number, attachment, |local| {
                let open_pair = || self.open_pair(self.clock.now(), local);
                installed.sockets.open_fork_port(local, open_pair)
            });
        self.shared
            .set_consumer(id, number, &installed.session, attachment);
    }

    fn set_paused(&self, id: RelayId, is_paused: bool, except: &[u16]) {
        self.change(id, |session, now| {
            session.set_paused(now, is_paused, except)
        });
    }

    fn has_codec_capacity(&self) -> bool {
        self.costly.load(Ordering::Relaxed) < self.costly_max
    }

    fn usage(&self) -> RelayUsage {
        let costly = self.costly.load(Ordering::Relaxed);
        let busiest = |threads: &[RelayThread]| {
            let percents = threads.iter().map(RelayThread::load_percent);
            percents.max().expect("there is at least one")
        };
        RelayUsage {
            rtp_percent: busiest(&self.threads),
            codec_percent: busiest(&self.codec_threads),
            idle_sockets: 2 * lock(&self.pool).open(),
            ..self.shared.usage(costly, self.costly_max)
        }
    }

    fn poll_events(&self, events: &mut Vec<RelayEvent>) {
        self.shared.poll_events(events);
    }

    fn send_until(&self, until: Instant, except: Exempt) {
        self.shared.send_until(until, except);
    }

    fn kernel_rules(&self) -> Result<usize, String> {
        self.shared
            .kernel_rules()
            .ok_or_else(|| self.no_kernel.clone())
    }

    fn kernel_obstacle(&self) -> Option<String> {
        self.shared.kernel_obstacle()
    }

    fn adopt_rules(&self) {
        let sessions: Vec<_> = lock(&self.entries)
            .values()
            .map(|installed| Arc::clone(&installed.session))
            .collect();
        self.shared.adopt_rules(self.clock.now(), &sessions);
    }

    fn set_paid_until(&self, ends: BTreeMap<u64, Instant>) {
        self.shared.set_paid_until(ends);
    }
}

/// The default budget of streams with G.722 or Opus. Opus to G.722 in both directions then takes about two thirds of a core.
pub const COSTLY_PER_THREAD: usize = 50;

/// Locks, also after a panic elsewhere: every critical section here leaves its data whole.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
