//! The actor of one anchored media session. It controls playback, DTMF, attachments, pauses and SRTP index marks, reports
//! relay events to the call, and removes the session's streams at the end. It never sees packets.
//!
//! After a panic it is rebuilt from the call's record. Its streams stay in the relay meanwhile, so audio has no gap.
//!
//! Entries and statistics bypass it, and the start of a pause or of a file is in effect before it gets the message.

mod handle;
mod session;
mod state;
mod stops;

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use ::call::{ForeignStream, Input, LegQuality, Mark, RecordedMedia, Side};
use env::{Attachment, Playback, RelayEntry, RelayEvent, RelaySide, SideFigures, Sound};
use machine::museum::planted;
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};
use tracing::Span;

use crate::calls::Calls;
use crate::calls::actor::call;
use crate::observe::metrics::{add, add_many, sub};
use crate::site::Site;
use state::State;

pub(crate) use handle::MediaHandle;
pub(crate) use session::{MediaSessions, STREAMS_MAX, Session};

/// The messages of a media actor.
#[derive(Debug)]
pub(crate) enum Msg {
    /// Starts playback on a stream, or stops it.
    Play(u8, Option<Box<Playback>>),
    /// Forwards a digit that a side sent by SIP INFO, with its duration in milliseconds.
    Dtmf(u8, Side, char, u16),
    /// Sends a digit to a side, with its duration in milliseconds.
    SendDigit(u8, Side, char, u16),
    /// Adds or changes the attachment with this number on a stream; `None` removes it.
    Attach(u8, u16, Option<Box<Attachment>>),
    /// [`MediaHandle::attach`] has attached the file with this number to a stream.
    Attached(u8, u16),
    /// [`MediaHandle::pause`] has paused a stream.
    Paused(u8),
    /// Ends the pause of a stream.
    Resume(u8),
    /// An SRTP index mark that the relay requested is committed.
    Recorded(Mark),
    /// An event of the relay.
    Event(RelayEvent),
    /// The call's record, after a failure of the actor.
    Restore(Box<RecordedMedia>),
    /// Removes all streams and sends their statistics to this call actor.
    Remove(Option<ActorId>),
    /// Makes the handler panic, for the supervision tests.
    #[cfg(test)]
    Panic,
}

/// The actor.
struct MediaActor {
    calls: Arc<Calls>,
    address: MediaHandle,
    span: Span,
}

impl Actor for MediaActor {
    type Msg = Msg;
    type State = State;
    type Arguments = State;

    async fn pre_start(&self, _: ActorRef<Msg>, state: State) -> Result<State, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Msg>,
        msg: Msg,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let _entered = self.span.enter();
        let is_last = matches!(msg, Msg::Remove(_));
        // ractor drops the mailbox of an actor that fails. The digits and events in it are in no record, so the actor
        // recovers in place. The message that has panicked is not repeated.
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| self.execute(msg, state))) {
            self.recover(&*panic, state);
        }
        if is_last {
            self.address.close();
        } else {
            self.address.finish_message(state);
        }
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
    fn new(calls: Arc<Calls>, address: MediaHandle) -> MediaActor {
        let span = tracing::error_span!(parent: None, "media", call = %address.session().call);
        MediaActor {
            calls,
            address,
            span,
        }
    }

    fn execute(&self, msg: Msg, state: &mut State) {
        let relay = &self.calls.site.world.relay;
        let session = self.address.session();
        match msg {
            Msg::Play(index, playback) => {
                self.play(state, index, playback.map(|playback| *playback));
            }
            Msg::Dtmf(index, side, digit, ms) => {
                if planted("info-digit-twice") {
                    relay.press(session.stream(index), side.into(), digit, ms);
                }
                relay.press(session.stream(index), side.into(), digit, ms);
            }
            Msg::SendDigit(index, to, digit, ms) => {
                relay.send_digit(session.stream(index), to.into(), digit, ms);
            }
            Msg::Attach(index, number, attachment) => {
                relay.attach(session.stream(index), number, attachment.as_deref());
                state.set_attached(index, number, attachment.is_some());
            }
            Msg::Attached(index, number) => state.set_attached(index, number, true),
            Msg::Paused(index) => state.paused = Some(index),
            Msg::Resume(index) => self.resume(state, index),
            Msg::Recorded(mark) => {
                relay.recorded(session.stream(mark.stream), mark.side.into(), mark.into());
            }
            Msg::Event(event) => self.handle_event(session, event),
            Msg::Restore(recorded) => self.restore(state, *recorded),
            Msg::Remove(call) => remove(&self.calls, session, call),
            #[cfg(test)]
            Msg::Panic => std::panic::panic_any("planted"),
        }
    }

    /// Continues after a panic of `execute`.
    fn recover(&self, panic: &(dyn Any + Send), state: &mut State) {
        let call = self.address.session().call;
        add(&self.calls.site.metrics.failed);
        self.calls.log_failure(Some(call), panic_text(panic));
        // Only once, because a command of the record may be what panics.
        if !state.is_restored {
            state.is_restored = true;
            self.calls.send(call, call::Msg::MediaFailed);
        }
    }

    /// Ends what the record no longer has, and starts its playback. What is in effect and in the record is not touched.
    /// The call repeats its marks, attachments and pause in the messages that follow.
    fn restore(&self, state: &mut State, recorded: RecordedMedia) {
        for attachment in state.attachments.clone() {
            if recorded.has_ended(attachment.number) {
                self.execute(
                    Msg::Attach(attachment.stream, attachment.number, None),
                    state,
                );
            }
        }
        // The state does not show a pause if it was lost with the supervisor.
        if !recorded.is_paused {
            self.resume(state, state.paused.unwrap_or(recorded.stream));
        }
        match (state.playback, recorded.playback) {
            // A flow or a transfer has the player.
            (Some(playing), _) if !RecordedMedia::is_ordered_playback(playing.number) => {}
            // To start it again would repeat a part of its audio.
            (Some(playing), Some((_, playback))) if playing.number == playback.number => {}
            (_, Some((index, playback))) => self.play(state, index, Some(playback)),
            (Some(playing), None) => self.play(state, playing.stream, None),
            (None, None) => {}
        }
    }

    fn resume(&self, state: &mut State, index: u8) {
        // A later pause is in effect already, and this resume must not end it.
        if self.address.has_pending_pause() {
            return;
        }
        let stream = self.address.session().stream(index);
        self.calls.site.world.relay.set_paused(stream, false, &[]);
        state.paused = None;
    }

    fn play(&self, state: &mut State, index: u8, playback: Option<Playback>) {
        let stream = self.address.session().stream(index);
        let number = playback.as_ref().map(|playback| playback.number);
        let site = &self.calls.site;
        let uploaded = match playback.as_ref().map(|playback| &playback.sound) {
            Some(Sound::Prompt { name, tenant, .. } | Sound::Music { name, tenant, .. }) => {
                site.cluster.read(|cluster| {
                    let prompt = cluster.prompts().played(tenant.as_deref(), name)?;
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
        state.set_playback(index, number);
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
        self.calls.send(session.call, call::Msg::Input(input));
    }
}

/// Removes a session's streams, and sends their statistics to the call's actor.
fn remove(calls: &Calls, session: Session, actor: Option<ActorId>) {
    if calls.common.sessions.remove(session) {
        sub(&calls.site.metrics.media);
    }
    let mut ingress = None;
    let mut egress = None;
    // Streams are numbered without a gap.
    let removed =
        (0..STREAMS_MAX).map_while(|index| calls.site.world.relay.remove(session.stream(index)));
    for figures in removed {
        // The first stream is the audio: its quality is the call's.
        ingress = ingress.or_else(|| quality(&figures.ingress));
        egress = egress.or_else(|| quality(&figures.egress));
    }
    if let Some(actor) = actor {
        let quality = Input::Quality { ingress, egress };
        calls.reply(session.call, actor, call::Msg::Input(quality));
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> &str {
    match panic.downcast_ref::<String>() {
        Some(text) => text.as_str(),
        None => panic
            .downcast_ref::<&str>()
            .copied()
            .unwrap_or("a panic without a message"),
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
