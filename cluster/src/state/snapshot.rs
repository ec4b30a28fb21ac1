//! Snapshots: the state in chunks, each with its CRC32C, made from a copy of the maps while calls go on.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use call::{CallId, CallRecord, Cdr, HomeId, Incarnation, InviteKey, IvrState, Mark, NodeId};
use machine::ClusterTime;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use trunk::{Draft, Kind, Name, Price, Resource, Resources, Route, Row, Sink, Word};

use super::digest::{self, Mixer};
use super::{
    APPLY_VERSION, Home, LiveCall, Node, Shards, State, access, balances, bindings, cdrs, certificate,
    enrolments, health, invites, nonce_uses, sinks, stage, windows,
};
use crate::command::Seat;
use crate::registration::Binding;
use crate::sections;
use crate::shard::Outline;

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
    /// Commands mean what this program does not know yet.
    #[error("the cluster is at version {0}: this node's program is too old")]
    ApplyVersion(u32),
    /// A chunk's CRC does not hold, or its contents make no sense.
    #[error("the snapshot is damaged at byte {0}")]
    Damaged(u64),
    /// It ends too early.
    #[error("the snapshot is cut short")]
    Short,
    /// What was read is not what was written.
    #[error("the snapshot's digest does not fit its contents")]
    Digest,
}

/// A part of a snapshot. Slots are not among them: they follow from the calls.
#[derive(Serialize, Deserialize)]
enum Section {
    Head(Box<Head>),
    Call(Arc<CallRecord>),
    Cdr(u64, Arc<Cdr>),
    Invite(ClusterTime, u128, invites::Decided),
    /// The last one.
    End,
    /// Not written where there are none, as before version 2.
    Enrolments(Box<enrolments::Enrolments>),
    /// The same, before version 3.
    Health(Box<health::Healths>),
    /// Of a call that stands before it. Not written where there are none, as before version 3.
    Marks(CallId, Vec<Mark>),
    /// Of the enrolments, which stand before it. Not written where there are none, as before version 4.
    Ways(Vec<enrolments::Led>),
    /// The sinks among the resources, which stand before it, and how far each is. Not written where there are
    /// none, as before version 5.
    Sinks(Vec<Arc<Sink>>, Box<sinks::Sinks>),
    /// Of a CDR that stands before it. Not written where there is none, as before version 5.
    Price(u64, Box<Price>),
    /// Of a call that stands before it. Not written where there is none, as before version 6.
    Ivr(CallId, Box<IvrState>),
    /// Not written where there are none, as before version 7.
    Balances(Box<balances::Balances>),
    /// The routes among the resources, which stand before it. Not written where there are none, as before version 8.
    Routes(Vec<Arc<Route>>),
    /// Not written where there are none, as before version 8.
    Access(Box<access::Access>),
    /// Not written where there is none, as before version 8.
    Certificate(Box<certificate::Certificate>),
    /// Of a node, which stands before it. Not written where nothing is said, as before version 9.
    Seat(NodeId, Seat),
    /// Not written where no node ever wanted any, as before version 10.
    Shards(Box<Shards>),
    /// A call that a shard has.
    Outline(Arc<Outline>),
    /// A node, which stands before it, that is out of something. Since version 14.
    Exhausted(NodeId),
    /// A resource, or rates of one. Since version 14, as are the two that follow: before it they stand in the head.
    Row(Row),
    Windows(Name, Box<windows::Windows>),
    Binding(bindings::AccountKey, Arc<Binding>),
    /// The open stage, after all resources. Since version 14.
    Stage(stage::Head),
    /// An item of the stage, which stands before it.
    Staged(stage::Item),
}

#[derive(Serialize, Deserialize)]
struct Head {
    /// Whatever the keeper of the log wants to know again.
    label: Vec<u8>,
    time: ClusterTime,
    resources: Arc<Resources>,
    nodes: BTreeMap<NodeId, Node>,
    homes: BTreeMap<HomeId, Home>,
    incarnations: BTreeMap<Incarnation, NodeId>,
    windows: BTreeMap<Name, windows::Windows>,
    cdrs_made: u64,
    apply_version: u32,
    homes_made: u32,
    digest: u64,
    bindings: bindings::Bindings,
    proofs: nonce_uses::NonceUses,
}

impl State {
    /// The chunks of a snapshot of this state, made one by one as they are asked for.
    pub fn into_snapshot(mut self, label: Vec<u8>) -> impl Iterator<Item = Vec<u8>> + Send + 'static {
        let digest = self.digest();
        let sinks: Vec<_> = self.resources.sinks.values().cloned().collect();
        let stage = self.stage.take().map(|stage| (stage, self.resources.clone()));
        let stage = stage.into_iter().flat_map(|(stage, live)| {
            std::iter::once(Section::Stage(stage.head())).chain(stage.into_items(live).map(Section::Staged))
        });
        let tables = self.has_stages().then(|| self.take_tables()).into_iter().flatten();
        let sinks = (!sinks.is_empty()).then(|| Section::Sinks(sinks, Box::new(self.sinks)));
        let routes: Vec<_> = self.resources.routes.values().cloned().collect();
        let routes = Some(routes).filter(|routes| !routes.is_empty());
        let seated = self.nodes.iter().filter(|(_, node)| node.seat != Seat::default());
        let exhausted =
            self.nodes.iter().filter(|(_, node)| node.exhausted).map(|(id, _)| Section::Exhausted(*id));
        let seats: Vec<_> =
            seated.map(|(id, node)| Section::Seat(*id, node.seat.clone())).chain(exhausted).collect();
        let head = Head {
            label,
            time: self.time,
            resources: self.resources,
            nodes: self.nodes,
            homes: self.homes,
            incarnations: self.incarnations,
            windows: self.windows.into_iter().collect(),
            cdrs_made: self.cdrs.made(),
            apply_version: self.apply_version,
            homes_made: self.homes_made,
            digest,
            bindings: self.bindings,
            proofs: self.proofs,
        };
        let finished = self.invites.into_finished().map(|(at, dialog, it)| Section::Invite(at, dialog, it));
        let cdrs: Vec<_> = self.cdrs.iter().flat_map(|(n, cdr)| priced(n, cdr)).collect();
        let ways = Some(self.enrolments.ways()).filter(|ways| !ways.is_empty());
        let enrolments = Some(self.enrolments).filter(|enrolments| !enrolments.is_empty());
        let health = Some(self.health).filter(|health| !health.is_empty());
        let balances = Some(self.balances).filter(|balances| !balances.is_empty());
        let access = Some(self.access).filter(|access| !access.is_empty());
        let certificate = Some(self.certificate).filter(|it| it.notes > 0);
        let sections = std::iter::once(Section::Head(Box::new(head)))
            .chain(tables)
            .chain(enrolments.map(Box::new).map(Section::Enrolments))
            .chain(ways.map(Section::Ways))
            .chain(health.map(Box::new).map(Section::Health))
            .chain(balances.map(Box::new).map(Section::Balances))
            .chain(access.map(Box::new).map(Section::Access))
            .chain(certificate.map(Box::new).map(Section::Certificate))
            .chain(seats)
            .chain(Some(self.shards).filter(|it| *it != Shards::default()).map(Box::new).map(Section::Shards))
            .chain(sinks)
            .chain(routes.map(Section::Routes))
            .chain(self.calls.into_iter().flat_map(|(_, record)| sections_of(record)))
            .chain(self.outlines.into_iter().map(|(_, outline)| Section::Outline(outline)))
            .chain(cdrs)
            .chain(finished)
            .chain(stage)
            .chain(std::iter::once(Section::End));
        sections::write(MAGIC, sections)
    }

    /// Takes out what grows with the resources, as sections of bounded size.
    fn take_tables(&mut self) -> impl Iterator<Item = Section> + Send + use<> {
        let mut rest = Resources::default();
        rest.version = self.resources.version;
        let resources = std::mem::replace(&mut self.resources, Arc::new(rest));
        let rows = Kind::ALL.iter().flat_map(move |kind| resources.clone().each(*kind, "")).flat_map(Row::of);
        let windows = std::mem::take(&mut self.windows)
            .into_iter()
            .map(|(trunk, it)| Section::Windows(trunk, Box::new(it)));
        let bindings = self.bindings.take_all().map(|(key, binding)| Section::Binding(key, binding));
        rows.map(Section::Row).chain(windows).chain(bindings)
    }

    /// Reads a snapshot and its label. Any bytes may be given.
    ///
    /// # Errors
    /// The bytes are not a whole snapshot.
    pub fn from_snapshot(bytes: &[u8]) -> Result<(Vec<u8>, State), SnapshotError> {
        let (mut label, mut state, mut digest) = (None, State::default(), 0);
        let mut draft = Draft::default();
        let label = sections::read(MAGIC, bytes, |section, damaged| {
            let mut put = |resource| draft.put(Row::Resource(resource)).map_err(|_| damaged);
            match section {
                Section::Head(head) => {
                    if head.apply_version > APPLY_VERSION {
                        return Err(SnapshotError::ApplyVersion(head.apply_version));
                    }
                    digest = head.digest;
                    draft = Draft::of(&head.resources);
                    label = Some(state.take_head(*head));
                }
                Section::Call(record) => state.take_call(record).ok_or(damaged)?,
                Section::Cdr(number, cdr) => state.cdrs.restore(number, cdr),
                Section::Price(number, price) => state.cdrs.price(number, price).ok_or(damaged)?,
                Section::Invite(until, dialog, it) => state.invites.restore(until, dialog, it),
                Section::Marks(call, marks) => {
                    let record = state.calls.get_mut(&call).ok_or(damaged)?;
                    Arc::make_mut(record).marks = marks;
                }
                Section::Ivr(call, ivr) => {
                    let record = state.calls.get_mut(&call).ok_or(damaged)?;
                    Arc::make_mut(record).ivr = Some(ivr);
                }
                Section::Enrolments(enrolments) => state.enrolments = *enrolments,
                Section::Ways(ways) => state.enrolments.lead(ways).ok_or(damaged)?,
                Section::Health(health) => state.health = *health,
                Section::Balances(balances) => state.balances = *balances,
                Section::Access(access) => state.access = *access,
                Section::Certificate(certificate) => state.certificate = *certificate,
                Section::Sinks(all, progress) => {
                    all.iter().try_for_each(|sink| put(Resource::Sink(Box::new(Sink::clone(sink)))))?;
                    state.sinks = *progress;
                }
                Section::Routes(all) => {
                    all.iter().try_for_each(|it| put(Resource::Route(Route::clone(it))))?
                }
                Section::Row(row) => draft.put(row).map_err(|_| damaged)?,
                Section::Windows(trunk, windows) => drop(state.windows.insert(trunk, *windows)),
                Section::Binding(key, binding) => state.bindings.put(key, binding),
                Section::Stage(head) => {
                    state.stage = Some(Box::new(stage::Stage::new(head, &draft.clone().into_unchecked())))
                }
                Section::Staged(item) => state
                    .stage
                    .as_mut()
                    .and_then(|it| it.take(item, draft.resources()).ok())
                    .ok_or(damaged)?,
                Section::Seat(node, seat) => state.seat(node, seat).map_err(|_| damaged)?,
                Section::Exhausted(node) => state.set_exhausted(node, true).map_err(|_| damaged)?,
                Section::Shards(shards) => state.shards = *shards,
                Section::Outline(outline) => state.take_outline(outline).ok_or(damaged)?,
                Section::End => return label.take().map(ControlFlow::Break).ok_or(damaged),
            }
            Ok(ControlFlow::Continue(()))
        })?;
        state.resources = Arc::new(draft.into_unchecked());
        state.digest = digest.wrapping_sub(state.kept_apart());
        Ok((label, state))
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
        self.resources = head.resources;
        self.nodes = head.nodes;
        self.homes = head.homes;
        self.incarnations = head.incarnations;
        self.windows = head.windows.into_iter().collect();
        self.cdrs = cdrs::Cdrs::restored(head.cdrs_made);
        (self.apply_version, self.homes_made) = (head.apply_version, head.homes_made);
        (self.bindings, self.proofs) = (head.bindings, head.proofs);
        self.roster = self.roster_again();
        head.label
    }

    fn take_call(&mut self, record: Arc<CallRecord>) -> Option<()> {
        self.take_live(LiveCall::Whole(&record), &record.admit.key)?;
        self.calls.insert(record.id, record);
        Some(())
    }

    fn take_outline(&mut self, outline: Arc<Outline>) -> Option<()> {
        self.take_live(LiveCall::Outlined(&outline), &outline.key)?;
        self.outlines.insert(outline.id, outline);
        Some(())
    }

    fn take_live(&mut self, call: LiveCall<'_>, key: &InviteKey) -> Option<()> {
        let slots: BTreeSet<_> = call.slots().iter().collect();
        if self.live_call(call.id()).is_some() || slots.len() != call.slots().len() {
            return None;
        }
        self.slots.take(call.id(), call.slots());
        self.invites.decide(key, call.id(), None);
        self.census.add(call);
        Some(())
    }

    /// The digest of nodes and homes, made afresh.
    fn roster_again(&self) -> u64 {
        let nodes = self.nodes.iter().map(|(id, node)| digest::of_node(*id, node));
        let homes = self.homes.iter().map(|(id, home)| digest::of_home(*id, home));
        nodes.chain(homes).fold(0, u64::wrapping_add)
    }

    /// Whether the parts that are kept twice agree: for tests and the simulation.
    pub fn is_consistent(&self) -> bool {
        let mut slots = super::slots::Slots::default();
        let mut census = super::Census::default();
        let live = self.live();
        for call in live.iter() {
            slots.take(call.id(), call.slots());
            census.add(call);
        }
        let held = live.iter().map(|call| call.slots().len()).sum::<usize>();
        let alive = |node: &NodeId| self.nodes.get(node).is_some_and(|node| node.alive);
        slots.digest == self.slots.digest
            && self.slots().count() == held
            && census == self.census
            && self.roster == self.roster_again()
            && self.bindings.is_consistent()
            && self.enrolments.is_consistent()
            && self.health.is_consistent()
            && self.sinks.is_consistent()
            && self.balances.is_consistent()
            && self.access.is_consistent()
            && self.certificate.is_consistent()
            && self.calls.values().all(|record| self.homes.contains_key(&record.home))
            && self.homes.values().all(|home| home.holder.as_ref().is_none_or(alive))
    }
}

/// A call, then its marks and its flow.
fn sections_of(record: Arc<CallRecord>) -> impl Iterator<Item = Section> {
    let marks = (!record.marks.is_empty()).then(|| Section::Marks(record.id, record.marks.clone()));
    let ivr = record.ivr.clone().map(|ivr| Section::Ivr(record.id, ivr));
    std::iter::once(Section::Call(record)).chain(marks).chain(ivr)
}

/// A CDR, then what the call cost.
fn priced(number: u64, cdr: &Arc<Cdr>) -> impl Iterator<Item = Section> + use<> {
    let price = cdr.price.clone().map(|price| Section::Price(number, price));
    std::iter::once(Section::Cdr(number, cdr.clone())).chain(price)
}

const MAGIC: [u8; 8] = *b"BANYANSN";
