//! Decides whether a call's media goes through the relay, and how many streams it has.

use record::{Flow, Ports, Side};
use sip::Message;
use trunk::settings::{Media, MediaMode, Reinvite};
use trunk::{Party, Plan, Resources};

use crate::base::call_context::CallContext;
use crate::base::io::{Arrival, RelayChange};
use crate::base::profile::CallProfile;
use crate::media::security::{check_late_offer, refused, srtp_policy};
use crate::wire::context::{Context, settings};
use crate::wire::description::description;
use crate::wire::ports::STREAMS_MAX;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;
use crate::wire::sdp_lines::{c_address, media_line_count};

impl super::Media {
    /// Whether media is direct, and one of its ends has been replaced by a transfer.
    pub(super) fn is_spliced(&self, profile: &CallProfile) -> bool {
        self.ports.is_none() && has_added_leg(profile)
    }

    /// Whether media is direct, and the relay could take over the session of the side that remains in a transfer.
    pub fn may_anchor(&self, profile: &CallProfile, remaining: Side) -> bool {
        let context = profile.context();
        if self.is_anchored() || !context.features().anchors_on_demand {
            return false;
        }
        let theirs = self.theirs(remaining);
        let Ok(session) = sdp::Session::parse(&theirs) else {
            return false;
        };
        self.forbidden_streams(profile, remaining, &session).is_ok()
            && c_address(&theirs).is_none_or(|address| context.can_relay(address))
            && !Side::BOTH
                .into_iter()
                .any(|side| profile.is_outside_region(side, true))
    }

    /// Asks for ports for the streams of the remaining side and of a new leg's offer.
    pub fn request_ports(&self, cx: &mut CallContext, remaining: Side, offer: &[u8]) {
        let streams = media_line_count(offer).max(media_line_count(&self.ours(remaining)));
        // An actor that has failed at this point may have left ports that are in no record.
        cx.relay(RelayChange::Remove);
        let ranges = cx.ranges();
        cx.relay(RelayChange::Add(streams.clamp(1, STREAMS_MAX), ranges));
    }

    /// Anchors direct media. `flow` is that of the remaining side.
    pub fn anchor_at(&mut self, profile: &CallProfile, ports: Ports, remaining: Side, flow: Flow) {
        self.ports = Some(ports);
        let theirs = self.theirs(remaining);
        self.choose_interface(profile, remaining, flow, &theirs);
    }

    /// Gives back the requested ports, which no peer has been sent.
    pub fn stay_direct(&mut self, cx: &mut CallContext) {
        self.ports = None;
        cx.relay(RelayChange::Remove);
    }

    /// Rebuilds our SDP for a side that still sends directly to a party which has left. Gives whether it did.
    pub fn move_to_relay(&mut self, profile: &CallProfile, side: Side) -> bool {
        if !self.was_direct(profile, side) || self.is_described(profile, side) {
            return false;
        }
        self.redescribe(profile, side);
        self.is_described(profile, side)
    }

    /// Whether a side's session began before a transfer anchored the call. It then has the `o=` line of a peer.
    pub(super) fn was_direct(&self, profile: &CallProfile, side: Side) -> bool {
        has_added_leg(profile) && self.is_anchored() && self.has_foreign_origin(profile.id(), side)
    }
}

fn has_added_leg(profile: &CallProfile) -> bool {
    Side::BOTH.iter().any(|side| profile.added(*side).is_some())
}

/// The number of `m=` lines of an offer that get ports; 0 for direct media.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StreamCount {
    /// Up to the last stream that the relay can carry.
    pub all: usize,
    /// Up to the first such audio stream, or else the first of any kind.
    pub essential: usize,
}

/// The streams that the relay must carry.
pub(crate) fn streams(
    message: &Message<'_>,
    arrival: &Arrival,
    plan: &Plan,
    context: &Context,
) -> Result<StreamCount, LocalResponse> {
    let resources = &*context.resources;
    // The relay ends the SRTP of an internal leg, and finds a callee that is behind NAT.
    let is_internal = arrival.flow.is_internal();
    let is_ipv4 = arrival.flow.remote.ip().to_canonical().is_ipv4();
    let mixes_families = plan
        .targets
        .iter()
        .filter_map(|target| target.host.ip())
        .any(|ip| ip.is_ipv4() != is_ipv4);
    if !is_internal && !mixes_families && !is_anchored(&arrival.party, plan, resources) {
        // Direct media: the far end parses the SDP.
        return Ok(StreamCount {
            all: 0,
            essential: 0,
        });
    }
    let can_secure = arrival.secures && arrival.flow.is_confidential();
    let party = settings(resources, &arrival.party);
    let Some(body) = description(message) else {
        let limits = if plan.emergency { None } else { party };
        check_late_offer(limits, can_secure)?;
        // One stream is what the callee will most likely offer (RFC 3264).
        return Ok(StreamCount {
            all: 1,
            essential: 1,
        });
    };
    let session =
        sdp::Session::parse(body).map_err(|error| reject::malformed(format!("SDP: {error}")))?;

    // A peer may still be reached by latching to the source of its signalling.
    if !context.can_relay(arrival.flow.remote.ip())
        && let Some(offered) = c_address(body).filter(|address| !context.can_relay(*address))
    {
        let family = if offered.is_ipv4() { "IPv4" } else { "IPv6" };
        return Err(reject::media(format!(
            "media.address: this node has no {family} address for media"
        )));
    }
    let srtp_policy = if is_internal {
        trunk::settings::Srtp::Optional
    } else {
        srtp_policy(party, can_secure)
    };
    let refused = refused(
        &session,
        srtp_policy,
        can_secure,
        plan.emergency,
        context.features(),
    )?;
    let is_carried = |index: &usize| {
        session
            .media()
            .get(*index)
            .is_some_and(sdp::Media::is_active)
    };
    let carried = || {
        (0..session.media().len()).filter(|index| is_carried(index) && !refused.contains(*index))
    };
    let is_audio = |index: &usize| {
        session
            .media()
            .get(*index)
            .is_some_and(|media| media.kind() == sdp::MediaKind::Audio)
    };
    let count = |last: Option<usize>| last.map_or(1, |last| last + 1).min(STREAMS_MAX);
    let essential = carried().find(is_audio).or_else(|| carried().next());
    Ok(StreamCount {
        all: count(carried().next_back()),
        essential: count(essential),
    })
}

/// Whether media goes through the relay: true if any trunk of the call anchors it. A gateway's setting applies only to
/// calls without a trunk.
fn is_anchored(party: &Party, plan: &Plan, resources: &Resources) -> bool {
    let needs_relay = |target: &trunk::Target| match target.group() {
        // It is not known yet whose settings and address family will apply.
        Some(group) => resources.has_members_beyond(group, target.party.name()),
        // The audio of a flow or a bot comes from the relay.
        None => target.is_application(),
    };
    if plan.targets.iter().any(needs_relay) {
        return true;
    }
    let parties = || std::iter::once(party).chain(plan.targets.iter().map(|target| &target.party));
    if parties()
        .any(|party| settings(resources, party).is_some_and(|settings| settings.recording.is_on()))
    {
        return true;
    }
    let mut delivering = plan
        .targets
        .iter()
        .filter_map(|target| resources.trunks.get(target.delivered_by.as_ref()?));
    if delivering.any(|trunk| trunk.recording.is_on()) {
        return true;
    }
    // A required recording covers the calls that a number forwards.
    let called = resources
        .number(&plan.called)
        .and_then(|number| resources.trunk_of(number));
    let mut forwarders = plan
        .targets
        .iter()
        .flat_map(|target| target.recording_forwarders(resources));
    if called.is_some_and(|trunk| trunk.recording.is_required()) || forwarders.next().is_some() {
        return true;
    }
    let anchors = |party: &Party| {
        // Without the relay, a far side that moves its media would need a re-INVITE.
        let stays = |media: &Media| party.trunk().is_some() && media.reinvite == Reinvite::Failover;
        settings(resources, party).is_some_and(|settings| {
            settings.media.mode == MediaMode::Anchored || stays(&settings.media)
        })
    };
    let mut trunks = parties().filter(|party| party.trunk().is_some()).peekable();
    match trunks.peek() {
        Some(_) => trunks.any(anchors),
        None => parties().any(anchors),
    }
}
