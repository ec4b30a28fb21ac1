//! Maps messages to calls. Our branches and tags contain the call's id, so any node can route them without a table.
//!
//! Our branch is `z9hG4bKb`, 16 digits of call id and 16 of digest; a tag is 16 digits of call id, `i` or `e`, and 16
//! of digest. The digests are keyed, so guessing a call id does not yield a valid tag.

use record::{CallId, InviteKey, Side, hex};
use sip::{Message, StartLine};

use crate::wire::context::Secret;

const BRANCH: &[u8] = b"z9hG4bKb";
/// Requests that belong to no call.
const CLIENT_REQUEST: &[u8] = b"z9hG4bKr";
/// The number of attempts whose tags are recognised after the call is gone. Checking a forged tag costs a digest for
/// each.
const ATTEMPTS_KNOWN: u16 = 32;

/// The call whose request this response answers.
pub fn response(message: &Message<'_>) -> Option<CallId> {
    let via = message.top_via().ok()?;
    let rest = via.branch?.strip_prefix(BRANCH)?;
    if rest.len() != 32 {
        return None;
    }
    CallId::from_hex(rest.get(..16)?)
}

/// The call in whose dialog this request was sent.
pub fn request(message: &Message<'_>) -> Option<CallId> {
    call_of_tag(message.to().ok()?.tag()?).map(|(call, _)| call)
}

/// Whether a request carries the From tag of one of our outgoing INVITEs, which cannot be forged.
pub fn is_from_a_callee(secret: &Secret, message: &Message<'_>) -> bool {
    let Some(to_tag) = message.to_tag().ok().flatten() else {
        return false;
    };
    let Some((call, Side::Egress)) = call_of_tag(to_tag) else {
        return false;
    };
    (0..ATTEMPTS_KNOWN).any(|attempt| *to_tag == egress_tag(secret, call, attempt))
}

/// The call and the leg of one of our tags.
pub fn call_of_tag(tag: &[u8]) -> Option<(CallId, Side)> {
    if tag.len() != 33 {
        return None;
    }
    let side = match tag.get(16)? {
        b'i' => Side::Ingress,
        b'e' => Side::Egress,
        _ => return None,
    };
    Some((CallId::from_hex(tag.get(..16)?)?, side))
}

/// The key that identifies an INVITE. Its CANCEL and the ACK of a refusal have the same key.
pub fn invite_key(secret: &Secret, message: &Message<'_>) -> Option<InviteKey> {
    let via = message.top_via().ok()?;
    let (number, _) = message.cseq().ok()?;
    let from = message.from().ok()?;
    let tag = from.tag().unwrap_or_default();
    let dialog = dialog_digest(secret, message.call_id().ok()?, tag, number);
    let port = via.port.unwrap_or_default().to_be_bytes();
    let placed = crate::wire::placing::key_branch(secret, &via, message.call_id().ok()?);
    let ordinary = || secret.digest(&[via.branch.unwrap_or_default(), via.host, &port]) as u64;
    let branch = placed.unwrap_or_else(|| ordinary().min(InviteKey::ORDINARY_MAX));
    Some(InviteKey { dialog, branch })
}

/// The part of an INVITE's key that its copies share, whichever way they take.
pub(crate) fn dialog_digest(secret: &Secret, call_id: &[u8], from_tag: &[u8], cseq: u32) -> u128 {
    secret.digest(&[call_id, from_tag, &cseq.to_be_bytes()])
}

/// A message's key among all of a node's (RFC 3261 §17.1.3, §17.2.3): for responses that are cached after their call.
/// An ACK has another key than its INVITE: a response to it would cause another ACK, without end.
pub fn transaction_key(secret: &Secret, message: &Message<'_>) -> Option<u64> {
    let via = message.top_via().ok()?;
    let (number, method) = message.cseq().ok()?;
    let direction: &[u8] = match message.start() {
        StartLine::Request { .. } => b"q",
        StartLine::Response { .. } => b"s",
    };
    let port = via.port.unwrap_or_default().to_be_bytes();
    let parts = [
        direction,
        via.branch.unwrap_or_default(),
        via.host,
        &port,
        method.as_bytes(),
        &number.to_be_bytes(),
        message.call_id().ok()?,
    ];
    Some(secret.digest(&parts) as u64)
}

/// The branch for an outgoing request. The same parts give the same branch on any node.
pub fn branch(secret: &Secret, call: CallId, parts: &[&[u8]]) -> Branch {
    let mut out = [0; 40];
    fill(
        &mut out,
        [
            BRANCH,
            &hex(call.0),
            &hex(keyed(secret, b"branch", call, parts)),
        ],
    );
    out
}

/// The branch for an outgoing request outside any call.
pub fn client_request_branch(secret: &Secret, id: CallId) -> Branch {
    let mut out = [0; 40];
    fill(
        &mut out,
        [
            CLIENT_REQUEST,
            &hex(id.0),
            &hex(keyed(secret, b"errand", id, &[])),
        ],
    );
    out
}

/// The id in the branch of one of our requests outside any call, or of a response to it.
pub fn client_request(secret: &Secret, message: &Message<'_>) -> Option<CallId> {
    let branch = message.top_via().ok()?.branch?;
    let id = CallId::from_hex(branch.strip_prefix(CLIENT_REQUEST)?.get(..16)?)?;
    (*branch == client_request_branch(secret, id)).then_some(id)
}

/// Our tag on one leg.
pub fn tag(secret: &Secret, call: CallId, side: Side, parts: &[&[u8]]) -> Tag {
    let mut out = [0; 33];
    let side: &[u8] = match side {
        Side::Ingress => b"i",
        Side::Egress => b"e",
    };
    fill(
        &mut out,
        [&hex(call.0), side, &hex(keyed(secret, b"tag", call, parts))],
    );
    out
}

/// The From tag of an attempt.
pub fn egress_tag(secret: &Secret, call: CallId, attempt: u16) -> Tag {
    tag(secret, call, Side::Egress, &[&attempt.to_be_bytes()])
}

/// The Call-ID of an egress attempt; it reveals nothing about the caller's.
pub fn call_id(secret: &Secret, call: CallId, seed: u64, attempt: u16) -> [u8; 32] {
    let mut out = [0; 32];
    let parts: [&[u8]; 2] = [&seed.to_be_bytes(), &attempt.to_be_bytes()];
    let first = keyed(secret, b"call-id-1", call, &parts);
    let second = keyed(secret, b"call-id-2", call, &parts);
    fill(&mut out, [&hex(first), &hex(second), b""]);
    out
}

/// One of our branches, as text.
pub type Branch = [u8; 40];

/// One of our tags, as text.
pub type Tag = [u8; 33];

/// Puts parts one after another.
fn fill(out: &mut [u8], parts: [&[u8]; 3]) {
    let mut at = 0;
    for part in parts {
        out[at..at + part.len()].copy_from_slice(part);
        at += part.len();
    }
}

fn keyed(secret: &Secret, purpose: &[u8], call: CallId, parts: &[&[u8]]) -> u64 {
    let id = call.0.to_be_bytes();
    secret.digest_of([purpose, &id].into_iter().chain(parts.iter().copied())) as u64
}

#[cfg(test)]
mod tests {
    use sip::Framing;

    use super::*;

    fn key(method: &str, branch: &str) -> Option<u64> {
        let text = format!(
            "{method} sip:us SIP/2.0\r\nVia: SIP/2.0/UDP p;branch={branch}\r\nFrom: <sip:a@a>;tag=a1\r\n\
             To: <sip:b@b>;tag=b1\r\nCall-ID: c1\r\nCSeq: 2 {method}\r\n\r\n"
        );
        let message = Message::parse(text.as_bytes(), Framing::Datagram).expect("good SIP");
        transaction_key(&Secret::new([1; 16]), &message)
    }

    #[test]
    fn a_copy_has_the_key_of_its_original_and_the_ack_has_another() {
        assert_eq!(key("INVITE", "z9hG4bK1"), key("INVITE", "z9hG4bK1"));
        assert_ne!(key("INVITE", "z9hG4bK1"), key("INVITE", "z9hG4bK2"));
        // A kept refusal that answered its own ACK would be acknowledged again, without end.
        assert_ne!(key("INVITE", "z9hG4bK1"), key("ACK", "z9hG4bK1"));
    }

    #[test]
    fn a_client_request_is_matched_by_an_unforgeable_branch() {
        let secret = Secret::new([1; 16]);
        let id = CallId(7);
        let found = |branch: &[u8]| {
            let branch = String::from_utf8_lossy(branch);
            let text = format!("SIP/2.0 200 OK\r\nVia: SIP/2.0/UDP p;branch={branch}\r\n\r\n");
            client_request(
                &secret,
                &Message::parse(text.as_bytes(), Framing::Datagram).expect("good SIP"),
            )
        };
        let branch = client_request_branch(&secret, id);
        assert_eq!(found(&branch), Some(id));
        assert_eq!(
            found(&client_request_branch(&Secret::new([2; 16]), id)),
            None
        );
        assert_eq!(found(&branch[..39]), None);
        // It is no call's, and a call's is none.
        assert_eq!(found(&super::branch(&secret, id, &[])), None);
    }

    #[test]
    fn a_callee_is_matched_by_an_unforgeable_tag() {
        let secret = Secret::new([1; 16]);
        let call = CallId(7);
        let is_known = |tag: Tag| {
            let text = format!(
                "BYE sip:us SIP/2.0\r\nTo: <sip:a@a>;tag={}\r\n\r\n",
                String::from_utf8_lossy(&tag)
            );
            is_from_a_callee(
                &secret,
                &Message::parse(text.as_bytes(), Framing::Datagram).expect("good SIP"),
            )
        };
        assert!(is_known(egress_tag(&secret, call, 0)) && is_known(egress_tag(&secret, call, 31)));
        assert!(!is_known(egress_tag(&Secret::new([2; 16]), call, 0)));
        assert!(!is_known(tag(&secret, call, Side::Ingress, &[&[0, 0]])));
        let mut of_another = egress_tag(&secret, call, 0);
        of_another[15] = b'8';
        assert!(!is_known(of_another));
    }

    #[test]
    fn our_branches_and_tags_contain_the_call_id() {
        let secret = Secret::new([1; 16]);
        let call = CallId(0x0102_0304_0506_0708);
        let tag = tag(&secret, call, Side::Egress, &[b"x"]);
        assert_eq!(call_of_tag(&tag), Some((call, Side::Egress)));
        assert!(branch(&secret, call, &[b"x"]).starts_with(b"z9hG4bKb0102030405060708"));
        assert!(client_request_branch(&secret, call).starts_with(b"z9hG4bKr0102030405060708"));
        assert_ne!(
            branch(&secret, call, &[b"x", b"y"]),
            branch(&secret, call, &[b"xy"])
        );
    }
}
