//! The time and the CDR files of a replica that applies batches.

use std::cell::Cell;
use std::io;

use env::{Disk, DiskDone, DiskOp, FileEntry, Lane};
use futures::FutureExt as _;
use machine::WallTime;
use record::Incarnation;

use super::*;
use crate::command::Encoding;
use crate::projection::{Entry, Span};
use crate::replica::proposer::Pace;

/// A clock that stands still, a disk without files, and a listener that ignores everything.
struct Nothing;

impl Clock for Nothing {
    fn now(&self) -> Instant {
        Instant::ZERO
    }

    fn wall(&self) -> WallTime {
        WallTime(0)
    }
}

impl Disk for Nothing {
    fn list(&self) -> io::Result<Vec<FileEntry>> {
        Ok(Vec::new())
    }

    fn read(&self, _: &str, _: u64, _: usize) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn submit(&self, _: Lane, _: DiskOp, done: DiskDone) {
        SUBMITTED.set(Some(done));
    }
}

thread_local! {
    /// Completes the last operation of the disk.
    static SUBMITTED: Cell<Option<DiskDone>> = const { Cell::new(None) };
}

impl Entry for Nothing {
    fn push_line(&self, number: u64, out: &mut Vec<u8>) {
        out.extend(format!("{{\"seq\":{number}}}").bytes());
    }
}

impl Applied for Nothing {
    fn outcomes(&mut self, _: &Batch, _: Vec<Outcome>) {}
}

#[test]
fn a_new_leaders_old_stamp_does_not_set_the_time_before_that_of_the_state() {
    let nothing = Arc::new(Nothing);
    let files = Projection::open(nothing.clone(), 1 << 20);
    let files = files.now_or_never().unwrap().unwrap();
    let replica = Replica::new(
        NodeId(1),
        nothing.clone(),
        State::default(),
        Box::new(Nothing),
        Proposer::new(nothing, Pace::default(), NodeId(1)),
        files.clone(),
        files,
    );
    for (term, time) in [(1, 10_000), (2, 4_000)] {
        let batch = Batch {
            node: NodeId(2),
            incarnation: Incarnation(1),
            seq: term,
            shard: 0,
            encoding: Encoding::Numbered,
            commands: vec![Command::Tick],
        };
        let time = ClusterTime(time);
        replica.enter_term(term);
        replica.apply(term, term, &Stamped { time, batch });
        assert_eq!(replica.time(), ClusterTime(10_000));
    }
}

#[test]
fn the_cdrs_that_a_snapshot_skips_are_requested_once_the_earlier_ones_are_written() {
    let files = Projection::open(Arc::new(Nothing), 1 << 20);
    let files = files.now_or_never().unwrap().unwrap();
    files.add_entry(1, &Nothing);
    files.add_entry(5, &Nothing);
    assert_eq!(files.wants(Instant::ZERO, &[2]), None);
    files.flush();
    assert_eq!(files.wants(Instant::ZERO, &[2]), None);
    SUBMITTED.take().unwrap()(Ok(()), Vec::new());
    let gap = Span { from: 2, to: 4 };
    assert_eq!(files.wants(Instant::ZERO, &[2]), Some((2, gap)));
}
