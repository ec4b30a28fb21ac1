//! Menus, queues, bots, recordings, look-ups and the API's orders, with audio.

mod agents_day;
mod bots;
mod conversation;
mod deletion;
mod failing_pbxs;
mod flows;
mod hand_over;
mod hold;
mod idempotency;
mod lookups;
mod member_trunks;
mod orders;
mod presence;
mod queue_statistics;
mod recorders;
mod steps;
mod storage;
mod tenant_limit;
mod waiting;

use std::time::Duration;

use env::{BotCommand, Law};
use serde_json::json;
use simulation::world::services::{Health, Service};
use tests::ladder::{Ladder, Leg, Peer, Track};
use tests::record::Record;
use tests::tone;

pub(super) const NUMBER: &str = "+12025550100";
pub(super) const CALLER_HERTZ: f64 = 440.0;
const AGENT_HERTZ: f64 = 1_100.0;
const FIRST_HERTZ: f64 = 700.0;
const SECOND_HERTZ: f64 = 900.0;
/// The audio that the parties send during a pause.
const SECRET_HERTZ: f64 = 1_900.0;
const AGENT: &str = "sip:agent@192.0.2.20:5060";

pub(super) const RESOURCES: &str = "
    [[gateway]]
    name = 'carrier'
    targets = ['sip:198.51.100.10:5060']
    networks = ['198.51.100.10/32']
    [[trunk]]
    name = 'desk'
    default_caller_id = '+12025550100'
    access.networks = ['192.0.2.20/32']
    [[number]]
    e164 = '+12025550100'
    trunk = 'desk'
    delivery = ['sip:agent@192.0.2.20:5060']";

/// A cluster whose trunk has these settings.
fn cluster(settings: &str) -> Ladder {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk desk", settings);
    ladder
}

fn deliver_to(ladder: &Ladder, targets: &[&str]) {
    ladder.set(
        &format!("number {NUMBER}"),
        &format!("delivery = {targets:?}"),
    );
}

/// The carrier, and the agent's telephone.
pub(super) fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    ["198.51.100.10", "192.0.2.20"].map(|address| ladder.udp(address))
}

/// The legs of a caller and of the agent that has answered it.
fn connect(ladder: &Ladder) -> [Leg<'_>; 2] {
    let [carrier, desk] = peers(ladder);
    let caller = carrier.calls(NUMBER);
    [caller, desk.answers(caller)]
}

/// Each sends its tone for a second, and receives the other's and no prompt.
#[track_caller]
pub(super) fn assert_two_way_audio(caller: Leg<'_>, agent: Leg<'_>) {
    caller.receives_nothing(1).packets();
    agent.packets();
    caller.sends_tone(CALLER_HERTZ, 1_000);
    agent.sends_tone(AGENT_HERTZ, 1_000);
    agent
        .received_audio()
        .has(CALLER_HERTZ, 900)
        .lacks(AGENT_HERTZ);
    caller
        .received_audio()
        .has(AGENT_HERTZ, 900)
        .lacks(CALLER_HERTZ)
        .lacks(FIRST_HERTZ)
        .lacks(SECOND_HERTZ);
}

/// So many seconds of the first tone, and then of the second.
fn prompt(first_s: u32, second_s: u32) -> Vec<i16> {
    tone::sine(FIRST_HERTZ, first_s * 8_000)
        .chain(tone::sine(SECOND_HERTZ, second_s * 8_000))
        .collect()
}

fn play(hertz: f64, seconds: u32) -> BotCommand {
    BotCommand::Play(
        tone::sine(hertz, seconds * 8_000)
            .map(|sample| media::encode(Law::Mu, sample))
            .collect(),
    )
}

/// The events of the newest record that begin with a text, without that text.
fn events(ladder: &Ladder, prefix: &str) -> Vec<String> {
    Record(ladder.record())
        .events()
        .iter()
        .filter_map(|event| Some(event.strip_prefix(prefix)?.to_owned()))
        .collect()
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}
