//! Shrinks a failing run: removes faults, calls and features while the same invariant is still the first to fail.

use std::process::ExitCode;

use anstream::println;

use super::arguments::{Arguments, cut_arguments};
use super::report;
use super::sweep::{SeedResult, run_seed};
use crate::{Cut, Plan, conversations};

/// Shrinks a failing seed.
pub fn shrink(seed: u64, arguments: &Arguments) -> ExitCode {
    let cut = &arguments.cut;
    let Some(first) = run_seed(seed, cut) else {
        return ExitCode::from(2);
    };
    let clauses = report::clauses(&first.stdout);
    let is_same = |run: &SeedResult| match &arguments.keep {
        Some(text) => report::failures(&run.stdout).any(|line| line.contains(text)),
        // A run that panics names no clause; then any panic is the same failure.
        None => !run.passed && report::clauses(&run.stdout).first() == clauses.first(),
    };
    if !is_same(&first) {
        if arguments.keep.is_some() {
            println!("seed {seed} has no failure with that text");
        } else {
            println!("seed {seed} is good");
        }
        return ExitCode::SUCCESS;
    }
    let fails = |cut: &Cut| {
        let same = run_seed(seed, cut).is_some_and(|run| is_same(&run));
        println!(
            "{}{}: {}",
            seed,
            cut_arguments(cut),
            if same { "fails so too" } else { "does not" }
        );
        same
    };
    let with_all_faults = Cut {
        faults: None,
        ..cut.clone()
    };
    let count = Plan::of(seed, &with_all_faults).faults.len();
    let faults = cut.faults.as_ref().map_or_else(
        || (0..count).collect(),
        |kept| kept.iter().copied().collect(),
    );
    let with = |faults: &[usize]| Cut {
        faults: Some(faults.iter().copied().collect()),
        ..cut.clone()
    };
    let small = with(&fewest(faults, |faults| fails(&with(faults))));
    let calls = Plan::of(seed, &small).calls.len();
    let with = |calls: usize| Cut {
        calls: Some(calls),
        ..small.clone()
    };
    let small = with(shortest(calls, |calls| fails(&with(calls))));
    let with_all_parts = Cut {
        parts: None,
        ..cut.clone()
    };
    let count = conversations::part_count(&Plan::of(seed, &with_all_parts));
    let parts = cut.parts.as_ref().map_or_else(
        || (0..count).collect(),
        |parts| parts.iter().copied().collect(),
    );
    let with = |parts: &[usize]| Cut {
        parts: (count > 0).then(|| parts.iter().copied().collect()),
        ..small.clone()
    };
    let small = with(&fewest(parts, |parts| fails(&with(parts))));

    let plan = Plan::of(seed, &small);
    println!("{}", report::of_plan(&plan));
    println!(
        "replay: banyan-sim replay --seed {seed}{}",
        cut_arguments(&small)
    );
    super::save(plan, arguments)
        .err()
        .unwrap_or(ExitCode::FAILURE)
}

/// Removes what `fails` does not need: halves first, then quarters, and so on. It begins at the end, since a later fault
/// can't change what happened before it.
fn fewest(mut kept: Vec<usize>, mut fails: impl FnMut(&[usize]) -> bool) -> Vec<usize> {
    if !kept.is_empty() && fails(&[]) {
        return Vec::new();
    }
    let mut size = kept.len();
    loop {
        size = size.div_ceil(2);
        let mut end = kept.len();
        while end > 0 {
            let start = end.saturating_sub(size);
            let fewer = [&kept[..start], &kept[end..]].concat();
            if fails(&fewer) {
                kept = fewer;
            }
            end = start;
        }
        if size <= 1 {
            return kept;
        }
    }
}

/// The smallest count that still `fails`, by bisection.
fn shortest(mut count: usize, mut fails: impl FnMut(usize) -> bool) -> usize {
    if count > 0 && fails(0) {
        return 0;
    }
    let mut step = count.div_ceil(2);
    while step > 0 {
        if count > step && fails(count - step) {
            count -= step;
        } else {
            step /= 2;
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_failure_needs_is_kept_in_fewer_runs_than_there_are_faults() {
        let mut runs = 0;
        let kept = fewest((0..100).collect(), |faults| {
            runs += 1;
            faults.contains(&7) && faults.contains(&62)
        });
        assert_eq!(kept, [7, 62]);
        assert!(runs < 40, "{runs}");
        assert_eq!(fewest(Vec::new(), |_| true), [0; 0]);
        assert_eq!(fewest(vec![3], |_| true), [0; 0]);
    }

    #[test]
    fn calls_after_the_one_that_fails_are_left_out() {
        assert_eq!(shortest(100, |calls| calls >= 37), 37);
        assert_eq!(shortest(2, |calls| calls >= 1), 1);
        // A conversation may fail without any plain call.
        assert_eq!(shortest(2, |_| true), 0);
    }
}
