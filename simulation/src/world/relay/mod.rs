//! The media relay in memory: the production steps (`node::relay::Step`) on the simulated wire, with one task in place of the threads.

mod kernel;
mod worker;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use env::{
    Attachment, Clock as _, Exempt, Playback, PortUse, Relay, RelayEntry, RelayEvent, RelayFigures,
    RelayId, RelaySide, RelayUsage, RtpSource, Spawn as _, SrtpMark,
};
use machine::Instant;
use media::{Component, Prompt, RelaySession};
use node::NodeConfig;
use node::relay::{COSTLY_PER_THREAD, Shared, SharedSession, decode_prompt};

use crate::world::World;
use crate::world::network::lock;
use crate::world::services::{NodeServices, Services};
use crate::world::time::VirtualSpawn;
use kernel::KernelModel;
use worker::{Port, Stream, Worker};

/// A relay whose packets travel on the simulated wire.
pub struct MemoryRelay {
    worker: Arc<Worker>,
    services: Arc<Services>,
    /// The RTP ports of the pairs that are bound only to be watched.
    watched: Mutex<BTreeMap<IpAddr, BTreeSet<u16>>>,
    /// The RTP addresses of the pairs that are bound only to send to recorders, with their streams.
    fork_ports: Mutex<BTreeSet<(RelayId, SocketAddr)>>,
}

impl MemoryRelay {
    /// The relay of one process of a node. It uses that node's clock, in which the end of a lease is given.
    pub(crate) fn start(
        world: &World,
        services: NodeServices,
        spawn: &VirtualSpawn,
        config: &NodeConfig,
    ) -> MemoryRelay {
        let shared = Shared::new(config.sound.clone());
        shared.set_services(Arc::new(services));
        let kernel = KernelModel::default();
        // A capture needs every packet.
        if world.kernel_relay && config.sound.is_none() {
            let home = config.own_home().ok();
            let own = home
                .iter()
                .flat_map(|home| &home.interfaces)
                .map(|interface| interface.media)
                .collect();
            shared.set_kernel(Box::new(kernel.clone()), spawn.clock.clone(), own);
        }
        let worker = Arc::new(Worker::new(
            world.wire.clone(),
            spawn.clone(),
            shared,
            kernel,
        ));
        spawn.spawn("relay", Box::pin(worker.clone().run()));
        MemoryRelay {
            worker,
            services: world.services.clone(),
            watched: Mutex::default(),
            fork_ports: Mutex::default(),
        }
    }

    fn put(&self, id: RelayId, entry: RelayEntry, keeps_session: bool) -> io::Result<()> {
        let worker = &self.worker;
        let old = worker.stream(id);
        let locals = [entry.ingress.local, entry.egress.local];
        for local in locals {
            self.close_watched(local);
        }
        self.close_fork_ports(id, |local| locals.contains(&local));
        self.bind(id, locals, old.as_ref())?;
        let is_costly = entry.audio.as_ref().is_some_and(|audio| audio.is_costly());
        let step = worker.step(id, locals);
        let session = match old {
            Some(old) if keeps_session => {
                if let Some(session) = lock(&old.session).as_mut() {
                    step.update(session, entry);
                }
                old.session
            }
            Some(old) => {
                worker.step(id, old.locals).end(&old.session);
                step.begin(entry)
            }
            None => step.begin(entry),
        };
        let stream = Stream {
            session: session.clone(),
            locals,
            is_costly,
            connected: [None; 2],
            is_new: true,
        };
        lock(&worker.streams).insert(id, stream);
        worker.play_if_needed(id, &session);
        // A side may have left a recorder's interface.
        for local in fork_ports_of(&session) {
            self.bind_fork_port(id, local)?;
        }
        Ok(())
    }

    /// Binds the ports that an entry does not have yet, and closes those that it has left. A failure changes nothing.
    fn bind(&self, id: RelayId, locals: [SocketAddr; 2], old: Option<&Stream>) -> io::Result<()> {
        let mut bound = BTreeSet::new();
        let mut left = BTreeSet::new();
        for port in PORTS {
            let at = port.address(locals);
            let before = old.map(|old| port.address(old.locals));
            if before == Some(at) {
                continue;
            }
            let worker = Arc::downgrade(&self.worker);
            let handler = move |from: SocketAddr, bytes: &[u8]| {
                if let Some(worker) = worker.upgrade() {
                    worker.arrive(id, port, from, bytes);
                }
            };
            if let Err(error) =
                self.worker
                    .wire
                    .attach(&self.worker.spawn.process, at, Arc::new(handler))
            {
                self.close(bound);
                return Err(error);
            }
            bound.insert(at);
            left.extend(before);
        }
        self.close(left);
        Ok(())
    }

    /// Binds the pair that sends to a recorder, unless the stream has it.
    fn bind_fork_port(&self, id: RelayId, local: SocketAddr) -> io::Result<()> {
        let worker = &self.worker;
        let is_of_side = worker
            .stream(id)
            .is_some_and(|stream| stream.locals.contains(&local));
        if is_of_side || lock(&self.fork_ports).contains(&(id, local)) {
            return Ok(());
        }
        self.close_watched(local);
        for at in pair_at(local) {
            let discard = |_: SocketAddr, _: &[u8]| {};
            worker
                .wire
                .attach(&worker.spawn.process, at, Arc::new(discard))?;
        }
        lock(&self.fork_ports).insert((id, local));
        Ok(())
    }

    fn close_fork_ports(&self, id: RelayId, is_selected: impl Fn(SocketAddr) -> bool) {
        let mut ports = lock(&self.fork_ports);
        for (_, local) in ports.extract_if(.., |(of, local)| *of == id && is_selected(*local)) {
            self.close(pair_at(local));
        }
    }

    fn bind_watched(&self, local: SocketAddr) -> io::Result<()> {
        for (component, at) in [Component::Rtp, Component::Rtcp]
            .into_iter()
            .zip(pair_at(local))
        {
            let worker = Arc::downgrade(&self.worker);
            let handler = move |from: SocketAddr, bytes: &[u8]| {
                if let Some(worker) = worker.upgrade() {
                    let now = worker.spawn.clock.now();
                    worker
                        .shared
                        .free_ports()
                        .observe(now, local, component, from, bytes);
                }
            };
            self.worker
                .wire
                .attach(&self.worker.spawn.process, at, Arc::new(handler))?;
        }
        lock(&self.watched)
            .entry(local.ip())
            .or_default()
            .insert(local.port());
        Ok(())
    }

    fn close_watched(&self, local: SocketAddr) {
        if let Some(ports) = lock(&self.watched).get_mut(&local.ip())
            && ports.remove(&local.port())
        {
            self.close(pair_at(local));
        }
    }

    fn close(&self, addresses: impl IntoIterator<Item = SocketAddr>) {
        for at in addresses {
            self.worker.wire.detach(&self.worker.spawn.process, at);
        }
    }

    fn change(
        &self,
        id: RelayId,
        change: impl FnOnce(&mut RelaySession, Instant),
    ) -> Option<SharedSession> {
        let stream = self.worker.stream(id)?;
        self.worker
            .step(id, stream.locals)
            .change(lock(&stream.session).as_mut()?, change);
        self.worker.play_if_needed(id, &stream.session);
        Some(stream.session)
    }

    /// Starts a playback. Its audio is loaded at once.
    fn play(
        &self,
        id: RelayId,
        playback: Option<Playback>,
        load: impl FnOnce(&str) -> Option<Prompt>,
    ) {
        let audio = playback
            .as_ref()
            .and_then(|playback| Some((playback.number, load(playback.file()?))));
        self.change(id, |session, now| {
            session.set_playback(now, playback);
            if let Some((number, prompt)) = audio {
                session.load(number, prompt);
            }
        });
    }
}

impl Relay for MemoryRelay {
    fn install(&self, id: RelayId, entry: RelayEntry) -> io::Result<()> {
        self.put(id, entry, false)
    }

    fn update(&self, id: RelayId, entry: RelayEntry) -> io::Result<()> {
        self.put(id, entry, true)
    }

    fn remove(&self, id: RelayId) -> Option<RelayFigures> {
        let stream = lock(&self.worker.streams).remove(&id)?;
        self.close_fork_ports(id, |_| true);
        self.close(PORTS.map(|port| port.address(stream.locals)));
        let session = self.worker.step(id, stream.locals).end(&stream.session)?;
        Some(session.figures())
    }

    fn watch(&self, ip: IpAddr, ports: &[u16]) -> bool {
        let ports: BTreeSet<u16> = ports.iter().copied().collect();
        let before = lock(&self.watched).entry(ip).or_default().clone();
        for port in before.difference(&ports) {
            self.close_watched(SocketAddr::new(ip, *port));
        }
        let mut is_complete = true;
        for port in ports.difference(&before) {
            is_complete &= self.bind_watched(SocketAddr::new(ip, *port)).is_ok();
        }
        let ports = Vec::from_iter(ports);
        self.worker.shared.free_ports().watch(ip, ports);
        is_complete
    }

    fn is_receiving(&self, now: Instant, local: SocketAddr) -> bool {
        self.worker.shared.free_ports().is_receiving(now, local)
    }

    fn assign(&self, local: SocketAddr, port_use: PortUse) {
        self.worker.shared.free_ports().assign(local, port_use);
    }

    fn set_advertised(&self, id: RelayId, side: RelaySide, is_advertised: bool) {
        self.change(id, |session, _| session.set_advertised(side, is_advertised));
    }

    fn block(&self, id: RelayId, side: RelaySide, source: RtpSource) {
        self.change(id, |session, now| session.block(now, side, source));
    }

    fn figures(&self, id: RelayId) -> Option<RelayFigures> {
        let stream = self.worker.stream(id)?;
        let mut session = lock(&stream.session);
        let session = session.as_mut()?;
        session.read(&self.worker.shared);
        Some(session.figures())
    }

    fn recorded(&self, id: RelayId, side: RelaySide, mark: SrtpMark) {
        self.change(id, |session, _| session.recorded(side, mark));
    }

    fn set_playback(&self, id: RelayId, playback: Option<Playback>) {
        self.play(id, playback, |name| self.services.prompt(name));
    }

    fn set_uploaded_playback(&self, id: RelayId, playback: Playback, audio: env::UploadedAudio) {
        self.play(id, Some(playback), |_| Some(decode_prompt(&audio)));
    }

    fn press(&self, id: RelayId, side: RelaySide, digit: char, ms: u16) {
        self.change(id, |session, now| session.press(now, side, digit, ms));
    }

    fn send_digit(&self, id: RelayId, to: RelaySide, digit: char, ms: u16) {
        self.change(id, |session, now| session.send_digit(now, to, digit, ms));
    }

    fn attach(&self, id: RelayId, number: u16, attachment: Option<&Attachment>) {
        if let Some(session) =
            self.change(id, |session, now| session.attach(now, number, attachment))
        {
            let needed = fork_ports_of(&session);
            self.close_fork_ports(id, |local| !needed.contains(&local));
            let shared = &self.worker.shared;
            shared.bind_fork_ports(id, number, attachment, |local| {
                self.bind_fork_port(id, local)
            });
            shared.set_consumer(id, number, &session, attachment);
        }
    }

    fn set_paused(&self, id: RelayId, is_paused: bool, except: &[u16]) {
        self.change(id, |session, now| {
            session.set_paused(now, is_paused, except)
        });
    }

    fn has_codec_capacity(&self) -> bool {
        self.usage().costly < COSTLY_PER_THREAD
    }

    fn usage(&self) -> RelayUsage {
        let costly = lock(&self.worker.streams)
            .values()
            .filter(|stream| stream.is_costly)
            .count();
        self.worker.shared.usage(costly, COSTLY_PER_THREAD)
    }

    fn poll_events(&self, events: &mut Vec<RelayEvent>) {
        self.worker.shared.poll_events(events);
    }

    fn send_until(&self, until: Instant, except: Exempt) {
        self.worker.shared.send_until(until, except);
    }

    fn kernel_rules(&self) -> Result<usize, String> {
        self.worker
            .shared
            .kernel_rules()
            .ok_or_else(|| "this world has no kernel path".to_owned())
    }

    fn adopt_rules(&self) {
        let sessions: Vec<_> = lock(&self.worker.streams)
            .values()
            .map(|stream| stream.session.clone())
            .collect();
        self.worker
            .shared
            .adopt_rules(self.worker.spawn.clock.now(), &sessions);
    }

    fn set_paid_until(&self, ends: BTreeMap<u64, Instant>) {
        self.worker.shared.set_paid_until(ends);
    }
}

fn fork_ports_of(session: &SharedSession) -> Vec<SocketAddr> {
    lock(session)
        .as_ref()
        .map_or_else(Vec::new, |session| session.fork_ports().collect())
}

/// The RTP and RTCP addresses of a pair.
const fn pair_at(rtp: SocketAddr) -> [SocketAddr; 2] {
    [rtp, SocketAddr::new(rtp.ip(), rtp.port() + 1)]
}

const PORTS: [Port; 4] = [
    Port {
        side: RelaySide::Ingress,
        component: Component::Rtp,
    },
    Port {
        side: RelaySide::Ingress,
        component: Component::Rtcp,
    },
    Port {
        side: RelaySide::Egress,
        component: Component::Rtp,
    },
    Port {
        side: RelaySide::Egress,
        component: Component::Rtcp,
    },
];
