//! The world's end of a call's attachments: WebSocket streams to voice bots and listeners, and recordings in a directory or in S3.
//!
//! The relay hands over audio without waiting; every queue here is bounded. Absent by design: SIP, RTP, and the state of calls.

mod assembly;
mod names;
mod recordings;
mod retention;
mod store;
pub mod stream;
mod upload;
mod upload_thread;

use std::io;
use std::sync::Arc;

use env::{Attachment, AttachmentServices, Consumer, Feedback, Hosts};
use ipnet::IpNet;

pub use assembly::join_parts;
pub use names::recording_in;
pub use recordings::Recordings;
pub use store::{Bucket, Directory, Store};
pub use upload::{Piece, Upload};

/// The services of a node.
pub struct Services {
    streams: stream::Streams,
    recordings: Option<Arc<Recordings>>,
}

impl Services {
    /// Starts the thread of the streams. They trust the CAs in PEM form; those of tenants may also lead into `allowed`.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn start(
        authorities: &[u8],
        allowed: Vec<IpNet>,
        hosts: Arc<dyn Hosts>,
        recordings: Option<Arc<Recordings>>,
    ) -> io::Result<Services> {
        Ok(Services { streams: stream::Streams::start(authorities, allowed, hosts)?, recordings })
    }
}

impl AttachmentServices for Services {
    fn open(&self, attachment: &Attachment, feedback: Arc<dyn Feedback>) -> Option<Box<dyn Consumer>> {
        match attachment {
            Attachment::Stream(stream) => Some(self.streams.open(stream.clone(), feedback)),
            Attachment::Recording(file) => upload_thread::open(self.recordings.as_ref()?, file, feedback),
            Attachment::Fork(_) => None,
        }
    }
}
