//! The audio and the digits of a conversation. I-66: each party receives its partner's audio and no other.

use std::time::Duration;

use super::hold::Hold;
use super::legs::Role;
use super::route::{Route, Stage};
use super::{Context, Conversation, Phase, route, transfer};
use crate::checks::Clause;
use crate::checks::conversations::oracle::{Endpoint, Expectation};
use crate::parties::tone::{Speaker, Tone};
use crate::parties::{DigitMode, Stream};
use crate::world::fault::Exception;
use crate::world::plan::script::Feature;
use crate::world::services::Service;

/// A node has connected to a bot or a listener.
pub(in crate::checks::conversations) fn add_stream(
    conversation: &mut Conversation,
    stream: Stream,
) {
    let now = conversation.verdict.now;
    if let Some(route) = conversation
        .routes_mut()
        .find(|route| stream.is_bot() && route.index == stream.number.route)
    {
        route.enter(now, Stage::Bot);
    }
    conversation.streams.push(stream);
}

/// All parties send and receive 20 ms.
pub(in crate::checks::conversations) fn exchange_audio(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
) {
    for (index, leg) in conversation.legs.iter_mut().enumerate() {
        let before = leg
            .phone
            .receiver
            .detector
            .current(cx.now - Duration::from_millis(20));
        leg.phone
            .exchange_audio(cx.now, &mut cx.devices[leg.phone.device]);
        let audio = &mut cx.devices[leg.phone.device].dialogs[leg.phone.dialog].audio;
        if audio.receives_reused_index() {
            let found = format!("{} gets two reports with one index", leg.role);
            conversation.verdict.fail(Clause::FreshIndex, found);
        }
        let received_tone = leg.phone.receiver.detector.current(cx.now);
        if leg.phone.is_live() && (received_tone != before || !leg.phone.receiver.digits.is_empty())
        {
            tracing::debug!(
                "#{} {:?} hears {received_tone:?} {:?}",
                super::call_number(conversation.script.id),
                leg.role,
                leg.phone.receiver.digits
            );
        }
        for digit in leg.phone.receiver.digits.drain(..) {
            conversation
                .digits
                .receive(Endpoint::Leg(index), digit, &mut conversation.verdict);
        }
    }
    for (index, stream) in conversation.streams.iter_mut().enumerate() {
        stream.exchange_audio(cx.now);
        if stream.is_bot() {
            for digit in stream.tracks[0].digits.drain(..) {
                conversation
                    .digits
                    .receive(Endpoint::Bot(index), digit, &mut conversation.verdict);
            }
        }
    }
    check_sources(conversation, cx);
    let mut exchanged = Vec::new();
    if let (Phase::Running, Some(customer)) = (conversation.phase, conversation.customer()) {
        let received_tone = tone_at(conversation, cx, Endpoint::Leg(customer));
        // The last of a hold's music is not that of a queue.
        let is_of_hold = received_tone == Some(Tone::Music)
            && conversation
                .hold_ended_at
                .is_some_and(|at| cx.now.since(at) < SILENCE_WITHIN);
        let route_tone = if is_of_hold { None } else { received_tone };
        transfer::follow_transfer(conversation, cx, route_tone);
        route::follow_route(conversation, cx, customer, route_tone);
        if let Some((far, _)) = conversation.steady
            && !conversation.orders.may_be_paused()
        {
            exchanged.extend(
                [received_tone, tone_at(conversation, cx, far)]
                    .into_iter()
                    .flatten(),
            );
        }
    }
    conversation.copies.advance(
        cx.now,
        conversation.verdict.disturbed_at != Some(cx.now),
        &exchanged,
    );
    update_steady(conversation, cx);
    let number = conversation.call_number();
    conversation.digits.check(
        conversation.steady.map(|(_, since)| since),
        || {
            let mut legs = conversation.legs.iter();
            if legs.any(|leg| cx.devices[leg.phone.device].has_unsent_info(leg.phone.dialog)) {
                return Some(Exception::ConnectionLost);
            }
            cx.effects.lost_transaction(number, "INFO", cx.now)
        },
        &mut conversation.verdict,
    );
}

/// The parties that do not receive the expected tone.
pub(super) fn expected_audio(conversation: &Conversation, cx: &Context<'_>) -> Vec<Expectation> {
    let Some(customer) = conversation.customer() else {
        return Vec::new();
    };
    let near = Endpoint::Leg(customer);
    let mut wanted = Vec::new();
    match (far_end(conversation, cx), &conversation.route) {
        _ if conversation
            .transfer
            .as_ref()
            .is_some_and(|transfer| transfer.is_under_way()) => {}
        _ if conversation.hold == Hold::Unknown => {}
        _ if conversation.hold != Hold::Off => wanted.push((near, Tone::Music)),
        (Some(far), _) => wanted.extend([
            (near, tone_of(conversation, far)),
            (far, tone_of(conversation, near)),
        ]),
        (None, Some(route))
            if route.features.has(Feature::Queue) && route.stage().0 == Stage::Hunt =>
        {
            wanted.push((near, Tone::Music))
        }
        (None, _) => {}
    }
    let mut unmet = Vec::new();
    for leg in conversation
        .legs
        .iter()
        .filter(|leg| leg.phone.is_up() && !leg.phone.is_holding)
    {
        if leg.phone.receiver.unknown_format.is_some() {
            unmet.push(format!(
                "{} gets a format that it did not negotiate",
                leg.role
            ));
        }
    }
    for (listener, tone) in wanted {
        let name = match listener {
            Endpoint::Leg(index) if conversation.legs[index].phone.is_holding => continue,
            Endpoint::Leg(index) => conversation.legs[index].role.to_string(),
            Endpoint::Bot(_) => "the bot".to_owned(),
        };
        if tone_at(conversation, cx, listener) != Some(tone) {
            // A pause changes the tone, but does not begin another silence with a deadline of its own.
            let source = if listener == near {
                conversation.partner
            } else {
                Some(customer)
            };
            let tone = match (tone, source) {
                (Tone::Voice(id, Speaker::Secret), Some(leg)) => {
                    Tone::Voice(id, conversation.legs[leg].speaker)
                }
                _ => tone,
            };
            unmet.push(format!("{name} does not hear {tone}"));
        }
    }
    unmet
        .into_iter()
        .map(|text| Expectation {
            clause: Clause::PartnersAudio,
            text,
            within: AUDIO_WITHIN,
        })
        .collect()
}

/// The parties that receive the customer or its partner, although they are not connected to it.
pub(super) fn expected_silence(conversation: &Conversation, cx: &Context<'_>) -> Vec<Expectation> {
    let requested = conversation
        .transfer
        .as_ref()
        .filter(|transfer| transfer.is_under_way());
    let routes = || {
        conversation
            .route
            .iter()
            .chain(requested.and_then(|transfer| transfer.route.as_ref()))
    };
    let mut outsiders = Vec::new();
    if let (Hold::On(_), Some(far)) = (conversation.hold, far_end(conversation, cx)) {
        outsiders.push((far, "the party that holds".to_owned()));
    }
    for (index, leg) in conversation.legs.iter().enumerate() {
        let is_target = routes().any(|route| leg.role == Role::Staff(route.index));
        if leg.role != Role::Customer && conversation.partner != Some(index) && !is_target {
            outsiders.push((Endpoint::Leg(index), leg.role.to_string()));
        }
    }
    for (index, stream) in conversation
        .streams
        .iter()
        .enumerate()
        .filter(|(_, stream)| stream.is_bot())
    {
        // A caller that was transferred to a flow stays there until the API's next target answers.
        let may_stay =
            conversation.is_joined() && !conversation.reached.contains(&stream.number.route);
        let is_next_step =
            |route: &Route| stream.opened > route.began && conversation.may_be_back_in_flow(cx);
        let is_in_former_flow =
            |route: &Route| route.follows_flow && (may_stay || is_next_step(route));
        if !routes().any(|route| route.index == stream.number.route || is_in_former_flow(route)) {
            outsiders.push((Endpoint::Bot(index), "the bot".to_owned()));
        }
    }
    let mut unmet = Vec::new();
    for speaker in [conversation.customer(), conversation.partner]
        .into_iter()
        .flatten()
    {
        let tone = conversation.legs[speaker].phone.tone;
        for (_, name) in outsiders
            .iter()
            .filter(|(listener, _)| tone_at(conversation, cx, *listener) == Some(tone))
        {
            let text = format!("{name} receives {tone} without being connected");
            unmet.push(Expectation {
                clause: Clause::PartnersAudio,
                text,
                within: SILENCE_WITHIN,
            });
        }
    }
    unmet
}

/// Records a digit for the customer or for its partner, and returns its key. `source` names its sender's mode.
pub(super) fn expect_digit(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    is_for_customer: bool,
    source: &str,
) -> Option<char> {
    let receiver = match conversation.steady {
        Some(_) if is_for_customer => conversation.customer().map(Endpoint::Leg),
        steady => steady.map(|(far, _)| far),
    };
    let (mode, name) = match receiver {
        Some(Endpoint::Leg(index)) => {
            let phone = &conversation.legs[index].phone;
            (phone.digit_mode(&cx.devices[phone.device]), "a telephone")
        }
        Some(Endpoint::Bot(_)) => (Some(DigitMode::Event), "a bot"),
        None => (None, "a session that changes"),
    };
    conversation.digits.press(
        cx.now,
        receiver.zip(mode),
        format!("a digit by {source} to {name}"),
    )
}

pub(super) fn tone_at(
    conversation: &Conversation,
    cx: &Context<'_>,
    endpoint: Endpoint,
) -> Option<Tone> {
    match endpoint {
        Endpoint::Leg(index) => conversation.legs[index]
            .phone
            .receiver
            .detector
            .current(cx.now),
        Endpoint::Bot(index) => conversation.streams[index].tracks[0]
            .detector
            .current(cx.now),
    }
}

fn tone_of(conversation: &Conversation, endpoint: Endpoint) -> Tone {
    match endpoint {
        Endpoint::Leg(index) => conversation.legs[index].phone.tone,
        Endpoint::Bot(_) => Tone::Voice(conversation.script.id, Speaker::Bot),
    }
}

/// The person or the bot that the customer should be talking to.
fn far_end(conversation: &Conversation, cx: &Context<'_>) -> Option<Endpoint> {
    let Some(route) = &conversation.route else {
        return conversation.partner.map(Endpoint::Leg);
    };
    let (Stage::Bot, since) = route.stage() else {
        return None;
    };
    if cx
        .conditions
        .had_outage(Some(Service::Streams), since, cx.now)
    {
        return None;
    }
    let newest = conversation
        .streams
        .iter()
        .rposition(|stream| stream.is_bot() && stream.number.route == route.index)?;
    conversation.streams[newest]
        .peer
        .is_open()
        .then_some(Endpoint::Bot(newest))
}

fn update_steady(conversation: &mut Conversation, cx: &Context<'_>) {
    let is_unchanged = |endpoint| match endpoint {
        Endpoint::Leg(index) => {
            let phone = &conversation.legs[index].phone;
            phone.is_stable()
                && !phone.is_holding
                && cx.now.since(phone.changed) > Duration::from_millis(100)
        }
        Endpoint::Bot(_) => true,
    };
    let is_quiet = conversation.phase == Phase::Running
        && conversation.transfer.is_none()
        && conversation.hold == Hold::Off
        && !conversation.orders.is_playing(cx.now);
    conversation.steady = match (conversation.customer(), far_end(conversation, cx)) {
        (Some(customer), Some(far))
            if is_quiet && is_unchanged(Endpoint::Leg(customer)) && is_unchanged(far) =>
        {
            conversation
                .steady
                .filter(|(known, _)| *known == far)
                .or(Some((far, cx.now)))
        }
        _ => None,
    };
}

/// No party receives its own audio or another conversation's, whatever the faults are.
fn check_sources(conversation: &mut Conversation, cx: &Context<'_>) {
    let bots = (0..conversation.streams.len())
        .filter(|index| conversation.streams[*index].is_bot())
        .map(Endpoint::Bot);
    let listeners: Vec<Endpoint> = (0..conversation.legs.len())
        .map(Endpoint::Leg)
        .chain(bots)
        .collect();
    for listener in listeners {
        let (clause, found) = match tone_at(conversation, cx, listener) {
            Some(Tone::Voice(other, _)) if other != conversation.script.id => (
                Clause::NoForeignAudio,
                format!("call #{}", super::call_number(other)),
            ),
            Some(Tone::Voice(_, Speaker::Secret)) => continue,
            Some(tone) if tone == tone_of(conversation, listener) => {
                (Clause::PartnersAudio, "itself".to_owned())
            }
            _ => continue,
        };
        conversation.verdict.fail(
            clause,
            format!("{} hears {found}", tone_of(conversation, listener)),
        );
    }
}

/// Packets in transit, and the detection.
const SILENCE_WITHIN: Duration = Duration::from_millis(700);
/// A prompt of the API, a digit and the detection.
const AUDIO_WITHIN: Duration = Duration::from_millis(1_500);
