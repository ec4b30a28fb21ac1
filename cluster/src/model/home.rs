//! A home, which is a service address that calls belong to, and a binding together with its home.

use std::net::IpAddr;
use std::sync::Arc;

use machine::ClusterTime;
use record::{Epoch, NodeId};
use serde::{Deserialize, Serialize};
use trunk::settings::PortRange;
use trunk::{Name, Transport};

use super::registration::Binding;

/// A service address that calls belong to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Home {
    /// Its name. A fixed home's is unique on its node only.
    pub name: Name,
    /// Its holder; `None` if its node is down or drained, or no eligible node is up.
    pub holder: Option<NodeId>,
    /// Increases with each change of holder, and when the holder boots.
    pub epoch: Epoch,
    /// Whether it can change hands at all.
    pub kind: HomeKind,
    /// When it last changed hands.
    pub moved_at: ClusterTime,
}

/// Whether a home can change hands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HomeKind {
    /// A node's own address, which no other node can hold. Its calls are adopted by another home.
    Fixed {
        /// The node that owns the address.
        of: NodeId,
    },
    /// An address that moves, with its calls.
    Floating(FloatingHome),
}

impl Home {
    /// The configuration of a floating home, from the node files.
    pub fn floating(&self) -> Option<&FloatingHome> {
        match &self.kind {
            HomeKind::Fixed { .. } => None,
            HomeKind::Floating(spec) => Some(spec),
        }
    }

    /// Whether it corresponds to a home of another cluster: both have the same name and, if fixed, the same node.
    pub(crate) fn corresponds_to(&self, other: &Home) -> bool {
        let owner = |home: &Home| match home.kind {
            HomeKind::Fixed { of } => Some(of),
            HomeKind::Floating(_) => None,
        };
        self.name == other.name && owner(self) == owner(other)
    }

    /// Whether it is at this node's own address.
    pub fn is_fixed_of(&self, node: NodeId) -> bool {
        matches!(self.kind, HomeKind::Fixed { of } if of == node)
    }
}

/// A service address that moves between nodes: a `[[home]]` of the node file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FloatingHome {
    /// Its name.
    pub name: Name,
    /// Its address.
    pub address: IpAddr,
    /// Its SIP listeners: transport and port.
    pub sip: Vec<(Transport, u16)>,
    /// Its RTP ports.
    pub media_ports: PortRange,
    /// The nodes that may hold it; empty for all nodes.
    pub nodes: Vec<NodeId>,
    /// The region in which it is published.
    pub region: Option<Name>,
}

/// An account's binding with its home. Home ids differ between clusters, so the home is matched by name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Bound {
    pub(crate) trunk: Name,
    pub(crate) account: u16,
    pub(crate) home: Home,
    pub(crate) binding: Arc<Binding>,
}
