//! The signalling bench: CPU per call, delay, maximum rate, memory per held call, and goodput after a flood.

use std::collections::BTreeMap;
use std::time::Duration;

use tests::wait;

use crate::BenchError;
use crate::figures::median;
use crate::load::{self, Load, Outcome};
use crate::overload;
use crate::report::{self, Column};
use crate::subject::{Candidate, KAMAILIO, Kind, Subject};
use crate::system;

/// Options of the signalling bench.
#[derive(Debug, Clone)]
pub struct Settings {
    rates: Vec<f64>,
    seconds: f64,
    warm_up: f64,
    rounds: usize,
    parts: Vec<String>,
    kinds: Vec<Kind>,
    /// Another build of the program, which is measured too.
    beside: Option<String>,
}

impl Settings {
    /// Reads the command line.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn parse(words: &[&str]) -> Result<Self, BenchError> {
        Self::of(
            words,
            [Kind::Kamailio, Kind::Banyan],
            &["cost", "maximum", "memory", "overload"],
        )
    }

    /// Reads the command line of `bench cluster`: three nodes beside the same peer.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn cluster(words: &[&str]) -> Result<Self, BenchError> {
        Self::of(words, [Kind::Kamailio, Kind::Cluster], &["cost"])
    }

    /// Reads the command line of `bench anchored`: a node with its relay beside Kamailio with rtpengine.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn anchored(words: &[&str]) -> Result<Self, BenchError> {
        Self::of(words, [Kind::Rtpengine, Kind::Anchored], &["cost"])
    }

    fn of(words: &[&str], kinds: [Kind; 2], parts: &[&str]) -> Result<Self, BenchError> {
        let mut settings = Self {
            rates: vec![500.0, 2_000.0],
            seconds: 8.0,
            warm_up: load::WARM_UP_S,
            rounds: 3,
            parts: parts.iter().map(|part| (*part).to_owned()).collect(),
            kinds: kinds.into(),
            beside: None,
        };
        let invalid = || BenchError::Usage(format!("invalid arguments: `{}`", words.join(" ")));
        let mut words = words.iter();
        while let Some(option) = words.next() {
            let value = words.next().ok_or_else(invalid)?;
            match *option {
                "--rates" => {
                    let rates = value
                        .split(',')
                        .map(|rate| rate.parse::<f64>().map_err(|_| invalid()));
                    settings.rates = rates.collect::<Result<_, _>>()?;
                }
                "--seconds" => settings.seconds = value.parse().map_err(|_| invalid())?,
                "--warm-up" => settings.warm_up = value.parse().map_err(|_| invalid())?,
                "--rounds" => settings.rounds = value.parse().map_err(|_| invalid())?,
                "--parts" => settings.parts = value.split(',').map(str::to_owned).collect(),
                "--only" => settings.kinds.retain(|kind| kind.name() == *value),
                "--beside" => {
                    // A node runs in a directory of its own.
                    let program =
                        std::fs::canonicalize(value).map_err(|error| BenchError::System {
                            what: "the program of --beside",
                            error,
                        })?;
                    settings.beside = Some(program.to_string_lossy().into_owned());
                }
                _ => return Err(invalid()),
            }
        }
        Ok(settings)
    }

    fn candidates(&self) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for &kind in &self.kinds {
            candidates.push(kind.into());
            if self.beside.is_some() && !kind.is_kamailio() {
                candidates.push(Candidate {
                    kind,
                    program: self.beside.clone(),
                });
            }
        }
        candidates
    }

    fn wants(&self, part: &str) -> bool {
        self.parts.iter().any(|wanted| wanted == part)
    }
}

/// Measures and prints.
///
/// # Errors
/// When a subject does not start, the data directory is in memory, or the generator fails.
pub fn run(settings: &Settings) -> Result<(), BenchError> {
    let real_time = system::real_time_permitted();
    report::conditions(real_time, KAMAILIO, &settings.kinds);
    let mut columns: BTreeMap<Candidate, Column> = BTreeMap::new();
    if settings.wants("cost") {
        cost(settings, real_time, &mut columns)?;
    }
    for candidate in &settings.candidates() {
        let column = columns.entry(candidate.clone()).or_default();
        if settings.wants("maximum") {
            column.maximum = Some(maximum(candidate, real_time)?);
        }
        if settings.wants("memory") {
            column.memory = Some(memory(candidate, real_time)?);
        }
        if settings.wants("overload") {
            column.overload = Some(overload::measure(candidate, real_time)?);
        }
    }
    report::print(&columns);
    Ok(())
}

/// Cost and delay at fixed rates. A subject's rounds follow its warm-up without a pause: while another subject had its
/// turn, it would leave its steady state, and do deferred work uncounted.
fn cost(
    settings: &Settings,
    real_time: bool,
    columns: &mut BTreeMap<Candidate, Column>,
) -> Result<(), BenchError> {
    for rate in &settings.rates {
        for candidate in settings.candidates() {
            let name = candidate.name();
            let (subject, carried) = warmed_up(settings, &candidate, *rate, real_time)?;
            let mut outcomes = Vec::new();
            for round in 1..=settings.rounds {
                let outcome =
                    load::measure(&subject, Load::of(carried, settings.seconds), real_time)?;
                println!(
                    "{name:>8} {carried}/s round {round}: {}",
                    report::line(&outcome)
                );
                outcomes.push(outcome);
            }
            let of = |figure: fn(&Outcome) -> f64| median(outcomes.iter().map(figure).collect());
            let at = report::AtRate {
                rate: *rate,
                carried,
                cpu_s_per_thousand: of(Outcome::cpu_s_per_thousand),
                pdd_p50_ms: of(|outcome| outcome.pdd_ms.0),
                pdd_p99_ms: of(|outcome| outcome.pdd_ms.1),
                lost: outcomes
                    .iter()
                    .map(|outcome| outcome.placed - outcome.completed)
                    .sum(),
                syncs_per_call: of(|outcome| outcome.syncs.count / (outcome.placed.max(1) as f64)),
                syncs: of(|outcome| outcome.syncs.count),
                sync_p50_ms: of(|outcome| outcome.syncs.quantile_ms(0.5)),
                sync_p99_ms: of(|outcome| outcome.syncs.quantile_ms(0.99)),
            };
            columns.entry(candidate).or_default().rates.push(at);
        }
    }
    Ok(())
}

/// Starts a subject and warms it up. Gives the rate at which it is measured: the wanted one, or less for a Kamailio
/// that can't carry that. It would not recover from the overload, and a call would have no cost to compare with.
fn warmed_up(
    settings: &Settings,
    candidate: &Candidate,
    mut rate: f64,
    real_time: bool,
) -> Result<(Subject, f64), BenchError> {
    let name = candidate.name();
    loop {
        let subject = Subject::start(candidate, real_time)?;
        println!("{name:>8} {rate}/s: warming up for {} s", settings.warm_up);
        let outcome = load::measure(&subject, Load::of(rate, settings.warm_up), real_time)?;
        let lost = outcome.placed - outcome.completed;
        if !candidate.kind.is_kamailio() || lost <= outcome.placed / 100 {
            return Ok((subject, rate));
        }
        if rate / 2.0 < RATE_MIN {
            return Err(BenchError::LostCalls { lost, rate });
        }
        println!("{name:>8} {rate}/s: overloaded, {lost} calls lost");
        rate /= 2.0;
    }
}

/// The highest rate without a single lost call, found by halving; confirmed three times.
fn maximum(candidate: &Candidate, real_time: bool) -> Result<f64, BenchError> {
    let loss_free = |rate: f64| -> Result<bool, BenchError> {
        // An overloaded subject is restarted before the next run.
        let subject = Subject::start(candidate, real_time)?;
        let outcome = load::measure(&subject, Load::of(rate, 4.0), real_time)?;
        println!(
            "{:>8} {rate}/s: {}",
            candidate.name(),
            report::line(&outcome)
        );
        Ok(outcome.is_loss_free())
    };
    let mut good = 500.0;
    let mut bad = 9_000.0;
    while bad - good > 250.0 {
        let middle = ((good + bad) / 2.0_f64).round();
        if loss_free(middle)? {
            good = middle;
        } else {
            bad = middle;
        }
    }
    while good > 500.0 {
        if loss_free(good)? && loss_free(good)? && loss_free(good)? {
            break;
        }
        good = (good * 0.93).round();
    }
    Ok(good)
}

/// KiB for each of 5,000 held calls, and what is left of them afterwards.
fn memory(candidate: &Candidate, real_time: bool) -> Result<(f64, f64), BenchError> {
    const HELD: u64 = 5_000;
    let subject = Subject::start(candidate, real_time)?;
    load::measure(&subject, Load::of(100.0, 1.0), real_time)?;
    let processes = subject.processes();
    let idle = system::memory_kib(&processes);
    let hold = Duration::from_secs(9);
    let running = load::start(
        &subject,
        Load {
            rate: 1_000.0,
            calls: HELD,
            hold,
        },
        real_time,
    )?;
    // All are up after five seconds, the first ends after nine.
    wait::pass(Duration::from_secs(7));
    let held = system::memory_kib(&processes);
    let outcome = running.finish()?;
    wait::pass(Duration::from_secs(40));
    let after = system::memory_kib(&processes);
    let per_call = |kib: u64| (kib.saturating_sub(idle)) as f64 / outcome.up_max.max(1) as f64;
    println!(
        "{:>8} memory: idle {idle} KiB, {} calls held {held} KiB, 40 s later {after} KiB; {}",
        candidate.name(),
        outcome.up_max,
        report::line(&outcome)
    );
    Ok((per_call(held), per_call(after)))
}

/// A Kamailio that can't carry this many calls a second is broken, not overloaded.
const RATE_MIN: f64 = 100.0;
