//! The second copy of the spool, and the agreement on which node writes a file. It does no I/O.
//!
//! The owner of a recording streams its audio to a second node, and renews that copy until the storage has the audio. A copy
//! that is not renewed becomes the second node's own audio. Frames may be lost, so each message is repeated or has a
//! timeout, and every doubt is resolved by uploading twice. Nothing here enters the Raft log.

mod claims;
mod copies;
mod peers;
mod sender;
#[cfg(test)]
mod tests;
mod wire;

use std::time::Duration;

use machine::Instant;
use machine::museum::planted;

use crate::audio::FRAMES_MAX;
use crate::backlog::Backlog;
use crate::frame_set::FrameSet;
use crate::probe::Prober;
use crate::spool::{Owner, Recovered, Segment};
use claims::Claims;
use copies::Copies;
use peers::Peers;
use sender::{Sender, Transmit};

pub(crate) use wire::{Body, Chunk, Frame, Header};

/// One node's side of the protocol.
pub(crate) struct Replication {
    peers: Peers,
    sender: Sender,
    copies: Copies,
    claims: Claims,
    /// The size up to which it takes more copies.
    copy_bytes_max: u64,
    /// When a copy last could not be written.
    append_failed_at: Option<Instant>,
    is_store_failing: bool,
    single_copies: u64,
}

impl Replication {
    pub fn new(own: Owner) -> Replication {
        Replication {
            peers: Peers::new(own),
            sender: Sender::default(),
            copies: Copies::default(),
            claims: Claims::default(),
            copy_bytes_max: 0,
            append_failed_at: None,
            is_store_failing: false,
            single_copies: 0,
        }
    }

    /// Adds a copy that an earlier process has left.
    pub fn recover(&mut self, owner: Owner, file: Recovered) {
        self.copies.recover(owner, file);
    }

    /// The size of the other nodes' audio in this node's spool.
    pub const fn copy_bytes(&self) -> u64 {
        self.copies.bytes()
    }

    /// The number of recordings whose audio was on this node alone at the last tick.
    pub const fn single_copies(&self) -> u64 {
        self.single_copies
    }

    pub fn has_second(&self, now: Instant) -> bool {
        self.peers.second(now).is_some()
    }

    /// Keeps the copies out of the space that this node's own audio needs.
    pub fn make_room(&mut self, backlog: &Backlog) {
        let eighth = backlog.capacity() / 8;
        self.copy_bytes_max = (6 * eighth).saturating_sub(backlog.used());
        self.copies
            .shrink_to((7 * eighth).saturating_sub(backlog.used()));
    }

    fn has_room(&self, now: Instant) -> bool {
        self.copies.bytes() < self.copy_bytes_max
            && self
                .append_failed_at
                .is_none_or(|at| now.since(at) >= APPEND_PAUSE)
    }

    /// Asks the other nodes where their audio of a continued recording ends. Returns where this node's does.
    pub fn ask_end(&mut self, now: Instant, backlog: &Backlog, recording: &str) -> u64 {
        for node in self.peers.reachable(now) {
            self.peers.send(node, recording, Body::AskEnd);
        }
        self.end(backlog, recording)
    }

    /// The frame after the last one of a recording that this node knows.
    pub fn end(&self, backlog: &Backlog, recording: &str) -> u64 {
        backlog
            .spooled_end(recording)
            .max(self.copies.end(recording))
    }

    /// The spool has new audio of a recording, from the frame `offset` on.
    pub fn appended(&mut self, recording: &str, offset: u64) {
        self.sender.appended(recording, offset);
    }

    /// Takes the header of a node's frame. Returns whether its messages are to be handled.
    pub fn receive(&mut self, now: Instant, from: u64, header: Header) -> bool {
        self.peers.receive(now, from, header)
    }

    /// Takes the segment to which a chunk is to be appended, if it is wanted. [`Replication::end_copy`] must follow.
    pub fn begin_copy(
        &mut self,
        now: Instant,
        backlog: &Backlog,
        owner: Owner,
        recording: &str,
        chunk: &Chunk,
    ) -> Option<Segment> {
        if !self.has_room(now)
            || self
                .held_frames(backlog, owner, recording)
                .contains(&chunk.frames)
        {
            return None;
        }
        Some(
            self.copies
                .begin_append(now, owner, recording, chunk.frames.start),
        )
    }

    /// The frames of an owner's recording that need no further copy here.
    fn held_frames(&self, backlog: &Backlog, owner: Owner, recording: &str) -> FrameSet {
        let mut frames = backlog.held_frames(recording);
        frames.extend(
            self.copies
                .segments(owner, recording)
                .iter()
                .map(Segment::range),
        );
        frames
    }

    /// Takes the segment back.
    pub fn end_copy(&mut self, owner: Owner, recording: &str, segment: Segment) {
        self.copies.end_append(owner, recording, segment);
    }

    /// A copy could not be written, so this node takes none for a while.
    pub const fn pause_copies(&mut self, now: Instant) {
        self.append_failed_at = Some(now);
    }

    /// Handles a message of a node.
    pub fn handle(
        &mut self,
        now: Instant,
        backlog: &mut Backlog,
        from: Owner,
        recording: &str,
        body: Body,
    ) {
        match body {
            Body::Renew {
                frames,
                position,
                hands_over,
            } => {
                let mut spooled = FrameSet::default();
                spooled.extend(frames);
                self.copies
                    .renew(now, from, recording, &spooled, hands_over);
                let held = self.held_frames(backlog, from, recording);
                let missing = spooled
                    .ranges()
                    .iter()
                    .find_map(|range| Some(held.missing(range).first()?.start));
                // Frames from `position` on have not been sent yet, so they are not lost.
                if let Some(missing) = missing
                    && missing < position
                {
                    self.peers
                        .send(from.node, recording, Body::Rewind { position: missing });
                }
            }
            Body::Rewind { position } => self.sender.rewind(from.node, recording, position),
            Body::Release => self.copies.release(from, recording),
            Body::Stored { frames, has_file } => {
                backlog.stored_elsewhere(recording, frames, has_file)
            }
            Body::Claim { round, has_audio } => {
                match self.response_to_claim(now, backlog, from, recording, has_audio) {
                    ClaimResponse::Refuse => {}
                    ClaimResponse::Busy => self.peers.send(from.node, recording, Body::Busy),
                    ClaimResponse::StoreParts => {
                        self.withdraw_claim(backlog, recording);
                        backlog.require_parts(recording);
                        if !backlog.has_failed(recording) {
                            self.peers.send(from.node, recording, Body::Busy);
                        }
                    }
                    ClaimResponse::Grant => {
                        self.withdraw_claim(backlog, recording);
                        self.peers.send(from.node, recording, Body::Grant { round });
                    }
                }
            }
            Body::Grant { round } => {
                self.claims.granted(from.node, recording, round);
                self.finish_claim(now, backlog, recording);
            }
            Body::Busy => self.claims.extend(now, recording),
            Body::AskEnd => {
                let end = self.end(backlog, recording).min(FRAMES_MAX);
                if end > 0 {
                    self.peers.send(from.node, recording, Body::End { end });
                }
            }
            // The caller takes these to the spool and to the inputs.
            Body::Audio(_) | Body::End { .. } => {}
        }
    }

    /// A node with audio in its spool writes the file rather than one without; otherwise the lower id does. Since a grant
    /// withdraws this node's own claim, two claims never both succeed, whatever their order.
    fn response_to_claim(
        &self,
        now: Instant,
        backlog: &Backlog,
        claimant: Owner,
        recording: &str,
        claimant_has_audio: bool,
    ) -> ClaimResponse {
        if planted("file-written-without-consent") {
            return ClaimResponse::Grant;
        }
        let has_audio = backlog.has_audio(recording);
        let is_writing = backlog.is_writing_file(recording);
        let is_lower = claimant.node < self.peers.own().node;
        if has_audio && claimant_has_audio && is_lower && !is_writing && !self.is_store_failing {
            return ClaimResponse::StoreParts;
        }
        if !self.is_store_failing && (is_writing || has_audio && !backlog.has_failed(recording)) {
            return ClaimResponse::Busy;
        }
        if backlog.is_open(recording) || self.copies.has_audio_except_of(claimant, recording) {
            return ClaimResponse::Refuse;
        }
        let may_grant = if self.is_store_failing {
            // Its second node objects for it, unless that is the claimant.
            !has_audio || self.sender.is_copied(now, &self.peers, backlog, recording)
        } else {
            let comes_first = self.claims.is_pending(recording) && !claimant_has_audio && !is_lower;
            !has_audio && !comes_first
        };
        if may_grant {
            ClaimResponse::Grant
        } else {
            ClaimResponse::Refuse
        }
    }

    fn withdraw_claim(&mut self, backlog: &mut Backlog, recording: &str) {
        self.claims.withdraw(recording);
        backlog.claim_withdrawn(recording);
    }

    fn finish_claim(&mut self, now: Instant, backlog: &mut Backlog, recording: &str) {
        if self.claims.take_complete(now, &self.peers, recording) {
            backlog.take_over(recording, self.copies.take(recording));
            backlog.claim_granted(recording);
        }
    }

    /// Does what is due at each [`crate::Recordings::maintain`]. `members` are the other nodes that take part.
    pub fn tick(
        &mut self,
        now: Instant,
        members: &[u64],
        backlog: &mut Backlog,
        prober: &mut Prober,
    ) {
        self.peers.set_members(now, members);
        self.is_store_failing = prober.failure().is_some();
        let spare_bytes = (backlog.capacity() / 4).saturating_sub(backlog.used());
        let due = self
            .copies
            .take_due(now, prober.worked_at(now), spare_bytes);
        for (recording, segments) in due {
            let offset = segments
                .iter()
                .map(|segment| segment.offset)
                .min()
                .unwrap_or(0);
            backlog.take_over(&recording, segments);
            self.sender.appended(&recording, offset);
        }
        if self.copies.has_due() {
            prober.request_probe();
        }
        let uncopied = self
            .sender
            .tick(now, &mut self.peers, backlog, self.is_store_failing);
        self.single_copies = uncopied + self.copies.orphans();
        for recording in self.claims.recordings() {
            self.finish_claim(now, backlog, &recording);
            self.claims.send(now, &mut self.peers, backlog, &recording);
        }
    }

    /// Claims the files that are due, reports what has been stored, and returns the audio to send.
    pub fn poll_transmits(&mut self, now: Instant, backlog: &mut Backlog) -> Vec<Transmit> {
        for recording in backlog.take_unclaimed() {
            self.claims.begin(now, recording.clone());
            self.finish_claim(now, backlog, &recording);
            self.claims.send(now, &mut self.peers, backlog, &recording);
        }
        for upload in backlog.take_uploads() {
            for owner in self.copies.owners(&upload.recording) {
                let frames = upload.frames.ranges().to_vec();
                self.peers.send(
                    owner,
                    &upload.recording,
                    Body::Stored {
                        frames,
                        has_file: upload.has_file,
                    },
                );
            }
            if !backlog.needs_copy(&upload.recording) {
                self.sender
                    .release(&mut self.peers, backlog, &upload.recording);
            }
        }
        self.sender.poll_transmits(now, &mut self.peers, backlog)
    }

    /// Sends the audio that has been read for a [`Transmit`], unless it is incomplete.
    pub fn transmit(&mut self, transmit: Transmit, bytes: Vec<u8>) {
        if planted("spool-not-copied") {
            return;
        }
        if bytes.len() as u64 == transmit.bytes() {
            let chunk = Chunk {
                frames: transmit.frames,
                bytes,
            };
            self.peers
                .send(transmit.to, &transmit.recording, Body::Audio(chunk));
        }
    }

    /// The frames that are due, each with its receiver.
    pub fn take_frames(&mut self, now: Instant) -> Vec<(u64, Frame)> {
        let has_room = self.has_room(now);
        self.peers.take_frames(now, has_room)
    }

    /// A frame for a node could not be sent.
    pub fn send_failed(&mut self, node: u64) {
        self.peers.send_failed(node);
    }

    /// The copies whose files are to be deleted.
    pub fn take_obsolete(&mut self) -> Vec<Segment> {
        self.copies.take_obsolete()
    }
}

/// A node's response to another node's claim.
enum ClaimResponse {
    Grant,
    /// It stores its audio as parts, and can grant the claim afterwards.
    StoreParts,
    /// It is uploading, and the claimant should keep waiting.
    Busy,
    Refuse,
}

/// How long a node takes no copies after one could not be written.
const APPEND_PAUSE: Duration = Duration::from_secs(10);
