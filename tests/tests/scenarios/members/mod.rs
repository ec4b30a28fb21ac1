//! Founding, growing, upgrading and securing a cluster.

mod acme;
mod changes;
mod faults;
mod joining;
pub(super) mod keys;
mod leak;
mod nine_nodes;
mod node_sizes;
mod production;
mod shards;
mod spread;
mod upgrade;
