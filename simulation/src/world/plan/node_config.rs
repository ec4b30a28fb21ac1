//! The configuration of a plan's nodes.

use std::net::IpAddr;

use call::{NodeId, Secret};
use cluster::{APPLY_VERSION, FloatingHome};
use node::{ClusterConfig, NodeConfig};
use trunk::Name;
use trunk::settings::PortRange;

use crate::world::DETECT;
use crate::world::plan::{self, Plan};

/// The configuration of a node of the plan that serves SIP at this address.
pub(crate) fn config(plan: &Plan, id: u64, at: IpAddr) -> NodeConfig {
    let links = |id: u64| std::net::SocketAddr::new(plan::node(id), 7000);
    let peers = (1..=plan.nodes)
        .map(|node| env::Peer {
            node,
            at: links(node),
        })
        .collect();
    let listen = plan
        .transports()
        .into_iter()
        .map(|(over, port)| (over, (at, port).into()))
        .collect();
    let home = |index: u8| FloatingHome {
        name: Name::new(&format!("h{index}")).expect("a letter and a digit"),
        address: plan::home(index),
        sip: plan.transports(),
        media_ports: PortRange {
            first: 20_000,
            last: plan.port_calls.saturating_mul(4).saturating_add(19_999),
        },
        nodes: holders(plan),
        region: None,
    };
    let mut config = NodeConfig {
        domain: plan::DOMAIN.into(),
        media: at,
        even_threads: true,
        seat: plan.placement(id),
        is_witness: plan.witness && id == plan.nodes,
        floating: (0..plan.homes).map(home).collect(),
        cluster: Some(ClusterConfig {
            peers,
            detect: DETECT,
            keeps: plan.keeps_floating().is_some(),
            keeps_floating: plan.keeps_floating(),
            shard_size: plan.shard_size,
            secret: Secret::new(plan::SECRET),
            password_key: Secret::new(plan::SECRET),
            secondary_password_key: None,
            inviters: node::Inviters::Admins,
        }),
        supports: if plan.old {
            plan.old_version
        } else {
            APPLY_VERSION
        },
        // Making and reading files of the usual length would be a quarter of a world's work.
        segment_len: Some(4 << 20),
        snapshot_every: plan.snapshot_kib.map(|kib| kib << 10),
        entries_kept: plan.snapshot_kib.map(|kib| kib / 8),
        trace_bytes: if plan.neighbours.is_some() {
            1 << 20
        } else {
            0
        },
        ..NodeConfig::new(NodeId(id), &format!("n{id}"), listen)
    };
    plan.deployment.configure(&mut config);
    for home in &config.floating {
        let network = config.home_networks.entry(home.name.clone()).or_default();
        network.has_hook = plan.has_hooks();
        network.spread = plan.spread.setting();
    }
    config
}

/// The nodes that may hold a floating home. None named: all.
fn holders(plan: &Plan) -> Vec<NodeId> {
    let Some(carrying) = plan.carrying_node else {
        return Vec::new();
    };
    let others = (1..=plan.nodes).filter(|id| *id != carrying);
    others.map(NodeId).collect()
}
