//! Counts that the kernel keeps, so that they are the same for every release of the program.

use std::fs;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

/// The CPU seconds of a process's first thread.
pub(super) fn main_thread_s(process: u32) -> io::Result<f64> {
    let text = fs::read_to_string(format!("/proc/{process}/task/{process}/schedstat"))?;
    Ok(number(text.split(' ').next())? / 1e9)
}

/// The number of times that the threads of a process have slept. Preemptions don't count.
pub(super) fn wakings(process: u32) -> io::Result<f64> {
    let mut sum = 0.0;
    for thread in fs::read_dir(format!("/proc/{process}/task"))? {
        // It may just have ended.
        if let Ok(status) = fs::read_to_string(thread?.path().join("status")) {
            let mut lines = status.lines();
            sum += number(lines.find_map(|line| line.strip_prefix("voluntary_ctxt_switches:")))?;
        }
    }
    Ok(sum)
}

/// The UDP datagrams that all programs of this network namespace have sent. One that the kernel segments counts once.
pub(super) fn datagrams_sent() -> io::Result<f64> {
    let text = fs::read_to_string("/proc/net/snmp")?;
    let mut lines = text.lines().filter(|line| line.starts_with("Udp:"));
    let names = lines.next().unwrap_or_default().split(' ');
    let values = lines.next().unwrap_or_default().split(' ');
    let found = names.zip(values).find(|(name, _)| *name == "OutDatagrams");
    number(found.map(|(_, value)| value))
}

fn number(word: Option<&str>) -> io::Result<f64> {
    word.and_then(|word| word.trim().parse().ok())
        .ok_or_else(|| io::Error::other("a file of /proc has an unknown format"))
}

/// Counts the files and folders that are created in existing folders.
pub(super) struct CreatedFiles(OwnedFd);

impl CreatedFiles {
    /// Watches these folders, and those below them.
    pub(super) fn watch(mut folders: Vec<PathBuf>) -> io::Result<CreatedFiles> {
        let events = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?;
        while let Some(folder) = folders.pop() {
            match inotify::add_watch(&events, &folder, WatchFlags::CREATE) {
                Ok(_) | Err(Errno::NOENT) => {}
                Err(error) => return Err(error.into()),
            }
            for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    folders.push(entry.path());
                }
            }
        }
        Ok(CreatedFiles(events))
    }

    /// The number since the last call. The kernel queues 16,384 by default.
    pub(super) fn take(&self) -> io::Result<u32> {
        let mut buffer = [MaybeUninit::uninit(); 4_096];
        let mut reader = inotify::Reader::new(&self.0, &mut buffer);
        let mut count = 0;
        loop {
            match reader.next() {
                Ok(event) if event.events().contains(ReadFlags::QUEUE_OVERFLOW) => {
                    return Err(io::Error::other(
                        "too many files were created to count them",
                    ));
                }
                Ok(event) => count += u32::from(event.events().contains(ReadFlags::CREATE)),
                Err(Errno::AGAIN) => return Ok(count),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_created_file_counts_once_also_if_it_is_renamed_or_deleted() {
        let root = tempfile::TempDir::new().unwrap();
        let folder = root.path().join("a/b");
        fs::create_dir_all(&folder).unwrap();
        let created = CreatedFiles::watch(vec![root.path().to_owned()]).unwrap();
        for name in ["one", "two", "one"] {
            fs::write(folder.join(name), "text").unwrap();
        }
        fs::rename(folder.join("one"), folder.join("three")).unwrap();
        fs::remove_file(folder.join("two")).unwrap();
        assert_eq!(created.take().unwrap(), 2);
        assert_eq!(created.take().unwrap(), 0);
    }
}
