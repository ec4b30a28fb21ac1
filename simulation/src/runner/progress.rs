//! The progress of a long command, on stderr.

use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

/// A line that is rewritten on a terminal, and repeated at intervals in a log.
pub(super) struct Progress {
    started: Instant,
    logged_after: Duration,
    is_terminal: bool,
}

impl Progress {
    #[expect(
        clippy::disallowed_methods,
        reason = "the runner stands outside the simulated world"
    )]
    pub(super) fn start() -> Progress {
        Progress {
            started: Instant::now(),
            logged_after: Duration::ZERO,
            is_terminal: std::io::stderr().is_terminal(),
        }
    }

    /// Returns a function that tells whether this much real time has passed since the start.
    pub(super) fn time_limit(&self, minutes: Option<f64>) -> impl Fn() -> bool + use<> {
        let started = self.started;
        move || minutes.is_some_and(|minutes| started.elapsed().as_secs_f64() > minutes * 60.0)
    }

    pub(super) fn show(&mut self, line: &str) {
        let elapsed = self.started.elapsed();
        if self.is_terminal {
            eprint!("{ERASE_LINE}{} s: {line}", elapsed.as_secs());
        } else if elapsed >= self.logged_after + LOG_INTERVAL {
            self.logged_after = elapsed;
            eprintln!("{} s: {line}", elapsed.as_secs());
        }
    }

    /// Makes room for other output.
    pub(super) fn clear(&self) {
        if self.is_terminal {
            eprint!("{ERASE_LINE}");
        }
    }
}

const ERASE_LINE: &str = "\r\x1b[K";
const LOG_INTERVAL: Duration = Duration::from_secs(30);
