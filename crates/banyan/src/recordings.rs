//! Opens the storage of recordings, and keeps it in order beside a node.

use std::time::Duration;

use attachments::{Bucket, Directory, Recordings, Store};
use config::node::NodeFile;
use env::Clock as _;
use node::{NodeConfig, NodeHandle, SystemClock};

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
    config.recordings = Some(Recordings::new(store, Some(file.node.data_dir.clone()), section.keep_days));
    config.playback.clone_from(&section.playback);
    Ok(())
}

/// Starts the threads that assemble recordings and delete old ones. They are two, so that slow deletions delay no new file.
pub fn tend(node: &NodeHandle) {
    spawn("recordings", node, assemble);
    spawn("retention", node, expire);
}

fn spawn(name: &str, node: &NodeHandle, work: fn(&NodeHandle, &Recordings)) {
    let Some(recordings) = node.config().recordings.clone() else { return };
    let node = node.clone();
    let run = move || {
        node::world::step_behind_calls();
        work(&node, &recordings);
    };
    if let Err(error) = std::thread::Builder::new().name(name.into()).spawn(run) {
        tracing::error!(name, %error, "a thread for recordings can't be started");
    }
}

fn assemble(node: &NodeHandle, recordings: &Recordings) {
    let clock = SystemClock::start();
    loop {
        std::thread::sleep(Recordings::TEND_INTERVAL);
        recordings.tend(clock.now(), &|id| node.has_call_ended(id));
    }
}

fn expire(node: &NodeHandle, recordings: &Recordings) {
    loop {
        std::thread::sleep(TURN);
        if let Some(now) = node.clocks().reached() {
            recordings.expire(now, &|id| node.has_call_ended(id));
            std::thread::sleep(TURN * (TURNS_PER_SWEEP - 1));
        }
    }
}

const PATIENCE: Duration = Duration::from_secs(5);
const TURN: Duration = Duration::from_millis(500);
/// A minute.
const TURNS_PER_SWEEP: u32 = 120;
