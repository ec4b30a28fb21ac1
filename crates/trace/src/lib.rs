//! SIP tracing: the messages of recent calls in a bounded buffer, searchable by call, with secrets masked, and
//! exportable as a packet capture.
//!
//! Storing a message costs only a copy of its bytes: it is matched to a call only during a search.
//!
//! Absent by design: sockets, clocks and locks. Higher layers store the messages and query other nodes for theirs.
//!
//! ```
//! use trace::{Head, Ring, Search, MessageDirection};
//!
//! let at = "192.0.2.1:5060".parse()?;
//! let head = Head { at_us: 0, direction: MessageDirection::In, transport: trunk::Transport::Udp, local: at, remote: at };
//! let mut ring = Ring::open(vec![0; 4096]);
//! ring.push(&head, b"BYE sip:a@b SIP/2.0\r\nCall-ID: one\r\nCSeq: 2 BYE\r\n\r\n");
//!
//! let mut search = Search::new([b"one".to_vec()]);
//! let mut piece = Vec::new();
//! let span = ring.copy(0, 4096, &mut piece).ok_or("something is kept")?;
//! search.scan(span.start, &piece);
//! assert_eq!(search.end().messages().count(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod address;
mod capture;
mod clear;
mod hep;
mod line;
mod mask;
mod packet;
mod picker;
mod record;
mod reserve;
mod ring;
mod search;

pub use address::{ADDRESS, push_address, read_address};
pub use capture::Capture;
pub use clear::in_clear;
pub use hep::hep;
pub use line::Line;
pub use mask::mask;
pub use packet::{PAYLOAD_MAX, checksum, packet};
pub use picker::{Known, Passed, Picker};
pub use record::{Head, MessageDirection, Records, push_record};
pub use reserve::Reserve;
pub use ring::Ring;
pub use search::{Found, Search, belongs_to_call, is_of_call, names_of, search_names};
