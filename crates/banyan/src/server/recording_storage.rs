//! Opens the storage and the spool of recordings, and runs their threads beside a node.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use attachments::{
    Bucket, BucketSettings, Credentials, Directory, RecordingSettings, Recordings, SpoolDirectory,
    Store,
};
use config::node::NodeFile;
use config::recording::RecordingSection;
use env::{Clock, Entropy as _};
use node::world::SystemEntropy;
use node::{NodeConfig, NodeHandle};

use crate::failure::{Failure, Result};

/// Applies `[recording]` of the node file.
pub fn configure(file: &NodeFile, config: &mut NodeConfig) -> Result<()> {
    let Some(section) = &file.recording else {
        return Ok(());
    };
    let folder = file.node.data_dir.join("spool");
    let store = open_store(section, &folder, file.cluster.is_some())?;
    let mut boot = [0; 8];
    SystemEntropy.fill(&mut boot);
    let settings = RecordingSettings {
        node: config.id.0,
        boot: u64::from_le_bytes(boot),
        spool_bytes_max: u64::from(section.spool_mib) << 20,
        scratch: Some(folder.clone()),
        keep_days: section.keep_days,
    };
    let recordings = SpoolDirectory::open(folder.clone())
        .and_then(|spool| Recordings::new(store, Box::new(spool), settings))
        .map_err(|error| {
            Failure::General(format!("node.data_dir {}: {error}", folder.display()))
        })?;
    config.recordings = Some(recordings);
    config.playback.clone_from(&section.playback);
    Ok(())
}

fn open_store(section: &RecordingSection, spool: &Path, is_shared: bool) -> Result<Arc<dyn Store>> {
    if let Some(directory) = &section.directory {
        return Ok(Arc::new(Directory::new(
            directory.clone(),
            spool.join("directory"),
            is_shared,
        )));
    }
    let variable = |name: &str| std::env::var(name).ok();
    let credentials = match (&section.s3_key_file, section.s3_role) {
        (Some(path), _) => Credentials::File(path),
        (None, true) => Credentials::Role(&variable),
        (None, false) => {
            return Err(Failure::General(
                "recording.s3 needs s3_key_file or s3_role".to_owned(),
            ));
        }
    };
    let settings = BucketSettings {
        url: section.s3.as_deref().unwrap_or_default(),
        region: section.s3_region.as_deref().unwrap_or("us-east-1"),
        prefix: section.s3_prefix.as_deref().unwrap_or_default(),
        credentials,
        encryption: section.s3_encryption.as_deref(),
        sends_checksum: section.s3_checksum,
    };
    let bucket = Bucket::new(&settings, &crate::keys::tls::system_authorities())
        .map_err(|error| Failure::General(error.to_string()))?;
    Ok(Arc::new(bucket))
}

/// Starts the threads that spool, upload, watch and delete recordings.
pub fn start(node: &NodeHandle, clock: Arc<dyn Clock>) -> Result<()> {
    let Some(recordings) = node.config().recordings.clone() else {
        return Ok(());
    };
    spawn_threads(node.clone(), recordings, clock).map_err(|error| {
        Failure::General(format!("cannot start the threads for recordings: {error}"))
    })
}

fn spawn_threads(
    node: NodeHandle,
    recordings: Arc<Recordings>,
    clock: Arc<dyn Clock>,
) -> io::Result<()> {
    attachments::start_pool(
        &recordings,
        &clock,
        node.spool_link(),
        node::world::lower_thread_priority,
    )?;
    let retention = {
        let node = node.clone();
        let recordings = recordings.clone();
        move || expire(&node, &recordings)
    };
    std::thread::Builder::new()
        .name("retention".into())
        .spawn(retention)?;
    std::thread::Builder::new()
        .name("recordings".into())
        .spawn(move || maintain(&node, &recordings, &*clock))?;
    Ok(())
}

/// Gives the recordings of the last calls some time to reach the storage. The rest is uploaded after the next start.
pub async fn finish(node: &NodeHandle) {
    let Some(recordings) = &node.config().recordings else {
        return;
    };
    let uploads = async {
        while recordings.is_finishing() {
            tokio::time::sleep(FINISH_POLL).await;
        }
    };
    let _ = tokio::time::timeout(FINISH_MAX, uploads).await;
    let status = recordings.status();
    if status.store_failure.is_some() && status.spool_bytes > 0 {
        tracing::warn!(
            "recordings are left in the spool; keep node.data_dir until this node has uploaded them"
        );
    }
}

fn maintain(node: &NodeHandle, recordings: &Recordings, clock: &dyn Clock) {
    loop {
        recordings.maintain(clock.now(), &node.recording_membership(), &|id| {
            node.has_call_ended(id)
        });
        node.set_recording_problems(recordings.status().problems());
        std::thread::sleep(Recordings::MAINTENANCE_INTERVAL);
    }
}

fn expire(node: &NodeHandle, recordings: &Recordings) {
    node::world::lower_thread_priority();
    loop {
        std::thread::sleep(EXPIRY_POLL);
        if let Some(now) = node.clocks().reached() {
            recordings.expire(now, &node.recording_membership(), &|id| {
                node.has_call_ended(id)
            });
            std::thread::sleep(EXPIRY_POLL * (POLLS_PER_SWEEP - 1));
        }
    }
}

const FINISH_POLL: Duration = Duration::from_millis(50);
const FINISH_MAX: Duration = Duration::from_secs(10);
const EXPIRY_POLL: Duration = Duration::from_millis(500);
/// A minute.
const POLLS_PER_SWEEP: u32 = 120;
