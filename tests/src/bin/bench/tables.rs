//! `bench tables`: three nodes carry calls with audio while a provider's trunks, numbers and rate decks are loaded. Then a node
//! restarts, a fourth joins, and a backup goes into a new cluster.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use peer::Mix;
use peer::load::{self, LoadArgs};
use tests::node::Node;
use tests::trio::{Setup, Trio};
use tests::{http, tables, wait};

use crate::{BenchError, system};

/// Measures at each of the sizes, given as divisors of the full one.
///
/// # Errors
/// The command line is invalid, or the nodes' data would be in memory.
pub fn run(words: &[&str]) -> Result<(), BenchError> {
    let divisors: Option<Vec<usize>> = match words {
        [] => Some(vec![10, 1]),
        ["--divisors", all] => all
            .split(',')
            .map(|text| {
                text.parse()
                    .ok()
                    .filter(|count| (1..=1_000).contains(count))
            })
            .collect(),
        _ => None,
    };
    let divisors = divisors
        .ok_or_else(|| BenchError::Usage("--divisors takes numbers from 1 to 1000".to_owned()))?;
    for divisor in divisors {
        measure(divisor)?;
    }
    Ok(())
}

fn measure(divisor: usize) -> Result<(), BenchError> {
    let trunks = 50_000 / divisor;
    let numbers = 1_000_000 / divisor;
    let rates = 300_000 / divisor;
    println!("\n{trunks} trunks, {numbers} numbers, five decks of {rates} rates");
    let mut trio = Trio::start(&setup(), office);
    for node in &trio.nodes {
        system::refuse_memory(node.dir())?;
    }
    let first_term = highest(&trio, "banyan_raft_term");
    let first_evictions = highest(&trio, "banyan_evictions_total");
    let is_loaded = AtomicBool::new(false);
    let calls = [1, 2, 3].map(|home| call_args(&trio, home));
    let audio = thread::scope(|scope| {
        let callers = calls
            .each_ref()
            .map(|args| scope.spawn(|| call_until(args, &is_loaded)));
        let _stop = Stop(&is_loaded);
        timed("load", || {
            trio.node(1).apply(&tables::trunks(trunks));
            for deck in 0..5 {
                let fifth = numbers / 5;
                let node = trio.node(deck % 3 + 1);
                node.apply(&tables::deck(&format!("deck-{deck}"), rates));
                node.apply(&tables::numbers(
                    usize::from(deck) * fifth..usize::from(deck + 1) * fifth,
                    trunks,
                ));
            }
        });
        is_loaded.store(true, Ordering::Relaxed);
        callers.map(|caller| caller.join().unwrap_or((0, u64::MAX, f64::INFINITY)))
    });
    let (placed, lost) = audio.iter().fold((0, 0), |sum, sample| {
        (sum.0 + sample.0, sample.1.saturating_add(sum.1))
    });
    println!("  calls beside it     {placed}, {lost} failed");
    println!(
        "  longest audio gap   {:.0} ms",
        audio.iter().map(|sample| sample.2).fold(0.0, f64::max)
    );
    println!(
        "  elections           {}",
        highest(&trio, "banyan_raft_term") - first_term
    );
    println!(
        "  evictions           {}",
        highest(&trio, "banyan_evictions_total") - first_evictions
    );
    println!(
        "  peak memory, MiB    {:?}",
        trio.running().map(peak_mib).collect::<Vec<_>>()
    );
    let last = format!(
        "/v1/numbers/%2B{}",
        tables::number(numbers / 5 * 5 - 1).trim_start_matches('+')
    );
    let has_all = |node: &Node| {
        let has = || {
            node.ready()
                && http::get(node.http(), &last).is_ok_and(|response| response.status == 200)
        };
        wait::until("the node has the last number", has);
    };
    timed("restart", || {
        trio.node_mut(2).kill();
        trio.node_mut(2).spawn();
        has_all(trio.node(2));
    });
    timed("join of a fourth", || {
        trio.add(4, false).spawn();
        trio.ordered(1, &["join", &format!("4@{}", trio.link(4))]);
        has_all(trio.node(4));
    });
    let kept = tempfile::tempdir().map_err(|error| BenchError::System {
        what: "a temporary directory",
        error,
    })?;
    let backup = kept.path().join("backup").to_string_lossy().into_owned();
    timed("backup", || succeeds(trio.node(1), &["backup", &backup]));
    for node in &mut trio.nodes {
        node.kill();
    }
    let mut trio = Trio::start(&setup(), |_| String::new());
    timed("restore", || {
        succeeds(trio.node(1), &["restore", &backup]);
        for node in trio.running() {
            has_all(node);
        }
    });
    println!(
        "  peak memory, MiB    {:?}",
        trio.running().map(peak_mib).collect::<Vec<_>>()
    );
    for node in &mut trio.nodes {
        node.kill();
    }
    Ok(())
}

/// Ends the calls also where the load fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// With the default of `cluster.detect`.
fn setup() -> Setup {
    Setup {
        founders: 3,
        homes: 3,
        threads: 0,
        detect: Duration::from_millis(500),
        ..Setup::default()
    }
}

fn office(trio: &Trio) -> String {
    let one = |home: u8| {
        let caller = trio.peer(20 + home).ip();
        let callee = trio.peer(30 + home);
        format!(
            "[[trunk]]\nname = \"office-{home}\"\ncaller_ids = [\"+31201234567\"]\n\
             access = {{ networks = [\"{caller}/32\"], auth = [\"address\"] }}\n\
             limits = {{ concurrent = 1000, per_minute = 100000, per_hour = 1000000 }}\n\
             [[gateway]]\nname = \"carrier-{home}\"\ntargets = [\"sip:{callee}\"]\nprefixes = [\"+4930{home}\"]\n\
             probe.interval = \"0s\"\n"
        )
    };
    (1..=3).map(one).collect()
}

fn call_args(trio: &Trio, home: u8) -> LoadArgs {
    LoadArgs {
        callee_listen: Some(trio.peer(30 + home)),
        to: format!("+4930{home}555"),
        calls: 5,
        rate: 5.0,
        media: true,
        mix: Mix {
            hold: Duration::from_secs(10),
            ..Mix::default()
        },
        ..LoadArgs::new(trio.home(home), trio.peer(20 + home))
    }
}

/// Places round after round of calls. Returns how many there were, how many failed, and the longest gap of audio in milliseconds.
fn call_until(args: &LoadArgs, is_loaded: &AtomicBool) -> (u64, u64, f64) {
    let mut placed = 0;
    let mut failed = 0;
    let mut gap = 0.0_f64;
    while !is_loaded.load(Ordering::Relaxed) {
        let Ok(report) = load::run(&LoadArgs {
            seed: placed + 1,
            ..args.clone()
        }) else {
            return (placed + args.calls, failed + args.calls, gap);
        };
        placed += args.calls;
        failed = failed + args.calls - report.completed;
        gap = gap.max(report.rtp.longest_gap_ms);
    }
    (placed, failed, gap)
}

fn timed(what: &str, work: impl FnOnce()) {
    let began = wait::now();
    work();
    println!("  {what:<20}{:.1} s", began.elapsed().as_secs_f64());
}

fn succeeds(node: &Node, words: &[&str]) {
    let output = node.banyan(words);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

fn highest(trio: &Trio, metric: &str) -> f64 {
    trio.running()
        .filter_map(|node| node.metric(metric))
        .fold(0.0, f64::max)
}

fn peak_mib(node: &Node) -> u64 {
    let status = node
        .process()
        .and_then(|process| fs::read_to_string(format!("/proc/{}/status", process.id())).ok());
    let status = status.unwrap_or_default();
    let kib = status.lines().find_map(|line| {
        line.strip_prefix("VmHWM:")?
            .split_whitespace()
            .next()?
            .parse()
            .ok()
    });
    kib.unwrap_or(0_u64) >> 10
}
