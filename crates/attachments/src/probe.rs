//! The health of the storage, from probes. Each node writes an object of its own, and looks for those of the others.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use machine::Instant;

use crate::job::{Outcome, ProbeSteps};
use crate::names::{PARTS, PROBES, SINGLE_USE_PROBES, recording_in};
use crate::recordings::RecordingSettings;
use crate::store::{Store, put_or_keep};

/// Decides when to probe, and keeps the result. Only probes judge the storage, so that one recording that can't be stored
/// does not hold up the others.
#[derive(Default)]
pub(crate) struct Prober {
    is_paid_by_request: bool,
    /// Whether each write leaves an object, since the storage replaces none.
    is_locked: bool,
    probes: u64,
    /// The last [`Store::progress`], and when it has changed.
    progress: u64,
    progress_at: Option<Instant>,
    /// The recordings whose parts are in their file but can't be deleted, each with the time of the attempt.
    locked_parts: BTreeMap<String, Instant>,
    /// When the last probe began.
    began_at: Option<Instant>,
    is_running: bool,
    /// Whether a failed job or another node has asked for a probe since then.
    is_requested: bool,
    /// When the last successful one began.
    worked_at: Option<Instant>,
    written_at: Option<Instant>,
    searched_at: Option<Instant>,
    failure: Option<io::Error>,
    recovered_at: Option<Instant>,
    /// The other nodes that should have written an object.
    peers: Vec<u64>,
    /// Those whose object the last probe has not found, each with the time for which that has been so.
    unseen: BTreeMap<u64, (Instant, Duration)>,
}

impl Prober {
    pub fn new(store: &dyn Store) -> Prober {
        Prober {
            is_paid_by_request: store.is_paid_by_request(),
            ..Prober::default()
        }
    }

    /// Takes the other live nodes, and fails a probe that is overdue. A directory can block for ever.
    pub fn check(&mut self, now: Instant, peers: &[u64], progress: u64) {
        if progress != self.progress {
            self.progress = progress;
            self.progress_at = Some(now);
        }
        self.peers = peers.to_vec();
        self.unseen.retain(|node, _| peers.contains(node));
        // On a slow link, a probe waits behind the uploads.
        let waits_since = self.began_at.max(self.progress_at);
        let is_overdue = self.is_running && waits_since.is_some_and(|at| now.since(at) >= TIMEOUT);
        if is_overdue && self.failure.is_none() {
            self.failure = Some(io::Error::new(
                io::ErrorKind::TimedOut,
                "the storage does not respond",
            ));
        }
    }

    pub const fn request_probe(&mut self) {
        self.is_requested = true;
    }

    /// The storage has refused to delete the parts of a finished recording.
    pub fn add_locked_parts(&mut self, now: Instant, recording: String) {
        self.locked_parts.insert(recording, now);
    }

    /// Whether it is too early for another attempt to delete a recording's parts.
    pub fn has_locked_parts(&self, recording: &str) -> bool {
        self.locked_parts.contains_key(recording)
    }

    pub fn poll(&mut self, now: Instant) -> Option<ProbeSteps> {
        let is_older =
            |at: Option<Instant>, age: Duration| at.is_none_or(|at| now.since(at) >= age);
        let is_suspect = self.is_requested || self.failure.is_some();
        let interval = match (is_suspect, self.is_paid_by_request) {
            (true, _) => SUSPECT_INTERVAL,
            (false, true) => PAID_INTERVAL,
            (false, false) => INTERVAL,
        };
        if self.is_running || !is_older(self.began_at, interval) {
            return None;
        }
        self.is_running = true;
        self.began_at = Some(now);
        self.is_requested = false;
        self.probes += 1;
        // One upload that keeps failing must not fill a locked storage with probes.
        let may_write =
            !self.is_locked || self.failure.is_some() || is_older(self.written_at, PAID_INTERVAL);
        Some(ProbeSteps {
            number: self.probes,
            writes: (is_suspect && may_write)
                || !(self.is_paid_by_request || self.is_locked)
                || is_older(self.written_at, PAID_WRITE_INTERVAL),
            searches: is_older(self.searched_at, SEARCH_INTERVAL),
        })
    }

    /// Takes the result of a probe. Returns whether the storage has recovered.
    pub fn succeeded(&mut self, now: Instant, steps: ProbeSteps, outcome: &Outcome) -> bool {
        let nodes = &outcome.nodes;
        self.is_running = false;
        self.worked_at = self.began_at;
        if steps.writes {
            self.written_at = Some(now);
            self.is_locked = outcome.is_locked;
        }
        if steps.searches {
            self.searched_at = Some(now);
            self.locked_parts
                .retain(|_, at| now.since(*at) < LOCKED_PARTS_INTERVAL);
        }
        self.unseen.retain(|node, _| !nodes.contains(node));
        for peer in self.peers.iter().filter(|peer| !nodes.contains(peer)) {
            let (since, time) = self.unseen.entry(*peer).or_insert((now, Duration::ZERO));
            *time = now.since(*since);
        }
        let has_recovered = self.failure.take().is_some();
        if has_recovered {
            self.recovered_at = Some(now);
        }
        has_recovered
    }

    pub fn failed(&mut self, error: io::Error) {
        self.is_running = false;
        self.failure = Some(error);
    }

    pub const fn failure(&self) -> Option<&io::Error> {
        self.failure.as_ref()
    }

    /// The end of the last failure; `now` while it lasts.
    pub const fn recovered_at(&self, now: Instant) -> Option<Instant> {
        if self.failure.is_some() {
            Some(now)
        } else {
            self.recovered_at
        }
    }

    /// When the storage was last seen to work, unless it fails or has only just recovered.
    pub fn worked_at(&self, now: Instant) -> Option<Instant> {
        let is_steady = self
            .recovered_at(now)
            .is_none_or(|at| now.since(at) >= OUTAGE_GRACE);
        if is_steady { self.worked_at } else { None }
    }

    /// Whether the storage has not been mounted since the start. Unlike an outage, that is unlikely to end by itself.
    pub fn was_never_mounted(&self) -> bool {
        let is_unmounted = self
            .failure()
            .is_some_and(|error| error.kind() == io::ErrorKind::NotConnected);
        is_unmounted && self.written_at.is_none()
    }

    /// The nodes that have had the time to write their object, and have not written it here.
    pub fn nodes_elsewhere(&self) -> Vec<u64> {
        self.unseen
            .iter()
            .filter(|(_, (_, time))| *time >= UNSEEN_MAX)
            .map(|(node, _)| *node)
            .collect()
    }
}

/// The nodes that have ever probed this storage.
pub(crate) fn nodes_in(store: &dyn Store) -> io::Result<Vec<u64>> {
    let id_of = |name: &String| {
        name.strip_prefix(PROBES)?
            .strip_prefix("node-")?
            .parse::<u64>()
            .ok()
    };
    Ok(store.list(PROBES)?.iter().filter_map(id_of).collect())
}

/// Probes the storage for this node.
pub(crate) fn run(
    store: &dyn Store,
    settings: &RecordingSettings,
    steps: ProbeSteps,
) -> io::Result<Outcome> {
    store.prepare()?;
    let RecordingSettings { node, boot, .. } = settings;
    let mut is_locked = false;
    if steps.writes {
        let name = format!("{PROBES}node-{node}");
        is_locked = !put_or_keep(store, &name, CONTENT.as_bytes())?;
        store.get(&name, None)?;
    }
    let nodes = nodes_in(store)?;
    if is_locked {
        // Only a new object distinguishes a lock from a missing right to write.
        let name = format!(
            "{SINGLE_USE_PROBES}node-{node}-{boot:016x}-{}",
            steps.number
        );
        put_or_keep(store, &name, CONTENT.as_bytes())?;
        // If it stays, retention deletes it later.
        let _ = store.delete(&name);
    }
    let folders = if steps.searches {
        store.list(PARTS)?
    } else {
        Vec::new()
    };
    let unassembled = folders
        .iter()
        .filter_map(|folder| recording_in(folder))
        .collect();
    Ok(Outcome {
        nodes,
        unassembled,
        is_locked,
        ..Outcome::default()
    })
}

const CONTENT: &str = "A Banyan node writes this file to test its storage of recordings.\n";
/// The time in which the other nodes notice that the storage has recovered.
pub(crate) const OUTAGE_GRACE: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_secs(10);
const SUSPECT_INTERVAL: Duration = Duration::from_secs(1);
const PAID_INTERVAL: Duration = Duration::from_secs(60);
/// A bucket with versioning or a lock keeps each write.
const PAID_WRITE_INTERVAL: Duration = Duration::from_secs(3_600);
const SEARCH_INTERVAL: Duration = Duration::from_secs(45);
const UNSEEN_MAX: Duration = Duration::from_secs(15);
const LOCKED_PARTS_INTERVAL: Duration = Duration::from_secs(86_400);
