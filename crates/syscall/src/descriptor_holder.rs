//! A process that keeps the descriptors of this one open for a moment after its death.

use std::ffi::{c_int, c_void};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::ptr;

/// The exchange that follows this process's death, before its descriptors are closed.
#[derive(Debug)]
pub struct LastExchange {
    /// The bytes to write to `requests`.
    pub request: Vec<u8>,
    /// A pipe to another process. It ends only after the other descriptors are closed.
    pub requests: OwnedFd,
    /// A pipe from that process. A NUL byte, its end or a second of silence ends the exchange.
    pub replies: OwnedFd,
    /// A further descriptor that stays open as long as that pipe.
    pub closed_last: BorrowedFd<'static>,
}

/// A child process that shares this one's memory and descriptor table. Dropping it ends the child and closes nothing else.
#[derive(Debug)]
pub struct DescriptorHolder {
    pid: libc::pid_t,
    /// The child uses both until it is reaped.
    _shared: (Vec<Task>, Vec<u128>),
}

#[derive(Debug)]
struct Task {
    /// Becomes readable when the parent has ended.
    parent: OwnedFd,
    exchange: LastExchange,
}

impl DescriptorHolder {
    /// Starts the child.
    ///
    /// # Errors
    /// The kernel is older than 5.3, or refuses another process.
    pub fn start(exchange: LastExchange) -> io::Result<DescriptorHolder> {
        // SAFETY: the call takes no pointers.
        let parent = unsafe { libc::syscall(libc::SYS_pidfd_open, libc::getpid(), 0) };
        let parent = c_int::try_from(parent)
            .ok()
            .filter(|fd| *fd >= 0)
            .ok_or_else(io::Error::last_os_error)?;
        // SAFETY: the descriptor is new, and has no other owner.
        let parent = unsafe { OwnedFd::from_raw_fd(parent) };
        let task = vec![Task { parent, exchange }];
        let mut stack = vec![0_u128; STACK_BYTES / size_of::<u128>()];
        let mut all = MaybeUninit::uninit();
        let mut before = MaybeUninit::uninit();
        // SAFETY: each signal set is written before it is read. The child has an aligned stack of its own, and blocks all
        // signals, so it runs no handler of ours. It only reads `task`. The buffers of both vectors stay in place until
        // `drop` has reaped it.
        let started = unsafe {
            libc::sigfillset(all.as_mut_ptr());
            libc::pthread_sigmask(libc::SIG_SETMASK, all.as_ptr(), before.as_mut_ptr());
            let flags = libc::CLONE_VM | libc::CLONE_FILES | libc::SIGCHLD;
            let pid = libc::clone(
                hold,
                stack.as_mut_ptr_range().end.cast(),
                flags,
                task.as_ptr().cast_mut().cast(),
            );
            let started = if pid < 0 {
                Err(io::Error::last_os_error())
            } else {
                Ok(pid)
            };
            libc::pthread_sigmask(libc::SIG_SETMASK, before.as_ptr(), ptr::null_mut());
            started
        };
        Ok(DescriptorHolder {
            pid: started?,
            _shared: (task, stack),
        })
    }
}

impl Drop for DescriptorHolder {
    fn drop(&mut self) {
        // SAFETY: the id is that of a child which nobody else reaps, and no status is asked for.
        unsafe {
            libc::kill(self.pid, libc::SIGKILL);
            while libc::waitpid(self.pid, ptr::null_mut(), 0) < 0
                && io::Error::last_os_error().kind() == io::ErrorKind::Interrupted
            {}
        }
    }
}

/// The child. It shares the thread-local storage of the thread that started it, so it makes only raw system calls.
extern "C" fn hold(task: *mut c_void) -> c_int {
    // SAFETY: see `DescriptorHolder::start`.
    let Task { parent, exchange } = unsafe { &*task.cast::<Task>() };
    // SAFETY: the name is a C string. A signal to the parent's process group must not end the child.
    unsafe {
        libc::syscall(libc::SYS_setpgid, 0, 0);
        libc::syscall(
            libc::SYS_prctl,
            libc::PR_SET_NAME,
            c"banyan-sockets".as_ptr(),
        );
    }
    if !is_readable(parent, None) {
        return 1;
    }
    let LastExchange {
        request,
        requests,
        replies,
        closed_last,
    } = exchange;
    // SAFETY: the pointer and the length are those of one slice.
    unsafe {
        libc::syscall(
            libc::SYS_write,
            requests.as_raw_fd(),
            request.as_ptr(),
            request.len(),
        )
    };
    let mut byte = 1_u8;
    while byte != 0
        && is_readable(
            replies,
            Some(libc::timespec {
                tv_sec: 1,
                tv_nsec: 0,
            }),
        )
    {
        // SAFETY: the buffer has room for the one byte.
        if unsafe { libc::syscall(libc::SYS_read, replies.as_raw_fd(), &raw mut byte, 1_usize) }
            <= 0
        {
            break;
        }
    }
    let kept = [closed_last.as_raw_fd(), requests.as_raw_fd()];
    let low = kept[0].min(kept[1]);
    let high = kept[0].max(kept[1]);
    for (first, last) in [(high + 1, c_int::MAX), (low + 1, high - 1), (0, low - 1)] {
        if first <= last {
            // SAFETY: the owners of these descriptors have ended with the parent. If the call fails, the exit closes them.
            unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) };
        }
    }
    0
}

fn is_readable(fd: &OwnedFd, mut timeout: Option<libc::timespec>) -> bool {
    let mut polled = libc::pollfd {
        fd: fd.as_raw_fd(),
        events: libc::POLLIN,
        revents: 0,
    };
    let timeout = timeout.as_mut().map_or(ptr::null_mut(), ptr::from_mut);
    // SAFETY: one `pollfd` and the timeout are valid for the call, and there is no signal mask.
    unsafe {
        libc::syscall(
            libc::SYS_ppoll,
            &raw mut polled,
            1_usize,
            timeout,
            ptr::null::<c_void>(),
            0_usize,
        ) > 0
    }
}

const STACK_BYTES: usize = 64 << 10;
