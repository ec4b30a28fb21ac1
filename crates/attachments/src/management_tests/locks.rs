//! A storage in which nothing may be replaced or deleted.

use super::*;
use crate::job::ProbeSteps;
use crate::probe;

const LATE_WAVE: &str = "2026-03-01/shop/00000000000000a1.late-000000016000.wav";

/// A storage that locks the objects whose names begin with `prefix`.
fn locked(prefix: &'static str) -> Arc<Storage> {
    let storage = Storage::new();
    let root = storage.path("");
    *lock(&storage.hook) = Some(Box::new(move |request| match request.split_once(' ') {
        Some(("put" | "delete", name)) if name.starts_with(prefix) && root.join(name).exists() => {
            Err(io::ErrorKind::PermissionDenied.into())
        }
        _ => Ok(()),
    }));
    storage
}

#[test]
fn a_probe_passes_under_a_lock_but_not_without_the_right_to_write() {
    let storage = locked("");
    let run = |number| {
        let steps = ProbeSteps {
            writes: true,
            searches: true,
            number,
        };
        probe::run(&*storage, &settings(7), steps)
    };
    for number in 1..=3 {
        assert_eq!(run(number).unwrap().nodes, [7]);
    }
    storage.refuse(|request| request.starts_with("put"));
    assert!(run(4).is_err());
    Deletion::new(&*storage).delete_probes();
    assert_eq!(storage.names(), [".banyan/node-7"]);
}

#[test]
fn late_audio_of_a_locked_wave_file_gets_one_file_of_its_own() {
    for prefix in ["", "2026"] {
        let storage = locked(prefix);
        for index in [0, 1, 1] {
            storage.record(WAVE, index).unwrap();
        }
        let bytes = fs::read(storage.path(LATE_WAVE)).unwrap();
        assert_eq!(
            bytes[44..],
            [vec![0; 64_000], [2, 0].repeat(32_000)].concat()
        );
        assert!(storage.verifies(WAVE) && storage.verifies(LATE_WAVE));
        let files = Playback::new(storage).files_of(WAVE).unwrap();
        let offsets: Vec<_> = files
            .iter()
            .map(|listed| listed.file.late_offset_ms())
            .collect();
        assert_eq!(offsets, [None, Some(2_000)]);
    }
}

#[test]
fn a_locked_late_file_does_not_keep_out_further_audio() {
    let storage = locked("");
    for index in 0..3 {
        storage.record(OPUS, index).unwrap();
    }
    assert!(storage.verifies(LATE) && storage.verifies(&LATE.replace("16000", "16001")));
}

#[test]
fn locked_parts_are_read_once_and_deleted_when_the_lock_has_expired() {
    let storage = locked("");
    storage.record(WAVE, 0).unwrap();
    storage.refuse(|request| request.starts_with("get"));
    storage.record(WAVE, 0).unwrap();
    assert!(storage.list("parts/").unwrap().is_empty());
}

#[test]
fn a_refused_deletion_loses_no_audio_and_can_be_repeated_after_the_lock() {
    let storage = locked("");
    storage.record(WAVE, 0).unwrap();
    let playback = Playback::new(storage.clone());
    for _ in 0..2 {
        assert_eq!(
            playback.delete(WAVE).unwrap_err().kind(),
            io::ErrorKind::PermissionDenied
        );
    }
    storage.record(WAVE, 1).unwrap();
    assert!(storage.verifies(LATE_WAVE));

    *lock(&storage.hook) = None;
    playback.delete(WAVE).unwrap();
    // A refusal that passes does not undo the deletion.
    storage.refuse(|request| request.starts_with("scan"));
    assert!(storage.record(WAVE, 2).is_err());
    *lock(&storage.hook) = None;
    storage.record(WAVE, 2).unwrap();
    assert!(playback.files_of(WAVE).unwrap().is_empty());
}
