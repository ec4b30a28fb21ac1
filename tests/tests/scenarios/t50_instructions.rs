//! The instructions that the node runs for one anchored call, counted by callgrind, so that a drift is seen when it happens.

#![cfg(target_arch = "x86_64")]

use std::process::Command;
use std::time::Duration;

use peer::load::{LoadArgs, run};
use tests::node::Node;
use tests::resources::{FAR_NUMBER, callee, caller, office_and_carrier};
use tests::sipp::Transport;
use tests::wait;

/// The last count, with the suite's build. Lower it after a gain; raise it only for a reason that the commit gives.
const RECORDED: f64 = 1_220_000.0;
const TOLERANCE: f64 = 0.1;
const CALLS: u64 = 6;

fn control(node: &Node, words: [&str; 2]) -> String {
    let id = node.process().expect("it runs").id().to_string();
    let output =
        Command::new("callgrind_control").args(words).arg(id).output().expect("valgrind is installed");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The instructions and the seconds that `work` takes.
fn count(node: &Node, work: impl FnOnce()) -> (f64, f64) {
    let dump = || {
        let text = control(node, ["-e", "Ir"]).replace(',', "");
        let threads = text
            .lines()
            .filter_map(|it| it.trim().strip_prefix("Th")?.split_whitespace().nth(1)?.parse::<f64>().ok());
        (threads.sum::<f64>(), wait::now())
    };
    let before = dump();
    work();
    let after = dump();
    (after.0 - before.0, (after.1 - before.1).as_secs_f64())
}

#[test]
fn t50_a_call_takes_no_more_instructions_than_are_recorded() {
    let mut node = Node::new();
    node.write_node_file(&tests::node::with_threads(&node.default_node_file(), 1));
    node.spawn_by(
        &["valgrind", "--tool=callgrind", "--separate-threads=yes", "--instr-atstart=no"].map(str::to_owned),
    );
    node.wait_ready();
    node.apply(&office_and_carrier(&node, Transport::Udp, 100));
    // One call at a time, so that no two share a commit.
    let calls = || {
        for _ in 0..CALLS {
            let args = LoadArgs {
                callee_listen: Some(callee(&node)),
                calls: 1,
                from: "+31201234567".to_owned(),
                mix: peer::Mix { hold: Duration::from_millis(50), ..peer::Mix::default() },
                to: FAR_NUMBER.to_owned(),
                ..LoadArgs::new(node.sip(), caller(&node))
            };
            assert_eq!(run(&args).expect("the ports are free").completed, 1);
        }
    };
    control(&node, ["-i", "on"]);
    calls();
    let (idle, idle_s) = count(&node, || wait::pass(Duration::from_secs(1)));
    let rounds = [(); 2]
        .map(|()| count(&node, calls))
        .map(|(all, seconds)| (all - idle / idle_s * seconds) / CALLS as f64);
    let each = rounds[0].min(rounds[1]);
    println!("instructions for a call: {rounds:.0?}; idle: {:.0} a second", idle / idle_s);
    assert!(
        (each / RECORDED - 1.0).abs() < TOLERANCE,
        "a call takes {each:.0} instructions, and {RECORDED} are recorded"
    );
}
