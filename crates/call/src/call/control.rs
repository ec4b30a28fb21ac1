//! Connects a call to its services: starts recordings at the answer, dispatches orders, and completes a placed call.

use bytes::Bytes;
use record::Side;
use sip::{Framing, Method, Name, OwnedMessage, Writer};
use trunk::Party;

use crate::base::order::{Action, Control};
use crate::call::Call;
use crate::dialogs::leg::Role;
use crate::services::{self, Services, Serving};
use crate::wire::placing;

impl Call {
    /// The services, if the call has any.
    pub(super) fn serving(&mut self) -> Option<Serving<'_>> {
        let Call { cx, media, dialogs, services, .. } = self;
        Some(Serving { state: services.as_mut()?, cx, media, dialogs })
    }

    fn begin_services(&mut self) -> Serving<'_> {
        let Call { cx, media, dialogs, services, .. } = self;
        Serving { state: services.get_or_insert_with(|| Services::new(cx, media)), cx, media, dialogs }
    }

    /// Starts the recordings that the parties' settings ask for. The trunk of a flow counts as a party. The leg of a transfer is
    /// recorded in the call that was transferred.
    pub(super) fn start_recordings(&mut self) {
        let owner =
            self.application.as_ref().map(|it| Party::Trunk { name: it.owner().clone(), account: None });
        let parties = Side::BOTH
            .map(|side| self.cx.party_of(side).filter(|it| services::records(&self.cx, it)).cloned());
        for party in parties.into_iter().chain([owner.filter(|it| services::records(&self.cx, it))]).flatten()
        {
            self.begin_services().start(&party);
        }
    }

    /// Decides an order of the API. One that comes in the moment of an answer is left to its repetition.
    pub(super) fn control(&mut self, order: &Control) {
        let is_answered = self.dialogs.legs().with_role(Role::Caller).is_some() && self.cx.is_active();
        if !is_answered
            || self.cx.is_confirming()
            || self.invitation.is_some()
            || self.begin_services().knows(order)
        {
            return;
        }
        let result = match &order.action {
            Action::Transfer(transfer) => {
                self.transferring().order(transfer, None, order.tenant.is_some()).map_err(|it| it.text)
            }
            Action::TransferFor(party, transfer) => {
                self.transferring().order(transfer, Some(party), order.tenant.is_some()).map_err(|it| it.text)
            }
            Action::Connect(spec) => {
                let mut result = Err("no flow or bot has the call any more");
                self.run(|runner| {
                    let connected = runner.connect(spec, order.tenant.is_some());
                    result = connected.as_ref().map(drop).map_err(|why| *why);
                    connected.ok().flatten()
                });
                result.map_err(str::to_owned)
            }
            _ => {
                let is_in_menu = self.application.as_ref().is_some_and(|it| !it.has_bot());
                self.begin_services().carry_out(order, is_in_menu).map_err(str::to_owned)
            }
        };
        self.begin_services().decide(order, result);
    }

    /// The first target of a placed call has answered. Its empty leg is transferred to the second one, and acknowledges the 200.
    /// The INVITE stays in the record until then, so a successor does the same.
    pub(super) fn connect_placed(&mut self) -> Option<()> {
        let invite = self
            .invitation
            .as_ref()
            .filter(|_| self.cx.is_answered() && self.cx.is_placed())?
            .message()
            .clone();
        let (view, mut ack) = (invite.view(), Vec::new());
        let tag = self
            .dialogs
            .dialog(Side::Ingress)
            .filter(|_| self.dialogs.awaits_ack())?
            .state()
            .local_tag
            .clone();
        let mut writer = Writer::request(&mut ack, Method::Ack, view.uri()?);
        writer.copy(&view, Name::Via).copy(&view, Name::From).copy(&view, Name::CallId).cseq(1, Method::Ack);
        writer.header(Name::To, &[view.get(Name::To)?, b";tag=", tag.as_bytes()]).end();
        self.dialogs.stop_awaiting_ack();
        let (spec, is_restricted) = placing::second_target(&view)?;
        let hangup = self.transferring().connect_placed(&spec, is_restricted);
        self.receive_ack(&OwnedMessage::parse(Bytes::from(ack), Framing::Datagram).ok()?);
        hangup.into_iter().for_each(|it| self.hang_up(it));
        Some(())
    }
}
