//! Streams the audio of this node's spool to a second node.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use machine::Instant;

use super::peers::{HEARTBEAT, Peers};
use super::wire::Body;
use crate::audio::{FRAME_BYTES, FRAMES_MAX};
use crate::backlog::Backlog;
use crate::frame_set::FrameSet;
use crate::spool::Segment;

/// The position of each recording's copy.
#[derive(Default)]
pub(super) struct Sender {
    streams: BTreeMap<String, Stream>,
    /// The recordings with new audio. They come first.
    live: BTreeSet<String>,
    /// Those with older audio that their second node lacks.
    catching_up: BTreeSet<String>,
    /// The bytes that `catching_up` may still send until the next tick.
    catch_up_bytes: u64,
}

#[derive(Default)]
struct Stream {
    second: Option<u64>,
    /// Earlier second nodes. They are released once the present one has everything.
    former: BTreeSet<u64>,
    /// The audio before this frame has been sent.
    position: u64,
    renewed_at: Option<Instant>,
}

/// Audio that is to be read from the spool and sent.
pub(crate) struct Transmit {
    pub to: u64,
    pub recording: String,
    pub frames: Range<u64>,
    pub segment: Segment,
}

impl Sender {
    /// The spool has new audio of a recording, from the frame `offset` on.
    pub fn appended(&mut self, recording: &str, offset: u64) {
        let stream = self.streams.entry(recording.to_owned()).or_default();
        stream.position = stream.position.min(offset);
        self.live.insert(recording.to_owned());
    }

    pub fn rewind(&mut self, from: u64, recording: &str, position: u64) {
        if let Some(stream) = self.streams.get_mut(recording)
            && stream.second == Some(from)
        {
            stream.position = stream.position.min(position);
            self.catching_up.insert(recording.to_owned());
        }
    }

    /// The spool has no more audio of a recording, and will get none. If it was torn, the copy is left to expire, so that the
    /// second node adds what is missing.
    pub fn release(&mut self, peers: &mut Peers, backlog: &mut Backlog, recording: &str) {
        let is_torn = backlog.take_torn(recording);
        if let Some(stream) = self.streams.remove(recording)
            && !is_torn
        {
            for node in stream.second.into_iter().chain(stream.former) {
                peers.send(node, recording, Body::Release);
            }
        }
    }

    /// Whether a reachable node has been sent all audio of a recording.
    pub fn is_copied(
        &self,
        now: Instant,
        peers: &Peers,
        backlog: &Backlog,
        recording: &str,
    ) -> bool {
        self.streams.get(recording).is_some_and(|stream| {
            stream.is_second_reachable(now, peers) && stream.unsent_frames(backlog, recording) == 0
        })
    }

    /// Replaces second nodes that are gone, and renews the copies. Returns the number of recordings that have no copy.
    pub fn tick(
        &mut self,
        now: Instant,
        peers: &mut Peers,
        backlog: &mut Backlog,
        is_store_failing: bool,
    ) -> u64 {
        self.catch_up_bytes = CATCH_UP_BYTES_MAX;
        let finished: Vec<String> = self
            .streams
            .keys()
            .filter(|recording| !backlog.needs_copy(recording))
            .cloned()
            .collect();
        for recording in finished {
            self.release(peers, backlog, &recording);
        }
        for recording in backlog.spooled_recordings() {
            if !self.streams.contains_key(recording) {
                self.streams.insert(recording.to_owned(), Stream::default());
            }
        }

        let mut single_copies = 0;
        for (recording, stream) in &mut self.streams {
            if !stream.is_second_reachable(now, peers) {
                stream.choose_second(now, peers);
            }
            let unsent = stream.unsent_frames(backlog, recording);
            if unsent > 0 {
                self.catching_up.insert(recording.clone());
            } else if stream.is_second_reachable(now, peers) {
                stream.release_former(now, peers, recording);
            }
            let is_lagging = unsent > LAG_FRAMES_MAX;
            backlog.set_lagging(recording, is_lagging);
            if is_lagging || !stream.is_second_reachable(now, peers) && backlog.has_audio(recording)
            {
                single_copies += 1;
            }
            if stream
                .renewed_at
                .is_none_or(|at| now.since(at) >= HEARTBEAT)
            {
                stream.renewed_at = Some(now);
                stream.renew(peers, backlog, recording, is_store_failing);
            }
        }
        single_copies
    }

    /// The audio that the windows of the second nodes have room for.
    pub fn poll_transmits(
        &mut self,
        now: Instant,
        peers: &mut Peers,
        backlog: &Backlog,
    ) -> Vec<Transmit> {
        let mut transmits = Vec::new();
        for recording in std::mem::take(&mut self.live) {
            match self.next_transmit(now, peers, backlog, &recording, WINDOW_BYTES) {
                Next::Transmit(transmit) => transmits.push(transmit),
                Next::Blocked => {
                    self.live.insert(recording);
                }
                Next::Nothing => {}
            }
        }
        while self.catch_up_bytes > 0
            && let Some(recording) = self.catching_up.first().cloned()
        {
            match self.next_transmit(now, peers, backlog, &recording, WINDOW_BYTES / 2) {
                Next::Transmit(transmit) => {
                    self.catch_up_bytes = self.catch_up_bytes.saturating_sub(transmit.bytes());
                    transmits.push(transmit);
                }
                Next::Blocked => break,
                Next::Nothing => {
                    self.catching_up.remove(&recording);
                }
            }
        }
        transmits
    }

    fn next_transmit(
        &mut self,
        now: Instant,
        peers: &mut Peers,
        backlog: &Backlog,
        recording: &str,
        window_bytes: u64,
    ) -> Next {
        let Some(stream) = self.streams.get_mut(recording) else {
            return Next::Nothing;
        };
        if stream.next_segment(backlog, recording).is_none() {
            return Next::Nothing;
        }
        let Some(to) = stream.choose_second(now, peers) else {
            return Next::Nothing;
        };
        if peers.in_flight(to) >= window_bytes {
            return Next::Blocked;
        }
        let segment = stream
            .next_segment(backlog, recording)
            .expect("a new second node lacks even more");
        let start = segment.offset.max(stream.position);
        let transmit = Transmit {
            to,
            recording: recording.to_owned(),
            frames: start..segment.end().min(start + CHUNK_FRAMES_MAX),
            segment: segment.clone(),
        };
        stream.position = transmit.frames.end;
        peers.count_sent(to, transmit.bytes());
        if stream.next_segment(backlog, recording).is_some() {
            self.catching_up.insert(recording.to_owned());
        }
        Next::Transmit(transmit)
    }
}

enum Next {
    Transmit(Transmit),
    /// The window is full.
    Blocked,
    /// All is sent, or no node takes it.
    Nothing,
}

impl Stream {
    fn is_second_reachable(&self, now: Instant, peers: &Peers) -> bool {
        self.second
            .is_some_and(|node| peers.is_reachable(now, node))
    }

    /// The node that takes its audio. If there is none, the last one keeps what it has.
    fn choose_second(&mut self, now: Instant, peers: &Peers) -> Option<u64> {
        if self
            .second
            .is_some_and(|node| peers.takes_copies(now, node))
        {
            return self.second;
        }
        let node = peers.second(now)?;
        self.former.extend(self.second.replace(node));
        self.former.remove(&node);
        self.position = 0;
        // A renewal before the audio lets the node reuse what it has from an earlier process.
        self.renewed_at = None;
        Some(node)
    }

    fn release_former(&mut self, now: Instant, peers: &mut Peers, recording: &str) {
        let reachable: Vec<u64> = self
            .former
            .extract_if(.., |node| peers.is_reachable(now, *node))
            .collect();
        for node in reachable {
            peers.send(node, recording, Body::Release);
        }
    }

    fn next_segment<'a>(&self, backlog: &'a Backlog, recording: &str) -> Option<&'a Segment> {
        let unsent =
            copied_segments(backlog, recording).filter(|segment| segment.end() > self.position);
        unsent.min_by_key(|segment| segment.offset)
    }

    fn renew(&self, peers: &mut Peers, backlog: &Backlog, recording: &str, is_store_failing: bool) {
        let mut spooled = FrameSet::default();
        spooled.extend(copied_segments(backlog, recording).map(Segment::range));
        if let Some(second) = self.second {
            let hands_over =
                is_store_failing && backlog.has_call_ended(recording) || backlog.is_torn(recording);
            let frames = spooled.ranges().to_vec();
            peers.send(
                second,
                recording,
                Body::Renew {
                    frames,
                    position: self.position,
                    hands_over,
                },
            );
        }
        for node in &self.former {
            peers.send(
                *node,
                recording,
                Body::Renew {
                    frames: Vec::new(),
                    position: 0,
                    hands_over: false,
                },
            );
        }
    }

    fn unsent_frames(&self, backlog: &Backlog, recording: &str) -> u64 {
        let unsent = |segment: &Segment| {
            segment
                .end()
                .saturating_sub(segment.offset.max(self.position))
        };
        copied_segments(backlog, recording).map(unsent).sum()
    }
}

impl Transmit {
    pub const fn bytes(&self) -> u64 {
        (self.frames.end - self.frames.start) * FRAME_BYTES
    }
}

/// The segments of a recording, without those that are empty or beyond the length that a file can have.
fn copied_segments<'a>(
    backlog: &'a Backlog,
    recording: &str,
) -> impl Iterator<Item = &'a Segment> + use<'a> {
    backlog
        .segments(recording)
        .filter(|segment| segment.frames > 0 && segment.end() <= FRAMES_MAX)
}

/// The audio in flight to one node. It is a quarter of the link's send window, so Raft never waits for it.
const WINDOW_BYTES: u64 = 2 << 20;
/// Older audio is sent at 16 MiB/s at most.
const CATCH_UP_BYTES_MAX: u64 = 8 << 20;
/// 2 s.
const CHUNK_FRAMES_MAX: u64 = 16_000;
/// If a copy lacks more than this second, a running call is stored in parts.
const LAG_FRAMES_MAX: u64 = 8_000;
