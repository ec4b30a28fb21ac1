//! The replicated state: the same on every node at the same index of the log.
//!
//! `apply` knows the batch, the leader's time on it, and nothing else: no clock, no chance, no I/O, no floats,
//! ordered maps only.

mod access;
mod apply;
mod backup;
mod balances;
mod bindings;
mod cdrs;
mod census;
mod certificate;
mod digest;
mod enrolments;
mod escrow;
mod health;
mod homes;
mod invites;
mod ledger;
mod live;
mod nodes;
mod nonce_uses;
mod placement;
mod shards;
mod sinks;
mod slots;
mod snapshot;
mod stage;
mod step;
mod windows;

use std::collections::BTreeMap;
use std::sync::Arc;

use call::{CallId, CallRecord, Cdr, Epoch, HomeId, Incarnation, InviteKey, NodeId};
use imbl::OrdMap;
use machine::ClusterTime;
use trunk::settings::{Qop, Refresh, Trace};
use trunk::{ApplyError, Kind, Name, Resource, Resources, Scope, Settings, Side};

use crate::access::{Deed, Token};
use crate::balance::Balance;
use crate::certificate::SharedCertificate;
use crate::shard::Outline;
use crate::sink::SinkProgress;

pub use backup::Restore;
pub use census::Census;
pub(crate) use escrow::{first_tokens, is_recalling, may_admit, overdue};
pub use homes::{Home, HomeKind};
pub(crate) use ledger::is_orphan;
pub use live::{LiveCall, LiveCalls};
pub use nodes::Node;
pub(crate) use nonce_uses::NonceUses;
pub use shards::{Shard, Shards};
pub use snapshot::SnapshotError;
pub(crate) use stage::Item;
pub use stage::{Activation, StageOrder};

/// The newest meaning of commands that this program knows: what [`State::apply_version`] may become. A change
/// of what a command does branches on the state's version and raises this one.
pub const APPLY_VERSION: u32 = 14;

/// The first version in which a refused INVITE leaves room for another of the same Call-ID and CSeq, and an attempt that no
/// other follows has its own end.
const HUNTS_SINCE: u32 = 4;

/// The first version in which calls are rated.
const RATES_SINCE: u32 = 5;

/// The first version with `Change::Ivr`.
const FLOWS_SINCE: u32 = 6;

/// The first version in which records have details of callers.
const DETAILS_SINCE: u32 = 6;

/// The first version with `Change::Tagged`.
const TAGS_SINCE: u32 = 6;

/// The first version with routes and with tariffs of gateways.
const ROUTES_SINCE: u32 = 8;

/// The first version in which every forwarded leg has a payer, peers' moves and nodes' shortages are recorded, and
/// registrations can be ended.
const FORWARDS_SINCE: u32 = 14;

/// The first version with `Change::Mark`.
const SECURES_SINCE: u32 = 3;

/// A key that older programs can't read.
struct NewerKey {
    name: &'static str,
    /// The first version whose programs can.
    since: u32,
    is_set: fn(&Settings) -> bool,
}

const NEWER_KEYS: [NewerKey; 5] = [
    NewerKey { name: "access.qop", since: 4, is_set: |it| it.access.digest.qop == Qop::Required },
    NewerKey { name: "identity.dial_prefixes", since: 4, is_set: |it| !it.identity.dial_prefixes.is_empty() },
    NewerKey {
        name: "timers.refresh",
        since: 5,
        is_set: |it| it.timers.session.refresh == Refresh::Reinvite,
    },
    NewerKey {
        name: "identity.sent_prefixes",
        since: ROUTES_SINCE,
        is_set: |it| !it.identity.sent_prefixes.is_empty(),
    },
    NewerKey { name: "trace", since: 5, is_set: |it| it.headers.kept.trace == Trace::Disk },
];

/// Everything that a quorum holds. What grows with the calls is in trees that copies share, so that the copy for a snapshot
/// holds nobody up.
#[derive(Clone, Debug, Default)]
pub struct State {
    time: ClusterTime,
    resources: Arc<Resources>,
    nodes: BTreeMap<NodeId, Node>,
    homes: BTreeMap<HomeId, Home>,
    /// Which node lived each incarnation; the last is the newest.
    incarnations: BTreeMap<Incarnation, NodeId>,
    calls: OrdMap<CallId, Arc<CallRecord>>,
    /// The calls that shards keep.
    outlines: OrdMap<CallId, Arc<Outline>>,
    shards: Shards,
    census: Census,
    slots: slots::Slots,
    windows: OrdMap<Name, windows::Windows>,
    invites: invites::Invites,
    cdrs: cdrs::Cdrs,
    bindings: bindings::Bindings,
    proofs: nonce_uses::NonceUses,
    enrolments: enrolments::Enrolments,
    health: health::Healths,
    sinks: sinks::Sinks,
    balances: balances::Balances,
    access: access::Access,
    certificate: certificate::Certificate,
    stage: Option<Box<stage::Stage>>,
    /// What commands mean. A cluster begins at 0 and rises when every node can follow.
    apply_version: u32,
    /// How many homes there ever were.
    homes_made: u32,
    /// The log's term of the entry that is being applied. Not part of what is agreed: the log is.
    term: u64,
    /// Calls, CDRs, resources and windows; slots keep their own.
    digest: u64,
    /// The digest of nodes and homes.
    roster: u64,
}

/// What a batch changed, for metrics, CDR files and the simulation's invariants.
#[derive(Clone, Debug)]
pub enum Delta {
    /// A call was admitted or changed.
    Call(Arc<CallRecord>),
    /// A call of a shard was admitted or answered.
    Outlined(Arc<Outline>),
    /// A call has come from a shard, since its home has changed hands.
    HandedOver(Arc<CallRecord>),
    /// Something about shards that some node waits for: one is new or gone, has an order, or has answered one.
    Shards,
    /// A call is over: what was known of it last.
    CallEnded(Arc<CallRecord>),
    /// A CDR was made, with its number.
    Cdr(u64, Arc<Cdr>),
    /// The resources changed.
    Resources(Arc<Resources>),
    /// Resources that are not used any more. They may take long to free.
    Retired(Arc<Resources>),
    /// A node booted; its homes have new epochs.
    Booted(NodeId),
    /// A node does not count any more: it was evicted or left. What it held has moved.
    Evicted(NodeId),
    /// A node was drained or resumed, or returned.
    Standing(NodeId),
    /// A node was forgotten.
    Removed(NodeId),
    /// A home changed hands, with all its calls.
    HomeMoved {
        /// Which home.
        home: HomeId,
        /// Who held it.
        from: Option<NodeId>,
        /// Who holds it now.
        to: Option<NodeId>,
        /// Since when, in epochs.
        epoch: Epoch,
    },
    /// A call whose home is lost belongs to another now, whose holder re-homes it.
    Adopted {
        /// The call, with its new home.
        record: Arc<CallRecord>,
        /// The home that it had.
        from: HomeId,
    },
}

/// How much of a trunk's or gateway's limits is in use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Slots held.
    pub concurrent: u32,
    /// Calls admitted in the minute, as far back as its limit makes us look.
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

    /// What operators have put in place.
    pub fn resources(&self) -> &Arc<Resources> {
        &self.resources
    }

    /// After how long without a command one is made. The last before a power cut says until when calls are billed.
    pub(crate) fn idle_max(&self) -> std::time::Duration {
        std::time::Duration::from_secs(if self.census.all() > 0 { 2 } else { 10 })
    }

    /// The shards.
    pub fn shards(&self) -> &Shards {
        &self.shards
    }

    /// Whether this version of commands knows shards.
    pub fn knows_shards(&self) -> bool {
        self.apply_version >= shards::SINCE
    }

    /// The live calls of all groups.
    pub fn live(&self) -> LiveCalls {
        LiveCalls { records: self.calls.clone(), outlines: self.outlines.clone() }
    }

    /// One of them.
    pub fn live_call(&self, id: CallId) -> Option<LiveCall<'_>> {
        self.call(id).map(|it| LiveCall::Whole(it)).or_else(|| self.outline(id).map(LiveCall::Outlined))
    }

    /// A call that a shard keeps.
    pub fn outline(&self, id: CallId) -> Option<&Outline> {
        self.outlines.get(&id).map(|it| &**it)
    }

    /// A call that the main group keeps.
    pub fn call(&self, id: CallId) -> Option<&Arc<CallRecord>> {
        self.calls.get(&id)
    }

    /// The calls that the main group keeps, oldest first within an incarnation.
    pub fn calls(&self) -> impl ExactSizeIterator<Item = &Arc<CallRecord>> + DoubleEndedIterator {
        self.calls.values()
    }

    /// How many calls there are of each home and of each tenant.
    pub fn census(&self) -> &Census {
        &self.census
    }

    /// The nodes.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = (NodeId, &Node)> {
        self.nodes.iter().map(|(id, node)| (*id, node))
    }

    /// The homes.
    pub fn homes(&self) -> impl ExactSizeIterator<Item = (HomeId, &Home)> {
        self.homes.iter().map(|(id, home)| (*id, home))
    }

    /// A home.
    pub fn home(&self, id: HomeId) -> Option<&Home> {
        self.homes.get(&id)
    }

    /// The node that admitted a call, or would have.
    pub fn node_of(&self, call: CallId) -> Option<NodeId> {
        self.incarnations.get(&call.incarnation()).copied()
    }

    /// CDRs that too few nodes have on disk, by number.
    pub fn cdrs(&self) -> impl ExactSizeIterator<Item = (u64, &Arc<Cdr>)> {
        self.cdrs.iter()
    }

    /// The same from a number on.
    pub fn cdrs_from(&self, number: u64) -> impl Iterator<Item = (u64, &Arc<Cdr>)> {
        self.cdrs.from(number)
    }

    /// How many CDRs were ever made: the number of the last one.
    pub fn cdrs_made(&self) -> u64 {
        self.cdrs.made()
    }

    /// How much of a scope's limits is in use.
    pub fn usage(&self, scope: &Scope) -> Usage {
        let [minute, hour, day, week] = match scope {
            Scope::Trunk(name) => self.windows.get(name).map_or([0; 4], |w| w.counts(self.time)),
            Scope::Gateway(_) => [0; 4],
        };
        Usage { concurrent: self.slots.used(scope) as u32, minute, hour, day, week }
    }

    /// How many slots are held of each scope that has any.
    pub fn slots_used(&self) -> impl Iterator<Item = (&Scope, usize)> {
        self.slots.iter().map(|(scope, held)| (scope, held.len()))
    }

    /// Every slot that is held.
    pub fn slots(&self) -> impl Iterator<Item = (&Scope, CallId, Side)> {
        self.slots.iter().flat_map(|(scope, held)| held.iter().map(move |(call, side)| (scope, *call, *side)))
    }

    /// The call that this INVITE, or the one that this CANCEL is for, began.
    pub fn call_of(&self, key: &InviteKey) -> Option<CallId> {
        match self.known(key)? {
            call::Outcome::Duplicate(call) => Some(call),
            _ => None,
        }
    }

    /// Whether this very INVITE was let in or refused before.
    pub fn has_decided(&self, key: &InviteKey) -> bool {
        self.known(key).is_some_and(|it| it != call::Outcome::Merged)
    }

    /// What is said of an INVITE that was decided before.
    fn known(&self, key: &InviteKey) -> Option<call::Outcome> {
        self.invites.known(key, self.hunts())
    }

    fn hunts(&self) -> bool {
        self.apply_version >= HUNTS_SINCE
    }

    fn rates(&self) -> bool {
        self.apply_version >= RATES_SINCE
    }

    /// Whether this version of commands can record how far secured packets have come.
    pub fn secures(&self) -> bool {
        self.apply_version >= SECURES_SINCE
    }

    /// Whether this version of commands can record how far a flow has taken a call.
    pub fn runs_flows(&self) -> bool {
        self.apply_version >= FLOWS_SINCE
    }

    /// Whether every node can read details of callers.
    pub fn has_details(&self) -> bool {
        self.apply_version >= DETAILS_SINCE
    }

    /// Whether this version of commands can record the tag of whoever answers.
    pub fn keeps_tags(&self) -> bool {
        self.apply_version >= TAGS_SINCE
    }

    /// The term of the last entry that was applied.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Whether every leg that a trunk forwards is billed to it.
    pub fn bills_forwards(&self) -> bool {
        self.apply_version >= FORWARDS_SINCE
    }

    /// Whether `Change::Moved`, `Change::Latched`, `Command::Exhausted` and `Command::Unbind` can be proposed.
    pub fn records_moves(&self) -> bool {
        self.apply_version >= FORWARDS_SINCE
    }

    /// Whether this version of commands can stage a large change.
    pub fn has_stages(&self) -> bool {
        self.apply_version >= stage::SINCE
    }

    /// While a large change is being staged: a number that changes with each of its chunks.
    pub fn stage_progress(&self) -> Option<u64> {
        self.stage.as_ref().map(|stage| stage.digest())
    }

    /// Whether every node can read these resources.
    ///
    /// # Errors
    /// One of them has a key, or is of a kind, that is newer than this version of commands.
    pub fn can_read(&self, set: &[Resource]) -> Result<(), ApplyError> {
        let new_kind = set.iter().find(|it| !self.knows(it.kind()));
        if let Some(it) = new_kind {
            return Err(ApplyError::NewKind { name: it.name().to_owned() });
        }
        let too_new = NEWER_KEYS.iter().filter(|key| self.apply_version < key.since);
        for resource in set {
            let refused = |key: &str| {
                let (key, kind, name) = (key.to_owned(), resource.kind(), resource.name().to_owned());
                Err(ApplyError::TooNew { key, kind, name })
            };
            let settings = match resource {
                Resource::Gateway(it) if it.tenant.is_some() && !self.has_balances() => {
                    return refused("tenant");
                }
                Resource::Gateway(it) if it.tariff.is_some() && !self.knows(Kind::Route) => {
                    return refused("tariff");
                }
                Resource::Trunk(it) => &it.settings,
                Resource::Gateway(it) => &it.settings,
                Resource::Tenant(it) if it.credit.is_some() && !self.has_balances() => {
                    return refused("credit");
                }
                _ => continue,
            };
            if let Some(key) = too_new.clone().find(|key| (key.is_set)(settings)) {
                let (key, kind, name) = (key.name.to_owned(), resource.kind(), resource.name().to_owned());
                return Err(ApplyError::TooNew { key, kind, name });
            }
        }
        Ok(())
    }

    /// Whether this version of commands knows resources of this kind.
    pub fn knows(&self, kind: Kind) -> bool {
        match kind {
            Kind::Sink => self.apply_version >= sinks::SINCE,
            Kind::Route => self.apply_version >= ROUTES_SINCE,
            _ => true,
        }
    }

    /// Whether this version of commands knows balances.
    pub fn has_balances(&self) -> bool {
        self.apply_version >= balances::SINCE
    }

    /// Whether this version of commands knows tokens, and edits that may come too late.
    pub fn has_tokens(&self) -> bool {
        self.apply_version >= access::SINCE
    }

    /// The tokens of the API, by name.
    pub fn tokens(&self) -> impl ExactSizeIterator<Item = &Token> {
        self.access.tokens()
    }

    /// The last changes that were made through the API, each with its number, the oldest first.
    pub fn deeds(&self) -> impl DoubleEndedIterator<Item = (u64, &Arc<Deed>)> {
        self.access.deeds()
    }

    /// What a tenant has paid and spent.
    pub fn balance(&self, tenant: &Name) -> Option<&Balance> {
        self.balances.get(tenant)
    }

    /// Calls that are paid for less than `ahead_ms` more: whether money can be set aside for longer, and the milliseconds that
    /// are left.
    pub fn paid_until(&self, now: ClusterTime, ahead_ms: u64) -> Vec<(CallId, bool, u64)> {
        self.balances.ending(now, ahead_ms, &self.resources)
    }

    /// How far a sink is.
    pub fn sink(&self, name: &Name) -> Option<&SinkProgress> {
        self.sinks.get(name)
    }

    /// Whether this version of commands knows a certificate that nodes share.
    pub fn shares_certificates(&self) -> bool {
        self.apply_version >= certificate::SINCE
    }

    /// What the nodes share of their certificate, and how many changes there were. What a program can't read is as good as
    /// nothing: it orders anew.
    pub fn certificate(&self) -> (u64, SharedCertificate) {
        (self.certificate.notes, serde_json::from_str(&self.certificate.text).unwrap_or_default())
    }

    /// How many INVITEs are remembered.
    pub fn invites(&self) -> usize {
        self.invites.len()
    }

    /// The digest of the state: equal on all replicas at the same index. Kept up to date change by change;
    /// [`State::full_digest`] looks at every byte.
    pub fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.kept_apart())
    }

    /// The digests of what keeps its own.
    fn kept_apart(&self) -> u64 {
        let version = digest::of_version(self.apply_version, self.homes_made);
        let apart = [self.bindings.digest, self.enrolments.digest, self.health.digest, self.sinks.digest];
        let own = self.slots.digest.wrapping_add(self.roster).wrapping_add(version);
        let own = own.wrapping_add(self.balances.digest).wrapping_add(self.access.digest);
        let own = own.wrapping_add(self.certificate.digest).wrapping_add(self.stage_progress().unwrap_or(0));
        apart.into_iter().fold(own, u64::wrapping_add)
    }
}
