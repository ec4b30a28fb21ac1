//! Picks the messages of chosen calls out of all.
//!
//! The INVITE of a caller names no call of ours: it waits until another message with its Call-ID does, or until the call is
//! refused.

use std::collections::BTreeMap;

use call::CallId;

use crate::line::Line;
use crate::record::Head;

/// The owner's information about a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// Whether its messages are wanted.
    pub is_chosen: bool,
    /// The Call-ID that its caller gave it.
    pub call_id: String,
}

/// A message and what is known of it.
pub type Passed = (Head, Vec<u8>);

/// Picks messages.
#[derive(Debug, Default)]
pub struct Picker {
    /// By Call-ID.
    legs: BTreeMap<String, Leg>,
    /// Calls that have ended and can no longer be looked up elsewhere.
    ended: BTreeMap<CallId, (bool, u64)>,
    /// The total size of buffered messages.
    waiting: usize,
    swept_us: u64,
}

#[derive(Debug, Default)]
struct Leg {
    is_chosen: Option<bool>,
    waiting: Vec<Passed>,
    seen_us: u64,
}

/// A leg is kept this long after its last message: 64·T1 (RFC 3261 §17.1.1.2) and a margin. Later messages have our tag.
const MEMORY_US: u64 = 40_000_000;
const SWEEP_US: u64 = 5_000_000;
/// The limit on buffered bytes. Beyond it, all buffered messages are dropped.
const WAITING_MAX: usize = 16 << 20;

impl Picker {
    /// Handles a message; `look_up` finds live calls. Returns the messages that are now known to be wanted.
    pub fn pass(
        &mut self,
        head: Head,
        message: Vec<u8>,
        look_up: impl FnOnce(CallId) -> Option<Known>,
    ) -> Vec<Passed> {
        self.sweep(head.at_us);
        let line = Line::of(&message);
        let leg = self.legs.entry(line.call_id.clone()).or_default();
        leg.seen_us = leg.seen_us.max(head.at_us);
        self.waiting += message.len();
        leg.waiting.push((head, message));
        let mut wanted = Vec::new();
        if leg.is_chosen.is_none()
            && let Some(call) = line.call
        {
            match self.ended.get(&call) {
                Some((is_chosen, _)) => leg.is_chosen = Some(*is_chosen),
                None => {
                    if let Some(known) = look_up(call) {
                        leg.is_chosen = Some(known.is_chosen);
                        self.decide(&known, head.at_us, &mut wanted);
                    }
                }
            }
        }
        self.release(&line.call_id, &mut wanted);
        if self.waiting > WAITING_MAX {
            self.legs.retain(|_, leg| leg.is_chosen.is_some());
            self.waiting = 0;
        }
        wanted
    }

    /// Handles the end or refusal of a call. Returns the messages that are now known to be wanted.
    pub fn end(&mut self, call: CallId, known: &Known, now_us: u64) -> Vec<Passed> {
        self.ended.insert(call, (known.is_chosen, now_us));
        let mut wanted = Vec::new();
        self.decide(known, now_us, &mut wanted);
        wanted
    }

    /// Applies the decision about a call to its caller's leg.
    fn decide(&mut self, known: &Known, now_us: u64, wanted: &mut Vec<Passed>) {
        let leg = self.legs.entry(known.call_id.clone()).or_default();
        leg.seen_us = leg.seen_us.max(now_us);
        leg.is_chosen.get_or_insert(known.is_chosen);
        self.release(&known.call_id, wanted);
    }

    /// Passes on or discards a leg's buffered messages, once its call is decided.
    fn release(&mut self, call_id: &str, wanted: &mut Vec<Passed>) {
        let Some(leg) = self.legs.get_mut(call_id) else {
            return;
        };
        let Some(is_chosen) = leg.is_chosen else {
            return;
        };
        for passed in leg.waiting.drain(..) {
            self.waiting = self.waiting.saturating_sub(passed.1.len());
            if is_chosen {
                wanted.push(passed);
            }
        }
    }

    fn sweep(&mut self, now_us: u64) {
        if now_us < self.swept_us + SWEEP_US {
            return;
        }
        self.swept_us = now_us;
        self.ended
            .retain(|_, (_, at_us)| *at_us + MEMORY_US > now_us);
        let waiting = &mut self.waiting;
        self.legs.retain(|_, leg| {
            let stays = leg.seen_us + MEMORY_US > now_us;
            if !stays {
                let bytes: usize = leg.waiting.iter().map(|(_, message)| message.len()).sum();
                *waiting = waiting.saturating_sub(bytes);
            }
            stays
        });
    }
}

#[cfg(test)]
mod tests {
    use trunk::Transport;

    use super::*;
    use crate::record::MessageDirection;

    const CALL: CallId = CallId(0x0000_0100_0000_0007);

    fn head(at_us: u64) -> Head {
        let at = "192.0.2.1:5060".parse().expect("literal");
        Head {
            at_us,
            direction: MessageDirection::In,
            transport: Transport::Udp,
            local: at,
            remote: at,
        }
    }

    fn invite(call_id: &str, from: &str) -> Vec<u8> {
        let text = format!(
            "INVITE sip:b@b SIP/2.0\r\nVia: SIP/2.0/UDP a;branch=z9hG4bK1\r\nFrom: <sip:a@a>;tag={from}\r\n\
             To: <sip:b@b>\r\nCall-ID: {call_id}\r\nCSeq: 1 INVITE\r\n\r\n"
        );
        text.into_bytes()
    }

    fn known(is_chosen: bool) -> Option<Known> {
        Some(Known {
            is_chosen,
            call_id: "in".to_owned(),
        })
    }

    /// The INVITE of the callee's leg names the call.
    fn onward() -> Vec<u8> {
        invite("out", &format!("{CALL}e0123456789abcdef"))
    }

    #[test]
    fn a_callers_messages_wait_until_their_call_is_known() {
        for is_chosen in [true, false] {
            let mut picker = Picker::default();
            assert!(picker.pass(head(1), invite("in", "x"), |_| None).is_empty());
            assert!(
                picker
                    .pass(head(2), invite("other", "x"), |_| None)
                    .is_empty()
            );
            let wanted = picker.pass(head(3), onward(), |call| {
                if call == CALL { known(is_chosen) } else { None }
            });
            let times: Vec<u64> = wanted.iter().map(|(head, _)| head.at_us).collect();
            assert_eq!(times, if is_chosen { vec![1, 3] } else { vec![] });
            // The lookup is not repeated.
            let next = picker.pass(head(4), invite("in", "x"), |_| unreachable!());
            assert_eq!(next.len(), usize::from(is_chosen));
        }
    }

    #[test]
    fn a_refused_call_is_identified_at_its_end_and_gets_later_messages() {
        let mut picker = Picker::default();
        assert!(picker.pass(head(1), invite("in", "x"), |_| None).is_empty());
        assert_eq!(
            picker.end(CALL, &known(true).expect("it is"), 2),
            [(head(1), invite("in", "x"))]
        );
        assert_eq!(picker.pass(head(3), invite("in", "x"), |_| None).len(), 1);
        assert_eq!(picker.pass(head(4), onward(), |_| None).len(), 1);
    }

    #[test]
    fn messages_without_a_call_expire() {
        let mut picker = Picker::default();
        picker.pass(head(1), invite("in", "x"), |_| None);
        picker.pass(head(MEMORY_US + 1), invite("other", "x"), |_| None);
        assert_eq!(
            (picker.legs.len(), picker.waiting),
            (1, invite("other", "x").len())
        );
        for at_us in 0..2_000 {
            let mut message = invite(&at_us.to_string(), "x");
            message.resize(16_000, b' ');
            picker.pass(head(MEMORY_US + at_us), message, |_| None);
        }
        assert!(
            picker.waiting <= WAITING_MAX && picker.legs.len() < 1_100,
            "{}",
            picker.legs.len()
        );
    }
}
