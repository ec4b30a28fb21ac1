//! The command line of the simulation. `banyan-sim` without arguments prints its usage.

use std::process::ExitCode;

/// The allocator of `banyan`, which is faster than the C library's with the small blocks of calls.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    simulation::runner::main(&words)
}
