//! The audio and the digits of a conversation. I-66: each party receives its partner's audio and no other.

use std::time::Duration;

use super::legs::Role;
use super::route::Stage;
use super::{Context, Conversation, Phase};
use crate::conversations::oracle::{AUDIO, Endpoint, Expectation};
use crate::conversations::parties::{DigitMode, Stream};
use crate::conversations::script::Feature;
use crate::conversations::tone::{Speaker, Tone};
use crate::services::Service;

impl Conversation {
    /// A node has connected to a bot or a listener.
    pub fn add_stream(&mut self, stream: Stream) {
        let now = self.verdict.now;
        if let Some(route) =
            self.routes_mut().find(|route| stream.is_bot() && route.index == stream.number.route)
        {
            route.enter(now, Stage::Bot);
        }
        self.streams.push(stream);
    }

    /// All parties send and receive 20 ms.
    pub fn exchange_audio(&mut self, cx: &mut Context<'_>) {
        for (index, leg) in self.legs.iter_mut().enumerate() {
            let before = leg.phone.receiver.detector.current(cx.now - Duration::from_millis(20));
            leg.phone.exchange_audio(cx.now, &mut cx.devices[leg.phone.device]);
            let heard = leg.phone.receiver.detector.current(cx.now);
            if leg.phone.is_live() && (heard != before || !leg.phone.receiver.digits.is_empty()) {
                tracing::debug!(
                    "#{} {:?} hears {heard:?} {:?}",
                    super::call_number(self.script.id),
                    leg.role,
                    leg.phone.receiver.digits
                );
            }
            for digit in leg.phone.receiver.digits.drain(..) {
                self.digits.receive(Endpoint::Leg(index), digit, &mut self.verdict);
            }
        }
        for (index, stream) in self.streams.iter_mut().enumerate() {
            stream.exchange_audio(cx.now);
            if stream.is_bot() {
                for digit in stream.tracks[0].digits.drain(..) {
                    self.digits.receive(Endpoint::Bot(index), digit, &mut self.verdict);
                }
            }
        }
        self.check_sources(cx);
        let mut exchanged = Vec::new();
        if let (Phase::Running, Some(customer)) = (self.phase, self.customer()) {
            let heard = self.tone_at(cx, Endpoint::Leg(customer));
            self.follow_transfer(cx, heard);
            self.follow_route(cx, customer, heard);
            if let Some((far, _)) = self.steady
                && !self.orders.may_be_paused()
            {
                exchanged.extend([heard, self.tone_at(cx, far)].into_iter().flatten());
            }
        }
        self.copies.advance(cx.now, self.verdict.disturbed_at != Some(cx.now), &exchanged);
        self.update_steady(cx);
        self.digits.check(self.steady.map(|(_, since)| since), &mut self.verdict);
    }

    /// The parties that do not hear whom they should.
    pub(super) fn expected_audio(&self, cx: &Context<'_>) -> Vec<Expectation> {
        let Some(customer) = self.customer() else { return Vec::new() };
        let near = Endpoint::Leg(customer);
        let mut wanted = Vec::new();
        match (self.far_end(cx), &self.route) {
            _ if self.transfer.as_ref().is_some_and(|transfer| transfer.is_under_way()) => {}
            (Some(far), _) => wanted.extend([(near, self.tone_of(far)), (far, self.tone_of(near))]),
            (None, Some(route)) if route.features.has(Feature::Queue) && route.stage().0 == Stage::Hunt => {
                wanted.push((near, Tone::Music))
            }
            (None, _) => {}
        }
        let mut unmet = Vec::new();
        for leg in self.legs.iter().filter(|leg| leg.phone.is_up() && !leg.phone.is_holding) {
            if leg.phone.receiver.unknown_format.is_some() {
                unmet.push(format!("{} gets a format that it did not negotiate", leg.role));
            }
        }
        for (listener, tone) in wanted {
            let name = match listener {
                Endpoint::Leg(index) if self.legs[index].phone.is_holding => continue,
                Endpoint::Leg(index) => self.legs[index].role.to_string(),
                Endpoint::Bot(_) => "the bot".to_owned(),
            };
            if self.tone_at(cx, listener) != Some(tone) {
                unmet.push(format!("{name} does not hear {tone}"));
            }
        }
        unmet.into_iter().map(|text| Expectation { clause: AUDIO, text, within: AUDIO_WITHIN }).collect()
    }

    /// The parties that receive the customer or its partner, although they are not connected to it.
    pub(super) fn expected_silence(&self, cx: &Context<'_>) -> Vec<Expectation> {
        let requested = self.transfer.as_ref().filter(|transfer| transfer.is_under_way());
        let routes = || self.route.iter().chain(requested.and_then(|transfer| transfer.route.as_ref()));
        let mut outsiders = Vec::new();
        for (index, leg) in self.legs.iter().enumerate() {
            let is_target = routes().any(|route| leg.role == Role::Staff(route.index));
            if leg.role != Role::Customer && self.partner != Some(index) && !is_target {
                outsiders.push((Endpoint::Leg(index), leg.role.to_string()));
            }
        }
        for (index, stream) in self.streams.iter().enumerate().filter(|(_, stream)| stream.is_bot()) {
            if routes().all(|route| route.index != stream.number.route) {
                outsiders.push((Endpoint::Bot(index), "the bot".to_owned()));
            }
        }
        let mut unmet = Vec::new();
        for speaker in [self.customer(), self.partner].into_iter().flatten() {
            let tone = self.legs[speaker].phone.tone;
            for (_, name) in
                outsiders.iter().filter(|(listener, _)| self.tone_at(cx, *listener) == Some(tone))
            {
                let text = format!("{name} receives {tone} without being connected");
                unmet.push(Expectation { clause: AUDIO, text, within: SILENCE_WITHIN });
            }
        }
        unmet
    }

    /// Records a digit for the customer or for its partner, and returns its key. `source` names its sender's mode.
    pub(super) fn expect_digit(
        &mut self,
        cx: &Context<'_>,
        is_for_customer: bool,
        source: &str,
    ) -> Option<char> {
        let receiver = match self.steady {
            Some(_) if is_for_customer => self.customer().map(Endpoint::Leg),
            steady => steady.map(|(far, _)| far),
        };
        let (mode, name) = match receiver {
            Some(Endpoint::Leg(index)) => {
                let phone = &self.legs[index].phone;
                (phone.digit_mode(&cx.devices[phone.device]), "a telephone")
            }
            Some(Endpoint::Bot(_)) => (Some(DigitMode::Event), "a bot"),
            None => (None, "a session that changes"),
        };
        self.digits.press(
            cx.now,
            receiver.zip(mode),
            format!("a digit by {source} to {name}{}", self.circumstances(cx)),
        )
    }

    pub(super) fn tone_at(&self, cx: &Context<'_>, endpoint: Endpoint) -> Option<Tone> {
        match endpoint {
            Endpoint::Leg(index) => self.legs[index].phone.receiver.detector.current(cx.now),
            Endpoint::Bot(index) => self.streams[index].tracks[0].detector.current(cx.now),
        }
    }

    fn tone_of(&self, endpoint: Endpoint) -> Tone {
        match endpoint {
            Endpoint::Leg(index) => self.legs[index].phone.tone,
            Endpoint::Bot(_) => Tone::Voice(self.script.id, Speaker::Bot),
        }
    }

    /// The person or the bot that the customer should be talking to.
    fn far_end(&self, cx: &Context<'_>) -> Option<Endpoint> {
        let Some(route) = &self.route else { return self.partner.map(Endpoint::Leg) };
        let (Stage::Bot, since) = route.stage() else { return None };
        if cx.conditions.had_outage(Some(Service::Streams), since, cx.now) {
            return None;
        }
        let newest =
            self.streams.iter().rposition(|stream| stream.is_bot() && stream.number.route == route.index)?;
        self.streams[newest].peer.is_open().then_some(Endpoint::Bot(newest))
    }

    fn update_steady(&mut self, cx: &Context<'_>) {
        let is_unchanged = |endpoint| match endpoint {
            Endpoint::Leg(index) => {
                let phone = &self.legs[index].phone;
                phone.is_stable()
                    && !phone.is_holding
                    && cx.now.since(phone.changed) > Duration::from_millis(100)
            }
            Endpoint::Bot(_) => true,
        };
        let is_quiet =
            self.phase == Phase::Running && self.transfer.is_none() && !self.orders.is_playing(cx.now);
        self.steady = match (self.customer(), self.far_end(cx)) {
            (Some(customer), Some(far))
                if is_quiet && is_unchanged(Endpoint::Leg(customer)) && is_unchanged(far) =>
            {
                self.steady.filter(|(known, _)| *known == far).or(Some((far, cx.now)))
            }
            _ => None,
        };
    }

    /// Nobody hears another conversation or itself, whatever the faults are.
    fn check_sources(&mut self, cx: &Context<'_>) {
        let bots = (0..self.streams.len()).filter(|index| self.streams[*index].is_bot()).map(Endpoint::Bot);
        let listeners: Vec<Endpoint> = (0..self.legs.len()).map(Endpoint::Leg).chain(bots).collect();
        for listener in listeners {
            let found = match self.tone_at(cx, listener) {
                Some(Tone::Voice(other, _)) if other != self.script.id => {
                    format!("call #{}", super::call_number(other))
                }
                Some(Tone::Voice(_, Speaker::Secret)) => continue,
                Some(tone) if tone == self.tone_of(listener) => "itself".to_owned(),
                _ => continue,
            };
            self.verdict
                .fail(AUDIO, format!("{} hears {found}{}", self.tone_of(listener), self.circumstances(cx)));
        }
    }
}

/// Packets in transit, and the detection.
const SILENCE_WITHIN: Duration = Duration::from_millis(700);
/// A prompt of the API, a digit and the detection.
const AUDIO_WITHIN: Duration = Duration::from_millis(1_500);
