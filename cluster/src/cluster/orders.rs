//! Operator commands to the cluster, and sink delivery reports.

use std::sync::Arc;

use machine::museum::planted;
use record::CallId;
use trunk::{Kind, Name, Resource, TenantId};

use crate::cluster::Cluster;
use crate::cluster::loader::{self, Loader};
use crate::command::{Command, ForTenants, Outcome, Refused, TenantCommand};
use crate::model::access::{AccessOrder, AccountChange, Attribution, Deed, Edit, Token};
use crate::model::balance::{BalanceOrder, Payment};
use crate::model::billing::BillingOrder;
use crate::model::certificate::{CertificateNote, SharedCertificate};
use crate::model::member::SetPresence;
use crate::model::registration::Register;
use crate::model::sink::SinkReport;
use crate::replica::proposer::Urgency;
use crate::state::{CalendarReport, PromptKey, Restore, check_token_share, check_user_share};

impl Cluster {
    /// A handle whose changes are for these tenants. They are refused if they would reach a later tenant of the same name, or
    /// the next owner of a trunk.
    pub fn for_tenants(&self, tenants: impl IntoIterator<Item = TenantId>) -> Cluster {
        Cluster {
            shared: self.shared.clone(),
            tenants: tenants.into_iter().collect(),
        }
    }

    /// Proposes a command for this handle's tenants. `None` if this process was fenced off meanwhile.
    pub async fn ask(&self, command: TenantCommand) -> Option<Outcome> {
        self.proposer().ask(self.with_tenant_ids(command)).await
    }

    /// Proposes a REGISTER for this handle's tenants. One that only refreshes its bindings shares a round with others.
    pub async fn register(&self, register: Register) -> Option<Outcome> {
        let bindings = self.read(|state| state.bindings_of(&register.trunk, register.account));
        let urgency = if register.only_refreshes(self.time(), &bindings) {
            Urgency::Refresh
        } else {
            Urgency::Urgent
        };
        let command = self.with_tenant_ids(TenantCommand::Register(Box::new(register)));
        self.proposer().ask_with(command, urgency).await
    }

    /// Adds the ids of this handle's tenants to a command, if every node can read them.
    pub(super) fn with_tenant_ids(&self, command: TenantCommand) -> Command {
        if !self.carries_tenant_ids() {
            return command.into();
        }
        Command::ForTenants(Box::new(ForTenants {
            tenants: self.tenants.to_vec(),
            command,
        }))
    }

    fn carries_tenant_ids(&self) -> bool {
        !self.tenants.is_empty() && self.read(|state| state.version().carries_tenant_ids())
    }

    /// Proposes this node's zone and weight unless the state has them. Call it periodically: during an upgrade it has
    /// to wait for the last node.
    pub fn set_placement(&self, placement: &crate::NodePlacement) {
        if self.may_send() && self.read(|state| state.lacks_placement(self.node(), placement)) {
            self.proposer()
                .submit(Command::NodePlacement(placement.clone()), Urgency::Urgent);
        }
    }

    /// Puts resources in place, all or nothing. `None` if this process was fenced off meanwhile.
    pub async fn put(
        &self,
        set: Vec<Resource>,
    ) -> Option<Result<Vec<trunk::Applied>, trunk::ApplyError>> {
        let by_name = self.for_tenants([]);
        loop {
            // Only another change of the same resources refuses it.
            if let Ok(result) = by_name.put_at(None, set.clone()).await? {
                return Some(result);
            }
        }
    }

    /// Puts a backup into an empty cluster, all or nothing. `None` if this process was fenced off meanwhile.
    pub async fn restore(&self, backup: Restore) -> Option<Result<(), Refused>> {
        Loader::new(self).restore(backup).await
    }

    /// Stores a prompt of G.711 µ-law samples, all or nothing. `None` if this process was fenced off meanwhile.
    pub async fn put_prompt(
        &self,
        key: PromptKey,
        at: machine::WallTime,
        mu_law: &[u8],
    ) -> Option<Result<(), Refused>> {
        Loader::new(self).put_prompt(key, at, mu_law).await
    }

    /// Deletes a prompt, and returns whether it existed. `None` if this process was fenced off meanwhile.
    pub async fn delete_prompt(&self, key: PromptKey) -> Option<bool> {
        Some(self.ask(TenantCommand::DeletePrompt(key)).await? == Outcome::Done)
    }

    /// Puts resources in place; with a version, only if there was no other change since they were at it. `Refused::Stale` if there
    /// was, or if another change touched a large one while it was staged. `None` if this process was fenced off meanwhile.
    pub async fn put_at(&self, version: Option<u64>, set: Vec<Resource>) -> loader::Put {
        let outcome = Loader::new(self).put(set, version).await;
        // A lower limit takes effect once the shards have returned their excess quota.
        self.shards().recalled().await;
        outcome
    }

    /// Removes a resource, whoever owns it. `None` if this process was fenced off meanwhile.
    pub async fn delete(&self, kind: Kind, name: String) -> Option<Result<(), trunk::DeleteError>> {
        self.for_tenants([]).delete_at(None, kind, name).await?.ok()
    }

    /// Removes a resource, under the condition of [`Cluster::put_at`].
    pub async fn delete_at(
        &self,
        version: Option<u64>,
        kind: Kind,
        name: String,
    ) -> Option<Result<Result<(), trunk::DeleteError>, Refused>> {
        let format = self.read(crate::State::version);
        if !format.knows(kind) {
            return Some(Ok(Err(trunk::DeleteError::Unknown { kind, name })));
        }
        let command = match version {
            Some(version) if format.has_tokens() => {
                TenantCommand::Edit(Box::new(Edit::Delete(version, kind, name)))
            }
            _ => TenantCommand::DeleteResource(kind, name),
        };
        match self.ask(command).await? {
            Outcome::Deleted(result) => Some(Ok(result)),
            Outcome::Refused(why) => Some(Err(why)),
            _ => None,
        }
    }

    /// Removes numbers in one commit, under the same condition.
    pub async fn delete_numbers_at(
        &self,
        version: u64,
        numbers: Vec<Name>,
    ) -> Option<Result<Result<(), trunk::DeleteError>, Refused>> {
        let edit = Edit::DeleteNumbers(version, numbers);
        match self.ask(TenantCommand::Edit(Box::new(edit))).await? {
            Outcome::Deleted(result) => Some(Ok(result)),
            Outcome::Refused(why) => Some(Err(why)),
            _ => None,
        }
    }

    /// Changes a block list. `None` if this process was fenced off meanwhile.
    pub async fn change_blocklist(&self, change: trunk::ListChange) -> Option<Result<(), Refused>> {
        self.execute(self.with_tenant_ids(TenantCommand::Blocklist(Box::new(change))))
            .await
    }

    /// Adds an API token. `None` if this process was fenced off meanwhile.
    pub async fn grant(&self, token: Token) -> Option<Result<(), Refused>> {
        if let Some(tenant) = &token.tenant
            && let Err(why) = self.read(|state| check_token_share(state, tenant))
        {
            return Some(Err(why));
        }
        self.change_access(AccessOrder::Grant(token)).await
    }

    /// Revokes an API token. `None` if this process was fenced off meanwhile.
    pub async fn withdraw(&self, token: Name) -> Option<Result<(), Refused>> {
        self.change_access(AccessOrder::Withdraw(token)).await
    }

    /// Changes the join tokens. `None` if this process was fenced off meanwhile.
    pub async fn change_join_tokens(&self, order: crate::JoinOrder) -> Option<Result<(), Refused>> {
        self.change_access(AccessOrder::Join(Box::new(order))).await
    }

    /// Grants a right, or withdraws it. `None` if this process was fenced off meanwhile.
    pub async fn set_right(
        &self,
        principal: crate::Principal,
        right: crate::Right,
        is_granted: bool,
    ) -> Option<Result<(), Refused>> {
        self.change_access(AccessOrder::SetRight(principal, right, is_granted))
            .await
    }

    /// Makes the provider's change of a user or token. `None` if this process was fenced off meanwhile.
    pub async fn change_account(&self, change: AccountChange) -> Option<Result<(), Refused>> {
        match change {
            AccountChange::Grant(token) => self.grant(token).await,
            AccountChange::Withdraw(name) => self.withdraw(name).await,
            AccountChange::SetRight(principal, right, is_granted) => {
                self.set_right(principal, right, is_granted).await
            }
            AccountChange::User(order) => self.order_users(order).await,
        }
    }

    /// Makes such a change for a tenant's administrator, if it may when the change is applied.
    pub async fn change_account_by(
        &self,
        author: crate::Principal,
        change: AccountChange,
    ) -> Option<Result<(), Refused>> {
        if !self.read(|state| state.version().has_self_service()) {
            return Some(Err(Refused::Stale));
        }
        self.change_access(AccessOrder::ByTenant(author, Box::new(change)))
            .await
    }

    /// Replaces the provider's brand; the default one clears it. `None` if this process was fenced off meanwhile.
    pub async fn set_brand(&self, brand: crate::Brand) -> Option<Result<(), Refused>> {
        if !self.read(|state| state.version().has_brand()) {
            return Some(Err(Refused::Stale));
        }
        self.change_access(AccessOrder::SetBrand(Arc::new(brand)))
            .await
    }

    /// Changes users or sessions. `None` if this process was fenced off meanwhile.
    pub async fn order_users(&self, order: crate::UserOrder) -> Option<Result<(), Refused>> {
        if let Some(user) = order.new_user()
            && let Some(tenant) = &user.tenant
            && let Err(why) = self.read(|state| check_user_share(state, tenant))
        {
            return Some(Err(why));
        }
        self.execute(self.with_tenant_ids(TenantCommand::User(Box::new(order))))
            .await
    }

    /// Appends entries to the audit log. `author` is the tenant of the token or user that has made them. `None` if this
    /// process was fenced off meanwhile.
    pub async fn note(
        &self,
        author: Option<Name>,
        deeds: Vec<Deed>,
    ) -> Option<Result<(), Refused>> {
        let mut has_ids = self.carries_tenant_ids();
        if planted("late-audit-entry-by-name") {
            has_ids = false;
        }
        let order = if has_ids {
            let entries = deeds
                .into_iter()
                .map(|deed| self.attribute(deed, author.as_ref()));
            AccessOrder::NoteFor(entries.collect())
        } else if self.read(|state| state.version().keeps_audit_files()) {
            AccessOrder::NoteBy(author, deeds)
        } else {
            AccessOrder::Note(deeds)
        };
        // The entry of a tenant that has been deleted meanwhile is not refused: the provider still reads it.
        self.execute(Command::Access(Box::new(order))).await
    }

    fn attribute(&self, deed: Deed, author: Option<&Name>) -> (Deed, Attribution) {
        let tenant = deed.tenant.as_ref();
        let owner = self.tenants.iter().find(|id| Some(id.name()) == tenant);
        let attribution = Attribution {
            owner: owner.cloned(),
            is_by_owner: owner.is_some() && author == tenant,
        };
        (deed, attribution)
    }

    /// Sets a member's presence. `None` if this process was fenced off meanwhile.
    pub async fn set_presence(&self, change: SetPresence) -> Option<Result<(), Refused>> {
        self.execute(self.with_tenant_ids(TenantCommand::Presence(change)))
            .await
    }

    /// Pauses a member with a reason. `None` if this process was fenced off meanwhile.
    pub async fn pause_member(&self, pause: crate::Pause) -> Option<Result<(), Refused>> {
        self.execute(self.with_tenant_ids(TenantCommand::Pause(pause)))
            .await
    }

    /// Ends the binding with this id of an account, or all its bindings. `None`: this node has stopped.
    pub async fn unbind(
        &self,
        trunk: trunk::Name,
        account: u16,
        device: Option<u32>,
    ) -> Option<()> {
        self.ask(TenantCommand::Unbind(trunk, account, device))
            .await
            .map(drop)
    }

    /// Proposes whether this node is out of disk, files or memory, if the state differs.
    pub fn set_exhausted(&self, exhausted: bool) {
        let has_changed = |state: &crate::State| {
            state.version().records_moves()
                && state
                    .node(self.node())
                    .is_some_and(|node| node.exhausted != exhausted)
        };

        if self.read(has_changed)
            && self.may_send()
            && self.proposer().backlog().commands < BACKLOG_MAX
        {
            self.proposer()
                .submit(Command::Exhausted(exhausted), Urgency::Urgent);
        }
    }

    /// Reports whether this node has failed to bring up the address of a floating home. The caller repeats it until
    /// the state agrees.
    pub fn set_address_failed(&self, home: &trunk::Name, has_failed: bool) {
        let is_supported = self.read(|state| state.version().records_failed_addresses());
        if is_supported && self.may_send() && self.proposer().backlog().commands < BACKLOG_MAX {
            let command = Command::AddressFailed(home.clone(), has_failed);
            self.proposer().submit(command, Urgency::Urgent);
        }
    }

    /// Proposes the leader's report of calendar time.
    pub fn report_calendar(&self, report: CalendarReport) {
        let is_supported = self.read(|state| state.version().keeps_calendar());
        if is_supported && self.may_send() && self.proposer().backlog().commands < BACKLOG_MAX {
            self.proposer()
                .submit(Command::Calendar(Box::new(report)), Urgency::Urgent);
        }
    }

    /// Proposes a command whose only result is success or a refusal.
    async fn execute(&self, command: Command) -> Option<Result<(), Refused>> {
        match self.proposer().ask(command).await? {
            Outcome::Refused(why) => Some(Err(why)),
            _ => Some(Ok(())),
        }
    }

    async fn change_access(&self, order: AccessOrder) -> Option<Result<(), Refused>> {
        self.execute(self.with_tenant_ids(TenantCommand::Access(Box::new(order))))
            .await
    }

    /// Adds money to a tenant's balance, or takes some back. `None` if this process was fenced off meanwhile.
    pub async fn pay(
        &self,
        tenant: Name,
        currency: String,
        payment: Payment,
    ) -> Option<Result<(), Refused>> {
        self.order_balance(BalanceOrder::Pay {
            tenant,
            currency,
            payment,
        })
        .await
    }

    /// Numbers and stores statements, unless their months are closed or have more than the given numbers of adjustments.
    /// The state shows the result. `None` if this process was fenced off meanwhile.
    pub async fn close_statements(
        &self,
        statements: Vec<(crate::ClosedStatement, u64)>,
    ) -> Option<()> {
        // A cluster at version 16 has no adjustments, and knows only `Close`.
        let order = if statements.iter().all(|(_, count)| *count == 0) {
            BillingOrder::Close(statements.into_iter().map(|(closed, _)| closed).collect())
        } else {
            BillingOrder::CloseAdjusted(statements)
        };
        self.order_billing(order).await
    }

    /// Stores an adjustment, unless its id is taken or its month is closed. The result is as above.
    pub async fn adjust(&self, adjustment: crate::Adjustment) -> Option<()> {
        self.order_billing(BillingOrder::Adjust(adjustment)).await
    }

    /// Deletes the statements of the months before this one. `None` if this process was fenced off meanwhile.
    pub async fn delete_statements(&self, before: String) -> Option<()> {
        self.order_billing(BillingOrder::DeleteStatements(before))
            .await
    }

    /// Waits until this node has applied all that was committed before the call. `None` if this process was fenced off.
    pub async fn catch_up(&self) -> Option<()> {
        self.proposer().ask(Command::Tick).await.map(drop)
    }

    async fn order_billing(&self, order: BillingOrder) -> Option<()> {
        self.proposer()
            .ask(Command::Billing(Box::new(order)))
            .await
            .map(drop)
    }

    async fn order_balance(&self, order: BalanceOrder) -> Option<Result<(), Refused>> {
        self.execute(self.with_tenant_ids(TenantCommand::Balance(Box::new(order))))
            .await
    }

    /// Extends the reservations of active calls. Does not wait: the result appears in the state.
    pub fn renew_reservations(&self, calls: Vec<CallId>) {
        self.proposer().submit(
            Command::Balance(Box::new(BalanceOrder::Renew(calls))),
            Urgency::Lazy,
        );
    }

    /// Replicates the certificate state, provided that it has had exactly `follows` updates. `None` if this process was
    /// fenced off meanwhile.
    pub async fn share_certificate(
        &self,
        follows: u64,
        certificate: &SharedCertificate,
    ) -> Option<Result<(), Refused>> {
        let text = serde_json::to_string(certificate).expect("texts and numbers are JSON");
        let note = CertificateNote { follows, text };
        self.execute(Command::Certificate(Box::new(note))).await
    }

    /// Reports the result of a delivery to a sink. Does not wait: if the report is lost with this process, the next
    /// process recovers it.
    pub fn note_sink(&self, report: SinkReport) {
        self.proposer()
            .submit(Command::Sink(Box::new(report)), Urgency::Lazy);
    }

    /// Waits until a cluster that was just founded or upgraded has agreed on its version, for 3 s at most.
    pub async fn version_agreed(&self) {
        loader::Loader::new(self).version_agreed().await;
    }

    /// A dry run: the changes that applying these resources would make.
    ///
    /// # Errors
    /// They can't be applied.
    pub fn dry_run(&self, set: Vec<Resource>) -> Result<Vec<trunk::Applied>, trunk::ApplyError> {
        loader::check(self, &set)?;
        let resources = self.read(|state| state.resources().clone());
        Arc::unwrap_or_clone(resources).apply(set)
    }
}

/// Periodic reports are proposed only while fewer commands than this are pending.
const BACKLOG_MAX: usize = 256;
