//! I-12: within a leg, CSeq strictly rises over takeovers, and the tags stay what they were (RFC 3261 §12.2.1.1).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use super::{Invariant, Sent};
use crate::world::fault::Effects;
use crate::world::sip_text::{SipText, Start};

/// I-12 on the wire, where nodes send.
#[derive(Debug)]
pub struct Sequence {
    effects: Arc<Effects>,
    /// Whether nodes without a lease keep their calls.
    keeps_calls: bool,
    legs: BTreeMap<(String, IpAddr), Leg>,
    /// The tags under which a peer has answered INVITEs of one Call-ID, in their order.
    answered: BTreeMap<(String, IpAddr), Vec<String>>,
    /// Our tags in the early dialogs with a caller, until one of them is confirmed. Each has its own CSeqs.
    early: BTreeMap<(String, IpAddr), BTreeSet<String>>,
}

/// The requests that nodes have sent within a leg.
#[derive(Debug, Default)]
struct Leg {
    cseq: u32,
    /// The node that has sent that highest CSeq.
    node: u64,
    /// That of the last INVITE outside a dialog.
    invite_cseq: u32,
    /// Of the requests so far, by their branches: each may be sent again until it is answered.
    branches: BTreeMap<String, u32>,
    from_tag: String,
    to_tag: String,
}

impl Leg {
    fn check_request(&mut self, message: &SipText<'_>, method: &str) -> Option<String> {
        let (number, _) = message.cseq;
        if self.cseq > 0 && message.from_tag != self.from_tag {
            return Some(format!(
                "the tag of {method} {number} changes to {}",
                message.from_tag
            ));
        }
        message.from_tag.clone_into(&mut self.from_tag);
        // Within a dialog only; several may begin, of which one is confirmed.
        if !message.to_tag.is_empty() && method == "BYE" {
            if !self.to_tag.is_empty() && message.to_tag != self.to_tag {
                return Some(format!(
                    "the remote tag of {method} {number} changes to {}",
                    message.to_tag
                ));
            }
            message.to_tag.clone_into(&mut self.to_tag);
        }
        if matches!(method, "ACK" | "CANCEL") || self.branches.get(message.branch) == Some(&number)
        {
            return None;
        }
        // The requests of an early dialog have ended with it, and don't count for the next INVITE (§8.1.3.5).
        if method == "INVITE"
            && message.to_tag.is_empty()
            && !self.branches.contains_key(message.branch)
        {
            self.cseq = std::mem::replace(&mut self.invite_cseq, number);
        }
        let is_reused = number <= self.cseq && self.cseq > 0;
        let found = is_reused.then(|| format!("{method} has CSeq {number} after {}", self.cseq));
        self.branches.insert(message.branch.to_owned(), number);
        self.cseq = self.cseq.max(number);
        found
    }
}

impl Sequence {
    /// Skips calls whose bytes the network corrupted.
    pub fn new(effects: Arc<Effects>, keeps_calls: bool) -> Sequence {
        Sequence {
            effects,
            keeps_calls,
            legs: BTreeMap::new(),
            answered: BTreeMap::new(),
            early: BTreeMap::new(),
        }
    }

    /// Notes our response to an INVITE. The early dialog that a 200 confirms continues as the leg.
    fn record_response(&mut self, message: &SipText<'_>, status: u16, peer: IpAddr) {
        let key = (message.call_id.to_owned(), peer);
        if (101..200).contains(&status) && !self.legs.contains_key(&key) {
            self.early
                .entry(key)
                .or_default()
                .insert(message.to_tag.to_owned());
        } else if status == 200
            && self.early.remove(&key).is_some()
            && let Some(leg) = self
                .legs
                .remove(&(format!("{}{}", message.call_id, message.to_tag), peer))
        {
            self.legs.insert(key, leg);
        }
    }

    /// Whether a request is a retransmission within an early dialog. Its transaction outlives the dialog.
    fn is_early_copy(&self, message: &SipText<'_>, peer: IpAddr) -> bool {
        self.legs
            .get(&(format!("{}{}", message.call_id, message.from_tag), peer))
            .is_some_and(|leg| leg.branches.get(message.branch) == Some(&message.cseq.0))
    }

    /// The key that distinguishes further dialogs with a peer from the first; each has its own CSeqs. A callee has one
    /// for a second fork (`peer::Manner::Fork`), and one if a name resolved to it twice and it answered both times.
    fn dialog<'a>(&self, message: &SipText<'a>, peer: IpAddr) -> &'a str {
        if self
            .early
            .get(&(message.call_id.to_owned(), peer))
            .is_some_and(|tags| tags.contains(message.from_tag))
        {
            return message.from_tag;
        }
        if let Some((_, fork)) = message.to_tag.split_once('.') {
            return fork;
        }
        let tags = self.answered.get(&(message.call_id.to_owned(), peer));
        let mut further = tags
            .into_iter()
            .flatten()
            .filter(|tag| !tag.contains('.'))
            .skip(1);
        if further.any(|tag| tag == message.to_tag) {
            message.to_tag
        } else {
            ""
        }
    }
}

impl Invariant for Sequence {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        if sent.process.node() == 0 {
            let key = || (message.call_id.to_owned(), sent.from.ip());
            // A callee that has given its answer up takes a copy of the INVITE for a new call, with a new dialog.
            let rings_again = matches!(message.start, Start::Response(101..200))
                && message.cseq.1 == "INVITE"
                && self.answered.contains_key(&key());
            if message.is_final_to_invite() == Some(200) || rings_again {
                let tags = self.answered.entry(key()).or_default();
                if !tags.iter().any(|tag| tag == message.to_tag) {
                    tags.push(message.to_tag.to_owned());
                }
            }
            return None;
        }
        if let (Start::Response(status), "INVITE") = (message.start, message.cseq.1) {
            self.record_response(&message, status, sent.to.ip());
        }
        let Start::Request(method) = message.start else {
            return None;
        };
        let number = message
            .number
            .filter(|number| !self.effects.is_corrupted(*number))?;
        if self.is_early_copy(&message, sent.to.ip()) {
            return None;
        }
        let dialog = self.dialog(&message, sent.to.ip());
        let leg = self
            .legs
            .entry((format!("{}{dialog}", message.call_id), sent.to.ip()))
            .or_default();
        let node = sent.process.node();
        if message.cseq.0 > leg.cseq {
            leg.node = node;
        }
        // A node that keeps its calls without a lease passes a BYE on, and can't know of its successor.
        let is_kept_bye = self.keeps_calls
            && method == "BYE"
            && node != leg.node
            && sent
                .node(node)
                .is_some_and(|handle| !handle.cluster().may_send());
        if is_kept_bye {
            leg.branches
                .insert(message.branch.to_owned(), message.cseq.0);
        }
        leg.check_request(&message, method)
            .map(|found| format!("call #{number}: {found}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message<'a>(method: &'a str, cseq: u32, branch: &'a str, from_tag: &'a str) -> SipText<'a> {
        SipText {
            from_tag,
            to_tag: "",
            branch,
            ..SipText::sample(Start::Request(method), (cseq, method))
        }
    }

    #[test]
    fn i12_a_second_answer_of_one_callee_is_a_dialog_of_its_own() {
        let mut sequence = Sequence::new(Arc::default(), false);
        let peer = IpAddr::from([10, 0, 2, 1]);
        sequence.answered.insert(
            ("c".to_owned(), peer),
            vec!["first".to_owned(), "second".to_owned()],
        );
        let dialog = |to_tag| {
            sequence.dialog(
                &SipText {
                    to_tag,
                    ..message("BYE", 2, "b", "t")
                },
                peer,
            )
        };
        assert_eq!(
            ["first", "second", "unknown"].map(dialog),
            ["", "second", ""]
        );
    }

    #[test]
    fn i12_only_a_request_that_was_sent_in_an_early_dialog_is_its_copy() {
        let mut sequence = Sequence::new(Arc::default(), false);
        let peer = IpAddr::from([10, 0, 1, 1]);
        let early = sequence.legs.entry(("cearly".to_owned(), peer));
        let probe = message("OPTIONS", 5, "a", "early");
        assert_eq!(early.or_default().check_request(&probe, "OPTIONS"), None);
        assert!(sequence.is_early_copy(&probe, peer));
        for other in [
            message("BYE", 6, "b", "early"),
            message("OPTIONS", 5, "a", "confirmed"),
        ] {
            assert!(!sequence.is_early_copy(&other, peer));
        }
    }

    #[test]
    fn i12_no_method_may_come_below_a_sent_number() {
        for method in ["OPTIONS", "REFER", "NOTIFY"] {
            let mut leg = Leg::default();
            let mut bye = message("BYE", 3, "a", "t");
            bye.to_tag = "u";
            assert_eq!(leg.check_request(&bye, "BYE"), None);
            assert!(
                leg.check_request(&message(method, 2, "b", "t"), method)
                    .is_some(),
                "{method}"
            );
        }
    }

    #[test]
    fn i12_a_reused_number_and_a_new_tag_are_found() {
        let mut leg = Leg::default();
        for (method, cseq, branch, tag, is_found, why) in [
            ("INVITE", 1, "a", "t", false, "the first"),
            ("INVITE", 1, "a", "t", false, "sent again"),
            ("ACK", 1, "b", "t", false, "its ACK"),
            ("BYE", 1, "c", "t", true, "the number of the INVITE"),
            ("BYE", 2, "d", "t", false, "the next number"),
            ("INVITE", 1, "a", "t", false, "sent again after a newer one"),
            ("INVITE", 2, "a", "t", true, "another number, an old branch"),
            ("BYE", 3, "e", "u", true, "another tag"),
        ] {
            let found = leg.check_request(&message(method, cseq, branch, tag), method);
            assert_eq!(found.is_some(), is_found, "{why}");
        }
    }
}
