//! A cluster under a long-lasting load: afterwards memory, descriptors, threads, timers and ports are where they
//! were.

use std::fs;
use std::path::Path;
use std::time::Duration;

use tests::node::Node;
use tests::operator::{Load, office};
use tests::process::Process;
use tests::trio::{Setup, Trio};
use tests::{length, wait};

/// A node's resource usage.
#[derive(Debug, Clone, Copy)]
struct Taken {
    resident_kib: u64,
    /// Excludes files in data_dir: the number of open log segments depends on the last snapshot.
    /// Excludes the idle sockets too.
    descriptors: usize,
    /// The media sockets that are kept for later calls. Their number follows the recent calls.
    idle_sockets: usize,
    threads: usize,
    timers: u64,
    pairs: u64,
}

impl Taken {
    fn by(node: &Node) -> Taken {
        let id = node.process().map_or(0, Process::id);
        let count = |what: &str| {
            let entries = fs::read_dir(format!("/proc/{id}/{what}"))
                .into_iter()
                .flatten()
                .flatten();
            let is_data =
                |at: &Path| fs::read_link(at).is_ok_and(|to| to.starts_with(node.data_dir()));
            entries.filter(|entry| !is_data(&entry.path())).count()
        };
        let metric = |name: &str| node.metric(name).unwrap_or_default() as u64;
        let idle = || metric("banyan_media_idle_sockets") as usize;
        let mut idle_sockets = 0;
        let mut descriptors = 0;
        wait::until("the idle sockets stay as they are", || {
            idle_sockets = idle();
            descriptors = count("fd");
            idle_sockets == idle()
        });
        Taken {
            resident_kib: node.resident_kib(),
            descriptors: descriptors - idle_sockets,
            idle_sockets,
            threads: count("task"),
            timers: metric("banyan_timers"),
            pairs: metric("banyan_media_port_pairs") - metric("banyan_media_port_pairs_free"),
        }
    }
}

/// A warm-up first, in which pools fill. Then 24,000 calls, or at full length 180,000 in thirty minutes.
#[test]
fn a_long_load_leaks_no_resources() {
    // The memory for traces is full before the load begins.
    let setup = Setup {
        more: "\n[trace]\nbytes = 1000000\n".to_owned(),
        detect: Duration::from_secs(1),
        ..Setup::default()
    };
    let trio = Trio::start(&setup, office);
    let (rate, seconds) = length((200, 120), (100, 1_800));
    let load = |rate: u32, seconds: u32| {
        let figures = Load::start(trio.home(1), trio.pbx(), (rate * seconds, rate), 1.0).figures();
        assert_eq!(
            (
                figures["completed"].as_u64(),
                figures["failed"].as_object().map(serde_json::Map::len)
            ),
            (Some(u64::from(rate * seconds)), Some(0)),
            "{figures}"
        );
    };
    // A home watches ports for the rate of its last calls, so each load ends slowly.
    let load = |seconds: u32| {
        load(rate, seconds);
        load(SLOW_RATE, SLOW);
    };
    load(WARM);
    let nodes = || trio.running().map(Taken::by);
    let rests = || nodes().all(|taken| taken.timers == 0 && taken.pairs == 0);
    wait::until("the nodes rest", rests);
    let before: Vec<Taken> = nodes().collect();
    load(seconds);
    wait::until("the nodes rest again", rests);
    let after: Vec<Taken> = nodes().collect();
    println!("before {before:#?}\nafter {after:#?}");
    let idle = |all: &[Taken]| all.iter().map(|taken| taken.idle_sockets).sum::<usize>();
    assert!(idle(&after) <= idle(&before) + UNREPLACED_MAX);
    for (before, after) in before.iter().zip(&after) {
        // A further connection may be open now.
        assert!(
            after.descriptors <= before.descriptors + 4,
            "{before:?} {after:?}"
        );
        assert!(after.threads <= before.threads + 2, "{before:?} {after:?}");
        // Bytes for each call, with what the allocator keeps. The planted bug `call-leaks-memory` leaks 2,048.
        let more = after.resident_kib.saturating_sub(before.resident_kib);
        assert!(
            more < u64::from(rate * seconds * length(1_024, 360) / 1_024),
            "{before:?} {after:?}"
        );
    }
    let placed = (rate * (WARM + seconds) + 2 * SLOW_RATE * SLOW) as usize;
    assert_eq!(trio.node(1).cdrs().len(), placed);
    trio.assert_no_panic();
}

/// In seconds: longer than the 32 s for which a call that has ended is remembered.
const WARM: u32 = 60;
/// Calls per second, and seconds. That makes the watch of a home replace its sockets at least once.
const SLOW_RATE: u32 = 5;
const SLOW: u32 = 8;
/// The watch of a home replaces its sockets only after calls have taken 32 pairs.
const UNREPLACED_MAX: usize = 64;
