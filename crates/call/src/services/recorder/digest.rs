//! Answers the digest challenges of a recorder, and of a proxy before it (RFC 3261 §22.2, §22.3).

use record::{Flow, RecorderChallenge, RecorderLeg};
use sip::{Framing, Message, Method, Writer};
use trunk::{Account, Gateway, Party, PartyResource, Trunk};

use super::targets::owner;
use crate::base::credentials::end_of_via;
use crate::base::profile::CallProfile;
use crate::wire::challenge::{AccountAt, Used, is_stale, lines, topmost};

/// Stores the challenge in the response to a request on `flow`. `None` if it is not to be answered.
/// `is_final`: a second challenge of fresh credentials means that they are wrong.
pub(super) fn take_challenge(
    profile: &CallProfile,
    leg: &mut RecorderLeg,
    response: &Message<'_>,
    flow: Flow,
    is_final: bool,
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
        if is_final
            && known.since == cseq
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
            (&account, &at),
            &known.challenge,
            (method.as_bytes(), uri),
            used,
        );
    }
    Some(out)
}

/// The account for a recorder. Its owner may have left the call by a transfer, and have been deleted since.
fn account(profile: &CallProfile, leg: &RecorderLeg) -> Option<(Account, AccountAt)> {
    match owner(profile, leg) {
        Some(Party::Trunk { name, .. }) => of_trunk(profile.recording_trunk(&name)?, leg),
        Some(Party::Gateway { name }) => of_gateway(profile.gateway(&name)?, leg),
        None => {
            let deleted = profile.context().calls.deleted_parties(profile.id());
            deleted
                .iter()
                .filter(|party| party.settings().recording.siprec.contains(&leg.uri))
                .find_map(|party| match party {
                    PartyResource::Trunk(trunk) if trunk.name == leg.party => of_trunk(trunk, leg),
                    PartyResource::Gateway(gateway) if gateway.name == leg.party => {
                        of_gateway(gateway, leg)
                    }
                    PartyResource::Trunk(_) | PartyResource::Gateway(_) => None,
                })
        }
    }
}

/// A tenant could guess a password from its digest, so its recorders get only the account that its PBX would get.
fn of_trunk(trunk: &Trunk, leg: &RecorderLeg) -> Option<(Account, AccountAt)> {
    let account = if leg.uri.is_restricted {
        trunk.credentials.as_deref()?
    } else {
        trunk.siprec_credentials.as_deref()?
    };
    let party = Party::Trunk {
        name: trunk.name.clone(),
        account: None,
    };
    Some((account.clone(), AccountAt::first(&party)))
}

fn of_gateway(gateway: &Gateway, leg: &RecorderLeg) -> Option<(Account, AccountAt)> {
    if leg.uri.is_restricted {
        return None;
    }
    let account = gateway.siprec_credentials.as_deref()?;
    let party = Party::Gateway {
        name: gateway.name.clone(),
    };
    Some((account.clone(), AccountAt::first(&party)))
}
