//! The metrics of SIPREC recorders, voice bots, listen-only streams and transcoding.

use std::collections::BTreeMap;
use std::fmt::Write;

use env::RelayUsage;

use crate::observe::metrics::{counter, gauge, header};

/// The failures in this node's calls, counted as they happen.
#[derive(Debug)]
pub(crate) struct ServiceMetrics {
    pub(crate) recorders: Failures,
    pub(crate) bots: Failures,
    pub(crate) listeners: Failures,
    pub(crate) listener_stalls: u64,
}

impl ServiceMetrics {
    /// Appends them with the relay's gauges.
    pub(crate) fn write(&self, out: &mut String, usage: RelayUsage) {
        let RelayUsage {
            costly,
            costly_max,
            recorders,
            bots,
            listeners,
            idle_sockets,
        } = usage;
        for (name, help, value) in [
            (
                "media_idle_sockets",
                "media sockets that are open for later calls",
                idle_sockets,
            ),
            (
                "siprec_sessions",
                "sessions that SIPREC recorders have accepted",
                recorders,
            ),
            (
                "bots",
                "streams to voice bots, with those that are connecting",
                bots,
            ),
            (
                "listeners",
                "listen-only streams, with those that are connecting",
                listeners,
            ),
            (
                "transcoded_calls",
                "calls that decode or encode G.722 or Opus",
                costly,
            ),
            (
                "transcoded_calls_limit",
                "their limit, `media.transcoded_calls`",
                costly_max,
            ),
        ] {
            gauge(out, name, help, value as u64);
        }
        self.recorders.write(
            out,
            "siprec_failures_total",
            "failures of SIPREC recorders, by reason",
        );
        self.bots.write(
            out,
            "bot_failures_total",
            "failures of voice bots, by reason",
        );
        self.listeners.write(
            out,
            "listener_failures_total",
            "failures of listen-only streams, by reason",
        );
        let help = "listen-only streams that did not confirm their audio within 1 s";
        counter(out, "listener_stalls_total", help, self.listener_stalls);
    }
}

impl Default for ServiceMetrics {
    fn default() -> ServiceMetrics {
        ServiceMetrics {
            recorders: Failures::new(RECORDER_REASONS),
            bots: Failures::new(STREAM_REASONS),
            listeners: Failures::new(STREAM_REASONS),
            listener_stalls: 0,
        }
    }
}

/// Counts by the reason in the CDR's event.
#[derive(Debug)]
pub(crate) struct Failures(BTreeMap<&'static str, u64>);

impl Failures {
    /// Each series begins at 0, since Prometheus sees no increase in one that begins at 1.
    fn new(reasons: &[&'static str]) -> Failures {
        Failures(reasons.iter().map(|reason| (*reason, 0)).collect())
    }

    pub(crate) fn add(&mut self, reason: &'static str) {
        debug_assert!(
            self.0.contains_key(reason),
            "`{reason}` is missing from the list of reasons"
        );
        *self.0.entry(reason).or_default() += 1;
    }

    fn write(&self, out: &mut String, name: &str, help: &str) {
        header(out, name, help, "counter");
        for (reason, count) in &self.0 {
            let _ = writeln!(out, "banyan_{name}{{reason=\"{reason}\"}} {count}");
        }
    }
}

const RECORDER_REASONS: &[&str] = &[
    "codec",
    "dialog-gone",
    "foreign-address",
    "hung-up",
    "no-answer",
    "private-address",
    "refused",
    "unreachable",
    "unusable-answer",
];
const STREAM_REASONS: &[&str] = &[
    "bad-url",
    "codec",
    "connection-lost",
    "flood",
    "private-address",
    "refused",
    "slow",
    "timeout",
    "tls",
    "unavailable",
    "unreachable",
];
