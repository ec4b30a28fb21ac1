//! The media addresses that peers must admit if a virtual IP spreads its calls.

use std::collections::BTreeMap;

use config::node::Spread;
use node::{NodeHandle, Published};

use super::{Finding, Outcome, listed};

/// A manual step, since a peer's firewall can't be seen from here. There is none without `spread`.
pub(super) fn finding(node: &NodeHandle) -> Option<Finding> {
    let mut homes = Vec::new();
    let mut uses_own_addresses = false;
    for (name, network) in &node.config().home_networks {
        if network.spread != Spread::Off {
            homes.push(name);
        }
        uses_own_addresses |= network.spread == Spread::Nodes;
    }
    if homes.is_empty() {
        return None;
    }
    let (carriers, published) = if uses_own_addresses {
        ("all nodes", node.published())
    } else {
        ("the holders of all virtual IPs", node.published_floating())
    };
    let mut by_ports: BTreeMap<(u16, u16), Vec<String>> = BTreeMap::new();
    for address in published {
        if let Published::Media(address, first, last) = address {
            let addresses = by_ports.entry((first, last)).or_default();
            addresses.push(address.to_string());
        }
    }
    // A firewall needs every address, so this list is not shortened.
    let media: Vec<String> = by_ports
        .iter()
        .map(|((first, last), addresses)| {
            format!("{}, UDP ports {first}-{last}", addresses.join(", "))
        })
        .collect();
    let found = format!("{carriers} carry the calls of home {}", listed(&homes));
    let advice = format!(
        "let PBXs and carriers admit RTP from and to {}",
        media.join(", and ")
    );
    Some(Finding::new("spread", Outcome::Todo, found, advice))
}
