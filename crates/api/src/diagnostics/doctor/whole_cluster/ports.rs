//! Whether a node has media ports for the calls of a failed one.
//!
//! A virtual IP moves with its ports. Calls at a node's own address need ports at a survivor's own address.

use std::time::Duration;

use media::Capacity;
use node::{NodeHandle, Published};
use trunk::Resources;

use super::{Finding, Outcome, listed};

pub(super) fn finding(node: &NodeHandle, resources: &Resources) -> Finding {
    let mut place = format!("node {}", node.config().id);
    let mut smallest = node.config().media_ports.clone();
    for published in node.published() {
        if let Published::Media(address, first, last) = published
            && (first..=last).len() < smallest.len()
        {
            place = address.to_string();
            smallest = first..=last;
        }
    }
    let capacity = Capacity::of(&smallest, Duration::ZERO);
    let calls = u64::from(capacity.at_once) - capacity.emergency_reserve() as u64;

    let mut channels = 0_u64;
    let mut unlimited = Vec::new();
    let mut left_by_tenant = std::collections::BTreeMap::new();
    for trunk in resources.trunks.values() {
        if let Some((tenant, limit)) = resources.tenant_limit(&trunk.name) {
            let left = left_by_tenant.entry(tenant).or_insert(limit);
            let share = trunk.limits.concurrent.unwrap_or(limit).min(*left);
            *left -= share;
            channels += u64::from(share);
            continue;
        }
        match trunk.limits.concurrent {
            Some(limit) => channels += u64::from(limit),
            None => unlimited.push(&trunk.name),
        }
    }
    if unlimited.is_empty() && channels <= calls {
        let found = format!(
            "each address has media ports for {calls} calls, and all trunks together may have {channels}"
        );
        return Finding::new("ports", Outcome::Ok, found, "");
    }
    let demand = if unlimited.is_empty() {
        format!("all trunks together may have {channels}")
    } else {
        format!(
            "these trunks have no limits.concurrent: {}",
            listed(&unlimited)
        )
    };
    // Providers sell more channels than are ever in use, so only the operator knows whether this is a fault.
    let found = format!("{place} has media ports for {calls} calls, and {demand}");
    let advice = "widen the range, unless it holds the busiest hour's calls there and those of a failed node; see `banyan plan --help`";
    Finding::new("ports", Outcome::Todo, found, advice)
}
