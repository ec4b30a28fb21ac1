//! Checks the system twice a second from a dedicated thread: free disk space, file descriptors and memory, process
//! stalls and clock jumps.

use std::cmp::Reverse;
use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use env::{Clock, Relay};
use machine::{Instant, WallTime};
use rustix::process::{Resource, getrlimit};

use crate::observe::system_resources::{Headroom, Level, SystemResource, SystemResources};
use crate::{NodeHandle, World};

/// The interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A check that runs this much too late counts as a stall.
const STALL_MIN: Duration = Duration::from_secs(2);
/// The wall clock may drift this much between two checks; NTP usually slews it slowly.
const JUMP_MIN_MS: i64 = 2_000;

/// Starts the checks, which run as long as the node exists. `directory` is its data directory.
///
/// # Errors
/// The thread can't be created.
pub fn watch(node: &NodeHandle, directory: &Path) -> std::io::Result<()> {
    // The thread must not keep the node alive: the last owner of the node has to wait for its pending disk writes.
    let system = std::sync::Arc::downgrade(&node.parts.site.metrics.system);
    let World { clock, relay, .. } = node.parts.site.world.clone();
    let relay = std::sync::Arc::downgrade(&relay);
    let directory = directory.to_owned();
    let poll = move || {
        let mut last = (clock.now(), clock.wall());
        while let Some(system) = system.upgrade() {
            if let Some(relay) = relay.upgrade() {
                limit_idle_sockets(&*relay);
            }
            check(&system, &directory);
            last = check_time(&system, &*clock, last);
            drop(system);
            thread::sleep(CHECK_INTERVAL);
        }
    };
    thread::Builder::new()
        .name("banyan-machine".to_owned())
        .spawn(poll)?;
    Ok(())
}

/// Leaves the relay's idle sockets only the files that nothing else is short of, so that they never cause a call's refusal.
fn limit_idle_sockets(relay: &dyn Relay) {
    let spare = files().map_or(u64::MAX, |Headroom { free, size }| {
        let idle = relay.usage().idle_sockets as u64;
        (free + idle).saturating_sub(SystemResource::Files.good_from(size))
    });
    relay.limit_idle_sockets(usize::try_from(spare).unwrap_or(usize::MAX));
}

fn check(system: &SystemResources, directory: &Path) {
    for resource in SystemResource::ALL {
        let left = match resource {
            SystemResource::Disk => disk(directory),
            SystemResource::Files => files(),
            SystemResource::Memory => memory(),
        };
        let left = left.unwrap_or_default();
        let (before, now) = system.note(resource, left);
        let what = resource.name();
        let Headroom { free, size } = left;
        match now {
            _ if now == before => {}
            Level::Good => tracing::info!(what, free, size, "system resource is sufficient again"),
            Level::Low => {
                tracing::warn!(
                    what,
                    free,
                    size,
                    "system resource is low: free some or raise its limit, or new calls will be rejected"
                )
            }
            Level::Out => tracing::error!(
                what,
                free,
                size,
                "system resource is nearly exhausted: new calls are rejected until some is freed"
            ),
        }
        if resource == SystemResource::Disk && now > before {
            let bytes = system.records.load(Ordering::Relaxed);
            tracing::warn!(
                bytes,
                "disk space used by CDRs; set limits in [records] to delete old ones"
            );
        }
    }
}

/// Records stalls and clock jumps since the last check. Returns the time of this one.
fn check_time(
    system: &SystemResources,
    clock: &dyn Clock,
    last: (Instant, WallTime),
) -> (Instant, WallTime) {
    let now = clock.now();
    let wall = clock.wall();
    let passed = now.since(last.0);
    if passed > CHECK_INTERVAL + STALL_MIN {
        system.stalls.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(
            seconds = passed.as_secs(),
            "this process stood still; check for CPU starvation, swapping or a paused VM"
        );
    }
    let ahead_ms = wall.0 - last.1.0 - i64::try_from(passed.as_millis()).unwrap_or(i64::MAX);
    if ahead_ms.abs() > JUMP_MIN_MS {
        system.clock_jumps.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(
            seconds = ahead_ms / 1_000,
            "the system clock has jumped; check its time server"
        );
    }
    (now, wall)
}

/// The disk space available to an unprivileged process.
fn disk(directory: &Path) -> Option<Headroom> {
    let stat = rustix::fs::statvfs(directory).ok()?;
    // Blocks reserved for root do not count.
    let size = stat
        .f_blocks
        .saturating_sub(stat.f_bfree.saturating_sub(stat.f_bavail));
    Some(Headroom {
        free: stat.f_bavail * stat.f_frsize,
        size: size * stat.f_frsize,
    })
}

fn files() -> Option<Headroom> {
    let size = getrlimit(Resource::Nofile).current?;
    // Newer kernels report the count as the directory's size (proc_pid_fd(5)).
    let known = fs::metadata("/proc/self/fd").ok()?.len();
    let open = if known > 0 {
        known
    } else {
        fs::read_dir("/proc/self/fd").ok()?.count() as u64
    };
    Some(Headroom {
        free: size.saturating_sub(open),
        size,
    })
}

/// The tightest of this process's memory limits.
fn memory() -> Option<Headroom> {
    let bounds = [machine_memory(), own_limit()]
        .into_iter()
        .flatten()
        .chain(group_memory());
    bounds.max_by_key(|left| {
        (
            SystemResource::Memory.level(*left, Level::Good),
            Reverse(left.free),
        )
    })
}

/// The bytes that this process can still allocate; `None` if the system does not report that.
pub fn free_memory() -> Option<u64> {
    let bounds = machine_memory().into_iter().chain(group_memory());
    bounds
        .map(|left| left.free)
        .chain(free_within_ulimit())
        .min()
}

/// `ulimit -d` and `-v`. The allocator maps far more than it uses, and reuses that, so resident memory counts as used.
fn free_within_ulimit() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let bytes = |name: &str| number(&status, name).map(|kib| kib * 1_024);
    let other_mappings = bytes("VmSize:")?.saturating_sub(bytes("VmData:")?);
    let address_space = getrlimit(Resource::As)
        .current
        .map(|size| size.saturating_sub(other_mappings));
    let size = address_space
        .into_iter()
        .chain(getrlimit(Resource::Data).current)
        .min()?;
    let free = size.saturating_sub(bytes("VmRSS:")?);
    // The limit was lowered below what is mapped. The allocator can't even extend its own tables then.
    Some(if bytes("VmData:")? > size {
        free / 4
    } else {
        free
    })
}

fn machine_memory() -> Option<Headroom> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let kib = |name: &str| number(&text, name).map(|kib| kib * 1_024);
    Some(Headroom {
        free: kib("MemAvailable:")?,
        size: kib("MemTotal:")?,
    })
}

/// `ulimit -v`.
fn own_limit() -> Option<Headroom> {
    let size = getrlimit(Resource::As).current?;
    let used = number(&fs::read_to_string("/proc/self/status").ok()?, "VmSize:")? * 1_024;
    Some(Headroom {
        free: size.saturating_sub(used),
        size,
    })
}

/// The limits of this process's cgroups, from its own up to the root.
fn group_memory() -> Vec<Headroom> {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let mut found = Vec::new();
    // `4:memory:/path`, or `0::/path` where all controllers are in one tree (cgroups(7)).
    for line in groups.lines() {
        let Some((controllers, own)) = line
            .split_once(':')
            .and_then(|(_, rest)| rest.split_once(":/"))
        else {
            continue;
        };
        let Some(hierarchy) = HIERARCHIES
            .iter()
            .find(|hierarchy| hierarchy.controller == controllers)
        else {
            continue;
        };
        found.extend(
            Path::new(own)
                .ancestors()
                .filter_map(|group| hierarchy.left(group)),
        );
    }
    found
}

/// The files in which one cgroup version reports memory.
struct CgroupHierarchy {
    controller: &'static str,
    root: &'static str,
    /// The files with a limit. The lowest applies.
    limits: &'static [&'static str],
    used: &'static str,
    /// The keys of the page cache in `memory.stat`.
    cached: [&'static str; 2],
}

const HIERARCHIES: [CgroupHierarchy; 2] = [
    CgroupHierarchy {
        controller: "",
        root: "/sys/fs/cgroup",
        // Above `memory.high` the kernel throttles the process, which interrupts audio.
        limits: &["memory.max", "memory.high"],
        used: "memory.current",
        cached: ["inactive_file", "active_file"],
    },
    CgroupHierarchy {
        controller: "memory",
        root: "/sys/fs/cgroup/memory",
        limits: &["memory.limit_in_bytes"],
        used: "memory.usage_in_bytes",
        cached: ["total_inactive_file", "total_active_file"],
    },
];

impl CgroupHierarchy {
    fn left(&self, group: &Path) -> Option<Headroom> {
        self.headroom(|file| fs::read_to_string(Path::new(self.root).join(group).join(file)).ok())
    }

    /// The headroom of a cgroup whose files `read` gives; `None` if it has no limit.
    fn headroom(&self, read: impl Fn(&str) -> Option<String>) -> Option<Headroom> {
        let size = self
            .limits
            .iter()
            .filter_map(|file| read(file)?.trim().parse::<u64>().ok())
            .min()?;
        let used: u64 = read(self.used)?.trim().parse().ok()?;
        // The kernel reclaims the page cache, active or not, before it throttles or kills a process.
        let stat = read("memory.stat")?;
        let cached: u64 = self
            .cached
            .iter()
            .filter_map(|key| number(&stat, key))
            .sum();
        Some(Headroom {
            free: size.saturating_sub(used.saturating_sub(cached)),
            size,
        })
    }
}

/// The number that follows `word` at the start of a line.
fn number(text: &str, word: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(word))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The free bytes and the size of a cgroup with these files.
    fn headroom(hierarchy: &CgroupHierarchy, files: &[(&str, &str)]) -> Option<(u64, u64)> {
        let read = |wanted: &str| {
            files
                .iter()
                .find(|(name, _)| *name == wanted)
                .map(|(_, text)| format!("{text}\n"))
        };
        hierarchy.headroom(read).map(|left| (left.free, left.size))
    }

    #[test]
    fn the_page_cache_of_a_cgroup_counts_as_free() {
        let stat = "anon 90\nfile 900\ninactive_file 100\nactive_file 800";
        let v2 = [
            ("memory.max", "1000"),
            ("memory.current", "990"),
            ("memory.stat", stat),
        ];
        assert_eq!(headroom(&HIERARCHIES[0], &v2), Some((910, 1_000)));

        let stat = "inactive_file 1\nactive_file 2\ntotal_inactive_file 100\ntotal_active_file 800";
        let v1 = [
            ("memory.limit_in_bytes", "1000"),
            ("memory.usage_in_bytes", "990"),
            ("memory.stat", stat),
        ];
        assert_eq!(headroom(&HIERARCHIES[1], &v1), Some((910, 1_000)));
    }

    #[test]
    fn the_lower_of_a_cgroups_two_limits_applies() {
        for (max, high, expected) in [
            ("1000", "600", Some((100, 600))),
            ("max", "400", Some((0, 400))),
            ("1000", "max", Some((500, 1_000))),
            ("max", "max", None),
        ] {
            let files = [
                ("memory.max", max),
                ("memory.high", high),
                ("memory.current", "500"),
                ("memory.stat", ""),
            ];
            assert_eq!(headroom(&HIERARCHIES[0], &files), expected, "{max} {high}");
        }
    }

    #[test]
    fn this_machine_reports_free_disk_files_and_memory() {
        for (what, left) in [
            ("disk", disk(Path::new("/"))),
            ("files", files()),
            ("memory", memory()),
        ] {
            let left = left.expect(what);
            assert!(left.free > 0 && left.free <= left.size, "{what}: {left:?}");
        }
    }
}
