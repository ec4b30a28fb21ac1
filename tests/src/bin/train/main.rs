//! The training of `cargo xtask package --pgo`: places the calls that an instrumented program learns from.
//!
//! Code that does not run here is compiled as cold, and code that runs most is made fastest. So each kind of call
//! occurs, and plain calls outnumber the others. The peers, their messages and their timing are not those of the bench.
//! Each step checks that it did what it is for, and asserts nothing about speed.

mod audio;
mod signalling;
mod site;

use std::path::PathBuf;
use std::process::ExitCode;

use tests::wait;

use crate::site::Site;

/// What a step does, for the progress lines, and the step. It returns what it has seen.
type Step = (&'static str, fn(&mut Site) -> String);

/// The steps with audio come first, since they read all CDRs. A killed node writes no counters, so the takeover leads.
const STEPS: [Step; 8] = [
    ("a takeover", audio::takeover),
    ("RTP", audio::plain),
    ("recording", audio::recorded),
    ("SRTP", audio::secured),
    ("transcoding", audio::transcoded),
    ("calls over TLS", signalling::over_tls),
    ("calls at the cluster", signalling::at_cluster),
    ("calls at the single node", signalling::at_single_node),
];

fn main() -> ExitCode {
    let Some(counters) = std::env::args_os().nth(1).map(PathBuf::from) else {
        eprintln!("usage: BANYAN_BIN=PROGRAM train FOLDER; the nodes write their counters there");
        return ExitCode::from(2);
    };
    let began = wait::now();
    println!("training: starting a cluster of three nodes, and a single node");
    let mut site = Site::start(&counters);
    for (number, (name, step)) in (1..).zip(STEPS) {
        println!("training {number}/{}: {name}", STEPS.len());
        println!("  {}", step(&mut site));
    }
    site.stop();
    println!("training: done in {} s", began.elapsed().as_secs());
    ExitCode::SUCCESS
}
