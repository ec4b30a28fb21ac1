//! One conversation: its parties follow a script, and what they observe is compared with what the manual promises.
//!
//! Any action may come at any moment, so nothing here predicts the product's steps. The parties' observations decide who
//! should be connected, and whatever differs from that has a deadline.
//!
//! [`Conversation`] has the life cycle and the legs. `actions`, `orders` and `transfer` act on it, and `audio`, `route`,
//! `flows`, `restrictions` and `records` judge it.

mod actions;
mod audio;
mod endings;
mod flows;
mod hand_over;
mod hold;
mod legs;
mod orders;
mod records;
mod restrictions;
mod route;
mod steps;
mod transfer;

use std::time::Duration;

use machine::{Instant, WallTime};

use super::conditions::Conditions;
use super::operator::Operator;
use super::oracle::{Copies, Deadlines, Digits, Endpoint, Expectation, Verdict};
use crate::checks::Clause;
use crate::checks::invariants::note_shed_transfer;
use crate::parties::{Devices, Hosts, Stream};
use crate::world::fault::{Effects, Exception};
use crate::world::members::Members;
use crate::world::plan::numbers::{Number, Party, call_number};
use crate::world::plan::script::{Feature, Script};
use crate::world::plan::{Device, node_at};
use crate::world::services::Service;
use crate::world::time::TRANSACTION_TIMEOUT;
use actions::Agenda;
use hold::Hold;
use legs::{Leg, Role};
use orders::Orders;
use restrictions::SilentFailure;
use route::Route;
use transfer::Transfer;

pub(super) use actions::steps_not_taken;
pub(super) use audio::{add_stream, exchange_audio};
pub(super) use flows::{COMMITTED_WITHIN, judge_source};
pub(super) use records::judge_records;
pub(super) use route::{channels, is_partner, may_claim_channel};

/// The parts of its tenant and its world that a conversation uses.
pub(super) struct Context<'a> {
    pub now: Instant,
    pub wall: WallTime,
    pub members: &'a Members,
    pub conditions: &'a Conditions,
    pub effects: &'a Effects,
    pub hosts: &'a Hosts,
    pub devices: &'a mut Devices,
    pub operator: &'a mut Operator,
    pub has_stir: bool,
    /// When another conversation last used the trunk's only channel.
    pub channel_taken: Option<Instant>,
    /// When its trunk last had as many legs to carriers as it may.
    pub paid_legs_full: Option<Instant>,
    /// Whether the tenant's spending cap may refuse a leg.
    pub is_near_cap: bool,
    /// When a fault last left the PBX without its registration over TLS, so that no new call could reach it.
    pub tls_binding_lost: Option<Instant>,
    /// For each device, when a fault last left it without the registration that it needs.
    pub flows_lost: [Option<Instant>; Device::ALL.len()],
}

pub(super) struct Conversation {
    pub verdict: Verdict,
    script: Script,
    phase: Phase,
    began: Instant,
    agenda: Agenda,
    legs: Vec<Leg>,
    streams: Vec<Stream>,
    /// The leg that the customer is connected to.
    partner: Option<usize>,
    /// The route to the next partner, while there is none.
    route: Option<Route>,
    transfer: Option<Transfer>,
    /// The routes that have reached their person.
    reached: Vec<usize>,
    /// When a transfer last took effect.
    transferred_at: Option<Instant>,
    /// The end of a long outage in which a party has given up. Only then can the cluster learn of that.
    outage_end: Option<Instant>,
    /// Whether the API has taken the caller from a flow.
    is_redirected_by_order: bool,
    /// When a node first stopped serving whose own address is the only one that a leg's peer admits.
    stranded_at: Option<Instant>,
    /// When such a peer last missed a re-INVITE, which came from another node.
    missed_move_at: Option<Instant>,
    /// The earliest time of the next OPTIONS.
    probe_at: Instant,
    /// With whom, and since when, the customer has had an unchanged two-way session.
    steady: Option<(Endpoint, Instant)>,
    orders: Orders,
    hold: Hold,
    /// When the API last ended a hold.
    hold_ended_at: Option<Instant>,
    digits: Digits,
    copies: Copies,
    deadlines: Deadlines,
    /// The events that the records must report.
    events: Vec<&'static str>,
    silent_failures: Vec<SilentFailure>,
    /// The transfers whose target has failed, as their parties have observed. Each has an event of its own.
    transfers_seen_to_fail: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Waiting,
    Running,
    /// A party has left at this time, and the others must be released.
    Ending(Instant),
    /// All legs had ended at this time.
    Over(Instant),
}

impl Conversation {
    pub fn new(script: Script) -> Conversation {
        Conversation {
            verdict: Verdict::default(),
            phase: Phase::Waiting,
            began: script.at,
            agenda: Agenda::new(&script),
            script,
            legs: Vec::new(),
            streams: Vec::new(),
            partner: None,
            route: None,
            transfer: None,
            reached: Vec::new(),
            transferred_at: None,
            outage_end: None,
            is_redirected_by_order: false,
            stranded_at: None,
            missed_move_at: None,
            probe_at: Instant::ZERO,
            steady: None,
            orders: Orders::default(),
            hold: Hold::Off,
            hold_ended_at: None,
            digits: Digits::default(),
            copies: Copies::default(),
            deadlines: Deadlines::default(),
            events: Vec::new(),
            silent_failures: Vec::new(),
            transfers_seen_to_fail: 0,
        }
    }

    pub const fn id(&self) -> u8 {
        self.script.id
    }

    pub const fn call_number(&self) -> u32 {
        call_number(self.script.id)
    }

    pub fn has_begun(&self) -> bool {
        self.phase != Phase::Waiting
    }

    pub const fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Over(_))
    }

    /// Lets the parties do what is due. `may_begin`: the tenant exists, and its PBX can be called.
    pub fn poll(&mut self, cx: &mut Context<'_>, may_begin: bool) {
        self.verdict.now = cx.now;
        if self.phase == Phase::Waiting && may_begin && cx.now >= self.script.at {
            self.begin(cx);
        }
        let is_active = self.has_begun() && !self.is_over();
        if is_active && (!self.is_calm(cx) || self.deadlines.is_recovering()) {
            self.disturb(cx);
            for node in cx.members.alive() {
                note_shed_transfer(cx.now, &node, self.call_number(), cx.effects);
                flows::note_lost_internal_invite(self, cx, &node);
            }
        }
        flows::note_stranded_legs(self, cx);
        self.poll_legs(cx);
        self.note_timeouts(cx);
        orders::poll_orders(self, cx);
        if self.phase == Phase::Running {
            hold::poll_hold(self, cx);
            transfer::poll_transfer(self, cx);
            actions::poll_agenda(self, cx);
            // A hang-up counts before the other leg can learn of it.
            self.poll_legs(cx);
        }
    }

    /// Compares the present state with what it should be.
    pub fn check(&mut self, cx: &mut Context<'_>) {
        let mut unmet = Vec::new();
        match self.phase {
            Phase::Waiting | Phase::Over(_) => return,
            Phase::Running => {
                unmet.extend(route::expected_progress(self, cx));
                unmet.extend(self.expected_changes());
                unmet.extend(audio::expected_audio(self, cx));
                unmet.extend(audio::expected_silence(self, cx));
            }
            Phase::Ending(_) if self.legs.iter().any(|leg| leg.phone.is_live()) => {}
            Phase::Ending(_) => self.phase = Phase::Over(cx.now),
        }
        unmet.extend(self.expected_ends(cx));
        if cx
            .conditions
            .unhealthy(cx.now)
            .any(|service| self.uses(service))
        {
            self.note(Feature::Outage);
        }
        let since = self.deadlines.unmet_since();
        if flows::awaits_registration(self, cx)
            || flows::has_lost_flow(self, cx, since) && !flows::bye_can_follow(self, cx, since)
        {
            cx.effects.strand(self.call_number(), cx.now);
        }
        let is_calm = self.is_calm(cx);
        // At a floating home, the audio of an established call returns without any SIP message.
        if !is_calm
            && (self.uses_fixed_home(cx)
                || unmet
                    .iter()
                    .any(|expectation| expectation.clause != Clause::PartnersAudio))
        {
            self.deadlines.extend();
        }
        if let Some(overdue) = self.deadlines.update(cx.now, is_calm, unmet).cloned() {
            self.report_overdue(cx, overdue);
        } else if let Some(late) = self.deadlines.late(cx.now).cloned() {
            let Some(exception) = self.exception(cx, self.deadlines.unmet_since()) else {
                return self.report_overdue(cx, late);
            };
            self.verdict.exceptions.insert(exception);
            self.probe_legs(cx);
        }
    }

    /// Records that a fault, or the recovery from one, affects it now.
    fn disturb(&mut self, cx: &Context<'_>) {
        self.verdict.disturbed_at = Some(cx.now);
        if cx.effects.storm(Instant::ZERO, cx.now).is_some() {
            self.verdict.storm_at = Some(cx.now);
        }
    }

    /// A party whose BYE may have been lost asks whether its dialog still exists.
    fn probe_legs(&mut self, cx: &mut Context<'_>) {
        // After the loss of a connection or an address, that is up to the cluster.
        let lost =
            cx.effects
                .lost_message(self.call_number(), self.deadlines.unmet_since(), cx.now);
        let is_harmed = lost == Some(Exception::HarmedMessage)
            || self.outage_end.is_some()
            || cx.effects.is_corrupted(self.call_number());
        if cx.now < self.probe_at || !is_harmed {
            return;
        }
        self.probe_at = cx.now + PROBE_INTERVAL;
        for leg in self.legs.iter().filter(|leg| leg.phone.is_up()) {
            leg.phone
                .send(&mut cx.devices[leg.phone.device], "OPTIONS", &[], "");
        }
    }

    /// Whether the conversation depends on a service now. `None` stands for the recorders.
    fn uses(&self, service: Option<Service>) -> bool {
        let features: &[Feature] = match service {
            None => &[Feature::Siprec],
            Some(Service::Storage) => &[Feature::File, Feature::Required, Feature::Record],
            Some(Service::Streams) => &[Feature::Listen, Feature::Bot, Feature::BotFails],
            Some(Service::Lookups) => &[Feature::Lookup, Feature::LookupFails],
        };
        self.verdict.features.has_any(features)
            || self
                .route
                .as_ref()
                .is_some_and(|route| route.features.has_any(features))
    }

    fn begin(&mut self, cx: &mut Context<'_>) {
        self.phase = Phase::Running;
        self.began = cx.now;
        self.route = Some(Route::new(cx.now, 0, &self.script.features));
        let staff = self.number(Party::Staff, 0).to_string();
        let customer = self.number(Party::Customer, 0).to_string();
        if self.has(Feature::Placed) {
            orders::place(self, cx);
        } else if self.script.is_outgoing() {
            let dialled = if self.has(Feature::Emergency) {
                "112"
            } else {
                &customer
            };
            self.call(
                cx,
                Role::Staff(0),
                Device::Pbx,
                [&staff, dialled],
                Vec::new(),
            );
        } else {
            let identity = || {
                format!(
                    "Identity: {}",
                    crate::world::deployment::stir::identity(&customer, &staff, cx.wall)
                )
            };
            let fields = Vec::from_iter(cx.has_stir.then(identity));
            self.call(
                cx,
                Role::Customer,
                Device::Carrier,
                [&customer, &staff],
                fields,
            );
        }
    }

    /// Reports an overdue expectation, and ends the conversation, since nothing after it could be judged.
    fn report_overdue(&mut self, cx: &mut Context<'_>, overdue: Expectation) {
        let may_ring = self.may_ring_after_outage(cx.now);
        if overdue.clause == Clause::Served && !may_ring && self.fail_silently(cx) {
            return;
        }
        // The party has waited long enough. I-44 judges that by the messages.
        if overdue.clause == Clause::Released {
            return self.abandon(cx);
        }
        let since = self.deadlines.unmet_since();
        let exception = match overdue.clause {
            // A party has given up while all nodes were off, and will never say so again.
            _ if self
                .outage_end
                .is_some_and(|end| since < end + TRANSACTION_TIMEOUT) =>
            {
                Some(Exception::Storm)
            }
            Clause::Served if may_ring => Some(Exception::Storm),
            // The cluster ends the call when that re-INVITE times out. Until then, a hold or its end restarts the deadline.
            Clause::PartnersAudio
                if self
                    .missed_move_at
                    .is_some_and(|at| cx.now < at + TRANSACTION_TIMEOUT) =>
            {
                Some(Exception::FlowLost)
            }
            // Until that request times out, its party refuses the re-INVITE that would restore the audio.
            Clause::PartnersAudio if self.has_interrupted_request() => cx
                .effects
                .lost_transaction(self.call_number(), "INVITE", cx.now)
                .filter(|cause| match cause {
                    Exception::ConnectionLost => self.is_blocked_by_glare(),
                    cause => *cause == Exception::FixedHomeLost,
                }),
            Clause::Requests if self.has_interrupted_request() => self.lost_message(cx, since),
            _ => None,
        };
        self.verdict
            .fail_unless(exception, overdue.clause, overdue.text);
        self.abandon(cx);
    }

    /// Whether a re-INVITE or UPDATE has been without a final response since a fault.
    fn has_interrupted_request(&self) -> bool {
        self.legs
            .iter()
            .filter_map(|leg| leg.phone.requested)
            .any(|sent| self.verdict.disturbed_at >= Some(sent))
    }

    /// Whether a party has refused a re-INVITE because of one of its own, which is still open.
    fn is_blocked_by_glare(&self) -> bool {
        self.legs
            .iter()
            .any(|leg| leg.phone.requested.is_some() && leg.phone.has_refused_for_glare)
    }

    fn expected_changes(&self) -> impl Iterator<Item = Expectation> {
        let waiting = self
            .legs
            .iter()
            .filter(|leg| leg.phone.is_up() && !leg.phone.is_stable());
        // The manual lets a caller's offers be refused while a flow calls a target.
        let within = if self.route.is_some() || self.transfer.is_some() {
            40
        } else {
            10
        };
        waiting.map(move |leg| Expectation {
            clause: Clause::Requests,
            text: format!(
                "{} can't complete its change {:?}",
                leg.role,
                leg.phone.wanted()
            ),
            within: Duration::from_secs(within),
        })
    }

    /// Whether the cluster carries it as several calls.
    fn is_joined(&self) -> bool {
        self.transferred_at.is_some() || self.has(Feature::Placed)
    }

    fn is_calm(&self, cx: &Context<'_>) -> bool {
        let half_open_until = cx.effects.half_open_until(self.call_number());
        cx.conditions.is_calm(cx.now)
            && !flows::awaits_registration(self, cx)
            && half_open_until.is_none_or(|until| cx.now > until + RECONNECTION)
    }

    fn uses_fixed_home(&self, cx: &Context<'_>) -> bool {
        let next_hops = self.legs.iter().map(|leg| {
            cx.devices[leg.phone.device].dialogs[leg.phone.dialog]
                .next_hop()
                .ip()
        });
        self.verdict.features.has(Feature::FixedHome)
            || next_hops
                .map(crate::world::deployment::primary)
                .any(|address| node_at(address).is_some())
    }

    /// The devices that may have one of its legs.
    fn devices(&self) -> Vec<Device> {
        let mut devices = vec![Device::Pbx, Device::Carrier];
        if self
            .script
            .routes()
            .any(|route| route.has_any(&[Feature::Forward, Feature::External]))
        {
            devices.push(Device::SecondCarrier);
        }
        devices
    }

    /// The route of the call, and that of its transfer.
    fn routes_mut(&mut self) -> impl Iterator<Item = &mut Route> {
        self.route.iter_mut().chain(
            self.transfer
                .iter_mut()
                .filter_map(|transfer| transfer.route.as_mut()),
        )
    }

    fn ended(&self, cx: &Context<'_>) -> Instant {
        if let Phase::Over(at) = self.phase {
            at
        } else {
            cx.now
        }
    }

    fn has(&self, feature: Feature) -> bool {
        self.script.features.has(feature)
    }

    /// Records that a feature has taken effect.
    fn note(&mut self, feature: Feature) {
        self.verdict.features.0.insert(feature);
    }

    const fn number(&self, party: Party, route: usize) -> Number {
        Number::new(self.script.id, party, route)
    }
}

/// The changes by which the operator forbids new legs.
const BANS: [Feature; 4] = [
    Feature::Suspend,
    Feature::SuspendHangUp,
    Feature::Block,
    Feature::Delete,
];
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The time for a new connection, after a half-open one has timed out.
const RECONNECTION: Duration = Duration::from_secs(2);
