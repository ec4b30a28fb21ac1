//! A complete snapshot of the recording metadata (RFC 7865): the session, its two participants and their streams.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use record::{RecorderLeg, Side};
use sdp::{Direction, Session};

use super::offer::Offer;
use crate::base::profile::CallProfile;
use crate::dialogs::leg::Role;

pub(super) fn snapshot(profile: &CallProfile, offer: &Offer<'_>, recorder: &RecorderLeg) -> String {
    let session_id = offer
        .record
        .session_id
        .as_deref()
        .map(|id| format!("<sipSessionID>{}</sipSessionID>", escaped(id)))
        .unwrap_or_default();
    let user_to_user = offer
        .record
        .user_to_user
        .as_deref()
        .map(|data| extension("userToUser", data))
        .unwrap_or_default();
    let session = id(profile, "session");
    let began = offer.record.began_at.to_rfc3339();
    let participants = Side::BOTH.map(|side| {
        participant(
            profile,
            offer,
            side,
            offer.record.tenant_of(&recorder.party),
        )
    });
    let streams = ["stream 1", "stream 2"].map(|name| id(profile, name));
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\r\n<recording xmlns=\"urn:ietf:params:xml:ns:recording:1\">\
         <datamode>complete</datamode><session session_id=\"{session}\">{session_id}<start-time>{began}</start-time>\
         {user_to_user}</session>"
    );
    for ((id, aor), side) in participants.iter().zip(Side::BOTH) {
        xml += &format!(
            "<participant participant_id=\"{id}\"><nameID aor=\"{}\"/>",
            escaped(aor)
        );
        // The other leg's Call-ID may name a host that this party must not learn.
        if profile
            .party_of(side)
            .is_some_and(|party| *party.name() == recorder.party)
            && let Some(dialog) = offer.dialogs.dialog(side)
        {
            xml += &extension("callId", &dialog.state().call_id);
            xml += &extension("party", &recorder.party);
        }
        xml += "</participant>";
    }
    for (label, stream) in (1..).zip(&streams) {
        xml += &format!(
            "<stream stream_id=\"{stream}\" session_id=\"{session}\"><label>{label}</label></stream>"
        );
    }
    xml += &format!(
        "<sessionrecordingassoc session_id=\"{session}\"><associate-time>{began}</associate-time></sessionrecordingassoc>"
    );
    for (id, _) in &participants {
        xml +=
            &format!("<participantsessionassoc participant_id=\"{id}\" session_id=\"{session}\"/>");
    }
    let [first, second] = &streams;
    for (((id, _), side), (own, other)) in participants
        .iter()
        .zip(Side::BOTH)
        .zip([(first, second), (second, first)])
    {
        // On hold a participant stops sending or receiving (RFC 8068 §3.2.2).
        let direction = direction(offer, side);
        xml += &format!("<participantstreamassoc participant_id=\"{id}\">");
        if direction.sends() {
            xml += &format!("<send>{own}</send>");
        }
        if direction.receives() {
            xml += &format!("<recv>{other}</recv>");
        }
        xml += "</participantstreamassoc>";
    }
    xml + "</recording>"
}

/// The id and the address of record of a side's participant. A transfer brings a new one, and so does the end of a flow.
/// `tenant` is that of the recorder.
fn participant(
    profile: &CallProfile,
    offer: &Offer<'_>,
    side: Side,
    tenant: Option<&trunk::Name>,
) -> (String, String) {
    let leg = offer.dialogs.legs().with_role(Role::of(side));
    let added = profile.added(side).map_or(0, |added| added.number);
    // The user of another owner's leg may be its extension, or the number that it forwards to.
    let is_foreign = tenant.is_some_and(|tenant| {
        profile.reaches_another_owner(tenant)
            && profile
                .party_of(side)
                .and_then(|party| profile.owner_of(party))
                != Some(tenant)
    });
    let names_user = added > 0 || (side == Side::Egress && !is_foreign);
    let remote = match leg {
        Some(leg) if names_user => sip::NameAddr::parse(leg.dialog().state().remote.as_bytes())
            .map(|address| crate::wire::user::named(&address).into_owned()),
        _ => None,
    };
    let is_hidden = side == Side::Ingress && added == 0 && profile.is_withheld();
    let user = remote.unwrap_or_else(|| profile.number(side).to_owned());
    let aor = if user.is_empty() || is_hidden {
        "sip:anonymous@anonymous.invalid".to_owned()
    } else {
        format!("sip:{}@{}", trunk::escaped(&user), profile.context().domain)
    };
    (
        id(profile, &format!("{side:?} {added} {}", leg.is_some())),
        aor,
    )
}

fn direction(offer: &Offer<'_>, side: Side) -> Direction {
    let of = |body: &[u8]| {
        Session::parse(body)
            .ok()
            .and_then(|session| Some(session.audio()?.direction()))
            .unwrap_or(Direction::SendRecv)
    };
    let Some(leg) = offer.media.described(side) else {
        return Direction::SendRecv;
    };
    let theirs = of(&leg.theirs);
    let ours = of(&leg.ours);
    Direction::new(
        theirs.sends() && ours.receives(),
        theirs.receives() && ours.sends(),
    )
}

/// A UUID of version 4 in base64 (RFC 7865 §6.9), the same at every owner of the call.
fn id(profile: &CallProfile, name: &str) -> String {
    let digest =
        profile
            .secret()
            .digest(&[b"metadata", &profile.id().0.to_be_bytes(), name.as_bytes()]);
    BASE64.encode((digest & !(0xF << 76 | 0x3 << 62) | 0x4 << 76 | 0x2 << 62).to_be_bytes())
}

/// An element of our own, in a namespace that the schema of RFC 7865 lets a recorder ignore.
fn extension(name: &str, text: &str) -> String {
    format!(
        "<{name} xmlns=\"urn:banyan:recording:1\">{}</{name}>",
        escaped(text)
    )
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}
