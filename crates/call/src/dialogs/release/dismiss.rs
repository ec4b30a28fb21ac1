//! Ends dialogs that the call has no use for: those of a late 2xx (RFC 3261 §13.2.2.4), and a predecessor's INVITE.

use bytes::Bytes;
use dialog::{Dialog, InviteSent, LocalCseq};
use machine::museum::planted;
use record::{CallRecord, Connection, Dismissal, Flow, Phase, Side};
use sip::{Framing, Message, Method, Name, OwnedMessage};
use trunk::Party;

use crate::base::call_context::{CallContext, Waiting};
use crate::base::outgoing::Outgoing;
use crate::dialogs::Dialogs;
use crate::dialogs::attempt::invite::write_cancel;
use crate::dialogs::in_dialog::exchange::{Kind, SentRequest};
use crate::dialogs::leg::Leg;
use crate::dialogs::message::{Request, invite_sent};
use crate::dialogs::release::dismissals::branch_of;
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
        party: Option<&Party>,
    ) -> Option<()> {
        if planted("late-answer-ignored") {
            return None;
        }
        let mut dismissal = self.write_dismissal(cx, media, invite, response, flow, party)?;
        if let Some(known) = self.dismissals.find(response) {
            // A predecessor may have given the BYE another CSeq.
            dismissal.request = known.request.clone();
        }
        // After the ACK, no copy of the 2xx would tell a successor of this dialog. So the BYE is committed first.
        let is_sent = self
            .exchanges
            .requests()
            .any(|sent| sent.bytes == dismissal.request);
        if !is_sent && self.dismissals.hold(cx, &dismissal) {
            return Some(());
        }
        self.send_dismissal(cx, dismissal)
    }

    /// Writes the ACK and the BYE that `dismiss` sends.
    pub fn write_dismissal(
        &self,
        cx: &CallContext,
        media: &Media,
        invite: Option<&OwnedMessage>,
        response: &Message<'_>,
        flow: Flow,
        party: Option<&Party>,
    ) -> Option<Dismissal> {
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
        // An offer that can't be parsed gets an ACK without an answer, since a BYE follows anyway.
        let answer = offer
            .and_then(|offer| media.refuse_all(cx, offer))
            .unwrap_or_default();
        leg.detach(cx);
        let ack = cx.write_ack(
            Side::Egress,
            leg.dialog.state(),
            leg.flow,
            sent.cseq,
            &answer,
        );
        let cseq = leg.dialog.take_cseq().ok()?;
        let reason = cx.reason_for(Side::Egress);
        let bye = leg.start_request(
            cx,
            &Request {
                method: Method::Bye,
                cseq,
                extra: &reason,
                body: None,
            },
        );
        Some(Dismissal {
            flow: bye.flow,
            request: bye.bytes,
            ack: Some(ack),
            party: party.cloned(),
        })
    }

    /// Sends the ACK and BYE whose request is `committed`, and those whose commit is overdue.
    pub fn release_dismissals(&mut self, cx: &mut CallContext, committed: Option<&Bytes>) {
        while let Some(dismissal) = self.dismissals.release(cx.now(), committed) {
            self.send_dismissal(cx, dismissal);
        }
    }

    fn send_dismissal(&mut self, cx: &mut CallContext, dismissal: Dismissal) -> Option<()> {
        let Dismissal {
            flow, request, ack, ..
        } = dismissal;
        let view = Message::parse(&request, Framing::Datagram).ok()?;
        let (cseq, _) = view.cseq().ok()?;
        let key = (Method::Bye, cseq, branch_of(&view)?.try_into().ok()?);
        let to = (Side::Egress, flow);
        let bye = SentRequest::start(cx.now(), cx.times(), to, key, request.clone(), Bytes::new());
        let ack = ack?;
        cx.send(flow, ack.clone());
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
            None => {
                self.exchanges.open_own(cx, Kind::Bye, bye);
                // It is set after the BYE has left, so that only retransmissions repeat it.
                if let Some(sent) = self.exchanges.all_sent().find(|sent| sent.bytes == request) {
                    sent.ack = Some(ack);
                }
            }
        }
        Some(())
    }

    /// Sends the dismissals of a live call's record.
    pub fn restore_dismissals(&mut self, cx: &mut CallContext, record: &CallRecord) {
        // A CANCEL is proposed before the change that gives its attempt up, and that change may be lost.
        let is_calling = match &record.ivr {
            Some(ivr) => ivr.connecting && ivr.lost_attempt != Some(record.attempt),
            None => matches!(record.phase, Phase::Ringing { .. }),
        };
        let mut is_changed = false;
        for dismissal in &record.dismissals {
            let is_current =
                Message::parse(&dismissal.request, Framing::Datagram).is_ok_and(|request| {
                    branch_of(&request) == Some(&cx.attempt_branch(record.attempt)[..])
                });
            if is_calling && is_current {
                is_changed = true;
            } else {
                self.inherit_dismissal(cx, dismissal.clone());
            }
        }
        if is_changed {
            self.dismissals.propose(cx, Waiting::Lazy);
        }
    }

    /// Sends a request that a predecessor may not have delivered.
    pub fn inherit_dismissal(&mut self, cx: &mut CallContext, mut dismissal: Dismissal) {
        if planted("dismissal-forgotten") {
            return;
        }
        dismissal.flow = cx.flow_back(dismissal.flow).unwrap_or(dismissal.flow);
        if dismissal.flow.connection != Connection::Inbound {
            // Each process numbers its connections for itself.
            dismissal.flow.connection = Connection::Any;
        }
        if dismissal.ack.is_none() {
            self.dismissals.cancel_inherited(cx, dismissal);
        } else if self.dismissals.add(cx, dismissal.clone()) {
            self.send_dismissal(cx, dismissal);
        }
    }

    /// Cancels the INVITE that a predecessor sent from another home, with its Via and branch (RFC 3261 §9.1). If that
    /// is impossible, the callee rings until its own timeout.
    pub fn cancel_previous_invite(
        &mut self,
        cx: &mut CallContext,
        record: &CallRecord,
    ) -> Option<()> {
        let target = record.target()?;
        if target.is_application() {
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
            None if transport != record.admit.ingress.transport => {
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
        let invite =
            crate::dialogs::attempt::new_invite::write(cx, &record.admit, &received, &leg, &[]);
        let cancel = write_cancel(&Message::parse(&invite, Framing::Datagram).ok()?, b"");
        let dismissal = Dismissal {
            flow: Flow { local, ..flow },
            request: cancel,
            ack: None,
            party: Some(target.party.clone()),
        };
        self.dismissals.cancel_inherited(cx, dismissal);
        self.dismissals.propose(cx, Waiting::Lazy);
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
