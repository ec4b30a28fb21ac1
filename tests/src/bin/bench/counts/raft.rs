//! The part of a profile that belongs to Raft's rounds. Calls share a round, so this part of a call depends on the rate.

use std::collections::BTreeMap;

use super::callgrind::{Function, Profile};

/// The instructions of Raft and its log, and of the libraries that they call.
pub fn instructions(profile: &Profile<'_>) -> u64 {
    let mut shares: BTreeMap<&str, f64> = BTreeMap::new();
    // Each pass carries the shares at least one call further down.
    for _ in 0..PASSES {
        for (name, function) in &profile.functions {
            let share = fixed_share(name).unwrap_or_else(|| callers_share(name, function, &shares));
            shares.insert(name, share);
        }
    }
    let functions = profile.functions.iter();
    let sum: f64 = functions
        .map(|(name, function)| function.own as f64 * shares[name])
        .sum();
    sum.round() as u64
}

/// Raft's share of a function that works for only one side.
fn fixed_share(function: &str) -> Option<f64> {
    let path = function.trim_start_matches('<');
    let is_in = |modules: &[&str]| modules.iter().any(|module| path.starts_with(module));
    if is_in(&OF_ROUNDS) {
        Some(1.0)
    } else if is_in(&OF_CALLS) {
        Some(0.0)
    } else {
        None
    }
}

/// The mean share of a function's callers, weighted by the instructions that each has spent in it.
fn callers_share(name: &str, function: &Function<'_>, shares: &BTreeMap<&str, f64>) -> f64 {
    let mut all = 0.0;
    let mut of_raft = 0.0;
    for (caller, calls) in &function.callers {
        if *caller != name {
            all += calls.instructions as f64;
            of_raft += calls.instructions as f64 * shares.get(caller).unwrap_or(&0.0);
        }
    }
    if all > 0.0 { of_raft / all } else { 0.0 }
}

const OF_ROUNDS: [&str; 3] = ["openraft", "cluster::raft::", "cluster::log::"];
/// A round also encodes, checksums and applies its commands, and that work belongs to their calls.
const OF_CALLS: [&str; 5] = ["cluster::", "bincode::", "crc32c::", "node::", "ractor::"];
const PASSES: usize = 30;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_has_its_share_of_the_libraries_but_not_the_commands() {
        let text = "fn=tokio::poll\n1 5\ncfn=openraft::run\ncalls=1 1\n1 1170\n\
            fn=openraft::run\n1 100\ncfn=alloc::clone\ncalls=1 1\n1 40\ncfn=cluster::state::apply\ncalls=1 1\n+1 1030\n\
            fn=cluster::state::apply\n1 1000\ncfn=memcpy\ncalls=1 1\n* 30\n\
            fn=alloc::clone\n1 30\ncfn=memcpy\ncalls=1 1\n1 10\n\
            fn=memcpy\n1 40\n";
        // Its own 100, the 30 of the clone, and 10 of the 40 in memcpy.
        assert_eq!(instructions(&Profile::read(text)), 140);
    }
}
