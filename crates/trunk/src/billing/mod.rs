//! Tariffs and the rating of calls.

pub(crate) mod rating;
pub(crate) mod tariff;
