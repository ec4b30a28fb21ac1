//! The threads that spool, upload and index all recordings of a node. Their number is fixed, whatever the storage does.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use env::Clock;

use crate::job::Lane;
use crate::recordings::{Recordings, SendFrame};

/// Starts the threads. Those that assemble, encode and index files call `lower_priority` first.
///
/// # Errors
/// A thread can't be created.
pub fn start_pool(
    recordings: &Arc<Recordings>,
    clock: &Arc<dyn Clock>,
    send: SendFrame,
    lower_priority: fn(),
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let spool_clock = clock.clone();
    spawn("spool", recordings, move |recordings| {
        loop {
            runtime.block_on(recordings.spool_work());
            recordings.write_spool(spool_clock.now(), &send);
            std::thread::sleep(SPOOL_PAUSE);
        }
    })?;
    spawn("spool-sync", recordings, |recordings| {
        loop {
            std::thread::sleep(SYNC_INTERVAL);
            recordings.sync_spool();
        }
    })?;
    spawn("index-days", recordings, move |recordings| {
        lower_priority();
        loop {
            if let Some(store) = recordings.working_store() {
                recordings.playback().index().refresh(store);
                if store.is_paid_by_request() {
                    std::thread::sleep(PAID_INDEX_INTERVAL - INDEX_INTERVAL);
                }
            }
            std::thread::sleep(INDEX_INTERVAL);
        }
    })?;
    // A page may wait for this one, so it keeps its priority.
    spawn("index-files", recordings, |recordings| {
        loop {
            std::thread::sleep(INDEX_INTERVAL);
            if let Some(store) = recordings.working_store() {
                recordings.playback().index().follow(store);
            }
        }
    })?;
    for lane in Lane::ALL {
        for _ in 0..lane.threads() {
            let clock = clock.clone();
            spawn("recording", recordings, move |recordings| {
                if lane == Lane::Files {
                    lower_priority();
                }
                run_jobs(recordings, lane, &*clock);
            })?;
        }
    }
    Ok(())
}

fn spawn(
    name: &str,
    recordings: &Arc<Recordings>,
    work: impl FnOnce(&Recordings) + Send + 'static,
) -> io::Result<()> {
    let recordings = recordings.clone();
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || work(&recordings))?;
    Ok(())
}

fn run_jobs(recordings: &Recordings, lane: Lane, clock: &dyn Clock) {
    loop {
        let job = recordings.wait_for_job(lane, || clock.now());
        // A panic in the encoder or the S3 client must cost neither the thread nor the job's audio.
        let result =
            catch_unwind(AssertUnwindSafe(|| recordings.execute(&job))).unwrap_or_else(|_| {
                Err(io::Error::other(
                    "a bug in Banyan; please report the panic in the log",
                ))
            });
        recordings.complete(clock.now(), job, result);
    }
}

/// The pause after a round of the spool's thread, so that the parts of many calls share the next one.
const SPOOL_PAUSE: Duration = Duration::from_millis(5);
/// A power failure loses this much of the spool.
const SYNC_INTERVAL: Duration = Duration::from_secs(2);
const INDEX_INTERVAL: Duration = Duration::from_secs(5);
/// Each look for new days is a request.
const PAID_INDEX_INTERVAL: Duration = Duration::from_secs(60);
