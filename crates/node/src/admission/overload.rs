//! Rejects new calls that this node can't take, before they cost anything: it is overloaded, is stopping, or has no
//! majority.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use call::reject::LocalResponse;
use call::{InviteKey, route};
use machine::Instant;
use trunk::Name;

use crate::admission::floods::Floods;
use crate::admission::gate::{Gate, Load};
use crate::admission::recent_invites::RecentInvites;
use crate::admission::refusals;
use crate::admission::relay_room::{Calls, RelayRoom, ScaledFrom};
use crate::admission::responder::Responder;
use crate::calls::dispatcher::Dispatcher;
use crate::observe::metrics::Drop;
use crate::observe::refused_sources::Rule;
use crate::observe::shed_reason::ShedReason;
use crate::sip::incoming::Incoming;
use crate::sip::sending::transport_layer::TransportLayer;
use crate::site::Site;
use crate::{Spread, lock};

/// Decides whether there is capacity for a call, and rejects it otherwise.
pub(crate) struct Overload {
    site: Arc<Site>,
    calls: Arc<Dispatcher>,
    transport: Arc<TransportLayer>,
    responder: Arc<Responder>,
    gate: Mutex<Gate>,
    relay_room: Mutex<RelayRoom>,
    floods: Mutex<Floods>,
    /// A late retransmission of these is rejected too, even if the node has recovered: its caller has failed over.
    refused: Mutex<RecentInvites>,
}

impl Overload {
    /// Creates it with no rejections recorded.
    pub(crate) fn new(
        site: Arc<Site>,
        calls: Arc<Dispatcher>,
        transport: Arc<TransportLayer>,
        responder: Arc<Responder>,
    ) -> Overload {
        let gate = Mutex::new(Gate::new(site.config.overload));
        let mut networks = site.config.home_networks.values();
        let scaled_from = if networks.any(|network| network.spread != Spread::Off) {
            ScaledFrom::SPREAD
        } else {
            ScaledFrom::ALONE
        };
        let relay_room = Mutex::new(RelayRoom::new(
            site.config.overload.relay_percent,
            scaled_from,
        ));
        Overload {
            site,
            calls,
            transport,
            responder,
            gate,
            relay_room,
            floods: Mutex::default(),
            refused: Mutex::default(),
        }
    }

    /// A batch was received; `full` if more may be waiting.
    pub(crate) fn batch(&self, full: bool) {
        lock(&self.gate).batch(self.site.now(), full);
    }

    /// A task that was to run at `due` runs now.
    pub(crate) fn tick(&self, due: Instant) {
        lock(&self.gate).tick(self.site.now(), due);
    }

    /// Reads the load of the relay.
    pub(crate) fn measure_relay(&self) {
        let usage = self.site.world.relay.usage();
        let (live, unanswered) = self.calls.load();
        lock(&self.relay_room).measure(self.site.now(), usage, Calls { live, unanswered });
    }

    /// Whether to shed a REGISTER now. It costs the relay nothing, and a PBX that loses its binding can't be called.
    pub(crate) fn sheds_registers(&self) -> bool {
        self.shed_reason()
            .is_some_and(|reason| reason != ShedReason::Media)
    }

    /// The reason to shed a new call now, if any.
    pub(crate) fn shed_reason(&self) -> Option<ShedReason> {
        let readiness = &self.site.readiness;
        let lacking = self.site.metrics.system.out();
        if lacking.is_some() {
            return lacking;
        }
        if !readiness.takes_calls() {
            let only_disk = readiness.is_active() && !readiness.is_drained();
            return Some(if only_disk {
                ShedReason::Disk
            } else {
                ShedReason::Stopping
            });
        }
        self.load_reason()
    }

    /// The same for a call that a live one begins. A drain lets live calls continue, and so it lets them be transferred.
    pub(crate) fn linked_shed_reason(&self) -> Option<ShedReason> {
        match self.shed_reason() {
            Some(ShedReason::Stopping) if self.site.readiness.takes_linked_calls() => {
                self.load_reason()
            }
            reason => reason,
        }
    }

    /// The further calls that the node would admit now, whatever ports its homes have.
    pub(crate) fn room(&self) -> usize {
        if !self.site.is_ready() || self.shed_reason().is_some() {
            return 0;
        }
        let (calls, _) = self.calls.load();
        let by_relay = lock(&self.relay_room).calls_max().unwrap_or(usize::MAX);
        let calls_max = self.site.config.overload.calls.min(by_relay);
        calls_max.saturating_sub(calls)
    }

    fn load_reason(&self) -> Option<ShedReason> {
        let load = self.load();
        if let Some(reason) = lock(&self.gate).shed_reason(self.site.now(), load) {
            return Some(reason);
        }
        // It comes last, because it must not hide a reason that sheds more than calls.
        let calls_max = lock(&self.relay_room).calls_max()?;
        (load.calls >= calls_max).then_some(ShedReason::Media)
    }

    /// The reason to shed a new call for its tenant's flood, if any. `tenant` is only called under pressure.
    pub(crate) fn flooded_by<'a>(
        &self,
        tenant: impl FnOnce() -> Option<&'a Name>,
    ) -> Option<ShedReason> {
        let now = self.site.now();
        let load = self.load();
        let pressure = lock(&self.gate).pressure(now, load)?;
        lock(&self.floods).count(now, tenant()).then_some(pressure)
    }

    fn load(&self) -> Load {
        let backlog = self.site.cluster.cluster().shards().backlog();
        let (calls, in_setup) = self.calls.load();
        Load {
            backlog,
            calls,
            in_setup,
            lag: self.calls.lag(),
        }
    }

    /// Whether this INVITE was refused here before.
    pub(crate) fn has_refused(&self, key: &InviteKey) -> bool {
        lock(&self.refused).has(key)
    }

    /// Sends a stateless 503.
    pub(crate) fn refuse(&self, incoming: &Incoming<'_>, why: ShedReason) {
        self.site.metrics.shed(why);
        tracing::debug!(?why, "a new call is refused");
        refusals::note(&self.site, incoming, Rule::Shed, why.label());
        let bytes = self.answer(incoming, why.exhausted_resource());
        self.note(incoming);
        self.responder.refuse(incoming, 503, bytes);
    }

    /// Sends a call to another home, by a 503 (RFC 3263 §4.3). With Retry-After, a peer would send this address no
    /// request at all, not even an emergency call, and would still avoid it after its move (RFC 3261 §21.5.4).
    pub(crate) fn divert(&self, incoming: &Incoming<'_>) {
        let why = ShedReason::Stopping;
        self.site.metrics.shed(why);
        refusals::note(&self.site, incoming, Rule::Shed, why.label());
        let answer = LocalResponse::new(503, "this address is about to move; use another one");
        self.responder.refuse_with(incoming, &answer);
    }

    /// Sends 503 to a new call while there is no majority, from the node's own address or a kept one. It commits to
    /// nothing, so it needs no lease. At other addresses nothing is sent.
    pub(crate) fn refuse_unleased(&self, incoming: &Incoming<'_>) {
        let Some(flow) = self.responder.response_flow(incoming) else {
            return;
        };
        if !self.transport.answers_unleased(flow.local) || !self.site.readiness.has_started() {
            return self.site.metrics.dropped(Drop::Ignored);
        }
        let why = if self.site.readiness.removal_reason().is_some() {
            ShedReason::Stopping
        } else {
            ShedReason::NoQuorum
        };
        self.site.metrics.shed(why);
        refusals::note(&self.site, incoming, Rule::Shed, why.label());
        self.site.metrics.refused(503);
        let bytes = self.answer(incoming, None);
        self.note(incoming);
        self.transport.send_unleased(flow, bytes);
    }

    /// Builds a 503, with a reason if the cause is not mere load.
    fn answer(&self, incoming: &Incoming<'_>, exhausted: Option<&'static str>) -> Bytes {
        match self.site.readiness.removal_reason().or(exhausted) {
            Some(text) => self.responder.lacking(incoming, text),
            None => self.responder.overloaded(incoming),
        }
    }

    /// Records the rejection, so that a retransmission gets the same response.
    fn note(&self, incoming: &Incoming<'_>) {
        if let Some(key) = route::invite_key(&incoming.context.secret, &incoming.message) {
            lock(&self.refused).insert(self.site.now(), self.site.config.times.give_up(), key);
        }
    }
}
