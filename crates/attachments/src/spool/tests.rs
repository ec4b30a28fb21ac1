//! The spool's folder on a real file system. Opening it again stands for a restart after a kill.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;

use tempfile::TempDir;

use super::{Segment, Spool, SpoolDirectory};

const SLOT: usize = 2 << 20;

fn open(disk: &TempDir) -> SpoolDirectory {
    let spool = SpoolDirectory::open(disk.path().to_owned()).expect("a spool");
    spool.allow_slots(true);
    spool
}

fn files(disk: &TempDir) -> Vec<String> {
    let entries = fs::read_dir(disk.path()).expect("a folder").flatten();
    let mut names: Vec<String> = entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

fn slot_file(disk: &TempDir) -> File {
    File::options()
        .write(true)
        .open(disk.path().join("slots"))
        .expect("it exists")
}

fn assert_recovered(disk: &TempDir, expected: &[(&str, &[u8])]) {
    let spool = open(disk);
    let mut listed = spool.list().expect("a list");
    listed.sort();
    let lengths: Vec<_> = expected
        .iter()
        .map(|(name, audio)| (name.to_string(), audio.len() as u64))
        .collect();
    assert_eq!(listed, lengths);
    for (name, audio) in expected {
        assert!(
            spool.read(name, 0..SLOT as u64).expect("audio") == *audio,
            "{name}"
        );
    }
}

#[test]
fn segments_share_one_file_and_keep_their_silence_over_a_restart() {
    let disk = TempDir::new().unwrap();
    let spool = open(&disk);
    let long = [vec![7; 8], vec![0; 200_000]].concat();
    spool.append("a", 0, &long[..8]).unwrap();
    spool.append("b", 0, b"gone").unwrap();
    spool.append("c", 0, b"llrr").unwrap();
    spool.append("a", 8, &long[8..]).unwrap();
    spool.remove("b").unwrap();
    assert_eq!(files(&disk), ["slots"]);
    assert_recovered(&disk, &[("a", &long), ("c", b"llrr")]);

    // A copy without holes.
    let path = disk.path().join("slots");
    fs::write(&path, fs::read(&path).unwrap()).unwrap();
    assert_recovered(&disk, &[("a", &long), ("c", b"llrr")]);
}

#[test]
fn a_slot_is_a_sector_with_the_name_and_then_frames_that_are_not_zero() {
    let disk = TempDir::new().unwrap();
    open(&disk)
        .append("a", 0, b"llrr\0\0\0\0\x03\x80\xfd\x7f")
        .unwrap();
    let expected = [
        &b"a"[..],
        &[0; 511],
        b"llrr\x03\x80\xfd\x7f\x04\x80\xfd\x7f",
    ]
    .concat();
    assert_eq!(fs::read(disk.path().join("slots")).unwrap(), expected);
}

#[test]
fn a_slot_is_used_again_only_after_a_sync_has_erased_it() {
    let disk = TempDir::new().unwrap();
    let spool = open(&disk);
    spool.append("a", 0, &[1; 20_000]).unwrap();
    spool.remove("a").unwrap();
    spool.append("b", 0, b"bbbb").unwrap();
    let spool = open(&disk);
    spool.append("c", 0, b"cccc").unwrap();
    spool.sync();
    spool.append("d", 0, b"dddd").unwrap();
    let bytes = fs::read(disk.path().join("slots")).unwrap();
    assert_eq!([bytes[0], bytes[SLOT], bytes[2 * SLOT]], *b"dbc");
    assert!(!bytes.contains(&1));
    assert_recovered(&disk, &[("b", b"bbbb"), ("c", b"cccc"), ("d", b"dddd")]);

    for name in ["b", "c", "d"] {
        spool.remove(name).unwrap();
    }
    spool.sync();
    assert!(files(&disk).is_empty());
    spool.append("e", 0, b"eeee").unwrap();
    assert_eq!(files(&disk), ["slots"]);
}

#[test]
fn a_segment_ends_before_a_block_that_a_power_failure_has_lost() {
    let disk = TempDir::new().unwrap();
    open(&disk).append("a", 0, &[1; 20_000]).unwrap();
    slot_file(&disk).write_all_at(&[0; 4_096], 8_192).unwrap();
    assert_recovered(&disk, &[("a", &[1; 8_192 - 512])]);
}

#[test]
fn a_gap_long_before_the_end_shortens_a_recovered_segment() {
    let disk = TempDir::new().unwrap();
    open(&disk).append("a", 0, &vec![1; 400_000]).unwrap();
    slot_file(&disk).write_all_at(&[0; 4_096], 8_192).unwrap();
    let recovered = Segment {
        file: "a".to_owned(),
        offset: 0,
        frames: 100_000,
        is_sealed: true,
    };
    let intact = recovered.intact_part(&open(&disk)).unwrap();
    assert_eq!(intact.bytes(), 8_192 - 512);
}

#[test]
fn a_file_of_slots_that_cannot_be_opened_stays_and_new_audio_gets_plain_files() {
    let disk = TempDir::new().unwrap();
    fs::create_dir(disk.path().join("slots")).unwrap();
    let spool = open(&disk);
    spool.append("a", 0, b"llrr").unwrap();
    spool.sync();
    assert_eq!(files(&disk), ["a", "slots"]);
    assert_recovered(&disk, &[("a", b"llrr")]);
}

#[test]
fn a_cut_is_noticed_although_a_later_slot_has_extended_the_file() {
    let disk = TempDir::new().unwrap();
    let spool = open(&disk);
    spool.append("a", 0, b"keptlost").unwrap();
    slot_file(&disk).set_len(512 + 4).unwrap();
    spool.append("b", 0, b"bbbb").unwrap();
    assert_eq!(
        spool.append("a", 8, b"more").unwrap_err().kind(),
        ErrorKind::InvalidData
    );
    assert_eq!(spool.read("a", 0..8).unwrap(), b"kept");
}

#[test]
fn a_deleted_file_of_slots_is_still_read_but_takes_no_more() {
    let disk = TempDir::new().unwrap();
    let spool = open(&disk);
    spool.append("a", 0, b"aaaa").unwrap();
    fs::remove_file(disk.path().join("slots")).unwrap();
    spool.sync();
    assert_eq!(
        spool.append("a", 4, b"more").unwrap_err().kind(),
        ErrorKind::InvalidData
    );
    assert_eq!(spool.read("a", 0..4).unwrap(), b"aaaa");
    spool.append("b", 0, b"more").unwrap();
    assert_recovered(&disk, &[("b", b"more")]);
}

#[test]
fn a_segment_that_began_before_the_upgrade_stays_a_plain_file() {
    let disk = TempDir::new().unwrap();
    let spool = SpoolDirectory::open(disk.path().to_owned()).unwrap();
    spool.append("a", 0, b"llrr").unwrap();
    spool.allow_slots(true);
    spool.append("a", 4, &[0; 4]).unwrap();
    assert_eq!(files(&disk), ["a"]);
    assert_eq!(fs::read(disk.path().join("a")).unwrap(), b"llrr\0\0\0\0");
}
