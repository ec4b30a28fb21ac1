//! A peer behind NAT moves to another port, connection or address, and its leg follows: by its own requests, and by the
//! registration of its account (RFC 5626 §4.5, RFC 3581).

use std::net::SocketAddr;
use std::time::Duration;

use machine::museum::planted;
use record::{Change, Flow, Side};
use sip::Uri;
use trunk::{Party, Registered};

use crate::base::identity::Identity;
use crate::base::scope::Scope;
use crate::dialogs::Dialogs;
use crate::dialogs::leg::{Leg, Role};
use crate::media::Media;

/// The retry interval for a request whose peer has lost its connection.
const RECONNECT: Duration = Duration::from_millis(500);

impl Dialogs {
    /// The flow of the leg with a side's role, to be changed.
    pub fn flow_mut(&mut self, side: Side) -> Option<&mut Flow> {
        self.legs.with_role_mut(Role::of(side)).map(|leg| &mut leg.flow)
    }

    /// The dialog of a side has accepted a request that came along `flow`.
    pub(super) fn follow_request(&mut self, cx: &mut Scope, media: &mut Media, side: Side, flow: Flow) {
        let Some(leg) = self.legs.get_mut(side).filter(|leg| leg.flow.remote != flow.remote) else { return };
        if planted("moved-peer-not-followed") {
            return;
        }
        if (flow.transport, flow.local) == (leg.flow.transport, leg.flow.local) && leg.is_behind_nat(cx, flow)
        {
            leg.binding = None;
            self.move_to(cx, media, side, flow);
        }
    }

    /// A leg that is where its account is registered follows that registration. `is_restored`: its connection is gone.
    pub fn follow_bindings(&mut self, cx: &mut Scope, media: &mut Media, is_restored: bool) {
        for side in Side::BOTH {
            let Some(leg) = self.legs.get_mut(side) else { return };
            let is_lost = is_restored && leg.flow.is_reliable();
            let Some((id, remote)) = binding(cx, leg, is_lost) else { continue };
            leg.binding = Some(id);
            if is_lost || remote != leg.flow.remote {
                let flow = Flow {
                    remote,
                    connection: if leg.flow.is_reliable() { Flow::CAME } else { 0 },
                    ..leg.flow
                };
                self.move_to(cx, media, side, flow);
            }
        }
    }

    /// Requests along `flow` could not be sent. Where only their peer can open a connection, they wait for one, as long as
    /// their transactions last.
    pub(super) fn await_connection(&mut self, cx: &Scope, flow: Flow) {
        for sent in self.exchanges.all_sent().filter(|it| it.goes_along(flow) && !it.client.is_final()) {
            if self.legs.get(sent.side).is_some_and(|leg| leg.binding.is_some()) {
                sent.again_at.get_or_insert(cx.now() + RECONNECT);
            }
        }
    }

    /// Sends again what waits for a connection, in the order of CSeq.
    pub fn reconnect(&mut self, cx: &mut Scope) {
        let mut waiting: Vec<_> = self.exchanges.all_sent().filter(|sent| sent.again_at.is_some()).collect();
        waiting.sort_by_key(|sent| sent.cseq);
        for sent in waiting {
            if sent.again_at.take_if(|at| *at <= cx.now()).is_some() && !sent.client.is_final() {
                sent.flow = self.legs.get(sent.side).map_or(sent.flow, |leg| leg.flow);
                cx.send(sent.flow, sent.bytes.clone());
            }
        }
    }

    fn move_to(&mut self, cx: &mut Scope, media: &mut Media, side: Side, flow: Flow) {
        let before = self.legs.get_mut(side).map(|leg| std::mem::replace(&mut leg.flow, flow).remote);
        let Some(before) = before.filter(|before| *before != flow.remote) else { return };
        // Requests that are still being retransmitted move to the new flow too.
        self.exchanges
            .all_sent()
            .filter(|it| it.side == side && it.flow.remote == before)
            .for_each(|it| it.flow = flow);
        if cx.is_active() && cx.context().bindings.records_moves() {
            cx.lazy(Change::Moved(side, flow.remote));
        }
        if before.ip() != flow.remote.ip() && cx.is_answered() {
            self.relay_answered(cx, media);
        }
    }
}

/// The id and the source address of the binding of a leg's peer, if the peer is reachable only there. `is_lost`: the leg's
/// connection is gone, and the peer may have registered over another.
fn binding(identity: &Identity, leg: &Leg, is_lost: bool) -> Option<(u32, SocketAddr)> {
    let Party::Trunk { name, account: Some(account) } = identity.party_of(leg.side())? else { return None };
    let all = identity.context().bindings.all_of(name, *account);
    let usable = || {
        let usable = all.iter().filter(|(_, it)| it.is_source && it.transport == leg.flow.transport);
        usable.filter_map(|(id, it)| Some((*id, SocketAddr::new(it.host.ip()?, it.port?), it)))
    };
    let mut similar = usable().filter(|(_, remote, it)| is_lost && is_same_device(leg, it, *remote));
    let found = usable()
        .find(|(id, ..)| leg.binding == Some(*id))
        .or_else(|| usable().find(|(_, remote, _)| *remote == leg.flow.remote))
        .or_else(|| similar.next().filter(|_| similar.next().is_none()));
    found.map(|(id, remote, _)| (id, remote))
}

/// Whether a registration is that of a leg's peer. Several devices may use one account.
fn is_same_device(leg: &Leg, binding: &Registered, remote: SocketAddr) -> bool {
    let (registered, target) =
        (Uri::parse(binding.uri.as_bytes()), Uri::parse(leg.dialog.state().remote_target.as_bytes()));
    let (Ok(registered), Ok(target)) = (registered, target) else { return false };
    registered.host == target.host && (remote.ip() == leg.flow.remote.ip() || registered.user == target.user)
}
