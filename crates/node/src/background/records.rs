//! Maintains the CDR files from a dedicated thread: sums and indexes them, and deletes old ones. The leader also watches
//! tenants' fees and money here.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use cluster::{BillingWatch, Retention};
use machine::WallTime;

use crate::NodeHandle;

/// Maintains the files until it is dropped. Drop it before the node.
pub struct Maintenance {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// Starts to maintain a node's CDR files.
///
/// # Errors
/// The thread can't be created.
pub fn maintain(node: &NodeHandle, retention: Retention) -> io::Result<Maintenance> {
    let cluster = node.cluster().clone();
    let (stop, stopped) = channel();
    let system = node.parts.site.metrics.system.clone();
    let clock = node.parts.site.world.clock.clone();
    let reporter = node.parts.reporter.clone();
    let site = node.parts.site.clone();
    let work = move || {
        crate::world::lower_thread_priority();
        system.records.store(cluster.cdr_bytes(), Ordering::Relaxed);
        let mut watch = BillingWatch::default();
        let mut maintain_at = clock.now();
        let mut watch_at = clock.now();
        let mut pause = STEP / 10;
        while stopped.recv_timeout(std::mem::replace(&mut pause, STEP))
            == Err(RecvTimeoutError::Timeout)
        {
            // Leaves nearly all CPU time and disk bandwidth to calls.
            let after_pause =
                |began| clock.now() + (clock.now().since(began) * PAUSE_FACTOR).min(6 * PAUSE);
            let began = clock.now();
            if began >= maintain_at {
                let age = age_by_own_clock(retention, reporter.clocks().reached(), clock.wall());
                let is_busy = cluster.maintain_cdrs(Retention { age, ..retention });
                system.records.store(cluster.cdr_bytes(), Ordering::Relaxed);
                maintain_at = if is_busy {
                    after_pause(began)
                } else {
                    began + PAUSE
                };
            }
            let began = clock.now();
            if began >= watch_at {
                watch.check(&cluster, site.wall());
                watch_at = after_pause(began);
            }
        }
    };
    let thread = thread::Builder::new()
        .name("banyan-records".to_owned())
        .spawn(work)?;
    Ok(Maintenance {
        stop: Some(stop),
        thread: Some(thread),
    })
}

/// The age by this node's clock at which a file is old by a majority of the clocks. `None` while those are not known.
fn age_by_own_clock(
    retention: Retention,
    reached: Option<WallTime>,
    own: WallTime,
) -> Option<Duration> {
    let ahead_ms = u64::try_from(own.0.saturating_sub(reached?.0)).unwrap_or(0);
    Some(retention.age? + Duration::from_millis(ahead_ms))
}

impl Drop for Maintenance {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            // A panic of the thread has already been reported.
            let _ = thread.join();
        }
    }
}

/// The pause when there is nothing to do.
const PAUSE: Duration = Duration::from_secs(10);
/// The shortest pause.
const STEP: Duration = Duration::from_secs(1);
/// The ratio of pause to work.
const PAUSE_FACTOR: u32 = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_ahead_removes_no_file_early() {
        let retention = Retention {
            age: Some(Duration::from_secs(90)),
            bytes: None,
        };
        let age = |reached| age_by_own_clock(retention, reached, WallTime(365_000));
        assert_eq!(age(Some(WallTime(0))), Some(Duration::from_secs(455)));
        assert_eq!(age(None), None);
    }
}
