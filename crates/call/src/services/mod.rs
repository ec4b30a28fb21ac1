//! What is attached to an answered call: SIPREC recorders, recording files, listeners, and the orders of the API.
//!
//! All of it is in one record. A change is committed before a recorder is sent anything that depends on it, so a successor
//! continues the same dialogs and files.

mod hold;
mod indication;
mod metadata;
mod offer;
mod orders;
mod pause;
mod recorded_media;
mod recorder;
mod recorders;

use std::time::Duration;

use env::{Attachment, AttachmentEvent, FileRecording, Playback, Sound};
use machine::museum::planted;
use machine::{ClusterTime, Instant};
use record::{
    CdrEvent, Change, Facts, Flow, Listener, RecordedFile, RecorderLeg, ServiceRecord, Side,
    recording_name,
};
use recorder::Recorder;
use sip::Message;
use trunk::settings::{Recording, RecordingFormat, SiprecMode};
use trunk::{Hop, Name, Party, RecorderUri, Word as _};

use crate::base::call_context::{CallContext, Waiting};
use crate::base::hangup::Hangup;
use crate::base::io::{Event, RelayChange};
use crate::dialogs::Dialogs;
use crate::media::samples::Samples;
use crate::media::{Media, playback};
use crate::wire::stream_facts::StreamFacts;

pub use recorded_media::RecordedMedia;

/// The services of a call. A call that has none has no such state.
#[derive(Debug)]
pub(crate) struct Services {
    /// As last proposed.
    record: ServiceRecord,
    /// An instant, and the time that had passed by then since the services began.
    clock: (Instant, Duration),
    /// The index of the audio stream.
    stream: u8,
    /// The stream that plays the music of a hold.
    music_stream: Option<u8>,
    /// With those that have failed, until their dialogs have ended.
    recorders: Vec<Recorder>,
    /// One entry for each time that a recorder was called again after it had ended its dialog.
    recalled: Vec<RecorderUri>,
    /// Digits that wait for the commit of their order.
    digits: Vec<(Side, String)>,
    /// The attachments that the relay exempts from the pause.
    unpaused: Vec<u16>,
    is_changed: bool,
    /// The reason to end the call.
    hangup_reason: Option<&'static str>,
}

impl Services {
    pub fn new(cx: &CallContext, media: &Media) -> Box<Services> {
        let record = ServiceRecord {
            began: ClusterTime(0),
            began_at: cx.wall(),
            numbered: 0,
            parties: Vec::new(),
            files: Vec::new(),
            recorders: Vec::new(),
            listeners: Vec::new(),
            is_paused: false,
            orders: Vec::new(),
            events: Vec::new(),
            playing: None,
            hold: None,
            session_id: None,
            user_to_user: None,
            paused_for: Vec::new(),
            resumed_for: Vec::new(),
            tenant_events: Vec::new(),
        };
        Services::of(cx, media, record, Duration::ZERO)
    }

    pub fn restore(
        cx: &CallContext,
        media: &Media,
        record: &ServiceRecord,
        time: ClusterTime,
    ) -> Box<Services> {
        // Cluster time stands still without a leader, and so lacks the outage. The wall clock has it, unless it was set.
        let by_log = time.since(record.began);
        let by_wall = Duration::from_millis(
            u64::try_from(cx.wall().0.saturating_sub(record.began_at.0)).unwrap_or(0),
        );
        let is_plausible = (by_log..by_log + Duration::from_secs(300)).contains(&by_wall);
        let mut record = record.clone();
        if planted("pause-forgotten") {
            record.is_paused = false;
            record.paused_for.clear();
        }
        if planted("hold-forgotten") {
            record.hold = None;
        }
        if planted("recording-not-continued") {
            record.files.clear();
        }
        if planted("events-forgotten") {
            record.events.clear();
        }
        if planted("recorder-invited-again") {
            record.parties.clear();
        }
        Services::of(
            cx,
            media,
            record,
            if is_plausible { by_wall } else { by_log },
        )
    }

    fn of(
        cx: &CallContext,
        media: &Media,
        record: ServiceRecord,
        passed: Duration,
    ) -> Box<Services> {
        let recorders = record
            .recorders
            .iter()
            .map(|leg| Recorder::restore(cx, leg.clone()))
            .collect();
        let stream = playback::stream(media).unwrap_or(0);
        let clock = (cx.now(), passed);
        Box::new(Services {
            record,
            clock,
            stream,
            music_stream: None,
            recorders,
            recalled: Vec::new(),
            digits: Vec::new(),
            unpaused: Vec::new(),
            is_changed: false,
            hangup_reason: None,
        })
    }

    /// The next deadline. There is none while a commit is awaited.
    pub fn poll_timeout(&self, cx: &CallContext) -> Option<Instant> {
        if is_committing(cx) {
            return None;
        }
        self.recorders
            .iter()
            .filter_map(Recorder::poll_timeout)
            .min()
    }

    /// The state that was last proposed, with any changes since.
    pub const fn record(&self) -> &ServiceRecord {
        &self.record
    }

    /// Whether a recorder's dialog has not ended yet.
    pub fn is_busy(&self) -> bool {
        !self.recorders.is_empty()
    }

    /// The host of a recorder's name has been looked up.
    pub fn located(&mut self, cx: &CallContext, name: &str, hops: &[Hop]) {
        for recorder in &mut self.recorders {
            recorder.located(cx, name, hops);
        }
    }

    pub fn unreachable(&mut self, now: Instant, flow: Flow) {
        for recorder in &mut self.recorders {
            recorder.unreachable(now, flow);
        }
    }

    fn passed(&self, now: Instant) -> Duration {
        now.since(self.clock.0) + self.clock.1
    }

    fn next_number(&mut self) -> u16 {
        self.is_changed = true;
        self.record.numbered = (self.record.numbered + 1) & NUMBER_MAX;
        self.record.numbered
    }
}

fn is_committing(cx: &CallContext) -> bool {
    cx.waiting()
        .any(|waiting| matches!(waiting, Waiting::Services))
}

/// The tenant that owns a party's recordings.
pub(crate) fn tenant_of(cx: &CallContext, party: &Party) -> Option<Name> {
    match party {
        Party::Trunk { name, .. } => cx.recording_trunk(name)?.tenant.clone(),
        Party::Gateway { name } => cx.gateway(name)?.tenant.clone(),
    }
}

/// Whether a party's settings ask for a recording.
pub(crate) fn records(cx: &CallContext, party: &Party) -> bool {
    cx.settings_of(party)
        .is_some_and(|settings| settings.recording.is_on())
        && cx.context().features().has_numbered_fields
}

/// The services with the parts of the call that they use.
pub(crate) struct Serving<'a> {
    pub state: &'a mut Services,
    pub cx: &'a mut CallContext,
    pub media: &'a mut Media,
    pub dialogs: &'a mut Dialogs,
}

impl Serving<'_> {
    /// Adds an event to the CDR, once. `tenant` owns the copy that it is about.
    fn note(&mut self, event: &str, tenant: Option<&Name>) {
        let record = &mut self.state.record;
        if record.events.iter().all(|known| known != event) {
            if record.events.len() >= EVENTS_MAX {
                return;
            }
            record.events.push(event.to_owned());
            self.state.is_changed = true;
        }
        if let Some(tenant) = tenant
            && !record
                .tenant_events
                .iter()
                .any(|(owner, known)| owner == tenant && known == event)
            && self.cx.context().features().separates_tenants
        {
            record
                .tenant_events
                .push((tenant.clone(), event.to_owned()));
            self.state.is_changed = true;
        }
    }

    /// Starts what a party's settings ask for, unless that has been done.
    pub fn start(&mut self, party: &Party) {
        if self
            .state
            .record
            .parties
            .iter()
            .any(|(name, _)| name == party.name())
        {
            return;
        }
        let Some(recording) = self
            .cx
            .settings_of(party)
            .map(|settings| settings.recording.clone())
        else {
            return;
        };
        let tenant = tenant_of(self.cx, party);
        let Recording {
            siprec,
            siprec_mode,
            siprec_srtp,
            file,
            required,
        } = &recording;
        let is_required = *required && !self.cx.is_emergency();
        self.state
            .record
            .parties
            .push((party.name().clone(), tenant.clone()));
        if !self.media.holds_ports() {
            self.state.hangup_reason =
                is_required.then_some("recording.required: the call's media is direct");
            return self.note(
                &CdrEvent::RecordingFailed.with("direct-media"),
                tenant.as_ref(),
            );
        }
        self.prepare();
        if *file != RecordingFormat::Off {
            self.record_to_file(*file, tenant.as_ref(), is_required);
        }
        // A tenant's recorder does not stand in for one that the provider requires.
        let has_providers = is_required && siprec.iter().any(|siprec| !siprec.is_restricted);
        let (added, main): (Vec<_>, Vec<_>) = siprec
            .iter()
            .cloned()
            .partition(|siprec| has_providers && siprec.is_restricted);
        for (list, is_required) in [(main, is_required), (added, false)] {
            let group_size = if *siprec_mode == SiprecMode::All {
                1
            } else {
                usize::MAX
            };
            for uris in list.chunks(group_size) {
                if is_required || !self.is_called_for_member(party, uris) {
                    self.add_recorder(party.name(), uris, (is_required, *siprec_srtp));
                }
            }
        }
    }

    /// Whether `party` delivers the call to a member, and the first of its recorders has the call already. The trunks
    /// of a contact centre often name the same recorder, which must not store each call twice.
    fn is_called_for_member(&self, party: &Party, uris: &[RecorderUri]) -> bool {
        let delivering = self.cx.delivering_trunk().map(|trunk| &trunk.name);
        if delivering.is_none() || delivering != party.trunk() {
            return false;
        }
        let callee = self.cx.party_of(Side::Egress).map(Party::name);
        let mut legs = self.state.recorders.iter().filter_map(Recorder::leg);
        legs.any(|leg| Some(&leg.party) == callee && Some(&leg.uri) == uris.first())
    }

    /// Keeps the ids in the caller's INVITE by which a recorder finds the call in other systems.
    pub fn note_ids(&mut self, invite: &Message<'_>) {
        if self.state.recorders.is_empty() || !self.cx.context().features().records_events {
            return;
        }
        let value = |name: &[u8]| {
            let value = std::str::from_utf8(invite.find(name)?).ok()?;
            (value.len() <= ID_MAX && !value.contains(char::is_control)).then(|| value.to_owned())
        };
        self.state.record.session_id = value(b"Session-ID");
        self.state.record.user_to_user = value(b"User-to-User");
    }

    /// Keeps a restored call that was answered without a possible recording, as an older release allowed. Its CDR has the failure.
    pub fn tolerate_inherited_failure(&mut self) {
        if !self.media.holds_ports() || self.media.is_decodable() == Some(false) {
            self.state.hangup_reason = None;
            for file in &mut self.state.record.files {
                file.is_required = false;
            }
        }
    }

    /// Gives the relay what it needs for attachments.
    pub fn prepare(&mut self) {
        if self.media.describe_audio() {
            self.dialogs.relay_answered(self.cx, self.media);
        }
    }

    fn record_to_file(
        &mut self,
        format: RecordingFormat,
        tenant: Option<&Name>,
        is_required: bool,
    ) {
        let folder = tenant.map(|name| self.cx.tenant_id(name).key());
        let name = |extension| {
            recording_name(
                self.cx.started_on(),
                folder.as_deref(),
                self.cx.id(),
                extension,
            )
        };
        let stem = name("");
        let name = name(format.word());
        if let Some(known) = self
            .state
            .record
            .files
            .iter_mut()
            .find(|file| file.name.starts_with(&stem))
        {
            known.is_required |= is_required;
            return;
        }
        let number = self.state.next_number();
        let began_ms = millis(self.state.passed(self.cx.now()));
        let file = RecordedFile {
            number,
            name,
            began_ms,
            is_required,
        };
        self.attach_file(&file);
        self.state.record.files.push(file);
    }

    fn attach_file(&mut self, file: &RecordedFile) {
        let offset = Duration::from_millis(
            millis(self.state.passed(self.cx.now())).saturating_sub(file.began_ms),
        );
        self.attach(
            file.number,
            Some(Attachment::Recording(FileRecording {
                name: file.name.clone(),
                offset,
            })),
        );
    }

    fn attach_listener(&mut self, listener: &Listener) {
        let from = Some(self.cx.number(Side::Ingress))
            .filter(|number| !number.is_empty() && !self.cx.is_withheld());
        let numbers = [
            from.unwrap_or(Facts::WITHHELD),
            self.cx.number(Side::Egress),
        ];
        let tenant = listener.tenant.as_ref();
        // A tenant must not get a URL of its choice signed with another tenant's key.
        let trunk = Side::BOTH
            .into_iter()
            .filter_map(|side| {
                self.cx
                    .resources()
                    .trunks
                    .get(self.cx.party_of(side)?.trunk()?)
            })
            .find(|trunk| tenant.is_none() || trunk.tenant.as_ref() == tenant)
            .map(|trunk| &**trunk);
        let facts = StreamFacts {
            call: self.cx.id(),
            tenant,
            trunk,
            numbers,
        };
        let stream = facts.stream(
            self.cx.context(),
            listener.number,
            &listener.url,
            Some(listener.tracks),
        );
        self.attach(listener.number, Some(Attachment::Stream(stream)));
    }

    fn attach(&mut self, number: u16, attachment: Option<Attachment>) {
        self.cx.relay(RelayChange::Attach(
            self.state.stream,
            number,
            attachment.map(Box::new),
        ));
    }

    /// Attaches everything again at a new owner. The pause comes first.
    pub fn resume(&mut self) {
        if !self.media.holds_ports() {
            return;
        }
        let record = self.state.record.clone();
        if record.is_paused {
            self.relay_pause();
        }
        if record.is_paused
            || record.is_recording()
            || !record.listeners.is_empty()
            || record.playing.is_some()
        {
            self.prepare();
        }
        self.play_hold_music();
        self.attach_all(&record);
        self.play();
    }

    /// Repeats the pause, the files and the listeners for a media actor that has failed. The relay continues those that
    /// it has. A playback would begin again, so it is only described.
    pub fn restore_media(&mut self) -> RecordedMedia {
        let record = self.state.record.clone();
        if record.is_paused {
            self.relay_pause();
        }
        self.attach_all(&record);
        RecordedMedia {
            playback: self.prompt().or_else(|| self.hold_music()),
            attachments: record.copies().map(|(number, _)| number).collect(),
            stream: self.state.stream,
            is_paused: record.is_paused,
        }
    }

    fn attach_all(&mut self, record: &ServiceRecord) {
        for file in &record.files {
            self.attach_file(file);
        }
        for listener in &record.listeners {
            self.attach_listener(listener);
        }
    }

    fn play(&mut self) -> Option<()> {
        let (stream, playback) = self.prompt()?;
        self.cx
            .relay(RelayChange::PlayAudio(stream, Some(Box::new(playback))));
        Some(())
    }

    /// The prompt of the record, from where it is by now, with the index of its stream.
    fn prompt(&self) -> Option<(u8, Playback)> {
        let playing = self.state.record.playing.clone()?;
        let from = Duration::from_millis(
            millis(self.state.passed(self.cx.now())).saturating_sub(playing.began_ms),
        );
        let sound = Sound::Prompt {
            name: playing.name,
            tenant: playing.tenant.map(|tenant| tenant.to_string()),
            from,
        };
        let number = PLAYBACKS + u32::from(playing.number);
        playback::to(self.cx, self.media, playing.to, (number, sound), b"order")
    }

    /// A playback has finished. `is_in_menu`: a flow has begun its own meanwhile, which must go on.
    pub fn played(&mut self, number: u32, was_found: bool, is_in_menu: bool) {
        let is_finished =
            |playing: &mut record::Playing| PLAYBACKS + u32::from(playing.number) == number;
        if self.state.record.playing.take_if(is_finished).is_none() {
            return;
        }
        if !is_in_menu {
            self.cx
                .relay(RelayChange::PlayAudio(self.state.stream, None));
        }
        self.state.is_changed = true;
        if !was_found {
            self.cx.note(CdrEvent::PromptMissing);
        }
    }

    /// Takes an event of a file, a recorder or a listener.
    pub fn attachment_event(&mut self, number: u16, event: AttachmentEvent) {
        let recorder = self
            .state
            .recorders
            .iter_mut()
            .find(|recorder| recorder.leg().is_some_and(|leg| leg.number == number));
        if let (Some(recorder), AttachmentEvent::Failed(why)) = (recorder, event) {
            return recorder.fail(why);
        }
        let file = self
            .state
            .record
            .files
            .iter()
            .find(|file| file.number == number)
            .map(|file| file.is_required);
        let tenant = self
            .state
            .record
            .copies()
            .find(|(known, _)| *known == number)
            .and_then(|(_, tenant)| tenant);
        let tenant = tenant.as_ref();
        match (file, event) {
            (Some(_), AttachmentEvent::Gap(from, to)) => {
                let seconds = |ms| format!("{}.{:03}", ms / 1_000, ms % 1_000);
                let gap =
                    CdrEvent::RecordingGap.with(format_args!("{}-{}", seconds(from), seconds(to)));
                self.note(&gap, tenant);
            }
            (Some(_), AttachmentEvent::Delayed) => {
                self.note(CdrEvent::RecordingDelayed.name(), tenant)
            }
            (Some(is_required), AttachmentEvent::Failed(why)) => {
                self.note(&CdrEvent::RecordingFailed.with(why), tenant);
                if is_required && event == AttachmentEvent::UNDECODABLE {
                    self.state.hangup_reason =
                        Some("recording.required: the audio can't be decoded");
                } else if is_required {
                    self.state.hangup_reason = Some("recording.required: the file can't be stored");
                }
            }
            (None, AttachmentEvent::Delayed) => {
                self.cx.note(CdrEvent::StreamStalled);
                self.cx.report(Event::ListenerStalled);
            }
            (_, event) => {
                let Some(at) = self
                    .state
                    .record
                    .listeners
                    .iter()
                    .position(|listener| listener.number == number)
                else {
                    return;
                };
                self.state.record.listeners.remove(at);
                self.attach(number, None);
                self.state.is_changed = true;
                if let AttachmentEvent::Failed(why) = event {
                    self.note(&CdrEvent::StreamFailed.with(why), tenant);
                    self.cx.report(Event::ListenerFailed(why));
                }
            }
        }
    }

    /// Does whatever is due, and commits what has changed. Gives a reason to end the call, if there is one.
    pub fn drive(&mut self) -> Option<Hangup> {
        self.check_codecs();
        if !is_committing(self.cx) || self.cx.has_ended() {
            self.send_digits();
            self.drive_recorders();
            self.indicate_recording();
        }
        self.propose_changes();
        let reason = self.state.hangup_reason.take()?;
        self.cx.is_active().then(|| Hangup::ours(reason))
    }

    fn propose_changes(&mut self) {
        let legs: Vec<RecorderLeg> = self
            .state
            .recorders
            .iter()
            .filter_map(Recorder::leg)
            .cloned()
            .collect();
        let is_changed =
            std::mem::take(&mut self.state.is_changed) || legs != self.state.record.recorders;
        if is_changed && self.cx.is_active() {
            self.state.record.recorders = legs;
            self.follow_pause();
            self.cx.propose(
                Change::Services(Box::new(self.state.record.clone())),
                Waiting::Services,
            );
        }
    }

    /// Reports whether the negotiated codecs give the files and listeners any audio, and keeps later offers to those that do.
    fn check_codecs(&mut self) {
        let record = &self.state.record;
        let samples = Samples::of(record);
        self.media.set_samples(samples);
        if samples == Samples::Unused {
            return;
        }
        match self.media.is_decodable() {
            Some(true) => {
                let tenants: Vec<Option<Name>> =
                    record.files.iter().map(RecordedFile::tenant).collect();
                for tenant in tenants {
                    self.note(CdrEvent::Recorded.name(), tenant.as_ref());
                }
            }
            Some(false) => {
                let files = record.files.iter().map(|file| file.number);
                let numbers: Vec<u16> = files
                    .chain(record.listeners.iter().map(|listener| listener.number))
                    .collect();
                for number in numbers {
                    self.attachment_event(number, AttachmentEvent::UNDECODABLE);
                }
            }
            None => {}
        }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Above the numbers of a flow's playbacks.
const PLAYBACKS: u32 = 0x8000_0000;
/// The numbers of a flow's bots are above it.
const NUMBER_MAX: u16 = 0x7FFF;
const EVENTS_MAX: usize = 64;
/// User-to-User has at most 128 octets of data, which are written in hex (RFC 7433 §4).
const ID_MAX: usize = 384;
