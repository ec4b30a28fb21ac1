//! The digits that wait to be sent to one peer, in steps of 20 ms.

use std::collections::VecDeque;
use std::time::Duration;

use machine::Instant;

use super::keypad::Key;

#[derive(Debug, Default)]
pub(super) struct Keys {
    /// Each with the time of its last report; the current one first.
    queue: VecDeque<(Key, Instant)>,
    /// The steps taken of the current key, and those after its end.
    steps: u32,
    steps_after: u32,
}

/// The state of a key for one step of 20 ms.
#[derive(Clone, Copy, Debug)]
pub(super) enum KeyStep {
    /// The key is down. `step` counts from 0, and `ms` includes this step.
    Down { key: char, step: u32, ms: u32 },
    /// It is up after `ms`. `repeat` counts from 0.
    Up { key: char, ms: u32, repeat: u32 },
}

impl Keys {
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether a key has had its first step, and not its last.
    pub const fn is_running(&self) -> bool {
        self.steps > 0
    }

    pub fn report(&mut self, now: Instant, key: Key) {
        let has_room = self.queue.len() < QUEUED_MAX;
        match self.queue.back_mut().filter(|(held, _)| !held.is_over) {
            Some((held, at)) if !key.is_new && held.key == key.key => {
                *held = Key {
                    ms: key.ms.max(held.ms),
                    ..key
                };
                *at = now;
            }
            held if key.is_new && has_room => {
                if let Some((held, _)) = held {
                    held.is_over = true;
                }
                self.queue.push_back((key, now));
            }
            _ => {}
        }
    }

    /// The next step. A key is down for at least 40 ms, and three steps follow its end: the repeats of an event's end (RFC 4733
    /// §2.5.1.4), or the pause after a tone (ITU-T Q.24).
    pub fn step(&mut self, now: Instant) -> Option<KeyStep> {
        let (held, at) = self.queue.front_mut()?;
        held.is_over |= now.since(*at) > REPORT_TIMEOUT;
        let key = held.key;
        let ms = held.ms.clamp(40, HELD_MS_MAX);
        if !held.is_over || self.steps * 20 < ms.max(60) {
            self.steps += 1;
            return Some(KeyStep::Down {
                key,
                step: self.steps - 1,
                ms: (self.steps * 20).min(ms),
            });
        }
        let repeat = self.steps_after;
        self.steps_after += 1;
        if self.steps_after == 3 {
            self.queue.pop_front();
            self.steps = 0;
            self.steps_after = 0;
        }
        Some(KeyStep::Up { key, ms, repeat })
    }
}

/// A key without a report for this long has been released.
const REPORT_TIMEOUT: Duration = Duration::from_millis(250);
const QUEUED_MAX: usize = 64;
const HELD_MS_MAX: u32 = 8_000;
