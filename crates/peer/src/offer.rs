//! SDP offer/answer between the two ends of a dialog (RFC 3264), in any message that carries it.

use std::net::Ipv4Addr;

use machine::Instant;

use crate::local::Output;
use crate::manners::Manner;
use crate::message::{Message, Method, Start};
use crate::sdp::{Audio, Direction, is_in_rfc_order, refuses_all};
use crate::session::Session;
use crate::violation::Violation;

impl Session {
    /// Our session description; its version rises each time.
    pub(crate) fn description(&mut self) -> Vec<u8> {
        // Some devices increment the version only before the call is answered.
        if self.sdp_version == 0 || !(self.up && self.manners.has(Manner::SameVersion)) {
            self.sdp_version += 1;
        }
        let session = u64::from(self.call.number) + 1;
        let version = self.sdp_version;
        if self.manners.has(Manner::Lines) {
            self.audio.write_out_of_order(session, version)
        } else {
            self.audio.write(session, version)
        }
    }

    /// Stores the far side's SDP; our media follows it once the call is answered.
    pub(crate) fn set_remote_audio(&mut self, remote_audio: Audio) {
        if self.up {
            self.follow_media(&remote_audio);
        }
        self.remote_audio = Some(remote_audio);
    }

    /// The call is answered: media begins.
    pub(crate) fn begin_media(&mut self) {
        self.up = true;
        if let Some(remote_audio) = self.remote_audio.clone() {
            self.follow_media(&remote_audio);
        }
    }

    /// Starts, redirects or pauses our media according to the far side's SDP.
    fn follow_media(&mut self, remote_audio: &Audio) {
        let call = self.call;
        let payload = remote_audio
            .payloads
            .iter()
            .copied()
            .find(|payload| Some(*payload) != remote_audio.events);
        let both_ways =
            remote_audio.direction.is_both_ways() && self.audio.direction.is_both_ways();
        let both_ways = both_ways && self.audio.is_reachable();
        match (remote_audio.direction, payload) {
            (Direction::SendRecv | Direction::RecvOnly, Some(payload))
                if remote_audio.is_reachable() =>
            {
                let remote = remote_audio.address;
                self.outputs.push_back(Output::StartMedia {
                    call,
                    remote,
                    payload,
                    both_ways,
                });
            }
            _ => self
                .outputs
                .push_back(Output::StopMedia { call, ended: false }),
        }
    }

    /// Reads the far side's offer, if it has audio. It must keep every stream negotiated so far (RFC 3264 §8).
    pub(crate) fn read_offer(&mut self, message: &Message) -> Option<Audio> {
        self.read_audio(message, self.streams)
    }

    /// The far side's answer: a line for each of ours (RFC 3264 §6).
    pub(crate) fn read_answer(&mut self, message: &Message) -> Option<Audio> {
        self.read_audio(message, self.audio.others.len())
    }

    /// Marks the streams of our last SDP as negotiated.
    pub(crate) fn mark_negotiated(&mut self) {
        self.streams = self.audio.others.len();
    }

    /// Reads the audio line of the far side's SDP, and checks that there are at least `others` further streams.
    fn read_audio(&mut self, message: &Message, others: usize) -> Option<Audio> {
        if message.body.is_empty() {
            return None;
        }
        let kind = message.content_type.as_deref().unwrap_or_default();
        if !kind
            .get(..15)
            .is_some_and(|kind| kind.eq_ignore_ascii_case("application/sdp"))
        {
            self.note_violation(Violation::ContentType);
            return None;
        }
        // A peer that writes SDP lines out of order also accepts them out of order.
        if !self.manners.has(Manner::Lines) && !is_in_rfc_order(&message.body) {
            self.note_violation(Violation::Lines);
        }
        let audio = Audio::read(&message.body);
        match &audio {
            None => self.note_violation(Violation::NoAudio),
            Some(audio) if audio.others.len() < others => self.note_violation(Violation::Streams),
            Some(_) => {}
        }
        audio
    }

    /// The answer to our offer in a message that must have one.
    pub(crate) fn take_answer(&mut self, message: &Message) {
        if matches!(message.start, Start::Request(Method::Ack, _)) && refuses_all(&message.body) {
            // The caller had already cancelled: a BYE follows.
            return;
        }
        match self.read_answer(message) {
            Some(remote_audio) if remote_audio.has_codec() => {
                self.mark_negotiated();
                self.set_remote_audio(remote_audio);
            }
            Some(_) => self.note_violation(Violation::NoCodec),
            None => self.note_violation(Violation::NoSdp),
        }
    }

    /// Our answer to the offer in a request, if there is one.
    pub(crate) fn answer_to(&mut self, request: &Message) -> Option<Vec<u8>> {
        let remote_audio = self.read_offer(request)?;
        match remote_audio.answer(self.audio.address) {
            Some(mut answer) => {
                if self.held && answer.direction.is_both_ways() {
                    answer.direction = Direction::SendOnly;
                }
                self.audio = answer;
            }
            None => self.note_violation(Violation::NoCodec),
        }
        self.set_remote_audio(remote_audio);
        Some(self.description())
    }

    /// Puts the far side on hold (RFC 3264 §8.4), or by the address 0.0.0.0 (RFC 2543 §B.5).
    pub(crate) fn hold(&mut self, now: Instant) {
        self.held = true;
        if self.manners.has(Manner::ZeroHold) {
            self.audio.address.set_ip(Ipv4Addr::UNSPECIFIED.into());
        } else {
            self.audio.direction = Direction::SendOnly;
        }
        self.send_request(now, Method::Invite);
    }

    /// Takes the far side off hold. Returns whether to retry: it has not accepted yet, or a transaction is pending.
    pub(crate) fn resume(&mut self, now: Instant) -> bool {
        if self.request.is_some() || self.answer.is_some() {
            return true;
        }
        if !self.held && self.agreed {
            return false;
        }
        self.held = false;
        self.audio.address = self.receive_address;
        self.audio.direction = Direction::SendRecv;
        self.send_request(now, Method::Invite);
        true
    }
}
