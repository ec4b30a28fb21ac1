//! One replicated state to which several nodes propose directly, without a log or links.

use std::collections::BTreeMap;

use cluster::{
    Batch, Boot, Booted, Command, Delta, FloatingHome, Outcome, Stamped, State, Verdict,
};
use machine::ClusterTime;
use record::{CallCommand, CallId, Epoch, HomeId, Incarnation, NodeId, Outcome as Call};
use trunk::Transport;
use trunk::settings::PortRange;

use crate::support::{admit, gateway, name, trunk};

/// Nodes that share a state, without a log between them.
#[derive(Clone)]
pub struct TestCluster {
    pub state: State,
    pub time: u64,
    pub streams: BTreeMap<u64, (Incarnation, u64)>,
    nonce: u64,
    calls: u64,
    pub deltas: Vec<Delta>,
}

impl TestCluster {
    /// Nodes without floating homes; each has a fixed one, named like itself.
    pub fn new(nodes: u64) -> TestCluster {
        TestCluster::with_homes(nodes, &[])
    }

    pub fn with_homes(nodes: u64, homes: &[FloatingHome]) -> TestCluster {
        let mut cluster = TestCluster::empty(nodes, homes);
        let limits = vec![
            trunk("t", |t| t.settings.limits.concurrent = Some(1000)),
            gateway("g", None),
        ];
        assert!(matches!(
            cluster.propose(1, Command::PutResources(limits)),
            Outcome::Put(Ok(_))
        ));
        cluster
    }

    /// Nodes without any configured resources.
    pub fn empty(nodes: u64, homes: &[FloatingHome]) -> TestCluster {
        let mut cluster = TestCluster {
            state: State::default(),
            time: 1_000_000,
            streams: BTreeMap::new(),
            nonce: 0,
            calls: 0,
            deltas: Vec::new(),
        };
        for node in 1..=nodes {
            cluster.boot(node, homes);
        }
        cluster
    }

    pub fn boot(&mut self, node: u64, homes: &[FloatingHome]) -> Booted {
        self.nonce += 1;
        let fixed = name(&format!("n{node}"));
        let nonce = self.nonce;
        let floating = homes.to_vec();
        self.boot_as(
            node,
            Boot {
                nonce,
                homes: vec![fixed],
                floating,
                ..Boot::default()
            },
        )
    }

    pub fn boot_as(&mut self, node: u64, boot: Boot) -> Booted {
        self.streams.insert(node, (Incarnation(0), 0));
        match self.put(node, 0, Command::Boot(boot)) {
            Outcome::Booted(booted) => {
                self.streams.insert(node, (booted.incarnation, 0));
                booted
            }
            outcome => panic!("{outcome:?}"),
        }
    }

    /// The next command of a node.
    pub fn propose(&mut self, node: u64, command: Command) -> Outcome {
        let stream = self.streams.get_mut(&node).unwrap();
        stream.1 += 1;
        let seq = stream.1;
        self.put(node, seq, command)
    }

    pub fn put(&mut self, node: u64, seq: u64, command: Command) -> Outcome {
        let incarnation = self.streams[&node].0;
        let node = NodeId(node);
        let batch = Batch {
            node,
            incarnation,
            seq,
            shard: 0,
            encoding: cluster::Encoding::Numbered,
            commands: vec![command],
        };
        let stamped = Stamped {
            time: ClusterTime(self.time),
            batch,
        };
        self.deltas.clear();
        let Verdict::Applied(outcomes) = self.state.apply(&stamped, &mut self.deltas) else {
            panic!("refused")
        };
        assert!(self.state.is_consistent());
        outcomes.into_iter().next().unwrap()
    }

    /// Time passes.
    pub fn pass(&mut self, ms: u64) {
        self.time += ms;
    }

    pub fn evict(&mut self, node: u64) -> Outcome {
        let incarnation = self.streams[&node].0;
        let by = self
            .state
            .nodes()
            .find(|(id, member)| member.alive && id.0 != node)
            .unwrap()
            .0
            .0;
        self.propose(
            by,
            Command::Evict {
                node: NodeId(node),
                incarnation,
                term: 0,
            },
        )
    }

    pub fn home(&self, of: &str) -> (HomeId, Option<u64>, u64) {
        let (id, home) = self.state.home_named(&name(of)).unwrap();
        (id, home.holder.map(|node| node.0), home.epoch.0)
    }

    pub fn holder(&self, of: &str) -> Option<u64> {
        self.home(of).1
    }

    /// Admits a call on a home, proposed by its holder.
    pub fn call_on(&mut self, home: &str) -> CallId {
        let (home, node, epoch) = self.home(home);
        let node = node.unwrap();
        self.calls += 1;
        let call = CallId::new(self.streams[&node].0, self.calls);
        let command = CallCommand::Admit(admit(self.calls, "t", &["g"]).into());
        let outcome = self.propose(
            node,
            Command::Call {
                call,
                home,
                epoch: Epoch(epoch),
                command,
            },
        );
        assert_eq!(outcome, Outcome::Call(Call::Target(0)));
        call
    }

    pub fn home_of(&self, call: CallId) -> HomeId {
        self.state.call(call).unwrap().home
    }

    /// Yields whatever should be, as the holders would; gives how many moved.
    pub fn yields(&mut self) -> usize {
        let mut moved = 0;
        let nodes: Vec<u64> = self.state.nodes().map(|(id, _)| id.0).collect();
        for node in nodes {
            while let Some(home) = self.state.next_yield(NodeId(node), ClusterTime(self.time)) {
                let epoch = self.state.home(home).unwrap().epoch;
                assert_eq!(
                    self.propose(node, Command::Yield { home, epoch }),
                    Outcome::Done
                );
                moved += 1;
                assert!(moved < 100, "homes go round in circles");
            }
        }
        moved
    }

    pub fn shares(&self, nodes: &[u64]) -> Vec<usize> {
        let floating = |node| {
            let all = self
                .state
                .homes()
                .filter(|(_, home)| home.floating().is_some());
            all.filter(|(_, home)| home.holder == Some(NodeId(node)))
                .count()
        };
        nodes.iter().map(|node| floating(*node)).collect()
    }

    pub fn moves(&self) -> Vec<(Option<u64>, Option<u64>)> {
        let raw = |node: Option<NodeId>| node.map(|node| node.0);
        let moved = self.deltas.iter().filter_map(|delta| match delta {
            Delta::HomeMoved { from, to, .. } => Some((raw(*from), raw(*to))),
            _ => None,
        });
        moved.collect()
    }
}

pub fn floating(text: &str, nodes: &[u64]) -> FloatingHome {
    FloatingHome {
        name: name(text),
        address: "192.0.2.10".parse().unwrap(),
        sip: vec![(Transport::Udp, 5060)],
        media_ports: PortRange {
            first: 10_000,
            last: 20_000,
        },
        nodes: nodes.iter().map(|node| NodeId(*node)).collect(),
        region: None,
    }
}

pub fn floats(count: usize) -> Vec<FloatingHome> {
    (1..=count)
        .map(|n| floating(&format!("f{n}"), &[]))
        .collect()
}
