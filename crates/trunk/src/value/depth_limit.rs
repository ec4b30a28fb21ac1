//! A bound on the depth of recursive stored values, so that a damaged backup can't overflow the stack.

use std::cell::Cell;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Reads a value that may contain its own type.
pub(crate) fn bounded<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    let depth = DEPTH.get();
    if depth >= DEPTH_MAX {
        return Err(D::Error::custom("nested too deeply"));
    }
    DEPTH.set(depth + 1);
    let value = T::deserialize(deserializer);
    DEPTH.set(depth);
    value
}

thread_local! {
    // A derived `Deserialize` passes no state to the values inside it.
    static DEPTH: Cell<usize> = const { Cell::new(0) };
}

/// Resource files allow less.
const DEPTH_MAX: usize = 64;
