//! Listening quality, estimated from loss and jitter by a reduced E-model (ITU-T G.107).
//!
//! R = 93.2 − Id − Ie,eff, where
//! - Id = 0.024·d + 0.11·(d − 177.3) for d > 177.3, d in ms: packetisation 20 ms, a jitter buffer of twice
//!   the jitter, and nothing for the path, which we cannot see;
//! - Ie,eff = Ie + (95 − Ie)·P / (P + Bpl), P in per cent, with the codec's Ie and Bpl (G.113, Appendix I);
//! - MOS = 1 + 0.035·R + 7·10⁻⁶·R·(R − 60)·(100 − R).
//!
//! The score rates the network path up to this node. It is on the narrowband scale, where wideband codecs are
//! scored as G.711.

/// The impairment of a codec.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Impairment {
    /// Ie: without loss.
    equipment: f64,
    /// Bpl: the robustness against loss.
    robustness: f64,
}

impl Impairment {
    /// G.711 with loss concealment.
    pub const G711: Impairment = Impairment {
        equipment: 0.0,
        robustness: 25.1,
    };
    /// G.729 Annex A.
    pub const G729: Impairment = Impairment {
        equipment: 11.0,
        robustness: 19.0,
    };

    /// The impairment of another codec, by its name in SDP. Without a Bpl in G.113 it has 4.3, the default of G.107.
    fn of(codec: &str) -> Option<Impairment> {
        const CODECS: [(&str, f64, f64); 10] = [
            // G.723.1 at 6.3 kbit/s.
            ("G723", 15.0, 16.1),
            ("G726-16", 50.0, 4.3),
            ("G726-24", 25.0, 4.3),
            ("G726-32", 7.0, 4.3),
            ("G726-40", 2.0, 4.3),
            ("G728", 7.0, 4.3),
            ("GSM", 20.0, 4.3),
            ("GSM-EFR", 5.0, 10.0),
            // At 12.2 kbit/s AMR is GSM-EFR.
            ("AMR", 5.0, 10.0),
            // Not in G.113: scored as G.729, whose bit rate is similar.
            ("iLBC", 11.0, 19.0),
        ];
        let codec = codec.strip_prefix("AAL2-").unwrap_or(codec);
        let (_, equipment, robustness) = CODECS
            .into_iter()
            .find(|(name, ..)| name.eq_ignore_ascii_case(codec))?;
        Some(Impairment {
            equipment,
            robustness,
        })
    }
}

/// The estimated mean opinion score of G.711 in hundredths, 100 to 441; 0 when nothing came.
pub fn mos_x100(packets: u64, lost: u64, jitter_us: u32) -> u16 {
    score(Impairment::G711, packets, lost, jitter_us)
}

/// The same for a codec that SDP names; `None` if the relay's own score applies, which knows G.711 and G.729.
pub fn codec_mos_x100(codec: &str, packets: u64, lost: u64, jitter_us: u32) -> Option<u16> {
    Impairment::of(codec).map(|codec| score(codec, packets, lost, jitter_us))
}

/// The same for any codec.
pub(crate) fn score(codec: Impairment, packets: u64, lost: u64, jitter_us: u32) -> u16 {
    if packets == 0 {
        return 0;
    }
    let loss = 100.0 * lost as f64 / (packets + lost) as f64;
    let delay = 20.0 + 2.0 * f64::from(jitter_us) / 1000.0;
    let late = if delay > 177.3 {
        0.11 * (delay - 177.3)
    } else {
        0.0
    };
    let equipment = codec.equipment + (95.0 - codec.equipment) * loss / (loss + codec.robustness);
    let r = (93.2 - 0.024 * delay - late - equipment).clamp(0.0, 100.0);
    let mos = 1.0 + 0.035 * r + 7e-6 * r * (r - 60.0) * (100.0 - r);
    // Between 1 and 4.5 by construction, so it fits.
    (mos.max(1.0) * 100.0).round() as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_follow_the_model() {
        // By hand. Clean: R = 93.2 - 0.48 = 92.72, MOS = 1 + 3.2452 + 0.1546 = 4.40.
        assert_eq!(mos_x100(1000, 0, 0), 440);
        // 5 % loss: Ie = 95 * 5 / 30.1 = 15.78, R = 76.94, MOS = 1 + 2.6929 + 0.2104 = 3.90.
        assert_eq!(mos_x100(950, 50, 0), 390);
        // Half lost: Ie = 95 * 50 / 75.1 = 63.25, R = 29.47, MOS = 1 + 1.0315 - 0.4442 = 1.59.
        assert_eq!(mos_x100(500, 500, 0), 159);
        assert_eq!(mos_x100(0, 500, 0), 0);
    }

    #[test]
    fn more_jitter_or_loss_is_never_better() {
        let mut last = u16::MAX;
        for jitter_ms in (0..1000).step_by(10) {
            let score = mos_x100(1000, 0, jitter_ms * 1000);
            assert!(score <= last && score >= 100);
            last = score;
        }
        let mut last = u16::MAX;
        for lost in 0..1000 {
            let score = mos_x100(1000 - lost, lost, 0);
            assert!(score <= last);
            last = score;
        }
    }

    #[test]
    fn g729_scores_lower_and_suffers_more_from_loss() {
        // By hand. Clean: R = 93.2 - 0.48 - 11 = 81.72, MOS = 1 + 2.8602 + 0.2271 = 4.09.
        assert_eq!(score(Impairment::G729, 1000, 0, 0), 409);
        // 5 % loss: Ie = 11 + 84 * 5 / 24 = 28.5, R = 64.22, MOS = 1 + 2.2477 + 0.0679 = 3.32.
        assert_eq!(score(Impairment::G729, 950, 50, 0), 332);
    }

    #[test]
    fn other_codecs_have_their_own_impairment() {
        // By hand, clean: R = 92.72 - Ie. G.723.1: 77.72, MOS = 1 + 2.7202 + 0.2148. GSM: 72.72, 1 + 2.5452 + 0.1766.
        // G.726 at 32 kbit/s: 85.72, 1 + 3.0002 + 0.2204. AMR: 87.72, 1 + 3.0702 + 0.2090.
        let clean = ["G723", "gsm", "G726-32", "AAL2-G726-32", "AMR"]
            .map(|codec| codec_mos_x100(codec, 1000, 0, 0));
        assert_eq!(clean, [393, 372, 422, 422, 428].map(Some));
        // AMR with 5 % loss: Ie = 5 + 90 * 5 / 15 = 35, R = 57.72, MOS = 1 + 2.0202 - 0.0389 = 2.98.
        assert_eq!(codec_mos_x100("AMR", 950, 50, 0), Some(298));
        assert_eq!(
            ["PCMA", "G722", "opus", "AMR-WB"].map(|codec| codec_mos_x100(codec, 1000, 0, 0)),
            [None; 4]
        );
    }
}
