//! Answers the digest challenges of a recorder, and of a proxy before it (RFC 3261 §22.2, §22.3).

use record::{Flow, RecorderChallenge, RecorderLeg};
use sip::{Framing, Message, Method, Writer};
use trunk::{Account, Party};

use super::targets::owner;
use crate::base::credentials::end_of_via;
use crate::base::profile::CallProfile;
use crate::wire::challenge::{AccountAt, Used, is_stale, lines, topmost};

/// Stores the challenge in the response to a request on `flow`. `None` if it is not to be answered.
pub(super) fn take_challenge(
    profile: &CallProfile,
    leg: &mut RecorderLeg,
    response: &Message<'_>,
    flow: Flow,
) -> Option<()> {
    let (header, by_proxy) = lines(response.status()?)?;
    account(profile, leg)?;
    let (cseq, _) = response.cseq().ok()?;
    let mut challenge = topmost(response, header, by_proxy, None)?;
    challenge.host = Some((flow.transport, flow.remote));
    let mut since = cseq.checked_add(1)?;
    if let Some(known) = leg
        .challenges
        .iter()
        .find(|known| known.challenge.by_proxy == by_proxy)
    {
        // A fresh nonce is refused only for a wrong password (RFC 7616 §3.3).
        if known.since == cseq
            && known.challenge.host == challenge.host
            && !is_stale(response, header)
        {
            return None;
        }
        if known.challenge.nonce == challenge.nonce {
            since = known.since;
        }
    }
    leg.challenges
        .retain(|known| known.challenge.by_proxy != by_proxy);
    leg.challenges.push(RecorderChallenge { challenge, since });
    Some(())
}

/// A request with the answers to the leg's challenges.
pub(super) fn with_credentials(
    profile: &CallProfile,
    leg: &RecorderLeg,
    mut request: Vec<u8>,
) -> Vec<u8> {
    if !leg.challenges.is_empty()
        && let Some(credentials) = credentials(profile, leg, &request)
        && let Some(at) = end_of_via(&request)
    {
        request.splice(at..at, credentials);
    }
    request
}

fn credentials(profile: &CallProfile, leg: &RecorderLeg, request: &[u8]) -> Option<Vec<u8>> {
    let (account, at) = account(profile, leg)?;
    let request = Message::parse(request, Framing::Datagram).ok()?;
    let (cseq, method) = request.cseq().ok()?;
    // An ACK has the credentials of its INVITE (RFC 3261 §13.2.2.4).
    let method = if method == Method::Ack {
        Method::Invite
    } else {
        method
    };
    let first_uri = leg.request_uri();
    let uri = match &leg.session {
        Some(session) if session.dialog.invite_cseq != cseq => request.uri()?,
        _ => first_uri.as_bytes(),
    };
    let mut out = Vec::new();
    for known in &leg.challenges {
        let used = Used {
            number: cseq,
            count: cseq.saturating_sub(known.since).saturating_add(1),
        };
        profile.push_digest(
            &mut Writer::lines(&mut out),
            (account, &at),
            &known.challenge,
            (method.as_bytes(), uri),
            used,
        );
    }
    Some(out)
}

/// A tenant could guess a password from its digest, so its recorders get only the account that its PBX would get.
fn account<'a>(profile: &'a CallProfile, leg: &RecorderLeg) -> Option<(&'a Account, AccountAt)> {
    let party = owner(profile, leg)?;
    let account = match (&party, leg.uri.is_restricted) {
        (Party::Trunk { name, .. }, false) => &profile.trunk(name)?.siprec_credentials,
        (Party::Trunk { name, .. }, true) => &profile.trunk(name)?.credentials,
        (Party::Gateway { name }, false) => &profile.gateway(name)?.siprec_credentials,
        (Party::Gateway { .. }, true) => return None,
    };
    Some((account.as_deref()?, AccountAt::first(&party)))
}
