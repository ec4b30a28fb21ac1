//! Drives the upload of one recording on a thread of its own.

#![expect(clippy::disallowed_methods, reason = "waits for real storage, outside the simulation")]

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use env::{AttachmentOutput, Consumer, Feedback, FileRecording};
use machine::Instant;

use crate::recordings::Recordings;
use crate::upload::Upload;

pub(crate) fn open(
    recordings: &Arc<Recordings>,
    file: &FileRecording,
    feedback: Arc<dyn Feedback>,
) -> Option<Box<dyn Consumer>> {
    let (sender, parts) = sync_channel(Upload::QUEUED_MAX);
    let upload = Upload::new(file.clone(), feedback);
    let recordings = recordings.clone();
    std::thread::Builder::new()
        .name("recording".into())
        .stack_size(512 << 10)
        .spawn(move || run(upload, &recordings, &parts))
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

fn run(mut upload: Upload, recordings: &Recordings, parts: &Receiver<AttachmentOutput>) {
    let origin = std::time::Instant::now();
    let now = || Instant::ZERO + origin.elapsed();
    if upload.is_continued() {
        upload.read_earlier_parts(recordings.store());
    }
    while let Ok(first) = parts.recv() {
        upload.push(first);
        while let Some(piece) = upload.poll_piece(now(), || parts.try_recv().ok()) {
            let result = piece.put(recordings.store());
            if let Some(pause) = upload.handle_result(now(), piece, result) {
                std::thread::sleep(pause);
            }
        }
    }
    upload.finish(recordings);
}
