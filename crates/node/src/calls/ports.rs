//! Allocates a call's RTP ports when it begins, or reclaims them when it is restored. Only pairs that can actually be
//! bound are used.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ::media::PortPair;
use call::Side;
use call::{Call, CallId, Ports, Ranges, TakePorts};
use env::{RelayEntry, RelayKind, SideConfig, Tap};
use machine::Instant;
use trunk::Name;

use crate::calls::actor::media::{MediaHandle, Msg, STREAMS_MAX, Session};
use crate::calls::{Calls, tenant_shares};
use crate::lock;
use crate::observe::metrics::add;
use crate::site::Site;
use crate::site::home::Home;
use crate::site::home_ports::{Pairs, WaitingCaller};

/// The number of attempts when another program holds a port.
const TRIES: usize = 16;

/// The port allocator of one call.
pub(crate) struct PortsOf<'a> {
    calls: &'a Arc<Calls>,
    home: &'a Home,
    call: CallId,
    now: Instant,
}

impl<'a> PortsOf<'a> {
    /// Allocates ports of this home for a call.
    pub(crate) fn new(
        calls: &'a Arc<Calls>,
        home: &'a Home,
        call: CallId,
        now: Instant,
    ) -> PortsOf<'a> {
        PortsOf {
            calls,
            home,
            call,
            now,
        }
    }

    /// Whether the call holds all these ports already, as after a failure of its actor.
    fn holds(&self, ports: &Ports) -> bool {
        let table = lock(&self.calls.table);
        let Some(live) = table.get(self.call) else {
            return false;
        };
        !live.ports.is_empty() && ports.pairs().all(|pair| live.ports.contains(&pair))
    }

    /// Releases the ports that a failed actor had drawn, and that have not reached the record.
    fn release_unrecorded(&self) {
        if self.calls.streams(self.call) > 0
            && let Some(media) = self.calls.release_media(self.call)
        {
            media.send(Msg::Remove(None));
        }
    }

    /// Binds the pairs and gives the call a media session over them; false if another program has one.
    fn open(&self, taken: Pairs, ports: &Ports) -> bool {
        let session = self.calls.common.sessions.allocate(self.call);
        if !bind(&self.calls.site, self.home, session, 0, ports) {
            // The pairs are quarantined before they are tried again.
            self.home.ports.release(self.now, &taken);
            return false;
        }
        debug_assert_eq!(self.calls.streams(self.call), 0, "old ports go first");
        self.calls.hold_ports(self.call, taken);
        self.calls.add_media(session);
        true
    }
}

/// Binds every pair before it is advertised in SDP. False if another program holds one. `first` is the number of
/// streams that the session already has.
fn bind(site: &Site, home: &Home, session: Session, first: u8, ports: &Ports) -> bool {
    let relay = &site.world.relay;
    let side = |port: u16| SideConfig {
        learned: None,
        local: SocketAddr::new(home.media, port),
        remote: None,
        latch: None,
        latch_networks: Vec::new(),
        sends: false,
        receives: false,
        keys: None,
    };
    for (index, (ingress, egress)) in
        (first..STREAMS_MAX).zip(ports.ingress.iter().zip(&ports.egress))
    {
        let entry = RelayEntry {
            kind: RelayKind::Rtp { clock_rate: 8_000 },
            ingress: side(*ingress),
            egress: side(*egress),
            unleased: false,
            resumed: None,
            silence: None,
            // No tap until the stream is negotiated.
            tap: Tap::default(),
            digits: None,
            audio: None,
        };
        if let Err(error) = relay.install(session.stream(index), entry) {
            add(&site.metrics.media_failed);
            tracing::debug!(%error, ingress, egress, "media ports can't be bound; trying others");
            for index in first..index {
                relay.remove(session.stream(index));
            }
            return false;
        }
    }
    true
}

/// Takes pairs for `streams` streams, the caller's side first. Each side uses its own range of the home's ports.
fn draw(home: &Home, now: Instant, streams: usize, ranges: Ranges) -> Option<(Pairs, Ports)> {
    // A range may have been configured since the home came here.
    for range in ranges.sides.into_iter().flatten() {
        home.ports.watch_range(range);
    }
    let taken = home
        .ports
        .take(now, streams, &within(home, ranges), ranges.is_emergency)?;
    let rtp = |pairs: &[PortPair]| pairs.iter().map(|pair| pair.rtp()).collect();
    assert_eq!(
        taken.len(),
        2 * streams,
        "each stream has a pair of ports on each side"
    );
    let (ingress, egress) = taken.split_at(streams);
    let ports = Ports {
        ingress: rtp(ingress),
        egress: rtp(egress),
    };
    Some((taken, ports))
}

/// The ports of a home that each side may use. A range outside the home's ports is ignored; `check` warns about it.
fn within(home: &Home, ranges: Ranges) -> [RangeInclusive<u16>; 2] {
    let all = &home.media_ports;
    ranges.sides.map(|range| match range {
        Some(range) if all.contains(&range.first) && all.contains(&range.last) => {
            range.first..=range.last
        }
        _ => all.clone(),
    })
}

/// Takes ports of the node's own home for one side of a call whose peer can't reach the call's floating home.
pub(crate) fn borrow(
    calls: &Calls,
    home: &Home,
    call: CallId,
    side: Side,
    streams: usize,
    ranges: Ranges,
) -> Option<Vec<u16>> {
    let own = calls
        .common
        .homes
        .get(home.context().status.own_home()?.home)?;
    let [ingress, egress] = within(&own, ranges);
    let mut table = lock(&calls.table);
    let live = table.get_mut(call)?;
    let range = match side {
        Side::Ingress => ingress,
        Side::Egress => egress,
    };
    let pairs = own
        .ports
        .take(calls.site.now(), streams, &[range], ranges.is_emergency)?;
    let ports = pairs.iter().map(|pair| pair.rtp()).collect();
    live.borrowed.push((own, pairs));
    Some(ports)
}

/// Takes and binds ports for streams that are added to a call.
pub(crate) fn more(
    calls: &Arc<Calls>,
    home: &Home,
    call: CallId,
    streams: usize,
    ranges: Ranges,
) -> Option<Ports> {
    let (session, _) = calls.media(call)?;
    let first = calls.streams(call);
    if !ranges.is_emergency
        && home.context().resources.has_shares()
        && tenant_shares::tenant_of(calls, call)
            .is_some_and(|tenant| home.ports.exceeds_share(&tenant, streams))
    {
        return None;
    }
    for _ in 0..TRIES {
        let now = calls.site.now();
        let (taken, ports) = draw(home, now, streams, ranges)?;
        if bind(&calls.site, home, session, first, &ports) {
            calls.hold_ports(call, taken);
            return Some(ports);
        }
        home.ports.release(now, &taken);
    }
    None
}

/// The sides of a new call whose ports have been in no SDP yet. Any stream that arrives there is another call's.
#[derive(Default)]
pub(crate) struct UnadvertisedSides([Option<Side>; 2]);

impl UnadvertisedSides {
    /// Both sides of a call that has just taken its ports.
    pub(crate) fn both(calls: &Calls, id: CallId) -> UnadvertisedSides {
        for side in Side::BOTH {
            set_advertised(calls, id, side, false);
        }
        UnadvertisedSides(Side::BOTH.map(Some))
    }

    /// Opens the sides for which the call has written SDP. It is due before each message.
    pub(crate) fn update(&mut self, calls: &Calls, id: CallId, call: &Call) {
        for side in &mut self.0 {
            if let Some(side) = side.take_if(|side| call.has_written_sdp(*side)) {
                set_advertised(calls, id, side, true);
            }
        }
    }
}

fn set_advertised(calls: &Calls, id: CallId, side: Side, is_advertised: bool) {
    let Some(session) = calls.session(id) else {
        return;
    };
    for index in 0..calls.streams(id) {
        calls
            .site
            .world
            .relay
            .set_advertised(session.stream(index), side.into(), is_advertised);
    }
}

/// Keeps a call's ports counted in its customer's share while the caller waits for a trunk.
pub(crate) fn track_waiting(
    calls: &Calls,
    home: &Home,
    call: CallId,
    trunk: Option<&Name>,
    counted: &mut Option<Box<WaitingCaller>>,
) {
    let Some(trunk) = trunk else {
        *counted = None;
        return;
    };
    let pairs = 2 * usize::from(calls.streams(call));
    if counted
        .as_ref()
        .is_none_or(|counted| !counted.is(trunk, pairs))
    {
        *counted = Some(Box::new(home.ports.count_waiting(
            trunk,
            &home.context().resources,
            pairs,
        )));
    }
}

impl TakePorts for PortsOf<'_> {
    fn take(&mut self, streams: usize, ranges: Ranges) -> Option<Ports> {
        self.release_unrecorded();
        for _ in 0..TRIES {
            let (taken, ports) = draw(self.home, self.now, streams, ranges)?;
            if self.open(taken, &ports) {
                return Some(ports);
            }
        }
        None
    }

    fn keep(&mut self, ports: &Ports) -> bool {
        if self.holds(ports) {
            // The failed actor may not have got as far as the record.
            for side in Side::BOTH {
                set_advertised(self.calls, self.call, side, true);
            }
            return true;
        }
        self.release_unrecorded();
        // A takeover has reserved them already, but a restart of the actor has not.
        self.home.ports.reserve(self.now, self.call, ports);
        match self.home.ports.take_reserved(self.call) {
            Some(pairs) => self.open(pairs, ports),
            None => false,
        }
    }

    fn exceeded_share(&self, tenant: &Name, streams: usize) -> Option<&'static str> {
        if self.home.ports.exceeds_share(tenant, streams) {
            return Some("media.ports");
        }
        tenant_shares::exceeded_share(self.calls, tenant)
    }

    fn count_for(&mut self, tenant: &Name) {
        tenant_shares::count_for(self.calls, self.call, tenant);
    }
}

impl Calls {
    /// The media session of a call, created on first use.
    pub(crate) fn media(self: &Arc<Calls>, id: CallId) -> Option<(Session, MediaHandle)> {
        if let Some(known) = lock(&self.table).get(id)?.media.clone() {
            return Some(known);
        }
        let session = self.common.sessions.allocate(id);
        Some((session, self.add_media(session)))
    }

    /// The media session of a call, if it has one.
    pub(crate) fn session(&self, id: CallId) -> Option<Session> {
        lock(&self.table)
            .get(id)?
            .media
            .as_ref()
            .map(|(session, _)| *session)
    }

    /// The address of a call's media session, if it has one.
    pub(crate) fn existing_media(&self, id: CallId) -> Option<MediaHandle> {
        let table = lock(&self.table);
        let (_, handle) = table.get(id)?.media.as_ref()?;
        Some(handle.clone())
    }

    /// Registers a media session.
    fn add_media(self: &Arc<Calls>, session: Session) -> MediaHandle {
        let handle = self.common.sessions.insert(session, self);
        if let Some(live) = lock(&self.table).get_mut(session.call) {
            live.media = Some((session, handle.clone()));
        }
        add(&self.site.metrics.media);
        handle
    }

    /// Releases a call's ports into quarantine. Returns its media session, which must still remove its streams.
    pub(crate) fn release_media(&self, id: CallId) -> Option<MediaHandle> {
        let (ports, home, media) = {
            let mut table = lock(&self.table);
            let live = table.get_mut(id)?;
            live.release_media_permits();
            (
                std::mem::take(&mut live.ports),
                live.home.clone(),
                live.media.take(),
            )
        };
        home.ports.release(self.site.now(), &ports);
        media.map(|(_, handle)| handle)
    }

    /// The number of streams for which a call holds ports: two pairs each.
    fn streams(&self, id: CallId) -> u8 {
        let pairs = lock(&self.table).get(id).map_or(0, |live| live.ports.len());
        u8::try_from(pairs / 2).unwrap_or(u8::MAX)
    }

    /// Adds ports to those that a call holds until it releases them or ends.
    fn hold_ports(&self, id: CallId, ports: Pairs) {
        if let Some(live) = lock(&self.table).get_mut(id) {
            debug_assert!(
                ports.iter().all(|pair| !live.ports.contains(pair)),
                "{id} holds a port twice"
            );
            if live.ports.is_empty() {
                live.ports = ports;
            } else {
                live.ports.extend(ports);
            }
            live.count_ports();
        }
    }
}
