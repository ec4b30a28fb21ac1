//! Metrics of the attempts at each gateway: ASR, ACD and PDD.

use std::collections::BTreeMap;
use std::fmt::Write;

use call::{AttemptResult, Cdr};
use cluster::State;
use trunk::{Name, Resources};

use crate::observe::metrics::header;
use crate::observe::traffic::{DELAYS_MS, DURATIONS_MS, Histogram};

/// The attempts of the calls that ended on this node.
#[derive(Debug, Default)]
pub(crate) struct Attempts(BTreeMap<Name, OfGateway>);

#[derive(Debug, Default)]
struct OfGateway {
    /// By result and status.
    counts: BTreeMap<(AttemptResult, u16), u64>,
    delay: Histogram<{ DELAYS_MS.len() }>,
    duration: Histogram<{ DURATIONS_MS.len() }>,
}

impl Attempts {
    /// Counts the attempts of a call that ended here.
    pub(crate) fn add(&mut self, cdr: &Cdr) {
        for attempt in cdr.gateway_attempts() {
            let gateway = self.0.entry(attempt.gateway.clone()).or_default();
            *gateway
                .counts
                .entry((attempt.result, attempt.status))
                .or_default() += 1;
            if let Some(ms) = attempt.delay_ms {
                gateway.delay.add(&DELAYS_MS, ms);
            }
            if attempt.result == AttemptResult::Answered {
                gateway.duration.add(&DURATIONS_MS, attempt.duration_ms);
            }
        }
    }

    /// Appends the metrics of existing gateways, and drops those of deleted ones.
    pub(crate) fn write(&mut self, out: &mut String, resources: &Resources) {
        self.0
            .retain(|name, _| resources.gateways.contains_key(name));
        let all: Vec<_> = self
            .0
            .iter()
            .map(|(name, gateway)| (format!("gateway=\"{name}\""), gateway))
            .collect();
        let help = "attempts at each gateway in calls that have ended, by result and SIP status";
        header(out, "gateway_attempts_total", help, "counter");
        for (label, gateway) in &all {
            for ((result, status), count) in &gateway.counts {
                let labels = format!("{label},result=\"{}\",status=\"{status}\"", result.word());
                let _ = writeln!(out, "banyan_gateway_attempts_total{{{labels}}} {count}");
            }
        }
        let name = "gateway_attempt_delay_seconds";
        header(
            out,
            name,
            "PDD: from the INVITE to a gateway until its first 18x or its answer",
            "histogram",
        );
        for (label, gateway) in &all {
            gateway.delay.write(out, name, label, &DELAYS_MS);
        }
        let name = "gateway_call_duration_seconds";
        header(
            out,
            name,
            "ACD: from a gateway's answer to the end of the call",
            "histogram",
        );
        for (label, gateway) in &all {
            gateway.duration.write(out, name, label, &DURATIONS_MS);
        }
    }
}

/// Appends the demotions, which are the same on all nodes.
pub(crate) fn write_demotions(state: &State, out: &mut String) {
    header(
        out,
        "gateway_demoted",
        "whether a gateway with limits in `quality` is tried last",
        "gauge",
    );
    for gateway in state.resources().gateways.values() {
        if !gateway.quality.is_on() {
            continue;
        }
        let name = &gateway.name;
        let is_demoted = u8::from(state.demotion(name).is_some());
        let _ = writeln!(
            out,
            "banyan_gateway_demoted{{gateway=\"{name}\"}} {is_demoted}"
        );
    }
}
