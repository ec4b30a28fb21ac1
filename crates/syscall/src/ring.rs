//! One system call for the datagrams of many sockets, by `io_uring`. `sendmmsg` and `recvmmsg` serve one socket only.
//!
//! No request waits, so each is complete when its system call returns. Where the kernel or a seccomp filter refuses `io_uring`,
//! each request is a system call of its own.

use std::net::SocketAddr;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::{io, mem};

use io_uring::types::Fd;
use io_uring::{IoUring, Probe, opcode, squeue};

use crate::address::RawAddress;

/// The number of requests in one system call.
const ENTRIES: u32 = 64;
/// With `MSG_TRUNC` the kernel gives the true length of a datagram that did not fit.
const RECEIVE: i32 = libc::MSG_DONTWAIT | libc::MSG_TRUNC;
const SEND: i32 = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;

/// Sends and receives on many UDP sockets at once. It belongs to one thread.
#[derive(Default)]
pub struct Ring {
    /// `None` makes a system call for each request.
    uring: Option<IoUring>,
    requests: Vec<Request>,
}

/// The peer of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// The one that the socket is connected to.
    Connected,
    /// This address.
    Address(SocketAddr),
}

impl Ring {
    /// A ring that batches. [`Ring::default`] gives the same results without batching.
    ///
    /// # Errors
    /// `io_uring` is forbidden, or the kernel is older than 5.6.
    pub fn new() -> io::Result<Ring> {
        let uring = IoUring::builder().dontfork().build(ENTRIES)?;
        let mut probe = Probe::new();
        uring.submitter().register_probe(&mut probe)?;
        let codes = [
            opcode::Recv::CODE,
            opcode::RecvMsg::CODE,
            opcode::Send::CODE,
            opcode::SendMsg::CODE,
        ];
        if !codes.into_iter().all(|code| probe.is_supported(code)) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        Ok(Ring {
            uring: Some(uring),
            requests: Vec::new(),
        })
    }

    /// Receives one datagram from each socket into its buffer. A connected socket comes with its peer's address.
    ///
    /// Gives the source and the length of each, in order; a length beyond the buffer's means that the rest was cut off. `None` stands
    /// for an empty socket, or an ICMP message about an earlier datagram.
    pub fn receive<'a>(
        &mut self,
        from: impl IntoIterator<Item = (BorrowedFd<'a>, Option<SocketAddr>, &'a mut [u8])>,
    ) -> impl Iterator<Item = Option<(SocketAddr, usize)>> + '_ {
        self.requests.clear();
        self.requests
            .extend(from.into_iter().map(|(socket, peer, buffer)| {
                let address = peer.map_or(
                    (RawAddress::unspecified(), RawAddress::ROOM),
                    RawAddress::from_rust,
                );
                let operation = if peer.is_some() {
                    Operation::Recv
                } else {
                    Operation::RecvMsg
                };
                Request::new(operation, socket, address, buffer)
            }));
        // SAFETY: the sockets and the exclusive buffers are borrowed for `'a`, which outlasts this call.
        unsafe { self.run() };
        self.requests.iter().map(|request| {
            let length = usize::try_from(request.result?).ok()?;
            Some((request.address.to_rust(request.header.msg_namelen), length))
        })
    }

    /// Sends each datagram, in order. It is lost if the send buffer is full or the destination is unreachable, as on a network.
    pub fn send<'a>(
        &mut self,
        datagrams: impl IntoIterator<Item = (BorrowedFd<'a>, Destination, &'a [u8])>,
    ) {
        self.requests.clear();
        self.requests
            .extend(datagrams.into_iter().map(|(socket, to, bytes)| {
                let (operation, address) = match to {
                    Destination::Connected => (Operation::Send, (RawAddress::unspecified(), 0)),
                    Destination::Address(to) => (Operation::SendMsg, RawAddress::from_rust(to)),
                };
                Request::new(
                    operation,
                    socket,
                    address,
                    std::ptr::from_ref(bytes).cast_mut(),
                )
            }));
        // SAFETY: the sockets and the bytes are borrowed for `'a`, which outlasts this call. A send only reads the bytes.
        unsafe { self.run() };
        // A connected socket reports an ICMP message about an earlier datagram once, instead of sending.
        self.requests.retain_mut(|request| {
            request
                .result
                .take()
                .is_some_and(|result| result < 0 && result != -libc::EAGAIN)
        });
        // SAFETY: as above.
        unsafe { self.run() };
    }

    /// Gives every request its result.
    ///
    /// # Safety
    /// The sockets and buffers of the requests are valid until this returns.
    unsafe fn run(&mut self) {
        for batch in self.requests.chunks_mut(ENTRIES as usize) {
            if batch.len() > 1
                && let Some(uring) = &mut self.uring
                // SAFETY: the caller's promise; the requests don't move while they are borrowed.
                && unsafe { submit(uring, batch) }.is_err()
            {
                // Its queue has requests that must never run.
                self.uring = None;
            }
            for request in batch.iter_mut().filter(|request| request.result.is_none()) {
                // SAFETY: as above.
                request.result = Some(unsafe { request.call() });
            }
        }
    }
}

/// Runs a batch. After an error, the requests without a result have not been started and are still in the queue.
///
/// # Safety
/// The sockets and buffers of the requests are valid until this returns.
unsafe fn submit(uring: &mut IoUring, batch: &mut [Request]) -> io::Result<()> {
    let mut pending = batch.len();
    let mut queue = uring.submission();
    for (index, request) in batch.iter_mut().enumerate() {
        // SAFETY: the loop below ends only when the kernel has finished every request that it has started.
        unsafe { queue.push(&request.entry().user_data(index as u64)) }
            .map_err(io::Error::other)?;
    }
    drop(queue);
    // The kernel has pointers into the requests now, and any borrow of `batch` would invalidate them.
    let mut results = [None; ENTRIES as usize];
    let mut failure = None;
    while pending > 0 && failure.is_none() {
        let outcome = uring.submit_and_wait(pending);
        for completion in uring.completion() {
            if let Some(result) = results.get_mut(completion.user_data() as usize) {
                *result = Some(completion.result());
                pending -= 1;
            }
        }
        if let Err(error) = outcome
            && error.kind() != io::ErrorKind::Interrupted
            && uring.submission().len() == pending
        {
            failure = Some(error);
        }
    }
    for (request, result) in batch.iter_mut().zip(results) {
        request.result = result;
    }
    failure.map_or(Ok(()), Err)
}

#[derive(Clone, Copy)]
enum Operation {
    Recv,
    RecvMsg,
    Send,
    SendMsg,
}

/// One datagram to send or receive.
struct Request {
    operation: Operation,
    socket: RawFd,
    address: RawAddress,
    buffer: libc::iovec,
    header: libc::msghdr,
    /// A length, or a negative error number.
    result: Option<i32>,
}

impl Request {
    fn new(
        operation: Operation,
        socket: BorrowedFd<'_>,
        (address, length): (RawAddress, libc::socklen_t),
        buffer: *mut [u8],
    ) -> Request {
        // SAFETY: the C structure has only numbers and pointers, for which all-zero bytes are a valid value.
        let mut header: libc::msghdr = unsafe { mem::zeroed() };
        header.msg_namelen = length;
        header.msg_iovlen = 1;
        let buffer = libc::iovec {
            iov_base: buffer.cast(),
            iov_len: buffer.len().min(i32::MAX as usize),
        };
        Request {
            operation,
            socket: socket.as_raw_fd(),
            address,
            buffer,
            header,
            result: None,
        }
    }

    /// The header, pointed at the request's other fields. All three pointers are valid until the request is next used.
    fn linked_header(&mut self) -> *mut libc::msghdr {
        self.header.msg_name = (&raw mut self.address).cast();
        self.header.msg_iov = &raw mut self.buffer;
        &raw mut self.header
    }

    fn entry(&mut self) -> squeue::Entry {
        let socket = Fd(self.socket);
        let bytes = self.buffer.iov_base.cast();
        let length = self.buffer.iov_len as u32;
        match self.operation {
            Operation::Recv => opcode::Recv::new(socket, bytes, length)
                .flags(RECEIVE)
                .build(),
            Operation::Send => opcode::Send::new(socket, bytes, length).flags(SEND).build(),
            Operation::RecvMsg => opcode::RecvMsg::new(socket, self.linked_header())
                .flags(RECEIVE as u32)
                .build(),
            Operation::SendMsg => opcode::SendMsg::new(socket, self.linked_header())
                .flags(SEND as u32)
                .build(),
        }
    }

    /// Runs the request as a system call of its own.
    ///
    /// # Safety
    /// The request's socket and buffer are valid.
    unsafe fn call(&mut self) -> i32 {
        let socket = self.socket;
        let libc::iovec { iov_base, iov_len } = self.buffer;
        // SAFETY: the caller's promise; the kernel stays within the lengths that it is given.
        let length = unsafe {
            match self.operation {
                Operation::Recv => libc::recv(socket, iov_base, iov_len, RECEIVE),
                Operation::Send => libc::send(socket, iov_base, iov_len, SEND),
                Operation::RecvMsg => libc::recvmsg(socket, self.linked_header(), RECEIVE),
                Operation::SendMsg => libc::sendmsg(socket, self.linked_header(), SEND),
            }
        };
        match i32::try_from(length) {
            Ok(length @ 0..) => length,
            _ => -io::Error::last_os_error()
                .raw_os_error()
                .unwrap_or(libc::EIO),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::os::fd::AsFd;
    use std::time::Duration;

    use super::*;

    /// Both kinds, where this machine allows `io_uring`.
    fn rings() -> impl Iterator<Item = Ring> {
        Ring::new().into_iter().chain([Ring::default()])
    }

    fn bind(at: &str) -> (UdpSocket, SocketAddr) {
        let socket = UdpSocket::bind(at).expect("loopback");
        socket
            .set_read_timeout(Some(Duration::from_secs(5)))
            .expect("timeout");
        let address = socket.local_addr().expect("bound");
        (socket, address)
    }

    fn next(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
        let mut buffer = [0; 16];
        let (length, from) = socket.recv_from(&mut buffer).expect("a datagram");
        (buffer[..length].to_vec(), from)
    }

    #[test]
    fn each_socket_gives_one_datagram_with_its_source_and_true_length_and_an_empty_one_none() {
        for mut ring in rings() {
            let [
                (peer, from),
                (plain, _),
                (empty, _),
                (connected, _),
                (small, _),
            ] = ["127.0.0.1:0"; 5].map(bind);
            connected.connect(from).expect("connect");
            for (socket, bytes) in [
                (&plain, "one"),
                (&plain, "later"),
                (&connected, "two"),
                (&small, "too long"),
            ] {
                peer.send_to(bytes.as_bytes(), socket.local_addr().expect("bound"))
                    .expect("send");
                socket.peek(&mut [0]).expect("it arrives");
            }
            let mut buffers = [[b'.'; 4]; 4];
            let sockets = [
                (&plain, None),
                (&empty, None),
                (&connected, Some(from)),
                (&small, None),
            ];
            let requests = sockets
                .iter()
                .zip(&mut buffers)
                .map(|(socket, to)| (socket.0.as_fd(), socket.1, &mut to[..]));
            let received: Vec<_> = ring.receive(requests).collect();
            assert_eq!(
                received,
                [Some((from, 3)), None, Some((from, 3)), Some((from, 8))]
            );
            assert_eq!(buffers.as_flattened(), b"one.....two.too ");
            assert_eq!(next(&plain).0, b"later");
        }
    }

    #[test]
    fn more_datagrams_than_one_batch_are_sent_in_order_past_one_that_fails() {
        for mut ring in rings() {
            let [(peer, to), (plain, plain_at), (connected, connected_at)] =
                ["127.0.0.1:0"; 3].map(bind);
            connected.connect(to).expect("connect");
            let bytes: Vec<[u8; 1]> = (0..100).map(|number| [number]).collect();
            ring.send(bytes.iter().map(|datagram| match datagram[0] {
                // It has no peer.
                7 => (plain.as_fd(), Destination::Connected, &datagram[..]),
                odd if odd % 2 == 1 => (connected.as_fd(), Destination::Connected, &datagram[..]),
                _ => (plain.as_fd(), Destination::Address(to), &datagram[..]),
            }));
            for number in (0..100).filter(|number| *number != 7) {
                assert_eq!(
                    next(&peer),
                    (
                        vec![number],
                        if number % 2 == 1 {
                            connected_at
                        } else {
                            plain_at
                        }
                    )
                );
            }
        }
    }

    #[test]
    fn an_icmp_message_about_an_earlier_datagram_loses_no_later_one() {
        for mut ring in rings() {
            let [(peer, to), (socket, from), (other, other_at)] = ["127.0.0.1:0"; 3].map(bind);
            socket.connect(to).expect("connect");
            // A socket that is connected elsewhere answers with "port unreachable".
            peer.connect(other_at).expect("connect");
            socket.send(b"refused").expect("send");
            peer.connect(from).expect("connect");
            ring.send([
                (socket.as_fd(), Destination::Connected, &b"one"[..]),
                (other.as_fd(), Destination::Address(other_at), &b"two"[..]),
            ]);
            assert_eq!([next(&peer).0, next(&other).0], [b"one", b"two"]);
        }
    }
}
