//! `banyan-sim cuts`: plays each call flow without a fault to find its moments, and then with each fault after each.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anstream::println;

use super::arguments::Arguments;
use super::children::{self, Outcome};
use super::progress::Progress;
use super::report::abort;
use super::{groups, report};
use crate::runner::variant::Variant;
use crate::world::fault::Who;
use crate::world::moments::{Moment, Passed};
use crate::world::plan::cuts::{self, FAULTS};
use crate::world::plan::stored::Stored;
use crate::{Cut, Plan};

/// Runs the command.
pub(super) fn run(arguments: &Arguments) -> Result<ExitCode, ExitCode> {
    let flows = select_flows(arguments)?;
    let mut search = Search::new(arguments)?;
    println!(
        "{:24}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}",
        "call flow", "messages", "commits", "points", "run", "good", "excused", "known", "bad"
    );
    let mut total = Row::default();
    for (name, flow) in &flows {
        let row = search.try_flow(name, flow)?;
        search.progress.clear();
        row.print(name);
        total.add(&row);
    }
    total.print("all");
    if total.good + total.excused + total.known + total.bad == 0 {
        eprintln!("no point was run; choose a --share K/N with a smaller K");
    }
    search.print_causes();
    // It stays if it has plans.
    let _ = std::fs::remove_dir(&search.folder);
    Ok(ExitCode::from(u8::from(total.bad > 0)))
}

struct Search<'a> {
    arguments: &'a Arguments,
    /// Where the plans of the points are written.
    folder: PathBuf,
    progress: Progress,
    /// The number of points so far, whether they are in the share or not.
    points: usize,
    cpu_s: f64,
    /// By the name of a known failure, or the kind of a violation.
    causes: BTreeMap<String, Cause>,
}

/// The points that fail in one way.
struct Cause {
    /// The plan of the first.
    example: PathBuf,
    /// Their number in each flow.
    flows: BTreeMap<String, usize>,
}

/// The sums of a flow over its variants.
#[derive(Default)]
struct Row {
    messages: usize,
    commits: usize,
    points: usize,
    good: usize,
    excused: usize,
    known: usize,
    bad: usize,
}

impl<'a> Search<'a> {
    fn new(arguments: &'a Arguments) -> Result<Search<'a>, ExitCode> {
        let folder = match &arguments.save {
            Some(folder) => folder.into(),
            None => std::env::temp_dir().join(format!("banyan-cuts-{}", std::process::id())),
        };
        std::fs::create_dir_all(&folder)
            .map_err(|error| abort(&format!("cannot create {}: {error}", folder.display())))?;
        Ok(Search {
            arguments,
            folder,
            progress: Progress::start(),
            points: 0,
            cpu_s: 0.0,
            causes: BTreeMap::new(),
        })
    }

    fn try_flow(&mut self, name: &str, flow: &Stored) -> Result<Row, ExitCode> {
        let mut uncut = Vec::new();
        for variant in variants(self.arguments) {
            let mut plan = variant.of(&flow.plan);
            plan.timing = self.arguments.seed.unwrap_or(plan.timing);
            let world = format!("{name}-{variant}");
            let file = self.write(&world, flow.about.clone(), plan.clone())?;
            let command = command(&file);
            uncut.push(((world, file, plan), command));
        }

        let mut row = Row::default();
        let mut files = Vec::new();
        for result in children::in_order(self.arguments.jobs, uncut) {
            let ((world, file, plan), outcome) = result?;
            self.record(name, &file, &outcome);
            if outcome.passed {
                let moments: Vec<Passed> =
                    outcome.stdout.lines().filter_map(Passed::read).collect();
                files.extend(self.write_points(&world, &plan, &moments, &mut row)?);
            } else {
                row.bad += 1;
            }
        }

        let points = files.iter().map(|file| (file, command(file)));
        for (done, result) in children::in_order(self.arguments.jobs, points).enumerate() {
            let (file, outcome) = result?;
            self.record(name, file, &outcome);
            match report::known_failures(&outcome.stdout).next() {
                _ if !outcome.passed => row.bad += 1,
                Some(_) => row.known += 1,
                None if report::exceptions(&outcome.stdout).is_empty() => row.good += 1,
                None => row.excused += 1,
            }
            self.progress
                .show(&format!("{name}: {} of {} points", done + 1, files.len()));
        }
        Ok(row)
    }

    /// Counts the points of a world, and writes the plans of those in the share.
    fn write_points(
        &mut self,
        world: &str,
        plan: &Plan,
        moments: &[Passed],
        row: &mut Row,
    ) -> Result<Vec<PathBuf>, ExitCode> {
        for passed in moments {
            match passed.moment {
                Moment::Message(_) => row.messages += 1,
                Moment::Commit(_) => row.commits += 1,
            }
        }
        let kinds = self
            .arguments
            .cut
            .only
            .map_or(FAULTS.to_vec(), |kind| vec![kind]);
        let mut files = Vec::new();
        let victims = cuts::victims(plan);
        for (kind, who) in kinds
            .into_iter()
            .flat_map(|kind| victims.iter().map(move |who| (kind, *who)))
        {
            let fault = match who {
                Who::Holder => kind.to_string(),
                _ => format!("{kind} of the carrying node"),
            };
            for passed in moments {
                row.points += 1;
                self.points += 1;
                if self.arguments.share.has(self.points) {
                    let name = format!("{world}-{fault}-{}", passed.moment).replace(' ', "-");
                    let about = format!("Call flow {world}, with {fault} after {passed}.");
                    files.push(self.write(&name, about, cuts::cut(plan, kind, who, passed))?);
                }
            }
        }
        Ok(files)
    }

    fn write(&self, name: &str, about: String, plan: Plan) -> Result<PathBuf, ExitCode> {
        let file = self.folder.join(format!("{name}.toml"));
        let stored = Stored {
            about,
            plant: None,
            plan,
        };
        stored
            .write(&file)
            .map_err(|error| abort(&format!("cannot write {}: {error}", file.display())))?;
        Ok(file)
    }

    /// Records the causes for which a world has failed. Without `--save`, only the plan of such a world is kept.
    fn record(&mut self, flow: &str, file: &Path, outcome: &Outcome) {
        self.cpu_s += outcome.cpu_s;
        let known = report::known_failures(&outcome.stdout);
        let mut causes: BTreeSet<String> = known.map(|name| format!("KNOWN {name}")).collect();
        if !outcome.passed {
            causes.extend(
                groups::kinds(outcome)
                    .iter()
                    .map(|kind| format!("VIOLATION {kind}")),
            );
        }
        if causes.is_empty() && self.arguments.save.is_none() {
            // A file that stays in the temporary folder does no harm.
            let _ = std::fs::remove_file(file);
        } else if let Err(error) = std::fs::write(file.with_extension("txt"), &outcome.stdout) {
            eprintln!("cannot write the report of {}: {error}", file.display());
        }
        for cause in causes {
            let cause = self.causes.entry(cause).or_insert_with(|| Cause {
                example: file.to_owned(),
                flows: BTreeMap::new(),
            });
            *cause.flows.entry(flow.to_owned()).or_default() += 1;
        }
    }

    fn print_causes(&self) {
        println!("{:.0} s of CPU time", self.cpu_s);
        for (name, Cause { example, flows }) in &self.causes {
            let points: usize = flows.values().sum();
            let flows: Vec<String> = flows
                .iter()
                .map(|(flow, points)| format!("{flow} {points}"))
                .collect();
            println!("\n{name}\n    points: {points} ({})", flows.join(", "));
            println!("    replay: banyan-sim {}", replay(example).join(" "));
        }
    }
}

impl Row {
    fn add(&mut self, other: &Row) {
        self.messages += other.messages;
        self.commits += other.commits;
        self.points += other.points;
        self.good += other.good;
        self.excused += other.excused;
        self.known += other.known;
        self.bad += other.bad;
    }

    fn print(&self, name: &str) {
        let Row {
            messages,
            commits,
            points,
            good,
            excused,
            known,
            bad,
        } = self;
        let run = good + excused + known + bad;
        println!(
            "{name:24}{messages:9}{commits:9}{points:9}{run:9}{good:9}{excused:9}{known:9}{bad:9}"
        );
    }
}

/// The flows that the command line names, or else all. Refuses options that would select no point.
fn select_flows(arguments: &Arguments) -> Result<Vec<(String, Stored)>, ExitCode> {
    let Cut {
        only,
        shard_size,
        spread,
        ..
    } = arguments.cut;
    if arguments.cut
        != (Cut {
            only,
            shard_size,
            spread,
            ..Cut::default()
        })
    {
        return Err(abort(
            "select points by names of flows, --transport, --shard-size, --spread, --only and --share",
        ));
    }
    if only.is_some_and(|kind| !FAULTS.contains(&kind)) {
        let names = FAULTS.map(|kind| kind.name()).join(", ");
        return Err(abort(&format!("with cuts, --only is one of {names}")));
    }
    if variants(arguments).is_empty() {
        return Err(abort(
            "with cuts, --transport is udp or tcp, --shard-size 0 or 3, and --spread off or nodes",
        ));
    }
    let mut flows = Stored::call_flows().map_err(|error| abort(&error.to_string()))?;
    let names: Vec<&str> = flows.iter().map(|(name, _)| name.as_str()).collect();
    if let Some(name) = arguments
        .names
        .iter()
        .find(|name| !names.contains(&name.as_str()))
    {
        return Err(abort(&format!(
            "unknown call flow `{name}`; valid: {}",
            names.join(" ")
        )));
    }
    flows.retain(|(name, _)| arguments.names.is_empty() || arguments.names.contains(name));
    Ok(flows)
}

fn variants(arguments: &Arguments) -> Vec<Variant> {
    let mut variants = Variant::all();
    if let Some(transport) = arguments.transport {
        variants.retain(|variant| variant.transport == transport);
    }
    if let Some(size) = arguments.cut.shard_size {
        variants.retain(|variant| variant.shard_size == size);
    }
    if let Some(spread) = arguments.cut.spread {
        variants.retain(|variant| variant.spread == spread);
    }
    variants
}

/// The command line that plays a plan, with the bug that is planted in this process.
fn replay(file: &Path) -> Vec<String> {
    let mut words = vec![
        "run".to_owned(),
        "--plan".to_owned(),
        file.display().to_string(),
    ];
    words.extend(Cut::default().options());
    words
}

fn command(file: &Path) -> Vec<String> {
    [replay(file), vec!["--digest".to_owned()]].concat()
}

/// `--share K/N`: every Nth point, beginning with the Kth.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    first: usize,
    step: usize,
}

impl Share {
    pub(super) fn read(text: &str) -> Option<Share> {
        let (first, step) = text.split_once('/')?;
        let first = first.parse().ok()?;
        let step = step.parse().ok()?;
        (1..=step).contains(&first).then_some(Share { first, step })
    }

    /// Points are counted from 1.
    pub(super) const fn has(self, point: usize) -> bool {
        point % self.step == self.first % self.step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_of_one_size_have_each_point_once() {
        let points = |text| {
            let share = Share::read(text)?;
            Some(Vec::from_iter((1..=5).filter(|point| share.has(*point))))
        };
        assert_eq!(points("1/2"), Some(vec![1, 3, 5]));
        assert_eq!(points("2/2"), Some(vec![2, 4]));
        for invalid in ["0/2", "3/2", "0/0", "2"] {
            assert_eq!(points(invalid), None);
        }
    }
}
