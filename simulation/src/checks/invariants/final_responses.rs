//! I-13: a retransmitted request gets the same final response from any node, and never starts a second call (RFC 3261
//! §17.2.1).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use call::Phase;

use super::redirects::to_and_request_uri;
use super::{Invariant, Sent, records};
use crate::world::fault::Effects;
use crate::world::plan::accounts::DESK;
use crate::world::plan::numbers::NEIGHBOURS_CALL;
use crate::world::plan::variety::Variety;
use crate::world::plan::{is_callee, is_caller, node_at};
use crate::world::sip_text::{SipText, Start};

/// I-13 on the wire, for callers' INVITEs.
#[derive(Debug, Default)]
pub struct OneFinal {
    effects: Arc<Effects>,
    variety: Variety,
    finals: BTreeMap<(String, u32), (u16, String)>,
    /// The Call-IDs that have had a BYE.
    ended: BTreeSet<String>,
    /// The Call-IDs under which each callee was invited, by call; a gateway's target that others send calls to as well is
    /// invited once for each (I-25).
    invited_as: BTreeMap<(u32, IpAddr, String), Vec<String>>,
    /// The id of the call that has sent the first INVITE for each number.
    first_calls: BTreeMap<u32, String>,
    /// The Call-IDs under which each callee has challenged: it is invited once more, with credentials.
    challenged: BTreeMap<(u32, IpAddr), BTreeSet<String>>,
    /// The source of each call's first INVITE to the registered PBX.
    first_sources: BTreeMap<u32, IpAddr>,
    /// The calls that have had their second try there.
    tried_again: BTreeSet<u32>,
    /// The Call-IDs whose INVITE has had a response other than 403, and no CANCEL.
    reached: BTreeSet<String>,
    /// The Call-IDs of the neighbours' calls, which share one number.
    neighbours_calls: BTreeSet<String>,
    /// Emergency calls that were answered before any record showed it, with the node and its process number.
    unrecorded: BTreeMap<u32, (u64, u64)>,
}

impl OneFinal {
    /// Skips calls whose bytes the network corrupted.
    pub fn new(effects: Arc<Effects>, variety: Variety) -> OneFinal {
        OneFinal {
            effects,
            variety,
            ..OneFinal::default()
        }
    }

    /// With `refusable`, a refusal may be followed by a different final response.
    fn answered(&mut self, message: &SipText<'_>, status: u16, refusable: bool) -> Option<String> {
        let key = (message.call_id.to_owned(), message.cseq.0);
        let (first, tag) = self
            .finals
            .entry(key)
            .or_insert_with(|| (status, message.to_tag.to_owned()));
        let differs = *first != status || *tag != message.to_tag;
        // A retransmission that was long delayed, or whose refusal was lost, may count as a new request; but an
        // answered call stays answered. An isolated node refuses on its own address a call that may be admitted later,
        // and then ends.
        // A stateless 503 is forgotten with its process: another may admit a late retransmission.
        // A copy of the INVITE that arrives after the ACK gets the same refusal under another tag.
        let is_late_copy = *first == status
            && message
                .number
                .is_some_and(|number| self.effects.is_affected(number));
        if differs
            && ((refusable || is_late_copy) && *first >= 300 || *first == 503 && is_stateless(tag))
        {
            return None;
        }
        // A delayed copy of a re-INVITE may reach a successor after the end of its call.
        if differs
            && status == 481
            && self.ended.contains(message.call_id)
            && self.effects.is_affected(message.number?)
        {
            return None;
        }
        differs.then(|| {
            format!(
                "answered {first} with tag {tag}, then {status} with tag {}",
                message.to_tag
            )
        })
    }

    /// A node without a majority answers an emergency call without a commit. If the call's start was committed, another
    /// process restores it as ringing.
    fn is_restored_as_ringing(
        &mut self,
        number: u32,
        sent: &Sent<'_>,
        message: &SipText<'_>,
    ) -> bool {
        let sender = (sent.process.node(), sent.process.number());
        let is_recorded = || {
            let mut all = sent.nodes.iter().flat_map(records);
            all.any(|record| {
                matches!(&record.phase, Phase::Answered { confirm, .. } if *confirm.ingress.dialog.call_id == *message.call_id)
})
        };
        let answers_emergency = message.is_final_to_invite() == Some(200)
            && (self.variety.is_emergency(number) || sent.is_of_emergency_conversation());
        let is_first = || {
            !self
                .finals
                .contains_key(&(message.call_id.to_owned(), message.cseq.0))
        };
        if answers_emergency && is_first() && !is_recorded() {
            self.unrecorded.entry(number).or_insert(sender);
        }
        self.unrecorded.get(&number).is_some_and(|by| *by != sender)
    }

    /// A registered PBX gets a second try from another address, once the first is given up (`source-addresses.md`).
    fn note_source(&mut self, number: u32, source: IpAddr, call_id: &str) {
        let first = *self.first_sources.entry(number).or_insert(source);
        let mut of_call = self
            .invited_as
            .iter()
            .filter(|((known, ..), _)| *known == number);
        let last = of_call.find_map(|(_, call_ids)| call_ids.last());
        // A response that was lost or late has not kept the node from giving up.
        let is_given_up = last.is_some_and(|last| {
            last != call_id && (!self.reached.contains(last) || self.effects.is_affected(number))
        });
        if source != first && is_given_up {
            self.tried_again.insert(number);
        }
    }

    fn invited(
        &mut self,
        number: u32,
        callee: IpAddr,
        target: String,
        message: &SipText<'_>,
    ) -> Option<String> {
        let invited_as = self.invited_as.entry((number, callee, target)).or_default();
        // Only the same call may repeat its attempt. Our tags begin with its id.
        let call = message.from_tag.get(..16).unwrap_or_default();
        let first_call = self
            .first_calls
            .entry(number)
            .or_insert_with(|| call.to_owned());
        let is_new = !invited_as.iter().any(|known| known == message.call_id);
        if is_new
            && !invited_as.is_empty()
            && first_call == call
            && self.effects.takes_redial(number, message.call_id)
        {
            return None;
        }
        if is_new {
            invited_as.push(message.call_id.to_owned());
        }
        let challenged = self
            .challenged
            .get(&(number, callee))
            .map_or(0, BTreeSet::len);
        let calls = if number == NEIGHBOURS_CALL {
            self.neighbours_calls.len()
        } else {
            1 + usize::from(self.tried_again.contains(&number))
        };
        (invited_as.len() > calls + challenged)
            .then(|| format!("{callee} was invited as {}", invited_as.join(" and ")))
    }
}

/// Whether a tag of ours names no call.
fn is_stateless(tag: &str) -> bool {
    tag.len() == 16
}

impl Invariant for OneFinal {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let number = message
            .number
            .filter(|number| !self.effects.is_corrupted(*number))?;
        if message.start == Start::Request("BYE") {
            self.ended.insert(message.call_id.to_owned());
        }
        match (message.start, message.cseq.1) {
            (Start::Request("CANCEL"), _) | (Start::Response(403 | 487), "INVITE") => {
                self.reached.remove(message.call_id);
            }
            (Start::Response(_), "INVITE") if is_callee(sent.from.ip()) => {
                self.reached.insert(message.call_id.to_owned());
            }
            _ => {}
        }
        if sent.process.node() == 0 {
            if number == NEIGHBOURS_CALL && message.start == Start::Request("INVITE") {
                self.neighbours_calls.insert(message.call_id.to_owned());
            }
            if matches!(message.is_final_to_invite(), Some(401 | 407)) {
                let ids = self.challenged.entry((number, sent.from.ip())).or_default();
                ids.insert(message.call_id.to_owned());
            }
            return None;
        }
        if self.is_restored_as_ringing(number, sent, &message) {
            return None;
        }
        let found = match (message.is_final_to_invite(), message.start) {
            (Some(status), _) if is_caller(sent.to.ip()) || sent.is_of_conversation() => {
                let alone = node_at(sent.from.ip()).is_some() && status >= 300;
                let is_lost = self
                    .effects
                    .lost_message(number, sent.at, sent.at)
                    .is_some();
                self.answered(&message, status, alone || is_lost)
            }
            (None, Start::Request("INVITE"))
                if is_callee(sent.to.ip()) && message.to_tag.is_empty() =>
            {
                let (to_uri, uri) = to_and_request_uri(sent.bytes)?;
                if uri.contains(DESK) {
                    self.note_source(number, sent.from.ip(), message.call_id);
                }
                // A call that is forwarded is for another number.
                let user = || uri.split('@').next().unwrap_or_default().to_owned();
                let target = if to_uri == uri {
                    user()
                } else {
                    format!("{uri} for {to_uri}")
                };
                self.invited(number, sent.to.ip(), target, &message)
            }
            _ => None,
        };
        found.map(|found| format!("call #{number}: {found}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(to_tag: &str) -> SipText<'_> {
        SipText {
            to_tag,
            ..SipText::sample(Start::Response(0), (1, "INVITE"))
        }
    }

    #[test]
    fn i13_another_answer_and_a_second_call_are_found() {
        let mut finals = OneFinal::new(Arc::default(), Variety::default());
        assert_eq!(finals.answered(&message("a"), 200, false), None);
        assert_eq!(finals.answered(&message("a"), 200, false), None);
        assert!(
            finals.answered(&message("b"), 200, true).is_some(),
            "another tag"
        );
        assert!(
            finals.answered(&message("a"), 487, true).is_some(),
            "another status"
        );
        let mut finals = OneFinal::new(Arc::default(), Variety::default());
        assert_eq!(
            finals.answered(&message("47e828406197047e"), 503, false),
            None
        );
        assert_eq!(
            finals.answered(&message("0000030000000002i1"), 200, false),
            None
        );
        let callee = IpAddr::from([10, 0, 2, 1]);
        assert_eq!(finals.invited(1, callee, String::new(), &message("")), None);
        assert_eq!(finals.invited(1, callee, String::new(), &message("")), None);
        let mut other = message("");
        other.call_id = "d";
        assert!(finals.invited(1, callee, String::new(), &other).is_some());
    }

    #[test]
    fn i13_an_adoption_allows_the_same_call_one_further_invite() {
        let is_allowed = |later: &[(&str, &str)]| {
            let effects = Arc::<Effects>::default();
            effects.allow_redial(1);
            let mut finals = OneFinal::new(effects, Variety::default());
            let mut all = [("a", "0000000000000001e1")].iter().chain(later);
            all.all(|&(call_id, from_tag)| {
                let invite = SipText {
                    call_id,
                    from_tag,
                    ..message("")
                };
                let callee = IpAddr::from([10, 0, 2, 1]);
                finals.invited(1, callee, String::new(), &invite).is_none()
            })
        };
        let again = ("b", "0000000000000001e2");
        assert!(is_allowed(&[again, again]));
        assert!(!is_allowed(&[again, ("c", "0000000000000001e3")]));
        assert!(!is_allowed(&[("b", "0000000000000002e1")]), "another call");
    }

    #[test]
    fn i13_one_second_try_from_another_address_follows_a_first_that_is_given_up() {
        let is_allowed = |sources: &[u8], rings: bool| {
            let mut finals = OneFinal::new(Arc::default(), Variety::default());
            finals.reached.extend(rings.then(|| "a".to_owned()));
            sources.iter().zip(["a", "b", "c"]).all(|(node, call_id)| {
                finals.note_source(1, IpAddr::from([10, 0, 0, *node]), call_id);
                let invite = SipText {
                    call_id,
                    ..message("")
                };
                finals
                    .invited(1, IpAddr::from([10, 0, 2, 1]), String::new(), &invite)
                    .is_none()
            })
        };
        assert!(is_allowed(&[1, 3], false));
        assert!(!is_allowed(&[1, 3], true));
        assert!(!is_allowed(&[1, 1], false));
        assert!(!is_allowed(&[1, 3, 2], false));
    }
}
