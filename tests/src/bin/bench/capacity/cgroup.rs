//! A cgroup that caps the CPU of some threads of one process, in version 1 or 2 of the interface.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The period of a quota. It is one packet time, so a throttled thread delays no packet for longer.
pub(super) const PERIOD: Duration = Duration::from_millis(20);

/// The cgroups of one process. They are removed when this is dropped, by which time the process must have ended.
#[derive(Debug, Default)]
pub(super) struct Cap {
    /// The parents come first.
    folders: Vec<PathBuf>,
}

impl Cap {
    /// Lets the media threads of a process run for `quota` in each [`PERIOD`], all together.
    pub(super) fn media_threads(&mut self, process: u32, quota: Duration) -> io::Result<()> {
        let name = format!("banyan-bench-{process}");
        let quota = quota.as_micros();
        let period = PERIOD.as_micros();
        let members = if Path::new(V1).join("cpu.cfs_quota_us").exists() {
            let group = self.create(Path::new(V1).join(name))?;
            fs::write(group.join("cpu.cfs_period_us"), period.to_string())?;
            fs::write(group.join("cpu.cfs_quota_us"), quota.to_string())?;
            group.join("tasks")
        } else {
            // Version 2 separates threads only below a cgroup that has their whole process.
            let parent = self.create(Path::new(V2).join(name))?;
            let group = self.create(parent.join("media"))?;
            fs::write(group.join("cgroup.type"), "threaded")?;
            fs::write(parent.join("cgroup.subtree_control"), "+cpu")?;
            fs::write(parent.join("cgroup.procs"), process.to_string())?;
            fs::write(group.join("cpu.max"), format!("{quota} {period}"))?;
            group.join("cgroup.threads")
        };
        let mut capped = 0;
        for thread in fs::read_dir(format!("/proc/{process}/task"))? {
            let thread = thread?;
            // Other threads may end meanwhile.
            let name = fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
            if name.starts_with("rtp-") || name.starts_with("codec-") {
                fs::write(&members, thread.file_name().as_encoded_bytes())?;
                capped += 1;
            }
        }
        if capped == 0 {
            return Err(io::Error::other("the node has no media threads"));
        }
        Ok(())
    }

    fn create(&mut self, folder: PathBuf) -> io::Result<PathBuf> {
        fs::create_dir(&folder)?;
        self.folders.push(folder.clone());
        Ok(folder)
    }
}

impl Drop for Cap {
    fn drop(&mut self) {
        for folder in self.folders.iter().rev() {
            // The threads of a killed process leave a moment after it.
            let removed =
                tests::wait::within(Duration::from_secs(5), || fs::remove_dir(folder).ok());
            if removed.is_none() {
                eprintln!("bench: can't remove the cgroup {}", folder.display());
            }
        }
    }
}

const V1: &str = "/sys/fs/cgroup/cpu";
const V2: &str = "/sys/fs/cgroup";
