//! CDR files: every number once, whatever crashes when.

use std::sync::Arc;
use std::time::Duration;

use cluster::{CdrFilter, Projection, Retention, to_json};
use env::{Disk, Lane};
use machine::{Rng, WallTime};

use crate::support::{Bench, MemDisk, admit, confirm, end, gateway, trunk};

fn made(n: u64) -> Bench {
    let mut bench = Bench::new();
    bench.put(vec![
        trunk("t", |_| ()),
        trunk("u", |_| ()),
        gateway("g", None),
    ]);
    for call in 1..=n {
        bench.admit(admit(call, if call % 4 == 0 { "u" } else { "t" }, &["g"]));
        bench.call(call, confirm(1_800_000_001_000));
        bench.call(call, end(200, 1_800_000_002_000 + call as i64));
    }
    bench
}

/// Opens the files while the disk is driven by hand.
fn open(disk: &MemDisk) -> Arc<Projection> {
    settled(disk, Projection::open(Arc::new(disk.clone()), 3000))
}

fn settled(
    disk: &MemDisk,
    opening: impl Future<Output = Result<Arc<Projection>, cluster::ProjectionError>>,
) -> Arc<Projection> {
    let mut opening = std::pin::pin!(opening);
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    loop {
        match opening.as_mut().poll(&mut cx) {
            std::task::Poll::Ready(projection) => return projection.unwrap(),
            std::task::Poll::Pending => disk.settle(),
        }
    }
}

/// Numbers of the CDRs that are wanted.
fn find(projection: &Arc<Projection>, filter: &CdrFilter) -> Vec<u64> {
    let mut search = projection.search(filter, Arc::new(|_| Vec::new()));
    let mut found = Vec::new();
    while let Some(lines) = search.step().unwrap() {
        found.extend(seqs(lines));
    }
    found
}

fn seqs(lines: Vec<u8>) -> Vec<u64> {
    let text = String::from_utf8(lines).unwrap();
    assert!(text.is_empty() || text.ends_with("}\n"));
    let number = |line| {
        serde_json::from_str::<serde_json::Value>(line).unwrap()["seq"]
            .as_u64()
            .unwrap()
    };
    text.lines().map(number).collect()
}

fn lines(disk: &MemDisk) -> Vec<u64> {
    let mut seqs = Vec::new();
    for file in disk.list().unwrap() {
        let text = String::from_utf8(disk.file(&file.name).unwrap()).unwrap();
        seqs.extend(text.lines().map(|line| {
            serde_json::from_str::<serde_json::Value>(line).unwrap()["seq"]
                .as_u64()
                .unwrap()
        }));
    }
    seqs
}

#[test]
fn every_cdr_is_in_the_files_exactly_once_wherever_a_crash_comes() {
    let bench = made(24);
    let mut torn = 0;
    let mut files = 0;
    for seed in 0..200 {
        let mut rng = Rng::from_u64(seed);
        let mut disk = MemDisk::default();
        let mut projection = open(&disk);
        for life in 0..4 {
            // The state hands over all that is not known to be durable: here, everything, each time.
            for (number, cdr) in bench.state.cdrs() {
                projection.add(number, cdr);
                if rng.below(3) == 0 {
                    projection.flush();
                }
                if rng.below(3) == 0 {
                    disk.step(Lane::Bulk);
                }
                if life < 3 && rng.below(20) == 0 {
                    break;
                }
            }
            if life < 3 {
                let before = projection.durable();
                disk = disk.crash(&mut rng);
                projection = open(&disk);
                assert!(
                    projection.durable() >= before,
                    "seed {seed}: a durable CDR is gone"
                );
            }
        }
        while projection.durable() < 24 {
            projection.flush();
            disk.settle();
        }
        assert_eq!(lines(&disk), (1..=24).collect::<Vec<_>>(), "seed {seed}");
        files = files.max(disk.list().unwrap().len());
        torn += disk.counts().torn;
    }
    assert!(
        torn > 100 && files > 2,
        "{torn} writes were torn, {files} files at most"
    );
}

/// One byte of the third line of nine is wrong. Only that line is lost, and it is kept aside; at the next start all is well.
#[test]
fn a_damaged_line_costs_no_other() {
    let bench = made(9);
    let disk = MemDisk::default();
    let projection = Projection::open(Arc::new(disk.clone()), 1 << 20);
    let projection = settled(&disk, projection);
    for (number, cdr) in bench.state.cdrs() {
        projection.add(number, cdr);
    }
    projection.flush();
    disk.settle();
    let file = disk.list().unwrap()[0].name.clone();
    let mut bytes = disk.file(&file).unwrap();
    let third = 1 + bytes
        .iter()
        .enumerate()
        .filter(|(_, byte)| **byte == b'\n')
        .nth(1)
        .unwrap()
        .0;
    assert!(bytes[third..].starts_with(b"{\"seq\":3,"));
    bytes[third + 2] ^= 4;
    disk.set_file(&file, Some(bytes));
    for _ in 0..2 {
        let projection = open(&disk);
        assert_eq!(projection.durable(), 9);
        assert_eq!(
            find(&projection, &CdrFilter::default()),
            [1, 2, 4, 5, 6, 7, 8, 9]
        );
    }
    let aside = disk.file("damaged-4-cdrs-000000000001.jsonl").unwrap();
    assert!(aside.starts_with(b"{\"weq\":3,") && aside.ends_with(b"}\n"));
}

#[test]
fn a_full_disk_delays_cdrs_and_loses_none() {
    let bench = made(6);
    let disk = MemDisk::default();
    let projection = open(&disk);
    disk.limit(1000);
    for (number, cdr) in bench.state.cdrs() {
        projection.add(number, cdr);
    }
    for _ in 0..3 {
        projection.flush();
        disk.settle();
    }
    assert_eq!((projection.durable(), disk.counts().refused), (0, 3));
    disk.limit(u64::MAX);
    projection.flush();
    disk.settle();
    assert_eq!((projection.durable(), lines(&disk)), (6, (1..=6).collect()));
}

#[test]
fn a_reader_that_resumes_gets_every_durable_cdr_once() {
    let bench = made(20);
    let disk = MemDisk::default();
    let projection = open(&disk);
    for (number, cdr) in bench.state.cdrs() {
        projection.add(number, cdr);
        if number == 19 {
            projection.flush();
            disk.settle();
        }
    }
    projection.flush();
    // Number 20 is on its way to the disk.
    assert_eq!(
        seqs(projection.after(0, 1 << 20).unwrap()),
        (1..=19).collect::<Vec<_>>()
    );
    disk.settle();
    for max in [1, 2_500, 1 << 20] {
        let mut seen = Vec::new();
        let mut calls = 0;
        while let Some(last) = Some(seqs(
            projection
                .after(seen.last().copied().unwrap_or(0), max)
                .unwrap(),
        ))
        .filter(|more| !more.is_empty())
        {
            seen.extend(last);
            calls += 1;
        }
        assert_eq!(seen, (1..=20).collect::<Vec<_>>());
        assert!(
            (max > 1 || calls == 20) && (max < 1 << 20 || calls == 1),
            "{max}: {calls}"
        );
    }
    assert_eq!(projection.after(u64::MAX, 1).unwrap(), b"");
}

#[test]
fn cdrs_are_found_by_trunk_call_id_time_and_number() {
    let bench = made(20);
    let disk = MemDisk::default();
    let projection = open(&disk);
    for (number, cdr) in bench.state.cdrs() {
        projection.add(number, cdr);
        projection.flush();
        disk.settle();
    }
    let find = |filter: CdrFilter| find(&projection, &filter);
    let text = |text: &str| Some(text.to_owned());
    assert_eq!(find(CdrFilter::default()).len(), 20);
    assert_eq!(
        find(CdrFilter {
            limit: Some(3),
            ..CdrFilter::default()
        }),
        [18, 19, 20]
    );
    assert_eq!(
        find(CdrFilter {
            trunk: text("u"),
            ..CdrFilter::default()
        }),
        [4, 8, 12, 16, 20]
    );
    assert_eq!(
        find(CdrFilter {
            call_id: text("call-7@example.com"),
            ..CdrFilter::default()
        }),
        [7]
    );
    let id = bench.id(9).to_string();
    assert_eq!(
        find(CdrFilter {
            call_id: Some(id),
            ..CdrFilter::default()
        }),
        [9]
    );
    let call_id = text("egress-call-id@example.net");
    assert_eq!(
        find(CdrFilter {
            call_id,
            limit: Some(1),
            ..CdrFilter::default()
        }),
        [20]
    );
    // Call n ends n ms after the second, and is in none of the hours that end before.
    let at = |ms: i64| Some(WallTime(1_800_000_002_000 + ms));
    assert_eq!(
        find(CdrFilter {
            since: at(18),
            ..CdrFilter::default()
        }),
        [18, 19, 20]
    );
    assert_eq!(
        find(CdrFilter {
            since: at(3),
            until: at(5),
            ..CdrFilter::default()
        }),
        [3, 4]
    );
    assert_eq!(
        find(CdrFilter {
            until: at(5),
            limit: Some(2),
            ..CdrFilter::default()
        }),
        [3, 4]
    );
    assert_eq!(
        find(CdrFilter {
            since: at(3),
            limit: Some(2),
            ..CdrFilter::default()
        }),
        [3, 4]
    );
    assert_eq!(
        find(CdrFilter {
            after: Some(17),
            ..CdrFilter::default()
        }),
        [18, 19, 20]
    );
    assert_eq!(
        find(CdrFilter {
            status: Some((400, 499)),
            ..CdrFilter::default()
        }),
        [] as [u64; 0]
    );
}

/// Calls that have ended: call n is from +3120765 and n with four digits, to +31201234567, every fifth ends with 486.
fn ended(n: u64) -> Bench {
    let mut bench = Bench::new();
    bench.put(vec![
        trunk("t", |_| ()),
        trunk("u", |_| ()),
        gateway("g", None),
    ]);
    for call in 1..=n {
        let mut admit = admit(call, if call % 4 == 0 { "u" } else { "t" }, &["g"]);
        Arc::make_mut(&mut admit.facts).from = format!("+3120765{call:04}").into();
        Arc::make_mut(&mut admit.facts).to = "+31201234567".into();
        bench.admit(admit);
        bench.call(
            call,
            end(
                if call % 5 == 0 { 486 } else { 487 },
                1_800_000_002_000 + call as i64,
            ),
        );
    }
    bench
}

/// CDR files with `n` of these calls.
fn called(n: u64) -> (MemDisk, Arc<Projection>) {
    let disk = MemDisk::default();
    let projection = open(&disk);
    for (number, cdr) in ended(n).state.cdrs() {
        projection.add(number, cdr);
        projection.flush();
        disk.settle();
    }
    (disk, projection)
}

/// Filters, each with the numbers of the CDRs that it finds among those of `called(40)`.
fn filters_and_matches() -> Vec<(CdrFilter, Vec<u64>)> {
    let text = |text: &str| Some(text.to_owned());
    let at = |ms: i64| Some(WallTime(1_800_000_002_000 + ms));
    let all = CdrFilter::default;
    vec![
        (
            CdrFilter {
                number: text("020 765 0007"),
                ..all()
            },
            vec![7],
        ),
        (
            CdrFilter {
                number: text("+31207650041"),
                ..all()
            },
            vec![],
        ),
        (
            CdrFilter {
                number: text("0031201234567"),
                limit: Some(3),
                ..all()
            },
            vec![38, 39, 40],
        ),
        (
            CdrFilter {
                call_id: text("call-12@example.com"),
                ..all()
            },
            vec![12],
        ),
        (
            CdrFilter {
                status: Some((486, 486)),
                trunk: text("u"),
                ..all()
            },
            vec![20, 40],
        ),
        (
            CdrFilter {
                status: Some((400, 499)),
                trunk: text("u"),
                since: at(30),
                ..all()
            },
            vec![32, 36, 40],
        ),
        (
            CdrFilter {
                trunk: text("u"),
                after: Some(5),
                limit: Some(2),
                ..all()
            },
            vec![8, 12],
        ),
        (
            CdrFilter {
                trunk: text("u"),
                until: at(20),
                limit: Some(2),
                ..all()
            },
            vec![12, 16],
        ),
        (
            CdrFilter {
                trunk: text("v"),
                ..all()
            },
            vec![],
        ),
        (
            CdrFilter {
                tenant: trunk::TenantId::parse("t"),
                ..all()
            },
            vec![],
        ),
        (
            CdrFilter {
                since: at(39),
                ..all()
            },
            vec![39, 40],
        ),
    ]
}

#[test]
fn an_index_finds_what_reading_everything_finds() {
    let (disk, projection) = called(40);
    let records = disk.list().unwrap().len();
    assert!(records > 5, "{records} files");
    let cases = filters_and_matches();
    let check = |projection: &Arc<Projection>, how: &str| {
        for (filter, expected) in &cases {
            assert_eq!(find(projection, filter), *expected, "{how}: {filter:?}");
        }
    };
    check(&projection, "without an index");
    while projection.index_next() {
        disk.settle();
    }
    // Each file but the one that is written to has one.
    assert_eq!(disk.list().unwrap().len(), 2 * records - 1);
    check(&projection, "with indexes");
    check(&open(&disk), "after a start");
    // One that is damaged, or of another file, is made again; until then everything is read.
    let first = "cdrs-000000000001.index";
    disk.set_file(first, Some(b"cdridx\n2 and no more".to_vec()));
    let projection = open(&disk);
    check(&projection, "with a damaged one");
    assert!(projection.index_next());
    disk.settle();
    assert!(!projection.index_next() && disk.file(first).unwrap().len() > 100);
    check(&projection, "with a new one");
}

#[test]
fn a_cdr_is_found_as_soon_as_it_is_in_a_file_that_still_grows() {
    let disk = MemDisk::default();
    let projection = open(&disk);
    let numbered = |number: String, limit| CdrFilter {
        number: Some(number),
        limit,
        ..CdrFilter::default()
    };
    for (number, cdr) in ended(20).state.cdrs() {
        let its_own = numbered(format!("+3120765{number:04}"), Some(10));
        assert_eq!(find(&projection, &its_own), [] as [u64; 0]);
        projection.add(number, cdr);
        projection.flush();
        disk.settle();
        assert_eq!(find(&projection, &its_own), [number]);
        let newest: Vec<u64> = (number.saturating_sub(1).max(1)..=number).collect();
        assert_eq!(
            find(&projection, &numbered("020 123 4567".to_owned(), Some(2))),
            newest
        );
    }
}

#[test]
fn old_files_are_removed_whole_once_unneeded_and_leave_no_gap() {
    let (disk, projection) = called(40);
    while projection.index_next() {
        disk.settle();
    }
    let first = |projection: &Arc<Projection>| seqs(projection.after(0, 1).unwrap())[0];
    let second = disk
        .list()
        .unwrap()
        .iter()
        .filter(|file| file.name.ends_with(".jsonl"))
        .nth(1)
        .unwrap()
        .name
        .clone();
    let second: u64 = second
        .trim_start_matches("cdrs-")
        .trim_end_matches(".jsonl")
        .parse()
        .unwrap();
    let day = Duration::from_secs(86_400);
    let all = Retention {
        age: None,
        bytes: Some(0),
    };
    let aged = Retention {
        age: Some(day),
        bytes: None,
    };
    let ended = 1_800_000_002_000 + second as i64 - 1;
    // Kept for ever; younger than a day; not on two disks; not delivered.
    assert_eq!(
        projection.remove_oldest(WallTime(i64::MAX / 2), 40, Retention::default()),
        None
    );
    assert_eq!(
        projection.remove_oldest(WallTime(ended + 86_400_000), 40, aged),
        None
    );
    assert_eq!(projection.remove_oldest(WallTime(0), second - 2, all), None);
    projection.set_delivered(second - 2);
    assert_eq!(projection.remove_oldest(WallTime(0), 40, all), None);
    projection.set_delivered(40);
    assert_eq!(
        projection.remove_oldest(WallTime(ended + 86_400_001), 40, aged),
        Some(second - 1)
    );
    disk.settle();
    assert_eq!(
        (
            first(&projection),
            disk.file("cdrs-000000000001.jsonl"),
            disk.file("cdrs-000000000001.index")
        ),
        (second, None, None)
    );
    // A sequential reader does not wait, since there is no gap.
    assert_eq!(first(&open(&disk)), second);
    // The file that is written to stays, however large it is.
    while projection.remove_oldest(WallTime(0), 40, all).is_some() {}
    disk.settle();
    let left = disk.list().unwrap();
    assert_eq!(
        left.iter()
            .filter(|file| file.name.ends_with(".jsonl"))
            .count(),
        1,
        "{left:?}"
    );
    assert_eq!(find(&open(&disk), &CdrFilter::default()).last(), Some(&40));
}

#[test]
fn an_interrupted_removal_is_finished_after_the_next_start() {
    let (disk, projection) = called(40);
    let before = disk.copy();
    let all = Retention {
        age: None,
        bytes: Some(0),
    };
    let last = projection.remove_oldest(WallTime(0), 40, all).unwrap();
    disk.settle();
    // It ended between the note and the removal.
    before.set_file("cdrs-removed", disk.file("cdrs-removed"));
    let projection = open(&before);
    assert_eq!(
        projection.remove_oldest(WallTime(0), 0, Retention::default()),
        Some(last)
    );
    assert_eq!(
        projection.remove_oldest(WallTime(0), 0, Retention::default()),
        None
    );
}

#[test]
fn a_line_has_the_contracts_fields_in_its_order() {
    let bench = made(1);
    let (number, cdr) = bench.state.cdrs().next().unwrap();
    let line = to_json(number, cdr);
    let fields: Vec<&str> = line
        .as_object()
        .unwrap()
        .keys()
        .map(String::as_str)
        .collect();
    let contract = "seq id linked_id call_id_a call_id_b tenant trunk account direction from to asserted \
        presented_caller_id cnam diversion charge_number isup_oli jip attestation verstat tag tag_answer \
        node_start node_end started_at ringing_at answered_at ended_at duration_ms sip_status reason hangup_by \
        gateway attempts redirect_server redirected_to redirect_verdict redirect_rule codec_a codec_b mos \
        packets_lost events warnings tariff amount currency billing_number packets_a packets_b \
        billed_s destination cost cost_currency cost_tariff cost_billed_s routing_number \
        callee_tenant callee_trunk callee_caller_id canonical_number \
        loss_percent_a loss_percent_b jitter_ms_a jitter_ms_b bad_audio tenant_id owners queues";
    assert_eq!(fields, contract.split_whitespace().collect::<Vec<_>>());
    assert_eq!(line["answered_at"], "2027-01-15T08:00:01.000Z");
    assert_eq!(
        (&line["duration_ms"], &line["hangup_by"], &line["linked_id"]),
        (&1001.into(), &"caller".into(), &serde_json::Value::Null)
    );
    assert_eq!(line["direction"], "out");
}
