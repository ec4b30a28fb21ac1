//! `banyan-sim sweep` and `coverage`: many seeds, with their totals and their kinds of failure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anstream::{print, println};

use super::arguments::Arguments;
use super::children::{self, Outcome, cpu_seconds, program};
use super::groups::Groups;
use super::pairs::Pairs;
use super::progress::Progress;
use super::report;
use crate::checks::branches::WANTED;
use crate::world::fault::{Exception, Kind};
use crate::{Cut, Plan};

/// The totals of a sweep.
#[derive(Default)]
struct Totals {
    seeds: u64,
    /// The CPU time of each world, with its seed.
    cpu_s: Vec<(f64, u64)>,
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
    fn add(&mut self, seed: u64, result: &Outcome) {
        self.cpu_s.push((result.cpu_s, seed));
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
            self.known.entry(name.to_owned()).or_default().insert(seed);
        }
        if !result.passed {
            self.bad.push(seed);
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

    fn cpu_s_mean(&self) -> f64 {
        let all: f64 = self.cpu_s.iter().map(|(cpu_s, _)| cpu_s).sum();
        all / self.seeds.max(1) as f64
    }

    fn cpu_line(&self) -> Option<String> {
        let mut sorted = self.cpu_s.clone();
        sorted.sort_by(|left, right| left.0.total_cmp(&right.0));
        let (median, _) = sorted.get(sorted.len() / 2)?;
        let (max, seed) = sorted.last()?;
        Some(format!(
            "CPU time of a world: mean {:.2} s, median {median:.2} s, at most {max:.2} s (seed {seed})",
            self.cpu_s_mean()
        ))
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

/// Runs the seeds. Without `shows_coverage` or `--keep-going`, it stops at the first failure.
pub fn sweep(seeds: Range<u64>, arguments: &Arguments, shows_coverage: bool) -> ExitCode {
    let stops_at_failure = !shows_coverage && !arguments.keep_going;
    let mut progress = Progress::start();
    let is_out_of_time = progress.time_limit(arguments.minutes);
    let options = arguments.cut.options();
    let worlds = seeds
        .clone()
        .take_while(|_| !is_out_of_time())
        .map(|seed| (seed, children::world(seed, &options)));
    let mut totals = Totals::default();
    let mut groups = Groups::default();
    for result in children::in_order(arguments.jobs, worlds) {
        let (seed, outcome) = match result {
            Ok(ended) => ended,
            Err(code) => return code,
        };
        totals.add(seed, &outcome);
        progress.clear();
        if !stops_at_failure {
            group_failures(&mut groups, seed, &outcome, arguments);
        } else if !outcome.passed {
            break;
        }
        progress.show(&format!(
            "{} of {} worlds, {} bad, {:.2} s of CPU each",
            totals.seeds,
            seeds.end - seeds.start,
            totals.bad.len(),
            totals.cpu_s_mean()
        ));
    }
    progress.clear();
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
    if shows_coverage {
        println!("{}\n\n{}", totals.table(), totals.pairs.picture());
        println!("{}", totals.pairs.unmet());
    }
    if let Some(line) = totals.cpu_line() {
        println!("{line}");
    }
    if !stops_at_failure {
        print!("{groups}");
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

/// Adds a world to its groups. The first of a kind is reported and saved at once, so that tracing need not wait.
fn group_failures(groups: &mut Groups, seed: u64, outcome: &Outcome, arguments: &Arguments) {
    let new = groups.add(seed, outcome);
    if new.is_empty() {
        return;
    }
    for kind in &new {
        eprintln!("seed {seed}: {kind}");
    }
    let folder = match &arguments.save {
        Some(folder) => PathBuf::from(folder),
        None => program().with_file_name("failures"),
    };
    let file = folder.join(format!("{seed}.toml"));
    let mut stored = super::with_planted_bug(Plan::of(seed, &arguments.cut));
    stored.about = new.join("\n");
    let saved = std::fs::create_dir_all(&folder)
        .map_err(Into::into)
        .and_then(|()| stored.write(&file));
    match saved {
        Ok(()) => groups.set_plan(seed, &file),
        Err(error) => eprintln!(
            "cannot write {}: {error}; --save names another folder",
            file.display()
        ),
    }
}

/// Reruns a failing seed and returns its full output.
fn rerun(seed: u64, cut: &Cut) -> String {
    let mut command = Command::new(program());
    command
        .args(["run", "--seed", &seed.to_string()])
        .args(cut.options());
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
