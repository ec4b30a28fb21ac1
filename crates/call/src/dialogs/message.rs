//! The responses and in-dialog requests that a call writes.

use bytes::Bytes;
use dialog::{DialogState, InDialog, InviteSent, LocalCseq};
use machine::Instant;
use record::{CallId, Flow, Side};
use sip::{Buffer, Message, Method, Name, OwnedMessage, Writer, push_number, response_to};
use trunk::settings::{Settings, TransferMode};
use trunk::{Party, Quirk, Target, Transport};

use crate::base::outgoing::Outgoing;
use crate::base::profile::CallProfile;
use crate::base::profile::policy::session_policy;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::dialogs::in_dialog::connected;
use crate::dialogs::in_dialog::exchange::{Kind, ReceivedRequest, Reply, SentRequest};
use crate::wire::address::push_quoted;
use crate::wire::client_request::push_name;
use crate::wire::description::{accepts_multipart, description, finish};
use crate::wire::header_filter::{HeaderFilter, allows_header, header_lines};
use crate::wire::reject::LocalResponse;
use crate::wire::{header_rules, route};

impl CallProfile {
    /// A provisional response to the caller that opens no dialog.
    pub fn provisional(&self, invite: &Message<'_>, flow: Flow, status: u16) -> Bytes {
        let mut out = Buffer::new();
        response_to(
            &mut out,
            invite,
            self.provisional_status(status, b"", false).0,
            b"",
            None,
            flow.remote,
        )
        .end();
        out.into()
    }

    /// A final response to the caller that makes no dialog, with the tag of a call.
    pub fn final_response(
        &self,
        call: CallId,
        invite: &Message<'_>,
        flow: Flow,
        failure: &FailureResponse,
    ) -> Bytes {
        let tag = route::tag(self.secret(), call, Side::Ingress, &[b"final"]);
        match failure {
            FailureResponse::Local(refusal) => {
                let refusal = self.disclosed(Side::Ingress, refusal.clone());
                let out = self.local_response(invite, flow, &refusal, Some(&tag));
                self.with_rules(Side::Ingress, out).into()
            }
            FailureResponse::Relayed(response) => {
                let response = response.view();
                let status = failure.status();
                let unchanged = response.status() == Some(status);
                let reason: &[u8] = if unchanged {
                    response.reason_phrase()
                } else {
                    b""
                };
                let mut out = Buffer::new();
                let mut writer =
                    response_to(&mut out, invite, status, reason, Some(&tag), flow.remote);
                self.push_bridged(writer.buffer(), &response, Side::Ingress);
                finish(&mut writer, &response, &[], true);
                self.with_rules(Side::Ingress, out).into()
            }
        }
    }

    /// A locally generated response to any request.
    pub fn plain_response(
        &self,
        request: &Message<'_>,
        flow: Flow,
        refusal: &LocalResponse,
    ) -> Bytes {
        let tag = self.ingress_tag(&[b"plain"]);
        self.local_response(request, flow, refusal, Some(&tag))
            .into()
    }

    fn local_response(
        &self,
        request: &Message<'_>,
        flow: Flow,
        refusal: &LocalResponse,
        tag: Option<&[u8]>,
    ) -> Buffer {
        let mut out = Buffer::new();
        let mut writer = response_to(&mut out, request, refusal.status, b"", tag, flow.remote);
        self.push_warning(&mut writer, refusal);
        if let Some(cause) = refusal.q850 {
            let mut number = Vec::new();
            push_number(&mut number, u32::from(cause));
            writer.header(Name::Reason, &[b"Q.850;cause=", &number]);
        }
        if let Some(seconds) = refusal.retry_after_s {
            writer.number(Name::RetryAfter, seconds);
        }
        if let Some(seconds) = refusal.min_se_s {
            writer.number(Name::MinSe, seconds);
        }
        if refusal.needs_timer {
            writer.header(Name::Require, &[b"timer"]);
        }
        writer.buffer().extend_from_slice(&refusal.challenge);
        writer.end();
        out
    }

    /// Writes the Warning header with the reason for a refusal (RFC 3261 §20.43).
    pub fn push_warning(&self, writer: &mut Writer<'_>, refusal: &LocalResponse) {
        if !refusal.text.is_empty() {
            let mut code = Vec::new();
            push_number(&mut code, u32::from(refusal.warning));
            let text = quoted(&refusal.text);
            writer.header(
                Name::Warning,
                &[&code, b" ", self.context().domain.as_bytes(), b" ", &text],
            );
        }
    }

    /// Rewrites a 1xx or 2xx of the callee for our dialog with the caller (RFC 3261 §12.1.1).
    pub fn relayed_response(
        &self,
        request: &Message<'_>,
        flow: Flow,
        response: &Message<'_>,
        tag: &[u8],
        extra: &[u8],
        body: &[u8],
    ) -> Bytes {
        let mut out = Buffer::new();
        let status = response.status().unwrap_or(500);
        let (status, reason) =
            self.provisional_status(status, response.reason_phrase(), !body.is_empty());
        let mut writer = response_to(&mut out, request, status, reason, Some(tag), flow.remote);
        writer.copy(request, Name::RecordRoute);
        self.push_contact(
            writer.buffer(),
            Side::Ingress,
            &flow,
            request.uri().is_some_and(is_sips),
        );
        self.push_capabilities(writer.buffer(), Side::Ingress);
        writer.buffer().extend_from_slice(extra);
        self.push_bridged(writer.buffer(), response, Side::Ingress);
        finish(&mut writer, response, body, accepts_multipart(request));
        self.with_rules(Side::Ingress, out).into()
    }

    /// A 2xx of our own to the INVITE that opens a side's dialog. `contact` is the flow whose address the peer is to use.
    pub fn own_ok(
        &self,
        side: Side,
        (invite, source): (&Message<'_>, Flow),
        contact: Flow,
        (status, dialog): (u16, &DialogState),
        body: &[u8],
    ) -> Bytes {
        let mut out = Buffer::new();
        let mut writer = response_to(
            &mut out,
            invite,
            status,
            b"",
            Some(dialog.local_tag.as_bytes()),
            source.remote,
        );
        writer.copy(invite, Name::RecordRoute);
        self.push_contact(
            writer.buffer(),
            side,
            &contact,
            invite.uri().is_some_and(is_sips),
        );
        self.push_capabilities(writer.buffer(), side);
        if let Some(session) = &dialog.session {
            session.write_answer(writer.buffer(), dialog.peer.timer);
        }
        match body {
            [] => writer.end(),
            body => writer.body(b"application/sdp", body),
        }
        self.with_rules(side, out).into()
    }

    /// A provisional response without a body, which opens the caller's early dialog if it does not know that yet.
    pub fn early_response(
        &self,
        invite: &Message<'_>,
        flow: Flow,
        status: u16,
        dialog: &DialogState,
    ) -> Bytes {
        let mut out = Buffer::new();
        let mut writer = response_to(
            &mut out,
            invite,
            status,
            b"",
            Some(dialog.local_tag.as_bytes()),
            flow.remote,
        );
        writer.copy(invite, Name::RecordRoute);
        self.push_contact(
            writer.buffer(),
            Side::Ingress,
            &flow,
            invite.uri().is_some_and(is_sips),
        );
        self.push_capabilities(writer.buffer(), Side::Ingress);
        writer.end();
        self.with_rules(Side::Ingress, out).into()
    }

    /// The status of a provisional response, after the quirks of the caller.
    fn provisional_status<'r>(
        &self,
        status: u16,
        reason: &'r [u8],
        has_description: bool,
    ) -> (u16, &'r [u8]) {
        let is_silent = status == 183 && !has_description;
        if is_silent
            && self
                .party_of(Side::Ingress)
                .is_some_and(|party| Quirk::RingBy180.is_of(party, self.resources()))
        {
            return (180, b"");
        }
        (status, reason)
    }

    /// The Reason lines of the side that hung up, for the leg of `side` (RFC 3326).
    pub fn reason_for(&self, side: Side) -> Vec<u8> {
        let to = self.settings(side);
        let reason = self.bye_reason();
        if reason.is_empty() || !allows_header(to, "Reason") {
            return Vec::new();
        }
        reason.to_vec()
    }

    /// A whole Via line.
    pub fn push_via(&self, out: &mut Vec<u8>, side: Side, flow: &Flow, branch: &[u8]) {
        out.extend_from_slice(b"Via: ");
        self.push_via_value(out, side, flow, branch);
        out.extend_from_slice(b"\r\n");
    }

    /// A Via value, with `rport` so that responses return to the request's source port (RFC 3581).
    pub fn via_value(&self, side: Side, flow: &Flow, branch: &[u8]) -> Buffer {
        let mut out = Buffer::new();
        self.push_via_value(&mut out, side, flow, branch);
        out
    }

    fn push_via_value(&self, out: &mut Vec<u8>, side: Side, flow: &Flow, branch: &[u8]) {
        out.extend_from_slice(match flow.transport {
            Transport::Udp => b"SIP/2.0/UDP ",
            Transport::Tcp => b"SIP/2.0/TCP ",
            Transport::Tls => b"SIP/2.0/TLS ",
        });
        self.push_our_host(out, side, flow);
        out.extend_from_slice(b";branch=");
        out.extend_from_slice(branch);
        out.extend_from_slice(b";rport");
    }

    /// A whole Contact line: only the home's address, nothing about the party behind it. `secure`: the request that it
    /// is in, or answers, is for a SIPS URI, and so must be those that follow (RFC 3261 §8.1.1.8, §12.1.1).
    pub fn push_contact(&self, out: &mut Vec<u8>, side: Side, flow: &Flow, secure: bool) {
        out.extend_from_slice(b"Contact: ");
        self.push_contact_value(out, side, flow, secure);
        out.extend_from_slice(b"\r\n");
    }

    /// A Contact value.
    pub fn contact_value(&self, side: Side, flow: &Flow, secure: bool) -> Buffer {
        let mut out = Buffer::new();
        self.push_contact_value(&mut out, side, flow, secure);
        out
    }

    fn push_contact_value(&self, out: &mut Vec<u8>, side: Side, flow: &Flow, secure: bool) {
        let flow = &self.contact_flow(side, *flow);
        let secure = secure && flow.transport == Transport::Tls;
        out.extend_from_slice(if secure { b"<sips:" } else { b"<sip:" });
        self.push_our_host(out, side, flow);
        out.extend_from_slice(match flow.transport {
            Transport::Tls if secure => b">",
            Transport::Udp => b">",
            Transport::Tcp => b";transport=tcp>",
            Transport::Tls => b";transport=tls>",
        });
    }

    /// Writes the name that a side's party knows us by (`tls.contact_name`), or else our address.
    fn push_our_host(&self, out: &mut Vec<u8>, side: Side, flow: &Flow) {
        let name = || self.settings(side)?.tls.contact_name.as_deref();
        if !push_name(out, flow.transport, flow.local, name) {
            self.context().push_address(out, flow);
        }
    }

    /// The header filter for relaying a message to the leg of a side.
    pub fn header_filter(&self, message: &Message<'_>, to: Side) -> HeaderFilter<'_> {
        // A number withheld in the INVITE stays withheld in all later requests.
        HeaderFilter::of(
            self.passing(to),
            message,
            to == Side::Egress && self.is_withheld(),
        )
    }

    /// The settings of the party of the other side, then of this one, and whether this one is a carrier.
    fn passing(&self, to: Side) -> (Option<&Settings>, Option<&Settings>, bool) {
        let is_carrier = matches!(self.party_of(to), Some(Party::Gateway { .. }));
        (self.settings(to.other()), self.settings(to), is_carrier)
    }

    /// Allow and Supported as the peer of a side may use them, in this call: a request that is sent on must be served by both
    /// parties (RFC 3261 §20.5).
    pub fn push_capabilities(&self, out: &mut Vec<u8>, side: Side) {
        self.push_capabilities_except(out, side, "");
    }

    /// As `push_capabilities`, without one of the extensions.
    pub fn push_capabilities_except(&self, out: &mut Vec<u8>, side: Side, without: &str) {
        let (other, Some(own), _) = self.passing(side) else {
            return;
        };
        let methods = own
            .access
            .methods
            .iter()
            .map(String::as_str)
            .filter(|method| is_served_in_call(method, own, other));
        push_list(out, b"Allow: ", methods);
        let extensions = own
            .access
            .extensions
            .iter()
            .filter(|extension| !extension.eq_ignore_ascii_case(without));
        push_list(out, b"Supported: ", extensions.map(String::as_str));
    }

    /// Writes Allow and Supported for the callee. Omits 100rel if the caller could not answer an offer before its ACK.
    pub fn push_callee_capabilities(&self, out: &mut Vec<u8>, invite: &Message<'_>) {
        let can = |name| invite.has_token(name, b"100rel");
        let may_offer = description(invite).is_some() || can(Name::Supported) || can(Name::Require);
        self.push_capabilities_except(out, Side::Egress, if may_offer { "" } else { "100rel" });
    }

    pub fn write_reply(&self, kind: &Kind, received: &ReceivedRequest, reply: &Reply<'_>) -> Bytes {
        let view = received.request.view();
        let mut out = Buffer::new();
        // Requests inside a dialog have their tag; a CANCEL outside one gets any (RFC 3261 §9.2).
        let tag = (*kind == Kind::Cancel).then(|| self.ingress_tag(&[b"plain"]));
        let tag = tag.as_ref().map(|tag| &tag[..]);
        let mut writer = response_to(
            &mut out,
            &view,
            reply.status,
            reply.reason,
            tag,
            received.flow.remote,
        );
        let targets = matches!(kind, Kind::Invite | Kind::Update);
        if targets && reply.status < 300 {
            // A request sent to another home's address gets our Contact, so that later requests come here, unless
            // the leg depends on that address.
            let flow = self
                .flow_of(received.side, received.flow)
                .unwrap_or(received.flow);
            self.push_contact(
                writer.buffer(),
                received.side,
                &flow,
                view.uri().is_some_and(is_sips),
            );
        }
        if reply.status == 405
            && let Some(own) = self.settings(received.side)
        {
            // RFC 3261 §20.5: every method that is served, REGISTER too.
            let other = self.settings(received.side.other());
            let methods = own.access.methods.iter().map(String::as_str);
            push_list(
                writer.buffer(),
                b"Allow: ",
                methods.filter(|method| {
                    *method == "REGISTER" || is_served_in_call(method, own, other)
                }),
            );
        } else if (targets && reply.status < 300) || matches!(kind, Kind::Other(_)) {
            self.push_capabilities(writer.buffer(), received.side);
        }
        writer.buffer().extend_from_slice(reply.extra);
        match reply.body {
            [] => writer.end(),
            body => writer.body(reply.content_type, body),
        }
        Bytes::from(self.with_rules(received.side, out))
    }

    /// Header lines of one side's message as the other side may see them.
    pub fn bridged_lines(&self, message: &Message<'_>, to: Side) -> Vec<u8> {
        let mut lines = Vec::new();
        self.push_bridged(&mut lines, message, to);
        lines
    }

    fn push_bridged(&self, out: &mut Vec<u8>, message: &Message<'_>, to: Side) {
        let rewritten = header_rules::received(self.settings(to.other()), message);
        let rewritten = rewritten.as_ref().map(OwnedMessage::view);
        let message = rewritten.as_ref().unwrap_or(message);
        let filter = self.header_filter(message, to);
        let _ = Writer::lines(out).copy_where(message, |header| filter.allows(header));
        connected::push_lines(self, out, message, to);
    }

    /// A message to a side, after the header rules of its party.
    fn with_rules(&self, to: Side, message: Buffer) -> Buffer {
        let trunk = || {
            [to, to.other()]
                .into_iter()
                .find_map(|side| self.party_of(side)?.trunk())
        };
        let tenant = || {
            self.resources()
                .tenants
                .get(self.resources().trunks.get(trunk()?)?.tenant.as_ref()?)
        };
        let hides_caller = || to == Side::Egress && self.is_withheld() && !self.passing(to).2;
        header_rules::sent(self.settings(to), message, &|key| match key {
            "call.id" => Some(self.id().to_string()),
            "leg.id" => Some(format!(
                "{}-{}",
                self.id(),
                self.attempts().saturating_sub(1)
            )),
            "call.from" if hides_caller() => Some("anonymous".to_owned()),
            "call.from" => Some(self.number(Side::Ingress).to_owned()),
            "call.to" => Some(self.number(Side::Egress).to_owned()),
            "queue.name" => self.queue_name_for(self.party_of(to)?),
            "trunk.name" => Some(trunk()?.to_string()),
            "tenant.name" => Some(tenant()?.name.to_string()),
            "tenant.account_sid" => tenant()?.account_sid.clone(),
            _ => None,
        })
    }

    /// Writes a request of a dialog, and starts its transaction along a flow that is the dialog's next hop.
    /// `is_current`: its peer is the side's present party, whose header rules apply.
    pub fn start_request(
        &self,
        now: Instant,
        (side, is_current): (Side, bool),
        (state, flow): (&DialogState, Flow),
        request: &Request<'_>,
    ) -> SentRequest {
        let Request {
            method,
            cseq,
            extra,
            body,
        } = *request;
        let name: &[u8] = match (side, method) {
            (Side::Egress, _) => b"e",
            (Side::Ingress, Method::Invite | Method::Bye) => b"i",
            // The caller's early dialogs can have these requests, and differ only in our tag.
            (Side::Ingress, _) => state.local_tag.as_bytes(),
        };
        // The Call-ID distinguishes attempts whose callees chose the same tag.
        let dialog = state.call_id.as_bytes();
        let number = cseq.to_be_bytes();
        let parts = [
            method.as_bytes(),
            name,
            dialog,
            state.remote_tag.as_bytes(),
            &number,
        ];
        let branch = route::branch(self.secret(), self.id(), &parts);
        let via = self.via_value(side, &flow, &branch);
        let targets = matches!(method, Method::Invite | Method::Update);
        // RFC 3515 §2, RFC 6665 §4.1.3.
        let has_contact = targets || matches!(method, Method::Refer | Method::Notify);
        let contact = has_contact.then(|| self.contact_value(side, &flow, state.secure));
        let mut out = Buffer::new();
        let contact = contact.as_deref().map(Vec::as_slice);
        state.write_request(
            &mut out,
            &InDialog {
                method,
                cseq,
                via: &via,
                contact,
                extra,
                body,
            },
        );
        let out = if is_current {
            self.with_rules(side, out)
        } else {
            out
        };
        let bytes = Bytes::from(self.with_credentials(out));
        let body = body
            .map(|body| Bytes::copy_from_slice(body.bytes))
            .unwrap_or_default();
        SentRequest::start(
            now,
            self.times(),
            (side, flow),
            (method, cseq, branch),
            bytes,
            body,
        )
    }

    /// Writes the ACK of a 2xx, to be sent along `flow`.
    pub fn write_ack(
        &self,
        side: Side,
        state: &DialogState,
        flow: Flow,
        cseq: u32,
        body: &[u8],
    ) -> Bytes {
        let dialog = state.call_id.as_bytes();
        let number = cseq.to_be_bytes();
        let parts: [&[u8]; 4] = [b"ack", dialog, state.remote_tag.as_bytes(), &number];
        let branch = route::branch(self.secret(), self.id(), &parts);
        let via = self.via_value(side, &flow, &branch);
        let mut out = Buffer::new();
        let body = sdp_body(body);
        let request = InDialog {
            method: Method::Ack,
            cseq,
            via: &via,
            contact: None,
            extra: b"",
            body,
        };
        state.write_request(&mut out, &request);
        Bytes::from(self.with_credentials(out))
    }
}

/// The To URI for a target. A redirect changes the Request-URI but not To (RFC 3261 §8.1.3.4); a forwarded call is a
/// new call.
pub(crate) fn original_uri(target: &Target) -> &str {
    let redirected = target
        .redirected
        .as_ref()
        .filter(|redirected| !redirected.reauthorized);
    redirected.map_or(&target.uri, |redirected| &redirected.server)
}

/// The session timer request for an outgoing INVITE.
pub(crate) fn session_request(
    callee: Option<&Settings>,
    demanded: Option<u32>,
) -> Option<dialog::SessionRequest> {
    let request = session_policy(callee).request()?;
    match demanded {
        Some(min_se) => request.after_422(min_se).or(Some(request)),
        None => Some(request),
    }
}

/// Whether a URI is a SIPS URI (RFC 3261 §19.1).
pub(crate) fn is_sips(uri: &[u8]) -> bool {
    uri.get(..5)
        .is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"sips:"))
}

impl Outgoing<'_> {
    /// Its CSeq.
    pub fn cseq(&self) -> u32 {
        1 + u32::from(self.number.saturating_sub(self.first))
    }
}

/// A quoted-string (RFC 3261 §25.1).
pub(crate) fn quoted(text: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + 2);
    push_quoted(&mut out, text);
    out
}

fn push_list<'a>(out: &mut Vec<u8>, name: &[u8], items: impl Iterator<Item = &'a str>) {
    let start = out.len();
    out.extend_from_slice(name);
    let before = out.len();
    for item in items {
        if out.len() > before {
            out.extend_from_slice(b", ");
        }
        out.extend_from_slice(item.as_bytes());
    }
    if out.len() == before {
        out.truncate(start);
    } else {
        out.extend_from_slice(b"\r\n");
    }
}

/// An outgoing in-dialog request.
pub(crate) struct Request<'a> {
    pub method: Method<'a>,
    pub cseq: u32,
    /// Whole header lines, each with its CRLF.
    pub extra: &'a [u8],
    pub body: Option<dialog::Body<'a>>,
}

/// A session description as a body; none if it is empty.
pub(crate) fn sdp_body(bytes: &[u8]) -> Option<dialog::Body<'_>> {
    (!bytes.is_empty()).then_some(dialog::Body {
        content_type: b"application/sdp",
        bytes,
    })
}

/// The Reason lines of a BYE, which are passed to the far side (RFC 3326).
pub(crate) fn reason_lines(bye: &Message<'_>) -> Vec<u8> {
    header_lines(bye, |header| header.id == Name::Reason)
}

/// Whether a method that one party is served can be used in a call whose other party has these settings.
fn is_served_in_call(method: &str, own: &Settings, other: Option<&Settings>) -> bool {
    match method {
        "REGISTER" => false,
        "REFER" | "NOTIFY"
            if own.transfer.mode != TransferMode::Pass && own.access.serves("REFER") =>
        {
            true
        }
        "INVITE" | "ACK" | "CANCEL" | "BYE" | "OPTIONS" | "PRACK" => true,
        _ => other.is_none_or(|other| other.access.serves(method)),
    }
}

/// Converts an outgoing INVITE to the form that `dialog` needs.
pub(crate) fn invite_sent<'a>(
    invite: &Message<'a>,
    session: Option<dialog::SessionRequest>,
) -> Option<InviteSent<'a>> {
    let text = |bytes: &'a [u8]| std::str::from_utf8(bytes).ok();
    // We wrote it, so the tag is its last parameter.
    let (local, local_tag) = text(invite.get(Name::From)?)?.rsplit_once(";tag=")?;
    let (cseq, _) = invite.cseq().ok()?;
    Some(InviteSent {
        call_id: text(invite.call_id().ok()?)?,
        local_tag,
        local,
        remote: text(invite.get(Name::To)?)?,
        request_uri: text(invite.uri()?)?,
        cseq,
        numbers: LocalCseq::starting_at(cseq + 1),
        secure: invite.uri().is_some_and(is_sips),
        offered: !invite.body().is_empty(),
        session,
    })
}
