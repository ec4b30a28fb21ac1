//! The actor of one anchored media session. It controls playback, DTMF and SRTP index marks, reports relay events to the call,
//! and removes the session's streams at the end. It never sees packets.
//!
//! It runs only while commands are waiting. Their queue outlives it, and its streams stay in the relay when it fails. So a
//! successor continues with the next command, and audio has no gap. Entries, attachments, pauses and statistics bypass the queue.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use ::call::{ForeignStream, Input, LegQuality, Mark, Side};
use env::{Playback, RelayEntry, RelayEvent, RelayId, RelaySide, SideFigures, Sound};
use machine::museum::planted;
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef, ActorRuntime};

use crate::calls::Calls;
use crate::calls::actor::call;
use crate::lock;
use crate::observe::metrics::{add, add_many, sub};
use crate::site::Site;

/// The commands of a media session.
#[derive(Debug)]
pub(crate) enum Msg {
    /// Starts playback on a stream, or stops it.
    Play(u8, Option<Box<Playback>>),
    /// Forwards a digit that a side sent by SIP INFO, with its duration in milliseconds.
    Dtmf(u8, Side, char, u16),
    /// An SRTP index mark that the relay requested is committed.
    Recorded(Mark),
    /// An event of the relay.
    Event(RelayEvent),
    /// Removes all streams and sends their statistics to this call actor.
    Remove(Option<ActorRef<call::Msg>>),
    /// Makes the handler panic, for the supervision tests.
    #[cfg(test)]
    Panic,
}

/// The address of a media session. It stays valid when the actor is replaced.
#[derive(Clone)]
pub(crate) struct MediaHandle(Arc<Mutex<Inbox>>);

struct Inbox {
    session: Session,
    commands: VecDeque<Msg>,
    /// The calls of its thread.
    calls: Weak<Calls>,
    /// The running actor and its supervisor.
    actor: Option<(ActorId, ActorId)>,
}

impl MediaHandle {
    /// Queues a command, and starts an actor unless one runs. To be called on the session's thread.
    pub(crate) fn send(&self, msg: Msg) {
        let mut inbox = lock(&self.0);
        inbox.commands.push_back(msg);
        if inbox.actor.is_none() {
            self.spawn(&mut inbox);
        }
    }

    /// Replaces an actor that has failed.
    pub(crate) fn restart(&self) {
        self.spawn(&mut lock(&self.0));
    }

    /// While the node stops there is no supervisor, and no actor starts.
    fn spawn(&self, inbox: &mut Inbox) {
        inbox.actor = inbox.calls.upgrade().and_then(|calls| {
            let supervisor = calls.supervisors.current()?;
            let parent = supervisor.get_id();
            let spawned = ActorRuntime::spawn_linked_instant(
                None,
                MediaActor { calls },
                self.clone(),
                supervisor,
            );
            let (actor, _) = spawned.ok()?;
            actor.send_message(()).ok()?;
            Some((actor.get_id(), parent))
        });
    }

    /// The ids of the running actor and of its supervisor.
    pub(crate) fn actor(&self) -> Option<(ActorId, ActorId)> {
        lock(&self.0).actor
    }

    pub(crate) fn session(&self) -> Session {
        lock(&self.0).session
    }

    /// The next command for the running actor. Without one, the actor must stop.
    fn next_command(&self) -> Option<(Session, Msg)> {
        let mut inbox = lock(&self.0);
        let Some(command) = inbox.commands.pop_front() else {
            inbox.actor = None;
            inbox.commands = VecDeque::new();
            return None;
        };
        Some((inbox.session, command))
    }
}

/// The maximum number of streams of one call.
pub(crate) const STREAMS_MAX: u8 = 16;

/// Identifies the streams of one call in the relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Session {
    /// The call.
    pub(crate) call: ::call::CallId,
    /// Its number on this node.
    pub(crate) number: u64,
}

impl Session {
    /// The relay's id for a stream.
    pub(crate) fn stream(self, index: u8) -> RelayId {
        RelayId(u64::from(index & 0xF) << 56 | self.number)
    }

    /// The stream index in a relay id.
    pub(crate) const fn index_of(id: RelayId) -> u8 {
        (id.0 >> 56) as u8 & 0xF
    }

    /// The session number in a relay id.
    pub(crate) const fn number_of(id: RelayId) -> u64 {
        id.0 & 0xFF_FFFF_FFFF_FFFF
    }
}

/// The media sessions of all threads, by number.
#[derive(Default)]
pub(crate) struct MediaSessions {
    handles: Mutex<BTreeMap<u64, MediaHandle>>,
    last_number: AtomicU64,
}

impl MediaSessions {
    /// Allocates the id of a new session.
    pub(crate) fn allocate(&self, call: ::call::CallId) -> Session {
        Session {
            call,
            number: self.last_number.fetch_add(1, Ordering::Relaxed) + 1,
        }
    }

    /// Adds a session of a thread.
    pub(crate) fn insert(&self, session: Session, calls: &Arc<Calls>) -> MediaHandle {
        let inbox = Inbox {
            session,
            commands: VecDeque::new(),
            calls: Arc::downgrade(calls),
            actor: None,
        };
        let handle = MediaHandle(Arc::new(Mutex::new(inbox)));
        lock(&self.handles).insert(session.number, handle.clone());
        handle
    }

    /// Removes a session. False if it was removed before.
    fn remove(&self, session: Session) -> bool {
        lock(&self.handles).remove(&session.number).is_some()
    }

    /// The sessions that have this actor, or this supervisor. A linear search, used only after a failure.
    pub(crate) fn under(&self, id: ActorId) -> Vec<MediaHandle> {
        let is_under = |handle: &&MediaHandle| {
            handle
                .actor()
                .is_some_and(|(actor, parent)| actor == id || parent == id)
        };
        lock(&self.handles)
            .values()
            .filter(is_under)
            .cloned()
            .collect()
    }

    /// Routes an event of the relay to its session.
    pub(crate) fn handle_event(&self, event: RelayEvent) {
        use RelayEvent::{
            Attachment, Digit, Dropped, Foreign, Forged, InfoDigit, Latched, Mark,
            PlaybackFinished, Silent,
        };
        let (Latched { id, .. }
        | Silent { id, .. }
        | Foreign { id, .. }
        | Dropped { id, .. }
        | Forged { id, .. }
        | Mark { id, .. }
        | PlaybackFinished { id, .. }
        | InfoDigit { id, .. }
        | Attachment { id, .. }
        | Digit { id, .. }) = event
        else {
            // No call uses `Resumed`.
            return;
        };
        let handle = lock(&self.handles).get(&Session::number_of(id)).cloned();
        if let Some(handle) = handle
            && let Some(calls) = { lock(&handle.0).calls.upgrade() }
        {
            calls.run_on_thread(move |_| handle.send(Msg::Event(event)));
        }
    }

    /// Whether no media is relayed.
    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.handles).is_empty()
    }

    /// The calls that have a session.
    pub(crate) fn calls(&self) -> Vec<::call::CallId> {
        lock(&self.handles)
            .values()
            .map(|handle| handle.session().call)
            .collect()
    }

    /// The number of sessions.
    pub(crate) fn len(&self) -> usize {
        lock(&self.handles).len()
    }
}

/// The actor. At its only message it executes the waiting commands, and stops.
struct MediaActor {
    calls: Arc<Calls>,
}

impl Actor for MediaActor {
    type Msg = ();
    type State = MediaHandle;
    type Arguments = MediaHandle;

    async fn pre_start(
        &self,
        _: ActorRef<()>,
        handle: MediaHandle,
    ) -> Result<MediaHandle, ActorProcessingErr> {
        Ok(handle)
    }

    async fn handle(
        &self,
        me: ActorRef<()>,
        (): (),
        handle: &mut MediaHandle,
    ) -> Result<(), ActorProcessingErr> {
        let relay = &self.calls.site.world.relay;
        // A command leaves the queue before it runs, so one that panics is not repeated by the successor.
        while let Some((session, msg)) = handle.next_command() {
            match msg {
                Msg::Play(index, playback) => {
                    self.play(session.stream(index), playback.map(|playback| *playback))
                }
                Msg::Dtmf(index, side, digit, ms) => {
                    if planted("info-digit-twice") {
                        relay.press(session.stream(index), side.into(), digit, ms);
                    }
                    relay.press(session.stream(index), side.into(), digit, ms);
                }
                Msg::Recorded(mark) => {
                    relay.recorded(session.stream(mark.stream), mark.side.into(), mark.into())
                }
                Msg::Event(event) => self.handle_event(session, event),
                Msg::Remove(call) => {
                    self.remove(session, call);
                    // Later commands have no streams, and stay in the queue.
                    break;
                }
                #[cfg(test)]
                Msg::Panic => std::panic::panic_any("planted"),
            }
        }
        me.stop(None);
        Ok(())
    }
}

/// Installs or replaces the entry of a stream, by the index of its `m=` line. The call's actor runs it directly, because the relay
/// must have the change before the SIP message that announces it is sent.
pub(crate) fn set(site: &Site, session: Session, index: u8, entry: RelayEntry) {
    if let Err(error) = site.world.relay.update(session.stream(index), entry) {
        add(&site.metrics.media_failed);
        tracing::error!(call = %session.call, %error, "cannot relay media on its ports");
    }
}

/// When each peer of a session has last sent a packet, RTCP included.
pub(crate) fn counted(site: &Site, session: Option<Session>) -> Input {
    let mut ingress = None;
    let mut egress = None;
    for figures in
        (0..STREAMS_MAX).map_while(|index| site.world.relay.figures(session?.stream(index)))
    {
        ingress = ingress.max(figures.ingress.last_at);
        egress = egress.max(figures.egress.last_at);
    }
    Input::Counted { ingress, egress }
}

/// When the last packet of a session arrived, on any stream and from either peer.
pub(crate) fn last_packet(site: &Site, session: Option<Session>) -> Input {
    let streams =
        (0..STREAMS_MAX).filter_map(|index| site.world.relay.figures(session?.stream(index)));
    let arrivals =
        streams.filter_map(|figures| figures.ingress.last_at.max(figures.egress.last_at));
    Input::LastPacket(arrivals.max())
}

impl MediaActor {
    fn play(&self, stream: RelayId, playback: Option<Playback>) {
        let site = &self.calls.site;
        let uploaded = match playback.as_ref().map(|playback| &playback.sound) {
            Some(Sound::Prompt { name, tenant, .. } | Sound::Music { name, tenant, .. }) => {
                site.cluster.read(|state| {
                    let prompt = state.prompts().played(tenant.as_deref(), name)?;
                    Some(prompt.audio().clone())
                })
            }
            _ => None,
        };
        let relay = &site.world.relay;
        match (playback, uploaded) {
            (Some(playback), Some(audio)) => relay.set_uploaded_playback(stream, playback, audio),
            (playback, _) => relay.set_playback(stream, playback),
        }
    }

    fn handle_event(&self, session: Session, event: RelayEvent) {
        let input = match event {
            RelayEvent::Latched { id, side, remote } => {
                Input::Latched(side_of(side), Session::index_of(id), remote.rtp)
            }
            RelayEvent::Foreign { id, side, source } => Input::Foreign(ForeignStream {
                side: side_of(side),
                stream: Session::index_of(id),
                from: source.address,
                ssrc: source.ssrc,
            }),
            RelayEvent::Dropped { side, host, .. } => Input::MediaDropped(side_of(side), host),
            RelayEvent::Silent { side, .. } => Input::Silent(side_of(side)),
            RelayEvent::Mark { id, side, mark } => {
                Input::Mark(Mark::of(side_of(side), Session::index_of(id), mark))
            }
            RelayEvent::Forged { packets, .. } => {
                add_many(&self.calls.site.metrics.srtp_forged, packets);
                Input::Forged
            }
            RelayEvent::PlaybackFinished {
                number, had_audio, ..
            } => Input::PlaybackFinished(number, had_audio),
            RelayEvent::InfoDigit {
                side, digit, ms, ..
            } => Input::InfoDigit(side_of(side), digit, ms),
            RelayEvent::Digit { digit, .. } => Input::Digit(digit),
            RelayEvent::Attachment { number, event, .. } => Input::Attachment(number, event),
            // Only silence is reported to the call.
            RelayEvent::Resumed { .. } => return,
        };
        // The call may have ended already.
        self.calls.send(session.call, call::Msg::input(input));
    }

    fn remove(&self, session: Session, call: Option<ActorRef<call::Msg>>) {
        if self.calls.common.sessions.remove(session) {
            sub(&self.calls.site.metrics.media);
        }
        let mut ingress = None;
        let mut egress = None;
        // Streams are numbered without a gap.
        let removed = (0..STREAMS_MAX)
            .map_while(|index| self.calls.site.world.relay.remove(session.stream(index)));
        for figures in removed {
            // The first stream is the audio: its quality is the call's.
            ingress = ingress.or_else(|| quality(&figures.ingress));
            egress = egress.or_else(|| quality(&figures.egress));
        }
        if let Some(call) = call {
            let _ = call.send_message(call::Msg::input(Input::Quality { ingress, egress }));
        }
    }
}

fn side_of(side: RelaySide) -> Side {
    match side {
        RelaySide::Ingress => Side::Ingress,
        RelaySide::Egress => Side::Egress,
    }
}

fn quality(figures: &SideFigures) -> Option<LegQuality> {
    (figures.packets > 0).then_some(LegQuality {
        packets: figures.packets,
        lost: figures.lost,
        jitter_us: figures.jitter_us,
        mos_x100: figures.mos_x100,
    })
}
