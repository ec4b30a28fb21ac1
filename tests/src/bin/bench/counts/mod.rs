//! What one call costs a single node, in counts. Unlike times, these show a small gain on any machine.

mod callgrind;
mod kernel;
mod raft;

use std::fs;
use std::io;
use std::time::Duration;

use tests::wait;

use self::callgrind::{Callgrind, Profile};
use crate::BenchError;
use crate::load::{self, Load};
use crate::subject::{Subject, start_node};
use crate::system::{self, SUBJECT_CORE};

/// Options of `bench counts`.
#[derive(Debug)]
pub struct Options {
    /// Calls a second of the run without callgrind.
    rate: f64,
    /// The seconds of load before that run is counted.
    warm_up: f64,
    media: Vec<&'static str>,
    /// A folder that keeps callgrind's profiles.
    save: Option<String>,
    /// A folder of such profiles, which are read instead of running a node.
    from: Option<String>,
}

impl Options {
    /// Reads the command line.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn parse(words: &[&str]) -> Result<Self, BenchError> {
        let mut options = Self {
            rate: 500.0,
            warm_up: load::WARM_UP_S,
            media: vec!["direct", "anchored"],
            save: None,
            from: None,
        };
        let invalid = || BenchError::Usage(format!("invalid arguments: `{}`", words.join(" ")));
        for pair in words.chunks(2) {
            match *pair {
                ["--rate", rate] => options.rate = rate.parse().map_err(|_| invalid())?,
                ["--warm-up", time] => options.warm_up = time.parse().map_err(|_| invalid())?,
                ["--only", only @ ("direct" | "anchored")] => {
                    options.media.retain(|media| *media == only);
                }
                ["--save", folder] => options.save = Some(folder.to_owned()),
                ["--from", folder] => options.from = Some(folder.to_owned()),
                _ => return Err(invalid()),
            }
        }
        Ok(options)
    }
}

/// Measures and prints.
///
/// # Errors
/// When a tool is missing, the data directory is in memory, or a call is lost.
pub fn run(options: &Options) -> Result<(), BenchError> {
    let mut rows = Vec::new();
    for media in &options.media {
        let counts = match &options.from {
            Some(folder) => Profiles::read(folder, media)?.counts(),
            None => count(media, options)?,
        };
        rows.resize(counts.len(), String::new());
        for (row, count) in rows.iter_mut().zip(counts) {
            if row.is_empty() {
                *row = format!("| {} |", count.name);
            }
            *row += &format!(" {:.*} |", count.decimals, count.value);
        }
    }
    println!("\n| for a call | {} |", options.media.join(" | "));
    println!("| --- |{}", " --- |".repeat(options.media.len()));
    println!("{}", rows.join("\n"));
    Ok(())
}

fn count(media: &str, options: &Options) -> Result<Vec<Count>, BenchError> {
    println!("{media}: {SLOW_RATE} calls/s under callgrind, about a minute");
    let mut counts = count_user_space(media, options.save.as_deref())?;
    let seconds = options.warm_up + FAST_S;
    println!("{media}: {} calls/s, {seconds} s", options.rate);
    counts.extend(count_kernel(media, options)?);
    Ok(counts)
}

/// One row of the table, for one kind of media.
struct Count {
    name: String,
    value: f64,
    decimals: usize,
}

impl Count {
    fn new(name: &str, rate: f64, value: f64, decimals: usize) -> Self {
        Self {
            name: format!("{name}, at {rate}/s"),
            value,
            decimals,
        }
    }
}

/// Callgrind's profiles of a node while it carries the calls, and while it is idle for as long.
struct Profiles {
    busy: String,
    idle: String,
}

impl Profiles {
    fn read(folder: &str, media: &str) -> Result<Self, BenchError> {
        let failure = |error| BenchError::System {
            what: "reading a saved profile",
            error,
        };
        let [busy, idle] = Self::files(folder, media);
        let busy = fs::read_to_string(busy).map_err(failure)?;
        let idle = match fs::read_to_string(&idle) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                println!("warning: {idle} is missing, so the counts include the idle node's");
                String::new()
            }
            text => text.map_err(failure)?,
        };
        Ok(Self { busy, idle })
    }

    fn save(&self, folder: &str, media: &str) -> io::Result<()> {
        let [busy, idle] = Self::files(folder, media);
        fs::create_dir_all(folder)?;
        fs::write(busy, &self.busy)?;
        fs::write(idle, &self.idle)
    }

    fn files(folder: &str, media: &str) -> [String; 2] {
        ["", ".idle"].map(|suffix| format!("{folder}/callgrind.{media}{suffix}"))
    }

    fn counts(&self) -> Vec<Count> {
        let busy = Profile::read(&self.busy);
        let idle = Profile::read(&self.idle);
        let each = |busy: u64, idle: u64| (busy as f64 - idle as f64) / (SLOW_RATE * SLOW_S);
        let instructions = each(busy.instructions(), idle.instructions());
        let of_raft = each(raft::instructions(&busy), raft::instructions(&idle));
        let allocations = each(busy.allocations(), idle.allocations());
        vec![
            Count::new("instructions", SLOW_RATE, instructions, 0),
            Count::new(
                "the same without Raft's rounds",
                SLOW_RATE,
                instructions - of_raft,
                0,
            ),
            Count::new("allocations", SLOW_RATE, allocations, 0),
        ]
    }
}

/// Counts instructions and allocations, less those of an idle node in the same time.
fn count_user_space(media: &str, save: Option<&str>) -> Result<Vec<Count>, BenchError> {
    let mut callgrind = Callgrind::new()?;
    let node = start_node(0, &callgrind.launcher(), media)?;
    let process = node.processes()[0];
    // Callgrind translates each piece of code when it first runs, which delays the first calls.
    load::measure(&node, Load::of(2.0, 2.0), false)?;
    wait::pass(USAGE_SUMMED);

    let rounds_before = rounds(&node);
    callgrind.zero(process)?;
    let began = wait::now();
    let calls = place(&node, Load::of(SLOW_RATE, SLOW_S))?;
    wait::pass(USAGE_SUMMED);
    let busy_time = began.elapsed();
    let busy = callgrind.dump(process)?;
    let rounds = rounds(&node) - rounds_before;

    callgrind.zero(process)?;
    wait::pass(busy_time);
    let idle = callgrind.dump(process)?;

    let profiles = Profiles { busy, idle };
    if let Some(folder) = save {
        profiles
            .save(folder, media)
            .map_err(|error| BenchError::System {
                what: "saving the profiles",
                error,
            })?;
    }
    let mut counts = profiles.counts();
    counts.push(Count::new("rounds of Raft", SLOW_RATE, rounds / calls, 2));
    Ok(counts)
}

/// Counts what depends on how many calls share a batch. The node's periodic work is included.
fn count_kernel(media: &str, options: &Options) -> Result<Vec<Count>, BenchError> {
    let rate = options.rate;
    let node = start_node(0, &system::pin(SUBJECT_CORE, false), media)?;
    load::measure(&node, Load::of(rate, options.warm_up), false)?;
    let rounds_before = rounds(&node);
    let counters = kernel::Counters::start(node.processes()[0])?;
    let calls = place(&node, Load::of(rate, FAST_S));
    let counted = counters.stop()?;
    let calls = calls?;
    let rounds = rounds(&node) - rounds_before;
    Ok(vec![
        Count::new("system calls", rate, counted.system_calls / calls, 1),
        Count::new("context switches", rate, counted.switches / calls, 1),
        Count::new("rounds of Raft", rate, rounds / calls, 2),
    ])
}

/// Places calls, and gives their number. A lost call would falsify the counts.
fn place(node: &Subject, load: Load) -> Result<f64, BenchError> {
    let outcome = load::measure(node, load, false)?;
    if !outcome.is_loss_free() {
        return Err(BenchError::LostCalls {
            lost: outcome.placed - outcome.completed,
            rate: load.rate,
        });
    }
    Ok(outcome.completed as f64)
}

fn rounds(subject: &Subject) -> f64 {
    let Subject::Banyan(node) = subject else {
        unreachable!("only a single node is counted");
    };
    node.metric("banyan_log_rounds_total")
        .expect("a node that runs has its metrics")
}

/// A rate that a node sustains under callgrind.
const SLOW_RATE: f64 = 25.0;
const SLOW_S: f64 = 8.0;
const FAST_S: f64 = 6.0;
/// A node sums the usage of new CDRs every 10 s, and that work belongs to their calls.
const USAGE_SUMMED: Duration = Duration::from_secs(12);
