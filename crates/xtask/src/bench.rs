//! `cargo xtask bench`: builds the node and the bench, and runs the bench.

use crate::packages;
use crate::shell::{self, Failure, Run};

/// Runs the bench on the program that `BANYAN_BIN` names, or else on one that it builds as packages are built.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    packages::bench()?;
    let program = match std::env::var_os("BANYAN_BIN") {
        Some(program) => program.into(),
        None => {
            Run::cargo("build")
                .args(["--profile", "dist", "--package", "banyan"])
                .run()?;
            shell::target().join("dist/banyan")
        }
    };
    Run::cargo("build")
        .args(["--release", "--package", "tests", "--bin", "bench"])
        .run()?;
    Run::new(shell::target().join("release/bench"))
        .args(arguments)
        .env("BANYAN_BIN", program)
        .reports_own_errors()
        .run()
}
