//! The virtual IPs at which a trunk's emergency calls would get no response without a majority.

use std::collections::BTreeSet;

use node::{NodeHandle, Published};
use trunk::Trunk;

use super::{Finding, Outcome};

/// A finding for each floating home of the trunk that is not kept, according to this node's file.
pub(super) fn findings(node: &NodeHandle, trunk: &Trunk) -> Vec<Finding> {
    let config = node.config();
    // A single node is its own majority.
    if node.cluster().status().members.len() < 2 {
        return Vec::new();
    }
    let keeps_floating = config
        .cluster
        .as_ref()
        .is_some_and(|cluster| cluster.keeps_floating.is_some());
    let mut findings = Vec::new();
    for home in &config.floating {
        let network = config.home_networks.get(&home.name);
        let can_be_kept = network.is_some_and(|network| network.has_interface);
        let is_in_other_region =
            home.region.is_some() && trunk.region.is_some() && home.region != trunk.region;
        if (can_be_kept && keeps_floating) || is_in_other_region {
            continue;
        }
        let mut hosts = BTreeSet::new();
        for published in config.floating_home(home).published() {
            if let Published::Sip(transport, host, _) = published
                && trunk.access.transports.contains(&transport)
            {
                hosts.insert(host);
            }
        }
        if hosts.is_empty() {
            continue;
        }
        let found = format!(
            "without a majority of the nodes, the virtual IP {} is silent, also for emergency calls",
            Vec::from_iter(hosts).join(", ")
        );
        let mut advice = "let the PBX list the nodes' own addresses as a fallback".to_owned();
        if can_be_kept {
            advice += "; if the nodes share one link at one site and the address is not routed, \
                       set cluster.on_quorum_loss = \"keep-floating\" on all of them";
        }
        findings.push(Finding::new("majority", Outcome::Todo, found, advice));
    }
    findings
}
