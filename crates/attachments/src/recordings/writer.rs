//! The work of the spool's thread: it appends this node's audio and the copies of others, and sends its own to a second node.

use std::io;
use std::sync::Arc;

use machine::Instant;

use super::{Queues, Recordings};
use crate::audio::FRAME_BYTES;
use crate::inputs::Batch;
use crate::job::Lane;
use crate::lock;
use crate::replication::{Body, Chunk, Frame, Replication};
use crate::spool::Owner;

/// Sends a frame to a node without waiting. Returns false if that node can't be reached.
pub type SendFrame = Arc<dyn Fn(u64, Vec<u8>) -> bool + Send + Sync>;

/// The frames of other nodes that have not been handled yet.
#[derive(Default)]
pub(super) struct Inbox {
    frames: Vec<(u64, Vec<u8>)>,
    bytes: usize,
}

impl Recordings {
    /// Takes a frame from another node's spool, without waiting.
    pub fn receive(&self, from: u64, frame: Vec<u8>) {
        let mut inbox = lock(&self.inbox);
        // If the disk hangs, frames are dropped. Their senders repeat them, or choose another node.
        if inbox.bytes + frame.len() <= INBOX_BYTES_MAX {
            inbox.bytes += frame.len();
            inbox.frames.push((from, frame));
        }
        drop(inbox);
        self.writer_ready.notify_one();
    }

    /// Waits until [`Recordings::write_spool`] has work.
    pub async fn spool_work(&self) {
        self.writer_ready.notified().await;
    }

    /// Writes the audio of the relay and of other nodes to the spool, and sends what the other nodes lack.
    pub fn write_spool(&self, now: Instant, send: &SendFrame) {
        let replication = &mut *lock(&self.replication);
        let room = self.spool.room().saturating_add(replication.copy_bytes());
        let mut queues = lock(&self.queues);
        queues
            .backlog
            .set_capacity(self.settings.spool_bytes_max, room);
        replication.make_room(&queues.backlog);
        drop(queues);

        // Frames come before timeouts, so that a slow disk here does not make the other nodes seem silent.
        let inbox = std::mem::take(&mut *lock(&self.inbox));
        for (from, frame) in inbox.frames {
            self.handle_frame(now, replication, from, &frame);
        }
        let mut queues = lock(&self.queues);
        let Queues {
            backlog,
            prober,
            members,
            ..
        } = &mut *queues;
        if let Some(members) = members.take() {
            replication.tick(now, &members, backlog, prober);
        }
        backlog.set_has_second(replication.has_second(now));
        let mut obsolete = backlog.take_obsolete();
        drop(queues);

        obsolete.append(&mut replication.take_obsolete());
        for segment in obsolete {
            segment.remove(&*self.spool);
        }
        self.spool_inputs(now, replication);
        self.send_frames(now, replication, send);
        self.report_events();
        self.wake_lanes();
    }

    fn handle_frame(&self, now: Instant, replication: &mut Replication, from: u64, bytes: &[u8]) {
        let Some(frame) = Frame::decode(bytes) else {
            return tracing::debug!(node = from, "a frame of another node's spool can't be read");
        };
        if !replication.receive(now, from, frame.header) {
            return;
        }
        let sender = Owner {
            node: from,
            boot: frame.header.boot,
        };
        for message in frame.messages {
            let recording = &message.recording;
            if matches!(message.body, Body::Claim { .. }) {
                self.playback.index().announce(recording);
            }
            match message.body {
                Body::Audio(chunk) => self.spool_copy(now, replication, sender, recording, &chunk),
                Body::End { end } => lock(&self.inputs).raise_earlier_end(recording, end),
                body => replication.handle(
                    now,
                    &mut lock(&self.queues).backlog,
                    sender,
                    recording,
                    body,
                ),
            }
        }
    }

    fn spool_copy(
        &self,
        now: Instant,
        replication: &mut Replication,
        owner: Owner,
        recording: &str,
        chunk: &Chunk,
    ) {
        let segment =
            replication.begin_copy(now, &lock(&self.queues).backlog, owner, recording, chunk);
        let Some(mut segment) = segment else { return };
        // What a torn copy lacks is sent again after the next renewal.
        if let Err(error) = segment.append(&*self.spool, &chunk.bytes)
            && error.kind() != io::ErrorKind::InvalidData
        {
            replication.pause_copies(now);
            tracing::warn!(node = owner.node, %error, "the copy of another node's audio can't be spooled; check node.data_dir");
        }
        replication.end_copy(owner, recording, segment);
    }

    fn spool_inputs(&self, now: Instant, replication: &mut Replication) {
        let mut inputs = lock(&self.inputs);
        let opened = inputs.take_opened();
        let ready = inputs.take_ready();
        drop(inputs);
        for (input, file) in opened {
            let mut queues = lock(&self.queues);
            queues.backlog.open(&file.name);
            if !file.offset.is_zero() {
                queues.backlog.find_earlier_end(&file.name, input);
                let end = replication.ask_end(now, &queues.backlog, &file.name);
                drop(queues);
                lock(&self.inputs).raise_earlier_end(&file.name, end);
            }
        }
        for (input, recording) in ready {
            let spooled_end = replication.end(&lock(&self.queues).backlog, &recording);
            let batch = lock(&self.inputs).take_batch(input, spooled_end);
            if let Some(batch) = batch {
                self.spool_batch(replication, &batch);
            }
        }
    }

    fn spool_batch(&self, replication: &mut Replication, batch: &Batch) {
        for (offset, samples) in &batch.parts {
            let frames = samples.len() as u64 / 2;
            match self.append(batch, *offset, samples) {
                Ok(()) => {
                    replication.appended(&batch.recording, *offset);
                    lock(&self.inputs).spooled(batch.input, *offset, frames);
                }
                Err(error) => {
                    let is_new = lock(&self.inputs).lost(batch.input, frames);
                    if is_new {
                        tracing::error!(
                            recording = batch.recording,
                            %error,
                            "audio can't be spooled and is lost; check the storage, recording.spool_mib and node.data_dir"
                        );
                    }
                }
            }
        }
        if batch.is_last {
            lock(&self.inputs).remove(batch.input);
            lock(&self.queues).backlog.close(&batch.recording);
        }
    }

    fn append(&self, batch: &Batch, offset: u64, samples: &[i16]) -> io::Result<()> {
        let bytes = frame_bytes(samples);
        match self.append_to_segment(batch, offset, &bytes) {
            // The torn segment is sealed now, so a new one begins.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                self.append_to_segment(batch, offset, &bytes)
            }
            result => result,
        }
    }

    fn append_to_segment(&self, batch: &Batch, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let segment =
            lock(&self.queues)
                .backlog
                .begin_append(&batch.recording, offset, bytes.len() as u64);
        let mut segment = segment
            .ok_or_else(|| io::Error::other("the spool, or the tenant's share of it, is full"))?;
        let before = segment.range();
        let result = segment.append(&*self.spool, bytes);
        let torn = segment.end()..before.end;
        let mut queues = lock(&self.queues);
        queues
            .backlog
            .end_append(&batch.recording, segment, before.end);
        let has_copy = queues.backlog.has_second();
        drop(queues);
        if !torn.is_empty() {
            lock(&self.inputs).torn(batch.input, torn, has_copy);
        }
        result
    }

    fn send_frames(&self, now: Instant, replication: &mut Replication, send: &SendFrame) {
        let mut queues = lock(&self.queues);
        let transmits = replication.poll_transmits(now, &mut queues.backlog);
        queues.copy_bytes = replication.copy_bytes();
        queues.single_copies = replication.single_copies();
        drop(queues);
        for transmit in transmits {
            // An upload may have stored and deleted the segment meanwhile.
            let bytes = transmit
                .segment
                .read_frames(&*self.spool, &transmit.frames)
                .unwrap_or_default();
            replication.transmit(transmit, bytes);
        }
        for (node, frame) in replication.take_frames(now) {
            if !send(node, frame.encode()) {
                replication.send_failed(node);
            }
        }
    }

    fn wake_lanes(&self) {
        for lane in [Lane::Parts, Lane::Files] {
            let jobs = lock(&self.queues).backlog.runnable(lane);
            self.wake(lane, jobs);
        }
    }
}

/// The whole frames among these samples, little-endian. An iterator takes most of this thread's time unless it is fully optimised.
fn frame_bytes(samples: &[i16]) -> Vec<u8> {
    let mut buffer = vec![0; samples.len() / 2 * FRAME_BYTES as usize];
    let bytes = buffer.as_mut_slice();
    let mut index = 0;
    while index < bytes.len() / 2 {
        let [low, high] = samples[index].to_le_bytes();
        bytes[2 * index] = low;
        bytes[2 * index + 1] = high;
        index += 1;
    }
    buffer
}

/// The windows of eight senders.
const INBOX_BYTES_MAX: usize = 16 << 20;
