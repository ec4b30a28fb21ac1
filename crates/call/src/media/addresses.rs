//! The address and ports of each side's media: at an interface of the home, or at the node's own address.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use machine::Instant;
use record::{Flow, Side};
use sdp::Anchor;

use crate::base::call_context::CallContext;
use crate::base::io::RelayChange;
use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::wire::interface::MediaInterface;
use crate::wire::sdp_lines::c_address;

/// A side's ports at the node's own address. They are in no record: a successor gives the peer the home's again.
#[derive(Clone, Debug, Default)]
pub(super) struct Fallback {
    ports: Vec<u16>,
    interface: MediaInterface,
    /// Whether the relay and new SDP have them.
    is_in_use: bool,
    /// Until when they are in use although the peer has not accepted them.
    trial: Option<Instant>,
}

/// The RTP port that sends a track to a recorder.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ForkPort {
    /// The side that has its number.
    pub side: Side,
    pub bound: SocketAddr,
    pub advertised: SocketAddr,
}

impl Media {
    fn fallback(&self, side: Side) -> Option<&Fallback> {
        self.legs.of(side).fallback.as_deref()
    }

    fn fallback_mut(&mut self, side: Side) -> Option<&mut Fallback> {
        self.legs.of_mut(side).fallback.as_deref_mut()
    }

    /// The address that a side's RTP sockets are bound to, and the one in its SDP.
    pub fn addresses(&self, profile: &CallProfile, side: Side) -> (IpAddr, IpAddr) {
        match self
            .fallback(side)
            .filter(|fallback| fallback.is_in_use)
            .zip(profile.context().fallback.as_ref())
        {
            Some((fallback, own)) => own.media_addresses(fallback.interface),
            None => profile
                .context()
                .media_addresses(self.legs.of(side).interface),
        }
    }

    /// The address and ports that a side's peer is sent, if media is anchored.
    pub(super) fn anchor(&self, profile: &CallProfile, side: Side) -> Option<Anchor<'_>> {
        let own = self.ports.as_ref()?.of(side);
        let ports = self
            .fallback(side)
            .filter(|fallback| fallback.is_in_use)
            .map_or(own, |fallback| &fallback.ports);
        Some(Anchor {
            address: self.addresses(profile, side).1,
            ports,
        })
    }

    /// The port that sends a track of a stream to a recorder along `flow`: that of a side on the recorder's interface,
    /// preferably the track's own.
    pub fn fork_port(
        &self,
        profile: &CallProfile,
        (track, stream): (Side, u8),
        flow: Flow,
    ) -> ForkPort {
        let context = profile.context();
        let at_home = context.media_addresses(context.media_interface(flow, None));
        let at_node = context
            .fallback
            .as_ref()
            .map(|own| own.media_addresses(own.media_interface(flow, None)));
        let fork_port = |side: Side, (bound, advertised): (IpAddr, IpAddr), ports: &[u16]| {
            let port = ports.get(usize::from(stream)).copied().unwrap_or(0);
            ForkPort {
                side,
                bound: SocketAddr::new(bound, port),
                advertised: SocketAddr::new(advertised, port),
            }
        };
        for addresses in std::iter::once(at_home).chain(at_node) {
            for side in [track, track.other()] {
                if self.addresses(profile, side).0 == addresses.0
                    && let Some(anchor) = self.anchor(profile, side)
                {
                    return fork_port(side, addresses, anchor.ports);
                }
            }
        }
        // A call holds its port numbers on all interfaces of its home, so a successor has these too.
        match &self.ports {
            Some(ports) => fork_port(track, at_home, ports.of(track)),
            None => fork_port(track, at_home, &[]),
        }
    }

    /// Chooses the interface for a leg that comes to the relay, by its flow and its SDP.
    pub(super) fn choose_interface(
        &mut self,
        profile: &CallProfile,
        side: Side,
        flow: Flow,
        theirs: &[u8],
    ) {
        self.legs.of_mut(side).interface =
            profile.context().media_interface(flow, c_address(theirs));
        self.legs.of_mut(side).fallback = None;
    }

    /// Chooses the interface for an attempt along `flow`, at the node's own address if the callee admits no virtual IP.
    pub(super) fn choose_callee_interface(&mut self, profile: &CallProfile, flow: Flow) {
        self.legs.egress.interface = profile.context().media_interface(flow, None);
        if let Some(fallback) = self.fallback_mut(Side::Egress)
            && let Some(own) = &profile.context().fallback
        {
            fallback.interface = own.media_interface(flow, None);
            fallback.is_in_use = profile.avoids_virtual_ip();
        }
    }

    /// An offer is answered in its own address family (RFC 6157 §4.1).
    pub(super) fn follow_family(&mut self, profile: &CallProfile, side: Side, offer: &[u8]) {
        let context = profile.context();
        if context.interfaces.len() > 1
            && let Some(offered) = c_address(offer).filter(|address| !address.is_unspecified())
        {
            self.legs.of_mut(side).interface =
                context.with_family(self.legs.of(side).interface, offered);
        }
    }

    /// Whether a side has its ports at the node's own address, or needs none. If not, they are requested.
    pub fn has_fallback(&self, cx: &mut CallContext, side: Side) -> bool {
        let Some(ports) = &self.ports else {
            return true;
        };
        if self.fallback(side).is_some() {
            return true;
        }
        cx.relay(RelayChange::Borrow(side, ports.of(side).len(), cx.ranges()));
        false
    }

    /// Requests ports for so many further streams, for the sides that have some at the node's own address.
    pub(super) fn extend_fallbacks(&self, cx: &mut CallContext, streams: usize) {
        for side in Side::BOTH
            .into_iter()
            .filter(|side| self.fallback(*side).is_some())
        {
            cx.relay(RelayChange::Borrow(side, streams, cx.ranges()));
        }
    }

    pub fn borrowed(&mut self, side: Side, ports: Vec<u16>) {
        self.legs
            .of_mut(side)
            .fallback
            .get_or_insert_default()
            .ports
            .extend(ports);
    }

    /// The offer that moves a side to the node's own address, sent along `flow`. The session stays as it is meanwhile.
    pub fn fallback_offer(
        &mut self,
        profile: &CallProfile,
        side: Side,
        flow: Flow,
    ) -> Option<Bytes> {
        if !self.is_anchored() {
            return Some(self.ours(side));
        }
        let own = profile.context().fallback.as_ref()?;
        let interface = own.media_interface(flow, c_address(&self.theirs(side)));
        let (before, _) = self.addresses(profile, side);
        if own.media_addresses(interface).0.is_ipv4() != before.is_ipv4() {
            return None;
        }
        let fallback = self.fallback_mut(side)?;
        fallback.interface = interface;
        fallback.is_in_use = true;
        let offer = self.moved(profile, side);
        self.fallback_mut(side)?.is_in_use = false;
        offer
    }

    /// Switches a side to the offered ports or back. With `trial`, its peer has until then to accept them.
    pub fn use_fallback(&mut self, side: Side, is_in_use: bool, trial: Option<Instant>) {
        if let Some(fallback) = self.fallback_mut(side) {
            fallback.is_in_use = is_in_use;
            fallback.trial = trial;
        }
    }

    pub fn fallback_trial(&self, side: Side) -> Option<Instant> {
        self.fallback(side)?.trial
    }
}
