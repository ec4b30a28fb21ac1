//! Telephone numbers: their written forms, their countries, and national numbering plans.

pub(crate) mod canonical;
pub(crate) mod country;
pub(crate) mod dialled;
pub(crate) mod digit_pattern;
pub(crate) mod national;
pub(crate) mod number;
pub(crate) mod valid;
