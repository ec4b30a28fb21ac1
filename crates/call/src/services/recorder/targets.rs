//! Where a recorder's requests go: the order of recorders, their redirects, and a new Contact in the dialog.

use std::cmp::Reverse;

use record::{Flow, RecorderContact, RecorderLeg};
use sip::{Message, Uri};
use trunk::{Hop, Party, RecorderUri, SipTarget, Transport};

use crate::base::profile::CallProfile;
use crate::services::offer::barred;
use crate::wire::next_hop::PeerSource;
use crate::wire::redirect::offered;

/// The party whose settings name the recorder. A trunk and a gateway may have the same name.
pub(super) fn owner(profile: &CallProfile, leg: &RecorderLeg) -> Option<Party> {
    let trunk = Party::Trunk {
        name: leg.party.clone(),
        account: None,
    };
    let gateway = Party::Gateway {
        name: leg.party.clone(),
    };
    [trunk, gateway].into_iter().find(|party| {
        profile
            .settings_of(party)
            .is_some_and(|settings| settings.recording.siprec.contains(&leg.uri))
    })
}

/// How a fallback is placed in the settings, compared with the leg's recorder.
fn place(
    profile: &CallProfile,
    leg: &RecorderLeg,
    fallback: &RecorderUri,
) -> Option<std::cmp::Ordering> {
    let party = owner(profile, leg)?;
    let list = &profile.settings_of(&party)?.recording.siprec;
    let position = |uri: &RecorderUri| list.iter().position(|listed| listed == uri);
    Some(position(fallback)?.cmp(&position(&leg.uri)?))
}

/// Whether no recorder follows but those that were put last for their silence.
pub(in crate::services) fn is_last(profile: &CallProfile, leg: &RecorderLeg) -> bool {
    leg.contacts.len() <= 1
        && leg
            .fallbacks
            .iter()
            .all(|fallback| place(profile, leg, fallback).is_some_and(|order| order.is_lt()))
}

/// Whether a host among `hops` has not responded lately. Only its last transport is noted.
pub(super) fn is_silent(profile: &CallProfile, hops: &[Hop], host: Hop) -> bool {
    hops.iter()
        .any(|hop| hop.address == host.address && profile.context().health.is_silent(*hop))
}

/// Puts the leg's recorder last, unless all others have been. Returns whether it does.
pub(super) fn put_last(profile: &CallProfile, leg: &mut RecorderLeg) -> bool {
    let has_later = leg
        .fallbacks
        .iter()
        .any(|fallback| place(profile, leg, fallback).is_some_and(|order| order.is_gt()));
    if has_later {
        let silent = std::mem::replace(&mut leg.uri, leg.fallbacks.remove(0));
        leg.fallbacks.push(silent);
        leg.contacts.clear();
    }
    has_later
}

/// Replaces the leg's target by the Contacts of its 3xx (RFC 3261 §8.1.3.4). Returns whether there are any to call.
pub(super) fn redirect(
    profile: &CallProfile,
    leg: &mut RecorderLeg,
    response: &Message<'_>,
    flow: Flow,
) -> bool {
    let redirects = leg.contacts.first().map_or(0, |contact| contact.redirects) + 1;
    if !matches!(response.status(), Some(300..=302)) || redirects > REDIRECTS_MAX {
        return false;
    }
    let mut all = offered(response, false);
    all.sort_by_key(|contact| Reverse(contact.q));
    let mut contacts: Vec<RecorderContact> = Vec::new();
    for contact in all {
        let Some(host) = contact.host else { continue };
        let names_transport = contact.uri.to_ascii_lowercase().contains(";transport=");
        let target = SipTarget {
            user: None,
            host,
            port: contact.port,
            transport: names_transport.then_some(contact.transport),
            secure: contact.uri.starts_with("sips:"),
        };
        let is_known = contact.uri == leg.uri.target.uri("")
            || contacts
                .iter()
                .chain(&leg.contacts)
                .any(|known| known.uri == contact.uri);
        let is_ours = target
            .address()
            .is_some_and(|at| profile.context().is_ours(contact.transport, at));
        // Without TLS, the audio would not be encrypted either.
        let is_downgrade = flow.transport == Transport::Tls && contact.transport != Transport::Tls;
        if !is_known && !is_ours && !is_downgrade && contact.uri.len() <= URI_MAX {
            contacts.push(RecorderContact {
                uri: contact.uri,
                target,
                redirects,
            });
        }
    }
    if contacts.is_empty() {
        return false;
    }
    contacts.extend(
        leg.contacts
            .drain(..)
            .skip(1)
            .map(|contact| RecorderContact {
                redirects,
                ..contact
            }),
    );
    contacts.truncate(CONTACTS_MAX);
    leg.contacts = contacts;
    leg.challenges.clear();
    true
}

/// Follows the Contact of a target refresh that has come on `source` (RFC 3261 §12.2). `None` if the dialog stays where it is.
pub(super) fn refresh(
    profile: &CallProfile,
    leg: &mut RecorderLeg,
    message: &Message<'_>,
    source: Flow,
) -> Option<()> {
    let session = leg.session.as_ref()?;
    let contact = offered(message, false).into_iter().next()?;
    let cseq = if message.is_request() {
        Some(message.cseq().ok()?.0)
    } else {
        None
    };
    let is_outdated = cseq.is_some() && cseq <= session.dialog.remote_cseq;
    let is_downgrade =
        session.flow.transport == Transport::Tls && source.transport != Transport::Tls;
    if *contact.uri == *session.dialog.remote_target || is_outdated || is_downgrade {
        return None;
    }
    let context = profile.context();
    let mut flow = session.flow;
    if session.dialog.route_set.is_empty() {
        let uri = Uri::parse(contact.uri.as_bytes()).ok()?;
        flow = PeerSource::of(context, None, source).request(context, &uri, None);
        if barred(profile, leg, flow.remote).is_some() {
            return None;
        }
    }
    let session = leg.session.as_mut()?;
    session.dialog.remote_target = contact.uri.into();
    session.dialog.remote_cseq = session.dialog.remote_cseq.max(cseq);
    // The transport and our address decide the keys and ports of the streams, which must stay.
    if (flow.transport, flow.local) == (session.flow.transport, session.flow.local) {
        session.flow = flow;
    }
    Some(())
}

/// Chooses among the hosts of the name in the dialog's Route or Contact.
pub(super) fn choose(profile: &CallProfile, leg: &RecorderLeg, hops: &[Hop]) -> Option<Hop> {
    let session = leg.session.as_ref()?;
    let mut allowed = hops.to_vec();
    allowed.retain(|hop| barred(profile, leg, hop.address).is_none());
    PeerSource::of(profile.context(), None, session.flow).choose(profile.context(), &allowed)
}

const REDIRECTS_MAX: u8 = 3;
const CONTACTS_MAX: usize = 8;
/// Contacts are stored in the call's record.
const URI_MAX: usize = 512;
