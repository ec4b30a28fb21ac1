//! Real nodes over links in memory, in virtual time, for the tests that need more than one.

use std::collections::BTreeMap;

use cluster::{Cluster, Config};
use machine::Rng;
use record::NodeId;

use crate::net::{Net, peer};
use crate::support::{MemDisk, Observed, World, name, pause, trunk};

/// Nodes and their network.
pub struct Nodes {
    pub net: Net,
    pub segment_len: u64,
    pub snapshot_every: u64,
    pub shard_size: u8,
    pub supports: u32,
    pub floating: Vec<cluster::FloatingHome>,
    seed: u64,
    founders: u64,
    pub up: BTreeMap<u64, (World, Cluster)>,
    pub disks: BTreeMap<u64, MemDisk>,
    rng: Rng,
}

impl Nodes {
    /// A cluster of `founders` nodes, founded and ready.
    pub async fn found(seed: u64, founders: u64) -> Nodes {
        Nodes::found_with(seed, founders, |_| ()).await
    }

    /// The same with other settings.
    pub async fn found_with(seed: u64, founders: u64, change: impl FnOnce(&mut Nodes)) -> Nodes {
        let net = Net::new(seed);
        let up = BTreeMap::new();
        let disks = BTreeMap::new();
        let rng = Rng::from_u64(seed ^ 0xD15C);
        let snapshot_every = 128 << 20;
        let floating = Vec::new();
        let supports = cluster::APPLY_VERSION;
        let mut nodes = Nodes {
            net,
            segment_len: 128 << 10,
            snapshot_every,
            shard_size: 0,
            supports,
            floating,
            seed,
            founders,
            up,
            disks,
            rng,
        };
        change(&mut nodes);
        nodes.start_all().await;
        nodes
    }

    pub async fn start_all(&mut self) {
        let opening: Vec<_> = (1..=self.founders)
            .map(|id| self.begin(id, |_| ()))
            .collect();
        for (id, opening) in (1..).zip(opening) {
            self.up.insert(id, opening.await.unwrap());
        }
    }

    pub fn observed(&self, id: u64) -> std::sync::MutexGuard<'_, Observed> {
        self.up[&id].0.observed.lock().unwrap()
    }

    /// Starts a node's next incarnation; it may have to wait for others.
    pub fn begin(
        &mut self,
        id: u64,
        change: impl FnOnce(&mut Config),
    ) -> tokio::task::JoinHandle<(World, Cluster)> {
        let (world, config) = self.prepare(id, change);
        tokio::spawn(async move {
            let cluster = world.open(config).await;
            (world, cluster)
        })
    }

    /// The world and configuration of a node's next incarnation.
    pub fn prepare(&mut self, id: u64, change: impl FnOnce(&mut Config)) -> (World, Config) {
        let disk = self.disks.remove(&id).unwrap_or_default();
        self.seed += 1;
        let mut world = World::new(disk, self.seed);
        world.seams.frames = Some(self.net.link(id));
        let mut config = Config::alone(NodeId(id), name(&format!("n{id}")));
        config.segment_len = self.segment_len;
        config.cdr_file_len = 8 << 10;
        config.snapshot_every = self.snapshot_every;
        config.shard_size = self.shard_size;
        config.supports = self.supports;
        config.peers = (1..=self.founders).map(peer).collect();
        config.floating = self.floating.clone();
        change(&mut config);
        (world, config)
    }

    pub async fn start(&mut self, id: u64) {
        let begun = self.begin(id, |_| ()).await.unwrap();
        self.up.insert(id, begun);
    }

    /// A process dies at once.
    pub fn kill(&mut self, id: u64) {
        let (world, _) = self.up.remove(&id).unwrap();
        self.net.kill(id);
        self.disks.insert(id, world.crash(&mut self.rng));
    }

    /// The nodes that are up.
    pub fn all(&self) -> impl Iterator<Item = &Cluster> {
        self.up.values().map(|(_, cluster)| cluster)
    }

    pub fn node(&self, id: u64) -> &Cluster {
        &self.up[&id].1
    }

    /// Waits until all running nodes agree on a leader, and returns it.
    pub async fn leader(&self) -> u64 {
        for _ in 0..2000 {
            let views: Vec<_> = self
                .up
                .values()
                .map(|(_, cluster)| (cluster.status().leader, cluster.status().term))
                .collect();
            let leads = self
                .up
                .iter()
                .filter(|(_, (_, cluster))| cluster.status().leads)
                .map(|(id, _)| *id);
            let leads: Vec<_> = leads.collect();
            if let ([(Some(leader), _), rest @ ..], [one]) = (views.as_slice(), leads.as_slice())
                && leader.0 == *one
                && rest.iter().all(|other| *other == views[0])
            {
                return leader.0;
            }
            pause(5).await;
        }
        panic!(
            "no leader: {:?}",
            self.up
                .values()
                .map(|(_, cluster)| cluster.status())
                .collect::<Vec<_>>()
        )
    }

    /// Advances time, records the leader of each term, and checks that no term has two.
    pub async fn watch(&self, ms: u64, leaders: &mut BTreeMap<u64, u64>) {
        for _ in 0..ms {
            for (id, (_, cluster)) in &self.up {
                let status = cluster.status();
                if status.leads {
                    assert_eq!(
                        leaders.entry(status.term).or_insert(*id),
                        id,
                        "term {}",
                        status.term
                    );
                }
            }
            pause(1).await;
        }
    }

    /// Waits until all have applied the same, and compares what they hold.
    pub async fn agree(&self) {
        for _ in 0..2000 {
            let applied: Vec<_> = self
                .up
                .values()
                .map(|(_, cluster)| cluster.status().applied)
                .collect();
            if applied.iter().all(|at| *at == applied[0]) {
                let digests = self.up.values().map(|(_, cluster)| {
                    cluster.read(|state| (state.digest(), state.full_digest()))
                });
                let digests: Vec<_> = digests.collect();
                assert!(
                    digests.iter().all(|digest| *digest == digests[0]),
                    "{digests:?}"
                );
                return;
            }
            pause(5).await;
        }
        panic!(
            "they don't come together: {:?}",
            self.up
                .values()
                .map(|(_, cluster)| cluster.status())
                .collect::<Vec<_>>()
        )
    }
}

pub async fn put(cluster: &Cluster, text: &str) {
    let put = cluster
        .put(vec![trunk(text, |_| ())])
        .await
        .unwrap()
        .unwrap();
    assert_eq!(put.len(), 1);
}

pub fn has(cluster: &Cluster, text: &str) -> bool {
    cluster.read(|state| state.resources().trunks.contains_key(&name(text)))
}
