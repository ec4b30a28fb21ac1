//! A caller's second INVITE (RFC 3263 §4.3), on its way from the node that has authenticated it to the call of the first.
//!
//! That node puts its own header fields before the caller's: the party's assertion, a challenge, and the call's id.

use bytes::Bytes;
use machine::museum::planted;
use record::{CallId, Flow, InviteKey};
use sip::{Framing, Message, OwnedMessage};

use crate::wire::context::Secret;
use crate::wire::party_assertion::{PartyAssertion, attached_challenge};
use crate::wire::route;

/// An INVITE that may take the place of a call's first.
#[derive(Debug)]
pub struct SecondInvite {
    /// The call.
    pub call: CallId,
    /// The INVITE as the caller has sent it.
    pub invite: OwnedMessage,
    pub(crate) flow: Flow,
    pub(crate) assertion: PartyAssertion,
    /// The challenge that the caller gets if its digest was used before.
    pub(crate) challenge: Vec<u8>,
}

impl SecondInvite {
    /// The keys that the first INVITE may have had, the newest first. Their branches are unknown.
    pub fn first_keys(secret: &Secret, invite: &Message<'_>, flow: Flow) -> Vec<InviteKey> {
        let (Ok(call_id), Ok(Some(tag)), Ok((cseq, _))) =
            (invite.call_id(), invite.from_tag(), invite.cseq())
        else {
            return Vec::new();
        };
        if !may_be_second(invite, flow) {
            return Vec::new();
        }
        let key = |cseq| InviteKey {
            dialog: route::dialog_digest(secret, call_id, tag, cseq),
            branch: 0,
        };
        (cseq.saturating_sub(CSEQ_STEP_MAX)..=cseq)
            .rev()
            .map(key)
            .collect()
    }

    /// Whether a caller has given up its first INVITE, although its connection looks open. The forks of a proxy would
    /// have one CSeq (RFC 3261 §16.6).
    pub fn has_left(first: (&Message<'_>, Flow), second: (&Message<'_>, Flow)) -> bool {
        if planted("half-open-caller-doubled") {
            return false;
        }
        let cseq = |invite: &Message<'_>| invite.cseq().ok().map(|(number, _)| number);
        first.1.remote != second.1.remote && cseq(first.0) < cseq(second.0)
    }

    /// A copy of an INVITE with the fields that `read` takes.
    pub fn write(
        secret: &Secret,
        invite: &Message<'_>,
        call: CallId,
        assertion: &PartyAssertion,
        challenge: &[u8],
    ) -> Option<OwnedMessage> {
        let lines = [challenge, &call_line(call)].concat();
        assertion.attach_with_challenge(secret, invite, &lines)
    }

    /// `None` for any message that `write` has not made.
    pub fn read(secret: &Secret, message: &Message<'_>, flow: Flow) -> Option<SecondInvite> {
        if !may_be_second(message, flow) {
            return None;
        }
        let call = CallId::from_hex(message.find(CALL_HEADER)?)?;
        let assertion = PartyAssertion::read(secret, message)?;
        let mut lines = message.bytes().split_inclusive(|byte| *byte == b'\n');
        let mut original = lines.next()?.to_vec();
        let last_of_ours = call_line(call);
        original.extend(
            lines
                .skip_while(|line| *line != last_of_ours)
                .skip(1)
                .flatten(),
        );
        Some(SecondInvite {
            call,
            invite: OwnedMessage::parse(Bytes::from(original), Framing::Stream).ok()?,
            flow,
            assertion,
            challenge: attached_challenge(message),
        })
    }
}

/// An INVITE with Replaces names its call itself.
fn may_be_second(invite: &Message<'_>, flow: Flow) -> bool {
    flow.is_reliable() && invite.find(b"Replaces").is_none()
}

fn call_line(call: CallId) -> Vec<u8> {
    [CALL_HEADER, b": ", &record::hex(call.0), b"\r\n"].concat()
}

const CALL_HEADER: &[u8] = b"Banyan-Call";
/// How far the second INVITE's CSeq may be above the first's. Each PRACK, UPDATE and challenge takes a number.
const CSEQ_STEP_MAX: u32 = 16;
