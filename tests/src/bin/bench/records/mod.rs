//! The CDR bench (`cargo xtask bench records`): search latency among many records, and the cost of full exports to the
//! node and its calls.
//!
//! The node has no real-time priority here: calls must take precedence over exports without any tuning.

mod fill;
mod reader;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rustix::thread::{CpuSet, sched_setaffinity};
use tests::node::Node;
use tests::{http, wait};

use crate::BenchError;
use crate::figures::median;
use crate::load::{self, Load, Outcome};
use crate::subject::{self, Kind, Subject};
use crate::system;
use fill::SyntheticCall;

/// Options of the CDR bench.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of records.
    count: u64,
    /// Number of concurrent full exports.
    readers: usize,
    /// Calls a second during the exports.
    rate: f64,
    /// Duration of the measurement.
    seconds: f64,
}

impl Options {
    /// Reads the command line.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn parse(words: &[&str]) -> Result<Options, BenchError> {
        let mut options = Options {
            count: 1_000_000,
            readers: 100,
            rate: 200.0,
            seconds: 10.0,
        };
        let invalid = || BenchError::Usage(format!("invalid arguments: `{}`", words.join(" ")));
        let mut words = words.iter();
        while let Some(option) = words.next() {
            let value = words.next().ok_or_else(invalid)?;
            match *option {
                "--count" => options.count = value.parse().map_err(|_| invalid())?,
                "--readers" => options.readers = value.parse().map_err(|_| invalid())?,
                "--rate" => options.rate = value.parse().map_err(|_| invalid())?,
                "--seconds" => options.seconds = value.parse().map_err(|_| invalid())?,
                _ => return Err(invalid()),
            }
        }
        Ok(options)
    }
}

/// Measures and prints.
///
/// # Errors
/// When the node does not start, its directory is in memory, or the generator fails.
pub fn run(options: &Options) -> Result<(), BenchError> {
    let real_time = system::real_time_permitted();
    // Readers are threads of this process: they must not take the node's core.
    let mut own = CpuSet::new();
    own.set(system::GENERATOR_CORE as usize);
    sched_setaffinity(None, &own).map_err(|error| BenchError::System {
        what: "keeping to one core",
        error: error.into(),
    })?;
    let mut subject = Subject::start(&Kind::Banyan.into(), false)?;
    // Records are copies of one that is real.
    load::measure(&subject, Load::of(10.0, 0.5), real_time)?;
    let Subject::Banyan(node) = &mut subject else {
        return Ok(());
    };
    node.settle(1);
    node.stop();
    let began = wait::now();
    fill::fill(&node.data_dir(), options.count)?;
    println!(
        "{} records made in {:.0} s",
        options.count,
        began.elapsed().as_secs_f64()
    );
    let began = wait::now();
    subject::run_banyan(node, false);
    println!(
        "the node starts with them in {:.2} s",
        began.elapsed().as_secs_f64()
    );
    searches(node, options.count)?;
    let http = node.http();
    exports(&subject, http, options, real_time)
}

/// Measures the latency of each kind of search.
fn searches(node: &Node, count: u64) -> Result<(), BenchError> {
    let wanted = SyntheticCall(count / 3);
    let rare = "status=6xx".to_owned();
    let cases = [
        (
            "a customer's number",
            format!("number={}", wanted.from().replace('+', "%2B")),
        ),
        (
            "a number that nobody called",
            "number=%2B4989999999".to_owned(),
        ),
        ("a Call-ID", format!("call_id={}", wanted.call_id())),
        (
            "the newest 1,000 of a trunk",
            format!("trunk={}", wanted.trunk()),
        ),
        (
            "the newest 1,000 of a tenant",
            format!("tenant={}", wanted.tenant()),
        ),
        ("the newest 1,000 with 486", "status=486".to_owned()),
        ("all with 6xx", rare.clone()),
        (
            "a trunk's with 6xx",
            format!("{rare}&trunk={}", wanted.trunk()),
        ),
    ];
    println!(
        "\n| search among {count} | records | from memory, s | from disk, s |\n| --- | --- | --- | --- |"
    );
    for (what, query) in cases {
        let path = format!("/v1/cdrs?{query}");
        let search = || {
            let began = wait::now();
            let answer = http::get(node.http(), &path);
            let answer = answer.map_err(|error| BenchError::System {
                what: "searching records",
                error,
            })?;
            Ok::<_, BenchError>((began.elapsed().as_secs_f64(), answer))
        };
        reader::evict_page_cache(&node.data_dir());
        let (cold, answer) = search()?;
        let warm = (0..5)
            .map(|_| Ok(search()?.0))
            .collect::<Result<Vec<_>, BenchError>>()?;
        let records = answer.body.matches("{\"seq\":").count();
        println!("| {what} | {records} | {:.3} | {cold:.3} |", median(warm));
    }
    Ok(())
}

/// Measures the effect of exports on the node's memory, its other clients and its calls.
fn exports(
    subject: &Subject,
    http: SocketAddr,
    options: &Options,
    real_time: bool,
) -> Result<(), BenchError> {
    let load = Load::of(options.rate, options.seconds);
    load::measure(subject, Load::of(options.rate, 2.0), real_time)?;
    println!(
        "\n| readers | MB/s | memory, MB more | /livez p50 / p99 / max, ms | post-dial delay p50 / p99, ms | calls lost |\n\
         | --- | --- | --- | --- | --- | --- |"
    );
    let before = memory_mb(subject);
    for readers in [0, 1, options.readers] {
        let is_over = AtomicBool::new(false);
        let bytes = AtomicU64::new(0);
        let (outcome, mut waits, most) = thread::scope(|scope| {
            for _ in 0..readers {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) {
                        let path = format!("/v1/cdrs?after=0&limit={}", u64::MAX);
                        let read = reader::read(http, &path, &is_over).unwrap_or(0);
                        bytes.fetch_add(read, Ordering::Relaxed);
                    }
                });
            }
            let probes = scope.spawn(|| reader::probe(http, &is_over));
            let memory = scope.spawn(|| {
                let mut most = 0.0_f64;
                while !is_over.load(Ordering::Relaxed) {
                    most = most.max(memory_mb(subject));
                    wait::pass(Duration::from_millis(200));
                }
                most
            });
            let outcome = load::measure(subject, load, real_time);
            is_over.store(true, Ordering::Relaxed);
            (
                outcome,
                probes.join().unwrap_or_default(),
                memory.join().unwrap_or_default(),
            )
        });
        let Outcome {
            pdd_ms,
            placed,
            completed,
            ..
        } = outcome?;
        waits.sort_by(f64::total_cmp);
        let at = |share: f64| {
            waits
                .get((waits.len() as f64 * share) as usize)
                .copied()
                .unwrap_or_default()
        };
        println!(
            "| {readers} | {:.0} | {:.0} | {:.1} / {:.1} / {:.1} | {:.2} / {:.2} | {} |",
            bytes.load(Ordering::Relaxed) as f64 / 1e6 / options.seconds,
            most - before,
            at(0.5),
            at(0.99),
            waits.last().copied().unwrap_or_default(),
            pdd_ms.0,
            pdd_ms.1,
            placed - completed,
        );
    }
    Ok(())
}

fn memory_mb(subject: &Subject) -> f64 {
    system::memory_kib(&subject.processes()) as f64 / 1_000.0
}
