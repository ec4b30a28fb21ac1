//! The storage of recordings in memory, with the timeouts of S3. Tasks drive the production spool, uploads and probes.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use attachments::{Lane, PROBES, Recordings, Store, recording_in, recording_of, unassembled_audio};
use bytes::Bytes;
use env::{Clock as _, Spawn as _};
use node::NodeHandle;

use super::health::{Condition, Health};
use super::spool::MemorySpool;
use crate::world::network::lock;
use crate::world::time::VirtualSpawn;

/// Objects by name. Its methods can't wait, so the tasks that use it wait for [`Condition::respond`] first.
#[derive(Clone, Default)]
pub(super) struct MemoryStore {
    pub(super) condition: Condition,
    objects: Arc<Mutex<BTreeMap<String, Bytes>>>,
    /// The PCM audio of each finished file.
    finished: Arc<Mutex<BTreeMap<String, Bytes>>>,
    /// The spool of the node that uses this handle. It has a part of the input of the Opus encoder.
    spool: MemorySpool,
}

impl MemoryStore {
    /// The handle for the node with this spool.
    pub(super) fn with_spool(&self, spool: MemorySpool) -> MemoryStore {
        MemoryStore {
            spool,
            ..self.clone()
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        lock(&self.objects)
            .keys()
            .filter(|name| !name.starts_with(PROBES))
            .cloned()
            .collect()
    }

    pub(super) fn recordings(&self) -> BTreeMap<String, Vec<[i16; 2]>> {
        let healthy = MemoryStore {
            condition: Condition::default(),
            ..self.clone()
        };
        let mut all = lock(&self.finished).clone();
        let folders = healthy.list("parts/").expect("a healthy store can be read");
        for name in folders.iter().filter_map(|folder| recording_in(folder)) {
            all.entry(name).or_insert_with_key(|name| {
                unassembled_audio(&healthy, &self.spool, name)
                    .expect("a healthy store can be read")
                    .into()
            });
        }
        let frame =
            |&[a, b, c, d]: &[u8; 4]| [i16::from_le_bytes([a, b]), i16::from_le_bytes([c, d])];
        all.into_iter()
            .map(|(name, audio)| (name, audio.as_chunks().0.iter().map(frame).collect()))
            .collect()
    }

    /// Keeps the encoder's input for an Opus file. That of a second, late file fills the silence of the first.
    fn keep_opus_input(&self, file: &str) -> io::Result<()> {
        let name = recording_of(file).expect("only recordings are stored as Opus");
        let mut audio = unassembled_audio(self, &self.spool, &name)?;
        let mut finished = lock(&self.finished);
        if let Some(first) = finished
            .get(&name)
            .filter(|first| name != file && !first.is_empty())
        {
            audio.resize(audio.len().max(first.len()), 0);
            for (frame, earlier) in audio.chunks_mut(4).zip(first.chunks(4)) {
                if earlier != [0; 4] {
                    frame.copy_from_slice(earlier);
                }
            }
        }
        finished.insert(name, audio.into());
        Ok(())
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
            self.keep_opus_input(name)?;
        }
        lock(&self.objects).insert(name.to_owned(), bytes);
        Ok(())
    }

    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        self.check_health()?;
        Ok(lock(&self.objects)
            .get(name)
            .map(|bytes| bytes.len() as u64))
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        self.check_health()?;
        let bytes = lock(&self.objects)
            .get(name)
            .cloned()
            .ok_or(io::ErrorKind::NotFound)?;
        let length = bytes.len() as u64;
        let range = range.unwrap_or(0..length);
        Ok(bytes[range.start.min(length) as usize..range.end.min(length) as usize].to_vec())
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.check_health()?;
        let objects = lock(&self.objects);
        let below = objects.keys().filter_map(|name| name.strip_prefix(folder));
        let mut entries: Vec<&str> = below
            .filter_map(|rest| rest.split_inclusive('/').next())
            .collect();
        entries.dedup();
        Ok(entries
            .iter()
            .map(|entry| format!("{folder}{entry}"))
            .collect())
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.check_health()?;
        lock(&self.objects).remove(name);
        Ok(())
    }
}

/// Runs the work of a node's recordings in tasks, as the pool of threads does in production.
#[derive(Clone)]
struct Driver {
    recordings: Arc<Recordings>,
    condition: Condition,
    spawn: VirtualSpawn,
}

impl Driver {
    /// Starts the jobs that are due. A whole job takes the time of one request.
    fn start_jobs(&self) {
        for lane in Lane::ALL {
            while let Some(job) = self.recordings.poll_job(self.spawn.clock.now(), lane) {
                let driver = self.clone();
                let task = async move {
                    let response = driver.condition.respond(job.timeout()).await;
                    let result = response.and_then(|()| driver.recordings.execute(&job));
                    driver
                        .recordings
                        .complete(driver.spawn.clock.now(), job, result);
                    driver.start_jobs();
                };
                self.spawn.spawn("recording", Box::pin(task));
            }
        }
    }
}

/// Starts the tasks that write a node's spool, and that watch its recordings and its storage.
pub(super) fn start_tasks(condition: Condition, spawn: &VirtualSpawn, node: NodeHandle) {
    let Some(recordings) = node.config().recordings.clone() else {
        return;
    };
    let driver = Driver {
        recordings: recordings.clone(),
        condition,
        spawn: spawn.clone(),
    };
    let link = node.spool_link();
    let writer = async move {
        loop {
            driver.recordings.spool_work().await;
            driver
                .recordings
                .write_spool(driver.spawn.clock.now(), &link);
            driver.start_jobs();
        }
    };
    let clock = spawn.clock.clone();
    let watcher = async move {
        loop {
            recordings.maintain(clock.now(), &node.recording_membership(), &|id| {
                node.has_call_ended(id)
            });
            tokio::time::sleep(Recordings::MAINTENANCE_INTERVAL).await;
        }
    };
    spawn.spawn("recordings", Box::pin(watcher));
    spawn.spawn("spool", Box::pin(writer));
}

const WAVE_HEADER_BYTES: usize = 44;
