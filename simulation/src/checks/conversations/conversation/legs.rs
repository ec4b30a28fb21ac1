//! The legs of a conversation: how they begin, and what their telephones report.

use std::fmt;
use std::time::Duration;

use machine::Instant;

use super::route::Route;
use super::{Context, Conversation, Phase, transfer};
use crate::checks::Clause;
use crate::checks::conversations::oracle::{CopyKind, Rate};
use crate::checks::conversations::resources::Delivery;
use crate::parties::agent::Message;
use crate::parties::tone::{Speaker, Tone};
use crate::parties::{Change, Event, Phone, codecs};
use crate::world::fault::Exception;
use crate::world::plan::numbers::{Number, Party};
use crate::world::plan::script::Feature;
use crate::world::plan::{Device, node_at};

/// A telephone, and its part in the conversation.
pub(super) struct Leg {
    pub role: Role,
    pub phone: Phone,
    /// Its tone outside a pause.
    pub speaker: Speaker,
    /// The rate that its carrier's leg has, if any.
    pub rate: Option<Rate>,
    /// Whether a fault has overlapped its set-up or its end.
    pub is_timing_disturbed: bool,
    /// Whether it was part of a connection between the customer and a person.
    pub was_connected: bool,
    /// When it ends its hold.
    pub resume_at: Option<Instant>,
    /// When the ACK of its answer was sent or received.
    pub confirmed_at: Option<Instant>,
    is_end_handled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Customer,
    /// The person at the end of the route with this index.
    Staff(usize),
    /// A telephone of that route that nobody answers.
    Absent(usize),
    /// The transferor's end of its call to the target.
    Consultation,
}

impl Conversation {
    /// Gives a message to the telephone of its dialog. Returns whether there is one.
    pub fn receive(
        &mut self,
        cx: &mut Context<'_>,
        device: Device,
        dialog: usize,
        message: &Message,
    ) -> bool {
        let leg = self
            .legs
            .iter_mut()
            .rfind(|leg| (leg.phone.device, leg.phone.dialog) == (device, dialog));
        let Some(leg) = leg else { return false };
        leg.phone.receive(cx.now, &mut cx.devices[device], message);
        true
    }

    /// Takes a new INVITE. `called` is the number that it is for, unless it names none.
    pub fn offer(
        &mut self,
        cx: &mut Context<'_>,
        (device, dialog): (Device, usize),
        invite: &Message,
        called: Option<Number>,
    ) {
        let now = cx.now;
        let party = called.map_or(Party::Staff, |number| number.party);
        let index = called
            .map(|number| number.route)
            .or_else(|| self.route_to_account(cx, invite));
        self.check_rules(cx, device, invite, party);
        if let Some(Number { route: index, .. }) = called
            && device != Device::Carrier
            && self.reached.contains(&index)
        {
            let lost = cx.effects.lost_message(self.call_number(), now, now);
            let found = format!("route {index} is called again after its person was reached");
            self.verdict.fail_unless(lost, Clause::Transfer, found);
        }
        let route = self.routes_mut().find(|route| Some(route.index) == index);
        let index = index.unwrap_or_default();
        let status = match route {
            _ if device == Device::Carrier => 200,
            Some(route) => route.offer(now, party),
            None => 480,
        };
        let agent = &mut cx.devices[device];
        if status == 302 {
            let mut response = agent.response(dialog, status);
            response.set(&format!(
                "Contact: <{}>",
                cx.hosts
                    .uri(device, &self.number(Party::Staff, index).to_string())
            ));
            return agent.send(dialog, &response);
        }
        let is_acceptable = invite.body().is_empty() || agent.dialogs[dialog].audio.accepts(invite);
        if status >= 400 || !is_acceptable || self.phase != Phase::Running {
            return agent.respond(dialog, if is_acceptable { status.max(480) } else { 488 });
        }
        let (role, rings, status) = match party {
            _ if device == Device::Carrier => (Role::Customer, self.script.rings, 200),
            Party::Absent => (Role::Absent(index), ABSENT_RINGS, 480),
            _ => (Role::Staff(index), self.script.rings, 200),
        };
        self.check_called_once(cx, role);
        let leg = self.add_leg(cx, role, device, dialog);
        leg.rate = match device {
            _ if invite.user() == "112" => None,
            Device::Pbx => None,
            _ if invite.uri().contains(";rn=") => Some(Rate::Ported),
            _ => Some(Rate::Outgoing),
        };
        leg.phone
            .ring(&mut cx.devices[device], invite, now + rings, status);
    }

    /// Whether it has dialled the emergency number, and no carrier has been called yet.
    pub fn awaits_emergency_leg(&self) -> bool {
        self.has(Feature::Emergency)
            && self.phase == Phase::Running
            && self.legs.iter().all(|leg| leg.role != Role::Customer)
    }

    /// Whether it is an emergency call on its way to the target of a transfer.
    pub fn is_transferred_emergency(&self) -> bool {
        self.has(Feature::Emergency)
            && self.phase == Phase::Running
            && (self.transfer.is_some() || self.route.as_ref().is_some_and(|route| route.index > 0))
    }

    /// The set-up fees of the carriers' legs so far.
    pub fn fees(&self) -> u64 {
        self.legs
            .iter()
            .filter_map(|leg| leg.rate)
            .map(Rate::setup)
            .sum()
    }

    /// Places a call from one number to another. Returns the index of its leg.
    pub(super) fn call(
        &mut self,
        cx: &mut Context<'_>,
        role: Role,
        device: Device,
        [from, to]: [&str; 2],
        fields: Vec<String>,
    ) -> usize {
        let is_first = self.legs.is_empty();
        let has_offer = !is_first || !self.has(Feature::LateOffer);
        let server = self.script.servers[usize::from(!is_first)];
        // A node that is down, drained or stopping takes no new call at its own address.
        if node_at(server)
            .is_some_and(|node| !cx.members.handle(node).is_some_and(|node| node.is_ready()))
        {
            self.disturb(cx);
        }
        let agent = &mut cx.devices[device];
        agent.server = cx.hosts.server(device, server);
        let user = std::mem::replace(&mut agent.user, from.to_owned());
        let dialog = agent.begin(to);
        agent.user = user;
        let leg = self.add_leg(cx, role, device, dialog);
        leg.rate = (device == Device::Carrier && cx.hosts.has(Feature::TollFree))
            .then_some(Rate::Incoming);
        leg.phone.call(&mut cx.devices[device], &fields, has_offer);
        self.legs.len() - 1
    }

    pub(super) fn poll_legs(&mut self, cx: &mut Context<'_>) {
        let is_disturbed = self.verdict.disturbed_at == Some(cx.now);
        for index in 0..self.legs.len() {
            let leg = &mut self.legs[index];
            if leg.phone.wanted().is_none() && leg.resume_at.take_if(|at| cx.now >= *at).is_some() {
                leg.phone.change(Change::Resume);
            }
            leg.phone.poll(cx.now, &mut cx.devices[leg.phone.device]);
            let is_just_ended = leg
                .phone
                .ended
                .as_ref()
                .is_some_and(|(at, _)| cx.now.since(*at) < Duration::from_secs(1));
            leg.is_timing_disturbed |= is_disturbed && leg.confirmed_at.is_none();
            leg.is_timing_disturbed |=
                is_just_ended && (is_disturbed || !cx.conditions.is_calm(cx.now));
            let is_answered = leg.phone.is_confirmed && leg.confirmed_at.is_none();
            if is_answered {
                leg.confirmed_at = Some(cx.now);
            }
            let has_ended = !leg.phone.is_live() && !leg.is_end_handled;
            leg.is_end_handled |= has_ended;
            for event in std::mem::take(&mut leg.phone.events) {
                match event {
                    Event::Refused(change, status) => self.check_refusal(cx, index, change, status),
                    // Only a fault lets the later request arrive first.
                    Event::Overtaken(_, sent) if self.verdict.disturbed_at >= Some(sent) => {}
                    Event::Overtaken(change, _) => self.check_refusal(cx, index, change, 500),
                    event => transfer::handle_transfer_event(self, cx, index, event),
                }
            }
            if is_answered {
                self.handle_answer(cx, index);
            }
            if has_ended {
                self.handle_end(cx, index);
            }
        }
    }

    /// The customer's leg, while it is up.
    pub(super) fn customer(&self) -> Option<usize> {
        self.legs
            .iter()
            .rposition(|leg| leg.role == Role::Customer && leg.phone.is_up())
    }

    pub(super) fn hang_up(&mut self, cx: &mut Context<'_>, leg: usize) {
        let phone = &mut self.legs[leg].phone;
        phone.hang_up(cx.now, &mut cx.devices[phone.device]);
    }

    /// The route under way that calls the trunk's account.
    fn route_to_account(&mut self, cx: &Context<'_>, invite: &Message) -> Option<usize> {
        let id = self.script.id;
        let calls_account = |route: &&mut Route| {
            Delivery::new(cx.hosts, id, route.index, &route.features).calls_account()
        };
        // During a transfer, both routes may call it.
        let named = Number::find(invite.header("To")).map(|number| number.route);
        self.routes_mut()
            .filter(calls_account)
            .map(|route| route.index)
            .min_by_key(|index| Some(*index) != named)
    }

    fn add_leg(&mut self, cx: &Context<'_>, role: Role, device: Device, dialog: usize) -> &mut Leg {
        // The tone that has been free for longest.
        let last_use = |speaker: &Speaker| {
            let users = self
                .legs
                .iter()
                .filter(|leg| leg.speaker == *speaker && !matches!(leg.role, Role::Absent(_)));
            users
                .map(|leg| {
                    leg.phone
                        .ended
                        .as_ref()
                        .map_or((true, leg.phone.began), |(at, _)| (false, *at))
                })
                .max()
        };
        let speaker = match role {
            Role::Customer => Speaker::Customer,
            _ => (0..3)
                .map(Speaker::Staff)
                .min_by_key(last_use)
                .expect("there are three"),
        };
        self.legs.push(Leg {
            role,
            phone: Phone::new(
                cx.now,
                device,
                dialog,
                cx.hosts.features(device),
                Tone::Voice(self.script.id, speaker),
            ),
            speaker,
            rate: None,
            is_timing_disturbed: false,
            was_connected: false,
            resume_at: None,
            confirmed_at: None,
            is_end_handled: false,
        });
        if self.uses_fixed_home(cx) {
            self.note(Feature::FixedHome);
        }
        self.legs.last_mut().expect("it was just added")
    }

    fn handle_answer(&mut self, cx: &Context<'_>, index: usize) {
        let leg = &self.legs[index];
        let mut features = cx.hosts.features(leg.phone.device).0.clone();
        features.retain(|feature| match feature {
            Feature::CarrierFailover => !leg.phone.is_caller,
            Feature::BehindNat | Feature::Registrar => {
                cx.devices[leg.phone.device].checks_source(leg.phone.dialog)
            }
            Feature::Portability => leg.rate == Some(Rate::Ported),
            // These count when a request uses them.
            Feature::PassRefer | Feature::TenantToken => false,
            _ => true,
        });
        self.verdict.features.0.extend(features);
        if leg.role != Role::Customer {
            return;
        }
        for feature in [
            Feature::Outgoing,
            Feature::Emergency,
            Feature::Placed,
            Feature::LateOffer,
        ] {
            if self.has(feature) {
                self.note(feature);
            }
        }
        // Without `required`, the manual promises no recording of a call that never has a leg of the trunk.
        if self.has(Feature::Forward) && !cx.hosts.has(Feature::Required) {
            return;
        }
        if cx.hosts.has(Feature::File) || cx.hosts.has(Feature::Required) {
            self.copies.start(cx.now, CopyKind::File);
        }
        if cx.hosts.has(Feature::Siprec) {
            // The manual grants the call that finds a recorder down its first 3 to 4 s.
            let timeout = if cx.hosts.has(Feature::DeadRecorder) {
                Duration::from_secs(3)
            } else {
                Duration::ZERO
            };
            self.copies.start(cx.now + timeout, CopyKind::Siprec);
        }
    }

    /// I-58, and the signature of a call to a carrier.
    fn check_rules(&mut self, cx: &Context<'_>, device: Device, invite: &Message, party: Party) {
        if party == Party::Forbidden {
            self.verdict.fail(
                Clause::PayersRules,
                format!("the forbidden target {} is called", invite.uri()),
            );
        }
        if device == Device::Pbx || invite.user() == "112" {
            return;
        }
        if let Some((action, since)) = cx.operator.ban(cx.now) {
            let began = self.routes_mut().last().map_or(cx.now, |route| route.began);
            let is_ordered_in_flow = self
                .transfer
                .as_ref()
                .is_some_and(|transfer| transfer.transferor.is_none())
                || self.route.as_ref().is_some_and(|route| route.follows_flow);
            let is_earlier = began <= since || is_ordered_in_flow && self.began <= since;
            let call = if is_earlier { "an earlier" } else { "a new" };
            let found = format!("{call} call reaches a carrier after `{}`", action.name());
            // An attempt that was admitted before the change is sent only when a fault lets it. Over TCP it then waits
            // for the next SYN, which follows the first after 1 s (RFC 6298 §2).
            let is_udp = invite.header("Via").starts_with("SIP/2.0/UDP");
            let delay = Duration::from_millis(if is_udp { 100 } else { 1_100 });
            let was_held_back = is_earlier && self.verdict.disturbed_at >= Some(cx.now - delay);
            if !was_held_back {
                self.verdict.fail(Clause::PayersRules, found);
            }
        }
        if cx.has_stir
            && self.script.is_outgoing()
            && device == Device::Carrier
            && invite.header("Identity").is_empty()
        {
            self.verdict.fail(
                Clause::Requests,
                "a call to a carrier is not signed".to_owned(),
            );
        }
    }

    fn check_called_once(&mut self, cx: &Context<'_>, role: Role) {
        let is_earlier = |leg: &&Leg| {
            // An attempt whose 200 has crossed its CANCEL can get its BYE only when that 200 arrives.
            let is_given_up = leg.phone.is_cancelled_late && !leg.phone.is_confirmed;
            leg.role == role
                && !matches!(role, Role::Absent(_))
                && leg.phone.is_live()
                && !is_given_up
        };
        if let Some(earlier) = self.legs.iter().find(is_earlier) {
            // An attempt that was given up may not have got its CANCEL or BYE yet.
            let exception = self.exception(cx, earlier.phone.began);
            let has_talked =
                !earlier.phone.receiver.detector.frames.is_empty() && earlier.phone.is_confirmed;
            let found = format!("{role} is called twice");
            self.verdict.fail_unless(
                if has_talked { None } else { exception },
                Clause::Transfer,
                found,
            );
        }
    }

    /// I-73 for a re-INVITE or UPDATE.
    fn check_refusal(&mut self, cx: &Context<'_>, index: usize, change: Change, status: u16) {
        let is_allowed = match (change, status) {
            // RFC 3261 §15.1.2: the dialog is ending.
            (_, 487) => true,
            // An UPDATE without an offer can't cross one (RFC 3311 §5.2).
            (Change::Refresh, _) => false,
            (_, 491 | 500) => true,
            // The manual promises no transcoding that begins in the middle of a call.
            (Change::Recode, 488) => self
                .legs
                .iter()
                .any(|leg| codecs(cx.hosts.features(leg.phone.device)).len() == 1),
            _ => false,
        };
        if !is_allowed && self.phase == Phase::Running {
            let exception = match status {
                403 if self.stranded_at.is_some() => Some(Exception::FlowLost),
                500.. => self.exception(cx, cx.now),
                _ => None,
            };
            let found = format!("{change:?} of {} gets {status}", self.legs[index].role);
            self.verdict.fail_unless(exception, Clause::Requests, found);
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Customer => "the customer",
            Role::Staff(_) => "the staff",
            Role::Absent(_) => "an absent agent",
            Role::Consultation => "the consultation",
        })
    }
}

/// An unanswered telephone rings for longer than any deadline of a call without faults.
const ABSENT_RINGS: Duration = Duration::from_secs(20);
