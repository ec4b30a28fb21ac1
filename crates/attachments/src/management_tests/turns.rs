//! Which node deletes old recordings.

use super::*;
use crate::retention_schedule::RetentionSchedule;

/// The pass in which node 3 deletes an old file that no other node deletes.
fn deleting_pass(sharing: &[u64], live: &[u64]) -> Option<u32> {
    let storage = Storage::new();
    storage.add_file(WAVE, 0);
    for node in sharing {
        storage.add_file(&format!(".banyan/node-{node}"), 0);
    }
    let now = WallTime::midnight(2027, 1, 1)?;
    let mut schedule = RetentionSchedule::default();
    for pass in 1..10 {
        schedule.run(now, &*storage, &settings(3), live, &|_| true);
        if !storage.path(WAVE).exists() {
            return Some(pass);
        }
    }
    None
}

#[test]
fn a_node_waits_a_pass_for_each_live_node_before_it_in_its_storage() {
    assert_eq!(deleting_pass(&[3, 4], &[4]), Some(1), "the lowest id");
    assert_eq!(deleting_pass(&[3], &[1, 2]), Some(1), "its own directory");
    assert_eq!(deleting_pass(&[1, 2, 3], &[]), Some(2), "dead nodes");
    assert_eq!(deleting_pass(&[1, 2, 3], &[1, 2]), Some(3), "idle nodes");
}

#[test]
fn a_node_deletes_nothing_while_another_makes_progress() {
    let storage = Storage::new();
    storage.add_file(".banyan/node-1", 0);
    let names = ["a1", "a2", "a3"].map(|call| WAVE.replace("a1", call));
    for name in &names {
        storage.add_file(name, 0);
    }
    let now = WallTime::midnight(2027, 1, 1).unwrap();
    let mut schedule = RetentionSchedule::default();
    for name in &names {
        schedule.run(now, &*storage, &settings(2), &[1], &|_| true);
        fs::remove_file(storage.path(name)).expect("it is left to node 1");
    }
}
