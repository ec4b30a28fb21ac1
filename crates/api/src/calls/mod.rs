//! Live calls: lists, orders, transfers, queues, bots and SIP traces.

pub(crate) mod bots;
pub(crate) mod control;
pub(crate) mod live;
mod originate;
pub(crate) mod pause;
mod queue_callers;
mod queue_figures;
pub(crate) mod queues;
pub(crate) mod routes;
mod steps;
pub(crate) mod trace;
pub(crate) mod transfer;
