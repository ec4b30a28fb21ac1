//! The next deadline of a part that has several.

use machine::Instant;

/// The earliest of the deadlines that are set.
// Inlined and unrolled, seven deadlines become 16 KiB of code for all their combinations.
#[inline(never)]
pub(crate) fn earliest(deadlines: &[Option<Instant>]) -> Option<Instant> {
    deadlines.iter().flatten().min().copied()
}
