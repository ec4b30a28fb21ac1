//! Worlds in which an IVR menu takes every second call: it plays two prompts, the caller presses a key, and a callee is
//! dialled. Playback to callers is recorded here, from whichever node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use env::{Clock as _, Sound, Speech};
use machine::{Instant, Rng};
use trunk::{FalloutVia, Flow, FlowValue, Name, Number, Resource, TargetSpec, Trunk};

use crate::plan::Plan;
use crate::sip_text::PREFIX;
use crate::time::VirtualClock;

/// The duration of each prompt.
pub const PROMPT: Duration = Duration::from_secs(4);
/// A caller presses the key so long after it was asked, and again as often.
pub const KEY: Duration = Duration::from_millis(800);

/// Whether the world of a seed has a menu. Drawn from a separate random stream.
pub fn of(seed: u64) -> bool {
    Rng::from_u64(seed ^ SALT).below(10) == 0
}

/// Whether the key leads to a voice bot, and from there to a queue for the callees. Such calls are recorded.
fn has_queue(seed: u64) -> bool {
    Rng::from_u64(!seed ^ SALT).below(2) == 0
}

/// Whether a caller may have passed both prompts, and then waited as long as the queue allows.
pub fn may_overflow(seed: u64, lasted: Duration) -> bool {
    has_queue(seed) && lasted >= PROMPT * 2 + WAIT_MAX
}

/// Whether a call of such a world is for the menu.
pub const fn is_taken(number: u32) -> bool {
    number & 1 == 0
}

/// The menu, and the numbers that lead to it.
pub fn resources(plan: &Plan) -> Vec<Resource> {
    let name = |text: &str| Name::new(text).expect("a word, or a number");
    let text = |text: &str| FlowValue::Text(text.to_owned());
    let table = |entries: Vec<(&str, FlowValue)>| {
        FlowValue::Table(entries.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
    };
    let callees = (0..plan.gateways()).map(|place| text(&format!("sip:{}", plan.host_of(place))));
    let (callees, has_queue) = (FlowValue::List(callees.collect()), has_queue(plan.seed));
    let mut steps = vec![
        table(vec![("play", text(FIRST))]),
        table(vec![("play", text(SECOND))]),
        table(vec![(
            "gather",
            table(vec![
                ("1", if has_queue { text("next") } else { callees.clone() }),
                ("default", text("next")),
            ]),
        )]),
    ];
    if has_queue {
        let queue = table(vec![
            ("targets", callees),
            ("max_wait", text(&format!("{}s", WAIT_MAX.as_secs()))),
            ("retry", text("5s")),
        ]);
        steps.extend([
            table(vec![("connect", text("stream:ws://bot.example/"))]),
            table(vec![("queue", queue)]),
        ]);
    }
    let menu = Flow { name: name("menu"), fallout: None, fallout_via: FalloutVia::Trunk, steps };
    let mut desk = Trunk::new(name("desk"));
    desk.settings.access.networks = vec!["10.0.2.0/24".parse().expect("a network")];
    desk.settings.media = plan.variety.gateway_media();
    if has_queue {
        let target = trunk::SipTarget::parse(&format!("sip:{}", crate::recorder::ADDRESS)).expect("a target");
        desk.settings.recording.siprec = vec![trunk::RecorderUri { target, is_restricted: false }];
        desk.settings.limits.concurrent = [None, Some(1), Some(2)][(plan.seed % 3) as usize];
        desk.settings.recording.file = trunk::settings::RecordingFormat::Wav;
    }
    let numbers = plan.calls.iter().filter(|call| is_taken(call.number)).map(|call| {
        Resource::Number(Number {
            delivery: vec![TargetSpec::parse("flow:menu").expect("a target")],
            ..Number::new(name(&format!("{PREFIX}{:07}", call.number)), name("desk"))
        })
    });
    [Resource::Flow(menu), Resource::Trunk(Box::new(desk))].into_iter().chain(numbers).collect()
}

/// One playback to a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Told {
    /// The position in the menu at which it begins.
    pub from: Duration,
    /// The position in the menu that it last reached.
    pub until: Duration,
    /// Whether any of it was sent: a node without a lease is silent.
    pub is_heard: bool,
    /// The time at which it was last seen playing.
    seen: Instant,
}

/// The playbacks to callers, by call.
#[derive(Debug)]
pub struct Prompts {
    clock: Arc<VirtualClock>,
    told: Mutex<BTreeMap<u64, Vec<Told>>>,
}

impl Prompts {
    /// Creates an empty record.
    pub fn new(clock: Arc<VirtualClock>) -> Prompts {
        Prompts { clock, told: Mutex::default() }
    }

    /// Records the start of a playback to a call's caller.
    pub fn begin(&self, call: u64, speech: &Speech) {
        let from = place(&speech.sound);
        self.lock().entry(call).or_default().push(Told {
            from,
            until: from,
            is_heard: false,
            seen: self.clock.now(),
        });
    }

    /// Records that the call's playback continues.
    pub fn go_on(&self, call: u64) {
        let now = self.clock.now();
        if let Some(told) = self.lock().get_mut(&call).and_then(|all| all.last_mut()) {
            // Only prompts advance the position.
            let left = (PROMPT * 2).saturating_sub(told.from).min(PROMPT);
            // A node that has stood still for longer has lost its lease, and its sound with it.
            let spoken = now.since(std::mem::replace(&mut told.seen, now)).min(crate::world::DETECT);
            told.is_heard = true;
            told.until = (told.until + spoken).min(told.from + left);
        }
    }

    /// The playbacks to each caller, in order.
    pub fn all(&self) -> BTreeMap<u64, Vec<Told>> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<Told>>> {
        self.told.lock().expect("no holder of this lock panics")
    }
}

/// The position in the menu at which a sound begins.
fn place(sound: &Sound) -> Duration {
    match sound {
        Sound::Prompt { name, from, .. } if name == FIRST => (*from).min(PROMPT),
        Sound::Prompt { from, .. } => PROMPT + (*from).min(PROMPT),
        Sound::Silence => PROMPT * 2,
        // The caller has pressed the key, and a callee is being dialled.
        Sound::Ringing | Sound::Music { .. } => PROMPT * 2 + KEY,
    }
}

const WAIT_MAX: Duration = Duration::from_secs(4);
const FIRST: &str = "first.wav";
const SECOND: &str = "second.wav";
/// Separates this random stream from those of the plan and its variety.
const SALT: u64 = 0x3E40_0000_0000_0051;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn prompts_are_heard_by_and_by_and_ringing_is_what_it_was() {
        let clock = Arc::new(VirtualClock::start());
        let prompts = Prompts::new(clock.clone());
        let second = Duration::from_secs(1);
        let prompt = Sound::Prompt { name: SECOND.to_owned(), tenant: None, from: second };
        for (call, sound, until) in [(1, prompt, second * 7), (2, Sound::Ringing, PROMPT * 2 + KEY)] {
            let speech = Speech {
                number: 1,
                to: env::RelaySide::Ingress,
                law: env::Law::A,
                events: None,
                relaxed: false,
                ssrc: 1,
                sound,
            };
            prompts.begin(call, &speech);
            for _ in 0..8 {
                tokio::time::advance(second / 4).await;
                prompts.go_on(call);
            }
            assert_eq!(prompts.all()[&call][0].until, until);
        }
    }
}
