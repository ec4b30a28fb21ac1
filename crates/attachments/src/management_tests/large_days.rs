//! Lists of days that are indexed.

use super::*;

fn name(call: u64) -> String {
    format!("2026-03-01/t{}/{call:016x}.wav", call % 3)
}

/// A day whose calls are stored in the order of their numbers.
fn day_of_calls(calls: u64) -> Arc<Storage> {
    let storage = Storage::new();
    for call in 0..calls {
        storage.add_file(&name(call), call);
    }
    storage
}

fn scans(storage: &Storage) -> usize {
    lock(&storage.requests)
        .iter()
        .filter(|request| request.starts_with("scan"))
        .count()
}

#[test]
fn a_large_day_is_in_order_and_is_read_once() {
    let storage = day_of_calls(5_100);
    std::os::unix::fs::symlink("loop", storage.path("2026-03-01/t0/loop")).unwrap();
    let listed = pages(&storage, &ListFilter::default(), 900, || {}).concat();
    assert_eq!(listed, (0..5_100).rev().map(name).collect::<Vec<_>>());
    assert_eq!(scans(&storage), 1);

    // These pages are those of a new process.
    let filter = ListFilter {
        tenant: Some("t1".to_owned()),
        ..ListFilter::default()
    };
    let expected: Vec<String> = (0..1_700).rev().map(|nth| name(3 * nth + 1)).collect();
    assert_eq!(pages(&storage, &filter, 900, || {}).concat(), expected);
    assert_eq!(scans(&storage), 1);
}

#[test]
fn a_large_day_follows_new_replaced_and_deleted_files() {
    let storage = day_of_calls(1_100);
    let playback = indexed(&storage);
    let newest = || -> Vec<String> {
        let (files, _) = playback.list(&ListFilter::default(), None, 3).unwrap();
        files.into_iter().map(|listed| listed.file.name).collect()
    };
    playback.index().announce(&name(2_000));
    assert_eq!(newest(), [1_099, 1_098, 1_097].map(name));

    storage.add_file(&name(2_000), 2_000);
    fs::remove_file(storage.path(&name(1_099))).unwrap();
    assert_eq!(newest(), [2_000, 1_098].map(name));
    assert_eq!(scans(&storage), 1);

    playback.index().announce(&name(2_000));
    storage.add_file(&name(2_000), 2_001);
    playback.index().announce(&name(5));
    storage.add_file(&name(5), 2_002);
    assert_eq!(newest(), [5, 2_000].map(name));

    // Another program announces nothing.
    storage.add_file(&name(6), 2_003);
    playback
        .index()
        .expire(machine::Instant::ZERO + Duration::from_secs(900));
    playback.index().refresh(&*storage);
    assert_eq!(newest(), [6, 5, 2_000].map(name));
    storage.add_file(WAVE, 2_004);
    assert_eq!(newest()[0], WAVE);
}

fn newest_file(playback: &Playback) -> String {
    let (mut files, _) = playback
        .list(&ListFilter::default(), None, 1)
        .expect("a page");
    files.remove(0).file.name
}

#[test]
fn the_first_page_reads_neither_the_day_nor_its_new_files() {
    let storage = day_of_calls(1_000);
    *lock(&storage.lacks_versions) = true;
    let playback = indexed(&storage);
    playback.index().refresh(&*storage);
    for call in 1_000..1_050 {
        playback.index().announce(&name(call));
        storage.add_file(&name(call), call);
    }
    playback.index().follow(&*storage);
    lock(&storage.requests).clear();
    let newest = name(1_049);
    assert_eq!(newest_file(&playback), newest);
    let expected = [
        "list ".to_owned(),
        format!("get .banyan/files/{newest}.sha256"),
        format!("length {newest}"),
    ];
    assert_eq!(*lock(&storage.requests), expected);

    let late = name(7).replace(".wav", ".late-000000016000.wav");
    playback.index().announce(&name(7));
    storage.add_file(&late, 2_000);
    assert_eq!(newest_file(&playback), late);
}

#[test]
fn a_deletion_makes_a_page_neither_read_the_day_nor_search_a_bucket() {
    for lacks_versions in [true, false] {
        let storage = day_of_calls(1_000);
        *lock(&storage.lacks_versions) = lacks_versions;
        let playback = indexed(&storage);
        playback.index().refresh(&*storage);
        playback.delete(&name(5)).unwrap();
        lock(&storage.requests).clear();
        assert_eq!(newest_file(&playback), name(999));
        assert_eq!(scans(&storage), 0);
        if lacks_versions {
            assert!(!lock(&storage.requests).contains(&format!("find {}", name(5))));
        }
    }
}

#[test]
fn a_table_that_is_outdated_or_damaged_is_made_again_and_goes_with_its_day() {
    let storage = day_of_calls(1_000);
    for (call, lacks_versions) in [(1_000, true), (1_001, false)] {
        *lock(&storage.lacks_versions) = lacks_versions;
        indexed(&storage).index().refresh(&*storage);
        let missed = format!("2026-03-01/new{call}/{call:016x}.wav");
        storage.add_file(&missed, call);
        assert_eq!(newest_file(&indexed(&storage)), missed);
    }
    let playback = indexed(&storage);
    let newest = newest_file(&playback);
    let table = storage.disk.path().join("index/2026-03-01");
    let whole = fs::read(&table).unwrap();
    fs::write(&table, &whole[..5_000]).unwrap();
    assert_eq!(newest_file(&playback), newest);
    assert!(fs::read(&table).unwrap() == whole);

    fs::remove_dir_all(storage.path("2026-03-01")).unwrap();
    playback.index().refresh(&*storage);
    assert!(!table.exists());
}

#[test]
fn idle_days_are_read_again_less_often_with_their_age_and_not_in_an_unchanged_directory() {
    // In three hours: the newest every 15 minutes, the second every hour, the third after 135 minutes.
    for (lacks_versions, expected) in [(true, 13 + 4 + 2), (false, 3)] {
        let storage = Storage::new();
        *lock(&storage.lacks_versions) = lacks_versions;
        for day in 1..=3 {
            storage.add_file(&format!("2026-03-0{day}/shop/00000000000000a1.wav"), 0);
        }
        let playback = indexed(&storage);
        for minute in 0..=180 {
            playback
                .index()
                .expire(machine::Instant::ZERO + Duration::from_secs(60 * minute));
            playback.index().refresh(&*storage);
        }
        assert_eq!(scans(&storage), expected);
    }
}
