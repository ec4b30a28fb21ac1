//! Runs many seeds, each in its own process: only then does the entropy that libraries draw follow from the seed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal as _, Read as _};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, ExitCode, Stdio};

use anstream::println;

use super::arguments::{Arguments, cut_options};
use super::pairs::Pairs;
use super::report;
use crate::Cut;
use crate::branches::WANTED;
use crate::fault::Kind;
use crate::invariants::Exception;

/// A process that runs a seed.
pub(super) struct Running {
    seed: u64,
    child: Child,
}

/// The result of a seed: its output, and whether it passed.
pub(super) struct SeedResult {
    pub(super) seed: u64,
    pub(super) stdout: String,
    pub(super) passed: bool,
}

/// The totals of a sweep.
#[derive(Default)]
struct Totals {
    seeds: u64,
    bad: Vec<u64>,
    /// The seeds of each known failure.
    known: BTreeMap<String, BTreeSet<u64>>,
    calls: u64,
    judged_in_full: u64,
    conversations: u64,
    conversations_in_full: u64,
    not_played: u64,
    pairs: Pairs,
    exceptions: BTreeMap<String, u64>,
    simulated_ms: u64,
    effects: BTreeMap<Kind, (u64, u64)>,
    branches: BTreeMap<String, u64>,
}

impl Totals {
    fn add(&mut self, result: &SeedResult) {
        self.seeds += 1;
        self.calls += report::figure(&result.stdout, "placed");
        self.simulated_ms += report::figure(&result.stdout, "lasted_ms");
        for (kind, times) in report::effects(&result.stdout) {
            let (all, seeds) = self.effects.entry(kind).or_default();
            *all += times;
            *seeds += 1;
        }
        for (branch, times) in report::branches(&result.stdout) {
            *self.branches.entry(branch).or_default() += times;
        }
        self.judged_in_full += report::figure(&result.stdout, "judged_in_full");
        for (exception, calls) in report::exceptions(&result.stdout) {
            *self.exceptions.entry(exception).or_default() += calls;
        }
        for played in report::conversations(&result.stdout) {
            self.pairs.add(&played);
            self.conversations += 1;
        }
        self.not_played += report::figure(&result.stdout, "not_played");
        self.conversations_in_full += report::figure(&result.stdout, "conversations_in_full");
        for name in report::known_failures(&result.stdout) {
            self.known
                .entry(name.to_owned())
                .or_default()
                .insert(result.seed);
        }
        if !result.passed {
            self.bad.push(result.seed);
        }
    }

    fn line(&self) -> String {
        let cpu = cpu_seconds().max(0.001);
        let simulated = self.simulated_ms as f64 / 1_000.0;
        format!(
            "{} seeds, {} calls, {simulated:.0} simulated seconds, {cpu:.0} s of CPU ({:.1} to 1), {} bad",
            self.seeds,
            self.calls,
            simulated / cpu,
            self.bad.len()
        )
    }

    fn table(&self) -> String {
        let mut lines = vec![format!("{:16} {:>9} {:>6}", "fault", "effects", "seeds")];
        for kind in Kind::all() {
            let (times, seeds) = self.effects.get(&kind).copied().unwrap_or_default();
            lines.push(format!("{:16} {times:>9} {seeds:>6}", kind.name()));
        }
        lines.push(format!("\n{:24} {:>9}", "branch of the state", "taken"));
        let wanted = WANTED
            .iter()
            .map(|branch| (*branch, self.branches.get(*branch).copied()));
        let others = self
            .branches
            .iter()
            .map(|(branch, times)| (branch.as_str(), Some(*times)));
        let others =
            others.filter(|(branch, _)| !WANTED.contains(branch) && !branch.starts_with("then"));
        for (branch, times) in wanted.chain(others) {
            let times = times.map_or("never".to_owned(), |times| times.to_string());
            lines.push(format!("{branch:24} {times:>9}"));
        }
        lines.push(format!("\n{:28} {:>9}", "exception", "calls"));
        for name in Exception::ALL.map(Exception::name) {
            lines.push(format!(
                "{name:28} {:>9}",
                self.exceptions.get(name).unwrap_or(&0)
            ));
        }
        lines.join("\n")
    }
}

/// Runs seeds until the first failure, or else all of them, and then prints the coverage.
pub fn sweep(seeds: Range<u64>, arguments: &Arguments, stops_at_failure: bool) -> ExitCode {
    // The time limit is in real time.
    #[expect(
        clippy::disallowed_methods,
        reason = "the runner stands outside the simulated world"
    )]
    let began = std::time::Instant::now();
    let is_out_of_time = || {
        arguments
            .minutes
            .is_some_and(|minutes| began.elapsed().as_secs_f64() > minutes * 60.0)
    };
    let mut totals = Totals::default();
    let mut running = Vec::new();
    let mut remaining = seeds.clone().peekable();
    let shows_progress = std::io::stderr().is_terminal();
    loop {
        let full = running.len() >= arguments.jobs;
        let ends = is_out_of_time()
            || remaining.peek().is_none()
            || (stops_at_failure && !totals.bad.is_empty());
        match (full, ends, running.is_empty()) {
            (_, true, true) => break,
            (false, false, _) => {
                let Some(seed) = remaining.next() else { break };
                match start(seed, &cut_options(&arguments.cut)) {
                    Ok(started) => running.push(started),
                    Err(code) => return code,
                }
            }
            _ => {
                let result = finish(running.remove(0));
                totals.add(&result);
                if shows_progress {
                    eprint!("\r{}   ", totals.line());
                }
            }
        }
    }
    if shows_progress {
        eprintln!();
    }
    println!("seeds {}..{}: {}", seeds.start, seeds.end, totals.line());
    let share = 100.0 * totals.judged_in_full as f64 / totals.calls.max(1) as f64;
    println!(
        "judged in full: {} of {} calls ({share:.1} %), among them {} of {} conversations",
        totals.judged_in_full, totals.calls, totals.conversations_in_full, totals.conversations
    );
    println!(
        "not played: {} conversations, in worlds that keep an older program",
        totals.not_played
    );
    println!("{}", totals.pairs.summary());
    for (name, seeds) in &totals.known {
        println!("known failure {name}: seeds {:?}", Vec::from_iter(seeds));
    }
    if !stops_at_failure {
        println!("{}\n\n{}", totals.table(), totals.pairs.picture());
        println!("{}", totals.pairs.unmet());
        println!("bad: {:?}", totals.bad);
    }
    match totals.bad.first() {
        None => ExitCode::SUCCESS,
        Some(seed) => {
            if stops_at_failure {
                println!("{}", rerun(*seed, &arguments.cut));
            }
            ExitCode::FAILURE
        }
    }
}

/// Starts a seed in a process of its own, with these words on its command line.
pub(super) fn start(seed: u64, words: &[String]) -> Result<Running, ExitCode> {
    let program = program();
    let mut command = Command::new(&program);
    command
        .args(["run", "--digest", "--seed", &seed.to_string()])
        .args(words);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    child.map(|child| Running { seed, child }).map_err(|error| {
        eprintln!("cannot run {}: {error}", program.display());
        ExitCode::from(2)
    })
}

/// Kills a run whose result is no longer needed.
pub(super) fn end(mut running: Running) {
    // It may have ended by itself.
    let _ = running.child.kill();
    let _ = running.child.wait();
}

/// Waits for a run to end.
pub(super) fn finish(mut running: Running) -> SeedResult {
    let mut stdout = String::new();
    let read = running
        .child
        .stdout
        .take()
        .map(|mut out| out.read_to_string(&mut stdout));
    let passed = running.child.wait().is_ok_and(|status| status.success())
        && read.is_some_and(|read| read.is_ok());
    SeedResult {
        seed: running.seed,
        stdout,
        passed,
    }
}

/// Runs a seed to its end in a child process.
pub(super) fn run_seed(seed: u64, cut: &Cut) -> Option<SeedResult> {
    start(seed, &cut_options(cut)).ok().map(finish)
}

/// Reruns a failing seed and returns its full output.
fn rerun(seed: u64, cut: &Cut) -> String {
    let mut command = Command::new(program());
    command
        .args(["run", "--seed", &seed.to_string()])
        .args(cut_options(cut));
    match command.output() {
        Ok(output) => {
            format!(
                "{}{}",
                String::from_utf8_lossy(&output.stdout),
                String::from_utf8_lossy(&output.stderr)
            )
        }
        Err(error) => format!("seed {seed} can't be run again: {error}"),
    }
}

fn program() -> PathBuf {
    std::env::current_exe().unwrap_or_else(|_| "banyan-sim".into())
}

/// The CPU time of this process and of its children that have ended, in seconds (proc(5), stat).
pub(super) fn cpu_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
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
