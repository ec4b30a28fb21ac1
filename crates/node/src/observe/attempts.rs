//! Metrics of the attempts at each gateway: ASR, ACD and PDD.

use std::collections::BTreeMap;

use call::{AttemptResult, Cdr};
use cluster::State;
use trunk::{Name, Resources};

use crate::observe::encoder::Encoder;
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
    pub(crate) fn write(&mut self, out: &mut Encoder, resources: &Resources) {
        self.0
            .retain(|name, _| resources.gateways.contains_key(name));
        let help = "attempts at each gateway in calls that have ended, by result and SIP status";
        let mut family = out.counter("gateway_attempts_total", help);
        for (name, gateway) in &self.0 {
            for ((result, status), count) in &gateway.counts {
                let result = result.word();
                family.sample(
                    &[("gateway", name), ("result", &result), ("status", status)],
                    *count,
                );
            }
        }
        let help = "PDD: from the INVITE to a gateway until its first 18x or its answer";
        let mut family = out.histogram("gateway_attempt_delay_seconds", help);
        for (name, OfGateway { delay, .. }) in &self.0 {
            delay.write(&mut family, &[("gateway", name)], &DELAYS_MS);
        }
        let help = "ACD: from a gateway's answer to the end of the call";
        let mut family = out.histogram("gateway_call_duration_seconds", help);
        for (name, OfGateway { duration, .. }) in &self.0 {
            duration.write(&mut family, &[("gateway", name)], &DURATIONS_MS);
        }
    }
}

/// Appends the demotions, which are the same on all nodes.
pub(crate) fn write_demotions(state: &State, out: &mut Encoder) {
    let help = "whether a gateway with limits in `quality` is tried last";
    let mut family = out.gauge("gateway_demoted", help);
    for gateway in state.resources().gateways.values() {
        if gateway.quality.is_on() {
            let name = &gateway.name;
            family.sample(&[("gateway", name)], state.demotion(name).is_some());
        }
    }
}
