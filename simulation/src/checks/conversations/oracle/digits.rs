//! I-67: a digit arrives once, in its receiver's mode. Each press of a conversation has a key of its own.

use std::time::Duration;

use machine::Instant;

use super::Verdict;
use crate::checks::Clause;
use crate::parties::DigitMode;
use crate::world::fault::Exception;

/// A party of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    /// A telephone, by the index of its leg.
    Leg(usize),
    /// A bot, by the index of its stream.
    Bot(usize),
}

/// The digits of a conversation.
#[derive(Default)]
pub(crate) struct Digits(Vec<Press>);

struct Press {
    key: char,
    at: Instant,
    /// When it is judged.
    due: Instant,
    /// Whether it has waited for a lost message at the last check.
    was_blocked: bool,
    /// The expected receiver and method, until that is checked.
    receiver: Option<(Endpoint, DigitMode)>,
    description: String,
    arrivals: Vec<(Endpoint, DigitMode)>,
}

impl Digits {
    /// Records a press, and returns its key; `None` when all are used.
    pub fn press(
        &mut self,
        now: Instant,
        receiver: Option<(Endpoint, DigitMode)>,
        description: String,
    ) -> Option<char> {
        let key = KEYS.chars().nth(self.0.len())?;
        self.0.push(Press {
            key,
            at: now,
            due: now + TRANSIT_MAX,
            was_blocked: false,
            receiver,
            description,
            arrivals: Vec::new(),
        });
        Some(key)
    }

    /// The order to send this key was refused.
    pub fn withdraw(&mut self, key: char) {
        for press in self.0.iter_mut().filter(|press| press.key == key) {
            press.receiver = None;
        }
    }

    pub fn receive(
        &mut self,
        endpoint: Endpoint,
        (key, mode): (char, DigitMode),
        verdict: &mut Verdict,
    ) {
        let (since, found) = match self.0.iter_mut().find(|press| press.key == key) {
            None if [MENU_KEY, SECRET_KEY].contains(&key) => return,
            None => (
                verdict.now,
                format!("{key} arrives, which nobody has pressed"),
            ),
            Some(press) => {
                let is_repeated = press
                    .arrivals
                    .iter()
                    .any(|(earlier, _)| *earlier == endpoint);
                press.arrivals.push((endpoint, mode));
                if !is_repeated {
                    return;
                }
                (press.at, format!("{} arrives twice", press.description))
            }
        };
        verdict.fail_unless(
            verdict.if_disturbed(since, Exception::AudioGap),
            Clause::OneDigit,
            found,
        );
    }

    /// Checks the presses whose time is over. A digit is owed only while its two parties stay connected.
    ///
    /// `lost_message` gives the exception if the call has lost one: an INFO waits for the response to the previous INFO.
    pub fn check(
        &mut self,
        connected_since: Option<Instant>,
        lost_message: impl Fn() -> Option<Exception>,
        verdict: &mut Verdict,
    ) {
        let now = verdict.now;
        for press in self.0.iter_mut().filter(|press| press.receiver.is_some()) {
            let blocked = if press.arrivals.is_empty() {
                lost_message()
            } else {
                None
            };
            // Its transit begins only now, behind the digits that have waited with it.
            if std::mem::replace(&mut press.was_blocked, blocked.is_some()) && blocked.is_none() {
                press.due = now + TRANSIT_MAX;
            }
            if now < press.due {
                continue;
            }
            let Some(receiver) = press.receiver.take() else {
                continue;
            };
            let was_connected = connected_since.is_some_and(|since| since <= press.at);
            let reached_no_other = press
                .arrivals
                .iter()
                .all(|(endpoint, _)| *endpoint == receiver.0);
            if !was_connected || (reached_no_other && press.arrivals.contains(&receiver)) {
                continue;
            }
            let problem = if press.arrivals.contains(&receiver) {
                "also reaches another party".to_owned()
            } else {
                format!("does not arrive as {:?}", receiver.1)
            };
            let found = format!("{} {problem}: {:?}", press.description, press.arrivals);
            verdict.fail_unless(
                verdict
                    .if_disturbed(press.at, Exception::AudioGap)
                    .or(blocked),
                Clause::OneDigit,
                found,
            );
        }
    }

    pub fn are_checked(&self) -> bool {
        self.0.iter().all(|press| press.receiver.is_none())
    }
}

/// The key that a caller repeats until it has left a menu.
pub(crate) const MENU_KEY: char = '1';
/// The key that is pressed only while the recordings are paused.
pub(crate) const SECRET_KEY: char = '9';
const KEYS: &str = "2#5*0347A68";
const TRANSIT_MAX: Duration = Duration::from_millis(1_200);
