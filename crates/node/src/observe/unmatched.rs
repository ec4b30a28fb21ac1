//! Logs calls to unassigned numbers, up to a number of lines a minute. All of them have a CDR.

use std::sync::Mutex;
use std::time::Duration;

use call::Cdr;
use machine::Instant;

use crate::lock;

/// The number of log lines left in the current minute.
#[derive(Default)]
pub(crate) struct Unmatched(Mutex<Option<(Instant, u32)>>);

impl Unmatched {
    /// Logs a call that ended here if its number was unassigned.
    pub(crate) fn note(&self, now: Instant, cdr: &Cdr) {
        if !cdr.reason.starts_with("number: ") || !self.has_line(now) {
            return;
        }
        let caller = cdr.trunk.as_ref().or(cdr.gateway.as_ref());
        let number = cdr.facts.to.as_str();
        let from = cdr.facts.from.as_str();
        let caller = caller.map(ToString::to_string).unwrap_or_default();
        let status = cdr.sip_status;
        // Strings are logged in quotes, so that text from a caller can't imitate a log field.
        tracing::info!(caller, number, from, status, "call to an unassigned number");
    }

    fn has_line(&self, now: Instant) -> bool {
        let mut minute = lock(&self.0);
        let (began, left) = minute
            .filter(|(began, _)| now.since(*began) < MINUTE)
            .unwrap_or((now, LINES));
        *minute = Some((began, left.saturating_sub(1)));
        left > 0
    }
}

const MINUTE: Duration = Duration::from_secs(60);
const LINES: u32 = 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twenty_lines_a_minute_are_logged() {
        let unmatched = Unmatched::default();
        let lines = |from: u64| {
            let at =
                |ms: u64| Instant::ZERO + Duration::from_secs(from) + Duration::from_millis(ms);
            (0..100).filter(|ms| unmatched.has_line(at(*ms))).count()
        };
        assert_eq!((lines(0), lines(59), lines(61)), (20, 0, 20));
    }
}
