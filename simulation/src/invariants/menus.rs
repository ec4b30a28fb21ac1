//! I-51: a caller in a menu goes on where it was, whichever node speaks to it: it hears no more than a moment again.

use std::time::Duration;

use machine::Instant;

use super::Oracle;
use crate::menus::{Prompts, Told};

const GOES_ON: &str = "I-51 a caller in a menu goes on where it was";

/// Judges what all callers were told, when all should be over.
pub fn judge(oracle: &Oracle, at: Instant, prompts: &Prompts) {
    for (call, told) in prompts.all() {
        if let Some((was, again)) = back(&told) {
            let (was, again) = (was.as_millis(), again.as_millis());
            oracle.found(
                at,
                GOES_ON,
                format!("call {call:x} had heard {was} ms of it, and is at {again} ms again"),
            );
        }
    }
}

/// How far a caller had come that has to hear much of it again, and from where.
fn back(told: &[Told]) -> Option<(Duration, Duration)> {
    let mut furthest = Duration::ZERO;
    told.iter().filter(|it| it.is_heard).find_map(|told| {
        let found = (told.from + AGAIN < furthest).then_some((furthest, told.from));
        furthest = furthest.max(told.until);
        found
    })
}

/// A second of a prompt is repeated after a takeover; and what was heard while its record was on the way.
const AGAIN: Duration = Duration::from_secs(3);
