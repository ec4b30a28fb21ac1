//! Credentials for our requests to a peer that has challenged us, for the rest of the call (RFC 3261 §22.1, §22.3;
//! RFC 7616 §3.4, §3.6). The INVITE's challenge is committed, so a new owner keeps using it. Later challenges are not:
//! after a takeover the peer issues another.

use machine::museum::planted;
use record::{CallRecord, Challenged, Phase, Side};
use sip::{Buffer, Framing, Message, Method, Name, Writer};
use trunk::{Account, Party, Target};

use crate::base::outgoing::Outgoing;
use crate::base::profile::CallProfile;
use crate::wire::challenge::{
    ANSWERS_MAX, AccountAt, ChallengedRequest, Used, is_stale, lines, push_counted, topmost,
    unsupported,
};
use crate::wire::header_filter::header_lines;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

/// The digest state of one call at a peer.
#[derive(Debug)]
pub(crate) struct DigestState {
    /// Its Call-ID.
    call_id: Box<[u8]>,
    account: AccountAt,
    /// The last challenge.
    challenge: Challenged,
    /// The CSeq of the request that answered it first. Those that follow count on: CSeqs rise over a takeover, and so
    /// does `nc`.
    since: u32,
    /// The CSeq of the INVITE that opened the call, and its credentials: its ACK has the same (§22.1).
    invite: Option<(u32, Box<[u8]>)>,
    /// The exchange that was challenged last, by its number, and how often.
    challenged: (u32, u8),
}

impl CallProfile {
    /// The response that the caller gets in place of the callee's challenge, for which it has no password. It names the
    /// challenger and the problem.
    pub fn challenge_refusal(
        &self,
        callee: Option<&Party>,
        response: &Message<'_>,
    ) -> LocalResponse {
        let Some(party) = callee else {
            return reject::challenged("the target", false);
        };
        let who = match party {
            Party::Gateway { name } => format!("gateway {name}"),
            Party::Trunk { name, .. } => format!("trunk {name}"),
        };
        match unsupported(response) {
            Some(demand) => LocalResponse::new(
                403,
                format!("account: {who} asks for {demand}, which this node does not support"),
            ),
            None => reject::challenged(&who, self.account(&AccountAt::first(party)).is_some()),
        }
    }

    /// As `challenge_refusal`, of the peer of a side: header lines.
    pub fn challenge_refusal_lines(&self, side: Side, response: &Message<'_>) -> Vec<u8> {
        let party = self.party_of(side);
        let mut lines = Vec::new();
        let refusal = self.disclosed(side.other(), self.challenge_refusal(party, response));
        self.push_warning(&mut Writer::lines(&mut lines), &refusal);
        lines
    }

    pub fn account(&self, at: &AccountAt) -> Option<&Account> {
        let accounts = match &at.party {
            Party::Gateway { name } => &self.gateway(name)?.accounts,
            Party::Trunk { name, .. } => return self.trunk(name)?.credentials.as_deref(),
        };
        let registered = at.registered.as_ref();
        let matching = accounts
            .iter()
            .find(|account| registered.is_some_and(|user| *user == account.username));
        matching.or(accounts.first())
    }

    /// Answers the target's challenge, where it made one. The same attempt gives the same bytes, at a successor too.
    pub fn push_answer(&self, writer: &mut Writer<'_>, leg: &Outgoing<'_>) {
        let Some(challenge) = leg.challenge else {
            return;
        };
        let used = Used {
            number: leg.cseq(),
            count: challenge.count(),
        };
        self.push_credentials(
            writer,
            &AccountAt::of(leg.target),
            challenge,
            (b"INVITE", leg.target.uri.as_bytes()),
            used,
        );
    }

    /// Writes what a peer asks for, for one request.
    pub fn push_credentials(
        &self,
        writer: &mut Writer<'_>,
        at: &AccountAt,
        challenge: &Challenged,
        (method, uri): (&[u8], &[u8]),
        used: Used,
    ) {
        if let Some(account) = self.account(at) {
            self.push_digest(writer, (account, at), challenge, (method, uri), used);
        }
    }

    /// The same with any account of a party.
    pub fn push_digest(
        &self,
        writer: &mut Writer<'_>,
        (account, at): (&Account, &AccountAt),
        challenge: &Challenged,
        (method, uri): (&[u8], &[u8]),
        used: Used,
    ) {
        let Some(password) = account.password.open(
            &at.password_owner(),
            &account.username,
            &self.context().seal,
        ) else {
            return;
        };

        let parts: [&[u8]; 4] = [
            b"cnonce",
            &self.seed().to_be_bytes(),
            challenge.nonce.as_bytes(),
            &used.number.to_be_bytes(),
        ];
        let cnonce = format!("{:032x}", self.secret().digest(&parts));
        let challenged_request = ChallengedRequest {
            method,
            uri,
            cnonce: &cnonce,
        };
        push_counted(
            writer,
            challenge,
            (account.digest_name(), &password),
            &challenged_request,
            used.count,
        );
    }

    /// A request inside a dialog, with credentials where its peer has asked for them before.
    pub fn with_credentials(&self, mut request: Buffer) -> Buffer {
        if !self.digests.is_empty()
            && let Some(credentials) = self.credentials_of(&request)
            && let Some(at) = end_of_via(&request)
        {
            request.splice(at..at, credentials);
        }
        request
    }

    fn credentials_of(&self, request: &[u8]) -> Option<Vec<u8>> {
        let view = Message::parse(request, Framing::Datagram).ok()?;
        let call_id = view.call_id().ok()?;
        let (cseq, method) = view.cseq().ok()?;
        let known = self
            .digests
            .iter()
            .find(|known| *known.call_id == *call_id)?;
        let is_ack = method == Method::Ack;
        if let Some((_, credentials)) = known
            .invite
            .as_ref()
            .filter(|(invite, _)| is_ack && *invite == cseq)
        {
            return Some(credentials.to_vec());
        }
        let method = if is_ack { Method::Invite } else { method };
        let mut since = known.since;
        if planted("nonce-count-stands") {
            since = cseq;
        }
        let used = Used {
            number: cseq,
            count: known.challenge.count() + cseq.saturating_sub(since),
        };
        let mut out = Vec::with_capacity(320);
        let challenged_request = (method.as_bytes(), view.uri()?);
        self.push_credentials(
            &mut Writer::lines(&mut out),
            &known.account,
            &known.challenge,
            challenged_request,
            used,
        );
        Some(out)
    }

    /// Stores the credentials of an outgoing INVITE, for the later requests in its dialogs.
    pub fn store_credentials(
        &mut self,
        target: &Target,
        challenge: Option<&Challenged>,
        invite: &Message<'_>,
    ) {
        let Some(challenge) = challenge else {
            return;
        };
        let (Ok(call_id), Ok((cseq, _))) = (invite.call_id(), invite.cseq()) else {
            return;
        };
        let credentials = header_lines(invite, |header| is_authorization(header.id));
        let digests = DigestState {
            call_id: call_id.into(),
            account: AccountAt::of(target),
            challenge: challenge.clone(),
            since: cseq,
            invite: Some((cseq, credentials.into())),
            challenged: (0, 0),
        };
        self.digests
            .retain(|known| known.call_id != digests.call_id);
        self.digests.push(digests);
    }

    /// Notes a challenge to the request of an exchange, if it may be answered (§22.2, §22.3), and gives the CSeq of the
    /// next request. `account` is asked at the first challenge in a dialog.
    pub fn take_challenge(
        &mut self,
        exchange: u32,
        response: &Message<'_>,
        account: impl FnOnce(&CallProfile, &[u8]) -> Option<AccountAt>,
        next_cseq: impl FnOnce() -> Option<u32>,
    ) -> Option<u32> {
        let (challenges, by_proxy) = lines(response.status()?)?;
        let call_id = response.call_id().ok()?;
        let known = self.digests.iter().find(|known| *known.call_id == *call_id);
        let account = known
            .map(|known| known.account.clone())
            .or_else(|| account(self, call_id))?;
        self.account(&account)?;
        let challenge = topmost(
            response,
            challenges,
            by_proxy,
            known.map(|known| known.challenge.realm.as_str()),
        )?;
        // A nonce used for an earlier request may have expired, even without `stale`. But a second challenge to the
        // same request is a refusal, unless the nonce was stale (RFC 7616 §3.3).
        let before = known
            .filter(|known| known.challenged.0 == exchange)
            .map_or(0, |known| known.challenged.1);
        if before > 0 && !is_stale(response, challenges) || before >= ANSWERS_MAX {
            return None;
        }
        let since = next_cseq()?;
        let challenged = (exchange, before + 1);
        match self
            .digests
            .iter_mut()
            .find(|known| *known.call_id == *call_id)
        {
            Some(known) if known.challenge.nonce == challenge.nonce => {
                known.challenged = challenged
            }
            Some(known) => {
                known.challenge = challenge;
                known.since = since;
                known.challenged = challenged;
            }
            None => self.digests.push(DigestState {
                call_id: call_id.into(),
                account,
                challenge,
                since,
                invite: None,
                challenged,
            }),
        }
        Some(since)
    }

    /// As `store_credentials`, of an answered call that a predecessor carried.
    pub(super) fn restore_credentials(&mut self, record: &CallRecord) {
        let (Some(challenge), Phase::Answered { confirm, .. }) = (&record.challenge, &record.phase)
        else {
            return;
        };
        let Some(tried) = record.attempts.last() else {
            return;
        };
        let mut account = AccountAt {
            party: tried.party.clone(),
            registered: challenge.account.clone(),
        };
        if planted("second-account-forgotten") {
            account.registered = None;
        }
        let state = &confirm.egress.dialog;
        let mut credentials = Vec::with_capacity(320);
        let used = Used {
            number: state.invite_cseq,
            count: challenge.count(),
        };
        let challenged_request = (&b"INVITE"[..], tried.uri.as_bytes());
        self.push_credentials(
            &mut Writer::lines(&mut credentials),
            &account,
            challenge,
            challenged_request,
            used,
        );
        self.digests.push(DigestState {
            call_id: state.call_id.as_bytes().into(),
            account,
            challenge: Challenged::clone(challenge),
            since: state.invite_cseq,
            invite: Some((state.invite_cseq, credentials.into())),
            challenged: (0, 0),
        });
    }
}

pub(crate) fn is_authorization(name: Name) -> bool {
    matches!(name, Name::Authorization | Name::ProxyAuthorization)
}

/// The offset of the line after the topmost Via. In our own requests that Via is the second line and is not folded.
pub(crate) fn end_of_via(request: &[u8]) -> Option<usize> {
    let mut ends = request
        .windows(2)
        .enumerate()
        .filter(|(_, pair)| *pair == b"\r\n");
    ends.nth(1).map(|(at, _)| at + 2)
}
