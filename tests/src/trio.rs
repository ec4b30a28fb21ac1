//! Three nodes on loopback as one cluster, with homes that float between them or with each node's own.
//!
//! Addresses of the block: `.1` to `.9` are nodes, `.11` to `.19` floating homes, the rest is for peers.

use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::loopback::LoopbackBlock;
use crate::node::{Node, with_threads};
use crate::record::Record;
use crate::{lane, wait};

/// The configuration of a test cluster.
#[derive(Debug, Clone)]
pub struct Setup {
    /// Number of founding nodes.
    pub founders: u8,
    /// Number of floating homes. With 0, each node has only its own address, as a fixed home.
    pub homes: u8,
    /// `node.threads` of each. Tests seldom load a node so much that it would take a second thread by itself.
    pub threads: u32,
    /// The silence after which a node is declared dead.
    pub detect: Duration,
    /// Whether calls of a node's own address continue without a majority.
    pub keeps: bool,
    /// `cluster.shard_size` of each.
    pub shard_size: u8,
    /// Extra text for each node file.
    pub more: String,
    /// A prefix for each node's command line: empty, or a launcher with its arguments.
    pub launcher: Vec<String>,
    /// Whether the launcher runs an older release, which lacks `[overload]` and may have a lower apply version.
    pub is_release: bool,
}

impl Default for Setup {
    /// A home for each node.
    fn default() -> Self {
        Self {
            founders: 3,
            homes: 3,
            threads: 2,
            detect: lane::DETECT,
            keeps: false,
            shard_size: 0,
            more: String::new(),
            launcher: Vec::new(),
            is_release: false,
        }
    }
}

/// Three nodes, and those that join them later.
#[derive(Debug)]
pub struct Trio {
    loopback: Arc<LoopbackBlock>,
    setup: Setup,
    /// The nodes, by their ids less one.
    pub nodes: Vec<Node>,
}

impl Trio {
    /// Starts the founding nodes, waits until they are ready, and applies the resources of `toml`.
    ///
    /// # Panics
    /// When they do not become ready or refuse the resources.
    pub fn start(setup: &Setup, toml: impl FnOnce(&Trio) -> String) -> Self {
        Self::start_with(setup, |_, file| file, toml)
    }

    /// As [`Trio::start`], with node files that the test has altered.
    ///
    /// # Panics
    /// As [`Trio::start`].
    pub fn start_with(
        setup: &Setup,
        alter: impl Fn(&Trio, String) -> String,
        toml: impl FnOnce(&Trio) -> String,
    ) -> Self {
        lane::check_detect(setup.detect);
        let loopback =
            Arc::new(LoopbackBlock::take().expect("a block of loopback addresses is free"));
        let mut trio = Self {
            loopback,
            setup: setup.clone(),
            nodes: Vec::new(),
        };
        for id in 1..=setup.founders {
            trio.add(id, true);
            let node = trio.node(id);
            node.write_node_file(&alter(&trio, trio.node_file(node, true)));
        }
        for node in &mut trio.nodes {
            node.spawn_by(&setup.launcher);
        }
        for node in &mut trio.nodes {
            node.wait_ready();
        }
        if !setup.is_release {
            trio.node(1).await_version(cluster::APPLY_VERSION);
        }
        let resources = toml(&trio);
        // `banyan apply` refuses an empty file.
        if !resources.is_empty() {
            trio.node(1).apply(&resources);
        }
        trio.spread();
        trio.await_reports();
        if setup.shard_size > 0 {
            trio.await_shards();
        }
        trio
    }

    /// Waits until each node has a report that the others are ready. The first one may come before its receiver listens.
    fn await_reports(&self) {
        let lacks_report = |row: &Value| row["state"] == "silent" || row["state"] == "not ready";
        wait::until("the nodes have each other's reports", || {
            self.running()
                .all(|node| !items(node, "nodes").iter().any(lacks_report))
        });
    }

    /// Waits until every running node has a shard, and every shard all its nodes. Returns them, as `/v1/status` does.
    ///
    /// # Panics
    /// On timeout.
    pub fn await_shards(&self) -> Vec<Value> {
        let settled = || {
            let status = crate::http::get(self.running().next()?.http(), "/v1/status").ok()?;
            let shards = serde_json::from_str::<Value>(&status.body)
                .ok()?
                .get("shards")?
                .as_array()?
                .clone();
            let users: usize = shards
                .iter()
                .filter_map(|shard| Some(shard["users"].as_array()?.len()))
                .sum();
            (users == self.running().count() && shards.iter().all(|shard| shard["state"] == "open"))
                .then_some(shards)
        };
        wait::for_some(settled).expect("every node has a shard")
    }

    /// Adds a node without starting it. Unless it `founds`, it waits to be admitted.
    ///
    /// # Panics
    /// When its files can't be written.
    pub fn add(&mut self, id: u8, founds: bool) -> &mut Node {
        let node = Node::member(self.loopback.clone(), id);
        fs::write(node.dir().join("cluster.key"), SECRET).expect("the key is written");
        node.write_node_file(&self.node_file(&node, founds));
        self.nodes.push(node);
        self.nodes.last_mut().expect("one was just put there")
    }

    /// The node file that [`Trio::add`] writes, for a test to modify.
    pub fn node_file(&self, node: &Node, founds: bool) -> String {
        let mut file = with_threads(&node.default_node_file(), self.setup.threads);
        if self.setup.is_release {
            file = file.replace(lane::overload_table(), "");
        }
        let listen = self.link(node.id());
        let detect = self.setup.detect.as_millis();
        let _ = write!(
            file,
            "\n[cluster]\nlisten = \"{listen}\"\nsecret_file = \"cluster.key\"\ndetect = \"{detect}ms\"\n"
        );
        if self.setup.keeps {
            file += "on_quorum_loss = \"keep\"\n";
        }
        if self.setup.shard_size > 0 {
            let _ = writeln!(file, "shard_size = {}", self.setup.shard_size);
        }
        if founds {
            let peers = (1..=self.setup.founders).map(|id| format!("\"{id}@{}\"", self.link(id)));
            let _ = writeln!(file, "peers = [{}]", peers.collect::<Vec<_>>().join(", "));
        }
        for home in 1..=self.setup.homes {
            let _ = write!(
                file,
                "\n[[home]]\nname = \"h{home}\"\naddress = \"{}/32\"\nsip = [\"udp:5060\", \"tcp:5060\"]\n\
                 media_ports = \"20000-29999\"\n",
                self.home(home).ip()
            );
        }
        file + &self.setup.more
    }

    /// A node by its id.
    ///
    /// # Panics
    /// When there is none.
    pub fn node(&self, id: u8) -> &Node {
        self.nodes
            .iter()
            .find(|node| node.id() == id)
            .expect("the node was made")
    }

    /// A node by its id.
    ///
    /// # Panics
    /// When there is none.
    pub fn node_mut(&mut self, id: u8) -> &mut Node {
        self.nodes
            .iter_mut()
            .find(|node| node.id() == id)
            .expect("the node was made")
    }

    /// The nodes whose processes run.
    pub fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.process().is_some())
    }

    /// The SIP address of a floating home.
    pub fn home(&self, number: u8) -> SocketAddr {
        (self.loopback.address(10 + number), 5060).into()
    }

    /// A node's cluster link address.
    pub fn link(&self, id: u8) -> SocketAddr {
        (self.loopback.address(id), 7000).into()
    }

    /// An address of the block for a peer: 20 and above.
    pub fn peer(&self, number: u8) -> SocketAddr {
        (self.loopback.address(number), 5080).into()
    }

    /// The leader, or `None` while the running nodes disagree.
    pub fn leader(&self) -> Option<u8> {
        let mut leaders = self.running().map(|node| {
            let nodes = items(node, "nodes");
            let leader = nodes.iter().find(|node| node["leader"] == true)?;
            leader["id"].as_u64()
        });
        let first = leaders.next()??;
        if !leaders.all(|leader| leader == Some(first)) {
            return None;
        }
        u8::try_from(first).ok()
    }

    /// The holder of a floating home according to node `asked`.
    pub fn holder(&self, asked: &Node, home: u8) -> Option<u8> {
        let name = format!("h{home}");
        let homes = items(asked, "homes");
        let home = homes.iter().find(|home| home["name"] == name.as_str())?;
        u8::try_from(home["holder"].as_u64()?).ok()
    }

    /// Waits until all running nodes agree on a leader.
    ///
    /// # Panics
    /// When they do not.
    pub fn await_leader(&self) -> u8 {
        wait::for_some(|| self.leader()).expect("the nodes agree on a leader")
    }

    /// Waits until the floating homes are shared out, so that each node holds as many as any other, or one less.
    ///
    /// # Panics
    /// When they are not.
    pub fn spread(&self) {
        let count = self.running().count();
        // A home with calls goes only to a node that has been up for half a minute.
        wait::until("the homes are shared out", || {
            let Some(node) = self.running().next() else {
                return false;
            };
            let holders: Vec<u8> = (1..=self.setup.homes)
                .filter_map(|home| self.holder(node, home))
                .collect();
            let share = |id: u8| holders.iter().filter(|holder| **holder == id).count();
            let shares = self.running().map(|node| share(node.id()));
            let (least, most) = shares.fold((usize::MAX, 0), |(least, most), share| {
                (least.min(share), most.max(share))
            });
            holders.len() == usize::from(self.setup.homes) && (count < 2 || most <= least + 1)
        });
        self.await_replication();
    }

    /// Waits until all reachable nodes have applied what any of them has applied now.
    ///
    /// # Panics
    /// When no node runs.
    pub fn await_replication(&self) {
        self.running()
            .next()
            .expect("a node runs")
            .await_replication();
    }

    /// Waits until no call is up on any node, then until all running nodes have the same records, at least `at_least`.
    /// Returns one node's records.
    ///
    /// # Panics
    /// When calls remain, records are missing, or two nodes have different ones.
    pub fn settle(&self, at_least: usize) -> Vec<Record> {
        let ids = |records: &[Record]| {
            let mut ids: Vec<String> = records
                .iter()
                .map(|record| record.text("id").to_owned())
                .collect();
            ids.sort_unstable();
            ids
        };
        let mut all: Vec<Vec<Record>> = Vec::new();
        let agreed = wait::for_some(|| {
            all = self.running().map(|node| node.settle(at_least)).collect();
            all.windows(2)
                .all(|pair| ids(&pair[0]) == ids(&pair[1]))
                .then_some(())
        });
        let counts: Vec<usize> = all.iter().map(Vec::len).collect();
        assert!(
            agreed.is_some(),
            "the nodes have different records: {counts:?}"
        );
        all.into_iter().next().expect("a node runs")
    }

    /// Fails if any node panicked.
    ///
    /// # Panics
    /// With the end of its log.
    pub fn assert_no_panic(&self) {
        for node in &self.nodes {
            assert!(
                !node.log().contains("panicked"),
                "node {}: {}",
                node.id(),
                node.log_tail()
            );
        }
    }
}

/// The items of `GET /v1/KIND`; empty if the node does not respond.
pub fn items(node: &Node, kind: &str) -> Vec<Value> {
    let answer = crate::http::get(node.http(), &format!("/v1/{kind}"));
    let body = answer
        .ok()
        .and_then(|answer| serde_json::from_str::<Value>(&answer.body).ok());
    body.and_then(|body| body.get("items")?.as_array().cloned())
        .unwrap_or_default()
}

/// Only the test's own processes ever see it.
const SECRET: &str = "6f1d0c2b9a8e7d6c5b4a39281706f5e4d3c2b1a09f8e7d6c5b4a392817060504\n";
