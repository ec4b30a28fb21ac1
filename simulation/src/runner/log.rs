//! The log of a world's nodes, each line with its simulated time and its node.

use env::Clock as _;
use tracing_subscriber::filter::{EnvFilter, LevelFilter};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;

use crate::checks::logged_errors::LoggedErrors;
use crate::world::time::VirtualClock;

struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, out: &mut Writer<'_>) -> std::fmt::Result {
        let Some((clock, node)) = VirtualClock::running() else {
            return Ok(());
        };
        let ms = clock.now().as_nanos() / 1_000_000;
        if node == 0 {
            write!(out, "{ms:>8} ms world ")
        } else {
            write!(out, "{ms:>8} ms node {node}")
        }
    }
}

pub(super) const FILTER_HINT: &str = "--log takes a filter such as info or cluster=debug";

/// Collects errors, and logs everything that passes the filter to stderr. Returns false if the filter is invalid.
pub(super) fn begin(filter: Option<&str>) -> bool {
    let begun = || {
        let filter = filter.map(EnvFilter::try_new).transpose().ok()?;
        let lines = filter.map(|filter| {
            tracing_subscriber::fmt::layer()
                .with_timer(SimulatedTime)
                .with_writer(std::io::stderr)
                .with_ansi(false)
                .with_filter(filter)
        });
        tracing_subscriber::registry()
            .with(lines)
            .with(LoggedErrors.with_filter(LevelFilter::ERROR))
            .try_init()
            .ok()
    };
    // Hash keys are drawn per thread: use another thread, so that logging does not change the world's.
    std::thread::scope(|scope| scope.spawn(begun).join().ok().flatten()).is_some()
}
