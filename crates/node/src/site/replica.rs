//! A node's access to the replicated state: opening it, proposing to it and reading it.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use call::{
    CallCommand, CallId, CallRecord, Change, Epoch, HomeId, Incarnation, InviteKey, NodeId, Phase,
    Secret, Side,
};
use cluster::shard::ClosingRows;
use cluster::{
    Cluster, Command, DrainedUntil, FloatingHome, Health, Held, Outcome, Seams, State, Urgency,
};
use env::{Disk, DiskOp, Lane, Purpose};
use futures::channel::oneshot;
use machine::museum::planted;
use machine::{ClusterTime, Rng};
use trunk::settings::Reinvite;
use trunk::{Name, Party, Resources};

use crate::site::place::Place;
use crate::{NodeConfig, StartError, World};

/// This node's membership.
pub(crate) struct Replica {
    cluster: Cluster,
}

/// A home that this node is to give up.
pub(crate) struct Leaving {
    pub(crate) id: HomeId,
    pub(crate) epoch: Epoch,
    /// It is this node's own address, which no other can take.
    pub(crate) is_own: bool,
}

/// The result of joining the cluster.
pub(crate) struct Opened {
    pub(crate) replica: Replica,
    pub(crate) incarnation: Incarnation,
    pub(crate) secret: Secret,
}

/// The file that holds the key of tags and branches: a successor must derive the same ones.
const SECRET_FILE: &str = "secret.key";

impl Replica {
    /// Opens the log, becomes part of the cluster and boots.
    pub(crate) async fn open(
        world: &World,
        config: &NodeConfig,
        rng: &mut Rng,
        listener: impl cluster::Applied + cluster::FrameSink + Clone,
    ) -> Result<Opened, StartError> {
        let secret = match &config.cluster {
            Some(cluster) => cluster.secret,
            None => {
                let key = load_or_create_secret(&*world.disk, rng).await;
                Secret::new(key.map_err(StartError::Secret)?)
            }
        };
        let name = Name::new(&config.name).map_err(StartError::Name)?;
        let mut settings = cluster::Config::alone(config.id, name.clone());
        settings.pace = config.pace;
        settings.region.clone_from(&config.region);
        settings.supports = config.supports;
        settings.segment_len = config.segment_len.unwrap_or(settings.segment_len);
        settings.snapshot_every = config.snapshot_every.unwrap_or(settings.snapshot_every);
        settings.entries_kept = config.entries_kept.unwrap_or(settings.entries_kept);
        settings.waiting = config.waiting.clone();
        settings.floating.clone_from(&config.floating);
        if let Some(cluster) = &config.cluster {
            settings.peers.clone_from(&cluster.peers);
            settings.joins = cluster.peers.is_empty();
            settings.detect = cluster.detect;
            settings.shard_size = cluster.shard_size;
        }
        if config.is_witness {
            settings.homes.clear();
            settings.floating.clear();
            settings.shard_size = 0;
        }
        let seams = Seams {
            clock: world.clock.clone(),
            entropy: world.entropy.clone(),
            spawn: world.spawn.clone(),
            disk: world.disk.clone(),
            frames: world.frames.clone(),
        };
        let frames = Arc::new(listener.clone());
        let cluster = Cluster::open(settings, seams, Box::new(listener), frames).await?;
        let booted = cluster.booted();
        let incarnation = booted.incarnation;
        Ok(Opened {
            replica: Replica { cluster },
            incarnation,
            secret,
        })
    }

    /// Checks that the cluster will treat this node as a witness.
    pub(crate) fn check_witness(&self) -> Result<(), StartError> {
        let own = self.node();
        self.read(|state| {
            if state.homes().any(|(_, home)| home.is_fixed_of(own)) {
                return Err(StartError::WitnessWithHome);
            }
            match state.too_old_for_witnesses() {
                Some(node) => Err(StartError::TooOldForWitness(node)),
                None => Ok(()),
            }
        })
    }

    /// The membership itself.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// This node.
    pub(crate) fn node(&self) -> NodeId {
        self.cluster.node()
    }

    /// The cluster's time.
    pub(crate) fn time(&self) -> ClusterTime {
        self.cluster.time()
    }

    /// Whether this node has the lease to send from its homes.
    pub(crate) fn may_send(&self) -> bool {
        self.cluster.may_send()
    }

    /// Reads the state as of the last applied batch.
    pub(crate) fn read<T>(&self, reader: impl FnOnce(&State) -> T) -> T {
        self.cluster.read(reader)
    }

    /// Proposes a command and waits for its outcome. `None` if this process was fenced off.
    pub(crate) async fn commit(&self, command: Command) -> Option<Outcome> {
        self.cluster.proposer().ask(command).await
    }

    /// Proposes a command of a call; its outcome comes to the call's actor.
    pub(crate) fn propose(
        &self,
        call: CallId,
        home: HomeId,
        epoch: Epoch,
        mut command: CallCommand,
    ) {
        let is_tag = matches!(command, CallCommand::Change(Change::Tagged(_)));
        if is_tag && !self.cluster.read(|state| state.version().keeps_tags()) {
            // Older releases can't apply it. The call waits for an outcome, so a no-op takes its place.
            command = CallCommand::Change(Change::Advance(Side::Egress, 0));
        }
        let urgency = match &command {
            CallCommand::Admit(_) | CallCommand::Refuse(_) => Urgency::Urgent,
            CallCommand::Change(Change::Attempt(_)) => Urgency::Urgent,
            CallCommand::Change(Change::End(_)) if self.is_near_limit(call) => Urgency::Urgent,
            // A ringing caller can wait briefly for the commit of its answer, and a shared write costs half.
            command if command.is_urgent() => Urgency::Soon,
            _ => Urgency::Lazy,
        };
        self.cluster
            .shards()
            .propose(home, epoch, call, command, urgency);
    }

    /// Whether a call holds a slot of a trunk, gateway or tenant that is at least 90 % full. Its end is then urgent.
    fn is_near_limit(&self, call: CallId) -> bool {
        self.cluster.read(|state| {
            let Some(call) = state.live_call(call) else {
                return false;
            };
            // A call has at most two slots of a scope, so this bound settles most cases.
            let slots_max = state.call_counts().all() as u64 * 2;
            call.slots().iter().any(|slot| {
                // A waiting caller gets this channel, so no new call is refused if its release joins the next batch.
                if self.cluster.shards().is_used() && state.is_awaited(&slot.scope) {
                    return false;
                }
                if let trunk::Scope::Trunk(trunk) = &slot.scope
                    && let Some(room) = state.tenant_room(trunk)
                    && let Some((_, limit)) = state.resources().tenant_limit(trunk)
                    && room <= limit.div_ceil(10)
                {
                    return true;
                }
                let limit = state
                    .resources()
                    .concurrent(&slot.scope)
                    .map_or(u64::MAX, u64::from);
                let nine_tenths = limit.saturating_mul(9) / 10;
                slots_max >= nine_tenths
                    && u64::from(state.usage(&slot.scope).concurrent) >= nine_tenths
            })
        })
    }

    /// Waits until everything that was proposed before is applied. False if this process was fenced off.
    pub(crate) async fn barrier(&self) -> bool {
        self.cluster.shards().barrier().await
    }

    /// Whether SRTP may be used, because every node supports it.
    pub(crate) fn secures(&self) -> bool {
        self.cluster
            .read(|state| state.version().records_srtp_marks())
    }

    /// Whether records may have details of callers: every node can read them.
    pub(crate) fn has_details(&self) -> bool {
        self.cluster.read(|state| state.version().has_details())
    }

    /// The committed record of a call.
    pub(crate) fn record(&self, call: CallId) -> Option<Arc<CallRecord>> {
        self.cluster.shards().record(call)
    }

    /// The Call-ID that its caller gave a live call of any node.
    pub(crate) fn call_id(&self, call: CallId) -> Option<String> {
        let known = self
            .cluster
            .read(|state| Some(state.live_call(call)?.call_id().to_owned()));
        known.or_else(|| Some(self.record(call)?.admit.facts.call_id.to_string()))
    }

    /// The records of all live calls of a home.
    pub(crate) fn records(&self, home: HomeId) -> Vec<Arc<CallRecord>> {
        self.cluster.shards().records(home)
    }

    /// The homes that this node holds, as of the last batch.
    pub(crate) fn held(&self) -> Vec<(Held, Option<FloatingHome>)> {
        let node = self.cluster.node();
        self.cluster.read(|state| {
            let spec = |held: &Held| {
                state
                    .home(held.home)
                    .and_then(|home| home.floating().cloned())
            };
            state
                .held(node)
                .into_iter()
                .map(|held| (held.clone(), spec(&held)))
                .collect()
        })
    }

    /// Whether this node has a fixed home of this name, whether or not it holds it at present.
    pub(crate) fn has_fixed_home(&self, name: &Name) -> bool {
        let node = self.cluster.node();
        self.cluster.read(|state| {
            state
                .homes()
                .any(|(_, home)| home.is_fixed_of(node) && home.name == *name)
        })
    }

    /// The call that this INVITE, or the one that this CANCEL is for, began.
    pub(crate) fn call_of(&self, key: &InviteKey) -> Option<CallId> {
        self.cluster.read(|state| state.call_of(key))
    }

    /// As [`call_of`](Self::call_of), but also a call that was refused or has ended without an answer.
    pub(crate) fn decided_call(&self, key: &InviteKey) -> Option<CallId> {
        self.cluster.read(|state| state.decided_call(key))
    }

    /// Where a call is, if it has no actor on this node.
    pub(crate) fn locate(&self, call: CallId) -> Place {
        match self.read(|state| Place::of(call, self.node(), state)) {
            // Its row stays until the next batch.
            Place::ClosingHere if self.closing().is_noted_closed(call) => Place::Unrecorded,
            place => place,
        }
    }

    /// The ended calls that still owe a message.
    pub(crate) fn closing(&self) -> ClosingRows<'_> {
        self.cluster.shards().closing()
    }

    /// Whether the cluster has a call with this id.
    pub(crate) fn is_live(&self, call: CallId) -> bool {
        self.cluster.read(|state| state.live_call(call).is_some())
    }

    /// The home that this node should give up, and whether it is its own address: then others adopt the calls.
    pub(crate) fn to_yield(&self) -> Option<Leaving> {
        let now = self.time();
        self.cluster.read(|state| {
            let id = state.next_yield(self.cluster.node(), now)?;
            let home = state.home(id)?;
            Some(Leaving {
                id,
                epoch: home.epoch,
                is_own: home.floating().is_none(),
            })
        })
    }

    /// The home at this node's own address, if a healthier node can adopt its calls.
    pub(crate) fn to_evacuate(&self) -> Option<Leaving> {
        self.cluster.read(|state| {
            let id = state.own_home_to_evacuate(self.cluster.node())?;
            Some(Leaving {
                id,
                epoch: state.home(id)?.epoch,
                is_own: true,
            })
        })
    }

    /// Which calls of a home another could adopt without loss.
    pub(crate) fn adoptability(&self, home: HomeId) -> Adoptability {
        let resources = self.resources();
        let records = self.records(home);
        let staying: Vec<CallId> = records
            .iter()
            .filter(|record| must_stay(record, &resources))
            .map(|record| record.id)
            .collect();
        Adoptability {
            movable: records.len() - staying.len(),
            staying,
        }
    }

    /// A call of a home that no other could adopt without loss. While `known` is one, no other record is read.
    pub(crate) fn staying_call(&self, home: HomeId, known: Option<CallId>) -> Option<CallId> {
        if let Some(record) = known.and_then(|call| self.record(call))
            && record.home == home
            && must_stay(&record, &self.resources())
        {
            return known;
        }
        self.adoptability(home).staying.last().copied()
    }

    /// Announces that this node has stopped sending for a home. False if no node takes it.
    pub(crate) async fn yield_home(&self, home: HomeId, epoch: Epoch) -> bool {
        let outcome = self.commit(Command::Yield { home, epoch }).await;
        matches!(outcome, Some(Outcome::Done))
    }

    /// Requests a home at this node's own address, if the node is in service and has lost that home.
    pub(crate) async fn reclaim(&self) {
        if planted("resumed-without-address") {
            return;
        }
        if self
            .cluster
            .read(|state| state.has_lost_own_home(self.cluster.node()))
        {
            self.commit(Command::Return).await;
        }
    }

    /// Moves this node's homes away, if there are others to take them.
    pub(crate) async fn drain(&self) {
        let node = self.cluster.node();
        if self.cluster.read(|state| state.nodes().len() > 1) {
            let command = Command::Drain {
                node,
                until: DrainedUntil::Boot,
            };
            // Whether or not the command is accepted, the homes that can move will.
            let _ = self.commit(command).await;
        }
    }

    /// Whether the state marks this node as drained, or no other node could take its homes.
    pub(crate) fn is_drain_committed(&self) -> bool {
        let node = self.cluster.node();
        self.cluster.read(|state| {
            state.workers().count() <= 1
                || state.node(node).is_some_and(|node| node.drained.is_some())
        })
    }

    /// Sends a frame to another node. If it is lost, the SIP peer retransmits.
    pub(crate) fn forward(&self, to: NodeId, bytes: Vec<u8>) -> bool {
        self.cluster.send(to, Purpose::Forward, bytes)
    }

    /// The other nodes of the cluster, alive or not.
    pub(crate) fn other_nodes(&self) -> BTreeSet<NodeId> {
        let mut all: BTreeSet<_> = self.read(|state| state.nodes().map(|(id, _)| id).collect());
        all.remove(&self.node());
        all
    }

    /// Sends a query or a notification to another node.
    pub(crate) fn send_query(&self, node: NodeId, bytes: Vec<u8>) -> bool {
        self.cluster.send(node, Purpose::Query, bytes)
    }

    /// Whether this node is one of the cluster.
    pub(crate) fn is_known(&self) -> bool {
        self.cluster
            .read(|state| state.node(self.cluster.node()).is_some())
    }

    /// Whether an operator has drained this node, and it has no floating home any more.
    pub(crate) fn is_drained(&self) -> bool {
        let node = self.cluster.node();
        self.cluster.read(|state| {
            let drained = state
                .node(node)
                .is_some_and(|node| node.drained == Some(DrainedUntil::Resume));
            drained
                && !state
                    .homes()
                    .any(|(_, home)| home.holder == Some(node) && home.floating().is_some())
        })
    }

    /// Whether a use of a nonce was not made yet, as far as this node knows.
    pub(crate) fn is_unused(&self, proof: &auth::Use) -> bool {
        self.cluster.read(|state| state.is_unused(proof))
    }

    /// The resources.
    pub(crate) fn resources(&self) -> Arc<Resources> {
        self.cluster.read(|state| state.resources().clone())
    }

    /// Whether a scope carries more calls than its limit: it was lowered.
    pub(crate) fn is_beyond_a_limit(&self) -> bool {
        self.cluster.read(|state| {
            state.slots().any(|(scope, ..)| {
                let limit = state.resources().concurrent(scope);
                limit.is_some_and(|limit| state.usage(scope).concurrent > limit)
            })
        })
    }

    /// Why the log takes no commands, if it takes none.
    pub(crate) fn log_fault(&self) -> Option<&'static str> {
        match self.cluster.health() {
            Health::Ready => None,
            Health::DiskFull => Some("the disk is full"),
            Health::DiskReadOnly => Some("the disk is read-only"),
            Health::DiskHangs => Some("the disk does not answer"),
            Health::CdrBacklog => Some("too many call detail records wait to be written"),
            Health::Failed(_) => Some("the log has failed"),
        }
    }

    /// Whether commands are being committed.
    pub(crate) fn is_writable(&self) -> bool {
        matches!(self.cluster.health(), Health::Ready) && !self.cluster.proposer().is_fenced()
    }
}

/// The key of tags and branches; drawn at the first start.
async fn load_or_create_secret(disk: &dyn Disk, rng: &mut Rng) -> io::Result<[u8; 16]> {
    match disk.read(SECRET_FILE, 0, 64) {
        Ok(bytes) => {
            return <[u8; 16]>::try_from(bytes.as_slice())
                .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "it must have 16 bytes"));
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let mut key = [0; 16];
    rng.fill(&mut key);
    let (sender, receiver) = oneshot::channel();
    let op = DiskOp::WriteWhole {
        file: SECRET_FILE.into(),
        chunks: Box::new(std::iter::once(key.to_vec())),
    };
    disk.submit(
        Lane::Bulk,
        op,
        Box::new(move |result, _| {
            // The receiver is gone only if start-up was cancelled.
            let _ = sender.send(result);
        }),
    );
    receiver
        .await
        .map_err(|_| io::Error::from(io::ErrorKind::Interrupted))??;
    Ok(key)
}

/// The calls at a node's own address.
#[derive(Default)]
pub(crate) struct Adoptability {
    /// The number of answered calls whose parties accept a re-INVITE with another address.
    pub(crate) movable: usize,
    /// The others.
    pub(crate) staying: Vec<CallId>,
}

/// Whether a call would be lost if another home adopted it.
fn must_stay(record: &CallRecord, resources: &Resources) -> bool {
    matches!(record.phase, Phase::Ringing { .. }) || forbids_reinvite(record, resources)
}

/// Whether a party of a call forbids re-INVITEs.
fn forbids_reinvite(record: &CallRecord, resources: &Resources) -> bool {
    let forbids = |party| !takes_reinvites(party, resources);
    forbids(&record.admit.party)
        || record
            .attempts
            .last()
            .is_some_and(|tried| forbids(&tried.party))
}

/// Whether a party takes re-INVITEs. One that has been deleted does.
pub(crate) fn takes_reinvites(party: &Party, resources: &Resources) -> bool {
    let settings = match party {
        Party::Trunk { name, .. } => resources.trunks.get(name).map(|trunk| &trunk.settings),
        Party::Gateway { name } => resources
            .gateways
            .get(name)
            .map(|gateway| &gateway.settings),
    };
    settings.is_none_or(|settings| settings.media.reinvite != Reinvite::Never)
}
