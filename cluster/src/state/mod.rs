//! The replicated state: the same on every node at the same index of the log.
//!
//! `apply` knows the batch, the leader's time on it, and nothing else: no clock, no randomness, no I/O, no floats,
//! ordered maps only.

mod access;
mod apply;
mod audit;
mod backup;
mod balances;
mod billing;
mod bindings;
mod brand;
mod calendar;
mod call_counts;
mod calls;
mod cdrs;
mod certificate;
mod closing;
mod connections;
mod consistency;
mod deleted_parties;
mod delta;
mod digest;
mod emergency_callers;
mod health;
mod homes;
mod invites;
mod join_tokens;
mod live;
mod members;
mod nodes;
mod nonce_uses;
mod numbering;
mod outbound_registrations;
mod own_calls;
mod owners;
mod party_calls;
mod pins;
mod placed_channel;
mod placement;
mod prompts;
mod quality;
mod queue_history;
mod queues;
mod rights;
mod roster;
mod second_factors;
pub(crate) mod sections;
mod self_service;
mod shards;
mod sinks;
mod slots;
mod snapshot;
mod spending;
mod stage;
mod step;
mod succession;
mod takeovers;
mod tenant_channels;
mod tenant_ids;
mod tenant_limit;
mod tenant_shares;
mod third_release;
mod tokens;
mod upgrade;
mod users;
mod windows;

use std::sync::Arc;

use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, CallRecord, Cdr, HomeId, InviteKey, NodeId};
use trunk::{Name, Resources, Scope, Side};

use crate::model::access::{Deed, NotedDeed, Principal, Right, Token};
use crate::model::balance::Balance;
use crate::model::certificate::SharedCertificate;
use crate::model::shard::{CallSummary, QueuedCaller};
use crate::model::sink::SinkProgress;
use crate::model::skipped::{Sequence, Skipped};
use crate::model::version::SECOND;

pub use crate::model::calendar::CalendarReport;
pub use crate::model::home::{Home, HomeKind};
pub use crate::model::prompt::PromptKey;
pub use crate::model::stage::{Activation, StageOrder};
pub use crate::model::version::{APPLY_VERSION, Version};
pub(crate) use numbering::skip_lost_numbers;

pub(crate) use backup::Kept;
pub use backup::Restore;
pub use calendar::Calendar;
pub use call_counts::LiveCallCounts;
pub use closing::ClosingCalls;
pub use delta::Delta;
pub use invites::Placement;
pub use join_tokens::{ClaimError, JoinTokens};
pub use live::{LiveCall, LiveCalls};
pub use members::{AgentDays, Demand};
pub use nodes::Node;
pub(crate) use nonce_uses::NonceUses;
pub use numbering::SavedDeed;
pub use owners::Owners;
pub(crate) use prompts::Piece;
pub use prompts::{Prompt, Prompts};
pub use queue_history::{QueueFigures, QueueHistory, QueueInterval};
pub use second_factors::SecondFactors;
pub use shards::{Shard, Shards};
pub(crate) use shards::{first_tokens, is_free, is_orphan, is_revoking, may_admit, overdue};
pub use snapshot::SnapshotError;
pub(crate) use stage::Item;
pub use takeovers::Takeovers;
pub(crate) use tenant_shares::{check_token_share, check_user_share};
pub use users::Users;

/// The replicated state. Tables that grow with the calls are trees that clones share, so that cloning for a snapshot
/// blocks nothing.
#[derive(Clone, Debug, Default)]
pub struct State {
    time: ClusterTime,
    calendar: Calendar,
    resources: Arc<Resources>,
    roster: roster::Roster,
    takeovers: Takeovers,
    calls: calls::Calls,
    closing: ClosingCalls,
    shards: Shards,
    slots: slots::Slots,
    members: members::Members,
    windows: windows::AllWindows,
    emergency_callers: emergency_callers::EmergencyCallers,
    connections: connections::Connections,
    invites: invites::Invites,
    cdrs: cdrs::Cdrs,
    numbering: numbering::Numbering,
    bindings: bindings::Bindings,
    proofs: nonce_uses::NonceUses,
    outbound_registrations: outbound_registrations::OutboundRegistrations,
    health: health::Healths,
    qualities: quality::Qualities,
    queue_history: QueueHistory,
    sinks: sinks::Sinks,
    balances: balances::Balances,
    pins: pins::Pins,
    deleted_parties: deleted_parties::DeletedParties,
    former_owners: owners::FormerOwners,
    billing: billing::Billing,
    tokens: tokens::Tokens,
    join_tokens: JoinTokens,
    audit: audit::AuditLog,
    certificate: certificate::Certificate,
    prompts: Prompts,
    users: Users,
    rights: rights::Rights,
    brand: brand::StoredBrand,
    stage: Option<Box<stage::Stage>>,
    /// The version of the command semantics. It starts at 0 and rises when every node supports a newer one.
    apply_version: u32,

    /// The log's term of the entry that is being applied. Not part of what is agreed: the log is.
    term: u64,
    /// The sum of a digest for each CDR, each change of the resources and each call that was counted in a window.
    history: u64,
}

/// The usage of a trunk's or gateway's limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Slots held.
    pub concurrent: u32,
    /// A trunk's legs that count against `limits.paid_legs`.
    pub paid_legs: u32,
    /// Calls admitted in the last second, as far as the limits require them to be counted.
    pub second: u32,
    /// In the minute, likewise.
    pub minute: u32,
    /// In the hour, by its buckets.
    pub hour: u32,
    /// In the day, by its buckets.
    pub day: u32,
    /// In the week, by its buckets.
    pub week: u32,
}

impl State {
    /// The leader's time on the last batch.
    pub fn time(&self) -> ClusterTime {
        self.time
    }

    /// The relation of calendar time to elapsed time.
    pub fn calendar(&self) -> &Calendar {
        &self.calendar
    }

    /// Whether the calendar is that of the leader whose batches are being applied.
    pub fn is_calendar_settled(&self) -> bool {
        self.calendar.is_settled(self.term)
    }

    /// The time in which the windows of limits count.
    fn window_time(&self) -> ClusterTime {
        self.calendar.with_outages(self.time)
    }

    /// The resources that operators have configured.
    pub fn resources(&self) -> &Arc<Resources> {
        &self.resources
    }

    /// The idle time after which a tick is proposed. After a power cut, calls are billed up to the last command.
    pub(crate) fn idle_max(&self) -> std::time::Duration {
        let usual =
            std::time::Duration::from_secs(if self.call_counts().all() > 0 { 2 } else { 10 });
        // Only a batch ends an agent's rest.
        self.members
            .next_rest_end()
            .map_or(usual, |end| usual.min(end.since(self.time)))
    }

    /// The version that determines the command semantics and what can be stored.
    pub fn version(&self) -> Version {
        Version(self.apply_version)
    }

    /// The shards.
    pub fn shards(&self) -> &Shards {
        &self.shards
    }

    /// The live calls of all groups.
    pub fn live(&self) -> LiveCalls {
        self.calls.live()
    }

    /// A live call of any group.
    pub fn live_call(&self, id: CallId) -> Option<LiveCall<'_>> {
        self.call(id)
            .map(|record| LiveCall::Full(record))
            .or_else(|| self.summary(id).map(LiveCall::Summary))
    }

    /// A call that a shard keeps.
    pub fn summary(&self, id: CallId) -> Option<&CallSummary> {
        self.calls.summaries().get(&id).map(|summary| &**summary)
    }

    /// A call that the main group keeps.
    pub fn call(&self, id: CallId) -> Option<&Arc<CallRecord>> {
        self.calls.records().get(&id)
    }

    /// The calls that the main group keeps, oldest first within an incarnation.
    pub fn calls(&self) -> impl ExactSizeIterator<Item = &Arc<CallRecord>> + DoubleEndedIterator {
        self.calls.records().values()
    }

    /// The ended calls of the main group that still owe a message.
    pub fn closing(&self) -> &ClosingCalls {
        &self.closing
    }

    /// The trunks to which a call from this number is up.
    pub fn callees_of(&self, caller: &str) -> Vec<Name> {
        self.calls.callees_of(caller)
    }

    /// Whether a trunk has made an emergency call so recently that the service may call back.
    pub fn awaits_callback(&self, trunk: &Name) -> bool {
        self.emergency_callers.contains(trunk, self.time)
    }

    /// The call counts by home and by tenant.
    pub fn call_counts(&self) -> &LiveCallCounts {
        self.calls.call_counts()
    }

    /// The nodes.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = (NodeId, &Node)> {
        self.roster.nodes().iter().map(|(id, node)| (*id, node))
    }

    /// The homes.
    pub fn homes(&self) -> impl ExactSizeIterator<Item = (HomeId, &Home)> {
        self.roster.homes().iter().map(|(id, home)| (*id, home))
    }

    /// A home.
    pub fn home(&self, id: HomeId) -> Option<&Home> {
        self.roster.homes().get(&id)
    }

    /// The history of takeovers.
    pub fn takeovers(&self) -> &Takeovers {
        &self.takeovers
    }

    /// The node that admitted a call, or would have.
    pub fn node_of(&self, call: CallId) -> Option<NodeId> {
        self.roster.incarnations().get(&call.incarnation()).copied()
    }

    /// CDRs that too few nodes have on disk, by number.
    pub fn cdrs(&self) -> impl ExactSizeIterator<Item = (u64, &Arc<Cdr>)> {
        self.cdrs.iter()
    }

    /// The same from a number on.
    pub fn cdrs_from(&self, number: u64) -> impl Iterator<Item = (u64, &Arc<Cdr>)> {
        self.cdrs.from(number)
    }

    /// The CDRs up to this number are on enough disks, and have left the state.
    pub(crate) fn cdrs_released(&self) -> u64 {
        self.cdrs()
            .next()
            .map_or(self.cdrs_made(), |(first, _)| first - 1)
    }

    /// The number of the last CDR.
    pub fn cdrs_made(&self) -> u64 {
        self.cdrs.made()
    }

    /// The usage of a scope's limits.
    pub fn usage(&self, scope: &Scope) -> Usage {
        let [second, minute, hour, day, week] = self
            .windows
            .get(scope)
            .map_or([0; 5], |windows| windows.counts(self.window_time()));
        let paid_legs = match scope {
            Scope::Trunk(name) => self.slots.used(&Scope::PaidLegs(name.clone())) as u32,
            Scope::Gateway(_) | Scope::PaidLegs(_) | Scope::Member(_) | Scope::Group(_) => 0,
        };
        Usage {
            concurrent: self.slots.used(scope) as u32,
            paid_legs,
            second,
            minute,
            hour,
            day,
            week,
        }
    }

    /// The number of channels in use of each trunk and gateway that has any.
    pub fn slots_used(&self) -> impl Iterator<Item = (&Scope, usize)> {
        let channels = self
            .slots
            .iter()
            .filter(|(scope, _)| matches!(scope, Scope::Trunk(_) | Scope::Gateway(_)));
        channels.map(|(scope, held)| (scope, held.len()))
    }

    /// The channels in use over all trunks of a tenant; `None` if it has no limit on them.
    pub fn tenant_channels(&self, tenant: &Name) -> Option<u32> {
        self.resources.tenants.get(tenant)?.concurrent?;
        Some(self.slots.tenants().used(tenant) as u32)
    }

    /// The free channels under the limit of a trunk's tenant; `None` without such a limit.
    pub fn tenant_room(&self, trunk: &Name) -> Option<u32> {
        if self.slots.tenants().is_empty() {
            return None;
        }
        Some(tenant_limit::TenantLimit::over(self, &Scope::Trunk(trunk.clone()))?.free())
    }

    /// Every slot that is held.
    pub fn slots(&self) -> impl Iterator<Item = (&Scope, CallId, Side)> {
        self.slots
            .iter()
            .flat_map(|(scope, held)| held.iter().map(move |(call, side)| (scope, *call, *side)))
    }

    /// The call that this INVITE, or the one that this CANCEL is for, began.
    pub fn call_of(&self, key: &InviteKey) -> Option<CallId> {
        match self.known(key)? {
            record::Outcome::Duplicate(call) => Some(call),
            _ => None,
        }
    }

    /// As [`call_of`](Self::call_of), but also a call that was refused or has ended without an answer.
    pub fn decided_call(&self, key: &InviteKey) -> Option<CallId> {
        self.invites.call_on_branch(key)
    }

    /// The live calls whose INVITEs have the Call-ID, From tag and CSeq of this key.
    pub fn live_calls_of(&self, key: &InviteKey) -> impl Iterator<Item = CallId> {
        self.invites
            .calls(key)
            .filter(|call| self.live_call(*call).is_some())
    }

    /// The decision about the INVITE of a placed call, or about another with its Idempotency-Key.
    pub fn placement(&self, key: &InviteKey) -> Option<Placement> {
        self.invites.placement(key)
    }

    /// The callers in queues whose turn has come.
    pub fn queue_turns(&self) -> Vec<CallId> {
        let queues = self.calls.queues();
        if planted("queue-in-any-order") {
            return queues.callers();
        }
        let due = queues.due(|scope| self.slots.free(scope, &self.resources));
        let mut turns = tenant_limit::turns(self, due);
        turns.extend(members::Allotment::turns(self));
        turns
    }

    /// What a member does; `None` if there is no such member.
    pub fn member_status(&self, name: &Name) -> Option<crate::MemberStatus> {
        members::status(self, name)
    }

    /// Whether the next free channel of a limit goes to a caller in a queue.
    pub fn is_awaited(&self, scope: &Scope) -> bool {
        let queues = self.calls.queues();
        let Scope::Member(name) = scope else {
            return queues.is_awaited(scope);
        };
        let member = self.resources().members.get(name.as_str());
        let mut groups = member.into_iter().flat_map(|member| &member.groups);
        queues.is_awaited(scope)
            || groups.any(|group| queues.is_awaited(&Scope::Group(group.clone())))
    }

    /// Whether a queued caller may get its turn when a call gives up all its slots but `kept`.
    pub(crate) fn is_release_awaited(&self, call: CallId, kept: usize) -> bool {
        self.live_call(call).is_some_and(|call| {
            call.slots().len() > kept
                && call
                    .slots()
                    .iter()
                    .any(|slot| self.calls.queues().may_be_awaited(&slot.scope))
        })
    }

    /// All callers in queues, the longest wait first.
    pub fn queued(&self) -> Vec<(CallId, QueuedCaller)> {
        let callers = self.calls.queues().callers().into_iter();
        callers
            .filter_map(|id| Some((id, self.live_call(id)?.queued()?)))
            .collect()
    }

    /// The figures of the queues.
    pub fn queue_history(&self) -> &QueueHistory {
        &self.queue_history
    }

    /// The join tokens, and the node ids that they have reserved.
    pub fn join_tokens(&self) -> &JoinTokens {
        &self.join_tokens
    }

    /// Whether this exact INVITE was already admitted or refused.
    pub fn has_decided(&self, key: &InviteKey) -> bool {
        self.known(key)
            .is_some_and(|outcome| outcome != record::Outcome::Merged)
    }

    /// The outcome for an INVITE that was already decided.
    fn known(&self, key: &InviteKey) -> Option<record::Outcome> {
        self.invites.known(key, self.allows_hunting())
    }

    /// Whether a refused INVITE leaves room for another of the same Call-ID and CSeq, and a last attempt has its own end.
    fn allows_hunting(&self) -> bool {
        self.apply_version >= SECOND
    }

    /// The term of the last entry that was applied.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// While a large change is being staged: a number that changes with each of its chunks.
    pub fn stage_progress(&self) -> Option<u64> {
        self.stage.as_ref().map(|stage| stage.digest())
    }

    /// The tokens of the API, by name.
    pub fn tokens(&self) -> impl ExactSizeIterator<Item = &Token> {
        self.tokens.iter()
    }

    /// The token of this name.
    pub fn token(&self, name: &Name) -> Option<&Token> {
        self.tokens.get(name)
    }

    /// The token whose secret has this digest.
    pub fn token_with_secret(&self, digest: &[u8; 32]) -> Option<&Token> {
        self.tokens.with_secret(digest)
    }

    /// Whether a user or token has been granted a right.
    pub fn has_right(&self, principal: &Principal, right: Right) -> bool {
        self.rights.contains(principal.clone(), right)
    }

    /// The latest entries of the audit log, each with its number, the oldest first.
    pub fn deeds(&self) -> impl DoubleEndedIterator<Item = (u64, &Arc<Deed>)> {
        self.audit_from(0)
            .map(|(number, entry)| (number, &entry.deed))
    }

    /// The same from a number on, as the files have them.
    pub(crate) fn audit_from(
        &self,
        number: u64,
    ) -> impl DoubleEndedIterator<Item = (u64, &Arc<NotedDeed>)> {
        let skipped = self.skipped(Sequence::Audit);
        let entries = self
            .audit
            .from(skipped.lines_up_to(number.saturating_sub(1)) + 1);
        entries.map(|(position, entry)| (skipped.seq_at(position), entry))
    }

    /// The entries up to this number may be in no node's files.
    pub(crate) fn audit_dropped(&self) -> u64 {
        self.audit.dropped()
    }

    /// The entries up to this number are on enough disks.
    pub(crate) fn audit_safe(&self) -> u64 {
        self.skipped(Sequence::Audit)
            .seq_at(self.audit.safe(&self.roster))
    }

    /// Whether a node that has written the entries up to `durable` should report that.
    pub(crate) fn wants_audit_report(&self, node: NodeId, durable: u64) -> bool {
        let durable = self.skipped(Sequence::Audit).lines_up_to(durable);
        self.version().keeps_audit_files() && self.audit.wants_report(node, durable)
    }

    /// Whether a node that has written the entries up to `durable` has not reported all of them.
    pub(crate) fn lacks_audit_report(&self, node: NodeId, durable: u64) -> bool {
        let durable = self.skipped(Sequence::Audit).lines_up_to(durable);
        self.version().keeps_audit_files()
            && durable.min(self.audit.made()) > self.audit.durable_at(node)
    }

    /// A tenant's balance.
    pub fn balance(&self, tenant: &Name) -> Option<&Balance> {
        self.balances.get(tenant)
    }

    /// Whether money is reserved for any call.
    pub fn has_reservations(&self) -> bool {
        self.balances.has_reservations()
    }

    /// The legs of these calls that are paid for less than `ahead_ms` more: whether money can be reserved for longer, and the
    /// milliseconds that are left.
    pub fn expiring_reservations(
        &self,
        calls: &[CallId],
        now: ClusterTime,
        ahead_ms: u64,
    ) -> Vec<(CallId, bool, u64)> {
        let terms = balances::Terms {
            resources: &self.resources,
            calls: &self.calls,
            pins: &self.pins,
            version: self.version(),
        };
        self.balances.ending(calls, now, ahead_ms, terms)
    }

    /// The deleted trunks and gateways that a live or closing call still has legs to.
    pub fn deleted_parties(&self, call: CallId) -> &[trunk::PartyResource] {
        self.deleted_parties.of(call)
    }

    /// The time up to which money is reserved, for each answered leg of these calls that needs it.
    pub fn reservation_ends(&self, calls: &[CallId]) -> Vec<(CallId, ClusterTime)> {
        self.balances.ends(calls)
    }

    /// Which limit leaves the least money for a call that has a reservation.
    pub fn money_limit(&self, call: CallId) -> record::LimitedBy {
        self.balances.limit_of(call, &self.resources)
    }

    /// What a tenant with a spending cap has been charged in the last hour, and in the last 24 hours.
    pub fn spent(&self, tenant: &Name) -> [trunk::Money; 2] {
        [spending::HOUR, spending::DAY]
            .map(|minutes| self.balances.spending().within(tenant, minutes))
    }

    /// The delivery progress of a sink.
    pub fn sink(&self, name: &Name) -> Option<&SinkProgress> {
        self.sinks.get(name)
    }

    /// The number of updates of the shared certificate, and its latest value. An unreadable value counts as absent, so
    /// a new certificate is ordered.
    pub fn certificate(&self) -> (u64, SharedCertificate) {
        self.certificate.read()
    }

    /// The uploaded prompts.
    pub fn prompts(&self) -> &Prompts {
        &self.prompts
    }

    /// The number of INVITEs that are remembered.
    pub fn invites(&self) -> usize {
        self.invites.len()
    }

    /// The digest of the state: equal on all replicas at the same index. Kept up to date change by change;
    /// [`State::full_digest`] looks at every byte.
    pub fn digest(&self) -> u64 {
        self.history.wrapping_add(self.table_digests())
    }

    /// The sum of the digests that the tables maintain themselves.
    fn table_digests(&self) -> u64 {
        let tables = [
            digest::of_version(self.apply_version, self.roster.homes_made()),
            self.roster.digest(),
            self.takeovers.digest(),
            self.calls.digest(),
            self.closing.digest(),
            self.slots.digest(),
            self.members.digest(),
            self.emergency_callers.digest(),
            self.connections.digest(),
            self.calendar.digest(),
            self.bindings.digest(),
            self.outbound_registrations.digest(),
            self.health.digest(),
            self.qualities.digest(),
            self.sinks.digest(),
            self.balances.digest(),
            self.tokens.digest(),
            self.join_tokens.digest(),
            self.audit.digest(),
            self.numbering.digest(),
            self.certificate.digest(),
            self.prompts.digest(),
            self.users.digest(),
            self.rights.digest(),
            self.brand.digest(),
            self.stage_progress().unwrap_or(0),
        ];
        tables.into_iter().fold(0, u64::wrapping_add)
    }

    /// The users and their sessions.
    pub fn users(&self) -> &Users {
        &self.users
    }

    /// The provider's brand, which is empty unless one was set.
    pub fn brand(&self) -> &Arc<crate::Brand> {
        self.brand.get()
    }

    /// The demotion of a gateway, while it is in force.
    pub fn demotion(&self, gateway: &Name) -> Option<trunk::Demotion> {
        self.qualities.get(gateway)?.demotion(self.time)
    }

    /// The sums over a gateway's attempts within a span of at most an hour, in steps of five minutes.
    pub fn attempt_sums(&self, gateway: &Name, span: std::time::Duration) -> crate::AttemptSums {
        self.qualities
            .get(gateway)
            .map(|quality| quality.sums(self.time, span))
            .unwrap_or_default()
    }

    /// The gateways that have had attempts.
    pub fn attempted_gateways(&self) -> impl Iterator<Item = &Name> {
        self.qualities.gateways()
    }

    /// The owners of the live calls.
    pub fn owners(&self) -> Owners {
        Owners::new(self.resources.clone(), self.former_owners.clone())
    }

    /// The calls that hold the slots of a scope, once for each slot.
    pub fn holders(&self, scope: &Scope) -> impl Iterator<Item = CallId> {
        self.slots.holders(scope)
    }

    /// The journals, by the [keys](trunk::TenantId::key) of their tenants. Cheap to clone.
    pub fn journals(&self) -> &imbl::OrdMap<Name, Arc<crate::Journal>> {
        self.billing.journals()
    }

    /// The closed statements.
    pub fn statements(&self) -> &crate::Statements {
        self.billing.statements()
    }

    /// The usage of the backup that was restored, beyond that of this cluster's CDRs.
    pub fn saved_usage(&self) -> Option<&crate::SavedUsage> {
        self.billing.saved_usage()
    }

    /// When a backup without usage was restored: the calls before it are unknown.
    pub fn restored_at(&self) -> Option<machine::WallTime> {
        self.billing.restored_at()
    }

    /// The alerts about tenants that are raised. Cheap to clone.
    pub fn tenant_alerts(
        &self,
    ) -> &imbl::OrdMap<(Name, crate::AlertKind), Arc<crate::model::billing::TenantAlert>> {
        self.billing.raised()
    }

    /// The last call without a price of each trunk for which that alert is raised.
    pub fn unpriced_calls(&self) -> &imbl::OrdMap<Name, Arc<crate::UnpricedCall>> {
        self.billing.unpriced()
    }

    /// The JSON lines of the kept alerts that follow a number: as many as fit, but at least one.
    pub fn alerts_after(&self, seq: u64, max_bytes: usize) -> Vec<u8> {
        self.billing
            .alerts_after(seq, max_bytes, self.skipped(Sequence::Alerts))
    }

    /// The numbers that restores have skipped.
    pub fn skipped(&self, sequence: Sequence) -> &Skipped {
        self.numbering.of(sequence)
    }

    /// The number of the last line; 0 if there is none.
    pub fn last_seq(&self, sequence: Sequence) -> u64 {
        match sequence {
            Sequence::Cdrs => self.cdrs.made(),
            Sequence::Alerts => self.skipped(sequence).seq_at(self.billing.alerts_made()),
            Sequence::Audit => self.skipped(sequence).seq_at(self.audit.made()),
        }
    }

    /// The number of the last line that there is for a sink: of alerts, or of CDRs.
    pub fn last_seq_for(&self, sink: &Name) -> u64 {
        self.last_seq(self.sequence_for(sink))
    }

    /// The number of lines that a sink does not have yet.
    pub fn sink_backlog(&self, sink: &Name) -> u64 {
        let sequence = self.sequence_for(sink);
        let delivered = self.sink(sink).map_or(0, |progress| progress.delivered);
        self.skipped(sequence)
            .lines_between(delivered, self.last_seq(sequence))
    }

    fn sequence_for(&self, sink: &Name) -> Sequence {
        let is_for_alerts = self
            .resources
            .sinks
            .get(sink)
            .is_some_and(|sink| sink.is_for_alerts());
        if is_for_alerts {
            Sequence::Alerts
        } else {
            Sequence::Cdrs
        }
    }
}
