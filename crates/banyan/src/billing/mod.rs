//! Commands about money: usage, statements, payments, and the rating of past calls.

pub(crate) mod month;
pub(crate) mod pay;
pub(crate) mod rate;
pub(crate) mod sums;
pub(crate) mod usage;
