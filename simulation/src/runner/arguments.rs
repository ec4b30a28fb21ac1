//! The command line of `banyan-sim`.

use std::collections::BTreeSet;
use std::ops::Range;

use trunk::{Transport, Word as _};

use super::cuts::Share;
use crate::Cut;
use crate::fault::Kind;
use crate::manners::Choice;
use crate::plan::WorldKind;
use crate::stored::Stored;

/// The options that follow the command.
#[derive(Clone, Debug)]
pub struct Arguments {
    /// One seed.
    pub seed: Option<u64>,
    /// A range of seeds.
    pub seeds: Option<Range<u64>>,
    /// The time limit of a sweep or of the museum.
    pub minutes: Option<f64>,
    /// The number of parallel processes.
    pub jobs: usize,
    /// Whether a sweep continues after a failure.
    pub keep_going: bool,
    /// The file for the trace.
    pub trace: Option<String>,
    /// The filter for logging to stderr.
    pub log: Option<String>,
    /// The file for the SVG ladder.
    pub svg: Option<String>,
    /// The call that `show` or the SVG ladder shows.
    pub call: Option<u32>,
    /// Whether the trace's digest is enough.
    pub digest: bool,
    /// Whether a run ends at its first violation.
    pub stop: bool,
    /// Whether `show` lists each field that a commit changes.
    pub fields: bool,
    /// The reductions and overrides of the plan.
    pub cut: Cut,
    /// Calls a second, for measurements.
    pub rate: Option<u32>,
    /// The duration of a measurement.
    pub seconds: Option<u64>,
    /// The mutant to activate.
    pub plant: Option<String>,
    /// The mutants to search for, or the plans to play.
    pub names: Vec<String>,
    /// The maximum number of seeds to try for each bug.
    pub seeds_max: u64,
    /// Whether they are searched in drawn worlds even if a stored plan names them.
    pub anew: bool,
    /// Whether the museum omits the heading and the totals of its table.
    pub rows_only: bool,
    /// A text of the violation or known failure that a shrunk plan must keep.
    pub keep: Option<String>,
    /// The file into which the plan is written, or the folder for those of a sweep.
    pub save: Option<String>,
    /// The only transport that `cuts` tries.
    pub transport: Option<Transport>,
    /// The share of its points that it runs.
    pub share: Share,
}

impl Arguments {
    /// Parses the words after the command. Prints the error and returns `None` if they are invalid.
    pub fn parse(words: &[String]) -> Option<Arguments> {
        let mut read = Arguments {
            seed: None,
            seeds: None,
            minutes: None,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            keep_going: false,
            trace: None,
            log: None,
            svg: None,
            call: None,
            digest: false,
            stop: false,
            fields: false,
            cut: Cut::default(),
            rate: None,
            seconds: None,
            plant: None,
            names: Vec::new(),
            seeds_max: 1_000,
            anew: false,
            rows_only: false,
            keep: None,
            save: None,
            transport: None,
            share: Share::ALL,
        };
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if let Some(flag) = read.flag(word) {
                *flag = true;
                continue;
            }
            if !word.starts_with("--") {
                read.names.push(word.clone());
                continue;
            }
            let Some(value) = words.next() else {
                eprintln!("{word} is not a known option, or lacks its value");
                return None;
            };
            if read.set(word, value).is_none() {
                eprintln!("`{word} {value}` is not valid");
                return None;
            }
        }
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

    /// Reads an option that has a value.
    fn set(&mut self, option: &str, value: &str) -> Option<()> {
        match option {
            "--seed" => self.seed = Some(value.parse().ok()?),
            "--seeds" => self.seeds = Some(read_seeds(value)?),
            "--minutes" => {
                self.minutes = Some(value.parse().ok().filter(|minutes| *minutes > 0.0)?)
            }
            "--jobs" => self.jobs = value.parse().ok().filter(|jobs| *jobs > 0)?,
            "--log" => self.log = Some(value.to_owned()),
            "--trace" => self.trace = Some(value.to_owned()),
            "--svg" => self.svg = Some(value.to_owned()),
            "--call" => self.call = Some(value.parse().ok()?),
            "--keep" => self.keep = Some(value.to_owned()),
            "--transport" => self.transport = Some(Transport::from_word(value)?),
            "--share" => self.share = Share::read(value)?,
            "--save" => self.save = Some(value.to_owned()),
            "--rate" => self.rate = Some(value.parse().ok().filter(|rate| *rate > 0)?),
            "--plant" => self.plant = Some(value.to_owned()),
            "--seeds-max" => self.seeds_max = value.parse().ok().filter(|max| *max > 0)?,
            "--seconds" => self.seconds = Some(value.parse().ok()?),
            _ => read_cut(&mut self.cut, option, value)?,
        }
        Some(())
    }

    /// Whether a run needs the lines of its trace, for a ladder or a file.
    pub const fn needs_trace(&self) -> bool {
        !self.digest || self.trace.is_some() || self.svg.is_some()
    }

    /// The field that an option without a value sets.
    fn flag(&mut self, word: &str) -> Option<&mut bool> {
        match word {
            "--digest" => Some(&mut self.digest),
            "--fields" => Some(&mut self.fields),
            "--stop" => Some(&mut self.stop),
            "--busy" => Some(&mut self.cut.busy),
            "--conversations" => Some(&mut self.cut.conversations),
            "--keep-going" => Some(&mut self.keep_going),
            "--anew" => Some(&mut self.anew),
            "--rows-only" => Some(&mut self.rows_only),
            _ => None,
        }
    }
}

/// Reads an option that selects or cuts the plan.
fn read_cut(cut: &mut Cut, option: &str, value: &str) -> Option<()> {
    match option {
        "--plan" => {
            let stored = Stored::open(value)
                .inspect_err(|error| eprintln!("{value}: {error}"))
                .ok()?;
            cut.stored = Some((value.to_owned(), Box::new(stored.plan)));
        }
        "--faults" => cut.faults = Some(read_indexes(value)?),
        "--parts" => cut.parts = Some(read_indexes(value)?),
        "--kind" => cut.kind = Some(WorldKind::named(value)?),
        "--only" => cut.only = Some(Kind::named(value)?),
        "--manner" => cut.manner = Some(Choice::named(value)?),
        "--nodes" => {
            cut.nodes = Some(
                value
                    .parse()
                    .ok()
                    .filter(|nodes| (3..=15).contains(nodes))?,
            )
        }
        "--shard-size" => {
            cut.shard_size = Some(value.parse().ok().filter(|size| [0, 3, 5].contains(size))?)
        }
        "--calls" => cut.calls = Some(value.parse().ok()?),
        _ => return None,
    }
    Some(())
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

fn read_seeds(text: &str) -> Option<Range<u64>> {
    let (from, to) = text.split_once("..")?;
    let seeds: Range<u64> = from.parse().ok()?..to.parse().ok()?;
    if seeds.is_empty() {
        eprintln!("--seeds {text} is empty: A..B excludes B, so B must be greater than A");
        return None;
    }
    Some(seeds)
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
