//! Runs worlds in parallel, each in its own process: only then does the entropy that libraries draw follow from the seed.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::PathBuf;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{self, Receiver, Sender};

use super::report::abort;

/// The result of a child process.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) stdout: String,
    pub(super) passed: bool,
    pub(super) cpu_s: f64,
}

/// Runs this program with each command line, `jobs` at a time, and yields the outcomes with their tags.
///
/// They come in the given order, so that nothing depends on `jobs`. Dropping the iterator kills the remaining children.
/// An error means that a child could not be started, and has been printed.
pub(super) fn in_order<T>(
    jobs: usize,
    worlds: impl IntoIterator<Item = (T, Vec<String>)>,
) -> impl Iterator<Item = Result<(T, Outcome), ExitCode>> {
    let mut waiting = worlds.into_iter().enumerate().fuse();
    let mut children = Children::new();
    let mut ended = BTreeMap::new();
    let mut next = 0;
    std::iter::from_fn(move || {
        loop {
            if let Some(result) = ended.remove(&next) {
                next += 1;
                return Some(Ok(result));
            }
            while children.running.len() < jobs
                && let Some((index, (tag, words))) = waiting.next()
            {
                if let Err(code) = children.start(index, tag, &words) {
                    return Some(Err(code));
                }
            }
            let (index, result) = children.wait_for_any()?;
            ended.insert(index, result);
        }
    })
}

/// Runs this program once.
pub(super) fn run(words: Vec<String>) -> Result<Outcome, ExitCode> {
    let ((), outcome) = in_order(1, [((), words)])
        .next()
        .expect("each command line has an outcome")?;
    Ok(outcome)
}

/// The command line that plays a seed with these options, and prints only its report.
pub(super) fn world(seed: u64, options: &[String]) -> Vec<String> {
    let command = ["run", "--digest", "--seed", &seed.to_string()].map(str::to_owned);
    [&command[..], options].concat()
}

/// The path of this program.
pub(super) fn program() -> PathBuf {
    // The first answer is kept, because the path gets a suffix when a build replaces the file.
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| std::env::current_exe().unwrap_or_else(|_| "banyan-sim".into()))
        .clone()
}

/// The CPU time of this process and of its children that have ended, in seconds.
pub(super) fn cpu_seconds() -> f64 {
    cpu_seconds_of("self")
}

/// The running children, by their index.
struct Children<T> {
    running: BTreeMap<usize, (T, Child)>,
    /// Each child has a thread that reads its output to the end, and sends it here.
    sender: Sender<(usize, String)>,
    outputs: Receiver<(usize, String)>,
}

impl<T> Children<T> {
    fn new() -> Self {
        let (sender, outputs) = mpsc::channel();
        Children {
            running: BTreeMap::new(),
            sender,
            outputs,
        }
    }

    fn start(&mut self, index: usize, tag: T, words: &[String]) -> Result<(), ExitCode> {
        let mut child = Command::new(program())
            .args(words)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| abort(&format!("cannot run {}: {error}", program().display())))?;
        let mut stdout = child.stdout.take().expect("it is piped");
        let sender = self.sender.clone();
        std::thread::spawn(move || {
            let mut bytes = Vec::new();
            // The exit status decides about the run, and nobody waits for the output of a killed child.
            let _ = stdout.read_to_end(&mut bytes);
            let _ = sender.send((index, String::from_utf8_lossy(&bytes).into_owned()));
        });
        self.running.insert(index, (tag, child));
        Ok(())
    }

    /// Waits for the next child to end. `None` if none is running.
    fn wait_for_any(&mut self) -> Option<(usize, (T, Outcome))> {
        if self.running.is_empty() {
            return None;
        }
        let (index, stdout) = self.outputs.recv().expect("a sender is kept");
        let (tag, mut child) = self.running.remove(&index).expect("a child ends once");
        // The kernel keeps a child's times until it is waited for.
        let cpu_s = cpu_seconds_of(&child.id().to_string());
        let outcome = Outcome {
            stdout,
            passed: child.wait().is_ok_and(|status| status.success()),
            cpu_s,
        };
        Some((index, (tag, outcome)))
    }
}

impl<T> Drop for Children<T> {
    fn drop(&mut self) {
        for (_, child) in self.running.values_mut() {
            // It may have ended by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Reads the times of proc(5), stat.
fn cpu_seconds_of(process: &str) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // The second field, a name in brackets, may hold spaces; of the rest the 12th to 15th are the times.
    let rest = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks: u64 = rest
        .split_whitespace()
        .skip(11)
        .take(4)
        .filter_map(|field| field.parse::<u64>().ok())
        .sum();
    ticks as f64 / TICKS_PER_SECOND
}

const TICKS_PER_SECOND: f64 = 100.0;
