//! `cargo xtask`: the commands that build, test and package the project.
//!
//! It builds in seconds (clap and serde_json) and links no part of the product: each stage is a
//! command that a person could type, printed before it runs, with its time after it. What needs
//! our crates lives elsewhere: scenarios and the bench in `tests/`, the callers in `crates/peer`.

mod alerts;
mod asterisk;
mod bench;
mod check;
mod compare;
mod compose;
mod corpus;
mod cpu;
mod demo;
mod ebpf;
mod fuzz;
mod install;
mod junit;
mod lane;
mod lint;
mod museum;
mod nextest;
mod package;
mod packages;
mod reports;
mod requirements;
mod scripts;
mod seeds;
mod shell;
mod source;
mod stages;
mod suite;
mod tools;
mod upgrade;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand, ValueEnum};

use crate::shell::Failure;
use crate::stages::Stages;

/// Builds, tests, measures and packages Banyan.
#[derive(Debug, Parser)]
#[command(
    name = "cargo xtask",
    bin_name = "cargo xtask",
    version,
    arg_required_else_help = true
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Builds the node, starts it on loopback and places calls through it.
    ///
    /// Example: cargo xtask demo --calls 200 --rate 50
    #[command(disable_help_flag = true)]
    Demo {
        /// Passed to `banyan demo` unchanged.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// After each change: an incremental build, format, clippy, unit tests, ladders, a few seeds and scenarios.
    ///
    /// Examples: cargo xtask check, cargo xtask check dialog calls::tls
    Check {
        /// Run these tests instead: those of a crate, or those whose name contains the word.
        filters: Vec<String>,
        #[command(flatten)]
        selection: Selection,
    },
    /// Runs every stage that this machine allows, at its short length. With CI=true, leaving one out is a failure.
    ///
    /// Examples: cargo xtask test --only scenarios, cargo xtask test requirements
    Test {
        /// Runs the tests of this subject instead of the stages, and prints a table.
        #[arg(value_enum)]
        subject: Option<Subject>,
        #[command(flatten)]
        selection: Selection,
    },
    /// Every stage at full length, with long loads, soaks and packages; it takes hours.
    ///
    /// The result of each stage is recorded in target/prove.tsv.
    ///
    /// Examples: cargo xtask prove --only fuzz, cargo xtask prove --resume
    Prove {
        #[command(flatten)]
        selection: Selection,
        /// Skips the stages that have passed on exactly these source files.
        #[arg(long)]
        resume: bool,
        /// Adds stage `corpus`: explain-corpus on this directory.
        #[arg(long, value_name = "DIR")]
        corpus: Option<PathBuf>,
    },
    /// Gives the same inputs to the last release and to this tree, and prints the differences.
    ///
    /// Examples: cargo xtask compare, cargo xtask compare imports calls
    Compare(compare::Options),
    /// One side of `compare`, which starts it in namespaces of its own.
    #[command(hide = true)]
    Observe(compare::Side),
    /// Compares `banyan explain` with the hand-written verdicts for the messages of RFC 4475 and 5118.
    ///
    /// Example: cargo xtask explain-corpus ../corpora
    ExplainCorpus {
        /// A directory with rfc4475/*.dat and rfc5118/*.dat, which are not in the repository.
        #[arg(value_name = "DIR")]
        corpus: PathBuf,
    },
    /// Measures a node beside Debian's Kamailio in one run and prints both columns.
    ///
    /// Example: cargo xtask bench signalling
    #[command(disable_help_flag = true)]
    Bench {
        /// Passed to the bench binary unchanged.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Runs fuzz targets, each for some seconds.
    ///
    /// Example: cargo xtask fuzz --seconds 300 message framer
    Fuzz {
        /// Seconds for each target.
        #[arg(long, default_value_t = 20)]
        seconds: u32,
        /// The fuzz targets. Default: all.
        targets: Vec<String>,
    },
    /// Plants one bug after the other, and prints the seed or the test that catches each.
    ///
    /// Examples: cargo xtask museum cseq lease, cargo xtask museum --budget 10m
    Museum(museum::Options),
    /// Builds packages in target/package: .deb, .rpm and an OCI image.
    ///
    /// Examples: cargo xtask package, cargo xtask package deb, cargo xtask package --pgo
    Package {
        /// The kinds of packages. Default: all.
        #[arg(value_enum)]
        kinds: Vec<package::Kind>,
        /// Pack this program instead of building one.
        #[arg(long, value_name = "FILE")]
        program: Option<PathBuf>,
        /// Optimise the program with a profile, as for a release. Without a file, trains a new one.
        #[arg(
            long,
            value_name = "PROFILE",
            require_equals = true,
            conflicts_with = "program"
        )]
        pgo: Option<Option<PathBuf>>,
    },
    /// Runs the demo with its sample traffic, and saves the manual's picture of the console.
    ///
    /// Example: cargo xtask screenshot
    Screenshot {
        /// The minutes of traffic in the charts.
        #[arg(long, default_value_t = 10)]
        minutes: u32,
    },
    /// Compiles the relay's eBPF program after a change of its source.
    ///
    /// Example: cargo xtask ebpf
    Ebpf,
    /// Runs the static checks: format, clippy, documentation, dependency policy and scripts.
    ///
    /// Example: cargo xtask lint
    Lint,
}

/// A subject of tests.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Subject {
    /// The providers' requirements, number by number (tests/requirements.table).
    Requirements,
}

/// Which stages of a suite to run.
#[derive(Debug, clap::Args)]
struct Selection {
    /// Only these stages (repeatable).
    #[arg(long, value_name = "STAGE")]
    only: Vec<String>,
    /// All but these stages (repeatable).
    #[arg(long, value_name = "STAGE")]
    skip: Vec<String>,
    /// Prints the names of the stages and exits.
    #[arg(long)]
    list: bool,
}

fn main() -> ExitCode {
    let outcome = match Arguments::parse().command {
        Command::Demo { arguments } => demo::run(&arguments),
        Command::Check { filters, selection } => {
            let stages = check::stages(&filters, &selection.skip);
            run_suite(stages, selection, Stages::run)
        }
        Command::Test {
            subject: Some(Subject::Requirements),
            ..
        } => requirements::run(),
        Command::Test {
            subject: None,
            selection,
        } => run_suite(
            suite::stages(suite::Length::Test, None),
            selection,
            Stages::run,
        ),
        Command::Prove {
            selection,
            resume,
            corpus,
        } => run_suite(
            suite::stages(suite::Length::Prove, corpus),
            selection,
            |stages| stages.run_recorded(resume),
        ),
        Command::Compare(options) => compare::run(&options),
        Command::Observe(side) => side.observe(),
        Command::ExplainCorpus { corpus } => corpus::run(&corpus),
        Command::Bench { arguments } => bench::run(&arguments),
        Command::Fuzz { seconds, targets } => fuzz::run(seconds, &targets),
        Command::Museum(options) => museum::run(&options),
        Command::Package {
            kinds,
            pgo: Some(profile),
            ..
        } => package::run_with_pgo(&kinds, profile.as_deref()),
        Command::Package {
            kinds,
            program,
            pgo: None,
        } => package::run(&kinds, program),
        Command::Screenshot { minutes } => demo::screenshot(minutes),
        Command::Ebpf => ebpf::build(),
        Command::Lint => lint::run(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        // The command has already printed its error. Pass on its exit code (1, 2 or 3) for scripts.
        Err(Failure::Ended {
            code: Some(code),
            quiet: true,
            ..
        }) => ExitCode::from(u8::try_from(code).unwrap_or(1)),
        Err(Failure::Reported) => ExitCode::FAILURE,
        Err(failure) => {
            eprintln!("\ncargo xtask: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn run_suite(
    stages: Stages,
    selection: Selection,
    run: impl FnOnce(Stages) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if selection.list {
        stages.print_names();
        return Ok(());
    }
    run(stages.select(&selection.only, &selection.skip)?)
}
