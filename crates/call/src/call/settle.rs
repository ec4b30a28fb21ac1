//! What follows every input: the parts react to the call's new state, and a call without work is gone.

use record::Change;

use crate::call::Call;
use crate::dialogs::in_dialog::request_order;
use crate::dialogs::takeover::pending_invite;
use crate::setup::invitation::Invitation;

impl Call {
    /// Lets the application, the transfers and the services react to the call's new state.
    pub(super) fn drive(&mut self) {
        self.connect_placed();
        self.retry_order();
        self.run(|runner| runner.drive());
        self.run_ringing_checks();
        self.track_lost_caller();
        pending_invite::acknowledge_inherited(&mut self.dialogs, &mut self.cx, &self.media);
        self.drive_waiting_join();
        // A replacement is checked when it is committed, before its audio flows, and when it is proposed, for a successor.
        self.inherit_pause_of_new_leg();
        while self.transfers.is_some()
            && let Some(hangup) = self.transferring().drive()
        {
            self.hang_up(hangup);
        }
        self.follow_join();
        self.inherit_pause_of_new_leg();
        let is_in_menu = self.is_in_menu();
        if let Some(mut serving) = self.serving() {
            serving.follow_hold(is_in_menu);
        }
        while let Some(mut serving) = self.serving()
            && let Some(hangup) = serving.drive()
        {
            self.hang_up(hangup);
        }
    }

    fn drive_waiting_join(&mut self) {
        if self.transfers.is_none() {
            return;
        }
        if self.transferring().is_ack_overdue() {
            self.cx.lazy(Change::Acked(None));
            self.end_setup();
        }
        let final_status = self.final_status();
        self.transferring().drive_waiting_join(final_status);
    }

    fn repeat_earlier_requests(&mut self) {
        let exchanges = self.dialogs.exchanges();
        // A single request can't overtake another.
        if exchanges.len() < 2 && self.transfers.is_none() {
            return;
        }
        let of_transfers = self
            .transfers
            .iter()
            .flat_map(|transfers| transfers.requests());
        request_order::repeat_earlier(&mut self.cx, exchanges.requests().chain(of_transfers));
    }

    /// Ends the handling of an input or timer, and the call once no work is left.
    pub(super) fn settle(&mut self) {
        while let Some(request) = self.deferred.poll(&self.cx, &self.dialogs) {
            self.serve(request);
        }
        self.drive_second_invite();
        self.drive();
        // A repeated CANCEL gets 200 only while its INVITE is known.
        if self.cx.is_over()
            && !self.is_lingering()
            && self
                .invitation
                .as_ref()
                .is_some_and(|invitation| invitation.is_refused())
        {
            self.end_setup();
        }
        self.repeat_earlier_requests();
        if let Some(ok) = self
            .invitation
            .as_deref()
            .and_then(Invitation::unacknowledged_ok)
        {
            self.dialogs.send_ok_before_probes(&mut self.cx, ok);
        }
        let has_requests = self.dialogs.settle(&mut self.cx);
        let has_invites = self.abandoned.settle();
        let is_busy = || {
            self.invitation.is_some()
                || self.is_lingering()
                || self.cx.waiting().next().is_some()
                || self
                    .transfers
                    .as_ref()
                    .is_some_and(|transfers| transfers.is_busy())
                || self
                    .services
                    .as_ref()
                    .is_some_and(|services| services.is_busy())
        };
        if self.cx.is_over() && !has_requests && !has_invites && !is_busy() {
            self.cx
                .finish(self.dialogs.exchanges().cached_responses(&self.cx));
        }
    }
}
