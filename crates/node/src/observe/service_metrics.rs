//! The metrics of SIPREC recorders, voice bots, listen-only streams and transcoding.

use std::collections::BTreeMap;

use env::RelayUsage;

use crate::observe::encoder::{Encoder, Family, encode};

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
    pub(crate) fn write(&self, out: &mut Encoder, usage: RelayUsage) {
        encode! { out;
            /// media sockets that are open for later calls
            gauge media_idle_sockets = usage.idle_sockets;
            /// sessions that SIPREC recorders have accepted
            gauge siprec_sessions = usage.recorders;
            /// streams to voice bots, with those that are connecting
            gauge bots = usage.bots;
            /// listen-only streams, with those that are connecting
            gauge listeners = usage.listeners;
            /// calls that decode or encode G.722 or Opus
            gauge transcoded_calls = usage.costly;
            /// their limit, `media.transcoded_calls`
            gauge transcoded_calls_limit = usage.costly_max;
        }
        let help = "failures of SIPREC recorders, by reason";
        self.recorders
            .write(out.counter("siprec_failures_total", help));
        let help = "failures of voice bots, by reason";
        self.bots.write(out.counter("bot_failures_total", help));
        let help = "failures of listen-only streams, by reason";
        self.listeners
            .write(out.counter("listener_failures_total", help));
        encode! { out;
            /// listen-only streams that did not confirm their audio within 1 s
            counter listener_stalls_total = self.listener_stalls;
        }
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

    fn write(&self, mut family: Family<'_>) {
        for (reason, count) in &self.0 {
            family.sample(&[("reason", reason)], *count);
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
