//! The media relay in memory: the production machine (`media::RelaySession`) on the simulated wire.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use env::{
    Clock, Relay, RelayEntry, RelayEvent, RelayFigures, RelayId, RelaySide, SideConfig, Sound, Speech,
    SrtpMark,
};
use machine::Instant;
use media::{Component, GROWTH_MAX, REPLACED_MAX, RelaySession, Verdict};

use crate::life::Life;
use crate::menus::{KEY, PROMPT, Prompts};
use crate::network::Wire;
use crate::time::NodeClock;

/// A relay whose packets travel on the simulated wire.
pub struct MemoryRelay {
    wire: Arc<Wire>,
    clock: Arc<NodeClock>,
    sessions: Arc<Mutex<Sessions>>,
    life: Arc<Life>,
    /// The record of the prompts played to callers.
    prompts: Arc<Prompts>,
}

/// A playback to a caller.
struct Playback {
    speech: Speech,
    /// The time of its next event: the prompt finishes, or the caller presses a key.
    due: Option<Instant>,
}

#[derive(Default)]
struct Sessions {
    /// The end of the lease; `None`: no limit.
    until: Option<Instant>,
    except: env::Exempt,
    by_id: BTreeMap<RelayId, (RelaySession, RelayEntry)>,
    events: Vec<RelayEvent>,
    playbacks: BTreeMap<RelayId, Playback>,
    /// The time at which each voice bot closes.
    bots: BTreeMap<(RelayId, u16), Instant>,
}

const BOT: std::time::Duration = std::time::Duration::from_secs(3);

fn lock(sessions: &Mutex<Sessions>) -> MutexGuard<'_, Sessions> {
    sessions.lock().expect("no holder of this lock panics")
}

/// The four ports of an entry.
fn ports(entry: &RelayEntry) -> [(RelaySide, Component, SocketAddr); 4] {
    let rtcp = |side: &SideConfig| SocketAddr::new(side.local.ip(), side.local.port() + 1);
    [
        (RelaySide::Ingress, Component::Rtp, entry.ingress.local),
        (RelaySide::Ingress, Component::Rtcp, rtcp(&entry.ingress)),
        (RelaySide::Egress, Component::Rtp, entry.egress.local),
        (RelaySide::Egress, Component::Rtcp, rtcp(&entry.egress)),
    ]
}

impl MemoryRelay {
    /// A relay on this wire. It uses its node's clock, because the end of a lease is given in that node's time.
    pub fn new(
        wire: Arc<Wire>,
        clock: Arc<NodeClock>,
        life: Arc<Life>,
        prompts: Arc<Prompts>,
    ) -> MemoryRelay {
        MemoryRelay { wire, clock, sessions: Arc::default(), life, prompts }
    }

    /// The events of prompts that have finished and of keys that callers press.
    fn playback_events(&self, now: Instant, sessions: &mut Sessions) -> Vec<RelayEvent> {
        let Sessions { until, by_id, playbacks, .. } = sessions;
        if until.is_some_and(|until| now >= until) {
            return Vec::new();
        }
        let mut noticed = Vec::new();
        for (id, playback) in playbacks.iter_mut() {
            by_id.get(id).iter().for_each(|(_, entry)| self.prompts.go_on(entry.tap.call));
            if playback.due.is_none_or(|due| now < due) {
                continue;
            }
            playback.due = match playback.speech.sound {
                Sound::Prompt { .. } => {
                    noticed.push(RelayEvent::Said { id: *id, number: playback.speech.number, heard: true });
                    None
                }
                Sound::Silence => {
                    noticed.push(RelayEvent::Digit { id: *id, digit: '1' });
                    Some(now + KEY)
                }
                Sound::Ringing | Sound::Music { .. } => None,
            };
        }
        noticed
    }

    fn bind(&self, id: RelayId, entry: &RelayEntry) -> io::Result<()> {
        for (side, component, at) in ports(entry) {
            let (wire, clock, sessions) = (self.wire.clone(), self.clock.clone(), self.sessions.clone());
            let life = self.life.clone();
            let handler = move |from: SocketAddr, bytes: &[u8]| {
                let mut sessions = lock(&sessions);
                // A halted process forwards nothing; what its sockets would have kept is lost here.
                let has_lapsed = sessions.until.is_some_and(|until| clock.now() >= until);
                if (has_lapsed && !sessions.except.forwards(at.ip())) || life.is_halted() {
                    return;
                }
                let Some((session, entry)) = sessions.by_id.get_mut(&id) else { return };
                let mut buffer = bytes.to_vec();
                buffer.resize(bytes.len().max(REPLACED_MAX) + GROWTH_MAX, 0);
                let verdict = session.received(clock.now(), side, component, from, &mut buffer, bytes.len());
                let out = ports(entry).into_iter().find(|(s, c, _)| *s == side.other() && *c == component);
                let noticed: Vec<RelayEvent> = std::iter::from_fn(|| session.poll_event()).collect();
                sessions.events.extend(noticed);
                drop(sessions);
                if let (Verdict::Forward { to, length }, Some((_, _, local))) = (verdict, out) {
                    buffer.truncate(length);
                    wire.send(&life, local, to, Bytes::from(buffer));
                }
            };
            self.wire.attach(&self.life, at, Arc::new(handler))?;
        }
        Ok(())
    }

    fn detach(&self, entry: &RelayEntry) {
        for (_, _, at) in ports(entry) {
            self.wire.detach(&self.life, at);
        }
    }
}

impl Relay for MemoryRelay {
    fn install(&self, id: RelayId, entry: RelayEntry) -> io::Result<()> {
        let known = lock(&self.sessions).by_id.remove(&id);
        if let Some((_, old)) = known {
            self.detach(&old);
        }
        self.bind(id, &entry)?;
        let session = RelaySession::new(self.clock.now(), id, entry.clone());
        lock(&self.sessions).by_id.insert(id, (session, entry));
        Ok(())
    }

    fn update(&self, id: RelayId, entry: RelayEntry) -> io::Result<()> {
        let moved = match lock(&self.sessions).by_id.get_mut(&id) {
            Some((session, old)) if ports(old) == ports(&entry) => {
                session.update(self.clock.now(), entry.clone());
                *old = entry.clone();
                false
            }
            _ => true,
        };
        if moved { self.install(id, entry) } else { Ok(()) }
    }

    fn remove(&self, id: RelayId) -> Option<RelayFigures> {
        let mut sessions = lock(&self.sessions);
        sessions.playbacks.remove(&id);
        let (session, entry) = sessions.by_id.remove(&id)?;
        drop(sessions);
        self.detach(&entry);
        Some(session.figures())
    }

    fn figures(&self, id: RelayId) -> Option<RelayFigures> {
        lock(&self.sessions).by_id.get(&id).map(|(session, _)| session.figures())
    }

    fn recorded(&self, id: RelayId, side: RelaySide, mark: SrtpMark) {
        if let Some((session, _)) = lock(&self.sessions).by_id.get_mut(&id) {
            session.recorded(side, mark);
        }
    }

    fn speak(&self, id: RelayId, speech: Option<Speech>) {
        let (now, mut sessions) = (self.clock.now(), lock(&self.sessions));
        // The session pauses forwarding to the side that is played to. Playback packets are not simulated.
        if let Some((session, _)) = sessions.by_id.get_mut(&id) {
            session.speak(now, speech.clone());
        }
        let Some(speech) = speech else {
            sessions.playbacks.remove(&id);
            return;
        };
        let Some((_, entry)) = sessions.by_id.get(&id) else { return };
        self.prompts.begin(entry.tap.call, &speech);
        let takes = match &speech.sound {
            Sound::Prompt { from, .. } => PROMPT.saturating_sub(*from),
            Sound::Silence | Sound::Ringing | Sound::Music { .. } => KEY,
        };
        sessions.playbacks.insert(id, Playback { speech, due: Some(now + takes) });
    }

    fn press(&self, id: RelayId, side: RelaySide, digit: char, ms: u16) {
        if let Some((session, _)) = lock(&self.sessions).by_id.get_mut(&id) {
            session.press(self.clock.now(), side, digit, ms);
        }
    }

    // Generated audio is not simulated. A voice bot closes its stream, or fails, after `BOT`.
    fn send_digit(&self, _: RelayId, _: RelaySide, _: char, _: u16) {}

    fn attach(&self, id: RelayId, number: u16, attachment: Option<&env::Attachment>) {
        let (now, mut sessions) = (self.clock.now(), lock(&self.sessions));
        match attachment {
            Some(env::Attachment::Stream(stream)) if stream.is_two_way => {
                _ = sessions.bots.entry((id, number)).or_insert(now + BOT)
            }
            _ => _ = sessions.bots.remove(&(id, number)),
        }
    }

    fn set_paused(&self, _: RelayId, _: bool) {}

    fn poll_events(&self, events: &mut Vec<RelayEvent>) {
        let now = self.clock.now();
        let mut sessions = lock(&self.sessions);
        let mut noticed = std::mem::take(&mut sessions.events);
        for (session, _) in sessions.by_id.values_mut() {
            session.handle_timeout(now);
            noticed.extend(std::iter::from_fn(|| session.poll_event()));
        }
        noticed.extend(self.playback_events(now, &mut sessions));
        let closed = sessions.bots.extract_if(.., |_, at| now >= *at);
        noticed.extend(closed.map(|((id, number), _)| RelayEvent::Attachment {
            id,
            number,
            event: if (now.as_nanos() / 1_000_000_000).is_multiple_of(2) {
                env::AttachmentEvent::Closed
            } else {
                env::AttachmentEvent::Failed("connection-lost")
            },
        }));
        events.extend(noticed);
    }

    fn send_until(&self, until: Instant, except: env::Exempt) {
        let mut sessions = lock(&self.sessions);
        (sessions.until, sessions.except) = (Some(until), except);
    }
}
