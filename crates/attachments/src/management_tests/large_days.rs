//! Lists of days that are kept in memory.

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
}

#[test]
fn a_large_day_follows_new_replaced_and_deleted_files() {
    let storage = day_of_calls(1_100);
    let playback = Playback::new(storage.clone());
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
    assert_eq!(newest(), [6, 5, 2_000].map(name));
    storage.add_file(WAVE, 2_004);
    assert_eq!(newest()[0], WAVE);
}
