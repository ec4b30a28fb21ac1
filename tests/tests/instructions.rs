//! The instructions that three nodes run for one anchored call, counted by callgrind, so that a drift is seen when it
//! happens. In virtual time the count does not depend on the machine's speed.
#![cfg(target_arch = "x86_64")]

use std::hint::black_box;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use tests::ladder::plain::{NUMBER, cluster, peers};

/// The last count, with the suite's build. Lower it after a gain; raise it only for a reason that the commit gives.
const RECORDED: f64 = 3_220_000.0;
const TOLERANCE: f64 = 0.1;
const CALLS: u32 = 20;
/// The virtual time of each phase. It is the same with calls and without, and so is the nodes' periodic work.
const PHASE: Duration = Duration::from_secs(4);
/// Set in the copy of this test that runs under callgrind.
const IS_MEASURED: &str = "BANYAN_UNDER_CALLGRIND";

#[test]
fn a_call_takes_the_recorded_number_of_instructions() {
    if env::var_os(IS_MEASURED).is_some() {
        return run_phases();
    }
    let dir = tempfile::tempdir().expect("a directory");
    let output = Command::new("valgrind")
        .args([
            "--tool=callgrind",
            "--callgrind-out-file=phase",
            "--dump-before=*::end_phase",
        ])
        // The nodes are spawned tasks. The peers are not, and so they are not counted.
        .arg("--toggle-collect=tokio::runtime::task::raw::poll")
        .arg(env::current_exe().expect("the test program"))
        .arg("a_call_takes_the_recorded_number_of_instructions")
        .env(IS_MEASURED, "1")
        .current_dir(dir.path())
        .output()
        .expect("valgrind is installed");
    assert!(output.status.success(), "{output:?}");

    let [idle, busy] = [2, 3].map(|phase| {
        let dump = fs::read_to_string(dir.path().join(format!("phase.{phase}")))
            .expect("a dump of each phase");
        let total = dump
            .lines()
            .find_map(|line| line.strip_prefix("totals: "))
            .expect("a total");
        total.parse::<f64>().expect("a number")
    });
    let each = (busy - idle) / f64::from(CALLS);
    println!(
        "instructions for a call: {each:.0}; idle: {:.0} a second",
        idle / PHASE.as_secs_f64()
    );
    assert!(
        (each / RECORDED - 1.0).abs() < TOLERANCE,
        "a call takes {each:.0} instructions, and {RECORDED} are recorded"
    );
}

/// A warm-up, a phase without calls, and one with calls.
fn run_phases() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    for calls in [2, 0, CALLS] {
        let end = ladder.elapsed() + PHASE;
        // One call at a time, so that no two share a commit.
        for _ in 0..calls {
            let caller = pbx.calls(NUMBER);
            caller.hangs_up_on(carrier.answers(caller));
        }
        ladder.wait(end - ladder.elapsed());
        end_phase();
    }
}

/// Callgrind writes and resets its counters when this is called.
#[inline(never)]
fn end_phase() {
    black_box(());
}
