//! Builds the test programs and runs a selection of their tests with cargo-nextest. `.config/nextest.toml` has the order.

use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use crate::junit;
use crate::shell::{self, Failure, PROFILE, Run};
use crate::tools::NEXTEST;

/// The targets that tests need. Benches are built only to be linted.
const TARGETS: [&str; 4] = ["--lib", "--bins", "--tests", "--examples"];

/// The exit code of nextest when tests ran and one failed.
const TEST_RUN_FAILED: i32 = 100;

/// Builds all programs and tests, once for each command. It lists them for [`Tests::run`], which then does not wait for a
/// cargo that has locked the build folder.
pub fn build() -> Result<(), Failure> {
    static BUILT: Mutex<bool> = Mutex::new(false);
    let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if *built {
        return Ok(());
    }
    workspace("build").args(TARGETS).args(lints_in_build().then_some("--benches")).run()?;
    let list = with_clippy(nextest("list")?)
        .args(["--cargo-profile", PROFILE, "--workspace", "--cargo-quiet"])
        .args(TARGETS)
        .args(["--list-type", "binaries-only", "--message-format", "json"]);
    let metadata = Run::cargo("metadata").args(["--format-version", "1"]);
    for (run, path) in [(list, binaries()), (metadata, packages())] {
        fs::write(&path, run.read()?).map_err(|error| Failure::File { path, error })?;
    }
    *built = true;
    Ok(())
}

/// Cargo for the whole workspace: another selection of packages would unify features in another way and build the same
/// crates again.
pub fn workspace(subcommand: &str) -> Run {
    let compiler = shell::root().join("crates/xtask/rustc");
    with_clippy(
        Run::cargo(subcommand).args(["--profile", PROFILE, "--workspace"]).env("RUSTC_WRAPPER", compiler),
    )
}

/// Whether the build runs Clippy on each crate.
pub fn lints_in_build() -> bool {
    std::env::var_os("BANYAN_LINT_IN_BUILD").is_some()
}

/// Every cargo that uses the build needs the same wrapper, or it builds the workspace again.
fn with_clippy(run: Run) -> Run {
    if lints_in_build() {
        run.env("RUSTC_WORKSPACE_WRAPPER", shell::root().join("crates/xtask/clippy-rustc"))
    } else {
        run
    }
}

/// A selection of tests.
pub struct Tests {
    /// A profile of `.config/nextest.toml`.
    profile: &'static str,
    /// A filterset of nextest.
    filter: String,
}

impl Tests {
    /// The tests that a filterset selects, under a profile.
    pub fn new(profile: &'static str, filter: impl Into<String>) -> Tests {
        Tests { profile, filter: filter.into() }
    }

    /// Runs them.
    pub fn run(&self) -> Result<(), Failure> {
        self.run_with(|run| run)
    }

    /// The same, with more arguments or variables.
    pub fn run_with(&self, more: impl FnOnce(Run) -> Run) -> Result<(), Failure> {
        let outcome = more(self.command()?).run();
        junit::keep(&shell::root().join("target/nextest").join(self.profile).join("junit.xml"))?;
        outcome
    }

    /// Whether they pass without this variable and fail with it. Prints nothing.
    pub fn fail_with(&self, key: &str, value: &str) -> Result<bool, Failure> {
        Ok(self.command()?.code()? == Some(0)
            && self.command()?.env(key, value).code()? == Some(TEST_RUN_FAILED))
    }

    fn command(&self) -> Result<Run, Failure> {
        build()?;
        Ok(nextest("run")?
            .args(["--binaries-metadata".into(), binaries(), "--cargo-metadata".into(), packages()])
            .args(["--profile", self.profile, "--filterset", &self.filter])
            .env("BANYAN_BIN", shell::banyan()))
    }
}

fn nextest(subcommand: &str) -> Result<Run, Failure> {
    Ok(Run::new(NEXTEST.program()?).args(["nextest", subcommand]))
}

fn binaries() -> PathBuf {
    shell::target().join(PROFILE).join("test-binaries.json")
}

fn packages() -> PathBuf {
    shell::target().join(PROFILE).join("test-packages.json")
}
