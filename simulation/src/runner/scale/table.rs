//! `banyan-sim scale`: a table of what calls cost clusters of several sizes.

use std::process::ExitCode;
use std::time::Duration;

use anstream::println;

use crate::runner::arguments::Arguments;
use crate::runner::scale::{Counts, Load, Setup, Work};
use crate::runner::{log, refuse, report};

pub fn run(arguments: &Arguments) -> Result<ExitCode, ExitCode> {
    if !log::begin(arguments.log.as_deref()) {
        return Err(refuse(log::FILTER_HINT));
    }
    let setups = setups(arguments).map_err(|error| report::abort(&error.to_string()))?;
    println!("{HEADING}");
    for (name, setup) in setups {
        let (counts, trace) = setup.measure(arguments.trace.is_some());
        println!("{name:8}{}", row(setup, &counts));
        if let Some(file) = &arguments.trace {
            std::fs::write(file, trace)
                .map_err(|error| report::abort(&format!("cannot write {file}: {error}")))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The rows that the command line asks for. Its words are loads and numbers of nodes.
fn setups(arguments: &Arguments) -> Result<Vec<(&'static str, Setup)>, String> {
    let mut loads = Vec::new();
    let mut sizes: Vec<u8> = arguments
        .cut
        .nodes
        .iter()
        .map(|nodes| *nodes as u8)
        .collect();
    for word in &arguments.names {
        if let Some(load) = Load::ALL.iter().find(|(name, _)| *name == word.as_str()) {
            loads.push(*load);
        } else if let Ok(nodes @ 3..=60) = word.parse::<u8>() {
            sizes.push(nodes);
        } else {
            return Err(format!(
                "`{word}` is neither plain, queue, mix or members, nor a number of nodes from 3 to 60"
            ));
        }
    }
    if loads.is_empty() {
        loads.push(("queue", Load::Queue));
    }
    if sizes.is_empty() {
        sizes = vec![3, 9, 15, 30];
    }
    let rate = arguments.rate.unwrap_or(10);
    let seconds = arguments.seconds.unwrap_or(4);
    let mut setups = Vec::new();
    for (name, load) in loads {
        for &nodes in &sizes {
            let setup = Setup {
                load,
                nodes,
                shard_size: arguments
                    .cut
                    .shard_size
                    .unwrap_or(if nodes < 6 { 0 } else { 3 }),
                rate,
                lasting: Duration::from_secs(seconds),
            };
            if seconds == 0 || setup.calls() > CALLS_MAX {
                return Err(format!(
                    "a row must last a second or more, and have at most {CALLS_MAX} calls; change --rate or --seconds"
                ));
            }
            setups.push((name, setup));
        }
    }
    Ok(setups)
}

fn row(setup: Setup, counts: &Counts) -> String {
    let per_call = |count: u64| 2.0 * count as f64 / (counts.begun + counts.ended) as f64;
    let per_second = |count: u64| count / setup.lasting.as_secs();
    // Both ends count a frame.
    let sum = |of: fn(&Work) -> u64| counts.nodes.iter().map(of).sum::<u64>() / 2;
    let mut nodes = counts.nodes.clone();
    nodes.sort_by_key(|work| work.frames);
    let [busiest, quietest] = [nodes[nodes.len() - 1], nodes[0]]
        .map(|work| format!("{:8}{:7}", per_second(work.frames), per_second(work.polls)));
    let wait = match counts.agent_wait {
        Some(wait) => wait.as_millis().to_string(),
        None => "-".to_owned(),
    };
    format!(
        "{:5}{:7}{:7}{:9.2}{:8.1}{:8.0}{:11}{busiest}{quietest}{wait:>9}",
        setup.nodes,
        counts.begun,
        counts.ended,
        per_call(counts.main_rounds + counts.shard_rounds),
        per_call(sum(|work| work.frames)),
        per_call(sum(|work| work.bytes)),
        per_second(counts.main_rounds),
    )
}

const HEADING: &str = "               calls         for a call               main group  busiest, 1/s  quietest, 1/s    agent
load    nodes  begun  ended   rounds  frames   bytes   rounds/s  frames  polls  frames  polls  idle ms";
/// Each call takes two ports of the parties' hosts.
const CALLS_MAX: u64 = 10_000;
