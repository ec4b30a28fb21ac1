//! Stores the parts of one recording as they come, on a thread of its own, and reports what is missing between them.

#![expect(clippy::disallowed_methods, reason = "waits for real storage, outside the simulation")]

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use env::{AttachmentEvent, AttachmentOutput, Consumer, Feedback, FileRecording};

use crate::assembly::{FRAME_BYTES, Part, folder_of};
use crate::recordings::Recordings;

pub(crate) fn open(
    recordings: &Arc<Recordings>,
    file: &FileRecording,
    feedback: Arc<dyn Feedback>,
) -> Option<Box<dyn Consumer>> {
    let (sender, parts) = sync_channel(QUEUED_MAX);
    let upload = Upload { recordings: recordings.clone(), file: file.clone(), feedback, failing: None };
    std::thread::Builder::new()
        .name("recording".into())
        .stack_size(512 << 10)
        .spawn(move || upload.run(&parts))
        .ok()?;
    Some(Box::new(Queue(sender)))
}

struct Queue(SyncSender<AttachmentOutput>);

impl Consumer for Queue {
    fn take(&self, output: AttachmentOutput) {
        // A part that finds no room is reported as a gap with the next one that is stored.
        let _ = self.0.try_send(output);
    }
}

struct Upload {
    recordings: Arc<Recordings>,
    file: FileRecording,
    feedback: Arc<dyn Feedback>,
    /// Since when the storage has taken nothing.
    failing: Option<Instant>,
}

impl Upload {
    fn run(mut self, parts: &Receiver<AttachmentOutput>) {
        // The end of what earlier owners of the call have stored.
        let earlier = || Part::all(self.recordings.store(), &self.file.name).unwrap_or_default();
        let mut end =
            if self.file.offset.is_zero() { 0 } else { earlier().iter().map(Part::end).max().unwrap_or(0) };
        // If this node's clock is behind, its parts are moved, so that they replace no audio and the gap is reported.
        let first = u64::try_from(self.file.offset.as_micros() / 125).unwrap_or(0);
        let shift = if end == 0 { 0 } else { (end + 2 * GAP_MIN).saturating_sub(first) };
        let mut next = parts.recv().ok();
        while let Some(AttachmentOutput::Part { offset, mut samples }) = next {
            // What has piled up goes in one piece.
            next = loop {
                match parts.try_recv() {
                    Ok(AttachmentOutput::Part { offset: at, samples: more })
                        if at == offset + samples.len() as u64 / 2 =>
                    {
                        samples.extend(more)
                    }
                    other => break other.ok(),
                }
            };
            let bytes: Vec<u8> = samples.iter().flat_map(|it| it.to_le_bytes()).collect();
            let (offset, frames) = (offset + shift, (bytes.len() / FRAME_BYTES) as u64);
            if frames > 0 && self.put(&format!("{}{offset:012}-{frames}", folder_of(&self.file.name)), &bytes)
            {
                if offset > end + GAP_MIN {
                    self.feedback.report(AttachmentEvent::Gap((end / 8) as u32, (offset / 8) as u32));
                }
                end = offset + frames;
            }
            next = next.or_else(|| parts.recv().ok());
        }
        self.recordings.finish(self.file.name);
    }

    /// Tries until the storage has failed for `PATIENCE`, and from then on once for each part.
    fn put(&mut self, name: &str, bytes: &[u8]) -> bool {
        loop {
            let began = Instant::now();
            let Err(error) = self.recordings.store().put(name, &mut &*bytes, bytes.len() as u64) else {
                self.failing = None;
                return true;
            };
            if self.failing.is_none() {
                tracing::error!(recording = self.file.name, %error, "a recording can't be stored; see [recording] in the node file");
                // The call may end before the storage counts as failed.
                self.feedback.report(AttachmentEvent::Delayed);
            }
            if self.failing.get_or_insert(began).elapsed() >= PATIENCE {
                self.feedback.report(AttachmentEvent::Failed("storage"));
                return false;
            }
            std::thread::sleep(Duration::from_millis(250));
        }
    }
}

/// 16 s of audio, or 0.5 MB.
const QUEUED_MAX: usize = 40;
const PATIENCE: Duration = Duration::from_secs(5);
/// 20 ms.
const GAP_MIN: u64 = 160;
