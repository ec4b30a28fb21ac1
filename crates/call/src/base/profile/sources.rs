//! The local address of a leg that depends on a registration. A NAT or a carrier may admit only the registration's flow
//! (RFC 5626 §7), so the leg uses that, whichever home it belongs to.
//!
//! The *former source* of a leg is the address that release 0.5 would use: that of the call's home, or for a placed call
//! that of the node that was asked. Some peers admit no other.

use std::net::SocketAddr;
use std::sync::Arc;

use machine::museum::planted;
use record::{CallRecord, CdrEvent, Connection, Flow, NodeId, Side};
use trunk::{Hop, Party, Target};

use crate::base::profile::CallProfile;
use crate::wire::context::Context;

impl CallProfile {
    /// The local address of the INVITE to a host of a target. `None` if no address reaches it.
    pub fn local_for(&self, target: &Target, host: Hop) -> Option<SocketAddr> {
        let party = &target.party;
        if target.from_former_source.is_some() {
            return self.former_source(party, host);
        }
        self.registered_local(target, host)
            .or_else(|| {
                self.context
                    .address_towards(party, host.transport, host.address)
            })
            .or_else(|| self.former_source(party, host))
    }

    /// Our end of a target's registration, if its host can be called from there.
    pub fn registered_local(&self, target: &Target, host: Hop) -> Option<SocketAddr> {
        if planted("leg-ignores-registration") {
            return None;
        }
        if target.from_former_source.is_some() {
            return None;
        }
        let local = match &target.registered {
            Some(registered) => match registered.local {
                Some(local) if self.is_still_registered(target, host, local) => return Some(local),
                // The call's home chooses among its addresses, as it did for the REGISTER.
                None if !target.is_account() => return None,
                // Since the plan was made, the address may have returned or the registration may have moved.
                _ => self.present_local(target, host)?,
            },
            // A peer may redirect a call to itself.
            None if target.redirected.is_some() => self.present_local(target, host)?,
            None => return None,
        };
        self.context
            .may_serve(&target.party, host, local)
            .then_some(local)
    }

    /// Whether the local address in a target's plan still serves it.
    fn is_still_registered(&self, target: &Target, host: Hop, local: SocketAddr) -> bool {
        if !self.context.may_serve(&target.party, host, local) {
            return false;
        }
        // The first attempt follows its plan at once, and a successor must repeat it from the same address.
        if self.attempts <= 1 {
            return true;
        }
        let mut ends = self.context.registrations.local_ends(&target.party, host);
        ends.retain(|end| self.context.may_serve(&target.party, host, *end));
        ends.is_empty() || ends.contains(&local)
    }

    /// Our end of the registration that a target's party has at a host now.
    fn present_local(&self, target: &Target, host: Hop) -> Option<SocketAddr> {
        let ends = self.context.registrations.local_ends(&target.party, host);
        ends.first().copied()
    }

    /// Whether an INVITE along this flow has left from another address than its former source.
    pub fn has_former_source(&self, target: &Target, flow: Flow) -> bool {
        let has_local = target
            .registered
            .as_ref()
            .is_some_and(|registered| registered.local.is_some());
        // Such a device is reached over its own connection from any address.
        let is_connected = target.is_account() && flow.is_reliable();
        let may_differ = has_local
            || self.registered_local(target, host_of(flow)).is_some()
            || (self.placed_by.is_some() && !is_connected);
        may_differ
            && target.from_former_source.is_none()
            && self
                .former_source(&target.party, host_of(flow))
                .is_some_and(|former| former != flow.local)
    }

    fn former_source(&self, party: &Party, host: Hop) -> Option<SocketAddr> {
        let context = self.context();
        if let Some(node) = self.placed_by {
            let is_local = |local: SocketAddr| {
                let interface = context.status.shared_interface(host.transport, local);
                interface.is_some_and(|interface| interface.is_local(host.address.ip()))
            };
            let sockets = context.status.sockets_of(node, host.transport).into_iter();
            let usable = sockets.filter(|local| context.may_serve(party, host, *local));
            if let Some(local) = usable.min_by_key(|local| !is_local(*local)) {
                return Some(local);
            }
            // That node is gone. A peer that admits it probably admits this one too.
            if let Some(own) = context.status.own_home() {
                return own.address_towards(party, host.transport, host.address);
            }
        }
        context.address_towards(party, host.transport, host.address)
    }

    pub const fn placed_by(&self) -> Option<NodeId> {
        self.placed_by
    }

    /// Whether the callee of a placed call has not admitted the virtual IP.
    pub const fn avoids_virtual_ip(&self) -> bool {
        self.placed_by.is_some() && self.uses_former_source
    }

    /// Lets the call's media use the node's own address.
    pub fn allow_fallback(&mut self) {
        self.context = Arc::new(Context {
            fallback: self.context.status.own_home(),
            ..Context::clone(&self.context)
        });
    }

    /// The flow back to a peer that has responded along `flow`: from the address in our Via, unless that is lost.
    pub fn flow_back(&self, flow: Flow) -> Option<Flow> {
        // The transport finds the connection of a registration from any home.
        let is_by_address = !flow.is_internal() && flow.connection != Connection::Inbound;
        if is_by_address && self.context.can_send_from(flow.transport, flow.local) {
            return Some(flow);
        }
        self.flow_here(flow)
    }

    /// The flow of a side's leg whose peer has used `flow`. Any leg that need not stay at that address comes to this home.
    pub fn flow_of(&self, side: Side, flow: Flow) -> Option<Flow> {
        if side == Side::Egress
            && self.avoids_virtual_ip()
            && let Some(local) = self.new_local(side, flow)
        {
            return Some(Flow { local, ..flow });
        }
        if self.placed_by.is_some() || self.registering_party(side).is_some() {
            return self.flow_back(flow);
        }
        self.flow_here(flow)
    }

    /// The local address to which a side's leg must move: its peer is registered only at another, or its own is lost.
    pub fn new_local(&self, side: Side, flow: Flow) -> Option<SocketAddr> {
        if flow.is_internal() || flow.connection == Connection::Inbound {
            return None;
        }
        let context = self.context();
        let host = host_of(flow);
        if let Some(party) = self.registering_party(side)
            && self.follows_registration(side, flow)
        {
            let mut ends = context.registrations.local_ends(party, host);
            ends.retain(|local| context.may_serve(party, host, *local));
            if !ends.is_empty() && !ends.contains(&flow.local) {
                return ends.first().copied();
            }
        }
        if context.can_send_from(flow.transport, flow.local) {
            return None;
        }
        let party = self.party_of(side)?;
        if side == Side::Egress && self.uses_former_source {
            return self.former_source(party, host);
        }
        context.address_towards(party, flow.transport, flow.remote)
    }

    /// Not if the peer has preferred or accepted another address, or has a connection to it.
    fn follows_registration(&self, side: Side, flow: Flow) -> bool {
        let Context {
            fallback, status, ..
        } = self.context();
        let is_former = side == Side::Egress && self.uses_former_source;
        let is_fallback = fallback
            .as_ref()
            .is_some_and(|own| own.has_socket(flow.transport, flow.local));
        let is_connected = flow.is_reliable() && status.is_open(flow.connection);
        !(is_former || is_fallback || is_connected)
    }

    /// The flow whose local address is our Contact for a leg along `flow`.
    ///
    /// A PBX that takes no re-INVITE can't be given another Contact when the node of its registration is lost, and its BYE
    /// would never arrive. So it gets the call's virtual IP from the start, unless its NAT admits only the registered flow.
    pub fn contact_flow(&self, side: Side, flow: Flow) -> Flow {
        let Some(Party::Trunk {
            name,
            account: Some(account),
        }) = self.party_of(side)
        else {
            return flow;
        };
        if self.may_reinvite(side) || self.context.has_socket(flow.transport, flow.local) {
            return flow;
        }
        let bindings = self.context.registrations.bindings(name, *account);
        let needs_virtual_ip = bindings.iter().any(|(_, binding)| {
            binding.host.ip() == Some(flow.remote.ip())
                && binding.is_lost_before_call
                && !binding.is_source
        });
        if !needs_virtual_ip || self.uses_former_source {
            return flow;
        }
        self.flow_here(flow).unwrap_or(flow)
    }

    /// The party of a side, if it registers with us or we with it.
    pub fn registering_party(&self, side: Side) -> Option<&Party> {
        self.party_of(side).filter(|party| match party {
            Party::Trunk {
                account: Some(_), ..
            } => true,
            // A PBX may register, although its calls are admitted by its address.
            Party::Trunk { name, .. } => trunk::Accounts(self.resources()).has_any(name),
            Party::Gateway { name } => self.gateway(name).is_some_and(|gateway| gateway.register),
        })
    }
}

/// Whether the last attempt of a record is from its former source. An answered call has no plan any more, but then its
/// callee is a copy of the target before, and was called at once. A queue calls the same target again after a pause.
pub(super) fn is_at_former_source(record: &CallRecord) -> bool {
    if let Some(target) = record.target() {
        return target.from_former_source.is_some();
    }
    let mut pairs = record.attempts.windows(2);
    let Some([before, first]) = pairs.rfind(|pair| pair[0].target != pair[1].target) else {
        return false;
    };
    before.party == first.party
        && before.uri == first.uri
        && before.ended.is_some_and(|end| end.at == first.started_at)
        && record
            .events
            .iter()
            .any(|event| event == CdrEvent::FormerSource.name())
}

const fn host_of(flow: Flow) -> Hop {
    Hop {
        transport: flow.transport,
        address: flow.remote,
    }
}
