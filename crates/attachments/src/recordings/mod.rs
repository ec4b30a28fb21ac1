//! The recordings of a node: their path from the relay through the spool to the storage.
//!
//! This file has no thread and no clock. `pool.rs` drives it in production, and tasks do in the simulation.

mod writer;

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use env::{AttachmentEvent, AttachmentOutput, Consumer, Feedback, FileRecording};
use machine::{Instant, WallTime};
use tokio::sync::Notify;

use crate::assembly::Assembly;
use crate::audio::{FRAMES_PER_MS, Span};
use crate::backlog::Backlog;
use crate::inputs::{FAILED, Inputs};
use crate::job::{Job, Lane, Outcome, Work};
use crate::lock;
use crate::names::{call_of, folder_of, part_name};
use crate::playback::Playback;
use crate::probe::{self, Prober};
use crate::replication::Replication;
use crate::retention_schedule::RetentionSchedule;
use crate::spool::{Owner, Segment, Spool};
use crate::status::Status;
use crate::store::{Store, put_or_keep};
use writer::Inbox;
pub use writer::SendFrame;

/// The storage, the spool, and the recordings between them.
pub struct Recordings {
    store: Arc<dyn Store>,
    spool: Box<dyn Spool>,
    settings: RecordingSettings,
    playback: Playback,
    inputs: Mutex<Inputs>,
    inbox: Mutex<Inbox>,
    /// Notified when the spool's thread has work.
    writer_ready: Notify,
    /// Held by that thread for as long as it writes.
    replication: Mutex<Replication>,
    queues: Mutex<Queues>,
    /// Notified when a lane may have a job, in the order of [`Lane::ALL`].
    job_ready: [Condvar; 3],
    status: Mutex<Status>,
    retention: Mutex<RetentionSchedule>,
    retention_failures: AtomicU64,
}

struct Queues {
    backlog: Backlog,
    prober: Prober,
    failed_uploads: u64,
    /// The recordings in which the last probe has found parts.
    unassembled: Vec<String>,
    /// [`Membership::replicating`] at the last `maintain`, until the spool's thread has taken it.
    members: Option<Vec<u64>>,
    /// [`Status::copy_bytes`], as that thread has last counted them.
    copy_bytes: u64,
    /// Likewise [`Status::single_copies`].
    single_copies: u64,
}

/// The node file's settings for recordings, besides the storage.
#[derive(Clone, Debug)]
pub struct RecordingSettings {
    /// This node's id.
    pub node: u64,
    /// A number that no earlier process of this node has had.
    pub boot: u64,
    /// The most that the spool may hold.
    pub spool_bytes_max: u64,
    /// The directory for an Opus file that is being encoded, and for the index of lists. Without one, the file is
    /// encoded in memory, and there is no index.
    pub scratch: Option<PathBuf>,
    /// After how many days recordings are deleted; 0: never.
    pub keep_days: u32,
}

/// The other nodes of the cluster, and whether it has several tenants.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// Whether there are any, dead or alive.
    pub is_shared: bool,
    /// The ids of those that are alive and probe their storage.
    pub probing: Vec<u64>,
    /// The ids of all, once none can run a release without copies of the spool. Until then, audio is stored in parts.
    pub replicating: Vec<u64>,
    /// Whether tenants are held to their shares of the spool.
    pub has_shares: bool,
    /// Whether the cluster's format rules out a return to release 0.5, which can't read a spool's file of slots.
    pub allows_slots: bool,
}

impl Recordings {
    /// The interval between calls of [`Recordings::maintain`].
    pub const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);

    /// Continues with what an earlier process has left in the spool.
    ///
    /// # Errors
    /// The spool can't be listed.
    pub fn new(
        store: Arc<dyn Store>,
        spool: Box<dyn Spool>,
        settings: RecordingSettings,
    ) -> io::Result<Arc<Recordings>> {
        let mut backlog = Backlog::default();
        let mut replication = Replication::new(Owner {
            node: settings.node,
            boot: settings.boot,
        });
        let mut files = spool.list()?;
        files.sort();
        for file in files
            .into_iter()
            .filter_map(|(file, length)| Segment::recover(file, length))
        {
            match file.owner {
                Some(owner) => replication.recover(owner, file),
                None => backlog.recover(file),
            }
        }
        backlog.set_capacity(settings.spool_bytes_max, spool.room());
        let queues = Queues {
            backlog,
            prober: Prober::new(&*store),
            failed_uploads: 0,
            unassembled: Vec::new(),
            members: None,
            copy_bytes: replication.copy_bytes(),
            single_copies: 0,
        };
        Ok(Arc::new(Recordings {
            playback: match &settings.scratch {
                Some(folder) => Playback::with_index(store.clone(), folder.join("index")),
                None => Playback::new(store.clone()),
            },
            store,
            spool,
            settings,
            inputs: Mutex::default(),
            inbox: Mutex::default(),
            writer_ready: Notify::new(),
            replication: Mutex::new(replication),
            queues: Mutex::new(queues),
            job_ready: Default::default(),
            status: Mutex::default(),
            retention: Mutex::default(),
            retention_failures: AtomicU64::new(0),
        }))
    }

    /// The finished files.
    pub const fn playback(&self) -> &Playback {
        &self.playback
    }

    /// The state at the last [`Recordings::maintain`].
    pub fn status(&self) -> Status {
        lock(&self.status).clone()
    }

    /// Begins or continues a recording, without waiting. Dropping the result ends it.
    pub fn open(
        self: &Arc<Self>,
        file: &FileRecording,
        feedback: Arc<dyn Feedback>,
    ) -> Box<dyn Consumer> {
        // Threads of a low priority hold `queues`, so the threads of calls must not wait for it.
        let input = lock(&self.inputs).open(file.clone(), feedback);
        self.writer_ready.notify_one();
        Box::new(OpenRecording {
            recordings: self.clone(),
            input,
        })
    }

    /// Checks the deadlines, queues the jobs that are due, and reports delays to calls. It waits for no disk and no storage.
    /// `has_ended` returns whether the call with an id is known to be over.
    pub fn maintain(
        &self,
        now: Instant,
        membership: &Membership,
        has_ended: &dyn Fn(&str) -> bool,
    ) {
        self.spool.allow_slots(membership.allows_slots);
        let mut queues = lock(&self.queues);
        let Queues {
            backlog,
            prober,
            failed_uploads,
            unassembled,
            members,
            copy_bytes,
            single_copies,
        } = &mut *queues;
        *members = Some(membership.replicating.clone());
        prober.check(now, &membership.probing, self.store.progress());
        for recording in unassembled.drain(..) {
            if !prober.has_locked_parts(&recording) && call_of(&recording).is_some_and(has_ended) {
                backlog.adopt(recording);
            }
        }
        backlog.schedule(now, membership, prober.recovered_at(now), has_ended);
        let (waiting, backlog_age) = backlog.waiting(now);
        let mut status = Status {
            store_failure: prober.failure().map(io::Error::to_string),
            nodes_elsewhere: prober.nodes_elsewhere(),
            failed_uploads: *failed_uploads,
            spool_bytes: backlog.used(),
            copy_bytes: *copy_bytes,
            single_copies: if membership.is_shared {
                *single_copies
            } else {
                0
            },
            spool_capacity: backlog.capacity(),
            backlog: waiting,
            backlog_age,
            lost: Duration::ZERO,
        };
        let delayed = backlog.delayed(now);
        // No other node could continue or play such a recording.
        let event = if membership.is_shared && prober.was_never_mounted() {
            FAILED
        } else {
            AttachmentEvent::Delayed
        };
        let parts = backlog.runnable(Lane::Parts);
        drop(queues);

        let mut inputs = lock(&self.inputs);
        let is_failing = status.store_failure.is_some();
        let reported = inputs.check(now, |recording| {
            (is_failing || delayed.contains(recording)).then_some(event)
        });
        status.lost = Duration::from_millis(inputs.lost_frames / FRAMES_PER_MS);
        drop(inputs);

        *lock(&self.status) = status;
        self.playback.index().expire(now);
        self.report_events();
        for recording in reported {
            tracing::warn!(
                recording,
                "a recording can't be stored yet, and waits in the spool"
            );
        }
        self.writer_ready.notify_one();
        self.wake(Lane::Probe, 1);
        self.wake(Lane::Parts, parts);
    }

    /// The next job of a lane, unless all its threads are busy. [`Recordings::complete`] must follow.
    pub fn poll_job(&self, now: Instant, lane: Lane) -> Option<Job> {
        lock(&self.queues).poll(now, lane)
    }

    /// Runs a job, which waits for the storage.
    ///
    /// # Errors
    /// The storage or the spool fails.
    pub fn execute(&self, job: &Job) -> io::Result<Outcome> {
        let store = &*self.store;
        let spool = &*self.spool;
        match &job.0 {
            Work::FindEnd { recording, .. } => {
                let end = Span::end_of(&Span::all(&store.list(&folder_of(recording))?, &[]));
                Ok(Outcome {
                    end,
                    ..Outcome::default()
                })
            }
            Work::StorePart { recording, segment } => {
                let intact = segment.intact_part(spool)?;
                if intact.frames > 0 {
                    let bytes = intact.read(spool)?;
                    let name = part_name(recording, intact.offset, intact.frames);
                    put_or_keep(store, &name, &bytes)?;
                }
                segment.remove(spool);
                Ok(Outcome {
                    torn_frames: segment.frames - intact.frames,
                    ..Outcome::default()
                })
            }
            Work::Assemble {
                recording,
                segments,
            } => {
                let intact: Vec<Segment> = segments
                    .iter()
                    .map(|segment| segment.intact_part(spool))
                    .collect::<io::Result<_>>()?;
                let scratch = self.settings.scratch.as_deref();
                self.playback.index().announce(recording);
                let is_locked = Assembly {
                    store,
                    spool,
                    scratch,
                    name: recording,
                }
                .run(&intact)?;
                let mut torn_frames = 0;
                for (segment, intact) in segments.iter().zip(&intact) {
                    segment.remove(spool);
                    torn_frames += segment.frames - intact.frames;
                }
                Ok(Outcome {
                    torn_frames,
                    is_locked,
                    ..Outcome::default()
                })
            }
            Work::Probe(steps) => probe::run(store, &self.settings, *steps),
        }
    }

    /// Takes the result of a job. A failed upload is repeated later, for as long as it takes.
    pub fn complete(&self, now: Instant, job: Job, result: io::Result<Outcome>) {
        let (lane, recording) = match job.0 {
            Work::StorePart { recording, .. } => (Lane::Parts, recording),
            Work::Assemble { recording, .. } => (Lane::Files, recording),
            Work::FindEnd { input, .. } => {
                lock(&self.queues).backlog.found_end();
                lock(&self.inputs).set_earlier_end(input, result.map_or(0, |outcome| outcome.end));
                return self.writer_ready.notify_one();
            }
            Work::Probe(steps) => {
                let mut queues = lock(&self.queues);
                match result {
                    Ok(outcome) => {
                        if queues.prober.succeeded(now, steps, &outcome) {
                            queues.backlog.retry_all();
                        }
                        queues.unassembled.extend(outcome.unassembled);
                    }
                    Err(error) => queues.prober.failed(error),
                }
                return;
            }
        };
        let error = match result {
            Ok(Outcome {
                torn_frames,
                is_locked,
                ..
            }) => {
                if is_locked {
                    lock(&self.queues)
                        .prober
                        .add_locked_parts(now, recording.clone());
                }
                lock(&self.queues)
                    .backlog
                    .succeeded(lane, &recording, torn_frames > 0);
                lock(&self.inputs).lost_frames += torn_frames;
                return self.writer_ready.notify_one();
            }
            Err(error) => error,
        };
        let mut queues = lock(&self.queues);
        let failures = queues.backlog.failed(now, lane, &recording);
        // Another node has just written the file, and is deleting the parts.
        let is_race = matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::AlreadyExists
        );
        if lane == Lane::Files && is_race && failures == 1 {
            return;
        }
        queues.failed_uploads += 1;
        queues.prober.request_probe();
        let is_known = queues.prober.failure().is_some();
        drop(queues);
        if !is_known && failures.is_power_of_two() {
            tracing::warn!(recording, %error, "an upload has failed and will be repeated; see [recording] in the node file");
        }
    }

    /// Whether audio is on its way to the spool or to a working storage, so that a stop should wait.
    pub fn is_finishing(&self) -> bool {
        let has_work = lock(&self.inputs).has_work();
        let queues = lock(&self.queues);
        has_work || queues.prober.failure().is_none() && queues.backlog.is_finishing()
    }

    /// Makes the spooled audio survive a power failure.
    pub fn sync_spool(&self) {
        self.spool.sync();
    }

    /// Deletes the recordings that are older than `keep_days` at `now`, unless another node does. It is called once a minute.
    pub fn expire(&self, now: WallTime, membership: &Membership, has_ended: &dyn Fn(&str) -> bool) {
        if self.settings.keep_days > 0 {
            let failures = lock(&self.retention).run(
                now,
                &*self.store,
                &self.settings,
                &membership.probing,
                has_ended,
            );
            self.retention_failures.store(failures, Ordering::Relaxed);
        }
    }

    /// The number of objects and folders that the last [`Recordings::expire`] could not delete or list.
    pub fn retention_failures(&self) -> u64 {
        self.retention_failures.load(Ordering::Relaxed)
    }

    /// The storage, unless its last probe has failed.
    pub(crate) fn working_store(&self) -> Option<&dyn Store> {
        lock(&self.status)
            .store_failure
            .is_none()
            .then_some(&*self.store)
    }

    /// Blocks until a lane has a job.
    pub(crate) fn wait_for_job(&self, lane: Lane, now: impl Fn() -> Instant) -> Job {
        let mut queues = lock(&self.queues);
        loop {
            if let Some(job) = queues.poll(now(), lane) {
                return job;
            }
            queues = self.job_ready[lane as usize]
                .wait(queues)
                .unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn wake(&self, lane: Lane, jobs: usize) {
        for _ in 0..jobs {
            self.job_ready[lane as usize].notify_one();
        }
    }

    fn report_events(&self) {
        let events = lock(&self.inputs).take_events();
        for (feedback, event) in events {
            feedback.report(event);
        }
    }
}

impl std::fmt::Debug for Recordings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Recordings")
    }
}

impl Queues {
    fn poll(&mut self, now: Instant, lane: Lane) -> Option<Job> {
        let work = match lane {
            Lane::Parts => self.backlog.poll_part(now),
            Lane::Files => self.backlog.poll_file(now),
            Lane::Probe => self.prober.poll(now).map(Work::Probe),
        };
        work.map(Job)
    }
}

/// The relay's end of a recording.
struct OpenRecording {
    recordings: Arc<Recordings>,
    input: u64,
}

impl Consumer for OpenRecording {
    fn take(&self, output: AttachmentOutput) {
        if let AttachmentOutput::Part { offset, samples } = output {
            lock(&self.recordings.inputs).push(self.input, offset, samples);
            self.recordings.writer_ready.notify_one();
        }
    }
}

impl Drop for OpenRecording {
    fn drop(&mut self) {
        lock(&self.recordings.inputs).close(self.input);
        self.recordings.writer_ready.notify_one();
    }
}
