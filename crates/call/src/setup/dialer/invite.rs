//! Finds the hosts of the current target (RFC 3263 §4), and sends the INVITE to the first that is usable.

use std::time::Duration;

use dialog::DialogState;
use env::AudioCodec;
use record::{CdrEvent, Flow, Side};
use sip::{Framing, OwnedMessage};
use smallvec::SmallVec;
use transaction::{InviteClient, Output as Tx};
use trunk::{Hop, Target, Transport};

use crate::base::call_context::CallContext;
use crate::base::io::Output;
use crate::base::outgoing::Outgoing;
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::invite::ClientInvite;
use crate::dialogs::attempt::new_invite;
use crate::media::Media;
use crate::media::transcoding::is_listed;
use crate::setup::dialer::host_failover::HostFailover;
use crate::setup::dialer::{Dialer, DialerEvent, member_contact, screening};
use crate::wire::context::settings;
use crate::wire::next_hop::{connection_to, current_address, ringing_hop};
use crate::wire::reject;

impl Dialer {
    pub(super) fn call_target(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        early_dialog: Option<&DialogState>,
    ) -> Option<DialerEvent> {
        let target = self.target_index().expect("an attempt is open");
        let admit = self.admit.clone();
        let chosen = &admit.plan.targets[usize::from(target)];
        if early_dialog.is_none() && screening::blocks_caller(cx.resources(), &self.admit, chosen) {
            return Some(self.refuse(reject::policy(&trunk::Reject::BlockedCaller)));
        }
        if let Some(url) = chosen.lookup() {
            return self.send_lookup(cx, url);
        }
        if chosen.group().is_some() {
            self.call_member(cx, &[]);
            return None;
        }
        if chosen.is_application() {
            return Some(DialerEvent::Flow);
        }
        // Targets from a redirect or an IVR flow were not checked at admission.
        if cx.context().keeps_regions
            && !self.admit.emergency
            && cx.is_outside_region(Side::Egress, media.is_anchored())
        {
            cx.note(CdrEvent::OutsideRegion);
            return Some(DialerEvent::Failed(503));
        }
        media.restart();
        if let Some(ring) = cx
            .settings(Side::Egress)
            .map(|settings| self.ring.unwrap_or(settings.timers.ring))
        {
            let ring = self
                .hunt
                .map_or(ring, |hunt| hunt.limit_ring(cx.now(), ring));
            self.current().ring_until = Some(cx.now() + ring);
        }
        let fixed = current_address(&*cx.context().registrations, chosen).map(|address| Hop {
            transport: chosen.transport,
            address,
        });
        // A ringing callee's name may resolve differently by now.
        if let Some(hop) = fixed.or_else(|| ringing_hop(cx.resources(), early_dialog?, chosen)) {
            return self.hosts_known(
                cx,
                media,
                SmallVec::from_elem(hop, 1),
                HostFailover::default(),
            );
        }
        if let Some(hops) = self.located.as_deref() {
            return self.hosts_known(cx, media, hops.into(), self.hosts);
        }
        let Some(wanted) = cx.resources().wanted(chosen) else {
            return Some(DialerEvent::Failed(503));
        };
        self.resolving += 1;
        cx.output(Output::Locate {
            wanted,
            draw: self.admit.seed.wrapping_add(u64::from(target)),
        });
        None
    }

    /// Handles a DNS result. Results for finished attempts are ignored.
    pub fn located(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        hops: Vec<Hop>,
    ) -> Option<DialerEvent> {
        self.resolving = self.resolving.saturating_sub(1);
        if self.resolving > 0 || !self.is_calling(cx) {
            return None;
        }
        self.located = Some(hops.as_slice().into());
        self.hosts_known(cx, media, hops.into(), self.hosts)
    }

    /// The target's hosts are known: the first that has not failed yet is tried.
    fn hosts_known(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        mut hops: SmallVec<[Hop; 1]>,
        hosts: HostFailover,
    ) -> Option<DialerEvent> {
        let was_found = !hops.is_empty();
        let barred = screening::screen_hosts(cx.context(), self.target()?, &mut hops);
        if let Some(barred) = barred {
            cx.note_with(CdrEvent::TargetRefused, barred.word());
        }
        let is_denied = was_found && hops.is_empty() && barred.is_none() && self.is_at_contact();
        if is_denied {
            cx.note(CdrEvent::RedirectUntrusted);
        }
        if self.located.is_some() && self.open_attempt().is_some() {
            let tried = self
                .admit
                .plan
                .targets
                .get(..=usize::from(self.target_index()?))?;
            let copies = member_contact::divide(cx.context(), tried, &mut hops);
            if !copies.is_empty() && self.invite().is_none() {
                self.continue_with(cx, 302, copies);
                return None;
            }
        }
        let context = cx.context();
        let leads_nowhere = hops.is_empty() && barred.is_none();
        let target = self.target()?;
        hops.retain(|hop| cx.local_for(target, *hop).is_some());
        // Hosts under Retry-After go last, as do silent ones. The order stays fixed while the call is at this target.
        if hosts.passed == 0 {
            let is_contact = self.is_at_contact();
            let goes_last = |hop: &&Hop| {
                context.health.is_overloaded(hop.address)
                    || (is_contact && context.health.is_silent(**hop))
            };
            self.deprioritized = hops
                .iter()
                .filter(goes_last)
                .map(|hop| hop.address)
                .collect();
        }
        hops.sort_by_key(|hop| self.deprioritized.contains(&hop.address));
        hosts.pass(&mut hops);
        if let Some((transport, address)) =
            self.challenge.as_ref().and_then(|challenge| challenge.host)
            && self.located.is_some()
        {
            // After a takeover, DNS may give other hosts, or another order.
            hops.retain(|hop| hop.address != address);
            hops.insert(0, Hop { transport, address });
        }
        if hops.is_empty() {
            return Some(DialerEvent::Failed(if leads_nowhere { 504 } else { 503 }));
        }
        if self.skips_contact(cx, media, &hops) {
            cx.note(CdrEvent::RedirectSkipped);
            return Some(DialerEvent::Failed(503));
        }
        self.try_host(cx, media, hops)
    }

    /// The first of these hosts gets its INVITE; the others wait.
    fn try_host(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        mut hops: SmallVec<[Hop; 1]>,
    ) -> Option<DialerEvent> {
        let attempt = self
            .attempt
            .as_mut()
            .filter(|attempt| attempt.invite.is_none() && attempt.is_open())?;
        let (target, later) = self
            .admit
            .plan
            .targets
            .get(usize::from(attempt.target)..)?
            .split_first()?;
        let host = hops.drain(..1).next()?;
        let Hop {
            transport,
            address: remote,
        } = host;
        let Some(local) = cx.local_for(target, host) else {
            return Some(DialerEvent::Failed(503));
        };
        let flow = Flow {
            transport,
            local,
            remote,
            connection: connection_to(target),
        };
        let first = self.series.map_or(attempt.number, |(_, first)| first);
        let offer = match media.egress_offer(cx, flow, attempt.number - first) {
            // Another carrier may take the caller's own codecs.
            Ok(_)
                if (media.is_recoding() || cx.is_emergency())
                    && has_better_carrier(cx, media, target, later) =>
            {
                return Some(DialerEvent::Failed(488));
            }
            Ok(offer) => offer,
            Err(refusal)
                if refusal.status == 488
                    && later.iter().any(|other| other.party != target.party) =>
            {
                return Some(DialerEvent::Failed(488));
            }
            Err(refusal) => return Some(self.refuse(refusal)),
        };
        let number = attempt.number;
        let session_expires = self.session_expires;
        let challenge = self.challenge.as_deref();
        let branch = cx.attempt_branch(number);
        let leg = Outgoing {
            number,
            first,
            target,
            flow,
            branch: &branch,
            session_expires,
            challenge,
            at: attempt.began,
        };
        let bytes = new_invite::write(cx, &self.admit, &self.invite.view(), &leg, &offer);
        let is_ringing = std::mem::take(&mut attempt.is_ringing);
        let is_tcp_for_size = attempt.tcp_for_size == Some(remote);
        if !is_ringing && !is_tcp_for_size && cx.exceeds_udp_size(target, flow, bytes.len()) {
            hops.insert_many(
                0,
                [Transport::Tcp, transport].map(|transport| Hop {
                    transport,
                    address: remote,
                }),
            );
            attempt.tcp_for_size = Some(remote);
            return self.try_host(cx, media, hops);
        }
        // A target from a redirect or a look-up, and the headers that settings add, can break the grammar or its limits.
        // Such an INVITE must not leave: its CANCEL and ACK could not be written.
        let Ok(invite) = OwnedMessage::parse(bytes.clone(), Framing::Datagram) else {
            return Some(DialerEvent::Failed(503));
        };
        cx.store_credentials(target, challenge, &invite.view());
        let client = if is_ringing {
            if flow.is_reliable() {
                // Its connection has closed with the previous owner, so only a copy gets a response.
                cx.send(flow, bytes.clone());
            }
            InviteClient::proceed(cx.times(), flow.is_reliable(), bytes)
        } else {
            InviteClient::start(cx.now(), cx.times(), flow.is_reliable(), bytes)
        };
        let invite = attempt
            .invite
            .insert(ClientInvite::new(flow, branch, invite, client));
        prepare_sending(cx, invite, attempt.is_inherited);
        if attempt.is_inherited && is_tcp_for_size && flow.is_reliable() {
            invite.expect_udp();
        }
        attempt.hops = hops;
        // The timer starts when the INVITE is sent, so DNS time does not count against the host.
        if !is_ringing && let Some(settings) = cx.settings(Side::Egress) {
            let wait = settings.timers.no_response;
            let wait = if attempt.is_tcp_for_size() {
                wait.min(TCP_FOR_SIZE_TIMEOUT)
            } else {
                wait
            };
            attempt.respond_by = Some(cx.now() + wait);
        }
        self.relay_early(cx, media, None);
        None
    }

    /// Drains the outputs of the attempt's transaction until one needs a decision by the call.
    pub fn poll(&mut self, cx: &mut CallContext, media: &mut Media) -> Option<DialerEvent> {
        loop {
            let attempt = self.attempt.as_mut()?;
            match attempt.invite.as_mut()?.poll(cx, true)? {
                Tx::Deliver { status } => {
                    attempt.responded(cx, status);
                    return Some(DialerEvent::Response(status));
                }
                Tx::TimedOut(_) => return Some(DialerEvent::Failed(408)),
                Tx::TransportFailed if let Some(failed) = self.next_host(cx, media) => {
                    return Some(failed);
                }
                _ => {}
            }
        }
    }

    /// The host is unreachable: tries the target's next host, or fails the attempt.
    pub(super) fn next_host(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
    ) -> Option<DialerEvent> {
        let is_calling = self.is_calling(cx);
        let attempt = self.attempt.as_mut()?;
        if attempt.hops.is_empty() || !attempt.is_open() || !is_calling {
            return Some(DialerEvent::Failed(503));
        }
        self.hosts.passed += u16::from(!attempt.is_tcp_for_size());
        attempt.invite = None;
        let hops = std::mem::take(&mut attempt.hops);
        self.try_host(cx, media, hops)
    }
}

/// Tells a new transaction what stands in the way of its INVITE. `is_inherited`: a previous owner may have sent that.
fn prepare_sending(cx: &CallContext, invite: &mut ClientInvite, is_inherited: bool) {
    let flow = invite.flow();
    if is_inherited && flow.is_reliable() {
        invite.connection_lost(cx.now());
    }
    // An emergency call may need no lease.
    if !is_inherited && !cx.is_emergency() && !cx.context().status.may_send_from(flow.local) {
        invite.withhold();
    }
}

/// Whether a target is a carrier that allows no codec of the caller, while a later one does. If the target would
/// get unlisted codecs, as only in an emergency call, a carrier that needs transcoding is better too.
fn has_better_carrier(
    profile: &CallProfile,
    media: &Media,
    target: &Target,
    later: &[Target],
) -> bool {
    let invited = media.invited();
    let Ok(offer) = sdp::Session::parse(&invited) else {
        return false;
    };
    let allows =
        |target: &Target, name: &str| is_listed(settings(profile.resources(), &target.party), name);
    let codecs = || {
        offer
            .audio()
            .into_iter()
            .flat_map(sdp::Media::codecs)
            .filter(sdp::Codec::is_primary)
    };
    let is_native = |target: &Target| {
        codecs().any(|codec| {
            allows(target, codec.name) && is_listed(profile.codec_filter(Side::Ingress), codec.name)
        })
    };
    let is_decodable =
        media.is_anchored() && codecs().any(|codec| AudioCodec::from_name(codec.name).is_some());
    let can_transcode = |target: &Target| {
        is_decodable
            && AudioCodec::ALL
                .iter()
                .any(|codec| allows(target, codec.name()))
    };
    let is_better =
        |target: &Target| is_native(target) || (!media.is_recoding() && can_transcode(target));
    // A tenant's own carrier knows the location of its emergency callers, which matters more than a codec.
    let tenant_of = |target: &Target| {
        profile
            .gateway(target.party.name())
            .map(|gateway| &gateway.tenant)
    };
    let may_replace = |other: &Target| {
        other.party.trunk().is_none()
            && (!profile.is_emergency() || tenant_of(other) == tenant_of(target))
    };
    target.party.trunk().is_none()
        && !is_native(target)
        && later
            .iter()
            .any(|other| may_replace(other) && is_better(other))
}

/// The response timeout for an INVITE that was sent over TCP only because of its size. The UDP retry has the same
/// branch, so a host that was merely slow treats it as a retransmission.
const TCP_FOR_SIZE_TIMEOUT: Duration = Duration::from_secs(1);
