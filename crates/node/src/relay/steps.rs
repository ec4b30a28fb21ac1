//! The steps by which a relay drives a session, with the rules of the lease. They use no socket and no thread, so the
//! simulation's relay runs them too.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::{RelayEntry, RelayId, RelaySide};
use machine::Instant;
use media::{Component, RelaySession, Transmit, Verdict};

use super::kernel::SIDES;
use super::{Relayed, Shared, lock};

/// A session shared by the control side and a thread; `None` once its entry is removed.
pub type SharedSession = Arc<Mutex<Option<Relayed>>>;

/// The context of one step of one stream.
#[derive(Clone, Copy)]
pub struct Step<'a> {
    /// The time on the node's clock.
    pub now: Instant,
    /// The relay's state.
    pub shared: &'a Shared,
    /// The stream.
    pub id: RelayId,
    /// The address of the sockets towards the caller.
    pub ingress: IpAddr,
    /// The address of the sockets towards the callee.
    pub egress: IpAddr,
}

impl Step<'_> {
    /// Creates the session of a new entry.
    pub fn begin(&self, entry: RelayEntry) -> SharedSession {
        let mut session = RelaySession::new(self.now, self.id, entry);
        self.inherit_streams(&mut session);
        let session = if self.shared.sound.is_some() {
            session.with_capture()
        } else {
            session
        };
        Arc::new(Mutex::new(Some(Relayed::new(session))))
    }

    /// Applies a changed entry.
    pub fn update(&self, session: &mut Relayed, entry: RelayEntry) {
        session.withdraw_all(self.shared);
        session.update(self.now, entry);
        // A side may have moved to another interface.
        self.inherit_streams(session);
    }

    fn inherit_streams(&self, session: &mut RelaySession) {
        let mut free_ports = self.shared.free_ports();
        for side in SIDES {
            if let Some(streams) = free_ports.take(session.local(side)) {
                session.inherit(self.now, side, streams);
            }
        }
    }

    /// Applies a command of the call.
    pub fn change(&self, session: &mut Relayed, change: impl FnOnce(&mut RelaySession, Instant)) {
        session.withdraw_all(self.shared);
        change(session, self.now);
        self.deliver(session);
    }

    /// Ends a session with its files and streams.
    pub fn end(&self, session: &SharedSession) -> Option<Relayed> {
        let mut session = lock(session).take()?;
        session.withdraw_all(self.shared);
        for side in SIDES {
            let streams = session.take_streams(self.now, side);
            self.shared
                .free_ports()
                .put(self.now, session.local(side), streams);
        }
        if session.is_processed() {
            session.detach_all(self.now);
            self.deliver(&mut session);
            self.shared.consumers.close(self.id, 0..=u16::MAX);
        }
        Some(session)
    }

    /// Handles the packet in `buffer`, and returns how it is forwarded. [`Step::flush`] must follow once it is sent.
    #[inline]
    pub fn receive(
        &self,
        session: &mut Relayed,
        side: RelaySide,
        component: Component,
        from: SocketAddr,
        buffer: &mut [u8],
        length: usize,
    ) -> Option<Transmit> {
        let has_rules = session.has_rules();
        if has_rules && component == Component::Rtp && session.knows(side, from.ip()) {
            session.withdraw_for_packet(self.shared, self.now, side, from);
        }
        let verdict = session.received(self.now, side, component, from, buffer, length);
        if has_rules {
            session.withdraw_outdated(self.shared);
        }
        session.report_events(self.shared);
        if let Some(sound) = &self.shared.sound
            && let Some(copy) = session.poll_captured()
        {
            sound.keep(from, &copy);
        }
        let Verdict::Forward { to, length } = verdict else {
            return None;
        };
        let side = side.other();
        self.may_forward(session, self.ip(side))
            .then_some(Transmit {
                side,
                fork_port: None,
                component,
                to,
                length,
            })
    }

    /// Sends what a session's processor has generated, and hands over what it has for files and streams.
    #[inline]
    pub fn flush(
        &self,
        session: &mut Relayed,
        buffer: &mut [u8],
        mut send: impl FnMut(Transmit, &[u8]),
    ) {
        if !session.is_processed() {
            return;
        }
        while let Some(transmit) = session.poll_transmit(self.now, buffer) {
            let local = transmit
                .fork_port
                .map_or(self.ip(transmit.side), |port| port.ip());
            if self.may_forward(session, local)
                && let Some(packet) = buffer.get(..transmit.length)
            {
                send(transmit, packet);
            }
        }
        self.deliver(session);
    }

    /// Sends the packets of the player and the processor that are due. True if this is needed again after [`PLAYBACK_INTERVAL`].
    pub fn play(
        &self,
        session: &mut Relayed,
        buffer: &mut [u8],
        mut send: impl FnMut(Transmit, &[u8]),
    ) -> bool {
        let listener = session.playback_side();
        if let Some(side) = listener {
            let may_play = session.is_unleased() || self.shared.may_play(self.now, self.ip(side));
            // A processor sends whatever the player gives it.
            if may_play || !session.is_processed() {
                while let Some((to, length)) = session.poll_playback(self.now, buffer) {
                    if may_play && let Some(packet) = buffer.get(..length) {
                        send(
                            Transmit {
                                side,
                                fork_port: None,
                                component: Component::Rtp,
                                to,
                                length,
                            },
                            packet,
                        );
                    }
                }
            }
        }
        if session.is_processed() {
            session.tick(self.now);
            self.flush(session, buffer, send);
        }
        session.report_events(self.shared);
        listener.is_some() || session.is_processed()
    }

    fn deliver(&self, session: &mut RelaySession) {
        let lacks_lease = !self.may_forward(session, self.ingress);
        self.shared.consumers.deliver(self.id, session, lacks_lease);
    }

    fn may_forward(&self, session: &RelaySession, local: IpAddr) -> bool {
        session.is_unleased() || !self.shared.lacks_lease(self.now, local)
    }

    const fn ip(&self, side: RelaySide) -> IpAddr {
        match side {
            RelaySide::Ingress => self.ingress,
            RelaySide::Egress => self.egress,
        }
    }
}

/// The time of the playback round after one that was due at `due`. The rate is fixed, unless the thread was stalled.
pub fn next_playback(now: Instant, due: Instant) -> Instant {
    let next = due + PLAYBACK_INTERVAL;
    if (now..now + PLAYBACK_INTERVAL).contains(&next) {
        next
    } else {
        now + PLAYBACK_INTERVAL
    }
}

/// The interval between calls of [`Relayed::sweep`].
pub const SWEEP: Duration = Duration::from_millis(250);
/// The interval between playback packets.
pub const PLAYBACK_INTERVAL: Duration = Duration::from_millis(20);
/// A larger datagram is no RTP of ours.
pub const PACKET_MAX: usize = 8 * 1024;
