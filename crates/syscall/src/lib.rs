//! The system calls that no safe crate offers in the shape we need: datagrams in batches
//! (`recvmmsg`, `sendmmsg`, `io_uring`), receive buffers, the limit on open files, memory and descriptors that outlive
//! their process, sockets for whole frames, netlink requests, and the processor time of another thread.
//!
//! This is one of the two places in the workspace where `unsafe` is allowed; every block explains why it is sound.
//! Nothing here knows SIP or RTP.
//!
//! Absent by design: other sockets. The caller makes, binds and closes them; we borrow their descriptors.
//!
//! ```
//! use std::net::UdpSocket;
//! use std::os::fd::AsFd;
//!
//! let (a, b) = (UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?);
//! let to = b.local_addr()?;
//! syscall::send_batch(a.as_fd(), [(to, &b"one"[..]), (to, &b"two"[..])])?;
//! let mut batch = syscall::RecvBatch::new(64, 2048);
//! assert_eq!(syscall::recv_batch(b.as_fd(), &mut batch)?, 2);
//! assert_eq!(batch.iter().next(), Some((a.local_addr()?, &b"one"[..])));
//! # Ok::<(), std::io::Error>(())
//! ```
#![allow(unsafe_code)]

mod address;
mod descriptor_holder;
mod limits;
mod memory;
pub mod netlink;
mod packet;
mod recv;
mod ring;
mod send;
mod socket;
mod thread_clock;

pub use descriptor_holder::{DescriptorHolder, LastExchange};
pub use limits::{OpenFiles, open_files, raise_open_files};
pub use memory::SharedMemory;
pub use packet::{FrameFilter, packet_socket};
pub use recv::{RecvBatch, recv_batch};
pub use ring::{Destination, Ring};
pub use send::{Sender, send_batch};
pub use socket::{receive_buffer, set_receive_buffer, unacknowledged_bytes, watch_readable};
pub use thread_clock::ThreadClock;
