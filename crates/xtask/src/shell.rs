//! Runs external commands and reports their failures.

use std::cell::RefCell;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use crate::cpu;

/// One command to run at the root of the repository.
#[derive(Debug)]
pub struct Run {
    program: OsString,
    arguments: Vec<OsString>,
    environment: Vec<(OsString, OsString)>,
    quiet_failure: bool,
}

impl Run {
    /// A command by name or path.
    pub fn new(program: impl AsRef<OsStr>) -> Self {
        Self {
            program: program.as_ref().to_owned(),
            arguments: Vec::new(),
            environment: Vec::new(),
            quiet_failure: false,
        }
    }

    /// The cargo that started us, so that a chosen toolchain stays chosen.
    pub fn cargo(subcommand: &str) -> Self {
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        Self::new(cargo).args([subcommand])
    }

    /// Appends arguments.
    pub fn args<I: IntoIterator<Item = S>, S: AsRef<OsStr>>(mut self, arguments: I) -> Self {
        self.arguments
            .extend(arguments.into_iter().map(|a| a.as_ref().to_owned()));
        self
    }

    /// Sets one variable for the command.
    pub fn env(mut self, key: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Self {
        self.environment
            .push((key.as_ref().to_owned(), value.as_ref().to_owned()));
        self
    }

    /// Sends the command SIGTERM after `limit`. Its exit code is then [`TIMED_OUT`].
    pub fn with_timeout(self, limit: Duration) -> Self {
        // Zero would disable the timeout. With `--foreground`, Ctrl-C still reaches the command.
        let seconds = format!("{:.3}", limit.as_secs_f64().max(0.001));
        let mut arguments = vec!["--foreground".into(), seconds.into(), self.program];
        arguments.extend(self.arguments);
        Self {
            program: "timeout".into(),
            arguments,
            ..self
        }
    }

    /// Passes on the command's exit code when it fails, without an error message of ours.
    pub fn reports_own_errors(mut self) -> Self {
        self.quiet_failure = true;
        self
    }

    /// Prints the command, runs it with our own input and output, and waits.
    ///
    /// # Errors
    /// When it can't be started or ends with anything but 0.
    pub fn run(&self) -> Result<(), Failure> {
        note(&format!("$ {}", self.line()));
        let mut command = self.command();
        let status = match Background::output().zip(Background::output()) {
            Some((output, errors)) => {
                command.stdin(Stdio::null()).stdout(output).stderr(errors);
                command.spawn().and_then(cpu::wait_in_background)
            }
            None => command.status(),
        };
        self.check_status(status.map_err(|error| self.spawn_failure(error))?)
    }

    /// Runs the command and returns what it wrote to standard output; its errors go to ours.
    ///
    /// # Errors
    /// When it can't be started or ends with anything but 0.
    pub fn read(&self) -> Result<String, Failure> {
        let output = self
            .command()
            .stderr(Stdio::inherit())
            .output()
            .map_err(|error| self.spawn_failure(error))?;
        self.check_status(output.status)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs the command without any output, and returns its exit code.
    ///
    /// # Errors
    /// When it can't be started.
    pub fn code(&self) -> Result<Option<i32>, Failure> {
        let output = self
            .command()
            .output()
            .map_err(|error| self.spawn_failure(error))?;
        Ok(output.status.code())
    }

    /// Builds the [`Command`].
    pub fn command(&self) -> Command {
        let is_idle = BACKGROUND
            .with_borrow(|background| matches!(background, Some(Background { is_idle: true, .. })));
        let mut command = Command::new(if is_idle {
            OsStr::new("chrt")
        } else {
            &self.program
        });
        if is_idle {
            command.args(["--idle", "0"]).arg(&self.program);
        }
        command.args(&self.arguments).current_dir(root());
        // Remove the variables that our parent cargo set for this package. Build scripts read them (ring's does), so a
        // nested cargo would rebuild what a directly started one has built.
        let is_package_variable = |key: &OsStr| {
            CARGO_PACKAGE_PREFIXES
                .iter()
                .any(|prefix| key.to_string_lossy().starts_with(prefix))
        };
        for (key, _) in std::env::vars_os() {
            if is_package_variable(&key) {
                command.env_remove(key);
            }
        }
        command.envs(self.environment.iter().map(|(key, value)| (key, value)));
        command
    }

    /// The command as a person would type it.
    pub fn line(&self) -> String {
        let program = Path::new(&self.program);
        // `cargo` reads better than the path of the toolchain's copy.
        let shown = if program.file_name() == Some(OsStr::new("cargo")) {
            "cargo".into()
        } else {
            program.to_string_lossy()
        };
        let mut line = String::new();
        for (key, value) in &self.environment {
            line.push_str(&format!(
                "{}={} ",
                key.to_string_lossy(),
                quoted(&value.to_string_lossy())
            ));
        }
        line.push_str(&shown);
        for argument in &self.arguments {
            line.push(' ');
            line.push_str(&quoted(&argument.to_string_lossy()));
        }
        line
    }

    /// Fails unless the command ended with 0.
    pub fn check_status(&self, status: ExitStatus) -> Result<(), Failure> {
        if status.success() {
            return Ok(());
        }
        Err(Failure::Ended {
            line: self.line(),
            status: status.to_string(),
            code: status.code(),
            quiet: self.quiet_failure,
        })
    }

    /// The failure of a command that could not be started.
    pub fn spawn_failure(&self, error: io::Error) -> Failure {
        Failure::Spawn {
            line: self.line(),
            error,
        }
    }
}

/// The log and the priority of a background stage's commands.
#[derive(Debug)]
pub struct Background {
    /// Gets their output.
    pub log: File,
    /// Whether they get only the CPU time that nothing else wants.
    pub is_idle: bool,
}

impl Background {
    /// Applies to every command that this thread runs from now on.
    pub fn enter(self) {
        BACKGROUND.set(Some(self));
    }

    fn output() -> Option<File> {
        BACKGROUND.with_borrow(|background| background.as_ref()?.log.try_clone().ok())
    }
}

thread_local! {
    static BACKGROUND: RefCell<Option<Background>> = const { RefCell::new(None) };
}

/// Prints a line of the current stage: into its log, if it runs in the background.
pub fn note(line: &str) {
    match Background::output() {
        // A log that can't be written shows in the next command.
        Some(mut log) => {
            let _ = writeln!(log, "   {line}");
        }
        None => println!("   {line}"),
    }
}

/// Why a stage did not succeed.
#[derive(Debug)]
pub enum Failure {
    /// The command could not be started.
    Spawn { line: String, error: io::Error },
    /// The command ran and failed.
    Ended {
        line: String,
        status: String,
        code: Option<i32>,
        quiet: bool,
    },
    /// A file of the repository could not be read or written.
    File { path: PathBuf, error: io::Error },
    /// A program that the stage needs is missing, and what to do about it.
    Missing {
        programs: Vec<&'static str>,
        remedy: String,
    },
    /// A name on the command line that we do not know.
    Unknown {
        what: &'static str,
        name: String,
        known: Vec<String>,
    },
    /// A fuzz target found an input that breaks the code.
    Fuzz { target: String, replay: String },
    /// Requirements without a test that succeeds; the table has been printed.
    Unmet { numbers: String },
    /// Planted bugs that nothing caught.
    Missed { bugs: String },
    /// A step that a comparison depends on has failed.
    Precondition { step: String, result: String },
    /// The differences from a release are not the intended ones; they have been printed.
    Differences { unlisted: usize, unused: usize },
    /// A filter that selects no planted bug.
    NoBugs { filter: String },
    /// A filter that selects no test.
    NoTests { filter: String },
    /// Tests ran, and at least one failed.
    Tests { profile: &'static str },
    /// A profile-guided build is not possible, and what to do about it.
    Pgo(String),
    /// The build has already failed during this command.
    EarlierBuild,
    /// Several independent steps failed.
    Several(Vec<Failure>),
    /// Stages failed; the summary has been printed.
    Reported,
}

impl Failure {
    /// For `map_err`: turns an I/O error into a failure that names the file.
    pub fn file(path: &Path) -> impl FnOnce(io::Error) -> Failure {
        move |error| Failure::File {
            path: path.to_owned(),
            error,
        }
    }

    /// Combines the results of independent steps. Unlike `collect`, it continues after a failure.
    pub fn combine(results: impl IntoIterator<Item = Result<(), Failure>>) -> Result<(), Failure> {
        let mut failures: Vec<Failure> = results.into_iter().filter_map(Result::err).collect();
        failures.dedup_by(|later, _| matches!(later, Self::EarlierBuild));
        match failures.len() {
            0 => Ok(()),
            1 => Err(failures.remove(0)),
            _ => Err(Self::Several(failures)),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Spawn { line, error } => write!(f, "`{line}` could not be started: {error}"),
            Self::Ended { line, status, .. } => write!(f, "`{line}` ended with {status}"),
            Self::File { path, error } => write!(f, "{}: {error}", path.display()),
            Self::Missing { programs, remedy } => {
                write!(f, "not found: {}. {remedy}", programs.join(", "))
            }
            Self::Unknown { what, name, known } => {
                write!(f, "unknown {what} `{name}`; expected: {}", known.join(", "))
            }
            Self::Fuzz { target, replay } => {
                write!(
                    f,
                    "fuzz target {target} found a crashing input; replay it with `{replay}`"
                )
            }
            Self::Unmet { numbers } => {
                write!(
                    f,
                    "requirements have no passing test: {numbers}; see the table above"
                )
            }
            Self::Missed { bugs } => write!(
                f,
                "planted bugs were missed; rerun: cargo xtask museum {bugs}"
            ),
            Self::Precondition { step, result } => write!(f, "{step} failed: {result}"),
            Self::Differences { unlisted, unused } => write!(
                f,
                "{unlisted} differences are not listed as intended, and {unused} listed ones did not occur"
            ),
            Self::NoBugs { filter } => {
                write!(
                    f,
                    "no planted bug has `{filter}` in its name; `target/{PROFILE}/banyan-sim plants` lists them"
                )
            }
            Self::NoTests { filter } => {
                write!(
                    f,
                    "no test matches `{filter}`; give a crate or a part of a test's name"
                )
            }
            Self::Tests { profile } => write!(f, "tests failed (nextest profile `{profile}`)"),
            Self::Pgo(why) => f.write_str(why),
            Self::EarlierBuild => f.write_str("the build has already failed"),
            Self::Several(failures) => {
                let lines: Vec<String> = failures.iter().map(Failure::to_string).collect();
                f.write_str(&lines.join("\n"))
            }
            Self::Reported => f.write_str("stages failed"),
        }
    }
}

/// The root of the repository: two folders above the manifest directory that `cargo run` sets.
pub fn root() -> PathBuf {
    let manifest =
        std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    let manifest = PathBuf::from(manifest);
    manifest
        .ancestors()
        .nth(2)
        .map_or_else(|| PathBuf::from("."), Path::to_path_buf)
}

/// The folder of the crate of this name, if there is one.
pub fn crate_folder(name: &str) -> Option<PathBuf> {
    [root().join("crates").join(name), root().join(name)]
        .into_iter()
        .find(|folder| folder.join("Cargo.toml").is_file())
}

/// Cargo's target directory.
pub fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| root().join("target"), |dir| root().join(dir))
}

/// The folder of the Rust toolchain.
pub fn sysroot() -> Result<PathBuf, Failure> {
    let line = Run::new("rustc").args(["--print", "sysroot"]).read()?;
    Ok(line.trim().into())
}

/// The node's binary in the profile that demo, tests and simulation share.
pub fn banyan() -> PathBuf {
    target().join(PROFILE).join("banyan")
}

/// The number of available cores.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Whether a program can be found in the search path (and where Debian keeps its daemons).
pub fn exists(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin".into()])
        .any(|dir| dir.join(program).is_file())
}

/// The current time.
#[allow(clippy::disallowed_methods, reason = "a build tool measures real time")]
pub fn now() -> Instant {
    Instant::now()
}

/// A word as it is typed in a shell.
pub fn quoted(word: &str) -> String {
    if word.is_empty() || word.contains([' ', '*', '$', ';', '\'']) {
        format!("'{}'", word.replace('\'', "'\\''"))
    } else {
        word.to_owned()
    }
}

/// Prefixes of the package variables that cargo sets for a program.
const CARGO_PACKAGE_PREFIXES: [&str; 2] = ["CARGO_MANIFEST_", "CARGO_PKG_"];

/// The exit code of timeout(1) when it has ended its command.
pub const TIMED_OUT: i32 = 124;

/// One profile for everything that runs: nothing is built twice.
pub const PROFILE: &str = "ci";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_can_be_pasted_into_a_shell() {
        let run = Run::new("prog").args(["a b", "c"]).env("K", "v w");
        assert_eq!(run.line(), "K='v w' prog 'a b' c");
    }

    #[test]
    fn a_command_does_not_inherit_our_package_variables() {
        assert!(
            std::env::var_os("CARGO_PKG_NAME").is_some(),
            "cargo sets it for tests"
        );
        let variables = Run::new("env").read().expect("env runs");
        assert!(
            variables.contains("PATH=") && !variables.contains("CARGO_PKG_"),
            "{variables}"
        );
    }

    #[test]
    fn a_failed_command_names_itself_and_its_status() {
        let failure = Run::new("false").run().expect_err("false fails");
        assert_eq!(failure.to_string(), "`false` ended with exit status: 1");
    }

    #[test]
    fn a_command_in_the_background_writes_into_its_log_at_idle_priority() {
        let path = std::env::temp_dir().join(format!("banyan-xtask-{}", std::process::id()));
        let background = Background {
            log: File::create(&path).expect("a file"),
            is_idle: true,
        };
        let run = move || {
            background.enter();
            Run::new("sh").args(["-c", "chrt --pid $$ >&2"]).run()
        };
        std::thread::spawn(run)
            .join()
            .expect("no panic")
            .expect("chrt runs");
        let log = std::fs::read_to_string(&path).expect("the log");
        std::fs::remove_file(&path).expect("it is ours");
        assert!(
            log.starts_with("   $ sh -c") && log.contains("SCHED_IDLE"),
            "{log}"
        );
    }

    #[test]
    fn combined_steps_all_run_and_all_failures_are_kept() {
        let steps = ["exit 1", "exit 0", "exit 2"]
            .iter()
            .map(|script| Run::new("sh").args(["-c", script]).run());
        assert_eq!(
            Failure::combine(steps)
                .expect_err("two steps fail")
                .to_string(),
            "`sh -c 'exit 1'` ended with exit status: 1\n`sh -c 'exit 2'` ended with exit status: 2"
        );
    }

    #[test]
    fn a_timeout_of_zero_ends_the_command_too() {
        let run = Run::new("sleep").args(["600"]).with_timeout(Duration::ZERO);
        assert_eq!(run.code().expect("timeout runs"), Some(TIMED_OUT));
    }

    #[test]
    fn a_missing_command_is_a_failure_and_not_a_panic() {
        let failure = Run::new("/nowhere/at-all").run().expect_err("no such file");
        assert!(
            failure
                .to_string()
                .starts_with("`/nowhere/at-all` could not be started"),
            "{failure}"
        );
    }
}
