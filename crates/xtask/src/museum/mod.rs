//! `cargo xtask museum`: every planted bug must be caught, by the simulation or by the test that it names.

mod bug;
mod options;
mod tally;

use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use self::bug::Bug;
pub use self::options::Options;
use self::tally::{Tally, Verdict};
use crate::nextest::{self, TEST_RUN_FAILED, Tests};
use crate::shell::{self, Failure, PROFILE, Run};
use crate::source::Source;

/// Tries the selected bugs on all cores, until the budget is spent.
pub fn run(options: &Options) -> Result<(), Failure> {
    nextest::build()?;
    let listing = simulation("plants").read()?;
    let mut bugs = bug::select(&listing, &options.filters)?;
    if options.budget.is_some() {
        bug::rotate_for_commit(&mut bugs, &Source::read(&shell::root()).commit);
    }
    let museum = Museum {
        options,
        at_once: options.jobs().min(bugs.len()),
        started: shell::now(),
    };
    let mut tally = Tally::new(bugs.len());
    println!(
        "{:18}{:32} {:>6} {:>6} {:>7}  caught by",
        "", "bug", "seed", "seeds", "CPU s"
    );
    let next = AtomicUsize::new(0);
    let work = |trials: mpsc::Sender<_>| {
        while museum.time_left() != Some(Duration::ZERO)
            && let Some(bug) = bugs.get(next.fetch_add(1, Ordering::Relaxed))
        {
            // The receiver is gone after an error.
            if trials.send((bug, museum.try_bug(bug))).is_err() {
                return;
            }
        }
    };
    thread::scope(|scope| -> Result<(), Failure> {
        let (sender, trials) = mpsc::channel();
        for sender in vec![sender; museum.at_once] {
            scope.spawn(move || work(sender));
        }
        for (index, (bug, trial)) in trials.into_iter().enumerate() {
            let trial = trial?;
            for row in trial.rows.lines() {
                println!(
                    "{:>3}/{:<3} {:>6} s  {row}",
                    index + 1,
                    bugs.len(),
                    museum.started.elapsed().as_secs()
                );
            }
            tally.add(bug.name, trial.verdict);
        }
        Ok(())
    })?;
    println!("\n{tally}");
    tally.result()
}

/// Tries all bugs, without a budget.
pub fn all() -> Result<(), Failure> {
    run(&Options::default())
}

/// One run of the command.
struct Museum<'a> {
    options: &'a Options,
    /// The number of bugs that are tried in parallel.
    at_once: usize,
    started: Instant,
}

/// The result for one bug, with its rows of the table.
struct Trial {
    verdict: Verdict,
    rows: String,
}

impl Museum<'_> {
    fn try_bug(&self, bug: &Bug<'_>) -> Result<Trial, Failure> {
        let Some(test) = bug.test else {
            return self.simulate(bug.name);
        };
        let tested = self.test(bug.name, test)?;
        if !self.options.anew {
            return Ok(tested);
        }
        let simulated = self.simulate(bug.name)?;
        Ok(Trial {
            verdict: tested.verdict.max(simulated.verdict),
            rows: tested.rows + &simulated.rows,
        })
    }

    /// The test must pass without the bug and fail with it.
    fn test(&self, bug: &str, test: &str) -> Result<Trial, Failure> {
        let tests = Tests::new("default", format!("test(/(^|::){test}$/)")).ignore_default_filter();
        let cut_off = (Verdict::NotTried, "(out of time)".to_owned());
        let (verdict, detail) = match self.exit_code(&tests)? {
            Some(0) => match self.exit_code(&tests.env("BANYAN_PLANT", bug))? {
                Some(TEST_RUN_FAILED) => (Verdict::Caught, test.to_owned()),
                Some(shell::TIMED_OUT) => cut_off,
                _ => (Verdict::Missed, format!("NOTHING: {test} does not fail")),
            },
            Some(shell::TIMED_OUT) => cut_off,
            _ => (
                Verdict::Missed,
                format!("NOTHING: {test} is missing, or fails without the bug"),
            ),
        };
        Ok(Trial {
            verdict,
            rows: format!("{bug:54}  {detail}\n"),
        })
    }

    fn exit_code(&self, tests: &Tests) -> Result<Option<i32>, Failure> {
        let run = tests.command()?;
        match self.time_left() {
            Some(left) => run.with_timeout(left).code(),
            None => run.code(),
        }
    }

    fn simulate(&self, bug: &str) -> Result<Trial, Failure> {
        let mut run = simulation("museum")
            .args(["--rows-only", bug])
            .args(self.options.for_simulation(self.at_once));
        if let Some(left) = self.time_left() {
            // The option must be above zero.
            let minutes = left.as_secs_f64().max(0.001) / 60.0;
            run = run.args(["--minutes", &minutes.to_string()]);
        }
        let output = run
            .command()
            .stderr(Stdio::inherit())
            .output()
            .map_err(|error| run.spawn_failure(error))?;
        let verdict = match output.status.code() {
            Some(SIMULATION_MISSED) => Verdict::Missed,
            Some(SIMULATION_OUT_OF_TIME) => Verdict::NotTried,
            _ => {
                run.check_status(output.status)?;
                Verdict::Caught
            }
        };
        Ok(Trial {
            verdict,
            rows: String::from_utf8_lossy(&output.stdout).into_owned(),
        })
    }

    /// `None` without a budget.
    fn time_left(&self) -> Option<Duration> {
        self.options
            .budget
            .map(|budget| budget.saturating_sub(self.started.elapsed()))
    }
}

fn simulation(command: &str) -> Run {
    Run::new(shell::target().join(PROFILE).join("banyan-sim")).args([command])
}

// Exit codes of `banyan-sim museum`.
const SIMULATION_MISSED: i32 = 1;
const SIMULATION_OUT_OF_TIME: i32 = 3;
