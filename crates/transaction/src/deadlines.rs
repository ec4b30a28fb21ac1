//! The at most two deadlines of a transaction, kept inline: a table entry must not allocate.

use machine::Instant;

use crate::Timer;

/// Named deadlines, at most two at once, as every state of RFC 3261 §17 and RFC 6026 needs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Deadlines {
    slots: [Option<(Timer, Instant)>; 2],
}

impl Deadlines {
    /// Sets or moves a timer.
    pub(crate) fn set(&mut self, timer: Timer, at: Instant) {
        let same = self
            .slots
            .iter()
            .position(|slot| matches!(slot, Some((running, _)) if *running == timer));
        let free = self.slots.iter().position(Option::is_none);
        let slot = same.or(free).and_then(|i| self.slots.get_mut(i));
        *slot.expect("no state of a transaction has more than two timers") = Some((timer, at));
    }

    /// Clears both.
    pub(crate) fn clear_all(&mut self) {
        self.slots = [None; 2];
    }

    /// Asserts that these timers run, and no others.
    #[track_caller]
    pub(crate) fn assert_running(&self, timers: &[Timer]) {
        let running = || self.slots.iter().flatten();
        assert!(
            running().count() == timers.len() && running().all(|(timer, _)| timers.contains(timer)),
            "the state needs the timers {timers:?}, and has {self:?}"
        );
    }

    /// The earlier deadline.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.slots.iter().flatten().map(|(_, at)| *at).min()
    }

    /// Removes and returns the earlier timer that is due.
    pub(crate) fn expired(&mut self, now: Instant) -> Option<Timer> {
        let due = self
            .slots
            .iter_mut()
            .filter(|slot| matches!(slot, Some((_, at)) if *at <= now));
        let earliest = due.min_by_key(|slot| slot.map(|(_, at)| at))?;
        let (timer, _) = earliest.take()?;
        Some(timer)
    }
}
