//! The I/O for a call's attachments: WebSocket streams to voice bots and listeners, and recordings in a directory or in S3.
//!
//! The relay hands over audio without waiting; every queue here is bounded. Absent by design: SIP, RTP, and the state of calls.

mod assembly;
mod audio;
mod backlog;
mod catalog;
mod checksum;
mod erasure;
mod frame_set;
mod index;
mod inputs;
mod job;
#[cfg(test)]
mod management_tests;
mod names;
mod ogg_opus;
mod playback;
mod pool;
mod probe;
mod recordings;
mod replication;
mod retention;
mod retention_schedule;
mod spool;
mod status;
mod store;
pub mod stream;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use env::{Attachment, AttachmentServices, Consumer, Feedback, Hosts};
use ipnet::IpNet;

pub use assembly::unassembled_audio;
pub use catalog::{Cursor, ListFilter};
pub use checksum::{Checksum, HashingReader};
pub use job::{Job, Lane, Outcome};
pub use names::{PROBES, PROVIDER, recording_in, recording_of};
pub use playback::{FindError, ListedFile, Playback, StoredFile};
pub use pool::start_pool;
pub use recordings::{Membership, RecordingSettings, Recordings, SendFrame};
pub use spool::{Spool, SpoolDirectory};
pub use status::Status;
pub use store::{
    Bucket, BucketError, BucketSettings, Credentials, Directory, Object, Store, Undeleted, Version,
};

/// The services of a node.
pub struct Services {
    streams: stream::Streams,
    recordings: Option<Arc<Recordings>>,
}

impl Services {
    /// Starts the thread of the streams. They trust the CAs in PEM form; those of tenants may also lead into `allowed`.
    ///
    /// # Errors
    /// The thread can't be created.
    pub fn start(
        authorities: &[u8],
        allowed: Vec<IpNet>,
        hosts: Arc<dyn Hosts>,
        recordings: Option<Arc<Recordings>>,
    ) -> io::Result<Services> {
        Ok(Services {
            streams: stream::Streams::start(authorities, allowed, hosts)?,
            recordings,
        })
    }
}

impl AttachmentServices for Services {
    fn open(
        &self,
        attachment: &Attachment,
        feedback: Arc<dyn Feedback>,
    ) -> Option<Box<dyn Consumer>> {
        match attachment {
            Attachment::Stream(stream) => Some(self.streams.open(stream.clone(), feedback)),
            Attachment::Recording(file) => Some(self.recordings.as_ref()?.open(file, feedback)),
            Attachment::Fork(_) => None,
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
