//! I-68 and I-69: files, recorders and listeners have the audio that the parties exchanged, and nothing of a pause.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;

use super::{SECRET_KEY, Verdict};
use crate::checks::Clause;
use crate::parties::tone::{Speaker, Tone};
use crate::world::fault::Exception;
use crate::world::services::Service;

/// A kind of copy of a conversation's audio.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CopyKind {
    File,
    Siprec,
    Listener,
}

/// The content of one file, SIPREC dialog or stream.
pub(crate) struct Recording {
    pub kind: CopyKind,
    /// The number of frames of each tone, for each track.
    pub tracks: [BTreeMap<Tone, u32>; 2],
    pub keys: Vec<char>,
}

/// The expected content of the copies of a conversation.
#[derive(Default)]
pub(crate) struct Copies {
    /// Since when each kind is made.
    started: BTreeMap<CopyKind, Instant>,
    /// The number of frames.
    due: BTreeMap<(CopyKind, Tone), u32>,
    /// The frames that a node's death would still lose.
    recent: Vec<(Instant, CopyKind, Tone)>,
}

impl CopyKind {
    /// The service that takes it; `None` stands for the recorders.
    pub const fn service(self) -> Option<Service> {
        match self {
            CopyKind::File => Some(Service::Storage),
            CopyKind::Siprec => None,
            CopyKind::Listener => Some(Service::Streams),
        }
    }

    /// The events by which a record reports that it is incomplete.
    pub const fn failure_events(self) -> &'static [&'static str] {
        match self {
            CopyKind::File => &["recording-failed", "recording-gap"],
            CopyKind::Siprec => &["siprec-failed"],
            CopyKind::Listener => &["stream-failed", "stream-stalled"],
        }
    }
}

impl Copies {
    pub fn start(&mut self, now: Instant, kind: CopyKind) {
        self.started.entry(kind).or_insert(now);
    }

    pub fn is_empty(&self) -> bool {
        self.started.is_empty()
    }

    /// Records the tones that the customer and its partner have exchanged in the last 20 ms, outside a pause.
    pub fn advance(&mut self, now: Instant, is_calm: bool, tones: &[Tone]) {
        if !is_calm {
            return self.recent.clear();
        }
        for (kind, _) in self
            .started
            .iter()
            .filter(|(_, since)| now >= **since + LATENCY_MAX)
        {
            self.recent
                .extend(tones.iter().map(|tone| (now, *kind, *tone)));
        }
        for (_, kind, tone) in self
            .recent
            .extract_if(.., |(at, ..)| now >= *at + LATENCY_MAX)
        {
            *self.due.entry((kind, tone)).or_default() += 1;
        }
    }

    /// `explain` gives the exception for a kind that lacks a number of frames, or else why there is none.
    pub fn judge(
        &self,
        conversation: u8,
        copies: &[Recording],
        explain: impl Fn(CopyKind, u32) -> Result<Exception, String>,
        verdict: &mut Verdict,
    ) {
        for Recording { kind, tracks, keys } in copies {
            if keys.contains(&SECRET_KEY) {
                verdict.fail(Clause::Paused, format!("{kind:?} has the digit of a pause"));
            }
            for tone in tracks.iter().flat_map(BTreeMap::keys) {
                match *tone {
                    Tone::Voice(other, _) if other != conversation => verdict.fail(
                        Clause::NoForeignAudio,
                        format!("{kind:?} has {tone} of another call"),
                    ),
                    Tone::Voice(_, Speaker::Secret) => {
                        verdict.fail(Clause::Paused, format!("{kind:?} has {tone}"))
                    }
                    _ => {}
                }
            }
            if tracks
                .iter()
                .all(|track| track.contains_key(&Tone::Voice(conversation, Speaker::Customer)))
            {
                verdict.fail(
                    Clause::Recorded,
                    format!("{kind:?} has the customer on both tracks"),
                );
            }
        }
        for (&(kind, tone), &due) in &self.due {
            let tracks = copies
                .iter()
                .filter(|copy| copy.kind == kind)
                .flat_map(|copy| &copy.tracks);
            let frames: u32 = tracks.filter_map(|track| track.get(&tone)).sum();
            if frames + EDGE_FRAMES >= due * 9 / 10 {
                continue;
            }
            match explain(kind, due * 9 / 10 - frames) {
                Ok(exception) => {
                    verdict.exceptions.insert(exception);
                }
                Err(detail) => {
                    let count = format!("{frames} of {due} frames of {tone}");
                    verdict.fail(
                        Clause::Recorded,
                        format!("{kind:?} is incomplete {detail}: {count}"),
                    );
                }
            }
        }
    }
}

/// The time in which a copy begins, and in which audio reaches it.
const LATENCY_MAX: Duration = Duration::from_secs(1);
/// Frames that are not detected at the edges of speech and around digits.
const EDGE_FRAMES: u32 = 25;
