//! A 2xx to an INVITE of which nothing is known any more: its callee was given up, and the node that knew of it is gone. It gets
//! ACK and BYE (RFC 3261 §13.2.2.4), or it would charge for 64·T1.

use bytes::Bytes;
use dialog::{CSEQ_BLOCK, Dialog, DialogState, InDialog, InviteSent, LocalCseq};
use sip::{Message, Method, Name, Uri};

use crate::client_request::via;
use crate::context::Context;
use crate::id::CallId;
use crate::next_hop::Heard;
use crate::record::{Flow, Side};
use crate::route;

/// More numbers than any early dialog has used.
pub(crate) const UNKNOWN: u32 = 16 * CSEQ_BLOCK;

/// What ends the dialog of a 2xx. Each copy of the 2xx gives the same.
#[derive(Debug, PartialEq, Eq)]
pub struct Dismissal {
    /// Where both go.
    pub flow: Flow,
    /// The ACK. Nobody knows whether the 2xx is an offer, so it has no answer.
    pub ack: Bytes,
    /// The BYE.
    pub bye: Bytes,
    /// The name by which the BYE's answer is found.
    pub id: CallId,
}

impl Dismissal {
    /// That of a callee's 2xx to an INVITE of ours, which came by `flow`. The call must be over.
    pub fn of(context: &Context, flow: &Flow, response: &Message<'_>) -> Option<Dismissal> {
        let is_answer = matches!((response.status()?, response.cseq().ok()?.1), (200..300, Method::Invite));
        let sent = invite_answered(response, true).filter(|_| is_answer)?;
        if route::call_of_tag(sent.local_tag.as_bytes())? != (route::response(response)?, Side::Egress) {
            return None;
        }
        let dialog = Dialog::from_response(&sent, response, dialog::Settings::default()).ok()?;
        let state = dialog.state();
        let flow = &way(context, *flow, state);
        let write = |method: Method<'_>, cseq| {
            let parts = [method.as_bytes(), state.call_id.as_bytes(), state.remote_tag.as_bytes()];
            let id = CallId(context.secret.digest(&parts) as u64);
            let (via, mut out) = (&via(context, flow, id), Vec::with_capacity(512));
            state.write_request(
                &mut out,
                &InDialog { method, cseq, via, contact: None, extra: b"", body: None },
            );
            (id, Bytes::from(out))
        };
        // Above the number under which a successor may have said BYE already.
        let (id, bye) = write(Method::Bye, sent.cseq.checked_add(2 * UNKNOWN)?);
        Some(Dismissal { flow: *flow, ack: write(Method::Ack, sent.cseq).1, bye, id })
    }
}

/// The dialog's next hop. Nothing proves the answer, so where that is a stranger its source is asked instead.
fn way(context: &Context, flow: Flow, dialog: &DialogState) -> Flow {
    let said =
        Uri::parse(dialog.next_hop()).map(|uri| Heard::of(context, None, flow).request(context, &uri, None));
    let is_known = |it: &Flow| {
        it.remote.ip() == flow.remote.ip()
            || context.resources.is_named(it.remote, it.transport, it.local.port())
    };
    said.ok().filter(is_known).unwrap_or(flow)
}

/// Our INVITE, as far as a response repeats it.
pub(crate) fn invite_answered<'a>(response: &'a Message<'_>, offered: bool) -> Option<InviteSent<'a>> {
    let text = |bytes| std::str::from_utf8(bytes).ok();
    let (local, local_tag) = text(response.get(Name::From)?)?.rsplit_once(";tag=")?;
    let (remote, _) = text(response.get(Name::To)?)?.rsplit_once(";tag=")?;
    let (cseq, _) = response.cseq().ok()?;
    Some(InviteSent {
        call_id: text(response.call_id().ok()?)?,
        local_tag,
        local,
        remote,
        request_uri: remote.trim_matches(['<', '>']),
        cseq,
        numbers: LocalCseq::starting_at(cseq.checked_add(1)?),
        secure: false,
        offered,
        session: None,
    })
}

#[cfg(test)]
mod tests {
    use sip::Framing;
    use trunk::Transport;

    use super::*;
    use crate::client_request::tests::context;

    const FROM: &str = "From: <sip:a@example.org>;tag=0000010000000007e0123456789abcdef\r\n";

    fn dismissal(change: (&str, &str)) -> Option<Dismissal> {
        let text = format!(
            "SIP/2.0 200 OK\r\nVia: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bKb00000100000000070123456789abcdef\r\n{FROM}\
             To: <sip:b@example.net>;tag=far\r\nCall-ID: c\r\nCSeq: 5 INVITE\r\nContact: <sip:b@192.0.2.9>\r\n\
             Record-Route: <sip:p2.example;lr>, <sip:p1.example;lr>\r\nContent-Length: 0\r\n\r\n"
        )
        .replace(change.0, change.1);
        let [local, remote] = ["192.0.2.1:5060", "192.0.2.9:5060"].map(|it| it.parse().expect("literal"));
        let flow = Flow { transport: Transport::Udp, local, remote, connection: 0 };
        Dismissal::of(
            &context(),
            &flow,
            &Message::parse(text.as_bytes(), Framing::Datagram).expect("a response"),
        )
    }

    /// RFC 3261 §12.1.2 and §12.2.1.1.
    #[test]
    fn ack_and_bye_are_of_the_dialog_that_the_answer_makes() {
        let said = dismissal(("", "")).expect("an answer of ours");
        let [ack, bye] = [&said.ack, &said.bye].map(|it| String::from_utf8_lossy(it));
        let dialog = format!(
            "Route: <sip:p1.example;lr>\r\nRoute: <sip:p2.example;lr>\r\n{FROM}To: <sip:b@example.net>;tag=far\r\nCall-ID: c\r\n"
        );
        assert!(
            ack.starts_with("ACK sip:b@192.0.2.9 ") && ack.contains(&format!("{dialog}CSeq: 5 ACK")),
            "{ack}"
        );
        assert!(bye.starts_with("BYE sip:b@192.0.2.9 ") && bye.contains(&dialog), "{bye}");
        assert_ne!(dismissal(("tag=far", "tag=fork")).map(|it| it.id), Some(said.id));
    }

    #[test]
    fn they_go_where_the_callee_listens_and_to_no_stranger() {
        for (route, to) in [("192.0.2.9:5070", "192.0.2.9:5070"), ("198.51.100.1", "192.0.2.9:5060")] {
            assert_eq!(
                dismissal(("p1.example", route)).expect("an answer of ours").flow.remote.to_string(),
                to
            );
        }
    }

    #[test]
    fn nothing_else_is_dismissed() {
        for change in [
            ("200 OK", "180 Ringing"),
            ("200 OK", "486 Busy"),
            ("INVITE", "BYE"),
            ("7e0", "8e0"),
            ("7e0", "7i0"),
        ] {
            assert_eq!(dismissal(change), None, "{change:?}");
        }
    }
}
