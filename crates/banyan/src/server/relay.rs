//! The media relay as the node file describes it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use config::node::{KernelPath, NodeFile};
use ebpf::{FilterId, Forwarder};
use env::Relay as _;
use node::NodeConfig;
use node::relay::SocketRelay;
use rustix::thread::{CapabilitySet, configure_capability_in_ambient_set};

/// Keeps hooks and their clients from inheriting CAP_BPF. Capabilities belong to a thread, so this must precede all other threads.
pub fn withhold_bpf_from_children() {
    // It fails only in a kernel that has no such capability.
    let _ = configure_capability_in_ambient_set(CapabilitySet::BPF, false);
}

/// Adds the kernel path to a server's relay, and logs why if there is none.
pub fn with_kernel(relay: SocketRelay, file: &NodeFile, config: &NodeConfig) -> Arc<SocketRelay> {
    let home = config.own_home().ok();
    let own: BTreeSet<IpAddr> = home
        .iter()
        .flat_map(|home| &home.interfaces)
        .map(|interface| interface.media)
        .collect();
    let is_loopback = own
        .iter()
        .chain(config.floating.iter().map(|home| &home.address))
        .all(IpAddr::is_loopback);
    let id = FilterId::of((file.media.address, file.media.ports.first).into());
    let mode = file.media.kernel;
    let forwarder = match mode {
        _ if config.is_witness => Err("a witness has no media".to_owned()),
        KernelPath::Off => Err("media.kernel is \"off\"".to_owned()),
        KernelPath::Auto if is_loopback => {
            Err("media.kernel = \"auto\" does not attach to loopback".to_owned())
        }
        _ if config.sound.is_some() => Err("trace.sound_bytes needs every packet".to_owned()),
        _ => Forwarder::load(id, mode == KernelPath::On, file.media.dscp.traffic_class())
            .map_err(|error| error.to_string()),
    };
    if forwarder.is_err() {
        Forwarder::remove_filters(id);
    }
    let relay = Arc::new(relay.with_kernel(forwarder, own));
    match relay
        .kernel_rules()
        .err()
        .or_else(|| relay.kernel_obstacle())
    {
        None => tracing::info!("the kernel forwards plain RTP"),
        Some(why) if mode == KernelPath::On => {
            tracing::warn!("the process relays all media: {why}")
        }
        Some(why) => tracing::info!("the process relays all media: {why}"),
    }
    relay
}
