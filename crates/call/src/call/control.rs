//! Connects a call to its services: starts recordings at the answer, dispatches orders, and completes a placed call.

use record::Side;
use trunk::Party;

use crate::base::order::{Action, Control, OrderError};
use crate::call::Call;
use crate::dialogs::leg::Role;
use crate::services;
use crate::services::{Services, Serving};
use crate::wire::{placing, route};

impl Call {
    /// The services, if the call has any.
    pub(super) fn serving(&mut self) -> Option<Serving<'_>> {
        let Call {
            cx,
            media,
            dialogs,
            services,
            ..
        } = self;
        Some(Serving {
            state: services.as_mut()?,
            cx,
            media,
            dialogs,
        })
    }

    fn begin_services(&mut self) -> Serving<'_> {
        let Call {
            cx,
            media,
            dialogs,
            services,
            ..
        } = self;
        Serving {
            state: services.get_or_insert_with(|| Services::new(cx, media)),
            cx,
            media,
            dialogs,
        }
    }

    /// Starts the recordings that the parties' settings ask for. The trunk of a flow counts as a party. The leg of a transfer is
    /// recorded in the call that was transferred.
    pub(super) fn start_recordings(&mut self) {
        self.inherit_first_pause();
        for party in self.recorded_parties() {
            self.begin_services().start(&party);
        }
        if self.services.is_some()
            && let Some(invite) = self
                .invitation
                .as_ref()
                .map(|invitation| invitation.message().clone())
        {
            self.begin_services().note_ids(&invite.view());
        }
    }

    fn recorded_parties(&self) -> Vec<Party> {
        let owner = self
            .application
            .as_ref()
            .map(|application| application.party());
        let parties = Side::BOTH
            .into_iter()
            .filter_map(|side| self.cx.party_of(side).cloned());
        let obliged = self.cx.obliged_to_record().map(|trunk| Party::Trunk {
            name: trunk.name.clone(),
            account: None,
        });
        parties
            .chain(owner)
            .chain(obliged)
            .filter(|party| services::records(&self.cx, party))
            .collect()
    }

    /// The call to a transfer's target follows the pause of the transferred call, until it gets an order itself.
    ///
    /// This runs after the commits that make the call visible to the API. So a pause is either seen here, or ordered by the API.
    pub(super) fn inherit_first_pause(&mut self) {
        let has_orders = self
            .services
            .as_ref()
            .is_some_and(|services| !services.record().orders.is_empty());
        if !has_orders && self.follow_pauses(Side::Ingress) {
            self.begin_services().prepare();
        }
    }

    /// Two calls that an attended transfer joins are paused if either is. The call to the target of another transfer has its
    /// pause from this one, and would undo a resume that is on its way.
    pub(super) fn inherit_pause_of_new_leg(&mut self) {
        if let Some(side) = self
            .transfers
            .as_ref()
            .and_then(|transfers| transfers.joined())
            && self.follow_pauses(side)
        {
            // The relay gets the formats with the new leg, after its commit.
            self.media.describe_audio();
        }
    }

    /// Pauses the copies of the tenants that are paused in the call to which the leg of a side leads. Gives whether there are any.
    fn follow_pauses(&mut self, side: Side) -> bool {
        let tenants = self.inherited_pauses(side);
        for tenant in &tenants {
            self.begin_services().set_paused(true, tenant.as_ref());
        }
        !tenants.is_empty()
    }

    fn inherited_pauses(&self, side: Side) -> Vec<Option<trunk::Name>> {
        let record = self.services.as_ref().map(|services| services.record());
        if !self.cx.is_internal(side) || !self.media.holds_ports() {
            return Vec::new();
        }
        let Some((linked, _)) = self
            .dialogs
            .dialog(side)
            .and_then(|dialog| route::call_of_tag(dialog.state().remote_tag.as_bytes()))
        else {
            return Vec::new();
        };
        let mut tenants: Vec<_> = record
            .iter()
            .flat_map(|record| record.tenants())
            .map(Some)
            .collect();
        tenants.extend(
            self.recorded_parties()
                .iter()
                .filter_map(|party| services::tenant_of(&self.cx, party))
                .map(Some),
        );
        if tenants.is_empty() {
            tenants.push(self.cx.tenant().cloned());
        }
        let paused = self.cx.context().calls.paused_tenants(linked);
        tenants.retain(|tenant| {
            paused.contains(tenant)
                && !record.is_some_and(|record| record.is_paused_for(tenant.as_ref()))
        });
        tenants.sort();
        tenants.dedup();
        tenants
    }

    /// Notes a transfer whose attempt was committed, but not its decision. The API repeats the order until it sees that.
    pub(super) fn restore_order(&mut self, order: u64) {
        let mut serving = self.begin_services();
        if !serving.has_decided(order) {
            serving.decide(order, None, "transfer", Ok(()));
        }
    }

    /// Decides an order of the API. One that comes in the moment of an answer is left to its repetition.
    pub(super) fn control(&mut self, order: &Control) {
        let is_answered =
            self.dialogs.legs().with_role(Role::Caller).is_some() && self.cx.is_active();
        if !is_answered
            || self.cx.is_confirming()
            || self.invitation.is_some()
            || self.begin_services().has_decided(order.id)
        {
            return;
        }
        // The other call may have inherited the pause, and would pass it back. The API repeats the resume.
        let is_joining = self.transfers.as_ref().is_some_and(|all| all.is_joining());
        if is_joining && matches!(order.action, Action::Pause(false)) {
            return;
        }
        if self
            .runner()
            .is_some_and(|mut runner| runner.defer_order(order))
            || self.postpone_for_queue(order)
        {
            return;
        }
        let result = match &order.action {
            Action::Transfer(transfer) => self
                .transferring()
                .order(transfer, None, order.tenant.is_some())
                .map_err(OrderError::Transfer),
            Action::TransferFor(party, transfer) => self
                .transferring()
                .order(transfer, Some(party), order.tenant.is_some())
                .map_err(OrderError::Transfer),
            Action::Join(other) => self.join_by_order(*other),
            Action::Connect(spec) => self.connect_by_order(order, spec),
            _ => {
                let is_in_menu = self.is_in_menu();
                self.begin_services().execute(order, is_in_menu)
            }
        };
        self.begin_services()
            .decide(order.id, order.tenant.as_ref(), order.action.word(), result);
    }

    /// The first target of a placed call has answered. Its empty leg is transferred to the second one, and acknowledges the 200.
    /// The INVITE stays in the record until then, so a successor does the same.
    pub(super) fn connect_placed(&mut self) {
        if !self.cx.is_answered() || !self.cx.is_placed() || !self.dialogs.awaits_ack() {
            return;
        }
        let Some(invitation) = &self.invitation else {
            debug_assert!(false, "the INVITE is kept while its 200 awaits the ACK");
            return;
        };
        let invite = invitation.message().clone();
        let invite = invite.view();
        let caller = self
            .dialogs
            .dialog(Side::Ingress)
            .expect("the caller's leg awaits the ACK");
        let Some(ack) = placing::ack(&invite, &caller.state().local_tag) else {
            debug_assert!(false, "we wrote the INVITE, so it can be acknowledged");
            return;
        };
        self.dialogs.stop_awaiting_ack();
        // Another release may have written a target that this one can't read. The call then ends for lack of an ACK.
        let Some((spec, is_restricted)) = placing::second_target(&invite) else {
            return;
        };
        let hangup = self.transferring().connect_placed(&spec, is_restricted);
        self.receive_ack(&ack);
        if let Some(hangup) = hangup {
            self.hang_up(hangup);
        }
    }
}
