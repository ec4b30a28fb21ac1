//! The command line of `banyan-sim`.

use std::ops::Range;

use clap::builder::RangedU64ValueParser;
use clap::{Parser, ValueEnum, value_parser};
use trunk::{Transport, Word as _};

use super::cuts::Share;
use crate::world::plan::cut::known;
use crate::world::plan::stored::Stored;
use crate::{Cut, Plan};

/// Runs Banyan clusters in virtual time. See docs/internals/simulation.md, and plans.md there for the first line of a run.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "banyan-sim",
    no_binary_name = true,
    args_override_self = true,
    arg_required_else_help = true
)]
pub struct Arguments {
    pub command: Command,
    /// The plans of `plans`, the bugs of `museum`, the flows of `cuts`, or the loads and sizes of `scale`.
    pub names: Vec<String>,
    /// The seed of a world. With --plan it changes only the timing.
    #[arg(long)]
    pub seed: Option<u64>,
    /// The seeds of a sweep: A..B.
    #[arg(long, value_parser = read_seeds)]
    pub seeds: Option<Range<u64>>,
    /// The time limit of a sweep or of the museum.
    #[arg(long, value_parser = read_minutes)]
    pub minutes: Option<f64>,
    /// The number of worlds that run at once.
    #[arg(long, default_value_t = cores(), value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    pub jobs: usize,
    /// Runs all seeds, groups the failures by kind and saves a plan of each, by default in `failures` beside this program.
    #[arg(long)]
    pub keep_going: bool,
    /// The file for the trace.
    #[arg(long)]
    pub trace: Option<String>,
    /// Writes the nodes' logs to stderr: info, cluster=debug, …
    #[arg(long)]
    pub log: Option<String>,
    /// The file for the SVG ladder.
    #[arg(long)]
    pub svg: Option<String>,
    /// The call that `show` or the SVG ladder shows.
    #[arg(long)]
    pub call: Option<u32>,
    /// Faster: keeps only the digest of the trace, unless a file needs its lines, and prints no ladder.
    #[arg(long)]
    pub digest: bool,
    /// Ends `run` or `show` at the first violation, and its log and trace with it.
    #[arg(long)]
    pub stop: bool,
    /// Lets `show` list each value that a commit has changed.
    #[arg(long)]
    pub fields: bool,
    /// Calls a second, for `speed` and `scale`.
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    pub rate: Option<u32>,
    /// The duration of a measurement.
    #[arg(long)]
    pub seconds: Option<u64>,
    /// The bug to plant; `plants` lists them.
    #[arg(long)]
    pub plant: Option<String>,
    /// The maximum number of seeds to try for each bug.
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(1..))]
    pub seeds_max: u64,
    /// Searches a bug in drawn worlds even if a stored plan names it.
    #[arg(long)]
    pub anew: bool,
    /// Omits the heading and the totals of the museum's table.
    #[arg(long)]
    pub rows_only: bool,
    /// A text of the violation or known failure that a shrunk plan must keep.
    #[arg(long)]
    pub keep: Option<String>,
    /// The file into which the plan is written, or the folder for those of a sweep.
    #[arg(long)]
    pub save: Option<String>,
    /// The only transport that `cuts` tries: udp or tcp.
    #[arg(long, value_parser = known(Transport::from_word))]
    pub transport: Option<Transport>,
    /// K/N runs every Nth point of `cuts`, or stored plan, from the Kth on. K is 1 to N.
    #[arg(long, default_value = "1/1", value_parser = known(Share::read))]
    pub share: Share,
    #[command(flatten, next_help_heading = "The world")]
    pub cut: Cut,
}

/// What the program does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Command {
    /// Runs one world, and prints its violations and the ladder of the affected call.
    #[value(alias = "replay")]
    Run,
    /// The same, with that call's messages, commits, takeovers and CDRs.
    Show,
    /// Prints the plan of a world; --save stores it.
    Plan,
    /// Runs many seeds, each in its own process, until one fails.
    Sweep,
    /// Runs them all, and reports the effects of faults, the branches and the pairs of features.
    Coverage,
    /// Plays stored plans, and searches them for their known failures.
    Plans,
    /// Leaves out the faults, calls and features that a failure does not need.
    Shrink,
    /// Fails each node of a call after each message and each commit of each call flow in turn.
    Cuts,
    /// Lists the kinds of fault.
    Faults,
    /// Lists the features of conversations, each with its place in a plan.
    Features,
    /// Lists the unusual behaviours of peers.
    Manners,
    /// Lists the bugs that a build with assertions can plant.
    Plants,
    /// Searches each of them in its stored plans, or else in drawn worlds. Exits with 3 if the time runs out.
    Museum,
    /// Measures simulated seconds per second of CPU, without faults.
    Speed,
    /// Counts rounds, frames and bytes for a call, with the loads plain, queue, mix and members, at 3 to 30 nodes.
    Scale,
    /// Prints this text.
    Help,
}

impl Arguments {
    /// Warns of the options, and the parts of a stored plan, that have no effect.
    pub fn warn_of_ignored(&self) {
        let cut = &self.cut;
        if self.command == Command::Sweep && self.save.is_some() && !self.keep_going {
            eprintln!("--save is ignored without --keep-going");
        }
        if !self.digest
            && let Some((name, _)) = &cut.stored
            && let Ok(stored) = Stored::open(name)
        {
            warn_of_unplayed(&stored, self.plant.as_deref());
        }
        if let Some(last) = cut.faults.iter().flatten().last() {
            let mut whole = cut.clone();
            whole.faults = None;
            if *last >= Plan::of(self.seed.unwrap_or(0), &whole).faults.len() {
                eprintln!("the world has no fault {last}; `plan` lists its faults, from 0");
            }
        }
        if cut.stored.is_some() && (cut.only.is_some() || cut.nodes.is_some()) {
            eprintln!("--only and --nodes are ignored with --plan; edit its file instead");
        }
        if cut.kind.is_some() && (cut.stored.is_some() || cut.only.is_some()) {
            eprintln!(
                "--kind is ignored with --plan and --only; their faults decide how calls are judged"
            );
        }
    }

    /// Whether a run needs the lines of its trace, for a ladder or a file.
    pub const fn needs_trace(&self) -> bool {
        !self.digest || self.trace.is_some() || self.svg.is_some()
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn read_minutes(text: &str) -> Result<f64, &'static str> {
    let minutes = text.parse().ok().filter(|minutes| *minutes > 0.0);
    minutes.ok_or("it must be a number above 0")
}

/// Names the parts of a plan that a run leaves out.
fn warn_of_unplayed(stored: &Stored, planted: Option<&str>) {
    if let (Some(bug), None) = (&stored.plant, planted) {
        eprintln!("this plan is played without its bug; `--plant {bug}` adds that");
    }
    let plan = &stored.plan;
    if plan.faults.iter().any(|fault| fault.from > plan.calm) {
        eprintln!("faults after `calm` are cut off; set that key to a time after the last fault");
    }
    let callers = plan.callers.len();
    if plan.calls.iter().any(|call| call.caller >= callers) {
        eprintln!("a call of an unknown caller is not placed; `callers` has {callers}, from 0");
    }
    if plan.carrying_node > Some(plan.nodes) {
        eprintln!("`carrying_node` is ignored; the nodes are 1 to `nodes`");
    }
}

fn read_seeds(text: &str) -> Result<Range<u64>, &'static str> {
    let bounds = text.split_once("..");
    let seeds = bounds.and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    match seeds {
        None => Err("write it as A..B"),
        Some(seeds) if Range::is_empty(&seeds) => {
            Err("A..B excludes B, so B must be greater than A")
        }
        Some(seeds) => Ok(seeds),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Option<Arguments> {
        Arguments::try_parse_from(format!("run {line}").split_whitespace()).ok()
    }

    #[test]
    fn a_cut_is_read_as_it_is_written() {
        for line in [
            "--faults 0,3 --calls 7",
            "--only crash --faults none",
            "--kind storm",
            "--manner fork",
            "--manner rude --calls 2",
            "--calls 1",
            "--nodes 9 --busy --calls 1",
            "",
        ] {
            let read = parse(line).expect("valid options");
            assert_eq!(read.cut.to_string().trim(), line);
        }
    }

    #[test]
    fn invalid_arguments_are_refused() {
        for line in [
            "--seed",
            "--seed x",
            "--seeds 4",
            "--seeds 5..5",
            "--seeds 6..5",
            "--jobs 0",
            "--minutes -1",
            "--faults a",
            "--only x",
            "--nodes 2",
            "--manner x",
        ] {
            assert!(parse(line).is_none(), "{line}");
        }
    }

    #[test]
    fn a_file_gets_the_trace_despite_digest() {
        for (line, is_needed) in [
            ("", true),
            ("--digest", false),
            ("--digest --trace x", true),
            ("--digest --svg x", true),
        ] {
            let arguments = parse(line).expect("valid options");
            assert_eq!(arguments.needs_trace(), is_needed, "{line}");
        }
    }
}
