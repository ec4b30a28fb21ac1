//! Connected identity: who has answered, and who is connected after a change (RFC 5876 §4, RFC 3325 §7).

use std::str;

use record::Side;
use sip::{Message, Method, Name, NameAddr, OwnedMessage};
use trunk::settings::{DisplayName, IdentityHeader, OnForeign, Settings};
use trunk::{Caller, Forward, NumberIn, Party, Trunk};

use crate::base::profile::CallProfile;
use crate::wire::address::Addresses;
use crate::wire::header_filter::asks_privacy;
use crate::wire::header_rules;
use crate::wire::user::named;

/// Writes the identity that a message of the other side asserts, as far as the party of `to` may see it.
pub(crate) fn push_lines(
    profile: &CallProfile,
    out: &mut Vec<u8>,
    message: &Message<'_>,
    to: Side,
) {
    let Some(party) = asserted(profile, message, to.other()) else {
        return;
    };
    let usual = Settings::default();
    let is_internal = profile.is_internal(to);
    let Some(settings) = profile.settings(to).or(is_internal.then_some(&usual)) else {
        return;
    };
    let outbound = &settings.outbound;
    if !outbound.connected_identity
        || outbound
            .pai_user
            .as_deref()
            .is_some_and(|user| user != "{caller}")
    {
        return;
    }
    let is_carrier = matches!(profile.party_of(to), Some(Party::Gateway { .. }));
    let presented = settings.identity.present(&party, is_carrier || is_internal);
    // As in an INVITE: a carrier gets no name here, and a trunk gets a carrier's only if it takes that.
    let from_trunk = profile
        .party_of(to.other())
        .is_some_and(|party| party.trunk().is_some());
    let is_named =
        !is_carrier && (from_trunk || settings.identity.display_name == DisplayName::Pass);
    let display = if is_named {
        presented.from_display
    } else {
        None
    };
    let addresses = Addresses::to(Some(settings), &profile.context().domain);
    if let Some(number) = &presented.pai {
        let user = outbound.number(NumberIn::Asserted, number);
        addresses.push_line(out, "P-Asserted-Identity", (display, &user, ""), &[]);
    }
    if let Some(number) = &presented.rpid {
        let role = if message.is_request() {
            ";party=calling"
        } else {
            ";party=called"
        };
        let parameters = [
            role,
            ";screen=yes;privacy=",
            if presented.privacy_id { "full" } else { "off" },
        ];
        let user = outbound.number(NumberIn::Asserted, number);
        addresses.push_line(out, "Remote-Party-ID", (display, &user, ""), &parameters);
    }
    if presented.privacy_id {
        out.extend_from_slice(b"Privacy: id\r\n");
    }
}

/// Notes the identity in a message of a side. Gives the lines for the other side if it has changed.
pub(crate) fn note(profile: &mut CallProfile, message: &Message<'_>, from: Side) -> Vec<u8> {
    let rewritten = header_rules::received(profile.settings(from), message);
    let rewritten = rewritten.as_ref().map(OwnedMessage::view);
    let message = rewritten.as_ref().unwrap_or(message);
    let mut lines = Vec::new();
    if asserted(profile, message, from).is_some_and(|party| profile.note_connected(from, &party)) {
        push_lines(profile, &mut lines, message, from.other());
    }
    lines
}

/// The identity in an INVITE or UPDATE of a side, or in its 18x or 2xx to one, if that side may assert it.
fn asserted(profile: &CallProfile, message: &Message<'_>, from: Side) -> Option<Caller> {
    message
        .get(Name::PAssertedIdentity)
        .or_else(|| message.get(Name::RemotePartyId))?;
    let is_session = matches!(message.cseq().ok()?.1, Method::Invite | Method::Update);
    // The caller does not learn the outside number to which its call was forwarded, and the carrier of that leg keeps
    // the caller ID that it was given.
    if !is_session
        || message.status().is_some_and(|status| status >= 300)
        || profile.is_forwarded_outside()
    {
        return None;
    }
    let usual = trunk::settings::Identity::default();
    let policy = profile
        .settings(from)
        .map(|settings| &settings.identity)
        .or(profile.is_internal(from).then_some(&usual))?;
    let (source, address) = policy
        .accept
        .iter()
        .find_map(|header| Some((*header, address(message, *header)?)))?;
    let number = policy.number(&named(&address)).into_owned();
    let own = profile
        .resources()
        .number(&number)
        .map(|own| own.as_called(&number).to_string());
    let number = Some(own.unwrap_or(number)).filter(|number| !number.is_empty())?;
    let trunk = profile
        .party_of(from)
        .and_then(|party| profile.trunk(party.trunk()?));
    if trunk.is_some_and(|trunk| !may_assert(profile, trunk, &number, from.other())) {
        return None;
    }
    let display = match policy.display_name {
        DisplayName::Pass => String::from_utf8(address.display_text().into_owned())
            .ok()
            .filter(|name| !name.is_empty()),
        DisplayName::Cnam => profile.resources().stored_name(&number).map(str::to_owned),
        DisplayName::None => None,
    };
    let hides = |address: NameAddr<'_>| {
        address
            .params
            .get(b"privacy")
            .is_some_and(|privacy| !privacy.eq_ignore_ascii_case(b"off"))
    };
    let private = asks_privacy(message, &["id", "user", "header"])
        || message
            .address(Name::RemotePartyId)
            .ok()
            .flatten()
            .is_some_and(hides)
        || (from == Side::Ingress && profile.is_withheld());
    Some(Caller {
        number: number.into(),
        display,
        asserted: "".into(),
        source,
        private,
        restricted_to: None,
    })
}

/// The address in a field. Of a SIP and a tel URI (RFC 3325 §9.1), the one with a number.
fn address<'a>(message: &Message<'a>, header: IdentityHeader) -> Option<NameAddr<'a>> {
    let name = match header {
        IdentityHeader::Pai => Name::PAssertedIdentity,
        IdentityHeader::Rpid => Name::RemotePartyId,
        IdentityHeader::From => return None,
    };
    let all = || message.addresses(name).filter_map(Result::ok).take(2);
    all()
        .find(|address| trunk::is_number(&named(address)))
        .or_else(|| all().next())
}

/// Whether a trunk may present a number to the party of a side: as for a caller ID.
fn may_assert(profile: &CallProfile, trunk: &Trunk, number: &str, to: Side) -> bool {
    let resources = profile.resources();
    let other = profile.party_of(to).and_then(Party::trunk);
    trunk.identity.on_foreign == OnForeign::Pass
        || Forward::new(number, "").is_of(resources, trunk)
        || other.is_some_and(|other| resources.is_same_customer(trunk, other))
}
