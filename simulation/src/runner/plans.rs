//! `banyan-sim plans`: plays the stored plans, and looks for each known failure in those that it names.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anstream::println;

use super::arguments::Arguments;
use super::children::{self, Outcome};
use super::progress::Progress;
use super::report;
use crate::checks::known_failures;
use crate::world::plan::stored::{Stored, StoredError};

/// Plays the named plans, or a share of the stored ones. Fails if one has a violation that is no known failure.
pub(super) fn run(arguments: &Arguments) -> Result<ExitCode, ExitCode> {
    let names = names(arguments).map_err(|error| report::abort(&error.to_string()))?;
    let mut progress = Progress::start();
    let mut bad = Vec::new();
    let mut not_shown = BTreeSet::new();
    println!("{:44} {:>7}", "plan", "CPU s");
    let worlds = names.iter().map(|name| (name, world(name, 0, arguments)));
    for (done, result) in (1..).zip(children::in_order(arguments.jobs, worlds)) {
        let (name, outcome) = result?;
        progress.clear();
        let verdict = if outcome.passed { "good" } else { "bad" };
        println!("{name:44} {:>7.1}  {verdict}", outcome.cpu_s);
        for line in report::failures(&outcome.stdout) {
            println!("    {line}");
        }
        if !outcome.passed {
            bad.push(name);
        }
        for known in known_failures::ALL {
            if known.plans.contains(&name.as_str()) && !shows(&outcome, known.name) {
                not_shown.insert((known.name, name));
            }
        }
        progress.show(&format!("{done} of {} plans", names.len()));
    }
    progress.clear();
    for (known, plan) in not_shown {
        match find_timing(known, plan, arguments)? {
            Some(timing) => println!("{known}: shown by --plan {plan} --seed {timing}"),
            None => println!("{known}: not shown by {TIMINGS_MAX} timings of --plan {plan}"),
        }
    }
    println!(
        "{} plans in {:.0} s of CPU; bad: {bad:?}",
        names.len(),
        children::cpu_seconds()
    );
    Ok(ExitCode::from(u8::from(!bad.is_empty())))
}

/// The names of the plans to play, each of which can be read.
fn names(arguments: &Arguments) -> Result<Vec<String>, StoredError> {
    if arguments.names.is_empty() {
        let all = (1..).zip(Stored::all()?);
        let share = all.filter(|(number, _)| arguments.share.has(*number));
        return Ok(share.map(|(_, (name, _))| name).collect());
    }
    for name in &arguments.names {
        Stored::open(name).map_err(|error| StoredError::Named(name.clone(), Box::new(error)))?;
    }
    Ok(arguments.names.clone())
}

/// The first timing after the stored one in which a plan shows a known failure.
fn find_timing(known: &str, plan: &str, arguments: &Arguments) -> Result<Option<u64>, ExitCode> {
    let worlds = (1..TIMINGS_MAX).map(|timing| (timing, world(plan, timing, arguments)));
    for result in children::in_order(arguments.jobs, worlds) {
        let (timing, outcome) = result?;
        if shows(&outcome, known) {
            return Ok(Some(timing));
        }
    }
    Ok(None)
}

fn world(plan: &str, timing: u64, arguments: &Arguments) -> Vec<String> {
    let mut options = arguments.cut.options();
    options.extend(["--plan".to_owned(), plan.to_owned()]);
    children::world(timing, &options)
}

fn shows(outcome: &Outcome, known: &str) -> bool {
    report::known_failures(&outcome.stdout).any(|name| name == known)
}

/// The number of timings of a plan in which its known failure is searched.
const TIMINGS_MAX: u64 = 20;
