//! The current state of the node and the cluster, as a call reads it.

use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use record::{CallId, Connection, HomeId, InviteKey, NodeId};
use trunk::{Features, Name, PartyResource, Scope, TenantId, Transport};

use crate::wire::context::Context;
use crate::wire::entry::Entry;
use crate::wire::interface::Interface;

/// The state of a home at the node that holds it.
pub trait HomeStatus: Debug + Send + Sync {
    /// What every node of the cluster supports now.
    fn features(&self) -> Features;

    /// Whether the callers that wait for a trunk's customer hold less than their share of the media ports.
    fn has_waiting_room(&self, trunk: &Name) -> bool;

    /// Whether this node has room for one more call of a tenant that decodes or encodes G.722 or Opus.
    fn has_codec_capacity(&self, tenant: Option<&Name>) -> bool;

    /// Whether this node has its lease. Without it, another node may have taken the call over.
    fn has_lease(&self) -> bool;

    /// Whether a message can leave from this address now. A node's own address may be kept without a lease.
    fn may_send_from(&self, local: SocketAddr) -> bool;

    /// Whether a connection of this node is still open.
    fn is_open(&self, connection: Connection) -> bool;

    /// The source address that the machine's routing table gives for a peer.
    fn source_towards(&self, peer: SocketAddr) -> Option<IpAddr>;

    /// Shortly after a takeover from a node that has died: when that node was last known to run.
    fn former_holder_seen_at(&self) -> Option<Instant>;

    /// While an absent node may still have the home's address (`keep-floating`): how long it keeps one at most.
    fn floating_retention(&self) -> Option<Duration>;

    /// While a hook is still moving the home's address to this machine: how long its calls wait for it.
    fn awaits_address(&self) -> Option<Duration>;

    /// The interface of a SIP socket of any home, if its holder can send for this node now.
    fn shared_interface(&self, transport: Transport, local: SocketAddr) -> Option<Interface>;

    /// Whether a peer has registered over a connection from `remote` that was lost with its home's holder.
    fn is_registration_lost(&self, transport: Transport, remote: SocketAddr) -> bool;

    /// The SIP sockets at a node's own addresses.
    fn sockets_of(&self, node: NodeId, transport: Transport) -> Vec<SocketAddr>;

    /// The home at the node's own address.
    fn own_home(&self) -> Option<Arc<Context>>;

    /// The floating home that has a SIP socket at this address, held or not.
    fn entry_at(&self, _local: SocketAddr) -> Option<Entry> {
        None
    }

    /// Whether any node holds a home.
    fn is_held(&self, _home: HomeId) -> bool {
        false
    }
}

/// What the replicated state knows about the calls of the whole cluster.
pub trait LiveCalls: Debug + Send + Sync {
    /// The trunks to which a call from this number is up.
    fn callees_of(&self, caller: &str) -> Vec<Name>;

    /// The call that was admitted or refused for an INVITE, until 32 s after its end.
    fn decided_call(&self, key: &InviteKey) -> Option<CallId>;

    /// Whether a trunk has made an emergency call so recently that the service may call back.
    fn awaits_callback(&self, trunk: &Name) -> bool;

    /// Whether a member, or any member of a group, takes calls once it is free.
    fn is_attended(&self, members: &Scope) -> bool;

    /// The tenants whose recordings are paused in a call, or in one that a transfer has linked to it. `None` is the provider.
    fn paused_tenants(&self, call: CallId) -> Vec<Option<Name>>;

    /// The trunks and gateways that a call has legs to, and that have been deleted or given to another tenant since.
    fn deleted_parties(&self, call: CallId) -> Vec<PartyResource>;

    /// The id of a call's tenant, if that has been deleted during the call.
    fn deleted_tenant(&self, call: CallId, name: &Name) -> Option<TenantId>;

    /// The trunks of a call that have passed to another tenant during it.
    fn handed_over_trunks(&self, call: CallId) -> Vec<Name>;
}

/// A home without a node, to run a call by itself: it has these features, no other calls and no limits.
#[derive(Debug, Clone, Copy)]
pub struct Standalone(pub Features);

impl HomeStatus for Standalone {
    fn features(&self) -> Features {
        self.0
    }

    fn has_waiting_room(&self, _: &Name) -> bool {
        true
    }

    fn has_codec_capacity(&self, _: Option<&Name>) -> bool {
        true
    }

    fn has_lease(&self) -> bool {
        true
    }

    fn may_send_from(&self, _: SocketAddr) -> bool {
        true
    }

    fn is_open(&self, _: Connection) -> bool {
        true
    }

    fn source_towards(&self, _: SocketAddr) -> Option<IpAddr> {
        None
    }

    fn former_holder_seen_at(&self) -> Option<Instant> {
        None
    }

    fn floating_retention(&self) -> Option<Duration> {
        None
    }

    fn awaits_address(&self) -> Option<Duration> {
        None
    }

    fn shared_interface(&self, _: Transport, _: SocketAddr) -> Option<Interface> {
        None
    }

    fn is_registration_lost(&self, _: Transport, _: SocketAddr) -> bool {
        false
    }

    fn sockets_of(&self, _: NodeId, _: Transport) -> Vec<SocketAddr> {
        Vec::new()
    }

    fn own_home(&self) -> Option<Arc<Context>> {
        None
    }
}

impl LiveCalls for Standalone {
    fn callees_of(&self, _: &str) -> Vec<Name> {
        Vec::new()
    }

    fn decided_call(&self, _: &InviteKey) -> Option<CallId> {
        None
    }

    fn awaits_callback(&self, _: &Name) -> bool {
        false
    }

    fn is_attended(&self, _: &Scope) -> bool {
        true
    }

    fn paused_tenants(&self, _: CallId) -> Vec<Option<Name>> {
        Vec::new()
    }

    fn deleted_parties(&self, _: CallId) -> Vec<PartyResource> {
        Vec::new()
    }

    fn deleted_tenant(&self, _: CallId, _: &Name) -> Option<TenantId> {
        None
    }

    fn handed_over_trunks(&self, _: CallId) -> Vec<Name> {
        Vec::new()
    }
}
