//! I-27: an emergency call is refused for no limit and by no rule, however full its trunk, its carriers and the
//! node's disk are.

use super::lost_messages::DIVERTED;
use super::{Invariant, Sent};
use crate::world::plan::is_caller;
use crate::world::plan::variety::Variety;
use crate::world::sip_text::headers;

/// I-27 on the wire.
#[derive(Debug)]
pub struct EmergencyCallsPass {
    variety: Variety,
}

impl EmergencyCallsPass {
    /// Creates the check for this variety.
    pub const fn new(variety: Variety) -> EmergencyCallsPass {
        EmergencyCallsPass { variety }
    }
}

/// The Warning text of a refusal, if it names a rule, a drain or the disk as the cause.
fn rule(bytes: &[u8]) -> Option<&str> {
    let text = headers(bytes, "Warning").find_map(|warning| warning.split('"').nth(1))?;
    (RULES.iter().any(|rule| text.starts_with(rule)) || text.contains("disk")).then_some(text)
}

impl Invariant for EmergencyCallsPass {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message.filter(|message| {
            message
                .is_final_to_invite()
                .is_some_and(|status| status >= 300)
        })?;
        let number = message.number?;
        let rule = rule(sent.bytes)?;
        // The PBX of a trunk that the operator has deleted is an unknown source.
        let is_emergency = self.variety.is_emergency(number) && is_caller(sent.to.ip())
            || sent.is_of_emergency_conversation() && !rule.starts_with("access.auth");
        if sent.process.node() == 0 || !is_emergency {
            return None;
        }
        Some(format!("call #{number} receives {rule:?}"))
    }
}

const RULES: [&str; 6] = [
    "limits.",
    "tenant.concurrent",
    "destinations.",
    "identity.",
    "access.",
    DIVERTED,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i27_a_refusal_by_a_rule_is_distinguished_from_a_timeout() {
        let refused = |text: &str| {
            format!(
                "SIP/2.0 503 Service Unavailable\r\nWarning: 399 sim.example \"{text}\"\r\n\r\n"
            )
        };
        assert!(
            rule(refused("limits.concurrent: pbx carries 2 calls already").as_bytes()).is_some()
        );
        assert_eq!(rule(refused("no target answered").as_bytes()), None);
    }
}
