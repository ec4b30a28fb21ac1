//! The bench of recorded calls (`cargo xtask bench recorded`): their backlog, their requests to S3, the threads that they need,
//! and their effect on Raft.
//!
//! All calls go to node 1, and nothing is pinned. A run has a steady state of a third of a call's length, in which a call begins
//! whenever one ends. The remaining calls are then ended.

mod s3;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::time::Duration;

use tempfile::NamedTempFile;
use tests::node::Node;
use tests::process::Process;
use tests::record::Record;
use tests::tone_calls::{Addresses, Outcome, ToneCalls};
use tests::trio::{Setup, Trio};
use tests::{http, metrics, wait};

use crate::figures::{Syncs, median};
use crate::{BenchError, system};
use s3::{MockS3, Requests};

/// Options of the bench.
#[derive(Clone, Debug)]
pub struct Options {
    /// The calls at once.
    calls: u32,
    /// The length of each.
    seconds: u32,
    nodes: u8,
}

impl Options {
    /// Reads the command line.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn parse(words: &[&str]) -> Result<Options, BenchError> {
        let mut options = Options {
            calls: 300,
            seconds: 180,
            nodes: 3,
        };
        let invalid = || BenchError::Usage(format!("invalid arguments: `{}`", words.join(" ")));
        for pair in words.chunks(2) {
            match pair {
                ["--calls", value] => options.calls = value.parse().map_err(|_| invalid())?,
                ["--seconds", value] => options.seconds = value.parse().map_err(|_| invalid())?,
                ["--nodes", value] => options.nodes = value.parse().map_err(|_| invalid())?,
                _ => return Err(invalid()),
            }
        }
        if !(10..=1_500).contains(&options.calls)
            || options.seconds < 9
            || !(1..=9).contains(&options.nodes)
        {
            return Err(BenchError::Usage(
                "--calls takes 10 to 1500, --seconds at least 9, and --nodes 1 to 9".to_owned(),
            ));
        }
        Ok(options)
    }
}

/// Measures and prints.
///
/// # Errors
/// When a directory is in memory, a call fails, or a recording is wrong.
pub fn run(options: &Options) -> Result<(), BenchError> {
    syscall::raise_open_files(20_000).map_err(|error| BenchError::System {
        what: "open files",
        error,
    })?;
    let Options {
        calls,
        seconds,
        nodes,
    } = *options;
    println!(
        "{nodes} node(s), all calls at one; calls of {seconds} s in PCMA, as WAV; S3 takes {S3_DELAY:?} for each request"
    );
    let length = Duration::from_secs(seconds.into());
    // The two runs for comparison reach their steady state sooner, by shorter first calls.
    let ramp = (BURST_INTERVAL * calls)
        .max(Duration::from_secs(3))
        .min(length);
    let runs = [
        Run {
            calls,
            length,
            ramp: length,
            is_recorded: true,
        },
        Run {
            calls: calls / 10,
            length,
            ramp,
            is_recorded: true,
        },
        Run {
            calls,
            length,
            ramp,
            is_recorded: false,
        },
    ];
    let mut columns = Vec::new();
    let mut wrong = 0;
    for run in &runs {
        println!(
            "{}: about {} s",
            run.name(),
            (run.ramp + run.steady() + BURST_INTERVAL * run.calls).as_secs()
        );
        let result = run.measure(nodes)?;
        let faults = result.faults(run);
        for fault in faults.iter().take(5) {
            println!("  {fault}");
        }
        wrong += faults.len();
        columns.push(result.rows(run, faults.len()));
    }
    let names: Vec<String> = runs.iter().map(Run::name).collect();
    println!("\n| | {} |\n| --- | --- | --- | --- |", names.join(" | "));
    for (label, _) in &columns[0] {
        let cells = columns
            .iter()
            .map(|rows| rows.iter().find(|(own, _)| own == label));
        let cells: Vec<&str> = cells.map(|row| row.map_or("", |(_, cell)| cell)).collect();
        println!("| {label} | {} |", cells.join(" | "));
    }
    if wrong > 0 {
        Err(BenchError::WrongCalls(wrong))
    } else {
        Ok(())
    }
}

/// One load on a fresh cluster.
struct Run {
    calls: u32,
    length: Duration,
    /// The time until all calls are up.
    ramp: Duration,
    is_recorded: bool,
}

/// The measurements of a run.
struct Measured {
    steady: SteadyState,
    elections: f64,
    outcomes: Vec<Outcome>,
    records: Vec<Record>,
    /// The time from the end of the last call until the last file.
    drained_in: Option<Duration>,
    audio_lengths: BTreeMap<String, u64>,
    requests: Requests,
}

/// The figures of the steady state.
#[derive(Default)]
struct SteadyState {
    calls: Vec<f64>,
    /// Samples of the backlog of all nodes.
    backlog: Vec<f64>,
    backlog_age_s_max: f64,
    /// The names of node 1's threads when it had the most.
    threads: Vec<String>,
    /// Samples of their number. Some threads exist only for a request.
    thread_counts: Vec<f64>,
    commits: Syncs,
    cores: f64,
    memory_mib: u64,
}

impl Run {
    fn name(&self) -> String {
        format!(
            "{} {}",
            self.calls,
            if self.is_recorded {
                "recorded"
            } else {
                "unrecorded"
            }
        )
    }

    fn steady(&self) -> Duration {
        self.length / 3
    }

    /// The number of calls that end in the steady state, and of those that begin in it.
    fn turnover(&self) -> u32 {
        self.calls.div_ceil(3)
    }

    fn schedule(&self) -> Vec<Range<Duration>> {
        let interval = self.length / self.calls;
        let times = |index: u32| {
            let start = match index.checked_sub(self.calls) {
                None => self.ramp / self.calls * index,
                Some(replaced) => self.ramp + interval * replaced,
            };
            let end = match index.checked_sub(self.turnover()) {
                None => self.ramp + interval * index,
                Some(remaining) => {
                    self.ramp
                        + self.steady()
                        + Duration::from_secs(1)
                        + BURST_INTERVAL.min(interval) * remaining
                }
            };
            start..end
        };
        (0..self.calls + self.turnover()).map(times).collect()
    }

    fn measure(&self, nodes: u8) -> Result<Measured, BenchError> {
        let system = |what| move |error| BenchError::System { what, error };
        let s3 = MockS3::start(S3_DELAY).map_err(system("the mock of S3"))?;
        let keys = NamedTempFile::new().map_err(system("a temporary file"))?;
        fs::write(&keys, "mock\nmock\n").map_err(system("the file of keys"))?;
        let more = format!(
            "\n[log]\nfilter = 'warn'\n[recording]\ns3 = '{}'\ns3_key_file = '{}'\n",
            s3.url(),
            keys.path().display()
        );
        let setup = Setup {
            founders: nodes,
            homes: 0,
            threads: 0,
            detect: Duration::from_millis(500),
            more,
            ..Setup::default()
        };
        let addresses = |trio: &Trio| Addresses {
            caller: trio.peer(21),
            target: trio.node(1).sip(),
            callee: trio.peer(31),
        };
        let trio = Trio::start(&setup, |trio| {
            addresses(trio).resources(if self.is_recorded { "wav" } else { "off" })
        });
        system::refuse_memory(trio.node(1).dir())?;
        wait::pass(WARM_UP);
        let term = || {
            trio.running()
                .filter_map(|node| node.metric("banyan_raft_term"))
                .fold(0.0, f64::max)
        };
        let first_term = term();

        let schedule = self.schedule();
        let calls = ToneCalls::start(addresses(&trio), &schedule);
        wait::pass(self.ramp);
        let steady = SteadyState::observe(&trio, &calls, self.steady());
        let outcomes = calls.await_end(0..schedule.len());
        let ended = wait::now();
        let files = if self.is_recorded {
            outcomes
                .iter()
                .filter(|outcome| outcome.setup.is_some())
                .count()
        } else {
            0
        };
        let drained_in = wait::for_some(|| {
            let stored = s3
                .audio_lengths()
                .into_keys()
                .filter(|key| !key.starts_with("parts/"))
                .count();
            (stored >= files).then(|| ended.elapsed())
        });
        // A node that still has audio of a call may make further requests for it.
        wait::within(Duration::from_secs(30), || {
            let held = ["backlog", "spool_bytes", "copy_bytes"]
                .map(|name| total(&trio, &format!("banyan_recording_{name}")));
            (held == [0.0; 3]).then_some(())
        });
        Ok(Measured {
            steady,
            elections: term() - first_term,
            records: trio.node(1).settle(0),
            outcomes,
            drained_in,
            audio_lengths: s3.audio_lengths(),
            requests: s3.requests(),
        })
    }
}

impl SteadyState {
    fn observe(trio: &Trio, calls: &ToneCalls, duration: Duration) -> SteadyState {
        let process = trio.node(1).process().map_or(0, Process::id);
        let began = wait::now();
        let cpu_s = system::cpu_s(&[process]);
        let commits = Syncs::read_commits(&page(trio.node(1)));
        let mut state = SteadyState::default();
        while began.elapsed() < duration {
            let pages: Vec<String> = trio.running().map(page).collect();
            let values = |name: &'static str| {
                pages
                    .iter()
                    .filter_map(move |page| metrics::sum(page, name))
            };
            state.backlog.push(values("banyan_recording_backlog").sum());
            state.backlog_age_s_max =
                values("banyan_recording_backlog_seconds").fold(state.backlog_age_s_max, f64::max);
            state.calls.push(calls.talking() as f64);
            let threads = thread_names(process);
            state.thread_counts.push(threads.len() as f64);
            if threads.len() > state.threads.len() {
                state.threads = threads;
            }
            wait::pass(Duration::from_millis(450));
        }
        state.commits = Syncs::read_commits(&page(trio.node(1))).since(&commits);
        state.cores = (system::cpu_s(&[process]) - cpu_s) / began.elapsed().as_secs_f64();
        state.memory_mib = system::memory_kib(&[process]) >> 10;
        state
    }

    /// The mean backlog in each third of the time.
    fn backlog_by_thirds(&self) -> [f64; 3] {
        let count = self.backlog.len();
        [0, 1, 2].map(|third| {
            let samples = &self.backlog[count * third / 3..count * (third + 1) / 3];
            samples.iter().sum::<f64>() / samples.len().max(1) as f64
        })
    }
}

impl Measured {
    /// A line for each call that has failed, or lacks exactly one file of its length.
    fn faults(&self, run: &Run) -> Vec<String> {
        let fault = |outcome: &Outcome| {
            if let Some(failure) = &outcome.failure {
                return Some(failure.clone());
            }
            let Some(record) = outcome.record_in(&self.records) else {
                return Some("no record".to_owned());
            };
            let objects = self
                .audio_lengths
                .iter()
                .filter(|(key, _)| key.contains(record.text("id")));
            // A WAV file has a header of 44 bytes, and 32,000 bytes for each second.
            let seconds: Vec<f64> = objects
                .map(|(_, length)| length.saturating_sub(44) as f64 / 32_000.0)
                .collect();
            let expected = outcome.duration.as_secs_f64();
            match seconds[..] {
                [] if !run.is_recorded => None,
                [length] if (length - expected).abs() <= LENGTH_TOLERANCE_S => None,
                [length] => Some(format!(
                    "its file has {length:.2} s of {expected:.2} s; events: {:?}",
                    record.events()
                )),
                _ => Some(format!("{} objects have its audio", seconds.len())),
            }
        };
        self.outcomes
            .iter()
            .filter_map(|outcome| Some(format!("call {}: {}", outcome.index, fault(outcome)?)))
            .collect()
    }

    fn rows(&self, run: &Run, faults: usize) -> Vec<(&'static str, String)> {
        let SteadyState {
            calls,
            threads,
            thread_counts,
            commits,
            cores,
            memory_mib,
            ..
        } = &self.steady;
        let setups = self
            .outcomes
            .iter()
            .skip(run.calls as usize)
            .filter_map(|outcome| outcome.setup);
        let setups_ms: Vec<f64> = setups.map(|setup| 1_000.0 * setup.as_secs_f64()).collect();
        let slowest_ms = setups_ms.iter().copied().fold(0.0, f64::max);
        let mut kinds = BTreeMap::<&str, usize>::new();
        for name in threads {
            *kinds
                .entry(name.trim_end_matches(|letter: char| !letter.is_alphabetic()))
                .or_default() += 1;
        }
        println!("  threads: {kinds:?}");
        let mut rows = vec![
            ("calls at once, median", median(calls.clone()).to_string()),
            (
                "calls that failed or lack one file of their length",
                format!("{faults} of {}", self.outcomes.len()),
            ),
            (
                "threads of the calls' node, median / max",
                format!("{} / {}", median(thread_counts.clone()), threads.len()),
            ),
            ("its CPU, cores", format!("{cores:.2}")),
            ("its memory, MiB", memory_mib.to_string()),
            ("elections", self.elections.to_string()),
            (
                "commit, p50 / p99, ms",
                format!(
                    "{:.1} / {:.1}",
                    commits.quantile_ms(0.5),
                    commits.quantile_ms(0.99)
                ),
            ),
            (
                "INVITE to 200, p50 / max, ms",
                format!("{:.0} / {slowest_ms:.0}", median(setups_ms)),
            ),
        ];
        if run.is_recorded {
            rows.extend(self.storage_rows(run));
        }
        rows
    }

    fn storage_rows(&self, run: &Run) -> Vec<(&'static str, String)> {
        let [first, second, third] = self.steady.backlog_by_thirds();
        // In the first third the backlog rises to its level. Later it must stay within a tenth of the calls that end in a third.
        let grows = third - second > (f64::from(run.turnover()) / 30.0).max(1.0);
        let of_call = |outcome: &Outcome| {
            self.requests
                .of_calls
                .get(outcome.record_in(&self.records)?.text("id"))
        };
        let requests: Vec<&Vec<String>> = self
            .outcomes
            .iter()
            .take(run.turnover() as usize)
            .filter_map(of_call)
            .collect();
        let mean = requests.iter().map(|methods| methods.len()).sum::<usize>() as f64
            / requests.len().max(1) as f64;
        let most = requests.iter().max_by_key(|methods| methods.len());
        let mut methods = BTreeMap::<&str, usize>::new();
        for method in most.into_iter().flat_map(|methods| methods.iter()) {
            *methods.entry(method).or_default() += 1;
        }
        println!("  requests of the call with the most: {methods:?}");
        vec![
            (
                "the backlog grows",
                if grows { "yes" } else { "no" }.to_owned(),
            ),
            (
                "backlog in each third of the steady state, mean",
                format!("{first:.1}, {second:.1}, {third:.1}"),
            ),
            (
                "longest wait in the backlog, s",
                self.steady.backlog_age_s_max.to_string(),
            ),
            (
                "last file after the last call, s",
                self.drained_in.map_or("never".to_owned(), |time| {
                    format!("{:.1}", time.as_secs_f64())
                }),
            ),
            (
                "requests for a call, mean / max",
                format!("{mean:.1} / {}", methods.values().sum::<usize>()),
            ),
            (
                "probes / other requests, in all",
                format!("{} / {}", self.requests.probes, self.requests.others),
            ),
        ]
    }
}

fn page(node: &Node) -> String {
    http::get(node.http(), "/metrics")
        .map(|answer| answer.body)
        .unwrap_or_default()
}

/// The sum of a metric over the nodes.
fn total(trio: &Trio, name: &str) -> f64 {
    trio.running().filter_map(|node| node.metric(name)).sum()
}

fn thread_names(process: u32) -> Vec<String> {
    let tasks = fs::read_dir(format!("/proc/{process}/task"))
        .into_iter()
        .flatten()
        .flatten();
    tasks
        .filter_map(|task| fs::read_to_string(task.path().join("comm")).ok())
        .collect()
}

const S3_DELAY: Duration = Duration::from_millis(20);
/// A new cluster stores parts until it has raised its version and the spools have exchanged their state.
const WARM_UP: Duration = Duration::from_secs(4);
/// The interval between calls that begin or end outside the steady state of the first run.
const BURST_INTERVAL: Duration = Duration::from_millis(40);
/// A recording begins before its caller has the 200, and ends after the commit of the BYE.
const LENGTH_TOLERANCE_S: f64 = 0.5;

#[cfg(test)]
mod schedule_tests {
    use super::*;

    #[test]
    fn the_steady_state_has_all_calls_and_those_that_end_in_it_have_their_full_length() {
        let length = Duration::from_secs(180);
        let schedule = Run {
            calls: 300,
            length,
            ramp: length,
            is_recorded: true,
        }
        .schedule();
        for second in 180..240 {
            let at = Duration::from_secs(second);
            assert_eq!(
                schedule.iter().filter(|times| times.contains(&at)).count(),
                300,
                "{second}"
            );
        }
        let ended: Vec<_> = schedule
            .iter()
            .filter(|times| times.end < Duration::from_secs(240))
            .collect();
        assert_eq!(ended.len(), 100);
        assert!(ended.iter().all(|times| times.end - times.start == length));
    }
}
