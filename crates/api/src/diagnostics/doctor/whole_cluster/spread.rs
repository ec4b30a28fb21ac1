//! The media addresses that peers must admit if a virtual IP spreads its calls.

use std::collections::BTreeMap;

use config::node::Spread;
use node::{NodeHandle, Published};
use trunk::settings::Reinvite;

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
    // Only the holder's key counts, and this node knows no other file than its own.
    let mut found = format!(
        "this node's file lets {carriers} carry the calls of home {}",
        listed(&homes)
    );
    let resources = node.cluster().read(|state| state.resources().clone());
    let restricted: Vec<_> = resources
        .gateways
        .values()
        .filter(|gateway| gateway.settings.media.reinvite == Reinvite::Never)
        .map(|gateway| &gateway.name)
        .collect();
    if uses_own_addresses && !restricted.is_empty() {
        found += &format!(
            "; but gateway {} takes no re-INVITE, so its calls and all outgoing calls stay at the holder",
            listed(&restricted)
        );
    } else if !uses_own_addresses && node.config().floating.len() < 2 {
        found += "; but there is only one, so no call is spread";
    }
    let advice = format!(
        "give each node's file the same `spread`, and let PBXs and carriers admit RTP from and to {}",
        media.join(", and ")
    );
    Some(Finding::new("spread", Outcome::Todo, found, advice))
}
