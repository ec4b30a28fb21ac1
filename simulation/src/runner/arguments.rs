//! The command line of `banyan-sim`.

use std::collections::BTreeSet;
use std::ops::Range;

use clap::builder::RangedU64ValueParser;
use clap::{Args, Parser, value_parser};
use trunk::{Transport, Word as _};

use super::cuts::Share;
use crate::world::fault::Kind;
use crate::world::plan::manners::Choice;
use crate::world::plan::stored::{Stored, StoredError};
use crate::world::plan::{Spread, WorldKind};
use crate::{Cut, Plan};

/// The options that follow the command.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    /// One seed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// A range of seeds.
    #[arg(long, value_parser = read_seeds)]
    pub seeds: Option<Range<u64>>,
    /// The time limit of a sweep or of the museum.
    #[arg(long, value_parser = read_minutes)]
    pub minutes: Option<f64>,
    /// The number of parallel processes.
    #[arg(long, default_value_t = cores(), value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    pub jobs: usize,
    /// Whether a sweep continues after a failure.
    #[arg(long)]
    pub keep_going: bool,
    /// The file for the trace.
    #[arg(long)]
    pub trace: Option<String>,
    /// The filter for logging to stderr.
    #[arg(long)]
    pub log: Option<String>,
    /// The file for the SVG ladder.
    #[arg(long)]
    pub svg: Option<String>,
    /// The call that `show` or the SVG ladder shows.
    #[arg(long)]
    pub call: Option<u32>,
    /// Whether the trace's digest is enough.
    #[arg(long)]
    pub digest: bool,
    /// Whether a run ends at its first violation.
    #[arg(long)]
    pub stop: bool,
    /// Whether `show` lists each field that a commit changes.
    #[arg(long)]
    pub fields: bool,
    /// The reductions and overrides of the plan.
    #[arg(skip)]
    pub cut: Cut,
    /// Calls a second, for measurements.
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    pub rate: Option<u32>,
    /// The duration of a measurement.
    #[arg(long)]
    pub seconds: Option<u64>,
    /// The mutant to activate.
    #[arg(long)]
    pub plant: Option<String>,
    /// The mutants to search for, or the plans to play.
    pub names: Vec<String>,
    /// The maximum number of seeds to try for each bug.
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(1..))]
    pub seeds_max: u64,
    /// Whether they are searched in drawn worlds even if a stored plan names them.
    #[arg(long)]
    pub anew: bool,
    /// Whether the museum omits the heading and the totals of its table.
    #[arg(long)]
    pub rows_only: bool,
    /// A text of the violation or known failure that a shrunk plan must keep.
    #[arg(long)]
    pub keep: Option<String>,
    /// The file into which the plan is written, or the folder for those of a sweep.
    #[arg(long)]
    pub save: Option<String>,
    /// The only transport that `cuts` tries.
    #[arg(long, value_parser = known(Transport::from_word))]
    pub transport: Option<Transport>,
    /// The share of its points that it runs, or of the stored plans.
    #[arg(long, default_value = "1/1", value_parser = known(Share::read))]
    pub share: Share,
}

/// All options. The last ones select or cut the plan, as the fields of [`Cut`] describe.
#[derive(Parser)]
#[command(name = "banyan-sim", no_binary_name = true, args_override_self = true)]
#[command(
    disable_help_flag = true,
    override_usage = "banyan-sim COMMAND [OPTIONS]"
)]
struct Line {
    #[command(flatten)]
    arguments: Arguments,
    #[arg(long, value_parser = read_plan)]
    plan: Option<(String, Box<Plan>)>,
    #[arg(long, value_parser = known(WorldKind::named))]
    kind: Option<WorldKind>,
    #[arg(long, value_parser = known(read_indexes))]
    faults: Option<BTreeSet<usize>>,
    #[arg(long, value_parser = known(read_indexes))]
    parts: Option<BTreeSet<usize>>,
    #[arg(long)]
    conversations: bool,
    #[arg(long)]
    calls: Option<usize>,
    #[arg(long, value_parser = known(Kind::named))]
    only: Option<Kind>,
    #[arg(long, value_parser = known(Choice::named))]
    manner: Option<Choice>,
    #[arg(long, value_parser = value_parser!(u64).range(3..=15))]
    nodes: Option<u64>,
    #[arg(long, value_parser = known(read_shard_size))]
    shard_size: Option<u8>,
    #[arg(long, value_parser = known(Spread::named))]
    spread: Option<Spread>,
    #[arg(long)]
    busy: bool,
}

impl Arguments {
    /// Parses the words after the command. Prints the error and returns `None` if they are invalid.
    pub fn parse(words: &[String]) -> Option<Arguments> {
        let line = Line::try_parse_from(words)
            .inspect_err(|error| eprint!("{error}"))
            .ok()?;
        let read = Arguments {
            cut: Cut {
                stored: line.plan,
                kind: line.kind,
                faults: line.faults,
                parts: line.parts,
                conversations: line.conversations,
                calls: line.calls,
                only: line.only,
                manner: line.manner,
                nodes: line.nodes,
                shard_size: line.shard_size,
                spread: line.spread,
                busy: line.busy,
            },
            ..line.arguments
        };
        let cut = &read.cut;
        if !read.digest
            && let Some((name, _)) = &cut.stored
            && let Ok(stored) = Stored::open(name)
        {
            warn_of_unplayed(&stored, read.plant.as_deref());
        }
        if cut.stored.is_some() && (cut.only.is_some() || cut.nodes.is_some()) {
            eprintln!("--only and --nodes are ignored with --plan; edit its file instead");
        }
        if cut.kind.is_some() && (cut.stored.is_some() || cut.only.is_some()) {
            eprintln!(
                "--kind is ignored with --plan and --only; their faults decide how calls are judged"
            );
        }
        Some(read)
    }

    /// Whether a run needs the lines of its trace, for a ladder or a file.
    pub const fn needs_trace(&self) -> bool {
        !self.digest || self.trace.is_some() || self.svg.is_some()
    }
}

/// A parser for clap, from a function that knows the valid texts.
fn known<T>(read: fn(&str) -> Option<T>) -> impl Fn(&str) -> Result<T, &'static str> + Clone {
    move |text| read(text).ok_or("the option has no such value")
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn read_plan(name: &str) -> Result<(String, Box<Plan>), StoredError> {
    Ok((name.to_owned(), Box::new(Stored::open(name)?.plan)))
}

fn read_minutes(text: &str) -> Result<f64, &'static str> {
    let minutes = text.parse().ok().filter(|minutes| *minutes > 0.0);
    minutes.ok_or("it must be a number above 0")
}

fn read_shard_size(text: &str) -> Option<u8> {
    text.parse().ok().filter(|size| [0, 3, 5].contains(size))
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

fn read_indexes(text: &str) -> Option<BTreeSet<usize>> {
    if text == "none" {
        return Some(BTreeSet::new());
    }
    text.split(',').map(|index| index.parse().ok()).collect()
}

fn write_indexes(indexes: &BTreeSet<usize>) -> String {
    let list: Vec<String> = indexes.iter().map(usize::to_string).collect();
    if list.is_empty() {
        "none".to_owned()
    } else {
        list.join(",")
    }
}

/// The options that select and cut a plan, and the bug that is planted in this process.
pub fn cut_options(cut: &Cut) -> Vec<String> {
    let option =
        |name: &str, value: Option<String>| value.map(|value| vec![name.to_owned(), value]);
    let options = [
        option("--plan", cut.stored.as_ref().map(|(name, _)| name.clone())),
        option("--kind", cut.kind.map(|kind| kind.name().to_owned())),
        option("--only", cut.only.map(|kind| kind.to_string())),
        option("--manner", cut.manner.map(|manner| manner.to_string())),
        cut.conversations
            .then(|| vec!["--conversations".to_owned()]),
        option("--faults", cut.faults.as_ref().map(write_indexes)),
        option("--parts", cut.parts.as_ref().map(write_indexes)),
        option("--nodes", cut.nodes.map(|nodes| nodes.to_string())),
        option("--shard-size", cut.shard_size.map(|size| size.to_string())),
        option(
            "--spread",
            cut.spread.map(|spread| spread.name().to_owned()),
        ),
        cut.busy.then(|| vec!["--busy".to_owned()]),
        option("--calls", cut.calls.map(|calls| calls.to_string())),
        option("--plant", machine::museum::chosen().map(str::to_owned)),
    ];
    options.into_iter().flatten().flatten().collect()
}

/// The same as text, each word after a space.
pub fn cut_arguments(cut: &Cut) -> String {
    cut_options(cut)
        .iter()
        .flat_map(|word| [" ", word])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Option<Arguments> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Arguments::parse(&words)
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
            assert_eq!(cut_arguments(&read.cut).trim(), line);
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
            assert_eq!(
                parse(line).expect("valid options").needs_trace(),
                is_needed,
                "{line}"
            );
        }
    }
}
