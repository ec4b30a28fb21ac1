//! Counts what calls cost a cluster without faults: rounds of consensus, frames, bytes and polls of tasks.
//!
//! Each node has one home, and gets the same number of calls. All nodes are in one rack.

mod load;
mod parties;
pub(super) mod table;

use std::net::SocketAddr;
use std::time::Duration;

use env::Clock as _;

use crate::world::api::Request;
use crate::world::links::{QUICK, Traffic};
use crate::world::plan;
use crate::{Members, Plan, World, interpose};
pub use load::Load;
use parties::Parties;

/// A cluster and its calls.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// What the calls do.
    pub load: Load,
    /// The number of nodes.
    pub nodes: u8,
    /// The number of nodes that replicate a call; 0: all.
    pub shard_size: u8,
    /// The calls a second for each node.
    pub rate: u32,
    /// The time for which it is measured.
    pub lasting: Duration,
}

/// The counts of the measured time.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// The calls that began.
    pub begun: u64,
    /// The calls that ended after an answer.
    pub ended: u64,
    /// The rounds of the main group.
    pub main_rounds: u64,
    /// The rounds of all shards.
    pub shard_rounds: u64,
    /// The work of each node.
    pub nodes: Vec<Work>,
    /// The mean time from an agent's BYE to the next INVITE, while callers wait.
    pub agent_wait: Option<Duration>,
}

/// The work of one node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    /// The frames that it has sent or received.
    pub frames: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The polls of its tasks, without those of actors.
    pub polls: u64,
}

impl Setup {
    /// Plays the calls. Returns the counts and the trace, which is empty without `lines`.
    ///
    /// # Panics
    /// If the cluster does not start, or refuses a call.
    pub fn measure(self, lines: bool) -> (Counts, String) {
        interpose(SEED);
        let runtime = crate::world::time::paused_runtime()
            .build()
            .expect("a runtime without input and output needs nothing of the system");
        runtime.block_on(async {
            let mut world = World::with((SEED, 0), lines, []);
            let members = self.start(&mut world).await;
            let mut parties = Parties::new(&mut world, self);
            parties.play(&world, RAMP).await;
            let before = totals(&world, &members);
            let mut counts = parties.play(&world, self.lasting).await;
            let after = totals(&world, &members);
            counts.main_rounds = after.main_rounds - before.main_rounds;
            counts.shard_rounds = after.shard_rounds - before.shard_rounds;
            for (after, before) in after.nodes.iter().zip(&before.nodes) {
                counts.nodes.push(Work {
                    frames: after.frames - before.frames,
                    bytes: after.bytes - before.bytes,
                    polls: after.polls - before.polls,
                });
            }
            (counts, world.trace.text())
        })
    }

    /// The number of calls that are placed, also before the measured time.
    pub fn calls(self) -> u64 {
        let seconds = self.lasting.saturating_add(RAMP).as_secs();
        seconds.saturating_mul(u64::from(self.rate) * u64::from(self.nodes))
    }

    fn total_rate(self) -> u32 {
        self.rate * u32::from(self.nodes)
    }

    async fn start(self, world: &mut World) -> Members {
        let plan = Plan {
            nodes: self.nodes.into(),
            homes: self.nodes,
            shard_size: self.shard_size,
            port_calls: 4_000,
            ..Plan::default()
        };
        let mut configs = Vec::new();
        for id in 1..=plan.nodes {
            let mut config = plan.config(id);
            config.seat = cluster::NodePlacement::default();
            configs.push((SocketAddr::new(plan::node(id), 7000), 0, config));
            for other in 1..id {
                world.links.set_latency(id, other, QUICK);
            }
        }
        let members = Members::found(world, configs)
            .await
            .expect("nodes start on empty disks");
        tokio::time::sleep(plan::FIRST.since(world.clock.now())).await;
        let api = members.api(1).expect("all nodes are up");
        for step in self.load.requests(self.total_rate()) {
            let responses = step.into_iter().map(|(path, body)| {
                api.send(Request {
                    method: "POST",
                    path,
                    token: None,
                    idempotency_key: None,
                    body,
                })
            });
            for response in futures::future::join_all(responses).await {
                let response = response.expect("the node runs");
                assert!(response.status < 300, "{}", response.body);
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        members
    }
}

/// The cluster's counts since its start.
fn totals(world: &World, members: &Members) -> Counts {
    let mut counts = Counts::default();
    for node in members.alive() {
        let cluster = node.cluster();
        let (main, shards) = cluster.shards().rounds_led();
        counts.main_rounds += main;
        counts.shard_rounds += shards;
        let id = cluster.node().0;
        let Traffic { frames, bytes } = world.links.traffic(id);
        let polls = members.process(id).expect("it is a member").polls();
        counts.nodes.push(Work {
            frames,
            bytes,
            polls,
        });
    }
    counts
}

const SEED: u64 = 1;
/// Longer than a call, and than it takes the shards to borrow tokens.
const RAMP: Duration = Duration::from_secs(4);
/// The time for which a callee talks.
const TALK: Duration = Duration::from_secs(2);
