//! Rollups of CDR files on a disk in memory. A block has four numbers here.

mod from_memory;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use env::{Disk, DiskDone, DiskOp, FileEntry, Lane};
use futures::FutureExt as _;
use machine::WallTime;
use serde_json::{Value, json};
use trunk::Money;

use super::{Dimension, UsageError, UsageQuery, UsageReport};
use crate::projection::{Projection, Retention, Unwritten};

#[derive(Default)]
struct Files {
    all: Mutex<BTreeMap<String, Vec<u8>>>,
    is_full: AtomicBool,
    /// How often a file of CDRs was read.
    cdr_reads: AtomicUsize,
}

impl Disk for Files {
    fn list(&self) -> io::Result<Vec<FileEntry>> {
        let all = self.all.lock().expect("no panic");
        Ok(all
            .iter()
            .map(|(name, bytes)| FileEntry {
                name: name.clone(),
                len: bytes.len() as u64,
            })
            .collect())
    }

    fn read(&self, file: &str, at: u64, max: usize) -> io::Result<Vec<u8>> {
        if file.ends_with(".jsonl") {
            self.cdr_reads.fetch_add(1, Ordering::Relaxed);
        }
        let all = self.all.lock().expect("no panic");
        Ok(all
            .get(file)
            .ok_or(io::ErrorKind::NotFound)?
            .iter()
            .skip(at as usize)
            .take(max)
            .copied()
            .collect())
    }

    fn submit(&self, _: Lane, op: DiskOp, done: DiskDone) {
        let (file, bytes) = match op {
            DiskOp::Remove { file } => (file, None),
            DiskOp::Write { bytes, .. } if self.is_full.load(Ordering::Relaxed) => {
                return done(Err(io::ErrorKind::StorageFull.into()), bytes);
            }
            _ if self.is_full.load(Ordering::Relaxed) => {
                return done(Err(io::ErrorKind::StorageFull.into()), Vec::new());
            }
            DiskOp::WriteWhole { file, chunks } => (file, Some(chunks.flatten().collect())),
            DiskOp::Write { file, at: 0, bytes } => (file, Some(bytes)),
            DiskOp::Write { file, at, bytes } => {
                let mut all = self.all.lock().expect("no panic")[&*file].clone();
                all.truncate(at as usize);
                all.extend(bytes);
                (file, Some(all))
            }
            _ => panic!("no test needs it"),
        };
        match bytes {
            Some(bytes) => {
                self.all
                    .lock()
                    .expect("no panic")
                    .insert(file.to_string(), bytes);
            }
            None => {
                self.all.lock().expect("no panic").remove(&*file);
            }
        }
        done(Ok(()), Vec::new());
    }
}

/// 2026-12-01T00:00:00Z.
const START: i64 = 1_796_083_200_000;

fn minute(n: i64) -> WallTime {
    WallTime(START + n * 60_000)
}

/// A record as 80f8b23 wrote it, with other `fields`. It ends after `seq` × 10 minutes, and costs `seq` EUR.
fn record(seq: u64, fields: &Value) -> Value {
    let at = |ms: i64| WallTime(minute(10 * seq as i64).0 - ms).to_rfc3339();
    let mut record = json!({
        "seq": seq, "id": "1", "call_id_a": "a", "tenant": "shop", "trunk": "t", "direction": "out", "from": "1", "to": "2",
        "started_at": at(65_000), "ringing_at": at(63_000), "answered_at": at(60_000), "ended_at": at(0),
        "duration_ms": 60_000, "sip_status": 200, "gateway": "g",
        "attempts": [{"target": "sip:2@g", "status": 200, "started_at": at(64_000), "ended_at": at(60_000)}],
        "tariff": "nl", "amount": seq.to_string(), "currency": "EUR",
    });
    for (key, value) in fields.as_object().into_iter().flatten() {
        record[key] = value.clone();
    }
    record
}

/// A disk with these records, three to a file.
fn disk(records: &[Value]) -> Arc<Files> {
    let file = |some: &[Value]| {
        let name = format!(
            "cdrs-{:012}.jsonl",
            some[0]["seq"].as_u64().expect("a number")
        );
        (
            name,
            some.iter()
                .flat_map(|record| format!("{record}\n").into_bytes())
                .collect(),
        )
    };
    Arc::new(Files {
        all: Mutex::new(records.chunks(3).map(file).collect()),
        ..Files::default()
    })
}

fn plain(numbers: std::ops::RangeInclusive<u64>) -> Arc<Files> {
    disk(
        &numbers
            .map(|seq| record(seq, &Value::Null))
            .collect::<Vec<_>>(),
    )
}

fn open(disk: &Arc<Files>) -> Arc<Projection> {
    Projection::open(disk.clone(), 1 << 20)
        .now_or_never()
        .expect("the disk is at once")
        .expect("whole files")
}

/// Sums, and removes every file that may go.
fn maintain(projection: &Arc<Projection>) {
    rollups(projection)
        .sum_next()
        .expect("the files can be read");
    let none = Retention {
        age: None,
        bytes: Some(0),
    };
    while projection
        .remove_oldest(minute(0), rollups(projection).summed_on_disk(), none)
        .is_some()
    {}
}

fn ask(
    projection: &Arc<Projection>,
    query: &UsageQuery,
    made: u64,
) -> Result<UsageReport, UsageError> {
    let none: Unwritten = Arc::new(|_| Vec::new());
    query.run(&projection.into(), made, &none)
}

/// The calls and the amount between two minutes.
fn sum(
    projection: &Arc<Projection>,
    minutes: (i64, i64),
    made: u64,
) -> Result<(u64, u64), UsageError> {
    let query = UsageQuery {
        since: Some(minute(minutes.0)),
        until: Some(minute(minutes.1)),
        ..UsageQuery::default()
    };
    let figures = ask(projection, &query, made)?
        .rows
        .first()
        .map(|row| row.figures)
        .unwrap_or_default();
    Ok((figures.calls, figures.amount / 1_000_000))
}

const ALL: (i64, i64) = (0, 6_000);

fn fetch(to: &Arc<Projection>, from: &Arc<Projection>, made: u64) {
    while let Some(found) = rollups(to)
        .rollups_wanted(made)
        .and_then(|wanted| rollups(from).rollups_for(&wanted))
    {
        if !rollups(to).take_rollups(1, found) {
            break;
        }
    }
    rollups(to).mark_missing_as_lost(true, &[1]);
}

fn rollups(files: &Arc<Projection>) -> super::Rollups {
    files.into()
}

#[test]
fn sums_are_the_same_before_and_after_summing_retention_and_a_restart() {
    let disk = plain(1..=11);
    let projection = open(&disk);
    assert_eq!(sum(&projection, ALL, 11).unwrap(), (11, 66));
    rollups(&projection).sum_next().unwrap();
    // Calls 3 to 5 ended from minute 30 to minute 50. Minutes 31 and 50 cut quarter-hours.
    assert_eq!(sum(&projection, (30, 60), 11).unwrap(), (3, 12));
    assert_eq!(sum(&projection, (31, 50), 11).unwrap(), (1, 4));
    maintain(&projection);
    assert_eq!(
        disk.list()
            .unwrap()
            .iter()
            .filter(|file| file.name.ends_with(".jsonl"))
            .count(),
        1
    );
    for projection in [projection, open(&disk)] {
        assert_eq!(sum(&projection, ALL, 11).unwrap(), (11, 66));
        assert_eq!(sum(&projection, (30, 60), 11).unwrap(), (3, 12));
        assert!(matches!(
            sum(&projection, (31, 50), 11),
            Err(UsageError::Inexact)
        ));
        assert!(matches!(sum(&projection, ALL, 10), Err(UsageError::Behind)));
        assert!(matches!(
            sum(&projection, ALL, 12),
            Err(UsageError::Pending)
        ));
    }
}

/// Record n ends at minute 10 n. With a retention of 100 minutes, it is gone from minute 10 n + 101 on.
#[test]
fn expired_records_go_from_a_file_that_is_not_full_and_their_sums_stay() {
    let disk = plain(1..=3);
    let retention = Retention {
        age: Some(std::time::Duration::from_secs(6_000)),
        bytes: None,
    };
    for (now, expected) in [
        (110, &[1, 2, 3][..]),
        (111, &[2, 3]),
        (121, &[3]),
        (131, &[]),
        (500, &[]),
    ] {
        // Each step begins with a restart.
        for _ in 0..4 {
            let projection = open(&disk);
            rollups(&projection).sum_next().unwrap();
            projection.remove_old(
                minute(now),
                rollups(&projection).summed_on_disk(),
                retention,
            );
        }
        let files = disk.all.lock().unwrap().clone();
        let lines = files.iter().filter(|(name, _)| name.ends_with(".jsonl"));
        let lines = lines.flat_map(|(_, bytes)| bytes.split_inclusive(|byte| *byte == b'\n'));
        let on_disk: Vec<u64> = lines.filter_map(crate::RecordFiles::number).collect();
        assert_eq!(on_disk, expected, "at minute {now}");
        let projection = open(&disk);
        assert_eq!(
            (projection.durable(), sum(&projection, ALL, 3).unwrap()),
            (3, (3, 6))
        );
        // Minute 31 cuts the quarter-hour of the third record.
        assert_eq!(
            sum(&projection, (0, 31), 3).ok(),
            expected.contains(&3).then_some((3, 6))
        );
    }
}

#[test]
fn no_record_is_removed_before_its_rollup_is_on_disk() {
    let disk = plain(1..=7);
    let projection = open(&disk);
    disk.is_full.store(true, Ordering::Relaxed);
    maintain(&projection);
    assert_eq!(disk.list().unwrap().len(), 3);
    disk.is_full.store(false, Ordering::Relaxed);
    maintain(&projection);
    assert!(disk.read("cdrs-000000000004.jsonl", 0, 1).is_err());
    assert_eq!(sum(&open(&disk), ALL, 7).unwrap(), (7, 28));
}

#[test]
fn a_node_that_lacks_records_fetches_their_rollups_and_answers_only_then() {
    let old = open(&plain(1..=11));
    maintain(&old);
    // One has the records that retention has left, the other a snapshot and no record.
    for disk in [plain(10..=11), Arc::default()] {
        let new = open(&disk);
        rollups(&new).sum_next().unwrap();
        rollups(&new).mark_missing_as_lost(true, &[1]);
        assert!(matches!(sum(&new, ALL, 11), Err(UsageError::Pending)));
        fetch(&new, &old, 11);
        for new in [new, open(&disk)] {
            assert_eq!(sum(&new, ALL, 11).unwrap(), (11, 66));
        }
    }
}

#[test]
fn records_that_were_deleted_unsummed_are_reported_and_the_fullest_rollup_counts() {
    let [fuller, node] = [3, 7].map(|first: u64| {
        let disk = plain(first..=11);
        disk.all.lock().unwrap().insert(
            "cdrs-removed".to_owned(),
            format!("{:020}\n", first - 1).into_bytes(),
        );
        let projection = open(&disk);
        rollups(&projection).sum_next().unwrap();
        rollups(&projection).mark_missing_as_lost(true, &[]);
        projection
    });
    let since = |projection: &Arc<Projection>, from| {
        ask(
            projection,
            &UsageQuery {
                since: Some(minute(from)),
                ..UsageQuery::default()
            },
            11,
        )
        .unwrap()
        .complete_since
    };
    assert_eq!(
        (
            sum(&node, ALL, 11).unwrap(),
            since(&node, 0),
            since(&node, 75)
        ),
        ((5, 45), Some(minute(70)), None)
    );
    let joined = open(&plain(11..=11));
    rollups(&joined).sum_next().unwrap();
    for node in [node, joined] {
        fetch(&node, &fuller, 11);
        assert_eq!(
            (sum(&node, ALL, 11).unwrap(), since(&node, 0)),
            ((9, 63), Some(minute(30)))
        );
    }
}

#[test]
fn a_damaged_rollup_is_rebuilt() {
    let disk = plain(1..=7);
    let projection = open(&disk);
    rollups(&projection).sum_next().unwrap();
    let whole = disk.read("usage-000000000001.rollup", 0, 1 << 20).unwrap();
    for at in 0..whole.len() {
        disk.all
            .lock()
            .unwrap()
            .get_mut("usage-000000000001.rollup")
            .unwrap()[at] ^= 1;
        assert_eq!(sum(&projection, ALL, 7).unwrap(), (7, 28), "byte {at}");
        rollups(&projection).sum_next().unwrap();
    }
    assert_eq!(
        disk.read("usage-000000000001.rollup", 0, 1 << 20).unwrap(),
        whole
    );
}

#[test]
fn currencies_stay_apart_and_gateways_count_each_attempt_once() {
    let attempt = |gateway: &str, status: u16, forwarded: bool| {
        let at = minute(0).to_rfc3339();
        json!({"gateway": gateway, "status": status, "forwarded": forwarded, "started_at": at, "ended_at": at})
    };
    let forwarded = [attempt("bad", 503, true), attempt("g", 200, true)];
    let fields = [
        json!({"cost": "0.5", "cost_currency": "EUR", "attempts": [attempt("bad", 503, false), attempt("g", 200, false)]}),
        json!({"cost": "0.25", "cost_currency": "USD"}),
        json!({"currency": "USD", "tenant": "caf\"e"}),
        json!({"direction": "in", "gateway": "bad", "amount": null, "currency": null, "attempts": forwarded}),
        json!({"direction": "forward", "cost": "0.5", "cost_currency": "EUR", "attempts": forwarded}),
    ];
    let projection = open(&disk(
        &(1..)
            .zip(&fields)
            .map(|(seq, fields)| record(seq, fields))
            .collect::<Vec<_>>(),
    ));
    rollups(&projection).sum_next().unwrap();
    let rows = |by, with_cost| -> Vec<String> {
        let report = ask(
            &projection,
            &UsageQuery {
                by: vec![by],
                with_cost,
                ..UsageQuery::default()
            },
            5,
        )
        .unwrap();
        let row = |row: &super::UsageRow| {
            let [name, currency, of_cost] = [&row.names[0], &row.currency, &row.cost_currency]
                .map(|text| text.as_deref().unwrap_or("-"));
            let figures = row.figures;
            let cost = if with_cost { row.figures.cost } else { 0 };
            let amount = Money(figures.amount);
            let cost = Money(cost);
            format!(
                "{name}: {} for {amount} {currency}, {cost} {of_cost}, {}/{}",
                figures.calls, figures.attempts_answered, figures.attempts
            )
        };
        report.rows.iter().map(row).collect()
    };
    assert_eq!(
        rows(Dimension::Tenant, true),
        [
            "caf\"e: 1 for 3 USD, 0 -, 1/1",
            "shop: 3 for 6 EUR, 1 EUR, 2/4",
            "shop: 1 for 2 EUR, 0.25 USD, 1/1"
        ]
    );
    assert_eq!(
        rows(Dimension::Gateway, false),
        [
            "bad: 1 for 0 EUR, 0 -, 0/2",
            "g: 3 for 8 EUR, 0 -, 3/3",
            "g: 1 for 3 USD, 0 -, 1/1"
        ]
    );
}
