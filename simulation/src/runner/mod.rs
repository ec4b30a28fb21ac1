//! `banyan-sim`: one seed per process. A sweep runs seeds in parallel, stops at the first failure, and prints the command
//! that replays it. Exit codes: 0 success, 1 a failed run, 2 invalid usage.

mod arguments;
mod backup;
mod children;
mod cuts;
mod failure;
mod groups;
mod injector;
mod ladder;
mod log;
mod museum;
mod pairs;
mod plans;
mod progress;
mod report;
pub(crate) mod run;
pub mod scale;
mod show;
mod shrink;
mod svg;
mod sweep;
mod variant;

use std::process::ExitCode;

use anstream::{print, println};
use clap::{CommandFactory as _, Parser as _};

use crate::checks::journal::Journal;
use crate::runner::run::RunOptions;
use crate::world::fault::Kind;
use crate::world::plan::script::Feature;
use crate::world::plan::stored::Stored;
use crate::{Plan, Run, interpose};

use arguments::{Arguments, Command};
pub use ladder::Ladder;

/// Runs the command line.
pub fn main(words: &[String]) -> ExitCode {
    let arguments = Arguments::parse_from(words);
    arguments.warn_of_ignored();
    if let Err(code) = museum::plant(arguments.plant.as_deref()) {
        return code;
    }
    execute(&arguments).unwrap_or_else(|code| code)
}

fn execute(arguments: &Arguments) -> Result<ExitCode, ExitCode> {
    let command = arguments.command;
    let takes_names = matches!(
        command,
        Command::Museum | Command::Plans | Command::Cuts | Command::Scale
    );
    if !arguments.names.is_empty() && !takes_names {
        return Err(refuse("this command takes no names, only options"));
    }
    let is_stored = arguments.cut.stored.is_some() && arguments.seeds.is_none();
    let seed = arguments.seed.or(is_stored.then_some(0));
    match (command, seed, arguments.seeds.clone()) {
        (Command::Run, Some(seed), None) => return Ok(run(seed, arguments, None)),
        (Command::Show, Some(seed), None) => {
            return Ok(run(seed, arguments, Some(Journal::default())));
        }
        (Command::Plan, Some(seed), None) => {
            let plan = Plan::of(seed, &arguments.cut);
            println!("{}", report::of_plan(&plan));
            save(plan, arguments)?;
        }
        (Command::Shrink, Some(seed), None) => return shrink::shrink(seed, arguments),
        (Command::Sweep | Command::Coverage, None, Some(seeds)) => {
            return Ok(sweep::sweep(seeds, arguments, command == Command::Coverage));
        }
        (Command::Plans, None, None) => return plans::run(arguments),
        (Command::Cuts, _, None) => return cuts::run(arguments),
        (Command::Plants, None, None) => return Ok(museum::list()),
        (Command::Museum, None, None) => return Ok(museum::run(arguments)),
        (Command::Scale, None, None) => return scale::table::run(arguments),
        (Command::Speed, None, None) => return Ok(speed(arguments)),
        (Command::Faults, None, None) => list(Kind::all().map(Kind::describe)),
        (Command::Features, None, None) => {
            list(Feature::all().map(|feature| (feature.name(), feature.scope_name())))
        }
        (Command::Manners, None, None) => list(peer::Manner::ALL.map(peer::Manner::describe)),
        (Command::Help, ..) => println!("{}", Arguments::command().render_long_help()),
        (Command::Run | Command::Show | Command::Plan | Command::Shrink, ..) => {
            return Err(refuse(
                "this command takes one world: --seed N or --plan NAME",
            ));
        }
        (Command::Sweep | Command::Coverage, ..) => {
            return Err(refuse("this command takes a range: --seeds A..B"));
        }
        _ => return Err(refuse("this command takes no such seeds")),
    }
    Ok(ExitCode::SUCCESS)
}

fn list(rows: impl IntoIterator<Item = (&'static str, &'static str)>) {
    for (name, description) in rows {
        println!("{name:16} {description}");
    }
}

fn refuse(why: &str) -> ExitCode {
    report::abort(&format!("{why}; see `banyan-sim --help`"))
}

/// Stores the plan, if the command line names a file.
fn save(plan: Plan, arguments: &Arguments) -> Result<(), ExitCode> {
    let Some(file) = &arguments.save else {
        return Ok(());
    };
    with_planted_bug(plan)
        .write(file.as_ref())
        .map_err(|error| report::abort(&format!("cannot write {file}: {error}")))
}

/// A plan with the bug that is planted in this process, if any.
fn with_planted_bug(plan: Plan) -> Stored {
    let planted = machine::museum::chosen().and_then(machine::museum::named);
    let (about, plant) = planted
        .map(|bug| (bug.what.to_owned(), bug.name.to_owned()))
        .unzip();
    Stored {
        about: about.unwrap_or_default(),
        plant,
        plan,
    }
}

/// Plays one world. With a journal, it then shows a call.
fn run(seed: u64, arguments: &Arguments, journal: Option<Journal>) -> ExitCode {
    if !log::begin(arguments.log.as_deref()) {
        return refuse(log::FILTER_HINT);
    }
    museum::limit_cpu_time();
    let plan = Plan::of(seed, &arguments.cut);
    interpose(plan.seed);
    let options = RunOptions {
        lines: arguments.needs_trace() || journal.is_some(),
        journal,
        stops_at_violation: arguments.stop,
    };
    let run = Run::with(&plan, &options);
    print!("{}", report::of_run(seed, &run));
    let traced = arguments
        .trace
        .as_ref()
        .map(|file| (file, run.trace.clone()));
    let drawn = arguments
        .svg
        .as_ref()
        .map(|file| (file, picture(seed, arguments, &run)));
    for (file, text) in traced.into_iter().chain(drawn) {
        if let Err(error) = std::fs::write(file, text) {
            return report::abort(&format!("cannot write {file}: {error}"));
        }
    }
    if let Some(journal) = &options.journal {
        match show::of(&plan, &run, &journal.entries(), arguments) {
            Ok(text) => print!("{text}"),
            Err(call) => {
                return report::abort(&format!(
                    "this world has no call #{call}; plain calls count from 0, and conversations from 9990000"
                ));
            }
        }
    } else if !run.is_good() && !arguments.digest {
        print!("{}", failure::of(seed, &plan, &run, &arguments.cut));
    }
    ExitCode::from(u8::from(!run.is_good()))
}

/// The SVG ladder of the requested call, or else of one that was taken over.
fn picture(seed: u64, arguments: &Arguments, run: &Run) -> String {
    let ladder = match arguments.call {
        Some(call) => Ladder::of_call(&run.trace, Some(&format!("#{call}"))),
        None => Ladder::of_takeover(&run.trace),
    };
    let cut = arguments.cut.to_string();
    svg::draw(&ladder, &format!("banyan-sim run --seed {seed}{cut}"))
}

fn speed(arguments: &Arguments) -> ExitCode {
    interpose(1);
    let lasting = std::time::Duration::from_secs(arguments.seconds.unwrap_or(30));
    let plan = Plan::steady(1, arguments.rate.unwrap_or(20), lasting);
    let run = Run::of(&plan, false);
    let cpu = children::cpu_seconds();
    let lasted = run.figures.lasted_ms as f64 / 1_000.0;
    println!(
        "{} calls, {lasted:.1} simulated seconds, {cpu:.2} s of CPU: {:.1}",
        run.figures.placed,
        lasted / cpu
    );
    print!("{}", report::of_run(1, &run));
    if run.is_good() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
