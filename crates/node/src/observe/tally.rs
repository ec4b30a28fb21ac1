//! Sums over the CDRs of ended calls: rejection reasons and audio quality.

use std::collections::BTreeMap;

use call::{Cdr, HangupBy, LegQuality};

use crate::observe::attempts::Attempts;
use crate::observe::encoder::{Encoder, encode};
use crate::observe::queues::QueueMetrics;
use crate::observe::traffic::Traffic;

/// Sums over the calls that ended on this node.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// By the setting that refused them.
    refused: BTreeMap<String, u64>,
    packets: u64,
    lost: u64,
    jitter_us: u64,
    /// A histogram of the MOS of directions that received RTP: one count per bound, and one beyond.
    scores: [u64; SCORES.len() + 1],
    score_x100: u64,
    /// The same calls by trunk and gateway.
    pub(crate) traffic: Traffic,
    /// Their attempts by gateway.
    pub(crate) attempts: Attempts,
    /// Their visits to queues.
    pub(crate) queues: QueueMetrics,
}

impl Tally {
    /// Counts a call that ended here.
    pub(crate) fn add(&mut self, cdr: &Cdr) {
        if cdr.answered_at.is_none() && cdr.hangup_by == HangupBy::System && cdr.sip_status >= 400 {
            let rule = rule(&cdr.reason);
            match self.refused.get_mut(rule) {
                Some(count) => *count += 1,
                None => {
                    self.refused.insert(rule.to_owned(), 1);
                }
            }
        }
        self.traffic.add(cdr);
        self.attempts.add(cdr);
        self.queues.add(cdr);
        // The call that forwards another has the same media.
        if !cdr.is_forward() {
            for quality in [cdr.ingress_quality, cdr.egress_quality]
                .into_iter()
                .flatten()
            {
                self.add_quality(quality);
            }
        }
    }

    fn add_quality(&mut self, quality: LegQuality) {
        let LegQuality {
            packets,
            lost,
            jitter_us,
            mos_x100,
        } = quality;
        self.packets += packets;
        self.lost += lost;
        if mos_x100 > 0 {
            let at = SCORES
                .iter()
                .position(|bound| mos_x100 <= *bound)
                .unwrap_or(SCORES.len());
            if let Some(count) = self.scores.get_mut(at) {
                *count += 1;
            }
            self.score_x100 += u64::from(mos_x100);
            self.jitter_us += u64::from(jitter_us);
        }
    }

    /// Appends the sums.
    pub(crate) fn write(&self, out: &mut Encoder) {
        let help = "calls refused by a rule, by its setting";
        let mut family = out.counter("refused_calls_total", help);
        // An alert needs this series from the start: Prometheus sees no increase in one that begins at 1.
        if !self.refused.contains_key(TRANSCODING_RULE) {
            family.sample(&[("reason", &TRANSCODING_RULE)], 0_u64);
        }
        for (rule, count) in &self.refused {
            family.sample(&[("reason", rule)], *count);
        }
        encode! { out;
            /// RTP packets received in calls that have ended
            counter rtp_packets_total = self.packets;
            /// RTP packets that were missing in them
            counter rtp_packets_lost_total = self.lost;
        }
        let scored: u64 = self.scores.iter().sum();
        let help = "jitter of each direction of a call (RFC 3550)";
        let mut family = out.summary("rtp_jitter_seconds", help);
        family.totals(&[], self.jitter_us as f64 / 1e6, scored);
        let help = "estimated opinion score of each direction of a call, 1 to 5";
        let mut family = out.histogram("rtp_mos", help);
        let bounds = SCORES.iter().map(|bound| f64::from(*bound) / 100.0);
        let sum = self.score_x100 as f64 / 100.0;
        family.buckets(&[], bounds.zip(self.scores), sum, scored);
    }
}

/// The setting that a reason names first, such as `limits.concurrent`; its values may be a customer's numbers, and stay out.
fn rule(reason: &str) -> &str {
    let name = reason.split(':').next().unwrap_or_default();
    let is_setting = name.contains('.')
        && name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b"._".contains(&b));
    if is_setting { name } else { "other" }
}

const TRANSCODING_RULE: &str = "media.transcoded_calls";
/// Upper bounds of scores, in hundredths.
const SCORES: [u16; 6] = [200, 300, 360, 400, 430, 450];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_counted_by_its_setting_and_never_by_a_number() {
        assert_eq!(
            rule("limits.concurrent: office carries 30 calls already"),
            "limits.concurrent"
        );
        for reason in ["+31201234567: no", "cancelled", "", "no target answered"] {
            assert_eq!(rule(reason), "other", "{reason}");
        }
    }

    #[test]
    fn mos_is_counted_in_the_first_matching_bucket() {
        let mut tally = Tally::default();
        for mos_x100 in [430, 431, 500, 0] {
            tally.add_quality(LegQuality {
                packets: 50,
                lost: 1,
                jitter_us: 2_000,
                mos_x100,
            });
        }
        let mut out = Encoder::default();
        tally.write(&mut out);
        let text = out.finish();
        for line in [
            "banyan_rtp_packets_total 200",
            "banyan_rtp_packets_lost_total 4",
            "banyan_rtp_mos_bucket{le=\"4\"} 0",
            "banyan_rtp_mos_bucket{le=\"4.3\"} 1",
            "banyan_rtp_mos_bucket{le=\"4.5\"} 2",
            "banyan_rtp_mos_bucket{le=\"+Inf\"} 3",
            "banyan_rtp_jitter_seconds_sum 0.006",
        ] {
            assert!(
                text.lines().any(|written| written == line),
                "{line}\n{text}"
            );
        }
    }
}
