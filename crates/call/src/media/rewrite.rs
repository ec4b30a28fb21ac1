//! Rewrites the SDP of one side for the other side (RFC 3264).

use bytes::Bytes;
use record::Side;
use sdp::{Codecs, Rewrite, RewriteError, Session, Streams};
use smallvec::SmallVec;
use trunk::settings::Settings;

use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::media::digits::{Events, without_events};
use crate::media::security::{SdpRole, is_secured_as};
use crate::media::transcoding::is_listed;
use crate::wire::allowed::{Allowed, Choice};
use crate::wire::reject::{self, LocalResponse};
use crate::wire::sdp_lines::has_fax;

impl Media {
    /// Rewrites the far side's SDP for `to`: our ports, the far side's codecs. An offer is cut to what both parties
    /// allow; an answer is not. SRTP follows the leg's own settings.
    pub fn describe(
        &mut self,
        profile: &CallProfile,
        to: Side,
        body: &Bytes,
        role: SdpRole<'_>,
    ) -> Result<Bytes, LocalResponse> {
        if let SdpRole::Answer(offer) = role {
            self.follow_family(profile, to, offer);
        }
        self.described_as(profile, to, body, (role, true))
    }

    /// An offer of the far side's own codecs, or else of those that the relay can transcode them to.
    pub fn offer_natively(
        &mut self,
        profile: &CallProfile,
        to: Side,
        body: &Bytes,
    ) -> Result<Bytes, LocalResponse> {
        self.described_as(profile, to, body, (SdpRole::Offer, false))
            .or_else(|_| self.describe(profile, to, body, SdpRole::Offer))
    }

    fn described_as(
        &mut self,
        profile: &CallProfile,
        to: Side,
        body: &Bytes,
        how: (SdpRole<'_>, bool),
    ) -> Result<Bytes, LocalResponse> {
        let ours = self.rewrite(profile, to, body, how)?;

        // After a transfer the far side's origin is another, and the peer's session goes on (RFC 3264 §8).
        Ok(if self.is_spliced(profile) {
            self.continued(to, ours)
        } else {
            ours
        })
    }

    fn rewrite(
        &mut self,
        profile: &CallProfile,
        to: Side,
        body: &Bytes,
        (role, may_translate): (SdpRole<'_>, bool),
    ) -> Result<Bytes, LocalResponse> {
        let is_limited =
            || matches!(role, SdpRole::Offer) && !profile.allowed(to, false).is_everything();
        if body.is_empty()
            || (self.ports.is_none() && !is_limited() && !(profile.has_slow_fax() && has_fax(body)))
        {
            return Ok(body.clone()); // Direct media: there is nothing to change.
        }
        let session =
            Session::parse(body).map_err(|error| reject::malformed(format!("SDP: {error}")))?;
        if let Some(body) = self.with_matching_lines(to, &session, role) {
            return self.rewrite(profile, to, &body, (role, may_translate));
        }
        let narrowed = self.narrowed(profile, to, &session, role)?;
        let narrowed = narrowed
            .as_deref()
            .and_then(|body| Session::parse(body).ok());
        match &narrowed {
            Some(narrowed) => {
                self.translate_and_rewrite(profile, to, (body, narrowed), (role, may_translate))
            }
            None => {
                self.translate_and_rewrite(profile, to, (body, &session), (role, may_translate))
            }
        }
    }

    fn translate_and_rewrite(
        &mut self,
        profile: &CallProfile,
        to: Side,
        (body, session): (&Bytes, &Session<'_>),
        (role, may_translate): (SdpRole<'_>, bool),
    ) -> Result<Bytes, LocalResponse> {
        let translated = if may_translate && self.ports.is_some() {
            self.translated(profile, to, session, role)
        } else {
            None
        };
        let parsed = translated
            .as_deref()
            .and_then(|body| Session::parse(body).ok());
        self.is_recoding |=
            parsed.is_some() && matches!(role, SdpRole::Offer) && self.offers().is_some();
        match &parsed {
            Some(translated) => self.rewrite_session(profile, to, (body, translated), (role, true)),
            None => self.rewrite_session(profile, to, (body, session), (role, false)),
        }
    }

    /// `session` is `body`, narrowed or translated where that is needed.
    fn rewrite_session(
        &mut self,
        profile: &CallProfile,
        to: Side,
        (body, session): (&Bytes, &Session<'_>),
        (role, is_translated): (SdpRole<'_>, bool),
    ) -> Result<Bytes, LocalResponse> {
        let allowed = self.allowed(profile, to, session);
        let limited = matches!(role, SdpRole::Offer) && !allowed.is_everything();
        let slow_fax = profile.has_slow_fax() && has_fax(body);
        let mut refused = match role {
            SdpRole::Offer if self.ports.is_some() => {
                self.refused_by(profile, to.other(), session)?
            }
            _ => Streams::default(),
        };
        if limited {
            allowed.refuse_fax(session, &mut refused)?;
        }
        let security = match self.ports {
            Some(_) => self.securities(profile, to, session, role)?,
            None => SmallVec::new(), // Direct media: keys go from end to end.
        };
        let events = match self.ports {
            Some(_) => Events::of(profile, to, session, role, |clock_rate| {
                self.events_sent(to, clock_rate).flatten()
            }),
            None => Events::Keep,
        };
        let is_same = |ours: &Bytes| {
            is_secured_as(ours, &security)
                && events.are_in(session.body(), ours)
                && stands_for(ours, session)
        };
        if let Some(same) = self.described_before(profile, to, body).filter(is_same) {
            return Ok(same);
        }
        let choice = match (limited, events) {
            _ if is_translated => Choice::All,
            (true, _) => allowed.choose(session),
            (false, Events::Remove) => Choice::These(without_events(session)),
            (false, _) => Choice::All,
        };
        if self.ports.is_none() && matches!(choice, Choice::All) && refused.is_empty() && !slow_fax
        {
            return Ok(body.clone());
        }
        let codecs = match &choice {
            Choice::All => Codecs::Keep,
            Choice::These(payloads) => Codecs::Only(payloads),
            Choice::InOrder(list) => Codecs::Prefer(list),
        };
        let directions = self.two_way(
            profile,
            to,
            session.media().iter().map(sdp::Media::direction),
            role,
        );
        let rewrite = Rewrite {
            codecs,
            security: &security,
            refused,
            slow_fax,
            directions: &directions,
            events: events.added(),
            ..Rewrite::default()
        };
        self.write(profile, to, session, rewrite)
    }

    /// The parts of an offer that `to` gets. No codec list refuses an emergency call (I-27): that of the sender does not
    /// apply, and that of the recipient only if a codec remains.
    pub(super) fn allowed<'a>(
        &self,
        profile: &'a CallProfile,
        to: Side,
        offer: &Session<'_>,
    ) -> Allowed<'a> {
        let allowed = profile.allowed(to, self.is_anchored());
        if !profile.is_emergency() {
            return allowed;
        }
        let allowed = allowed.without_sender_list();
        if self.recipient_filter(profile, to).is_some() && allowed.keeps_audio_codec(offer) {
            allowed
        } else {
            allowed.without_lists()
        }
    }

    /// The settings whose `media.codecs` limit the offers to a side. Once an emergency call has sent it an unlisted codec,
    /// there are none: its peer may have no other.
    pub(super) fn recipient_filter<'a>(
        &self,
        profile: &'a CallProfile,
        to: Side,
    ) -> Option<&'a Settings> {
        let settings = profile.settings(to);
        if !profile.is_emergency() {
            return settings;
        }
        let sent = self
            .last_sent(to)
            .and_then(|ours| Session::parse(ours).ok());
        let is_unlisted =
            |codec: sdp::Codec<'_>| codec.is_primary() && !is_listed(settings, codec.name);
        let has_unlisted = sent
            .as_ref()
            .and_then(Session::audio)
            .is_some_and(|audio| audio.codecs().any(is_unlisted));
        if has_unlisted { None } else { settings }
    }

    /// Writes an SDP for a side: with the next version and our ports, where media is anchored.
    pub(super) fn write(
        &mut self,
        profile: &CallProfile,
        to: Side,
        session: &Session<'_>,
        rewrite: Rewrite<'_>,
    ) -> Result<Bytes, LocalResponse> {
        *self.has_written.of_mut(to) = true;
        let version = self.next_version(to);
        let anchor = self.anchor(profile, to);
        let rewrite = Rewrite {
            origin: anchor.map(|_| self.origin(profile, to, version)),
            anchor,
            ..rewrite
        };
        let mut sdp = sip::Buffer::new();
        let written = match session.rewrite_into(&rewrite, &mut sdp) {
            Ok(()) => Ok(self.indicated(to, sdp)),
            Err(RewriteError::NoCommonCodec) => Err(reject::no_common_codec(session)),
            Err(other) => Err(reject::media(format!("media.ports: {other}"))),
        }?;
        if self.was_direct(profile, to) {
            return Ok(self.with_known_origin(to, &written));
        }
        Ok(written)
    }

    /// The far side's SDP with its `m=` lines adjusted, if needed: an answer has no more lines than the offer (RFC 3264
    /// §6), a new offer no fewer than the session had (§8).
    fn with_matching_lines(
        &self,
        to: Side,
        theirs: &Session<'_>,
        role: SdpRole<'_>,
    ) -> Option<Bytes> {
        if !self.is_anchored() {
            return None;
        }
        match role {
            SdpRole::Answer(offer) => {
                // Most answers have no extra lines, which shows without parsing the offer.
                let streams = theirs.media().len();
                if sdp::line_values(offer, b'm').take(streams).count() == streams {
                    return None;
                }
                let offered = Session::parse(offer).ok()?.media().len();
                (theirs.media().len() > offered)
                    .then(|| Bytes::copy_from_slice(theirs.first(offered)))
            }
            SdpRole::Offer => {
                let before = Session::parse(&self.described(to)?.ours).ok()?;
                sdp::continued(theirs, &before).map(Bytes::from)
            }
        }
    }

    /// Reuses our previous SDP if the far side's is unchanged, so that the version stays the same (RFC 3264 §8).
    fn described_before(&self, profile: &CallProfile, to: Side, body: &[u8]) -> Option<Bytes> {
        let (theirs, ours) = match &self.offers {
            None => (
                &self.described(to.other())?.theirs,
                &self.described(to)?.ours,
            ),
            Some(offers) if to == Side::Ingress => {
                let early = offers.early.iter().find(|session| session.callee == body)?;
                (&early.callee, &early.to_caller)
            }
            Some(_) => return None,
        };
        (theirs == body && !ours.is_empty() && !self.is_spliced(profile)).then(|| ours.clone())
    }
}

/// Whether our SDP has the same streams as the far side's; an assumed answer may not.
fn stands_for(ours: &[u8], theirs: &Session<'_>) -> bool {
    let Ok(ours) = Session::parse(ours) else {
        return true;
    };
    ours.media()
        .iter()
        .zip(theirs.media())
        .filter(|(ours, _)| ours.is_active())
        .all(|(ours, theirs)| {
            let has_codec = ours
                .payloads()
                .next()
                .is_none_or(|first| theirs.payloads().any(|payload| payload == first));
            (ours.kind(), ours.direction()) == (theirs.kind(), theirs.direction()) && has_codec
        })
}
