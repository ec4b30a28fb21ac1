//! The CPU time that a thread has used, and the share of a core that its cgroups allow it (cgroups(7)).

use std::fs;
use std::path::Path;
use std::time::Duration;

use machine::Instant;
use rustix::time::{ClockId, clock_gettime};

use super::load_meter::Cpu;

/// The quota of the thread that owns this.
#[derive(Debug, Default)]
pub(super) struct Quota {
    cores: Option<f64>,
    read_again_at: Instant,
}

impl Quota {
    /// The CPU time and the quota of the calling thread.
    pub(super) fn cpu(&mut self, now: Instant) -> Cpu {
        if now >= self.read_again_at {
            // A container's limit can change while it runs.
            self.read_again_at = now + READ_INTERVAL;
            let groups = fs::read_to_string("/proc/thread-self/cgroup").unwrap_or_default();
            self.cores = lowest_quota(Path::new("/sys/fs/cgroup"), &groups);
        }
        Cpu {
            used: Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default(),
            quota: self.cores,
        }
    }
}

/// The lowest quota among these cgroups and their parents, in cores.
fn lowest_quota(root: &Path, groups: &str) -> Option<f64> {
    let mut quotas = Vec::new();
    // `2:cpu,cpuacct:/path`, or `0::/path` where all controllers are in one tree.
    for line in groups.lines() {
        let Some((controllers, path)) = line
            .split_once(':')
            .and_then(|(_, rest)| rest.split_once(":/"))
        else {
            continue;
        };
        for group in Path::new(path).ancestors() {
            if controllers.is_empty() {
                quotas.extend(quota_v2(&root.join(group)));
            } else if controllers.split(',').any(|name| name == "cpu") {
                quotas.extend(quota_v1(&root.join("cpu").join(group)));
            }
        }
    }
    quotas.into_iter().reduce(f64::min)
}

fn quota_v1(group: &Path) -> Option<f64> {
    let read = |file| fs::read_to_string(group.join(file)).ok();
    ratio(&read("cpu.cfs_quota_us")?, &read("cpu.cfs_period_us")?)
}

fn quota_v2(group: &Path) -> Option<f64> {
    let text = fs::read_to_string(group.join("cpu.max")).ok()?;
    let (quota, period) = text.split_once(' ')?;
    ratio(quota, period)
}

/// `None` for `-1` and `max`, which mean no quota.
fn ratio(quota_us: &str, period_us: &str) -> Option<f64> {
    let quota: u32 = quota_us.trim().parse().ok()?;
    let period: u32 = period_us.trim().parse().ok()?;
    (quota > 0 && period > 0).then(|| f64::from(quota) / f64::from(period))
}

const READ_INTERVAL: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_quota_up_to_the_root_counts_in_both_versions() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/node/cpu.max", "max 100000\n"),
            ("cpu/cpu.cfs_quota_us", "-1\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
            ("cpu/capped/cpu.cfs_quota_us", "5000\n"),
            ("cpu/capped/cpu.cfs_period_us", "20000\n"),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let quota = |groups| lowest_quota(root.path(), groups);
        assert_eq!(quota("0::/pod/node\n"), Some(0.5));
        assert_eq!(quota("3:cpuset:/pod\n2:cpu,cpuacct:/capped\n"), Some(0.25));
        assert_eq!(quota("2:cpu,cpuacct:/\n1:memory:/capped\n0::/\n"), None);
    }
}
