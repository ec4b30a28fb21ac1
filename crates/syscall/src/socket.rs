//! A socket's receive buffer (socket(7)), its send queue, and its registration for readability.

use std::io;
use std::mem;
use std::net::UdpSocket;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::ptr;
use std::sync::Arc;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Registers a socket with the current runtime until the result is dropped. Unlike with tokio's own `UdpSocket`, a sent datagram
/// causes no event.
///
/// # Errors
/// epoll_ctl(2) fails.
pub fn watch_readable(socket: Arc<UdpSocket>) -> io::Result<AsyncFd<Arc<UdpSocket>>> {
    // SAFETY: the socket owns its descriptor, which stays open and the same while this `Arc` exists.
    Ok(unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) }?)
}

/// Asks for a receive buffer of `bytes`; gives the size that the kernel granted.
///
/// The privileged option comes first, since the ordinary one stops at `net.core.rmem_max`.
///
/// # Errors
/// Not a socket.
pub fn set_receive_buffer(socket: BorrowedFd<'_>, bytes: usize) -> io::Result<usize> {
    let value = libc::c_int::try_from(bytes).unwrap_or(libc::c_int::MAX);
    if set_int(socket, libc::SO_RCVBUFFORCE, value).is_err() {
        set_int(socket, libc::SO_RCVBUF, value)?;
    }
    receive_buffer(socket)
}

/// The socket's receive buffer in bytes. The kernel doubles what is asked for, for its own bookkeeping;
/// this gives the half that was asked for.
///
/// # Errors
/// Not a socket.
pub fn receive_buffer(socket: BorrowedFd<'_>) -> io::Result<usize> {
    let mut value: libc::c_int = 0;
    let mut length = mem::size_of::<libc::c_int>() as libc::socklen_t;
    // SAFETY: `value` is an int and `length` is its size; the kernel writes at most that.
    let result = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_RCVBUF,
            ptr::from_mut(&mut value).cast(),
            &mut length,
        )
    };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(value.unsigned_abs() as usize / 2)
}

/// The bytes that have been written to a TCP socket, and that its peer has not acknowledged (`SIOCOUTQ` in tcp(7)).
///
/// # Errors
/// Not a connected socket.
pub fn unacknowledged_bytes(socket: BorrowedFd<'_>) -> io::Result<u64> {
    let mut value: libc::c_int = 0;
    // SAFETY: this request writes one int, and the pointer names one.
    let result = unsafe {
        libc::ioctl(
            socket.as_raw_fd(),
            libc::TIOCOUTQ,
            ptr::from_mut(&mut value),
        )
    };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(u64::from(value.unsigned_abs()))
}

fn set_int(socket: BorrowedFd<'_>, option: libc::c_int, value: libc::c_int) -> io::Result<()> {
    // SAFETY: the option takes an int; pointer and length name one.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            option,
            ptr::from_ref(&value).cast(),
            mem::size_of::<libc::c_int>() as libc::socklen_t,
        )
    };
    if result == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket;
    use std::os::fd::AsFd;

    #[test]
    fn a_larger_receive_buffer_is_granted_as_far_as_the_system_allows() {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("bind");
        let granted = set_receive_buffer(socket.as_fd(), 64 * 1024).expect("set");
        assert_eq!(granted, 64 * 1024);
        let more = set_receive_buffer(socket.as_fd(), 4 * 1024 * 1024).expect("set");
        assert!(more >= granted);
        assert_eq!(receive_buffer(socket.as_fd()).expect("get"), more);
    }
}
