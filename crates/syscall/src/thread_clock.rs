//! The processor time of a thread, as other threads can read it (pthread_getcpuclockid(3)).

use std::io;
use std::time::Duration;

/// The CPU-time clock of one thread.
#[derive(Clone, Copy, Debug)]
pub struct ThreadClock(libc::clockid_t);

impl ThreadClock {
    /// The clock of the calling thread.
    ///
    /// # Errors
    /// The system has no such clocks.
    pub fn current() -> io::Result<ThreadClock> {
        let mut clock = 0;
        // SAFETY: the thread is the caller, so it exists; `clock` is valid for a write.
        match unsafe { libc::pthread_getcpuclockid(libc::pthread_self(), &raw mut clock) } {
            0 => Ok(ThreadClock(clock)),
            error => Err(io::Error::from_raw_os_error(error)),
        }
    }

    /// The CPU time that its thread has used.
    ///
    /// # Errors
    /// The thread has ended.
    pub fn used(self) -> io::Result<Duration> {
        let mut time = libc::timespec::default();
        // SAFETY: `time` is valid for a write; the kernel refuses a clock that it does not know.
        if unsafe { libc::clock_gettime(self.0, &raw mut time) } != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Duration::new(
            time.tv_sec.unsigned_abs(),
            time.tv_nsec as u32,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_thread_reads_the_cpu_time_of_this_one() {
        const WORK: Duration = Duration::from_millis(50);
        let ours = ThreadClock::current().expect("Linux has them");
        while ours.used().expect("it runs") < WORK {}
        let read = move || {
            [ours, ThreadClock::current().expect("Linux has them")].map(|clock| clock.used().ok())
        };
        let [ours, theirs] = std::thread::spawn(read).join().expect("it reads");
        assert!(
            ours >= Some(WORK) && theirs.is_some_and(|used| used < WORK),
            "{ours:?} {theirs:?}"
        );
    }
}
