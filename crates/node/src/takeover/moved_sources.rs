//! Notifies the calls of this node when another home, through which one of their legs passes, changes hands or is lost.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use call::{CallId, CallRecord, Connection, Epoch, HomeId, Input, NodeId, Phase, Side};
use cluster::{HomeKind, State};
use machine::museum::planted;
use trunk::{Target, Transport};

use crate::calls::actor::call::Msg;
use crate::routing::switch::Switch;
use crate::site::networks::SipSocket;

/// Finds the homes that have moved, and notifies the calls.
#[derive(Default)]
pub(crate) struct MovedSources {
    /// The epoch and holder of each home at the last check.
    homes: BTreeMap<HomeId, (Epoch, Option<NodeId>)>,
    /// The legs that are still to be notified.
    pending: VecDeque<(CallId, Side)>,
}

/// A home whose holder has gone.
struct MovedHome {
    id: HomeId,
    kind: HomeKind,
    is_lost: bool,
    sockets: Arc<[SipSocket]>,
}

impl MovedSources {
    /// Compares the homes with those of the last check, and notifies the next legs.
    pub(crate) fn check(&mut self, switch: &Switch) {
        self.find_legs(switch);
        let count = self.pending.len().min(LEGS_MAX);
        for (call, side) in self.pending.drain(..count) {
            switch
                .calls
                .send(call, Msg::Input(Input::SourceMoved(side)));
        }
    }

    fn find_legs(&mut self, switch: &Switch) {
        let cluster = &switch.site.cluster;
        let moved = cluster.read(|state| self.update(state, switch));
        if moved.is_empty() {
            return;
        }
        if planted("moved-source-unnoticed") {
            return;
        }
        for home in switch.homes.all() {
            // A spread call that has ended may still owe its caller a final response through the entry.
            let closing = cluster.closing().of_home(home.id);
            let ended = closing.iter().map(|row| row.record.clone());
            let ended = ended.filter(|record| record.admit.carried_in.is_some());
            for record in cluster.records(home.id).into_iter().chain(ended) {
                for side in Side::BOTH {
                    if cluster.read(|state| {
                        moved
                            .iter()
                            .any(|moved| moved.concerns(state, &record, side))
                    }) {
                        self.pending.push_back((record.id, side));
                    }
                }
            }
        }
    }

    fn update(&mut self, state: &State, switch: &Switch) -> Vec<MovedHome> {
        let mut moved = Vec::new();
        for (id, home) in state.homes() {
            let present = (home.epoch, home.holder);
            if let Some(before @ (_, Some(_))) = self.homes.insert(id, present)
                && before != present
            {
                moved.push(MovedHome {
                    id,
                    kind: home.kind.clone(),
                    is_lost: home.holder.is_none(),
                    sockets: switch.forwarding.sockets.of_home(id, &home.kind),
                });
            }
        }
        moved
    }
}

impl MovedHome {
    fn concerns(&self, state: &State, record: &CallRecord, side: Side) -> bool {
        // The calls of the home itself are restored, and check their peers then.
        let is_entry = self.has_socket(record.admit.ingress.local);
        if record.home == self.id || (is_entry && record.admit.carried_in.is_none()) {
            return false;
        }
        match &record.phase {
            Phase::Answered { confirm, .. } if !confirm.leg(side).flow.is_of_application() => {
                let flow = confirm.leg(side).flow;
                let is_registered = flow.connection == Connection::Inbound;
                // A datagram needs nothing but the address.
                (self.has_socket(flow.local) && (flow.is_reliable() || self.is_lost))
                    || self.had_connection(state, flow.transport, flow.remote, is_registered)
            }
            // Both legs of a spread call ring through its entry.
            _ if is_entry => true,
            _ if side == Side::Ingress => record
                .retry_flow
                .as_ref()
                .is_some_and(|flow| self.has_socket(flow.local)),
            _ => record
                .target()
                .is_some_and(|target| self.calls(state, record, target)),
        }
    }

    /// Whether the INVITE to a target has left from it.
    fn calls(&self, state: &State, record: &CallRecord, target: &Target) -> bool {
        if target.from_former_source.is_some() {
            return matches!(self.kind, HomeKind::Fixed { of } if Some(of) == record.admit.placed_by);
        }
        if let Some(local) = target
            .registered
            .as_ref()
            .and_then(|registered| registered.local)
        {
            return self.has_socket(local);
        }
        let remote = target.host.ip().zip(target.port);
        remote.is_some_and(|remote| {
            self.had_connection(state, target.transport, remote.into(), target.is_account())
        })
    }

    fn has_socket(&self, local: SocketAddr) -> bool {
        self.sockets.iter().any(|socket| socket.shared() == local)
    }

    /// Whether a peer may have registered there, over a connection that alone reaches it.
    fn had_connection(
        &self,
        state: &State,
        transport: Transport,
        remote: SocketAddr,
        was_registered: bool,
    ) -> bool {
        match state.binding_connected_from(transport, remote) {
            Some(binding) => binding.place.home == self.id,
            // It has registered again since, so the home of its former connection is unknown. A needless check costs one request.
            None => was_registered && transport != Transport::Udp,
        }
    }
}

/// The legs that one check notifies. Each may probe its peer, and the probes of all nodes' spread calls pass one thread.
const LEGS_MAX: usize = 64;
