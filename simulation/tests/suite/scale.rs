//! What calls cost a cluster in shards, and how long its agents wait. The bounds follow from the batch interval of 50 ms.

use std::time::Duration;

use simulation::runner::scale::{Counts, Load, Setup};

const SECONDS: u64 = 2;

fn measure(load: Load, rate: u32) -> Counts {
    let setup = Setup {
        load,
        nodes: 6,
        shard_size: 3,
        rate,
        lasting: Duration::from_secs(SECONDS),
    };
    setup.measure(false).0
}

/// The BYE waits for half an interval, and the turn and the grant take one each.
fn check_busy_cluster(load: Load) {
    let counts = measure(load, 6);
    assert!(counts.main_rounds <= 25 * SECONDS, "{counts:?}");
    let wait = counts.agent_wait.expect("agents were called");
    assert!(wait < Duration::from_millis(150), "{counts:?}");
}

#[test]
fn a_busy_queue_takes_one_main_round_in_each_interval() {
    check_busy_cluster(Load::Queue);
}

#[test]
fn calls_to_members_take_no_more_main_rounds() {
    check_busy_cluster(Load::Members);
}

/// Its five commits would wait for 125 ms on average.
#[test]
fn a_free_agent_of_a_quiet_cluster_waits_for_no_interval() {
    let counts = measure(Load::Queue, 1);
    let wait = counts.agent_wait.expect("agents were called");
    assert!(wait < Duration::from_millis(80), "{counts:?}");
}
