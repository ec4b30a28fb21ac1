//! Ends dialogs that the call has no use for: those of a late 2xx (RFC 3261 §13.2.2.4), and a predecessor's INVITE.

use bytes::Bytes;
use dialog::{Dialog, InviteSent, LocalCseq};
use machine::museum::planted;
use record::{CallRecord, Flow, Side};
use sip::{Framing, Message, Method, Name, OwnedMessage};

use crate::base::call_context::CallContext;
use crate::base::outgoing::Outgoing;
use crate::dialogs::Dialogs;
use crate::dialogs::exchange::{Kind, SentRequest};
use crate::dialogs::invite::write_cancel;
use crate::dialogs::leg::Leg;
use crate::dialogs::message::{Request, invite_sent};
use crate::media::Media;
use crate::wire::description::description;
use crate::wire::next_hop::{connection_to, target_address};

/// More CSeqs than any early dialog has used.
const EARLY_CSEQS_MAX: u32 = 16 * dialog::CSEQ_BLOCK;

impl Dialogs {
    /// Sends ACK and BYE for a 2xx that arrived along `flow`. Without its INVITE, the dialog is built from the response.
    pub fn dismiss(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        invite: Option<&OwnedMessage>,
        response: &Message<'_>,
        flow: Flow,
    ) -> Option<()> {
        if planted("late-answer-ignored") {
            return None;
        }
        let invite = invite.map(OwnedMessage::view);
        let sent = invite.as_ref().map_or_else(
            || implied(response, !media.asks_offer()),
            |invite| invite_sent(invite, None),
        )?;
        // Early-dialog requests used CSeqs too; those of a previous owner are unknown.
        let last = if media.is_resumed() {
            sent.cseq + EARLY_CSEQS_MAX
        } else {
            self.last_early_cseq.max(sent.cseq)
        };
        let sent = InviteSent {
            numbers: LocalCseq::starting_at(last + 1),
            ..sent
        };
        let mut dialog =
            Dialog::from_response(&sent, response, dialog::Settings::default()).ok()?;
        // The callee may be reachable only through the proxy that took the INVITE.
        let proxy = invite
            .as_ref()
            .and_then(|invite| std::str::from_utf8(invite.get(sip::Name::Route)?).ok());
        if let Some(route) = proxy
            && route.contains(";lr")
        {
            dialog.set_default_route(route);
        }
        let mut leg = Leg::new(Side::Egress, dialog, cx.flow_back(flow).unwrap_or(flow));
        let offer = if sent.offered {
            None
        } else {
            description(response)
        };
        let answer = offer
            .and_then(|offer| media.refuse_all(cx, offer))
            .unwrap_or_default();
        leg.send_ack(cx, leg.flow, sent.cseq, &answer);
        let cseq = leg.dialog.take_cseq().ok()?;
        let reason = cx.reason_for(Side::Egress);
        leg.detach(cx);
        let bye = leg.start_request(
            cx,
            &Request {
                method: Method::Bye,
                cseq,
                extra: &reason,
                body: None,
            },
        );
        let known = self
            .exchanges
            .all_sent()
            .find(|sent| sent.branch == bye.branch)
            .map(|sent| sent.client.is_final());
        match known {
            Some(false) if planted("late-bye-not-repeated") => {}
            // A retransmitted 2xx means that the ACK was lost, perhaps on a dead connection. In that case the BYE after
            // it was lost too.
            Some(false) if flow.is_reliable() => cx.send(bye.flow, bye.bytes),
            Some(_) => {}
            None => self.exchanges.open_own(cx, Kind::Bye, bye),
        }
        Some(())
    }

    /// Cancels the INVITE that a predecessor sent from another home, with its Via and branch (RFC 3261 §9.1). If that
    /// is impossible, the callee rings until its own timeout.
    pub fn cancel_previous_invite(
        &mut self,
        cx: &mut CallContext,
        record: &CallRecord,
    ) -> Option<()> {
        let target = record.target()?;
        if target.flow().is_some() || target.lookup().is_some() || target.stream().is_some() {
            // These are reached without an INVITE.
            return None;
        }
        let transport = target.transport;
        let remote = target_address(target)?;
        let registered = cx.registered_local(
            target,
            trunk::Hop {
                transport,
                address: remote,
            },
        );
        let old = match registered {
            Some(local) => Flow {
                transport,
                local,
                ..record.admit.ingress
            },
            // Nodes mostly listen on the same ports. If not, the CANCEL gets 481.
            None if target.is_account() && transport != record.admit.ingress.transport => {
                let mut local = record.admit.ingress.local;
                local.set_port(cx.context().address(transport, remote)?.port());
                Flow {
                    transport,
                    local,
                    ..record.admit.ingress
                }
            }
            // Only its address towards the caller is on record; for the same transport it is that towards the callee.
            None => record.admit.ingress,
        };
        let is_known = old.transport == transport
            && old.local.port() > 0
            && old.local.is_ipv4() == remote.is_ipv4();
        if !is_known {
            return None;
        }
        let local = registered.or_else(|| cx.context().address(transport, remote))?;
        let flow = Flow {
            remote,
            connection: connection_to(target),
            ..old
        };
        let branch = cx.attempt_branch(record.attempt);
        let number = record.attempt;
        let first = record.first_attempt();
        let at = record.admit.started_at;
        let leg = Outgoing {
            number,
            first,
            target,
            flow,
            branch: &branch,
            session_expires: None,
            challenge: None,
            at,
        };
        let received = Message::parse(&record.admit.invite, Framing::Datagram).ok()?;
        let invite = super::new_invite::write(cx, &record.admit, &received, &leg, &[]);
        let cancel = write_cancel(&Message::parse(&invite, Framing::Datagram).ok()?, b"");
        let to = (Side::Egress, Flow { local, ..flow });
        let key = (Method::Cancel, leg.cseq(), branch);
        self.exchanges.open_own(
            cx,
            Kind::Cancel,
            SentRequest::start(cx.now(), cx.times(), to, key, cancel, Bytes::new()),
        );
        Some(())
    }
}

/// Our INVITE, as far as a response to it shows.
fn implied<'a>(response: &Message<'a>, offered: bool) -> Option<InviteSent<'a>> {
    let text = |bytes| std::str::from_utf8(bytes).ok();
    let (local, local_tag) = text(response.get(Name::From)?)?.rsplit_once(";tag=")?;
    let (remote, _) = text(response.get(Name::To)?)?.rsplit_once(";tag=")?;
    let call_id = text(response.call_id().ok()?)?;
    let (cseq, _) = response.cseq().ok()?;
    let request_uri = remote.trim_matches(['<', '>']);
    let numbers = LocalCseq::starting_at(cseq + 1);
    Some(InviteSent {
        call_id,
        local_tag,
        local,
        remote,
        request_uri,
        cseq,
        numbers,
        secure: false,
        offered,
        session: None,
    })
}
