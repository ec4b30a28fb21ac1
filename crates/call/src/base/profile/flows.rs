//! The flows of a call's messages: the local address, the transport and the next hop.

use std::net::SocketAddr;

use dialog::DialogState;
use record::{CallRecord, Connection, Flow, LegState, Side};
use sip::{Message, Uri};
use trunk::{Hop, Party, Target, Transport};

use crate::base::profile::CallProfile;
use crate::wire::context::Context;
use crate::wire::next_hop::PeerSource;

impl CallProfile {
    /// The flow of an internal leg of this home.
    pub fn internal_flow(&self) -> Option<Flow> {
        let (_, local) = *self.context.addresses.first()?;
        Some(Flow::new(Transport::Udp, local, Flow::INTERNAL))
    }

    /// The flow to a peer from this home or the call's entry; unchanged if one of them has its local address. `None` if no local address can
    /// reach the peer.
    pub fn flow_here(&self, flow: Flow) -> Option<Flow> {
        if flow.is_internal() {
            return self.internal_flow();
        }
        if self.context.is_ours(flow.transport, flow.local) {
            return Some(flow);
        }
        let local = self.context.address(flow.transport, flow.remote)?;
        // The connection of a registration is found from any home.
        let connection = if flow.connection == Connection::Inbound {
            Connection::Inbound
        } else {
            Connection::Any
        };
        Some(Flow { local, ..flow }.on(connection))
    }

    /// The address of this home that stands for it in the record, given the caller's flow.
    pub fn home_address(&self, caller: Flow) -> SocketAddr {
        self.flow_here(caller).unwrap_or(caller).local
    }

    /// Whether a flow leaves from an address that a hook is still moving to this machine.
    pub fn awaits_address(&self, flow: Flow) -> bool {
        self.context
            .addresses
            .contains(&(flow.transport, flow.local))
            && !flow.is_internal()
            && self.context.status.awaits_address().is_some()
    }

    /// The last known flow of a restored leg, without its connection, which belonged to another process.
    pub fn leg_flow(&self, side: Side, leg: &LegState) -> Flow {
        self.flow_of(side, leg.flow)
            .unwrap_or(leg.flow)
            .on(Connection::Any)
    }

    /// The next hop in a side's dialog. `known` carried the peer's last message; `found` is the host of a name.
    pub fn next_hop(
        &self,
        side: Side,
        dialog: &DialogState,
        known: Flow,
        found: Option<Hop>,
    ) -> Flow {
        let Ok(uri) = Uri::parse(dialog.next_hop()) else {
            return known;
        };
        let reuses = known.transport != Transport::Tls
            || known.connection == Connection::Inbound
            || self
                .settings(side)
                .is_none_or(|settings| settings.tls.reuse_inbound);
        let is_forwarded_tls = (known.transport, known.connection)
            == (Transport::Tls, Connection::Any)
            && !self.context.has_socket(known.transport, known.local);
        let connection = if !reuses {
            // Without a number, the transport takes a connection that we have opened.
            Connection::Any
        } else if is_forwarded_tls {
            Connection::Reused
        } else {
            known.connection
        };
        let known = known.on(connection);
        let next = self.source(side, known).request(&self.context, &uri, found);
        // A tenant's Contact or Record-Route must not lead our requests to another customer.
        let is_foreign = |party: &Party| {
            let ownership = self.context.ownership(party);
            party.trunk().is_some()
                && ownership.has_tenant()
                && ownership.check(next.remote) == Err(trunk::Barred::Customer)
        };
        if next.remote.ip() != known.remote.ip() && self.party_of(side).is_some_and(is_foreign) {
            return known;
        }
        next
    }

    /// The flow for the response to a side's request that arrived on `flow`.
    pub fn response_flow(&self, side: Side, request: &Message<'_>, flow: Flow) -> Flow {
        self.source(side, flow).answer(request)
    }

    /// The source of a side's messages, with the NAT setting of its party.
    pub fn source(&self, side: Side, flow: Flow) -> PeerSource {
        PeerSource {
            flow,
            nat: self.nat(side, &flow),
        }
    }

    /// Whether to send an INVITE over TCP to avoid UDP fragmentation (RFC 3261 §18.1.1). Never for a target that names
    /// its transport or is a registered Contact.
    pub fn exceeds_udp_size(&self, target: &Target, flow: Flow, length: usize) -> bool {
        let Context {
            resources, health, ..
        } = &*self.context;
        flow.transport == Transport::Udp
            && length > DATAGRAM_MAX
            && target.registered.is_none()
            && !resources.names_udp(target)
            && self.context.address(Transport::Tcp, flow.remote).is_some()
            && health.may_connect_by_tcp(flow.remote)
    }

    /// Whether the call was admitted in another home, or has last recorded its ports there.
    pub fn is_from_another_home(&self, record: &CallRecord) -> bool {
        self.context.is_from_another_home(record)
    }
}

/// Larger requests go by TCP, where the target takes it.
const DATAGRAM_MAX: usize = 1_300;
