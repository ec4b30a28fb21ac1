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

use crate::checks::journal::Journal;
use crate::runner::run::RunOptions;
use crate::world::fault::Kind;
use crate::world::plan::script::Feature;
use crate::world::plan::stored::Stored;
use crate::{Plan, Run, interpose};

use arguments::Arguments;
pub use ladder::Ladder;

const USAGE: &str = "\
usage: banyan-sim run --seed N [--only KIND] [--manner NAME] [--nodes 9] [--faults 0,2] [--calls N] [--trace FILE] [--digest]
                      [--shard-size 0|3|5] [--spread off|nodes|homes] [--busy] [--conversations] [--parts 0,2]
                      [--svg FILE [--call N]] [--log FILTER]
                                       runs one seed; prints the violations and the ladder of the affected call. --log info (or
                                       cluster=debug, …) writes the nodes' logs to stderr
       banyan-sim replay --seed N …    the same
       banyan-sim run --plan NAME|FILE [--seed N]
                                       a stored plan, in place of a drawn one; a seed changes only its timing. The other
                                       commands take --plan too
       banyan-sim show --seed N [--call N] [--fields] …
                                       runs one seed, and prints the violated call or call N: its messages and commits, the
                                       leases, takeovers and effective faults meanwhile, and its CDRs. --fields adds the values
                                       that each commit has changed
       banyan-sim plan --seed N [--save FILE]
                                       prints a seed's plan; --save stores it
       banyan-sim sweep --seeds A..B [--minutes M] [--jobs N] [--keep-going [--save FOLDER]]
                                       runs many seeds, each in its own process, until one fails. --keep-going runs all,
                                       groups the failures by kind and saves a plan of each, by default in `failures`
                                       beside this program
       banyan-sim coverage --seeds A..B [--jobs N]
                                       the same as --keep-going; also reports the effects of faults and the pairs of features covered
       banyan-sim plans [--jobs N] [--share K/N] [NAME|FILE …]
                                       plays these plans, or all stored ones, and searches them for their known failures
       banyan-sim shrink --seed N [--jobs N] [--keep TEXT] [--save FILE]
                                       fewer faults, calls and features with the same failure, or with one whose report has TEXT
       banyan-sim cuts [FLOW …] [--transport udp|tcp] [--shard-size 0|3] [--only crash|drain-resume|isolation]
                      [--spread off|nodes] [--share K/N] [--seed N] [--save FOLDER] [--jobs N]
                                       fails each node of a call after each message and each commit of each call flow in turn;
                                       --share runs every Nth point from the Kth on
       banyan-sim faults               lists the kinds of fault
       banyan-sim features             the features of conversations, each with its place in a plan
       banyan-sim manners              lists unusual peer behaviours: --manner NAME enables only that one, --manner rude
                                       a set drawn from the seed
       banyan-sim plants               the bugs that a build with assertions can plant: --plant NAME, with any seed
       banyan-sim museum [--jobs N] [--seeds-max N] [--minutes M] [--anew] [--rows-only] [NAME …]
                                       searches each of them in its stored plans, else (or with --anew) in drawn worlds;
                                       exits with 3 if none was missed but the time ran out
       banyan-sim speed [--rate N] [--seconds N]
                                       simulated seconds per second of CPU, without faults
       banyan-sim scale [plain|queue|mix|members …] [NODES …] [--shard-size 0|3|5] [--rate N] [--seconds N]
                                       rounds, frames and bytes for a call, by default at 3, 9, 15 and 30 nodes with
                                       10 calls a second each, and the time from a free agent to its next INVITE

--digest     faster: keeps only the digest of the trace, unless a file needs its lines, and prints no ladder
--jobs N     the number of worlds that run at once; by default one for each core
--kind K     service: one fault at a time, and calls must go as planned. storm: any faults. By default, half of each
--parts 0,2  keeps only these features, steps, conversations and outages, as shrink prints them; or none
--stop       ends `run` or `show` at the first violation, and its log and trace with it

A run's first line has the digest of its trace; the calls placed, answered (without conversations) and that survived the
faults; its CDRs; its steps (messages and events); the simulated time that it lasted and in which it healed; and the calls
judged without an exception. See docs/internals/plans.md.";

/// Runs the command line.
pub fn main(words: &[String]) -> ExitCode {
    let Some((command, rest)) = words.split_first() else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if command == "help" || words.iter().any(|word| word == "--help" || word == "-h") {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    let Some(arguments) = Arguments::parse(rest) else {
        return refuse(
            "`banyan-sim faults` and `banyan-sim manners` list the values of --only and --manner",
        );
    };
    if let Err(code) = museum::plant(arguments.plant.as_deref()) {
        return code;
    }
    if !arguments.names.is_empty()
        && !matches!(command.as_str(), "museum" | "plans" | "cuts" | "scale")
    {
        return refuse(&format!("{command} takes no names, only options"));
    }
    if command == "sweep" && arguments.save.is_some() && !arguments.keep_going {
        eprintln!("--save is ignored without --keep-going");
    }
    let is_stored = arguments.cut.stored.is_some() && arguments.seeds.is_none();
    match (
        command.as_str(),
        arguments.seed.or(is_stored.then_some(0)),
        &arguments.seeds,
    ) {
        ("run" | "replay", Some(seed), None) => run(seed, &arguments, None),
        ("show", Some(seed), None) => run(seed, &arguments, Some(Journal::default())),
        ("plan", Some(seed), None) => {
            let plan = Plan::of(seed, &arguments.cut);
            println!("{}", report::of_plan(&plan));
            save(plan, &arguments).err().unwrap_or(ExitCode::SUCCESS)
        }
        ("sweep", None, Some(seeds)) => sweep::sweep(seeds.clone(), &arguments, false),
        ("coverage", None, Some(seeds)) => sweep::sweep(seeds.clone(), &arguments, true),
        ("shrink", Some(seed), None) => {
            shrink::shrink(seed, &arguments).unwrap_or_else(|code| code)
        }
        ("plans", None, None) => plans::run(&arguments).unwrap_or_else(|code| code),
        ("cuts", _, None) => cuts::run(&arguments).unwrap_or_else(|code| code),
        ("faults", None, None) => {
            for kind in Kind::all() {
                let (name, description) = kind.describe();
                println!("{name:16} {description}");
            }
            ExitCode::SUCCESS
        }
        ("features", None, None) => {
            for feature in Feature::all() {
                println!("{:16} {}", feature.name(), feature.scope_name());
            }
            ExitCode::SUCCESS
        }
        ("manners", None, None) => {
            for manner in peer::Manner::ALL {
                let (name, description) = manner.describe();
                println!("{name:16} {description}");
            }
            ExitCode::SUCCESS
        }
        ("plants", None, None) => museum::list(),
        ("museum", None, None) => museum::run(&arguments),
        ("scale", None, None) => scale::table::run(&arguments).unwrap_or_else(|code| code),
        ("speed", None, None) => speed(&arguments),
        ("run" | "replay" | "show" | "plan" | "shrink", ..) => refuse(&format!(
            "{command} takes one world: --seed N or --plan NAME"
        )),
        ("sweep" | "coverage", ..) => refuse(&format!("{command} takes a range: --seeds A..B")),
        (_, None, None) => refuse(&format!("there is no command {command}")),
        _ => refuse(&format!("{command} is no command that takes these seeds")),
    }
}

fn refuse(why: &str) -> ExitCode {
    eprintln!("{why}; see `banyan-sim --help`");
    ExitCode::from(2)
}

/// Stores the plan, if the command line names a file.
fn save(plan: Plan, arguments: &Arguments) -> Result<(), ExitCode> {
    let Some(file) = &arguments.save else {
        return Ok(());
    };
    with_planted_bug(plan)
        .write(file.as_ref())
        .map_err(|error| {
            eprintln!("cannot write {file}: {error}");
            ExitCode::from(2)
        })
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
            eprintln!("cannot write {file}: {error}");
            return ExitCode::from(2);
        }
    }
    if let Some(journal) = &options.journal {
        match show::of(&plan, &run, &journal.entries(), arguments) {
            Ok(text) => print!("{text}"),
            Err(call) => {
                eprintln!(
                    "this world has no call #{call}; plain calls count from 0, and conversations from 9990000"
                );
                return ExitCode::from(2);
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
    let cut = arguments::cut_arguments(&arguments.cut);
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
