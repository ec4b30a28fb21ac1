//! The log of a world's nodes, each line with its simulated time and its node.

use env::Clock as _;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use crate::time::VirtualClock;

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

/// Logs everything that passes the filter to stderr. Returns false if the filter is invalid.
pub(super) fn begin(filter: &str) -> bool {
    let begun = || {
        let filter = EnvFilter::try_new(filter).ok()?;
        let lines = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_timer(SimulatedTime);
        lines
            .with_writer(std::io::stderr)
            .with_ansi(false)
            .try_init()
            .ok()
    };
    // Hash keys are drawn per thread: use another thread, so that logging does not change the world's.
    std::thread::scope(|scope| scope.spawn(begun).join().ok().flatten()).is_some()
}
