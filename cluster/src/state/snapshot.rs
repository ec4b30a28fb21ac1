//! Snapshots: the state in chunks, each with its CRC32C, made from a copy of the maps while calls go on.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::ControlFlow;
use std::sync::Arc;

use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, CallRecord, Cdr, HomeId, Incarnation, InviteKey, Mark, NodeId};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use trunk::{Draft, Kind, Name, Resource, Resources, Row, Scope, Word};

use super::brand::StoredBrand;
use super::digest::Mixer;
use super::roster::Roster;
use super::{
    APPLY_VERSION, Home, LiveCall, Node, Shards, State, access, audit, balances, bindings, cdrs,
    certificate, health, invites, nonce_uses, outbound_registrations, sections, sinks, stage,
    windows,
};
use crate::command::NodePlacement;
use crate::model::registration::{Binding, Device};
use crate::model::shard::{CallStatus, CallSummary};
use crate::model::windows::Windows;
use crate::v2::{self, Frozen};

/// Why a snapshot can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// It does not begin as a snapshot does.
    #[error("not a snapshot")]
    Magic,
    /// A version that this program does not know.
    #[error("snapshot version {0} is not known: this node's program is too old")]
    Version(u8),
    /// The cluster's `apply_version` is newer than this program.
    #[error("the cluster is at version {0}: this node's program is too old")]
    ApplyVersion(u32),
    /// A chunk's CRC is wrong, or its contents are invalid.
    #[error("the snapshot is damaged at byte {0}")]
    Damaged(u64),
    /// It ends too early.
    #[error("the snapshot is truncated")]
    Short,
    /// The digest does not match the contents.
    #[error("the snapshot's digest does not match its contents")]
    Digest,
    /// The reader has no memory for the rest.
    #[error("there is too little memory to read it")]
    Memory,
}

/// A part of a snapshot. Slots are not among them: they follow from the calls. An empty table is left out, so that an
/// older program can read a cluster at its version.
#[derive(Serialize, Deserialize)]
enum Section {
    Head(Box<Head>),
    /// Before version 14, as are the other sections with a form of `v2`.
    OldCall(Box<v2::CallRecord>),
    OldCdr(u64, Box<v2::Cdr>),
    Invite(ClusterTime, u128, invites::Decided),
    /// The last one.
    End,
    OutboundRegistrations(Box<outbound_registrations::OutboundRegistrations>),
    Health(Box<health::Healths>),
    /// Of an `OldCall` that stands before it.
    OldMarks(CallId, Vec<Mark>),
    /// Of the outbound registrations, which stand before it.
    RegistrationRoutes(Vec<outbound_registrations::Led>),
    /// The sinks, unless they are among the rows, and how far each is.
    Sinks(Vec<v2::Sink>, Box<sinks::Sinks>),
    /// Of an `OldCdr` that stands before it.
    OldPrice(u64, Box<v2::Price>),
    /// Of an `OldCall` that stands before it.
    OldIvr(CallId, Box<v2::IvrState>),
    Balances(Box<balances::Balances>),
    OldRoutes(Vec<v2::Route>),
    Access(Box<access::Access>),
    Certificate(Box<certificate::Certificate>),
    /// Of a node, which stands before it.
    NodePlacement(NodeId, NodePlacement),
    Shards(Box<Shards>),
    /// A call that a shard has.
    CallSummary(Arc<CallSummary>),
    /// A node, which stands before it, that is out of something. Since version 14, as are all that follow.
    Exhausted(NodeId),
    /// A resource, or rates of one. Before version 14 resources, windows and bindings stand in the head.
    Row(Row),
    Windows(Name, Box<Windows>),
    Binding(bindings::AccountKey, Device, Arc<Binding>),
    /// The open stage, after all resources.
    Stage(stage::Head),
    /// An item of the stage, which stands before it.
    Staged(stage::Item),
    Call(Arc<CallRecord>),
    Cdr(u64, Arc<Cdr>),
    Pins(CallId, Vec<super::pins::Pin>),
    /// After the balances.
    Spent(Name, super::spending::Spent),
    Billing(super::billing::Part),
    Quality(Name, Arc<crate::model::quality::GatewayQuality>),
    Prompt(super::Piece),
    User(Arc<super::users::Row>),
    /// Since version 16.
    EmergencyCaller(Name, ClusterTime),
    Connection(HomeId, crate::Connection),
    DeletedParties(CallId, Vec<trunk::PartyResource>),
    Calendar(Box<super::Calendar>),
    GatewayWindows(Name, Box<Windows>),
    Right(crate::Principal, crate::Right),
    FormerTenant(trunk::FormerTenantRow),
    FormerOwners(CallId, super::owners::Former),
    /// After `Access`.
    Audit(Box<audit::AuditSection>),
    QueueInterval(super::QueueInterval, Box<super::queue_history::Row>),
    /// In place of `CallSummary`.
    CallSummaryWithStatus(Box<CallSummary>, Box<CallStatus>),
    /// Since version 17, as is the next.
    Skipped(crate::Sequence, crate::Skipped),
    Closing(Arc<record::Closing>),
    /// Since version 17.
    JoinTokens(Box<super::JoinTokens>),
    Takeover(super::takeovers::TakeoverPart),
    NamedQueueInterval(
        Name,
        Box<super::QueueInterval>,
        Box<super::queue_history::Row>,
    ),
    Member(super::members::MemberPart),
    /// A node, which stands before it, and a home whose address it has failed to bring up. Since version 18.
    AddressFailed(NodeId, Name),
    /// A user, and the member as which it signs in.
    Agent(String, Name),
    SignIn(super::users::SignInPart),
    Brand(Arc<crate::Brand>),
}

#[derive(Serialize, Deserialize)]
struct Head {
    /// Opaque bytes of the caller: for Raft, the position in the log and the members.
    label: Vec<u8>,
    time: ClusterTime,
    resources: v2::Resources,
    nodes: BTreeMap<NodeId, Node>,
    homes: BTreeMap<HomeId, Home>,
    incarnations: BTreeMap<Incarnation, NodeId>,
    windows: BTreeMap<Name, Windows>,
    cdrs_made: u64,
    apply_version: u32,
    homes_made: u32,
    digest: u64,
    bindings: bindings::Bindings,
    proofs: nonce_uses::NonceUses,
}

/// Builds a state from the sections of a snapshot.
#[derive(Default)]
struct SectionReader {
    label: Option<Vec<u8>>,
    state: State,
    digest: u64,
    draft: Draft,
    former_tenants: trunk::FormerTenants,
}

impl SectionReader {
    /// Takes the next section. The last one gives the snapshot's label.
    fn read(
        &mut self,
        section: Section,
        damaged: SnapshotError,
    ) -> Result<ControlFlow<Vec<u8>>, SnapshotError> {
        let state = &mut self.state;
        let draft = &mut self.draft;
        match section {
            Section::Head(head) if head.apply_version > APPLY_VERSION => {
                return Err(SnapshotError::ApplyVersion(head.apply_version));
            }
            Section::Head(head) => {
                self.digest = head.digest;
                self.label = Some(state.take_head(*head));
                *draft = Draft::of(&state.resources);
            }
            Section::Call(record) => state.take_call(record).ok_or(damaged)?,
            Section::Takeover(part) => state.takeovers.put(part),
            Section::Member(part) => state.members.put(part),
            Section::Closing(row) => state.closing.insert(row),
            Section::Cdr(number, cdr) => state.cdrs.restore(number, cdr),
            Section::OldCall(record) => {
                state.take_call(record.into_live().into()).ok_or(damaged)?
            }
            Section::OldCdr(number, cdr) => state.cdrs.restore(number, cdr.into_live().into()),
            Section::OldPrice(number, price) => {
                state.cdrs.price(number, price.into_live()).ok_or(damaged)?
            }
            Section::OldMarks(call, marks) => state
                .complete_call(call, |record| record.marks = marks)
                .ok_or(damaged)?,
            Section::OldIvr(call, ivr) => state
                .complete_call(call, |record| record.ivr = Some(ivr.into_live()))
                .ok_or(damaged)?,
            Section::Invite(until, dialog, invite) => state.invites.restore(until, dialog, invite),
            Section::OutboundRegistrations(table) => state.outbound_registrations = *table,
            Section::RegistrationRoutes(registration_routes) => state
                .outbound_registrations
                .restore_routes(registration_routes)
                .ok_or(damaged)?,
            Section::Health(health) => state.health = *health,
            Section::Quality(gateway, quality) => state.qualities.restore(&gateway, &quality),
            Section::QueueInterval(interval, row) => state.queue_history.put(interval, None, *row),
            Section::NamedQueueInterval(name, key, row) => {
                state.queue_history.put(*key, Some(name), *row)
            }
            Section::Balances(balances) => state.balances = *balances,
            Section::Billing(part) => state.billing.take(part),
            Section::Spent(tenant, spent) => state.balances.spending_mut().put(tenant, spent),
            Section::Pins(..) if planted("snapshot-without-prices") => {}
            Section::Pins(call, pins) => state.pins.put(call, pins),
            Section::DeletedParties(call, parties) => state.deleted_parties.put(call, parties),
            Section::FormerTenant(row) => self.former_tenants.put(row),
            Section::FormerOwners(call, former) => state.former_owners.put(call, former),
            Section::Calendar(calendar) => state.calendar = *calendar,
            Section::Skipped(sequence, skipped) => state.numbering.of_mut(sequence).merge(&skipped),
            Section::JoinTokens(table) => state.join_tokens = *table,
            Section::User(row) => state.users.put(row),
            Section::Agent(user, member) => state.users.put_agent(user, member),
            Section::SignIn(part) => state.users.put_part(part),
            Section::Brand(brand) => state.brand = StoredBrand::new(brand),
            Section::Right(principal, right) => state.rights.put((principal, right)),
            Section::EmergencyCaller(trunk, at) => state.emergency_callers.put(trunk, at),
            Section::Connection(home, ends) => state.connections.insert(home, ends),
            Section::Access(access) => (state.tokens, state.audit) = access.into_tables(),
            Section::Audit(section) => state.audit.take_section(*section),
            Section::Certificate(certificate) => state.certificate = *certificate,
            Section::Sinks(all, progress) => {
                put_all(draft, all, |sink| Resource::Sink(Box::new(sink))).ok_or(damaged)?;
                state.sinks = *progress;
            }
            Section::OldRoutes(all) => put_all(draft, all, Resource::Route).ok_or(damaged)?,
            Section::Row(row) => draft.put(row).map_err(|_| damaged)?,
            Section::Windows(trunk, windows) => state.windows.put(Scope::Trunk(trunk), *windows),
            Section::GatewayWindows(gateway, windows) => {
                state.windows.put(Scope::Gateway(gateway), *windows)
            }
            Section::Binding(key, device, binding) => state
                .bindings
                .put(key, Binding::with_device(&binding, device)),
            Section::Stage(head) => {
                state.stage = Some(Box::new(stage::Stage::new(
                    head,
                    &draft.clone().into_unchecked(),
                )))
            }
            Section::Staged(item) => state.take_staged(item, draft).ok_or(damaged)?,
            Section::NodePlacement(node, placement) => {
                state.set_placement(node, placement).map_err(|_| damaged)?
            }
            Section::Exhausted(node) => state.set_exhausted(node, true).map_err(|_| damaged)?,
            Section::AddressFailed(node, home) => state
                .set_address_failed(node, &home, true)
                .map_err(|_| damaged)?,
            Section::Prompt(piece) => state.prompts.put(&piece),
            Section::Shards(shards) => state.shards = *shards,
            Section::CallSummary(summary) => state.take_summary(summary).ok_or(damaged)?,
            Section::CallSummaryWithStatus(mut summary, status) => {
                summary.status = Some(status);
                state.take_summary(summary.into()).ok_or(damaged)?;
            }
            Section::End => return self.label.take().map(ControlFlow::Break).ok_or(damaged),
        }
        Ok(ControlFlow::Continue(()))
    }

    fn finish(self) -> State {
        let mut state = self.state;
        let mut resources = self.draft.into_unchecked();
        resources.former_tenants = self.former_tenants;
        state.slots.follow(&trunk::Resources::default(), &resources);
        state.resources = Arc::new(resources);
        super::members::MemberWriter::index_all(&mut state);
        let window_time = state.window_time();
        state.balances.spending_mut().set_time(window_time);
        state.balances.set_matching(state.version().matching());
        state.history = self.digest.wrapping_sub(state.table_digests());
        state
    }
}

impl State {
    /// The chunks of a snapshot of this state, made one by one as they are asked for.
    pub fn into_snapshot(
        mut self,
        label: Vec<u8>,
    ) -> impl Iterator<Item = Vec<u8>> + Send + 'static {
        let digest = self.digest();

        let stage = self
            .stage
            .take()
            .map(|stage| (stage, self.resources.clone()));
        let stage = stage.into_iter().flat_map(|(stage, live)| {
            std::iter::once(Section::Stage(stage.head()))
                .chain(stage.into_items(live).map(Section::Staged))
        });
        let is_old = !self.version().has_numbered_fields();
        let old = is_old.then(|| old_resources(&self.resources)).flatten();
        let tables = old
            .is_none()
            .then(|| self.take_tables())
            .into_iter()
            .flatten();
        let optional = self.take_optional_tables();
        let (resources, sinks, routes) = old.unwrap_or_else(|| {
            (
                v2::Resources::empty(self.resources.version),
                Vec::new(),
                Vec::new(),
            )
        });
        let sinks =
            (!self.resources.sinks.is_empty()).then(|| Section::Sinks(sinks, Box::new(self.sinks)));
        let routes = Some(routes).filter(|routes| !routes.is_empty());
        let nodes = node_sections(self.roster.nodes());
        let head = Head {
            label,
            time: self.time,
            resources,
            nodes: self.roster.nodes().clone(),
            homes: self.roster.homes().clone(),
            incarnations: self.roster.incarnations().clone(),
            windows: self.windows.into_trunks(),
            cdrs_made: self.cdrs.made(),
            apply_version: self.apply_version,
            homes_made: self.roster.homes_made(),
            digest,
            bindings: self.bindings,
            proofs: self.proofs,
        };
        let finished = self
            .invites
            .into_finished()
            .map(|(at, dialog, invite)| Section::Invite(at, dialog, invite));
        let cdrs: Vec<_> = self
            .cdrs
            .iter()
            .flat_map(|(n, cdr)| cdr_sections(n, cdr, is_old))
            .collect();
        let shards =
            (self.shards != Shards::default()).then(|| Section::Shards(Box::new(self.shards)));
        let calls = self
            .calls
            .records()
            .clone()
            .into_iter()
            .flat_map(move |(_, record)| call_sections(record, is_old));
        let summaries = self
            .calls
            .summaries()
            .clone()
            .into_iter()
            .map(|(_, summary)| summary_section(summary));

        let sections = std::iter::once(Section::Head(Box::new(head)))
            .chain(tables)
            .chain(optional)
            .chain(nodes)
            .chain(shards)
            .chain(sinks)
            .chain(routes.map(Section::OldRoutes))
            .chain(calls)
            .chain(summaries)
            .chain(cdrs)
            .chain(finished)
            .chain(stage)
            .chain(std::iter::once(Section::End));
        sections::write(MAGIC, sections)
    }

    /// Takes out the tables that a snapshot omits when they are empty, in the order of their sections.
    fn take_optional_tables(&mut self) -> impl Iterator<Item = Section> + Send + use<> {
        let audit = (self.version().keeps_audit_files() && self.audit.made() > 0)
            .then(|| self.audit.section());
        let routes = Some(self.outbound_registrations.registration_routes())
            .filter(|routes| !routes.is_empty());
        let registrations =
            Some(take(&mut self.outbound_registrations)).filter(|table| !table.is_empty());
        let health = Some(take(&mut self.health)).filter(|health| !health.is_empty());
        let qualities = take(&mut self.qualities).into_rows();
        let intervals = take(&mut self.queue_history).into_rows();
        let spent = self.balances.spending().clone().into_rows();
        let balances = Some(take(&mut self.balances)).filter(|balances| !balances.is_empty());
        let pins = take(&mut self.pins).into_rows();
        let access = access::Access::of(&self.tokens, &self.audit);
        let certificate = Some(take(&mut self.certificate)).filter(|table| !table.is_empty());
        let join_tokens = Some(take(&mut self.join_tokens)).filter(|table| !table.all().is_empty());
        let rights = take(&mut self.rights).into_rows();
        let emergency_callers = take(&mut self.emergency_callers).into_rows();
        let connections = take(&mut self.connections).into_rows();
        let deleted_parties = take(&mut self.deleted_parties).into_rows();
        let former_tenants = self.resources.former_tenants.clone().into_rows();
        let former_owners = take(&mut self.former_owners).into_rows();
        let skipped = take(&mut self.numbering).into_rows();
        let calendar = Some(take(&mut self.calendar)).filter(super::Calendar::is_kept);

        std::iter::empty()
            .chain(
                registrations
                    .map(Box::new)
                    .map(Section::OutboundRegistrations),
            )
            .chain(routes.map(Section::RegistrationRoutes))
            .chain(health.map(Box::new).map(Section::Health))
            .chain(qualities.map(|(gateway, quality)| Section::Quality(gateway, quality)))
            .chain(intervals.map(|(key, row)| match key.name.clone() {
                Some(name) => Section::NamedQueueInterval(name, key.into(), row.into()),
                None => Section::QueueInterval(key, row.into()),
            }))
            .chain(balances.map(Box::new).map(Section::Balances))
            .chain(spent.map(|(tenant, spent)| Section::Spent(tenant, spent)))
            .chain(pins.map(|(call, pins)| Section::Pins(call, pins)))
            .chain(access.map(Box::new).map(Section::Access))
            .chain(audit.map(Box::new).map(Section::Audit))
            .chain(certificate.map(Box::new).map(Section::Certificate))
            .chain(take(&mut self.billing).into_parts().map(Section::Billing))
            .chain(take(&mut self.prompts).into_pieces().map(Section::Prompt))
            .chain(
                self.users
                    .agents()
                    .map(|(user, member)| Section::Agent(user, member)),
            )
            .chain(self.users.parts().map(Section::SignIn))
            .chain(self.brand.row().map(Section::Brand))
            .chain(take(&mut self.users).into_rows().map(Section::User))
            .chain(rights.map(|(principal, right)| Section::Right(principal, right)))
            .chain(emergency_callers.map(|(trunk, at)| Section::EmergencyCaller(trunk, at)))
            .chain(connections.map(|(home, ends)| Section::Connection(home, ends)))
            .chain(deleted_parties.map(|(call, parties)| Section::DeletedParties(call, parties)))
            .chain(former_tenants.map(Section::FormerTenant))
            .chain(former_owners.map(|(call, former)| Section::FormerOwners(call, former)))
            .chain(join_tokens.map(Box::new).map(Section::JoinTokens))
            .chain(calendar.map(Box::new).map(Section::Calendar))
            .chain(skipped.map(|(sequence, skipped)| Section::Skipped(sequence, skipped)))
            .chain(take(&mut self.closing).into_rows().map(Section::Closing))
            .chain(take(&mut self.members).into_parts().map(Section::Member))
            .chain(
                take(&mut self.takeovers)
                    .into_parts()
                    .map(Section::Takeover),
            )
    }

    /// Takes out what grows with the resources, as sections of bounded size.
    fn take_tables(&mut self) -> impl Iterator<Item = Section> + Send + use<> {
        let resources = self.resources.clone();
        let rows = Kind::ALL
            .iter()
            .flat_map(move |kind| resources.clone().each(*kind, ""))
            .flat_map(Row::of);
        let windows = take(&mut self.windows)
            .into_rows()
            .map(|(scope, windows)| match scope {
                Scope::Gateway(name) => Section::GatewayWindows(name, Box::new(windows)),
                trunk => Section::Windows(trunk.name().clone(), Box::new(windows)),
            });
        let bindings = self
            .bindings
            .take_all()
            .map(|(key, binding)| Section::Binding(key, binding.device.clone(), binding));
        let blocked = self
            .resources
            .blocklists
            .beyond(Default::default())
            .map(Row::Blocklist);
        rows.chain(blocked)
            .map(Section::Row)
            .chain(windows)
            .chain(bindings)
    }

    /// Reads a snapshot and its label. Any bytes may be given.
    ///
    /// # Errors
    /// The bytes are not a whole snapshot.
    pub fn from_snapshot(bytes: &[u8]) -> Result<(Vec<u8>, State), SnapshotError> {
        State::read_snapshot(bytes, &mut || true)
    }

    pub(super) fn read_snapshot(
        bytes: &[u8],
        has_memory: &mut dyn FnMut() -> bool,
    ) -> Result<(Vec<u8>, State), SnapshotError> {
        let mut reader = SectionReader::default();
        let label = sections::read(MAGIC, bytes, |section, damaged| {
            let flow = reader.read(section, damaged)?;
            if flow.is_continue() && !has_memory() {
                return Err(SnapshotError::Memory);
            }
            Ok(flow)
        })?;
        Ok((label, reader.finish()))
    }

    /// The digest of every byte of the state: what a snapshot of it would hold.
    pub fn full_digest(&self) -> u64 {
        let mut mixer = Mixer::new(b'f');
        for chunk in self.clone().into_snapshot(Vec::new()) {
            mixer.bytes(&chunk);
        }
        mixer.finish()
    }

    fn take_head(&mut self, head: Head) -> Vec<u8> {
        self.time = head.time;
        self.resources = Arc::new(head.resources.into_live());
        self.roster = Roster::new(head.nodes, head.homes, head.incarnations, head.homes_made);
        self.windows = windows::AllWindows::of_trunks(head.windows);
        self.cdrs = cdrs::Cdrs::restored(head.cdrs_made);
        self.apply_version = head.apply_version;
        self.bindings = head.bindings;
        self.proofs = head.proofs;
        head.label
    }

    fn take_staged(&mut self, item: stage::Item, draft: &Draft) -> Option<()> {
        self.stage.as_mut()?.restore(item, draft.resources()).ok()
    }

    fn take_call(&mut self, record: Arc<CallRecord>) -> Option<()> {
        self.take_live(LiveCall::Full(&record), &record.admit.key)?;
        self.calls.insert(record);
        Some(())
    }

    /// Adds a part to a call of an earlier section. `None` if the snapshot has no such call.
    fn complete_call(&mut self, id: CallId, complete: impl FnOnce(&mut CallRecord)) -> Option<()> {
        self.calls.records().get(&id)?;
        self.calls.update(id, complete)?;
        Some(())
    }

    fn take_summary(&mut self, summary: Arc<CallSummary>) -> Option<()> {
        self.take_live(LiveCall::Summary(&summary), &summary.key)?;
        self.calls.insert_summary(summary);
        Some(())
    }

    fn take_live(&mut self, call: LiveCall<'_>, key: &InviteKey) -> Option<()> {
        let slots: BTreeSet<_> = call.slots().iter().collect();
        if self.live_call(call.id()).is_some() || slots.len() != call.slots().len() {
            return None;
        }
        self.slots.take(call.id(), call.slots());
        self.invites.decide(key, call.id(), None);

        Some(())
    }

    /// Whether the parts that are kept twice agree: for tests and the simulation.
    pub fn is_consistent(&self) -> bool {
        let mut slots = super::slots::Slots::default();

        let live = self.live();
        for call in live.iter() {
            slots.take(call.id(), call.slots());
        }
        slots.follow(&trunk::Resources::default(), &self.resources);
        let held = live.iter().map(|call| call.slots().len()).sum::<usize>();

        slots.digest() == self.slots.digest()
            && slots.tenants() == self.slots.tenants()
            && self.slots().count() == held
            && self.calls.is_consistent()
            && self.members.is_consistent(self)
            && self.closing.is_consistent()
            && self
                .closing
                .iter()
                .all(|row| self.live_call(row.record.id).is_none())
            && self.roster.is_consistent()
            && self.bindings.is_consistent()
            && self.outbound_registrations.is_consistent()
            && self.health.is_consistent()
            && self.qualities.is_consistent()
            && self.sinks.is_consistent()
            && self.balances.is_consistent()
            && self.tokens.is_consistent()
            && self.audit.is_consistent()
            && self.certificate.is_consistent()
            && self
                .calls
                .records()
                .values()
                .all(|record| self.roster.homes().contains_key(&record.home))
    }
}

/// The fields of nodes that the head leaves out.
fn node_sections(nodes: &BTreeMap<NodeId, Node>) -> Vec<Section> {
    let placed = nodes
        .iter()
        .filter(|(_, node)| node.seat != NodePlacement::default());
    let mut sections: Vec<Section> = placed
        .map(|(id, node)| Section::NodePlacement(*id, node.seat.clone()))
        .collect();
    for (id, node) in nodes {
        if node.exhausted {
            sections.push(Section::Exhausted(*id));
        }
        for home in &node.failed_homes {
            sections.push(Section::AddressFailed(*id, home.clone()));
        }
    }
    sections
}

fn old_resources(live: &Resources) -> Option<(v2::Resources, Vec<v2::Sink>, Vec<v2::Route>)> {
    let sinks = live
        .sinks
        .values()
        .map(|sink| v2::Sink::of(sink))
        .collect::<Option<_>>()?;
    let routes = live
        .routes
        .values()
        .map(|route| v2::Route::of(route))
        .collect::<Option<_>>()?;
    Some((v2::Resources::of(live)?, sinks, routes))
}

fn put_all<T: Frozen>(
    draft: &mut Draft,
    all: Vec<T>,
    resource: fn(T::Live) -> Resource,
) -> Option<()> {
    for frozen in all {
        draft
            .put(Row::Resource(resource(frozen.into_live())))
            .ok()?;
    }
    Some(())
}

fn call_sections(record: Arc<CallRecord>, is_old: bool) -> impl Iterator<Item = Section> {
    let old = || {
        let marks =
            (!record.marks.is_empty()).then(|| Section::OldMarks(record.id, record.marks.clone()));
        let ivr = Option::of(&record.ivr)?.map(|ivr| Section::OldIvr(record.id, ivr));
        Some([
            Some(Section::OldCall(Box::new(v2::CallRecord::of(&record)?))),
            marks,
            ivr,
        ])
    };
    is_old
        .then(old)
        .flatten()
        .unwrap_or([Some(Section::Call(record)), None, None])
        .into_iter()
        .flatten()
}

fn summary_section(summary: Arc<CallSummary>) -> Section {
    match summary.status.clone() {
        Some(status) => {
            Section::CallSummaryWithStatus(Box::new(Arc::unwrap_or_clone(summary)), status)
        }
        None => Section::CallSummary(summary),
    }
}

fn cdr_sections(
    number: u64,
    cdr: &Arc<Cdr>,
    is_old: bool,
) -> impl Iterator<Item = Section> + use<> {
    let old = || {
        let price = Option::of(&cdr.price)?.map(|price| Section::OldPrice(number, price));
        Some([
            Some(Section::OldCdr(number, Box::new(v2::Cdr::of(cdr)?))),
            price,
        ])
    };
    is_old
        .then(old)
        .flatten()
        .unwrap_or([Some(Section::Cdr(number, cdr.clone())), None])
        .into_iter()
        .flatten()
}

const MAGIC: [u8; 8] = *b"BANYANSN";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_an_unknown_call_is_damage() {
        let damaged = SnapshotError::Damaged(9);
        let section = Section::OldMarks(CallId(1), Vec::new());
        assert_eq!(
            SectionReader::default().read(section, damaged),
            Err(damaged)
        );
    }
}
