//! The dialog state machine: creation (RFC 3261 §12.1), timers and termination.

use std::time::Duration;

use bytes::Bytes;
use machine::museum::planted;
use machine::{Instant, Timers};
use serde::{Deserialize, Serialize};
use sip::{Message, Method, Name};
use smallvec::SmallVec;

use crate::offer::{Invite, Meaning, Offer, OfferMethod};
use crate::state::{Peer, Provisionals, Text};
use crate::{
    DialogState, LocalCseq, MIN_SE_S, NeedsReservation, PeerError, Refresher, Reject, Role,
    Session, SessionHeaders, SessionPolicy, SessionRequest, fields,
};

/// Settings that come from configuration and are therefore not part of the saved state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The estimate of a round trip (RFC 3261 §17.1.1.1), for reliable provisional responses.
    pub t1: Duration,
    /// Our session timer policy.
    pub session: SessionPolicy,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            t1: Duration::from_millis(500),
            session: SessionPolicy::default(),
        }
    }
}

/// An INVITE that we sent, from which its responses create dialogs.
#[derive(Clone, Copy, Debug)]
pub struct InviteSent<'a> {
    /// Its Call-ID.
    pub call_id: &'a str,
    /// Its From tag.
    pub local_tag: &'a str,
    /// Its From without the tag.
    pub local: &'a str,
    /// Its To.
    pub remote: &'a str,
    /// Its Request-URI: the target, if the peer gives no Contact.
    pub request_uri: &'a str,
    /// Its CSeq.
    pub cseq: u32,
    /// The numbers for further requests, beginning above `cseq`.
    pub numbers: LocalCseq,
    /// Whether it went to a SIPS URI.
    pub secure: bool,
    /// Whether it carried an offer.
    pub offered: bool,
    /// The session timer that it asked for.
    pub session: Option<SessionRequest>,
}

/// Actions for the owner, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Retransmit this reliable provisional response to the peer (RFC 3262 §3).
    Send(Bytes),
    /// No PRACK for 64·T1: the INVITE is refused with 5xx (RFC 3262 §3).
    NoPrack,
    /// Send a session refresh (RFC 4028 §7.4).
    Refresh(RefreshBy),
    /// No refresh in time: send BYE (RFC 4028 §10).
    SessionExpired,
    /// The wait after a 491 is over: the owner's request may be tried again (RFC 3261 §14.1). A refresh of ours is
    /// asked for by `Refresh` instead.
    Retry,
}

/// The request that refreshes a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefreshBy {
    /// UPDATE without an offer, where the peer allows it (RFC 4028 §7.4).
    Update,
    /// Re-INVITE with the current SDP.
    Invite,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    Refresh,
    Expiry,
    Glare,
    Provisional,
    NoPrack,
}

/// A reliable provisional response of ours without its PRACK.
#[derive(Clone, Debug)]
pub(crate) struct Unacknowledged {
    pub(crate) message: Bytes,
    pub(crate) interval: Duration,
    pub(crate) has_sdp: bool,
}

/// A running dialog. Its [`DialogState`] survives a takeover; the rest is local to this node.
///
/// Requests and responses go through [`receive_request`](Dialog::receive_request),
/// [`responded`](Dialog::responded), [`sent_request`](Dialog::sent_request) and
/// [`receive_response`](Dialog::receive_response); timers as in every machine.
#[derive(Clone, Debug)]
pub struct Dialog {
    pub(crate) state: DialogState,
    pub(crate) settings: Settings,
    /// Our INVITE without a final response.
    pub(crate) ours: Option<Invite>,
    /// The peer's INVITE without a final response.
    pub(crate) theirs: Option<Invite>,
    /// The CSeq of our UPDATE without a final response.
    pub(crate) update_ours: Option<u32>,
    /// The CSeq of the peer's UPDATE without a final response.
    pub(crate) update_theirs: Option<u32>,
    pub(crate) offer: Offer,
    /// The CSeq of the peer's INVITE whose 2xx has no ACK.
    pub(crate) ack_awaited: Option<u32>,
    /// The CSeq of the INVITE that our last reliable provisional answered.
    pub(crate) reliable_cseq: u32,
    /// The last CSeq that this node has taken; 0 before the first.
    last_cseq: u32,
    pub(crate) unacknowledged: Option<Unacknowledged>,
    /// The Contact of the peer's request; it becomes the remote target with our 2xx.
    pub(crate) target_offered: Option<Text>,
    /// The session timer for our 2xx to the peer's request.
    pub(crate) session_offered: Option<Session>,
    /// The session timer that our request asked for.
    pub(crate) session_requested: Option<SessionRequest>,
    /// Whether a 422 was already followed in this dialog.
    pub(crate) min_se_followed: bool,
    /// When the session ends unless refreshed.
    pub(crate) session_ends: Option<Instant>,
    pub(crate) ended: bool,
    /// The peer has indicated that it does not support UPDATE.
    pub(crate) no_update: bool,
    pub(crate) timers: Timers<Timer>,
    pub(crate) outputs: SmallVec<[Output; 1]>,
}

impl Dialog {
    /// The dialog that the peer's INVITE opens, under our To tag (RFC 3261 §12.1.1). `first_cseq` numbers our
    /// first request in it; `has_sdp`: the INVITE carries an offer. A session interval below our minimum is refused.
    pub fn from_invite(
        invite: &Message<'_>,
        local_tag: &str,
        first_cseq: u32,
        has_sdp: bool,
        settings: Settings,
    ) -> Result<Dialog, Reject> {
        let (cseq, _) = invite.cseq().map_err(PeerError::from)?;
        let from = fields::party(invite, Name::From)?;
        let to = fields::party(invite, Name::To)?;
        let target = fields::contact(invite)?;
        let headers = SessionHeaders::of(invite)?;
        let session = settings.session.answer(&headers)?;
        let mut peer = Peer::default();
        fields::update_capabilities(&mut peer, invite);
        // Some callers give no Contact; their From is the best guess, and better than no call.
        let target = target.unwrap_or_else(|| fields::request_uri(from.uri));
        let [call_id, local_tag, remote_tag, local, remote, remote_target] = fields::shared([
            &[fields::call_id(invite)?],
            &[local_tag],
            &[from.tag],
            &to.address(),
            &from.address(),
            &[&target],
        ]);
        let state = DialogState {
            role: Role::Uas,
            confirmed: false,
            secure: invite.uri().is_some_and(is_sips),
            call_id,
            local_tag,
            remote_tag,
            local,
            remote,
            remote_target,
            route_set: fields::record_route(invite)?.into_boxed_slice(),
            cseq: LocalCseq::starting_at(first_cseq),
            remote_cseq: Some(cseq),
            invite_cseq: cseq,
            invite_offered: has_sdp,
            invite_exchanged: false,
            provisional: Provisionals::default(),
            session: None,
            min_se_s: headers.min_se_s.unwrap_or(MIN_SE_S),
            peer,
        };
        let mut dialog = Dialog::with_state(state, settings);
        dialog.session_offered = session;
        dialog.no_update = invite.get(Name::Allow).is_some() && !dialog.state.peer.update;
        Ok(dialog)
    }

    /// The dialog that the peer's second INVITE opens in place of this one. Our tag stays, and our CSeqs go on.
    pub fn reopened(&self, invite: &Message<'_>, has_sdp: bool) -> Result<Dialog, Reject> {
        let tag = &self.state.local_tag;
        let mut dialog = Dialog::from_invite(invite, tag, 1, has_sdp, self.settings)?;
        dialog.state.cseq = self.state.cseq;
        dialog.last_cseq = self.last_cseq;
        Ok(dialog)
    }

    /// The early dialog that another answer to the same INVITE of the peer's opens, under a To tag of its own
    /// (RFC 3261 §12.1: one INVITE, many early dialogs).
    pub fn sibling(&self, local_tag: &str) -> Dialog {
        let mut sibling = self.clone();
        sibling.state.local_tag = local_tag.into();
        sibling
    }

    /// The dialog that a response to our INVITE opens (RFC 3261 §12.1.2). Follow with
    /// [`receive_response`](Dialog::receive_response) of the same response; [`Forks`](crate::Forks) does both.
    pub fn from_response(
        invite: &InviteSent<'_>,
        response: &Message<'_>,
        settings: Settings,
    ) -> Result<Dialog, PeerError> {
        let to = fields::party(response, Name::To)?;
        if to.tag.is_empty() && response.status().is_none_or(|status| status < 200) {
            return Err(PeerError::NoToTag);
        }
        let target = fields::contact(response)?;
        let [call_id, local_tag, remote_tag, local, remote, remote_target] = fields::shared([
            &[invite.call_id],
            &[invite.local_tag],
            &[to.tag],
            &[invite.local],
            &[invite.remote],
            &[target.as_deref().unwrap_or(invite.request_uri)],
        ]);
        let state = DialogState {
            role: Role::Uac,
            confirmed: false,
            secure: invite.secure,
            call_id,
            local_tag,
            remote_tag,
            local,
            remote,
            remote_target,
            route_set: fields::record_route(response)?.into_iter().rev().collect(),
            cseq: invite.numbers,
            remote_cseq: None,
            invite_cseq: invite.cseq,
            invite_offered: invite.offered,
            invite_exchanged: false,
            provisional: Provisionals::default(),
            session: None,
            min_se_s: invite.session.map_or(MIN_SE_S, |session| session.min_se_s),
            peer: Peer::default(),
        };
        let mut dialog = Dialog::with_state(state, settings);
        dialog.session_requested = invite.session;
        Ok(dialog)
    }

    /// The dialog at a successor. `session_left`: how much of the session's interval is left by its recorded
    /// deadline. An overdue refresh of the peer's has 32 s of grace; ours goes out at once.
    pub fn restore(
        now: Instant,
        mut state: DialogState,
        settings: Settings,
        session_left: Option<Duration>,
    ) -> Dialog {
        state.cseq = state.cseq.for_successor();
        if planted("cseq-reused") {
            state.cseq = LocalCseq::starting_at(1 + u32::from(state.role == Role::Uac));
        }
        if planted("tags-swapped") && state.role == Role::Uas {
            std::mem::swap(&mut state.local_tag, &mut state.remote_tag);
        }
        if planted("routes-reversed") && state.role == Role::Uas {
            state.route_set.reverse();
        }
        let mut dialog = Dialog::with_state(state, settings);
        // Our INVITE is still open, and its 2xx starts the session timer that it has asked for (RFC 4028 §7.2).
        if dialog.ours.is_some() {
            dialog.session_requested = dialog.session_request();
        }
        if planted("ringing-session-timer-forgotten") {
            dialog.session_requested = None;
        }
        if let Some(session) = dialog.state.session {
            let left = session_left
                .unwrap_or(session.interval())
                .min(session.interval());
            let elapsed = session.interval() - left;
            if session.refresher == Refresher::Us {
                dialog.timers.set(
                    Timer::Refresh,
                    now + session.refresh_after().saturating_sub(elapsed),
                );
            }
            let expires = session
                .expires_after()
                .saturating_sub(elapsed)
                .max(TAKEOVER_GRACE);
            dialog.timers.set(Timer::Expiry, now + expires);
            dialog.session_ends = Some(now + left);
        }
        dialog.assert_invariants();
        dialog
    }

    /// A dialog with this state; an early one has its INVITE in progress.
    fn with_state(state: DialogState, settings: Settings) -> Dialog {
        let invite = Invite {
            cseq: state.invite_cseq,
            offered: state.invite_offered,
            exchanged: state.invite_exchanged,
        };
        let pending = (!state.confirmed).then_some(invite);
        let mut offer = Offer::default();
        if !state.confirmed && state.invite_offered && !state.invite_exchanged {
            offer.made(state.role == Role::Uac, OfferMethod::Invite);
        }
        Dialog {
            ours: if state.role == Role::Uac {
                pending
            } else {
                None
            },
            theirs: if state.role == Role::Uas {
                pending
            } else {
                None
            },
            reliable_cseq: state.invite_cseq,
            last_cseq: 0,
            state,
            settings,
            update_ours: None,
            update_theirs: None,
            offer,
            ack_awaited: None,
            unacknowledged: None,
            target_offered: None,
            session_offered: None,
            session_requested: None,
            min_se_followed: false,
            session_ends: None,
            ended: false,
            no_update: false,
            timers: Timers::default(),
            outputs: SmallVec::new(),
        }
    }

    /// The offer/answer role of SDP in this message from the peer. Call before handling the message.
    pub fn meaning(&self, message: &Message<'_>) -> Meaning {
        let Ok((cseq, method)) = message.cseq() else {
            return Meaning::Repeated;
        };
        match (method, message.status()) {
            (Method::Invite | Method::Update, None) => Meaning::Offer,
            (Method::Prack | Method::Ack, None) if self.offer.ours() => Meaning::Answer,
            (Method::Prack, None) => Meaning::Offer,
            (Method::Invite, Some(status)) => {
                let reliable = status >= 200 || message.has_token(Name::Require, b"100rel");
                let invite = self.ours.filter(|invite| invite.cseq == cseq);
                invite.map_or(Meaning::Repeated, |invite| invite.meaning(reliable))
            }
            (Method::Update | Method::Prack, Some(200..300)) => Meaning::Answer,
            // No other message takes part (RFC 6337 §2.2).
            _ => Meaning::Repeated,
        }
    }

    /// Whether the peer has offered and waits for our answer.
    pub fn owes_answer(&self) -> bool {
        self.offer.theirs()
    }

    /// Whether a reliable response to the INVITE that makes this dialog has answered it, or offered where it did not.
    pub fn has_exchanged(&self) -> bool {
        self.state.invite_exchanged
    }

    /// Whether UPDATE may be sent: the peer has not ruled it out. A missing Allow rules out nothing (RFC 3261 §20.5).
    pub fn takes_update(&self) -> bool {
        !self.no_update
    }

    /// Updates the peer's capabilities from a message.
    pub(crate) fn learn_capabilities(&mut self, message: &Message<'_>) {
        fields::update_capabilities(&mut self.state.peer, message);
        if message.get(Name::Allow).is_some() {
            self.no_update = !self.state.peer.update;
        }
    }

    /// The state that must survive a takeover.
    pub fn state(&self) -> &DialogState {
        &self.state
    }

    /// Sends the dialog's requests through an outbound proxy if no proxy has recorded a route (RFC 3261 §8.1.2).
    pub fn set_default_route(&mut self, route: &str) {
        if self.state.route_set.is_empty() {
            self.state.route_set = Box::new([route.into()]);
        }
    }

    /// The session's expiry unless it is refreshed; a successor needs it to compute `session_left`.
    pub fn session_ends(&self) -> Option<Instant> {
        self.session_ends
    }

    /// Whether BYE went one way or the other, or the INVITE was refused.
    pub fn is_ended(&self) -> bool {
        self.ended
    }

    /// The next CSeq of ours, or what must be recorded before there is one.
    pub fn take_cseq(&mut self) -> Result<u32, NeedsReservation> {
        self.last_cseq = self.state.cseq.take()?;
        Ok(self.last_cseq)
    }

    /// Whether this node has taken a higher CSeq, so that a request with this one would be out of order.
    pub fn is_overtaken(&self, cseq: u32) -> bool {
        cseq < self.last_cseq
    }

    /// Numbers up to `reserved_to` are recorded.
    pub fn reserve_cseq(&mut self, reserved_to: u32) {
        self.state.cseq.reserve(reserved_to);
    }

    /// Numbers up to `last` are not used any more.
    pub fn skip_cseq_past(&mut self, last: u32) {
        self.state.cseq.skip_past(last);
    }

    /// Ends the dialog without a message: nothing more is expected, and no timer fires.
    pub fn end(&mut self) {
        self.ended = true;
        self.session_ends = None;
        self.unacknowledged = None;
        self.timers.clear_all();
    }

    /// Fires every timer that is due.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(timer) = self.timers.expired(now) {
            match timer {
                Timer::Refresh if self.is_idle() => {
                    self.outputs.push(Output::Refresh(self.refresh_by()))
                }
                // Another request of either side is in progress and may itself be the refresh.
                Timer::Refresh => self.timers.set(Timer::Refresh, now + REFRESH_POSTPONED),
                Timer::Expiry => {
                    self.timers.clear(Timer::Refresh);
                    self.session_ends = None;
                    self.outputs.push(Output::SessionExpired);
                }
                Timer::Glare => self.outputs.push(Output::Retry),
                Timer::Provisional => self.resend_provisional(now),
                Timer::NoPrack => {
                    self.stop_provisional();
                    self.outputs.push(Output::NoPrack);
                }
            }
        }
        self.assert_invariants();
    }

    /// The next thing to do; `None` when there is nothing left.
    pub fn poll_output(&mut self) -> Option<Output> {
        if self.outputs.is_empty() {
            None
        } else {
            Some(self.outputs.remove(0))
        }
    }

    /// The next deadline for `handle_timeout`.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// The method that refreshes this dialog's session.
    pub fn refresh_by(&self) -> RefreshBy {
        if self.state.peer.update {
            self.settings.session.refresh_by
        } else {
            RefreshBy::Invite
        }
    }

    /// Writes Session-Expires and Min-SE of a re-INVITE or UPDATE of ours (RFC 4028 §7.4); nothing where no
    /// session timer is wanted.
    pub fn write_session_request(&self, out: &mut Vec<u8>) {
        if let Some(request) = self.session_request() {
            // §7.4: the refresher stays the same, expressed relative to this transaction.
            request.write(out, self.state.session.map(|session| session.param(true)));
        }
    }

    /// Writes the Session-Expires and Require of our 2xx to the peer's INVITE or UPDATE (RFC 4028 §9), before
    /// or after [`responded`](Dialog::responded). An UPDATE before the first 2xx refreshes nothing yet.
    pub fn write_session_answer(&self, out: &mut Vec<u8>) {
        if !self.state.confirmed && self.update_theirs.is_some() {
            return;
        }
        if let Some(session) = self.session_offered {
            session.write_answer(out, self.state.peer.timer);
        }
    }

    /// Lets [`Dialog::write_session_answer`] repeat the committed session timer, for a 2xx that a predecessor has decided.
    pub const fn repeat_session_answer(&mut self) {
        self.session_offered = self.state.session;
    }

    pub(crate) fn session_request(&self) -> Option<SessionRequest> {
        let mut request = self.settings.session.request()?;
        request.min_se_s = request.min_se_s.max(self.state.min_se_s);
        request.interval_s = self
            .state
            .session
            .map_or(request.interval_s, |session| session.interval_s)
            .max(request.min_se_s);
        Some(request)
    }

    /// A refresh succeeded, or the session began: it counts from now.
    pub(crate) fn start_session(&mut self, now: Instant, session: Option<Session>) {
        self.state.session = session;
        self.timers.clear(Timer::Refresh);
        self.timers.clear(Timer::Expiry);
        // A 2xx may cross a BYE: it is acknowledged, but the session is over.
        let session = if self.ended { None } else { session };
        self.session_ends = session.map(|session| now + session.interval());
        if let Some(session) = session {
            if session.refresher == Refresher::Us {
                self.timers
                    .set(Timer::Refresh, now + session.refresh_after());
            }
            self.timers
                .set(Timer::Expiry, now + session.expires_after());
        }
    }

    /// Whether no INVITE and no UPDATE of either side is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.ours.is_none()
            && self.theirs.is_none()
            && self.update_ours.is_none()
            && self.update_theirs.is_none()
            && self.ack_awaited.is_none()
    }

    /// Keeps in the state how far the first INVITE's offer and answer are.
    pub(crate) fn note_exchange(&mut self) {
        if !self.state.confirmed
            && let Some(invite) = self.ours.or(self.theirs)
        {
            self.state.invite_exchanged = invite.exchanged;
        }
    }

    /// Asserts that the timers agree with the state. It holds after every input.
    pub(crate) fn assert_invariants(&self) {
        let runs = |timer| self.timers.get(timer).is_some();
        assert!(
            !self.ended || self.timers.is_empty(),
            "an ended dialog has no timers"
        );
        assert_eq!(
            runs(Timer::Expiry),
            self.session_ends.is_some(),
            "a running session has an expiry"
        );
        if runs(Timer::Refresh) {
            assert!(runs(Timer::Expiry), "only a running session is refreshed");
            let refresher = self.state.session.map(|session| session.refresher);
            assert_eq!(
                refresher,
                Some(Refresher::Us),
                "only the refresher refreshes"
            );
        }
        for timer in [Timer::Provisional, Timer::NoPrack] {
            assert_eq!(
                runs(timer),
                self.awaits_prack(),
                "{timer:?} runs while a PRACK is awaited"
            );
        }
    }
}

fn is_sips(uri: &[u8]) -> bool {
    uri.get(..5)
        .is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"sips:"))
}

/// Time allowed for the peer's refresh after a takeover: it may have been sent to the dead node.
const TAKEOVER_GRACE: Duration = Duration::from_secs(32);

const REFRESH_POSTPONED: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::{Answered, Received, SessionMode};

    const TIMED: &str = "Supported: timer\r\nSession-Expires: 1800;refresher=uas\r\n";

    #[test]
    fn a_uas_dialog_is_created_from_the_invite() {
        // RFC 3261 §12.1.1.
        let dialog = uas_early(
            "Record-Route: <sip:p1;lr>, <sip:p2;lr>\r\n",
            Settings::default(),
        );
        let state = dialog.state();
        assert_eq!(
            (&*state.call_id, &*state.local_tag, &*state.remote_tag),
            ("c1@a", "b1", "a1")
        );
        assert_eq!(
            (&*state.local, &*state.remote),
            (
                "Bob <sip:bob@us.example>",
                "\"Alice\" <sip:alice@a.example>"
            )
        );
        assert_eq!(&*state.remote_target, "sip:alice@192.0.2.1:5070");
        assert_eq!(*state.route_set, ["<sip:p1;lr>", "<sip:p2;lr>"]);
        assert_eq!(
            (state.remote_cseq, state.invite_cseq, state.role),
            (Some(7), 7, Role::Uas)
        );
        assert!(!state.confirmed && !state.secure);
    }

    #[test]
    fn a_uac_dialog_is_created_from_the_response() {
        // RFC 3261 §12.1.2: the route set in reverse; no remote CSeq yet.
        let routes = "Record-Route: <sip:p2;lr>, <sip:p1;lr>\r\n";
        let mut dialog = uac_by(180, routes, false, Settings::default());
        let state = dialog.state().clone();
        assert_eq!(
            (&*state.local_tag, &*state.remote_tag, state.remote_cseq),
            ("u1", "b9", None)
        );
        assert_eq!(
            (&*state.local, &*state.remote),
            ("<sip:us@us.example>", "<sip:bob@b.example>")
        );
        assert_eq!(*state.route_set, ["<sip:p1;lr>", "<sip:p2;lr>"]);
        assert!(!state.confirmed);
        assert_eq!(dialog.take_cseq(), Ok(11));
    }

    #[test]
    fn the_2xx_decides_route_set_and_target_of_an_early_dialog() {
        // RFC 3261 §13.2.2.4, §12.2.1.2.
        let mut dialog = uac_by(
            180,
            "Record-Route: <sip:p1;lr>\r\n",
            false,
            Settings::default(),
        );
        let extra = "Contact: <sip:bob@192.0.2.77>\r\nRecord-Route: <sip:p9;lr>\r\n";
        assert_eq!(
            answer(&mut dialog, at(3), 200, "INVITE", 10, extra),
            Ok(Answered::Success)
        );
        assert_eq!(*dialog.state().route_set, ["<sip:p9;lr>"]);
        assert_eq!(&*dialog.state().remote_target, "sip:bob@192.0.2.77");
        assert!(dialog.state().confirmed);
        // A re-INVITE changes the target, never the route set (§12.2).
        dialog.sent_request(sip::Method::Invite, 11, true);
        let extra = "Contact: <sip:bob@192.0.2.78>\r\nRecord-Route: <sip:p5;lr>\r\n";
        assert_eq!(
            answer(&mut dialog, at(4), 200, "INVITE", 11, extra),
            Ok(Answered::Success)
        );
        assert_eq!(*dialog.state().route_set, ["<sip:p9;lr>"]);
        assert_eq!(&*dialog.state().remote_target, "sip:bob@192.0.2.78");
    }

    #[test]
    fn a_sips_request_makes_a_secure_dialog() {
        // RFC 3261 §12.1.1.
        let text = invite("").replace("INVITE sip:bob@", "INVITE sips:bob@");
        let dialog = Dialog::from_invite(&parse(&text), "b1", 1, true, Settings::default())
            .expect("a dialog");
        assert!(dialog.state().secure);
        assert_eq!(
            &*dialog.state().remote_target,
            "sip:alice@a.example",
            "no Contact: From is the best guess"
        );
    }

    #[test]
    fn a_message_that_cannot_create_a_dialog_is_rejected() {
        let settings = Settings::default();
        let star = invite("Contact: *\r\n");
        let refused = Dialog::from_invite(&parse(&star), "b1", 1, true, settings).map(|_| ());
        assert_eq!(refused, Err(Reject::Malformed(PeerError::Contact)));
        assert_eq!(refused.map_err(|r| r.status()), Err(400));
        let small = invite("Supported: timer\r\nSession-Expires: 60\r\n");
        let refused = Dialog::from_invite(&parse(&small), "b1", 1, true, settings).map(|_| ());
        assert_eq!(refused, Err(Reject::IntervalTooSmall { min_se_s: 90 }));
        // RFC 3261 §12.1.2: without a To tag a provisional opens no dialog.
        let tagless = response(180, "", "INVITE", 10, "");
        let refused =
            Dialog::from_response(&sent(&settings), &parse(&tagless), settings).map(|_| ());
        assert_eq!(refused, Err(PeerError::NoToTag));
    }

    #[test]
    fn an_early_dialog_ends_with_the_refusal_of_its_invite() {
        // RFC 3261 §12.3.
        let mut callee = uas_early("", Settings::default());
        callee.responded(at(1), sip::Method::Invite, 486, false);
        assert!(callee.is_ended());
        let mut caller = uac_by(180, "", false, Settings::default());
        assert_eq!(
            answer(&mut caller, at(1), 486, "INVITE", 10, ""),
            Ok(Answered::Refused)
        );
        assert!(caller.is_ended());
    }

    #[test]
    fn siblings_differ_in_our_tag_only() {
        // RFC 3261 §12.1: each To tag of ours is a dialog of its own.
        let mut first = uas_early("", Settings::default());
        let mut second = first.sibling("b2");
        second.responded(at(0), sip::Method::Invite, 200, true);
        assert_eq!(
            peer_request(&mut second, "ACK", 7, "", false),
            Ok(Received::Ack { awaited: true })
        );
        assert_eq!(
            (&*second.state().local_tag, second.state().confirmed),
            ("b2", true)
        );
        assert!(!first.state().confirmed);
        assert_eq!(
            peer_request(&mut first, "PRACK", 8, "RAck: 1 7 INVITE\r\n", false),
            Err(Reject::NoSuchProvisional)
        );
    }

    #[test]
    fn we_refresh_at_half_by_update_where_the_peer_allows_it() {
        // RFC 4028 §7.4, §10: half of 1800; end 32 s before 1800.
        let mut dialog = uas(&format!("{TIMED}Allow: INVITE, ACK, BYE, UPDATE\r\n"));
        assert_eq!(dialog.session_ends(), Some(at(1800)));
        let expected = [
            (900_000, Output::Refresh(RefreshBy::Update)),
            (1_768_000, Output::SessionExpired),
        ];
        assert_eq!(run(&mut dialog, at(10_000)), expected);
        assert_eq!(dialog.poll_timeout(), None);
    }

    #[test]
    fn we_refresh_by_invite_where_the_peer_has_no_update() {
        let mut dialog = uas(TIMED);
        assert_eq!(
            run(&mut dialog, at(901)),
            [(900_000, Output::Refresh(RefreshBy::Invite))]
        );
    }

    #[test]
    fn a_configured_refresh_by_invite_survives_a_takeover() {
        let allows = format!("{TIMED}Allow: INVITE, ACK, BYE, UPDATE\r\n");
        let policy = |refresh_by| {
            session(SessionPolicy {
                refresh_by,
                ..SessionPolicy::default()
            })
        };
        for by in [RefreshBy::Invite, RefreshBy::Update] {
            let state = uas(&allows).state().clone();
            let mut successor = Dialog::restore(at(0), state, policy(by), None);
            assert_eq!(
                run(&mut successor, at(901)),
                [(900_000, Output::Refresh(by))]
            );
        }
    }

    #[test]
    fn a_refresh_of_ours_moves_refresh_and_end() {
        let mut dialog = uas(&format!("{TIMED}Allow: UPDATE\r\n"));
        run(&mut dialog, at(900));
        dialog.sent_request(sip::Method::Update, 1, false);
        let extra = "Session-Expires: 600;refresher=uac\r\n";
        assert_eq!(
            answer(&mut dialog, at(901), 200, "UPDATE", 1, extra),
            Ok(Answered::Success)
        );
        assert_eq!(dialog.session_ends(), Some(at(1501)));
        let expected = [
            (1_201_000, Output::Refresh(RefreshBy::Update)),
            (1_469_000, Output::SessionExpired),
        ];
        assert_eq!(run(&mut dialog, at(10_000)), expected);
    }

    #[test]
    fn a_peer_that_refreshes_keeps_the_session_and_one_that_stops_loses_it() {
        // RFC 4028 §10: min(32, 90/3) = 30 s before the end.
        let mut dialog = uas("Supported: timer\r\nSession-Expires: 90;refresher=uac\r\n");
        for second in [40, 80, 120] {
            assert_eq!(run(&mut dialog, at(second)), []);
            let extra = "Supported: timer\r\nSession-Expires: 90;refresher=uac\r\n";
            let cseq = 10 + u32::try_from(second).expect("small");
            assert_eq!(
                peer_request(&mut dialog, "UPDATE", cseq, extra, false),
                Ok(Received::Update { repeated: false })
            );
            dialog.responded(at(second), sip::Method::Update, 200, false);
        }
        assert_eq!(
            run(&mut dialog, at(1000)),
            [(180_000, Output::SessionExpired)]
        );
    }

    #[test]
    fn roles_survive_in_the_headers_of_a_refresh() {
        // RFC 4028 §7.4: "uac" and "uas" are of the transaction; I-17: the refresher survives a takeover.
        let dialog = uas("Supported: timer\r\nSession-Expires: 600;refresher=uac\r\n");
        assert_eq!(
            dialog.state().session,
            Some(Session {
                interval_s: 600,
                refresher: Refresher::Peer
            })
        );
        let mut out = Vec::new();
        dialog.write_session_request(&mut out);
        assert_eq!(out, b"Session-Expires: 600;refresher=uas\r\n");
        let successor = Dialog::restore(at(0), dialog.state().clone(), Settings::default(), None);
        out.clear();
        successor.write_session_request(&mut out);
        assert_eq!(out, b"Session-Expires: 600;refresher=uas\r\n");
    }

    #[test]
    fn the_answer_to_the_first_invite_carries_the_agreed_timer() {
        let dialog = uas_early(
            "Supported: timer\r\nSession-Expires: 600\r\n",
            Settings::default(),
        );
        let mut out = Vec::new();
        dialog.write_session_answer(&mut out);
        assert_eq!(
            out,
            b"Session-Expires: 600;refresher=uac\r\nRequire: timer\r\n"
        );
        let policy = SessionPolicy {
            mode: SessionMode::Off,
            ..SessionPolicy::default()
        };
        let dialog = uas_early(
            "Supported: timer\r\nSession-Expires: 600\r\n",
            session(policy),
        );
        out.clear();
        dialog.write_session_answer(&mut out);
        assert_eq!(out, b"");
    }

    /// A dialog in which we refresh every 900 s of 1800, at a successor with `left_s` of the interval left.
    fn successor(refresher: &str, left_s: u64) -> Dialog {
        let dialog = uas(&format!(
            "Supported: timer\r\nSession-Expires: 1800;refresher={refresher}\r\n"
        ));
        let left = Some(Duration::from_secs(left_s));
        Dialog::restore(at(0), dialog.state().clone(), Settings::default(), left)
    }

    #[test]
    fn a_successor_resumes_the_session_timer_from_its_deadline() {
        let refresh = Output::Refresh(RefreshBy::Invite);
        // 300 s of 1800 are gone: 600 s to the half, 1468 s to the end less 32.
        let expected = [
            (600_000, refresh.clone()),
            (1_468_000, Output::SessionExpired),
        ];
        assert_eq!(run(&mut successor("uas", 1500), at(9000)), expected);
        // Ours is overdue: at once. The end leaves 32 s of grace.
        let expected = [(0, refresh), (32_000, Output::SessionExpired)];
        assert_eq!(run(&mut successor("uas", 10), at(9000)), expected);
        // The peer's is overdue: it may have met a dead node.
        assert_eq!(
            run(&mut successor("uac", 0), at(9000)),
            [(32_000, Output::SessionExpired)]
        );
        assert_eq!(
            run(&mut successor("uac", 1800), at(9000)),
            [(1_768_000, Output::SessionExpired)]
        );
    }

    #[test]
    fn a_refresh_waits_while_another_request_is_in_progress() {
        let mut dialog = uas(TIMED);
        dialog.sent_request(sip::Method::Invite, 1, true);
        assert_eq!(run(&mut dialog, at(905)), []);
        let extra = "Session-Expires: 1800;refresher=uac\r\n";
        assert_eq!(
            answer(&mut dialog, at(906), 200, "INVITE", 1, extra),
            Ok(Answered::Success)
        );
        // That INVITE was itself a refresh: the next is due half an interval after it.
        assert_eq!(
            run(&mut dialog, at(2000)),
            [(1_806_000, Output::Refresh(RefreshBy::Invite))]
        );
    }

    #[test]
    fn an_ended_dialog_has_no_timers() {
        let mut dialog = uas(TIMED);
        assert!(dialog.poll_timeout().is_some());
        dialog.end();
        assert_eq!((dialog.poll_timeout(), dialog.session_ends()), (None, None));
    }
}
