//! Telephone numbers: their written forms, their countries, national dial plans, and portability.

pub(crate) mod country;
pub(crate) mod dial_plan;
pub(crate) mod dialled;
pub(crate) mod number;
pub(crate) mod portability;
