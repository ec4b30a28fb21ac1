//! Rates the quality of the audio that the relay received from each side of a call.

use record::{Cdr, CdrEvent, LegQuality};

/// The share of a side's packets that did not arrive, in percent with one decimal. `None` if none arrived.
pub(super) fn loss_percent(leg: Option<LegQuality>) -> Option<f64> {
    let leg = leg.filter(|leg| leg.packets > 0)?;
    Some((1_000.0 * leg.lost as f64 / leg.packets.saturating_add(leg.lost) as f64).round() / 10.0)
}

/// A side's interarrival jitter (RFC 3550 §6.4.1), in milliseconds with one decimal.
pub(super) fn jitter_ms(leg: Option<LegQuality>) -> Option<f64> {
    let leg = leg.filter(|leg| leg.packets > 0)?;
    Some((f64::from(leg.jitter_us) / 100.0).round() / 10.0)
}

/// The side whose audio arrived damaged or not at all: `caller`, `callee` or `both`.
pub(super) fn bad_side(cdr: &Cdr) -> Option<&'static str> {
    let has = |event: CdrEvent| cdr.events.iter().any(|name| name == event.name());
    // A call that ends in a flow has no callee that could send.
    let ended_in_flow = cdr
        .attempts
        .last()
        .is_some_and(|attempt| attempt.target.starts_with("flow:"));
    let caller = is_damaged(cdr.ingress_quality) || has(CdrEvent::NoAudioFromCaller);
    let callee =
        is_damaged(cdr.egress_quality) || (has(CdrEvent::NoAudioFromCallee) && !ended_in_flow);
    match (caller, callee) {
        (true, true) => Some("both"),
        (true, false) => Some("caller"),
        (false, true) => Some("callee"),
        (false, false) => None,
    }
}

fn is_damaged(leg: Option<LegQuality>) -> bool {
    leg.is_some_and(|leg| leg.packets.saturating_add(leg.lost) >= PACKETS_MIN)
        && (loss_percent(leg) >= Some(BAD_LOSS_PERCENT) || jitter_ms(leg) >= Some(BAD_JITTER_MS))
}

const BAD_LOSS_PERCENT: f64 = 3.0;
const BAD_JITTER_MS: f64 = 30.0;
/// About a second of audio. In a shorter stream, a single lost packet would be a large share.
const PACKETS_MIN: u64 = 50;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audio_is_damaged_from_3_percent_of_loss_or_30_ms_of_jitter() {
        for (packets, lost, jitter_us, expected) in [
            (971, 29, 29_900, (Some(2.9), Some(29.9), false)),
            (970, 30, 0, (Some(3.0), Some(0.0), true)),
            (1_000, 0, 30_000, (Some(0.0), Some(30.0), true)),
            (2, 1, 45_678, (Some(33.3), Some(45.7), false)),
            (0, 0, 0, (None, None, false)),
        ] {
            let leg = Some(LegQuality {
                packets,
                lost,
                jitter_us,
                mos_x100: 0,
            });
            assert_eq!(
                (loss_percent(leg), jitter_ms(leg), is_damaged(leg)),
                expected,
                "{leg:?}"
            );
        }
    }
}
