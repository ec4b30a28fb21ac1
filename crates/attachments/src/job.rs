//! The work that waits for the storage. Each job runs on a thread of its lane.

use std::time::Duration;

use crate::spool::Segment;
use crate::store::request_timeout;

/// A class of jobs with threads of its own, so that no class can hold up another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Stores the parts of running recordings.
    Parts,
    /// Writes the files of ended calls.
    Files,
    /// Tests the storage.
    Probe,
}

impl Lane {
    /// All of them.
    pub const ALL: [Lane; 3] = [Lane::Parts, Lane::Files, Lane::Probe];

    /// The number of its jobs that may run at once. At 20 ms a request, 32 threads store a part of 640 calls every 400 ms.
    /// With more calls or a slower storage, the parts get longer.
    pub const fn threads(self) -> usize {
        match self {
            Lane::Parts => 32,
            Lane::Files => 16,
            Lane::Probe => 1,
        }
    }
}

/// A job from [`crate::Recordings::poll_job`].
#[derive(Debug)]
pub struct Job(pub(crate) Work);

impl Job {
    /// The time that S3 is given for its main request.
    pub fn timeout(&self) -> Duration {
        match &self.0 {
            Work::StorePart { segment, .. } => request_timeout(segment.bytes()),
            Work::FindEnd { .. } | Work::Assemble { .. } | Work::Probe(_) => request_timeout(0),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Work {
    /// Finds the end of what earlier owners of a call have stored.
    FindEnd {
        recording: String,
        input: u64,
    },
    /// Moves a segment from the spool to the storage.
    StorePart {
        recording: String,
        segment: Segment,
    },
    /// Writes the file.
    Assemble {
        recording: String,
        segments: Vec<Segment>,
    },
    Probe(ProbeSteps),
}

/// The steps of a probe, besides listing the probes of all nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProbeSteps {
    /// Write this node's object, and read it back.
    pub writes: bool,
    /// Look for parts that a dead node has left.
    pub searches: bool,
    /// The number of this probe in the process.
    pub number: u64,
}

/// The result of a successful job.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The frame after the last stored part.
    pub(crate) end: u64,
    /// The number of frames that have disappeared from the spool.
    pub(crate) torn_frames: u64,
    /// The nodes whose probes are in the storage.
    pub(crate) nodes: Vec<u64>,
    /// The recordings that have parts.
    pub(crate) unassembled: Vec<String>,
    /// Whether the storage has refused to replace a probe, or to delete the parts of a file.
    pub(crate) is_locked: bool,
}
