//! Tariffs, the rating of calls, and alerts about a tenant's money.

pub(crate) mod rating;
pub(crate) mod tariff;
