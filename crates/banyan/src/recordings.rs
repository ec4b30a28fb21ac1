//! Opens the storage of recordings, and keeps it in order beside a node.

use std::time::Duration;

use attachments::{Bucket, Directory, Recordings, Store};
use config::node::NodeFile;
use node::{NodeConfig, NodeHandle};

use crate::failure::{Failure, Result};

/// Applies `[recording]` of the node file.
pub fn configure(file: &NodeFile, config: &mut NodeConfig) -> Result<()> {
    let Some(section) = &file.recording else { return Ok(()) };
    let store: Box<dyn Store> = match (&section.directory, &section.s3, &section.s3_key_file) {
        (Some(directory), ..) => Box::new(Directory(directory.clone())),
        (None, Some(url), Some(path)) => {
            let keys = std::fs::read_to_string(path)
                .map_err(|error| Failure::No(format!("recording.s3_key_file {}: {error}", path.display())))?;
            let (region, agent) = (
                section.s3_region.as_deref().unwrap_or("us-east-1"),
                node::world::agent(&crate::tls::system(), PATIENCE),
            );
            Box::new(Bucket::new(url, region, &keys, agent).map_err(|why| Failure::No(why.to_owned()))?)
        }
        _ => return Ok(()),
    };
    config.recordings = Some(Recordings::new(store, file.node.data_dir.clone(), section.keep_days));
    config.playback.clone_from(&section.playback);
    Ok(())
}

/// Starts the thread that assembles recordings and deletes old ones. Without a lease the node may not know of a live call, so it waits.
pub fn tend(node: &NodeHandle) {
    let (Some(recordings), node) = (node.config().recordings.clone(), node.clone()) else { return };
    let work = move || {
        node::world::step_behind_calls();
        let has_ended = |id: &str| {
            let id = call::CallId::from_hex(id.as_bytes()).filter(|_| node.cluster().may_send());
            id.is_some_and(|id| node.cluster().read(|state| state.live_call(id).is_none()))
        };
        for turn in 0_u64.. {
            std::thread::sleep(TURN);
            if turn % TURNS_PER_SWEEP == 0
                && let Err(error) = recordings.sweep(node.wall(), &has_ended)
            {
                tracing::warn!(%error, "the storage of recordings can't be read; see [recording] in the node file");
            }
            recordings.tend(&has_ended);
        }
    };
    if let Err(error) = std::thread::Builder::new().name("recordings".into()).spawn(work) {
        tracing::error!(%error, "no thread to assemble recordings");
    }
}

const PATIENCE: Duration = Duration::from_secs(5);
const TURN: Duration = Duration::from_millis(500);
/// A minute.
const TURNS_PER_SWEEP: u64 = 120;
