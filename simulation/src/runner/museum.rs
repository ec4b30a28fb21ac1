//! The museum: runs each planted bug until an invariant catches it. A bug is searched in the timings of the stored plans
//! that name it, else in drawn worlds from seed 1 on. No seed is recorded, so a change of timing only moves the catch.

use std::process::ExitCode;
use std::sync::{Mutex, mpsc};

use anstream::println;
use machine::museum::{self, PLANTS, Plant};

use super::arguments::Arguments;
use super::children::{self, Outcome};
use super::progress::Progress;
use super::report::abort;
use crate::world::network::lock;
use crate::world::plan::stored::Stored;

/// A bug and the worlds in which it must be caught.
struct Search {
    plant: &'static Plant,
    /// The name of the bug, or of its stored plan.
    name: String,
    /// The options that select the worlds.
    options: Vec<String>,
    first_seed: u64,
}

impl Search {
    /// One search for each stored plan that names the bug; without any, one in drawn worlds.
    fn of(plant: &'static Plant, plans: &[(String, Stored)]) -> Vec<Search> {
        let own = plans
            .iter()
            .filter(|(_, stored)| stored.plant.as_deref() == Some(plant.name));
        let in_plan = |(name, _): &(String, Stored)| Search {
            plant,
            name: name.clone(),
            options: vec!["--plan".to_owned(), name.clone()],
            first_seed: 0,
        };
        let mut searches: Vec<Search> = own.map(in_plan).collect();
        if searches.is_empty() {
            let options = plant.world.split_whitespace().map(str::to_owned).collect();
            searches.push(Search {
                plant,
                name: plant.name.to_owned(),
                options,
                first_seed: 1,
            });
        }
        searches
    }
}

/// The seed and the invariant that caught a mutant.
struct Catch {
    seed: u64,
    clause: String,
}

/// The result of the search for a mutant.
struct SearchResult {
    caught: Option<Catch>,
    /// Whether the time ran out before all seeds were tried.
    is_cut_off: bool,
    seeds: u64,
    cpu_s: f64,
}

/// The totals over all mutants.
#[derive(Default)]
struct Totals {
    caught: usize,
    missed: usize,
    not_tried: usize,
    seeds: u64,
    cpu_s: f64,
}

impl Totals {
    /// Adds one mutant. Each of its searches must catch it.
    fn add(&mut self, results: &[SearchResult]) {
        if results.iter().all(|result| result.caught.is_some()) {
            self.caught += 1;
        } else if results
            .iter()
            .any(|result| result.caught.is_none() && !result.is_cut_off)
        {
            self.missed += 1;
        } else {
            self.not_tried += 1;
        }
        for result in results {
            self.seeds += result.seeds;
            self.cpu_s += result.cpu_s;
        }
    }

    fn exit_code(&self) -> u8 {
        match (self.missed, self.not_tried) {
            (0, 0) => 0,
            (0, _) => OUT_OF_TIME,
            _ => 1,
        }
    }
}

/// Activates the mutant that the command line names, if any.
///
/// # Errors
/// The exit code, after printing a hint: this build has no mutants, or none has this name.
pub fn plant(name: Option<&str>) -> Result<(), ExitCode> {
    let Some(name) = name else { return Ok(()) };
    require_museum()?;
    if !museum::plant(name) {
        return Err(abort(&format!(
            "unknown planted bug {name}; `banyan-sim plants` lists them"
        )));
    }
    Ok(())
}

/// A mutant may make a run loop forever: a run that uses too much CPU time is ended and counts as a failure.
pub(super) fn limit_cpu_time() {
    std::thread::spawn(|| {
        while children::cpu_seconds() < RUN_CPU_S_MAX {
            std::thread::sleep(std::time::Duration::from_millis(500));
        }
        println!("VIOLATION 0.000 ms: {ENDS}: it takes more than {RUN_CPU_S_MAX} s of CPU\nbad");
        std::process::exit(1);
    });
}

fn require_museum() -> Result<(), ExitCode> {
    if museum::IS_OPEN {
        return Ok(());
    }
    Err(abort(
        "a release build holds no planted bugs; `cargo xtask museum` builds one that does, and runs it",
    ))
}

/// Lists the mutants.
pub fn list() -> ExitCode {
    for Plant {
        name,
        what,
        lesson,
        world,
        test,
    } in PLANTS
    {
        let test = test
            .map(|test| format!(" --test {test}"))
            .unwrap_or_default();
        println!(
            "{}{test}",
            format!("{name:32} {what} ({lesson}) {world}").trim_end()
        );
    }
    ExitCode::SUCCESS
}

/// Searches for a catch of each named mutant, or of all.
pub fn run(arguments: &Arguments) -> ExitCode {
    if let Err(code) = require_museum() {
        return code;
    }
    let known: Option<Vec<&'static Plant>> = arguments
        .names
        .iter()
        .map(|name| museum::named(name))
        .collect();
    let Some(named) = known else {
        return abort("there is no such bug; `banyan-sim plants` lists them");
    };
    let mut plants = if named.is_empty() {
        PLANTS.iter().collect()
    } else {
        named
    };
    // `cargo xtask museum` runs their tests.
    plants.retain(|plant| plant.test.is_none() || arguments.anew);
    let plans = if arguments.anew {
        Ok(Vec::new())
    } else {
        Stored::all()
    };
    let plans = match plans {
        Ok(plans) => plans,
        Err(error) => return abort(&error.to_string()),
    };
    match search_all(&plants, &plans, arguments) {
        Ok(totals) => ExitCode::from(totals.exit_code()),
        Err(code) => code,
    }
}

/// Runs the searches for these mutants and prints the table.
fn search_all(
    plants: &[&'static Plant],
    plans: &[(String, Stored)],
    arguments: &Arguments,
) -> Result<Totals, ExitCode> {
    let progress = Progress::start();
    let is_out_of_time = progress.time_limit(arguments.minutes);
    if !arguments.rows_only {
        println!(
            "{:32} {:>6} {:>6} {:>7}  caught by",
            "bug", "seed", "seeds", "CPU s"
        );
    }
    // The first seed catches most bugs, so the cores are shared among bugs before they are among seeds.
    let each = Arguments {
        jobs: (arguments.jobs / plants.len().max(1)).max(1),
        ..arguments.clone()
    };
    let (senders, receivers): (Vec<_>, Vec<_>) = plants.iter().map(|_| mpsc::channel()).unzip();
    let waiting = Mutex::new(plants.iter().zip(senders));
    let next = || lock(&waiting).next();
    let work = || {
        while let Some((plant, sender)) = next() {
            for search in Search::of(plant, plans) {
                let result = run_search(&search, &each, &is_out_of_time);
                if sender.send((search.name, result)).is_err() {
                    return;
                }
            }
        }
    };
    let totals = std::thread::scope(|scope| -> Result<Totals, ExitCode> {
        for _ in 0..arguments.jobs.min(plants.len()) {
            scope.spawn(work);
        }
        let mut totals = Totals::default();
        for searches in receivers {
            let mut results = Vec::new();
            for (name, result) in searches {
                let result = result?;
                progress.clear();
                println!("{}", line(&name, &result));
                results.push(result);
            }
            totals.add(&results);
        }
        Ok(totals)
    })?;
    if !arguments.rows_only {
        let Totals {
            caught,
            missed,
            not_tried,
            seeds,
            cpu_s,
        } = totals;
        println!(
            "{caught} caught, {missed} missed, {not_tried} not tried; {seeds} seeds in {cpu_s:.0} s of CPU"
        );
    }
    Ok(totals)
}

fn line(name: &str, result: &SearchResult) -> String {
    let (seed, clause) = match &result.caught {
        Some(Catch { seed, clause }) => (seed.to_string(), clause.as_str()),
        None if result.is_cut_off => ("-".to_owned(), "(out of time)"),
        None => ("-".to_owned(), "NOTHING"),
    };
    format!(
        "{name:32} {seed:>6} {:>6} {:>7.1}  {clause}",
        result.seeds, result.cpu_s
    )
}

/// Runs one seed after the other until one catches the bug. The time is checked between seeds.
fn run_search(
    search: &Search,
    arguments: &Arguments,
    is_out_of_time: impl Fn() -> bool,
) -> Result<SearchResult, ExitCode> {
    let planted = [
        &search.options[..],
        &["--plant".to_owned(), search.plant.name.to_owned()],
    ]
    .concat();
    let worlds = (search.first_seed..)
        .take(arguments.seeds_max as usize)
        .take_while(|_| !is_out_of_time())
        .map(|seed| (seed, children::world(seed, &planted)));
    let mut progress = Progress::start();
    let mut seeds = 0;
    let mut cpu_s = 0.0;
    let mut caught = None;
    for result in children::in_order(arguments.jobs, worlds) {
        let (seed, run) = result?;
        seeds += 1;
        cpu_s += run.cpu_s;
        if run.passed {
            progress.show(&format!("{}: {seeds} seeds", search.name));
            continue;
        }
        // A seed that fails without the mutant too has caught another bug.
        let control = children::run(children::world(seed, &search.options))?;
        cpu_s += control.cpu_s;
        if control.passed {
            caught = Some(Catch {
                seed,
                clause: clause(&run),
            });
            break;
        }
        progress.clear();
        eprintln!(
            "--seed {seed} {} is bad without any planted bug",
            search.options.join(" ")
        );
    }
    progress.clear();
    Ok(SearchResult {
        is_cut_off: caught.is_none() && seeds < arguments.seeds_max,
        caught,
        seeds,
        cpu_s,
    })
}

/// The invariant of the first violation.
fn clause(run: &Outcome) -> String {
    let first = run
        .stdout
        .lines()
        .find_map(|line| line.strip_prefix("VIOLATION "));
    let mut words = first.unwrap_or_default().split(": ").skip(1);
    match words.next() {
        // A clause with a colon of its own.
        Some("liveness") => format!("liveness: {}", words.next().unwrap_or_default()),
        Some(clause) => clause.to_owned(),
        None => ENDS.to_owned(),
    }
}

/// The exit code when no mutant was missed, but some were not tried.
const OUT_OF_TIME: u8 = 3;
const ENDS: &str = "a run comes to its end";
/// A run takes seconds of CPU time; one that loops would never end.
const RUN_CPU_S_MAX: f64 = 120.0;

#[cfg(test)]
mod tests {
    use super::*;

    fn ran(stdout: &str) -> Outcome {
        Outcome {
            cpu_s: 0.0,
            stdout: stdout.to_owned(),
            passed: false,
        }
    }

    #[test]
    fn a_catch_is_named_by_the_invariant_that_saw_it_first() {
        let stdout = "seed 3 trace 00 placed 4\nVIOLATION 4000.000 ms: I-9 nothing early: node 1: #3\nVIOLATION 5.0 ms: I-1 x: y\nbad\n";
        assert_eq!(clause(&ran(stdout)), "I-9 nothing early");
        assert_eq!(clause(&ran("")), ENDS);
    }

    #[test]
    fn a_bug_is_searched_in_each_plan_that_names_it_and_else_in_its_worlds() {
        static BUG: Plant = Plant {
            name: "bug",
            what: "w",
            lesson: "l",
            world: "--only crash --busy",
            test: None,
        };
        let stored = |name: &str, plant: &str| {
            let plant = Some(plant.to_owned());
            (
                name.to_owned(),
                Stored {
                    about: String::new(),
                    plant,
                    plan: crate::Plan::default(),
                },
            )
        };
        let searches = |plans: &[(String, Stored)]| -> Vec<(String, u64)> {
            Search::of(&BUG, plans)
                .iter()
                .map(|search| (search.options.join(" "), search.first_seed))
                .collect()
        };
        assert_eq!(
            searches(&[stored("a", "other")]),
            [("--only crash --busy".to_owned(), 1)]
        );
        let both = searches(&[stored("a", "bug"), stored("b", "other"), stored("c", "bug")]);
        assert_eq!(
            both,
            [("--plan a".to_owned(), 0), ("--plan c".to_owned(), 0)]
        );
    }

    #[test]
    fn a_search_that_runs_out_of_time_is_not_a_miss() {
        let arguments = <Arguments as clap::Parser>::parse_from(["museum"]);
        let cut_off = || run_search(&Search::of(&PLANTS[0], &[])[0], &arguments, || true).unwrap();
        let mut totals = Totals::default();
        totals.add(&[cut_off()]);
        assert_eq!(
            (totals.not_tried, totals.missed, totals.exit_code()),
            (1, 0, 3)
        );
        totals.add(&[
            SearchResult {
                is_cut_off: false,
                ..cut_off()
            },
            cut_off(),
        ]);
        assert_eq!(
            (totals.not_tried, totals.missed, totals.exit_code()),
            (1, 1, 1)
        );
    }

    #[test]
    fn an_uncaught_bug_is_marked() {
        let result = SearchResult {
            caught: None,
            is_cut_off: false,
            seeds: 1_000,
            cpu_s: 421.25,
        };
        assert_eq!(
            line("bug", &result),
            "bug                                   -   1000   421.2  NOTHING"
        );
    }
}
