//! Machine faults: too few open files, too little memory, a clock jump, a paused process. [`crate::small_disk`] has the
//! disk faults.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use crate::node::Node;
use crate::process::Process;

/// A limit on a running process; it has its old one again when this is dropped.
#[derive(Debug)]
pub struct ProcessLimit {
    process: Option<Pid>,
    resource: Resource,
    before: Rlimit,
}

impl ProcessLimit {
    fn set(node: &Node, resource: Resource, to: u64) -> Self {
        let process = i32::try_from(id(node)).ok().and_then(Pid::from_raw);
        // Only root may raise the ceiling again.
        let maximum = getrlimit(resource).maximum;
        let before = prlimit(
            process,
            resource,
            Rlimit {
                current: Some(to),
                maximum,
            },
        );
        Self {
            process,
            resource,
            before: before.expect("the node is ours"),
        }
    }
}

impl Drop for ProcessLimit {
    fn drop(&mut self) {
        // The process may have ended.
        let _ = prlimit(self.process, self.resource, self.before);
    }
}

/// Limits a node to `more` additional open files.
///
/// # Panics
/// When the limit can't be set.
pub fn files(node: &Node, more: u64) -> ProcessLimit {
    let open = fs::read_dir(format!("/proc/{}/fd", id(node))).map_or(0, Iterator::count);
    ProcessLimit::set(node, Resource::Nofile, open as u64 + more)
}

/// Limits a node to `more` open files beyond those that it needs, which its idle media sockets are not.
///
/// # Panics
/// As [`files`].
pub fn needed_files(node: &Node, more: u64) -> ProcessLimit {
    let open = fs::read_dir(format!("/proc/{}/fd", id(node))).map_or(0, Iterator::count);
    let idle = node.metric("banyan_media_idle_sockets").unwrap_or(0.0);
    ProcessLimit::set(node, Resource::Nofile, open as u64 - idle as u64 + more)
}

/// Limits a node to `more` additional bytes of address space.
///
/// # Panics
/// As [`files`].
pub fn memory(node: &Node, more: u64) -> ProcessLimit {
    let status = fs::read_to_string(format!("/proc/{}/status", id(node))).unwrap_or_default();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmSize:"))
        .unwrap_or_default();
    let kib: u64 = line
        .split_whitespace()
        .next()
        .and_then(|text| text.parse().ok())
        .unwrap_or_default();
    ProcessLimit::set(node, Resource::As, kib * 1_024 + more)
}

/// The clock of a process under Debian's faketime; monotonic time stays what it is.
#[derive(Debug)]
pub struct Clock {
    file: PathBuf,
}

impl Clock {
    /// A clock with no offset.
    ///
    /// # Panics
    /// When its offset file can't be written.
    pub fn new(dir: &Path) -> Self {
        let clock = Self {
            file: dir.join("clock"),
        };
        clock.set_offset(0);
        clock
    }

    /// The environment variables that make a process use this clock.
    ///
    /// # Panics
    /// Without faketime: `cargo xtask test --only packages` installs it.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let folders = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
        let library = folders
            .map(|entry| entry.path().join("faketime/libfaketime.so.1"))
            .find(|path| path.is_file());
        let library = library.expect("Debian's faketime is installed");
        vec![
            ("LD_PRELOAD", library.display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", self.file.display().to_string()),
            ("FAKETIME_NO_CACHE", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ]
    }

    /// Sets it this many seconds before or behind.
    ///
    /// # Panics
    /// As [`Clock::new`].
    pub fn set_offset(&self, seconds: i64) {
        self.set(&format!("{seconds:+}"));
    }

    /// Sets it as faketime(1) has it.
    ///
    /// # Panics
    /// As [`Clock::new`].
    pub fn set(&self, to: &str) {
        // Whole or not at all: the process may read it now.
        let new = self.file.with_extension("new");
        fs::write(&new, format!("{to}\n")).expect("the test's directory is writable");
        fs::rename(new, &self.file).expect("the test's directory is writable");
    }
}

fn id(node: &Node) -> u32 {
    node.process().map_or(0, Process::id)
}
