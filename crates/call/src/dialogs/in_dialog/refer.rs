//! A REFER that is passed on makes its receiver place a call (RFC 3515 §2.4). So its sender's destination rules apply, and a
//! carrier gets the number in its own form.

use std::str;

use bytes::Bytes;
use record::{PassedRefer, Side};
use sip::{Header, Message, Method, NameAddr, Uri};
use trunk::Party;

use crate::base::profile::CallProfile;
use crate::dialogs::Dialogs;
use crate::dialogs::in_dialog::exchange::Exchange;
use crate::wire::header_filter::header_lines;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;
use crate::wire::user::named;

/// The header lines of a REFER as the peer of `to` gets them. `target` is that peer's Contact.
///
/// # Errors
/// Its sender may not call the number.
fn refer_lines(
    profile: &CallProfile,
    refer: &Message<'_>,
    to: Side,
    (target, translated): (&str, Option<&[u8]>),
) -> Result<Vec<u8>, LocalResponse> {
    if let Some(refer_to) = translated {
        return Ok(with_other_lines(
            [b"Refer-To: ", refer_to, b"\r\n"].concat(),
            profile,
            refer,
            to,
        ));
    }
    let resources = profile.resources();
    let carrier = match profile.party_of(to) {
        Some(Party::Gateway { .. }) => profile.settings(to),
        _ => None,
    };
    let Some(name) = profile.party_of(to.other()).and_then(Party::trunk) else {
        return match carrier {
            Some(_) => Err(LocalResponse::new(
                403,
                "destinations: no trunk pays for this transfer",
            )),
            None => Ok(profile.bridged_lines(refer, to)),
        };
    };
    let trunk = resources
        .trunks
        .get(name)
        .ok_or_else(|| LocalResponse::new(403, format!("transfer: {name} has been deleted")))?;
    let address = refer_to(refer)?;
    let called = resources
        .gate()
        .transferred(trunk, &named(&address))
        .map_err(|why| reject::policy(&why))?;
    let (Some(carrier), Ok(contact)) = (carrier, Uri::parse(target.as_bytes())) else {
        return Ok(profile.bridged_lines(refer, to));
    };
    let Some(number) = trunk::DialPlan::new(resources, trunk).sent(&called, &carrier.identity)
    else {
        return Err(reject::policy(&trunk::Reject::NoNumber {
            written: called.number.into(),
        }));
    };
    let user = trunk::escaped(&number);
    let mut out = [b"Refer-To: <sip:", user.as_bytes(), b"@", contact.host].concat();
    if let Some(port) = contact.port {
        out.extend_from_slice(format!(":{port}").as_bytes());
    }
    if let Some(headers) = address.parse_uri().ok().and_then(|uri| uri.headers) {
        out.extend_from_slice(&[b"?", headers].concat());
    }
    out.extend_from_slice(b">\r\n");
    Ok(with_other_lines(out, profile, refer, to))
}

/// A Refer-To line, followed by the REFER's other lines that pass.
fn with_other_lines(
    mut out: Vec<u8>,
    profile: &CallProfile,
    refer: &Message<'_>,
    to: Side,
) -> Vec<u8> {
    let filter = profile.header_filter(refer, to);
    out.extend(header_lines(refer, |header| {
        !is_refer_to(header) && filter.allows(header)
    }));
    out
}

/// The Refer-To of a REFER (RFC 3515 §2.4.2).
pub(crate) fn refer_to<'a>(refer: &Message<'a>) -> Result<NameAddr<'a>, LocalResponse> {
    let mut all = refer
        .headers()
        .filter(is_refer_to)
        .map(|header| NameAddr::parse(header.value));
    match (all.next(), all.next()) {
        (Some(Some(address)), None) => Ok(address),
        _ => Err(LocalResponse::new(400, "a REFER has exactly one Refer-To")),
    }
}

pub(crate) fn is_refer_to(header: &Header<'_>) -> bool {
    header.name.eq_ignore_ascii_case(b"Refer-To") || header.name.eq_ignore_ascii_case(b"r")
}

/// The subscriptions of a call whose ids are translated.
const PASSED_MAX: usize = 8;

impl Dialogs {
    /// The header lines of an exchange's REFER as the far peer gets them.
    pub fn refer_lines(
        &self,
        profile: &CallProfile,
        index: usize,
    ) -> Result<Vec<u8>, LocalResponse> {
        let Some(received) = self.exchanges.received(index) else {
            return Ok(Vec::new());
        };
        let target = self
            .dialog(received.side.other())
            .map_or("", |dialog| &dialog.state().remote_target);
        refer_lines(
            profile,
            &received.request.view(),
            received.side.other(),
            (target, received.refer_to.as_deref()),
        )
    }

    /// Stores the Refer-To that an exchange's REFER has on the far leg.
    pub fn translate_refer(&mut self, index: usize, refer_to: Bytes) {
        if let Some(Exchange {
            received: Some(received),
            ..
        }) = self.exchanges.get_mut(index)
        {
            received.refer_to = Some(refer_to);
        }
    }

    pub fn passed_refers(&self) -> &[PassedRefer] {
        &self.passed_refers
    }

    pub fn note_passed(&mut self, passed: PassedRefer) {
        self.passed_refers.insert(0, passed);
        self.passed_refers.truncate(PASSED_MAX);
    }

    /// Makes further requests to a side wait behind a REFER whose CSeq is being committed.
    pub const fn hold_for_refer(&mut self, side: Side) {
        self.held_for_refer = Some(side);
    }

    /// Ends that wait, and returns the side whose queued requests are due after the REFER.
    pub const fn end_hold_for_refer(&mut self) -> Option<Side> {
        self.held_for_refer.take()
    }

    /// Whether a request with this CSeq would be out of order on a side's leg.
    pub fn is_overtaken(&self, side: Side, cseq: u32) -> bool {
        self.dialog(side)
            .is_some_and(|dialog| dialog.is_overtaken(cseq))
    }

    /// Remembers the CSeq of a REFER that was sent again with credentials. Gives whether there is a new one.
    pub fn note_resent_refers(&mut self) -> bool {
        let open = self
            .exchanges
            .iter()
            .filter(|exchange| exchange.kind.method() == Method::Refer && exchange.is_unanswered());
        let passed = open.filter_map(|exchange| {
            let received = exchange.received.as_ref()?;
            let sent = exchange.sent.as_ref()?.cseq;
            Some(PassedRefer {
                from: received.side,
                received: received.request.view().cseq().ok()?.0,
                sent,
            })
        });
        let new: Vec<_> = passed
            .filter(|refer| !self.passed_refers.contains(refer))
            .collect();
        for passed in &new {
            self.note_passed(*passed);
        }
        !new.is_empty()
    }

    /// The header lines of a NOTIFY or SUBSCRIBE for the peer of `to`. The `id` of a REFER's subscription is that REFER's CSeq,
    /// which differs between the legs (RFC 3515 §2.4.6).
    pub(super) fn event_lines(
        &self,
        profile: &CallProfile,
        request: &Message<'_>,
        to: Side,
    ) -> Vec<u8> {
        let is_event = |header: &Header<'_>| {
            header.name.eq_ignore_ascii_case(b"Event") || header.name.eq_ignore_ascii_case(b"o")
        };
        let translated = |header: &Header<'_>| {
            let mut parts = std::str::from_utf8(header.value)
                .ok()?
                .split(';')
                .map(str::trim);
            parts
                .next()
                .filter(|package| is_event(header) && package.eq_ignore_ascii_case("refer"))?;
            let id: u32 = parts.find_map(|part| {
                part.strip_prefix("id")?
                    .trim_start()
                    .strip_prefix('=')?
                    .trim()
                    .parse()
                    .ok()
            })?;
            let other = self.passed_refers.iter().find_map(|passed| {
                match (request.method(), passed.from == to) {
                    (Some(Method::Notify), true) => (passed.sent == id).then_some(passed.received),
                    (Some(Method::Subscribe), false) => {
                        (passed.received == id).then_some(passed.sent)
                    }
                    _ => None,
                }
            });
            Some(format!("Event: refer;id={}", other?).into_bytes())
        };
        let filter = profile.header_filter(request, to);
        let mut lines = Vec::new();
        for header in request.headers().filter(|header| filter.allows(header)) {
            match translated(&header) {
                Some(line) => lines.extend(line),
                None => lines.extend_from_slice(header.line),
            }
            lines.extend_from_slice(b"\r\n");
        }
        lines
    }

    /// The CSeq that is committed for passing on this REFER of a side.
    pub fn passed_cseq(&self, from: Side, refer: &Message<'_>) -> Option<u32> {
        let (received, _) = refer
            .cseq()
            .ok()
            .filter(|(_, method)| *method == Method::Refer)?;
        self.passed_refers
            .iter()
            .find(|refer| (refer.from, refer.received) == (from, received))
            .map(|refer| refer.sent)
    }
}
