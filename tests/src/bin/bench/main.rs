//! The bench (`cargo xtask bench`): one node beside Debian's Kamailio, in one run, on the same two cores.
//!
//! The subject is pinned to core 0 and the generator to core 1, both under `chrt -f 10` where permitted. Every figure
//! is the median of its rounds. This is not a test: no figure fails a build.

mod capacity;
mod centre;
mod counts;
mod figures;
mod generator;
mod load;
mod overload;
mod recorded;
mod records;
mod report;
mod rtp;
mod scale;
mod signalling;
mod subject;
mod system;
mod tables;

use std::io;
use std::process::ExitCode;

use thiserror::Error;

/// Why the bench could not measure.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BenchError {
    /// A system operation failed.
    #[error("{what}: {error}")]
    System {
        /// The operation.
        what: &'static str,
        /// The underlying error.
        error: io::Error,
    },
    /// The data directory is in memory, where fdatasync costs nothing.
    #[error(
        "{0} is on tmpfs, where fdatasync is free and the results are meaningless; set TMPDIR to a directory on a disk"
    )]
    Memory(String),
    /// The subject did not come up.
    #[error("{name} did not start: {output}")]
    NotStarted {
        /// The subject's name.
        name: &'static str,
        /// The end of its output.
        output: String,
    },
    /// The generator printed nothing that can be read.
    #[error("the generator failed: {0}")]
    Generator(String),
    /// Calls have failed, or lack their recording.
    #[error(
        "{0} calls have failed or lack one file of the right length; the first are named above"
    )]
    WrongCalls(usize),
    /// Calls were lost in a run whose figures need all of them.
    #[error(
        "{lost} calls were lost at {rate}/s; use an optimised program on an idle machine, or a lower rate"
    )]
    LostCalls {
        /// Their number.
        lost: u64,
        /// Calls a second.
        rate: f64,
    },
    /// The command line is invalid.
    #[error("{0}\n{USAGE}")]
    Usage(String),
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words.as_slice() {
        ["generate", rest @ ..] => generator::main(rest),
        ["flood", rest @ ..] => overload::main(rest),
        ["rtp", rest @ ..] => rtp::Options::parse(rest).and_then(|options| rtp::run(&options)),
        ["kernel", rest @ ..] => {
            rtp::Options::parse(rest).and_then(|options| rtp::kernel::run(&options))
        }
        ["rtp-generate", rest @ ..] => rtp::role(rtp::generator::main(rest)),
        ["rtp-relay", rest @ ..] => rtp::role(rtp::relay::main(rest)),
        ["--help" | "-h"] => {
            println!("{USAGE}");
            Ok(())
        }
        ["records", rest @ ..] => {
            records::Options::parse(rest).and_then(|options| records::run(&options))
        }
        ["recorded", rest @ ..] => {
            recorded::Options::parse(rest).and_then(|options| recorded::run(&options))
        }
        ["scale", rest @ ..] => {
            scale::Options::parse(rest).and_then(|options| scale::run(&options))
        }
        ["capacity", rest @ ..] => {
            capacity::Options::parse(rest).and_then(|options| capacity::run(&options))
        }
        ["centre", rest @ ..] => {
            centre::Options::parse(rest).and_then(|options| centre::run(&options))
        }
        ["counts", rest @ ..] => {
            counts::Options::parse(rest).and_then(|options| counts::run(&options))
        }
        ["tables", rest @ ..] => tables::run(rest),
        ["anchored", rest @ ..] => {
            signalling::Settings::anchored(rest).and_then(|settings| signalling::run(&settings))
        }
        ["cluster", rest @ ..] => {
            signalling::Settings::cluster(rest).and_then(|settings| signalling::run(&settings))
        }
        ["signalling", rest @ ..] | rest => {
            signalling::Settings::parse(rest).and_then(|settings| signalling::run(&settings))
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error}");
            ExitCode::FAILURE
        }
    }
}

const USAGE: &str = "usage: cargo xtask bench                measures everything
       cargo xtask bench counts [--rate 500] [--warm-up 35] [--only direct|anchored] [--save FOLDER | --from FOLDER]
       cargo xtask bench signalling [--rates 500,2000] [--seconds 8] [--rounds 3] [--warm-up 35]
                                    [--parts cost,maximum,memory,overload] [--only banyan|kamailio] [--beside PROGRAM]
       cargo xtask bench anchored [--rates 500,2000] [--seconds 8] [--rounds 3] [--warm-up 35] [--beside PROGRAM]
       cargo xtask bench cluster [--rates 500,2000] [--seconds 8] [--rounds 3] [--warm-up 35]
                                 [--only cluster|kamailio] [--beside PROGRAM]
       cargo xtask bench scale [--parts nodes,cores,held] [--rates 300,1000] [--seconds 8] [--rounds 3]
                               [--held 100000] [--shard-size 3] [--beside PROGRAM]
       cargo xtask bench capacity [--nodes 1,3,6] [--spread nodes|off] [--quota-us 1000] [--relay-percent 95]
                                  [--ramp 20] [--ring 1] [--seconds 20] [--rounds 3]
       cargo xtask bench centre [--parts nodes,queue,media] [--rate 30] [--seconds 10] [--rounds 3] [--beside PROGRAM]
           [--clusters three,nine,shards] [--recording on|off] [--kinds waiting,g722,opus,recorded,siprec,bot,plain]
       cargo xtask bench tables [--divisors 10,1]
       cargo xtask bench rtp [--srtp] [--calls 200,500] [--rounds 3] [--seconds 5]
       cargo xtask bench kernel [--calls 200,500] [--rounds 3] [--seconds 5]
       cargo xtask bench records [--count 1000000] [--readers 100] [--rate 200] [--seconds 10]
       cargo xtask bench recorded [--calls 300] [--seconds 180] [--nodes 3]
example: cargo xtask bench signalling --parts cost --rounds 5";
