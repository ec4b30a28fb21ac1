//! The lane that a test of real processes runs in, and the settings that its nodes get there.
//!
//! See docs/internals/testing.md.

use std::time::Duration;

use rustix::fs::{StatVfsMountFlags, statvfs};
use tempfile::TempDir;

/// `cluster.detect`, unless failure detection is the subject of a test. A busy machine pauses no node for half of it.
pub const DETECT: Duration = Duration::from_secs(5);

/// The kind of run that the current process belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// A scenario that shares the CPUs with others, and must not depend on speed.
    Shared,
    /// A scenario in a module `timed`. It runs alone, and may assert durations.
    Timed,
    /// The benchmark. The harness changes no setting and adds no wait.
    Bench,
}

impl Lane {
    /// The lane of the running test, from its name.
    pub fn current() -> Lane {
        if std::env::current_exe().is_ok_and(|program| program.ends_with("bench")) {
            return Lane::Bench;
        }
        match std::env::var("NEXTEST_TEST_NAME") {
            Ok(name) => Lane::of(&name),
            // `cargo test` names each test's thread.
            Err(_) => Lane::of(std::thread::current().name().unwrap_or_default()),
        }
    }

    fn of(test: &str) -> Lane {
        if test.contains("::timed::") {
            Lane::Timed
        } else {
            Lane::Shared
        }
    }
}

/// The `[overload]` table of a node file. In the shared lane no delay or load makes a node reject calls.
pub fn overload_table() -> &'static str {
    match Lane::current() {
        Lane::Shared => {
            "[overload]\nqueue_delay = \"1h\"\nscheduling_delay = \"1h\"\ncommit_delay = \"1h\"\nrelay_percent = 0\n\n"
        }
        Lane::Timed | Lane::Bench => "",
    }
}

/// Checks that a busy machine can't make nodes with this `cluster.detect` evict each other.
///
/// # Panics
/// When it is too short for the test's lane.
pub fn check_detect(detect: Duration) {
    assert!(
        detect >= DETECT || Lane::current() != Lane::Shared,
        "detect = {detect:?} fails on a busy machine: use lane::DETECT, or put the test into a module `timed`"
    );
}

/// A directory for a node's files. It is on tmpfs if there is room, so that no commit waits for other tests' writes.
///
/// # Panics
/// When it can't be created.
pub fn node_dir() -> TempDir {
    // Tests put hooks and peers there, so programs must be able to run.
    let is_usable = statvfs(TMPFS).is_ok_and(|mount| {
        mount.f_bavail * mount.f_frsize >= TMPFS_FREE_MIN
            && !mount.f_flag.contains(StatVfsMountFlags::NOEXEC)
    });
    let measures_disk = match Lane::current() {
        Lane::Shared => false,
        Lane::Timed => crate::proving(),
        Lane::Bench => true,
    };
    if !is_usable || measures_disk {
        return disk_dir();
    }
    TempDir::with_prefix_in(PREFIX, TMPFS).expect("a temporary directory")
}

/// A directory in the system's place for temporary files, for tests of the disk.
///
/// # Panics
/// When it can't be created.
pub fn disk_dir() -> TempDir {
    TempDir::with_prefix(PREFIX).expect("a temporary directory")
}

const PREFIX: &str = "banyan-test-";
const TMPFS: &str = "/dev/shm";
const TMPFS_FREE_MIN: u64 = 4 << 30;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_test_selects_its_lane() {
        assert_eq!(
            Lane::of("scenarios::takeover::nat::a_timed_call"),
            Lane::Shared
        );
        assert_eq!(
            Lane::of("scenarios::takeover::nat::timed::audio_returns"),
            Lane::Timed
        );
        assert_eq!(Lane::of("scenarios::timed::flood::over_udp"), Lane::Timed);
    }
}
