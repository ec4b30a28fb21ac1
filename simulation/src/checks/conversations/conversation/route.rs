//! A caller's route through look-ups, menus, bots, queues and hunting to a person. I-51 and I-70.

use std::time::Duration;

use machine::Instant;

use super::legs::Role;
use super::{Context, Conversation, Phase};
use crate::checks::Clause;
use crate::checks::conversations::oracle::{Expectation, MENU_KEY};
use crate::checks::conversations::resources::{MENU_PART, WAIT_MAX};
use crate::parties::tone::Tone;
use crate::world::fault::{Exception, Kind};
use crate::world::plan::Device;
use crate::world::plan::numbers::Party;
use crate::world::plan::script::{Feature, Features, RING};
use crate::world::services::Service;

/// The progress along one route, as its parties observe it.
pub(super) struct Route {
    pub index: usize,
    pub features: Features,
    pub began: Instant,
    /// When a target of it was last called.
    pub offered: Option<Instant>,
    /// Whether the prompts of an earlier route may still be playing.
    pub follows_flow: bool,
    /// Whether its parties keep the caller at its step: no key is pressed, the bot stays, and the agent is busy.
    pub is_detained: bool,
    /// The stages so far, each with its start.
    stages: Vec<(Stage, Instant)>,
    /// The furthest position in the menu.
    position: Duration,
    key_at: Instant,
    /// Until when a key of the script may be taking the caller out of the menu.
    key_acts_until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Start,
    Menu,
    Bot,
    /// In a queue, or at the targets before the person.
    Hunt,
    /// The person's telephone rings.
    Ringing,
}

impl Route {
    pub fn new(now: Instant, index: usize, features: &Features) -> Route {
        Route {
            index,
            features: features.clone(),
            began: now,
            offered: None,
            follows_flow: false,
            is_detained: false,
            stages: vec![(Stage::Start, now)],
            position: Duration::ZERO,
            key_at: now + MENU_PART * 4,
            key_acts_until: now,
        }
    }

    pub fn has_flow(&self) -> bool {
        self.features.has_any(&Feature::OF_FLOWS)
    }

    pub fn has_queue(&self) -> bool {
        self.features.has_any(&[Feature::Queue, Feature::Overflow])
    }

    /// The present stage, and its start.
    pub fn stage(&self) -> (Stage, Instant) {
        *self.stages.last().expect("it begins with one")
    }

    /// Whether a target has been called, or the first INVITE of a queue may be on its way.
    pub fn may_have_called(&self, now: Instant) -> bool {
        let (stage, since) = self.stage();
        self.offered.is_some() || stage == Stage::Hunt && now < since + FIRST_INVITE
    }

    /// Whether the caller stays at its step until it presses a key, the bot closes or the agent answers.
    pub fn waits_for_party(&self, now: Instant) -> bool {
        match self.stage() {
            (Stage::Menu, _) => (self.key_acts_until..self.began + MENU_PART * 3).contains(&now),
            (Stage::Bot, since) => now < since + BOT_DURATION,
            (Stage::Hunt, _) => self.features.has(Feature::Queue),
            (Stage::Start | Stage::Ringing, _) => false,
        }
    }

    /// Whether the caller of a call's first flow has been in its queue since before a time, and no agent is about to answer.
    pub fn is_queued_since(&self, at: Instant) -> bool {
        let (stage, since) = self.stage();
        self.index == 0 && self.features.has(Feature::Queue) && stage == Stage::Hunt && since < at
    }

    /// Notes a key of the script. Returns false if it must wait, since any key can end a menu.
    pub fn admit_key(&mut self, now: Instant) -> bool {
        if self.is_detained && self.stage().0 == Stage::Menu {
            return false;
        }
        self.key_acts_until = now + Duration::from_secs(1);
        true
    }

    pub fn enter(&mut self, now: Instant, stage: Stage) {
        if stage > self.stage().0 {
            self.stages.push((stage, now));
        }
    }

    /// A target is called. Returns its final response, or 180 if it rings unanswered.
    pub fn offer(&mut self, now: Instant, party: Party) -> u16 {
        self.offered = Some(now);
        self.enter(now, Stage::Hunt);
        let (stage, since) = self.stage();
        let is_engaged = self.features.has(Feature::Queue)
            && stage == Stage::Hunt
            && (self.is_detained || now < since + AGENT_BUSY);
        match party {
            Party::Absent => 180,
            Party::Moved => 302,
            Party::Broken => 503,
            Party::Busy | Party::Forbidden | Party::Customer => 486,
            Party::Staff | Party::External if is_engaged || self.features.has(Feature::Busy) => 486,
            Party::Staff | Party::External => {
                self.enter(now, Stage::Ringing);
                200
            }
        }
    }

    /// The caller receives 20 ms of a part of the menu. Returns how far at least the menu has gone back.
    fn follow_menu(&mut self, now: Instant, part: u8) -> Duration {
        self.enter(now, Stage::Menu);
        let start = MENU_PART * u32::from(part);
        if part == 3 && self.position <= start {
            self.key_at = now;
        }
        let reached = (self.position.max(start) + Duration::from_millis(20)).min(start + MENU_PART);
        self.position = self.position.max(reached);
        self.position - reached
    }

    /// The longest time of the present stage.
    fn stage_max(&self) -> Duration {
        let has = |feature| self.features.has(feature);
        let second = Duration::from_secs(1);
        match self.stage().0 {
            // A placed call's first party rings. A look-up and the connection to a bot may time out.
            Stage::Start => second * 8,
            Stage::Menu => MENU_PART * 4 + KEY_REPEAT_INTERVAL + second * 4,
            Stage::Bot => BOT_DURATION + second * 3,
            Stage::Hunt if has(Feature::Overflow) => WAIT_MAX + second * 2,
            Stage::Hunt if has(Feature::Absent) => RING + second * 2,
            Stage::Hunt => AGENT_BUSY + second * 3,
            Stage::Ringing => second * 4,
        }
    }

    /// The events that its call has had when the person answers.
    fn events(&self) -> impl Iterator<Item = &'static str> {
        let events = [
            (Feature::LookupFails, "lookup-failed"),
            (Feature::MissingPrompt, "prompt-missing"),
            (Feature::BotFails, "stream-failed"),
            (Feature::Overflow, "queue-overflow"),
        ];
        events
            .into_iter()
            .filter(|(feature, _)| self.features.has(*feature))
            .map(|(_, event)| event)
    }
}

/// Whether it may hold a channel of its trunk. A caller in a flow with a queue holds none until a target is called.
fn may_use_channel(conversation: &Conversation, now: Instant) -> bool {
    let is_waiting = conversation.route.as_ref().is_some_and(|route| {
        // The channel of its first attempt is taken before that INVITE arrives.
        let has_just_joined = now.since(route.stage().1) < Duration::from_secs(1);
        route.has_queue()
            && route.index == 0
            && !has_just_joined
            && route
                .offered
                .is_none_or(|at| now.since(at) > RING + AGENT_BUSY)
    });
    match conversation.phase {
        Phase::Waiting => false,
        Phase::Running => {
            !is_waiting
                || conversation
                    .legs
                    .iter()
                    .any(|leg| !leg.phone.is_caller && leg.phone.is_live())
        }
        Phase::Ending(_) => true,
        // The cluster may learn of the end only when a transaction times out.
        Phase::Over(at) => {
            let is_disturbed = conversation.verdict.disturbed_at >= Some(at);
            // If its CANCEL or its answer was lost in a long outage, a call rings on in the cluster.
            let has_unanswered_leg = conversation
                .legs
                .iter()
                .any(|leg| leg.confirmed_at.is_none());
            let noticed = match conversation.outage_end {
                Some(end) if has_unanswered_leg => end + DEFAULT_RING,
                Some(end) => end,
                None => at,
            };
            now < at.max(noticed) + Duration::from_secs(if is_disturbed { 40 } else { 1 })
        }
    }
}

/// The same, or it waits for a target that a rule forbids: the free channel is then kept for it.
pub(in crate::checks::conversations) fn may_claim_channel(
    conversation: &Conversation,
    cx: &Context<'_>,
) -> bool {
    let is_queued = conversation.route.as_ref().is_some_and(Route::has_queue);
    may_use_channel(conversation, cx.now)
        || is_queued && !conversation.is_over() && cx.is_restricted(conversation.began)
}

/// The fewest and the most channels that it holds; `None` while that changes.
pub(in crate::checks::conversations) fn channels(
    conversation: &Conversation,
    now: Instant,
) -> Option<(usize, usize)> {
    match (
        conversation.phase,
        conversation.steady,
        conversation.partner,
    ) {
        (Phase::Waiting | Phase::Over(_), ..) if !may_use_channel(conversation, now) => {
            Some((0, 0))
        }
        (Phase::Running, Some(_), Some(partner)) if conversation.deadlines.are_met() => {
            let at_pbx = usize::from(conversation.legs[partner].phone.device == Device::Pbx);
            // A forwarded leg takes a channel, and so does the first half of a placed call.
            let routes: Vec<&Features> = conversation.script.routes().collect();
            let count = |feature| {
                conversation
                    .reached
                    .iter()
                    .filter(|index| routes[**index].has(feature))
                    .count()
            };
            let others = count(Feature::Forward)
                + usize::from(conversation.has(Feature::Placed))
                + usize::from(conversation.is_redirected_by_order);
            // An overflow target takes none.
            Some((
                at_pbx.saturating_sub(count(Feature::Overflow)),
                at_pbx + others,
            ))
        }
        _ => None,
    }
}

/// Whether the person of a route is connected to the customer; `None` while that changes.
pub(in crate::checks::conversations) fn is_partner(
    conversation: &Conversation,
    route: usize,
    now: Instant,
) -> Option<bool> {
    channels(conversation, now)?;
    let role = conversation.partner.map(|leg| conversation.legs[leg].role);
    Some(conversation.phase == Phase::Running && role == Some(Role::Staff(route)))
}

/// Follows the route by the tone that the customer receives, and drives the customer and the bot.
pub(super) fn follow_route(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    customer: usize,
    received_tone: Option<Tone>,
) {
    // The next menu may play before the API has responded.
    let is_leaving = conversation
        .transfer
        .as_ref()
        .is_some_and(|transfer| transfer.is_under_way());
    let Some(route) = &mut conversation.route else {
        return;
    };
    if route.is_detained {
        return;
    }
    let now = cx.now;
    match received_tone {
        _ if route.follows_flow && now < route.began + Duration::from_secs(1) => {}
        Some(Tone::Menu(part)) if route.features.has(Feature::Menu) => {
            // A key is lost if its node fails before the commit. The menu then plays again, and the caller repeats the key.
            let (stage, since) = route.stage();
            // Without a majority, that commit waits until the cluster has recovered.
            let committed_by = cx.conditions.disturbance_at(since).end;
            if stage > Stage::Menu
                && now.since(since) > Duration::from_secs(1)
                && !is_leaving
                && cx.conditions.has_cluster_changed(since, committed_by)
            {
                route.stages.retain(|(stage, _)| *stage < Stage::Menu);
                conversation.verdict.exceptions.insert(Exception::AudioGap);
            }
            let repeated = route.follow_menu(now, part);
            if repeated > REPEATED_MAX && !route.follows_flow && !is_leaving {
                let is_delayed = cx.conditions.had_fault(&[Kind::Delay], route.began, now);
                conversation.verdict.fail_unless(
                    is_delayed.then_some(Exception::Storm),
                    Clause::MenuKept,
                    format!("the menu goes back to its part {part}"),
                );
            }
        }
        // Until its own bot has connected, a route that follows a flow may still have the music of that flow.
        Some(Tone::Music)
            if route.has_queue() && (!route.follows_flow || route.stage().0 == Stage::Bot) =>
        {
            route.enter(now, Stage::Hunt);
        }
        _ => {}
    }
    let (stage, since) = route.stage();
    if route.features.has(Feature::Menu) && stage <= Stage::Menu && now >= route.key_at {
        route.key_at = now + KEY_REPEAT_INTERVAL;
        let phone = &mut conversation.legs[customer].phone;
        phone.press(&mut cx.devices[phone.device], MENU_KEY);
    }
    for bot in conversation
        .streams
        .iter()
        .filter(|stream| stream.is_bot() && stream.number.route == route.index)
    {
        let is_done = stage > Stage::Bot || now >= since + BOT_DURATION;
        if !bot.peer.is_open() || !is_done {
            continue;
        }
        if route.features.has(Feature::BotFails) {
            bot.peer.fail();
        } else {
            bot.peer.close();
        }
    }
    let index = route.index;
    if let Some(person) = speaker_of(conversation, received_tone, index) {
        conversation.legs[customer].was_connected = true;
        conversation.legs[person].was_connected = true;
        reach(conversation, cx, person);
    }
}

/// The leg of a route's person, if it is up and sends this tone.
pub(super) fn speaker_of(
    conversation: &Conversation,
    tone: Option<Tone>,
    route: usize,
) -> Option<usize> {
    conversation.legs.iter().rposition(|leg| {
        leg.role == Role::Staff(route) && leg.phone.is_up() && Some(leg.phone.tone) == tone
    })
}

/// The next stage of the newest route.
pub(super) fn expected_progress(
    conversation: &Conversation,
    cx: &Context<'_>,
) -> Option<Expectation> {
    let route = conversation
        .transfer
        .as_ref()
        .and_then(|transfer| transfer.route.as_ref())
        .or(conversation.route.as_ref())?;
    let (stage, since) = route.stage();
    let is_channel_taken = cx
        .channel_taken
        .max(cx.paid_legs_full)
        .is_some_and(|at| cx.now.since(at) < Duration::from_secs(1));
    // A customer that holds receives no audio, and a stream that hangs is given up after its third ping.
    let is_suspended = conversation
        .customer()
        .is_some_and(|customer| conversation.legs[customer].phone.is_holding)
        || route.features.has(Feature::Queue)
            && conversation.route.is_some()
            && !conversation.waits_for_itself(cx, route)
            && (is_channel_taken || cx.is_restricted(since))
        || stage == Stage::Bot
            && cx
                .conditions
                .had_outage(Some(Service::Streams), since, cx.now);
    // A transferor sends its REFER after its own re-INVITEs, which wait up to 4 s after glare and have their own deadline.
    let awaits_transferor = conversation.transfer.as_ref().is_some_and(|transfer| {
        !transfer.is_requested
            && transfer
                .transferor
                .is_some_and(|leg| conversation.legs[leg].phone.wanted().is_some())
    });
    let within = if is_suspended || awaits_transferor {
        SUSPENDED_MAX
    } else {
        route.stage_max()
    };
    let mut text = format!(
        "route {} ({}) stays at {stage:?}",
        route.index, route.features
    );
    // The INVITE of a deleted trunk is ignored until that trunk is back, so the deadline begins anew with its 100.
    let has_100 =
        |leg: &super::Leg| cx.devices[leg.phone.device].dialogs[leg.phone.dialog].is_trying;
    if conversation.is_unknown_source(cx) && conversation.legs.first().is_some_and(has_100) {
        text += " after its 100";
    }
    Some(Expectation {
        clause: Clause::Served,
        text,
        within,
    })
}

fn reach(conversation: &mut Conversation, cx: &Context<'_>, person: usize) {
    let route = conversation.route.take().expect("a route has led here");
    conversation.partner = Some(person);
    conversation.reached.push(route.index);
    let features = route
        .features
        .0
        .iter()
        .filter(|feature| **feature != Feature::Long);
    conversation.verdict.features.0.extend(features);
    let has_passed = |stage| route.stages.iter().any(|(passed, _)| *passed == stage);
    let has_skipped_bot =
        route.features.has_any(&[Feature::Bot, Feature::BotFails]) && !has_passed(Stage::Bot);
    if has_skipped_bot
        && cx
            .operator
            .may_have_applied(&[Feature::Delete], route.began)
    {
        // The flow of a deleted trunk calls no target, and its record must report that.
        if !cx
            .conditions
            .had_outage(Some(Service::Streams), route.began, cx.now)
        {
            conversation.events.extend(["flow-without-target"]);
        }
        return;
    }
    conversation.events.extend(route.events());
    let (skipped, exception) = if has_skipped_bot {
        (
            "bot",
            cx.conditions
                .had_outage(Some(Service::Streams), route.began, cx.now)
                .then_some(Exception::ServiceOutage),
        )
    } else if route.features.has(Feature::Menu)
        && !has_passed(Stage::Menu)
        && !conversation.verdict.features.has(Feature::Hold)
    {
        ("menu", conversation.exception(cx, route.began))
    } else {
        return;
    };
    conversation.verdict.fail_unless(
        exception,
        Clause::Served,
        format!("the caller has not heard the {skipped}"),
    );
}

/// The time for which a queue's agent is busy at first.
const AGENT_BUSY: Duration = Duration::from_secs(2);
/// A large INVITE tries TCP for a second before it goes by UDP.
const FIRST_INVITE: Duration = Duration::from_millis(1_200);
/// The default of `timers.ring`.
const DEFAULT_RING: Duration = Duration::from_secs(60);
const BOT_DURATION: Duration = Duration::from_secs(4);
const KEY_REPEAT_INTERVAL: Duration = Duration::from_secs(2);
/// A takeover repeats a second of a prompt, and what was played while its position was being committed.
const REPEATED_MAX: Duration = Duration::from_secs(2);
/// Longer than the other conversations of a tenant keep its channel.
const SUSPENDED_MAX: Duration = Duration::from_secs(300);
