//! A peer behind NAT moves to another port, connection or address, and its leg follows: by its own requests, and by the
//! registration of its account (RFC 5626 §4.5, RFC 3581).

use std::net::SocketAddr;
use std::time::Duration;

use machine::museum::planted;
use record::{Change, Connection, Flow, Side};
use sip::Uri;
use trunk::{Party, Registered};

use crate::base::call_context::CallContext;
use crate::base::io::Event;
use crate::base::profile::CallProfile;
use crate::base::sides::Sides;
use crate::dialogs::Dialogs;
use crate::dialogs::leg::{Fallback, Leg, Role};
use crate::media::Media;
use crate::wire::next_hop::PeerSource;

impl Dialogs {
    /// The flow of the leg with a side's role, to be changed.
    pub fn flow_mut(&mut self, side: Side) -> Option<&mut Flow> {
        self.legs
            .with_role_mut(Role::of(side))
            .map(|leg| &mut leg.flow)
    }

    /// The dialog of a side has accepted a request that came along `flow`.
    pub(in crate::dialogs) fn follow_request(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        side: Side,
        flow: Flow,
    ) {
        let Some(leg) = self
            .legs
            .get_mut(side)
            .filter(|leg| leg.flow.remote != flow.remote)
        else {
            return;
        };
        if planted("moved-peer-not-followed") {
            return;
        }
        if (flow.transport, flow.local) == (leg.flow.transport, leg.flow.local)
            && leg.is_behind_nat(cx, flow)
        {
            leg.binding = None;
            self.move_to(cx, media, side, flow);
        }
    }

    /// A leg that is where its account is registered follows that registration. `disconnected`: the sides whose
    /// connection has just been lost.
    pub fn follow_bindings(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        disconnected: Sides<bool>,
    ) {
        for side in Side::BOTH {
            let Some(leg) = self.legs.get_mut(side) else {
                return;
            };
            let before = leg.flow;
            if let Some(flow) = leg.find_binding(cx, cx.party_of(side), *disconnected.of(side)) {
                self.repeat_unanswered(cx, side, before, flow);
                self.move_to(cx, media, side, flow);
            }
        }
    }

    /// A leg leaves a connection of another home for that of its registration. The transport would repeat its unanswered
    /// requests only at that home, where later requests of the dialog overtake them (I-12).
    fn repeat_unanswered(&mut self, cx: &CallContext, side: Side, before: Flow, flow: Flow) {
        let is_elsewhere = !cx.context().has_socket(before.transport, before.local);
        if !before.is_reliable() || !is_elsewhere || before.remote == flow.remote {
            return;
        }
        for sent in self.exchanges.all_sent() {
            if sent.side == side
                && sent.flow.remote == before.remote
                && sent.client.awaits_first_response()
            {
                sent.wait.send_by(cx.now());
            }
        }
    }

    /// Moves each leg to our address at which its peer is registered now, or away from one that is lost.
    pub fn follow_local_addresses(&mut self, cx: &CallContext) {
        for side in Side::BOTH {
            let Some(leg) = self.legs.get(side) else {
                continue;
            };
            let Some(local) = cx.new_local(side, leg.flow) else {
                continue;
            };
            if is_mute_own_address(cx, Flow { local, ..leg.flow }) {
                continue;
            }
            self.move_local(cx, side, local);
        }
    }

    /// A peer behind NAT that no re-INVITE has reached sends a request to our former address, which serves again. Its
    /// NAT may admit no other flow, so the leg takes this one.
    pub(in crate::dialogs) fn follow_to_former_address(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        side: Side,
        flow: Flow,
    ) {
        let Some(leg) = self.legs.get_mut(side) else {
            return;
        };
        let is_former = flow.local == leg.known_at
            && flow.local != leg.flow.local
            && flow.transport == leg.flow.transport;
        if !is_former || flow.is_internal() || leg.fallback == Fallback::Offered {
            return;
        }
        // A registration comes first.
        if flow.connection == Connection::Inbound || cx.new_local(side, flow).is_some() {
            return;
        }
        if leg.is_behind_nat(cx, flow) && cx.context().can_send_from(flow.transport, flow.local) {
            leg.binding = None;
            self.move_local(cx, side, flow.local);
            self.move_to(cx, media, side, flow);
        }
    }

    /// Moves a leg and its open requests to another address of ours.
    fn move_local(&mut self, cx: &CallContext, side: Side, local: SocketAddr) {
        let Some(leg) = self.legs.get_mut(side) else {
            debug_assert!(false, "only a bridged leg moves");
            return;
        };
        let before = std::mem::replace(&mut leg.flow.local, local);
        leg.flow.connection = Connection::Any;
        for sent in self.exchanges.all_sent() {
            if sent.side != side || sent.flow.local != before {
                continue;
            }
            sent.flow.local = local;
            sent.former_local.get_or_insert_with(|| Box::new(before));
            if sent.flow.is_reliable() && !sent.client.is_final() {
                // No timer retransmits it.
                sent.wait.send_by(cx.now());
            }
        }
    }

    /// The peer of a side has sent a request along `flow`. If its registration names a lost connection, its other calls
    /// need this one.
    pub fn report_reconnection(&self, cx: &mut CallContext, side: Side, flow: Flow) {
        let Some(leg) = self.legs.with_role(Role::of(side)) else {
            return;
        };
        if leg.binding.is_some()
            && flow.is_reliable()
            && leg.flow.has_same_ends(flow)
            && leg.flow.remote != flow.remote
        {
            cx.report(Event::Reconnected {
                from: leg.flow.remote,
                to: flow,
            });
        }
    }

    fn move_to(&mut self, cx: &mut CallContext, media: &mut Media, side: Side, flow: Flow) {
        let Some(leg) = self.legs.get_mut(side) else {
            debug_assert!(false, "only a bridged leg moves");
            return;
        };
        let before = std::mem::replace(&mut leg.flow, flow).remote;
        if before == flow.remote {
            return;
        }
        // Requests that are still being retransmitted move to the new flow too.
        for sent in self.exchanges.all_sent() {
            if sent.side == side && sent.flow.remote == before {
                sent.flow = flow;
            }
        }
        // So do the responses that are owed on a stream, where the peer does not repeat its request.
        for received in self.exchanges.all_received() {
            if received.side == side
                && received.flow.remote == before
                && received.flow.is_reliable()
            {
                received.flow = flow;
                received.redeliver(cx, Duration::ZERO);
            }
        }
        if cx.is_active() && cx.context().features().records_moves {
            cx.lazy(Change::Moved(side, flow.remote));
        }
        if before.ip() != flow.remote.ip() && cx.is_answered() {
            self.relay_answered(cx, media);
        }
    }
}

impl Leg {
    /// Notes the binding of `party` at which its peer is. Returns the flow of that binding, if the leg must take it.
    pub(super) fn find_binding(
        &mut self,
        profile: &CallProfile,
        party: Option<&Party>,
        is_disconnected: bool,
    ) -> Option<Flow> {
        let is_stream = self.flow.is_reliable();
        let is_lost = is_stream && (is_disconnected || self.flow.connection == Connection::Inbound);
        let state = self.dialog.state();
        let peer = KnownPeer {
            party,
            has_called: state.role == dialog::Role::Uas,
            flow: self.flow,
            binding: self.binding,
            contact: &state.remote_target,
        };
        let (id, remote) = peer.binding(profile, is_lost)?;
        self.binding = Some(id);
        if !is_lost && remote == self.flow.remote {
            return None;
        }
        Some(Flow {
            remote,
            connection: if is_stream {
                Connection::Inbound
            } else {
                Connection::Any
            },
            ..self.flow
        })
    }

    /// Moves a replaced leg on a stream to the connection over which its peer has registered.
    pub fn follow_binding(
        &mut self,
        profile: &CallProfile,
        party: Option<&Party>,
        is_disconnected: bool,
    ) {
        if self.flow.is_reliable()
            && let Some(flow) = self.find_binding(profile, party, is_disconnected)
        {
            self.flow = flow;
        }
    }
}

/// Whether a flow begins at this node's own address, from which only emergency calls send now. A request would wait
/// there for the lease, with which the address of its registration serves again.
fn is_mute_own_address(cx: &CallContext, flow: Flow) -> bool {
    let status = &cx.context().status;
    !cx.is_emergency()
        && !status.may_send_from(flow.local)
        && status
            .own_home()
            .is_some_and(|own| own.has_socket(flow.transport, flow.local))
}

/// What a call knows of a peer, to find its registration.
pub(crate) struct KnownPeer<'a> {
    pub party: Option<&'a Party>,
    /// Whether it has sent the INVITE of the dialog, with or without Replaces.
    pub has_called: bool,
    pub flow: Flow,
    /// The id of the binding at which it was last found.
    pub binding: Option<u32>,
    pub contact: &'a str,
}

impl KnownPeer<'_> {
    /// The id and the source address of its binding, if it is reachable only there. `is_lost`: its connection is gone, and
    /// it may have registered over another.
    pub fn binding(&self, profile: &CallProfile, is_lost: bool) -> Option<(u32, SocketAddr)> {
        let all = self.candidates(profile)?;
        let usable = || {
            let usable = all
                .iter()
                .filter(|(_, found)| found.is_source && found.transport == self.flow.transport);
            usable.filter_map(|(id, found)| {
                Some((*id, SocketAddr::new(found.host.ip()?, found.port?), found))
            })
        };
        let mut similar =
            usable().filter(|(_, remote, found)| is_lost && self.is_same_device(found, *remote));
        let found = usable()
            .find(|(id, ..)| self.binding == Some(*id))
            .or_else(|| usable().find(|(_, remote, _)| *remote == self.flow.remote))
            .or_else(|| {
                // With several candidates, none is known to be this peer.
                let only = similar.next()?;
                similar.next().is_none().then_some(only)
            });
        let (id, remote, _) = found?;
        if remote != self.flow.remote && self.may_outlast_registration(profile, remote) {
            return Some((id, self.flow.remote));
        }
        Some((id, remote))
    }

    /// Whether its registration from `remote` is lost, while its own connection ends at another home and may be open.
    fn may_outlast_registration(&self, profile: &CallProfile, remote: SocketAddr) -> bool {
        let context = profile.context();
        let Flow {
            transport, local, ..
        } = self.flow;
        !context.has_socket(transport, local)
            && context.can_send_from(transport, local)
            && context.status.is_registration_lost(transport, remote)
    }

    /// The bindings of its account.
    fn candidates(&self, profile: &CallProfile) -> Option<Vec<(u32, Registered)>> {
        let party = self.party?;
        let Party::Trunk { name, account } = party else {
            return None;
        };
        let registrations = &profile.context().registrations;
        if let Some(account) = account {
            return Some(registrations.bindings(name, *account));
        }
        // A caller may register, although it is admitted by its address. Behind NAT, no other connection reaches it.
        if !self.has_called || !self.flow.is_reliable() {
            return None;
        }
        let contact = Uri::parse(self.contact.as_bytes())
            .ok()?
            .socket_address(0)?;
        // Nor is another one tried for a spread call, which knows its caller's connection only as that of the registration.
        if self.flow.connection != Connection::Inbound
            && !PeerSource::with(profile.settings_of(party), self.flow).is_behind_nat(contact.ip())
        {
            return None;
        }
        trunk::Accounts(profile.resources())
            .numbers(name)
            .find_map(|account| {
                let mut bindings = registrations.bindings(name, account);
                bindings.retain(|(_, found)| {
                    found.host.ip() == Some(self.flow.remote.ip())
                        && self.is_same_device(found, self.flow.remote)
                });
                (!bindings.is_empty()).then_some(bindings)
            })
    }

    /// Whether a registration is this peer's. Several devices may use one account.
    fn is_same_device(&self, binding: &Registered, remote: SocketAddr) -> bool {
        let (Ok(registered), Ok(contact)) = (
            Uri::parse(binding.uri.as_bytes()),
            Uri::parse(self.contact.as_bytes()),
        ) else {
            return false;
        };
        registered.host == contact.host
            && (remote.ip() == self.flow.remote.ip() || registered.user == contact.user)
    }
}
