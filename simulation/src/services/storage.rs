//! The storage of recordings in memory, with the timeouts of S3. Tasks drive the production upload and assembly.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::{Arc, Mutex};

use attachments::{Bucket, Recordings, Store, Upload, join_parts, recording_in};
use bytes::Bytes;
use env::{AttachmentOutput, Clock as _, Consumer, Feedback, FileRecording, Spawn as _};
use node::NodeHandle;
use tokio::sync::mpsc;

use super::NodeServices;
use super::health::{Condition, Health};
use crate::network::lock;
use crate::time::VirtualSpawn;

/// Objects by name. Its methods can't wait, so the tasks that use it wait for [`Condition::respond`] first.
#[derive(Clone, Default)]
pub(super) struct MemoryStore {
    pub(super) condition: Condition,
    objects: Arc<Mutex<BTreeMap<String, Bytes>>>,
    /// The PCM audio of each finished file.
    finished: Arc<Mutex<BTreeMap<String, Bytes>>>,
}

impl MemoryStore {
    pub(super) fn names(&self) -> Vec<String> {
        lock(&self.objects).keys().cloned().collect()
    }

    pub(super) fn recordings(&self) -> BTreeMap<String, Vec<[i16; 2]>> {
        let healthy = MemoryStore { condition: Condition::default(), ..self.clone() };
        let mut all = lock(&self.finished).clone();
        let folders = healthy.list("parts/").expect("a healthy store can be read");
        for name in folders.iter().filter_map(|folder| recording_in(folder)) {
            all.entry(name).or_insert_with_key(|name| {
                join_parts(&healthy, name).expect("a healthy store can be read").into()
            });
        }
        let frame = |&[a, b, c, d]: &[u8; 4]| [i16::from_le_bytes([a, b]), i16::from_le_bytes([c, d])];
        all.into_iter().map(|(name, audio)| (name, audio.as_chunks().0.iter().map(frame).collect())).collect()
    }

    fn check_health(&self) -> io::Result<()> {
        match self.condition.get() {
            Health::Good | Health::Slow(_) => Ok(()),
            Health::Failing => Err(io::ErrorKind::ConnectionRefused.into()),
            Health::Hanging => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

impl Store for MemoryStore {
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.check_health()?;
        let mut bytes = Vec::new();
        body.read_to_end(&mut bytes)?;
        assert_eq!(bytes.len() as u64, length, "the announced length of {name}");
        let bytes = Bytes::from(bytes);
        if name.ends_with(".wav") {
            lock(&self.finished).insert(name.to_owned(), bytes.slice(WAVE_HEADER_BYTES..));
        } else if name.ends_with(".opus") {
            lock(&self.finished).insert(name.to_owned(), join_parts(self, name)?.into());
        }
        lock(&self.objects).insert(name.to_owned(), bytes);
        Ok(())
    }

    fn get(&self, name: &str) -> io::Result<Option<(Box<dyn Read + Send>, u64)>> {
        self.check_health()?;
        let Some(bytes) = lock(&self.objects).get(name).cloned() else { return Ok(None) };
        let length = bytes.len() as u64;
        Ok(Some((Box::new(io::Cursor::new(bytes)), length)))
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.check_health()?;
        let objects = lock(&self.objects);
        let below = objects.keys().filter_map(|name| name.strip_prefix(folder));
        let mut entries: Vec<&str> = below.filter_map(|rest| rest.split_inclusive('/').next()).collect();
        entries.dedup();
        Ok(entries.iter().map(|entry| format!("{folder}{entry}")).collect())
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.check_health()?;
        lock(&self.objects).remove(name);
        Ok(())
    }
}

/// Starts the upload of a recording.
pub(super) fn open(
    node: &NodeServices,
    file: &FileRecording,
    feedback: Arc<dyn Feedback>,
) -> Option<Box<dyn Consumer>> {
    let recordings = node.recordings.clone()?;
    let store = node.services.store.clone();
    let clock = node.spawn.clock.clone();
    let (sender, mut parts) = mpsc::channel(Upload::QUEUED_MAX);
    let mut upload = Upload::new(file.clone(), feedback);
    let task = async move {
        if upload.is_continued() && store.condition.respond(Bucket::put_timeout(0)).await.is_ok() {
            upload.read_earlier_parts(&store);
        }
        while let Some(first) = parts.recv().await {
            upload.push(first);
            while let Some(piece) = upload.poll_piece(clock.now(), || parts.try_recv().ok()) {
                let response = store.condition.respond(Bucket::put_timeout(piece.length())).await;
                let result = response.and_then(|()| piece.put(&store));
                if let Some(pause) = upload.handle_result(clock.now(), piece, result) {
                    tokio::time::sleep(pause).await;
                }
            }
        }
        upload.finish(&recordings);
    };
    node.spawn.spawn("recording", Box::pin(task));
    Some(Box::new(Queue(sender)))
}

struct Queue(mpsc::Sender<AttachmentOutput>);

impl Consumer for Queue {
    fn take(&self, output: AttachmentOutput) {
        // The upload reports a part that finds no room as a gap.
        let _ = self.0.try_send(output);
    }
}

/// Starts the task that assembles recordings. A whole round takes the time of one request.
pub(super) fn start_assembly(condition: Condition, spawn: &VirtualSpawn, node: NodeHandle) {
    let Some(recordings) = node.config().recordings.clone() else { return };
    let clock = spawn.clock.clone();
    let task = async move {
        loop {
            tokio::time::sleep(Recordings::TEND_INTERVAL).await;
            // The store itself returns the error to the assembly.
            let _ = condition.respond(Bucket::put_timeout(0)).await;
            recordings.tend(clock.now(), &|id| node.has_call_ended(id));
        }
    };
    spawn.spawn("recordings", Box::pin(task));
}

const WAVE_HEADER_BYTES: usize = 44;
