//! Per-trunk and per-gateway call metrics for Prometheus. The labels are resource names, never a number, an address or
//! a caller.
//!
//! A party without calls has no series, and a deleted party loses its series, so a thousand idle trunks cost nothing.

use std::collections::BTreeMap;

use call::{Cdr, HangupBy, LegQuality};
use trunk::{Direction, Name, Resources};

use crate::observe::encoder::{Encoder, Family, Label};

/// The outcome label of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Answered,
    /// The caller cancelled.
    Cancelled,
    /// One of our rules rejected it before any callee was tried.
    Refused,
    /// By the class of its final status.
    Failed4xx,
    Failed5xx,
    Failed6xx,
}

const OUTCOMES: [&str; 6] = [
    "answered",
    "cancelled",
    "refused",
    "failed_4xx",
    "failed_5xx",
    "failed_6xx",
];

impl Outcome {
    fn of(cdr: &Cdr) -> Outcome {
        match (cdr.answered_at, cdr.hangup_by, cdr.sip_status) {
            (Some(_), ..) => Outcome::Answered,
            (None, HangupBy::Caller, _) => Outcome::Cancelled,
            (None, HangupBy::System, _) if cdr.attempts.is_empty() => Outcome::Refused,
            (None, _, ..500) => Outcome::Failed4xx,
            (None, _, 500..600) => Outcome::Failed5xx,
            (None, _, 600..) => Outcome::Failed6xx,
        }
    }
}

/// A histogram of durations, with upper bounds in milliseconds.
#[derive(Debug)]
pub(super) struct Histogram<const N: usize> {
    counts: [u64; N],
    count: u64,
    sum_ms: u64,
}

impl<const N: usize> Default for Histogram<N> {
    fn default() -> Histogram<N> {
        Histogram {
            counts: [0; N],
            count: 0,
            sum_ms: 0,
        }
    }
}

impl<const N: usize> Histogram<N> {
    pub(super) fn add(&mut self, bounds: &[u64; N], ms: u64) {
        let slot = bounds
            .iter()
            .position(|bound| ms <= *bound)
            .and_then(|at| self.counts.get_mut(at));
        if let Some(count) = slot {
            *count += 1;
        }
        self.count += 1;
        self.sum_ms += ms;
    }

    /// Appends its series, unless it is empty.
    pub(super) fn write(&self, family: &mut Family<'_>, labels: &[Label<'_>], bounds: &[u64; N]) {
        if self.count > 0 {
            let buckets = bounds.iter().map(|ms| *ms as f64 / 1e3).zip(self.counts);
            family.buckets(labels, buckets, self.sum_ms as f64 / 1e3, self.count);
        }
    }
}

/// The calls of one trunk or gateway that ended on this node.
#[derive(Debug, Default)]
struct Calls {
    outcomes: [u64; OUTCOMES.len()],
    delay: Histogram<{ DELAYS_MS.len() }>,
    duration: Histogram<{ DURATIONS_MS.len() }>,
    rtp: RtpStats,
}

/// The RTP statistics of a gateway.
#[derive(Debug, Default)]
struct RtpStats {
    packets: u64,
    lost: u64,
    /// Calls that have a score, and their scores.
    scored: u64,
    score_x100: u64,
}

impl Calls {
    fn add(&mut self, cdr: &Cdr) {
        let outcome = self.outcomes.get_mut(Outcome::of(cdr) as usize);
        if let Some(count) = outcome {
            *count += 1;
        }
        // Without an 18x, post-dial delay ends at the 200.
        if let Some(progress_at) = cdr.ringing_at.or(cdr.answered_at) {
            let delay = u64::try_from(progress_at.0 - cdr.started_at.0).unwrap_or(0);
            self.delay.add(&DELAYS_MS, delay);
        }
        if cdr.answered_at.is_some() {
            self.duration.add(&DURATIONS_MS, cdr.duration_ms());
        }
    }

    fn add_quality(&mut self, quality: LegQuality) {
        self.rtp.packets += quality.packets;
        self.rtp.lost += quality.lost;
        if quality.mos_x100 > 0 {
            self.rtp.scored += 1;
            self.rtp.score_x100 += u64::from(quality.mos_x100);
        }
    }

    fn write_outcomes(&self, family: &mut Family<'_>, party: Label<'_>) {
        for (outcome, count) in OUTCOMES.iter().zip(self.outcomes) {
            if count > 0 {
                family.sample(&[party, ("outcome", outcome)], count);
            }
        }
    }
}

/// The calls of all trunks and gateways that ended on this node.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    trunks: BTreeMap<Name, Calls>,
    gateways: BTreeMap<Name, Calls>,
}

impl Traffic {
    /// Counts a call that ended here.
    pub(crate) fn add(&mut self, cdr: &Cdr) {
        if let Some(trunk) = &cdr.trunk {
            self.trunks.entry(trunk.clone()).or_default().add(cdr);
        }
        let Some(gateway) = &cdr.gateway else { return };
        let calls = self.gateways.entry(gateway.clone()).or_default();
        calls.add(cdr);
        let quality = if cdr.direction == Direction::In {
            cdr.ingress_quality
        } else {
            cdr.egress_quality
        };
        // The call that forwards another has the same media.
        if !cdr.is_forward()
            && let Some(quality) = quality
        {
            calls.add_quality(quality);
        }
    }

    /// Appends the metrics of existing parties, and drops those of deleted ones.
    pub(crate) fn write(&mut self, out: &mut Encoder, resources: &Resources) {
        self.trunks
            .retain(|name, _| resources.trunks.contains_key(name));
        self.gateways
            .retain(|name, _| resources.gateways.contains_key(name));
        let help = "calls of each trunk that have ended, by outcome";
        let mut family = out.counter("trunk_calls_total", help);
        for (name, calls) in &self.trunks {
            calls.write_outcomes(&mut family, ("trunk", name));
        }
        let help = "calls of each gateway that have ended, by outcome; a call that tried several counts for the last";
        let mut family = out.counter("gateway_calls_total", help);
        for (name, calls) in &self.gateways {
            calls.write_outcomes(&mut family, ("gateway", name));
        }
        let help = "from a trunk's INVITE until it rang or was answered";
        let mut family = out.histogram("post_dial_delay_seconds", help);
        for (name, Calls { delay, .. }) in &self.trunks {
            delay.write(&mut family, &[("trunk", name)], &DELAYS_MS);
        }
        let help = "post-dial delay of each gateway's calls";
        let mut family = out.histogram("gateway_post_dial_delay_seconds", help);
        for (name, Calls { delay, .. }) in &self.gateways {
            delay.write(&mut family, &[("gateway", name)], &DELAYS_MS);
        }
        let help = "from the answer to the end of each trunk's calls";
        let mut family = out.histogram("call_duration_seconds", help);
        for (name, Calls { duration, .. }) in &self.trunks {
            duration.write(&mut family, &[("trunk", name)], &DURATIONS_MS);
        }
        self.write_rtp(out);
    }

    fn write_rtp(&self, out: &mut Encoder) {
        let all = self.gateways.iter().map(|(name, calls)| (name, &calls.rtp));
        let with_rtp = all.filter(|(_, rtp)| rtp.packets > 0);
        let help = "RTP packets received from each gateway";
        let mut family = out.counter("gateway_rtp_packets_total", help);
        for (name, rtp) in with_rtp.clone() {
            family.sample(&[("gateway", name)], rtp.packets);
        }
        let help = "RTP packets that were missing among them";
        let mut family = out.counter("gateway_rtp_packets_lost_total", help);
        for (name, rtp) in with_rtp.clone() {
            family.sample(&[("gateway", name)], rtp.lost);
        }
        let help = "estimated opinion score of what each gateway sends, 1 to 5";
        let mut family = out.summary("gateway_rtp_mos", help);
        for (name, rtp) in with_rtp.filter(|(_, rtp)| rtp.scored > 0) {
            let sum = rtp.score_x100 as f64 / 100.0;
            family.totals(&[("gateway", name)], sum, rtp.scored);
        }
    }
}

/// Few bounds: each costs a line for every trunk that has calls.
pub(super) const DELAYS_MS: [u64; 5] = [1_000, 2_000, 4_000, 8_000, 16_000];
pub(super) const DURATIONS_MS: [u64; 4] = [10_000, 60_000, 600_000, 3_600_000];

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use call::{CallId, CdrAttempt, Facts, InviteKey, NodeId, Refuse};
    use machine::WallTime;
    use trunk::{Gateway, Party, Trunk};

    use super::*;

    fn name(text: &str) -> Name {
        Name::new(text).unwrap()
    }

    /// A call of a trunk that left by `carrier` and was refused there.
    fn rejected(trunk: &str, status: u16) -> Cdr {
        let refuse = Refuse {
            key: InviteKey {
                dialog: 1,
                branch: 1,
            },
            party: Party::Trunk {
                name: name(trunk),
                account: None,
            },
            tenant: None,
            facts: Facts::default(),
            started_at: WallTime(10_000),
            status,
            reason: String::new(),
            proof: None,
        };
        let attempt = CdrAttempt {
            target: "sip:192.0.2.7".into(),
            status: Some(status),
            started_at: WallTime(10_000),
            ended_at: Some(WallTime(11_000)),
            gateway: None,
            ringing_at: None,
            forwarded_by: None,
            keys: None,
            member: None,
        };
        Cdr {
            gateway: Some(name("carrier")),
            attempts: [attempt].into(),
            hangup_by: HangupBy::Callee,
            ..Cdr::refused(CallId(1), &refuse, NodeId(1))
        }
    }

    /// One that rang after 1.5 s, was answered after 5 s and took 65 s from then.
    fn answered(trunk: &str) -> Cdr {
        let rtp = |mos_x100| {
            Some(LegQuality {
                packets: 100,
                lost: 2,
                jitter_us: 0,
                mos_x100,
            })
        };
        Cdr {
            ringing_at: Some(WallTime(11_500)),
            answered_at: Some(WallTime(15_000)),
            ended_at: WallTime(80_000),
            ingress_quality: rtp(200),
            egress_quality: rtp(440),
            ..rejected(trunk, 200)
        }
    }

    fn resources(trunks: &[&str]) -> Resources {
        let mut resources = Resources::default();
        for trunk in trunks {
            resources
                .trunks
                .insert(name(trunk), Arc::new(Trunk::new(name(trunk))));
        }
        resources
            .gateways
            .insert(name("carrier"), Arc::new(Gateway::new(name("carrier"))));
        resources
    }

    fn text(traffic: &mut Traffic, trunks: &[&str]) -> String {
        let mut out = Encoder::default();
        traffic.write(&mut out, &resources(trunks));
        out.finish()
    }

    #[test]
    fn each_call_counts_for_its_trunk_and_gateway_by_how_it_ended() {
        let mut traffic = Traffic::default();
        let cancelled = Cdr {
            hangup_by: HangupBy::Caller,
            ..rejected("office", 487)
        };
        let refused = Cdr {
            attempts: Default::default(),
            gateway: None,
            hangup_by: HangupBy::System,
            ..rejected("office", 503)
        };
        let all = [
            answered("office"),
            rejected("office", 486),
            rejected("office", 503),
            rejected("shop", 603),
        ];
        for cdr in all.iter().chain([&cancelled, &refused]) {
            traffic.add(cdr);
        }
        let text = text(&mut traffic, &["office", "shop"]);
        for line in [
            "banyan_trunk_calls_total{trunk=\"office\",outcome=\"answered\"} 1",
            "banyan_trunk_calls_total{trunk=\"office\",outcome=\"cancelled\"} 1",
            "banyan_trunk_calls_total{trunk=\"office\",outcome=\"refused\"} 1",
            "banyan_trunk_calls_total{trunk=\"office\",outcome=\"failed_4xx\"} 1",
            "banyan_trunk_calls_total{trunk=\"office\",outcome=\"failed_5xx\"} 1",
            "banyan_trunk_calls_total{trunk=\"shop\",outcome=\"failed_6xx\"} 1",
            "banyan_gateway_calls_total{gateway=\"carrier\",outcome=\"answered\"} 1",
            "banyan_gateway_calls_total{gateway=\"carrier\",outcome=\"failed_6xx\"} 1",
        ] {
            assert!(
                text.lines().any(|written| written == line),
                "{line}\n{text}"
            );
        }
        assert!(
            !text.contains("outcome=\"refused\"} 0")
                && !text.contains("gateway=\"carrier\",outcome=\"refused")
        );
    }

    #[test]
    fn pdd_duration_and_rtp_are_counted_for_answered_calls() {
        let mut traffic = Traffic::default();
        for cdr in [
            answered("office"),
            answered("office"),
            rejected("office", 486),
        ] {
            traffic.add(&cdr);
        }
        let text = text(&mut traffic, &["office"]);
        for line in [
            "banyan_post_dial_delay_seconds_bucket{trunk=\"office\",le=\"1\"} 0",
            "banyan_post_dial_delay_seconds_bucket{trunk=\"office\",le=\"2\"} 2",
            "banyan_post_dial_delay_seconds_sum{trunk=\"office\"} 3",
            "banyan_gateway_post_dial_delay_seconds_count{gateway=\"carrier\"} 2",
            "banyan_call_duration_seconds_bucket{trunk=\"office\",le=\"60\"} 0",
            "banyan_call_duration_seconds_bucket{trunk=\"office\",le=\"600\"} 2",
            "banyan_call_duration_seconds_sum{trunk=\"office\"} 130",
            // The callee's side is the gateway's.
            "banyan_gateway_rtp_mos_sum{gateway=\"carrier\"} 8.8",
            "banyan_gateway_rtp_packets_lost_total{gateway=\"carrier\"} 4",
        ] {
            assert!(
                text.lines().any(|written| written == line),
                "{line}\n{text}"
            );
        }
    }

    #[test]
    fn idle_and_deleted_trunks_have_no_series() {
        let names: Vec<String> = (0..1_000).map(|number| format!("trunk-{number}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut traffic = Traffic::default();
        let empty = text(&mut traffic, &names).len();
        for name in names.iter().take(10) {
            traffic.add(&answered(name));
        }
        let few = text(&mut traffic, &names);
        assert!(few.len() < empty + 20_000, "{} and {empty}", few.len());
        for name in &names {
            traffic.add(&answered(name));
        }
        let all = text(&mut traffic, &names).len();
        assert!(all < empty + 1_500_000, "{all}");
        assert!(!text(&mut traffic, &["trunk-7"]).contains("trunk-8"));
        assert_eq!(traffic.trunks.len(), 1);
    }
}
