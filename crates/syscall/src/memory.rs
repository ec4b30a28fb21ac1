//! Memory that outlives its process: a file of a memory file system, mapped (mmap(2)).

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::ptr::{self, NonNull};
use std::slice;

/// A memory-mapped file on tmpfs.
#[derive(Debug)]
pub struct SharedMemory {
    at: NonNull<u8>,
    length: usize,
    /// Its lock keeps other processes away.
    _file: File,
}

// SAFETY: the mapping is reachable through this value alone, and bound to no thread.
unsafe impl Send for SharedMemory {}

impl SharedMemory {
    /// Opens the file with its contents, or creates it zero-filled. A file of another length is reset.
    ///
    /// # Errors
    /// The file lies on a disk, where a write to memory may wait; another process has it; there is no room.
    pub fn open(path: &Path, length: usize) -> io::Result<SharedMemory> {
        let mut options = OpenOptions::new();
        let file = options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(path)?;
        if !is_in_memory(&file)? {
            return Err(io::Error::other(
                "the file is on a disk, whose writes would delay calls; use a path in memory, such as /dev/shm",
            ));
        }
        file.try_lock()
            .map_err(|_| io::Error::other("another process uses it"))?;
        if file.metadata()?.len() != length as u64 {
            file.set_len(0)?;
        }
        let size = libc::off_t::try_from(length).map_err(|_| io::ErrorKind::InvalidInput)?;
        // Allocate all pages now: a later failure to get one would raise SIGBUS.
        // SAFETY: the call takes a descriptor that is open, and two numbers.
        let result = unsafe { libc::posix_fallocate(file.as_raw_fd(), 0, size) };
        if result != 0 {
            return Err(io::Error::from_raw_os_error(result));
        }
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_SHARED;
        // SAFETY: the kernel chooses the place, and the file is as long as the mapping.
        let at = unsafe {
            libc::mmap(
                ptr::null_mut(),
                length,
                protection,
                flags,
                file.as_raw_fd(),
                0,
            )
        };
        if at == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let at = NonNull::new(at.cast()).ok_or(io::ErrorKind::OutOfMemory)?;
        Ok(SharedMemory {
            at,
            length,
            _file: file,
        })
    }
}

impl AsRef<[u8]> for SharedMemory {
    fn as_ref(&self) -> &[u8] {
        // SAFETY: so many bytes are mapped for as long as `self` lives; the lock and the file's mode keep others from them.
        unsafe { slice::from_raw_parts(self.at.as_ptr(), self.length) }
    }
}

impl AsMut<[u8]> for SharedMemory {
    fn as_mut(&mut self) -> &mut [u8] {
        // SAFETY: as above, and `self` is borrowed alone.
        unsafe { slice::from_raw_parts_mut(self.at.as_ptr(), self.length) }
    }
}

impl Drop for SharedMemory {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours, and nothing borrows it any more.
        unsafe { libc::munmap(self.at.as_ptr().cast(), self.length) };
    }
}

fn is_in_memory(file: &File) -> io::Result<bool> {
    // SAFETY: a structure of numbers, for which zeros are values.
    let mut statistics: libc::statfs = unsafe { std::mem::zeroed() };
    // SAFETY: the descriptor is open, and `statistics` is of the type that the call fills.
    if unsafe { libc::fstatfs(file.as_raw_fd(), &mut statistics) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(statistics.f_type == libc::TMPFS_MAGIC)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn written_memory_persists_and_is_locked_to_one_process() {
        let path = Path::new("/dev/shm").join(format!("banyan-test-{}", std::process::id()));
        let mut memory = SharedMemory::open(&path, 8_192).expect("/dev/shm is in memory");
        assert!(memory.as_ref().iter().all(|byte| *byte == 0));
        memory.as_mut()[8_191] = 7;
        assert!(
            SharedMemory::open(&path, 8_192)
                .is_err_and(|error| error.to_string().contains("another process"))
        );
        drop(memory);
        let memory = SharedMemory::open(&path, 8_192).expect("again");
        assert_eq!(memory.as_ref()[8_191], 7);
        drop(memory);
        let memory = SharedMemory::open(&path, 4_096).expect("of another length");
        assert!(memory.as_ref().iter().all(|byte| *byte == 0));
        drop(memory);
        fs::remove_file(&path).expect("ours");
    }
}
