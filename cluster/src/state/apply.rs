//! `apply`: the one function that changes the state.

use std::sync::Arc;

use machine::museum::planted;
use record::{CallCommand, CallId, CallRecord, Cdr, Epoch, HomeId, NodeId};
use serde::Serialize;
use trunk::{Kind, Name, Party, Resource, Resources, Scope};

use super::billing::JournalWriter;
use super::brand::StoredBrand;
use super::consistency::debug_assert_call;
use super::digest::{self, Mixer};
use super::members::MemberWriter;
use super::numbering::Continuation;
use super::quality::Counter;
use super::shards::{Ledger, Quotas};
use super::stage::Staging;
use super::step::CallStep;
use super::succession::Succession;
use super::takeovers::TakeoverWriter;
use super::tenant_ids;
use super::third_release;
use super::windows::AllWindows;
use super::{CalendarReport, Delta, State};
use super::{self_service, tenant_shares};
use crate::command::{Batch, Command, ForTenants, Outcome, Refused, Stamped, Verdict};
use crate::model::access::{AccessOrder, AccountChange, Edit};
use crate::model::balance::BalanceOrder;
use crate::model::member::{Pause, Presence, SetPresence};
use crate::model::sink::SinkReport;
use crate::model::skipped::{Sequence, Skipped};
use crate::model::takeover::{Eviction, HomeOpened};
use crate::model::user::UserOrder;
use crate::v2::{self, Frozen as _};

impl State {
    /// Applies a batch. What changed is added to `deltas`, in order.
    pub fn apply(&mut self, stamped: &Stamped, deltas: &mut Vec<Delta>) -> Verdict {
        let expired = self.closing.expired(self.time, stamped.time);
        self.forget_closing(&expired);
        TakeoverWriter { state: self }.advance(stamped.time);
        // A new leader's clock may lag behind batches that it had not applied; cluster time never goes back.
        self.time = self.time.max(stamped.time);
        if planted("time-turned-back") {
            self.time = stamped.time;
        }
        self.calendar.advance(self.term, self.time);
        let window_time = self.window_time();
        self.balances.spending_mut().set_time(window_time);
        self.balances.set_matching(self.version().matching());
        self.invites.forget(self.time);
        self.proofs.forget(self.time);
        MemberWriter::of(self).end_rests();
        if self.bindings.forget(self.time) {
            self.prune_health();
        }
        MemberWriter::follow_tables(self, deltas);
        Staging {
            state: self,
            deltas,
        }
        .expire();
        let batch = &stamped.batch;
        if let Err(verdict) = self.accept(batch) {
            return verdict;
        }
        let outcomes = batch
            .commands
            .iter()
            .map(|command| self.command(batch, command, deltas))
            .collect();
        MemberWriter::follow_tables(self, deltas);
        self.calls
            .queues_mut()
            .check_limits(|scope| self.slots.free(scope, &self.resources));
        Verdict::Applied(outcomes)
    }

    fn command(&mut self, batch: &Batch, command: &Command, deltas: &mut Vec<Delta>) -> Outcome {
        match command {
            Command::Boot(boot) => self
                .boot(batch.node, boot, deltas)
                .map_or_else(Outcome::Refused, Outcome::Booted),
            Command::Call {
                call,
                home,
                epoch,
                command,
            } => self.command_of_call(batch, *call, *home, *epoch, command, deltas),
            Command::PutResources(set) => {
                Outcome::Put(self.put(&third_release::read(self, batch, set), deltas))
            }
            Command::DeleteResource { kind, name } => {
                Outcome::Deleted(self.delete(*kind, name, deltas))
            }
            Command::CdrsDurable(up_to) => self.note_cdrs(batch.node, *up_to, &Skipped::default()),
            Command::AdoptCdrs(up_to, skipped) => self.note_cdrs(batch.node, *up_to, skipped),
            Command::Closed(calls) => {
                self.forget_closing(calls);
                Outcome::Done
            }
            Command::Tick => Outcome::Done,
            Command::Presence(SetPresence { member, presence }) => {
                outcome(MemberWriter::of(self).set_presence(member, *presence, None))
            }
            Command::Pause(Pause { member, reason }) => {
                outcome(MemberWriter::of(self).set_presence(member, Presence::Paused, Some(reason)))
            }
            Command::Evict {
                node,
                incarnation,
                term,
            } => outcome(self.evict(Eviction::unmeasured(*node, *incarnation, *term), deltas)),
            Command::EvictWith(eviction) => outcome(self.evict(*eviction, deltas)),
            Command::Opened(report) => self.note_opened(*report),
            Command::Leave => outcome(self.leave(batch.node, deltas)),
            Command::Return => outcome(self.mark_alive(batch.node, deltas)),
            Command::Yield { home, epoch } => {
                outcome(self.yield_home(batch.node, *home, *epoch, deltas))
            }
            Command::Drain { node, until } => outcome(self.drain(*node, *until, deltas)),
            Command::DrainWith(node, options) => outcome(self.drain_with(*node, *options, deltas)),
            Command::Resume(node) => outcome(self.resume(*node, deltas)),
            Command::Remove(node) => outcome(self.remove(*node, deltas)),
            Command::RaiseVersion(to) => outcome(self.upgrade(*to, deltas)),
            Command::Register(register) => Outcome::Registered(self.register(batch.node, register)),
            Command::RegistrationUpdate(update) => {
                outcome(self.update_registration(batch.node, update))
            }
            Command::Restore(backup) => outcome(self.restore(backup, deltas)),
            Command::Health(health) => outcome(self.note_health(batch.node, health)),
            Command::Sink(report) => outcome(self.note_delivery(batch.node, report)),
            Command::Balance(order) => outcome(self.order_balance(order)),
            Command::Access(order) => outcome(self.order_access(batch.node, order)),
            Command::Edit(edit) => self.edit(batch, edit, deltas),
            Command::Certificate(note) => outcome(self.certificate.note(note)),
            Command::NodePlacement(placement) => {
                outcome(self.set_placement(batch.node, placement.clone()))
            }
            Command::Shard(command) => {
                Ledger {
                    state: self,
                    deltas,
                }
                .apply(batch, command);
                Outcome::Done
            }
            Command::Exhausted(exhausted) => outcome(self.set_exhausted(batch.node, *exhausted)),
            Command::AddressFailed(home, has_failed) => {
                outcome(self.set_address_failed(batch.node, home, *has_failed))
            }
            Command::Unbind(trunk, account, device) => {
                self.unbind(trunk, *account, *device);
                Outcome::Done
            }
            Command::DeletePrompt(key) => {
                outcome(self.prompts.take(key).map(drop).ok_or(Refused::Stale))
            }
            Command::Stage(order) => Staging {
                state: self,
                deltas,
            }
            .order(batch, order),
            Command::Billing(order) => {
                JournalWriter::of(self).order_billing(order);
                Outcome::Done
            }
            Command::User(order) => outcome(self.order_users(order)),
            Command::Connections(update) => outcome(self.update_connections(batch.node, update)),
            Command::Calendar(report) => outcome(self.set_calendar(report)),
            Command::ForTenants(order) => self.command_for(batch, order, deltas),
            Command::Orders(_) => Outcome::Refused(Refused::Stale),
            Command::Blocklist(change) => outcome(self.change_blocklist(change, deltas)),
        }
    }

    fn command_of_call(
        &mut self,
        batch: &Batch,
        call: CallId,
        home: HomeId,
        epoch: Epoch,
        command: &CallCommand,
        deltas: &mut Vec<Delta>,
    ) -> Outcome {
        let wish = self.shards.wishes.get(&batch.node);
        let can_wait = wish.is_some_and(|wish| wish.life == batch.incarnation);
        let mut step = CallStep {
            state: self,
            deltas,
            node: batch.node,
            call,
            home,
        };
        if !step.state.shards.is_empty() && step.recall_quota(epoch, command) && can_wait {
            return Outcome::Lent;
        }
        let outcome = step.run(epoch, command);
        debug_assert_call(self, call);
        Outcome::Call(outcome)
    }

    fn command_for(
        &mut self,
        batch: &Batch,
        order: &ForTenants,
        deltas: &mut Vec<Delta>,
    ) -> Outcome {
        let allowed = tenant_ids::check(self, order)
            .and_then(|()| tenant_shares::check(self, &order.command));
        match allowed {
            Ok(()) => self.command(batch, &order.command.clone().into(), deltas),
            Err(why) => Outcome::Refused(why),
        }
    }

    fn forget_closing(&mut self, calls: &[CallId]) {
        for call in calls {
            if self.closing.remove(*call) {
                self.deleted_parties.remove(*call);
                self.former_owners.remove(*call);
            }
        }
    }

    fn note_opened(&mut self, report: HomeOpened) -> Outcome {
        self.takeovers.note_opened(report);
        Outcome::Done
    }

    fn note_delivery(&mut self, node: NodeId, report: &SinkReport) -> Result<(), Refused> {
        let is_deliverer = self.deliverer(&report.sink) == Some(node);
        let made = self.last_seq_for(&report.sink);
        self.sinks.note(node, is_deliverer, made, report)
    }

    /// Records that the CDRs up to `up_to` are on a node's disk, and releases those that are on enough disks.
    fn note_cdrs(&mut self, node: NodeId, up_to: u64, skipped: &Skipped) -> Outcome {
        Continuation { state: self }.adopt_cdrs(up_to, skipped);
        self.roster
            .raise_cdrs_durable(node, self.cdrs.made().min(up_to));
        self.cdrs.release(self.cdrs_safe());
        Outcome::Done
    }

    fn order_access(&mut self, node: NodeId, order: &AccessOrder) -> Result<(), Refused> {
        match order {
            AccessOrder::Grant(token) => {
                self.tokens.grant(token, &self.resources, self.version())?
            }
            AccessOrder::Withdraw(name) => {
                if !self.tokens.withdraw(name) {
                    return Err(Refused::UnknownToken(name.clone()));
                }
                self.rights.follow(&self.tokens, &self.users);
            }
            AccessOrder::Join(order) => self.join_tokens.apply(order)?,
            AccessOrder::SetRight(principal, right, is_granted) => {
                self.rights.set(
                    (principal.clone(), *right),
                    *is_granted,
                    &self.tokens,
                    &self.users,
                )?;
            }
            AccessOrder::ByTenant(author, change) => {
                self_service::check(self, author, change)?;
                self.change_account(node, change)?;
            }
            AccessOrder::SetBrand(brand) => self.brand = StoredBrand::new(brand.clone()),
            AccessOrder::Note(deeds) => self.audit.note(deeds),
            AccessOrder::NoteBy(author, deeds) => {
                self.audit.note_by(author.as_ref(), deeds, &self.resources)
            }
            AccessOrder::NoteFor(entries) => self.audit.note_for(entries),
            AccessOrder::AuditDurable(up_to) => {
                let position = self.skipped(Sequence::Audit).lines_up_to(*up_to);
                self.audit.raise_durable(node, position, &self.roster)
            }
        }
        self.audit.trim(self.version(), &self.roster);
        Ok(())
    }

    fn change_account(&mut self, node: NodeId, change: &AccountChange) -> Result<(), Refused> {
        let order = match change.clone() {
            AccountChange::Grant(token) => AccessOrder::Grant(token),
            AccountChange::Withdraw(name) => AccessOrder::Withdraw(name),
            AccountChange::SetRight(principal, right, is_granted) => {
                AccessOrder::SetRight(principal, right, is_granted)
            }
            AccountChange::User(order) => return self.order_users(&order),
        };
        self.order_access(node, &order)
    }

    fn order_users(&mut self, order: &UserOrder) -> Result<(), Refused> {
        self.users.order(order, &self.resources)?;
        if matches!(order, UserOrder::Delete(_)) {
            self.rights.follow(&self.tokens, &self.users);
        }
        Ok(())
    }

    /// Counts a call in the windows of these trunks.
    pub(super) fn count(&mut self, trunks: &[Name]) {
        for name in trunks {
            self.count_in_windows(&Scope::Trunk(name.clone()));
        }
    }

    /// Counts a call to a party in its windows, if that is a gateway.
    pub(super) fn count_callee(&mut self, callee: &Party) {
        if callee.trunk().is_none() && self.version().counts_gateway_calls() {
            self.count_in_windows(&callee.scope());
        }
    }

    fn count_in_windows(&mut self, scope: &Scope) {
        let Some(limits) = self.resources.rate_limits(scope) else {
            return;
        };
        self.windows.count(scope, limits, self.window_time());
        if planted("call-counted-twice") {
            self.windows.count(scope, limits, self.window_time());
        }
        self.calendar.note_call(self.term, scope);
        let is_trunk = matches!(scope, Scope::Trunk(_));
        let mut mixer = Mixer::new(if is_trunk { b'w' } else { b'W' });
        mixer.bytes(scope.name().as_bytes());
        mixer.number(self.time.0);
        self.history = self.history.wrapping_add(mixer.finish());
    }

    /// Applies a leader's report, and corrects the times that it shows to be wrong.
    fn set_calendar(&mut self, report: &CalendarReport) -> Result<(), Refused> {
        if !self.version().keeps_calendar() || report.term != self.term {
            return Err(Refused::Stale);
        }
        let settled = self.calendar.last_settled();
        let before = self.window_time();
        let misdated = self.calendar.apply(report, self.time);
        let now = self.window_time();
        TakeoverWriter { state: self }.insert_outage(settled, now.0.saturating_sub(before.0));
        self.balances.spending_mut().set_time(now);
        for (scope, calls) in &misdated.calls {
            if let Some(limits) = self.resources.rate_limits(scope) {
                self.windows.recount(scope, limits, *calls, now);
            }
        }
        JournalWriter::of(self).move_to_today(&misdated.entries);
        Ok(())
    }

    /// Rates a CDR, charges its price, and assigns its number. A refused call and a call of a shard have no `record`.
    pub(super) fn commit_cdr(
        &mut self,
        mut cdr: Arc<Cdr>,
        record: Option<&CallRecord>,
        deltas: &mut Vec<Delta>,
    ) {
        if self.version().cancels_open_attempts()
            && cdr.ends_while_flow_rings()
            && let Some(last) = Arc::make_mut(&mut cdr).attempts.last_mut()
        {
            last.status = Some(487);
        }
        if record.is_none() {
            self.former_owners.note_cdr(&cdr, &self.resources);
        }
        let owners = self.owners();
        if self.version().separates_tenants() {
            owners.attribute(&mut cdr, record);
        }
        if record.is_none() {
            self.former_owners.remove(cdr.id);
        }
        if self.version().has_balances() {
            // A shard's CDR is shared with the log, so avoid the copy if there is no tariff.
            if !self.resources.tariffs.is_empty() || !self.pins.is_empty() {
                let id = cdr.id;
                Arc::make_mut(&mut cdr).rate_by(self.version().matching(), |scope, number| {
                    self.pins.tariff(id, scope, number, &self.resources)
                });
                self.pins.remove(id);
                if self.version().keeps_payers() {
                    Arc::make_mut(&mut cdr).drop_incoming_price_without_gateway();
                }
            }
            let is_emergency = record.is_some_and(|record| record.admit.emergency);
            self.balances
                .settle(&mut cdr, is_emergency, &self.resources, self.version());
        }
        if self.closing.get(cdr.id).is_none() {
            self.deleted_parties.remove(cdr.id);
        }
        if !self.version().has_numbered_fields() {
            Arc::make_mut(&mut cdr).drop_new_fields();
        }
        owners.name_called_tenants(&mut cdr);
        self.queue_history.count(&cdr, self.time);
        if let Some(record) = record
            && record.id == cdr.id
        {
            self.takeovers.note_end(self.time, record.home, &cdr);
        }
        JournalWriter::of(self).note_unbalanced_charge(&cdr);
        if self.version().has_ratings()
            && let Some(call) = crate::UnpricedCall::of(&cdr)
        {
            JournalWriter::of(self).raise_unpriced(call);
        }
        if let Some(mut counter) = Counter::of(self) {
            counter.count_ended(&cdr);
        }
        let number = self
            .cdrs
            .keep(cdr.clone(), self.numbering.of(Sequence::Cdrs));
        let mut mixer = Mixer::new(b'd');
        mixer.number(number);
        mixer.number(cdr.id.0);
        mixer.number(u64::from(cdr.sip_status));
        if let Some(price) = &cdr.price {
            mixer.number(price.amount.map_or(u64::MAX, |amount| amount.0));
        }
        self.history = self.history.wrapping_add(mixer.finish());
        deltas.push(Delta::Cdr(number, cdr));
    }

    /// Starts and forgets sinks' progress. A sink that changes between CDRs and alerts starts anew.
    fn follow_sinks(&mut self, before: &Resources) {
        for (name, sink) in &self.resources.sinks {
            if before
                .sinks
                .get(name)
                .is_some_and(|old| old.is_for_alerts() != sink.is_for_alerts())
            {
                self.sinks.set(name, None);
            }
        }
        let made: std::collections::BTreeMap<&Name, u64> = self
            .resources
            .sinks
            .keys()
            .map(|sink| (sink, self.last_seq_for(sink)))
            .collect();
        self.sinks
            .follow(&self.resources, |sink| made.get(sink).copied().unwrap_or(0));
    }

    /// Begins to use up the reservation of a call or forwarded leg.
    pub(super) fn start_reservation(&mut self, leg: CallId, answered: machine::ClusterTime) {
        let terms = super::balances::Terms {
            resources: &self.resources,
            calls: &self.calls,
            pins: &self.pins,
            version: self.version(),
        };
        self.balances.answered(leg, answered, terms);
    }

    fn order_balance(&mut self, order: &BalanceOrder) -> Result<(), Refused> {
        let resources = &self.resources;
        let now = self.time;
        match order {
            BalanceOrder::Pay {
                tenant,
                currency,
                payment,
            } => JournalWriter::of(self).pay(tenant, currency, payment),
            BalanceOrder::Renew(calls) => {
                let terms = super::balances::Terms {
                    resources,
                    calls: &self.calls,
                    pins: &self.pins,
                    version: self.version(),
                };
                for call in calls {
                    self.balances.renew(*call, now, terms);
                }
                Ok(())
            }
            BalanceOrder::Restore(tenant, balance) => self.balances.put(tenant, balance, resources),
        }
    }

    /// Applies a conditional change, unless the resources have changed since its proposer read them.
    fn edit(&mut self, batch: &Batch, edit: &Edit, deltas: &mut Vec<Delta>) -> Outcome {
        let (Edit::Put(seen, _) | Edit::Delete(seen, ..) | Edit::DeleteNumbers(seen, _)) = edit;
        if *seen != self.resources.version {
            return Outcome::Refused(Refused::Stale);
        }
        match edit {
            Edit::Put(_, set) => {
                Outcome::Put(self.put(&third_release::read(self, batch, set), deltas))
            }
            Edit::Delete(_, kind, name) => Outcome::Deleted(self.delete(*kind, name, deltas)),
            Edit::DeleteNumbers(_, numbers) => {
                Outcome::Deleted(self.delete_numbers(numbers, deltas))
            }
        }
    }

    /// Raises the version, and keeps the meaning of the resources.
    fn upgrade(&mut self, to: u32, deltas: &mut Vec<Delta>) -> Result<(), Refused> {
        let sinks = self.version().upgraded_sinks(&self.resources);
        let had_tenant_ids = self.version().separates_tenants();
        let had_days = self.version().follows_members();
        self.raise_version(to)?;
        if !had_days && self.version().follows_members() {
            MemberWriter::begin_days(self);
        }
        if !had_tenant_ids
            && self.version().separates_tenants()
            && (Succession { state: self }).retire_deleted_tenants()
        {
            deltas.push(Delta::Resources(self.resources.clone()));
        }
        third_release::adopt(self, deltas);
        // Release 0.3 applies the step to its own version too, and rewrites nothing.
        if to > crate::model::version::THIRD && !sinks.is_empty() {
            // A sink that is stored already refers to nothing, so it is not refused.
            let _ = self.put(&sinks, deltas);
        }
        Ok(())
    }

    fn put(
        &mut self,
        set: &[Resource],
        deltas: &mut Vec<Delta>,
    ) -> Result<Vec<trunk::Applied>, trunk::ApplyError> {
        let before = self.resources.clone();
        let applied = Arc::make_mut(&mut self.resources).apply(set.to_vec())?;
        let changed = || {
            set.iter()
                .map(|resource| (resource.kind(), resource.name()))
        };
        Staging {
            state: self,
            deltas,
        }
        .follow(changed(), &before);
        // Nodes of different programs must hash the same bytes.
        let old: Option<Vec<_>> = if self.version().has_numbered_fields() {
            None
        } else {
            set.iter().map(v2::Resource::of).collect()
        };
        match old {
            Some(old) => self.resources_changed(&before, changed(), &old, deltas),
            None => self.resources_changed(&before, changed(), &set, deltas),
        }
        Ok(applied)
    }

    fn delete(
        &mut self,
        kind: Kind,
        name: &str,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), trunk::DeleteError> {
        let before = self.resources.clone();
        Arc::make_mut(&mut self.resources).delete(kind, name)?;
        Staging {
            state: self,
            deltas,
        }
        .follow([(kind, name)].into_iter(), &before);
        self.resources_changed(&before, [(kind, name)].into_iter(), &name, deltas);
        Ok(())
    }

    fn delete_numbers(
        &mut self,
        numbers: &[Name],
        deltas: &mut Vec<Delta>,
    ) -> Result<(), trunk::DeleteError> {
        let before = self.resources.clone();
        Arc::make_mut(&mut self.resources).delete_numbers(numbers)?;
        Staging {
            state: self,
            deltas,
        }
        .follow(
            numbers.iter().map(|number| (Kind::Number, number.as_str())),
            &before,
        );
        self.resources_changed(&before, std::iter::empty(), &numbers, deltas);
        deltas.push(Delta::Retired(before));
        Ok(())
    }

    /// The version of the resources stays, so that a feed of entries fails no conditional change.
    fn change_blocklist(
        &mut self,
        change: &trunk::ListChange,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refused> {
        if let Some(tenant) = &change.list.tenant
            && !self.resources.tenants.contains_key(tenant)
        {
            return Err(Refused::UnknownTenant(tenant.clone()));
        }
        Arc::make_mut(&mut self.resources).blocklists.change(change);
        if let Some(stage) = &mut self.stage {
            stage.follow_blocklist(change);
        }
        self.history = self
            .history
            .wrapping_add(digest::of_change(self.apply_version, change).unwrap_or(0));
        deltas.push(Delta::Resources(self.resources.clone()));
        Ok(())
    }

    /// `changed` has at least the trunks that are deleted, or have other accounts or another tenant.
    pub(super) fn resources_changed<'a, T: Serialize>(
        &mut self,
        before: &Resources,
        changed: impl Iterator<Item = (Kind, &'a str)>,
        change: &T,
        deltas: &mut Vec<Delta>,
    ) {
        if self.resources.version != before.version {
            let trunks: Vec<&trunk::Trunk> = changed
                .filter(|(kind, _)| *kind == Kind::Trunk)
                .filter_map(|(_, name)| before.trunks.get(name).map(Arc::as_ref))
                .collect();
            for old in &trunks {
                if !self.resources.trunks.contains_key(&old.name) {
                    self.windows.remove(&Scope::Trunk(old.name.clone()));
                }
                self.follow_accounts(old);
            }
            self.follow_member_accounts(before);
            self.users.follow_members(before, &self.resources);
            self.windows.follow_gateways(before, &self.resources);
            if planted("windows-cleared-by-reload") {
                self.windows = AllWindows::default();
            }
            if self.version().pins_rates() {
                let version = self.version();
                self.pins
                    .follow(&self.calls, before, &self.resources, version);
            }
            if self.version().keeps_deleted_parties() {
                let version = self.version();
                self.deleted_parties.follow(
                    &self.calls,
                    &self.closing,
                    before,
                    &self.resources,
                    version,
                );
            }
            self.slots.follow(before, &self.resources);
            self.calls.queues_mut().follow(before, &self.resources);
            Succession { state: self }.follow(before, &trunks);
            MemberWriter::of(self).follow(before);
            self.outbound_registrations.follow(before, &self.resources);
            self.prune_health();
            self.qualities.follow(before, &self.resources);
            self.follow_sinks(before);
            // Only a deletion removes a tenant.
            if self.resources.tenants.len() < before.tenants.len() {
                JournalWriter::of(self).note_deleted_tenants(before);
                self.balances.follow(&self.resources);
                self.tokens.follow(&self.resources);
                self.prompts.follow(&self.resources);
                self.users.follow(&self.resources);
                self.rights.follow(&self.tokens, &self.users);
            }
            Quotas {
                state: self,
                deltas,
            }
            .follow();
            let mut mixer = Mixer::new(b'r');
            mixer.number(self.resources.version);
            if let Some(change) = digest::of_change(self.apply_version, change) {
                mixer.number(change);
            }
            self.history = self.history.wrapping_add(mixer.finish());
            deltas.push(Delta::Resources(self.resources.clone()));
        }
    }
}

fn outcome(result: Result<(), Refused>) -> Outcome {
    result.map_or_else(Outcome::Refused, |()| Outcome::Done)
}
