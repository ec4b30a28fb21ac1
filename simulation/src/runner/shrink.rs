//! Shrinks a failing run: removes faults, calls and features while the same invariant is still the first to fail.
//!
//! Candidates run in parallel, but the first in order that fails is taken, so the result is the same on any number of cores.

use std::process::ExitCode;

use anstream::println;

use super::arguments::Arguments;
use super::children::{self, Outcome};
use super::report;
use crate::world::plan::script;
use crate::{Cut, Plan};

/// The index of the first candidate that has the failure.
type FirstFailing = Result<Option<usize>, ExitCode>;

/// Shrinks a failing seed.
pub fn shrink(seed: u64, arguments: &Arguments) -> Result<ExitCode, ExitCode> {
    let cut = &arguments.cut;
    let world = |cut: &Cut| children::world(seed, &cut.options());
    let first = children::run(world(cut))?;
    let clauses = report::clauses(&first.stdout);
    let is_same = |run: &Outcome| match &arguments.keep {
        Some(text) => report::failures(&run.stdout).any(|line| line.contains(text)),
        // A run that panics names no clause; then any panic is the same failure.
        None => !run.passed && report::clauses(&run.stdout).first() == clauses.first(),
    };
    if !is_same(&first) {
        if arguments.keep.is_some() {
            println!("seed {seed} has no failure with that text");
        } else {
            println!("seed {seed} is good");
            for known in report::known_failures(&first.stdout) {
                println!("`--keep {known}` shrinks its known failure");
            }
        }
        return Ok(ExitCode::SUCCESS);
    }
    let first_failing = |cuts: Vec<Cut>| -> FirstFailing {
        let worlds = cuts.iter().map(|cut| (cut, world(cut)));
        for (index, result) in children::in_order(arguments.jobs, worlds).enumerate() {
            let (cut, outcome) = result?;
            if is_same(&outcome) {
                println!("{seed}{}: fails so too", cut.to_string());
                return Ok(Some(index));
            }
            println!("{seed}{}: does not", cut.to_string());
        }
        Ok(None)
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
    let small = fewest(faults, with, first_failing)?;
    let calls = Plan::of(seed, &small).calls.len();
    let with = |calls: usize| Cut {
        calls: Some(calls),
        ..small.clone()
    };
    let small = shortest(calls, with, first_failing)?;
    let with_all_parts = Cut {
        parts: None,
        ..cut.clone()
    };
    let count = script::part_count(&Plan::of(seed, &with_all_parts));
    let parts = cut.parts.as_ref().map_or_else(
        || (0..count).collect(),
        |parts| parts.iter().copied().collect(),
    );
    let with = |parts: &[usize]| Cut {
        parts: (count > 0).then(|| parts.iter().copied().collect()),
        ..small.clone()
    };
    let small = fewest(parts, with, first_failing)?;

    let plan = Plan::of(seed, &small);
    println!("{}", report::of_plan(&plan));
    println!(
        "replay: banyan-sim replay --seed {seed}{}",
        small.to_string()
    );
    super::save(plan, arguments)?;
    Ok(ExitCode::FAILURE)
}

/// Removes what the failure does not need: everything first, then halves, quarters, and so on. It begins at the end,
/// since a later fault can't change what happened before it.
fn fewest<C>(
    mut kept: Vec<usize>,
    candidate: impl Fn(&[usize]) -> C,
    mut first_failing: impl FnMut(Vec<C>) -> FirstFailing,
) -> Result<C, ExitCode> {
    let mut size = kept.len().max(1);
    let mut end = kept.len();
    loop {
        // All further attempts, assuming that none of them fails.
        let mut removals = Vec::new();
        while end > 0 || size > 1 {
            if end == 0 {
                size = size.div_ceil(2);
                end = kept.len();
                continue;
            }
            let start = end.saturating_sub(size);
            removals.push((size, start..end));
            end = start;
        }
        let candidates = removals
            .iter()
            .map(|(_, range)| candidate(&[&kept[..range.start], &kept[range.end..]].concat()));
        let Some(index) = first_failing(candidates.collect())? else {
            return Ok(candidate(&kept));
        };
        let (size_then, removed) = removals.swap_remove(index);
        size = size_then;
        end = removed.start;
        kept.drain(removed);
    }
}

/// The smallest count that still fails, by bisection.
fn shortest<C>(
    mut count: usize,
    candidate: impl Fn(usize) -> C,
    mut first_failing: impl FnMut(Vec<C>) -> FirstFailing,
) -> Result<C, ExitCode> {
    if count == 0 || first_failing(vec![candidate(0)])?.is_some() {
        return Ok(candidate(0));
    }
    let mut step = count.div_ceil(2);
    loop {
        let steps: Vec<usize> = std::iter::successors(Some(step), |step| Some(step / 2))
            .take_while(|step| *step > 0)
            .filter(|step| *step < count)
            .collect();
        let candidates = steps.iter().map(|step| candidate(count - step));
        let Some(index) = first_failing(candidates.collect())? else {
            return Ok(candidate(count));
        };
        step = steps[index];
        count -= step;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first<C>(mut fails: impl FnMut(C) -> bool) -> impl FnMut(Vec<C>) -> FirstFailing {
        move |candidates| Ok(candidates.into_iter().position(&mut fails))
    }

    #[test]
    fn only_what_the_failure_needs_is_kept_in_fewer_runs_than_there_are_faults() {
        let mut runs = 0;
        let fails = |faults: Vec<usize>| {
            runs += 1;
            faults.contains(&7) && faults.contains(&62)
        };
        let kept = fewest((0..100).collect(), <[usize]>::to_vec, first(fails));
        assert_eq!(kept, Ok(vec![7, 62]));
        assert!(runs < 40, "{runs}");
        for faults in [vec![], vec![3], vec![3, 4, 5]] {
            assert_eq!(fewest(faults, <[usize]>::len, first(|_| true)), Ok(0));
        }
    }

    #[test]
    fn calls_after_the_one_that_fails_are_left_out() {
        // A conversation may fail without any plain call.
        for (count, needed) in [(100, 37), (2, 1), (2, 0)] {
            let fails = |calls: usize| calls >= needed;
            assert_eq!(shortest(count, |calls| calls, first(fails)), Ok(needed));
        }
    }
}
