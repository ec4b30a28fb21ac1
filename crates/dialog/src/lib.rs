//! One SIP dialog (RFC 3261 §12–15) with reliable provisional responses (RFC 3262), UPDATE (RFC 3311) and
//! session timers (RFC 4028): plain [`DialogState`] that outlives a node, and the [`Dialog`] machine over it.
//!
//! The owner reports the messages that it receives and sends. The machine decides whether each is in order and allowed
//! now, which response a violation gets, when to refresh and when to give up. It also writes the dialog's requests, so
//! that tags, CSeq, Request-URI and Route come from one place.
//!
//! Absent by design: sockets, clocks, randomness, transactions (only reliable provisionals are retransmitted here), and
//! any knowledge of a second leg. The owner keeps the SDP: the machine only needs to know whether a message carries
//! any.
//!
//! ```
//! use dialog::{Dialog, Received, Settings};
//! use machine::Instant;
//! use sip::{Framing, Message, Method};
//!
//! let invite = b"INVITE sip:bob@b.example SIP/2.0\r\nVia: SIP/2.0/UDP a.example;branch=z9hG4bK1\r\n\
//!     From: <sip:alice@a.example>;tag=a1\r\nTo: <sip:bob@b.example>\r\nCall-ID: c1\r\nCSeq: 7 INVITE\r\n\
//!     Contact: <sip:alice@192.0.2.1>\r\nContent-Length: 0\r\n\r\n";
//! let invite = Message::parse(invite, Framing::Datagram).unwrap();
//! let mut dialog = Dialog::from_invite(&invite, "b1", 1, false, Settings::default()).unwrap();
//! dialog.responded(Instant::ZERO, Method::Invite, 200, false);
//! assert!(dialog.state().confirmed);
//! assert_eq!(dialog.state().next_hop(), b"sip:alice@192.0.2.1");
//! ```

mod cseq;
mod dialog;
mod error;
#[cfg(test)]
mod event_sequences;
mod fields;
#[cfg(test)]
mod fixture;
mod fork;
mod offer;
mod receive;
mod reliable;
mod send;
mod session;
mod state;
mod write;

pub use cseq::{CSEQ_BLOCK, LocalCseq, NeedsReservation};
pub use dialog::{Dialog, InviteSent, Output, RefreshBy, Settings};
pub use error::{NotNow, PeerError, Reject};
pub use fork::{Forked, Forks};
pub use offer::Meaning;
pub use receive::Received;
pub use reliable::ReliableOrder;
pub use send::Answered;
pub use session::{
    MIN_SE_S, Refresher, RefresherParam, Session, SessionHeaders, SessionMode, SessionPolicy,
    SessionRequest,
};
pub use state::{DialogState, Peer, Provisionals, Role, Text};
pub use write::{Body, InDialog, write_cancel, write_refusal_ack};
