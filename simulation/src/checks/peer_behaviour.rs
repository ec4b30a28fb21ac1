//! Counts peer behaviours seen on the wire: CANCEL, late answers, lost ACKs, BYE glare, refusals and re-INVITEs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::world::fault::{Effects, Kind};
use crate::world::sip_text::{SipText, Start};

/// Counts peer behaviours.
#[derive(Debug)]
pub(crate) struct PeerBehaviour {
    effects: Arc<Effects>,
    /// CANCELs that a callee has answered, by Call-ID.
    cancelled: BTreeSet<String>,
    /// 2xx that a caller has been sent and not acknowledged, by Call-ID.
    unacknowledged: BTreeMap<String, u32>,
    /// The ends that have sent BYE, by call.
    hung_up: BTreeMap<u32, BTreeSet<String>>,
}

impl PeerBehaviour {
    pub(crate) fn new(effects: Arc<Effects>) -> PeerBehaviour {
        PeerBehaviour {
            effects,
            cancelled: BTreeSet::new(),
            unacknowledged: BTreeMap::new(),
            hung_up: BTreeMap::new(),
        }
    }

    /// Observes a message that a peer or a node sends.
    pub(crate) fn observe(&mut self, message: &SipText<'_>, of_peer: bool) {
        if let Some(kind) = self.behaviour(message, of_peer) {
            self.effects.count(kind);
        }
    }

    fn behaviour(&mut self, message: &SipText<'_>, of_peer: bool) -> Option<Kind> {
        let id = message.call_id;
        match (message.start, message.cseq.1, of_peer) {
            (Start::Response(200), "INVITE", false) => {
                *self.unacknowledged.entry(id.to_owned()).or_default() += 1;
                None
            }
            (Start::Request("ACK"), _, true) => {
                let sent = self.unacknowledged.remove(id).unwrap_or_default();
                // An ACK that the network lost counts as another fault.
                let harmed = message
                    .number
                    .is_some_and(|number| self.effects.is_affected(number));
                (sent > 1 && !harmed).then_some(Kind::LostAck)
            }
            (Start::Request("CANCEL"), _, true) => Some(Kind::Cancel),
            (Start::Request("INVITE"), _, true) if !message.to_tag.is_empty() => {
                Some(Kind::Reinvite)
            }
            (Start::Request("BYE"), _, true) => {
                let ends = self.hung_up.entry(message.number?).or_default();
                (ends.insert(id.to_owned()) && ends.len() == 2).then_some(Kind::Glare)
            }
            (Start::Response(200), "CANCEL", true) => {
                self.cancelled.insert(id.to_owned());
                None
            }
            (Start::Response(200), "INVITE", true) => {
                self.cancelled.remove(id).then_some(Kind::LateAnswer)
            }
            (Start::Response(486 | 404 | 603 | 503), "INVITE", true) => Some(Kind::Refusal),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message<'a>(start: Start<'a>, method: &'a str, call_id: &'a str) -> SipText<'a> {
        SipText {
            start,
            call_id,
            cseq: (1, method),
            from_tag: "f",
            to_tag: "t",
            branch: "b",
            number: Some(1),
        }
    }

    #[test]
    fn behaviours_are_recognised_by_earlier_messages() {
        let mut ways = PeerBehaviour::new(Arc::default());
        let answer = message(Start::Response(200), "INVITE", "a");
        let ack = message(Start::Request("ACK"), "ACK", "a");
        assert_eq!(
            (ways.behaviour(&answer, false), ways.behaviour(&ack, true)),
            (None, None)
        );
        assert_eq!(
            (
                ways.behaviour(&answer, false),
                ways.behaviour(&answer, false)
            ),
            (None, None)
        );
        assert_eq!(ways.behaviour(&ack, true), Some(Kind::LostAck));
        assert_eq!(ways.behaviour(&answer, true), None);
        assert_eq!(
            ways.behaviour(&message(Start::Response(200), "CANCEL", "a"), true),
            None
        );
        assert_eq!(ways.behaviour(&answer, true), Some(Kind::LateAnswer));
        let bye = |leg| message(Start::Request("BYE"), "BYE", leg);
        assert_eq!(
            (
                ways.behaviour(&bye("a"), true),
                ways.behaviour(&bye("a"), true)
            ),
            (None, None)
        );
        assert_eq!(ways.behaviour(&bye("b"), true), Some(Kind::Glare));
    }
}
