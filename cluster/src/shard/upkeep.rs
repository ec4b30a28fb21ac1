//! A node's work for one shard, from when the main group names it until the shard is gone.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use machine::Instant;
use machine::museum::planted;
use record::{Incarnation, NodeId};

use super::elector::{Elector, LeaderView};
use super::forwarder::Forwarder;
use super::member::{Member, lock};
use super::router::Router;
use super::{BATCH_INTERVAL, MainGroup, ShardCommand, ShardId, files};
use crate::model::shard::RECORDS_MAX;

use crate::raft::{Compaction, Group, Leader};
use crate::state::{LiveCall, Shard, State, is_orphan};

/// The latest frames for shards that this node has not opened yet. If they were dropped, their senders would time out.
pub(super) type EarlyFrames = Vec<(ShardId, NodeId, Vec<u8>)>;

/// Keeps a shard on this node.
pub(super) struct Upkeep {
    pub(super) main: Arc<MainGroup>,
    pub(super) router: Arc<Mutex<Router>>,
    pub(super) early: Arc<Mutex<EarlyFrames>>,
    pub(super) id: ShardId,
    pub(super) replicas: Vec<NodeId>,
}

impl Upkeep {
    /// Takes part until the shard is gone, and removes its files then.
    pub(super) async fn run(self, incarnation: Incarnation, opened: Option<Member>) {
        let member = match opened {
            Some(member) => Some(member),
            None => self.open().await,
        };
        if let Some(member) = member.map(Arc::new) {
            member.begin(incarnation);
            lock(&self.router).members.insert(self.id, member.clone());
            for (_, from, bytes) in
                lock(&self.early).extract_if(.., |(shard, ..)| *shard == self.id)
            {
                member.receive(from, bytes);
            }
            self.serve(&member).await;
            {
                let mut router = lock(&self.router);
                router.move_stalled_calls(&member);
                router.move_to_main(&member, None, usize::MAX);
                router.members.remove(&self.id);
            }
            member.stop().await;
        }
        files::sweep(&*self.main.seams.disk, |id| id == self.id);
    }

    fn read_shard<R>(&self, look: impl FnOnce(&Shard) -> R) -> Option<R> {
        self.main
            .replica
            .read(|state| state.shards().get(self.id).map(look))
    }

    /// Opens the shard's files. If that keeps failing, the shard is closed: the other replicas have its calls.
    async fn open(&self) -> Option<Member> {
        for tries in 0u64.. {
            // Give up once the shard is gone.
            self.read_shard(|_| ())?;
            match Member::open(self.main.clone(), self.id).await {
                Ok(member) => return Some(member),
                Err(error) if tries == OPEN_TRIES => {
                    tracing::error!(shard = %self.id, %error, "can't open a shard's files; closing the shard so that another replaces it");
                    self.main.submit(ShardCommand::Close(self.id));
                }
                Err(error) => {
                    tracing::debug!(shard = %self.id, %error, "a shard can't be opened yet")
                }
            }
            self.main
                .seams
                .spawn
                .sleep_until(self.main.now() + OPEN_RETRY_INTERVAL)
                .await;
        }
        None
    }

    async fn serve(&self, member: &Member) {
        let main = &self.main;
        let config = &self.main.config;
        let group = &member.outbox.group;
        let rank = self
            .replicas
            .iter()
            .take_while(|replica| **replica != config.node)
            .count();
        let mut forwarder = Forwarder::default();
        let mut elector = Elector::new(config.detect, rank as u32, main.now());
        let mut write_due = Instant::ZERO;
        let mut upkeep_due = Instant::ZERO;
        let mut snapshot_at = 0;
        let mut compaction = Compaction::default();
        let mut linked = 0;
        member.probe();
        if self.is_founder() && member.log.last().is_none() {
            self.campaign(member);
        }
        while let Some((is_closing, is_lost)) =
            self.read_shard(|shard| (shard.is_closing, shard.lost_at.is_some()))
        {
            let woken = main.listeners.woken();
            let now = main.now();
            forwarder.round(now, main, member);
            let mut is_stalled = member.is_stalled();
            if planted("stalled-shard-awaited") {
                is_stalled = false;
            }
            if is_stalled {
                let mut router = lock(&self.router);
                if router.waits_for(self.id) {
                    tracing::warn!(shard = %self.id, "a shard does not respond; moving its waiting calls to the main group");
                    router.move_stalled_calls(member);
                }
            }
            let (leader, term) = group.leader();
            let mut stands = elector.stands(now, term, self.leader_view(now, leader, member));
            if planted("shard-keeps-its-leader") {
                stands = false;
            }
            if stands {
                self.campaign(member);
            }
            if now >= write_due {
                // The leader waits `detect` for the answers.
                write_due = now.next_tick(WRITE_EVERY.min(config.detect / 4));
                member.log.flush();
            }
            if now >= upkeep_due {
                upkeep_due = now.next_tick(UPKEEP_EVERY);
                member.log.retry();
                let frames = main.seams.frames.as_ref();
                let now_linked = self
                    .replicas
                    .iter()
                    .filter(|replica| frames.is_some_and(|links| links.is_up(replica.0)))
                    .count();
                if now_linked > linked {
                    elector.reset_backoff();
                }
                linked = now_linked;
                if is_closing && main.proposer.backlog().oldest < UPKEEP_EVERY {
                    lock(&self.router).move_to_main(member, None, FETCHED_AT_ONCE);
                    if is_lost {
                        self.salvage(member);
                    }
                }
                let written = member.log.syncs().sample().bytes;
                if written - snapshot_at >= config.snapshot_every {
                    snapshot_at = written;
                    // If it has stopped, the node ends.
                    main.with_timeout(config.detect, group.snapshot()).await;
                }
                self.compact(group, &mut compaction).await;
            }
            tokio::select! {
                biased;
                () = woken => {}
                () = member.round_ended(), if leader == Leader::Me => {}
                () = main.seams.spawn.sleep_until(now.next_tick(BATCH_INTERVAL)) => {}
            }
        }
    }

    /// Whether this node stands first in a new shard. The main group's leader has the most work already. If the nodes
    /// disagree about who that is, their electors decide.
    fn is_founder(&self) -> bool {
        let (leader, _) = self.main.group.leader();
        let mut replicas = self.replicas.iter();
        let first = replicas.find(|node| leader != Leader::Other(**node));
        leader != Leader::Me && first == Some(&self.main.config.node)
    }

    /// Removes the calls of deleted CDRs from the shard's log.
    async fn compact(&self, group: &Group, compaction: &mut Compaction) {
        let main = &self.main;
        let deleted = main.projection.removed_since_start();
        if deleted == 0 {
            return;
        }
        let released = main.replica.read(State::cdrs_released);
        let step = compaction.advance(main.now(), group, deleted, released);
        main.with_timeout(main.config.detect, step).await;
    }

    fn campaign(&self, member: &Member) {
        let main = self.main.clone();
        let stand = member.outbox.group.clone().campaign(self.replicas.clone());
        let id = self.id;
        let election = async move {
            let mut awaits_founder = false;
            main.with_timeout(main.config.detect * 4, async {
                awaits_founder = stand.await
            })
            .await;
            let is_abandoned = |state: &State| {
                state.shards().get(id).is_some_and(|shard| {
                    shard.is_closing && shard.alive(state) < shard.replicas.len()
                })
            };
            // It has committed nothing, and could never return its grants.
            if awaits_founder && main.replica.read(is_abandoned) {
                main.submit(ShardCommand::WriteOff(id));
            }
        };
        member.outbox.spawn("shard election", election);
    }

    fn leader_view(&self, now: Instant, leader: Leader, member: &Member) -> LeaderView {
        let is_alive = |id| {
            self.main
                .replica
                .read(|state| state.node(id).is_some_and(|node| node.alive))
        };
        match (leader, member.outbox.proposer.backlog().oldest) {
            (Leader::Unknown, _) => LeaderView::Missing,
            (Leader::Other(node), _) if !is_alive(node) && is_alive(self.main.config.node) => {
                LeaderView::Dead
            }
            (Leader::Other(node), waited) if waited >= BATCH_INTERVAL => LeaderView::Awaited {
                waited,
                silent: now.since(member.last_frame_at(node)),
            },
            (Leader::Me | Leader::Other(_), _) => LeaderView::Healthy,
        }
    }

    /// A lost shard never hands over the calls of its removed nodes, so this node proposes them from its own copy. The
    /// last remaining node writes the shard off once all are fetched.
    fn salvage(&self, member: &Member) {
        let live = self.main.replica.read(State::live);
        let is_wanted = |call| match live.get(call) {
            Some(LiveCall::Summary(summary)) => {
                self.main.replica.read(|state| is_orphan(state, summary))
            }
            _ => false,
        };
        let known = member.last_records().into_values();
        let orphans: Vec<_> = known
            .filter(|record| is_wanted(record.id))
            .take(RECORDS_MAX)
            .collect();
        if !orphans.is_empty() {
            return self.main.submit(ShardCommand::Fetch(orphans));
        }
        let left = self.main.replica.read(|state| {
            self.replicas
                .iter()
                .filter(|replica| state.node(**replica).is_some())
                .count()
        });
        if left == 1
            && member
                .delivered()
                .is_some_and(|(read, _)| read >= member.read(|state| state.post.written()))
        {
            self.main.submit(ShardCommand::WriteOff(self.id));
        }
    }
}

/// The flush interval for entries that were already committed when they arrived.
const WRITE_EVERY: Duration = Duration::from_millis(100);
const UPKEEP_EVERY: Duration = Duration::from_millis(100);
/// The number of a node's calls that leave a closing shard per `UPKEEP_EVERY` interval.
const FETCHED_AT_ONCE: usize = 100;
const OPEN_RETRY_INTERVAL: Duration = Duration::from_millis(500);
const OPEN_TRIES: u64 = 10;
