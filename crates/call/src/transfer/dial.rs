//! A transfer that this call performs: the internal INVITE, and what follows from its responses.

use bytes::Bytes;
use dialog::{Answered, Dialog};
use env::Sound;
use record::{AddedLeg, CallId, CdrEvent, Dialling, Side};
use sip::{Framing, Message, Method, Name, OwnedMessage, Writer};
use trunk::{Chosen, Party, PartyResource, TargetSpec};

use super::internal_invite::{InternalInvite, InviteResult};
use super::replaces::{HAND_OVER_TAG, Replaces};
use super::{Transferring, is_committing, session};
use crate::base::hangup::Hangup;
use crate::base::io::RelayChange;
use crate::base::order::{Order, Target};
use crate::base::profile::CallProfile;
use crate::dialogs::leg::Leg;
use crate::dialogs::message::invite_sent;
use crate::media::security::SdpRole;
use crate::media::{Described, playback};
use crate::wire::description::described;
use crate::wire::party_assertion::PartyAssertion;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;
use crate::wire::{placing, route};

/// The content of an internal INVITE.
#[derive(Default)]
pub(super) struct Destination {
    /// The called user, escaped.
    pub user: String,
    pub replaces: Option<Vec<u8>>,
    pub names_call_only: bool,
    /// The reason in the REFER's latest Diversion (RFC 5806).
    pub reason: Option<String>,
    /// Further header lines, each with its CRLF.
    pub lines: Vec<u8>,
    /// The target in place of the user, and whether a tenant has chosen it.
    pub target: Option<(TargetSpec, bool)>,
}

impl Destination {
    fn of(spec: &TargetSpec, is_restricted: bool) -> Destination {
        let user = if let TargetSpec::Number(number) = spec {
            number.clone()
        } else {
            String::new()
        };
        Destination {
            user,
            target: Some((spec.clone(), is_restricted)),
            ..Destination::default()
        }
    }

    /// Another call, which chooses the leg that is replaced.
    fn of_call(call: CallId, from_tag: &str) -> Destination {
        let replaces = format!("{call};to-tag={call}i{call};from-tag={from_tag}");
        Destination {
            replaces: Some(replaces.into_bytes()),
            names_call_only: true,
            ..Destination::default()
        }
    }

    /// The name of a target that is no number. It goes into To, from which a recorder's metadata has it.
    fn name(&self) -> Option<String> {
        match self.target.as_ref()?.0.plain() {
            TargetSpec::Sip(target) => target.user.clone(),
            TargetSpec::Trunk { user, .. } => Some(user.clone()),
            TargetSpec::Flow(name) | TargetSpec::Group(name) | TargetSpec::Member(name) => {
                Some(name.to_string())
            }
            TargetSpec::Account(number) => Some(format!("account-{number}")),
            _ => None,
        }
    }
}

impl Transferring<'_> {
    /// Begins a transfer that the API has ordered. `is_restricted`: a tenant has. The default `transferor` is the leg's party.
    pub fn order(
        &mut self,
        Order { side, target }: &Order,
        transferor: Option<&Party>,
        is_restricted: bool,
    ) -> Result<(), LocalResponse> {
        let destination = match target {
            Target::Number(number) => Destination {
                user: trunk::escaped(number).into_owned(),
                ..Destination::default()
            },
            Target::Spec(spec) => Destination::of(spec, is_restricted),
            Target::Call(call) => Destination::of_call(*call, "0"),
        };
        self.begin_ordered(*side, transferor, &destination)
    }

    /// Begins to replace the application of the trunk `owner` by a leg to another call.
    pub fn hand_over(&mut self, owner: &Party, other: CallId) -> Result<(), LocalResponse> {
        self.begin_ordered(
            Side::Egress,
            Some(owner),
            &Destination::of_call(other, HAND_OVER_TAG),
        )
    }

    fn begin_ordered(
        &mut self,
        side: Side,
        transferor: Option<&Party>,
        destination: &Destination,
    ) -> Result<(), LocalResponse> {
        if let Err(refusal) = self.dial(side, transferor, destination) {
            self.cx.note(CdrEvent::TransferRefused);
            return Err(refusal);
        }
        self.commit();
        Ok(())
    }

    /// Calls the second target of a placed call, as a transfer whose transferor has left. Gives a hangup if it can't be called.
    pub fn connect_placed(&mut self, spec: &TargetSpec, is_restricted: bool) -> Option<Hangup> {
        if self.state.legs_added > 0 {
            return None;
        }
        if self
            .dial(Side::Ingress, None, &Destination::of(spec, is_restricted))
            .is_err()
        {
            self.cx.note(CdrEvent::TransferRefused);
            return Some(Hangup::ours("the second target can't be called"));
        }
        self.transferor_leaves(Side::Ingress);
        None
    }

    /// Prepares the internal INVITE that is to replace the leg of a side. It is sent after the next commit.
    pub(super) fn dial(
        &mut self,
        side: Side,
        transferor: Option<&Party>,
        to: &Destination,
    ) -> Result<(), LocalResponse> {
        let party = self.check_replaceable(side, transferor)?;
        let context = self.cx.context();
        let replaced = to
            .replaces
            .as_deref()
            .and_then(Replaces::parse)
            .and_then(|replaces| replaces.call());
        if replaced == Some(self.cx.id()) {
            return Err(LocalResponse::new(
                403,
                "transfer: a call can't be transferred to itself",
            ));
        }
        if self.cx.transfers_before() >= DEPTH_MAX {
            return Err(LocalResponse::new(
                403,
                format!("transfer: at most {DEPTH_MAX} in a row"),
            ));
        }
        if let Some(other) = replaced {
            self.check_pause(side, other)?;
        } else {
            if PartyResource::find(&context.resources, &party).is_none() {
                return Err(LocalResponse::new(
                    403,
                    format!("transfer: {} has been deleted", party.name()),
                ));
            }
            let payer = party
                .trunk()
                .and_then(|name| context.resources.trunks.get(name));
            let caller = payer
                .map(|trunk| context.resources.default_caller_id(trunk))
                .unwrap_or_default();
            let routing = context.routing(self.cx.seed(), self.cx.wall());
            let routing = trunk::Routing {
                caller: &caller,
                ..routing
            };
            let plan = match &to.target {
                Some((spec, is_restricted)) => Chosen {
                    spec,
                    is_restricted: *is_restricted,
                }
                .plan(&context.resources, &party, routing),
                None => context.resources.plan_with(&party, &to.user, routing),
            };
            plan.map_err(|reject| reject::policy(&reject))?;
        }
        let number = self.state.legs_added + 1;
        let remaining = session::resumed(&self.media.theirs(side.other()));
        let is_secure = self.media.is_secured(self.cx, side.other());
        let flow = self
            .cx
            .internal_flow()
            .ok_or_else(|| LocalResponse::new(500, ""))?;
        let offer = self.for_new_leg(
            (side, flow),
            AddedLeg {
                number,
                party: None,
            },
            is_secure,
            |media, profile| media.describe(profile, side, &remaining, SdpRole::Offer),
        )?;
        let invite = write_invite(self.cx, (side, number), party, to, &offer);
        let internal_invite = invite.and_then(|invite| {
            InternalInvite::new(
                Dialling {
                    side,
                    number,
                    invite,
                    has_left: false,
                },
                self.cx,
            )
        });
        self.state.internal_invite = Some(
            internal_invite
                .ok_or_else(|| LocalResponse::new(400, "transfer: the target can't be called"))?,
        );
        self.state.legs_added = number;
        self.media.note_offered(side);
        Ok(())
    }

    pub(super) fn drive_internal_invite(&mut self) -> Option<Hangup> {
        let internal_invite = self.state.internal_invite.as_mut()?;
        let dialling = internal_invite.record();
        let is_new = internal_invite.is_new();
        let result = internal_invite.drive(self.cx);
        if is_new {
            self.ringback(dialling.side.other(), Some(dialling.number));
        }
        let result = result?;
        self.state.internal_invite = None;
        self.ringback(dialling.side.other(), None);
        let status = match result {
            InviteResult::Answered(ok)
                if self.cx.is_answered() && self.join(&dialling, &ok).is_some() =>
            {
                return None;
            }
            InviteResult::Answered(ok) => {
                self.dismiss(&ok.view());
                488
            }
            InviteResult::Redirected(user) => {
                match self.dial(
                    dialling.side,
                    None,
                    &Destination {
                        user,
                        ..Destination::default()
                    },
                ) {
                    Ok(()) => {
                        if dialling.has_left {
                            self.state
                                .internal_invite
                                .as_mut()
                                .expect("it was just made")
                                .transferor_left();
                        }
                        self.commit();
                        return None;
                    }
                    Err(refusal) => refusal.status,
                }
            }
            InviteResult::Failed(status) => status,
        };
        self.report(status);
        self.cx.note(CdrEvent::TransferFailed);
        if !self.cx.is_answered() {
            return None;
        }
        if dialling.has_left {
            return Some(Hangup::of(
                dialling.side,
                "the transferor has left, and the transfer has failed",
            ));
        }
        self.commit();
        None
    }

    /// Makes a leg of the target's 2xx, and replaces the transferor's by it.
    fn join(&mut self, dialling: &Dialling, ok: &OwnedMessage) -> Option<()> {
        let invite = OwnedMessage::parse(dialling.invite.clone(), Framing::Datagram).ok()?;
        let ours = Bytes::copy_from_slice(&described(&invite));
        let view = ok.view();
        let theirs = self
            .media
            .fit(&ours, Bytes::copy_from_slice(&described(ok)))
            .filter(|body| !body.is_empty())?;
        let mut dialog = Dialog::from_response(
            &invite_sent(&invite.view(), None)?,
            &view,
            dialog::Settings::default(),
        )
        .ok()?;
        dialog
            .receive_response(self.cx.now(), &view, true, 0)
            .ok()
            .filter(|answered| *answered == Answered::Success)?;
        let flow = self.cx.internal_flow()?;
        let leg = Leg::new(dialling.side, dialog, flow);
        self.report(200);
        let added = AddedLeg {
            number: dialling.number,
            party: None,
        };
        self.swap(
            dialling.side,
            added,
            (leg, Described::new(ours, theirs)),
            None,
            None,
        )?;
        self.state.is_swapped_for_own = super::replaced_call(&invite.view()).is_none();
        Some(())
    }

    /// Takes a response to an internal INVITE of this call.
    pub(super) fn receive_invite_response(&mut self, response: &OwnedMessage) -> bool {
        let view = response.view();
        let via_branch = view.top_via().ok().and_then(|via| via.branch);
        let is_our_branch =
            |number: u16| via_branch == Some(&branch(self.cx, Method::Invite, number.into())[..]);
        if !(1..=self.state.legs_added).rev().any(is_our_branch) {
            return false;
        }
        let is_ok = matches!(
            (view.status(), view.cseq()),
            (Some(200..300), Ok((_, Method::Invite)))
        );
        match self
            .state
            .internal_invite
            .as_mut()
            .filter(|internal_invite| internal_invite.has_call_id(&view))
        {
            Some(internal_invite) => {
                internal_invite.receive(self.cx, response);
                if matches!(view.status(), Some(101..200)) {
                    self.report(180);
                }
            }
            None if !is_ok || is_committing(self.cx) => {}
            None => match self.leg_of(&view) {
                Some(side) => self.acknowledge(side),
                None => self.dismiss(&view),
            },
        }
        true
    }

    /// Sends the ACK for the 2xx that made the leg of a side.
    pub(super) fn acknowledge(&mut self, side: Side) {
        let Some(leg) = self.dialogs.legs_mut().get_mut(side) else {
            return;
        };
        let cseq = leg.dialog().state().invite_cseq;
        leg.dialog_mut().sent_request(Method::Ack, cseq, false);
        leg.send_ack(self.cx, leg.flow(), cseq, b"");
    }

    /// Sends ACK and BYE for a 2xx that is of no use.
    fn dismiss(&mut self, response: &Message<'_>) {
        let Some(flow) = self.cx.internal_flow() else {
            return;
        };
        self.dialogs
            .dismiss(self.cx, self.media, None, response, flow, None);
    }

    pub(super) fn cancel_internal_invite(&mut self) {
        let Some(internal_invite) = self.state.internal_invite.as_mut() else {
            return;
        };
        internal_invite.cancel(self.cx);
        self.report(487);
    }

    /// Notes the running transfer's status for its subscription, if it has one.
    fn report(&mut self, status: u16) {
        for notifier in &mut self.state.notifiers {
            notifier.report(status);
        }
    }

    /// Plays the ringing tone of the transfer with this number to a side; `None` stops it.
    fn ringback(&mut self, side: Side, number: Option<u16>) {
        // The relay has one player, whose present audio must go on if the transfer fails.
        if self.dialogs.legs().has_application() || self.media.is_held_by_order() {
            return;
        }
        if playback::codec(self.media, side).is_some_and(|codec| codec.law().is_none())
            && self.media.describe_audio()
        {
            self.dialogs.relay_answered(self.cx, self.media);
        }
        let source = number.map(u16::to_be_bytes);
        let source: &[u8] = source.as_ref().map_or(&[], |bytes| bytes);
        let playback = playback::to(self.cx, self.media, side, (0, Sound::Ringing), source);
        if let Some((stream, playback)) = playback
            && self.media.holds_ports()
        {
            let change = RelayChange::PlayAudio(stream, number.map(|_| Box::new(playback)));
            self.cx.relay(change);
        }
    }
}

/// The number of the leg that leaves. The leg of an earlier transfer has none, so the trunk's own stands for it.
fn transferor_number(profile: &CallProfile, side: Side, transferor: &Party) -> String {
    let resources = profile.resources();
    match transferor
        .trunk()
        .and_then(|name| resources.trunks.get(name))
    {
        Some(trunk) if profile.is_internal(side) && !profile.is_placed() => {
            resources.default_caller_id(trunk).into_owned()
        }
        _ => profile.number(side).to_owned(),
    }
}

fn write_invite(
    profile: &CallProfile,
    (side, number): (Side, u16),
    party: Party,
    to: &Destination,
    offer: &[u8],
) -> Option<Bytes> {
    let domain = &profile.context().domain;
    let own = &transferor_number(profile, side, &party);
    let is_withheld = profile.is_withheld() && side == Side::Egress;
    let transferee =
        Some(profile.number(side.other())).filter(|number| !is_withheld && number.starts_with('+'));
    // Both targets of a placed call see its caller ID, and it is nobody's diversion.
    let transferee = if profile.is_placed() {
        None
    } else {
        transferee
    };
    let address = |number: &str| {
        format!(
            "<sip:{}@{domain}>",
            if number.is_empty() {
                "anonymous".into()
            } else {
                trunk::escaped(number)
            }
        )
    };
    let user = if to.user.is_empty() {
        "transfer"
    } else {
        &to.user
    };
    let uri = format!("sip:{user}@{domain}");
    let from = address(transferee.unwrap_or(own));
    let tag = route::tag(
        profile.secret(),
        profile.id(),
        side,
        &[b"added", &number.to_be_bytes()],
    );
    let mut out = Vec::with_capacity(1024);
    let mut writer = begin_request(&mut out, profile, (Method::Invite, number.into()), &uri)?;
    let to_address = to
        .name()
        .map_or_else(|| format!("<{uri}>"), |name| address(&name));
    writer
        .header(Name::From, &[from.as_bytes(), b";tag=", &tag])
        .header(Name::To, &[to_address.as_bytes()]);
    writer.header(Name::PAssertedIdentity, &[from.as_bytes()]);
    if is_withheld {
        writer.header(Name::Privacy, &[b"id"]);
    }
    if own.starts_with('+') && !profile.is_placed() {
        let privacy: &[u8] = if profile.is_withheld() && side == Side::Ingress {
            b";privacy=full"
        } else {
            b""
        };
        let reason = to.reason.as_deref().unwrap_or("deflection");
        writer.header(
            Name::Diversion,
            &[
                address(own).as_bytes(),
                b";reason=",
                reason.as_bytes(),
                privacy,
            ],
        );
    }
    if let Some(replaces) = &to.replaces {
        writer.named(b"Replaces", &[replaces]);
    }
    placing::push_placed_by(writer.buffer(), profile.placed_by());
    profile.context().push_entry(writer.buffer());
    writer.buffer().extend_from_slice(&to.lines);
    if let Some((spec, is_restricted)) = &to.target {
        writer
            .buffer()
            .extend(placing::target_line(spec, *is_restricted).into_bytes());
    }
    writer.body(b"application/sdp", offer);
    let depth = profile.transfers_before() + 1;
    let shows_transferee = transferee.is_some();
    let assertion = PartyAssertion {
        depth,
        shows_transferee,
        names_call_only: to.names_call_only,
        ..PartyAssertion::new(party, None)
    };
    let invite = assertion.attach(
        profile.secret(),
        &Message::parse(&out, Framing::Datagram).ok()?,
    )?;
    Some(invite.bytes().clone())
}

/// Writes an internal request outside a dialog, up to its From and To. Method and number make it unique in the call.
pub(super) fn begin_request<'o>(
    out: &'o mut Vec<u8>,
    profile: &CallProfile,
    (method, number): (Method<'_>, u64),
    uri: &str,
) -> Option<Writer<'o>> {
    let flow = profile.internal_flow()?;
    let branch = branch(profile, method, number);
    let mut writer = Writer::request(out, method, uri.as_bytes());
    profile.push_via(writer.buffer(), Side::Ingress, &flow, &branch);
    profile.push_contact(writer.buffer(), Side::Ingress, &flow, false);
    let call_id = format!("{:032x}", profile.context().secret.digest(&[&branch]));
    writer
        .number(Name::MaxForwards, 70)
        .header(Name::CallId, &[call_id.as_bytes()])
        .cseq(1, method);
    Some(writer)
}

pub(super) fn branch(profile: &CallProfile, method: Method<'_>, number: u64) -> route::Branch {
    let parts = [
        b"internal",
        method.as_bytes(),
        &profile.seed().to_be_bytes(),
        &number.to_be_bytes(),
    ];
    route::branch(profile.secret(), profile.id(), &parts)
}

/// Each transfer in a row adds a call, with its relay, to the media path.
const DEPTH_MAX: u8 = 16;
