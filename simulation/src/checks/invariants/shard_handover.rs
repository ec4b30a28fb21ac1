//! I-57: a floating home stays closed while its calls are in transit from a shard, until the wait times out. Peers'
//! messages for those calls would be dropped there, and are not retransmitted over a stream.

use std::collections::BTreeMap;
use std::net::IpAddr;

use call::{HomeId, NodeId};
use cluster::{LiveCall, State};
use machine::{ClusterTime, Instant};
use node::NodeHandle;

use super::grace_period::GracePeriod;
use super::{Invariant, View};
use crate::world::DETECT;

/// I-57.
#[derive(Debug)]
pub struct CallsAwaited {
    /// For a moment a node may still be leaving a home that it is given again.
    open: GracePeriod<(NodeId, HomeId)>,
    /// When each wait began. A node's estimate of the time goes back when it applies an old batch late.
    first_seen: BTreeMap<(HomeId, ClusterTime), Instant>,
}

impl Default for CallsAwaited {
    fn default() -> CallsAwaited {
        CallsAwaited {
            open: GracePeriod::new(DETECT),
            first_seen: BTreeMap::new(),
        }
    }
}

impl Invariant for CallsAwaited {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let mut early = Vec::new();
        for handle in view
            .nodes
            .iter()
            .filter(|handle| view.up.contains(&handle.cluster().node().0))
        {
            for (home, claimed_at, address) in awaiting(handle) {
                let since = *self.first_seen.entry((home, claimed_at)).or_insert(view.at);
                let is_open = handle.addresses().iter().any(|(_, at)| at.ip() == address);
                if is_open && view.at.since(since) < DETECT * WAIT_IN_DETECTS {
                    early.push((handle.cluster().node(), home));
                }
            }
        }
        let (node, home) = self.open.observe(view.at, early)?;
        Some(format!("node {node} has opened home {}", home.0))
    }
}

/// The homes of a node that should wait, by its own clock: since when, and at which address.
fn awaiting(handle: &NodeHandle) -> Vec<(HomeId, ClusterTime, IpAddr)> {
    let node = handle.cluster().node();
    let mut claimed: Vec<_> = handle.cluster().read(|state| {
        let held = state.homes().filter(|(_, home)| home.holder == Some(node));
        held.filter_map(|(id, home)| {
            Some((id, state.shards().claimed_at(id)?, home.floating()?.address))
        })
        .collect()
    });
    claimed.retain(|(home, at, _)| {
        handle.cluster().time().since(*at) < DETECT * WAIT_IN_DETECTS
            && !has_every_record(handle, *home)
    });
    claimed
}

/// Whether a node has read the records of all calls that shards have frozen of a home.
fn has_every_record(handle: &NodeHandle, home: HomeId) -> bool {
    let shards = handle.cluster().shards();
    let live = handle.cluster().read(State::live);
    let epoch = handle
        .cluster()
        .read(|state| state.home(home).map(|entry| entry.epoch));
    let is_missing = |call: LiveCall<'_>| match call {
        LiveCall::Summary(summary) => {
            summary.home == home
                && Some(summary.epoch) < epoch
                && shards.record(summary.id).is_none()
        }
        LiveCall::Full(_) => false,
    };
    shards.has_read_frozen_calls(home) && !live.iter().any(is_missing)
}

/// The longest wait, in multiples of `cluster.detect` (docs/internals/shards.md).
const WAIT_IN_DETECTS: u32 = 6;
